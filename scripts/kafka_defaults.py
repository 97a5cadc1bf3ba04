"""The rows of scripts/bench-kafka that measure latency, CPU time and memory at default settings. Needs confluent-kafka."""
import bisect
import collections
import contextlib
import importlib
import itertools
import json
import math
import os
import pathlib
import random
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import benchmarking
import broker
import nodes
import relay
from limits import WAIT_SECONDS

PARTITIONS, KEYS, EVENTS_PER_SECOND = 3, 100, 1_000
WARM_UP_SECONDS, COMMIT_SECONDS = 2, 0.1
SLOW_STREAMS, SLOW_EVENTS_PER_SECOND, SLOW_WARM_UP_SECONDS = 20, 10, 10

FILTER = """(define-stream-processor SINK :source (kafka-topic "in") :sink (kafka-topic "SINK" :exactly-once true)
  (filter (lambda (e) (> (get e :t) 0))))"""
COUNT = """(define-stream-processor SINK :source (kafka-topic "in") :sink (kafka-topic "SINK" :exactly-once false)
  (process :k (on-event (lambda (e) (let ((n (+ 1 (or state 0)))) (set-state n) (emit {:k key :n n :t (get e :t)}))))))"""
SQL_COUNT = """CREATE TABLE i (k TEXT, t BIGINT) WITH (connector = 'kafka', topic = 'in');
CREATE TABLE o (k TEXT PRIMARY KEY, n BIGINT, t BIGINT) WITH (connector = 'kafka', topic = 'SINK', exactly_once = false);
INSERT INTO o SELECT k, count(*), max(t) FROM i GROUP BY k"""


def microseconds() -> int:
    return time.monotonic_ns() // 1_000


class Round:
    """One measurement, with its own broker and processes."""

    def __init__(self, weir: str, stack: contextlib.ExitStack) -> None:
        self.weir, self.stack = weir, stack
        self.kafka = importlib.import_module("confluent_kafka")
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.address = stack.enter_context(broker.Broker(self.folder / "broker")).address
        self.settings = {"bootstrap.servers": self.address, "log_level": 0, "socket.nagle.disable": True}
        self.sent: list[tuple[str, int]] = []
        self.nodes: list[Any] = []
        self.is_over = threading.Event()
        for topic in ("in", "out"):
            broker.create_topic(self.address, topic, PARTITIONS)

    def spawn(self, body: Callable[[], None]) -> None:
        thread = threading.Thread(target=body)
        thread.start()
        self.stack.callback(thread.join)
        self.stack.callback(self.is_over.set)

    def consumer(self, topic: str) -> Any:
        consumer = self.kafka.Consumer(self.settings | {"group.id": topic, "enable.auto.commit": False})
        consumer.assign([self.kafka.TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        self.stack.callback(consumer.close)
        return consumer

    def feed(self, rate: int) -> None:
        producer, start = self.kafka.Producer(self.settings | {"linger.ms": 0, "enable.idempotence": True}), time.monotonic()
        for index in itertools.count():
            if self.is_over.wait(max(0, start + index / rate - time.monotonic())):
                break
            key, now = f"k{index % KEYS}", microseconds()
            self.sent.append((key, now))
            producer.produce("in", json.dumps({"k": key, "t": now}), key)
            producer.poll(0)
        producer.flush(WAIT_SECONDS)

    def start_loop(self) -> None:
        """Starts the baseline, which copies the messages in transactions."""
        consumer, producer = self.consumer("in"), self.kafka.Producer(self.settings | {"linger.ms": 0, "transactional.id": "loop"})
        producer.list_topics("out", WAIT_SECONDS)
        producer.init_transactions(WAIT_SECONDS)

        def copy() -> None:
            while not self.is_over.is_set():
                producer.begin_transaction()
                due = time.monotonic() + COMMIT_SECONDS
                while time.monotonic() < due:
                    if (message := consumer.poll(0.01)) is not None and not message.error():
                        producer.produce("out", message.value(), message.key())
                producer.commit_transaction(WAIT_SECONDS)

        self.spawn(copy)

    def arguments(self, program: str, sink: str) -> list[str]:
        path = self.folder / (sink + (".fl" if program.startswith("(") else ".sql"))
        path.write_text(program.replace("SINK", sink))
        return [str(path), "-D", f"kafka.brokers={self.address}"]

    def run(self, program: str) -> None:
        command = [self.weir, "run", *self.arguments(program, "out"), "--state", str(self.folder / "state"), "--quiet"]
        self.stack.callback(self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)).kill)

    def submit(self, sink: str, *options: str) -> None:
        if not self.nodes:
            self.nodes = nodes.start_cluster(self.weir, self.folder, 3)
            for node in self.nodes:
                self.stack.callback(node.kill)
        command = [self.weir, "submit", *self.arguments(FILTER, sink), "--server", self.nodes[0].http, *options]
        subprocess.run(command, check=True, capture_output=True)

    def latency(self, seconds: float) -> float:
        """Returns the median time in milliseconds from sending an event until a committed result includes it."""
        consumer = self.consumer("out")
        results: dict[str, list[tuple[int, int]]] = collections.defaultdict(list)
        self.spawn(lambda: self.feed(EVENTS_PER_SECOND))

        def read_until(end: float) -> None:
            finished: set[str] = set()
            deadline = time.monotonic() + seconds + WAIT_SECONDS
            while len(finished) < KEYS:
                if time.monotonic() > deadline:
                    raise benchmarking.Failure(f"only {len(finished)} of {KEYS} keys have recent results")
                if (message := consumer.poll(0.05)) is not None and not message.error():
                    row = json.loads(message.value())
                    key = row.get("k") or message.key().decode()
                    results[key].append((row["t"], microseconds()))
                    if row["t"] >= end:
                        finished.add(key)

        read_until(0)
        start = microseconds() + WARM_UP_SECONDS * 1e6
        end = start + seconds * 1e6
        read_until(end)
        events = [(results[key], sent) for key, sent in self.sent if start <= sent < end]
        return statistics.median(seen[bisect.bisect_left(seen, (sent, 0))][1] - sent for seen, sent in events) / 1_000

    def cpu_seconds(self) -> float:
        processes = [node.process.pid for node in self.nodes] + nodes.children_of(self.nodes)
        fields = [pathlib.Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split() for process in processes]
        return sum(int(ticks) for own in fields for ticks in own[11:15]) / os.sysconf("SC_CLK_TCK")


