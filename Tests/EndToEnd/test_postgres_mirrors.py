"""Copies PostgreSQL tables, and checks that each difference is corrected, refused or reported."""
import subprocess
import unittest

import harness
import nodes
from serving import eventually
from test_postgres import STATE, Base, pg, rows, table

ITEMS = "CREATE TABLE s (id int PRIMARY KEY, v int NOT NULL); INSERT INTO s VALUES (1, 10), (2, 20); CREATE TABLE t (LIKE s INCLUDING ALL);"
RECORDS = '(define-dataflow job (source s (postgres-changes "s")) (sink s (postgres-table "t" :changes true)))'
RESUME = [*STATE, "--resume"]
PUBLICATION = "SELECT pubname FROM pg_publication_tables WHERE tablename = 's' \\gset\n"
PARTITIONED = """CREATE TYPE mood AS ENUM ('sad'); CREATE TABLE s (id int PRIMARY KEY, v int, m mood[]) PARTITION BY LIST (id);
    CREATE TABLE one PARTITION OF s FOR VALUES IN (1); CREATE TABLE two PARTITION OF s FOR VALUES IN (2);
    INSERT INTO s VALUES (1, 1, '{sad}'), (2, 2, NULL); CREATE TABLE t (LIKE s INCLUDING ALL); ALTER TABLE t ALTER m TYPE text[];"""
UNSENT = ["DROP TABLE two",
          "CREATE TABLE three (LIKE s); INSERT INTO three VALUES (3, 3); ALTER TABLE s ATTACH PARTITION three FOR VALUES IN (3)",
          "ALTER TABLE s ALTER v TYPE int USING v * 2", "ALTER TYPE mood RENAME VALUE 'sad' TO 'glad'", "TRUNCATE three"]
THIRD = "0." + "3" * 20


def setUpModule():
    pg.settings["max_replication_slots"] = "30"
    unittest.enterModuleContext(pg)


def changes(name, columns=""):
    return table(name, columns).replace("'postgres'", "'postgres-cdc'")


def copy(source="", sink=""):
    return f'(define-dataflow job (source s (postgres-table "s" {source})) (sink s (postgres-table "t" {sink})))'


MIRROR = changes("s") + table("t") + "INSERT INTO t SELECT * FROM s;"


