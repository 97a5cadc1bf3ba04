"""Views, jobs, queries and transactions that read several related views at one version."""
import contextlib
import json
import threading
import time

import pgwire
from test_view_captures import WithDatabase

GAP = "SELECT sum_a.s - sum_b.s FROM sum_a, sum_b"


class WithSums(WithDatabase):
    """Two views whose values are equal after every transaction."""

    def sums(self, slow="500 ms"):
        for name, freshness in ("a", "500 ms"), ("b", slow):
            self.sql.run(f"CREATE MATERIALIZED VIEW sum_{name} WITH (freshness = '{freshness}') AS SELECT sum(v) AS s FROM {name}")

    @contextlib.contextmanager
    def load(self):
        writer, done = pgwire.Connection(self.server.port, user="postgres", database="postgres"), threading.Event()

        def write():
            while not done.wait(0.02):
                writer.run("UPDATE a SET v = v + 1; UPDATE b SET v = v + 1")

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
            writer.close()

    def collect(self, read, count=4):
        """Returns the rows that `read` has returned by the time that their first column has had `count` values."""
        rows, end = [], time.monotonic() + 120
        while len({row[0] for row in rows}) < count:
            self.assertLess(time.monotonic(), end, f"the rows change: {rows[-3:]}")
            rows += read()
            time.sleep(0.01)
        return rows

    def assert_equal_pairs(self, read, count=4):
        with self.load():
            rows = self.collect(read, count)
        self.assertEqual([row for row in rows if row[0] != row[1]], [])


class Queries(WithSums):
    def test_a_query_of_two_views_sees_whole_transactions(self):
        self.sums(slow="2 s")

        self.assert_equal_pairs(lambda: self.sql.query("FROM sum_a, sum_b"))

    def test_a_query_keeps_its_common_version_while_one_table_waits_for_a_snapshot(self):
        self.sums()
        self.server.sql("CREATE TABLE work (id int)")
        blocker = self.enterContext(pgwire.Connection(self.server.port, user="postgres", database="postgres"))
        with self.load():
            rows = self.collect(lambda: self.sql.query("FROM sum_a, sum_b"))
            blocker.run("BEGIN; INSERT INTO work VALUES (1)")

            self.server.sql("ALTER TABLE b ALTER v TYPE int USING v + 0")
            while sum("has not caught up" in str(notice) for notice in self.sql.notices) < 2:
                rows += self.sql.query("FROM sum_a, sum_b")

        self.assertEqual([row for row in rows if row[0] != row[1]], [])

    def test_a_query_does_not_wait_for_the_interval_of_a_view(self):
        self.sums(slow="1 h")

        self.assert_equal_pairs(lambda: self.connect().query(f"FROM {self.schema}.sum_a, {self.schema}.sum_b"), count=2)

    def test_a_join_is_not_older_than_an_earlier_read_of_one_view(self):
        self.sums(slow="2 s")

        with self.load():
            rows = self.collect(lambda: [(self.sql.value("TABLE sum_a"), self.sql.value("SELECT sum_a.s FROM sum_a, sum_b"))])

        values = [int(value) for row in rows for value in row]
        self.assertEqual(values, sorted(values))

    def test_a_repeatable_transaction_sees_one_version_of_all_views(self):
        self.sums(slow="2 s")

        def read():
            self.sql.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
            first = self.sql.value("TABLE sum_a")
            time.sleep(0.3)
            second = self.sql.value("TABLE sum_b")
            self.sql.run("COMMIT")
            return [(first, second)]

        read()
        self.assert_equal_pairs(read)

    def test_a_transaction_fails_if_its_version_of_another_view_is_gone(self):
        self.sums()
        self.run_all("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE sum_a")
        self.server.sql("BEGIN; UPDATE a SET v = 11; UPDATE b SET v = 11; COMMIT")
        self.connect().run(f"REFRESH MATERIALIZED VIEW {self.schema}.sum_b")

        self.refuses("TABLE sum_b", "40001", "no longer available")

        self.sql.run("ROLLBACK")

    def test_a_transaction_fails_if_all_views_of_its_database_were_created_again(self):
        self.sums()
        self.run_all("BEGIN ISOLATION LEVEL REPEATABLE READ", "TABLE sum_a")
        other = self.connect()
        other.run(f"SET search_path = {self.schema}; DROP MATERIALIZED VIEW sum_a, sum_b")
        self.until(lambda: not self.slots(), "the capture is gone")
        other.run("CREATE MATERIALIZED VIEW sum_b AS SELECT sum(v) FROM b")

        self.refuses("TABLE sum_b", "40001", "has been dropped")

        self.sql.run("ROLLBACK")

    def test_a_batch_view_of_two_views_sees_whole_transactions(self):
        self.sums(slow="2 s")
        self.sql.run("CREATE MATERIALIZED VIEW pair (x, y) WITH (refresh = '1 s') AS FROM sum_a, sum_b")

        self.assert_equal_pairs(lambda: self.sql.query("TABLE pair"))


