"""Calls, health checks, circuit breakers and consumers, and the start and end of services, under `weir run`."""
import concurrent.futures
import http.client
import socket
import ssl
import subprocess

import harness
import serving

PAYMENTS = """
(define-distributed-actor silent :placement 'singleton :durable false (receive ((ask _reply-to) nil)))
(define-service pay.api
  :operations {:charge (lambda (order) {:paid (get order :cents)})
               :add (lambda (a b) (+ a b))
               :fail (lambda () (throw "declined"))
               :hang (lambda () (await (? (actor silent) (ask))))
               :again (lambda () (remote-call "pay.api/again"))})
(define (kind f) (try (f) (catch e (get e :error))))
"""


class Calls(harness.WithDirectory):
    def test_both_forms_of_a_call_work_and_a_program_without_a_port_ends(self):
        lines = self.printed(PAYMENTS + """
            (println (remote-call (discover-service 'pay.api) 'charge {:cents 5}))
            (println (remote-call "pay.api/add" 1 2) (remote-call pay.api :add 3 4))""")
        self.assertEqual(lines, ["{:paid 5}", "3 7"])

    def test_an_undefined_service_is_nil(self):
        self.assertEqual(self.printed("(println (discover-service 'nobody))"), ["nil"])

    def test_failures_have_names(self):
        calls = ['"nobody/x"', '"pay.api/x"', '"pay.api/fail"', '"pay.api/add" 1', "(discover-service 'nobody) 'x"]
        lines = self.printed(PAYMENTS + "".join(f"(println (kind (lambda () (remote-call {call}))))" for call in calls))
        self.assertEqual(lines, ["no-such-service", "no-such-operation", "call-failed", "call-failed", "no-such-service"])

    def test_a_cycle_of_calls_ends_with_a_clear_error(self):
        done = self.run_program(PAYMENTS + '(remote-call "pay.api/again")')
        self.assertEqual(done.returncode, 1)
        self.assertIn("do services call each other in a cycle?", done.stderr)

    def test_many_calls_in_one_operation_do_not_exhaust_the_stack(self):
        lines = self.printed(PAYMENTS + """
            (define-service looping :operations {:run (lambda () (fold (lambda (n _) (remote-call "pay.api/add" n 1)) 0 (range 20000)))})
            (println (remote-call "looping/run"))""")
        self.assertEqual(lines, ["20000"])

    def test_a_transient_actor_may_call(self):
        lines = self.printed(PAYMENTS + """
            (define-distributed-actor caller :placement 'singleton :durable false
              (receive ((go reply-to) (let ((n (remote-call "pay.api/add" 1 1))) (! reply-to n)))))
            (println (await (? (actor caller) (go))))""")
        self.assertEqual(lines, ["2"])

    def test_a_call_is_refused_in_a_durable_actor_and_in_a_transaction(self):
        done = self.run_program("""(define-distributed-actor a :placement 'singleton (receive ((go) (remote-call "a/b"))))
            (distributed-transaction (lambda () (remote-call "a/b")))""", command="check")
        self.assertRegex(done.stderr, r"(?s)not-in-actor.*not-in-transaction")


