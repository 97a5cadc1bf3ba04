"""Python functions in SQL and as a step of FluentAI, on one machine."""
import json
import os
import random
import signal
import subprocess

import harness
import python_tools
from serving import eventually

CODE = '''
import asyncio, ctypes, datetime, os, pathlib, subprocess, sys, time
import pyarrow.compute as pc

def same(value): return value
def double(x): return None if x is None else 2 * x
def noisy(x): print("chatter", x); return x
def inverse(x):
    with open("calls", "a") as file: print(x, file=file)
    return 60 // x
def inverses(xs): return pc.divide_checked(60, xs)
def upper(texts): return pc.utf8_upper(texts)
def short(xs): return xs[1:]
def evaluate(text): return eval(text)
def shown(value): return ascii(value)
def whole(record): return {"keys": sorted(record), "zero": record["x"] == 0}

class Counter:
    def __init__(self): self.count = 0
    def __call__(self, x):
        self.count += 1
        return self.count

waiting = peak = 0
async def overlap(x):
    global waiting, peak
    waiting += 1
    peak = max(peak, waiting)
    await asyncio.sleep(0.001 * (x % 3))
    waiting -= 1
    return [x, peak]

async def stuck(x): await asyncio.sleep(x); return x

def slow(x): time.sleep(0.05); return x

seen = set()
def flaky(x):
    if x not in seen:
        seen.add(x)
        raise ConnectionError("try again")
    return x

def spin(x):
    pathlib.Path("spinning").write_text(f"{os.getpid()} {subprocess.Popen(['sleep', '1000']).pid}\\n")
    ctypes.PyDLL(None).sleep(1000)
'''
NUMBERS = "CREATE TABLE t (x BIGINT) WITH (path = 'numbers.jsonl' %s);"


def function(name, returns="BIGINT", parameter="BIGINT", options="", target=None):
    return f"CREATE FUNCTION {name}(x {parameter}) RETURNS {returns} LANGUAGE python {options} AS 'code.py:{target or name}';"


def generated(chance, depth):
    """Returns a type with a function that returns its literals, or all scalar types if the depth is negative."""
    def text():
        return "'" + "".join(chance.choices("ab é😀\\\"\t", k=chance.choice([0, 3, 12, 13, 70]))) + "'"

    def pick(*texts):
        return lambda: f"'{chance.choice(texts)}'"

    scalars = {
        "BOOLEAN": pick("true", "false"), "INTEGER": pick(0, -2**31, 2**31 - 1), "BIGINT": pick(7, -2**63, 2**63 - 1), "TEXT": text,
        "DOUBLE": pick("NaN", "-Infinity", "5e-324", "0.1", "1.7976931348623157e308"), "BYTEA": pick("\\x", "\\x0001ff", "\\x" + "00" * 20),
        "DECIMAL(9,2)": pick("-9999999.99", "0.10"), "DECIMAL(38,10)": pick("9" * 28 + "." + "9" * 10, "-0.0000000001"),
        "JSON": pick("null", '{"a":[1,2.50,"é"]}', "12345678901234567890123"), "DATE": pick("0001-01-01", "9999-12-31", "1969-12-31"),
        "TIME": pick("00:00:00", "23:59:59.999999"), "TIMESTAMP": pick("0001-01-01 00:00:00", "2026-03-29 02:30:00.000001"),
        "TIMESTAMPTZ": pick("9999-12-31 23:59:59.999999+00", "1969-12-31 23:00:00+05"),
        "INTERVAL": pick("0 seconds", "-14 months 3 days 0.000001 seconds", "100000 hours"),
    }
    if depth < 0:
        return list(scalars.items())
    if depth == 0:
        return chance.choice(list(scalars.items()))
    kind, literal = generated(chance, depth - 1)
    other, second = generated(chance, chance.randrange(depth))

    def item(name, make):
        return f"CAST({'NULL' if chance.random() < 0.2 else make()} AS {name})"

    return chance.choice([
        (f"{kind}[]", lambda: f"[{', '.join(item(kind, literal) for _ in range(chance.randrange(4)))}]"),
        (f"STRUCT(a {kind}, b {other})", lambda: f"{{'a': {item(kind, literal)}, 'b': {item(other, second)}}}"),
        (f"MAP(TEXT, {kind})", lambda: f"MAP {{'z': {item(kind, literal)}, 'k': {item(kind, literal)}}}"),
    ])


