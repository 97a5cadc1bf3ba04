"""Each safeguard, in Lisp and SQL, in batch jobs and streams, under `weir run` and on a cluster.

To add a safeguard, add a row to SAFEGUARDS. Each of its four cells is a Case, or the reason why it cannot apply.
Programs may use these placeholders:

    @name@       a name that is unique to the test
    @stream@     the name of the job
    @folder@     a folder with the files in RECORDS
    @sales@      the source (Lisp) or the table options (SQL) of such a file, which a stream follows
    @topic@      the same for a topic with two partitions, of which the first has the row's messages
    @results@    the same for an empty topic
    @out@        an output directory
"""
import dataclasses
import itertools
import json
import os
import re
import subprocess
from collections.abc import Callable

import broker
import harness
import serving
from limits import WAIT_SECONDS

TIME = 1_700_000_000_000
RECORDS = {
    "sales": [{"id": n, "shop": "north", "net_amount": 5, "sold_at": TIME + n} for n in range(3)],
    "refunds": [{"sale": str(n), "reason": "broken", "sold_at": TIME + n} for n in range(3)],
    "pairs": [{"x": 1, "y": 2, "sold_at": TIME}, {"sold_at": TIME, "y": 4, "x": 3}],
    "visits": [{"shop": "north", "net_amount": 1, "sold_at": TIME + 1000 * n} for n in (0, 1, 7200)],
    "changes": [{"op": "c", "after": {"id": 1, "v": "x"}}, {"op": "c", "after": {"id": 2, "v": "5"}}],
    "truncated": [{"op": "c", "after": {"id": 1, "v": "x"}}, {"op": "t"}],
}


@dataclasses.dataclass
class Case:
    program: str
    expected: str = ""  # A pattern that replaces the row's.
    edit: tuple[str, str] | None = None  # If set, the program runs first, and the version with this edit is checked.
    fails: bool | None = None  # If set, it replaces the row's.


@dataclasses.dataclass
class Safeguard:
    expected: str  # A pattern for the output of the command.
    lisp_batch: Case | str
    lisp_stream: Case | str
    sql_batch: Case | str
    sql_stream: Case | str
    fails: bool = False
    resumes: bool = True  # Whether an edited stream resumes from the state of the first version.
    needs_records: bool = False  # If true, `weir submit` can return too early to report it, so `weir why` is checked.
    messages: str = ""  # Lines of the form KEY|VALUE.
    # If set, the pattern applies to its result. It takes the test and the job, which is empty unless a stream was submitted.
    observe: Callable | None = None


def written(test, _job):
    return "\n".join(sorted(line for part in test.folder.glob("out/part-*") for line in part.read_text().splitlines()))


def status(test, job):
    return json.dumps(test.job(job)) if job else test.command("why", "state", "--json").stdout


def summary(test, job):
    return status(test, job) if job else test.last_run.stderr


def verification(test, job):
    if job:
        serving.eventually(lambda: written(test, job), "a window closes")
        test.cancel(job)
    return test.command("verify", *([job] if job else [f"{test.stream}.sql", "--state", "state"])).stdout


def lisp(flow, sources="(source sales @sales@)", sink="(distributed-path \"@out@\" :format 'json)"):
    return f"(define-dataflow @stream@ {sources} (flow result {flow}) (sink result {sink}))"


def sql(query, columns="id INT, shop TEXT, net_amount INT"):
    return (f"CREATE TABLE sales ({columns}) WITH (@sales@); CREATE TABLE refunds (sale TEXT, raeson TEXT) WITH (@refunds@);"
            + (query if "INSERT" in query else f"COPY ({query}) TO '@out@' (FORMAT json);"))


BOTH = "(source sales @sales@) (source refunds @refunds@)"
MAP = '(distributed-map "@name@")'
TIMED = "shop TEXT, net_amount INT, sold_at BIGINT, ts AS epoch_ms(sold_at), WATERMARK FOR ts AS ts"
LISP_WINDOW = lisp("""sales (map (lambda (sale) (assoc sale :cents (* 2 (get sale :net_amount)))))
    (window (tumbling-window "1 h") (group-by :shop (aggregate :total (sum :cents))))""")
SQL_WINDOW = sql("SELECT shop, sum(2 * net_amount) FROM tumble(sales, ts, INTERVAL '1 hour') GROUP BY shop, window_start, window_end",
                 TIMED)
