"""Runs the tests of contract.py against the Python classes for MariaDB, Delta Lake and RabbitMQ."""
import json
import os
import shutil
import unittest.mock

import contract
import harness
import nodes
import python_tools

FRAGILE = '''
import os, signal, queues

class Queue(queues.Queue):
    """Kills its parent or itself once, before or after the broker has received an acknowledgement."""
    def acknowledge(self, split, position):
        self.end("before")
        super().acknowledge(split, position)
        self.channel.queue_declare(self.name, passive=True)
        self.end("after")
    def end(self, moment):
        for victim, pid in ("child", os.getpid()), ("parent", os.getppid()):
            if os.path.exists(f"{victim}-{moment}"):
                os.remove(f"{victim}-{moment}")
                os.kill(pid, signal.SIGKILL)
                signal.pause()
'''
# Each poll of an idle queue is a step, so only this many steps are tried.
KILLED_STEP_LIMIT = 16
COLUMNS = ":columns [[:id 'integer] [:name 'string]]"


class WithClass:
    columns = COLUMNS

    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--python", python_tools.PYTHON, "--slots", "2"])

    @classmethod
    def setUpClass(cls):
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, python_tools.VARIABLES))
        super().setUpClass()

    def run_job(self, *arguments, **more):
        """Also accepts a run whose Python process has been killed at its own step."""
        if "WEIR_KILL_STEP" not in more:
            return super().run_job(*arguments, **more)
        done = super().run_job(*arguments, **more | {"statuses": (0, 1, -9)})
        self.assertTrue(done.returncode != 1 or "terminated by signal 9" in done.stderr, done.stderr)
        return done

    def options(self, name):
        return {"class": self.target, "connector": "python"} | {f"properties.{key}": text for key, text in self.properties(name).items()}

    def call(self, name, role):
        properties = " ".join(f'"{key}" "{text}"' for key, text in self.properties(name).items())
        return f'(python-table "{self.target}" :properties {{{properties}}} {self.columns})'


@harness.long_test
class MariaDBTables(WithClass, contract.Contract):
    target = "weir:Database"
    has_upserts = True

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(python_tools.MariaDB())
        super().setUpClass()

    def properties(self, name):
        return self.server.properties | {"table": name}

    def create(self, name, is_keyed):
        self.server.query(f"CREATE TABLE {name} (id BIGINT {'PRIMARY KEY' * is_keyed}, name TEXT)")

    def read(self, name, is_keyed=False):
        return sorted((int(id), text) for id, text in self.server.query(f"SELECT id, name FROM {name}"))

    def test_a_key_that_the_table_would_merge_is_refused(self):
        self.server.query("""CREATE TABLE folded (id VARCHAR(9) PRIMARY KEY, name TEXT);
                             CREATE TABLE doubly (id VARCHAR(9) PRIMARY KEY, name VARCHAR(9) UNIQUE);
                             CREATE TABLE exact (id VARCHAR(9) PRIMARY KEY, name TEXT) COLLATE utf8mb4_nopad_bin""")

        def messages(name):
            script = self.declared(name, "(id TEXT PRIMARY KEY, name TEXT)") + "INSERT INTO t VALUES ('a', 'x'), ('A', 'x'), ('a ', 'x')"
            return self.command("sql", script, statuses=(0, 1)).stderr

        self.assertIn("collation", messages("folded"))
        self.assertIn("would overwrite another row", messages("doubly"))
        self.assertNotIn("overwrite", messages("exact"))
        self.assertEqual(self.server.query("SELECT count(*) FROM exact"), [("3",)])

    def test_a_value_that_the_table_would_round_is_refused(self):
        self.server.query("CREATE TABLE narrow (n INT, d DECIMAL(9, 2), day DATE, at DATETIME, f FLOAT, x DOUBLE)")
        for column, lossy, exact in [("n DOUBLE", "2.7", "2"), ("d DOUBLE", "1.239", "0.1"),
                                     ("f DOUBLE", "0.123456789", "0.1"), ("x BIGINT", 2**53 + 1, 2**53),
                                     ("day TIMESTAMP", "'2026-01-02 03:00:00'", "'2026-01-02'"),
                                     ("at TIMESTAMP", "'2026-01-02 03:00:00.5'", "'2026-01-02 03:00:00'")]:
            with self.subTest(column):
                insert = self.declared("narrow", f"({column})") + "INSERT INTO t VALUES (%s)"

                self.assertIn("would round", self.command("sql", insert % lossy, statuses=(1,)).stderr)
                self.command("sql", insert % exact)

    def test_unsigned_integers_bits_and_json_are_read(self):
        self.server.query("CREATE TABLE kinds (n BIGINT UNSIGNED, b BIT, j JSON); INSERT INTO kinds VALUES (~0, 1, '[1, 2]')")

        done = self.command(
            "sql", self.declared("kinds", "(n DECIMAL(20, 0), b BOOLEAN, j INT[])") + "SELECT n, b, j[2] FROM t", "--format=csv"
        )

        self.assertEqual(done.stdout.splitlines()[1:], [f"{2**64 - 1},true,2"])


