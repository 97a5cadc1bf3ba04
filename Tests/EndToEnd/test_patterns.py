"""The matches that a pattern finds."""

import json

import harness


class Patterns(harness.WithDirectory):
    def attempt(self, letters, clauses, options=':within "5 ms"'):
        """Runs a pattern over one record for each millisecond, which the file has in reverse order."""
        records = [json.dumps({"k": 1, "ts": time, "c": letter}) + "\n" for time, letter in enumerate(letters) if letter != " "]
        self.write("in.json", "".join(reversed(records)))
        tests = "".join(f'(define ({letter}? e) (= (get e :c) "{letter}"))' for letter in "abc")
        return self.run_program(f"""{tests}
            (define-stream-processor p :source (distributed-files "in.json") :time :ts (pattern :k {options} {clauses}))""")

    def matches(self, *arguments):
        done = self.attempt(*arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        found = [json.loads(line).values() for line in done.stdout.splitlines()]
        return [[[record["ts"] for record in step] if isinstance(step, list) else step["ts"] for step in steps] for steps in found]

    def test_a_match_skips_other_records_and_uses_each_record_once(self):
        self.assertEqual(self.matches("aacabb", "(step :x a? :times 2) (step :y b?)"), [[[1, 3], 4]])

    def test_the_time_limit_is_inclusive(self):
        self.assertEqual(self.matches("a    ba     b", "(step :x a?) (step :y b?)"), [[0, 5]])

    def test_a_repetition_takes_as_many_records_as_possible(self):
        self.assertEqual(self.matches("aaab", "(step :x a? :times [2 nil]) (step :y b?)"), [[[0, 1, 2], 3]])

    def test_consecutive_steps_allow_no_other_record(self):
        self.assertEqual(self.matches("acbab", "(step :x a?) (step :y b?)", ':within "5 ms" :consecutive true'), [[3, 4]])

    def test_an_absence_between_steps_ends_a_partial_match(self):
        self.assertEqual(self.matches("acb  ab", "(step :x a?) (without c?) (step :y b?)"), [[5, 6]])

    def test_a_final_absence_lasts_until_the_time_limit(self):
        self.assertEqual(self.matches("a    ba     b", "(step :x a?) (without b?)"), [[6]])

    def test_a_condition_can_read_the_match(self):
        same = "(lambda (e found) (= (get e :c) (get-in found [:x :c])))"
        self.assertEqual(self.matches("abcb", f"(step :x :c) (step :y {same})"), [[1, 3]])

    def test_a_nil_key_matches_nothing(self):
        self.write("nil.json", '{"k": null, "ts": 1}\n{"k": null, "ts": 2}\n')
        text = '(define-stream-processor p :source (distributed-files "nil.json") :time :ts (pattern :k :within 5 (step :x :ts :times 2)))'

        self.assertEqual(self.printed(text), [])

    def test_partial_matches_are_bounded(self):
        done = self.attempt("a" * 1_100, "(step :x a?) (step :y (lambda (e found) false))", ':within "1 h"')

        self.assertEqual(done.returncode, 1)
        self.assertIn("partial matches", done.stderr)

    def test_a_malformed_pattern_is_refused(self):
        for clauses in "", "(without a?)", "(step :x a?) (step :x b?)", "(step :x a? :times 0)", "(step a?)":
            self.assertEqual(self.attempt("a", clauses).returncode, 2, clauses)
