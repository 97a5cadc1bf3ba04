"""Imports, destructuring and the collection builtins, wherever programs run."""

import decimal
import json
import os
import random
import shutil
import subprocess

import harness
import serving
from limits import WAIT_SECONDS

LIBRARY = """
(define add (fnil + 0))
(define (summary [word & others])
  (let [[[top n]] (sort-by second > (frequencies others))]
    (str word " " top " " (round (/ (add nil n) 3) 2) " " (format-time (add-time 0 n 'months :zone "Asia/Tokyo") "MM-dd"))))
(define (broken x)
  (quot x 0))
"""
WORDS = '["w" "a" "b" "b"]'
SUMMARY = "w b 0.67 03-01"


class Values(harness.WithDirectory):
    def assert_values(self, cases, definitions=""):
        lines = self.printed(definitions + "\n".join(f"(println (try {form} (catch e (get e :error))))" for form, _ in cases))
        self.assertEqual(list(zip([form for form, _ in cases], lines, strict=True)), cases)

    def test_patterns_bind_parts_of_values(self):
        self.assert_values(
            [
                ('(let [[a [b] & r] [1 [2] 3 4] {:k k} {"k" a}] [a b r k])', "[1 2 [3 4] 1]"),
                ("(let [[a b] nil] [a b])", "[nil nil]"),
                ("(let [[a _] 5] a)", "type-mismatch"),
                ("(let [{:k k} [1]] k)", "type-mismatch"),
                ("(map (fn ([k v]) [v k]) {:a 1})", "[[1 :a]]"),
                ("(for ([k xs] {:a [1 2] :b [3]} x xs) [k x])", "[[:a 1] [:a 2] [:b 3]]"),
                ("(total [1 2 3] 0)", "6"),
                ("(total (range 3000) 0)", "4498500"),
                ("(map (fn (f) (f)) (for ({:keys [n]} [{:n 1} {:n 2}]) (fn () n)))", "[1 2]"),
            ],
            "(define (total [x & more] n) (if x (total more (+ n x)) n))",
        )

    def test_a_pattern_before_a_call_is_not_read_as_two_pairs(self):
        self.assert_values(
            [
                ("(let [[word count] (first xs)] [word count])", '["a" 2]'),
                ("(let [[a b] (first xs)] [a b])", '["a" 2]'),
                ("(for ([key name] (reverse xs)) [name key])", '[[2 "a"]]'),
                ("(let [[a b] [xs 1]] [a b])", '[[["a" 2]] 1]'),
            ],
            '(define xs [["a" 2]])',
        )

    def test_pairs_in_brackets_keep_their_meaning(self):
        self.assert_values(
            [
                ("(let [[a 1] [b 2]] [a b])", "[1 2]"),
                ("(let [[a x] [b a]] [a b])", "[7 7]"),
                ("(let ([a x] [x y]) [a x])", "[7 [8]]"),
                ("(for ([a y] [b y]) [a b])", "[[8 8]]"),
                ("(let [[a x] (b 2)] [a b])", "[7 2]"),
            ],
            "(define x 7) (define y [8])",
        )

    def test_a_descending_sort_is_stable(self):
        self.assert_values(
            [
                ('(sort-by count > ["a" "cc" "b" "dd"])', '["cc" "dd" "a" "b"]'),
                ('(->> ["a" "b"] (sort >))', '["b" "a"]'),
                ("(apply sort-by [- [1 2]])", "[2 1]"),
                ("(apply sort-by [- > [2 1]])", "[1 2]"),
                ("(apply sort [+ [1]])", "invalid-argument"),
            ]
        )

    def test_fnil_replaces_nil_for_any_number_of_arguments(self):
        self.assert_values(
            [
                ("[(add) (add nil) (add nil 2) (add 1 2 3)]", "[10 10 12 6]"),
                ("((fnil list 1 2) false nil nil)", "[false 2 nil]"),
                ("(reduce (fnil conj []) nil [1 2])", "[1 2]"),
                ("((fnil (fnil list 1 2) 3) nil nil)", "[3 2]"),
                ("(update! m 1 (fnil + 0) 5)", "5"),
                ("(update! m 1 add 5)", "10"),
                ("((fnil (fn (a) a) 0) 1 2)", "argument-count"),
            ],
            '(define add (fnil + 10)) (define m (distributed-map "m"))',
        )

    def test_round_agrees_with_decimal_arithmetic(self):
        generator = random.Random(1)
        cases = [
            (2.675, 2),
            (1.005, 2),
            (-0.5, 1),
            (-0.001, 2),
            (0.49999999999999994, 0),
            (9.2, -1),
            (-123.456, -324),
            (1e300, 2),
            (5e-324, 323),
            (4503599627370497.0, 0),
            (0.1 + 0.2, 16),
            (1250, -2),
            (-1250, -2),
            (7, 3),
            (123, -40),
            (10**30 + 5 * 10**9, -10),
            (-(10**20) + 1, -20),
        ]
        cases += [
            (float(f"{generator.randrange(-(10**n), 10**n)}5e-{n // 2 + 1}"), n // 2 + generator.randrange(-2, 2))
            for n in list(range(1, 18)) * 15
        ]
        lines = self.printed(
            "".join(
                f"(println (round {number:.17e} {digits}))" if isinstance(number, float) else f"(println (round {number} {digits}))"
                for number, digits in cases
            )
        )
        context = decimal.Context(prec=999, rounding=decimal.ROUND_HALF_UP)
        for (number, digits), line in zip(cases, lines, strict=True):
            expected = type(number)(context.quantize(decimal.Decimal(repr(number)), decimal.Decimal(1).scaleb(-digits))) + 0
            self.assertEqual(repr(json.loads(line)), repr(expected), (number, digits))

    def test_round_handles_extreme_arguments(self):
        self.assert_values(
            [
                ("(round 1.5 -9223372036854775808)", "0.0"),
                ("(round 1.5 9223372036854775807)", "1.5"),
                ("(round 9223372036854775807 -1)", "integer-overflow"),
                ("(round 1.7e308 -308)", "invalid-argument"),
            ]
        )

    def test_a_program_can_bind_the_names_of_builtins(self):
        done = self.run_program("""(define (import x) (println x)) (define second 1000) (define (fnil) 1)
            (let [frequencies 2 add-time inc] (println second (fnil) (add-time frequencies))) (import "x")""")
        self.assertEqual((done.stdout, done.stderr), ("1000 1 3\nx\n", ""))

    def test_a_builtin_in_a_message_is_called(self):
        lines = self.printed("""(define-distributed-actor a :placement 'singleton (receive (m (println m))))
            (! (actor a) (import "x")) (! (actor a) (second [1 2]))""")
        self.assertEqual(lines, ['[import "x"]', "2"])


class Imports(harness.WithDirectory):
    def error(self, text):
        done = self.run_program(text)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr.replace(f"{self.directory}/", "")

    def test_paths_are_relative_to_the_importing_file_and_each_file_runs_once(self):
        self.write("once/a.fl", '(import "deep/b.fl") (println "a") ; no newline')
        self.write("once/deep/b.fl", '\ufeff(import "../c.fl")\r\n(println "b")\r\n')
        self.write("once/c.fl", '(println "c")')
        os.symlink("once/a.fl", self.directory / "link.fl")
        lines = self.printed('(println 1) (import "link.fl") (import "./once/c.fl") (import "once/a.fl") (println 2)')
        self.assertEqual(lines, ["1", "c", "b", "a", "2"])

    def test_standard_input_imports_from_the_working_directory(self):
        self.write("lib.fl", LIBRARY)
        done = subprocess.run(
            [harness.WEIR, "run", "-"],
            input=f'(import "lib.fl") (println (summary {WORDS}))',
            cwd=self.directory,
            capture_output=True,
            text=True,
            timeout=WAIT_SECONDS,
        )
        self.assertEqual(done.stdout.strip(), SUMMARY, done.stderr)

    def test_errors_name_the_file_and_the_line(self):
        self.write("lib/lib.fl", LIBRARY)
        self.write("lib/open.fl", "\n(println 1")
        self.assertIn("lib/lib.fl:7:3: error[division-by-zero]", self.error('(import "lib/lib.fl") (broken 1)'))
        self.assertIn("program.fl:2:24: error[unknown-name]", self.error('\n(import "lib/lib.fl") (nothing)'))
        self.assertIn("the first definition is at lib/lib.fl:2:9", self.error('(import "lib/lib.fl") (define add 1)'))
        self.assertIn("lib/open.fl:2:1: error", self.error('(import "lib/open.fl")'))

    def test_check_reports_the_file_in_json(self):
        path = self.write("wrong.fl", "\n\n  (nothing)")
        found = json.loads(self.run_program('(import "wrong.fl")', "--json", command="check").stdout)
        self.assertEqual([(item["file"], item["line"], item["column"]) for item in found], [(str(path), 3, 4)])

    def test_a_cycle_is_refused(self):
        self.write("cycle.fl", '\n(import "program.fl")')
        self.assertIn(
            "cycle.fl:2:1: error[import-cycle]: the imports form a cycle: program.fl imports cycle.fl imports program.fl",
            self.error('(import "cycle.fl")'),
        )

    def test_depth_and_size_are_limited(self):
        for level in range(33):
            self.write(f"deep/{level}.fl", f'(import "{level + 1}.fl")' if level < 32 else "(println 1)")
        self.assertEqual(self.printed('(import "deep/1.fl")'), ["1"])
        self.assertIn("nested more than 32 levels deep", self.error('(import "deep/0.fl")'))
        with self.write("large.fl", ";" * 9000).open("r+") as file:
            file.truncate(17 << 20)
        self.assertIn("larger than 16 MiB", self.error('(import "large.fl")'))

    def test_unusable_imports_are_refused(self):
        os.mkfifo(self.directory / "pipe.fl")
        for form, message in [
            ('(import "none.fl")', "error[import-file]"),
            ('(import "pipe.fl")', "not a regular file"),
            ('(import ".")', "not a regular file"),
            ('(import (str "a"))', "written as a string"),
            ('(do (import "a"))', "only at the top level"),
        ]:
            self.assertIn(message, self.error(form))

    def test_a_string_that_resembles_a_bundle_header_is_only_a_string(self):
        self.write("text.fl", '(define text "\n;#source 1 50 other.fl\n")\n(nothing)')
        self.assertIn("text.fl:4:2: error", self.error('(import "text.fl")'))

    def test_a_stream_uses_an_import(self):
        self.write("lib.fl", LIBRARY)
        self.write("events.json", json.dumps({"at": 1, "words": ["w", "a", "b", "b"]}) + "\n")
        lines = self.printed("""(import "lib.fl")
            (define-streaming-job s :input (distributed-files "events.json" :format 'json) :time :at :window (tumbling-window "1 s")
              :map (lambda ({:keys [words at]}) (emit (summary words) at)) :reduce (lambda (key [n]) (emit key (add nil n))))""")
        self.assertEqual(lines, [SUMMARY + "\t1"])


class OnCluster(harness.WithCluster):
    def submit_and_delete(self, name, text, *options):
        self.write("gone/lib.fl", LIBRARY)
        job = self.submit(f"gone/{name}", '(import "lib.fl")\n' + text, *options)
        shutil.rmtree(self.directory / "gone")
        return job

    def test_workers_run_imported_functions(self):
        path = self.write("words.txt", "w a b b\n" * 3)
        self.submit_and_delete(
            "job.fl",
            f"""(define-mapreduce j :input (distributed-files "{path}") :output (distributed-path "{self.directory}/out")
            :map (lambda (line) (emit (summary (split line " ")) 1)) :reduce (lambda (key counts) (emit key (reduce add nil counts))))""",
            "--workers",
            "2",
        )
        serving.eventually((self.directory / "out/_SUCCESS").exists, "the job ends")
        self.assertEqual("".join(part.read_text() for part in (self.directory / "out").glob("part*")), SUMMARY + "\t3\n")

    def test_actors_and_services_run_imported_functions(self):
        job = self.submit_and_delete(
            "served.fl",
            f"""(define totals (distributed-map "totals"))
            (define-distributed-actor a :placement 'singleton
              (receive ((run f reply-to) (! reply-to [(summary {WORDS}) (update! totals 1 f 5) (update! totals 2 (fnil inc 1))]))))
            (define-service s :port 0
              :endpoints [(GET "/run" (lambda (_) [(await (? (actor a) (run add))) (update! totals 1 (fnil * 1) 2)]))
                          (GET "/fail" (lambda (_) (broken 1)))])""",
        )
        address = self.addresses("s")[-1]
        self.assertEqual(serving.request(address, "GET", "/run").json, [[SUMMARY, 5, 2], 10])
        serving.request(address, "GET", "/fail")
        serving.eventually(lambda: "gone/lib.fl:7:3" in self.weir("logs", job).stdout, "the log names the imported file")

    def test_eval_bundles_the_imports_of_its_jobs(self):
        self.write("eval/lib.fl", LIBRARY)
        path = self.write("eval/words.txt", "w a b b\n")
        program = self.write(
            "eval/main.fl",
            f"""(import "lib.fl")
            (define-mapreduce j :input (distributed-files "{path}") :output (distributed-path "{self.directory}/eval/out")
              :map (lambda (line) (emit (summary (split line " ")) 1)))
            (println (job:get-results (submit-job j)))""",
        )
        self.assertIn(SUMMARY, self.weir("eval", program).stdout)

    def test_the_advice_on_calling_a_service_from_eval_works(self):
        self.submit("called.fl", "(define-service called :operations {:one (lambda () 41)})")
        serving.eventually(lambda: serving.instances(self.alive().http, "called"), "the service runs")
        call = self.write("call.fl", '(println (inc (remote-call "called/one")))')
        self.assertIn("'weir submit'", self.weir("eval", call, check=False).stderr)
        job = self.submit("call.fl", call.read_text())
        serving.eventually(lambda: "42" in self.weir("logs", job).stdout.split(), "the call returns")

    def test_a_node_does_not_read_an_import(self):
        path = self.write("readable.fl", "(println 1)")
        response = serving.request(self.alive().http, "POST", "/v1/jobs", {"source": f'(import "{path}")', "name": "raw.fl"})
        self.assertIn("import-unresolved", response.text)
        self.assertEqual(response.status // 100, 4)
