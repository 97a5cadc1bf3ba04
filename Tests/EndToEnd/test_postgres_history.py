"""Restores, promotes and migrates the PostgreSQL databases of running jobs."""
import shutil
import signal
import subprocess

import harness
import nodes
import pgwire
import test_postgres_changes as capture
from limits import WAIT_SECONDS
from postgres_server import VERSION, Server
from serving import eventually
from test_postgres import FOLLOWED, table

DIVERGED = "differs from the one that the job has read"
OTHER_WRITES = "CREATE TABLE other AS SELECT generate_series(1, 20000); DROP TABLE other;"


class PostgresRestores(capture.WithDatabase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.enterClassContext(Server())

    def copy_data(self, source, target):
        self.server.kill(signal.SIGINT)
        shutil.rmtree(self.server.folder / target, ignore_errors=True)
        subprocess.run(["cp", "-a", source, target], cwd=self.server.folder, check=True)
        self.server.start()

    def test_a_restored_source_stays_refused_after_its_log_has_grown(self):
        self.begin("--processes", "2")
        self.copy_data("data", "copy")
        self.sql(OTHER_WRITES + "UPDATE t SET v = 1")
        self.agrees()

        self.copy_data("copy", "data")

        self.fails("restored to an earlier state")
        for writes in (OTHER_WRITES * 2, "UPDATE t SET v = 2"):
            self.sql(writes)
            self.start(capture.COPY, "--processes", "2")
            self.fails(DIVERGED)
        self.forget()
        self.start(capture.COPY)
        self.agrees()

    def test_a_change_that_a_restore_has_put_before_the_checkpoint_is_not_skipped(self):
        self.begin()
        self.copy_data("data", "copy")
        position, = self.sql(OTHER_WRITES + "SELECT pg_current_wal_lsn()")
        self.until(lambda: self.sql(f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{position}'"), "the slot advances")
        self.stop()

        self.copy_data("copy", "data")
        self.sql("UPDATE t SET v = 2;" + OTHER_WRITES * 2)

        self.start(capture.COPY)
        self.fails(DIVERGED)

    def test_a_restored_sink_is_refused_until_its_contents_are_accepted(self):
        def deliver(count):
            with open(self.directory / "in.jsonl", "a") as file:
                file.write('{"k": 1}\n')
            self.until(lambda: len(self.sql("TABLE t")) == count, "the row arrives")

        program = FOLLOWED + table("t") + "INSERT INTO t FROM f"
        self.sql("CREATE TABLE t (k int, v int)")
        self.write("in.jsonl", "")
        self.start(program)
        deliver(1)
        self.copy_data("data", "copy")
        deliver(2)
        self.stop()

        self.copy_data("copy", "data")

        for _ in range(2):
            self.start(program)
            self.fails("the database may have lost rows")
        self.start(program, "--allow-duplicates")
        deliver(2)

    def test_exchanged_columns_stop_the_job_even_if_they_are_changed_back(self):
        exchange = "BEGIN; ALTER TABLE t RENAME v TO x; ALTER TABLE t RENAME w TO v; ALTER TABLE t RENAME x TO w; COMMIT;"
        program = capture.source(columns="(id INT, v INT)") + capture.maintaining("FROM t")
        self.sql(capture.ITEMS + "ALTER TABLE t ADD w int DEFAULT 7")
        self.start(program)
        self.agrees()

        self.sql(exchange)

        self.fails("replaced by another column")
        for step in ("INSERT INTO t VALUES (3, 4, 5)", exchange):
            self.sql(step)
            self.start(program)
            self.fails("replaced by another column")

    def test_a_view_with_a_replaced_column_is_rebuilt_by_repeating_its_definition(self):
        self.sql(capture.ITEMS + "ALTER TABLE t ADD w int DEFAULT 7")
        node = nodes.Node(harness.WEIR, self.directory / "node", options=[*nodes.SQL, "--allow-hosts", f"127.0.0.1:{self.server.port}"])
        self.addCleanup(node.start().stop)
        client = self.enterContext(pgwire.Connection(node.sql_port))
        definition = "CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT sum(v)::INT AS v FROM t"
        client.run(capture.source(options=f", url = '{self.server.url()}'") + definition)

        self.sql("BEGIN; ALTER TABLE t DROP v; ALTER TABLE t RENAME w TO v; COMMIT")
        eventually(lambda: "replaced by another column" in (client.value("SELECT error FROM weir.views") or ""), "the view reports it")
        client.run(definition)

        self.assertEqual(client.run("SELECT v::TEXT AS v FROM total"), client.run("SELECT '14' AS v"))


class PostgresStandbys(capture.WithDatabase):
    def setUp(self):
        self.forget()

    def start_servers(self, version, **settings):
        self.server = self.enterContext(Server(version))
        self.sql(capture.ITEMS + "CREATE TABLE u (LIKE t INCLUDING ALL); SELECT pg_create_physical_replication_slot('standby', true)")
        self.standby = self.enterContext(Server(version, self.server, primary_slot_name="standby", hot_standby_feedback="on", **settings))
        self.url = f"postgresql://postgres@127.0.0.1:{self.server.port},127.0.0.1:{self.standby.port}/postgres"

    def synchronise(self):
        def has_slot():
            self.sql("SELECT pg_log_standby_snapshot(); UPDATE t SET v = v + 1")
            return self.standby.sql("SELECT 1 FROM pg_replication_slots WHERE NOT temporary")

        self.agrees()
        self.until(has_slot, "the standby has the slot")

    def promote(self):
        self.server = self.standby
        self.sql("SELECT pg_promote()")

    def test_a_source_and_a_sink_continue_after_a_switchover(self):
        self.start_servers(18, sync_replication_slots="on")
        self.start(capture.COPY + table("u") + "INSERT INTO u FROM t", url=self.url)
        self.synchronise()
        self.sql("INSERT INTO t VALUES (3, 3)")

        self.server.kill(signal.SIGINT)
        self.says("the server is a standby")
        self.promote()
        self.sql("DELETE FROM t WHERE id = 1")

        self.agrees()
        self.until(lambda: self.sql("TABLE u ORDER BY 1") == self.sql("TABLE t ORDER BY 1"), "the sink has all changes")
        self.assertNotIn("may be wrong", self.job.log)

    def test_a_job_names_the_standby_for_which_its_slot_waits(self):
        self.server = self.enterContext(Server(18))
        self.begin()

        self.sql("""SELECT pg_create_physical_replication_slot('absent', true);
            ALTER SYSTEM SET synchronized_standby_slots = 'absent'; SELECT pg_reload_conf()""")

        self.until(lambda: self.sql("UPDATE t SET v = v + 1") or "slot absent" in self.weir("why", "./state/job").stdout, "it is named")
        self.sql("ALTER SYSTEM RESET synchronized_standby_slots; SELECT pg_reload_conf()")
        self.agrees()
        self.until(lambda: "slot absent" not in self.weir("why", "./state/job").stdout, "the warning ends")

    def test_the_error_of_a_slot_that_was_idle_names_the_timeout(self):
        self.server = self.enterContext(Server(18))
        self.begin()
        self.kill()
        self.sql("ALTER SYSTEM SET idle_replication_slot_timeout = 1; SELECT pg_reload_conf()")
        eventually(lambda: self.sql("CHECKPOINT; SELECT 1 FROM pg_replication_slots WHERE invalidation_reason > ''"), "the slot is lost")

        self.start(capture.COPY)

        self.fails("raise idle_replication_slot_timeout")

    def test_a_failover_that_loses_transactions_stops_the_job(self):
        self.start_servers(18, sync_replication_slots="on")
        self.start(capture.COPY, url=self.url)
        self.synchronise()
        self.standby.kill(signal.SIGINT)
        self.sql("INSERT INTO t VALUES (3, 3)")
        self.agrees()
        self.kill()

        self.server.kill()
        self.standby.start()
        self.promote()
        self.sql(OTHER_WRITES)

        self.start(capture.COPY, url=self.url)
        self.fails(DIVERGED)

    def test_a_query_can_prefer_a_standby_and_a_sink_waits_for_its_promotion(self):
        self.start_servers(VERSION)
        source = f"url = '{self.url}?target_session_attrs=prefer-standby', query = 'SELECT pg_is_in_recovery()::int AS id, 0 AS v'"
        self.start(table("q", "", source) + table("u") + "INSERT INTO u FROM q", state=[])
        self.assertEqual(self.job.process.wait(WAIT_SECONDS), 0, self.job.log)
        self.assertEqual(self.sql("TABLE u"), ["1|0"])

        self.start(table("u") + "INSERT INTO u VALUES (2, 2)", state=[], url=self.standby.url())
        self.until(lambda: "the server is a standby" in self.job.log, "the job waits")
        self.promote()

        self.assertEqual(self.job.process.wait(WAIT_SECONDS), 0, self.job.log)
