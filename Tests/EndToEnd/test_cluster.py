"""Services on three nodes."""
import collections
import concurrent.futures
import contextlib
import http.client
import signal
import socket
import threading

import harness
import nodes
import serving
from limits import WAIT_SECONDS

BACKEND = """
(define runs (distributed-map "runs"))
(define flags (distributed-map "flags"))
(define-distributed-actor tally :placement 'keyed :state 0 (receive ((add reply-to) (do (become (+ state 1)) (! reply-to (+ state 1))))))
(define (node) (get (cluster:self) :id))
(define-health-check flag :interval 50 (lambda () (not (get flags (node)))))
(define-service backend
  :idempotent [:where]
  :operations {:where node
               :once (lambda (id) (update! runs id (lambda (n) (+ (or n 0) 1))))
               :fail (lambda () (throw "declined"))
               :tally (lambda (key) (await (? (actor tally key) (add))))})
"""

FRONT = """
(define-circuit-breaker backend-breaker :failure-threshold 2 :half-open-after "1 h")
(define-service front :port 0
  :endpoints [(GET "/where" (lambda (_) (remote-call "backend/where")))
              (GET "/once/:id" (lambda (req) (remote-call "backend/once" (param req :id))))
              (GET "/fail" (lambda (_) (with-circuit-breaker backend-breaker (remote-call "backend/fail"))))
              (GET "/tally" (lambda (_) (remote-call "backend/tally" "k")))])
"""

VERSIONED = """
(define-distributed-actor cart :placement 'keyed :state 0 (receive ((add reply-to) (do (become (+ state 1)) (! reply-to 1)))))
(define-distributed-actor cache :placement 'keyed :durable false :state 0 (receive ((read reply-to) (! reply-to 1))))
(define-service versioned :port %d
  :operations {:inner (lambda (key) (await (? (actor cache key) (read))))}
  :endpoints [(GET "/:key" (lambda (req) (await (? (actor cart (param req :key)) (add)))
                                         (remote-call "versioned/inner" (param req :key))
                                         "%s"))])
"""

STREAM = """
(define-stream-processor copy :source (distributed-queue "in") :sink (distributed-queue "out") (map (lambda (n) (+ n 1))))
"""

SUPERVISED = """
(define-supervisor team :strategy 'one-for-all :children [member])
(define-distributed-actor member :state 0
  (receive ((add) (become (+ state 1))) ((read reply-to) (! reply-to state)) ((fail) (throw "broken"))))
(define team-members (map (lambda (node) (spawn-actor member :node node)) ["1" "2" "3"]))
(define (states) (map (lambda (one) (await (? one (read)))) team-members))
(define (wait-for wanted) (if (= (states) wanted) wanted (wait-for wanted)))
(for (one team-members) (! one (add)))
(println "before" (states))
(! (first team-members) (fail))
(println "after" (wait-for [0 0 0]))
"""


