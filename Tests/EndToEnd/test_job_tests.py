"""`weir init` creates a project, and `weir test` runs jobs on the records of their tests."""
import pathlib
import re
import socket
import subprocess
import tempfile
import unittest
import xml.etree.ElementTree as ElementTree

import harness
from limits import WAIT_SECONDS

WINDOW = """(define-stream-processor pages :source (kafka-topic "clicks") :sink (kafka-topic "pages" :exactly-once true)
  :time :at :late (kafka-topic "late")
  (window (tumbling-window "1 min") (group-by :page (aggregate :n (count)))))"""
COPY = """(define-stream-processor copy :source (kafka-topic "in") :sink (kafka-topic "out") (map (lambda (r) r)))"""
CLICKS = """CREATE TABLE clicks (ts TIMESTAMP, page TEXT, WATERMARK FOR ts AS ts)
  WITH (connector = 'kafka', topic = 'c', brokers = 'b:1');"""


class WithProject(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def weir(self, *arguments, code=0):
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.folder, capture_output=True, text=True, timeout=WAIT_SECONDS,
                              stdin=subprocess.DEVNULL)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def check(self, job, steps, *options, code=0):
        """Runs one test, whose steps are separated by ` / ` or a newline, and whose records follow ` > `."""
        for path in self.folder.glob("job.*"):
            path.unlink()
        (self.folder / ("job.fl" if job.startswith("(") else "job.sql")).write_text(job)
        text = re.sub(r"\s+> ", "\n  ", re.sub(r" / |\n +(?![ >])", "\n", steps))
        (self.folder / "job.test").write_text(f"test it\n{text}\n")
        return self.weir("test", *options, code=code)


class Projects(WithProject):
    def test_a_new_project_passes_its_test_and_runs(self):
        for language, job in [("fluentai", "clicks.fl"), ("sql", "clicks.sql")]:
            with self.subTest(language):
                self.setUp()
                command = re.search(r"weir (run .*?) +#", self.weir("init", "--language", language))[1]

                self.assertIn("1 passed, 0 failed", self.weir("test"))
                self.assertNotIn("warning", self.weir("check", job) + self.weir(*command.split()))
                self.assertEqual(sum(len(part.read_text().splitlines()) for part in self.folder.glob("output/part-*")), 3)

    def test_a_new_project_is_formatted(self):
        self.weir("init", "--language", "sql")

        self.assertEqual(self.weir("fmt", "--check", "clicks.sql"), "")

    def test_init_names_a_file_in_the_path_of_its_folder(self):
        (self.folder / "taken").touch()

        self.assertIn("'taken' is not a directory", self.weir("init", "taken/clicks", code=1))

    def test_init_creates_nothing_if_a_file_exists(self):
        (self.folder / "clicks.test").write_text("mine")

        self.assertIn("'clicks.test' already exists", self.weir("init", code=2))
        self.assertEqual({path.name: path.read_text() for path in self.folder.iterdir()}, {"clicks.test": "mine"})


