"""Python code on a cluster, including jobs/browser-traffic while its processes are killed."""
import collections
import contextlib
import datetime
import http.server
import json
import os
import random
import signal
import subprocess
import tempfile
import threading
import time

import broker
import harness
import nodes
import postgres_server
import python_tools
import serving
from limits import WAIT_SECONDS

JOB = harness.ROOT / "jobs/browser-traffic"
AGENTS = dict(zip((json.loads(line)["agent"] for line in (JOB / "input/views.jsonl").open()),
                  ["Firefox", "Chrome", "Firefox", "curl", "Other"], strict=True))
TIERS = ["gold", "silver", "bronze"]
CODE = """import os, time
def fragile(marker, x):
    if os.path.exists(marker):
        os.remove(marker)
        os.abort()
    return x
def killed(marker, x):
    if os.path.exists(marker):
        os.remove(marker)
        os.kill(os.getpid(), 9)
    return x
def wrong(marker, x): raise ValueError("wrong row")
def double(x): return 2 * x
def slow(x): time.sleep(0.001); return x
class Crashing:
    def __init__(self, *_): pass
    def read(self, split, position):
        os.kill(os.getpid(), 9)
        yield
    def write(self, batch): os.kill(os.getpid(), 9)
    def flush(self): pass
"""


class Profiles(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(0.05)
        with contextlib.suppress(OSError):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"tier": TIERS[int(self.path.rpartition("/")[2]) % 3]}).encode())

    def log_message(self, *_):
        pass


class Service(http.server.ThreadingHTTPServer):
    request_queue_size = 1024


