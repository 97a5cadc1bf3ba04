"""Roles of HTTP tokens, and changes of their file."""
import os
import re
import subprocess
import unittest.mock

import harness
import nodes
import serving
from limits import WAIT_SECONDS

ROLES = ["read", "write", "admin"]
ACTOR = "(define-distributed-actor %s :placement 'keyed :state 0 (receive ((next reply-to) (! reply-to 7))))"

# All other operations need `read` if their method is GET, and `admin` otherwise.
WRITES = {"PUT /v1/raft/{group}", "PUT /v1/raft/{group}/{key}", "POST /v1/raft/{group}/{key}", "DELETE /v1/raft/{group}/{key}",
          "PUT /v1/maps/{map}/{key}", "DELETE /v1/maps/{map}/{key}", "POST /v1/queues/{queue}", "POST /v1/queues/{queue}/take",
          "POST /v1/queues/{queue}/lease", "DELETE /v1/queues/{queue}/{item}", "POST /v1/transactions", "POST /v1/actors/{type}",
          "POST /v1/actors/{type}/{key}", "POST /v1/dead-letters"}
OPEN = {"GET /healthz", "GET /readyz"}
FOR_LIMITED_TOKENS = re.compile(r"\w+ /v1/(jobs|eval|actors|dead-letters).*|GET (/v1/nodes|/v1/load|/openapi.json)")


def token(name):
    return name.ljust(20, "-")


LINES = ([f"{token(role)} role={role} # {role}" for role in ROLES]
         + [f"{token('own-' + role)} program=own.fl role={role}" for role in ROLES] + [f"{token('old')} # alice"]
         + [f"{token('metrics')} role=metrics"])


