"""A default node serves only chosen users, keeps its password to itself, and bounds what one request can use."""
import grp
import os
import pwd
import socket
import unittest.mock

import harness
import nodes
import serving
from limits import WAIT_SECONDS

SASL = {"WEIR_KAFKA_SECURITY_PROTOCOL": "sasl_plaintext", "WEIR_KAFKA_SASL_MECHANISM": "PLAIN",
        "WEIR_KAFKA_SASL_USERNAME": "node", "WEIR_KAFKA_SASL_PASSWORD": "sesame"}
OTHER = 65534


def received(user, port, request):
    """Sends bytes to a local port from a socket that belongs to the given user, and returns the first reply."""
    os.seteuid(user)
    try:
        connection = socket.socket()
    finally:
        os.seteuid(0)
    with connection:
        connection.settimeout(WAIT_SECONDS)
        connection.connect(("127.0.0.1", port))
        connection.sendall(request)
        return connection.makefile("rb").read() if request.startswith(b"GET") else connection.recv(4096)


class ClosedNode(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        cls.broker = cls.enterClassContext(socket.socket())
        cls.broker.bind(("127.0.0.1", 0))
        cls.port = cls.broker.getsockname()[1]
        with unittest.mock.patch.dict(os.environ, SASL | {"WEIR_KAFKA_BROKERS": f"localhost:{cls.port}"}):
            return [nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()]

    def get(self, node, user, path):
        request = f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
        return received(user, int(node.http.split(":")[-1]), request.encode())

    @unittest.skipUnless(os.geteuid() == 0, "only root can connect as another user")
    def test_another_user_is_refused_until_it_is_in_the_group(self):
        node = self.alive()
        serving.request(node.http, "PUT", "/v1/maps/m/k", "1")
        login = b"\0\3\0\0user\0ann\0\0"

        for path, status in [("/v1/jobs", b"403"), ("/v1/maps/m/k", b"403"), ("/healthz", b"200"), ("/metrics", b"200")]:
            self.assertEqual(self.get(node, OTHER, path).split()[1], status, path)
        self.assertIn(b"usermod -aG", received(OTHER, node.sql_port, (len(login) + 4).to_bytes(4) + login))

        group = grp.getgrgid(pwd.getpwuid(OTHER).pw_gid).gr_name
        shared = nodes.Node(harness.WEIR, self.directory / "shared", options=["--client-group", group]).start()
        self.addCleanup(shared.stop)
        self.assertEqual([self.get(shared, user, "/v1/nodes").split()[1] for user in (OTHER, 1)], [b"200", b"403"])

    @unittest.skipUnless(os.geteuid() == 0, "only root can connect as another user")
    def test_the_port_for_other_nodes_is_closed_to_another_user(self):
        self.assertEqual(received(OTHER, int(self.alive().listen.split(":")[-1]), b""), b"")

    def test_the_kafka_password_of_the_node_goes_to_no_other_broker(self):
        text = f"""(define-mapreduce j :input (kafka-topic "t" :brokers "127.0.0.1:{self.port}")
            :output (stdout) :map (lambda (r) (emit r 1)))"""

        done = self.weir("submit", self.write("other.fl", text), "--wait", check=False)

        self.assertIn("only for the brokers in its WEIR_KAFKA_BROKERS", " ".join((done.stdout + done.stderr).split()))

    def test_a_transaction_cannot_read_without_a_limit(self):
        http = self.alive().http
        serving.request(http, "PUT", "/v1/maps/pages/home", '"' + "a" * 1_000_000 + '"')

        reply = serving.request(http, "POST", "/v1/transactions", {"operations": [{"op": "get", "map": "pages", "key": "home"}] * 34})

        self.assertEqual(reply.status, 413)

    def test_a_body_that_is_announced_as_too_large_is_refused_before_it_arrives(self):
        for target in "POST /v1/jobs", "PUT /v1/raft/g/k":
            with serving.connect(self.alive().http) as connection:
                connection.sendall(f"{target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {1 << 40}\r\n\r\n".encode())
                self.assertIn(b" 413 ", connection.recv(4096))
