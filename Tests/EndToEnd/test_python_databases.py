"""The drivers that weir:Database accepts, against MariaDB and PostgreSQL."""
import json
import os
import subprocess

import harness
import postgres_server
import python_tools
from serving import eventually

# Applies each list of changes in one transaction of a new instance, and prints its error.
APPLY = """import json, sys, pyarrow as pa, weir
schema = pa.schema([("code", pa.string()), ("n", pa.int64())])
for properties, changes in json.loads(sys.argv[1]):
    database = weir.Database(weir.Table(properties, schema, ("code",)))
    try:
        previous = database.last_committed("job")
        for change in changes:
            if isinstance(change, list): database.delete(pa.record_batch({"code": change}))
            else: database.write(pa.record_batch([list(change), list(change.values())], schema=schema))
        database.commit("job", (previous or 0) + 1, previous)
        print(sorted(tuple(row.values()) for batch in database.read("0", 0) for row in batch.to_pylist()))
    except Exception as error: print(repr(error))
    database.close()"""


def table(columns, properties):
    options = "".join(f", 'properties.{name}' = '{value}'" for name, value in properties.items())
    return f"CREATE TABLE t ({columns}) WITH (connector = 'python', class = 'weir:Database'{options});"


class Keys:
    def check_collisions(self, drivers, name, first, second):
        """Checks a table that treats two keys as equal."""
        steps = [([{first: 1, second: 2}], "would overwrite another row"), ([{first: 1}, {first: 3}], str([(first, 3)])),
                 ([{second: 4}], "would overwrite another row"), ([[second]], str([(first, 3)])),
                 ([{second: 5}, [first]], str([(second, 5)])), ([[second]], "[]")]
        runs = [(properties | {"table": name}, changes) for properties in drivers for changes, _ in steps]

        lines = python_tools.python(APPLY, json.dumps(runs), path=harness.ROOT / "python").splitlines()

        for run, line, (_, expected) in zip(runs, lines, steps * len(drivers), strict=True):
            self.assertIn(expected, line, run)