class Tokens(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return [nodes.Node(harness.WEIR, cls.directory / "node", options=["--http-tokens", cls.write("tokens", "\n".join(LINES))]).start()]

    @classmethod
    def ask(cls, name, method, path, body=None):
        return serving.request(cls.nodes[0].http, method, path, body, {"Authorization": f"Bearer {token(name)}"})

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        serving.eventually(lambda: cls.ask("old", "GET", "/readyz").status == 200, "the node is ready")
        cls.ended = cls.ask("old", "POST", "/v1/eval", {"source": "1", "name": "own.fl"}).json["id"]
        cls.other = cls.ask("old", "POST", "/v1/jobs", {"source": ACTOR % "cart", "name": "other.fl"}).json["id"]
        cls.ask("old", "POST", "/v1/actors/cart/a?program=other.fl&wait=60s", '"next"')
        cls.ask("old", "PUT", "/v1/maps/x/x", "1")

    def reload(self, lines, name, status):
        self.write("tokens.new", "\n".join(lines)).rename(self.directory / "tokens")
        serving.eventually(lambda: self.ask(name, "GET", "/v1/nodes").status == status, "the tokens are reloaded")

    def test_every_route_admits_exactly_the_documented_tokens(self):
        for pattern, operations in self.ask("read", "GET", "/openapi.json").json["paths"].items():
            path = re.sub(r"\{\w+\}", "x", pattern.replace("jobs/{id}", f"jobs/{self.ended}"))
            for method in (name.upper() for name in operations if name != "parameters"):
                operation = f"{method} {pattern}"
                if operation in OPEN:
                    continue
                roles = ROLES[0 if method == "GET" or pattern.startswith("/v1/sql") else 1 if operation in WRITES else 2:]
                limited = [f"own-{role}" for role in roles if FOR_LIMITED_TOKENS.fullmatch(operation)]
                if "/blobs/" in pattern:
                    roles, limited = ROLES[2:], []
                if operation == "GET /metrics":
                    roles = ["metrics", *roles]
                names = ["unknown", "old", "metrics", *ROLES, *(f"own-{role}" for role in ROLES)]
                expected = {name: 401 if name == "unknown" else name in ["old", *roles, *limited] or 403 for name in names}
                statuses = {name: self.ask(name, method, path, None if method == "GET" else "{}").status for name in names}
                self.assertEqual({name: status if status in (401, 403) else True for name, status in statuses.items()}, expected, operation)
                self.assertEqual(operations[method.lower()]["security"][0], {"token": roles[:1]}, operation)

    def test_a_limited_token_cannot_reach_another_program(self):
        requests = [("GET", f"/v1/jobs/{self.other}/program", None), ("DELETE", f"//v1/jobs//{self.other}/", None),
                    ("POST", "/v1/actors/cart/a?program=other.fl", '"next"'), ("GET", "/v1/actors?program=own.fl&program=other.fl", None),
                    ("POST", "/v1/dead-letters?program=other.fl", None), ("POST", "/v1/eval", {"source": "1"}),
                    ("POST", "/v1/jobs", {"source": "1", "name": "own.fl/other.fl", "replace": True}),
                    ("POST", "/v1/jobs", {"source": "1", "name": "own.fl", "from": self.other})]
        self.assertEqual([self.ask("own-admin", *request).status for request in requests], [403] * len(requests))

    def test_a_limited_token_sees_only_its_program(self):
        self.assertEqual({job["program"].split("/")[-1] for job in self.ask("own-read", "GET", "/v1/jobs").json}, {"own.fl"})
        self.assertNotIn("other.fl", self.ask("own-read", "GET", "/v1/actors").text)
        self.assertEqual(self.ask("own-read", "GET", "/v1/actors/cart/a").status, 404)

    def test_a_limited_token_deploys_and_calls_its_program(self):
        self.assertEqual(self.ask("own-admin", "POST", "/v1/jobs", {"source": ACTOR % "till", "name": "/src/own.fl"}).status, 202)
        self.assertEqual(self.ask("own-write", "POST", "/v1/actors/till/a?wait=60s", '"next"').json, 7)

    def test_only_an_admin_reads_the_parameters_of_programs_in_a_snapshot(self):
        self.assertEqual([self.ask(name, "GET", "/v1/snapshot?space=program").status for name in ROLES], [403, 403, 200])

    def test_only_an_admin_samples_the_input_of_a_job(self):
        statuses = [self.ask(name, "GET", f"/v1/jobs/{self.ended}/records?stage=read").status for name in ROLES]
        self.assertEqual(statuses, [403, 403, 409])

    def test_a_parameter_from_a_file_is_a_secret(self):
        program = self.write("salted.fl", '(println (count (str (param "salt") (param "plain"))))')
        with unittest.mock.patch.dict(os.environ, WEIR_TOKEN=token("admin")):
            job = self.weir("submit", program, "-D", f"salt@{self.write('salt', 'pepper')}", "-D", "plain=1").stdout.split()[0]

        shown = self.ask("read", "GET", f"/v1/jobs/{job}/program").json
        self.assertEqual((shown["args"], shown["secrets"]), ({"plain": "1"}, ["salt"]))

    def test_a_changed_file_takes_effect_on_open_connections_despite_an_invalid_line(self):
        self.addCleanup(self.reload, LINES, "write", 200)
        request = f"GET /v1/maps/x/x HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {token('write')}\r\n\r\n".encode()
        with serving.connect(self.nodes[0].http) as connection:
            connection.sendall(request)
            self.reload([f"{token('typo')} role=raed", f"{token('new')} role=read"], "new", 200)
            connection.sendall(request.replace(b"\r\n\r\n", b"\r\nAccept: */*\r\n\r\n") + b"GET /healthz HTTP/1.0\r\n\r\n")
            self.assertEqual(re.findall(rb"HTTP/1.1 (\d+)", connection.makefile("rb").read()), [b"200", b"401"])
        self.assertEqual(self.ask("typo", "GET", "/v1/nodes").status, 401)
        serving.eventually(lambda: "line 1: the role must be" in (self.directory / "node.log").read_text(), "the line is reported")

    def test_a_node_does_not_start_with_an_invalid_line(self):
        file = self.write("invalid", f"{token('a')} role=reader")
        done = subprocess.run([harness.WEIR, "node", "--data", self.directory / "unused", "--listen", "127.0.0.1:0",
                               "--http", "127.0.0.1:0", "--http-tokens", file], capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, 2)
        self.assertIn("line 1: the role must be metrics, read, write or admin", done.stderr)
