"""Resumes a checkpoint with a position inside a followed Parquet file, which running this file recorded."""

import json
import pathlib
import subprocess
import tarfile
import tempfile

import harness
from released_views import without_owner

ARCHIVE = harness.ROOT / "Tests/Released/followed-parquet/data.tar.xz"
ROW_COUNT = 100_000
PROGRAM = """CREATE TABLE t (id BIGINT) WITH (path = 'in/', format = 'parquet', follow = true);
COPY (FROM t WHERE md5(repeat(id::TEXT, 50)) LIKE '00%' OR id = 0) TO 'out' (FORMAT json)"""
RUN = [harness.WEIR, "run", "job.sql", "--state", "state", "--resume"]


def ids(folder):
    return sorted(json.loads(line)["id"] for path in folder.glob("out/part*") for line in path.open())


class FollowedParquet(harness.WithDirectory):
    def test_a_stored_position_continues_within_its_file(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        query = f"SELECT id FROM range({ROW_COUNT}) t(id) WHERE md5(repeat(id::TEXT, 50)) LIKE '00%' OR id = 0 ORDER BY id"
        expected = list(map(int, subprocess.check_output([harness.WEIR, "sql", query, "--format", "csv"]).split()[1:]))
        self.assertTrue(0 < len(ids(self.directory)) < len(expected))

        subprocess.run([*RUN, "--until-idle", "100ms"], cwd=self.directory, check=True, capture_output=True)

        self.assertEqual(ids(self.directory), expected)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        (home / "job.sql").write_text(PROGRAM)
        (home / "in").mkdir()
        copy = f"COPY (FROM range({ROW_COUNT}) t(id)) TO 'in/a.parquet' (row_group_size 7000)"
        subprocess.run([harness.WEIR, "sql", copy], cwd=home, check=True)
        with subprocess.Popen([*RUN, "--checkpoint-interval", "10ms"], cwd=home) as process:
            while process.poll() is None and not any(home.glob("out/part*")):
                pass
            process.kill()
        for part in "job.sql", "in", "state", "out":
            recorded.add(home / part, part, filter=without_owner)
