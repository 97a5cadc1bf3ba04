"""Counts a topic in one-second windows while its brokers fail, in both languages, locally and on three nodes.

The jobs use the default settings. WEIR_OUTAGE_SEEDS=0-9 runs more seeds.
"""

import contextlib
import json
import os
import random
import subprocess
import time

import broker
import harness
import librdkafka
import serving

PARTITIONS = 3
# The outage must exceed the default idle period plus the watermark's delay.
OUTAGE_SECONDS = 16
PROGRAMS = {
    "fl": """(define-stream-processor {name} :source (kafka-topic "events" :brokers "{brokers}")
      :sink (distributed-path "{name}" :format 'json)
      (window (tumbling-window "1 s") (group-by :kind (aggregate :n (count-distinct :id)))))""",
    "sql": """CREATE TABLE events (id INT, kind TEXT, ts TIMESTAMPTZ METADATA FROM 'timestamp', WATERMARK FOR ts AS ts - INTERVAL '2 s')
      WITH (connector = 'kafka', topic = 'events', brokers = '{brokers}');
      COPY (SELECT kind, count(DISTINCT id) AS n FROM tumble(events, ts, INTERVAL '1 s') GROUP BY window_start, window_end, kind)
      TO '{name}' (format = 'json')""",
}


class KafkaOutages(harness.WithCluster):
    @contextlib.contextmanager
    def counting(self, label, brokers):
        """Runs four jobs around the block, and then checks that each has counted every record."""
        self.producer = librdkafka.Producer(brokers, {"max.in.flight": "1"})
        self.sent, self.explainers, names = 0, [], []
        with contextlib.ExitStack() as stack:
            for language, text in PROGRAMS.items():
                local, remote = f"{label}-local-{language}", f"{label}-cluster-{language}"
                names += [local, remote]
                program = self.write(f"{local}.{language}", text.format(name=local, brokers=brokers))
                command = [harness.WEIR, "run", program, "--quiet", "--state", f"{local}-state"]
                stack.callback(stack.enter_context(subprocess.Popen(command, cwd=self.directory)).kill)
                job = self.submit(f"{remote}.{language}", text.format(name=remote, brokers=brokers), "--workers", 3)
                stack.callback(self.cancel, job)
                self.explainers += [self.directory / f"{local}-state", job]
            self.produce(3)
            yield
            self.produce(2)
            self.producer.flush()
            self.produce(1.2, "unchecked")
            serving.eventually(lambda: self.produce(0.5, "last") or all(self.count(name, "last") for name in names), "windows close")
            self.assertEqual({name: self.count(name, "checked") for name in names}, dict.fromkeys(names, self.sent))

    def produce(self, seconds, kind="checked"):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for partition in range(PARTITIONS):
                self.sent += kind == "checked"
                self.producer.send("events", partition, {"id": self.sent, "kind": kind})
            time.sleep(0.1)

    def count(self, name, kind):
        rows = [json.loads(line) for part in (self.directory / name).glob("part-*") for line in part.read_text().splitlines()]
        return sum(row["n"] for row in rows if row["kind"] == kind)

    def explanations(self):
        return [" ".join(self.weir("why", subject, check=False).stdout.split()) for subject in self.explainers]

    def test_no_record_is_late_while_brokers_fail_move_and_slow_down(self):
        first, _, last = os.environ.get("WEIR_OUTAGE_SEEDS", "0").partition("-")
        for seed in range(int(first), int(last or first) + 1):
            with self.subTest(seed=seed):
                chance, mock = random.Random(seed), librdkafka.MockCluster(3)
                # The last partition stays empty, so windows close only if it becomes idle again.
                mock.control("topic_create", "events", PARTITIONS + 1, 3)
                for partition in range(PARTITIONS):
                    mock.control("partition_set_leader", "events", partition, partition + 1)
                with self.counting(f"seed{seed}", mock.address):
                    explanations = self.disturb(mock, chance)
                for text in explanations:
                    self.assertIn("event time waits for the leaders", text)

    def disturb(self, mock, chance):
        failed = chance.sample([1, 2, 3], chance.randint(1, 3))
        for number in failed:
            mock.control("broker_set_down", number)
        self.produce(OUTAGE_SECONDS)
        explanations = self.explanations()
        if len(failed) < 3:
            self.assertNotIn("no broker is responding", " ".join(explanations))
        for number in failed:
            mock.control("broker_set_up", number)
            self.produce(chance.uniform(0, 2))
        for _ in range(3):
            slow = chance.randint(1, 3)
            mock.control("broker_set_rtt", slow, chance.randint(100, 3_000))
            mock.control("partition_set_leader", "events", chance.randrange(PARTITIONS), chance.randint(1, 3))
            self.produce(chance.uniform(0.5, 3))
            mock.control("broker_set_rtt", slow, 0)
        return explanations

    def test_stored_offsets_pass_transaction_markers(self):
        with broker.Broker(self.directory / "markers") as server:
            broker.create_topic(server.address, "events", 1)
            producer = librdkafka.Producer(server.address, {"transactional.id": "markers"})
            producer.transact("init_transactions")
            text = f'(define-stream-processor copy :source (kafka-topic "events" :brokers "{server.address}") (map :id))'
            for number in range(2):
                producer.transact("begin_transaction")
                producer.send("events", 0, {"id": number})
                producer.transact("commit_transaction")
                options = ["--quiet", "--state", "markers-state", "--resume", "--until-idle", "500ms", "--processes", "2"]
                self.assertEqual(self.printed(text, *options), [str(number)])
        newest = max(self.directory.glob("markers-state/*/checkpoint-*/manifest"), key=os.path.getmtime)
        self.assertRegex(newest.read_text(), r"split events/0 3 .*\nsplit events/0%00gap 1 ")

    def test_no_record_is_late_behind_an_open_transaction(self):
        with broker.Broker(self.directory / "broker") as server:
            broker.create_topic(server.address, "events", PARTITIONS)
            other = librdkafka.Producer(server.address, {"transactional.id": "other"})
            with self.counting("transaction", server.address):
                other.transact("init_transactions", "begin_transaction")
                other.send("events", 1, {"id": -1, "kind": "checked"})
                other.flush()
                self.produce(OUTAGE_SECONDS)
                explanations = self.explanations()
                other.transact("abort_transaction")
        for text in explanations:
            self.assertRegex(text, "events/1 holds back the watermark.* open transaction")
