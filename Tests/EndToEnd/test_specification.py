"""Runs each Lisp block of FluentAI's specification through the binary, with `weir run` and on three nodes.

A block is unchanged except for its hosts, ports and paths. The definitions that it leaves to the user precede it, and
forms that print its effects follow it.
"""
import json
import subprocess
import tempfile
import time

import broker
import harness
import nodes
import serving
from limits import WAIT_SECONDS

BLOCKS = harness.ROOT / "Tests/FluentSyntaxTests/Fixtures"


def block(number, before="", after="", replacing=None):
    text = (BLOCKS / f"spec-{number:02}.fl").read_text()
    for old, new in (replacing or {}).items():
        assert old in text, old
        text = text.replace(old, str(new))
    return f"{before}\n{text}\n{after}\n"


def management():
    local = {"node1": "127.0.0.1", "node2": "127.0.0.2", "7777": serving.free_port(), "8888": serving.free_port()}
    return block(2, after='(println "nodes" (cluster:node-count))', replacing=local)


class Blocks:
    """The tests of both ways to run a program. `start` returns a function that gives the program's output so far."""

    def expect(self, output, *lines):
        try:
            serving.eventually(lambda: all(line in output() for line in lines), f"the program prints {lines}")
        except AssertionError as error:
            self.fail(f"{error}\n{output()}")

    def test_distributed_actors(self):
        self.expect(self.start("actors", block(1, after='(println "counter" (await (? (actor counter) get)))')), "counter 6")

    def test_distributed_data_structures(self):
        after = """(put! config "version" "1.0")
            (println "data" (get cache "user:123") (cas! config "version" "1.0" "1.1") (dequeue! tasks) (get-value visits))"""
        self.expect(self.start("data", block(3, '(define payload "x")', after)), 'data {:name "Alice" :score 100} true nil 1')

    def test_consensus_protocols(self):
        before = """(define account1 (distributed-map "account1")) (define account2 (distributed-map "account2"))
            (put! account1 :balance 1000) (put! account2 :balance 0)"""
        after = '(println "result" (raft:read config-manager "max-connections") (get account1 :balance) (get account2 :balance))'
        self.expect(self.start("consensus", block(4, before, after)), "result 1000 900 100")

    def test_fault_tolerance(self):
        before = """(define (db:ping) true) (define (db:queue-size) 3) (define args {:n 1})
            (define-service service.api :operations {:operation (lambda (given) (println "called with" given))})"""
        after = '(println "health" (health-status database-health) (circuit-state api-breaker))'
        has_three_nodes = "true" if self.node_count > 2 else "false"
        self.expect(self.start("faults", block(5, before, after)), "called with {:n 1}", f"health {has_three_nodes} :closed")

    def test_mapreduce_framework(self):
        self.write("books/a.txt", "to be or\nnot to be\n")
        address = self.fill("events", [{"user-id": "ann"}] * 101 + [{"user-id": "bob"}])
        results = self.directory / "results"
        paths = {"/data/books": self.directory / "books", "/results/word-count": results}
        # The streaming job starts only if the program submits it, because the program submits another job.
        output = self.start("mapreduce", block(6, after="(submit-job real-time-analytics)", replacing=paths), *self.stream_options(address))
        self.expect(output, "High activity", "ann")
        counts = sorted(line for part in results.glob("part-*") for line in part.read_text().splitlines())
        self.assertEqual(counts, ["be\t2", "not\t1", "or\t1", "to\t2"])

    def test_microservices(self):
        before = """(define users (distributed-map "users")) (define order {:cents 5})
            (define (get-user id) (get users id))
            (define (create-user user) (put! users (str (get user :id)) user) (response 201 user))
            (define (auth-middleware req next) (if (= (header req "x-api-key") "k") (next req) (response 401 {:error "unauthorized"})))
            (define-service payment-api :operations {:process-payment (lambda (order) (println "paid" (get order :cents)))})"""
        port, key = serving.free_port(), {"x-api-key": "k"}
        self.expect(self.start("services", block(7, before, replacing={"8080": port})), "paid 5")
        address = f"127.0.0.1:{port}"
        self.assertEqual(serving.request(address, "POST", "/users", {"id": 1, "name": "Ann"}, key).status, 201)
        self.assertEqual(serving.request(address, "GET", "/users/1", headers=key).json, {"id": 1, "name": "Ann"})
        self.assertEqual(serving.request(address, "GET", "/users/1").status, 401)

    def test_real_time_analytics(self):
        address = self.fill("clicks", [{"user-id": "ann", "page": page, "time-on-page": 10} for page in "aab"])
        broker.create_topic(address, "analytics", 1)
        self.start("clickstream", block(8), *self.stream_options(address))
        command = ["kcat", "-b", address, "-C", "-t", "analytics", "-e", "-q"]
        expected = {"user-id": "ann", "count": 3, "unique-pages": 2, "duration": 30}

        def has_result():
            lines = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS).stdout.splitlines()
            return any(expected.items() <= json.loads(line).items() for line in lines)

        serving.eventually(has_result, "the window's result is in the topic")

    def fill(self, topic, events):
        """Starts a broker with one topic. The events have the same time, and one more, an hour later, closes their windows."""
        address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(address, topic, 1)
        start = int(time.time() - 7200) * 1000
        timed = [event | {"at": start} for event in events] + [events[-1] | {"at": start + 3_600_000, "user-id": "last"}]
        path = self.write(f"{topic}.jsonl", "".join(json.dumps(event) + "\n" for event in timed))
        self.printed(f"""(define-stream-processor fill :source (distributed-files "{path}" :format 'json) :time :at
            :sink (kafka-topic "{topic}") (map (lambda (event) event)))""", "-D", f"kafka.brokers={address}")
        return address

    def stream_options(self, address):
        return ["-D", f"kafka.brokers={address}", "--until-idle", "1s"]


class Alone(Blocks, harness.WithDirectory):
    node_count = 1

    def start(self, name, text, *options):
        running = serving.Running(harness.WEIR, self.directory, self.write(f"{name}.fl", text), *options)
        self.addCleanup(running.stop)
        self.last = running
        return lambda: running.log

    def test_cluster_management(self):
        text = management()
        first = self.start("first", text)
        self.expect(first, "nodes 1")
        self.expect(self.start("second", text), "nodes 2")
        self.expect(first, "Node joined: 2")
        self.last.stop()
        self.expect(first, "Node left: 2")


class OnThreeNodes(Blocks, harness.WithCluster):
    node_count = 3

    @classmethod
    def start_nodes(cls):
        started = []
        for number in (1, 2, 3):
            options = ["--label", f"name=node{number}.cluster"]
            started.append(nodes.Node(harness.WEIR, cls.directory / f"node-{number}", started[0] if started else None, options).start())
        serving.eventually(lambda: sum(node["votes"] for node in started[0].status()["nodes"]) == 3, "three nodes vote")
        return started

    def start(self, name, text, *options):
        job = self.submit(f"{name}.fl", text, *options)
        return lambda: "\n".join([line for _, line in nodes.printed(self.nodes, job)] + [json.dumps(self.job(job))])

    def test_cluster_management(self):
        output = self.start("management", management())
        self.expect(output, "nodes 3")
        fourth = nodes.Node(harness.WEIR, self.directory / "node-4", self.nodes[0]).start()
        self.addCleanup(fourth.stop)
        self.expect(output, "Node joined: 4")
        fourth.kill()
        self.expect(output, "Node left: 4")
        self.weir("nodes", "--remove", 4)
