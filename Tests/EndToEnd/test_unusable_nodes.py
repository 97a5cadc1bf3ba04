"""Streams leave a node that is up, but is drained or lacks a link, a route or disk space."""
import json
import subprocess
import unittest

import broker
import harness
import librdkafka
import network
import nodes
import reporting
from harness import WEIR
from limits import WAIT_SECONDS
from serving import eventually

COPY = '(define-stream-processor copy :source (kafka-topic "in") :sink (kafka-topic "out" :exactly-once true) (key-by :n))'


class WithStream(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        if not network.is_permitted():
            raise unittest.SkipTest(reporting.NO_NAMESPACES)
        hosts = cls.hosts = network.Network(3)
        cls.addClassCleanup(hosts.close)
        cls.broker = cls.enterClassContext(broker.Broker(cls.directory / "broker", hosts.address(254))).address
        started = []
        for number in hosts.machines:
            disk = cls.directory / f"disk-{number}"
            disk.mkdir()
            node = nodes.Node(WEIR, disk / "node", join=next(iter(started), None), machine=(hosts, number))
            node.place += ["sh", "-c", 'mount -t tmpfs -o size=256m tmpfs "$1" && shift && exec "$@"', "sh", disk]
            started.append(node.start())
        eventually(lambda: sum(node["votes"] for node in started[0].status()["nodes"]) == 3, "all nodes vote")
        return started

    def start(self, *options):
        """Starts the stream, and returns the nodes of its workers."""
        for topic in "in", "out":
            broker.create_topic(self.broker, topic, 3)
        self.producer, self.count = librdkafka.Producer(self.broker), 0
        self.stream = self.submit("copy.fl", COPY, "-D", f"kafka.brokers={self.broker}", "--checkpoint-interval", "1s", *options)
        self.check_output()
        eventually(lambda: self.job(self.stream).get("workers"), "the workers are recorded")
        return self.job(self.stream)["workers"]

    def numbers(self):
        command = ["kcat", "-C", "-b", self.broker, "-t", "out", "-e", "-q"]
        return sorted(json.loads(line)["n"] for line in subprocess.check_output(command, timeout=WAIT_SECONDS).splitlines())

    def check_output(self):
        for n in range(self.count, self.count + 30):
            self.producer.send("in", n % 3, {"n": n})
        self.producer.flush()
        self.count += 30
        eventually(lambda: self.numbers() == list(range(self.count)), f"{self.count} records arrive exactly once")

    def check_move(self, reason):
        self.check_output()
        for command in ["nodes"], ["job", self.stream]:
            eventually(lambda command=command: reason in " ".join(self.weir(*command, check=False).stdout.split()), reason)


@harness.long_test
class BrokenLink(WithStream):
    def test_workers_move_to_nodes_that_reach_each_other(self):
        self.start("--workers", "3", "--restarts", "0")

        self.hosts.drop(2, 3)
        self.hosts.drop(3, 2)

        self.check_move("the link between nodes 2 and 3 is broken")


@harness.long_test
class FullDisk(WithStream):
    def test_a_worker_leaves_a_full_disk(self):
        self.start("--workers", "3")

        filler = f"/proc/{self.nodes[2].process.pid}/root{self.directory}/disk-3/filler"

        def fill():
            # The removal of an old checkpoint frees a little space.
            command = ["dd", "if=/dev/zero", f"of={filler}", "bs=1M", "count=256", "oflag=append", "conv=notrunc"]
            self.assertIn("No space left", subprocess.run(command, capture_output=True, text=True).stderr)
            return "avoided" in self.weir("nodes").stdout

        eventually(fill, "the node is avoided")

        self.check_move("the disk of node 3 is full")


@harness.long_test
class LostRoute(WithStream):
    def test_a_stream_moves_to_a_node_that_reaches_the_broker(self):
        [home] = self.start("--restarts", "0")

        self.hosts.drop(254, home, port=self.broker.rpartition(":")[2])

        self.check_move(f"node {home} cannot reach {self.broker}")


@harness.long_test
class LostRouteOfBatch(WithStream):
    COUNT = "CREATE TABLE i (n BIGINT) WITH (connector = 'kafka', topic = 'in', until = 'latest'); SELECT count(*) + 7000 FROM i"
    ISOLATES_MANAGER = False

    def test_a_batch_job_ends_on_the_other_nodes(self):
        self.start()
        manager = nodes.manager_of(self.nodes, self.stream).number
        self.weir("cancel", self.stream)
        client, other = (node for node in self.nodes if node.number != manager)
        self.hosts.drop(254, manager if self.ISOLATES_MANAGER else other.number, port=self.broker.rpartition(":")[2])
        (self.directory / "count.sql").write_text(self.COUNT)

        options = ["--server", client.http, "--wait", "--workers", "3", "-D", f"kafka.brokers={self.broker}"]
        done = subprocess.run([WEIR, "submit", self.directory / "count.sql", *options], capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

        self.assertIn("7030", done.stdout, done.stderr)


@harness.long_test
class LostRouteOfManager(LostRouteOfBatch):
    ISOLATES_MANAGER = True


@harness.long_test
class Drain(WithStream):
    def test_a_stream_leaves_a_drained_node_and_can_return(self):
        [home] = self.start("--restarts", "0")

        self.weir("nodes", "--drain", str(home))
        eventually(lambda: self.job(self.stream)["workers"] != [home], "the stream moves")
        self.check_move("drained")

        self.assertNotIn("drained", self.weir("nodes", "--undrain", str(home)).stdout)
        for other in {1, 2, 3} - {home}:
            self.weir("nodes", "--drain", str(other))
        eventually(lambda: self.job(self.stream)["workers"] == [home], "the stream returns")
        self.check_output()


@harness.long_test
class BrokenLinkToStore(WithStream):
    TO_MAP = '(define-stream-processor last :source (kafka-topic "in") :sink (distributed-map "last") (key-by :n))'

    def test_a_stream_writes_to_a_map_through_a_third_node(self):
        self.evaluate('(put! (distributed-map "other") 1 1)')
        leader = next(group["leader"] for group in self.nodes[0].status()["groups"] if group["name"] == ".data")
        home, third = {1, 2, 3} - {leader}
        # Commands go to the first node, which must reach both others.
        self.nodes = sorted(self.nodes, key=lambda node: node.number != third)
        for number in leader, third:
            self.weir("nodes", "--drain", str(number))
        broker.create_topic(self.broker, "in", 1)
        producer = librdkafka.Producer(self.broker)

        def check(n):
            producer.send("in", 0, {"n": n})
            producer.flush()
            eventually(lambda: self.evaluate(f'(:n (get (distributed-map "last") {n}))') == str(n), f"record {n} arrives")

        job = self.submit("last.fl", self.TO_MAP, "-D", f"kafka.brokers={self.broker}", "--checkpoint-interval", "1s")
        check(1)
        eventually(lambda: self.job(job).get("workers") == [home], "the stream runs beside a follower")

        self.hosts.drop(home, leader)
        self.hosts.drop(leader, home)

        check(2)
