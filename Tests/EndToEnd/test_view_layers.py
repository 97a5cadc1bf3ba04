"""Materialized views and jobs that read views, and views whose rows enter and leave as time passes."""
import collections
import concurrent.futures
import datetime
import json
import os
import pathlib
import random
import signal
import time

import harness
import nodes
import pgwire
from harness import WEIR
from postgres_server import CopiedServer
from test_view_changes import OnOneNode
from test_views import WithViews

TOTALS = "CREATE OR REPLACE MATERIALIZED VIEW totals AS SELECT k, sum(v) AS s FROM t GROUP BY k"
TIME_FILTERS = [
    "now() BETWEEN ts AND ts + INTERVAL '9 days'", "now() NOT BETWEEN ts AND ts + INTERVAL '9 days'", "k % 7 = 0 OR ts > now()",
    "now() - ts < INTERVAL '5 days'", "ts - now() >= INTERVAL '5 days'", "current_date - ts::DATE < 30", "current_date - ts::DATE <> 1",
    "epoch(ts) > extract(epoch FROM now()) - 500000", "epoch(ts)::BIGINT * 1000 > (extract(epoch FROM now())::INT - 500000) * 1000::BIGINT",
    "extract(epoch FROM now() - ts) / 3600 < 100", "date_diff('day', ts, now()) <= 7", "age(now(), ts) < INTERVAL '10 days'",
    "extract(day FROM now() - ts) > 11", "greatest(ts, now()) = ts", "-2 * epoch(now()) > -2 * epoch(ts)",
    "CASE WHEN ts > now() THEN k % 2 ELSE k % 5 END = 0", "unix_timestamp() - epoch(ts) < 500000",
    "date_part('epoch', now())::NUMERIC - 500000 < epoch(ts)",
]


class WithTotals(OnOneNode):
    def setUp(self):
        super().setUp()
        self.append("t", (1, 5), (2, 200))
        self.run_all(self.table(), TOTALS)

    def kill_workers(self):
        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)


