"""The rules of HTTP and TLS in services, calls, `http-sink` and commands, and the escaping of untrusted text."""
import contextlib
import http.client
import http.server
import os
import signal
import ssl
import subprocess
import termios
import threading
import time
from unittest import mock

import harness
import nodes
import serving
import test_sql
from limits import WAIT_SECONDS

ORIGIN = "https://a.example"
SERVICES = f"""
(define large (apply str (map (lambda (_n) "{"x" * 16384}") (range 64))))
(define (ok _req) "ok")
(define (show-path req next) (with-headers (next req) {{"Path" (get req :path) "Raw-Path" (get req :raw-path)}}))
(define-service web :port 0 :max-body 100 :middleware [show-path (cors :origins ["{ORIGIN}"])]
  :operations {{:add (lambda (a b) (+ a b))}}
  :endpoints [(GET "/admin/users" ok) (GET "/folder/" ok) (GET "/café" ok) (GET "/users/:id" ok) (GET "/docs/*" ok)
              (GET "/large" (lambda (_req) large)) (POST "/log" (lambda (req) (log-info (body req)))) (static "/files" "public")])
(define-service busy :port 0 :max-in-flight 1 :middleware [cors]
  :endpoints [(GET "/" (lambda (req) (get (http-get (query req :url)) :body)))])
"""


class WithPartner(harness.WithDirectory):
    def partner(self, respond, certificate=None):
        """Starts a server that calls `respond` with each request's handler, and returns its port and the received bodies."""
        bodies = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                bodies.append(self.rfile.read(int(self.headers.get("Content-Length", 0))))
                with contextlib.suppress(OSError):
                    respond(self)

            def do_POST(self):
                self.do_GET()

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.handle_error = lambda *_: None
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.server_port, bodies

    def certificate(self):
        """Creates a certificate for 127.0.0.1 only, which Weir trusts during the test."""
        chain, key = self.directory / "chain.pem", self.directory / "key.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", chain], check=True, capture_output=True)
        self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=str(chain), WEIR_AUTHORITY=str(chain)))
        return chain, key


