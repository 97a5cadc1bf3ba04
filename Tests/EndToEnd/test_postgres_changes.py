"""Reads the changes of PostgreSQL tables, and compares the results with the database's own.

Running this file as a program recorded Tests/Released/postgres-changes.
"""
import collections
import json
import os
import re
import shutil
import signal
import subprocess
import tarfile
import unittest

import harness
import serving
from limits import WAIT_SECONDS
from postgres_server import Server

RELEASED = harness.ROOT / "Tests/Released/postgres-changes/data.tar.xz"
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "100ms"]
LARGE = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 300) n)"
ITEMS = "CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 10), (2, 20);"


def source(name="t", columns="", options=""):
    return f"CREATE TABLE {name} {columns} WITH (connector = 'postgres-cdc', table_name = 'public.{name}' {options});\n"


def maintaining(query):
    return f"COPY ({query}) TO 'out' (FORMAT 'debezium-json');"


COPY = source() + maintaining("SELECT id, v FROM t")


def setUpModule():
    WithDatabase.server = unittest.enterModuleContext(Server())


class WithDatabase(harness.WithDirectory):
    def setUp(self):
        self.sql("""SELECT pg_terminate_backend(active_pid, 60000) FROM pg_replication_slots;
                    SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots;
                    SELECT format('DROP PUBLICATION %I', pubname) FROM pg_publication \\gexec
                    DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO public""")
        self.forget()

    def forget(self):
        for name in ("state", "out"):
            shutil.rmtree(self.directory / name, ignore_errors=True)

    def sql(self, script):
        return self.server.sql(script)

    def weir(self, *arguments):
        return subprocess.run([harness.WEIR, *arguments], cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS,
                              env=os.environ | {"WEIR_SERVER": f"127.0.0.1:{self.server.port}"})

    def start(self, program, *options, state=STATE, user="postgres", url=None):
        path = self.write("job.fl" if program.startswith("(") else "job.sql", program)
        self.job = serving.Running(harness.WEIR, self.directory, path, "-D", f"postgres.url={url or self.server.url(user=user)}",
                                   *state, *options)
        self.addCleanup(self.job.stop)

    def kill(self):
        self.job.process.kill()
        self.job.process.wait()

    def until(self, probe, what):
        def check():
            self.assertIsNone(self.job.process.poll(), self.job.log)
            return probe()

        return serving.eventually(check, what)

    def fails(self, text):
        self.assertIn(self.job.process.wait(WAIT_SECONDS), (1, 2), self.job.log)
        self.assertIn(text, self.job.log)

    def records(self):
        return [json.loads(line) for path in sorted(self.directory.glob("out/part-*")) for line in path.read_text().splitlines()]

    def result(self):
        counts = collections.Counter()
        for record in self.records():
            for side, weight in (("before", -1), ("after", 1)):
                if record[side]:
                    counts[json.dumps(record[side])] += weight
        return {row: count for row, count in counts.items() if count}

    def agrees(self, query="SELECT id, v FROM t"):
        expected = dict(collections.Counter(json.dumps(json.loads(row)) for row in self.sql(f"SELECT to_json(q) FROM ({query}) q")))
        self.until(lambda: self.result() == expected, f"the result is {str(expected)[:500]}")

    def begin(self, *options):
        self.sql(ITEMS)
        self.start(COPY, *options)
        self.agrees()

    def says(self, text):
        self.until(lambda: text in self.weir("why", "./state/job").stdout, f"weir why reports '{text}'")

    def stop(self):
        self.job.stop()
        serving.eventually(lambda: not self.sql("SELECT 1 FROM pg_replication_slots WHERE active"), "the slot is free")

    def leftovers(self):
        return self.sql("SELECT slot_name FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication")