class Layers(WithTotals):
    def test_three_layers_follow_their_input_without_a_refresh(self):
        self.run_all("CREATE MATERIALIZED VIEW large AS FROM totals WHERE s > 100",
                     "CREATE MATERIALIZED VIEW top AS SELECT count(*) FROM large")

        self.append("t", (1, 500), (2, -200), (3, 101))

        self.until(lambda: self.sql.value("TABLE top") == "2", "the change arrives")
        self.assertIn("top: equal", self.weir("verify", f"{self.schema}.top").stdout)

    def test_a_reader_stores_only_the_rows_that_pass_its_filter(self):
        self.append("t", *((k, k * 7_919 % 1_000_003) for k in range(3, 20_000)))
        self.run_all("REFRESH MATERIALIZED VIEW totals", "CREATE MATERIALIZED VIEW whole AS SELECT sum(k + s) FROM totals",
                     "CREATE MATERIALIZED VIEW few AS SELECT sum(s) FROM totals WHERE k < 3")

        def size(view):
            """The metric of a checkpoint has only the bytes that it has added, so this reads the files."""
            blobs = pathlib.Path(self.nodes[0].directory).glob(f"**/{self.status(view, 'job')}/**/*.blob")
            return sum(path.stat().st_size for path in blobs)

        self.until(lambda: 0 < size("few") < size("whole") / 10, "the checkpoint of the filtered view is small")

    def test_a_refresh_includes_the_input_of_all_ancestors(self):
        self.run_all("ALTER MATERIALIZED VIEW totals SET (freshness = '1 h')",
                     "CREATE MATERIALIZED VIEW top WITH (freshness = '1 h') AS SELECT max(s) FROM totals")

        self.append("t", (1, 500))

        self.assertEqual(self.fresh("top"), [(505,)])

    def test_a_view_joins_a_stream_with_a_view(self):
        self.append("u", (1, 1))
        self.run_all(self.table("u"), "CREATE MATERIALIZED VIEW joined AS SELECT k, v + s FROM u JOIN totals USING (k)")

        self.append("t", (1, 10))
        self.append("u", (2, 2))

        self.assertEqual(self.fresh("joined"), [(1, 16), (2, 202)])

    def test_a_replacement_reaches_a_dependent_as_a_difference(self):
        self.sql.run("CREATE MATERIALIZED VIEW top AS SELECT sum(s) FROM totals")
        job = self.status("top", "job")

        self.sql.run(TOTALS.replace("k, sum(v)", "count(*) AS n, k, sum(v * 2)"))

        self.assertEqual((self.fresh("top"), self.status("top", "job")), ([(410,)], job))

    def test_a_dependent_is_rebuilt_after_an_input_whose_type_has_changed(self):
        self.run_all("CREATE MATERIALIZED VIEW large AS FROM totals WHERE s > 100",
                     "CREATE MATERIALIZED VIEW top AS SELECT sum(s) FROM large")

        self.sql.run(TOTALS.replace("sum(v)", "sum(v * 1.5)"))

        self.assertEqual(self.sql.value("TABLE top"), "300.0")

    def test_a_view_of_appended_rows_is_rebuilt_with_the_views_that_rely_on_them(self):
        rows = "CREATE OR REPLACE MATERIALIZED VIEW kept AS FROM t WHERE v > {}"
        self.append("t", *[(7, 7)] * 3_000)
        self.run_all(rows.format(0), "CREATE MATERIALIZED VIEW top AS SELECT min(v), count(*) FROM kept")
        self.assertEqual(self.fresh("top"), [(5, 3_002)])

        self.sql.run(rows.format(100))

        self.assertEqual(self.fresh("top"), [(200, 1)])

    def test_a_window_closes_with_the_watermark_of_its_input(self):
        self.append("e", (1, 1_000), (1, 2_000))
        self.run_all(self.table("e", "k INT, v BIGINT, ts AS to_timestamp(v), WATERMARK FOR ts AS ts"),
                     "CREATE MATERIALIZED VIEW events AS SELECT k, ts FROM e",
                     "CREATE MATERIALIZED VIEW hours AS SELECT count(*) FROM tumble(events, ts, INTERVAL '1 hour') GROUP BY window_start")
        self.assertEqual(self.fresh("hours"), [])

        self.append("e", (1, 4_000))

        self.assertEqual(self.fresh("hours"), [(2,)])

    def test_a_failed_view_is_named_by_its_dependents_only(self):
        self.append("u", (1, 1))
        self.run_all(self.table("u"), "CREATE MATERIALIZED VIEW broken AS SELECT 10 // v AS q FROM u",
                     "CREATE MATERIALIZED VIEW above AS SELECT sum(q) FROM broken", "CREATE MATERIALIZED VIEW other AS FROM totals")

        self.append("u", (1, 0))

        self.until(lambda: f"'{self.schema}.broken'" in (self.status("above", "error") or ""), "the status names the input")
        self.assertEqual((self.sql.value("TABLE above"), self.status("other", "health")), ("10", "healthy"))

    def test_a_view_follows_the_refreshes_of_a_batch_view(self):
        path = self.write("prices.csv", "v\n2\n")
        self.run_all(f"CREATE MATERIALIZED VIEW prices AS FROM '{path}'", "CREATE MATERIALIZED VIEW top AS SELECT max(v) FROM prices")

        path.write_text("v\n3\n")
        self.sql.run("REFRESH MATERIALIZED VIEW prices")

        self.until(lambda: self.sql.value("TABLE top") == "3", "the refresh arrives")

    def test_a_definition_that_cannot_be_a_stream_warns_while_it_is_behind(self):
        self.sql.run("""CREATE MATERIALIZED VIEW steps AS WITH RECURSIVE r(n) AS (SELECT k FROM totals
            UNION SELECT n + 1 FROM r WHERE n < 3) SELECT count(*) FROM r""")
        self.assertEqual(self.status("steps", "kind"), "batch")

        self.append("t", (0, 1))

        self.until(lambda: self.sql.value("TABLE steps") == "3" and "has had input" in str(self.sql.notices), "reads warn")
        self.assertEqual((self.fresh("steps"), self.status("steps", "error")), ([(4,)], None))

    def test_two_paths_from_one_view_need_consent_if_one_has_a_batch_view(self):
        self.append("u", (1, 1))
        self.run_all(self.table("u"), "CREATE MATERIALIZED VIEW mixed WITH (refresh = '1 h') AS SELECT k, 1 + s AS x FROM totals")
        create = "CREATE MATERIALIZED VIEW both_paths {} AS SELECT x + s FROM mixed JOIN totals USING (k) JOIN u USING (k)"

        self.refuses(create.format(""), "0A000", "transaction in one before the other")

        self.sql.run(create.format("WITH (allow_skew = true)"))
        self.assertEqual(self.fresh("both_paths"), [(11,)])

    def test_a_refresh_reads_the_bounded_table_of_a_view_again(self):
        path = self.write("rates.csv", "k,rate\n1,2\n")
        self.run_all(f"CREATE MATERIALIZED VIEW priced AS SELECT s * rate AS x FROM totals JOIN '{path}' USING (k)",
                     "CREATE MATERIALIZED VIEW above AS FROM priced")

        path.write_text("k,rate\n1,30\n")

        self.assertEqual(self.fresh("above"), [(150,)])
        self.append("t", (1, 1))
        self.until(lambda: self.sql.value("TABLE priced") == "180", "the view still follows its input")

    def test_a_refresh_rebuilds_a_view_of_a_stream_only_if_its_bounded_table_has_changed(self):
        path = self.write("prices.csv", "k,rate\n1,2\n")
        self.append("t-old", (1, 1))
        self.sql.run(f"CREATE MATERIALIZED VIEW priced AS SELECT sum(v * rate) FROM t JOIN '{path}' USING (k)")
        job = self.status("priced", "job")
        self.assertEqual((self.fresh("priced"), self.status("priced", "job")), ([(12,)], job))

        path.write_text("k,rate\n1,30\n")

        self.assertEqual(self.fresh("priced"), [(180,)])
        (self.folder / "t-old.jsonl").unlink()
        self.assertEqual(self.fresh("priced"), [(180,)])
        path.write_text("k,rate\n1,40\n")
        self.refuses("REFRESH MATERIALIZED VIEW priced", "55000", "prices.csv")

    def test_a_join_has_the_random_values_of_its_input(self):
        self.run_all("CREATE MATERIALIZED VIEW raw AS FROM t", "CREATE MATERIALIZED VIEW tagged AS SELECT k, random() AS r FROM raw")

        self.sql.run("CREATE MATERIALIZED VIEW joined AS SELECT DISTINCT r FROM tagged JOIN raw USING (k)")

        self.assertCountEqual(self.sql.query("TABLE joined"), self.sql.query("SELECT r FROM tagged"))
        self.assertNotIn("allow_skew", str(self.sql.notices))

    def test_a_job_that_joins_a_view_and_a_batch_view_of_it_needs_consent(self):
        self.run_all("CREATE MATERIALIZED VIEW above WITH (refresh = '1 h') AS FROM totals", "CREATE MATERIALIZED VIEW live AS FROM totals")
        sources = "".join(f'(source {name} (stored-table "{self.schema}.{name}")) (sink {name} (distributed-path "{self.folder}/{name}"))'
                          for name in ("totals", "above"))
        join = f"FROM {self.schema}.totals JOIN {self.schema}.above USING (k, s)"

        for text in join, f"SET allow_skew = 'false'; {join}", f"{join}; SET allow_skew = true":
            self.assertIn("SET allow_skew", self.weir("submit", self.write("two.sql", text), check=False).stderr)

        for name, text in [("two.sql", f"SET allow_skew = true; {join}"), ("two.fl", f"(define-dataflow two {sources})"),
                           ("apart.sql", f"SET mode = 'batch'; CREATE VIEW x AS FROM {self.schema}.totals; FROM x; "
                                         f"FROM {self.schema}.above"),
                           ("one.sql", f"FROM {self.schema}.above"), ("live.sql", join.replace(".above", ".live"))]:
            done = self.weir("submit", self.write(name, text))
            self.cancel(done.stdout.split()[0])
            self.assertNotIn("transaction", done.stderr, name)

    def test_a_computed_column_cannot_freeze_an_age(self):
        path = self.write("aged.jsonl", '{"k": 1, "ts": "2024-03-05 00:00:00+00"}\n')
        self.sql.run(f"CREATE TABLE aged (k INT, ts TIMESTAMPTZ, age AS now() - ts, seen AS coalesce(ts, now())) "
                     f"WITH (path = '{path}', follow = true)")

        self.refuses("CREATE MATERIALIZED VIEW ages AS SELECT k, age FROM aged", "0A000", "current time")

        self.sql.run("CREATE MATERIALIZED VIEW arrivals AS SELECT k, seen FROM (FROM aged UNION ALL FROM aged)")

    def test_a_batch_job_reads_the_present_rows_of_a_view(self):
        path = self.folder / "copy.csv"
        script = self.write("copy.sql", f"SET mode = 'batch'; COPY (SELECT s FROM {self.schema}.totals) TO '{path}'")

        self.weir("submit", script, "--wait", "--workers", "2")

        self.assertCountEqual(path.read_text().split()[1:], [s for (s,) in self.sql.query("SELECT s FROM totals")])

    def test_reads_warn_while_the_health_of_a_view_cannot_be_checked(self):
        def read():
            self.sql.notices.clear()
            self.sql.run("TABLE totals")
            return str(self.sql.notices)

        read()
        self.addCleanup(self.nodes[0].signal, signal.SIGCONT)
        self.nodes[0].signal(signal.SIGSTOP)

        self.until(lambda: "health is unknown" in read(), "reads warn")
        self.nodes[0].signal(signal.SIGCONT)
        self.until(lambda: read() == "[]", "the warning ends")

    def test_the_holders_of_memory_are_named_after_their_views(self):
        self.until(lambda: f"{self.schema}.totals (job-" in self.weir("nodes", "--memory").stdout, "the view is listed")

    def test_the_number_of_layers_is_limited(self):
        layers = "".join(f"CREATE MATERIALIZED VIEW v{n + 1} AS FROM v{n};" for n in range(16))
        path = self.write("deep.sql", f"SET search_path = {self.schema}; CREATE MATERIALIZED VIEW v0 AS FROM t; {layers}")

        lines = self.weir("check", path, check=False).stdout.splitlines()

        self.assertEqual([line.split()[3] for line in lines], ["created"] * 16 + ["refused"])

    def test_a_job_writes_the_changes_of_a_view_to_a_database(self):
        server = self.enterContext(CopiedServer())
        server.sql("CREATE TABLE sums (k int PRIMARY KEY, s bigint)")
        self.submit("sums.sql", f"""CREATE TABLE sums WITH (connector = 'postgres', url = '{server.url()}', table_name = 'sums');
            INSERT INTO sums FROM {self.schema}.totals""", "--checkpoint-interval", "200ms")
        self.until(lambda: server.sql("SELECT sum(s) FROM sums") == ["205"], "the rows arrive")

        self.append("t", (1, 1))
        self.kill_workers()

        self.until(lambda: server.sql("SELECT s FROM sums ORDER BY k") == ["6", "200"], "the change arrives")

    def test_a_program_receives_each_change_of_a_view_once_across_a_restart(self):
        server = self.enterContext(CopiedServer())
        server.sql("CREATE TABLE sums (k int PRIMARY KEY, s bigint); CREATE TABLE log (s bigint)")
        self.submit("sums.fl", f"""(define-dataflow sums
            (source totals (stored-table "{self.schema}.totals"))
            (flow signed totals
              (map (lambda (c) {{:s (if (= (get c :op) "insert") (get (get c :after) :s) (- (get (get c :before) :s)))}})))
            (sink totals (postgres-table "sums" :url "{server.url()}" :changes true))
            (sink signed (postgres-table "log" :url "{server.url()}")))
            (submit-job sums)""", "--checkpoint-interval", "200ms")
        self.until(lambda: server.sql("SELECT sum(s) FROM sums") == ["205"], "the rows arrive")

        self.append("t", (1, 1))
        self.kill_workers()

        self.until(lambda: server.sql("SELECT s FROM sums ORDER BY k") == ["6", "200"], "the change arrives")
        self.until(lambda: server.sql("SELECT s FROM log ORDER BY s") == ["-5", "5", "6", "200"], "each change is logged once")

    def test_a_program_copies_the_values_of_a_view_exactly(self):
        server = self.enterContext(CopiedServer())
        query = """SELECT '2024-01-02 03:04:05.123456+00'::TIMESTAMPTZ AS at, 12345678901234567890.0123456789::NUMERIC(30, 10) AS n,
            '01:02:03.456789'::TIME AS t, INTERVAL '1 month 2 days' AS i, '\\x00ff'::BYTEA AS b, ARRAY[1, 2] AS l"""
        server.sql(f"CREATE TABLE copied AS {query} WITH NO DATA; ALTER TABLE copied ADD PRIMARY KEY (at)")
        self.sql.run(f"CREATE MATERIALIZED VIEW typed AS {query}")

        self.submit("typed.fl", f"""(define-dataflow typed (source changes (stored-table "{self.schema}.typed"))
            (flow rows changes (map (lambda (change) (get change :after)))) (sink rows (postgres-table "copied" :url "{server.url()}")))
            (submit-job typed)""", "--checkpoint-interval", "200ms")

        self.until(lambda: server.sql("TABLE copied") == server.sql(query), "the row arrives")


