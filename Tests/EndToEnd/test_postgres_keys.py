"""Checks that keys and values keep the distinctions and the order that they have in PostgreSQL."""
import unittest

from test_postgres import FOLLOWED, STATE, Base, copying, pg, rows, table

PAYMENTS = "CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 500)"
BATCH = '(define-dataflow job (source s (distributed-files "in.jsonl")) (sink s (postgres-table "t" {})))'


def setUpModule():
    unittest.enterModuleContext(pg)


def options(text):
    return ["--no-state", "--from-start", "--until-idle", "1s"] if "follow" in text or "stream" in text else []


class Inserts(Base):
    def test_an_insert_without_a_declared_key_fails_at_a_duplicate(self):
        pg.sql(PAYMENTS)
        for records in [{"k": 2, "v": 7}, {"k": 1, "v": 7}], [{"k": 3, "v": 1}, {"k": 3, "v": 2}]:
            (self.folder / "in.jsonl").write_text("")
            self.add(*records)
            for text in (table("t") + "INSERT INTO t FROM 'in.jsonl'", table("t", "k INT, v INT") + "COPY t FROM 'in.jsonl'",
                         FOLLOWED + table("t") + "INSERT INTO t FROM f", BATCH.format("")):
                with self.subTest(text=text, records=records):
                    self.assertIn("declare the table's PRIMARY KEY", self.failure(text, *options(text)))
                    self.assertEqual(rows("t"), ["1|500"])

    def test_a_declared_key_or_an_updating_result_replaces_rows(self):
        pg.sql(PAYMENTS)
        self.add({"k": 1, "v": 7})
        for text in (table("t", "k INT PRIMARY KEY, v INT") + "INSERT INTO t FROM 'in.jsonl'",
                     table("t", "", "key = 'k'") + "INSERT INTO t FROM 'in.jsonl'", BATCH.format(':key ["k"]'),
                     FOLLOWED + table("t") + "INSERT INTO t SELECT k, max(v) FROM f GROUP BY k", copying()):
            with self.subTest(text=text):
                pg.sql("UPDATE t SET v = 500")
                job = self.start(text, *options(text))
                self.expect("t", ["1|7"])
                job.terminate()
                job.wait()

    def test_a_stream_resumes_once_it_declares_the_key(self):
        pg.sql(PAYMENTS)
        self.add({"k": 1, "v": 7})
        self.failure(FOLLOWED + table("t") + "INSERT INTO t FROM f", *STATE)
        self.start(FOLLOWED + table("t", "", "key = 'k'") + "INSERT INTO t FROM f", *STATE, "--resume")
        self.expect("t", ["1|7"])


class MergingKeys(Base):
    def setUp(self):
        super().setUp()
        pg.sql("CREATE EXTENSION citext; CREATE COLLATION folding (provider = icu, locale = 'und-u-ks-level2', deterministic = false)")

    def test_a_key_that_would_replace_another_fails_the_job(self):
        for column, declared, first, second in (("citext", "TEXT", "'aB'", "'Ab'"), ("text COLLATE folding", "TEXT", "'aB'", "'Ab'"),
                                                ("numeric(5,2)", "DECIMAL(6,3)", "1.00", "1.002")):
            with self.subTest(column):
                pg.sql(f"DROP TABLE IF EXISTS t; CREATE TABLE t (k {column} PRIMARY KEY, v int)")
                insert = table("t", f"k {declared} PRIMARY KEY, v INT") + "INSERT INTO t VALUES "
                self.assertIn("one row would replace the other", self.failure(f"{insert} ({first}, 1), ({second}, 2)"))
                self.assertEqual(rows("t"), [])
                for value in 1, 3:
                    self.run_job(f"{insert} ({first}, {value})")
                self.assertIn("one row would replace the other", self.failure(f"{insert} ({second}, 2)"))
                self.assertEqual(pg.sql("SELECT v FROM t"), ["3"])

    def test_the_deletion_of_a_skipped_key_keeps_the_other_row(self):
        pg.sql("CREATE TABLE t (k citext PRIMARY KEY, v int); INSERT INTO t VALUES ('aB', 1)")
        self.add({"op": "insert", "after": {"k": "Ab", "v": 2}}, {"op": "delete", "key": {"k": "Ab"}})
        self.run_job(BATCH.format(":changes true :on-error 'skip"))
        self.assertEqual(rows("t"), ["aB|1"])


