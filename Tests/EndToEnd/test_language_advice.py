"""Each case is an invalid program, the advice that it gets, and the edit that follows the advice."""

import harness

FILES = '(distributed-files "a.json" :format \'json)'
COUNT = '(window (tumbling-window "1 s") (group-by :k (aggregate :n (count))))'
ACTOR = "(define-distributed-actor a :placement 'singleton :state 0 (receive ((get reply-to) (! reply-to state))))"


def job(function, options=""):
    return f"(define-mapreduce j :input {FILES} :output (stdout) {options} :map (lambda (r) {function}))"


class Advice(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.write("a.json", '{"k": "a", "at": 1}\n')
        cls.write("b.json", '{"k": "b", "at": 2}\n')
        cls.write("a.csv", "k,n\na,1\n")
        cls.write("lib.fl", "(define x 1)")

    def check(self, cases):
        for program, advice, old, new, output in cases:
            with self.subTest(program):
                wrong = self.run_program(program)
                self.assertNotEqual(wrong.returncode, 0)
                self.assertIn(advice, wrong.stderr)
                self.assertIn(old, program)
                self.assertIn(output, "\n".join(self.printed(program.replace(old, new))))

    def test_advice_on_names_and_forms(self):
        self.check(
            [
                ("(println (frequences [1]))", "did you mean frequencies?", "frequences", "frequencies", "{1 1}"),
                ("(println (avg [1 3]))", "use mean", "avg", "mean", "2"),
                ("(defn f [a] a) (println (f 1))", "use (define (name a b) body…)", "defn f [a]", "define (f a)", "1"),
                ("(println (let* ((a 1) (b a)) b))", "use let", "let*", "let", "1"),
                ("(println (let ((f (fn (n) (if (= n 0) 7 (f 0))))) (f 1)))", "use letrec", "let ", "letrec ", "7"),
                ("(define (f) (define a 1) a) (println (f))", "use let inside a body", "(define a 1) a", "(let ((a 1)) a)", "1"),
                (
                    "(let ((a 1)) (set! a 2) (println a))",
                    "bind the new value with let",
                    "(set! a 2) (println a)",
                    "(let ((a 2)) (println a))",
                    "2",
                ),
                ("(println (1 2))", "write [1 2]", "(1 2)", "[1 2]", "[1 2]"),
                (
                    "(if true (println 1) (println 2) 3)",
                    "wrap multiple forms in (do …)",
                    "(println 1) (println 2)",
                    "(do (println 1) (println 2))",
                    "1\n2",
                ),
                ("(println (-> 1 (fn (x) x)))", "((lambda (x) …))", "(fn (x) x)", "((fn (x) x))", "1"),
                (
                    "(define (f a & more) [a more]) (println (f 1 2))",
                    "take a list",
                    "& more) [a more]) (println (f 1 2",
                    "more) [a more]) (println (f 1 [2]",
                    "[1 [2]]",
                ),
                ('(println (split "a b"))', "write (split text separator)", '"a b"', '"a b" " "', '["a" "b"]'),
                ('(println (re-match #"(" "("))', "put a backslash before it", '#"("', '#"\\("', "("),
                ('(println (match "a" (#"a" 1)))', '(when text (re-match #"…" text))', '#"a"', '(when text (re-match #"a" text))', "1"),
                ("(println ((fn ((a b)) (+ a b)) [1 2]))", "patterns [a b]", "((a b))", "([a b])", "3"),
                ("(println (let [{a :a} {:a 1}] a))", "write {:name pattern}", "{a :a}", "{:a a}", "1"),
                ("(println (sort [1 2] :desc))", "write (sort > list)", "[1 2] :desc", "> [1 2]", "[2 1]"),
                ("(println (add-time 0 1 'd))", "'day", "'d", "'day", "86400000"),
                ('(require "lib.fl") (println x)', 'write (import "file.fl")', "require", "import", "1"),
            ]
        )

    def test_advice_on_runtime_errors(self):
        self.check(
            [
                ("(println (nth [1] 5))", "give a default as the last argument", "5", "5 0", "0"),
                ("(println (match 1 (2 3)))", "add a catch-all clause with the pattern _", "(2 3)", "(2 3) (_ 4)", "4"),
                ("(println (* 9223372036854775807 2))", "use floats", " 2)", " 2.0)", "e+19"),
                ("(println (get {:user 1} 'user))", "use :user", "'user", ":user", "1"),
                ('(println (param "p"))', '(param "p" "…")', '"p"', '"p" "x"', "x"),
                ("(println x) (define x 1)", "move its definition above", "(println x) (define x 1)", "(define x 1) (println x)", "1"),
                ("(println (put! {} 1 2))", "(assoc m key value)", "put!", "assoc", "{1 2}"),
                (
                    '(println (update! (distributed-map "m" :consistency \'eventual) 1 (fnil inc 0)))',
                    ":consistency 'strong",
                    "eventual",
                    "strong",
                    "1",
                ),
            ]
        )

    def test_advice_on_jobs(self):
        self.check(
            [
                (
                    job("(emit (source-file) 1)").replace(FILES, '(union (distributed-files "a.json") (distributed-files "b.json"))'),
                    '(distributed-files "a/*" "b/*")',
                    '(union (distributed-files "a.json") (distributed-files "b.json"))',
                    '(distributed-files "a.json" "b.json")',
                    "b.json\t1",
                ),
                (
                    job("(emit (get r :k) 1)").replace(FILES, '"a.json"'),
                    "(distributed-files …), (stdin), (generate)\n",
                    '"a.json"',
                    FILES,
                    "a\t1",
                ),
                (job("(println r)"), "use emit to produce output", "(println r)", "(emit (get r :k) 1)", "a\t1"),
                (
                    "(define t 0) " + job("(emit 1 (> (now) t))"),
                    "define the value at the top level",
                    "0) " + job("(emit 1 (> (now) t))"),
                    "(now)) " + job("(emit 1 (> t 0))"),
                    "true",
                ),
                (job("(emit 1 1)", ":reducer (lambda (k vs) (emit k 9))"), "did you mean :reduce?", ":reducer", ":reduce", "1\t9"),
                (job("(emit 1 1)") + "(j)", "(submit-job j)", "(j)", "(await (submit-job j))", "1\t1"),
                (
                    job("(emit (get r :k) 1)").replace(FILES, '(distributed-files "a.csv" :format \'csv)'),
                    "(csv :header true)",
                    "'csv",
                    "(csv :header true)",
                    "a\t1",
                ),
            ]
        )

    def test_advice_on_streams(self):
        mapped = f"(define-stream-processor p :source {FILES} :time :at {COUNT} (map (lambda (r) (* 10 (get r :n)))))"
        reduced = f"""(define-streaming-job p :input {FILES} :time :at :window (tumbling-window "1 s") :map (lambda (r) (emit (get r :k) 1))
            :reduce (lambda (key values) (emit key (* 10 (count values)))))"""
        keep = '(filter (lambda (r) (= (get r :k) "a")))'
        self.check(
            [
                (mapped, "use define-streaming-job with :window and :reduce", mapped, reduced, "a\t10"),
                (
                    f"(define-stream-processor p :source {FILES} :time :at {COUNT} {keep})",
                    "belongs before the window",
                    f"{COUNT} {keep}",
                    f"{keep} {COUNT}",
                    '"n":1',
                ),
            ]
        )

    def test_advice_on_actors(self):
        self.check(
            [
                (ACTOR + "(println (await (? (actor a 1) (get))))", "write (actor a)", "a 1", "a", "0"),
                (ACTOR + "(a 1) (println 2)", "(! (actor a) (message argument))", "(a 1)", "(await (? (actor a) (get)))", "2"),
            ]
        )