class ChangeResults(WithDatabase):
    BALANCES = """SELECT 1 AS id, a, t, b FROM (SELECT sum(abalance) AS a FROM pgbench_accounts) a,
        (SELECT sum(tbalance) AS t FROM pgbench_tellers) t, (SELECT sum(bbalance) AS b FROM pgbench_branches) b"""
    BANK = "".join(source(f"pgbench_{name}") for name in ("accounts", "tellers", "branches")) + maintaining(BALANCES)

    def start_pgbench(self):
        subprocess.run(self.server.command("pgbench", "-i", "-I", "tp", "postgres"), check=True, capture_output=True)
        self.sql("""INSERT INTO pgbench_accounts SELECT generate_series(1, 3000), 1, 0;
                    INSERT INTO pgbench_tellers SELECT generate_series(1, 10), 1, 0; INSERT INTO pgbench_branches VALUES (1, 0)""")
        # This is pgbench's own transaction for fewer accounts.
        script = subprocess.run(self.server.command("pgbench", "--show-script=tpcb-like"), capture_output=True, text=True).stderr
        path = self.write("transfer.sql", script.replace("100000", "3000"))
        load = subprocess.Popen(self.server.command("pgbench", "-n", "-c", "2", "-R", "200", "-T", "600", "-f", str(path), "postgres"),
                                stdout=subprocess.DEVNULL)
        self.addCleanup(load.wait)
        self.addCleanup(load.kill)
        return load

    def assert_balanced(self):
        self.assertEqual([row for record in self.records() if (row := record["after"]) and not row["a"] == row["t"] == row["b"]], [])

    def test_the_balances_of_pgbench_agree_in_every_published_result(self):
        load = self.start_pgbench()
        for count, options in ((6, ["--parallelism", "3"]), (12, ["--processes", "2"])):
            self.start(self.BANK, *options)
            self.until(lambda count=count: len(self.records()) >= count, "results are published")
            self.kill()
        load.kill()
        serving.eventually(lambda: not self.sql("SELECT 1 FROM pg_stat_activity WHERE application_name = 'pgbench'"), "the load ends")
        self.start(self.BANK)

        self.agrees(self.BALANCES)
        self.assert_balanced()
        self.assertEqual(self.sql("SELECT count(*) FROM pg_replication_slots"), ["1"])

    def test_a_job_without_state_publishes_whole_transactions_and_leaves_nothing(self):
        self.start_pgbench()
        program = self.BANK.replace(maintaining(self.BALANCES), f"""
            CREATE TABLE o (id INT, a BIGINT, t BIGINT, b BIGINT) WITH (connector = 'stdout', format = 'debezium-json');
            INSERT INTO o {self.BALANCES};""")
        self.records = lambda: [json.loads(line) for line in re.findall(r"(?m)^\{.*\}\n", self.job.log)]
        self.start(program, state=[])
        self.until(lambda: len(self.records()) >= 3, "results are published")
        self.assertEqual(self.sql("SELECT temporary FROM pg_replication_slots"), ["t"])
        self.stop()

        self.assert_balanced()
        self.assertEqual(self.leftovers(), [])

    def test_a_large_copy_takes_effect_once_and_as_a_whole(self):
        query = "SELECT count(*) AS n, sum(length(v)) AS size FROM t"
        self.sql("CREATE TABLE t (v text); ALTER TABLE t REPLICA IDENTITY FULL; INSERT INTO t VALUES ('a')")
        for _ in range(2):
            self.start(source() + maintaining(query))
            self.agrees(query)
            self.sql("COPY t FROM STDIN;\n" + ("x" * 400 + "\n") * 5_000 + "\\.\n")
            self.kill()
        self.start(source() + maintaining(query))

        self.agrees(query)
        self.assertLessEqual({record["after"]["n"] for record in self.records() if record["after"]}, {0, 1, 5_001, 10_001})

    def test_each_replica_identity_follows_updates_of_keys_and_truncation(self):
        names = ["keyed", "whole", "indexed", "keyless", "late", "parts"]
        self.sql("""CREATE TABLE keyed (gone int, id int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * id) STORED, v text);
            ALTER TABLE keyed DROP gone;
            CREATE TABLE whole (id int PRIMARY KEY, v text); ALTER TABLE whole REPLICA IDENTITY FULL;
            CREATE TABLE indexed (id int NOT NULL UNIQUE, v text); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_id_key;
            CREATE TABLE keyless (id int, v text); ALTER TABLE keyless REPLICA IDENTITY FULL; INSERT INTO keyless VALUES (2), (2);
            CREATE TABLE late (id int PRIMARY KEY DEFERRABLE, v text); ALTER TABLE late REPLICA IDENTITY FULL;
            CREATE TABLE parts (id int PRIMARY KEY, v text) PARTITION BY RANGE (id); CREATE TABLE high (v text, id int NOT NULL);
            CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (9); ALTER TABLE parts ATTACH PARTITION high DEFAULT""")
        query = " UNION ALL ".join(f"SELECT '{name}' AS name, id, v FROM {name}" for name in names)
        insert = "INSERT INTO @ (id, v) VALUES (1, E'a\\tb\\n\\\\N\\r'), (2, NULL), (3, ''), (4, '__debezium_unavailable_value');"
        steps = [insert, "UPDATE @ SET id = id + 10; DELETE FROM @ WHERE id = 13; UPDATE late SET id = id + 1;",
                 "BEGIN; INSERT INTO @ (id) VALUES (7); TRUNCATE @;" + insert + "SAVEPOINT s; DELETE FROM @; ROLLBACK TO s; COMMIT;"]
        for step in steps:
            self.sql("".join(step.replace("@", name) for name in names))
            if step is insert:
                self.start("".join(map(source, names)) + maintaining(query), "--parallelism", "2")
            self.agrees(query)
        self.assertEqual(self.sql("SELECT puballtables, pubviaroot FROM pg_publication"), ["f|t"])
        self.says("the replication slot retains")
        self.sql("DROP TABLE low")
        self.agrees(query)

    def test_unchanged_large_values_are_kept_until_the_key_changes(self):
        self.sql(f"""CREATE TABLE t (id int PRIMARY KEY, v int, note text, doc jsonb, flags bool[]);
            ALTER TABLE t ALTER flags SET STORAGE EXTERNAL;
            INSERT INTO t VALUES (1, 1, {LARGE}, jsonb_build_array({LARGE}), array_fill(true, ARRAY[4000]))""")
        self.start(source() + maintaining("SELECT * FROM t"))
        for step in ("", "UPDATE t SET v = 2", "ALTER TABLE t REPLICA IDENTITY FULL; UPDATE t SET id = 2"):
            self.sql(step)
            self.agrees("SELECT * FROM t")

        self.sql("ALTER TABLE t REPLICA IDENTITY DEFAULT; UPDATE t SET id = 3")
        self.fails("ALTER TABLE public.t REPLICA IDENTITY FULL")

    def test_records_have_exact_values_and_follow_the_columns(self):
        name = '"a\'b ""c""; --"'
        self.sql(f"""CREATE TABLE {name} (id int PRIMARY KEY, n numeric, at timestamptz, tags text[], note text);
            INSERT INTO {name} VALUES (1, 0.12345678901234567890123, '2024-01-02 03:04:05.678901+01', '{{a,NULL}}', {LARGE})""")
        self.start(f"""(define-dataflow job (source changes (postgres-changes {json.dumps(name)}))
            (sink changes (distributed-path "out" :format 'json)))""", "--parallelism", "1")
        self.until(self.records, "the snapshot is published")
        self.sql("""BEGIN; UPDATE @ SET at = 'infinity'; ALTER TABLE @ DROP n, DROP at, DROP tags, DROP note, ADD ok bool;
            UPDATE @ SET id = 2; ALTER TABLE @ REPLICA IDENTITY FULL; UPDATE @ SET ok = true; TRUNCATE @; COMMIT""".replace("@", name))
        self.until(lambda: len(self.records()) > 1, "the changes are published")

        row = {"id": 1, "n": "0.12345678901234567890123", "at": "2024-01-02T02:04:05.678901+00:00", "tags": ["a", None]}
        self.assertEqual([(record["op"], record["key"], record["before"], record["after"]) for record in self.records()], [
            ("read", {"id": 1}, None, row | {"note": self.sql(f"SELECT {LARGE}")[0]}),
            ("update", {"id": 1}, None, row | {"at": "infinity"}),
            ("delete", {"id": 1}, {"id": 1}, None),
            ("insert", {"id": 2}, None, {"id": 2, "ok": None}),
            ("update", {"id": 2}, {"id": 2, "ok": None}, {"id": 2, "ok": True}),
            ("truncate", None, None, None)])
        self.assertEqual({record["table"] for record in self.records()}, {f"public.{name}"})

    def test_no_row_of_the_snapshot_is_late(self):
        self.sql("CREATE TABLE t (at bigint PRIMARY KEY); INSERT INTO t SELECT 1700000000000 - n * 1000 FROM generate_series(1, 5000) n")
        self.start("""(define-dataflow job (source t (postgres-changes "t") :time (lambda (change) (get (get change :after) :at)))
            (flow counts t (window (tumbling-window "1 min") (group-by :table (aggregate :n (count)))))
            (sink counts (distributed-path "out" :format 'json)))""", "--until-idle", "100ms", "--drain", state=[])

        self.assertEqual(self.job.process.wait(WAIT_SECONDS), 0, self.job.log)
        self.assertEqual(sum(record["n"] for record in self.records()), 5_000)

    def test_an_incompatible_column_stops_the_job_until_it_is_restored(self):
        self.begin()
        self.sql("ALTER TABLE t ADD other text, ALTER v TYPE bigint; UPDATE t SET v = v + 1")
        self.agrees()
        for change, problem, repair in (("ALTER v TYPE text", "has changed to the type text", "ALTER v TYPE int USING v::int"),
                                        ("RENAME v TO w", 'has no column "v"', "RENAME w TO v")):
            self.sql(f"ALTER TABLE t {change}; UPDATE t SET id = id + 10")
            self.fails(problem)
            self.sql(f"ALTER TABLE t {repair}")
            self.start(COPY)
            self.agrees()

        self.sql("ALTER TABLE t DROP v, ADD v int")
        self.fails("was added after the snapshot")
        self.sql("DROP TABLE t;" + ITEMS)
        self.start(COPY)
        self.fails("has been replaced")