class PythonMariaDB(Keys, python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.enterClassContext(python_tools.MariaDB())
        cls.drivers = [cls.server.properties | {"driver": name, "connect_timeout": "10", "autocommit": "false"}
                       for name in ("pymysql", "mysql.connector")]

    def test_only_an_actual_collision_of_keys_is_refused(self):
        self.server.query("""CREATE TABLE folded (code VARCHAR(9) PRIMARY KEY, n BIGINT);
                             CREATE TABLE cut (code TEXT COLLATE utf8mb4_nopad_bin, n BIGINT, PRIMARY KEY (code(3)))""")

        self.check_collisions(self.drivers, "folded", "aB", "Ab ")
        self.check_collisions(self.drivers, "cut", "long-1", "long-2")

    def test_values_are_read_exactly(self):
        self.server.query("""CREATE TABLE kinds (f FLOAT, g FLOAT, b BIT(8), d DECIMAL(9, 2), at TIME);
                             INSERT INTO kinds VALUES (1234567, 0.1, 49, 0.35, '09:30')""")
        for properties in self.drivers:
            script = table("f DOUBLE, g DOUBLE, b INT, d DOUBLE, at TEXT", properties | {"table": "kinds"})

            self.assertEqual(self.rows(script + "SELECT f::INT, g, b, d, at FROM t"), ["1234567,0.1,49,0.35,09:30:00"])

    def test_a_second_unique_index_fails_only_at_a_conflict(self):
        self.server.query("CREATE TABLE users (id INT AUTO_INCREMENT PRIMARY KEY, email VARCHAR(9) UNIQUE)")
        script = table("id INT PRIMARY KEY, email TEXT", self.drivers[0] | {"table": "users"})

        self.rows(script + "INSERT INTO t VALUES (0, 'a'), (1, 'b'); INSERT INTO t VALUES (0, 'c')")

        self.assertIn("would overwrite another row", self.error(script + "INSERT INTO t VALUES (2, 'b')"))
        self.assertIn("Duplicate entry", self.error(script + "INSERT INTO t VALUES (0, 'b')"))
        self.assertEqual(self.rows(script + "FROM t ORDER BY id"), ["0,c", "1,b"])

    def test_a_number_is_not_written_as_the_position_of_a_label(self):
        self.server.query("CREATE TABLE labels (e ENUM('0', '1'))")

        self.assertIn("as a position", self.error(table("e INT", self.drivers[0] | {"table": "labels"}) + "INSERT INTO t VALUES (1)"))

    def test_a_stream_survives_a_failover(self):
        self.server.query("""CREATE TABLE t0 (n BIGINT); CREATE TABLE t1 (n BIGINT);
                             CREATE USER app@'127.0.0.1'; GRANT ALL ON shop.* TO app@'127.0.0.1'""")
        jobs = []
        self.write("in/0.jsonl", '{"n": 0}\n')
        for index, properties in enumerate(self.drivers):
            script = "CREATE TABLE numbers (n BIGINT) WITH (path = 'in/*.jsonl', follow = true);"
            script += table("n BIGINT", properties | {"table": f"t{index}", "user": "app"}) + "INSERT INTO t FROM numbers;"
            command = [harness.WEIR, "run", self.write(f"{index}.sql", script), "--state", f"s{index}", "--checkpoint-interval", "200ms"]
            jobs.append(self.enterContext(subprocess.Popen(command, cwd=self.directory, env=os.environ | python_tools.VARIABLES,
                                                           stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)))
            self.addCleanup(jobs[-1].kill)

        def wait(text, check):
            eventually(lambda: self.assertEqual([job.poll() for job in jobs], [None, None]) or check(self.server.query(text)), text)

        stored = "SELECT n FROM t0 UNION ALL SELECT n FROM t1 ORDER BY n"
        wait(stored, lambda rows: len(rows) == 2)
        self.server.kill(self.server.process)
        self.server.start("--read-only", "--userstat")
        self.write("in/1.jsonl", '{"n": 1}\n')
        # Each attempt has a connection of its own.
        wait("SELECT 1 FROM information_schema.user_statistics WHERE user = 'app' AND total_connections >= 4", bool)
        self.server.query("SET GLOBAL read_only = 0")

        wait(stored, lambda rows: rows == [("0",), ("0",), ("1",), ("1",)])


class PythonPostgreSQL(Keys, python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.server = cls.enterClassContext(postgres_server.Server())
        cls.drivers = [{"driver": name, "uri": cls.server.url()} for name in ("adbc_driver_postgresql", "psycopg", "psycopg2")]

    def test_only_an_actual_collision_of_keys_is_refused(self):
        self.server.sql("""CREATE EXTENSION citext; CREATE TABLE folded (code CITEXT PRIMARY KEY, n BIGINT);
                           CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
                           CREATE TABLE collated (code TEXT COLLATE loose PRIMARY KEY, n BIGINT)""")

        for name in "folded", "collated":
            self.check_collisions(self.drivers, name, "aB", "Ab")

    def test_values_are_read_exactly(self):
        uuid = "6717569c-08d4-44a4-8f31-fd6d34544a28"
        self.server.sql(f"CREATE TABLE kinds AS SELECT 0.35 AS d, '{uuid}'::UUID AS u, '[1]'::JSONB AS j, 'x'::BYTEA AS b")
        for properties in self.drivers:
            script = table("d DOUBLE, u TEXT, j TEXT, b BYTEA", properties | {"table": "kinds"})

            self.assertEqual(self.rows(script + "SELECT d, u, j, b = 'x'::BYTEA FROM t"), [f"0.35,{uuid},[1],true"])


class PythonSQLite(python_tools.WithPython):
    def test_values_are_read_exactly(self):
        query = "SELECT 1234567.89 AS a, ''09:30:00'' AS at UNION ALL SELECT ''n/a'', NULL -- mixed"
        for driver, columns in ("sqlite3", "a TEXT, at TIME"), ("adbc_driver_sqlite", "a TEXT, at TEXT"):
            script = table(columns, {"driver": driver, "uri": self.directory / "empty.db", "query": query})

            self.assertEqual(self.rows(script + "FROM t"), ["1234567.89,09:30:00", "n/a,"])
