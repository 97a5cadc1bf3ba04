"""Materialized views on nodes: their lifecycle, their readers and their subscriptions."""
import collections
import concurrent.futures
import contextlib
import json
import os
import signal
import time

import harness
import nodes
import pgwire
from harness import WEIR, WithCluster
from postgres_server import Server

ENDLESS = "SELECT count(*) AS n FROM range(1000000000000000) t(i) WHERE i % 7 = 3"


class WithViews(WithCluster):
    def connect(self, node=None):
        return self.enterContext(pgwire.Connection((node or self.alive()).sql_port))

    def until(self, is_true, what):
        nodes.wait_until(lambda: is_true() or time.sleep(0.1), what)

    def follow(self, name, *rows):
        self.append(name, *rows)
        self.sql.run(f"CREATE TABLE {name} (k INT, v INT) WITH (path = '{self.directory}/{name}*.jsonl', follow = true)")

    def append(self, name, *rows):
        with (self.directory / f"{name}.jsonl").open("a") as file:
            file.write("".join(json.dumps({"k": k, "v": v}) + "\n" for k, v in rows))

    def status(self, view, column="state"):
        return next((value for (value,) in self.sql.query(f"SELECT {column} FROM weir.views WHERE name = '{view}'")), None)

    def refuses(self, sql, state, words):
        error = self.sql.error(sql)
        self.assertEqual(error.sqlstate, state, error)
        self.assertIn(words, str(error))

    def batch(self, lines):
        """Returns the next batch of a subscription, without its numbers."""
        found = []
        while (row := next(lines).decode().rstrip("\n").split("\t"))[1] != "0":
            found.append(tuple(row[1:]))
        return found


