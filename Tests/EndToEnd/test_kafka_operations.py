"""Recovery, stopping and settings of streams between Kafka topics."""
import json
import shutil
import subprocess
import tempfile
import time

import broker
import harness
import nodes
import serving
from limits import WAIT_SECONDS

# These limits are assertions: a stream that blocked on an unreachable broker would exceed them.
STATUS_SECONDS = 10
STOP_SECONDS = 40


class KafkaOperations(harness.WithDirectory):
    def setUp(self):
        self.broker = self.start_broker()
        self.state = self.directory / self._testMethodName

    def start_broker(self):
        started = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory())))
        for topic in ("in", "out"):
            broker.create_topic(started.address, topic, 1)
        return started

    def send(self, ids, padding=0):
        lines = "".join(json.dumps({"id": number, "padding": "x" * padding}) + "\n" for number in ids)
        subprocess.run(["kcat", "-P", "-b", self.broker.address, "-t", "in"], input=lines, text=True, check=True)

    def output(self, topic="out", address=None):
        lines = subprocess.check_output(["kcat", "-C", "-b", address or self.broker.address, "-t", topic, "-e", "-q"])
        return [json.loads(line)["id"] for line in lines.splitlines()]

    def start(self, *options, source="", sink='"out"', state=None, program=None):
        text = f'(define-stream-processor copy :source (kafka-topic "in" {source}) :sink (kafka-topic {sink}) (filter :id))'
        command = [harness.WEIR, "run", program or self.write("copy.fl", text), "-D", f"kafka.brokers={self.broker.address}",
                   "--state", state or self.state, "--resume", *options]
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
        self.addCleanup(process.kill)
        return process

    def ended(self, process, code=0, seconds=WAIT_SECONDS):
        text = " ".join(process.communicate(timeout=seconds)[0].split())
        self.assertEqual(process.returncode, code, text)
        return text

    def finish(self, *options, code=0, **settings):
        return self.ended(self.start("--until-idle", "200ms", *options, **settings), code)

    def status(self):
        return dict(line.split(" ", 1) for line in (self.state / "copy/status").read_text().splitlines() if " " in line)

    def wait_for_input(self, count):
        serving.eventually(lambda: self.status().get("input-records") == str(count), "the input is read")

    def test_allowing_duplicates_restores_an_expired_marker(self):
        self.send([1])
        self.finish()
        self.send([2])
        self.finish()
        broker.delete_group(self.broker.address, "weir-copy-output-" + (self.state / "copy/lineage").read_text().strip())

        self.assertIn("--allow-duplicates", self.finish(code=1))
        self.finish("--allow-duplicates")
        self.send([3])
        self.finish()

        self.assertEqual(self.output(), [1, 2, 3])

    def test_a_refused_run_does_not_fence_the_healthy_run(self):
        self.finish()
        stale = shutil.copytree(self.state, self.directory / "stale")
        self.send([1])
        healthy = self.start("--checkpoint-interval", "200ms")
        serving.eventually(self.output, "the healthy run delivers")

        self.assertIn("has already been delivered", self.finish(state=stale, code=1))
        self.send([2])
        self.wait_for_input(2)
        healthy.terminate()

        self.ended(healthy)
        self.assertEqual(self.output(), [1, 2])

    def test_batches_shrink_to_the_limit_of_the_topic_but_a_large_record_is_refused(self):
        broker.create_topic(self.broker.address, "small", 1, {"max.message.bytes": "100000"})
        self.send(range(5000), padding=500)
        self.finish(sink='"small"')
        self.send([5000], padding=300_000)

        self.assertRegex(self.finish(sink='"small"', code=1), r"a record of 300\d+ bytes.*batch\.size")
        self.assertEqual(self.output("small"), list(range(5000)))

    def test_a_stream_updates_its_status_and_stops_while_its_source_is_down(self):
        process = self.start(source=':group "watched"')
        serving.eventually(lambda: "checkpoint" in self.status(), "the stream runs")
        self.broker.stop()
        # The first search for new partitions starts after 30 seconds.
        time.sleep(32)

        before = self.status()
        serving.eventually(lambda: self.status() != before, "the status changes", STATUS_SECONDS)
        process.terminate()

        self.ended(process, seconds=STOP_SECONDS)

    def test_a_stream_stops_while_its_sink_is_down_and_loses_nothing(self):
        for is_exact in ("true", "false"):
            with self.subTest(exactly_once=is_exact):
                self.broker, target, self.state = self.start_broker(), self.start_broker(), self.directory / is_exact
                sink = f'"out" :brokers "{target.address}" :exactly-once {is_exact}'
                process = self.start(sink=sink)
                serving.eventually(lambda: "checkpoint" in self.status(), "the stream runs")
                target.stop()
                self.send([1, 2])
                self.wait_for_input(2)
                self.broker.stop()

                process.terminate()

                self.assertIn("pending output is written when the stream resumes", self.ended(process, 143, STOP_SECONDS))
                self.broker.start_again()
                target.start_again()
                self.finish(sink=sink)
                self.assertEqual(self.output(address=target.address), [1, 2])

    def query(self, options):
        return self.write("copy.sql", f"""CREATE TABLE i (id INT) WITH (connector = 'kafka', topic = 'in', {options});
            CREATE TABLE o (id INT) WITH (connector = 'kafka', topic = 'out'); INSERT INTO o FROM i""")

    def test_a_group_without_offsets_starts_at_the_end_if_requested(self):
        query = self.query("'properties.group.id' = 'g', 'scan.startup.mode' = 'group-offsets', 'properties.auto.offset.reset' = 'latest'")
        self.send([1])
        self.finish(program=query)
        self.send([2])

        self.finish(program=query, state=self.directory / "second")

        self.assertEqual(self.output(), [2])

    def test_a_node_refuses_its_own_files_and_libraries(self):
        node = nodes.Node(harness.WEIR, self.directory / "node").start()
        self.addCleanup(node.stop)
        link = self.directory / "link"
        link.symlink_to(node.directory / "identity.json")
        lisp = '(define-stream-processor copy :source (kafka-topic "in" %s) :sink (kafka-topic "out") (filter :id))'
        for name, words in (("ssl.key.location", "files of their node"), ("ssl.providers", "load plugins")):
            for arguments in ([self.query(f"'properties.{name}' = '{link}'")],
                              [self.write("option.fl", lisp % f':properties {{"{name}" "{link}"}}')],
                              [self.write("default.fl", lisp % ""), "-D", f"kafka.{name}={link}"]):
                command = [harness.WEIR, "submit", *arguments, "-D", f"kafka.brokers={self.broker.address}", "--wait"]
                done = subprocess.run([*command, "--server", node.http], capture_output=True, text=True, timeout=WAIT_SECONDS)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(words, " ".join((done.stdout + done.stderr).split()))