class Cluster(harness.WithCluster):
    def start_both(self):
        self.submit("backend.fl", BACKEND)
        job = self.submit("front.fl", FRONT)
        self.addresses("backend")
        return job, self.addresses("front")

    def responding_nodes(self, front):
        return {serving.request(front, "GET", "/where").json for _ in range(40)}

    def test_calls_spread_over_the_instances_and_avoid_unhealthy_ones(self):
        _, (front, *_) = self.start_both()
        self.addCleanup(self.evaluate, '(for (n [1 2 3]) (remove! (distributed-map "flags") n))')
        self.assertEqual(self.responding_nodes(front), {1, 2, 3})
        self.evaluate('(put! (distributed-map "flags") 2 true)')
        serving.eventually(lambda: self.responding_nodes(front) == {1, 3}, "node 2 receives no calls")
        self.assertRegex(self.weir("why", "backend").stdout, r"(?s)2 of 3 instances healthy.*flag: failing on node 2 since")
        self.evaluate('(for (n [1 3]) (put! (distributed-map "flags") n true))')
        serving.eventually(lambda: self.responding_nodes(front) == {1, 2, 3}, "all receive calls if all are failing")

    def test_why_explains_an_open_circuit(self):
        job, (front, *_) = self.start_both()
        for _ in range(3):
            serving.request(front, "GET", "/fail")
        pattern = r"backend-breaker: circuit open since [\d:]+ UTC on node 1; the last 2 calls failed, "
        pattern += ".*backend/fail: uncaught throw: declined"
        self.assertRegex(self.weir("why", job).stdout, pattern)
        self.assertRegex(self.weir("services").stdout, r"front +1 +job-\d+ +http://127.0.0.1:\d+ +healthy")

    def test_one_trace_covers_both_services_and_the_actor(self):
        _, (front, *_) = self.start_both()
        trace = "0af7651916cd43dd8448eb211c80319c"
        serving.request(front, "GET", "/tally", headers={"traceparent": f"00-{trace}-b7ad6b7169203331-01"})
        names = ("front GET /tally", "backend tally", "tally add")
        serving.eventually(lambda: all(name in self.weir("trace", trace, check=False).stdout for name in names), "all spans arrive")

    def test_a_second_program_cannot_take_the_name_of_a_service(self):
        self.submit("backend.fl", BACKEND)
        self.addresses("backend")
        done = self.weir("submit", self.write("other.fl", BACKEND), "--wait", check=False)
        self.assertIn("the service backend is already defined by backend.fl", done.stdout + done.stderr)

    def test_a_port_that_another_process_holds_fails_the_job(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            done = self.weir("submit", self.write("taken.fl", VERSIONED % (taken.getsockname()[1], "")), "--wait", check=False)
        self.assertIn("the port is in use", done.stdout + done.stderr)

    def test_one_node_has_the_port_until_the_job_is_cancelled(self):
        port = serving.free_port()
        job = self.submit("versioned.fl", VERSIONED % (port, "v1"))
        addresses = self.addresses("versioned")
        self.assertEqual((len(set(addresses)), f"127.0.0.1:{port}" in addresses), (3, True))
        self.cancel(job)
        for address in addresses:
            serving.eventually(lambda address=address: is_closed(address), "the port is closed")

    def test_a_supervisor_restarts_actors_on_other_nodes(self):
        job = self.submit("supervised.fl", SUPERVISED)
        expected = {"before [1 1 1]", "after [0 0 0]"}
        serving.eventually(lambda: expected <= {line for _, line in nodes.printed(self.nodes, job)}, "all three actors restart")

    def test_replacing_under_load_fails_no_request(self):
        self.replace_under_load(VERSIONED)

    def test_replacing_a_program_with_a_stream_fails_no_request(self):
        self.replace_under_load(VERSIONED + STREAM)

    def test_a_replacement_that_fails_is_rolled_back_and_fails_no_request(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            faults = ['(throw "broken")', f'(define-service other :port {taken.getsockname()[1]} :endpoints [(GET "/" str)])']
            with self.load(VERSIONED) as (port, addresses):
                for fault in faults:
                    done = self.weir("submit", self.write("versioned.fl", VERSIONED % (port, "v2") + fault), "--replace", check=False)
                    self.assertEqual(done.returncode, 1, done.stderr)
                    serving.eventually(lambda: all(serving.request(a, "GET", "/x").text == "v1" for a in addresses), "v1 resumes")

    def test_an_interrupted_item_is_delivered_to_the_next_version(self):
        program = """(define-distributed-actor silent :placement 'singleton (receive ((ask _reply-to) nil)))
            (consume (distributed-queue "once" :attempts 1)
                     (lambda (n) (put! (distributed-map "seen") n %d) (when (= %d 1) (await (? (actor silent) (ask))))))"""
        self.submit("once.fl", program % (1, 1))
        self.evaluate('(enqueue! (distributed-queue "once") "item")')
        serving.eventually(lambda: self.evaluate('(get (distributed-map "seen") "item")') == "1", "the first version starts")
        self.submit("once.fl", program % (2, 2), "--replace")
        serving.eventually(lambda: self.evaluate('(get (distributed-map "seen") "item")') == "2", "the second version starts")

    def replace_under_load(self, program):
        with self.load(program) as (port, addresses):
            for version in ("v2", "v3"):
                self.submit("versioned.fl", program % (port, version), "--replace")
                serving.eventually(lambda v=version: all(serving.request(a, "GET", "/x").text == v for a in addresses), version)

    @contextlib.contextmanager
    def load(self, program):
        """Submits the first version, sends requests to all nodes, and checks at the end that none has failed."""
        port, done = serving.free_port(), threading.Event()
        self.submit("versioned.fl", program % (port, "v1"))
        addresses = self.addresses("versioned")

        def load(number):
            connection, seen = http.client.HTTPConnection(addresses[number % 3], timeout=WAIT_SECONDS), collections.Counter()
            while not done.is_set():
                connection.request("GET", f"/key-{number}")
                response = connection.getresponse()
                seen[response.status, response.read()] += 1
            connection.close()
            return seen

        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            clients = [pool.submit(load, number) for number in range(6)]
            try:
                yield port, addresses
            finally:
                done.set()
        self.assertEqual({status for client in clients for status, _ in client.result()}, {200})


class NodeLoss(harness.WithCluster):
    def test_a_lost_node_fails_no_idempotent_call_and_repeats_no_other(self):
        self.submit("backend.fl", BACKEND)
        self.submit("front.fl", FRONT)
        self.submit("mail.fl", """(define sent (distributed-map "sent"))
            (consume (distributed-queue "mail") (lambda (n) (put! sent n true)) :concurrency 4)""")
        self.addresses("backend")
        front = self.addresses("front")[0]
        self.evaluate('(for (n (range 150)) (enqueue! (distributed-queue "mail") n))')
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            calls = [pool.submit(serving.request, front, "GET", "/where" if n % 2 else f"/once/{n}") for n in range(300)]
            calls[50].result()
            self.nodes[2].kill()
        self.assertEqual({call.result().status for call in calls[1::2]}, {200})
        self.assertEqual(self.evaluate('(distinct (map last (scan-map (distributed-map "runs"))))'), "[1]")
        serving.eventually(lambda: self.evaluate('(count (keys (distributed-map "sent")))') == "150", "every item is consumed")
        self.nodes[2].start()
        self.addresses("backend")


class Minority(harness.WithCluster):
    def test_a_node_without_a_majority_serves_eventual_data_and_refuses_strong_data(self):
        self.submit("votes.fl", """(define votes (distributed-counter "votes")) (define exact (distributed-map "exact" :timeout 300))
            (define-service poll :port 0 :endpoints [(POST "/" (lambda (_) (increment! votes) (get-value votes)))
                                                     (GET "/" (lambda (_) (get-value votes)))
                                                     (GET "/strong" (lambda (_) (get exact "k" 0)))])""")
        first, *_ = self.addresses("poll")
        for node in self.nodes[1:]:
            node.signal(signal.SIGSTOP)
        serving.eventually(lambda: serving.request(self.nodes[0].http, "GET", "/readyz").status == 503, "node 1 has no leader")
        self.assertEqual([serving.request(first, "POST", "/").json for _ in range(3)], [1, 2, 3])
        self.assertGreaterEqual(serving.request(first, "GET", "/strong").status, 500)
        for node in self.nodes[1:]:
            node.signal(signal.SIGCONT)
        serving.eventually(lambda: all(serving.request(a, "GET", "/").json == 3 for a in self.addresses("poll")), "all nodes converge")


def is_closed(address):
    try:
        serving.connect(address).close()
    except ConnectionRefusedError:
        return True
    return False
