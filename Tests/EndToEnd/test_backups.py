"""Savepoints and backups in a bucket, and the recovery from the loss of every node's disk.

WEIR_CONTRACT=full loses three nodes instead of one, and adds the tests that wait for a lease or move large objects.
"""

import itertools
import json
import os
import pathlib
import random
import shutil
import subprocess
import tarfile
import tempfile
import unittest
import unittest.mock

import broker
import harness
import nodes
import postgres_server
import s3server
from limits import WAIT_SECONDS
from serving import eventually

RECORDED = harness.ROOT / "Tests/Released/backups/format-1.tar.xz"
DENIED = (403, b"<Error><Code>AccessDenied</Code><Message>Access Denied</Message></Error>")
SUMS = """(define-stream-processor sums
  :source (distributed-files (param "in") :format 'json :follow true) :time :id
  :sink (distributed-path (param "out") :format 'json)
  (process (lambda (_row) 0)
    (on-event (lambda (row) (let ((sum (+ (or state 0) (get row :id)))) (set-state sum) (emit {:id sum}))))))"""
TRANSFER = '(update! (distributed-map "m") "paid" (lambda (n) (+ (or n 0) 100)))'
COUNTER = """(define api-token "literal-hunter2")
(define-distributed-actor counter :placement 'keyed :state (length api-token)
  (receive ((next reply-to) (! reply-to state) (become (inc state)))))"""


def ids(lines):
    return sorted(json.loads(line)["id"] for line in lines)


