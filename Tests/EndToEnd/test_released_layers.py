"""Opens views that read a view and follow the clock, which running this file recorded."""

import pathlib
import tarfile
import tempfile

import harness
from released_views import HERE, connected, without_owner

ARCHIVE = harness.ROOT / "Tests/Released/layers/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT, day DATE) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW days AS SELECT day, sum(k) AS s FROM t GROUP BY day;
CREATE MATERIALIZED VIEW future AS SELECT sum(s) AS s FROM days WHERE day > current_date;
ALTER TABLE t SET (on_error = 'skip')"""


class Layers(harness.WithDirectory):
    def test_stored_layers_continue_without_their_earlier_input(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        (self.directory / "new.jsonl").write_text('nonsense\n{"k": 100, "day": "2999-01-01"}\n')

        with connected(harness.WEIR, self.directory) as sql:
            sql.run("REFRESH MATERIALIZED VIEW future")

            self.assertEqual(sql.value("TABLE future"), "110")


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        (home / "old.jsonl").write_text('{"k": 1, "day": "2001-01-01"}\n{"k": 10, "day": "2999-01-01"}\n')
        with connected(harness.WEIR, home) as connection:
            connection.run(DEFINITIONS)
        recorded.add(home / "node", "node", filter=without_owner)