class WithCode(python_tools.WithPython):
    def setUp(self):
        self.write("code.py", CODE)
        self.write("numbers.jsonl", "".join(f'{{"x": {x}, "at": {1000 * n}}}\n' for n, x in enumerate([1, 0, 2, 3, 0, 4, 5, 6])))
        self.write("calls", "")

    def calls(self):
        return sorted(map(int, (self.directory / "calls").read_text().split()))

    def lines(self, folder):
        return [json.loads(line) for part in sorted((self.directory / folder).rglob("part-*")) for line in part.read_text().splitlines()]


class PythonPackage(harness.WithDirectory):
    def test_its_own_tests_pass(self):
        done = subprocess.run([python_tools.PYTHON, "-B", "-m", "unittest", "discover", "-s", "tests"], cwd=harness.ROOT / "python",
                              capture_output=True, text=True)

        self.assertRegex(done.stderr, r"Ran [1-9]\d* tests.*\n\nOK\n")


class PythonFunctions(WithCode):
    def test_every_type_crosses_in_both_directions(self):
        chance = random.Random(1)
        types = generated(chance, -1) + [generated(chance, 1 + index % 3) for index in range(30)]
        script = ""
        for index, (kind, literal) in enumerate(types):
            values = ", ".join(f"(CAST({value} AS {kind}))" for value in ["NULL", *(literal() for _ in range(9))])
            script += function(f"f{index}", kind, kind, target="same") + function(f"v{index}", kind, kind, "WITH (vectorized)", "same")
            script += f"""SELECT '{kind}' AS kind, x::TEXT AS x, f{index}(x)::TEXT AS f, v{index}(x)::TEXT AS v
                          FROM (VALUES {values}) t(x);"""

        printed = self.weir("sql", "-f", self.write("types.sql", script), "--format", "json").stdout

        rows = [json.loads(line) for line in printed.splitlines()]
        self.assertEqual(len(rows), 10 * len(types))
        self.assertEqual([row for row in rows if not row["x"] == row["f"] == row["v"]], [])

    def test_many_batches_keep_their_rows(self):
        query = function("double") + "SELECT count(*), count_if(double(i) = 2 * i) FROM range(50000) t(i)"

        self.assertEqual(self.rows(query), ["50000,50000"])

    def test_a_vectorised_function_receives_arrays(self):
        self.assertEqual(self.rows(function("f", "TEXT", "TEXT", "WITH (vectorized = true)", "upper") + "SELECT f('é')"), ["É"])

    def test_a_class_is_constructed_once(self):
        query = function("f", target="Counter") + "SELECT max(f(i)) FROM range(5000) t(i)"

        self.assertEqual(self.rows(query, "--parallelism", "1"), ["5000"])

    def test_asynchronous_calls_overlap_up_to_their_limit_and_keep_their_rows(self):
        query = function("overlap", "BIGINT[]", options="WITH (concurrency = 5)")
        query += "SELECT bool_and(r[1] = i), max(r[2]) FROM (SELECT i, overlap(i) AS r FROM range(100) t(i))"

        self.assertEqual(self.rows(query), ["true,5"])

    def test_a_strict_function_is_not_called_for_null(self):
        self.assertEqual(
            self.rows(function("inverse", options="STRICT") + "SELECT inverse(x), 1 FROM (VALUES (NULL), (6)) t(x)"), [",1", "10,1"]
        )

    def test_a_failed_call_is_retried(self):
        self.assertEqual(self.rows(function("flaky", options="WITH (retries = 1)") + "SELECT flaky(7)"), ["7"])

    def test_the_body_can_be_the_code_or_name_an_installed_module(self):
        script = """CREATE FUNCTION triple(x INT) RETURNS INT LANGUAGE python AS $$\ndef triple(x):\n    return 3 * x\n$$;
                    CREATE FUNCTION base(x TEXT) RETURNS TEXT LANGUAGE python AS 'os.path:basename'; SELECT triple(2), base('a/b')"""

        self.assertEqual(self.rows(script), ["6,b"])

    def test_a_file_imports_its_neighbours_relative_to_the_program(self):
        self.write("project/lib/main.py", "import os, helper\nfrom rules.tax import RATE\ndef f(x): return helper.add(x, RATE)")
        self.write("project/lib/helper.py", "def add(a, b): return a + b")
        self.write("project/lib/rules/__init__.py", "")
        self.write("project/lib/rules/tax.py", "RATE = 25")
        self.write("project/job.sql", "CREATE FUNCTION f(x INT) RETURNS INT LANGUAGE python AS 'lib/main.py:f'; SELECT f(1) AS y;")

        self.assertEqual(self.weir("sql", "-f", "project/job.sql", "--format", "csv").stdout, "y\n26\n")

    def test_worker_processes_call_the_function(self):
        script = function("double") + NUMBERS % "" + "COPY (SELECT sum(double(x)) AS y FROM t) TO 'doubled' (FORMAT json);"

        self.weir("run", self.write("job.sql", script), "--processes", "2")

        self.assertEqual(self.lines("doubled"), [{"y": 42}])

    def test_a_test_accepts_a_relative_interpreter(self):
        relative = os.path.relpath(python_tools.PYTHON, self.directory)

        self.weir("test", harness.ROOT / "jobs/browser-traffic", "--python", relative)

    def test_printed_text_goes_to_standard_error(self):
        done = self.weir("sql", function("noisy") + "SELECT noisy(1) AS y", "--format", "csv")

        self.assertEqual((done.stdout, "chatter 1" in done.stderr), ("y\n1\n", True))

    def test_an_excerpt_omits_the_embedded_files(self):
        text = function("double") + " SELECT double(y);"

        error = self.weir("run", self.write("job.sql", text), code=2).stderr

        self.assertIn(f"job.sql:1:{text.index('(y)') + 2}:", error)
        self.assertNotIn("weir-files", error)

    def test_only_an_immutable_function_reads_an_updating_result(self):
        query = NUMBERS % "" + "SELECT double(n) FROM (SELECT count(*) AS n FROM t GROUP BY x) WHERE n > 1"

        self.assertIn("double", self.error(function("double") + query, "--mode", "stream", code=2))
        self.weir("sql", function("double", options="IMMUTABLE") + query, "--mode", "stream")

    def test_a_slow_function_with_a_backlog_does_not_delay_checkpoints(self):
        self.write("backlog.jsonl", '{"x": 1}\n' * 20_000)
        job = self.write("slow.sql", function("slow") + """CREATE TABLE t (x BIGINT) WITH (path = 'backlog.jsonl', follow = true);
                                                          COPY (SELECT slow(x) FROM t) TO 'paced' (FORMAT json)""")
        with subprocess.Popen([harness.WEIR, "run", job, "--state", "paced-state", "--checkpoint-interval", "200ms"], cwd=self.directory,
                              env=os.environ | python_tools.VARIABLES, stderr=subprocess.DEVNULL) as process:
            self.addCleanup(process.kill)
            try:
                eventually(lambda: self.lines("paced"), "a checkpoint commits rows")
            finally:
                process.terminate()

        self.assertLess(len(self.lines("paced")), 2_048)

    def test_changed_code_before_stored_state_is_refused(self):
        script = function("double") + NUMBERS % ", follow = true" + "SELECT sum(double(x)) FROM t;"
        run = ["run", self.write("job.sql", script), "--state", "changed", "--resume", "--until-idle", "200ms"]
        self.weir(*run)
        self.write("code.py", CODE.replace("2 * x", "3 * x"))

        self.assertIn("the function double changed since", self.weir(*run, code=1).stderr)