class ServerRules(WithPartner):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.write("public/private/pay.txt", "pay")
        cls.running = serving.Running(harness.WEIR, cls.directory, cls.write("rules.fl", SERVICES))
        cls.addClassCleanup(cls.running.stop)
        cls.web = cls.running.address("web")

    def status(self, sent):
        with serving.connect(self.web) as connection:
            connection.sendall(sent)
            return int(connection.recv(1_000).split()[1])

    def test_middleware_sees_one_path_for_all_spellings(self):
        spellings = {
            "/admin/users": ["/%61dmin/users", "/admin/users/", "/ad%6din/user%73"],
            "/folder/": ["/folder"],
            "/caf%C3%A9": ["/caf%c3%a9"],
            "/users/a@b%2F%2561%0A": ["/users/a%40b%2f%25%361%0a/"],
            "/docs/": ["/docs"],
            "/docs/a/b": ["/docs/a%2Fb"],
            "/files/private/pay.txt": ["/files//private/pay.txt", "/files/%70rivate%2F/pay.txt", "/files/%2fprivate/pay.txt"],
        }
        for normal, others in spellings.items():
            for path in [*others, normal]:
                response = serving.request(self.web, "GET", path)
                self.assertEqual((response.status, response.headers["Path"], response.headers["Raw-Path"]), (200, normal, path))
        self.assertIn("must look for caf%C3%A9", self.running.log)

    def test_dot_segments_reach_no_file(self):
        for path in ("./private/pay.txt", "private/../private/pay.txt", "%2e%2Fprivate/pay.txt", "private/pay.txt/"):
            self.assertEqual(serving.request(self.web, "GET", f"/files/{path}").status, 404, path)

    def test_a_wrong_number_of_arguments_is_400(self):
        for body in (None, [1], [1, 2, 3], {"a": 1, "b": 2}, "[1, 2]"):
            response = serving.request(self.web, "POST", "/operations/add", body)
            self.assertEqual((response.status, "takes 2 arguments" in response.json["error"]), (400, True))

    def test_errors_before_the_middleware_have_cors_headers(self):
        refused = {400: ("{", {"Content-Type": "application/json"}), 413: ("x" * 101, {}), 415: ("x", {"Content-Encoding": "gzip"})}
        for status, (body, headers) in refused.items():
            for origin, allowed in ((ORIGIN, [ORIGIN]), ("https://b.example", None)):
                response = serving.request(self.web, "POST", "/log", body, headers | {"Origin": origin})
                self.assertEqual((response.status, response.headers.get_all("Access-Control-Allow-Origin")), (status, allowed))
        self.assertEqual(serving.request(self.web, "GET", "/missing").headers.get_all("Vary"), ["Origin"])

    def test_an_overloaded_service_sends_cors_headers(self):
        busy, refusals = self.running.address("busy"), []
        port, _ = self.partner(lambda _: refusals.append(serving.request(busy, "GET", "/")))
        serving.request(busy, "GET", f"/?url=http://127.0.0.1:{port}/")
        self.assertEqual((refusals[0].status, refusals[0].headers["Access-Control-Allow-Origin"]), (503, "*"))

    def test_responses_that_have_been_sent_use_no_buffer_space(self):
        with serving.connect(self.web) as connection, connection.makefile("rb") as received:
            connection.sendall(b"GET /large HTTP/1.1\r\nHost: a\r\n\r\n" * 270)
            for _ in range(270):
                self.assertEqual(received.readline(), b"HTTP/1.1 200 OK\r\n")
                received.read(int(http.client.parse_headers(received)["Content-Length"]))

    def test_white_space_after_a_field_value_is_ignored(self):
        self.assertEqual(self.status(b"POST /log HTTP/1.1\r\nHost: a\r\nContent-Length: 1 \r\nContent-Encoding: identity\t\r\n\r\nx"), 204)

    def test_a_request_needs_one_host(self):
        self.assertEqual([self.status(b"GET /docs HTTP/1.1\r\n" + b"hOst: a\r\n" * count + b"\r\n") for count in range(3)], [400, 200, 400])

    def test_entity_tags_are_compared_weakly(self):
        path = "/files/private/pay.txt"
        tags = ['"a", W/' + serving.request(self.web, "GET", path).headers["ETag"], "*", 'W/"a"']
        self.assertEqual([serving.request(self.web, "GET", path, None, {"If-None-Match": tag}).status for tag in tags], [304, 304, 200])

    def test_a_client_cannot_start_a_log_entry(self):
        serving.request(self.web, "POST", "/log", "a\r\nerror: forged")
        serving.eventually(lambda: "forged" in self.running.log, "it is logged")
        self.assertIn(r"a\r\nerror: forged", self.running.log)


