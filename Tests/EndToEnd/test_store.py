"""Deadlines, priorities, watchers and restores of the transactional store, and the named timers of actors."""
import concurrent.futures
import json
import subprocess
import tarfile
import threading
import time

import harness
import nodes
import serving
from limits import WAIT_SECONDS

SESSIONS = '(define sessions (distributed-map "sessions"))'


class Deadlines(harness.WithDirectory):
    def test_an_entry_expires_between_two_runs(self):
        state = ("--state", self.directory / "expiring")
        self.printed(f'{SESSIONS} (put! sessions "long" 1 :ttl "1 h") (put! sessions "short" 1 :ttl 400)', *state)
        time.sleep(0.5)

        self.assertEqual(self.printed(f"{SESSIONS} (println (keys sessions))", *state), ['["long"]'])

    def test_a_stored_clock_and_a_stored_timer_can_be_read(self):
        with tarfile.open(harness.ROOT / "Tests/Released/store-clock/data.tar.xz") as archive:
            archive.extractall(self.directory, filter="data")

        # The program ends only if it can cancel the timer.
        done = subprocess.run([harness.WEIR, "run", "alarm.fl", "--state", "state", "-D", "step=read"], cwd=self.directory,
                              capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertEqual((done.returncode, done.stdout), (0, '["long"]\n'))


class NamedTimers(harness.WithDirectory):
    def check(self, clauses, messages, expected, more="", code=0):
        for durable in ("true", "false"):
            with self.subTest(durable=durable):
                program = f"""
                    (define-distributed-actor a :placement 'singleton :durable {durable}
                      (receive ((ring text) (println text)) {clauses}))
                    {more} {" ".join(f"(! (actor a) {message})" for message in messages)}"""
                done = self.run_program(program)
                self.assertEqual((done.returncode, done.stdout.splitlines()), (code, expected), done.stderr)

    def test_a_timer_replaces_the_one_with_the_same_name(self):
        self.check('((set) (send-after "1 h" (self) (ring "old") :name :t) (send-after 1 (self) (ring "new") :name :t))',
                   ["(set)"], ["new"])

    def test_cancelling_affects_only_that_name(self):
        self.check("""((set) (send-after "1 h" (self) (ring "one") :name [1]) (send-after 1 (self) (ring "two") :name [2]))
                      ((clear) (cancel-timer [1]) (cancel-timer "unknown"))""", ["(set)", "(clear)"], ["two"])

    def test_a_timer_that_is_already_in_the_mailbox_is_cancelled(self):
        self.check("""((set) (! (self) (clear)) (send-after 0 (self) (ring "late") :name :t))
                      ((clear) (cancel-timer :t) (println "cleared"))""", ["(set)"], ["cleared"])

    def test_a_clause_that_fails_cancels_nothing(self):
        self.check("""((set) (! (self) (clear)) (send-after 1 (self) (ring "kept") :name :t))
                      ((clear) (cancel-timer :t) (throw "no"))""", ["(set)"], ["kept"], code=1)

    def test_stopping_cancels_timers(self):
        self.check('((set) (send-after "1 h" (self) (ring "late") :name :t)) ((end) (stop))', ["(set)", "(end)"], [])

    def test_a_reset_cancels_timers(self):
        self.check('((set) (send-after "1 h" (self) (ring "late") :name :t)) ((fail) (throw "no"))', ["(set)", "(fail)"], [],
                   more="(define-supervisor boss :children [a] (on-failure (lambda (_actor _error) 'reset)))")

    def test_the_top_level_has_no_named_timers(self):
        done = self.run_program("""(define-distributed-actor a :placement 'singleton (receive ((go) nil)))
                                   (send-after 1 (actor a) (go) :name :t)""")

        self.assertIn("named timers are available only in an actor", done.stderr)


class Actors(harness.WithDirectory):
    def test_an_unhandled_dead_letter_fails_only_its_own_run(self):
        actor = "(define-distributed-actor a :placement 'singleton :state 0 (receive ((add n) (become (+ state n)))))"

        codes = [self.run_program(f"{actor} (! (actor a) (add {amount}))", "--state", "letters").returncode for amount in ['"x"', 1]]

        self.assertEqual(codes, [1, 0])

    def test_a_renamed_type_or_file_does_not_start_with_empty_actors(self):
        def run(file, name, *options):
            text = f"(define-distributed-actor {name} :placement 'singleton (receive ((go) (become 1)))) (! (actor {name}) (go))"
            return subprocess.run([harness.WEIR, "run", self.write(file, text), "--state", self.directory / "renamed", *options],
                                  capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertEqual(run("old.fl", "a").returncode, 0)

        self.assertIn("no longer defines", run("old.fl", "b").stderr)
        self.assertIn("belong to old.fl", run("new.fl", "a").stderr)
        self.assertEqual([run("new.fl", "a", *options).returncode for options in (["--allow-drop"], [])], [0, 0])

    def test_only_a_reset_erases_committed_state(self):
        for verdict, expected in [("restart", "5"), ("stop", "5"), ("escalate", "5"), ("reset", "0")]:
            done = self.run_program(f"""
                (define-supervisor boss :strategy 'one-for-all :children [a] (on-failure (lambda (_actor _error) '{verdict})))
                (define-distributed-actor a :placement 'keyed :state 0
                  (receive ((add n) (become (+ state n))) ((fail _asker) (throw "no")) ((show asker) (! asker state))))
                (! (actor a 1) (add 5))
                (try (await (? (actor a 1) fail)) (catch _ nil))
                (println (await (? (actor a 1) show)))""")

            self.assertEqual(done.stdout.split(), [expected], verdict)

    def test_an_upgrade_receives_the_version_of_the_old_state(self):
        def run(options, keys):
            return self.printed(f"""
                (define-distributed-actor a :placement 'keyed :state 0 {options} (receive ((show reply-to) (! reply-to state))))
                (println (for (k {keys}) (await (? (actor a k) show))))""", "--state", self.directory / "upgraded")

        run("", "[1 2]")
        run(":version 2 :upgrade (lambda (old) old)", "[2]")

        self.assertEqual(run(":version 3 :upgrade (lambda (_old version) version)", "[1 2]"), ["[1 2]"])

    def test_an_unmatched_message_is_explained(self):
        for durable in ("true", "false"):
            errors = self.run_program(f"""
                (define-distributed-actor show :placement 'singleton :durable {durable}
                  (receive ((buy user asker) (! asker user)) ((open seats 10) (become seats))))
                (! (actor show) (buy "ann")) (! (actor show) (byu "ann")) (! (actor show) (open 1)) (! (actor show) (open 1 2))
                (try (await (? (actor show) (open 5 10))) (catch _ nil))""").stderr

            self.assertIn("(buy user asker) expects a reply address", errors)
            self.assertIn("the clauses are (buy user asker), (open seats _)", errors)
            self.assertIn("it has 1 argument, but must match (open seats _)", errors)
            self.assertIn("do not match the patterns or the guard of (open seats _)", errors)
            self.assertIn("(open seats _) takes no reply address", errors)

    def test_a_simulation_finds_a_race_in_the_first_messages_of_transient_actors(self):
        done = self.run_program("""
            (define seats (distributed-map "seats"))
            (define-distributed-actor guest :placement 'keyed :durable false
              (receive ((come other) (unless (contains? seats other) (put! seats key 1)))))
            (define-invariant one-seat (lambda () (not (and (contains? seats 1) (contains? seats 2)))))
            (! (actor guest 1) (come 2)) (! (actor guest 2) (come 1))""", command="sim")

        self.assertIn("one-seat does not hold", done.stdout)

    def test_a_simulation_fails_if_a_message_fails_in_every_run(self):
        done = self.run_program("""(define-distributed-actor a :placement 'singleton (receive ((go) (throw "no"))))
                                   (! (actor a) (go))""", "--runs", "5", command="sim")

        self.assertEqual(done.returncode, 1)


class Watchers(harness.WithDirectory):
    def test_a_watcher_that_fell_behind_gets_the_removals_and_then_the_values(self):
        lines = self.printed("""
            (define m (distributed-map "m"))
            (define other (distributed-map "other"))
            (define (double text n) (if (= n 0) text (double (str text text) (dec n))))
            (put! m "before" 1)
            (put! m "unchanged" 1)
            (watch-map m (lambda (key value) (println key value)))
            (put! m "seen" 2)
            (let ((large (double "x" 19)))
              (remove! m "before") (put! m "new" 3) (remove! m "seen")
              (for-each (lambda (_) (put! other "large" large)) (range 20)))""")

        self.assertEqual(lines, ["seen 2", "before nil", "seen nil", "new 3"])


class OneNode(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def send(self, method, path, value=None, headers=None, node=None):
        body = None if value is None else json.dumps(value)
        status, text = (node or self.alive()).request(method, path, body, headers)
        return status, json.loads(text) if text else None

    def test_a_waiting_read_ends_when_its_entry_expires(self):
        version = self.send("PUT", "/v1/maps/poll/k?ttl=300ms", 1)[1]["version"]

        # The client's timeout is shorter than the wait.
        status, _ = self.alive().request("GET", "/v1/maps/poll/k?wait=50s", None, {"If-None-Match": f'"{version}"'}, timeout=20)

        self.assertEqual(status, 404)

    def test_a_sum_beyond_the_float_range_is_refused(self):
        add = {"operations": [{"op": "add", "map": "sums", "key": "k", "value": 1e308}]}

        statuses = [self.send("POST", "/v1/transactions", add)[0] for _ in range(2)]

        self.assertEqual((statuses, self.send("GET", "/v1/maps/sums/k")[1]), ([200, 422], 1e308))

    def test_an_import_has_the_limits_of_a_put(self):
        for entry in ({"key": "k", "value": [1] * 200_000}, {"key": "k", "value": 1, "milliseconds": -5}):
            done = self.weir("data", "import", "map:imported", self.write("entries.jsonl", json.dumps(entry)), check=False)

            self.assertIn("cannot import line 1", done.stderr)

    def test_versions_after_a_restore_exceed_all_that_the_original_has_issued(self):
        self.send("PUT", "/v1/maps/saved/k", 0)
        path = self.directory / "saved.jsonl"
        self.weir("data", "save", path)
        last = max(self.send("PUT", "/v1/maps/saved/k", number)[1]["version"] for number in range(20))
        other = nodes.Node(harness.WEIR, self.directory / "other").start()
        self.addCleanup(other.stop)

        subprocess.run([harness.WEIR, "data", "restore", path, "--server", other.http], check=True, capture_output=True)

        self.assertGreater(self.send("GET", "/v1/maps/saved", node=other)[1]["items"][0]["version"], last)

    def test_a_timer_is_not_a_waiting_message(self):
        self.submit("timer.fl", """
            (define-distributed-actor clock :placement 'singleton (receive ((tick) (send-after "1 h" (self) (tick)))))
            (! (actor clock) (tick))""")

        def counts():
            return [entry for entry in self.send("GET", "/v1/actors")[1]["types"] if entry["type"] == "clock" and entry["actors"]]

        entry = serving.eventually(counts, "the actor starts")[0]
        self.assertEqual((entry["letters"], entry["delayedLetters"]), (0, 1))
        self.assertEqual((entry["queuedMessages"], entry["scheduledMessages"]), (0, 1))

    def test_slow_transactions_commit_despite_a_hot_key_and_no_write_is_lost(self):
        slow = """(define hot (distributed-map "hot"))
                  (define (compute n) (if (= n 0) 0 (compute (dec n))))
                  (define (audit) (let ((n (get hot "k"))) (put! hot "copy" (+ n (compute 1000000)))))"""
        self.submit("audit.fl", slow + """
            (define-distributed-actor durable :placement 'singleton (receive ((go reply-to) (audit) (! reply-to 1))))
            (define-distributed-actor transient :placement 'singleton :durable false
              (receive ((go reply-to) (distributed-transaction audit) (! reply-to 1))))""")
        add = {"operations": [{"op": "add", "map": "hot", "key": "k", "value": 1}]}
        self.send("POST", "/v1/transactions", add)
        done = threading.Event()

        def write():
            statuses = []
            while not done.is_set():
                statuses.append(self.send("POST", "/v1/transactions", add)[0])
            return statuses

        with concurrent.futures.ThreadPoolExecutor() as pool:
            writes = pool.submit(write)
            try:
                self.evaluate(slow + "(distributed-transaction audit)")
                replies = [self.send("POST", f"/v1/actors/{name}?program=audit.fl&wait=60s", "go") for name in ("durable", "transient")]
            finally:
                done.set()

        self.assertEqual(replies, [(200, 1), (200, 1)])
        self.assertEqual(set(writes.result()), {200})
        self.assertEqual(self.send("GET", "/v1/maps/hot/k")[1], 1 + len(writes.result()))
