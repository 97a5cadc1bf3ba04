"""Opens a view with an unfinished merge and a run of several pieces, which running this file recorded."""

import pathlib
import tarfile
import tempfile

import harness
from released_views import HERE, connected, without_owner

ARCHIVE = harness.ROOT / "Tests/Released/divided-runs/data.tar.xz"
# Each line stands for 100 rows, and a page of them has two chunks.
DEFINITIONS = f"""CREATE TABLE a (k INT) WITH (path = '{HERE}/a.jsonl', follow = true);
CREATE MATERIALIZED VIEW m AS SELECT 100 * k + i AS k, repeat('x', 600) AS t FROM a, unnest(range(100)) u(i)"""


def append(folder):
    """Adds 500 rows, and returns the number of all rows."""
    with (folder / "a.jsonl").open("a+") as file:
        file.seek(0)
        count = len(file.readlines())
        file.writelines(f'{{"k":{key}}}\n' for key in range(count, count + 5))
    return 100 * (count + 5)


class DividedRuns(harness.WithDirectory):
    def test_a_stored_view_with_an_unfinished_merge_continues(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        count = append(self.directory)

        with connected(harness.WEIR, self.directory) as sql:
            sql.run("REFRESH MATERIALIZED VIEW m")
            totals = sql.query("SELECT count(*), sum(k), sum(length(t)) FROM m")

        self.assertEqual(totals, [(str(count), str(sum(range(count))), str(600 * count))])


def is_divided(folder):
    text = max(folder.glob("**/checkpoint-*/manifest"), key=lambda path: int(path.parent.name.split("-")[1])).read_text()
    return " draft-" in text and text.count(" run-1 ") > 1


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        append(home)
        with connected(harness.WEIR, home) as connection:
            connection.run(DEFINITIONS)
            while not is_divided(home) and append(home) < 100_000:
                connection.run("REFRESH MATERIALIZED VIEW m")
        assert is_divided(home)
        for entry in "node", "a.jsonl":
            recorded.add(home / entry, entry, filter=without_owner)