class CircuitBreakers(harness.WithDirectory):
    def test_it_opens_after_consecutive_failures_and_skips_the_body(self):
        lines = self.printed(PAYMENTS + """
            (define-circuit-breaker b :failure-threshold 2 :half-open-after "1 h")
            (define (attempt f) (kind (lambda () (with-circuit-breaker b (f)))))
            (define (failing) (remote-call "pay.api/fail"))
            (for (f [failing (lambda () 1) failing failing]) (println (attempt f) (circuit-state b)))
            (println (try (with-circuit-breaker b (println "ran")) (catch e [(get e :error) (> (get e :retry-after) 3000000)])))""")
        self.assertEqual(lines, ["call-failed :closed", "1 :closed", "call-failed :closed", "call-failed :open", '["circuit-open" true]'])

    def test_a_function_as_the_body_is_called(self):
        self.assertEqual(self.printed("(define-circuit-breaker b) (println (with-circuit-breaker b (lambda () 7)))"), ["7"])

    def test_successful_trials_close_it(self):
        lines = self.printed("""
            (define-circuit-breaker b :failure-threshold 1 :success-threshold 2 :half-open-after 20)
            (try (with-circuit-breaker b (throw "x")) (catch _ nil))
            (define (wait) (when (= (circuit-state b) :open) (wait)))
            (wait)
            (for (_ [1 2]) (with-circuit-breaker b 1) (println (circuit-state b)))""")
        self.assertEqual(lines, [":half-open", ":closed"])

    def test_its_timeout_interrupts_a_call_and_an_await(self):
        lines = self.printed(PAYMENTS + """
            (define-circuit-breaker b :failure-threshold 2 :timeout 50)
            (define-service front
              :operations {:go (lambda () (kind (lambda () (with-circuit-breaker b (await (? (actor silent) (ask)))))))})
            (println (kind (lambda () (with-circuit-breaker b (remote-call "pay.api/hang"))))
                     (remote-call "front/go") (circuit-state b))""")
        self.assertEqual(lines, ["timeout timeout :open"])

    def test_a_handler_that_times_out_is_a_failure_of_its_breaker(self):
        lines = self.printed(PAYMENTS + """
            (define-circuit-breaker b :failure-threshold 1)
            (define-service front :timeout 1000 :operations {:go (lambda () (with-circuit-breaker b (await (? (actor silent) (ask)))))})
            (println (kind (lambda () (remote-call "front/go"))) (circuit-state b))""")
        self.assertEqual(lines, ["timeout :open"])


class HealthChecks(harness.WithDirectory):
    def test_false_nil_an_error_and_a_timeout_are_failures(self):
        bodies = ["(cluster:node-count)", "false", "nil", '(throw "x")', "(spin)"]
        timeouts = [20_000] * 4 + [200]
        checks = "".join(f"(define-health-check c{n} :timeout {timeouts[n]} (lambda () {body}))" for n, body in enumerate(bodies))
        lines = self.printed("(define (spin) (spin))" + checks + "(println (map health-status [c0 c1 c2 c3 c4]))")
        self.assertEqual(lines, ["[true false false false false]"])

    def test_readyz_follows_the_listed_checks(self):
        running = self.serve("""
            (define flags (distributed-map "flags"))
            (define-service web :port 0 :health [flag] :endpoints [(PUT "/down" (lambda (req) (put! flags "down" (body req))))])
            (define-health-check flag :interval 20 (lambda () (not (get flags "down"))))
            (define-health-check unrelated (lambda () false))""")
        web = running.address("web")
        for is_down, status in ((True, 503), (False, 200)):
            self.assertEqual(serving.request(web, "PUT", "/down", is_down).status, 204)
            serving.eventually(lambda expected=status: serving.request(web, "GET", "/readyz").status == expected, f"/readyz is {status}")


class Consumers(harness.WithDirectory):
    def test_every_item_is_consumed_before_the_program_ends(self):
        lines = self.printed("""(define q (distributed-queue "q")) (consume q (lambda (n) (println n)) :concurrency 4)
            (for (n (range 200)) (enqueue! q n))""")
        self.assertEqual(sorted(map(int, lines)), list(range(200)))

    def test_an_open_circuit_costs_an_item_no_attempt(self):
        lines = self.printed("""(define-circuit-breaker b :failure-threshold 1 :half-open-after 600)
            (define q (distributed-queue "q" :attempts 1))
            (consume q (lambda (n) (with-circuit-breaker b (if (= n 0) (throw "down") (println n)))))
            (for (n (range 4)) (enqueue! q n))""")
        self.assertEqual(lines, ["1", "2", "3"])

    def test_a_failing_item_is_retried_and_then_set_aside(self):
        program = """(define q (distributed-queue "q" :attempts 2)) (consume q (lambda (n) (println n) (quot 1 n)))
            (enqueue! q 0) (enqueue! q 1)"""
        self.assertEqual(sorted(self.printed(program, "--state", "state")), ["0", "0", "1"])
        self.assertEqual(self.printed('(println (dequeue! (distributed-queue "q" :failures true)))', "--state", "state"), ["0"])


