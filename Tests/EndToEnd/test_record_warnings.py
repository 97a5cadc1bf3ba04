"""The warnings about the fields, origins and formats of records, and the effects of following their advice."""
import json
import re

import harness

VISITS = '(distributed-files "visits.jsonl")'
WINDOW = '(window (tumbling-window "1 min") (group-by {} (aggregate {})))'
SUMS = WINDOW.format(":user", ":pages (sum :pages) :cents (sum :cents)")
ORIGIN = "(map (lambda (r) (assoc r :file (source-file))))"


class RecordWarnings(harness.WithDirectory):
    def setUp(self):
        self.write("visits.jsonl", '{"user": 1, "ts": 1767225601000, "pages": 3}\n')
        self.write("payments.jsonl", '{"user": 1, "ts": 1767225602000, "cents": 500}\n')
        self.write("sales.csv", "city,cents\nOslo,1\nOslo,2\n")

    def log(self, program, **settings):
        done = self.run_program(program, **settings)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout + done.stderr

    def union(self, steps, own="(filter :user)"):
        return self.log(f"""(define-dataflow activity
          (source visits {VISITS} :time :ts) (source payments (distributed-files "payments.jsonl") :time :ts)
          (flow own visits {own}) (flow users (union own payments) {steps}) (sink users (stdout)))""")

    def test_an_absent_flag_leaves_a_stream_healthy(self):
        log = self.log(f"(define-stream-processor kept :source {VISITS} (filter (lambda (r) (not (get r :deleted)))))")

        self.assertNotIn("unhealthy", log)

    def test_a_field_of_any_input_of_a_union_is_not_missing(self):
        either = WINDOW.format("(lambda (r) (or (get r :pages) (get r :cents)))", ":n (count)")
        for arguments in [SUMS], [either], [SUMS, "(map (lambda (r) {:user 1 :pages 2}))"], ["(filter :cents)", "(key-by :user)"]:
            self.assertNotIn("no record has", self.union(*arguments))

    def test_a_field_of_no_input_of_a_union_is_missing(self):
        self.assertIn("no record has the field amount", self.union(SUMS.replace("sum :cents", "sum :amount")))

    def test_a_field_that_is_read_before_a_union_must_be_in_that_input(self):
        self.assertIn("no record has the field cents", self.union(SUMS, "(filter :cents)"))

    def test_every_input_of_a_union_needs_the_grouping_key(self):
        self.write("payments.jsonl", '{"user_id": 1, "ts": 1767225602000, "cents": 500}\n')
        self.assertIn("no record has the field user", self.union(SUMS))
        self.assertNotIn("no record has", self.union(f"(filter :pages) {SUMS}"))

    def test_an_extended_input_of_a_union_is_checked(self):
        own = "(map (lambda (r) (assoc r :z 1)))"
        self.assertIn("no record has the field cnets", self.union(SUMS.replace("sum :cents", "sum :cnets"), own))
        self.assertNotIn("the field", self.union(SUMS.replace("sum :cents", "sum :z"), own))

    def test_an_input_of_a_union_that_cannot_be_checked_is_reported(self):
        log = self.union(SUMS, "(map (lambda (r) (merge r {:z 1})))")
        self.assertIn("lacks the field pages", log)
        self.assertNotIn("unhealthy", log)

    def step(self, name, body):
        return self.log(f"(define-stream-processor p :source {VISITS} :time :ts ({name} (lambda (r) {body})))")

    def test_a_field_with_a_fallback_is_optional(self):
        for body in "(or (get r :b) (get r :pages))", "(or (get r :pages) (get r :b))", "(let ((x (get r :b))) (if (nil? x) 0 x))":
            self.assertNotIn("no record has", self.step("map", body))

    def test_a_misspelt_field_with_a_fallback_is_reported(self):
        self.assertIn("did you mean pages?", self.step("map", "(or (get r :pgaes) 0)"))

    def test_a_filter_on_a_missing_field_is_reported(self):
        for body in "(get r :views)", "(not (nil? (get r :views)))", "(> (or (get r :views) 0) 1)":
            self.assertIn("no record has the field views", self.step("filter", body))

    def test_the_suggested_time_function_converts_digits_and_binds_captured_names(self):
        program = f"""(define (by k) (lambda (r) (get r k)))
          (define-stream-processor p :source {VISITS} :time (by :a) {WINDOW.format(":user", ":n (count)")})"""
        for value in "2026-01-01 00:00:01", "1767225601000", "1767225601", "1767225601.5":
            self.write("visits.jsonl", json.dumps({"user": 1, "a": value}) + "\n")
            advice = re.search(r":time \(lambda[^;\n]*\)", self.run_program(program).stderr)[0]
            self.assertIn("1767225600000", self.log(program.replace(":time (by :a)", advice)))

    def test_an_origin_that_a_keyed_stage_loses_can_be_copied_before_it(self):
        stream = f"(define-stream-processor p :source {VISITS} :time :ts {{}} {{}})"
        self.assertIn("(source-file) is not available", self.run_program(stream.format("(key-by :user)", ORIGIN)).stderr)
        self.assert_has_origin(stream.format(ORIGIN, "(key-by :user)"))

    def test_an_origin_that_a_second_reader_loses_can_be_copied_before_it(self):
        dataflow = f"(define-dataflow d (source s {VISITS}) (flow f s {ORIGIN}) (sink f (stdout)) (sink {{}} (stdout)))"
        self.assertIn("(source-file) is not available", self.run_program(dataflow.format("s")).stderr)
        self.assert_has_origin(dataflow.format("f"))

    def assert_has_origin(self, program):
        log = self.log(program)
        self.assertIn('"file":"visits.jsonl"', log)
        self.assertNotIn("returns nil", log)

    def test_the_suggested_time_function_reads_the_programs_field(self):
        source, window = '(distributed-files "events.jsonl") :time :created', WINDOW.format(":user", ":n (count)")
        processor = f"(define-stream-processor p :source {source} {window})"
        dataflow = f"(define-dataflow d (source s {source}) (flow f s {window}) (sink f (stdout)))"
        for program, value in [(processor, "2026-01-01 00:00:01"), (dataflow, 1767225601.5), (processor, 1767225601 * 10**9)]:
            self.write("events.jsonl", json.dumps({"user": 1, "created": value}) + "\n")
            advice = re.search(r":time \(lambda[^;\n]*\)", self.run_program(program).stderr)[0]
            self.assertIn("1767225600000", self.log(program.replace(":time :created", advice)))

    def test_one_message_gives_all_options_of_a_csv_file(self):
        options = ":format 'csv :header true :types 'infer"
        job = """(define-mapreduce j :input (distributed-files "sales.csv" {}) :output (stdout)
          :map (lambda (r) (emit (get r :city) (get r :cents))) :reduce (lambda (k v) (emit k (sum v))))"""
        self.assertIn(options, self.log(job.format(""), command="check"))
        failed = self.run_program(job.format("")).stderr
        self.assertIn(f"give its source {options}", failed)
        self.assertNotIn("'skip", failed)
        self.assertEqual(self.printed(job.format(options)), ["Oslo\t3"])

    def test_a_csv_file_can_be_read_as_lines_without_a_warning(self):
        job = '(define-mapreduce j :input (distributed-files "sales.csv") :output (stdout) :map (lambda (r) (emit 1 (split r ","))))'
        self.assertNotIn("warning", self.log(job, command="check"))