class ChangeSlots(WithDatabase):
    def manifests(self):
        return sorted(self.directory.glob("state/job/**/manifest*"), key=lambda path: int(re.findall(r"\d+", path.parent.name)[0]))

    def pass_current_position(self):
        position = self.sql("CREATE TABLE other AS SELECT generate_series(1, 1000); DROP TABLE other; SELECT pg_current_wal_lsn()")[0]
        self.until(lambda: self.sql(f"SELECT confirmed_flush_lsn >= '{position}' FROM pg_replication_slots") == ["t"], "the slot advances")

    def test_the_slot_of_a_quiet_table_advances_and_can_be_dropped(self):
        self.begin()
        self.sql("SELECT pg_create_physical_replication_slot('standby')")
        slot = json.loads(self.weir("postgres", "slots", self.server.url(), "--json").stdout)
        self.assertEqual((slot["state"], slot["tables"]), ("active", "t"))
        self.assertIn("no such slot", self.weir("postgres", "slots", self.server.url(), "--drop", "standby").stderr)
        self.sql("SELECT pg_drop_replication_slot('standby')")
        self.pass_current_position()
        self.until(lambda: "max_slot_wal_keep_size" in self.job.log, "the job advises a limit")
        drop = ["postgres", "slots", self.server.url(), "--drop", slot["name"]]
        self.assertIn("stop its job first", self.weir(*drop).stderr)
        self.stop()

        self.assertEqual(self.weir(*drop).returncode, 0)
        self.assertEqual(self.leftovers(), [])
        self.start(COPY)
        self.fails("no longer exists, so changes are missing")

    def test_the_oldest_retained_checkpoint_resumes_and_an_older_one_is_refused(self):
        self.begin()
        self.stop()
        old = shutil.copytree(self.manifests()[-1].parent, self.directory / self.manifests()[-1].parent.name)
        self.start(COPY, "--retained-checkpoints", "6")
        self.pass_current_position()
        self.sql("UPDATE t SET v = 0")
        self.agrees()
        self.stop()
        for path in self.manifests()[1:]:
            path.write_text("damaged")
        self.sql("INSERT INTO t VALUES (3, 30)")
        self.start(COPY, "--allow-duplicates")
        self.until(lambda: '{"id": 3, "v": 30}' in self.result(), "the job resumes")
        self.stop()

        self.forget()
        self.start(COPY, "--from", str(old), state=["--state", "state"])
        self.fails("ahead of the checkpoint")

    def test_a_lost_slot_stops_the_job(self):
        self.begin()
        self.stop()
        self.addCleanup(self.sql, "ALTER SYSTEM RESET max_slot_wal_keep_size; SELECT pg_reload_conf()")
        self.sql("ALTER SYSTEM SET max_slot_wal_keep_size = 0; SELECT pg_reload_conf()")
        overflow = "UPDATE t SET v = v + 1; SELECT pg_switch_wal(); CHECKPOINT; SELECT wal_status FROM pg_replication_slots"
        serving.eventually(lambda: self.sql(overflow)[-1] == "lost", "the server gives up the slot")

        self.start(COPY)
        self.fails("is lost")

    def test_the_job_waits_for_the_server_and_lets_it_shut_down(self):
        self.addCleanup(self.server.start)
        self.begin("--retained-checkpoints", "100")
        for how in (signal.SIGINT, signal.SIGQUIT):
            self.sql("UPDATE t SET v = v + 1")
            self.server.kill(how)
            self.says("is unavailable, and the job is waiting for it")
            self.server.start()
            self.agrees()

    def test_the_status_is_sent_under_backpressure(self):
        self.sql("CREATE TABLE t (id serial PRIMARY KEY, v text); INSERT INTO t (v) VALUES ('')")
        program = self.write("job.fl", '(define-dataflow job (source t (postgres-changes "t")) (sink t (stdout)))')
        command = [harness.WEIR, "run", program, "--quiet", "--parallelism", "1", "-D", f"postgres.url={self.server.url()}", *STATE]
        job = self.enterContext(subprocess.Popen(command, cwd=self.directory, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(job.kill)
        job.stdout.readline()
        now = self.sql("INSERT INTO t (v) VALUES (repeat('x', 200000));" * 300 + "SELECT now()")[0]

        blocked = f"""SELECT 1 FROM pg_stat_replication JOIN pg_stat_activity USING (pid)
                      WHERE wait_event = 'WalSenderWriteData' AND reply_time > timestamptz '{now}' + '2 s'"""
        serving.eventually(lambda: self.sql(blocked), "the blocked server receives a status")

    def test_an_interrupted_snapshot_starts_again_and_retains_nothing(self):
        self.sql(ITEMS)
        with subprocess.Popen(self.server.command("psql", "-qXAt"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
            print("BEGIN; INSERT INTO t VALUES (3, 30) RETURNING id;", file=client.stdin, flush=True)
            client.stdout.readline()
            self.start(COPY)
            self.says("is waiting for open transactions to end")
            self.assertEqual(self.sql("SELECT temporary, pg_terminate_backend(active_pid) FROM pg_replication_slots"), ["t|t"])
            client.communicate("COMMIT;")

        self.agrees()


class ChangeRefusals(WithDatabase):
    def refused(self, program, text, *options, user="postgres"):
        before = self.leftovers()
        self.start(program, *options, user=user)
        self.fails(text)
        self.assertEqual(self.leftovers(), before)
        self.forget()

    def test_each_refusal_names_the_statement_that_removes_it(self):
        self.sql("""CREATE TABLE t (id int, v int); INSERT INTO t VALUES (1, 1); ALTER TABLE t ENABLE ROW LEVEL SECURITY;
                    CREATE ROLE reader LOGIN PASSWORD 'right'""")
        program = source(options=", publication = 'p', slot = 'mine'") + maintaining("SELECT id, v FROM t")
        self.refused(program, 'ALTER ROLE "reader" PASSWORD', "-D", "postgres.password=mistaken", user="reader")
        self.assertNotIn("mistaken", self.job.log)
        for fix in ('ALTER ROLE "reader" REPLICATION', "ALTER TABLE public.t REPLICA IDENTITY FULL", 'GRANT SELECT ON public.t TO "reader"',
                    'ALTER ROLE "reader" BYPASSRLS', 'CREATE PUBLICATION "p" FOR TABLE "public"."t"'):
            self.refused(program, fix, "-D", "postgres.password=right", user="reader")
            self.sql(fix + "; UPDATE t SET v = v + 1")

        self.start(program, "-D", "postgres.password=right", user="reader")
        self.agrees()
        self.assertEqual(self.leftovers(), ["mine", "p"])

    def test_an_incomplete_publication_is_refused(self):
        self.sql("CREATE TABLE t (id int PRIMARY KEY, v int) PARTITION BY HASH (id)")
        root = "WITH (publish_via_partition_root)"
        for definition, text in (("FOR TABLE t", "SET (publish_via_partition_root = true)"), (root, "ADD TABLE public.t"),
                                 (f"FOR TABLE t WHERE (id > 1) {root}", "filters"), (f"FOR TABLE t (id) {root}", "filters"),
                                 ("FOR TABLE t WITH (publish = 'insert')", "omits some kinds")):
            self.sql(f"DROP PUBLICATION IF EXISTS p; CREATE PUBLICATION p {definition}")
            self.refused(source(options=", publication = 'p'") + maintaining("SELECT * FROM t"), text)

    def test_a_job_that_cannot_work_leaves_nothing(self):
        self.sql(ITEMS)
        for columns, text in (("(id INT, v INT PRIMARY KEY)", 'PRIMARY KEY ("id")'), ("(id INT, v DATE)", "declare it as INTEGER"),
                              ("(id INT, v DECIMAL(1, 0))", "out of range")):
            self.refused(source(columns=columns) + maintaining("SELECT * FROM t"), text)
        self.write("out/part-00000.json", "{}")
        self.refused(COPY, "out")
        self.sql("ALTER TABLE t SET UNLOGGED")
        self.refused(COPY, "SET LOGGED")

    def test_a_wrong_wal_level_is_refused(self):
        def restart(level):
            self.server.kill(signal.SIGINT)
            self.server.settings["wal_level"] = level
            self.server.start()

        self.sql(ITEMS)
        self.addCleanup(restart, "logical")
        restart("replica")

        self.refused(COPY, "ALTER SYSTEM SET wal_level = logical")


class ReleasedChanges(WithDatabase):
    TYPES = "numeric real float bool bytea jsonb date time timestamp timestamptz interval text int[]".split()
    TABLE = ITEMS + "".join(f"ALTER TABLE t ADD c{index} {name};" for index, name in enumerate(TYPES))
    PROGRAM = source(options=", slot = 'sample'") + maintaining("SELECT * FROM t")

    def record(self):
        self.sql(self.TABLE)
        self.start(self.PROGRAM)
        self.agrees("SELECT * FROM t")
        self.stop()
        with tarfile.open(RELEASED, "w:xz") as archive:
            for name in ("state", "out"):
                archive.add(self.directory / name, name)

    def extract(self):
        self.forget()
        subprocess.run(["tar", "-xf", RELEASED], cwd=self.directory, check=True)

    def test_a_released_checkpoint_resumes_only_on_its_own_server(self):
        self.sql(self.TABLE + "CREATE PUBLICATION weir_sample FOR TABLE t")
        self.extract()
        self.start(self.PROGRAM)
        self.fails("the server is not the one that has the job's replication slot sample")

        # The recorded server no longer exists, so the manifests receive this server's identifiers and position.
        self.extract()
        system, oid, position = self.sql("""SELECT system_identifier, 't'::regclass::oid, lsn - '0/0'
            FROM pg_control_system(), pg_create_logical_replication_slot('sample', 'pgoutput')""")[0].split("|")
        for path in self.directory.glob("state/job/**/manifest*"):
            *lines, last = path.read_text().splitlines(keepends=True)
            text = re.sub(r"sample/\d+/0/\d+/(\w+) \d+", rf"sample/{system}/0/{oid}/\1 {position}", "".join(lines))
            checksum = 0xCBF29CE484222325
            for byte in text.encode():
                checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
            path.write_text(f"{text}{last.split()[0]} {checksum:x}\n")
        self.sql("DELETE FROM t WHERE id = 1; UPDATE t SET v = 21")
        self.start(self.PROGRAM)

        self.agrees("SELECT * FROM t")


if __name__ == "__main__":
    unittest.main(defaultTest="ReleasedChanges.record")