class StreamTests(WithProject):
    def test_a_record_after_the_watermark_is_late(self):
        self.check(WINDOW, """input clicks > {"at": 1000, "page": "a"}
            advance watermark to 59998 / expect pages / advance watermark to 59999
            expect pages ignoring window-start,window-end > {"page": "a", "n": 1}
            input clicks > {"at": 2000, "page": "a"} > {"at": 61000, "page": "b"}
            expect late ignoring key,record > {"time": 2000}
            end input / expect pages > {"page": "b", "n": 1, "window-start": 60000, "window-end": 120000}""")

    def test_the_clock_fires_a_timer(self):
        job = """(define-stream-processor quiet :source (kafka-topic "in") :sink (kafka-topic "out" :format 'json)
          (process :id (on-event (lambda (event) (set-timer (+ (clock-time) 3600000) :clock true)))
                       (on-timer (lambda (time) (emit {:id key :at time})))))"""

        self.check(job, """advance clock to 1000 / input in > {"id": 7}
            advance clock by 1 h / expect out / advance clock by 1 ms / expect out > {"id": 7, "at": 3601000}""")

    def test_a_silent_source_becomes_idle_on_the_clock_of_the_test(self):
        job = WINDOW.replace('(kafka-topic "clicks")', '(kafka-topic "clicks" "silent")')

        self.check(job, """input clicks > {"at": 1000, "page": "a"} > {"at": 70000, "page": "a"}
            expect pages / advance clock by 1 h / expect pages ignoring window-start,window-end > {"page": "a", "n": 1}""")

    def test_the_sources_of_a_join_deliver_in_the_order_of_the_steps(self):
        job = """CREATE TABLE a (k INT, x TEXT) WITH (connector = 'kafka', topic = 'a', brokers = 'b:1');
          CREATE TABLE b (k INT PRIMARY KEY, y TEXT) WITH (connector = 'postgres-cdc', url = 'postgres://h/d', table_name = 'b');
          CREATE MATERIALIZED VIEW joined AS SELECT x, y FROM a LEFT JOIN b USING (k);"""

        self.check(job, """input a > {"k": 1, "x": "p"} / expect joined > {"x": "p", "y": null}
            input b > {"k": 1, "y": "q"} > {"k": 1, "y": "r"} / expect joined > {"x": "p", "y": "r"}
            input b as messages > {"key": {"k": 1}, "value": null} / expect joined > {"x": "p", "y": null}""")

    def test_a_table_with_a_key_has_its_current_rows(self):
        job = CLICKS + """CREATE TABLE totals (page TEXT PRIMARY KEY, n BIGINT) WITH (connector = 'postgres', url = 'postgres://h/d',
          table_name = 't'); INSERT INTO totals SELECT page, count(*) FROM clicks GROUP BY page;"""
        click = '> {"ts": "2026-01-01 00:00:00", "page": "%s"}'

        self.check(job, f"""input clicks {click % "a"} {click % "b"} / expect totals > {{"page": "a", "n": 1}} > {{"page": "b", "n": 1}}
            input clicks {click % "a"} / expect totals > {{"page": "a", "n": 2}} > {{"page": "b", "n": 1}}""")

    def test_a_view_has_times_and_decimals_as_a_query_prints_them(self):
        job = CLICKS + """CREATE MATERIALIZED VIEW minutes AS SELECT window_start, (count(*) * 1.5)::DECIMAL(9,2) AS n
          FROM tumble(clicks, ts, INTERVAL '1 min') GROUP BY window_start, window_end;"""

        self.check(job, """input clicks > {"ts": "2026-01-01 00:00:05"} / expect minutes / advance watermark to 2026-01-01T00:01:00Z
            expect minutes > {"window_start": "2026-01-01T00:00:00", "n": 1.5}""")

    def test_messages_have_keys_and_headers(self):
        job = """(define-stream-processor copy :source (kafka-topic "in" :format 'avro :registry "http://r")
          :sink (kafka-topic "out" :format 'json :keep-key true :keep-headers true) (map (lambda (r) r)))"""
        message = '{"key": "k", "value": {"a": 1}, "headers": {"h": "v"}}'

        self.check(job, f"input in as messages > {message} / expect out as messages > {message}")

    def test_a_followed_csv_file_has_a_header(self):
        source = '(distributed-files "in.csv" :format (csv :header true) :follow true) :time (lambda (r) 0)'
        job = COPY.replace('(kafka-topic "in")', source)

        self.check(job, 'input in.csv > a,b > 1,2 / expect out > {"a": "1", "b": "2"} / '
                        'input in.csv > 3,4 / expect out > {"a": "3", "b": "4"}')

    def test_random_values_and_the_time_are_the_same_in_every_run(self):
        job = "SELECT random() AS r, uuid() AS u, now() AS t FROM range(2)"

        self.check(job, "expect stdout", "--accept")

        self.assertIn("1 passed", self.weir("test"))
        self.assertEqual(len(set(re.findall(r'"u":"(.*?)".*2000-01-01', (self.folder / "job.test").read_text()))), 2)


