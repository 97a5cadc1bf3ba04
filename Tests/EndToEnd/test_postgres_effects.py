"""Checks what Weir changes in a PostgreSQL server, and that the server's other clients can continue to work."""
import subprocess
import unittest

import postgres_server
import test_postgres_changes as capture
from serving import eventually
from test_postgres import FOLLOWED, STATE, Base, pg, rows, table
from test_postgres_mirrors import ITEMS, MIRROR

INVENTORY = """SELECT 'relation', relname, relreplident, relacl, reloptions FROM pg_class WHERE relnamespace <> 'pg_toast'::regnamespace;
    SELECT 'publication', pubname FROM pg_publication; SELECT 'slot', slot_name FROM pg_replication_slots;
    SELECT name, setting FROM pg_settings; TABLE pg_db_role_setting; TABLE pg_file_settings; TABLE pg_roles; TABLE pg_extension;
    TABLE pg_trigger; TABLE pg_event_trigger; TABLE pg_prepared_xacts; SELECT oid FROM pg_proc; TABLE s;
    SELECT nspname FROM pg_namespace WHERE nspname !~ '^pg_(toast_)?temp'"""
SESSION = """SELECT string_agg(name, ',') FROM (SELECT name FROM pg_settings
    WHERE source = 'session' AND name !~ '^(application_name|transaction_isolation)$'
    UNION SELECT relname FROM pg_class WHERE relpersistence = 't' UNION SELECT name FROM pg_prepared_statements) remains"""


def setUpModule():
    unittest.enterModuleContext(pg)


