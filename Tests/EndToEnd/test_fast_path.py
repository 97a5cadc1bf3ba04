"""Plain requests for keys bypass the router, and must behave as if they did not."""
import random
import re
import socket

import harness
import nodes
import serving

# The fast path leaves a request with an unknown header to the router.
ROUTED = "X-Router: 1\r\n"
KEYS = ["/a", "/b", "/a", "/b", "/a/b", "/a%2Fb", "/a/", "//a", "//", "///", "/%2F", "/%", "/%ff", "/\xc3\xa4", "/\xff", "/..", "/*",
        "/a?x=1", "/" + "k" * 5000]
BODIES = ["1", "2", '{"a": [1]}', "{", "", '"%s"' % ("v" * 3000), '"%s"' % ("v" * 70000)]
HEADERS = [""] * 12 + ["Connection: keep-alive\r\n", "Connection: TE, Close\r\n", "Host: localhost\r\n", "If-None-Match: *\r\n"]


def text(method, path, body="", headers="", version="1.1", host="Host: localhost\r\n"):
    return f"{method} {path} HTTP/{version}\r\n{host}{headers}Content-Length: {len(body)}\r\n\r\n{body}"


def conversation(seed, name, marker):
    """Pipelined requests, of which the last one may be malformed or incomplete."""
    chance = random.Random(seed)

    def request(method, body):
        path = chance.choice([f"/v1/maps/{name}{seed}", f"/v1/raft/{name}/{seed}"]) + chance.choice(KEYS)
        version = chance.choice(["1.1"] * 30 + ["1.0"])
        return text(method, path, body, marker + chance.choice(HEADERS), version, chance.choice(["Host: localhost\r\n"] * 30 + [""]))

    methods = chance.choices(["PUT", "GET", "DELETE"], [8, 6, 1], k=chance.randint(1, 8))
    requests = "".join(request(method, chance.choice(BODIES) if method == "PUT" else "") for method in methods)
    return requests + chance.choice(["", "GET /a b c\r\n\r\n", request("PUT", "12345")[:-2], "GET /v1/ma"])


class FastPath(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # The fast path serves only groups that the router has seen.
        for path in "/v1/maps/m/k", "/v1/raft/fast/k", "/v1/raft/slow/k":
            serving.request(cls.nodes[0].http, "PUT", path, "1")

    def exchange(self, requests, closes_output=True):
        with serving.connect(self.nodes[0].http) as connection:
            connection.sendall(requests.encode("latin-1"))
            if closes_output:
                connection.shutdown(socket.SHUT_WR)
            return connection.makefile("rb").read().decode("latin-1")

    def outcome(self, seed, name, marker):
        """Returns the responses without their time-dependent parts, and the remaining entries."""
        received = self.exchange(conversation(seed, name, marker)).replace(name, "NAME")
        responses = []
        while received:
            head, _, received = received.partition("\r\n\r\n")
            length = int(re.search(r"(?i)content-length: (\d+)", head)[1])
            body, received = received[:length], received[length:]
            fields = [re.sub(r"^(date|etag|content-length):.*", r"\1", line) for line in head.lower().split("\r\n")]
            responses.append((sorted(fields), re.sub(r'(version"?(:| is) ?)\d+', r"\1", body)))
        entries = serving.request(self.nodes[0].http, "GET", f"/v1/maps/{name}{seed}").json["items"]
        return responses, {entry["key"]: entry["value"] for entry in entries}

    def test_random_conversations_have_the_same_outcome_on_both_paths(self):
        for seed in range(100):
            self.assertEqual(self.outcome(seed, "fast", ""), self.outcome(seed, "slow", ROUTED), f"seed {seed}")

    def test_a_key_of_slashes_names_the_group(self):
        self.assertIn('"items"', self.exchange(text("GET", "/v1/raft/fast//")))

    def test_a_write_gets_its_response_before_a_malformed_request(self):
        received = self.exchange(text("PUT", "/v1/maps/m/k", "7") + "GET /a b c\r\n\r\n")
        self.assertEqual(re.findall(r"HTTP/1.1 (\d+)", received), ["200", "400"])

    def test_a_client_that_does_not_read_stops_its_own_requests(self):
        address = self.nodes[0].http
        serving.request(address, "PUT", "/v1/raft/slow/large", "a" * 1_000_000)
        with serving.connect(address) as stalled:
            stalled.sendall((text("GET", "/v1/raft/slow/large") * 64 + text("PUT", "/v1/maps/m/last", "1")).encode())
            # Without back pressure, the stalled connection would advance as fast as this one.
            self.exchange(text("GET", "/v1/raft/slow/large") * 128)
            self.assertEqual(serving.request(address, "GET", "/v1/maps/m/last").status, 404)
            stalled.shutdown(socket.SHUT_WR)
            self.assertEqual(stalled.makefile("rb").read().count(b"HTTP/1.1 200"), 65)

    def test_a_slow_client_that_has_closed_its_output_gets_whole_responses(self):
        address = self.nodes[0].http
        serving.request(address, "PUT", "/v1/raft/slow/wide", "~" * 1_000_000)
        for marker in "", ROUTED:
            # For one of these counts, the last response is the first that the socket's buffers cannot hold.
            clients = [self.enterContext(serving.connect(address)) for _ in range(8)]
            for count, client in enumerate(clients, 1):
                client.sendall((text("GET", "/v1/raft/slow/wide", headers=marker) * count).encode())
                client.shutdown(socket.SHUT_WR)
            self.exchange(text("GET", "/v1/raft/slow/wide", headers=marker) * 32)
            with self.subTest(marker):
                self.assertEqual([client.makefile("rb").read().count(b"~") / 1e6 for client in clients], list(range(1, 9)))

    def test_http_1_0_gets_no_chunks_and_is_closed(self):
        head, _, body = self.exchange(text("GET", "/v1/snapshot", version="1.0", host=""), closes_output=False).partition("\r\n\r\n")
        self.assertNotIn("transfer-encoding", head.lower())
        self.assertRegex(body, r'^\{"spaces"')

    def test_no_request_is_executed_after_a_close_option(self):
        requests = text("GET", "/v1/maps/m/k", headers="Connection: TE, close\r\n") + text("PUT", "/v1/maps/m/never", "1")
        received = self.exchange(requests, closes_output=False)
        self.assertEqual(re.findall(r"HTTP/1.1 \d+|Connection: close", received), ["HTTP/1.1 200", "Connection: close"])
        self.assertEqual(serving.request(self.nodes[0].http, "GET", "/v1/maps/m/never").status, 404)

    def test_a_missing_or_repeated_host_is_refused(self):
        for host in "", "Host: localhost\r\nhost: localhost\r\n":
            self.assertRegex(self.exchange(text("GET", "/v1/maps/m/k", host=host)), r"(?s)^HTTP/1.1 400.*one Host header")