class Time(OnOneNode):
    def add(self, *offsets):
        now = datetime.datetime.now(datetime.UTC)
        with (self.folder / "t.jsonl").open("a") as file:
            file.write("".join(json.dumps({"k": k, "ts": str(now + datetime.timedelta(seconds=k))}) + "\n" for k in offsets))

    def setUp(self):
        super().setUp()
        self.add()
        self.sql.run(self.table(columns="k INT, ts TIMESTAMPTZ"))

    def test_rows_enter_and_leave_without_input_and_across_a_restart(self):
        self.sql.run("CREATE MATERIALIZED VIEW recent AS SELECT k FROM t WHERE ts BETWEEN now() - INTERVAL '3 s' AND now()")
        lines = self.connect().copy(f"COPY (SUBSCRIBE {self.schema}.recent) TO STDOUT")
        self.batch(lines)

        self.add(-60, 2, 3_600)

        self.assertEqual(self.batch(lines), [("1", "2")])
        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)
        self.assertEqual(self.batch(lines), [("-1", "2")])

    def test_each_form_of_comparison_gives_the_rows_of_a_query(self):
        self.add(*[days * 86_400 + 43_200 * (days % 2) for days in range(-40, 40, 3)])
        for test in ["ts::DATE = current_date + 2", "now() - INTERVAL '1 month' <= ts", "ts + INTERVAL '2 days' < localtimestamp",
                     "epoch_ms(ts) >= epoch_ms(now()) - 500000000", "ts >= date_trunc('week', now()) AND k % 2 = 0",
                     "NOT (ts < now() - INTERVAL '3 days')", *TIME_FILTERS]:
            query = f"SELECT count(*), min(k), max(k) FROM t WHERE {test}"

            self.sql.run(f"CREATE OR REPLACE MATERIALIZED VIEW m AS {query}")

            self.assertEqual(self.sql.query("TABLE m"), self.sql.query(query), test)
            # A slow build reports its progress, which is not a warning.
            self.assertEqual([notice for notice in self.sql.notices if not str(notice).startswith("00000")], [], test)

    def test_each_form_follows_the_clock_across_a_restart(self):
        window = "now() - ts BETWEEN INTERVAL '0 s' AND INTERVAL '4 s'"
        queries = {
            "between": "SELECT count(*) FROM t WHERE now() BETWEEN ts AND ts + INTERVAL '4 s'",
            "either": f"SELECT count(*) FROM t WHERE k IS NULL OR {window}",
            "epoch": "SELECT count(*) FROM t WHERE extract(epoch FROM now())::INT - epoch(ts) BETWEEN 0 AND 4",
            "filtered": f"SELECT count(*) FILTER (WHERE {window}) FROM t",
            "joined": "SELECT count(b.k) FROM t a LEFT JOIN t b ON a.k = b.k AND " + window.replace("ts", "a.ts"),
            "looked_up": "SELECT count(*) FROM t JOIN (SELECT 3 AS k) c USING (k) WHERE now() - ts > INTERVAL '0 s' AND "
                         "now() - ts < INTERVAL '4 s'",
        }
        self.run_all(*(f"CREATE MATERIALIZED VIEW v_{name} AS {query}" for name, query in queries.items()))

        def reach(count):
            waiting = set(queries)
            self.until(lambda: waiting.difference_update([name for name in waiting if self.sql.value(f"TABLE v_{name}") == count])
                       or not waiting, f"every view counts {count}")

        self.add(-60, 3, 3_600)
        reach("1")
        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)
        reach("0")

    def test_a_comparison_with_null_stays_null(self):
        with (self.folder / "t.jsonl").open("a") as file:
            file.write('{"k": 0}\n')
        self.add(-60, 3_600)

        self.sql.run("""CREATE MATERIALIZED VIEW m AS SELECT k, ts > now() AS ahead, now() - ts > INTERVAL '0 s' AS behind FROM t""")

        self.assertEqual(self.sql.query("FROM m ORDER BY k"), [("-60", "f", "t"), ("0", None, None), ("3600", "t", "f")])

    def test_the_advice_for_a_refused_use_of_the_clock_works(self):
        query = "CREATE MATERIALIZED VIEW m AS SELECT ts FROM (SELECT max(ts) AS ts FROM t) WHERE "

        self.refuses(query + "hour(ts) = hour(now())", "22000", "such as ts > now() - INTERVAL '1 hour'")
        self.sql.run(query + "ts > now() - INTERVAL '1 hour'")

    def test_the_advice_for_a_refused_use_of_the_clock_in_a_join_works(self):
        query = "CREATE MATERIALIZED VIEW m AS SELECT a.ts FROM (SELECT max(ts) AS ts FROM t) a LEFT JOIN t b ON a.ts = b.ts AND "

        self.refuses(query + "hour(a.ts) + b.k = hour(now())", "22000", "such as ts > now() - INTERVAL '1 hour'")
        self.sql.run(query + "b.ts > now() - INTERVAL '1 hour'")

    def test_the_changing_rows_of_a_view_expire_too(self):
        self.run_all("CREATE MATERIALIZED VIEW last AS SELECT count(*) AS n, max(ts) AS ts FROM t",
                     "CREATE MATERIALIZED VIEW active AS SELECT n FROM last WHERE ts > now() - INTERVAL '3 s'")
        self.add(-1)
        self.add(2)
        self.until(lambda: self.sql.query("TABLE active") == [("2",)], "the row enters")

        self.until(lambda: not self.sql.query("TABLE active"), "the row leaves")

    def test_a_use_of_the_current_time_that_would_not_be_updated_is_refused(self):
        for query in ["SELECT k FROM t WHERE extract(hour FROM ts) = extract(hour FROM now())",
                      "SELECT k FROM t WHERE ts > (SELECT now())", "WITH c AS (SELECT now() AS n) SELECT k FROM t, c WHERE ts > n",
                      "SELECT k FROM (SELECT *, now() AS n FROM t) WHERE ts > n", "SELECT list_filter([ts], x -> x > now()) FROM t",
                      "SELECT k FROM t WHERE date_diff('second', ts, now()) IN (-1, 0, 1, 2)",
                      "SELECT k FROM t WHERE abs(epoch(now() - ts)) < 5", "SELECT now() - ts AS age FROM t", "SELECT k, now() FROM t",
                      "SELECT k, now() - ts AS age FROM t WHERE ts > now() - INTERVAL '1 hour'"]:
            self.refuses(f"CREATE MATERIALIZED VIEW m AS {query}", "0A000", "cannot follow the current time")

    def test_a_check_refuses_rows_that_would_not_expire(self):
        path = self.write("lasting.sql", f"CREATE MATERIALIZED VIEW m AS SELECT k FROM {self.schema}.t WHERE ts > (SELECT now())")

        done = self.weir("check", path, check=False)

        self.assertEqual((done.returncode, "cannot follow the current time" in done.stdout + done.stderr), (2, True))

    def test_a_view_can_have_the_time_of_arrival(self):
        self.sql.run(f"""CREATE TABLE u (k INT, seen AS CURRENT_TIMESTAMP, WATERMARK FOR seen AS seen)
                         WITH (path = '{self.folder}/t*.jsonl', follow = true)""")

        self.run_all("CREATE MATERIALIZED VIEW m AS FROM (SELECT ts, PROCTIME() - ts AS delay FROM t) WHERE ts > now() - INTERVAL '1 h'",
                     "CREATE MATERIALIZED VIEW n AS FROM u")

        self.assertEqual(self.status("m", "health"), "healthy")

    def test_rows_expire_by_the_clock_of_a_function(self):
        self.addCleanup(self.sql.run, "DROP FUNCTION cutoff")
        self.addCleanup(self.sql.run, "DROP MATERIALIZED VIEW m")
        self.run_all("CREATE FUNCTION cutoff() RETURNS TIMESTAMPTZ LANGUAGE SQL AS $$ SELECT now() - INTERVAL '3 s' $$",
                     "CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM t WHERE ts > cutoff()")
        self.add(0)
        self.until(lambda: self.sql.value("TABLE m") == "1", "the row enters")

        self.until(lambda: self.sql.value("TABLE m") == "0", "the row leaves")