class ClientRules(WithPartner):
    def sink(self, url):
        self.write("in.jsonl", '{"t": 1}\n')
        return self.run_program(f"""(define-stream-processor s :source (distributed-files "in.jsonl" :format 'json) :time :t
                                      :sink (http-sink "{url}") (filter (lambda (r) r)))""")

    def test_a_batch_is_delivered_by_its_status_whatever_happens_to_the_body(self):
        head = b"HTTP/1.1 200 OK\r\n"
        responses = {
            "no close_notify": lambda request: request.wfile.write(head + b"\r\n"),
            "cut": lambda request: request.wfile.write(head + b"Content-Length: 9\r\n\r\nok"),
            "stalled": lambda request: (request.wfile.write(head + b"Content-Length: 9\r\n\r\n"), request.rfile.read()),
            "malformed": lambda request: request.wfile.write(head + b"Transfer-Encoding: chunked\r\n\r\nzz\r\n"),
        }
        certificate = self.certificate()
        for name, respond in responses.items():
            port, bodies = self.partner(respond, certificate)
            self.assertEqual((self.sink(f"https://127.0.0.1:{port}/").returncode, len(bodies)), (0, 1), name)

    def test_a_certificate_for_another_host_fails_the_stream(self):
        port, bodies = self.partner(lambda _: None, self.certificate())
        done = self.sink(f"https://localhost:{port}/")
        self.assertEqual((done.returncode, "another host name" in done.stderr, bodies), (1, True, []))

    def test_a_command_sends_nothing_to_a_server_with_a_certificate_for_its_address(self):
        port, bodies = self.partner(lambda _: None, self.certificate())
        for command in (["nodes"], ["cancel", "job-1"]):
            done = subprocess.run([harness.WEIR, *command, "--server", f"https://localhost:{port}"], capture_output=True, text=True)
            self.assertIn("another host name", done.stderr)
        self.assertEqual(bodies, [])

    def test_a_service_cannot_use_the_key_of_its_node(self):
        chain, key = self.certificate()
        node = nodes.Node(harness.WEIR, self.directory / "node", options=["--http-certificate", chain, "--http-key", key]).start()
        self.addCleanup(node.stop)
        (self.directory / "link.pem").symlink_to(key)
        for path, reason in ((key, "belongs to the node"), (self.directory / "link.pem", "belongs to the node"),
                             (f"{key}\\u{{0}}", "zero byte")):
            done = self.run_program(f'(define-service s :port 0 :tls {{:certificate "{chain}" :key "{path}"}} :operations {{:a str}})',
                                    "--wait", "--server", node.http, command="submit")
            self.assertIn(reason, done.stdout + done.stderr)

    def test_a_folded_header_is_joined(self):
        port, _ = self.partner(lambda request: request.wfile.write(b"HTTP/1.1 200 OK\r\nX-Note: a\r\n b\r\n\r\n"))
        self.assertEqual(self.printed(f'(println (get (get (http-get "http://127.0.0.1:{port}/") :headers) "x-note"))'), ["a b"])


class BreakerRules(WithPartner):
    OPEN = """(define-circuit-breaker b :failure-threshold 1 :half-open-after 1 :timeout "1 h")
              (try (with-circuit-breaker b (throw "down")) (catch _e nil))
              (define (wait) (when (= (circuit-state b) :open) (wait)))
              (wait)"""

    def test_a_breaker_that_is_nested_in_itself_recovers(self):
        program = self.OPEN + "(println (with-circuit-breaker b (with-circuit-breaker b 7)) (= (circuit-state b) :closed))"
        self.assertEqual(self.printed(program), ["7 true"])

    def test_items_follow_as_soon_as_the_trial_call_has_ended(self):
        port, bodies = self.partner(lambda request: (time.sleep(0.3), request.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")))
        self.printed(self.OPEN + f"""
            (define q (distributed-queue "q"))
            (for-each (lambda (i) (enqueue! q i)) (range 4))
            (consume q (lambda (i) (with-circuit-breaker b (http-post "http://127.0.0.1:{port}/" (str i)))) :concurrency 4)""")
        self.assertEqual(sorted(bodies), [b"0", b"1", b"2", b"3"])


class TerminalRules(harness.WithDirectory):
    def open(self):
        terminal = test_sql.Terminal(self.directory)
        self.addCleanup(terminal.close)
        return terminal

    def test_plans_escape_control_characters(self):
        path = self.write("in.csv", '"name\x1b[31m",n\nx,1\n')
        query = f"SELECT * FROM '{path}'"
        file = self.write("query.sql", query)
        for command in (["sql", f"EXPLAIN {query}"], ["sql", f"EXPLAIN ANALYZE {query}"], ["explain", file], ["explain", "--dot", file]):
            plan = subprocess.run([harness.WEIR, *command], capture_output=True, text=True, check=True).stdout
            self.assertEqual(("\x1b" in plan, r"name\u{1b}[31m" in plan), (False, True), plan)

    def test_an_invalid_byte_is_replaced_and_the_next_character_is_kept(self):
        terminal = self.open()
        os.write(terminal.descriptor, b"SELECT upper('caf\xe9xy\xffz')")
        self.assertIn("CAF\ufffdXY\ufffdZ", terminal.enter(";"))

    def test_the_terminal_echoes_after_a_signal_has_ended_the_prompt(self):
        terminal = self.open()
        terminal.enter("SELECT 1;")
        terminal.process.terminate()
        self.assertEqual(terminal.process.wait(WAIT_SECONDS), -signal.SIGTERM)
        self.assertTrue(termios.tcgetattr(terminal.descriptor)[3] & termios.ECHO)