LISP_TOTALS = lisp("sales (group-by :shop (aggregate :total (sum :net_amount)))", sink=MAP)
SQL_TOTALS = sql("""CREATE TABLE totals (shop TEXT PRIMARY KEY, total BIGINT) WITH (connector = 'map', name = '@name@');
    INSERT INTO totals SELECT shop, sum(net_amount) FROM sales GROUP BY shop;""")
OCCUPIED = ("@out@", "@folder@/sales.jsonl/out")
PROCESSES = ("--parallelism", "2", "--processes", "2")
NO_STATE = "a batch job keeps no state between runs"
NO_TIME = "a batch job has no event time"
NO_TOPIC = "a batch job cannot read a topic"
NO_LOG = "Lisp does not interpret change logs"
CHANGE_LOG = """CREATE TABLE t (id INT PRIMARY KEY, v TEXT) WITH (@changes@, format = 'debezium-json', on_error = 'skip');
    CREATE TABLE o (id INT PRIMARY KEY, v INT) WITH (@results@); INSERT INTO o SELECT id, v::INT FROM t"""
TRUNCATED = """CREATE TABLE t (id INT PRIMARY KEY) WITH (@truncated@, format = 'debezium-json', on_error = 'skip'); COPY (FROM t) TO '-'"""


def batch_and_stream(lisp_case, sql_case):
    return lisp_case, lisp_case, sql_case, sql_case


def stream_only(reason, lisp_case, sql_case):
    return reason, lisp_case, reason, sql_case