class BatchTests(WithProject):
    def test_a_job_changes_no_file_of_the_project(self):
        job = """(define-mapreduce words :input (distributed-files "books/*.txt") :output (distributed-path "../out")
          :map (lambda (line) (emit line 1)) :reduce (lambda (word ones) (emit word (sum ones))))
          (println (count (job:get-results (await (submit-job words)))))"""

        self.check(job, "input books/*.txt > a > b > a / expect ../out > a\t2 > b\t1 / expect stdout > 2")

        self.assertEqual(sorted(path.name for path in self.folder.iterdir()), ["job.fl", "job.test"])
        self.assertFalse((self.folder.parent / "out").exists())

    def test_parquet_and_databases_use_json(self):
        sql = """CREATE TABLE t (a INT) WITH (connector = 'postgres', url = 'postgres://h/d', table_name = 'x');
          COPY (SELECT a + 1 AS b FROM t) TO 's3://bucket/out.parquet'"""
        fluent = """(define-dataflow d (source s (distributed-files "s3://bucket/in" :format 'parquet))
          (sink s (postgres-table "t" :url "postgres://h/d")))"""

        self.check(sql, 'input t > {"a": 1} / expect s3://bucket/out.parquet > {"b": 2}')
        self.check(fluent, 'input s3://bucket/in > {"a": 1} / expect t > {"a": 1}')

    def test_a_test_contacts_no_server(self):
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        listener.setblocking(False)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        for job, text in [
            (f'(http-get "http://{address}/")', "does not contact"),
            (f"FROM 'http://{address}/a.csv'", "input http://"),
            (f"""(define-dataflow d (source s (postgres-table "t" :url "postgres://{address}/d")) (sink s (stdout)))""", "input t"),
            (f"COPY (SELECT 1) TO 't' (CONNECTOR 'postgres', URL 'postgres://{address}/d')", "does not contact"),
        ]:
            with self.subTest(job):
                self.check(job, f"fails with {text}")
        self.check(CLICKS.replace("b:1", address) + "FROM clicks", "expect stdout")

        self.assertRaises(BlockingIOError, listener.accept)


class Failures(WithProject):
    def test_a_difference_shows_the_missing_and_the_unexpected_rows(self):
        shown = self.check(COPY, 'input in > {"a": 1} > {"a": 2} / expect out > {"a": 1.0} > {"a": 3}', code=1)

        self.assertRegex(shown, r'job.test:5: .*1 missing.*1 unexpected.*\n +- {"a":3}\n +\+ {"a":2}\n')

    def test_each_way_of_checking_too_little_fails(self):
        for steps, message in [
            ("input in > 1", "checks nothing"), ("input inn > 1 / expect out", "no source named inn; its sources are: in"),
            ("expect outt", "no sink named outt"), ("expect out / input in > 1", "more records after its last expectation"),
            ("input in > 1 > 1 / expect out > 1", "1 unexpected"),
            ("input in > 1 > 2 / expect out in order > 2 > 1", "order of out differs"),
            ("fails with anything", "has not failed"), ("input in > { / fails with something else", "another error"),
            ("input in > { / expect outt / fails with JSON", "no sink named outt"),
            ("input in > { / succeeds", "the job has failed"),
            ('input in > [9007199254740993] / expect out > [9007199254740992]', "1 missing"),
        ]:
            with self.subTest(steps):
                self.assertIn(message, self.check(COPY, steps, code=1))

    def test_a_record_passes_all_stages_although_the_watermark_stands_still(self):
        job = WINDOW.replace("(window", "(key-by :page) (window")
        steps = 'advance watermark to 60000 / input clicks > {"at": 5, "page": "a"} / expect late'

        self.assertIn("1 unexpected", self.check(job, steps, code=1))

    def test_a_view_must_not_change_after_its_last_expectation(self):
        job = CLICKS + "CREATE VIEW pages AS SELECT page, count(*) AS n FROM clicks GROUP BY page"
        click = 'input clicks > {"ts": "2026-01-01 00:00:00", "page": "a"}'

        shown = self.check(job, f'{click} / expect pages > {{"page": "a", "n": 1}} / {click}', code=1)

        self.assertRegex(shown, r'after its last expectation.*\n +- {"page":"a","n":1}\n +\+ {"page":"a","n":2}')

    def test_the_quoted_program_does_not_match_an_expected_error(self):
        self.assertIn("another error", self.check('(if true (throw "first") (throw "second"))', "fails with second", code=1))

    def test_a_job_that_never_ends_is_stopped(self):
        self.assertIn("--timeout", self.check("SELECT count(*) FROM range(1000000000000000) t(n) WHERE n % 7 = 9", "succeeds",
                                              "--timeout", "200ms", code=1))

    def test_a_malformed_file_is_refused_with_its_position(self):
        for steps in ["inptu in", "input in as messages > {}", "advance clock by soon", "advance watermark to 2026-02-30", 'input "in',
                      "end input / input in", "input in from missing", "succeeds > 1", "input in / advance clock to 5", "param =1",
                      "advance watermark to 2 / advance watermark to 1", 'expect out as messages > {"value": 1, "time": 5}']:
            with self.subTest(steps):
                self.assertRegex(self.check(COPY, steps, code=2), r"job.test:[23]:1: error")

    def test_accept_replaces_only_the_rows(self):
        (self.folder / "rows").write_text("old\n")
        self.check(COPY, '# kept / input in > {"a": 1} / expect out > 0 / input in > 2 / expect out from rows / # end', "--accept")

        self.assertEqual((self.folder / "job.test").read_text(),
                         'test it\n# kept\ninput in\n  {"a": 1}\nexpect out\n  {"a":1}\ninput in\n  2\nexpect out from rows\n# end\n')
        self.assertEqual((self.folder / "rows").read_text(), "2\n")

    def test_accept_does_not_hide_a_failed_job(self):
        self.check(COPY, "input in > 1 / expect out / input in > {", "--accept", code=1)

        self.assertIn("expect out\ninput", (self.folder / "job.test").read_text())

    def test_a_table_of_another_system_needs_input_unless_the_job_has_written_it(self):
        table = "CREATE TABLE t (n INT) WITH (connector = 'postgres', url = 'postgresql://db/shop', table_name = 't');"

        self.assertIn("step: input t", self.check(table + "FROM t", "expect stdout", code=1))
        self.check(table + "FROM t", "input t / expect stdout")
        self.check(table + "INSERT INTO t VALUES (1); FROM t", 'expect stdout > {"n": 1}')

    def test_the_junit_report_keeps_text_as_text(self):
        self.check(COPY, "expect out > </failure>&\x01", "--junit", "new/report.xml", code=1)

        suite = ElementTree.parse(self.folder / "new/report.xml").find("testsuite")
        self.assertEqual((suite.get("tests"), suite.get("failures"), suite.get("errors")), ("1", "1", "0"))
        self.assertIn("- </failure>&", suite.find("testcase/failure").text)