class Views(WithViews):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, nodes.SQL)

    def setUp(self):
        self.sql = self.connect()

    def test_a_view_is_read_refreshed_replaced_and_dropped(self):
        self.follow("sales", (1, 5), (2, 7))
        create = "CREATE OR REPLACE MATERIALIZED VIEW totals AS SELECT k, {} FROM sales GROUP BY k"
        lookup = "SELECT * FROM totals WHERE k = 1"
        self.sql.run(create.format("sum(v) AS s"))
        self.assertEqual(self.sql.query(lookup), [("1", "5")])
        lines = self.connect().copy("COPY (SUBSCRIBE totals) TO STDOUT")
        self.assertEqual(self.batch(lines), [("1", "1", "5"), ("1", "2", "7")])

        self.append("sales", (1, 1))
        self.sql.run("REFRESH MATERIALIZED VIEW totals")
        self.assertEqual(self.sql.query(lookup), [("1", "6")])
        self.assertEqual(self.batch(lines), [("-1", "1", "5"), ("1", "1", "6")])

        job = self.status("totals", "job")
        self.sql.run(create.format("sum(v) AS s"))
        self.assertEqual(self.status("totals", "job"), job)
        self.assertIn("totals: equal", self.weir("verify", "totals").stdout)
        self.assertIn(job, self.weir("why", "totals").stdout)
        other = self.write("other.sql", "SELECT 1")
        for command in ["cancel", job], ["rescale", job, "2"], ["submit", other, "--replace", "--from", job]:
            self.assertIn("belongs to a materialized view", self.weir(*command, check=False).stderr)
        self.until(lambda: b'weir_view_state{view="totals",state="running"' in self.alive().request("GET", "/metrics")[1], "a metric")

        self.sql.run(create.format("sum(v * k) AS s"))
        self.assertEqual(self.batch(lines), [("-1", "2", "7"), ("1", "2", "14")])
        prepared = self.connect()
        prepared.send(pgwire.parse(lookup), pgwire.SYNC)
        prepared.results()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            replacement = pool.submit(self.connect().run, create.format("count(*) AS n, min(v) AS m"))
            while not concurrent.futures.wait([replacement], 0.01).done:
                self.assertIn(self.sql.query(lookup), [[("1", "6")], [("1", "2", "1")]])
            replacement.result()
        self.assertEqual(self.sql.query(lookup), [("1", "2", "1")])
        prepared.send(pgwire.bind(), pgwire.execute(), pgwire.SYNC)
        self.assertRaisesRegex(pgwire.Error, "0A000", prepared.results)
        self.assertRaisesRegex(pgwire.Error, "0A000.*columns", self.batch, lines)

        job, lines = self.status("totals", "job"), self.connect().copy("COPY (SUBSCRIBE totals) TO STDOUT")
        self.batch(lines)
        self.sql.run("DROP MATERIALIZED VIEW totals")
        self.refuses(lookup, "42P01", "totals")
        self.assertRaisesRegex(pgwire.Error, "dropped", self.batch, lines)
        self.until(lambda: not (self.alive().directory / "streams" / job).exists(), "the rows are removed")

    def test_a_failed_refresh_keeps_the_rows_of_a_batch_view(self):
        path = self.write("prices.csv", "v\n2\n")
        self.sql.run(f"CREATE MATERIALIZED VIEW prices AS SELECT 10 / v AS p FROM '{path}'")
        self.assertIn("prices: equal", self.weir("verify", "prices").stdout)
        path.write_text("v\n0\n")
        self.refuses("REFRESH MATERIALIZED VIEW prices", "55000", "zero")
        self.assertEqual((self.sql.value("SELECT p FROM prices WHERE p = 5"), self.status("prices")), ("5", "stale"))
        self.assertIn("its last refresh failed", str(self.sql.notices))
        self.refuses(f"CREATE MATERIALIZED VIEW never AS SELECT 10 / v AS p FROM '{path}'", "55000", "zero")
        self.assertIsNone(self.status("never"))

        self.sql.run("CREATE MATERIALIZED VIEW doubled WITH (refresh = '1 s') AS SELECT 2 * p AS p FROM prices")
        self.assertIn("doubled: equal", self.weir("verify", "doubled").stdout)
        path.write_text("v\n1\n")
        self.assertIn("missing: p = 10", self.weir("verify", "prices", check=False).stdout)
        self.sql.run("REFRESH MATERIALIZED VIEW prices")
        self.assertEqual((self.sql.value("TABLE prices"), self.status("prices")), ("10", "ready"))
        self.until(lambda: self.sql.value("TABLE doubled") == "20", "the schedule refreshes the view")
        self.sql.run("DROP MATERIALIZED VIEW prices CASCADE")

    def test_distinct_on_keeps_the_first_row_of_each_key(self):
        self.follow("bids", (1, 5), (1, 3), (2, 7))
        self.sql.run("CREATE MATERIALIZED VIEW best AS SELECT DISTINCT ON (k) * FROM bids ORDER BY k, v DESC")
        self.append("bids", (2, 8))
        self.sql.run("REFRESH MATERIALIZED VIEW best")
        self.assertEqual(self.sql.query("FROM best ORDER BY k"), [("1", "5"), ("2", "8")])

    def test_a_subquery_may_be_sorted_unless_the_result_depends_on_that(self):
        self.follow("offers", (1, 5), (1, 3), (2, 7))
        self.sql.run("CREATE VIEW highest AS SELECT DISTINCT ON (k) * FROM offers ORDER BY k, v DESC")
        self.sql.run("CREATE MATERIALIZED VIEW pairs AS SELECT sum(a.v), count(*) FROM highest a JOIN highest b USING (k)")
        self.append("offers", (2, 8))
        self.assertEqual(self.sql.query("REFRESH MATERIALIZED VIEW pairs; TABLE pairs"), [("13", "2")])
        for values in "array_agg(v)", "v, row_number() OVER ()", "sum(v) OVER (ROWS 1 PRECEDING)", "DISTINCT ON (v) k":
            self.refuses(f"CREATE MATERIALIZED VIEW listed AS SELECT {values} FROM highest", "0A000", "cannot be sorted")

    def test_a_view_is_refused_until_it_is_built_and_discarded_if_cancelled(self):
        creator = self.connect()
        creator.start(f"CREATE MATERIALIZED VIEW slow AS {ENDLESS}")
        self.until(lambda: self.status("slow") == "building", "the build starts")
        self.refuses("TABLE slow", "55000", "still being built")
        creator.cancel()
        self.assertRaisesRegex(pgwire.Error, "57014", creator.results)
        self.assertIsNone(self.status("slow"))

    def test_a_replacement_without_the_original_input_needs_allow_partial(self):
        self.append("log-old", (1, 1))
        self.follow("log", (2, 2))
        self.sql.run("CREATE MATERIALIZED VIEW entries AS SELECT count(*) AS n FROM log")
        (self.directory / "log-old.jsonl").unlink()
        replace = "CREATE OR REPLACE MATERIALIZED VIEW entries {} AS SELECT count(k) AS n FROM log"
        self.refuses(replace.format(""), "55000", "allow_partial")
        self.assertEqual(self.sql.value("TABLE entries"), "2")
        self.sql.run(replace.format("WITH (allow_partial = true)"))
        self.assertEqual(self.sql.value("TABLE entries"), "1")