SAFEGUARDS = {
    "failed_start": Safeguard("sales.jsonl", *batch_and_stream(
        Case(lisp("sales").replace(*OCCUPIED)), Case(sql("FROM sales").replace(*OCCUPIED))), fails=True),
    "failed_replacement": Safeguard("sales.jsonl", *stream_only(
        NO_STATE, Case(lisp("sales"), edit=OCCUPIED), Case(sql("FROM sales"), edit=OCCUPIED)), fails=True),
    "growing_state": Safeguard("warning: .*grow", *stream_only(NO_STATE, Case(LISP_TOTALS), Case(SQL_TOTALS))),
    "added_aggregate": Safeguard("", *stream_only(
        NO_STATE,
        Case(LISP_WINDOW, r"warning: .* gains max of :net_amount, which is null", edit=(":total", ":most (max :net_amount) :total")),
        Case(SQL_WINDOW, r"warning: .* gains max\(sales.net_amount\).*, which is null", edit=("sum(", "max(net_amount), sum(")))),
    "resized_window": Safeguard("is incompatible with .* was changed to", *stream_only(
        NO_STATE, Case(LISP_WINDOW, edit=("1 h", "2 h")), Case(SQL_WINDOW, edit=("1 hour", "2 hours"))), fails=True),
    "edited_step": Safeguard("cannot resume: .* changed since checkpoint", *stream_only(
        NO_STATE, Case(LISP_WINDOW, edit=("* 2", "* 100")), "a changed input makes another aggregate"), fails=True),
    "edited_aggregate": Safeguard("warning: .* loses sum.*, and gains .*, which is null", *stream_only(
        NO_STATE, Case(LISP_WINDOW, edit=("(sum :cents)", "(sum :net_amount)")), Case(SQL_WINDOW, edit=("2 *", "100 *")))),
    "misspelt_field": Safeguard("(?is)netAmount.*did you mean \\W?net_amount", *batch_and_stream(
        Case(lisp("sales (map (lambda (sale) [(get sale :netAmount)]))"), fails=True),
        Case(sql("FROM sales", "netAmount INT"), fails=True)),
        needs_records=True),
    "misspelt_field_of_second_source": Safeguard("(?s)raeson.*did you mean \\W?reason", *batch_and_stream(
        Case(lisp("(union sales reasons)", BOTH + "(flow reasons refunds (map (lambda (refund) [(get refund :raeson)])))"), fails=True),
        Case(sql("SELECT shop FROM sales UNION ALL SELECT raeson FROM refunds"), fails=True)), needs_records=True),
    "misspelt_time": Safeguard(r"no record so far has the field soldat; did you mean sold_at\?(?!.*skip)", *stream_only(
        NO_TIME,
        Case(lisp("sales", '(source sales (distributed-files "@folder@/sales.jsonl" :follow true) :time :soldat)')),
        Case(SQL_WINDOW.replace("sold_at", "soldat"))), fails=True, needs_records=True),
    "misspelt_time_of_skipped_records": Safeguard("has the field soldat.*did you mean sold_at", *stream_only(
        NO_TIME,
        Case(lisp("sales", ':on-error \'skip (source sales (distributed-files "@folder@/sales.jsonl" :follow true) :time :soldat)')),
        Case(SQL_WINDOW.replace("sold_at", "soldat").replace("@sales@", "@sales@, on_error = 'skip'"))), needs_records=True),
    "join_of_text_and_numbers": Safeguard("compares numbers on the left with text on the right", *batch_and_stream(
        Case(lisp("(join (marked :id) (refunds :sale))", BOTH + "(flow marked sales (map (lambda (sale) (assoc sale :seen true))))")),
        Case(sql("SELECT shop FROM sales JOIN refunds ON id = sale"), "cannot compare")), fails=True, needs_records=True),
    "csv_column_order": Safeguard(r"(?m)^1,2,\d+\n3,4,\d+$", *batch_and_stream(
        Case(lisp("pairs", "(source pairs @pairs@)").replace("'json", "'csv")),
        Case("CREATE TABLE t (x INT, y INT, sold_at BIGINT) WITH (@pairs@); COPY (FROM t) TO '@out@' (FORMAT csv)")), observe=written),
    "shared_message_key": Safeguard("two groups such as .* would replace each other", *stream_only(
        NO_TOPIC, Case(lisp("sales (group-by :shop (aggregate :n (count)))", "(source sales @topic@)", "@results@")),
        "a SQL key has one type"), messages='a|{"shop":1}\nb|{"shop":"1"}\n', fails=True, needs_records=True),
    "new_group_starts_at_the_end": Safeguard(r'(?s)(?=.*"inputRecords": ?0).*"lagRecords": ?0', *stream_only(
        NO_TOPIC,
        Case(lisp("sales", """(source sales (kafka-topic "@name@-topic" :brokers "@brokers@" :group "@name@"
            :from 'committed-or-latest))""")),
        Case(sql("FROM sales").replace("@sales@", """@topic@, 'properties.group.id' = '@name@',
            'scan.startup.mode' = 'group-offsets', 'properties.auto.offset.reset' = 'latest'"""))), messages="a|{}\n", observe=status),
    "key_of_a_dead_letter": Safeguard('"key":"account-17"', *stream_only(
        NO_TOPIC,
        Case(lisp("sales (filter :id)", ':on-error (dead-letter (distributed-path "@out@")) (source sales @topic@)', "(stdout)")),
        Case("CREATE TABLE t (id INT) WITH (@topic@, dead_letter_path = '@out@'); COPY (FROM t) TO '-'")),
        messages="account-17|{\n", observe=written),
    "session_count": Safeguard(r'"outputRecords": 1\b|windows +1 ', *stream_only(
        NO_TIME,
        Case(LISP_WINDOW.replace("@sales@", "@visits@").replace("tumbling", "session")),
        Case(SQL_WINDOW.replace("@sales@", "@visits@").replace("tumble(sales", "session(sales PARTITION BY shop"))), observe=summary),
    "skipped_cast_after_a_primary_key": Safeguard(
        r'"rejectedRecords": ?1\b', *stream_only("a batch query skips only unreadable records", NO_LOG, Case(CHANGE_LOG)), observe=status),
    "truncation": Safeguard("was truncated", NO_LOG, NO_LOG, Case(TRUNCATED, "contains updates and deletions"), Case(TRUNCATED),
                            fails=True, needs_records=True),
    "verified_closed_windows": Safeguard(": equal.*1 expected", *stream_only(
        NO_STATE, "weir verify recomputes only SQL",
        Case(SQL_WINDOW.replace("@sales@", "@visits@").replace("SELECT shop", "SELECT window_end, shop"))), observe=verification),
}