class Copies(Base):
    def test_weir_does_not_link_libpq(self):
        libraries = subprocess.check_output(["ldd", harness.WEIR], text=True)
        self.assertIn("libc.so", libraries)
        self.assertNotIn("libpq", libraries)

    def test_a_numeric_is_written_and_copied_with_all_its_digits(self):
        pg.sql("CREATE TABLE s (v numeric, list numeric[]); CREATE TABLE t (LIKE s)")
        self.run_job(table("s") + f"INSERT INTO s (v) VALUES (1e-20), ('{THIRD}'), (1.50), ({10**23})")
        self.assertEqual(pg.sql("UPDATE s SET list = ARRAY[v] RETURNING v"), [f"{1e-20:.20f}", THIRD, "1.50", str(10**23)])
        for text in (table("s") + table("t") + "INSERT INTO t FROM s", copy(":decimals 'text")):
            pg.sql("TRUNCATE t")
            self.assertNotIn("warning", self.run_job(text, "--processes", "2"))
            self.assertEqual(rows("t"), rows("s"))

    def test_a_numeric_in_a_computation_is_rounded_with_a_warning(self):
        pg.sql(f"CREATE TABLE t (v numeric); CREATE TABLE s (v numeric PRIMARY KEY); INSERT INTO s VALUES ({THIRD})")
        source = table("q", "", "query = 'SELECT avg(x) AS v FROM (VALUES (0), (0), (1)) v (x) UNION SELECT 2'")
        log = self.run_job(source + table("t") + f"INSERT INTO t FROM q WHERE v = {THIRD[:-2]}; INSERT INTO t SELECT max(v) FROM q")
        self.assertIn("rounded to 18 decimal places", log)
        self.assertEqual(rows("t"), [THIRD[:-2], "2"])
        self.assertIn("would be rounded", self.failure(table("s") + "FROM s"))

    def test_wide_numbers_and_uuids_are_compared_by_value(self):
        uuid = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
        pg.sql(f"CREATE TABLE s (v numeric(50, 2), u uuid); INSERT INTO s VALUES (9, '{uuid}'), (10, '{uuid}')")
        self.assertEqual(self.query(table("s") + f"SELECT max(v) FROM s WHERE u = '{uuid}'"), ["10.00"])
        self.assertEqual(self.query(table("s", "u UUID") + f"SELECT count(*) FROM (FROM s) WHERE u IN ('{uuid}', 'x')"), ["2"])

    def test_records_keep_times_and_bytes_or_are_refused(self):
        pg.sql(r"""CREATE TABLE s (at timestamp PRIMARY KEY, b bytea); CREATE TABLE t (LIKE s INCLUDING ALL);
            INSERT INTO s VALUES ('2024-01-01 00:00:00.0001', '\x5c783431'), ('2024-01-01 00:00:00.0002', '\xff00')""")
        self.assertIn(":times 'micros or 'millis on the sink", self.failure(copy(":times 'micros")))
        self.run_job(copy())
        self.assertEqual(rows("t"), rows("s"))

    def test_json_that_records_cannot_hold_is_refused_until_it_is_accepted(self):
        pg.sql(f"""CREATE TABLE s (a jsonb, b jsonb, c jsonb[], fine jsonb, f float8, id serial PRIMARY KEY);
            INSERT INTO s VALUES ('null', '[{THIRD}]', '{{"null"}}', '[null, "{THIRD}", 0.30000000000000004]');
            INSERT INTO s DEFAULT VALUES; CREATE TABLE t (LIKE s INCLUDING ALL)""")
        for name, problem in ("a", "null would become nil"), ("b", "a float"), ("c", "null would become nil"):
            self.assertRegex(self.failure(RECORDS, "--no-state", "--from-start"), f"column .{name}. .*{problem}")
            self.assertRegex(self.failure(copy()), "column .[abc]. ")
            self.run_job(copy(":json 'parsed :decimals 'rounded", ':key ["id"]'))
            pg.sql(f"UPDATE s SET {name} = NULL")
        self.assertNotIn("warning", self.run_job(copy("", ':key ["id"]')))
        self.assertEqual(rows("t"), rows("s"))

    def test_numbers_out_of_range_and_null_keys_are_skipped(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, v numeric(3, 1), n int)")
        self.add({"k": 1, "v": 1.25, "n": 1}, {"k": 2, "v": 1000}, {"v": 1}, {"k": 3, "n": 2**40})
        for mode in ("batch", "stream"):
            log = self.run_job(table("t", "", "on_error = 'skip'") + "INSERT INTO t FROM 'in.jsonl'", "--mode", mode)
            self.assertIn("skipped 3 rows", log)
            self.assertEqual(pg.sql("DELETE FROM t RETURNING *"), ["1|1.3|1"])

    def test_a_query_may_end_with_a_semicolon_and_comments(self):
        self.assertEqual(self.query(table("q", "", "query = 'SELECT '';--'' a -- ;\n, 2 b; /* ; */ -- c;'") + "FROM q"), [";--,2"])

    def test_rows_that_remain_in_a_table_are_reported(self):
        pg.sql(ITEMS + "CREATE TABLE u (id int CHECK (id < 0), v int)")
        for text in (table("s") + table("t") + table("u") + "INSERT INTO t FROM s; INSERT INTO u FROM s",
                     copy()[:-1] + '(sink s (postgres-table "u")))'):
            pg.sql("TRUNCATE t")
            log = self.failure(text, "--overwrite")
            self.assertIn("the table t keeps its rows", log)
            self.assertRegex(log, r"to (PostgreSQL table )?t .*was already committed")

    def test_a_short_password_is_not_masked_inside_words(self):
        log = self.failure(table("missing") + "INSERT INTO missing VALUES (1)", "-Dpostgres.password=no")
        self.assertIn("cannot write to PostgreSQL table missing", log)


