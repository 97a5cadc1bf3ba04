"""Mistakes that stop a job before it writes a wrong result, and similar programs that are correct."""
import json

import harness

START = 1_767_225_600_000
SALES = [{"shop": "north", "cents": cents, "ts": START + number} for number, cents in enumerate([1, None, 3])]
SOURCE = "(distributed-files \"sales.jsonl\" :format 'json)"
BY_SHOP = "(lambda (sale) (emit (get sale :shop) (get sale :cents)))"
AGGREGATES = "[(sum all) (mean all) (min all) (max all) (count-distinct all) (median all) (count all)]"


def job(function, options=""):
    return f"(define-mapreduce job :input {SOURCE} :output (stdout) :map {function} {options})"


def stream(steps, options=":time :ts"):
    return f"(define-stream-processor stream :source {SOURCE} {options} {steps})"


def window(key, aggregates=":n (count)", size='"1 min"'):
    return f"(window (tumbling-window {size}) (group-by {key} (aggregate {aggregates})))"


class WithSales(harness.WithDirectory):
    def setUp(self):
        self.records(SALES)

    def records(self, records):
        self.write("sales.jsonl", "".join(json.dumps(record) + "\n" for record in records))

    def results(self, text, *options):
        return [json.loads(line) for line in self.printed(text, *options)]

    def assert_fails(self, text, pattern, *options):
        done = self.run_program(text, *options)
        self.assertNotEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stderr, pattern)
        self.assertEqual(done.stdout, "")