class WithBucket(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bucket, self.nodes = s3server.bucket(), []
        self.proxy = self.enterContext(s3server.FaultProxy(s3server.shared().endpoint))
        (scratch := self.directory / "tmp").mkdir()
        self.enterContext(unittest.mock.patch.dict(os.environ, self.proxy.environment() | {"TMPDIR": str(scratch)}))
        self.addCleanup(self.lose_cluster)
        self.prefix = "é +%/backups"
        self.location = self.bucket.url(self.prefix)

    def start(self, *options, count=1):
        self.nodes = nodes.start_cluster(harness.WEIR, self.directory / "cluster", count, options)

    def lose_cluster(self):
        workers = [pathlib.Path(f"/proc/{worker}/exe") for worker in nodes.workers_of(self.nodes)]
        while self.nodes:
            self.nodes.pop().kill()
        eventually(lambda: not any(worker.exists() for worker in workers), "the workers exit")
        shutil.rmtree(self.directory / "cluster", ignore_errors=True)

    def weir(self, *arguments, status=0):
        environment = os.environ | {"WEIR_SERVER": self.nodes[-1].http if self.nodes else "none"}
        done = subprocess.run([harness.WEIR, *map(str, arguments)], cwd=self.directory, env=environment, capture_output=True,
                              text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done

    def ask(self, path, method="GET", body=None):
        return self.nodes[-1].request(method, path, body)[1].decode()

    def write(self, name, text):
        (self.directory / name).write_text(text)
        return name

    def feed(self, *numbers):
        with open(self.directory / "input.jsonl", "a") as file:
            file.writelines(f'{{"id": {number}}}\n' for number in numbers)

    def files(self, name):
        return ids(line for part in (self.directory / name).glob("part-*") for line in part.read_text().splitlines())

    def sums(self, output):
        return [self.write("sums.fl", SUMS), "-D", f"in={self.directory}/input.jsonl", "-D", f"out={self.directory / output}",
                "--checkpoint-interval", "200ms"]

    def expect(self, read, expected):
        try:
            eventually(lambda: read() == expected, "the expected result appears")
        except AssertionError:
            self.assertEqual(read(), expected, self.weir("jobs").stdout)


class BackupsOfOneStream(WithBucket):
    def run_sums(self, output, *options, status=0):
        return self.weir("run", *self.sums(output), "--until-idle", "200ms", *options, status=status)

    def test_a_local_stream_resumes_from_a_bucket(self):
        self.feed(1, 2)
        self.run_sums("out", "--state", "lost")
        faults = iter(["throttle", "lose", "reset"])
        self.proxy.rule = lambda request: next(faults, None) if request.method == "PUT" else None
        saved = self.weir("savepoint", "lost/sums", self.location).stdout.strip()
        self.assertRegex(self.proxy.requests[-1].path, r"/checkpoint-\d+/manifest$")
        self.assertIn("already exists", self.weir("savepoint", "lost/sums", self.location, status=1).stderr)
        self.feed(3)

        self.run_sums("fork", "--from", saved, "--processes", "2", "--parallelism", "3")
        self.run_sums("out", "--from", self.location, "--take-over", "--state", "new")
        repeated = self.run_sums("out", "--from", self.location, "--take-over", "--state", "late", status=1)

        self.assertIn("--allow-duplicates", repeated.stderr)
        self.assertEqual([self.files("fork"), self.files("out")], [[6], [1, 3, 6]])
        self.assertEqual(list((self.directory / "tmp").iterdir()), [])

    def test_an_incomplete_or_damaged_savepoint_is_refused(self):
        self.feed(1)
        self.run_sums("out", "--state", "lost")
        self.proxy.rule = lambda request: DENIED if request.method == "PUT" and request.path.endswith("manifest") else None
        self.weir("savepoint", "lost/sums", self.location, status=1)
        self.assertIn("no complete savepoint", self.run_sums("new", "--from", self.location, status=1).stderr)
        self.proxy.rule = lambda request: None
        self.weir("savepoint", "lost/sums", self.location)
        for suffix, message in [(".blob", "no checkpoint can be read"), ("manifest", "of the manifest")]:
            key = next(key for key in self.bucket.keys() if key.endswith(suffix))
            self.bucket.put(key, self.bucket.get(key)[:-5])
            self.assertIn(message, self.run_sums("new", "--from", self.location, status=1).stderr)

    def test_a_job_and_the_store_move_to_a_new_cluster_on_request(self):
        access, data = self.proxy.parameters(), self.bucket.url("data.jsonl")
        self.start("--allow-hosts", "127.0.0.1")
        self.ask("/v1/maps/m/k", "PUT", "7")
        self.feed(1, 2)
        job = self.weir("submit", *self.sums("out")).stdout.strip()
        self.expect(lambda: self.files("out"), [1, 3])
        self.assertIn("--lend-s3-credentials", self.weir("savepoint", job, self.location, status=1).stderr)
        self.weir("savepoint", job, self.location, *access)
        self.weir("data", "save", data)
        self.lose_cluster()
        self.feed(3)

        self.start("--lend-s3-credentials")
        self.bucket.put("cut.jsonl", self.bucket.get("data.jsonl")[:-4])
        self.assertIn("not a complete backup", self.weir("data", "restore", self.bucket.url("cut.jsonl"), status=2).stderr)
        self.assertIn("no savepoint", self.weir("submit", *self.sums("new"), "--from", self.location[:-1], status=1).stderr)
        self.weir("data", "restore", data)
        self.weir("submit", *self.sums("new"), "--from", self.location, "--workers", "2")

        self.expect(lambda: self.files("new"), [6])
        self.assertEqual(json.loads(self.ask("/v1/maps/m/k")), 7)

    @harness.long_test
    def test_a_large_snapshot_moves_in_parts(self):
        self.start()
        values = [random.Random(seed).randbytes(250_000).hex() for seed in range(30)]
        for key, value in enumerate(values):
            self.ask(f"/v1/maps/m/{key}", "PUT", json.dumps(value))
        self.weir("data", "save", self.location)
        self.weir("data", "restore", self.location, "--replace")
        self.assertEqual([json.loads(self.ask(f"/v1/maps/m/{key}")) for key in range(30)], values)
        self.assertEqual(max(request.body_bytes for request in self.proxy.requests), 16 << 20)
        self.assertEqual(max(request.response_bytes for request in self.proxy.requests), 16 << 20)


class BackupsOfALostCluster(WithBucket):
    def sinks(self):
        """Returns the options and the reader of each table, in which a name that starts with `keyed` has a primary key."""
        kafka = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        broker.create_topic(kafka, "t", 1)
        consume = ["kcat", "-C", "-b", kafka, "-t", "t", "-e", "-q", "-X", "fetch.wait.max.ms=10"]
        self.postgres = self.enterContext(postgres_server.Server())
        self.postgres.sql("CREATE TABLE appended (id bigint); CREATE TABLE keyed (k bigint PRIMARY KEY, id bigint)")

        def table(name):
            return (f"connector = 'postgres', url = '{self.postgres.url()}', table_name = '{name}'",
                    lambda: ids(self.postgres.sql(f"SELECT to_json(t) FROM {name} t")))

        return {
            "files": (f"path = '{self.directory}/files', format = 'json'", lambda: self.files("files")),
            "kafka": (f"connector = 'kafka', brokers = '{kafka}', topic = 't'",
                      lambda: ids(subprocess.check_output(consume, timeout=WAIT_SECONDS).splitlines())),
            "postgres": table("appended"),
            "keyed_postgres": table("keyed"),
            "keyed_map": ("connector = 'map', name = 'm'",
                          lambda: [json.loads(line)["value"]["id"] for line in self.weir("data", "export", "map:m").stdout.splitlines()]),
        }

    def submit(self, sinks):
        text = f"CREATE TABLE input (id BIGINT) WITH (path = '{self.directory}/input.jsonl', follow = true);"
        for name, (options, _) in sinks.items():
            text += f"CREATE TABLE {name} ({'k BIGINT PRIMARY KEY,' * name.startswith('keyed')} id BIGINT) WITH ({options});"
        for name in sinks:
            query = "SELECT id // 100, sum(id) FROM input GROUP BY 1" if name.startswith("keyed") else "FROM input"
            text += f"INSERT INTO {name} {query};"
        options = ["--checkpoint-interval", "300ms", "-D", "postgres.password=hunter2", "--workers", 1 + harness.IS_FULL]
        return self.weir("submit", self.write("all.sql", text), *options).stdout.strip()

    def expect_rows(self, sinks, rows):
        for name, (_, read) in sinks.items():
            self.expect(lambda name=name, read=read: {name: read()}, {name: [sum(set(rows))] if name.startswith("keyed") else rows})

    def start_nodes(self):
        self.start("--backup-to", self.location, "--backup-retention", "1", "--allow-hosts", "127.0.0.1", "--lend-s3-credentials",
                   count=3 if harness.IS_FULL else 1)

    def test_each_sink_repeats_only_the_output_after_the_backup(self):
        sinks = self.sinks()
        self.start_nodes()
        self.feed(1, 2)
        self.submit(sinks)
        self.expect_rows(sinks, [1, 2])
        backup = self.weir("backup", "create").stdout.strip()
        self.feed(3)
        self.expect_rows(sinks, [1, 2, 3])
        self.lose_cluster()
        saved = {key: self.bucket.get(key) for key in self.bucket.keys(self.prefix)}
        self.assertEqual([key for key, content in saved.items() if b"hunter2" in content], [])
        self.assertRegex(self.weir("backup", "list", self.location).stdout, "all.sql +running .* -D postgres.password")
        self.feed(4)

        self.start_nodes()
        self.ask("/v1/maps/other/k", "PUT", "1")
        self.weir("backup", "create")
        self.assertIn("postgres.password@FILE", self.weir("backup", "restore", self.location, status=2).stderr)
        restore = ["backup", "restore", self.location, "-D", "postgres.password=hunter2", "--allow-duplicates"]
        self.assertIn(backup, self.weir(*restore).stderr)

        self.expect_rows(sinks, [1, 2, 3, 3, 4])
        self.assertIn("already running", self.weir(*restore, status=2).stderr)
        self.weir("backup", "create")
        self.assertEqual({key: self.bucket.get(key) for key in saved}, saved)
        if harness.IS_FULL:
            nodes.kill(self.nodes, None, "all nodes", random.Random(1))
            self.feed(5)
            self.expect_rows(sinks, [1, 2, 3, 3, 4, 5])

    @harness.long_test
    def test_output_that_was_undelivered_at_the_backup_is_delivered_once(self):
        sinks = self.sinks()
        self.start_nodes()
        self.feed(1)
        self.submit(sinks)
        self.expect_rows(sinks, [1])
        self.postgres.kill()
        self.feed(2)
        self.expect(lambda: self.files("files"), [1, 2])
        self.weir("backup", "create")
        self.lose_cluster()
        self.postgres.start()
        self.feed(3)

        self.start_nodes()
        self.weir("backup", "restore", self.location, "-D", "postgres.password=hunter2")

        self.expect_rows(sinks, [1, 2, 3])

    def test_a_stream_reads_each_item_of_a_restored_queue_once(self):
        self.start("--backup-to", self.location)
        total = """(define-stream-processor total :source (distributed-queue "q") :sink (distributed-map "m")
          (process (lambda (_n) "k") (on-event (lambda (n) (let ((sum (+ (or state 0) n))) (set-state sum) (emit sum))))))"""
        feed = """(define-stream-processor feed :source (changes (distributed-map "m")) :sink (distributed-map "copy")
          (process :key (on-event (lambda (change) (emit (get change :value))))))"""
        self.weir("submit", self.write("total.fl", total), "--checkpoint-interval", "1s")
        job = self.weir("submit", self.write("feed.fl", feed), "--checkpoint-interval", "200ms").stdout.strip()
        self.ask("/v1/queues/q", "POST", "1")
        self.expect(lambda: self.ask("/v1/maps/copy/k").strip(), "1")
        self.ask("/v1/queues/q", "POST", "10")
        self.weir("backup", "create")
        self.lose_cluster()

        self.start("--backup-to", self.location)
        self.assertIn(f"--without-state {job}", self.weir("backup", "restore", self.location, status=2).stderr)
        self.weir("backup", "restore", self.location, "--without-state", job)
        self.ask("/v1/queues/q", "POST", "100")

        self.expect(lambda: self.ask("/v1/maps/copy/k").strip(), "111")

    def test_a_restore_does_not_repeat_a_transfer(self):
        self.start("--backup-to", self.location)
        self.feed(1)
        program = self.sums("out")
        self.write("sums.fl", TRANSFER + SUMS)
        self.weir("submit", *program)
        self.expect(lambda: self.files("out"), [1])
        self.weir("backup", "create")
        self.lose_cluster()
        self.feed(2)

        self.start("--backup-to", self.location)
        self.weir("backup", "restore", self.location)

        self.expect(lambda: self.files("out"), [1, 3])
        self.assertEqual(json.loads(self.ask("/v1/maps/m/paid")), 100)

    def test_a_restore_that_would_lose_state_is_refused(self):
        self.start("--backup-to", self.location)
        self.ask("/v1/maps/m/k", "PUT", "7")
        self.feed(1)
        job = self.weir("submit", *self.sums("out")).stdout.strip()
        self.expect(lambda: self.files("out"), [1])
        restore = ["backup", "restore", self.weir("backup", "create").stdout.strip()]
        self.lose_cluster()
        self.start("--lend-s3-credentials")
        keys = {key.rsplit("/", 1)[1]: key for key in self.bucket.keys()}

        manifest = json.loads(self.bucket.get(keys["backup.json"]))
        self.bucket.put(f"{self.prefix}/new/backup-00000001/backup.json", json.dumps(manifest | {"jobs": [], "createdAt": 10**14}))
        self.assertIn("lacks jobs", self.weir("backup", "restore", self.location, status=2).stderr)
        renamed = self.write("renamed.fl", SUMS.replace("sums", "totals"))
        self.assertIn("no stream sums", self.weir(*restore, "--program", f"{job}={renamed}", status=2).stderr)
        self.bucket.put(keys["data.jsonl"], self.bucket.get(keys["data.jsonl"]).replace(b"map:m", b"map:n"))
        self.assertIn("damaged", self.weir(*restore, status=1).stderr)
        self.proxy.rule = lambda request: (404, b"") if request.path.endswith("/manifest") else None
        self.assertIn("is missing", self.weir(*restore, status=2).stderr)

    def submit_relative(self, text):
        """Submits a stream whose relative paths are resolved in the node's working directory."""
        self.weir("submit", self.write("sums.fl", text), "-D", "in=input.jsonl", "-D", "out=cluster/out", "--checkpoint-interval", "3s")

    def submit_actor_and_stream(self):
        self.weir("submit", self.write("counter.fl", COUNTER))
        self.assertEqual(json.loads(self.ask("/v1/actors/counter/a?wait=60s", "POST", '"next"')), 15)
        self.submit_relative(SUMS)

    def upload(self, recorded, record):
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.directory)
        self.feed(1, 2)
        if not recorded.exists() and harness.IS_FULL:
            self.start("--backup-to", self.location)
            record()
            self.expect(lambda: self.files("cluster/out"), [1, 3])
            self.weir("backup", "create")
            self.lose_cluster()
            self.bucket.download_folder(self.prefix + "/", self.directory / "copy")
            subprocess.run(["tar", "-cJf", recorded, "--owner=0", "--group=0", "copy"], check=True)
        with tarfile.open(recorded) as archive:
            for member in filter(tarfile.TarInfo.isfile, archive):
                self.bucket.put(member.name, archive.extractfile(member).read())

    def test_a_recorded_backup_replays_its_calls(self):
        self.upload(RECORDED.with_name("calls.tar.xz"), lambda: self.submit_relative(TRANSFER + SUMS))
        self.feed(3)
        self.start("--backup-to", self.bucket.url("copy"))

        self.weir("backup", "restore", self.bucket.url("copy"))

        self.expect(lambda: self.files("cluster/out"), [6])
        self.assertEqual(json.loads(self.ask("/v1/maps/m/paid")), 100)

    def test_a_recorded_backup_is_restored_from_another_prefix(self):
        self.upload(RECORDED, self.submit_actor_and_stream)
        self.bucket.put("copy/other/backup-00000009/backup.json", "[" * 100_000)
        self.bucket.put("copy/other/backup-00000010/data.jsonl", "")
        location = self.bucket.url("copy")
        self.feed(3)
        self.start("--backup-to", location)
        job = json.loads(self.weir("backup", "list", location, "--json").stdout)[-1]["manifest"]["jobs"][0]["id"]
        self.assertEqual(self.weir("backup", "program", location, job).stdout, COUNTER.replace("literal-hunter2", "*" * 15) + "\n")
        self.assertRegex(self.weir("backup", "restore", location, status=2).stderr, "(?s)damaged.*--program")
        masked = self.write("masked.fl", self.weir("backup", "program", location, job).stdout)
        self.assertIn("contained secrets", self.weir("backup", "restore", location, "--program", f"{job}={masked}", status=2).stderr)

        self.weir("backup", "restore", location, "--program", f"{job}={self.write('mine.fl', COUNTER)}")

        self.assertEqual(json.loads(self.ask("/v1/actors/counter/a?wait=60s", "POST", '"next"')), 16)
        self.expect(lambda: self.files("cluster/out"), [6])


class BackupsOnASchedule(WithBucket):
    def status(self):
        return json.loads(self.ask("/v1/backups")).get("status", {})

    def manifests(self):
        return [key for key in self.bucket.keys(self.prefix + "/") if key.endswith("backup.json")]

    def test_retention_keeps_complete_backups_and_failures_are_visible(self):
        self.start("--backup-to", self.location, "--backup-retention", "2")
        self.assertIn("nothing to back up", self.weir("backup", "create").stderr)
        series = self.status()["series"]
        others = {f"{self.prefix}2/{series}/backup-00000001/x", f"{self.prefix}/{series}2/backup-00000001/x", f"{self.prefix}/{series}/x"}
        for key in [*others, *(f"{self.prefix}/{series}/backup-00000001/{number}" for number in range(1_100 if harness.IS_FULL else 1))]:
            self.bucket.put(key, "x")
        self.ask("/v1/maps/m/k", "PUT", "1")
        urls = [self.weir("backup", "create").stdout.strip() for _ in range(3)]
        kept = others | {f"{url.split('/', 3)[3]}/{name}" for url in urls[1:] for name in ["backup.json", "data.jsonl"]}
        self.assertEqual(set(self.bucket.keys()), kept)

        self.proxy.rule = lambda request: DENIED if request.method == "PUT" and request.path.endswith("backup.json") else None
        for _ in range(2):
            self.assertIn("backup.json", self.weir("backup", "create", status=1).stderr)

        self.assertEqual(set(self.bucket.keys()), kept)
        eventually(lambda: "\nweir_backup_failures_total 2\n" in self.ask("/metrics"), "the failures are counted")
        self.assertIn("\nweir_backup_failing 1\n", self.ask("/metrics"))
        for text in [self.ask("/healthz"), self.weir("nodes").stdout, (self.directory / "cluster/node-1.log").read_text()]:
            self.assertIn("backups are failing", text)
        self.proxy.rule = lambda request: None
        # The bucket is ahead of the cluster after the nodes' disks have been restored from an archive.
        self.bucket.put(f"{self.prefix}/{series}/backup-00000050/backup.json", "{}")
        self.assertIn("backup-00000051", self.weir("backup", "create").stdout)
        self.expect(lambda: self.ask("/healthz"), "ok\n")

    def test_a_token_for_one_program_cannot_read_the_backups(self):
        self.write("tokens", f"{'t' * 20} program=sums.fl role=admin")
        options = ["--backup-to", self.location, "--http-tokens", self.directory / "tokens"]
        self.nodes = [nodes.Node(harness.WEIR, self.directory / "cluster/node", options=options).start()]
        os.environ["WEIR_TOKEN"] = "t" * 20
        for suffix, message in [("/x", "limited to one program"), ("2/x", "--lend-s3-credentials")]:
            self.assertIn(message, self.weir("submit", *self.sums("out"), "--from", self.location + suffix, status=1).stderr)

    @harness.long_test
    def test_one_node_takes_each_backup_while_nodes_are_lost(self):
        self.start("--backup-to", self.location, "--backup-interval", "1s", "--backup-retention", "2", count=3)
        self.ask("/v1/maps/m/k", "PUT", "1")
        eventually(lambda: len(self.manifests()) >= 2, "backups are taken")
        (leader := eventually(lambda: nodes.leader(self.nodes), "a node leads")).kill()
        newest = self.manifests()[-1]
        eventually(lambda: self.manifests()[0] > newest, "backups continue without the leader")
        leader.start()
        eventually(lambda: leader.request("GET", "/readyz")[0] == 200, "the node returns")
        calls, killed = itertools.count(), []

        def kill_writer(request):
            if request.method == "PUT" and request.path.endswith("backup.json") and next(calls) == 0:
                folder = request.path.split("/")[-2]
                line = f"backup {int(folder[7:])} has started"
                (writer,) = [node for node in self.nodes if line in pathlib.Path(f"{node.directory}.log").read_text()]
                self.nodes.remove(writer)
                writer.kill()
                killed.append(folder)
                return "reset"

        self.proxy.rule = kill_writer
        eventually(lambda: killed and not any(killed[0] in key for key in self.bucket.keys()), "the partial backup is removed")
        self.assertGreater(self.status()["failures"], 0)
        written = [request.path for request in self.proxy.requests if request.method == "PUT"]
        self.assertEqual(len(written), len(set(written)))
        self.proxy.rule = lambda request: "throttle"
        eventually(lambda: all("503" in node.status().get("backupProblem", "") for node in self.nodes), "every node reports the outage")