class PostgresEffects(Base):
    def test_the_server_differs_only_by_the_documented_objects(self):
        pg.sql(ITEMS)
        before = set(pg.sql(INVENTORY))

        def difference():
            eventually(lambda: not pg.sql("SELECT 1 FROM pg_stat_activity WHERE application_name ~ '^weir'"), "the sessions end")
            return sorted(" ".join(row.split("|")[:2]) for row in before ^ set(pg.sql(INVENTORY)))

        self.query(table("s") + "FROM s")
        self.assertEqual(difference(), [])
        job = self.start(MIRROR, *STATE)
        self.expect("t", rows("s"))
        job.terminate()
        self.finish(job)
        slot, = pg.sql("SELECT slot_name FROM pg_replication_slots")
        markers = ["relation weir_deliveries", "relation weir_deliveries_pkey"]
        self.assertEqual(difference(), [f"publication {slot}", *markers, f"slot {slot}"])
        subprocess.run([job.args[0], "postgres", "slots", self.url, "--drop", slot], check=True, capture_output=True)
        self.assertEqual(difference(), markers)

    def test_pooled_sessions_and_jobs_keep_their_own_settings(self):
        pg.sql("""CREATE TABLE s (k int PRIMARY KEY, x float8); INSERT INTO s VALUES (1, 0.30000000000000004);
            CREATE TABLE t (LIKE s INCLUDING ALL); ALTER ROLE postgres SET extra_float_digits = 0;
            ALTER ROLE postgres SET default_transaction_isolation = serializable; ALTER ROLE postgres SET synchronous_commit = off""")
        self.addCleanup(pg.sql, "ALTER ROLE postgres RESET ALL")
        self.url = self.enterContext(pg.pooler())
        self.add({"k": 1, "v": 2})

        self.run_job(table("s") + table("t") + "INSERT INTO t FROM s")
        self.run_job(table("q", "", "query = 'SELECT 3 k, x FROM s;'") + table("t") + "INSERT INTO t FROM q")
        self.start(FOLLOWED + table("s") + table("t") + "INSERT INTO t SELECT v, x FROM f JOIN s USING (k)", *STATE)

        self.expect("(SELECT t.k FROM t JOIN s USING (x))", ["1", "2", "3"])
        # The pooler uses its sessions in turn.
        remains = subprocess.check_output([pg.programs / "psql", "-XAt", self.url, *["-c", SESSION] * 20], env=postgres_server.ENVIRONMENT)
        self.assertEqual(remains.strip(), b"")

    def test_a_refusal_by_a_pooler_is_not_an_outage(self):
        pg.sql(ITEMS)
        with pg.pooler() as url:
            for self.url, text in ((url, "URL of the server itself"), (url + "x", "no such database"),
                                   (url.replace("sesame", "mistaken"), "postgres.password@FILE")):
                self.assertIn(text, self.failure(MIRROR))
        with pg.pooler("statement") as self.url:
            self.assertIn("pool_mode", self.failure(table("s") + "FROM s"))

    def test_a_stream_warns_about_an_unlogged_table(self):
        pg.sql("CREATE UNLOGGED TABLE t (k int)")
        self.add({"k": 1})
        job = (table("t") + "INSERT INTO t FROM 'in.jsonl'", "--mode", "stream")

        pg.sql(self.run_job(*job).split("; run ")[1].splitlines()[0])

        self.assertNotIn("unlogged", self.run_job(*job))

    def test_a_truncated_or_replaced_sink_table_is_reported_until_that_is_accepted(self):
        pg.sql("CREATE TABLE t (k int, v int)")

        def resume():
            self.add({"k": 1, "v": 1})
            log = self.run_job(FOLLOWED + table("t") + "INSERT INTO t FROM f", *STATE, "--resume", "--until-idle", "200ms")
            return " ".join(log.split())

        resume()
        pg.sql("VACUUM FULL t; DELETE FROM t")
        self.assertNotIn("not written again", resume())
        for change, words in (("TRUNCATE t", "was truncated"), ("DROP TABLE t; CREATE TABLE t (k int, v int)", "was replaced")):
            pg.sql(change)

            self.assertIn(words, resume())
            log = resume()

            self.assertIn(words, log)
            self.assertIn("degraded", log)
            pg.sql(log.split("to accept that, run ")[1].split(" and restart")[0])
            self.assertNotIn("not written again", resume())

    def test_a_truncation_for_which_a_sink_waits_is_noticed_behind_a_view(self):
        pg.sql("CREATE TABLE s (k int, v int); CREATE VIEW t AS TABLE s")
        self.add({"k": 1, "v": 1})
        job = self.start(FOLLOWED + table("t") + "INSERT INTO t FROM f", *STATE)
        self.expect("t", ["1|1"])

        with self.locked("TRUNCATE s"):
            self.add({"k": 2, "v": 2})

        self.expect("t", ["2|2"])
        self.assertIn("was truncated", job.log())

    def test_a_truncated_partition_is_reported_but_a_new_one_is_not(self):
        pg.sql("""CREATE TABLE t (k int, v int) PARTITION BY LIST (k);
            CREATE TABLE one PARTITION OF t FOR VALUES IN (1); CREATE TABLE two PARTITION OF t FOR VALUES IN (2)""")
        job = (FOLLOWED + table("t") + "INSERT INTO t FROM f", *STATE, "--resume", "--until-idle", "200ms")
        self.add({"k": 1, "v": 1}, {"k": 2, "v": 2})
        self.run_job(*job)
        pg.sql("CREATE TABLE three PARTITION OF t FOR VALUES IN (3)")
        self.assertNotIn("was truncated", self.run_job(*job))

        pg.sql("TRUNCATE one")

        self.assertIn("was truncated", self.run_job(*job))

    def test_a_sink_does_not_publish_its_markers_to_a_subscriber_that_lacks_them(self):
        source = self.enterContext(postgres_server.Server())
        subscriber = self.enterContext(postgres_server.Server())
        source.sql("CREATE TABLE t (k int); CREATE PUBLICATION everything FOR ALL TABLES")
        subscriber.sql(f"CREATE TABLE t (k int); CREATE SUBSCRIPTION copy CONNECTION '{source.url()}' "
                       "PUBLICATION everything WITH (slot_name = 'other')")
        eventually(lambda: source.sql("SELECT 1 FROM pg_stat_replication WHERE application_name = 'copy'"), "it subscribes")
        self.url, insert = source.url(), table("t") + "INSERT INTO t VALUES (1)"

        create = self.failure(insert).split("then here, run ")[1].splitlines()[0]
        for server in subscriber, source:
            server.sql(create)
        self.run_job(insert)

        eventually(lambda: subscriber.sql("TABLE t") == ["1"], "the row is replicated")

    def test_an_upsert_keeps_an_identity_and_refuses_to_change_it(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, n int GENERATED ALWAYS AS IDENTITY, v int); INSERT INTO t (k) VALUES (1)")

        keyed = table("t", "", "key = 'k'")

        self.run_job(keyed + "INSERT INTO t VALUES (1, 1, 5), (2, 7, 6)")

        self.assertIn("GENERATED ALWAYS", self.failure(keyed + "INSERT INTO t VALUES (1, 9, 0)"))
        self.assertEqual(rows("t"), ["1|1|5", "2|7|6"])

    def test_computing_with_the_text_of_another_type_is_refused(self):
        pg.sql("""CREATE EXTENSION citext; CREATE COLLATION folded (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
            CREATE TABLE s (e citext, r int4range, c text COLLATE folded); INSERT INTO s VALUES ('A', '[1,2)', 'A'), ('a', NULL, 'a')""")
        for query in ("SELECT lower(r) FROM s", "FROM s WHERE c = 'a'", "FROM s UNION FROM s",
                      "WITH w AS (FROM s) SELECT 1 FROM w a JOIN w b USING (c)", "FROM s ORDER BY r"):
            self.assertIn("has its own rules", self.failure(table("s") + query), query)
        folded = table("s") + "SELECT count(DISTINCT lower(e || '')) FROM s"
        self.assertNotIn("warning", self.run_job(folded + "; FROM s WHERE r IS NOT NULL"))
        self.assertEqual(self.query(folded), ["1"])


