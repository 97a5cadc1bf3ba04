"""Keys and headers of messages, named timers, nil keys, changed definitions, and the findings of `weir why`."""
import collections
import json
import random
import re
import subprocess
import tempfile

import broker
import harness

START = 1_700_000_040_000


class WithEvents(harness.WithDirectory):
    def events(self, events, name="events", options=""):
        path = self.write(f"{self._testMethodName}-{name}.jsonl", "".join(json.dumps(event) + "\n" for event in events))
        return f'(distributed-files "{path}" {options})'

    def resumable(self, name=""):
        return ["--state", f"{self._testMethodName}{name}", "--resume", "--until-idle", "200ms"]


class Messages(harness.WithDirectory):
    """The topic payments has a message with a key, one with an empty key and one without; all have the same headers."""

    HEADERS = "trace=t1,hop=a,hop=b,void=NULL"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.address = cls.enterClassContext(broker.Broker(cls.enterClassContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(cls.address, "payments", 1)
        lines = b'\xff\x01k|{"id":1,"shop":"north"}\n|{"id":2,"shop":"south"}\n{"id":3}\n'
        headers = ["-H", "trace=t1", "-H", "hop=a", "-H", "hop=b", "-H", "void"]
        subprocess.run(["kcat", "-P", "-b", cls.address, "-t", "payments", "-K", "|", *headers], input=lines, check=True)

    def written(self, clauses, *options):
        """Runs a processor in which TOPIC is replaced by a new topic, and returns its keys and headers in the order of their values."""
        topic = self._testMethodName
        broker.create_topic(self.address, topic, 1)
        program = f'(define-stream-processor copy :source (kafka-topic "payments") {clauses})'.replace("TOPIC", f'kafka-topic "{topic}"')
        self.printed(program, "-D", f"kafka.brokers={self.address}", "--until-idle", "200ms", "--drain", *options)
        command = ["kcat", "-C", "-b", self.address, "-t", topic, "-e", "-q", "-f", r"%s|%K|%k|%h\n"]
        rows = sorted(line.split(b"|") for line in subprocess.run(command, capture_output=True, check=True).stdout.splitlines())
        return [None if length == b"-1" else key for _, length, key, _ in rows], [row[3].decode() for row in rows]

    def test_steps_keep_the_key_and_write_no_headers(self):
        found = self.written(":sink (TOPIC) (filter :id) (map :id) (flat-map (lambda (id) [id id]))")
        self.assertEqual(found, ([b"\xff\x01k"] * 2 + [b""] * 2 + [None] * 2, [""] * 6))

    def test_an_option_writes_no_key(self):
        self.assertEqual(self.written(":sink (TOPIC :keep-key false) (filter :id)")[0], [None] * 3)

    def test_a_keyed_stage_sets_the_key(self):
        found = self.written(":sink (TOPIC :keep-headers true) (key-by :id)")
        self.assertEqual(found, ([b"1", b"2", b"3"], [self.HEADERS] * 3))

    def test_keys_and_headers_pass_through_stages_processes_and_transactions(self):
        clauses = """:sink (TOPIC :keep-key true :keep-headers true) (deduplicate :id :within "1 h")
            (process :shop (on-event (lambda (payment) (emit (get payment :id)))))"""
        found = self.written(clauses, "--state", "transactions", "--parallelism", "2", "--processes", "2")
        self.assertEqual(found, ([b"\xff\x01k", b"", None], [self.HEADERS] * 3))

    def test_headers_are_selected_and_replaced_by_constants_and_fields(self):
        found = self.written(""":sink (TOPIC :keep-headers ["trace" "hop"] :headers {"hop" 7 "shop" :shop}) (filter :id)""")
        self.assertEqual(found[1], ["trace=t1,hop=7,shop=north", "trace=t1,hop=7,shop=south", "trace=t1,hop=7"])

    def test_a_side_output_keeps_keys_and_headers(self):
        found = self.written('(side :all (TOPIC :keep-headers "trace"))')
        self.assertEqual(found, ([b"\xff\x01k", b"", None], ["trace=t1"] * 3))

    def test_the_results_of_a_window_have_headers(self):
        window = "(window (global-window) (group-by :id (aggregate :n (count))))"
        found = self.written(""":sink (TOPIC :format 'json :headers {"n" :n}) """ + window)
        self.assertEqual(found, ([b"1", b"2", b"3"], ["n=1"] * 3))

    def test_a_window_cannot_keep_headers(self):
        done = self.run_program("""(define-stream-processor p :source (kafka-topic "a") :sink (kafka-topic "b" :keep-headers true)
            (window (global-window) (group-by :id (aggregate :n (count)))))""", "-D", f"kafka.brokers={self.address}")
        self.assertIn("does not come from a single source message", done.stderr)


class NamedTimers(WithEvents):
    COMMANDS = """
        (define-stream-processor timers :source SOURCE :time :ts :watermark (bounded-out-of-orderness 0)
          (process :key TTL
            (on-event (lambda (event)
              (when (get event :writes) (set-state (get event :ts)))
              (for (change (get event :changes))
                (let ((name (first change)) (time (last change)))
                  (cond ((nil? name) (set-timer time)) ((nil? time) (clear-timer name)) (else (set-timer time name)))))))
            (on-timer (lambda (time name)
              (when (= name "a") (clear-timer "b"))
              (emit {:fired [key time name (when name state)]})))))"""

    @staticmethod
    def history(seed):
        """Records have odd times and timers later, even ones, so that the result does not depend on the size of batches."""
        generator = random.Random(seed)
        for number in range(1500):
            time = START + 2 * number + 1
            names = [generator.choice(["a", "b", "c", None]) for _ in range(generator.randrange(4))]
            changes = [[name, None if name and generator.random() < 0.3 else (time // 20 + generator.randint(1, 4)) * 20] for name in names]
            key = f"a rather long key {generator.randrange(12)}"
            yield {"key": key, "ts": time, "writes": generator.random() < 0.4, "changes": changes}

    @staticmethod
    def model(events, ttl):
        named, states, unnamed, fired = collections.defaultdict(dict), {}, set(), []

        def fire(key, before):
            while due := [name for name, time in named[key].items() if time < before]:
                name = min(due, key=named[key].get)
                time = named[key].pop(name)
                fired.append([key, time, name, states[key] if key in states and time < states[key] + ttl else None])
                if name == "a":
                    named[key].pop("b", None)

        for event in events:
            key = event["key"]
            fire(key, event["ts"])
            if event["writes"]:
                states[key] = event["ts"]
            for name, time in event["changes"]:
                if name is None:
                    unnamed.add((key, time))
                    continue
                named[key].pop(name, None)
                if time is not None:
                    named[key][name] = time
        for key in list(named):
            fire(key, float("inf"))
        return sorted(map(json.dumps, fired + [[key, time, None, None] for key, time in unnamed]))

    def test_timers_fire_as_in_a_model_across_restarts_and_rescaling(self):
        for seed, ttl in [(1, None), (2, 30)]:
            events, lines = list(self.history(seed)), []
            for end, options in [(500, ["--parallelism", "1"]), (1000, ["--parallelism", "3"]), (1500, ["--drain"])]:
                source = self.events(events[:end], seed, ":follow true")
                program = self.COMMANDS.replace("SOURCE", source).replace("TTL", f":ttl {ttl}" if ttl else "")
                lines += self.printed(program, *self.resumable(seed), *options)
            fired = sorted(json.dumps(json.loads(line)["fired"]) for line in lines)
            self.assertEqual(fired, self.model(events, ttl or float("inf")), f"seed {seed}")

    def test_a_timer_that_each_record_moves_fires_once_for_each_silence(self):
        times = [START + 200 * n for n in range(11_000)] + [START + 9_000_000]
        lines = self.printed(f"""
            (define-stream-processor silence :source {self.events({"sensor": "kiln", "ts": time} for time in times)} :time :ts
              (process :sensor
                (on-event (lambda (reading) (set-state (get reading :ts)) (set-timer (+ (get reading :ts) 3600000) :silence)))
                (on-timer (lambda (time) (emit (str state))))))""")
        self.assertEqual(lines, [str(time) for time in times[-2:]])

    def test_the_names_of_a_key_are_limited(self):
        done = self.run_program(f"""(define-stream-processor many :source {self.events([{"ts": START}])} :time :ts
            (process :ts (on-event (lambda (event) (for (n (range 1001)) (set-timer {START} n)))) (on-timer (lambda (time) nil))))""")
        self.assertIn("more than 1000 named timers", done.stderr)


class RefusedState(WithEvents):
    def test_a_caught_error_of_set_state_leaves_the_state_unchanged(self):
        lines = self.printed(f"""(define-stream-processor keep :source {self.events([{"ts": START}] * 3)} :time :ts
            (process :ts (on-event (lambda (event)
              (emit (str (or state 0)))
              (set-state (inc (or state 0)))
              (try (set-state [1 (lambda () event)]) (catch error nil))))))""")
        self.assertEqual(lines, ["0", "1", "2"])


class NilKeys(WithEvents):
    RECORDS = ({"id": "a", "n": 1}, {"n": 2}, {"id": "a", "n": 3}, {"id": None, "n": 4}, {"n": 5}, {"id": [[None]], "n": 6})

    def deduplicated(self, key, option, *options):
        source = self.events(record | {"ts": START} for record in self.RECORDS)
        done = self.run_program(f"""(define-stream-processor once :source {source} :time :ts
            (deduplicate {key} :within "1 h" {option}) (map :n))""", *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return sorted(map(int, done.stdout.split()))

    def test_a_nil_key_is_no_duplicate(self):
        for key, options in [(":id", []), ("[:ts :id]", ["--parallelism", "2", "--processes", "2"])]:
            self.assertEqual(self.deduplicated(key, "", *options), [1, 2, 4, 5, 6])

    def test_an_option_drops_or_matches_nil_keys(self):
        for policy, expected in [("drop", [1, 6]), ("match", [1, 2, 6])]:
            self.assertEqual(self.deduplicated(":id", f":nil-key '{policy}"), expected, policy)

    def test_a_nil_key_matches_nothing_in_a_join(self):
        left = self.events([{"id": 1, "l": 1, "ts": START}, {"l": 2, "ts": START}], "left")
        right = self.events([{"id": 1, "r": 3, "ts": START}, {"r": 4, "ts": START}], "right")
        for option, expected in [("", ["1-3"]), (":nil-key 'match", ["1-3", "2-4"]), (":nil-key 'pass", ["0-4", "1-3", "2-0"])]:
            done = self.run_program(f"""(define-stream-processor pairs :source (union :left {left} :right {right}) :time :ts
                (join (:left :id) (:right :id) :to "1 h" {option}) (map (lambda (pair) (str (get pair :l 0) "-" (get pair :r 0)))))""")
            self.assertEqual(sorted(done.stdout.split()), expected, done.stderr)


class ChangedDefinitions(WithEvents):
    DEFINITIONS = """(define rate 100) (define (scaled cents) (* cents rate)) (define (amount sale) (scaled (get sale :cents)))
        (define (wanted? sale) (> (get sale :cents) (parse-int (param "least" "0"))))"""
    JOB = """(define-streaming-job turnover :input SOURCE :time :ts :window (tumbling-window "1 h")
        :map (lambda (sale) (when (wanted? sale) (emit (get sale (param "by" "shop")) (amount sale))))
        :reduce (lambda (name amounts) (emit name (sum amounts))))"""
    PROCESSOR = """(define-stream-processor turnover :source SOURCE :time :ts (filter wanted?)
        (window (tumbling-window "1 h") (group-by (lambda (sale) (get sale (param "by" "shop"))) (aggregate :total (sum amount)))))"""

    def changes(self, form, old="", new="", *options):
        """Resumes a version of the program, and returns the definitions because of which it is refused."""
        source = self.events([{"shop": "north", "item": "milk", "cents": 1, "ts": START}], options=":follow true")
        done = self.run_program((self.DEFINITIONS + form).replace("SOURCE", source).replace(old, new), *self.resumable(len(form)), *options)
        changed = re.findall("cannot resume: (.*) changed since", done.stderr)
        self.assertEqual(done.returncode, len(changed), done.stderr)
        return changed

    def test_only_what_feeds_keys_and_aggregates_is_refused(self):
        for form in (self.JOB, self.PROCESSOR):
            self.assertEqual(self.changes(form), [])
            self.assertEqual(self.changes(form, "cents) (* cents", "c) (* c", "-D", "least=5", "-D", "by=shop"), [])
            self.assertEqual(self.changes(form, "(* cents", "(/ cents", "-D", "by=item"), ["the function scaled, the parameter by"])

    def test_a_changed_value_needs_the_option_once(self):
        self.changes(self.JOB)
        self.assertEqual(self.changes(self.JOB, "rate 100", "rate 1"), ["the value rate"])
        self.assertEqual(self.changes(self.JOB, "rate 100", "rate 1", "--keep-state"), [])
        self.assertEqual(self.changes(self.JOB, "rate 100", "rate 1"), [])

    def test_a_checkpoint_of_an_earlier_version_resumes_silently(self):
        self.changes(self.JOB)
        for path in (self.directory / self.resumable(len(self.JOB))[1]).rglob("fingerprints"):
            path.unlink()
        self.assertEqual(self.changes(self.JOB, "rate 100", "rate 1"), [])


class Why(WithEvents):
    WINDOW = '(window (tumbling-window "1 min") (group-by :product (aggregate :n (count))))'

    def why(self, clauses, name=""):
        source = self.events(({"product": "P1", "ts": START + n} for n in range(50)), options=":follow true")
        self.printed(f"(define-stream-processor sales :source {source} :time :ts\n{clauses})", *self.resumable(name))
        return subprocess.check_output([harness.WEIR, "why", self.resumable(name)[1]], cwd=self.directory, text=True)

    def test_it_names_the_filter_that_drops_everything_and_the_missing_field(self):
        text = self.why(f'(filter :product)\n(filter (lambda (sale) (= (get sale :article) "P1")))\n(filter :ts) {self.WINDOW}')
        self.assertIn("the filter on line 3 dropped all 50 records", text)
        self.assertIn("no record has the field article (line 3); the first record has product, ts", text)

    def test_it_names_a_missing_field_at_the_start_of_a_path(self):
        text = self.why(f"(filter (lambda (sale) (get-in sale [:article :id]))) {self.WINDOW}")
        self.assertIn("no record has the field article (line 2)", text)

    def test_it_names_other_operators_that_drop_everything(self):
        for number, (clauses, expected) in enumerate([
            ("(filter :ts) (flat-map (lambda (sale) []))", "the flat-map on line 2 dropped all 50 records"),
            ("(process :product (on-event (lambda (sale) nil)))", "the process on line 2 has received 50 records and emitted nothing"),
            ("(key-by :product) (filter :ts)\n(filter :price)", "the filter on line 3 dropped all 50 records"),
        ]):
            self.assertIn(expected, self.why(clauses, number))

    def test_it_has_no_finding_about_a_healthy_stream(self):
        report = self.why(f"(filter (lambda (sale) (not (get sale :void false)))) {self.WINDOW}")
        self.assertEqual(len(report.partition("  TOTALS")[0].splitlines()), 2)
