"""The tables of a capture, which take their own snapshots and fail without the others."""
import threading

import harness
import pgwire
from test_view_captures import WithDatabase


class WithTwoViews(WithDatabase):
    def setUp(self):
        super().setUp()
        for name in "ab":
            self.view(f"sum_{name}", f"SELECT sum(v) FROM {name}")
        self.until(lambda: len(self.slots()) == 1, "the temporary slot is gone")
        self.slot = self.slots()

    def session(self):
        return self.enterContext(pgwire.Connection(self.server.port, user="postgres", database="postgres"))

    def add_table(self, name, rows=1):
        self.server.sql(f"CREATE TABLE {name} (LIKE a INCLUDING ALL); INSERT INTO {name} SELECT i, 10 FROM generate_series(1, {rows}) i")
        self.declare(name)

    def published(self):
        return self.server.sql("SELECT tablename FROM pg_publication_tables ORDER BY 1")

    def use_named_publication(self):
        self.server.sql("""CREATE ROLE trusted LOGIN REPLICATION; GRANT SELECT ON a, b TO trusted;
            CREATE PUBLICATION chosen FOR TABLE a, b WITH (publish_via_partition_root = true)""")
        self.sql.run("DROP TABLE a, b CASCADE")
        for name in "ab":
            self.declare(name, "trusted")
            self.sql.run(f"ALTER TABLE {name} SET (publication = 'chosen')")
            self.view(f"sum_{name}", f"SELECT sum(v) FROM {name}")

    def assert_a_continues(self):
        self.server.sql("UPDATE a SET v = 77 WHERE id = 1")
        self.becomes("sum_a", "77")
        self.until(lambda: self.slots() == self.slot, "the capture has only its first slot")


class Snapshots(WithTwoViews):
    def test_a_new_table_joins_the_slot(self):
        self.add_table("c", rows=5000)

        self.view("sum_c", "SELECT sum(v) FROM c")
        self.server.sql("DELETE FROM c WHERE id > 2")

        self.assertEqual(self.fresh("sum_c"), [(20,)])
        self.assert_a_continues()

    def test_a_new_column_copies_only_its_table(self):
        self.view("other", "SELECT sum(w) FROM b")
        self.server.sql("UPDATE b SET v = 3, w = 4")

        self.assertEqual((self.fresh("other"), self.fresh("sum_b")), ([(4,)], [(3,)]))
        self.assert_a_continues()

    def test_a_replacement_does_not_need_the_columns_of_its_predecessor(self):
        self.server.sql("ALTER TABLE b DROP v; UPDATE b SET w = 4")

        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW sum_b AS SELECT sum(w) FROM b")

        self.assertEqual(self.fresh("sum_b"), [(4,)])
        self.assert_a_continues()

    def test_a_rebuild_keeps_the_slot(self):
        self.sql.run("ALTER MATERIALIZED VIEW sum_b REBUILD")

        self.assertEqual(self.read("sum_b"), "10")
        self.assert_a_continues()

    def test_the_other_views_stay_fresh_while_a_snapshot_waits_and_is_killed(self):
        self.add_table("c")
        writer = self.session()
        writer.run("BEGIN; INSERT INTO c VALUES (2, 5)")
        creator = threading.Thread(target=self.connect().run, args=[
            f"CREATE MATERIALIZED VIEW {self.schema}.sum_c AS SELECT sum(v) FROM {self.schema}.c"])
        creator.start()
        self.until(lambda: len(self.slots()) == 2, "the snapshot is waiting")

        self.kill_workers()
        self.server.sql("UPDATE a SET v = 11")
        self.assertEqual(self.fresh("sum_a"), [(11,)])
        writer.run("COMMIT")
        creator.join()

        self.assertEqual(self.sql.value("TABLE sum_c"), "15")

    def test_a_table_without_views_leaves_the_publication(self):
        self.sql.run("DROP MATERIALIZED VIEW sum_b")

        self.until(lambda: self.published() == ["a"], "the table is no longer published")
        self.assert_a_continues()

    def test_transactions_stay_whole_while_tables_join(self):
        names = "cde"
        for name in names:
            self.server.sql(f"CREATE TABLE {name} (v int); ALTER TABLE {name} REPLICA IDENTITY FULL")
            self.declare(name)
        writer, done = self.session(), threading.Event()

        def write():
            # A table joins only when its reader has caught up, which a writer without a pause can prevent on a busy machine.
            while not done.wait(0.01):
                writer.run("UPDATE a SET v = v + 1;" + "".join(f"INSERT INTO {name} VALUES (1);" for name in names))

        thread = threading.Thread(target=write)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(done.set)
        seen = set()
        for name in names:
            self.view(f"gap_{name}", f"SELECT sum(v) FROM (SELECT v FROM a UNION ALL SELECT -v FROM {name})")
            seen.update(self.sql.value(f"TABLE gap_{name}") for _ in range(20))
        self.kill_workers()
        done.set()
        thread.join()

        self.assertEqual((seen, [self.fresh(f"gap_{name}") for name in names]), ({"10"}, [[(10,)]] * 3))
        self.assert_a_continues()


