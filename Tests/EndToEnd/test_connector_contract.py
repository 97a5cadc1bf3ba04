"""Runs the tests of contract.py against each connector and each kind of file format."""

import collections
import http.server
import json
import os
import pathlib
import subprocess
import tempfile
import threading
import unittest
import unittest.mock

import broker
import contract
import harness
import reporting
from limits import WAIT_SECONDS

CUSTOM = unittest.skipUnless(harness.WEIR.endswith("customweir"), reporting.NOT_CUSTOM)


class JSONFileContract(contract.Contract):
    has_schema = True
    format, columns = "json", ""

    def options(self, name):
        return {"path": name, "format": self.format}

    def call(self, name, role):
        if role.endswith("sink"):
            return f'(distributed-path "{name}" :format \'{self.format} {self.columns})'
        return f'(distributed-files "{name}" :format \'{self.format})'

    def committed(self, name):
        return self.read(name) if (self.directory / name / "_SUCCESS").exists() else []

    def test_workers_stream_a_table_without_declared_columns(self):
        self.fill(name := self.new_table())
        self.run_job(self.declared(name, "") + f"COPY (FROM t) TO '{name}-copy'", "stream", place="workers")
        self.assertEqual(self.output(f"{name}-copy"), contract.ROWS)


class ParquetFileContract(JSONFileContract):
    format, columns = "parquet", ":columns [[:id 'integer] [:name 'string]]"


class AvroFileContract(ParquetFileContract):
    format = "avro"


class KafkaContract(contract.Contract):
    sql_roles = contract.ROLES - {"lookup"}
    has_upserts = is_unbounded = has_schema = True

    @classmethod
    def setUpClass(cls):
        cls.address = cls.enterClassContext(broker.Broker(cls.enterClassContext(tempfile.TemporaryDirectory()))).address
        super().setUpClass()

    def create(self, name, is_keyed):
        broker.create_topic(self.address, name, 2)

    def options(self, name):
        return {"topic": name, "connector": "kafka", "brokers": self.address, "from": "earliest"}

    def call(self, name, role):
        start = "" if role.endswith("sink") else ":until 'latest" if role == "batch source" else ":from 'earliest"
        return f'(kafka-topic "{name}" :brokers "{self.address}" :format \'json {start})'

    def read(self, name, is_keyed=False):
        command = ["kcat", "-C", "-b", self.address, "-t", name, "-e", "-q", "-X", "fetch.wait.max.ms=10", "-f", r"%k|%s\n"]
        pairs = [line.split("|") for line in subprocess.check_output(command, text=True, timeout=WAIT_SECONDS).splitlines()]
        return contract.parsed(value for _, value in (dict(pairs).items() if is_keyed else pairs) if value)


class MapContract(contract.Contract):
    # FluentAI uses maps through its own forms, which test_store.py covers. Only the workers of a node reach its store.
    sql_roles, lisp_roles = contract.ROLES - {"batch sink"}, frozenset()
    places = ("local", "cluster")
    has_upserts = True

    def options(self, name):
        return {"name": name, "connector": "map"}

    def declared(self, name, columns="(id BIGINT PRIMARY KEY, name TEXT)"):
        return super().declared(name, columns)


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        length = int(self.headers["Content-Length"])
        if len(body := self.rfile.read(length)) == length:
            self.server.received[self.path[1:]].extend(json.loads(body))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class HTTPContract(contract.Contract):
    sql_roles = lisp_roles = frozenset({"stream sink"})
    is_exactly_once = is_verifiable = False

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        cls.server.received = collections.defaultdict(list)
        threading.Thread(target=cls.server.serve_forever, args=[0.05], daemon=True).start()
        cls.addClassCleanup(cls.server.shutdown)
        super().setUpClass()

    def options(self, name):
        return {"url": f"http://127.0.0.1:{self.server.server_port}/{name}", "connector": "http"}

    def call(self, name, role):
        return f'(http-sink "{self.options(name)["url"]}")'

    def read(self, name, is_keyed=False):
        return sorted((record["id"], record["name"]) for record in self.server.received[name])


@CUSTOM
class CustomPublicContract(contract.Contract):
    # SQL joins an unbounded source as a stream.
    sql_roles = contract.ROLES - {"lookup"}
    is_unbounded = True

    def options(self, name):
        return {"path": name, "connector": "line-log", "password": "012345"}

    def call(self, name, role):
        return f'(line-log "{name}" :format \'json :password "012345")'


