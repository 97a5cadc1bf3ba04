"""Tests that the workers of a stream write their own state and output (decision 0178)."""
import json
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

import broker
import harness
import iceberg_catalog
import nodes
import s3server
import shares
from harness import WEIR
from limits import WAIT_SECONDS
from python_tools import is_running
from serving import eventually

KEYS = 4_000


class DistinctKeys(unittest.TestCase):
    """A stream that writes each key once, so that lost state shows as a duplicate and lost output as a gap."""

    node_count = 5
    options = ("--voters", "5")

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.output, self.private, self.count = self.directory / "out", self.directory / "private", 0
        (self.directory / "in").mkdir()
        self.private.mkdir()
        self.nodes = shares.start_apart(WEIR, self.directory / "cluster", self.node_count, self.options, str(self.private))
        for node in self.nodes:
            self.addCleanup(node.stop)
        self.feed()

    def feed(self):
        """Adds new keys, and repeats all earlier ones."""
        self.count += KEYS
        for part in range(4):
            with (self.directory / f"in/{part}.jsonl").open("a") as file:
                file.write("".join(f'{{"k":{key}}}\n' for key in range(part, self.count, 4)))

    def weir(self, *words):
        server = ",".join(node.http for node in self.nodes if node.process.poll() is None)
        done = subprocess.run([WEIR, *map(str, words), "--server", server], capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def submit(self, sink="", *options, workers=5):
        sink = sink or f"path = '{self.output}', format = 'json'"
        (self.directory / "keys.sql").write_text(
            f"CREATE TABLE i (k BIGINT) WITH (path = '{self.directory}/in/*.jsonl', follow = true);"
            f"CREATE TABLE o (k BIGINT) WITH ({sink}); INSERT INTO o SELECT DISTINCT k FROM i")
        self.name = self.weir("submit", self.directory / "keys.sql", "--workers", workers, "--checkpoint-interval", "300ms",
                            *options).split()[0]

    def job(self):
        return nodes.job_of(self.nodes, self.name) or {}

    def number(self):
        return max((checkpoint["number"] for checkpoint in self.job().get("checkpoints", [])), default=0)

    def read(self):
        return [json.loads(line)["k"] for part in self.output.glob("part-*") for line in part.read_text().splitlines()]

    def assert_exact(self):
        eventually(lambda: len(set(self.read())) == self.count, "all keys are written")
        number = self.number()
        eventually(lambda: self.number() > number + 1, "the repeated keys are read too")
        self.assertEqual(sorted(self.read()), list(range(self.count)))

    def members(self):
        """Returns the worker processes other than the one that runs the program, with their nodes."""
        return [(node, pid) for node in self.nodes if node.process.poll() is None for pid in nodes.workers_of([node])
                if b"--state" not in Path(f"/proc/{pid}/cmdline").read_bytes()]

    def assert_tidy(self):
        alive = [node for node in self.nodes if node.process.poll() is None]
        eventually(lambda: not shares.leftovers(alive, self.job()), "the obsolete files are removed")


class State(DistinctKeys):
    def test_each_node_has_only_a_part_of_the_state(self):
        self.submit()
        self.assert_exact()

        def holders():
            names = [{path.name for path in shares.files(node) if path.suffix == ".blob"} for node in self.nodes]
            # A tag names the process that wrote a file.
            return [len({name.split("-")[1] for name in own}) for own in names]

        self.assertEqual(holders(), [3] * 5)
        self.assertLess(sum(path.stat().st_size for path in self.directory.glob("cluster/*/streams/*/*/blobs/*")), 1_000)
        self.assert_tidy()

    def test_the_state_survives_the_loss_of_two_disks(self):
        self.submit()
        self.assert_exact()
        for node, worker in self.members()[:2]:
            node.kill()
            # A worker writes to the directory until it notices that its node has ended.
            eventually(lambda worker=worker: not is_running(worker), "the worker exits")
            shutil.rmtree(node.directory)
        self.feed()
        self.assert_exact()
        self.assert_tidy()

    def test_a_frozen_worker_that_returns_changes_nothing(self):
        self.submit()
        self.assert_exact()
        node, worker = self.members()[0]
        self.feed()
        os.kill(worker, signal.SIGSTOP)
        node.signal(signal.SIGSTOP)
        self.nodes.remove(node)
        self.assert_exact()
        node.signal(signal.SIGCONT)
        os.kill(worker, signal.SIGCONT)
        self.nodes.append(node)
        self.feed()
        self.assert_exact()
        self.assert_tidy()
        self.assertEqual(len(list(self.output.glob(".weir-tmp-*"))), 1)

    def test_a_damaged_copy_is_replaced_by_that_of_another_node(self):
        self.submit()
        self.assert_exact()
        node, worker = self.members()[0]
        os.kill(worker, signal.SIGSTOP)
        for path in shares.files(node):
            if path.suffix == ".blob" and len(content := path.read_bytes()) > 200:
                path.write_bytes(content[:100] + bytes([content[100] ^ 1]) + content[101:])
        os.kill(worker, signal.SIGKILL)
        self.feed()
        self.assert_exact()

    def test_a_savepoint_is_whole_and_the_stream_continues_with_other_numbers_of_workers(self):
        self.submit()
        self.assert_exact()
        (saved,) = self.weir("savepoint", self.name, self.directory / "saved").split()
        subprocess.run([WEIR, "verify", self.directory / "keys.sql", "--state", saved], check=True, capture_output=True)
        for workers in (3, 1, 4):
            self.submit("", "--replace", workers=workers)
            self.feed()
            self.assert_exact()
        self.weir("verify", self.name)
        self.assert_tidy()

    def test_a_replacement_with_more_workers_than_threads_uses_all_of_them(self):
        self.submit("", "--parallelism", 2, workers=2)
        self.assert_exact()
        self.submit("", "--replace", workers=4)
        self.feed()
        self.assert_exact()
        self.assertEqual(len(nodes.workers_of(self.nodes)), 4)

    def test_a_checkpoint_with_too_few_copies_is_a_warning(self):
        self.submit()
        self.assert_exact()

        def warnings():
            return [warning for warning in self.job()["health"]["warnings"] if warning["kind"] == "replication"]

        self.assertEqual(warnings(), [])
        # Only the node of the program can still store a manifest.
        (home,) = set(self.nodes) - {node for node, _ in self.members()}
        blocked = [node.directory / f"streams/{self.name}/keys/lineage.new" for node in self.nodes if node != home]
        (home.directory / f"streams/{self.name}/keys/lineage").write_text("x\n")
        for path in blocked:
            (path / "blocked").mkdir(parents=True)
        (warning,) = eventually(warnings, "the status has a warning")
        self.assertEqual(warning["severity"], "warning")
        self.assertRegex(warning["text"], "committed with 1 copy instead of 3")
        for path in blocked:
            shutil.rmtree(path)
        eventually(lambda: not warnings(), "the warning ends")


class Output(DistinctKeys):
    node_count = 3
    options = ("--allow-hosts", "127.0.0.1")

    def survive_kills(self):
        self.assert_exact()
        for victim in (self.members()[0][1], *set(nodes.workers_of(self.nodes)) - {pid for _, pid in self.members()}):
            self.feed()
            os.kill(victim, signal.SIGKILL)
            self.assert_exact()

    def query(self, text, *options):
        done = subprocess.run([WEIR, "sql", text, "--mode", "batch", "--format", "csv", *options], capture_output=True, text=True)
        return [int(key) for key in done.stdout.split()[1:]]

    def test_each_worker_writes_its_own_files_in_a_shared_directory(self):
        self.submit(workers=3)
        self.survive_kills()
        _, worker = self.members()[0]

        def has_open_part():
            self.feed()
            return any(".weir-tmp-" in os.path.realpath(link) for link in Path(f"/proc/{worker}/fd").iterdir())

        eventually(has_open_part, "the worker has a part file open")

    def test_workers_encode_the_files_of_a_directory_that_they_cannot_see(self):
        place = "cluster/*.private" if shares.may_mount() else "private"
        self.read = lambda: self.query(f"FROM '{self.directory}/{place}/out/*.parquet'")
        self.submit(f"path = '{self.private}/out', format = 'parquet'", workers=3)
        self.assert_exact()
        self.assertEqual(len(list(self.directory.glob(f"{place}/out"))), 1)

    def test_a_bucket_has_each_row_once_and_no_upload_is_left(self):
        bucket = s3server.bucket()
        self.read = lambda: [json.loads(line)["k"] for key in bucket.keys("out/part-") for line in bucket.get(key).splitlines()]
        self.submit(f"path = '{bucket.url('out')}', format = 'json'", *bucket.server.parameters(), workers=3)
        self.survive_kills()
        self.assertEqual(bucket.uploads(), [])

    def test_each_partition_of_a_topic_has_one_writer_also_after_rescaling(self):
        address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(address, "t", 5)
        sink = f"connector = 'kafka', brokers = '{address}', topic = 't', key_fields = 'k'"
        self.read = lambda: self.query(f"CREATE TABLE o (k BIGINT) WITH ({sink}); FROM o")
        self.submit(sink, workers=3)
        self.survive_kills()
        self.submit(sink, "--replace", workers=2)
        self.feed()
        self.assert_exact()
        self.assert_tidy()
        listed = subprocess.run(["kcat", "-C", "-b", address, "-t", "t", "-e", "-q", "-f", "%p\n"], capture_output=True, text=True)
        self.assertEqual(len(set(listed.stdout.split())), 5)


class Failpoints(harness.WithDirectory):
    """Local workers share the code of those on a cluster, and inherit the failpoint of their manager."""

    def copy(self, sink, rows, points, *options):
        name = self.id().rpartition(".")[2]
        for part in range(6):
            self.write(f"{name}-{part}.jsonl", "".join(f'{{"k":{key},"pad":"{key:060}"}}\n' for key in range(part, rows, 6)))
        table = f"CREATE TABLE o (k BIGINT, pad TEXT) WITH ({sink});"
        program = self.write(f"{name}.sql", f"SET mode = 'stream'; {table} INSERT INTO o FROM '{self.directory}/{name}-*.jsonl'")
        for workers, point, *change in points:
            for function in change:
                function(program)
            command = [WEIR, "run", program, "--state", self.directory / name, "--resume", "--parallelism", "3", *options,
                       *["--processes", str(workers)] * (workers > 1)]
            done = subprocess.run(command, env=os.environ | {"WEIR_FAILPOINT": point}, capture_output=True, text=True,
                                  timeout=WAIT_SECONDS)
            self.assertEqual(done.returncode, -signal.SIGKILL if point else 0, done.stderr)
        count = [WEIR, "sql", table + "SELECT count(*), count(DISTINCT k) FROM o", "--mode", "batch", "--format", "csv"]
        self.assertEqual(subprocess.run(count, capture_output=True, text=True).stdout.split()[-1], f"{rows},{rows}")

    def topic(self):
        self.address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(self.address, "t", 4)
        return f"connector = 'kafka', brokers = '{self.address}', topic = 't'"

    def test_one_process_finishes_the_delivery_of_a_manager_that_was_lost_after_its_writers_committed(self):
        self.copy(self.topic(), 60_000, [(3, "parts-delivered"), (1, "")])

    def test_pending_output_is_delivered_to_a_topic_with_fewer_partitions(self):
        def shrink(_):
            broker.delete_topic(self.address, "t")
            broker.create_topic(self.address, "t", 2)

        self.copy(self.topic(), 6_000, [(3, "transaction-begun"), (3, "", shrink)])

    def test_an_iceberg_table_gets_the_files_of_all_workers_in_one_snapshot(self):
        with iceberg_catalog.Catalog(self.directory / "warehouse") as catalog:
            self.copy(f"connector = 'iceberg', catalog = '{catalog.url}', table_name = 'a.whole'", 300_000, [(3, "")])
            (snapshot,) = catalog.tables["a.whole"]["snapshots"]
            self.assertEqual(snapshot["summary"]["added-data-files"], "3")

    def test_an_iceberg_commit_is_repeated_after_the_loss_of_the_manager(self):
        with iceberg_catalog.Catalog(self.directory / "warehouse") as catalog:
            sink = f"connector = 'iceberg', catalog = '{catalog.url}', table_name = 'a.lost'"
            self.copy(sink, 300_000, [(3, "parts-delivered"), (2, "")])

    def test_the_iceberg_files_of_lost_runs_are_removed(self):
        with iceberg_catalog.Catalog(self.directory / "warehouse") as catalog:
            sink = f"connector = 'iceberg', catalog = '{catalog.url}', table_name = 'a.tidy'"
            self.copy(sink, 300_000, [(3, "parts-delivered"), (2, "parts-delivered"), (1, "")])
            (snapshot,) = catalog.tables["a.tidy"]["snapshots"]
            names = [path.name for path in Path(catalog.tables["a.tidy"]["location"].removeprefix("file://")).glob("*/*")]
            marks = (f"snap-{snapshot['snapshot-id']}-", f"{snapshot['snapshot-id']:016x}"[4:], ".json")
            self.assertEqual([name for name in names if not any(mark in name for mark in marks)], [])
            self.assertEqual(sum(name.endswith(".parquet") for name in names), int(snapshot["summary"]["added-data-files"]))

    def test_a_worker_that_is_lost_before_it_reports_its_commit_does_not_repeat_it(self):
        self.copy(self.topic(), 60_000, [(3, "part-delivered"), (2, "")])

    def test_a_stream_warns_when_it_drops_the_pending_output_of_a_renamed_sink(self):
        def rename(program):
            program.write_text(program.read_text().replace("TABLE o ", "TABLE other ").replace("INTO o ", "INTO other "))
            state = shutil.copytree(program.with_suffix(""), self.directory / "renamed")
            done = subprocess.run([WEIR, "run", program, "--state", state, "--resume", "--allow-drop"], capture_output=True, text=True)
            self.assertIn("that output is lost unless the earlier run has delivered it", done.stderr)
            program.write_text(program.read_text().replace(" other ", " o "))

        self.copy(self.topic(), 6_000, [(3, "transaction-begun"), (1, "", rename)])
