"""Tests `increment-counter` and `:sort-values` of `define-mapreduce` (decision 0197)."""
import json
import os
import random
import signal

import harness
import nodes
from serving import eventually

NUMBERS = range(3000)
KEYS = 7
COUNTING_MAP = """(lambda (line)
    (increment-counter :lines)
    (let ((n (parse-int line)))
      (increment-counter (str "rest-" (mod n 2)) (- n))
      (emit (mod n 7) n)))"""
COUNTING_REDUCE = '(lambda (key values) (increment-counter "keys") (increment-counter :sum (sum values)) (emit key 1))'
MAP_COUNTERS = {"lines": len(NUMBERS), "rest-0": -sum(NUMBERS[::2]), "rest-1": -sum(NUMBERS[1::2])}
COUNTERS = {**MAP_COUNTERS, "keys": KEYS, "sum": sum(NUMBERS)}
BY_REMAINDER = "(lambda (line) (emit (mod (parse-int line) 7) (parse-int line)))"
WHOLE_LIST = "(lambda (key values) (emit key values))"


class Jobs(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        shuffled = random.Random(1).sample(NUMBERS, len(NUMBERS))
        for part in range(6):
            cls.write(f"numbers/{part}.txt", "".join(f"{number}\n" for number in shuffled[part::6]))

    def program(self, options, source="numbers/*"):
        return f"""(define-mapreduce job :input (distributed-files "{self.directory}/{source}")
            :output (distributed-path "{self.directory}/out" :overwrite true :format 'json) {options})"""

    def summary(self, text, *options):
        return json.loads("".join(self.printed(text, "--json", *options)))["jobs"][0]

    def counters(self, options, *flags):
        return self.summary(self.program(options), *flags).get("counters")

    def failure(self, text, *options):
        done = self.run_program(text, *options)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def output(self):
        pairs = [json.loads(line) for part in self.directory.glob("out/part-*") for line in part.read_text().splitlines()]
        return {pair["key"]: pair["value"] for pair in pairs}


class Counters(Jobs):
    def test_every_way_of_running_gives_the_same_counters(self):
        for flags in ((), ("--table-memory", "64B"), ("--processes", "2")):
            self.assertEqual(self.counters(f":map {COUNTING_MAP} :reduce {COUNTING_REDUCE}", *flags), COUNTERS)
            self.assertEqual(self.counters(f":map {COUNTING_MAP}", *flags), MAP_COUNTERS)

    def test_a_job_without_counters_reports_none(self):
        self.assertIsNone(self.counters(f":map {BY_REMAINDER}"))

    def test_rewrites_keep_every_increment(self):
        words = '(lambda (line) (for (word (split line " ")) (increment-counter :words) (emit (lower word) 1)))'
        each = "(lambda (key ones) (emit key (sum (map (lambda (one) (increment-counter :values) one) ones))))"
        unused = "(lambda (line) (let ((unused (map increment-counter [:a :a]))) (for (i (range 40)) (increment-counter :b i))))"

        self.assertEqual(self.counters(f":map {words} :reduce {each}"), {"words": 3000, "values": 3000})
        self.assertEqual(self.counters(f":map {unused}"), {"a": 6000, "b": 3000 * 780})

    def test_a_skipped_record_or_key_counts_nothing(self):
        options = """:on-error 'skip
            :map (lambda (line) (let ((n (parse-int line)))
              (increment-counter :records)
              (when (< n 200) (increment-counter line) (throw "bad"))
              (emit (mod n 7) n)))
            :reduce (lambda (key values) (increment-counter :keys) (emit key (quot (count values) key)))"""

        self.assertEqual(self.counters(options), {"records": 2800, "keys": KEYS - 1})

    def test_only_the_final_value_must_fit_in_64_bits(self):
        balanced = f"(lambda (line) (increment-counter :n (if (< (parse-int line) 1500) {2**63 - 1} {1 - 2**63})))"

        self.assertEqual(self.counters(f":map {balanced}", "--processes", "2"), {"n": 0})
        self.assertIn('the counter "n" overflows', self.failure(self.program(f":map (lambda (line) (increment-counter :n {2**62}))")))

    def test_too_many_counters_fail_the_job_under_every_policy(self):
        names = ":on-error 'skip :map (lambda (line) (increment-counter (str (mod (parse-int line) {}))))"
        both = """:map (lambda (line) (increment-counter (str (mod (parse-int line) 120))) (emit 1 1))
            :reduce (lambda (key values) (increment-counter :another))"""

        self.assertEqual(len(self.counters(names.format(120))), 120)
        for options in (names.format(121), both):
            message = self.failure(self.program(options))
            self.assertIn("at most 120 counters", message)
            self.assertNotIn("set :on-error", message)

    def test_a_wrong_argument_raises_a_named_error(self):
        for arguments, error in (("(count line)", "type-mismatch"), (":n line", "type-mismatch"), (":n 1.0", "type-mismatch"),
                                 ('""', "invalid-argument"), (f'"{"x" * 65}"', "invalid-argument")):
            self.assertIn(f"error[{error}]", self.failure(self.program(f":map (lambda (line) (increment-counter {arguments}))")))

    def test_a_name_must_be_normalised(self):
        counting = ":map (lambda (line) (increment-counter ({} \"e\\u{{301}}\")))"

        self.assertIn("pass it through unicode-normalize", self.failure(self.program(counting.format("str"))))
        self.assertEqual(self.counters(counting.format("unicode-normalize")), {"\u00e9": len(NUMBERS)})

    def test_the_summary_escapes_control_characters(self):
        done = self.run_program(self.program(r':map (lambda (line) (increment-counter "a\nb") (increment-counter :c -1))'))

        self.assertIn("  counters  a\\u{a}b: 3,000\n            c: -3,000\n", done.stdout + done.stderr)

    def test_the_check_of_a_combiner_ignores_counters(self):
        reduce = COUNTING_REDUCE.replace("key 1", "key (sum values)")
        options = f":map {BY_REMAINDER} :combiner (lambda (values) (reduce * values)) :reduce {reduce}"

        done = self.run_program(self.program(options), "--combiner", command="check")

        self.assertIn("error[combiner-law]", done.stdout + done.stderr)

    def test_simulated_failures_do_not_change_the_counters(self):
        for options in (f":map {COUNTING_MAP} :reduce {COUNTING_REDUCE}", f":map {COUNTING_MAP}"):
            done = self.run_program(self.program(options), "--seed", "1", "--runs", "10", "--json", command="sim")

            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
            self.assertGreater(sum(run["lostWorkers"] for run in json.loads(done.stdout)), 0)

    def test_the_simulation_reports_a_counter_that_differs(self):
        reduce = "(lambda (key values) (increment-counter :partial-sums (count values)) (emit key (sum values)))"
        text = self.program(f":map {BY_REMAINDER} :combiner (lambda (values) (reduce + values)) :reduce {reduce}")

        done = self.run_program(text, "--seed", "1", "--runs", "3", command="sim")

        self.assertIn('- counter "partial-sums": ', done.stdout)


class SortedValues(Jobs):
    def test_values_are_sorted_in_memory_and_on_disk(self):
        for order, is_reversed in (("true", False), ("<", False), (">", True)):
            for flags in ((), ("--table-memory", "1KiB"), ("--table-memory", "1KiB", "--processes", "2")):
                summary = self.summary(self.program(f":map {BY_REMAINDER} :sort-values {order} :reduce {WHOLE_LIST}"), *flags)

                self.assertEqual(self.output(), {key: sorted(NUMBERS[key::KEYS], reverse=is_reversed) for key in range(KEYS)})
                self.assertEqual(summary["spilledRuns"] > 0, bool(flags))

    def test_values_of_every_type_are_in_the_order_of_sort(self):
        chance = random.Random(2)

        def value(depth):
            scalars = [None, True, False, chance.randint(-9, 9), chance.uniform(-9, 9), 2**53 + chance.randint(0, 3),
                       -(2**70) - chance.randint(0, 3), "".join(chance.choices("a\0é", k=chance.randint(0, 3))),
                       "x" * 20 + chance.choice("ab")]
            if depth == 0 or chance.random() < 0.4:
                return chance.choice(scalars)
            members = [value(depth - 1) for _ in range(chance.randint(0, 3))]
            return members if chance.random() < 0.6 else dict(zip(chance.sample(["a", "b", "ab"], 3), members, strict=False))

        self.write("mixed.txt", "".join(json.dumps(value(2)) + "\n" for _ in range(3000)))
        for order in "<>":
            options = f""":map (lambda (line) (emit "all" (parse-json line))) :sort-values {order}
                :reduce (lambda (key values) (emit key [(count values) (= values (sort {order} values))]))"""
            for flags in ((), ("--table-memory", "1KiB")):
                self.summary(self.program(options, "mixed.txt"), *flags)

                self.assertEqual(self.output(), {"all": [3000, True]})

    def test_a_loop_can_ask_for_the_first_value_and_the_count(self):
        spread = "(lambda (line) (for (n (range 10)) (emit 0 (str n line))))"
        offsets = "(lambda (key v) (emit key (sum (for (a v) (+ (count (first v)) (count v))))))"

        self.printed(self.program(f":map {spread} :sort-values true :reduce {offsets}"))

        self.assertEqual(self.output(), {0: 30_000 * (len("00") + 30_000)})

    def test_a_key_that_is_skipped_or_partly_read_does_not_affect_the_next(self):
        options = f""":map {BY_REMAINDER} :sort-values true :on-error 'skip :partitions 1
            :reduce (lambda (key values) (emit key [(quot (second values) (mod key 2)) (first values)]))"""

        self.summary(self.program(options), "--table-memory", "1KiB")

        self.assertEqual(self.output(), {key: [key + KEYS, key] for key in (1, 3, 5)})

    def test_the_advice_of_the_memory_error_works(self):
        many = '(lambda (line) (for (i (range 20)) (emit "all" (- (parse-int line) (* i 3000)))))'
        gaps = "(lambda (key values) (reduce (lambda (a b) (increment-counter (str (- b a))) b) {}))"
        flags = ("--record-memory", "1MiB", "--table-memory", "256KiB")

        self.assertIn("set :sort-values true", self.failure(self.program(f":map {many} :reduce {gaps.format('(sort values)')}"), *flags))
        self.assertEqual(self.counters(f":map {many} :sort-values true :reduce {gaps.format('values')}", *flags), {"1": 59_999})

    def test_the_step_limit_grows_with_the_values_but_ends_a_loop(self):
        many = '(lambda (line) (for (i (range 100)) (emit "all" 1)))'
        once = "(lambda (key values) (emit key (reduce + values)))"
        often = "(lambda (key values) (for (i (range 1000000)) (reduce + values)) (emit key 1))"

        self.summary(self.program(f":map {many} :reduce {once}"), "--step-limit", "250000")

        self.assertEqual(self.output(), {"all": 300_000})
        self.assertIn("error[step-limit]", self.failure(self.program(f":map {many} :reduce {often}"), "--step-limit", "250000"))

    def test_a_meaningless_option_is_refused(self):
        for options, message in ((":sort-values true", "has no effect without :reduce"),
                                 (f":sort-values true :combiner sum :reduce {WHOLE_LIST}", "cannot be used with :combiner"),
                                 (f":sort-values :time :reduce {WHOLE_LIST}", "needs true, false, < or >")):
            self.assertIn(f":sort-values {message}", self.failure(self.program(f":map {BY_REMAINDER} {options}")))

    def test_the_plan_shows_whether_values_are_sorted(self):
        def optimised(reduce):
            plan = self.run_program(self.program(f":map {BY_REMAINDER} :sort-values > :reduce {reduce}"), command="explain").stdout
            return " ".join(plan.split())

        self.assertIn("sorts each key's values in descending order", optimised(WHOLE_LIST))
        self.assertIn("so they need not be sorted", optimised("(lambda (key values) (emit key (sum values)))"))


class OnACluster(harness.WithCluster, Jobs):
    def test_counters_and_order_survive_the_loss_of_a_worker_and_of_the_manager(self):
        slow = "(define (slow n) (if (< n 2) n (+ (slow (- n 1)) (slow (- n 2)))))"
        reduce = COUNTING_REDUCE.replace("(emit key 1)", "(slow 29) (emit key values)")
        text = slow + self.program(f":map {COUNTING_MAP} :sort-values > :reduce {reduce}")
        for victim in ("worker", "manager"):
            job = self.submit("counted.fl", text)
            eventually(lambda job=job: list(self.directory.glob(f"cluster/*/streams/{job}/shuffle/*.shuffle"))
                       or self.job(job)["state"] == "finished", "map output is stored")

            if victim == "manager":
                nodes.manager_of(self.nodes, job).kill()
            for worker in nodes.workers_of(self.nodes)[:1] if victim == "worker" else ():
                os.kill(worker, signal.SIGKILL)
            eventually(lambda job=job: self.job(job)["state"] == "finished", "the job finishes")

            self.assertEqual(self.job(job)["result"]["jobs"][0]["counters"], COUNTERS)
            self.assertIn("counter lines: 3,000\n", self.weir("job", job).stdout)
            self.assertEqual(self.output(), {key: list(NUMBERS[key::KEYS])[::-1] for key in range(KEYS)})
