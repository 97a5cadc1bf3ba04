"""Opens a view whose comparisons with the clock are columns, which running this file recorded."""

import pathlib
import tarfile
import tempfile

import harness
from released_views import HERE, connected, without_owner

ARCHIVE = harness.ROOT / "Tests/Released/timed-flags/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT, day DATE) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW open AS SELECT sum(k) FILTER (WHERE day - current_date < 36500) AS s FROM t
  WHERE day IS NULL OR day > current_date"""


class TimedFlags(harness.WithDirectory):
    def test_a_stored_view_continues_without_its_earlier_input(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        with connected(harness.WEIR, self.directory) as connection:
            (self.directory / "new.jsonl").write_text('{"k": 1000, "day": "2099-01-01"}\n')

            connection.run("REFRESH MATERIALIZED VIEW open")

            self.assertEqual(connection.value("TABLE open"), "1010")


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        (home / "old.jsonl").write_text(
            '{"k": 1, "day": "2001-01-01"}\n{"k": 10, "day": "2099-01-01"}\n{"k": 100, "day": "2200-01-01"}\n{"k": 5}\n'
        )
        with connected(harness.WEIR, home) as connection:
            connection.run(DEFINITIONS)
            connection.run("REFRESH MATERIALIZED VIEW open")
        recorded.add(home / "node", "node", filter=without_owner)
