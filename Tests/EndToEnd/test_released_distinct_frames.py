"""Checks moving distinct counts in streams, also from the checkpoints that running this file with a name recorded."""

import json
import pathlib
import subprocess
import sys
import tarfile
import tempfile

import harness
import test_released_state as released
from limits import WAIT_SECONDS

ARCHIVES = harness.ROOT / "Tests/Released/distinct-frames"
TABLE = """CREATE TABLE t (i BIGINT, x BIGINT, sent AS to_timestamp_ltz(i * 1000, 3), WATERMARK FOR sent AS sent)
  WITH (path = 'input.jsonl', follow = {});"""
SCRIPT = TABLE.format("true") + """
COPY (SELECT i, count(DISTINCT x) OVER w AS numbers, count(DISTINCT 'x' || x) FILTER (WHERE x > 3) OVER w AS texts,
  len(array_agg(i) OVER w) AS size FROM t WINDOW w AS (PARTITION BY i % 2 ORDER BY sent ROWS 9 PRECEDING)) TO 'out' (format = 'json');
"""


def value(i):
    return i * i % 17 or None


def append(folder, numbers):
    with (folder / "input.jsonl").open("a") as file:
        file.writelines(json.dumps({"i": i, "x": value(i)}) + "\n" for i in numbers)


def expected(i):
    frame = range(i, -1, -2)[:10]
    values = set(map(value, frame)) - {None}
    return (i, len(values), sum(x > 3 for x in values), len(frame))


class DistinctFrames(harness.WithDirectory):
    def setUp(self):
        (self.directory / "input.jsonl").unlink(missing_ok=True)

    def check(self, name):
        folder = self.directory / name
        with tarfile.open(ARCHIVES / f"{name}.tar.xz") as archive:
            archive.extractall(folder)
        append(folder, range(50, 101))

        errors = released.run(folder, "job.sql")

        self.assertNotRegex(errors, "changed since checkpoint|has no state for")
        rows = sorted(tuple(row.values()) for row in released.records(folder, "out/part-*"))
        self.assertEqual(rows[:100], [expected(i) for i in range(100)])

    def test_a_stream_that_stores_lists_resumes(self):
        self.check("lists")

    def test_a_stream_that_stores_values_resumes(self):
        self.check("values")

    def sql(self, query, mode):
        command = [harness.WEIR, "sql", "--mode", mode, "--format", "csv", TABLE.format("false") + query]
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, check=True, timeout=WAIT_SECONDS).stdout

    def test_a_new_stream_equals_a_batch_query(self):
        append(self.directory, range(300))
        interval = "x * CASE i % 2 WHEN 0 THEN INTERVAL '1 day' ELSE INTERVAL '24 hours' END"
        counts = ", ".join(f"count(DISTINCT {x}) OVER w" for x in ["x", "x / 3.0", "x > 4", "[x, i % 3]", interval, "to_json(x)"])
        for frame in ["ROWS BETWEEN 12 PRECEDING AND 2 PRECEDING", "RANGE INTERVAL '20 s' PRECEDING", "ROWS UNBOUNDED PRECEDING"]:
            query = f"SELECT i, {counts} FROM t WINDOW w AS (PARTITION BY i % 3 ORDER BY sent {frame})"

            self.assertCountEqual(self.sql(query, "stream").splitlines(), self.sql(query, "batch").splitlines())

    def test_a_new_stream_counts_frames_whose_lists_would_have_a_billion_elements(self):
        append(self.directory, range(45_000))

        rows = self.sql("SELECT count(DISTINCT i) OVER (ORDER BY sent ROWS 50000 PRECEDING) FROM t", "stream").splitlines()

        self.assertTrue(sorted(map(int, rows[1:])) == list(range(1, 45_001)))


if __name__ == "__main__":
    ARCHIVES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVES / f"{sys.argv[1]}.tar.xz", "w:xz") as recorded:
        folder = pathlib.Path(name)
        (folder / "job.sql").write_text(SCRIPT)
        append(folder, range(50))
        released.run(folder, "job.sql")
        recorded.add(name, ".")