class Mistakes(WithSales):
    def test_mistakes_in_the_text_are_errors(self):
        for code, text in [
            ("never-emits", job("(lambda (sale) [sale 1])")),
            ("symbol-as-field", job("(lambda (sale) (emit (get sale 'shop) 1))")),
            ("combiner-changes-result", job(BY_SHOP, ":combiner sum :reduce (lambda (shop all) (emit shop (count all)))")),
            ("combiner-changes-result", job(BY_SHOP, ":combiner sum :reduce (lambda (shop all) (emit shop (sum (map inc all))))")),
            ("combiner-changes-result", job(BY_SHOP, ":combiner (lambda (all) (mean all)) :reduce (lambda (k all) (emit k (mean all)))")),
            ("unknown-field", stream("(map (lambda (sale) {:shop 1 :cents (get sale :cents)}))" + window(":shop", ":n (sum :cnets)"))),
            ("constant-seed", "(define (coin) (random 7))" + job("(lambda (sale) (emit sale (coin)))")),
            ("unrepeatable-write", '(define n (distributed-counter "n"))' + stream("(map (lambda (sale) (increment! n) sale))")),
            ("unknown-field", job("(lambda (sale) (emit (get sale :branch) 1))")),
            ("ambiguous-binding", "(define xs [[1 2]]) (define b 5) (println (let [[a b] (first xs)] [a first]))"),
            ("ambiguous-binding", "(define x 1) (define y 2) (println (let [[x y] [y x]] [x y]))"),
        ]:
            self.assert_fails(text, rf"error\[{code}\]")

    def test_check_refutes_a_builtin_combiner(self):
        reduce = "(lambda (shop all) (emit shop (reduce + 0 all)))"
        text = job("(lambda (sale) (emit 1 (count sale)))", f":combiner max :reduce {reduce}")
        self.assertIn("error[combiner-law]", self.run_program(text, "--combiner", command="check").stderr)

    def test_a_new_stream_fails_before_its_first_output(self):
        follows = ("--until-idle", "100ms", "--drain")
        self.assert_fails(stream(window(":shpo")).replace("'json", "'json :follow true"), r"error\[mistake\].*mean shop", *follows)
        self.records(sale | {"ts": START // 1000} for sale in SALES)
        self.assert_fails(stream(window(":shop")), "seem to be in seconds")

    def test_top_does_not_rank_numbers_as_strings(self):
        self.records({"shop": "north", "cents": cents, "ts": START} for cents in ["10"] + ["9"] * 100)
        flow = f"(define-dataflow flow (source sales {SOURCE} %s) (flow best sales %s) (sink best (stdout)))"
        for text in [
            stream(window(":shop", ":best (top 1 :cents)")),
            flow % ("", "(group-by :shop (aggregate :best (top 1 :cents)))"),
            flow % ("", "(group-by :shop (aggregate :best (max :cents)))"),
            flow % ("", "(top 1 :by (descending :cents))"),
        ]:
            self.assert_fails(text, "strings that spell numbers of different lengths")

    def test_a_value_that_expands_beyond_the_limit_is_refused(self):
        matrix = "(define zeros (map (lambda (_) 0) (range 20000))) (define matrix (map (lambda (_) zeros) (range 20000)))"
        self.assert_fails(matrix + job("(lambda (sale) (emit 1 (nth matrix (count sale))))"), "more than 256 MiB")


class MissingValues(WithSales):
    def test_the_aggregates_of_a_reduce_ignore_nil(self):
        for aggregates, expected in [(AGGREGATES, "[4 2.0 1 3 2 1 3]"), ("[(sum all) (mean all) (min all)]", "[4 2.0 1]")]:
            reduce = f":reduce (lambda (shop all) (emit shop (str {aggregates})))"
            streaming = f'(define-streaming-job job :input {SOURCE} :time :ts :window (tumbling-window "1 h") :map {BY_SHOP} {reduce})'
            for text in job(BY_SHOP, reduce), streaming:
                self.assertIn(expected, self.printed(text)[0])

    def test_a_computed_key_with_nil_matches_nothing(self):
        key = "(lambda (sale) [(get sale :shop) (get sale :cents)])"
        rows = self.results(f"""(define-dataflow pairs (source a {SOURCE}) (source b {SOURCE})
            (flow both (join (a {key}) (b {key}))) (sink both (stdout)))""")
        self.assertEqual(sorted(row["cents"] for row in rows), [1, 3])

    def test_the_aggregates_of_a_window_ignore_nil(self):
        [row] = self.results(stream(window(":shop", ":sum (sum :cents) :mean (mean :cents) :least (min :cents) :n (count)")))
        self.assertEqual([row[name] for name in ("sum", "mean", "least", "n")], [4, 2, 1, 3])


class CorrectPrograms(WithSales):
    def test_a_named_handler_and_its_helpers_use_the_state_and_the_key(self):
        functions = """(define (label) (str key "-" (nil? state)))
            (define (handle _sale) (emit (label)) (set-state true))"""
        self.assertEqual(self.printed(functions + stream("(process :shop (on-event handle))")), ["north-true"] + ["north-false"] * 2)

    def test_a_stream_that_does_not_use_time_needs_none(self):
        self.assertEqual(self.printed(stream("(filter :cents) (map :cents)", "")), ["1", "3"])

    def test_a_field_whose_presence_is_tested_may_resemble_another(self):
        function = "(lambda (sale) (emit (if (contains? sale :shops) (get sale :shops) (get sale :shop)) 1))"
        self.assertEqual(len(self.printed(job(function))), 3)

    def test_the_maximum_of_text_may_be_taken_among_some_numbers(self):
        self.records({"shop": shop, "code": code} for shop, code in [("a", "7"), ("a", "42"), ("a", "x1"), ("b", "100")])
        rows = self.results(f"""(define-dataflow flow (source sales {SOURCE})
            (flow last sales (group-by :shop (aggregate :code (max :code)))) (sink last (stdout)))""")
        self.assertEqual(sorted(row["code"] for row in rows), ["100", "x1"])

    def test_top_ranks_titles_of_which_some_are_numbers(self):
        self.records({"title": title} for title in ["1984", "300", "Alien"])
        text = f"(define-dataflow flow (source films {SOURCE}) (flow first films (top 1 :by :title)) (sink first (stdout)))"
        self.assertEqual(self.results(text), [{"title": "1984"}])

    def test_the_summary_counts_the_input_before_the_steps(self):
        text = f"(define-dataflow flow (source sales {SOURCE}) (flow paid sales (filter :cents)) (sink paid (stdout)))"
        self.assertIn("sales.jsonl: 3 records", self.run_program(text).stderr)

    def test_a_value_may_be_compared_with_both_a_string_and_a_number(self):
        function = f'(lambda (sale) (when (or (= (get sale :ts) "0") (= (get sale :ts) {START})) (emit "first" 1)))'
        self.assertEqual(self.printed(job(function)), ["first\t1"])

    def test_a_reduce_with_a_combiner_may_test_for_values(self):
        reduce = ":combiner sum :reduce (lambda (shop all) (when (> (count all) 0) (emit shop (sum all))))"
        self.assertEqual(self.printed(job(BY_SHOP, reduce)), ["north\t4"])

    def test_a_window_can_have_a_negative_offset(self):
        [row] = self.results(stream(window(":shop", size='"1 d" :offset "-8 h"')))
        self.assertEqual(row["window-start"], START - 8 * 3_600_000)

    def test_the_empty_key_matches_every_record(self):
        for kind, means in [("join", [2] * 3), ("semi-join", [None] * 3), ("anti-join", [])]:
            rows = self.results(f"""(define-dataflow flow (source sales {SOURCE})
                (flow all sales (group-by [] (aggregate :mean (mean :cents))))
                (flow both ({kind} (sales []) (all []))) (sink both (stdout)))""")
            self.assertEqual([row.get("mean") for row in rows], means)

    def test_a_stream_that_is_never_started_is_named(self):
        done = self.run_program(job(BY_SHOP) + stream("(filter :cents)") + "(submit-job job)")
        self.assertIn("the stream stream is defined, but was never started", done.stderr)