class Rows:
    def __init__(self, suite: Any) -> None:
        self.suite = suite
        self.seconds: float = suite.options.seconds

    def table(self) -> dict[str, Callable[[str], None]]:
        return {
            "default-local": lambda name: self.compare(name, lambda own: own.run(FILTER), Round.start_loop, "the loop", 1.5),
            "default-cluster": lambda name: self.compare(
                name, lambda own: own.submit("out", "--workers", "3", "--parallelism", "3"), Round.start_loop, "the loop", 2),
            "default-sql": lambda name: self.compare(name, lambda own: own.run(SQL_COUNT), lambda own: own.run(COUNT), "FluentAI", 2),
            "slow-streams": self.slow_streams,
            "compressed-backlog": self.compressed_backlog,
        }

    @contextlib.contextmanager
    def round(self) -> Iterator[Round]:
        with contextlib.ExitStack() as stack:
            yield Round(self.suite.weir, stack)

    def compare(self, name: str, job: Callable[[Round], None], baseline: Callable[[Round], None], title: str, goal: float) -> None:
        medians = []
        for start in (job, baseline):
            with self.round() as own:
                start(own)
                medians.append(own.latency(self.seconds))
        ratio = medians[0] / medians[1]
        measured = f"p50 {medians[0]:.1f} ms, × {ratio:.2f} of {title} ({medians[1]:.1f} ms)"
        self.suite.add(benchmarking.Row(name, measured, "", "", f"≤ {goal}", ratio <= goal))

    def cores(self, *options: str) -> float:
        with self.round() as own:
            own.spawn(lambda: own.feed(SLOW_EVENTS_PER_SECOND))
            sinks = [f"out-{number}" for number in range(SLOW_STREAMS)]
            for sink in sinks:
                broker.create_topic(own.address, sink, PARTITIONS)
                own.submit(sink, *options)
            time.sleep(SLOW_WARM_UP_SECONDS)
            before = own.cpu_seconds()
            time.sleep(self.seconds)
            used = own.cpu_seconds() - before
            for sink in sinks:
                with contextlib.closing(own.consumer(sink)) as consumer:
                    if consumer.poll(WAIT_SECONDS) is None:
                        raise benchmarking.Failure(f"the stream {sink} has written nothing")
            return used / self.seconds

    def slow_streams(self, name: str) -> None:
        default, fixed = self.cores(), self.cores("--checkpoint-interval", "10s")
        measured = f"{default - fixed:.2f} more cores than with an interval of 10 s ({fixed:.2f})"
        self.suite.add(benchmarking.Row(name, measured, "", "", "≤ 0.4", default - fixed <= 0.4))

    def compressed_backlog(self, name: str) -> None:
        with self.round() as own:
            broker.create_topic(own.address, "events", 6)
            producer = own.kafka.Producer(own.settings | {"compression.type": "zstd", "linger.ms": 50})
            chance = random.Random(self.suite.options.seed)
            for index in range(self.suite.options.messages):
                # A message has about 230 bytes.
                fields = f'"user":"u{chance.randrange(1_000)}","ts":{1_700_000_000_000 + index // 20},"id":{chance.randrange(10_000)}'
                producer.produce("events", f'{{{fields},"page":"{"/catalogue" * 17}"}}', partition=index % 6)
                if index % 10_000 == 0:
                    producer.flush()
            producer.flush()
            # The test broker ignores the limits of a fetch, and would send the whole backlog in one response.
            with contextlib.closing(relay.Relay(own.address, limits_fetches=True)) as limited:
                run = self.suite.count(limited, "compressed", exactly_once=False)
        measured = f"{math.ceil(run.peak_mib)} MiB at {self.suite.options.messages / run.wall / 1e6:.2f} M/s"
        self.suite.add(benchmarking.Row(name, measured, f"{run.cpu:.2f}", benchmarking.memory([run]), "≤ 200 MiB", run.peak_mib <= 200))