class Safeguards(harness.WithCluster):
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.brokers = cls.enterClassContext(broker.Broker(cls.directory / "broker")).address

    def setUp(self):
        # Messages contain this name, so it must not match any pattern.
        self.name = f"job{next(self.numbers)}"
        self.stream = self.name
        self.folder = self.directory / self.name
        for name, records in RECORDS.items():
            self.write(f"{self.name}/{name}.jsonl", "".join(json.dumps(record) + "\n" for record in records))

    def program(self, text, is_stream=True):
        is_lisp = text.startswith("(")
        for name in RECORDS:
            path = self.folder / f"{name}.jsonl"
            if is_lisp:
                source = f'(distributed-files "{path}" :format \'json' + (" :follow true) :time :sold_at" if is_stream else ")")
            else:
                source = f"path = '{path}'" + (", follow = true" if is_stream else "")
            text = text.replace(f"@{name}@", source)
        for name in ("topic", "results"):
            lisp_topic = f'(kafka-topic "@name@-{name}" :brokers "@brokers@")'
            sql_topic = f"connector = 'kafka', topic = '@name@-{name}', brokers = '@brokers@'"
            text = text.replace(f"@{name}@", lisp_topic if is_lisp else sql_topic)
        text = text.replace("@brokers@", self.brokers)
        text = text.replace("@out@", "@folder@/out").replace("@folder@", str(self.folder)).replace("@name@", self.name)
        return self.write(f"{self.name}/{self.stream}.{'fl' if is_lisp else 'sql'}", text.replace("@stream@", self.stream))

    def command(self, *arguments):
        # SQL accesses maps through a node even under `weir run`.
        environment = os.environ | {"WEIR_SERVER": self.alive().http}
        return subprocess.run([harness.WEIR, *arguments], cwd=self.folder, env=environment, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

    def run_locally(self, text, *options, is_stream=True):
        state = ["--state", "state"] if is_stream or MAP in text else []
        streaming = ["--resume", "--until-idle", "100ms"] if is_stream else []
        return self.command("run", self.program(text, is_stream), *state, *streaming, *options)

    def create_topics(self, row, case):
        if "@results@" in case.program:
            broker.create_topic(self.brokers, f"{self.name}-results", 1)
        if row.messages:
            broker.create_topic(self.brokers, f"{self.name}-topic", 2)
            command = ["kcat", "-P", "-b", self.brokers, "-t", f"{self.name}-topic", "-p", "0", "-K", "|"]
            subprocess.run(command, input=row.messages, text=True, check=True)

    def check(self, done, row, case, job=""):
        text, pattern = done.stdout + done.stderr, case.expected or row.expected
        self.assertEqual(done.returncode != 0, row.fails if case.fails is None else case.fails, text)
        self.last_run = done
        if row.observe and job:
            serving.eventually(lambda: re.search(pattern, row.observe(self, job)), f"{job} gives {pattern}")
        else:
            self.assertRegex(row.observe(self, job) if row.observe else text, pattern)

    def check_first_version(self, done, row, case):
        self.assertEqual(done.returncode, 0, done.stderr)
        if not row.fails:
            self.assertNotRegex(done.stdout + done.stderr, case.expected or row.expected)

    def local(self, row, case, is_stream):
        self.create_topics(row, case)
        done = self.run_locally(case.program, is_stream=is_stream)
        if case.edit:
            self.check_first_version(done, row, case)
            if not row.resumes:
                self.stream = "successor"
            done = self.run_locally(case.program.replace(*case.edit), is_stream=is_stream)
        self.check(done, row, case)

    def deploy(self, text, is_stream, *options):
        done = self.weir("submit", self.program(text, is_stream), *(options if is_stream else ["--wait"]), check=False)
        job = done.stdout.strip() if is_stream else ""
        if job:
            self.addCleanup(serving.request, self.alive().http, "DELETE", f"/v1/jobs/{job}")
        return done, job

    def wait_for_records(self, job):
        def has_read():
            return any(stream.get("inputRecords") for stream in self.job(job).get("progress", {}).get("streams", []))

        serving.eventually(has_read, f"{job} reads its input")

    def cluster(self, row, case, is_stream):
        self.create_topics(row, case)
        # Output becomes visible at checkpoints.
        done, job = self.deploy(case.program, is_stream, *(["--checkpoint-interval", "500ms"] if row.observe else []))
        if case.edit:
            self.check_first_version(done, row, case)
            if job:
                self.wait_for_records(job)
            if job and not row.resumes:
                self.cancel(job)
            done, job = self.deploy(case.program.replace(*case.edit), is_stream, *(["--replace"] if row.resumes else []))
        if not (job and row.needs_records and done.returncode == 0):
            return self.check(done, row, case, job)
        pattern = case.expected or row.expected
        serving.eventually(lambda: re.search(pattern, json.dumps(self.job(job))), f"{job} reports {pattern}")
        self.assertRegex(self.weir("why", job, check=False).stdout, pattern)

    def errors(self, text, *options):
        done = self.run_locally(text, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stderr

    def test_a_column_that_one_record_has_or_that_is_not_read_gets_no_warning(self):
        self.write(f"{self.name}/sales.jsonl", '{"id":1}\n' * 5000 + '{"id":2,"NOTE":null}\n')
        self.assertNotIn("warning", self.errors(sql("SELECT id, note FROM sales", "id INT, note TEXT, unread INT")))

    def test_the_suggestion_can_be_any_field_of_a_wide_record(self):
        self.write(f"{self.name}/sales.jsonl", json.dumps({f"field{n}": n for n in range(50)} | RECORDS["sales"][0]) + "\n")
        self.assertIn("did you mean net_amount?", self.run_locally(sql("FROM sales", "netAmount INT")).stderr)

    def test_each_branch_is_checked_in_each_process(self):
        for field in ("left", "right"):
            self.write(f"{self.name}/parts/{field}.jsonl", json.dumps({field: 1, "shop": "north", "ts": TIME}) + "\n")
        branches = """(source all (distributed-files "parts/*.jsonl" :follow true) :time :ts) (flow one all (filter :shop))
            (flow two all (map (lambda (sale) [(get sale :left) (get sale :right) (get sale :shpo)])))"""
        self.assertRegex(self.errors(lisp("(union one two)", branches), *PROCESSES), r"stream .* the field shpo \(line 2\);.*mean shop")

    def test_the_join_of_a_processor_checks_each_element_of_its_key(self):
        text = """(define-stream-processor job :time :sold_at
            :source (union :a (distributed-files "sales.jsonl") :b (distributed-files "refunds.jsonl"))
            (join (:a [:sold_at :id]) (:b [:sold_at :sale]) :to "1 s"))"""
        self.assertRegex(self.run_locally(text, *PROCESSES).stderr, "key 2 of .* compares numbers on the left with text")

    def test_a_join_of_equal_types_gets_no_warning(self):
        self.assertNotIn("warning", self.errors(lisp('(join (sales :sold_at) (refunds :sold_at) :to "1 s")', BOTH), *PROCESSES))

    def test_only_an_edit_that_changes_the_emitted_values_is_refused(self):
        text = """(define-streaming-job job :input @sales@ :window (tumbling-window "1 h") :reduce (lambda (k all) (emit k (sum all)))
            :map (lambda (sale) (let ((cents (* 2 (get sale :net_amount)))) (when (> cents 0) (emit 1 cents)))))"""
        self.errors(text)
        self.assertNotIn("warning", self.errors("(define (plus a b) (+ a b))\n" + text.replace("cents 0", "cents 1").replace("cents", "c")))
        self.assertIn("the code of a step changed", self.run_locally(text.replace("* 2", "* 100")).stderr)

    def test_an_edited_query_of_a_dataflow_is_refused(self):
        table = "(source sales @sales@) (flow typed sales (columns :id 'int))"
        text = lisp('(sql "SELECT count(*) n FROM typed WHERE id > 0")', table, "(stdout)")
        self.errors(text)
        self.assertIn("the code of a step changed", self.run_locally(text.replace("> 0", "> 1")).stderr)

    def test_a_renamed_column_of_a_result_gets_no_warning(self):
        self.errors(SQL_WINDOW)
        self.assertNotIn("warning", self.errors(SQL_WINDOW.replace("net_amount)", "net_amount) AS total")))

    def test_a_query_of_the_output_of_a_stream_does_not_advise_waiting(self):
        self.errors(sql("FROM sales"))
        self.assertRegex(self.command("sql", "FROM 'out'").stderr, "the results that the stream has committed so far\n")


def add_test(name, row, cell, place):
    case = getattr(row, cell)
    if isinstance(case, Case):
        setattr(Safeguards, f"test_{name}_{cell}_{place.__name__}", lambda self: place(self, row, case, cell.endswith("stream")))


for safeguard in SAFEGUARDS.items():
    for kind in ("lisp_batch", "lisp_stream", "sql_batch", "sql_stream"):
        add_test(*safeguard, kind, Safeguards.local)
        add_test(*safeguard, kind, Safeguards.cluster)