class PythonProjects(python_tools.WithPython):
    BODY = "def f(s): return s.upper()\n"

    def call(self, file):
        return f"CREATE FUNCTION f(s TEXT) RETURNS TEXT LANGUAGE python AS '{file}:f'; SELECT f('a')"

    def test_the_working_directory_hides_no_standard_module(self):
        self.write("json.py", "raise SystemExit")
        self.write("secrets.py", "import secrets, tempfile\nsecrets.token_hex()\n" + self.BODY)

        self.assertEqual(self.rows(self.call("secrets.py")), ["A"])

    def test_a_package_needs_no_init_file(self):
        self.write("utils/text/cases.py", self.BODY)
        self.write("email/send.py", "")
        self.write("words.py", "import email.message\nfrom utils.text.cases import f")

        self.assertEqual(self.rows(self.call("words.py")), ["A"])

    def test_a_file_beside_the_code_does_not_travel(self):
        self.write("beside.py", "open(__file__)\n" + self.BODY)

        self.assertIn("only Python files travel", self.error(self.call("beside.py")))

    def test_a_spawned_process_imports_the_code(self):
        self.write("pool.py", """import multiprocessing
def upper(s): return s.upper()
def f(s):
    with multiprocessing.get_context("spawn").Pool(1) as pool: return pool.apply(upper, [s])""")

        self.assertEqual(self.rows(self.call("pool.py")), ["A"])