class Failures(WithTwoViews):
    def test_a_dropped_table_needs_no_new_slot(self):
        self.server.sql("CREATE TABLE work (id int)")
        self.session().run("BEGIN; INSERT INTO work VALUES (1)")

        self.server.sql("DROP TABLE b")

        self.fails("sum_b", "does not exist")
        self.assert_a_continues()

    def test_a_refresh_resumes_a_view_whose_table_has_returned(self):
        self.server.sql("DROP TABLE b")
        self.fails("sum_b", "does not exist")
        self.refuses("REFRESH MATERIALIZED VIEW sum_b", "55000", "does not exist")
        self.fails("sum_b", "does not exist")

        self.server.sql("CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO b VALUES (5, 6)")

        self.assertEqual(self.fresh("sum_b"), [(6,)])

    def test_a_replaced_table_is_copied_again(self):
        self.server.sql("DROP TABLE b; CREATE TABLE b (LIKE a INCLUDING ALL); INSERT INTO b VALUES (5, 6)")

        self.becomes("sum_b", "6")
        self.assert_a_continues()

    def test_a_table_that_leaves_the_publication_is_copied_again(self):
        (name,) = self.server.sql("SELECT pubname FROM pg_publication")

        self.server.sql(f"ALTER PUBLICATION {name} DROP TABLE b; UPDATE b SET v = 6")

        self.becomes("sum_b", "6")
        self.assert_a_continues()

    def test_a_view_of_two_tables_stops_and_warns_while_one_is_copied_again(self):
        self.view("gap", "SELECT a.v - b.v FROM a JOIN b USING (id)")
        self.server.sql("CREATE TABLE work (id int)")
        writer = self.session()
        writer.run("BEGIN; INSERT INTO work VALUES (1)")

        self.server.sql("ALTER TABLE b ALTER v TYPE bigint USING v + 0; ALTER TABLE b ALTER v TYPE int USING v + 0")
        self.until(lambda: "snapshot of" in self.read("gap"), "reads warn")
        self.server.sql("UPDATE a SET v = 20; UPDATE b SET v = 20")
        self.becomes("sum_a", "20")
        self.assertRegex(self.read("gap"), r"^0\[.*rewrote")
        writer.run("COMMIT")

        self.assertEqual((self.fresh("sum_b"), self.fresh("gap")), ([(20,)], [(0,)]))
        self.becomes("gap", "0")

    def test_a_failure_is_ascribed_to_its_table_among_many(self):
        names = [f"t{number}" for number in range(10)]
        for name in names:
            self.add_table(name)
        self.view("many", "SELECT sum(v) FROM (" + " UNION ALL ".join(f"SELECT v FROM {name}" for name in names) + ")")

        self.server.sql("ALTER TABLE b ALTER v TYPE int USING v + 1")

        self.becomes("sum_b", "11")
        self.assert_a_continues()

    def test_a_table_that_loses_its_key_can_be_updated_again(self):
        self.server.sql("ALTER TABLE b DROP CONSTRAINT b_pkey")

        self.until(lambda: self.published() == ["a"], "the table is no longer published")
        self.server.sql("UPDATE b SET v = 6")
        self.assert_a_continues()

    def test_a_table_that_becomes_a_partition_of_another_fails_only_views_of_the_two(self):
        self.server.sql("CREATE TABLE whole (LIKE a INCLUDING ALL) PARTITION BY LIST (id)")
        self.declare("whole")
        self.view("sum_whole", "SELECT sum(v) FROM whole")

        self.server.sql("ALTER TABLE whole ATTACH PARTITION b DEFAULT")

        self.until(lambda: "is a partition of" in self.read("sum_b") + self.read("sum_whole"), "a read names the cause")
        self.assert_a_continues()

    @harness.long_test
    def test_a_refresh_reports_why_a_table_cannot_be_copied(self):
        self.use_named_publication()
        self.server.sql("ALTER PUBLICATION chosen DROP TABLE b")
        self.until(lambda: "does not contain" in self.read("sum_b"), "reads name the cause")

        self.refuses("REFRESH MATERIALIZED VIEW sum_b", "55000", "does not contain")

        self.server.sql("ALTER PUBLICATION chosen ADD TABLE b; UPDATE b SET v = 6")
        self.becomes("sum_b", "6")

    def test_a_revoked_privilege_does_not_prevent_the_rebuild_of_another_view(self):
        self.use_named_publication()
        self.server.sql("REVOKE SELECT ON b FROM trusted")

        self.sql.run("ALTER MATERIALIZED VIEW sum_a REBUILD")

        self.server.sql("UPDATE a SET v = 5; UPDATE b SET v = 6")
        self.assertEqual((self.fresh("sum_a"), self.fresh("sum_b")), ([(5,)], [(6,)]))