class Assertions(WithProject):
    def test_a_failed_comparison_shows_both_values(self):
        self.check('(assert (= 2 (inc 1))) (assert (= (str 1)\n 1))', 'fails with assertion failed: (= (str 1) 1); the values are ["1" 1]')

    def test_an_assertion_in_a_job_has_its_message(self):
        job = COPY.replace("(lambda (r) r)", '(lambda (n) (assert (> n 0) (str "negative: " n)) n)')

        self.check(job, "input in > 1 / expect out > 1 / input in > -1 / fails with assertion failed: negative: -1")

    def test_the_name_is_not_reserved(self):
        self.check("""(define (assert x) (println "mine")) (assert false) (println (let ((assert inc)) (assert 1)))""",
                   "expect stdout in order > mine > 2")
        self.check("""(define-distributed-actor a :placement 'singleton (receive ((assert x to) (! to x))))
          (println (await (? (actor a) (assert false))))""", "expect stdout > false")


class TrialRuns(WithProject):
    def test_a_trial_run_shows_what_it_has_written(self):
        (self.folder / "job.fl").write_text(COPY)
        (self.folder / "in.jsonl").write_text("".join(f'{{"n": {n}}}\n' for n in range(30)))

        shown = self.weir("run", "job.fl", "--dev-broker", "--fill", "in=in.jsonl", "--until-idle", "2s")

        self.assertIn("topic out has 30 messages, of which 20 follow", shown)
        self.assertEqual(len(re.findall(r'(?m)^  {"n":\d+}$', shown)), 20)

    def test_the_summary_names_a_step_that_dropped_all_records(self):
        (self.folder / "in.jsonl").write_text('{"n": 1}\n{"n": 2}\n')
        for least, count in [(5, 1), (2, 0)]:
            (self.folder / "job.fl").write_text(f"""(define-stream-processor large :source (distributed-files "in.jsonl") :time :n
              (filter (lambda (row) (>= (get row :n) {least}))))""")

            self.assertEqual(self.weir("run", "job.fl").count("the filter on line 2 dropped all 2 records"), count)
