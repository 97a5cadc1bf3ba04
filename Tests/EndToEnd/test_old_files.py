"""Tests the checkpoints of streams with many files, which store the positions of unchanged files in pieces."""
import json
import os
import pathlib
import signal
import subprocess
import tarfile
import tempfile

import harness
import nodes
import pgwire
from harness import WEIR
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/settled-splits/data.tar.xz"
TABLE = "CREATE TABLE t (id BIGINT) WITH (path = '{}/*.jsonl', follow = true);"
COPY = TABLE.format("in") + "COPY (FROM t) TO 'out' (FORMAT json);"


class OldFiles(harness.WithDirectory):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.folder / "in").mkdir()
        (self.folder / "job.sql").write_text(COPY)

    def add(self, ids, file=None):
        for number in ids:
            with (self.folder / f"in/file{number if file is None else file}x.jsonl").open("a") as output:
                output.write(f'{{"id": {number}}}\n')

    def written(self):
        return sorted(json.loads(line)["id"] for path in self.folder.glob("out/part-*") for line in path.read_text().splitlines())

    def newest(self):
        return max(self.folder.glob("**/checkpoint-*/manifest"), key=lambda path: int(path.parent.name.split("-")[1])).read_text()

    def run_until_killed(self, *steps, options=()):
        """Runs the stream, and waits after each step until the output has all rows below the step's result."""
        command = [WEIR, "run", "job.sql", "--state", "state", "--resume", "--checkpoint-interval", "200ms", *options]
        with subprocess.Popen(command, cwd=self.folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                for count in (step() for step in steps):
                    nodes.wait_until(lambda count=count: len(self.written()) >= count, "the rows are written")
            finally:
                process.send_signal(signal.SIGKILL)

    def finish(self):
        command = [WEIR, "run", "job.sql", "--state", "state", "--resume", "--until-idle", "200ms"]
        subprocess.run(command, cwd=self.folder, capture_output=True, timeout=WAIT_SECONDS, check=True)

    def test_a_killed_stream_reads_each_of_many_files_once(self):
        self.run_until_killed(lambda: self.add(range(150)) or 150, lambda: self.add([150], file=3) or 151)
        self.assertLess(self.newest().count("\nsplit "), 64)
        self.run_until_killed(lambda: self.add([151], file=4) or 152, lambda: self.add(range(152, 250)) or 250,
                              options=["--parallelism", "2", "--processes", "2"])
        self.add([250], file=200)
        self.finish()
        self.assertEqual(self.written(), list(range(251)))
        self.assertNotIn("\nsettled ", self.newest())

    def test_a_released_checkpoint_resumes(self):
        if os.environ.get("WEIR_RECORD") == "settled-splits":
            self.run_until_killed(lambda: self.add(range(70)) or 70, lambda: self.add([70], file=3) or 71)
            ARCHIVE.parent.mkdir(exist_ok=True)
            with tarfile.open(ARCHIVE, "w:xz") as archive:
                archive.add(self.folder, ".")
            return
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        self.assertIn("\nsettled ", self.newest())
        self.add([71], file=5)
        self.finish()
        self.assertEqual(self.written(), list(range(72)))

    def test_a_view_over_many_files_moves_to_another_node(self):
        self.add(range(100))
        cluster = nodes.start_cluster(WEIR, self.folder / "cluster", 3, nodes.SQL)
        for node in cluster:
            self.addCleanup(node.stop)
        with pgwire.Connection(cluster[0].sql_port) as sql:
            sql.run(TABLE.format(self.folder / "in") + "CREATE MATERIALIZED VIEW m AS SELECT count(*) AS n FROM t")
        self.assertIn("\nsettled ", self.newest())
        (victim,) = [node for node in cluster if nodes.workers_of([node])]
        victim.kill()
        self.add([100], file=3)
        with pgwire.Connection(next(node for node in cluster if node is not victim).sql_port) as sql:
            sql.run("REFRESH MATERIALIZED VIEW m")
            self.assertEqual(sql.value("TABLE m"), "101")

    def start_view(self, file_count):
        self.add(range(file_count))
        (node,) = nodes.start_cluster(WEIR, self.folder / "cluster", 1, nodes.SQL)
        self.addCleanup(node.stop)
        sql = self.enterContext(pgwire.Connection(node.sql_port))
        sql.run(TABLE.format(self.folder / "in") + "CREATE MATERIALIZED VIEW m AS SELECT count(*) AS n FROM t")
        return node, sql

    def test_a_refresh_includes_a_write_without_a_notification(self):
        _, sql = self.start_view(130)
        # Each refresh waits for a new scan, so the files become dormant during the first rounds.
        for number in range(8):
            link = self.folder / f"link{number}"
            link.hardlink_to(self.folder / f"in/file{number}x.jsonl")
            with link.open("a") as output:
                output.write('{"id": -1}\n')
            sql.run("REFRESH MATERIALIZED VIEW m")
            self.assertEqual(sql.value("TABLE m"), str(131 + number))

    def test_a_node_reports_a_damaged_blob_of_splits_as_damaged(self):
        node, _ = self.start_view(70)
        (worker,) = nodes.workers_of([node])
        os.kill(worker, signal.SIGSTOP)
        name = next(line.split()[4] for line in self.newest().splitlines() if line.startswith("blob (splits)"))
        (blob,) = node.directory.glob(f"streams/*/*/blobs/{name}")
        content = blob.read_bytes()
        blob.write_bytes(content[:500] + bytes([content[500] ^ 1]) + content[501:])
        os.kill(worker, signal.SIGKILL)
        log = pathlib.Path(f"{node.directory}.log")
        nodes.wait_until(lambda: name in log.read_text(), "the blob is reported")
        self.assertIn(f"{name}': the checksum of a frame does not match", log.read_text())
