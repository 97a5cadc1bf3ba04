"""Faults that must not disturb a healthy stream: a slow clock, the end of a split, a late request and a busy node."""

import os
import re
import shutil
import signal
import subprocess
import threading
import time

import broker
import harness
import librdkafka
import network
import nodes
import reporting
import topic_streams
from serving import eventually

WINDOWS = """(define-stream-processor totals :source (kafka-topic "clicks") :sink (kafka-topic "totals")
  (window (tumbling-window "1 s") (group-by :user (aggregate :clicks (count)))))"""
TOTALS = """CREATE TABLE i (k TEXT, n BIGINT) WITH (connector = 'kafka', topic = 'in');
CREATE TABLE o (k TEXT PRIMARY KEY, total BIGINT) WITH (connector = 'kafka', topic = 'out', exactly_once = false);
INSERT INTO o SELECT k, sum(n) FROM i GROUP BY k"""
ISOLATION = """table inet split {
  chain input { type filter hook input priority 0; policy drop; iif lo accept; }
  chain output { type filter hook output priority 0; policy drop; oif lo accept; }
}
"""


@harness.long_test
class ToleratedFaults(topic_streams.WithTopics):
    def start_nodes(self, count, *options, hosts=None, variables=None):
        self.nodes = []
        for number in range(1, count + 1):
            node = nodes.Node(harness.WEIR, self.folder / f"node-{number}", join=next(iter(self.nodes), None),
                              options=[*options, "--label", f"number={number}"], machine=hosts and (hosts, number))
            node.begin((variables or {}).get(number))
            self.addCleanup(node.kill)
            node.wait_until_ready()
            self.nodes.append(node)
            if number == 3:
                eventually(lambda: sum(node["votes"] for node in self.nodes[0].status()["nodes"]) == 3, "three nodes vote")

    def command(self, *words):
        return subprocess.run([harness.WEIR, *words, "--server", self.nodes[0].http], capture_output=True, text=True).stdout

    def submit(self, *options):
        self.create(clicks=3, totals=1)
        is_over = threading.Event()

        def feed():
            while not is_over.wait(0.2):
                self.send("clicks", [{"user": "ann"}] * 3, partitions=3)

        feeder = threading.Thread(target=feed)
        feeder.start()
        self.addCleanup(feeder.join)
        self.addCleanup(is_over.set)
        (program := self.folder / "totals.fl").write_text(WINDOWS)
        self.job = self.command("submit", program, "-D", f"kafka.brokers={self.address}", "--checkpoint-interval=1s", *options).split()[0]
        self.expect_new_window()
        self.workers = nodes.workers_of(self.nodes)

    def expect_new_window(self):
        now = topic_streams.now()
        eventually(lambda: any(row["window-end"] > now for row in self.read("totals")), "a current window closes")

    def expect_no_restart(self):
        self.expect_new_window()
        self.assertCountEqual(nodes.workers_of(self.nodes), self.workers, self.command("job", self.job))
        ends = [row["window-end"] for row in self.read("totals")]
        self.assertEqual(len(ends), len(set(ends)))

    def test_a_slow_clock_holds_back_no_window_and_is_named(self):
        library = nodes.build_library("wrong-clock", self.folder)
        self.start_nodes(3, variables={2: {"LD_PRELOAD": str(library), "WEIR_WRONG_CLOCK": "-3600"}})
        self.submit("--workers", "3", "--parallelism", "3")
        self.assertRegex(" ".join(self.command("why", self.job).split()), "clock of node 2 is 1 h .*behind")

    def test_the_end_of_a_split_restarts_no_job(self):
        if not shutil.which("nft") or not network.is_permitted():
            self.skipTest(reporting.NO_NAMESPACES)
        hosts = network.Network(4)
        self.addCleanup(hosts.close)
        self.address = self.enterContext(broker.Broker(self.folder / "shared", host=hosts.address(254))).address
        self.producer = librdkafka.Producer(self.address)
        self.start_nodes(4, hosts=hosts)
        self.submit("--on", "number=4")
        manager = nodes.manager_of(self.nodes, self.job)
        isolated = next(node for node in self.nodes[1:3] if node is not manager)

        subprocess.run([*isolated.place, "nft", "-f", "-"], input=ISOLATION, text=True, check=True)
        log = isolated.directory.with_suffix(".log")
        eventually(lambda: re.search(r"node 4\S* is unreachable", log.read_text()), "the isolated node accuses the worker's node")
        subprocess.run([*isolated.place, "nft", "delete", "table", "inet", "split"], check=True)
        eventually(lambda: re.search(r"node 4\S* is reachable again", log.read_text()), "the accusation is refuted")

        self.expect_no_restart()

    def test_a_late_request_of_an_earlier_writer_restarts_no_job(self):
        self.start_nodes(1)
        self.submit()
        lineage = next(self.folder.glob("node-1/streams/*/totals/lineage")).read_text().strip()

        librdkafka.Producer(self.address, {"transactional.id": f"weir-totals-output-{lineage}"}).transact("init_transactions")

        self.expect_no_restart()

    def test_longer_timeouts_outlast_a_pause_of_the_manager(self):
        self.start_nodes(3, "--timeout-scale", "10")
        self.submit("--workers", "3")
        manager = nodes.manager_of(self.nodes, self.job)

        manager.signal(signal.SIGSTOP)
        time.sleep(9)
        manager.signal(signal.SIGCONT)

        self.expect_no_restart()
        nice = min(os.getpriority(os.PRIO_PROCESS, manager.process.pid) + 5, 19)
        self.assertEqual({os.getpriority(os.PRIO_PROCESS, worker) for worker in self.workers}, {nice})


class RunningTotals(topic_streams.WithTopics):
    def test_a_total_is_written_between_checkpoints_and_corrected_by_a_replay(self):
        self.create(**{"in": 1, "out": 1})
        self.send("in", [{"k": "a", "n": 1}])
        self.finish("totals", TOTALS)
        self.send("in", [{"k": "a", "n": 5}])

        process = self.start("totals", TOTALS, "--state", "totals", "--resume", "--checkpoint-interval", "1h")
        eventually(lambda: self.read("out")[-1]["total"] == 6, "the total is written without a checkpoint")
        process.kill()
        process.wait()
        self.send("in", [{"k": "a", "n": -5}])
        self.finish("totals", TOTALS)

        self.assertEqual(self.read("out")[-1]["total"], 1)