class Streams(WithSums):
    def test_a_view_of_two_views_sees_whole_transactions_across_kills(self):
        self.sums(slow="2 s")
        self.view("middle", "SELECT max(s) AS s FROM sum_a")
        self.view("pair", "SELECT max(s) FILTER (side = 1) AS x, max(s) FILTER (side = 2) AS y "
                          "FROM (SELECT s, 1 AS side FROM middle UNION ALL SELECT s, 2 FROM sum_b)")

        self.assert_equal_pairs(lambda: self.sql.query("TABLE pair"))
        self.kill_workers()
        self.assert_equal_pairs(lambda: self.sql.query("TABLE pair"))

    def test_a_view_of_two_inputs_that_combine_the_same_two_sources_advances_without_skew(self):
        self.append("t", (1, 1))
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW sum_t AS SELECT sum(v) AS s FROM t")
        for name, freshness in ("quick", "500 ms"), ("slow", "2 s"):
            self.sql.run(f"""CREATE MATERIALIZED VIEW {name} WITH (freshness = '{freshness}')
                AS SELECT sum(s) AS s FROM (SELECT v AS s FROM a UNION ALL FROM sum_t)""")
        self.view("pair", "SELECT max(s) AS x, min(s) AS y FROM (FROM quick UNION ALL FROM slow)")

        def read():
            self.append("t", (1, 1))
            return self.sql.query("TABLE pair")

        self.assert_equal_pairs(read)

    def test_a_refresh_under_load_includes_all_earlier_transactions(self):
        self.sums(slow="1 h")
        with self.load():
            self.view("pair", "SELECT s FROM sum_a JOIN sum_b USING (s)")
            (before,) = self.server.sql("SELECT v FROM a")

            (row,) = self.fresh("pair")

        self.assertGreaterEqual(row[0], int(before))

    def test_a_view_sees_whole_transactions_while_its_inputs_wait_for_their_rebuilds(self):
        define = "CREATE OR REPLACE MATERIALIZED VIEW base AS SELECT v::{} AS v FROM a"
        self.run_all(define.format("INT"), "CREATE MATERIALIZED VIEW sum_a AS SELECT sum(v)::BIGINT AS s FROM base",
                     "CREATE MATERIALIZED VIEW sum_b WITH (freshness = '2 s') AS SELECT max(v)::BIGINT AS s FROM base")
        self.view("pair", "SELECT max(s) AS x, min(s) AS y FROM (FROM sum_a UNION ALL FROM sum_b)")
        editor = self.connect()
        editor.run(f"SET search_path = {self.schema}")
        edit = threading.Timer(1, editor.run, [define.format("DECIMAL(18, 0)")])

        edit.start()
        self.assert_equal_pairs(lambda: self.sql.query("TABLE pair"), count=5)
        edit.join()

    def test_a_job_publishes_only_whole_transactions(self):
        self.sums(slow="2 s")
        out = self.folder / "pairs"
        self.submit("pairs.sql", f"""CREATE TABLE pairs (x BIGINT, y BIGINT) WITH (path = '{out}', format = 'debezium-json');
            INSERT INTO pairs SELECT max(s) FILTER (side = 1), max(s) FILTER (side = 2)
            FROM (SELECT s, 1 AS side FROM {self.schema}.sum_a UNION ALL SELECT s, 2 FROM {self.schema}.sum_b)""",
                    "--checkpoint-interval", "200ms")

        def read():
            rows = [json.loads(line)["after"] for path in out.glob("part*") for line in path.read_text().splitlines()]
            return [(row["x"], row["y"]) for row in rows if row]

        self.assert_equal_pairs(read)


class Delays(WithSums):
    def setUp(self):
        super().setUp()
        self.view("sum_a", "SELECT sum(v) AS s FROM a")
        self.view("parts", "SELECT v // w AS v FROM b")
        self.view("sum_b", "SELECT 2 * sum(v) AS s FROM parts")

    def fail_b(self):
        """Makes an ancestor of sum_b fail in a transaction that sum_a shows."""
        self.server.sql("BEGIN; UPDATE a SET v = 12; UPDATE b SET v = 12, w = 0; COMMIT")
        self.becomes("sum_a", "12")

    def test_a_view_waits_for_a_failed_input_and_says_so(self):
        self.view("pair", "SELECT s FROM sum_a JOIN sum_b USING (s)")
        self.view("alone", "FROM sum_a")
        self.sql.run("CREATE MATERIALIZED VIEW skewed WITH (allow_skew = true) AS SELECT sum(s) FROM (FROM sum_a UNION ALL FROM sum_b)")

        self.fail_b()

        self.becomes("alone", "12")
        self.until(lambda: self.read("skewed").startswith("22"), "a view with allow_skew advances")
        self.until(lambda: self.read("pair").startswith("10[") and "parts" in self.read("pair"), "the join keeps its row and warns")
        self.server.sql("UPDATE b SET w = 2")
        self.becomes("pair", "12")

    def test_a_query_is_told_that_a_view_delays_it_and_can_follow_the_advice(self):
        self.sql.run(GAP)
        self.fail_b()
        other = self.connect()

        other.run(f"SET search_path = {self.schema}; {GAP}")
        self.assertRegex(str(other.notices), "sum_b' has not caught up.*SET allow_skew = true")
        other.run("TABLE sum_a")
        self.assertRegex(str(other.error(GAP)), "55000.*sum_b' has not caught up")
        other.notices.clear()
        other.run("SET allow_skew = true")

        self.assertEqual((other.value(GAP), "caught up" in str(other.notices)), ("2", False))