@harness.long_test
class DeltaTables(WithClass, contract.Contract):
    target = "weir:Delta"
    has_upserts = has_schema = True

    def properties(self, name):
        return {"path": str(self.directory / name)}

    def call(self, name, role):
        return super().call(name, role) if role.endswith("sink") else super().call(name, role).replace(COLUMNS, "")

    def read(self, name, is_keyed=False):
        code = """import deltalake, json, os, sys
if deltalake.DeltaTable.is_deltatable(sys.argv[1]):
    print(*map(json.dumps, deltalake.DeltaTable(sys.argv[1]).to_pyarrow_table().to_pylist()), sep="\\n", end="", flush=True)
os._exit(0)"""
        return contract.parsed(python_tools.python(code, self.directory / name).splitlines())


@harness.long_test
class RabbitMQQueues(WithClass, contract.Contract):
    target = "queues.py:Queue"
    sql_roles = lisp_roles = frozenset({"stream source", "stream sink"})
    is_unbounded = True
    is_exactly_once = is_verifiable = False

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(python_tools.RabbitMQ())
        super().setUpClass()
        shutil.copy(harness.ROOT / "examples/rabbitmq/queues.py", cls.directory)

    def properties(self, name):
        return {"url": self.server.url, "queue": name}

    def options(self, name):
        return super().options(name) | {"follow": "true"}

    def call(self, name, role):
        return super().call(name, role)[:-1] + (" :follow true)" if role.endswith("source") else ")")

    def on_queue(self, name, code):
        start = "import pika, sys; channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel(); name = sys.argv[2]\n"
        return python_tools.python(start + code + "\nchannel.connection.close()", self.server.url, name)

    def create(self, name, is_keyed):
        self.on_queue(name, "channel.queue_declare(name, durable=True)")

    def read(self, name, is_keyed=False):
        return contract.parsed(self.on_queue(name, "while body := channel.basic_get(name)[2]: print(body.decode())").splitlines())

    def test_a_source_delivers_every_row(self):
        """Each job needs a queue of its own, which it leaves empty."""
        for language, _, place in self.cases("stream source"):
            with self.subTest(language=language, place=place):
                self.fill(name := self.new_table())
                output, text, options = self.reading(language, name)
                self.run_job(text, "stream", *options[3 * (place == "cluster"):], place=place)
                self.assertEqual((self.output(output), self.read(name)), (contract.ROWS, []))

    def reading(self, language, name):
        output, sink = self.new_output()
        text = f"{self.declared(name)} COPY (FROM t) TO '{output}' (FORMAT json);"
        options = ["--state", f"{name}-state", "--resume", "--until-idle", "1s"]
        return output, text if language == "sql" else self.copying(self.call(name, "stream source"), sink, "stream"), options

    def filled_queue(self):
        name, bodies = self.new_table(), [json.dumps({"id": id, "name": text}) for id, text in contract.ROWS]
        self.on_queue(name, f"channel.confirm_delivery()\nfor body in {bodies}: channel.basic_publish('', name, body)")
        return name

    def test_a_kill_around_an_acknowledgement_loses_no_message(self):
        self.write("fragile.py", FRAGILE)
        for moment in "parent-before", "parent-after", "child-before", "child-after":
            with self.subTest(moment):
                output, text, options = self.reading("sql", name := self.filled_queue())
                text, flag = text.replace("queues.py", "fragile.py"), self.write(moment, "")
                self.run_job(text, "stream", *options, statuses=(0, 1, -9))
                self.assertFalse(os.path.exists(self.directory / flag))

                self.run_job(text, "stream", *options)

                self.assertEqual((sorted(set(self.output(output))), self.read(name)), (contract.ROWS, []))

    def test_a_killed_stream_acknowledges_only_what_it_has_stored(self):
        steps = [0]
        for step in steps:
            with self.subTest(step=step):
                name = self.filled_queue()
                output, text, options = self.reading("sql", name)
                log = self.directory / f"{name}.steps"
                self.run_job(text, "stream", *options, statuses=(0, -9), LD_PRELOAD=str(self.killer), WEIR_STEP_LOG=str(log),
                             WEIR_KILL_STEP=str(step))
                steps += [] if step else range(1, log.stat().st_size + 1, log.stat().st_size // KILLED_STEP_LIMIT + 1)

                self.run_job(text, "stream", *options)

                self.assertEqual((sorted(set(self.output(output))), self.read(name)), (contract.ROWS, []))