class Lifecycle(harness.WithDirectory):
    SERVICE = '(define-service web :endpoints [(GET "/" (lambda (_) "ok"))] %s)'

    def test_a_port_in_use_is_an_error(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            done = self.run_program(self.SERVICE % f":port {taken.getsockname()[1]}")
        self.assertEqual(done.returncode, 1)
        self.assertIn("the port is in use", done.stderr)

    def test_a_host_beyond_loopback_needs_tls(self):
        self.assertIn("add :tls, or start Weir with --insecure", self.run_program(self.SERVICE % ':port 0 :host "0.0.0.0"').stderr)

    def test_tls_is_served(self):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "key.pem", "-out", "chain.pem"],
                       cwd=self.directory, check=True, capture_output=True)
        address = self.serve(self.SERVICE % ':port 0 :tls {:certificate "chain.pem" :key "key.pem"}').address("web")
        connection = http.client.HTTPSConnection(address, context=ssl.create_default_context(cafile=self.directory / "chain.pem"))
        self.addCleanup(connection.close)
        connection.request("GET", "/")
        self.assertEqual(connection.getresponse().read(), b"ok")

    def test_ctrl_c_lets_requests_in_flight_finish(self):
        running = self.serve("""
            (define-distributed-actor slow :placement 'singleton :durable false
              (receive ((ask reply-to) (do (println "asked") (send-after 500 reply-to "late")))))
            (define-service web :port 0 :endpoints [(GET "/" (lambda (_) (await (? (actor slow) (ask)))))])""")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            response = pool.submit(serving.request, running.address("web"), "GET", "/")
            serving.eventually(lambda: "asked" in running.log, "the request is in flight")
            self.assertEqual((running.stop(), response.result().text), (130, "late"))

    def test_mistakes_are_reported_before_the_program_runs(self):
        mistakes = {":port 70000": "from 0 to 65535", ":port 0 :timeuot 5": ":timeout", "": "no :port",
                    ":port 0 :middleware [(lambda (req) req)]": "a middleware function is called with 2 arguments"}
        for options, message in mistakes.items():
            self.assertIn(message, self.run_program(self.SERVICE % options, command="check").stderr)

    def test_sim_warns_that_it_runs_no_handler(self):
        done = self.run_program("(define-service s :operations {:go (lambda () 1)})", command="sim")
        self.assertIn("services, consumers and health checks are not simulated", done.stderr)

    def test_a_missing_static_directory_is_reported(self):
        running = self.serve('(define-service s :port 0 :endpoints [(static "/" "missing")])')
        running.address("s")
        self.assertIn("'missing' is not a directory", running.log)

    def test_two_routes_for_the_same_requests_are_refused(self):
        done = self.run_program('(define-service web :port 0 :endpoints [(GET "/:a" (lambda (_) 1)) (GET "/:b" (lambda (_) 2))])')
        self.assertIn("matches the same requests as GET /:a", done.stderr)

    def test_the_names_of_services_are_not_reserved(self):
        done = self.run_program("""
            (define (define-service x) x) (define events 1) (define (GET body) body)
            (define-distributed-actor echo :placement 'singleton (receive ((relay reply-to) (! reply-to (answer 1 2)))))
            (println (define-service 5) events (GET 2) (await (? (actor echo) (relay))))""")
        self.assertEqual(done.stdout, "5 1 2 [answer 1 2]\n")
        self.assertNotIn("warning", done.stderr)