class PythonOnNodes(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        cls.write("client/code.py", CODE)
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--python", python_tools.PYTHON, "--sql", "127.0.0.1:0"])

    def sql(self, text, check=True):
        done = self.weir("sql", "-f", self.write("client/script.sql", text), "--format", "csv", check=check)
        return done.stdout.splitlines()[1:] if check else done.stderr

    def test_a_view_calls_a_stored_function_whose_file_no_longer_exists(self):
        source, rows = self.write("client/gone.py", CODE), self.write("rows.jsonl", '{"x": 1}\n')
        self.sql(f"""CREATE FUNCTION twice(x BIGINT) RETURNS BIGINT LANGUAGE python IMMUTABLE AS 'gone.py:double';
                     CREATE TABLE t (x BIGINT) WITH (path = '{rows}', follow = true);""")
        source.unlink()

        self.sql("CREATE MATERIALIZED VIEW total AS SELECT sum(twice(x)) AS n FROM t")
        with rows.open("a") as file:
            file.write('{"x": 20}\n')

        serving.eventually(lambda: self.sql("SELECT twice(n) FROM total") == ["84"], "the view has both rows")

    def test_a_view_with_a_function_runs_alone(self):
        rows, before = self.write("lone.jsonl", '{"x": 1}\n'), len(nodes.workers_of(self.nodes))
        self.sql(f"""CREATE FUNCTION doubled(x BIGINT) RETURNS BIGINT LANGUAGE python IMMUTABLE AS 'code.py:double';
                     CREATE TABLE lone (x BIGINT) WITH (path = '{rows}', follow = true);""")

        self.sql("".join(f"CREATE MATERIALIZED VIEW lone_{name} AS SELECT sum(doubled(x)) FROM lone;" for name in "ab"))

        self.assertEqual(len(nodes.workers_of(self.nodes)), before + 2)

    def test_a_view_is_rebuilt_when_its_function_changes(self):
        rows = self.write("one.jsonl", '{"x": 1}\n')
        scaled = "CREATE OR REPLACE FUNCTION scaled(x BIGINT) RETURNS BIGINT LANGUAGE python IMMUTABLE AS 'scale.py:f';"
        self.write("client/scale.py", "def f(x): return 3*x")
        self.sql(scaled + f"""CREATE TABLE one (x BIGINT) WITH (path = '{rows}', follow = true);
                              CREATE MATERIALIZED VIEW scaled_sum AS SELECT sum(scaled(x)) FROM one""")
        self.write("client/scale.py", "def f(x): return 4*x")

        self.sql(scaled)

        serving.eventually(lambda: self.sql("FROM scaled_sum") == ["4"], "the view has the new result")

    def test_a_job_survives_a_crash_in_a_call(self):
        rows, marker = self.write("fragile.jsonl", '{"x": 1}\n'), self.directory / "crash"

        def script(name, follows):
            return f"""CREATE FUNCTION fragile(m TEXT, x INT) RETURNS INT LANGUAGE python AS 'code.py:fragile';
                CREATE TABLE s (x INT) WITH (path = '{rows}', follow = {follows});
                COPY (SELECT fragile('{marker}', x) AS x FROM s) TO '{self.directory / name}' (FORMAT json);"""

        def output(name):
            return sorted(json.loads(line)["x"] for part in self.directory.glob(f"{name}/part-*") for line in part.open())

        job = self.weir("submit", self.write("client/fragile.sql", script("streamed", True)), "--checkpoint-interval=200ms").stdout.split()[
            0
        ]
        serving.eventually(lambda: output("streamed") == [1], "the stream has a checkpoint")
        marker.touch()
        with rows.open("a") as file:
            file.write('{"x": 2}\n')
        serving.eventually(lambda: output("streamed") == [1, 2] and not marker.exists(), "the stream has restarted")
        self.cancel(job)

        marker.touch()
        self.weir("submit", self.write("client/fragile.sql", script("batch", False)), "--wait")
        self.assertEqual((output("batch"), marker.exists()), ([1, 2], False))

    def submit_stream(self, function, marker):
        rows = self.write(f"{function}.jsonl", '{"x": 1}\n')
        script = f"""CREATE FUNCTION f(m TEXT, x INT) RETURNS INT LANGUAGE python AS 'code.py:{function}';
            CREATE TABLE s (x INT) WITH (path = '{rows}', follow = true);
            COPY (SELECT f('{marker}', x) AS x FROM s) TO '{self.directory / function}' (FORMAT json);"""
        return self.weir("submit", self.write(f"client/{function}.sql", script), "--checkpoint-interval=2s", check=False)

    def newest_job(self):
        return max(json.loads(self.weir("jobs", "--json").stdout), key=lambda job: job["submittedAt"])

    def test_a_stream_restarts_if_a_child_is_killed_before_its_first_checkpoint(self):
        marker = self.write("kill", "")

        self.submit_stream("killed", marker)
        self.addCleanup(self.cancel, self.newest_job()["id"])

        serving.eventually(lambda: list(self.directory.glob("killed/part-*")), "the stream has restarted")
        self.assertEqual([json.loads(part.read_text()) for part in self.directory.glob("killed/part-*")], [{"x": 1}])
        self.assertIn("signal 9", self.newest_job()["restarts"]["reasons"][0]["reason"])

    def test_an_exception_before_the_first_checkpoint_fails_the_job_without_a_restart(self):
        self.submit_stream("wrong", "")

        serving.eventually(lambda: self.newest_job()["state"] == "failed", "the job has failed")
        self.assertFalse(self.newest_job().get("restarts"))

    def test_a_class_that_always_crashes_uses_up_the_restarts(self):
        rows = self.write("sunk.jsonl", '{"x": 1}\n')
        table = "CREATE TABLE c (x INT) WITH (connector = 'python', class = 'code.py:Crashing'"
        scripts = {
            "source": f"{table}, follow = true); COPY (FROM c) TO '{self.directory / 'never'}' (FORMAT json);",
            "sink": f"{table}); CREATE TABLE s (x INT) WITH (path = '{rows}', follow = true); INSERT INTO c SELECT x FROM s;",
        }
        for name, script in scripts.items():
            with self.subTest(name):
                self.weir("submit", self.write(f"client/{name}.sql", script), "--restarts=2", "--checkpoint-interval=200ms", check=False)
                self.addCleanup(self.cancel, self.newest_job()["id"])

                serving.eventually(lambda: self.newest_job()["state"] == "failed", "the job has failed")
                self.assertGreaterEqual((job := self.newest_job()).get("restarts", {}).get("count", 0), 2, job)

    def test_a_stored_function_is_imported_when_it_is_created(self):
        self.assertIn("does not define none", self.sql("CREATE FUNCTION f() RETURNS INT LANGUAGE python AS 'code.py:none'", check=False))

    def test_the_advice_for_a_stored_storage_key_works(self):
        table = """CREATE TABLE lake (x INT) WITH (connector = 'python', class = 'weir:Delta', 'properties.path' = 'lake',
                                                   'properties.azure_storage_account_key' = %s)"""

        self.assertIn("write 'properties.azure_storage_account_key' = SECRET name", self.sql(table % "'k3y'", check=False))
        self.sql("CREATE SECRET name AS 'k3y';" + table % "SECRET name")

    def test_a_node_does_not_read_its_own_files(self):
        self.write("own.py", CODE)

        self.assertIn("was not sent", self.sql("CREATE FUNCTION f(x INT) RETURNS INT LANGUAGE python AS 'own.py:double'", check=False))

    def test_why_shows_the_time_of_a_function(self):
        rows = self.write("many.jsonl", '{"x": 1}\n' * 50000)
        programs = {
            "slow.sql": f"""CREATE FUNCTION slow(x INT) RETURNS INT LANGUAGE python AS 'code.py:slow';
                CREATE TABLE s (x INT) WITH (path = '{rows}', follow = true); COPY (SELECT slow(x) FROM s) TO 'slow-sql' (FORMAT json);""",
            "slow.fl": f"""(define-dataflow slow (source rows (distributed-files "{rows}" :format 'json :follow true) :time :x)
                (flow slow-rows rows (python "code.py:slow" :on [:x] :as :y)) (sink slow-rows (distributed-path "slow-fl")))""",
        }
        for name, text in programs.items():
            with self.subTest(name):
                job = self.submit(f"client/{name}", text)

                serving.eventually(lambda job=job: "slow takes" in self.weir("why", job, check=False).stdout, "weir why names the function")
                self.cancel(job)

    def test_a_node_without_the_option_refuses_python(self):
        node = nodes.Node(harness.WEIR, self.directory / "plain/node").start()
        self.addCleanup(node.stop)
        programs = {
            "a.sql": "CREATE FUNCTION f(x INT) RETURNS INT LANGUAGE python AS 'code.py:double'; SELECT f(1);",
            "b.sql": "CREATE TABLE t (x INT) WITH (connector = 'python', class = 'code.py:Source'); FROM t;",
            "c.sql": "FROM 'ftp://127.0.0.1:1/a.csv';",
            "d.fl": """(define-dataflow d (source n (generate :format 'json)) (flow m n (python "code.py:double")) (sink m (stdout)))""",
        }
        for name, text in programs.items():
            with self.subTest(name):
                done = subprocess.run([harness.WEIR, "submit", self.write(f"client/{name}", text), "--wait", "--server", node.http],
                                      env=os.environ | python_tools.VARIABLES, capture_output=True, text=True, timeout=WAIT_SECONDS)

                self.assertNotEqual(done.returncode, 0)
                self.assertRegex(done.stdout + done.stderr, "does not allow Python(.|\n)*--python")

    def test_a_program_that_joins_with_a_role_refuses_python(self):
        with contextlib.ExitStack() as resources:
            seed = f"127.0.0.1:{postgres_server.reserve_port(resources)}"
            program = self.write("client/joined.fl", f'''(cluster:join "own" :seeds ["{seed}"] :gossip-port {seed.partition(":")[2]})
                (define-dataflow d (source n (generate :records 1 :format 'json)) (flow m n (python "code.py:double")) (sink m (stdout)))
                (submit-job d)''')

            done = subprocess.run([harness.WEIR, "run", program], capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertIn("does not allow Python", done.stderr)


@harness.long_test
class PythonPipeline(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(
            harness.WEIR, cls.directory / "cluster", 3, ["--python", python_tools.PYTHON, "--allow-hosts", "127.0.0.1"]
        )

    def produce(self, address, chance, minute, count):
        """Writes the views of one minute to both partitions, and returns their counts."""
        start, counts = datetime.datetime(2026, 3, 1) + datetime.timedelta(minutes=minute), collections.Counter()
        for partition in 0, 1:
            views = [{"user_id": chance.randrange(1000), "agent": chance.choice(list(AGENTS)),
                      "ts": str(start + datetime.timedelta(seconds=60 * n // count))} for n in range(count)]
            subprocess.run(["kcat", "-P", "-b", address, "-t", "page-views", "-p", str(partition)], check=True, text=True,
                           input="\n".join(map(json.dumps, views)), timeout=WAIT_SECONDS)
            counts.update((str(start), AGENTS[view["agent"]], TIERS[view["user_id"] % 3]) for view in views)
        return counts

    def kill(self, victim, chance):
        if victim == "node":
            node = chance.choice([node for node in self.nodes if python_tools.python_processes(node.process.pid)] or self.nodes)
            node.kill()
            node.start()
            return
        pids = serving.eventually(
            lambda: (
                nodes.workers_of(self.nodes)
                if victim == "worker"
                else [pid for node in self.nodes for pid in python_tools.python_processes(node.process.pid)]
            ),
            f"a {victim} runs",
        )
        for pid in [chance.choice(pids)] if victim == "worker" else pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def test_the_counts_are_exact_while_processes_are_killed(self):
        chance, expected = random.Random(1), collections.Counter()
        address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(address, "page-views", 2)
        database, service = self.enterContext(python_tools.MariaDB()), self.enterContext(Service(("127.0.0.1", 0), Profiles))
        threading.Thread(target=service.serve_forever, daemon=True).start()
        self.addCleanup(service.shutdown)
        database.query("""CREATE TABLE traffic (minute DATETIME, browser VARCHAR(100), tier VARCHAR(100), views BIGINT,
                                                PRIMARY KEY (minute, browser, tier));
                          CREATE TRIGGER repeated BEFORE UPDATE ON traffic FOR EACH ROW SET NEW.views = -1""")
        parameters = {"kafka.brokers": address, "profiles": f"http://127.0.0.1:{service.server_port}", "host": "127.0.0.1",
                      "port": database.port, "user": "root", "password": ""}
        job = self.weir("submit", JOB / "job.sql", "--workers", "3", "--checkpoint-interval", "500ms",
                        *(f"-D{name}={value}" for name, value in parameters.items())).stdout.split()[0]
        self.addCleanup(self.cancel, job)

        def stored():
            document = nodes.job_of(self.nodes, job) or {}
            self.assertNotEqual(document.get("state"), "failed", document)
            return {row[:3]: int(row[3]) for row in database.query("SELECT * FROM traffic")}

        for minute, victim in enumerate([None, None, *["Python process", "worker", "node"] * 3, None]):
            closed = dict(expected)
            expected += self.produce(address, chance, minute, 400)
            if victim:
                time.sleep(chance.uniform(0, 0.8))
                self.kill(victim, chance)
            serving.eventually(lambda closed=closed: closed.keys() <= stored().keys(), f"the windows before minute {minute} are stored")

        self.assertEqual({key: count for key, count in stored().items() if key in closed}, closed)
