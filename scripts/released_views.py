"""A node with a SQL catalog, a secret and materialized views, for scripts/check-released.

To record it for a new version: python3 scripts/released_views.py WEIR Tests/Released/VERSION
"""
import contextlib
import os
import pathlib
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator

import nodes
import pgwire

ARCHIVE = "views.tar.xz"
# Stored paths must be absolute, and this one is valid wherever the archive is extracted.
HERE = "/proc/self/cwd"
DEFINITIONS = [
    "CREATE SECRET broker AS 'correct horse'",
    "CREATE SCHEMA shop",
    f"CREATE TABLE shop.sales (item TEXT, price DECIMAL(8,2)) WITH (path = '{HERE}/sales.jsonl', follow = true)",
    f"CREATE TABLE stock WITH (path = '{HERE}/stock.csv')",
    "CREATE VIEW paid AS SELECT * FROM shop.sales WHERE price > 0",
    "CREATE MATERIALIZED VIEW revenue AS SELECT item, sum(price) AS total FROM paid GROUP BY item",
    "CREATE MATERIALIZED VIEW places AS SELECT DISTINCT price, rank() OVER (ORDER BY price) FROM paid",
    "CREATE MATERIALIZED VIEW stocked AS SELECT item, amount FROM stock",
    "REFRESH MATERIALIZED VIEW stocked",
]


@contextlib.contextmanager
def connected(weir: str, folder: pathlib.Path, *options: str) -> Iterator[pgwire.Connection]:
    node = nodes.Node(os.path.abspath(weir), folder / "node", options=[*nodes.SQL, *options])
    with contextlib.chdir(folder):
        node.start()
    try:
        with pgwire.Connection(node.sql_port) as connection:
            yield connection
    finally:
        node.stop()


def sell(folder: pathlib.Path, item: str, price: str) -> None:
    with (folder / "sales.jsonl").open("a") as file:
        file.write(f'{{"item": "{item}", "price": {price}}}\n')


def record(weir: str, folder: pathlib.Path, target: pathlib.Path) -> None:
    (folder / "stock.csv").write_text("item,amount\npen,3\n")
    for item in "ink", "pad", "pen":
        sell(folder, item, "1.25")
    with connected(weir, folder) as sql:
        for statement in DEFINITIONS:
            sql.run(statement)
        sell(folder, "pen", "2.00")
        sql.run("REFRESH MATERIALIZED VIEW revenue")
    target.mkdir(exist_ok=True)
    with tarfile.open(target / ARCHIVE, "x:xz") as archive:
        for name in "node", "sales.jsonl":
            archive.add(folder / name, name, filter=without_owner)


def without_owner(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def check(weir: str, folder: pathlib.Path, expect: Callable[[str, object, object], None]) -> None:
    """Reads and continues the views of an archive that has been extracted into a folder."""
    (folder / "stock.csv").write_text("item,amount\npen,2\n")
    others = [("ink", "1.25"), ("pad", "1.25")]
    with connected(weir, folder) as sql:
        expect("the secrets", sql.query("SHOW SECRETS"), [("broker",)])
        expect("the batch view", sql.query("TABLE stocked"), [("pen", "3")])
        expect("the streaming view", sql.query("SELECT * FROM revenue ORDER BY 1"), [*others, ("pen", "3.25")])
        sell(folder, "pen", "0.50")
        for view in "revenue", "stocked", "places":
            sql.run(f"REFRESH MATERIALIZED VIEW {view}")
        expect("the refreshed view", sql.query("TABLE stocked"), [("pen", "2")])
        expect("the resumed view", sql.query("SELECT * FROM revenue ORDER BY 1"), [*others, ("pen", "3.75")])
        expect("the resumed ranks", sql.query("FROM places ORDER BY 1"), [("0.50", "1"), ("1.25", "2"), ("2.00", "5")])
        expect("dropping a dependency", sql.error("DROP VIEW paid").sqlstate, "2BP01")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as directory:
        record(sys.argv[1], pathlib.Path(directory), pathlib.Path(sys.argv[2]))