@harness.long_test
class LongViews(WithViews):
    @classmethod
    def start_nodes(cls):
        return []

    def start(self, *options, count=1):
        self.nodes = nodes.start_cluster(WEIR, self.directory / f"cluster-{time.monotonic_ns()}", count, [*nodes.SQL, *options])
        for node in self.nodes:
            self.addCleanup(node.stop)
        self.sql = self.connect()

    def rows(self, sql):
        with contextlib.suppress(pgwire.Error):
            return self.sql.query(sql)

    def test_refresh_resumes_a_failed_view(self):
        self.start()
        self.follow("ratios", (1, 2))
        self.sql.run("CREATE MATERIALIZED VIEW total AS SELECT sum(10 / v) AS s FROM ratios")
        self.assertEqual(self.sql.value("TABLE total"), "5")
        self.append("ratios-bad", (1, 0))
        self.until(lambda: not self.rows("TABLE total"), "the view fails")
        self.refuses("TABLE total", "55000", "zero")
        self.assertIn("zero", self.status("total", "error"))
        self.sql.run("SET allow_stale = true")
        self.assertEqual(self.sql.value("SELECT s FROM total WHERE s = 5"), "5")
        self.assertIn("stale", str(self.sql.notices))
        self.sql.run("RESET allow_stale")
        self.refuses("SELECT s FROM total WHERE s = 5", "55000", "zero")
        (self.directory / "ratios-bad.jsonl").unlink()
        self.append("ratios", (1, 1))
        self.sql.run("REFRESH MATERIALIZED VIEW total")
        self.assertEqual(self.sql.value("TABLE total"), "15")

    def test_reads_warn_while_a_view_restarts_and_the_same_definition_rebuilds_it(self):
        self.start()
        self.follow("divisors", (1, 2))
        create = "CREATE OR REPLACE MATERIALIZED VIEW v WITH (allow_stale = true) AS SELECT 10 / v AS r FROM divisors"
        self.sql.run(create)
        job = self.status("v", "job")
        self.append("divisors", (2, 0))
        self.until(lambda: self.sql.query("TABLE v") and self.status("v") == "failed", "the view fails")
        self.assertRegex(str(self.sql.notices), "may be stale.*zero")
        self.write("divisors.jsonl", '{"k": 1, "v": 5}\n')
        self.sql.run(create)
        self.assertEqual(self.sql.query("TABLE v"), [("2",)])
        self.assertNotEqual(self.status("v", "job"), job)

    def test_a_view_recovers_from_an_outage_that_outlasts_its_restarts(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE ROLE trusted SUPERUSER LOGIN")
        self.start("--allow-hosts", f"127.0.0.1:{server.port}")
        self.sql.run(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 'public.t')")
        self.sql.run("CREATE MATERIALIZED VIEW live AS SELECT sum(id) AS s FROM t")
        server.sql("ALTER ROLE trusted NOLOGIN")
        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)
        self.until(lambda: not self.rows("TABLE live"), "the view fails")
        job = next(line.split()[0] for line in self.weir("jobs").stdout.splitlines() if "weir.capture_" in line)
        self.until(lambda: self.job(job)["runs"] > 1, "the capture is tried again")
        self.refuses("TABLE live", "55000", "not permitted to log in")
        server.sql("ALTER ROLE trusted LOGIN; INSERT INTO t VALUES (2)")
        self.until(lambda: self.rows("TABLE live") == [("3",)], "the view recovers")

    def test_a_rewritten_column_is_read_again(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 5); CREATE ROLE trusted SUPERUSER LOGIN")
        self.start("--allow-hosts", f"127.0.0.1:{server.port}")
        self.sql.run(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 'public.t')")
        self.sql.run("CREATE MATERIALIZED VIEW live AS SELECT v FROM t")
        server.sql("ALTER TABLE t ALTER v TYPE int USING v * 100")
        self.until(lambda: self.rows("TABLE live") == [("500",)], "a new snapshot has the values")
        self.until(lambda: self.status("live", "error") is None, "the warning ends")

    def fails(self, view, words):
        def has_failed():
            try:
                self.sql.run(f"TABLE {view}")
            except pgwire.Error as error:
                return error.sqlstate == "55000" and words in str(error)

        self.until(has_failed, f"reads of {view} fail with {words}")

    def correct(self, name, *rows):
        self.append("draft", *rows)
        (self.directory / "draft.jsonl").rename(self.directory / f"{name}.jsonl")

    def test_the_views_of_a_corrected_file_are_rebuilt(self):
        self.start()
        self.follow("orders", (1, 100), (2, 2000), (3, 300))
        self.sql.run("CREATE MATERIALIZED VIEW copied AS FROM orders; CREATE MATERIALIZED VIEW total AS SELECT sum(v) FROM copied")

        self.correct("orders", (1, 100), (2, 200), (3, 300))

        self.until(lambda: self.rows("TABLE total") == [("600",)], "both layers are rebuilt")

    def test_the_view_of_a_corrected_file_fails_if_other_input_is_gone(self):
        self.start()
        self.append("sales-old", (0, 1))
        self.follow("sales", (1, 100), (2, 2000), (3, 300))
        self.sql.run("CREATE MATERIALIZED VIEW total AS SELECT sum(v) FROM sales")
        (self.directory / "sales-old.jsonl").unlink()

        self.correct("sales", (1, 100), (2, 200), (3, 300))

        self.fails("total", "could not rebuild it")
        self.sql.run("SET allow_stale = true")
        self.assertEqual(self.sql.value("TABLE total"), "2401")

    def test_reads_fail_after_a_file_is_replaced_but_not_after_it_is_rotated(self):
        self.start()
        for name in "rotated", "overwritten", "edited":
            self.follow(name, (len(name), 1))
            self.sql.run(f"CREATE MATERIALIZED VIEW {name}_rows AS FROM {name}")
        rotated = (self.directory / "rotated.jsonl").rename(self.directory / "rotated.jsonl.1")
        self.append("rotated", (2, 2))
        self.sql.run("REFRESH MATERIALIZED VIEW rotated_rows")
        rotated.unlink()
        self.write("overwritten.jsonl", '{"k": 1, "v": 2}\n')
        self.fails("overwritten_rows", "overwritten.jsonl")
        self.sql.run("CREATE MATERIALIZED VIEW above AS SELECT count(*) FROM edited_rows")
        self.correct("edited", (1, 3))
        for view in "edited_rows", "above":
            self.fails(view, "edited.jsonl")
        self.assertIn("edited.jsonl", self.status("edited_rows", "error"))
        self.assertIsNone(self.status("rotated_rows", "error"))
        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW edited_rows WITH (allow_partial = true) AS FROM edited")
        self.assertEqual((self.sql.query("TABLE edited_rows"), self.status("edited_rows", "error")), ([("1", "3")], None))
        self.write("edited.jsonl", '{"k": 1, "v": 4}\n')
        self.until(lambda: self.rows("TABLE edited_rows") == [("1", "4")], "the view is rebuilt, because it allows that")

    def test_a_table_declares_whether_its_files_rotate(self):
        self.start()
        for name, rotates, suffix in ("logged", "true", "bak"), ("fixed", "false", "1"):
            path = self.write(f"{name}.jsonl", '{"k": 1}\n')
            self.sql.run(f"CREATE TABLE {name} (k BIGINT) WITH (path = '{path}', follow = true, rotates = {rotates})")
            self.sql.run(f"CREATE MATERIALIZED VIEW {name}_rows AS FROM {name}")
            path.rename(f"{path}.{suffix}")
            self.write(path.name, '{"k": 2}\n')

        self.until(lambda: len(self.rows("TABLE logged_rows")) == 2, "both versions")
        self.fails("fixed_rows", "was rewritten")
        self.assertIsNone(self.status("logged_rows", "error"))

    def test_a_build_reports_progress_and_outlasts_its_client_and_its_node(self):
        self.start()
        self.follow("late", (1, 2))
        self.sql.run("CREATE MATERIALIZED VIEW waiting AS SELECT count(*) AS n FROM late")
        creator = self.connect()
        creator.start(f"CREATE OR REPLACE MATERIALIZED VIEW waiting WITH (parallelism = 1) AS {ENDLESS}")
        while b"waiting for 'waiting'" not in creator.buffer:
            creator.fill(len(creator.buffer) + 1)
        self.assertIn(b"SNOTICE\0", creator.buffer, "progress is not a warning")
        creator.close()
        time.sleep(1)
        self.alive().kill()
        self.sql = self.connect(self.nodes[0].start())
        self.assertEqual((self.sql.value("TABLE waiting"), self.status("waiting")), ("1", "replacing"))
        self.sql.run("DROP MATERIALIZED VIEW waiting")
        self.until(lambda: not nodes.workers_of(self.nodes), "the workers end")

    def test_thirty_two_views_share_a_slot(self):
        self.start("--slots", "1")
        self.follow("shared", (1, 2))
        for number in range(32):
            self.sql.run(f"CREATE MATERIALIZED VIEW v{number} AS SELECT k FROM shared")
        self.refuses("CREATE MATERIALIZED VIEW v32 AS SELECT k FROM shared", "53000", "--slots")
        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW v0 AS SELECT v FROM shared")
        self.assertEqual(self.sql.value("TABLE v0"), "2")

    def test_a_slow_subscriber_receives_one_batch_for_many_checkpoints(self):
        self.start()
        self.follow("ticks", (1, 1))
        self.sql.run("CREATE MATERIALIZED VIEW ticked AS SELECT count(*) AS n FROM ticks")
        slow = self.connect()
        self.assertEqual(slow.query("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE ticked; FETCH 2 c"), [("1", "1", "1"), ("1", "0", None)])
        for _ in range(5):
            self.append("ticks", (1, 1))
            self.sql.run("REFRESH MATERIALIZED VIEW ticked")
        self.assertEqual(slow.query("FETCH 3 c"), [("2", "-1", "1"), ("2", "1", "6"), ("2", "0", None)])

    def test_restored_views_are_rebuilt_and_dropped_views_leave_no_slot(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)")
        self.start("--allow-hosts", f"127.0.0.1:{server.port}")
        self.append("kept-old", (1, 1))
        self.follow("kept", (2, 2))
        for statement in (secret := f"CREATE SECRET db AS '{server.url()}'",
                          "CREATE TABLE t WITH (connector = 'postgres-cdc', url = SECRET db, table_name = 'public.t')",
                          "CREATE MATERIALIZED VIEW partial AS SELECT count(*) AS n FROM kept",
                          "CREATE MATERIALIZED VIEW live AS SELECT sum(id) AS s FROM t",
                          "CREATE MATERIALIZED VIEW copied AS SELECT s FROM live"):
            self.sql.run(statement)
        self.assertIn("live: equal", self.weir("verify", "live", "-D", f"secret.db={server.url()}").stdout)
        self.weir("data", "save", self.directory / "saved")
        self.alive().stop()
        (self.directory / "kept-old.jsonl").unlink()

        self.start("--allow-hosts", f"127.0.0.1:{server.port}")
        self.weir("data", "restore", self.directory / "saved")
        self.refuses("TABLE live", "55000", "the secret 'db'")
        self.sql.run(secret)
        self.until(lambda: self.rows("TABLE copied") == [("3",)], "the views are rebuilt")
        self.fails("partial", "rebuilt from incomplete input")
        self.sql.run("ALTER MATERIALIZED VIEW partial SET (allow_partial = true)")
        self.assertEqual(self.sql.value("TABLE partial"), "1")

        slots = "SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication"
        self.assertEqual(len(server.sql(slots)), 1)
        server.sql("DROP TABLE t")
        server.kill(signal.SIGINT)
        self.sql.run("DROP SECRET db CASCADE")
        self.until(lambda: not nodes.workers_of(self.nodes)[1:], "the worker ends")
        server.start()
        self.until(lambda: not server.sql(slots), "the slot is dropped")

    def test_copies_follow_the_nodes_and_a_node_without_a_leader_refuses_reads(self):
        self.start()
        self.follow("idle", (1, 2))
        self.sql.run("CREATE MATERIALIZED VIEW stream AS SELECT sum(v) AS n FROM idle")
        self.sql.run("CREATE MATERIALIZED VIEW batch AS SELECT random() AS n")
        query = "SELECT * FROM stream, batch"
        expected, jobs = self.sql.query(query), [self.status(view, "job") for view in ("stream", "batch")]
        for number in range(3):
            self.nodes.append(nodes.Node(WEIR, self.directory / f"added-{number}", self.nodes[0], nodes.SQL).start())
            self.addCleanup(self.nodes[-1].stop)

        def copies():
            return collections.Counter(node for job in jobs for node in self.job(job)["checkpoints"][0]["nodes"])

        self.until(lambda: copies().total() >= 6, "the new nodes have copies")
        for node in self.nodes:
            self.assertEqual(self.connect(node).query(query), expected)
        self.nodes[0].kill()
        self.sql = self.connect(self.nodes[3])
        self.sql.run("REFRESH MATERIALIZED VIEW stream")
        self.until(lambda: all(copies()[node.number] == 2 for node in self.nodes[1:]), "the lost copies are replaced")
        for node in self.nodes[1:3]:
            node.kill()
        self.assertEqual(self.sql.query(query), expected)
        self.until(lambda: not self.rows(query), "reads are refused")
        self.refuses(query, "57P03", "leader")