class PostgresPublications(capture.WithDatabase):
    GENERATED = "ALTER TABLE t REPLICA IDENTITY FULL, ADD g int GENERATED ALWAYS AS (v + 1)"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.enterClassContext(postgres_server.Server(18, max_replication_slots="20"))

    def test_a_stored_generated_column_neither_blocks_updates_nor_enters_records(self):
        self.sql("""CREATE TABLE t (g int GENERATED ALWAYS AS (v + 1) STORED, id int PRIMARY KEY, v int);
            INSERT INTO t (id, v) VALUES (1, 1)""")
        self.start("""(define-dataflow job (source t (postgres-changes "t")) (sink t (distributed-path "out" :format 'json)))""")
        self.until(self.records, "the snapshot is published")

        self.sql("UPDATE t SET v = 2; ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET v = 3")

        self.until(lambda: len(self.records()) == 3, "the changes are published")
        self.assertCountEqual([(record["key"], record["after"]) for record in self.records()],
                              [({"id": 1}, {"id": 1, "v": v}) for v in (1, 2, 3)])

    def test_the_publication_of_an_earlier_version_is_corrected_without_a_warning(self):
        self.begin()
        self.until(lambda: "max_slot_wal_keep_size" in self.job.log, "the job has examined its slot and its publication")
        self.sql(f"ALTER PUBLICATION {self.leftovers()[1]} SET (publish_generated_columns = none)")
        self.sql("UPDATE t SET v = v + 1")
        self.agrees()
        self.stop()
        self.sql(f"INSERT INTO t VALUES (3, 3); {self.GENERATED} STORED")

        for _ in range(2):
            self.start(capture.COPY)
            self.agrees()
            self.sql("UPDATE t SET v = v + 1")
            self.agrees()
            self.stop()
            self.assertNotIn("may be wrong", self.job.log)

    def test_unpublished_generated_columns_are_refused_with_a_remedy(self):
        for setup, options in (("VIRTUAL", ""), ("STORED; CREATE PUBLICATION p FOR TABLE t", ", publication = 'p'")):
            self.setUp()
            self.sql(f"{capture.ITEMS} {self.GENERATED} {setup}")
            program = capture.source(options=options) + capture.maintaining("FROM t")
            self.start(program)
            self.fails("generated column")

            self.sql(self.job.log.split(" run ")[1].splitlines()[0])
            self.start(program)
            self.agrees()
            self.sql("UPDATE t SET v = 0")
            self.stop()

    def test_a_migration_that_removes_the_replica_identity_disables_the_publication(self):
        for migration in ("ALTER TABLE t DROP CONSTRAINT t_pkey", "ALTER TABLE part REPLICA IDENTITY NOTHING",
                          f"BEGIN; ALTER TABLE part REPLICA IDENTITY FULL; {self.GENERATED} VIRTUAL; COMMIT"):
            self.forget()
            self.sql("""DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY LIST (id);
                CREATE TABLE part PARTITION OF t DEFAULT; INSERT INTO t VALUES (1, 1)""")
            self.start(capture.source(options=", slot = 'reused'") + capture.maintaining("FROM t"))
            self.agrees()

            self.sql(migration)

            self.fails("has disabled its publication")
            self.sql("UPDATE t SET v = 2; DELETE FROM t")
            self.stop()

    def test_a_named_publication_that_blocks_updates_is_left_alone_and_reported(self):
        self.sql(capture.ITEMS + "CREATE PUBLICATION shared FOR TABLE t")
        self.start(capture.source(options=", publication = 'shared'") + capture.maintaining("FROM t"))
        self.agrees()

        self.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")

        self.fails("while the publication shared has it")
        self.sql("ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET v = 2")

    def test_a_migration_during_the_wait_for_the_slot_disables_the_publication(self):
        self.sql(capture.ITEMS)
        with subprocess.Popen(self.server.command("psql", "-qXAt"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            print("BEGIN; SELECT pg_current_xact_id();", file=session.stdin, flush=True)
            session.stdout.readline()
            self.start(capture.COPY)
            self.until(lambda: self.sql("SELECT 1 FROM pg_replication_slots"), "the job waits for its slot")

            self.sql("ALTER TABLE t DROP CONSTRAINT t_pkey")

            self.fails("has disabled its publication")
            self.sql("UPDATE t SET v = 2")

    def test_a_job_never_becomes_a_synchronous_standby(self):
        self.begin()
        self.addCleanup(self.sql, "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()")
        self.sql("ALTER SYSTEM SET synchronous_standby_names = '*'; SELECT pg_reload_conf()")
        confirming = "SELECT 1 FROM pg_stat_replication WHERE flush_lsn IS NOT NULL"
        self.until(lambda: not self.sql(confirming), "the job withdraws its confirmation")
        update = "SET synchronous_commit = local; UPDATE t SET v = v + 1; SELECT pg_current_wal_lsn()"
        position, = self.sql(update)

        def has_advanced():
            self.assertEqual(self.sql(confirming), [])
            return self.sql(f"SELECT 1 FROM pg_replication_slots WHERE confirmed_flush_lsn >= '{position}'")

        self.until(has_advanced, "the slot advances")
        self.sql(update)
        self.agrees()
        self.stop()
        self.forget()
        self.start(capture.COPY, state=[])
        self.fails("synchronous_standby_names")
