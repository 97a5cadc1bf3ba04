"""Sources and sinks that are Python classes. Running this file records the checkpoint in Tests/Released."""
import json
import os
import pathlib
import sqlite3
import subprocess
import tarfile
import tempfile

import harness
import postgres_server
import python_tools

ARCHIVE = harness.ROOT / "Tests/Released/python-sink/data.tar.xz"
CODE = '''
import json, os, pathlib, signal
import pyarrow as pa
import weir

class Numbers:
    """Each split has the even positions below the number in the file `limit`."""
    def __init__(self, table): self.shape = table.properties.get("shape", "rows")
    def schema(self): return pa.schema([("split", pa.string()), ("n", pa.int64())])
    def splits(self): return ["a", "b"]
    def read(self, split, position):
        for n in range(position + position % 2, int(pathlib.Path("limit").read_text()), 2):
            yield eval({"rows": "n, [{'split': split, 'n': n}]"}.get(self.shape, self.shape))

class Shops:
    """The splits cover the same hours, each in order."""
    def __init__(self, table): self.count = int(table.properties["count"])
    def splits(self): return list(map(str, range(self.count)))
    def read(self, split, position): yield [(seconds * 1000,) for seconds in range(5000)]

class Queue:
    """Each file in the folder `queue` is a message."""
    def __init__(self, table): self.receipts = []
    def read(self, split, position):
        for position, path in enumerate(sorted(pathlib.Path("queue").iterdir()), position):
            self.receipts.append((position, path))
            yield position, [(split, int(path.name))]
        while True: yield None
    def acknowledge(self, split, position):
        while self.receipts and self.receipts[0][0] < position: self.receipts.pop(0)[1].unlink()

class Lines:
    def __init__(self, table): self.path, self.rows = pathlib.Path(table.properties["path"]), []
    def write(self, batch): self.rows += batch.to_pylist()
    def flush(self):
        with self.path.open("a") as file: file.writelines(json.dumps(row, default=str) + "\\n" for row in self.rows)
        self.rows = []

class Fragile(weir.Database):
    """Ends once before or after a commit, if a file of that name exists."""
    def commit(self, *arguments):
        self.end("before")
        super().commit(*arguments)
        self.end("after")
    def end(self, moment):
        for victim, pid in ("child", os.getpid()), ("parent", os.getppid()):
            if os.path.exists(f"{victim}-{moment}"):
                os.remove(f"{victim}-{moment}")
                os.kill(pid, signal.SIGKILL)
                signal.pause()
'''
NUMBERS = "CREATE TABLE numbers %s WITH (connector = 'python', class = 'tables.py:Numbers' %s);"
FOLLOWED = NUMBERS % ("(split TEXT, n BIGINT)", ", follow = true")
STREAM = ["--state", "state", "--resume", "--until-idle", "500ms"]


def database(columns, target="weir:Database", driver="sqlite3", table="t"):
    address = "'properties.uri'" if driver.startswith("adbc") else "'properties.database'"
    return f"""CREATE TABLE t {columns} WITH (connector = 'python', class = '{target}', 'properties.driver' = '{driver}',
                                              {address} = 'shop.db', 'properties.table' = '{table}');"""


def prepare(folder):
    (folder / "tables.py").write_text(CODE)
    (folder / "limit").write_text("10")
    (folder / "job.sql").write_text(FOLLOWED + database("(split TEXT, n BIGINT)", "tables.py:Fragile") + "INSERT INTO t FROM numbers;")
    with sqlite3.connect(folder / "shop.db") as connection:
        connection.executescript("CREATE TABLE t (split TEXT, n BIGINT); CREATE TABLE keyed (split TEXT PRIMARY KEY, n BIGINT)")


def numbers(limit):
    return [(split, n) for split in "ab" for n in range(0, limit, 2)]