@CUSTOM
class CustomTypedContract(contract.Contract):
    has_schema = True

    def options(self, name):
        return {"log": name, "connector": "typed"}

    def call(self, name, role):
        return f'(typed-log "{name}")'

    def test_a_query_sees_the_insert_before_it(self):
        text = self.declared(self.new_table(), "") + "INSERT INTO t (name, id) VALUES ('a', 7); SELECT id * 6 FROM t;"
        self.assertIn("42", self.run_job(text, "auto").stdout)

    def test_a_job_waits_for_the_stream_that_writes_its_table(self):
        name, (output, sink) = self.new_table(), self.new_output()
        reading = self.copying(self.call(name, ""), sink, "batch").replace("copy", "second")
        self.run_job(self.writing("lisp", name, "stream") + reading + "(submit-job copy) (submit-job second)", "auto")
        self.assertEqual(self.output(output), contract.ROWS)

    def test_a_limit_reaches_the_table(self):
        self.write("damaged", "-\n1 a\n2 b\nx c\n")
        self.command("sql", self.declared("damaged", "") + "FROM t LIMIT 2")
        self.command("sql", self.declared("damaged", "") + "FROM t LIMIT 3", statuses=(1,))

    def test_other_clauses_refer_to_provided_columns(self):
        self.fill(name := self.new_table())
        text = self.declared(name, "(twice AS id * 2)") + "SELECT sum(twice) FROM t"
        self.assertIn("650", self.run_job(text, "batch", place="workers").stdout)

    def test_a_resumed_stream_does_not_read_a_finished_table_again(self):
        self.fill(name := self.new_table())
        (first, sink), (second, _) = self.new_output(), self.new_output()
        jobs = {first: self.copying(self.call(name, ""), sink, "stream"), second: self.declared(name, "") + f"COPY (FROM t) TO '{second}'"}
        for output, text in 2 * list(jobs.items()):
            self.run_job(text, "stream", "--state", f"{output}-state", "--resume")
            self.assertEqual(self.output(output), contract.ROWS)


class WithModels:
    """Gives the processes of a contract a directory in which they share the state of the simulation's models."""

    @classmethod
    def setUpClass(cls):
        cls.models = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, WEIR_MODELS=str(cls.models)))
        super().setUpClass()

    def model(self, system, field):
        path = self.models / f"{system}.json"
        return json.loads(path.read_text())[field] if path.exists() else {}


@CUSTOM
class CustomTopicModelContract(WithModels, contract.Contract):
    sql_roles = KafkaContract.sql_roles
    has_upserts = is_unbounded = has_schema = True

    def options(self, name):
        return {"topic": name, "connector": "model-topic", "from": "earliest"}

    def call(self, name, role):
        start = "" if role.endswith("sink") else ":until 'latest" if role == "batch source" else ":from 'earliest"
        return f'(model-topic "{name}" :format \'json {start})'

    def read(self, name, is_keyed=False):
        pairs = []
        for log in self.model("broker", "topics").get(name, []):
            stable_end = min((offsets[0] for offsets in log["uncommitted"].values()), default=None)
            pairs += [(bytes(entry.get("key", [])), bytes(entry.get("value", []))) for entry in log["entries"][:stable_end] if entry]
        return contract.parsed(value for _, value in (dict(pairs).items() if is_keyed else pairs) if value)


@CUSTOM
class CustomBucketModelContract(WithModels, contract.Contract):
    has_schema = True

    def options(self, name):
        return {"path": f"s3://lake/{name}", "format": "parquet"}

    def call(self, name, role):
        if role.endswith("sink"):
            return f'(distributed-path "s3://lake/{name}" :format \'parquet {ParquetFileContract.columns})'
        return f'(distributed-files "s3://lake/{name}" :format \'parquet)'

    def committed(self, name):
        # Without a commit, the folder has no visible file, which is an error.
        statuses = (0,) if f"s3://lake/{name}/_SUCCESS" in self.model("bucket", "stored") else (0, 1, 2)
        done = self.command("sql", self.declared(name) + "FROM t", "--format", "json", statuses=statuses)
        return contract.parsed(done.stdout.splitlines())


class ConnectorOptions(harness.WithDirectory):
    def output(self, command, name, text):
        arguments = [harness.WEIR, command, self.write(name, text)]
        done = subprocess.run(arguments, cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS)
        return done.returncode, done.stdout + done.stderr

    def test_all_options_accept_the_same_durations(self):
        for time, is_valid in [("1 week", True), ("1h30m", True), ("1.5 s", True), ("1 fortnight", False)]:
            text = f"""SET state_ttl = '{time}';
              CREATE TABLE t (id INT) WITH (path = 'in.jsonl', follow = true, idle_after = '{time}');
              COPY (FROM t) TO 'out' (roll_after '{time}');"""
            status, output = self.output("check", "job.sql", text)
            self.assertEqual(status == 0, is_valid, output)

    def test_an_excerpt_hides_the_password_of_a_connection_string(self):
        for url in ["x://me:hunter2@db/a", "x://me:a/hunter2@db/a", "x://db/a?password=hunter2&b=c", "host=db password = hunter2"]:
            for name, text in [("a.sql", f"CREATE TABLE t (a WRONG) WITH (url = '{url}')"), ("a.fl", f'(wrong :url "{url}")')]:
                _, output = self.output("check", name, text)
                self.assertIn("***", output)
                self.assertNotIn("hunter2", output)
