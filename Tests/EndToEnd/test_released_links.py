"""Opens a view whose checkpoint links the blobs of its input, which running this file recorded."""

import pathlib
import tarfile
import tempfile

import harness
from released_views import HERE, connected, without_owner

ARCHIVE = harness.ROOT / "Tests/Released/links/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW raw AS FROM t;
CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n, max(k) AS largest FROM raw"""


class Links(harness.WithDirectory):
    def test_a_reader_continues_from_the_runs_that_it_has_linked(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        self.assertTrue(any("section links" in path.read_text() for path in self.directory.rglob("manifest")))
        (self.directory / "new.jsonl").write_text('{"k": 70000}\n')
        with connected(harness.WEIR, self.directory) as connection:
            connection.run("REFRESH MATERIALIZED VIEW total")

            self.assertEqual(connection.query("TABLE total"), [("20001", "70000")])


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(folder)
        (home / "old.jsonl").write_text("".join(f'{{"k": {k}}}\n' for k in range(20_000)))
        with connected(harness.WEIR, home) as client:
            client.run(DEFINITIONS)
        recorded.add(home / "node", "node", filter=without_owner)
