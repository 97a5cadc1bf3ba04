"""A checkpoint keeps the output that unread input may precede. With WEIR_RECORD=1, the last test records its savepoint."""

import os
import shutil
import subprocess
import threading

import harness
import librdkafka
import nodes
import serving
import topic_streams

RECORDED = harness.ROOT / "Tests/Released/kept-output/checkpoints"
COPY = """CREATE TABLE raw (k TEXT, ts BIGINT, t AS to_timestamp_ltz(ts, 3), WATERMARK FOR t AS t - INTERVAL '1 min')
  WITH (connector = 'kafka', topic = 'raw');
CREATE TABLE clean (k TEXT, ts BIGINT) WITH (connector = 'kafka', topic = 'clean', key_fields = 'k');
INSERT INTO clean SELECT k, ts FROM raw"""
START = 1_700_000_000_000


class KeptOutput(topic_streams.WithTopics):
    def setUp(self):
        super().setUp()
        self.create(raw=2, clean=1)

    def put(self, producer, partition, *records):
        for key, second in records:
            producer.send_at("raw", partition, {"k": key, "ts": START + 1_000 * second}, START)
        producer.flush()

    def seconds(self):
        return [(record["ts"] - START) // 1_000 for record in self.read("clean")]

    def weir(self, *words):
        done = subprocess.run([harness.WEIR, *words], cwd=self.folder, capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def verify(self):
        return self.weir("verify", "copy.sql", "--state", "copy", "-D", f"kafka.brokers={self.address}")

    def block(self):
        """An open transaction blocks one partition at 20 s, and the record at 15 s follows one at 40 s with its key."""
        self.put(self.producer, 0, ("a", 10), ("b", 40), ("b", 15), ("c", 16), ("a", 60))
        self.put(self.producer, 1, ("d", 20))
        self.older = librdkafka.Producer(self.address, {"transactional.id": "older"})
        self.older.transact("init_transactions", "begin_transaction")
        self.put(self.older, 1, ("d", 30), ("d", 50))

    def keep(self, *options):
        self.block()
        job = self.start("copy", COPY, "--state", "copy", "--parallelism", "2", "--checkpoint-interval", "300ms", *options)
        serving.eventually(lambda: self.seconds() == [10, 16, 20], "only the older records are delivered")
        return job

    def stop(self):
        job = self.keep()
        job.terminate()
        self.assertIn("keeps 3 records", self.ended(job))

    def check_rest(self, *options, delivered=(10, 16, 20)):
        self.older.transact("commit_transaction")
        self.finish("copy", COPY, *options)
        self.assertEqual(self.seconds(), [*delivered, 30, 40, 15, 50, 60])

    def test_the_output_of_two_workers_stays_in_order_after_a_kill(self):
        job = self.keep("--processes", "2")
        job.kill()
        job.wait()
        self.check_rest("--processes", "2")

    def test_a_copied_savepoint_delivers_it_at_another_parallelism(self):
        self.stop()
        savepoint = self.weir("savepoint", "copy/copy", "saved").strip()
        shutil.rmtree(self.folder / "copy")
        self.check_rest("--from", savepoint, "--parallelism", "3", "--processes", "3")

    def test_a_drain_delivers_it(self):
        job = self.keep("--drain", "--processes", "2")
        job.terminate()
        self.ended(job)
        self.assertEqual(self.seconds(), [10, 16, 20, 40, 15, 60])

    def test_a_job_of_a_cluster_delivers_it_before_it_finishes(self):
        self.block()
        node = nodes.Node(harness.WEIR, self.folder / "node").start()
        self.addCleanup(node.stop)
        (self.folder / "copy.sql").write_text(COPY)
        self.weir("submit", "copy.sql", "--server", node.http, "-D", f"kafka.brokers={self.address}", "--until-idle", "1s", "--wait")
        self.assertEqual(self.seconds(), [10, 16, 20, 40, 15, 60])

    def test_verify_includes_it(self):
        self.stop()
        self.assertIn("6 expected, 0 missing", self.verify())

    @harness.long_test
    def test_verify_includes_it_for_a_running_and_a_cancelled_job_of_a_cluster(self):
        self.block()
        node = nodes.Node(harness.WEIR, self.folder / "node").start()
        self.addCleanup(node.stop)
        (self.folder / "copy.sql").write_text(COPY)
        server = ("--server", node.http)
        options = ("-D", f"kafka.brokers={self.address}", "--workers", "2", "--parallelism", "2", "--checkpoint-interval", "500ms")
        job = self.weir("submit", "copy.sql", *server, *options).strip()
        serving.eventually(lambda: self.seconds() == [10, 16, 20], "only the older records are delivered")
        self.assertIn("6 expected, 0 missing", self.weir("verify", job, *server))
        self.weir("cancel", job, *server)
        self.assertIn("6 expected, 0 missing", self.weir("verify", job, *server))

    def test_a_sink_that_becomes_at_least_once_receives_it(self):
        self.stop()
        self.older.transact("commit_transaction")
        self.finish("copy", COPY.replace("key_fields", "exactly_once = false, key_fields"))
        self.assertEqual(self.seconds(), [10, 16, 20, 40, 15, 60, 30, 50])

    def test_its_sink_is_removed_only_with_allow_drop(self):
        self.stop()
        renamed = COPY.replace("TABLE clean", "TABLE other").replace("INTO clean", "INTO other")
        job = self.start("copy", renamed, "--state", "copy", "--resume")
        self.assertEqual(job.wait(60), 1)
        self.assertIn("--allow-drop", job.log.read_text())
        self.older.transact("commit_transaction")
        self.finish("copy", renamed, "--allow-drop")
        self.assertEqual(self.seconds(), [10, 16, 20, 30, 50])

    def test_verify_decides_while_a_stream_delivers_promptly(self):
        done = threading.Event()

        def feed():
            while not done.wait(0.02):
                self.send("raw", [{"k": "a", "ts": topic_streams.now()}] * 2, 2)

        thread = threading.Thread(target=feed)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(done.set)
        self.start("copy", COPY, "--state", "copy")
        serving.eventually(lambda: list(self.folder.glob("copy/copy/checkpoint-[2-9]?*")), "twenty checkpoints complete")
        self.assertIn("equal", self.verify())

    def test_the_output_of_a_growing_file_is_delivered_promptly(self):
        (path := self.folder / "events").write_text("")
        self.start("copy", f"""(define-stream-processor copy :source (distributed-files "{path}" :format 'json :follow true)
          :time :ts :sink (kafka-topic "clean" :exactly-once true) (filter :ts))""", "--state", "copy")

        def grow():
            with path.open("a") as file:
                file.write(f'{{"ts": {topic_streams.now()}}}\n')
            return list(self.folder.glob("copy/copy/checkpoint-[3-9]?*"))

        serving.eventually(grow, "thirty checkpoints complete")

    def test_a_recorded_savepoint_delivers_it(self):
        if os.environ.get("WEIR_RECORD"):
            self.stop()
            self.weir("savepoint", "copy/copy", RECORDED / "copy")
            return
        self.block()
        self.check_rest("--from", RECORDED, delivered=())
