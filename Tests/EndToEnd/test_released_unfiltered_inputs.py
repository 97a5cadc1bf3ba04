"""Opens views that have stored the rows which fail their filters. Only a version that does so can record them again."""

import pathlib
import tarfile
import tempfile

import harness
from released_views import HERE, connected, without_owner

ARCHIVE = harness.ROOT / "Tests/Released/unfiltered-inputs/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT, v INT) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW appended AS FROM t;
CREATE MATERIALIZED VIEW totals AS SELECT k, sum(v) AS s FROM t GROUP BY k;
CREATE MATERIALIZED VIEW large_rows AS SELECT sum(v) FROM appended WHERE v > 10;
CREATE MATERIALIZED VIEW large_totals AS SELECT sum(s) FROM totals WHERE s > 10"""
READERS = "large_rows", "large_totals"


class UnfilteredInputs(harness.WithDirectory):
    def test_the_stored_rows_that_fail_a_filter_are_ignored(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        for name, line, expected in ("a", '{"k": 1, "v": 11}', ["31", "37"]), ("b", '{"k": 2, "v": -15}', ["31", "17"]):
            (self.directory / f"{name}.jsonl").write_text(line + "\n")
            with connected(harness.WEIR, self.directory) as connection:
                for view in READERS:
                    connection.run(f"REFRESH MATERIALIZED VIEW {view}")

                self.assertEqual([connection.value(f"TABLE {view}") for view in READERS], expected)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        (home / "old.jsonl").write_text('{"k": 1, "v": 6}\n{"k": 2, "v": 20}\n')
        with connected(harness.WEIR, home) as connection:
            connection.run(DEFINITIONS)
        recorded.add(home / "node", "node", filter=without_owner)
