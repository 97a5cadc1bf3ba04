"""What `weir submit` waits for, and how starting and failing jobs are shown."""
import json
import socket

import harness
import serving

ACTOR = "(define-distributed-actor %s :placement 'keyed :version %d :state 0 (receive ((next reply-to) (become 1) (! reply-to 7))))"
STREAM = """(define-stream-processor pay
  :source (distributed-files "%s" :format 'json :follow true) :time (lambda (event) 1) %s
  :sink (distributed-path "%s" :format 'json)
  (map (lambda (event) (assoc event :total-amount-including-value-added-tax (* 119 (get event :n))))))"""


class Deployments(harness.WithCluster):
    def ask(self, path):
        return serving.request(self.nodes[1].http, "POST", f"/v1/actors/{path}", '"next"')

    def refusal(self, name, text, *options):
        done = self.weir("submit", self.write(name, text), *options, check=False)
        self.assertEqual(done.returncode, 1, done.stderr)
        return done.stderr

    def stream(self, name, options=""):
        source = self.write(f"{name}.json", '{"n":1}\n')
        return source, STREAM % (source, options, self.directory / name)

    def test_actors_reply_as_soon_as_submit_returns(self):
        for number in range(3):
            self.submit(f"early{number}.fl", ACTOR % (f"early{number}", 1))
            self.assertEqual(self.ask(f"early{number}/a?wait=60s").text, "7\n")

    def test_a_refused_replacement_of_actors_fails(self):
        job = self.submit("versions.fl", ACTOR % ("versions", 2))
        self.ask("versions/a?wait=60s")
        self.assertIn("version", self.refusal("versions.fl", ACTOR % ("versions", 1), "--replace"))
        self.assertEqual(self.job(job)["state"], "running")

    def test_a_service_whose_port_is_taken_fails(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            text = f'(define-service taken :port {taken.getsockname()[1]} :endpoints [(GET "/" str)])'
            self.assertIn("the port is in use", self.refusal("taken.fl", text))

    def test_a_top_level_that_fails_after_the_registration_fails(self):
        self.assertIn("broken", self.refusal("throws.fl", ACTOR % ("throws", 1) + '(throw "broken")'))

    def test_a_stream_that_cannot_open_its_sink_fails(self):
        self.write("occupied", "a file, and not a directory")
        self.assertIn("occupied", self.refusal("occupied.fl", self.stream("occupied")[1]))

    def test_a_misspelt_program_changes_nothing_for_other_clients(self):
        self.submit("shop.fl", ACTOR % ("cart", 1))
        self.assertEqual(self.ask("cart/a?program=shpo.fl").status, 202)
        self.assertEqual(self.ask("cart/a?wait=60s").text, "7\n")

    def test_an_empty_request_to_an_actor_is_refused(self):
        self.assertEqual(serving.request(self.nodes[0].http, "POST", "/v1/actors/any/a?program=any.fl&wait=1s", "[]").status, 400)

    def test_a_message_waits_for_a_program_that_is_submitted_later(self):
        self.ask("later/a?program=later.fl")
        self.submit("later.fl", "(define-distributed-actor later :placement 'keyed :state 0 (receive ((next) (become 1))))")
        serving.eventually(lambda: serving.request(self.nodes[0].http, "GET", "/v1/actors/later/a").json["state"] == 1, "delivery")

    def test_a_stream_without_its_broker_is_starting(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            text = '(define-stream-processor copy :source (kafka-topic "t") :sink (stdout))'
            job = self.submit("copy.fl", text, "-D", f"kafka.brokers=127.0.0.1:{closed.getsockname()[1]}")
            for node in self.nodes:
                listed = next(one for one in serving.request(node.http, "GET", "/v1/jobs").json if one["id"] == job)
                self.assertEqual(listed["state"], "running")
                self.assertIn("Kafka", listed["starting"]["reason"])
            self.assertRegex(self.weir("jobs", "--state", "starting").stdout, rf"{job} +starting .*\n  copy: ")

    def test_a_failing_stream_has_one_restart_count_and_a_readable_reason(self):
        source, text = self.stream("failing")
        job = self.submit("failing.fl", text, "--checkpoint-interval", "100ms", "--restart-delay", "1h")
        self.assertNotIn("starting", self.job(job))
        serving.eventually(lambda: "checkpoints" in self.job(job), "a checkpoint exists")
        with source.open("a") as file:
            file.write('{"n":"x"}\n')
        serving.eventually(lambda: "restarts" in self.job(job), "the job restarts")
        listed = self.weir("jobs", "--state", "failing").stdout
        self.assertRegex(listed, rf"RESTARTS.*\n{job} +running, failing +1 ")
        self.assertNotIn("^^^", listed)
        self.assertIn(":on-error 'skip", " ".join(listed.split()))
        self.assertLessEqual(max(len(line) for line in listed.splitlines()[2:]), 120)
        self.assertRegex(self.weir("job", job).stdout, r"running +\(is restarting\)\n  1 restart\n")

    def test_the_advice_for_a_failing_record_works(self):
        source, text = self.stream("skipping", ":on-error 'skip")
        source.write_text('{"n":"x"}\n{"n":1}\n')
        done = self.weir("submit", self.write("skipping.fl", text), "--until-idle", "200ms", "--wait", "--json")
        self.assertEqual(json.loads(done.stdout)["result"]["jobs"][0]["outputRecords"], 1)

    def test_a_name_cannot_forge_a_row_of_a_table(self):
        serving.request(self.nodes[0].http, "PUT", "/v1/maps/a%0Amap:forged/k", "1")
        self.assertIn("\nmap:a\\u{a}map:forged ", self.weir("data").stdout)
