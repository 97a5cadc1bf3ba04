"""Checks the variance of large integers in streams, also from the checkpoints that running this file with a name recorded."""

import json
import pathlib
import statistics
import sys
import tarfile
import tempfile

import harness
import test_released_state as released

ARCHIVES = harness.ROOT / "Tests/Released/large-moments"
SCRIPT = """CREATE TABLE t (i BIGINT, x BIGINT, sent AS to_timestamp_ltz(i * 1000, 3), WATERMARK FOR sent AS sent)
  WITH (path = 'input.jsonl', follow = true);
COPY (SELECT min(i) AS first, variance(i) AS small, variance(x) AS large, covar_samp(x, i) AS both
  FROM tumble(t, sent, INTERVAL '20 s') GROUP BY window_start, window_end) TO 'out' (format = 'json');
"""
EXPECTED = statistics.variance(range(20))


def append(folder, numbers):
    with (folder / "input.jsonl").open("a") as file:
        file.writelines(json.dumps({"i": i, "x": 2**62 + i}) + "\n" for i in numbers)


def start(folder):
    (folder / "job.sql").write_text(SCRIPT)
    append(folder, range(30))
    released.run(folder, "job.sql")


class LargeMoments(harness.WithDirectory):
    def check(self, name, columns):
        folder = self.directory / name
        if name == "new":
            folder.mkdir()
            start(folder)
        else:
            with tarfile.open(ARCHIVES / f"{name}.tar.xz") as archive:
                archive.extractall(folder)
        append(folder, range(30, 61))

        released.run(folder, "job.sql")

        rows = {row["first"]: row for row in released.records(folder, "out/part-*")}
        for first in 0, 20, 40:
            for column in columns:
                self.assertAlmostEqual(rows[first][column], EXPECTED)

    def test_a_new_stream_keeps_all_digits(self):
        self.check("new", ["small", "large", "both"])

    def test_a_stream_that_stores_origins_resumes(self):
        self.check("origins", ["small", "large", "both"])

    def test_a_stream_that_stores_doubles_resumes(self):
        self.check("doubles", ["small"])


if __name__ == "__main__":
    ARCHIVES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVES / f"{sys.argv[1]}.tar.xz", "w:xz") as recorded:
        start(pathlib.Path(name))
        recorded.add(name, ".")