class PythonFailures(WithCode):
    def test_an_exception_names_its_row_and_has_a_traceback(self):
        error = self.error(function("inverse") + NUMBERS % "" + "SELECT inverse(x) FROM t")

        for text in "the function inverse raised ZeroDivisionError", 'File "code.py", line 10', "60 // x", "inverse(0)", "line 2":
            self.assertIn(text, error)

    def test_a_skipped_row_is_the_only_one_that_is_lost_and_no_call_is_repeated(self):
        for mode in "batch", "stream":
            for query in "SELECT inverse(x) FROM t", "SELECT 60 // x FROM t WHERE inverse(x) > 0":
                with self.subTest(mode=mode, query=query):
                    self.write("calls", "")

                    rows = self.rows(function("inverse") + NUMBERS % ", on_error = 'skip'" + query, "--mode", mode)

                    self.assertCountEqual(rows, ["60", "30", "20", "15", "12", "10"])
                    self.assertEqual(self.calls(), [0, 0, 1, 2, 3, 4, 5, 6])

    def test_equal_arguments_keep_their_own_results_while_rows_are_skipped(self):
        script = function("f", target="Counter") + function("inverse") + NUMBERS % ", on_error = 'skip'" + "SELECT f(0), inverse(x) FROM t"

        self.assertEqual([row.split(",")[0] for row in self.rows(script, "--mode", "stream", "--parallelism", "1")], list("134678"))

    def test_a_vectorised_batch_is_bisected_into_dead_letters(self):
        script = function("inverses", options="WITH (vectorized)") + NUMBERS % ", on_error = 'dead_letter', dead_letter_path = 'dead'"

        self.assertEqual(len(self.rows(script + "SELECT inverses(x) FROM t", "--mode", "stream")), 6)
        self.assertEqual(
            [("divide by zero" in letter["error"], "Traceback" in letter["error"]) for letter in self.lines("dead")], [(True, True)] * 2
        )

    def test_a_value_of_another_type_is_never_converted(self):
        cases = [
            ("BIGINT", "1.5"),
            ("BIGINT", "True"),
            ("BIGINT", "2**63"),
            ("INTEGER", "2**31"),
            ("TEXT", 'b"a"'),
            ("TEXT", "chr(0xD800)"),
            ("TEXT[]", '"abc"'),
            ("STRUCT(a INT)", '{"b": 1}'),
            ("DATE", "datetime.datetime.now()"),
            ("TIMESTAMP", "1"),
            ("TIMESTAMPTZ", "datetime.datetime.now()"),
            ("DECIMAL(4,1)", "1000"),
            ("JSON", '"{"'),
            ("MAP(INT, INT)", "[(1, 1), (1, 2)]"),
        ]
        for kind, value in cases:
            with self.subTest(kind=kind, value=value):
                self.assertIn("the function evaluate", self.error(function("evaluate", kind, "TEXT") + f"SELECT evaluate('{value}')"))

    def test_a_broken_process_fails_the_job_even_if_rows_are_skipped(self):
        cases = {
            "os._exit(3)": "exit code 3",
            "sys.exit(4)": "exit code 4",
            "ctypes.string_at(0)": "signal 11",
            "bytearray(1 << 50)": "MemoryError",
            "time.sleep(1000)": "did not respond in time",
            'os.write(3, b"garbage!")': "malformed data",
            "os.close(3)": "its Python process",
        }
        for code, expected in cases.items():
            with self.subTest(code):
                script = function("evaluate", parameter="TEXT", options="WITH (timeout = '100 ms')") + NUMBERS % ", on_error = 'skip'"

                self.assertIn(expected, self.error(script + f"SELECT evaluate('{code}' || repeat(' ', x)) FROM t"))

    def test_a_wrong_number_of_results_fails_the_job(self):
        self.assertIn(
            "returned 7 values for 8 rows",
            self.error(function("short", options="WITH (vectorized)") + NUMBERS % "" + "SELECT short(x) FROM t"),
        )

    def test_a_late_asynchronous_call_is_the_error_of_its_row(self):
        script = function("stuck", options="WITH (timeout = '500 ms')") + NUMBERS % ", on_error = 'skip'" + "SELECT stuck(1000 * x) FROM t"

        self.assertEqual(self.rows(script), ["0", "0"])

    def test_what_is_missing_is_named(self):
        self.write("needs.py", "import sklearn\ndef f(x): pass")
        query = function("f", target="double") + "SELECT f(1)"

        self.assertIn("pip install scikit-learn", self.error(query.replace("code.py", "needs.py")))
        self.assertIn("does not define triple", self.error(query.replace("double", "triple")))
        self.assertIn("there is no file 'lost.py'", self.error(query.replace("code.py", "lost.py"), code=2))
        self.assertIn("install Python 3.11 or later", self.error(query, "--python", self.directory / "none"))
        bare = self.write("bare", f'#!/bin/sh\nexec "{python_tools.PYTHON}" -S "$@"\n')
        bare.chmod(0o755)
        self.assertIn("pip install pyarrow", self.error(query, "--python", bare))

    def test_no_process_outlives_a_killed_or_interrupted_job(self):
        for number in signal.SIGKILL, signal.SIGINT:
            with self.subTest(number):
                marker = self.write("spinning", "")
                job = subprocess.Popen([harness.WEIR, "sql", function("spin") + NUMBERS % "" + "SELECT spin(x) FROM t"], cwd=self.directory,
                                       env=os.environ | python_tools.VARIABLES, stderr=subprocess.DEVNULL)
                self.addCleanup(job.kill)
                pids = eventually(lambda marker=marker: marker.read_text().split(), "the function runs")

                job.send_signal(number)

                eventually(
                    lambda job=job, pids=pids: job.poll() is not None and not any(map(python_tools.is_running, pids)), "all processes end"
                )