class PythonTables(python_tools.WithPython):
    def setUp(self):
        type(self).directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        prepare(self.directory)

    def stored(self, table="t"):
        with sqlite3.connect(self.directory / "shop.db") as connection:
            return sorted(connection.execute(f"SELECT * FROM {table}"))

    def test_a_query_reads_the_schema_and_all_splits_of_a_source(self):
        self.write("limit", "10000")

        self.assertEqual(self.rows(NUMBERS % ("", "") + "SELECT split, count(*), max(n) FROM numbers GROUP BY 1 ORDER BY 1"),
                         ["a,5000,9998", "b,5000,9998"])

    def test_each_split_of_a_bounded_source_has_its_own_watermark(self):
        self.write("job.sql", """SET mode = 'stream';
            CREATE TABLE t (ms BIGINT, ts AS to_timestamp(ms / 1000), WATERMARK FOR ts AS ts)
              WITH (connector = 'python', class = 'tables.py:Shops', 'properties.count' = '3');
            COPY (SELECT count(*) AS n FROM tumble(t, ts, INTERVAL '1 h') GROUP BY window_end) TO 'job.sql-out' (FORMAT json)""")
        self.write("job.fl", """(define-stream-processor count :time :ms :sink (distributed-path "job.fl-out" :format 'json)
          :source (python-table "tables.py:Shops" :columns [[:ms 'integer]] :properties {"count" 3})
          (window (tumbling-window 3600000) (group-by (lambda (row) 0) (aggregate :n (count)))))""")
        for job in "job.sql", "job.fl":
            for _ in "first", "resumed":
                self.weir("run", job, "--state", f"{job}-state", "--resume", "--parallelism", "2")

            counts = [json.loads(line)["n"] for part in self.directory.glob(f"{job}-out/part-*") for line in part.open()]
            self.assertEqual(sorted(counts), [3 * 1400, 3 * 3600])

    def test_a_drained_stream_acknowledges_its_queue_by_default(self):
        self.write("queue/1", "")
        job = self.write("queue.sql", """CREATE TABLE q (split TEXT, n BIGINT)
            WITH (connector = 'python', class = 'tables.py:Queue', follow = true); FROM q""")

        done = self.weir("run", job, "--until-idle", "500ms", "--drain")

        self.assertRegex(done.stdout, r"0 +\| +1")
        self.assertEqual(os.listdir(self.directory / "queue"), [])

    def test_a_source_may_yield_tuples_and_arrow(self):
        for shape, count in ("[(split, n)]", 10), ('pa.table({"n": [n] * 3000, "split": [split] * 3000})', 30000):
            self.assertEqual(self.rows(NUMBERS % ("", f", 'properties.shape' = '{shape}'") + "SELECT count(n) FROM numbers"), [str(count)])

    def test_invalid_rows_and_positions_are_refused(self):
        for shape, expected in [("[(split, n)]", "a pair of a position and rows"), ("0, [(split, n)]", "yielded the position 0"),
                                ("n, [(split, 0.5)]", "the column n is invalid"), ("n, [(split,)]", "a tuple of 2 values")]:
            with self.subTest(shape):
                table = FOLLOWED.replace("true", f"true, 'properties.shape' = '{shape}'")

                self.assertIn(expected, self.error(table + "FROM numbers"))

    def test_the_keys_of_a_row_may_have_another_case(self):
        table = NUMBERS % ("", ", 'properties.shape' = '[{\"N\": n}]'")

        self.assertEqual(self.rows(table + "SELECT max(n), count(split) FROM numbers"), ["8,0"])

    def test_an_asynchronous_method_is_refused(self):
        self.write("tables.py", CODE.replace("def flush", "async def flush"))
        table = "CREATE TABLE t (n BIGINT) WITH (connector = 'python', class = 'tables.py:Lines', 'properties.path' = 'lines');"

        self.assertIn("flush cannot be asynchronous", self.error(table + "INSERT INTO t VALUES (1)"))

    def test_a_column_that_sqlite_lacks_or_has_as_an_integer_is_refused(self):
        self.weir("run", "job.sql", *STREAM)

        self.assertIn("no such column", self.error(database("(other TEXT)") + "FROM t"))
        self.assertIn("an integer cannot be read as TIMESTAMP", self.error(database("(n TIMESTAMP)") + "FROM t"))

    def test_a_float_is_read_as_a_decimal_only_if_it_fits(self):
        with sqlite3.connect(self.directory / "shop.db") as connection:
            connection.execute("INSERT INTO t VALUES ('a', 1.239)")

        self.assertIn("more than 2 decimal places", self.error(database("(n DECIMAL(9, 2))") + "FROM t"))
        self.assertEqual(self.rows(database("(n DECIMAL(9, 3))") + "FROM t"), ["1.239"])

    def test_a_value_that_sqlite_would_round_is_refused(self):
        with sqlite3.connect(self.directory / "shop.db") as connection:
            connection.execute("CREATE TABLE narrow (r REAL, n NUMERIC, s TEXT)")
        for column, lossy, exact in [("r BIGINT", 2**53 + 1, 2**53), ("n DECIMAL(30, 2)", "1234567890123456.78", "0.1"),
                                     ("s DOUBLE", "0.30000000000000004", "0.3"), ("r DOUBLE", "NaN", "0.1"), ("n TEXT", "007", "7")]:
            with self.subTest(column):
                insert = database(f"({column})", table="narrow") + "INSERT INTO t VALUES ('%s')"

                self.assertIn("would round", self.error(insert % lossy))
                self.weir("sql", insert % exact)

    def test_a_value_that_postgresql_would_round_is_refused(self):
        with postgres_server.Server() as server:
            server.sql('CREATE SCHEMA s')
            server.sql('CREATE TABLE s."Narrow" (n INT, d NUMERIC(9, 2), r REAL, at TIMESTAMP(0), free NUMERIC, l NUMERIC(9, 1)[])')
            for column, lossy, exact in [("n DOUBLE", "2.7", "2"), ("d DECIMAL(9, 3)", "1.239", "0.1"), ("r DOUBLE", "0.123456789", "0.1"),
                                         ("free DOUBLE", "0.12345678901234567", "0.1"), ("l DOUBLE[]", "[1.25]", "[1.5]"),
                                         ("at TIMESTAMP", "2026-01-02 03:00:00.5", "2026-01-02 03:00:00")]:
                with self.subTest(column):
                    insert = f"""CREATE TABLE t ({column}) WITH (connector = 'python', class = 'weir:Database',
                        'properties.driver' = 'adbc_driver_postgresql', 'properties.uri' = '{server.url()}',
                        'properties.table' = 's.Narrow'); INSERT INTO t VALUES """

                    self.assertIn("would round", self.error(f"{insert} ('{lossy}')"))
                    self.weir("sql", f"{insert} ('{exact}')")

    def test_adbc_never_misreads_a_value_of_postgresql(self):
        uuid = "6717569c-08d4-44a4-8f31-fd6d34544a28"
        with postgres_server.Server() as server:
            server.sql(f"""CREATE TABLE a AS SELECT 12.34::MONEY AS m, '10.0.0.1'::INET AS i, '{uuid}'::UUID AS u;
                           CREATE TABLE b (at TIMESTAMPTZ); ALTER ROLE ALL SET timezone = 'America/New_York'""")

            def table(columns, option="'properties.table' = 'a'"):
                return f"""CREATE TABLE t ({columns}) WITH (connector = 'python', class = 'weir:Database', {option},
                           'properties.driver' = 'adbc_driver_postgresql', 'properties.uri' = '{server.url()}');"""

            for column in "m DOUBLE", "i TEXT":
                self.assertIn("set the property query, and cast", self.error(table(column) + "FROM t"))
            advised = table("m DOUBLE, u TEXT", "'properties.query' = 'SELECT m::NUMERIC, u FROM a'")
            self.assertEqual(self.rows(advised + "FROM t"), [f"12.34,{uuid}"])
            written = table("at TIMESTAMP", "'properties.table' = 'b'") + "INSERT INTO t VALUES ('2024-01-01 12:00');"
            self.assertEqual(self.rows(written + "FROM t")[-1], "2024-01-01 12:00:00")

    def test_a_nested_value_that_delta_would_change_is_refused(self):
        table = "CREATE TABLE t (k INT PRIMARY KEY, s %s) WITH (connector = 'python', class = 'weir:Delta', 'properties.path' = 'lake');"
        self.weir("sql", table % "STRUCT(a BOOLEAN, l INT[])" + "INSERT INTO t VALUES (1, NULL)")

        for kind, value, text in [("STRUCT(a BOOLEAN, b INT)", "{a: true, b: 2}", "has no member b"),
                                  ("STRUCT(a INT, l INT[])", "{a: 7, l: [1]}", "would round 7"),
                                  ("STRUCT(a BOOLEAN, l DOUBLE[])", "{a: true, l: [1.5]}", "would round 1.5")]:
            self.assertIn(text, self.error(table % kind + f"INSERT INTO t VALUES (1, {value})"))

    def test_a_value_that_delta_would_round_is_refused(self):
        table = "CREATE TABLE t (k INT %s, n %s) WITH (connector = 'python', class = 'weir:Delta', 'properties.path' = 'lake');"
        self.weir("sql", table % ("", "DECIMAL(9, 1)") + "INSERT INTO t VALUES (1, 5)")

        for key in "", "PRIMARY KEY":
            self.assertIn("would round 6.25", self.error(table % (key, "DOUBLE") + "INSERT INTO t VALUES (1, 6.25)"))

    def test_a_stream_resumes_at_its_positions_in_both_languages(self):
        self.write("job.fl", """(define-stream-processor copy :source (python-table "tables.py:Numbers" :follow true) :time :n
          :sink (python-table "weir:Database" :columns [[:split 'string] [:n 'integer]]
                  :properties {"driver" "sqlite3" "database" "shop.db" "table" "t"}) (map (lambda (row) row)))""")
        for copies, job in enumerate(["job.sql", "job.fl"], 1):
            for limit in 10, 21:
                self.write("limit", str(limit))
                self.weir("run", job, *STREAM)

            self.assertEqual(self.stored(), sorted(numbers(21) * copies))

    def test_a_kill_around_a_commit_neither_loses_nor_repeats_rows(self):
        for index, name in enumerate(["child-before", "child-after", "parent-before", "parent-after"]):
            with self.subTest(name):
                self.write("limit", str(10 * index + 10))
                marker = self.write(name, "")
                self.weir("run", "job.sql", *STREAM, code=-9 if "parent" in name else 0)

                self.weir("run", "job.sql", *STREAM)

                self.assertEqual((marker.exists(), self.stored()), (False, numbers(10 * index + 10)))

    def test_a_process_that_ends_during_planning_is_replaced(self):
        marker = self.write("once", "")
        self.write("tables.py", CODE + "if os.path.exists('once'): os.remove('once'); os._exit(1)")

        self.assertEqual((self.rows(NUMBERS % ("", "") + "SELECT count(*) FROM numbers"), marker.exists()), (["10"], False))

    def test_a_recorded_checkpoint_delivers_its_rows(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        self.write("limit", "14")

        self.weir("run", "job.sql", *STREAM)

        self.assertEqual(self.stored(), numbers(14))

    def test_a_keyed_table_receives_upserts_and_deletions(self):
        for driver in "sqlite3", "adbc_driver_sqlite":
            with self.subTest(driver):
                script = FOLLOWED + database("(split TEXT PRIMARY KEY, n BIGINT)", driver=driver, table="keyed")
                script += "INSERT INTO t SELECT split, max(n) FROM numbers GROUP BY split HAVING split = 'a' OR max(n) < 10;"
                for limit, expected in (10, [("a", 8), ("b", 8)]), (20, [("a", 18)]):
                    self.write("limit", str(limit))
                    self.weir("run", self.write("keyed.sql", script), "--state", driver, *STREAM[2:])

                    self.assertEqual(self.stored("keyed"), expected)

    def test_a_sink_without_transactions_is_written_at_least_once(self):
        table = "CREATE TABLE t (split TEXT, n BIGINT) WITH (connector = 'python', class = 'tables.py:Lines', 'properties.path' = 'lines');"
        self.weir("run", self.write("job.sql", FOLLOWED + table + "INSERT INTO t FROM numbers;"), *STREAM)

        self.assertEqual(sorted(tuple(json.loads(line).values()) for line in (self.directory / "lines").open()), numbers(10))
        self.assertIn("at least once", self.weir("explain", "job.sql").stdout)
        self.assertIn(
            "cannot be written exactly once",
            self.error(FOLLOWED + table.replace("'lines'", "'lines', exactly_once = true") + "INSERT INTO t FROM numbers", code=2),
        )

    def test_a_plan_states_the_guarantees(self):
        plan = self.weir("explain", "job.sql").stdout

        self.assertRegex(plan, r"(?s)Numbers \(exactly once\).*Fragile \(exactly once with checkpoints\)")
        self.assertNotIn("weir-files", plan)

    def test_adbc_reads_and_writes_postgresql(self):
        with postgres_server.Server() as server:
            server.sql("""CREATE TABLE a (id BIGINT PRIMARY KEY, price NUMERIC(9, 2), at TIMESTAMPTZ, tags TEXT[]);
                              CREATE TABLE b (LIKE a INCLUDING ALL);
                              INSERT INTO a VALUES (1, 0.10, '2026-01-02 03:04:05.000006Z', '{x,y}')""")
            script = "".join(f"""CREATE TABLE {name} (id BIGINT PRIMARY KEY, price DECIMAL(9, 2), at TIMESTAMPTZ, tags TEXT[])
                WITH (connector = 'python', class = 'weir:Database', 'properties.driver' = 'adbc_driver_postgresql',
                      'properties.uri' = '{server.url()}', 'properties.table' = '{name}');""" for name in "ab")

            self.weir("sql", script + "INSERT INTO b FROM a; INSERT INTO b FROM a")

            self.assertEqual(server.sql("SELECT count(*) FROM (TABLE a INTERSECT TABLE b) same"), ["1"])


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        prepare(pathlib.Path(name))
        pathlib.Path(name, "parent-before").touch()
        assert subprocess.run([harness.WEIR, "run", "job.sql", *STREAM], cwd=name, env=os.environ | python_tools.VARIABLES).returncode == -9
        recorded.add(f"{name}/state", "state")