class Mirrors(Base):
    def mirror(self, text, *options):
        job = self.start(text, *RESUME, *options)
        eventually(lambda: job.poll() is not None or rows("t") == rows("s"), "the rows arrive")
        self.assertIsNone(job.poll(), job.log())
        return job

    def stop(self, job):
        job.terminate()
        self.finish(job)

    def reports(self, job, *texts):
        for text in texts:
            eventually(lambda text=text: text in job.log() or job.poll() is not None, f"the job reports '{text}'")
            self.assertIn(text, job.log())

    def test_state_is_neither_dropped_nor_added_after_the_snapshot(self):
        pg.sql(ITEMS + "CREATE TABLE u (LIKE t INCLUDING ALL)")
        self.stop(self.mirror(MIRROR))
        self.assertIn("no state for u/", self.failure(MIRROR + table("u") + "INSERT INTO u SELECT 1, sum(v) FROM s", *RESUME))
        cast = MIRROR.replace(table("t"), table("t", "id INT, v DECIMAL(9, 0)"))
        self.assertIn("CAST(v AS DECIMAL(9,0))", self.failure(cast, *RESUME))
        pg.sql("ALTER TABLE s ALTER v TYPE bigint; UPDATE s SET v = 11 WHERE id = 1")
        for options in ([], ["--allow-drop"]):
            log = self.failure(MIRROR, *RESUME, *options)
            self.assertIn("to take a new snapshot", log)
            self.assertNotIn("--allow-drop", log)
        self.mirror(MIRROR.replace(changes("s"), changes("s", "id INT, v INT")))

    def test_a_numeric_is_mirrored_exactly_beside_a_computation(self):
        pg.sql(ITEMS.replace("v int", "v numeric") + "CREATE TABLE u (id int PRIMARY KEY, v numeric)")
        job = self.mirror(MIRROR + table("u") + "INSERT INTO u SELECT 1, min(v) FROM s", "--processes", "2")
        pg.sql("UPDATE s SET v = v / 30")
        self.expect("t", rows("s"))
        self.expect("u", [f"1|{THIRD[:-2]}"])
        self.reports(job, "rounded to 18 decimal places")

    def test_records_need_the_key_of_the_sink(self):
        pg.sql(ITEMS)
        for change in ("ADD UNIQUE (v); ALTER TABLE s REPLICA IDENTITY USING INDEX s_v_key",
                       "DROP CONSTRAINT s_pkey, ADD PRIMARY KEY (id) DEFERRABLE, REPLICA IDENTITY FULL"):
            pg.sql(f"ALTER TABLE s {change}")
            self.assertIn("could be lost or duplicated", self.failure(RECORDS.replace("true", "true :on-error 'skip")))
        self.assertEqual(rows("t"), [])

    def test_a_gap_in_the_publication_prevents_a_resume(self):
        pg.sql(ITEMS)
        self.stop(self.mirror(MIRROR))
        pg.sql(PUBLICATION + "ALTER PUBLICATION :pubname DROP TABLE s; INSERT INTO s VALUES (3, 3); ALTER PUBLICATION :pubname ADD TABLE s")
        self.assertIn("changes of s may be missing", self.failure(MIRROR, *RESUME))

    def test_a_job_follows_the_changes_that_the_server_does_not_send(self):
        for options in [], RESUME, [*RESUME, "--processes", "2"]:
            with self.subTest(options=options):
                self.setUp()
                pg.sql(PARTITIONED)
                job = self.start(MIRROR, *options)
                for statement in "SELECT", *UNSENT:
                    pg.sql(statement)
                    self.expect("t", rows("s"))
                self.stop(job)
                self.assertNotIn("may be wrong", job.log())

    def test_a_resumed_job_follows_them_however_early_it_is_killed(self):
        pg.sql(PARTITIONED)
        job = self.mirror(MIRROR)
        for statement in UNSENT:
            job.kill()
            job.wait()
            pg.sql(statement)
            job = self.mirror(MIRROR)
        pg.sql("UPDATE s SET v = 5")
        self.expect("t", rows("s"))

    def test_a_resumed_job_reads_a_table_again_only_after_such_a_change(self):
        pg.sql(PARTITIONED)
        text = RECORDS.replace('changes "s"', 'changes "s" :unsent-changes \'snapshot')
        self.stop(self.mirror(text))
        pg.sql("""CREATE TABLE four PARTITION OF s FOR VALUES IN (4); INSERT INTO s VALUES (4); ANALYZE s;
            ALTER TYPE mood ADD VALUE 'new'; UPDATE t SET v = 9 WHERE id = 1""")
        self.start(text, *RESUME)
        self.expect("t", ["1|9|{sad}", "2|2|", "4||"])

    def test_a_new_snapshot_keeps_the_transactions_of_two_tables_whole(self):
        pg.sql(PARTITIONED + """CREATE TABLE d (LIKE t INCLUDING ALL); INSERT INTO d SELECT id, -v FROM s;
            CREATE TABLE seen (v bigint); CREATE TABLE u (k int PRIMARY KEY, v bigint);
            CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen VALUES (new.v); RETURN new; END $$;
            CREATE TRIGGER note AFTER INSERT OR UPDATE ON u FOR EACH ROW EXECUTE FUNCTION note()""")
        total = "INSERT INTO u SELECT 1, sum(v) FROM (SELECT v FROM s UNION ALL SELECT v FROM d);"
        self.start(changes("s") + changes("d") + table("u") + table("t") + total + "INSERT INTO t FROM s", *RESUME)
        self.expect("t", rows("s"))
        transfers = "BEGIN; UPDATE s SET v = v + 1 WHERE id = 1; UPDATE d SET v = v - 1 WHERE id = 1; COMMIT; SELECT pg_sleep(0.01);"
        pg.sql(transfers * 20 + "ALTER TYPE mood RENAME VALUE 'sad' TO 'glad';" + transfers * 200)
        self.expect("t", rows("s"))
        self.assertEqual(set(rows("seen")), {"0"})

    def test_an_archive_can_ignore_a_dropped_partition(self):
        pg.sql(PARTITIONED)
        self.mirror(MIRROR.replace("table_name = 's'", "table_name = 's', unsent_changes = 'ignore'"))
        pg.sql("DROP TABLE two; UPDATE s SET v = 5")
        self.expect("t", ["1|5|{sad}", "2|2|"])

    def test_nothing_is_published_before_the_snapshot(self):
        for options in [], RESUME:
            with self.subTest(options=options):
                self.setUp()
                pg.sql(ITEMS + "CREATE TABLE u (k int PRIMARY KEY, v bigint CHECK (v > 0))")
                with self.locked("INSERT INTO t VALUES (1, 1)", "SELECT pg_sleep(1.5)") as wait:
                    job = self.start(changes("s") + table("u") + "INSERT INTO u SELECT 1, count(*) FROM s", *options)
                    wait()
                self.expect("u", ["1|2"])
                self.stop(job)

    def test_records_stop_at_an_unsent_change_until_the_program_has_chosen(self):
        pg.sql(ITEMS)
        job = self.mirror(RECORDS)
        pg.sql("ALTER TABLE t ADD c int; ALTER TABLE s ADD c int DEFAULT 7")
        self.finish(job, 1)
        self.assertIn("column c of s was added with a default", job.log())
        self.assertIn(":unsent-changes 'snapshot", self.failure(RECORDS, *RESUME))
        job = self.mirror(RECORDS.replace('changes "s"', 'changes "s" :unsent-changes \'snapshot'))
        pg.sql("ALTER TABLE t ALTER v DROP NOT NULL; ALTER TABLE s DROP v, ADD v int; INSERT INTO s VALUES (3, 8, 30)")
        self.expect("t", ["1||7", "2||7", "3|30|8"])
        pg.sql("ALTER TABLE s ADD d int; UPDATE s SET v = 1")
        self.finish(job, 1)
        self.assertIn('ALTER TABLE public.t ADD "d"', job.log())
        self.assertNotIn("skip", job.log())

    def test_a_foreign_key_between_sinks_is_reported_with_its_removal(self):
        pg.sql(ITEMS + "CREATE TABLE u (id int PRIMARY KEY, v int REFERENCES t DEFERRABLE)")
        text = MIRROR + table("u") + "INSERT INTO u FROM s"
        log = self.failure(text, *RESUME)
        self.assertRegex(log, "warning: .*run ALTER TABLE public.u DROP CONSTRAINT u_v_fkey")
        pg.sql(log.split("violates")[1].split(" run ")[1].splitlines()[0])
        self.mirror(text)
        self.expect("u", rows("s"))

    def test_a_time_to_live_is_not_recommended(self):
        pg.sql(ITEMS)
        plan = MIRROR.replace("INSERT", "EXPLAIN INSERT")
        self.assertNotIn("state_ttl", self.run_job(plan))
        self.assertIn("deletions of these rows are lost", self.run_job("SET state_ttl = '1 s';" + plan))


class MirrorOnNode(Base, harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--allow-hosts", f"127.0.0.1:{pg.port}"])

    def test_a_cancelled_job_keeps_its_slot_and_its_fingerprint(self):
        pg.sql(ITEMS)
        job = self.submit("mirror.sql", MIRROR, f"-Dpostgres.url={self.url}")
        eventually(lambda: "slot retains" in self.weir("why", job).stdout, "the slot is reported")
        self.assertIn("slot still retains the log", self.weir("cancel", job).stderr)
        self.weir("job", job, "--wait", check=False)
        pg.sql("ALTER TABLE s ALTER v TYPE int USING v * 2")
        self.submit("mirror.sql", MIRROR, f"-Dpostgres.url={self.url}", "--from", job)
        self.expect("t", ["1|20", "2|40"])