class PythonSteps(WithCode):
    def run_flow(self, steps, time="", options="", code=0):
        text = f"""(define-dataflow job {options} (source numbers (distributed-files "numbers.jsonl" :format 'json) {time})
                     (flow results numbers {steps}) (sink results (stdout :format 'json)))"""
        done = self.weir("run", self.write("job.fl", text), "--overwrite", code=code)
        return done.stderr if code else [json.loads(line) for line in done.stdout.splitlines()]

    def test_the_result_becomes_a_field_or_the_record(self):
        for time in "", ":time :at":
            with self.subTest(time):
                self.assertIn({"x": 12, "at": 7000}, self.run_flow('(python "code.py:double" :on [:x] :as :x :returns "BIGINT")', time))
                self.assertIn({"keys": ["at", "x"], "zero": True}, self.run_flow('(python "code.py:whole")', time))

    def test_infinities_and_invalid_bytes_reach_the_function(self):
        (self.directory / "bytes.txt").write_bytes(b"a\xff\n")
        for time in "", ":time (lambda (line) 0)":
            with self.subTest(time):
                text = f"""(define-dataflow job (source lines (distributed-files "bytes.txt" :format 'text) {time})
                             (flow results lines (map (lambda (line) [(* 1.0e308 10.0) (* -1.0e308 10.0) line])) (python "code.py:shown"))
                             (sink results (stdout)))"""

                self.assertIn("[inf, -inf, 'a\\udcff']", self.weir("run", self.write("job.fl", text)).stdout)

    def test_records_keep_their_event_time(self):
        steps = '(python "code.py:double" :on [:x] :as :y) (window (tumbling-window "4 s") (group-by [] (aggregate :y (sum :y))))'

        self.assertCountEqual([row["y"] for row in self.run_flow(steps, ":time :at")], [12, 30])

    def test_an_exception_follows_the_policy_of_the_job(self):
        step = '(python "code.py:inverse" :on [:x] :as :y)'
        for time in "", ":time :at":
            with self.subTest(time):
                self.assertRegex(self.run_flow(step, time, code=1), r'(?s)job.fl:2:.*raised ZeroDivisionError.*"x":0.*:on-error')
                self.assertEqual(len(self.run_flow(step, time, ":on-error 'skip")), 6)
                self.assertEqual(len(self.run_flow(step, time, ':on-error (dead-letter (distributed-path "letters"))')), 6)
                self.assertEqual(
                    [("Traceback" in letter["error"], "4000" in str(letter)) for letter in self.lines("letters")].count((True, True)), 1
                )

    def test_a_function_of_the_program_may_be_named_python(self):
        self.assertEqual(self.weir("run", self.write("own.fl", '(define (python text) (println text)) (python "code.py:same")')).stdout,
                         "code.py:same\n")
