"""Guarantees in docs/language that no other test checks with the binary."""
import http.server
import os
import ssl
import subprocess
import threading
from unittest import mock

import harness

MAP = '(define m (distributed-map "m"))'


class Store(harness.WithDirectory):
    def test_a_transaction_that_fails_writes_nothing(self):
        program = f"""{MAP} (define q (distributed-queue "q"))
            (try (distributed-transaction (lambda () (put! m "k" 1) (enqueue! q 1) (throw "no"))) (catch _ nil))
            (println (contains? m "k") (nil? (dequeue! q)))"""
        self.assertEqual(self.printed(program), ["false true"])

    def test_a_leased_item_is_not_delivered_again_during_its_lease(self):
        program = """(define q (distributed-queue "q")) (enqueue! q 1)
            (define item (lease! q "1 h"))
            (println (nil? (lease! q "1 h")) (nil? (dequeue! q)) (done! q item))"""
        self.assertEqual(self.printed(program), ["true true true"])

    def test_the_holder_of_an_expired_lock_cannot_write(self):
        program = f"""{MAP} (define lock (distributed-lock "lock" :lease 1))
            (try (with-lock lock (dequeue! (distributed-queue "empty") :wait 600) (put! m "k" 1)) (catch e (println (get e :error))))
            (println (contains? m "k"))"""
        self.assertEqual(self.printed(program), ["host", "false"])

    def test_a_value_above_the_size_limit_is_rejected(self):
        program = f"""{MAP} (println (try (put! m "k" (join (map (lambda (_) "0123456789") (range 110000)))) (catch _ "rejected"))
                                     (contains? m "k"))"""
        self.assertEqual(self.printed(program), ["rejected false"])


class TransientActors(harness.WithDirectory):
    def test_a_failed_clause_keeps_its_state_and_discards_the_effects_since_its_last_wait(self):
        program = """(define-distributed-actor echo :placement 'singleton :durable false (receive ((ping r) (! r 1))))
            (define-distributed-actor a :placement 'singleton :durable false :state 0
              (receive ((fail _r) (println "before") (become 1) (await (? (actor echo) (ping))) (println "after") (throw "no"))
                       ((show r) (! r state))))
            (try (await (? (actor a) (fail))) (catch _ nil))
            (println (await (? (actor a) (show))))"""
        self.assertCountEqual(self.printed(program), ["before", "0"])

    def test_requests_to_an_idle_actor_neither_overtake_messages_nor_starve_timers(self) -> None:
        program = """(define-distributed-actor a :placement 'singleton :durable false :state 0
              (receive ((put n) (become n))
                       ((arm r) (send-after 20 (self) (put "fired")) (! r nil))
                       ((twice r) (! r "first") (! r "second"))
                       ((show r) (! r state))))
            (define (show) (await (? (actor a) (show))))
            (println (distinct (map (lambda (n) (show) (! (actor a) (put n)) (- (show) n)) (range 2000))))
            (println (await (? (actor a) (twice))))
            (await (? (actor a) (arm)))
            (define (poll) (if (= (show) "fired") "fired" (poll)))
            (println (poll))"""
        self.assertEqual(self.printed(program), ["[0]", "first", "fired"])

    def test_a_deadlock_raises_an_error(self):
        program = """(define-distributed-actor a :placement 'keyed :durable false
              (receive ((go r) (! r (await (? (actor a (- 1 key)) (go)))))))
            (println (try (await (? (actor a 0) (go))) (catch e (get e :error))))"""
        self.assertEqual(self.printed(program), ["host"])


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.server.requests.append(self.headers)
        self.send_response(302 if self.server.location else 200)
        if self.server.location:
            self.send_header("Location", self.server.location)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self):
        """Closes the connection without a response."""
        self.server.requests.append(self.headers)
        self.rfile.read(int(self.headers["Content-Length"]))
        self.close_connection = True

    def log_message(self, *_):
        pass


class HTTPCalls(harness.WithDirectory):
    def start_server(self, location=None, tls=None):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        server.requests, server.location = [], location
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server.requests, f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}/"

    def test_a_redirect_to_another_port_drops_the_credentials(self):
        second, target = self.start_server()
        first, url = self.start_server(location=target)
        self.printed(f'(http-get "{url}" :headers {{:authorization "secret" :x-key "secret" :accept "text/csv"}})')

        self.assertEqual(first[0]["authorization"], "secret")
        self.assertEqual([second[0][name] for name in ("authorization", "x-key", "accept")], [None, None, "text/csv"])

    def test_a_post_on_a_reused_connection_is_not_retried_and_its_error_has_no_secret(self):
        requests, url = self.start_server()
        lines = self.printed(f"""(http-get "{url}")
            (try (http-post "{url}secret?secret" "body" :headers {{:x-key "secret"}}) (catch e (println (get e :error)) (println e)))""")

        self.assertEqual((lines[0], len(requests)), ("host", 2))
        self.assertNotIn("secret", lines[1])

    def test_an_untrusted_certificate_is_rejected(self):
        certificate, key = self.directory / "certificate.pem", self.directory / "key.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate], check=True, capture_output=True)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        requests, url = self.start_server(tls=tls)
        program = f'(println (try (get (http-get "{url}") :status) (catch e (get e :error))))'

        self.assertEqual((self.printed(program), requests), (["host"], []))
        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(certificate)):
            self.assertEqual(self.printed(program), ["200"])