def evaluate(definitions, name, accounts):
    """Returns the rows of a view of the model, which all have a unique k and a v."""
    if name == "accounts":
        return accounts
    kind, number, *inputs = definitions[name]
    left, right = (evaluate(definitions, other, accounts) for other in inputs)
    if kind == "filter":
        return {k: v for k, v in left.items() if v % number}
    if kind == "join":
        return {k: v + number * right[k] for k, v in left.items() if k in right}
    sums = collections.Counter()
    for k, v in [*left.items(), *right.items()]:
        sums[k % number] += v
    return dict(sums)


QUERIES = {
    "filter": "SELECT k, v FROM {1} WHERE v % {0} <> 0",
    "join": "SELECT k, (a.v + {0} * b.v)::BIGINT AS v FROM {1} a JOIN {2} b USING (k)",
    "union": "SELECT k % {0} AS k, sum(v)::BIGINT AS v FROM (FROM {1} UNION ALL FROM {2}) GROUP BY 1",
}


class RandomGraphs(WithViews):
    """Random views over one database, with transactions, edits and kills."""

    view_count, step_count = 6, 12

    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 3, [*nodes.SQL, "--allow-hosts", "127.0.0.1"])

    def define(self, name):
        kind, *rest = self.definitions[name]
        statement = f"CREATE OR REPLACE MATERIALIZED VIEW {name} WITH (freshness = '100 ms') AS {QUERIES[kind].format(*rest)}"
        with pgwire.Connection(self.nodes[0].sql_port) as connection:
            connection.run(statement)

    def transact(self):
        accounts, statements = dict(self.states[-1]), []
        for k in self.random.sample(range(12), 4):
            accounts[k] = self.random.randrange(1_000)
            statements.append(f"INSERT INTO accounts VALUES ({k}, {accounts[k]}) ON CONFLICT (k) DO UPDATE SET v = excluded.v")
        del accounts[gone := self.random.choice(sorted(accounts))]
        self.states.append(accounts)
        self.server.sql(f"BEGIN; {'; '.join(statements)}; DELETE FROM accounts WHERE k = {gone}; COMMIT")

    def check_reads(self):
        """Checks that each view is its query over a whole number of transactions, and does not go back."""
        for name in self.definitions:
            rows = {int(k): int(v) for k, v in self.sql.query(f"TABLE {name}")}
            matches = [number for number in range(self.seen[name], len(self.states))
                       if any(evaluate(version, name, self.states[number]) == rows for version in self.versions)]
            self.assertTrue(matches, f"{name} has {rows} with {self.definitions}")
            self.seen[name] = matches[0]

    def run_model(self, seed):
        self.random, self.server, self.sql = random.Random(seed), self.enterContext(CopiedServer()), self.connect()
        self.server.sql("CREATE TABLE accounts (k int PRIMARY KEY, v bigint)")
        self.sql.run(f"CREATE TABLE accounts WITH (connector = 'postgres-cdc', url = '{self.server.url()}', table_name = 'accounts')")
        self.states, self.definitions, self.seen = [{}], {}, collections.Counter()
        for number in range(self.view_count):
            inputs = self.random.choices([*self.definitions][-3:] or ["accounts"], k=2)
            self.definitions[f"v{number}"] = (self.random.choice([*QUERIES]), self.random.randrange(2, 7), *inputs)
            self.transact()
            self.define(f"v{number}")
        self.versions = [self.definitions]
        for _ in range(self.step_count):
            self.step()
        for name in self.definitions:
            self.sql.run(f"REFRESH MATERIALIZED VIEW {name}")
        self.versions, self.seen = [self.definitions], dict.fromkeys(self.definitions, len(self.states) - 1)
        self.check_reads()
        self.sql.run("DROP TABLE accounts CASCADE")

    def step(self):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            edits = []
            if self.random.random() < 0.3:
                kind, number, *inputs = self.definitions[name := self.random.choice([*self.definitions])]
                self.definitions = self.definitions | {name: (kind, number + 1, *inputs)}
                self.versions.append(self.definitions)
                edits.append(pool.submit(self.define, name))
            if self.random.random() < 0.4:
                os.kill(self.random.choice(sorted(nodes.workers_of(self.nodes))), signal.SIGKILL)
            for turn in range(1_000):
                self.transact()
                time.sleep(0.05)
                self.check_reads()
                if turn >= 3 and all(edit.done() for edit in edits):
                    break
            for edit in edits:
                edit.result()

    def test_every_read_is_the_query_over_whole_transactions(self):
        self.run_model(1)

    @harness.long_test
    def test_every_read_is_the_query_over_whole_transactions_with_more_seeds(self):
        for seed in range(2, 6):
            self.run_model(seed)
