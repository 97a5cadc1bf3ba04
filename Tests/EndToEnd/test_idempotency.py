"""`Idempotency-Key` on every route that takes it."""
import concurrent.futures
import http.server
import json
import subprocess
import threading

import harness
import nodes
import serving
from limits import WAIT_SECONDS

TALLY = """(define-distributed-actor tally :placement 'keyed :state 0
  (receive ((pay order) (become (+ state (get order :n))))
           ((pay order reply-to) (become (+ state (get order :n))) (! reply-to (+ state (get order :n))))
           ((total reply-to) (! reply-to state))))"""
ORDER = '{"n":1,"to":{"name":"é/","tags":[1,2]}}'
RESPELLED = ' { "to": {"tags": [1.0, 2e0], "name": "\\u00e9\\/"},\n"n": 1 }'
DIFFERENT = '{"n":1,"to":{"name":"é/","tags":[2,1]}}'
ADD = '{"operations":[{"op":"add","map":"m","key":"%s","value":1},{"op":"put","map":"m","key":"o","value":%s}]}'


class IdempotencyKeys(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 2, ["--voters", "1"])

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        voter = cls.nodes[0].http
        serving.request(voter, "POST", "/v1/jobs", {"source": TALLY, "name": "tally.fl"})
        serving.request(voter, "POST", "/v1/actors/tally/first?program=tally.fl&wait=60s", '"total"')

    def send(self, method, path, body=None, node=0):
        return serving.request(self.nodes[node].http, method, path, body, {"Idempotency-Key": self.id()[-60:]})

    def get(self, path):
        return serving.request(self.nodes[0].http, "GET", path).json

    def total(self, actor):
        return serving.request(self.nodes[0].http, "POST", f"/v1/actors/tally/{actor}?wait=60s", '"total"').json

    def check_retries(self, method, path, template="%s"):
        """Retries go to the non-voting node."""
        first = self.send(method, path, template % ORDER)
        retry = self.send(method, path, template % RESPELLED, node=1)
        other = self.send(method, path, template % DIFFERENT, node=1)
        self.assertLess(max(first.status, retry.status), 300, retry.text)
        self.assertEqual((retry.json, other.status), (first.json, 422))

    def test_the_command_repeats_a_submission_whose_outcome_is_unknown(self):
        node, faults = self.nodes[0], ["timeout", "lost"]

        class Proxy(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                status, body = node.request("POST", self.path, self.rfile.read(int(self.headers["Content-Length"])),
                                            {name: value for name, value in self.headers.items() if name.lower() != "host"})
                fault = faults.pop() if faults else None
                if fault != "lost":
                    self.send_response_only(504 if fault else status)
                    self.send_header("Content-Length", str(len(body)))
                    self.end_headers()
                    self.wfile.write(body)

        with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
            threading.Thread(target=proxy.serve_forever, daemon=True).start()
            command = [harness.WEIR, "submit", self.write("once.fl", "(println 1)"), "--server", f"127.0.0.1:{proxy.server_port}"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS)
            proxy.shutdown()

        self.assertEqual((done.returncode, faults), (0, []), done.stderr)
        self.assertEqual([job["id"] for job in self.get("/v1/jobs") if job["program"].endswith("once.fl")], done.stdout.split())

    def test_an_entry_is_set_once(self):
        self.check_retries("PUT", "/v1/maps/m/entry")
        self.assertEqual(self.get("/v1/maps/m/entry"), json.loads(ORDER))

    def test_a_raft_key_is_set_once(self):
        self.check_retries("PUT", "/v1/raft/g/key")
        self.assertEqual(self.get("/v1/raft/g/key"), json.loads(ORDER))

    def test_an_item_is_added_once(self):
        self.check_retries("POST", "/v1/queues/once")
        self.assertEqual(self.get("/v1/queues/once")["free"], 1)

    def test_a_transaction_commits_once(self):
        self.check_retries("POST", "/v1/transactions", ADD % ("once", "%s"))
        self.assertEqual(self.get("/v1/maps/m/once"), 1)

    def test_a_message_is_delivered_once(self):
        self.check_retries("POST", "/v1/actors/tally/once", '["pay",%s]')
        self.assertEqual(self.total("once"), 1)

    def test_lines_of_a_snapshot_are_restored_once(self):
        for item in "12":
            serving.request(self.nodes[0].http, "POST", "/v1/queues/saved", item)
        lines = serving.request(self.nodes[0].http, "GET", "/v1/snapshot?space=queue:saved").text.splitlines()[1:-1]
        respelled = [json.dumps(dict(reversed(json.loads(line).items()))) for line in lines]
        statuses = [self.send("POST", "/v1/snapshot", "\n".join(body)).status for body in (lines, respelled, lines[:1])]
        self.assertEqual((statuses, self.get("/v1/queues/saved")["free"]), ([200, 200, 422], 4))

    def test_a_comparison_with_other_values_is_refused(self):
        bodies = ['{"expected":null,"value":"a"}', '{"value":"a"}', '{"expected":"a","value":"b"}']
        self.assertEqual([self.send("POST", "/v1/raft/g/swap", body).status for body in bodies], [201, 200, 422])

    def test_values_that_are_not_json_are_compared_as_bytes(self):
        self.assertEqual([self.send("PUT", "/v1/raft/g/raw", body).status for body in ("a b", "a b", "a  b")], [201, 200, 422])

    def test_a_key_is_scoped_to_method_and_path(self):
        self.send("PUT", "/v1/maps/scope/a", "1")
        self.send("PUT", "/v1/maps/scope/5", "2")
        self.send("PUT", "/v1/maps/scope/5?key=json", "3")
        self.send("DELETE", "/v1/maps/scope/a")
        self.assertEqual({item["key"]: item["value"] for item in self.get("/v1/maps/scope")["items"]}, {"5": 2, 5: 3})

    def test_the_spelling_of_a_path_does_not_matter(self):
        for path in ("/v1/queues/path", "/v1/queues/p%61th", "/v1/queues/path/"):
            self.send("POST", path, "1")
        jobs = {self.send("POST", path, {"source": "1"}).json["id"] for path in ("/v1/jobs", "/v1/jobs/")}
        self.assertEqual((self.get("/v1/queues/path")["free"], len(jobs)), (1, 1))

    def test_another_ttl_or_delay_is_refused(self):
        for method, path in ("PUT", "/v1/maps/m/span?ttl="), ("POST", "/v1/queues/span?delay="):
            statuses = [self.send(method, path + span, "1").status // 100 for span in ("60s", "60000", "61s")]
            self.assertEqual(statuses, [2, 2, 4])

    def test_wait_is_ignored(self):
        def send(actor, query):
            response = self.send("POST", f"/v1/actors/tally/{actor}{query}", '["pay",{"n":5}]')
            return response.json if response.status == 200 else response.status

        self.assertEqual([send("asked", query) for query in ("?wait=50s", "?wait=60s&program=tally.fl", "")], [5, 5, 202])
        self.assertEqual([send("told", query) for query in ("", "?wait=20s")], [202, 202])
        self.assertEqual((self.total("asked"), self.total("told")), (5, 5))

    def test_one_of_two_concurrent_requests_wins(self):
        bodies = [ADD % ("race", number % 2) for number in range(12)]
        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            statuses = list(pool.map(lambda body: self.send("POST", "/v1/transactions", body).status, bodies))
        self.assertIn(statuses, ([200, 422] * 6, [422, 200] * 6))
        self.assertEqual(self.get("/v1/maps/m/race"), 1)

    def test_an_empty_key_is_refused(self):
        self.assertEqual(serving.request(self.nodes[0].http, "POST", "/v1/queues/q", "1", {"Idempotency-Key": ""}).status, 400)
