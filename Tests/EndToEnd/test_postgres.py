"""Reads and writes PostgreSQL tables. Running this file as a program recorded Tests/Released/postgres-sink."""
import contextlib
import json
import os
import pathlib
import signal
import socket
import subprocess
import tarfile
import tempfile
import threading
import unittest

import harness
import nodes
import postgres_server
from limits import WAIT_SECONDS
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/postgres-sink/checkpoint.tar.xz"
STATE = ["--state", "state", "--checkpoint-interval", "100ms"]
PASSWORD = "0123'ses\\ame"
pg = postgres_server.Server()


def setUpModule():
    unittest.enterModuleContext(pg)


def table(name, columns="", options=""):
    source = "" if "query =" in options or "table_name =" in options else f", table_name = '{name}'"
    return f"CREATE TABLE {name} {columns and f'({columns})'} WITH (connector = 'postgres'{source}{options and ', ' + options});\n"


def rows(name):
    return pg.sql(f"SELECT * FROM {name} t ORDER BY t")


class Base(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.url = pg.url()
        pg.start()
        pg.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO public")

    def start(self, text, *options, command=None, failpoint=None):
        name = "job.fl" if text.lstrip().startswith("(") else "job.sql"
        (self.folder / name).write_text(text)
        errors = self.enterContext(tempfile.NamedTemporaryFile())
        process = self.enterContext(subprocess.Popen(
            [harness.WEIR, *(command or ["run"]), name, f"-Dpostgres.url={self.url}", *options], cwd=self.folder, text=True,
            stdout=subprocess.PIPE, stderr=errors, env=os.environ | ({"WEIR_FAILPOINT": failpoint} if failpoint else {})))
        self.addCleanup(process.kill)
        process.log = pathlib.Path(errors.name).read_text
        return process

    def finish(self, process, *codes):
        output = process.communicate(timeout=WAIT_SECONDS)[0]
        self.assertIn(process.returncode, codes or [0], process.log())
        return output

    def run_job(self, text, *options):
        process = self.start(text, *options)
        return self.finish(process) + process.log()

    def query(self, text, *options):
        return self.finish(self.start(text, *options, command=["sql", "--format", "csv", "-f"])).splitlines()[1:]

    def failure(self, text, *options):
        process = self.start(text, *options)
        return self.finish(process, 1, 2) + process.log()

    def add(self, *records):
        with open(self.folder / "in.jsonl", "a") as file:
            file.write("".join(json.dumps(record) + "\n" for record in records))

    def expect(self, name, expected):
        with contextlib.suppress(AssertionError):
            eventually(lambda: rows(name) == expected, "the rows arrive")
        self.assertEqual(rows(name), expected)

    @contextlib.contextmanager
    def locked(self, lock, then=""):
        """Holds a lock until the body has made a job wait for it, and then runs more statements and commits."""
        with subprocess.Popen(pg.command("psql", "-qXAt"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            print(f"BEGIN; {lock}; SELECT 1;", file=session.stdin, flush=True)
            session.stdout.readline()
            yield lambda: eventually(lambda: pg.sql("SELECT 1 FROM pg_locks WHERE NOT granted"), "the job waits")
            session.communicate(f"{then}; COMMIT;")


def copying(options=""):
    return f"""(define-stream-processor copy :source (distributed-files "in.jsonl") :time (lambda (record) 0)
        :sink (postgres-table "t" {options}))"""


FOLLOWED = "CREATE TABLE f (k INT, v INT) WITH (path = 'in.jsonl', follow = true);"
TYPES = {
    "bool": ["t", "f"], "int2": ["-32768", "0"], "int8": ["-9223372036854775808", "1"], "oid": ["4294967295", "0"],
    "real": ["0.1", "3.4e38"], "float8": ["NaN", "5e-324"], "float8[]": ["{-Infinity,0.1}", "{}"],
    "numeric(10,2)": ["-0.01", "99999999.99"],
    "numeric(38,10)": ["1234567890123456789012345678.0123456789", "0"], "numeric(50,2)": ["1e47", "NaN"], "numeric(2,-3)": ["99000", "0"],
    "numeric(2,5)": ["0.00099", "0"], "numeric": ["1.000000000000000001", "-5"], "text": ["a\tb\nc\r\\N\\.\b\x01é😀", ""],
    "varchar(9)": ["\\N", "\\U1"], "char(5)": ["ab", ""], "bytea": ["\\x00ff5c", "\\x"], "date": ["0044-03-15 BC", "12345-01-01"],
    "time": ["24:00", "01:02:03.000004"], "timetz": ["01:02+05:30", "00:00Z"], "timestamp": ["0001-01-01 00:00:00.000001 BC", "2024-02-29"],
    "timestamptz": ["1880-01-01 00:00 Europe/Amsterdam", "0044-03-15 12:00Z BC"], "interval": ["-1 year 2 days -03:00:00.5", "-1 day 1 s"],
    "uuid": ["a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"] * 2, "jsonb": ['{"a": [1, "\\\\\\n"]}', '"x"'], "jsonb[]": ['{"{}","[1]"}', "{NULL}"],
    "mood": ["sad", "happy"], "mood[]": ["{sad}", "{}"], "price": ["1.5", "2"], "price[]": ["{1.5,NULL}", "{}"],
    "pair": ['(1,"a b")', "(,)"],
    "text[]": ['{"a,b","","NULL",NULL,"\\"\\\\{}"}', "{x}"], "int[][]": ["{{1,2},{NULL,4}}", "{}"], "bytea[]": ['{"\\\\x00"}', "{}"],
    "timestamptz[]": ['{"2024-01-01 01:00+01"}', "{}"], "inet": ["10.0.0.1", "::1/64"], "int4range": ["[1,5)", "empty"],
    "money": ["1.5", "-2"],
}


def create_types(types):
    columns = ", ".join(f'"{name}" {name}' for name in types)
    values = [", ".join(f"$${TYPES[name][row]}$$" for name in types) for row in (0, 1)]
    pg.sql(f"""CREATE TYPE mood AS ENUM ('sad', 'happy'); CREATE DOMAIN price AS numeric(6,2); CREATE TYPE pair AS (a int, b text);
        CREATE TABLE s (id int PRIMARY KEY, {columns}); CREATE TABLE t (id int PRIMARY KEY, {columns});
        INSERT INTO s VALUES (1, {values[0]}), (2, {values[1]}); INSERT INTO s VALUES (3)""")


class Tables(Base):
    def test_all_types_survive_a_round_trip_under_other_server_settings(self):
        create_types(TYPES)
        self.url += "?options=" + "%20".join(f"-c{name}" for name in [
            "DateStyle%3DGerman", "TimeZone%3DAsia/Tokyo", "IntervalStyle%3Dsql_standard", "bytea_output%3Descape",
            "extra_float_digits%3D-9"])
        self.run_job(table("s") + table("t") + "INSERT INTO t SELECT * FROM s", "--processes", "2")
        self.assertEqual(pg.sql("TABLE s EXCEPT TABLE t"), [])
        self.assertEqual(pg.sql('SELECT "numeric" FROM t WHERE id = 2'), ["-5"])
        self.assertEqual(self.query(table("s") + """SELECT "price[]"[1] + 1, "int[][]"[2][2], "char(5)" || '.', len("text[]")
            FROM s WHERE id = 1"""), ["2.50,4,ab.,5"])

    def test_a_real_equals_the_same_float_in_a_parquet_file(self):
        pg.sql("CREATE TABLE ratings AS SELECT 4.1::real AS r")

        self.query("COPY (SELECT 4.1::REAL AS r) TO 'ratings.parquet'")

        self.assertEqual(self.query(table("ratings") + "SELECT r FROM ratings JOIN 'ratings.parquet' USING (r)"), ["4.1"])

    def test_records_survive_a_round_trip(self):
        create_types([name for name in TYPES if name != "float8"])
        self.run_job("""(define-dataflow copy (source s (postgres-table "s" :times 'micros :decimals 'text))
            (sink s (postgres-table "t" :times 'micros)))""", "--processes", "2")
        self.assertEqual(pg.sql("TABLE s EXCEPT TABLE t"), [])

    def test_a_job_keeps_its_values_or_stops(self):
        pg.sql(r"""CREATE TABLE lossy AS SELECT '\xff80'::bytea b, 'Infinity'::float8 f, '2024-01-01 00:00:00.000001'::timestamptz t,
            '{12345678901234567890.0123456789}'::numeric(30,10)[] d; CREATE TABLE kept (LIKE lossy)""")
        job = """(define-dataflow copy (source s (postgres-table "lossy" {})) (sink s {}))"""
        self.assertIn(":decimals 'text", self.failure(job.format("", '(postgres-table "kept")')))
        self.run_job(job.format(":decimals 'text", '(postgres-table "kept")'))
        self.assertEqual(pg.sql("TABLE lossy EXCEPT TABLE kept"), [])

    def test_a_value_that_would_change_is_refused_and_can_be_read_as_text(self):
        for kind, value in [("timestamptz", "infinity"), ("numeric(5,2)", "NaN"), ("numeric", "1" * 21), ("int[]", "{{1}}"),
                            ("int[]", "[0:0]={1}")]:
            source = f"query = 'SELECT ''{value}''::{kind} AS v;'"
            self.assertRegex(self.failure(table("q", "", source) + "FROM q"), r'(?s)column "v".*TEXT')
            self.assertEqual(self.query(table("q", "v TEXT", source) + "FROM q"), [value])

    def test_pushed_filters_select_the_rows_that_weir_selects(self):
        create_types([name for name in TYPES if name != "numeric(50,2)"])
        pg.sql("""ALTER TABLE s ADD word text COLLATE "en-x-icu"; UPDATE s SET word = (ARRAY['a', 'B', 'it''s\\'])[id]""")
        filters = ["word < 'a'", "word >= 'B'", "word = 'it''s\\'", "mood < 'happy'", "mood = 'other'", "uuid = 'x'",
                   "inet::TEXT = '10.0.0.1'",
                   f"uuid = '{TYPES['uuid'][0]}'", '"real" = 0.1', "float8 > 1", "int2 < 100000", "oid > -1", "\"char(5)\" = 'ab'",
                   "price >= 1.5", "\"date\" > '2000-01-01'", "\"timestamp\" <= '2024-02-29'", "id IN (1, 3)", "bool = true"]
        counts = " UNION ALL ".join(f"SELECT {n}, count(*) FROM @ WHERE {text}" for n, text in enumerate(filters)) + " ORDER BY 1"
        self.url += "?options=-clog_statement%3Dall"
        self.assertEqual(self.query(table("s") + counts.replace("@", "s")),
                         self.query(table("s") + "CREATE TABLE m AS FROM s;" + counts.replace("@", "m")))
        self.assertIn('COPY (SELECT "price" FROM "public"."s" WHERE "price" >= 1.50)', pg.log.read_text())

    def test_the_splits_and_tables_of_a_job_share_a_snapshot(self):
        pg.sql("""CREATE TABLE s (k int, pad char(700) DEFAULT '') PARTITION BY HASH (k); CREATE TABLE t AS SELECT 0 AS k;
            CREATE TABLE s0 PARTITION OF s FOR VALUES WITH (MODULUS 2, REMAINDER 0) WITH (fillfactor = 10);
            CREATE TABLE s1 PARTITION OF s FOR VALUES WITH (MODULUS 2, REMAINDER 1) WITH (fillfactor = 20);
            INSERT INTO s SELECT generate_series(1, 3000);
            CREATE VIEW gate AS SELECT 0 AS k FROM pg_advisory_xact_lock_shared(1)""")
        self.url += "?options=-clog_statement%3Dall"
        text = table("gate") + table("s") + table("t") + "SELECT sum(k) FROM (FROM gate UNION ALL SELECT k FROM s UNION ALL FROM t)"
        with self.locked("SELECT pg_advisory_xact_lock(1)", then="UPDATE s SET k = k + 1 WHERE k % 50 = 0; UPDATE t SET k = 7") as wait:
            job = self.start(text)
            wait()
        self.assertIn("4501500", self.finish(job))
        self.assertIn("ctid >= ", pg.log.read_text())
        with self.locked("SELECT pg_advisory_xact_lock(1)", then="TRUNCATE s, t") as wait:
            job = self.start(text, "--parallelism", "1")
            wait()
        self.finish(job, 1)
        self.assertIn("truncated", job.log())
        with self.locked("SELECT pg_advisory_xact_lock(1)") as wait:
            job = self.start(text)
            wait()
            job.send_signal(signal.SIGINT)
            self.finish(job, 130)

    def test_a_query_cannot_change_the_database(self):
        pg.sql("CREATE TABLE s AS SELECT 1 AS k; CREATE SEQUENCE n")
        for text in ["SELECT 1; DROP TABLE s", "DELETE FROM s RETURNING k", "SELECT nextval(''n'')"]:
            self.failure(table("q", "", f"query = '{text}'") + "FROM q")
        self.assertEqual(pg.sql("SELECT k, nextval('n') FROM s"), ["1|1"])

    def test_streams_look_rows_up(self):
        pg.sql("CREATE TABLE s (k int PRIMARY KEY, name text); INSERT INTO s VALUES (1, 'one'); CREATE TABLE t (k int, v int, name text)")
        self.add({"k": 1, "v": 5})
        for count, text in enumerate([
            FOLLOWED + table("s") + table("t") + "INSERT INTO t SELECT k, v, name FROM f JOIN s USING (k)",
            """(define names (table (postgres-table "s") :key :k)) (define-stream-processor copy
               :source (distributed-files "in.jsonl" :follow true) :time :k :sink (postgres-table "t") (enrich names :on :k))"""], 1):
            self.start(text, "--processes", "2", "--from-start")
            self.expect("t", ["1|5|one"] * count)
        eventually(lambda: not pg.sql("SELECT 1 FROM pg_stat_activity WHERE state = 'idle in transaction'"), "no snapshot remains")

    def test_each_refusal_names_the_statement_that_corrects_it(self):
        pg.sql(f"""CREATE ROLE loader LOGIN PASSWORD $${PASSWORD}$$; CREATE TABLE s AS SELECT 1 AS k, 2 AS v;
            CREATE TABLE t (k int, v int, n serial)""")
        text = table("s") + table("t", "k INT, v INT, PRIMARY KEY (k)") + "INSERT INTO t FROM s"
        self.url = pg.url(user="loader")
        self.assertIn("-D postgres.password@FILE", self.failure(text))
        for program in [table("s", "", f"url = '{pg.url(user='loader:wrong-sesame')}'") + "FROM s", copying(':password "wrong-sesame"')]:
            self.add({})
            message = self.failure(program)
            self.assertIn('ALTER ROLE "loader" PASSWORD', message)
            self.assertNotIn("sesame", message)
        (self.folder / "password").write_text(PASSWORD)
        for _ in ["key", "SELECT", "INSERT", "sequence", "markers"]:
            pg.sql(self.failure(text, "-Dpostgres.password@password").split(" run ")[1].splitlines()[0])
        self.run_job(text, "-Dpostgres.password@password")
        self.assertEqual(rows("t"), ["1|2|1"])


class Sinks(Base):
    def test_upserts_merge_the_rows_of_a_key_in_unusual_tables(self):
        name = '"a\'""; b"'
        pg.sql(f"""CREATE TABLE {name} ("k\t""" + """" int GENERATED ALWAYS AS IDENTITY PRIMARY KEY DEFERRABLE, "select" text,
                twice int GENERATED ALWAYS AS (2) STORED);
            CREATE TABLE keys (a int, b uuid, PRIMARY KEY (b, a)); CREATE TABLE log (n serial PRIMARY KEY, v text);
            CREATE VIEW recent AS SELECT v FROM log""")
        uuid = TYPES["uuid"][0]
        unusual = table("t", '"k\t" INT PRIMARY KEY, "select" TEXT', "table_name = '" + name.replace("'", "''") + "'")
        self.run_job(unusual + table("keys", "", "key = ['b', 'a']") + table("log") + table("recent") + f"""
            INSERT INTO t VALUES (1, 'a'), (2, 'b'), (1, 'c'); INSERT INTO keys VALUES (1, '{uuid}'), (1, '{uuid.upper()}');
            INSERT INTO log (v) VALUES ('\\.'); INSERT INTO recent VALUES ('\\.')""")
        self.assertEqual([rows(name), rows("keys"), rows("log")], [["1|c|2", "2|b|2"], [f"1|{uuid}"], ["1|\\.", "2|\\."]])
        self.assertEqual(rows("weir_deliveries"), [])

    def test_a_batch_job_writes_keys_and_values_through_several_chunks(self):
        pg.sql("""CREATE TABLE s AS SELECT i AS k, repeat('x', 9000) AS v FROM generate_series(1, 500) i;
            CREATE TABLE t (k int PRIMARY KEY, v text)""")
        self.run_job("""(define-mapreduce copy :input (postgres-table "s") :output (postgres-table "t")
            :map (lambda (key row) (emit (get row :k) (get row :v))))""")
        self.assertEqual(pg.sql("SELECT count(*) FROM s NATURAL JOIN t"), ["500"])

    def test_changes_keep_omitted_columns(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, v int, body text NOT NULL); INSERT INTO t VALUES (9, 9, 'old')")
        self.add({"op": "truncate"}, *({"op": "insert", "after": {"k": k, "v": 0, "body": "long"}} for k in (1, 2, 3)),
                 {"op": "update", "key": {"k": 1}, "before": None, "after": {"k": 1, "v": None}}, {"op": "delete", "key": {"k": 2}},
                 {"op": "update", "before": {"k": 3}, "after": {"k": 4, "v": 4, "body": "moved"}})
        self.run_job(copying(":changes true"), *STATE)
        self.assertEqual(rows("t"), ["1||long", "4|4|moved"])

    def test_an_updating_dataflow_needs_a_table_with_its_key(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, total int); CREATE TABLE other (k int, total int PRIMARY KEY)")
        text = """(define-dataflow sums (source f (distributed-files "in.jsonl" :follow true) :time :k)
            (flow sums f (group-by :k (aggregate :total (sum :v)))) (sink sums (postgres-table "t" :changes true)))"""
        self.add({"k": 1, "v": 5})
        self.start(text, *STATE)
        self.expect("t", ["1|5"])
        self.add({"k": 1, "v": 2})
        self.expect("t", ["1|7"])
        self.assertIn("PRIMARY KEY", self.failure(text.replace('"t"', '"other"')))

    def test_refused_rows_fail_the_job_or_become_dead_letters(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, v varchar(3))")
        self.add({"k": 1, "v": "ok"}, {"k": 1, "v": "too long"}, {"k": 2, "v": "ok"})
        self.assertIn('"v":"too long"', self.failure(copying(), *STATE))
        self.assertEqual(rows("t"), [])
        self.assertIn("skipped 1 row", self.run_job(copying()[:-1] + " :on-error 'skip)", *STATE, "--resume"))
        self.add({"k": 3, "v": "\0"})
        insert = "INSERT INTO t FROM 'in.jsonl'"
        self.assertIn("zero byte", self.failure(table("t") + insert))
        self.run_job(table("t", "", "dead_letter_table = 'rejected', key = 'k'") + insert)
        self.assertEqual(rows("t"), ["1|ok", "2|ok"])
        self.assertEqual(len(rows("rejected")), 2)

    def test_a_stream_stays_exact_through_kills_and_an_outage(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, total bigint); CREATE TABLE log (v int)")
        text = FOLLOWED + table("t") + table("log") + """INSERT INTO log SELECT v FROM f;
            INSERT INTO t SELECT k, sum(v) FROM f GROUP BY k HAVING sum(v) > 0"""
        for v, point in enumerate(["transaction-begun", "records-written", "transaction-committed"], 1):
            self.add({"k": v % 2, "v": v})
            self.finish(self.start(text, *STATE, *["--resume"] * (v > 1), failpoint=point), -9, 137)
        job = self.start(text, *STATE, "--resume")
        self.expect("t", ["0|2", "1|4"])
        pg.kill()
        self.add({"k": 0, "v": -2})
        eventually(lambda: "waiting for PostgreSQL" in job.log(), "the job reports the outage")
        batch = self.start(table("log") + "FROM log")
        eventually(lambda: "waiting for PostgreSQL" in batch.log(), "the query reports the outage")
        pg.start()
        self.finish(batch)
        self.expect("t", ["1|4"])
        self.expect("log", ["-2", "1", "2", "3"])
        pg.sql("UPDATE weir_deliveries SET fence = fence + 1")
        self.add({"k": 5, "v": 5})
        self.finish(job, 1)
        self.assertIn("fenced", job.log())
        self.assertEqual(rows("t"), ["1|4"])

    def test_a_lost_reply_to_a_commit_repeats_no_rows(self):
        pg.sql("CREATE TABLE t (k int)")
        self.add({"k": 1})
        for count, text in enumerate([table("t") + "INSERT INTO t VALUES (1)", copying()], 1):
            with losing_first_commit_reply() as self.url:
                self.assertIn("waiting for PostgreSQL", self.run_job(text))
            self.assertEqual(rows("t"), ["1"] * count)

    def test_recorded_output_is_delivered(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        pg.sql((self.folder / "database.sql").read_text())
        self.run_job((self.folder / "job.fl").read_text(), *STATE, "--resume")
        self.assertEqual([rows("t"), rows("log"), len(rows("rejected"))],
                         [["1|a\tb"], ["delete", "insert", "insert", "other", "truncate"], 1])

    def record(self):
        pg.sql("CREATE TABLE t (k int PRIMARY KEY, v text); INSERT INTO t VALUES (9); CREATE TABLE log (op text)")
        self.add({"op": "truncate"}, *({"op": "insert", "after": {"k": k, "v": "a\tb"}} for k in (1, 2)), {"op": "delete", "key": {"k": 2}},
                 {"op": "other"})
        text = copying(':changes true :dead-letter-table "rejected"')[:-1] + ' (side :log (postgres-table "log" :columns "op")))'
        self.finish(self.start(text, "--state", "state", failpoint="transaction-begun"), -9, 137)
        dump = subprocess.check_output(pg.command("pg_dump", "-O", "-x", "-t", "public.*"), text=True)
        (self.folder / "database.sql").write_text("".join(line for line in dump.splitlines(True) if "restrict " not in line))
        ARCHIVE.parent.mkdir(exist_ok=True)
        with tarfile.open(ARCHIVE, "w:xz") as archive:
            archive.add(self.folder, ".")


@contextlib.contextmanager
def losing_first_commit_reply():
    """Yields the URL of a proxy that closes a connection instead of passing on the first reply to COMMIT."""
    is_lost = threading.Event()

    def forward(source, target):
        with source, contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                if b"C\0\0\0\x0bCOMMIT\0" in data and not is_lost.is_set():
                    is_lost.set()
                    break
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                pair = listener.accept()[0], socket.create_connection(("127.0.0.1", pg.port))
                for ends in (pair, pair[::-1]):
                    threading.Thread(target=forward, args=ends, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=accept, daemon=True).start()
        yield pg.url().replace(str(pg.port), str(listener.getsockname()[1]))
        listener.shutdown(socket.SHUT_RDWR)


class OnNode(Base, harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--allow-hosts", f"127.0.0.1:{pg.port}"])

    def test_a_node_obeys_its_allow_list_and_guards_its_files(self):
        for url, reason in [(self.url.replace("127.0.0.1", "localhost"), "--allow-hosts"),
                            (f"host={pg.folder} port={pg.port}", "host name"),
                            (f"{self.url}?passfile={self.nodes[0].directory}/identity.json", "files of their node")]:
            done = self.weir("submit", self.write("refused.sql", table("s", "", f"url = '{url}'") + "FROM s"), "--wait", check=False)
            self.assertIn(reason, done.stdout + done.stderr)

    def test_a_batch_job_that_runs_again_does_not_repeat_its_commit(self):
        pg.sql("""CREATE ROLE worker SUPERUSER LOGIN PASSWORD 'sesame'; CREATE TABLE s AS SELECT 1 AS k;
            CREATE TABLE t (k int); CREATE TABLE u (k int)""")
        text = table("s") + table("t") + table("u") + "INSERT INTO t FROM s; INSERT INTO t FROM s; INSERT INTO u FROM s"
        with self.locked("LOCK u IN SHARE MODE") as wait:
            job = self.submit("twice.sql", text, f"-Dpostgres.url={pg.url(user='worker:sesame')}")
            wait()
            self.assertEqual(rows("t"), ["1", "1"])
            self.nodes[0].kill()
        self.nodes[0].start()
        eventually(lambda: self.job(job).get("state") == "finished", "the job finishes")
        self.assertEqual([rows("t"), rows("u")], [["1", "1"], ["1"]])
        self.assertNotIn("sesame", json.dumps(self.job(job)) + pathlib.Path(f"{self.nodes[0].directory}.log").read_text())


if __name__ == "__main__":
    unittest.main(defaultTest="Sinks.record")