class OtherTypes(Base):
    def setUp(self):
        super().setUp()
        pg.sql("""CREATE EXTENSION citext; CREATE TYPE level AS ENUM ('low', 'medium', 'high');
            CREATE TABLE s (id int PRIMARY KEY, e level, c citext, n inet, m money, a inet[]);
            INSERT INTO s VALUES (1, 'low', 'ada', '10.0.0.1', 9, '{10.0.0.1}'), (2, 'medium', 'Ada', '10.0.0.1', 10, NULL),
              (3, 'high', 'Bob', '9.0.0.1', 100, NULL), (4, NULL, NULL, NULL, NULL, NULL)""")

    def test_queries_have_the_results_of_postgres(self):
        queries = ["SELECT count(*) FROM s WHERE e >= 'medium'", "SELECT count(*) FROM s WHERE e BETWEEN 'low' AND 'medium'",
                   "SELECT max(e), min(e) FROM s", "SELECT e FROM s WHERE id < 4 ORDER BY e DESC",
                   "SELECT DISTINCT e FROM s WHERE id < 4 ORDER BY 1", "SELECT id, greatest(e, 'medium') FROM s ORDER BY id",
                   "SELECT e, count(*) FROM s WHERE id < 4 GROUP BY e HAVING max(e) > 'low' ORDER BY e",
                   "SELECT id, rank() OVER (ORDER BY e), max(e) OVER (ORDER BY id) FROM s ORDER BY id",
                   "SELECT string_agg(e::text, '-' ORDER BY e), max(e::text) FROM s",
                   "SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY e) FROM s",
                   "SELECT count(*) FROM s x JOIN s y ON x.e < y.e", "SELECT count(DISTINCT c), count(c), count(m) FROM s",
                   "SELECT id FROM s WHERE c = 'ADA' OR c IN ('bob') ORDER BY c, id", "SELECT count(*) FROM s x JOIN s y ON x.c = y.c",
                   "SELECT count(*) FROM s WHERE c::text = 'ada' OR c ILIKE 'b%'", "SELECT max(length(c)), max(upper(c)) FROM s",
                   "SELECT min(id) FROM s GROUP BY e ORDER BY e",
                   "SELECT count(*) FROM s GROUP BY n ORDER BY 1", "SELECT count(*) FROM s x JOIN s y ON x.n = y.n",
                   "SELECT lower(c), count(*) FROM s WHERE id < 4 GROUP BY c HAVING c <> 'X' ORDER BY c",
                   "SELECT count(*) FROM (SELECT DISTINCT c, n FROM s) d", "SELECT count(*) FROM (SELECT c FROM s UNION SELECT c FROM s) u",
                   "SELECT count(DISTINCT c) FROM (SELECT c FROM s UNION ALL SELECT c FROM s) u",
                   "SELECT id, count(*) OVER (PARTITION BY c), coalesce(c, '-'), split_part(c, '@', 1) FROM s ORDER BY id",
                   "SELECT count(*) FROM s WHERE coalesce(c, 'bob') = 'BOB'", "SELECT string_agg(c, '-' ORDER BY id) FROM s",
                   "SELECT count(*) FROM s WHERE c = 'ADA'::text",
                   "SELECT count(*) FROM s x JOIN s y USING (c)", "SELECT id, CASE c WHEN 'ADA' THEN 1 END FROM s ORDER BY id",
                   "SELECT id, lag(c) OVER (ORDER BY id), count(c) OVER (PARTITION BY n) FROM s ORDER BY id",
                   """WITH RECURSIVE r AS (SELECT id, c FROM s WHERE id = 1 UNION ALL SELECT s.id, s.c FROM s JOIN r ON s.c = r.c
                      AND s.id > r.id) SELECT count(*) FROM r"""]
        expected = [row.replace("|", ",") for query in queries for row in pg.sql(query)]
        for declared, extra in (table("s"), []), (table("s", "id INT, e TEXT, c TEXT, n TEXT, m TEXT"), ["--workers", "2"]):
            job = self.start(declared + "".join(f"COPY ({query}) TO '-' (FORMAT csv, HEADER false);" for query in queries), *extra,
                             command=["sql", "-f"])
            self.assertEqual(self.finish(job).splitlines(), expected)
            self.assertNotIn("warning", job.log())

    def test_a_use_that_would_have_the_rules_of_text_is_refused(self):
        for query, advice in (("FROM s ORDER BY m", "write m::TEXT"), ("SELECT split_part(c, 'a', 1) FROM s", "write lower(c)"),
                              ("SELECT max(coalesce(c, '')) FROM s", "write lower(c)"),
                              ("FROM s GROUP BY ROLLUP (id, e, c, n, m, a)", "text"),
                              ("FROM s WHERE n = '10.0.0.1/32'", "write n::TEXT"), ("FROM s WHERE e > 'top'", "not a label"),
                              ("SELECT count(*) FROM s GROUP BY coalesce(m, '9')", "write m::TEXT"),
                              ("SELECT m FROM s UNION SELECT '9'", "write m::TEXT"),
                              ("WITH RECURSIVE r AS (SELECT c FROM s UNION FROM r) FROM r", "write lower(c)"),
                              ("SELECT a[1] = '10.0.0.1/32' FROM s", "cast the array")):
            with self.subTest(query):
                self.assertIn(advice, self.failure(table("s") + query))

    def test_a_computed_column_does_not_order_an_enum_as_text(self):
        self.assertIn("would order an enum", self.failure(table("s", "id INT, e TEXT, d AS e > 'low'") + "FROM s"))
        self.assertEqual(self.query(table("s", "id INT, e TEXT, d AS coalesce(e, 'low')") + "SELECT max(d) FROM s"), ["high"])

    def test_a_stream_writes_one_spelling_of_each_group_of_citext(self):
        pg.sql("CREATE TABLE t (c citext PRIMARY KEY, n int)")
        source = table("s").replace("'postgres'", "'postgres-cdc'")
        self.start(source + table("t") + "INSERT INTO t SELECT c, count(*) FROM s WHERE c IS NOT NULL GROUP BY c", *STATE)
        self.expect("t", ["Ada|2", "Bob|1"])

        pg.sql("DELETE FROM s WHERE id = 2; INSERT INTO s (id, c) VALUES (5, 'BOB')")

        self.expect("t", ["ada|1", "BOB|2"])

    def test_a_stream_orders_an_enum_and_stops_at_a_new_label(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, e text)")
        job = self.start(table("s").replace("'postgres'", "'postgres-cdc'") + table("t") + "INSERT INTO t SELECT 1, max(e) FROM s", *STATE)
        self.expect("t", ["1|high"])
        pg.sql("ALTER TYPE level ADD VALUE 'critical'")
        pg.sql("UPDATE s SET e = 'critical' WHERE id = 1")
        self.finish(job, 1)
        self.assertIn("an enum has a label", job.log())
