"""Tests of output to a bucket. The longer ones run only with WEIR_CONTRACT=full."""

import gzip
import itertools
import json
import os
import random
import shutil
import signal
import subprocess
import threading
import unittest
import unittest.mock

import contract
import harness
import nodes
import s3server
from limits import WAIT_SECONDS

NUMBERS = itertools.count()


def is_completion(request):
    return request.method == "POST" and "uploadId" in request.query


def is_part(request):
    return "partNumber" in request.query


class WithBucket(harness.WithDirectory):
    """Gives each test its own prefix, which Weir reaches through a proxy."""

    @classmethod
    def setUpClass(cls):
        cls.bucket = s3server.bucket()
        cls.proxy = cls.enterClassContext(s3server.FaultProxy(cls.bucket.server.endpoint))
        cls.enterClassContext(
            unittest.mock.patch.dict(os.environ, cls.proxy.environment(), WEIR_SERVER=f"127.0.0.1:{cls.proxy.server_port}"))
        super().setUpClass()

    def setUp(self):
        self.name = f"out{next(NUMBERS)}"
        self.prefix = f"é +%20/{self.name}"
        self.url, self.count = self.bucket.url(self.prefix), 0
        self.heal()
        self.proxy.requests.clear()

    def heal(self):
        self.proxy.rule = lambda _: None

    def start(self, *arguments, **variables):
        process = subprocess.Popen([harness.WEIR, *arguments], cwd=self.directory, env=os.environ | variables, text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def ended(self, process, status=0):
        output, errors = process.communicate(timeout=WAIT_SECONDS)
        self.assertEqual(process.returncode, status, output + errors)
        return errors if status else output

    def call(self, *arguments, status=0, **variables):
        return self.ended(self.start(*arguments, **variables), status)

    def copying(self, first, end, options="", url=None):
        return f"COPY (SELECT range AS id, range % 3 AS day FROM range({first}, {end})) TO '{url or self.url}' (FORMAT json{options});"

    def names(self):
        return [key[len(self.prefix) + 1:] for key in self.bucket.keys(self.prefix + "/") if not key.endswith("/")]

    def parts(self):
        return [name for name in self.names() if not name.startswith("_")]

    def uploads(self):
        return [upload for upload in self.bucket.uploads() if f"{self.name}/" in upload[0]]

    def stored(self):
        """Returns the IDs that a program sees which ignores _SUCCESS."""
        return sorted(json.loads(line)["id"] for name in self.parts() for line in self.bucket.get(f"{self.prefix}/{name}").splitlines())

    def ids(self, format="json", url=None):
        text = f"CREATE TABLE t (id BIGINT) WITH (path = '{url or self.url}', format = '{format}'); FROM t ORDER BY id"
        return [int(line) for line in self.call("sql", text, "--format", "csv").splitlines()[1:]]

    def feed(self, count):
        with (self.directory / f"{self.name}.jsonl").open("a") as file:
            file.writelines(f'{{"id": {id}}}\n' for id in range(self.count, self.count + count))
        self.count += count

    def stream(self, options="FORMAT json"):
        return f"""CREATE TABLE t (id BIGINT) WITH (path = '{self.directory}/{self.name}.jsonl', follow = true);
          COPY (SELECT id, id % 3 AS day FROM t) TO '{self.url}' ({options});"""

    def running(self, options="FORMAT json", state="state"):
        return ["run", self.write("job.sql", self.stream(options)), "--state", f"{self.name}-{state}", "--resume"]

    def catch_up(self, *more, options="FORMAT json", state="state", status=0):
        return self.call(*self.running(options, state), "--until-idle", "200ms", *more, status=status)

    def await_rows(self):
        nodes.wait_until(lambda: len(self.stored()) >= self.count, "the rows are published")
        self.assertEqual(self.stored(), list(range(self.count)))

    def stall(self, matches):
        """Returns an event that is set when a matching request has been held back for good."""
        reached = threading.Event()
        self.proxy.rule = lambda request: (reached.set() or "stall") if matches(request) else None
        return reached

    def kill_at(self, matches, *arguments):
        reached, process = self.stall(matches), self.start(*arguments)
        nodes.wait_until(lambda: reached.is_set() or process.poll() is not None, "the request is sent")
        process.kill()
        self.ended(process, -signal.SIGKILL)
        self.heal()


class S3BatchOutput(WithBucket):
    def test_every_format_is_written_as_a_file_and_as_a_folder(self):
        files = [f"{self.url}/a.{end}" for end in ["csv", "tsv", "json", "csv.gz", "jsonl.zst", "parquet", "avro"]]
        formats = ["csv, COMPRESSION gzip", "json, COMPRESSION zstd", "parquet", "avro"]
        targets = {file: "" for file in files} | {f"{self.url}/{format[:3]}": f"(FORMAT {format})" for format in formats}
        text = "".join(f"COPY (SELECT range AS id FROM range(10)) TO '{url}' {options};" for url, options in targets.items())
        text += "SELECT " + " + ".join(f"(SELECT sum(id) FROM '{url}')" for url in targets)
        self.assertEqual(self.call("sql", text, "--format", "csv").split()[-1], str(45 * len(targets)))
        self.assertEqual(gzip.decompress(self.bucket.get(f"{self.prefix}/a.csv.gz")).split()[:2], [b"id", b"0"])
        self.assertEqual(self.uploads(), [])

    def test_overwriting_removes_only_the_old_output(self):
        neighbours = [f"{self.prefix}2/part-00000", f"{self.prefix}.json", f"{self.prefix}/.keep"]
        self.call("sql", self.copying(0, 9, ", PARTITION_BY (day)"))
        for key in neighbours:
            self.bucket.put(key, "")
        self.assertIn("not empty", self.call("sql", self.copying(0, 1), status=1))
        self.assertIn("the job reads", self.call("sql", f"COPY (FROM '{self.url}') TO '{self.url}/' (FORMAT json, OVERWRITE)", status=1))
        self.call("sql", self.copying(9, 10, ", PARTITION_BY (day), OVERWRITE"))
        self.assertEqual(self.stored(), [9])
        self.assertLessEqual(set(neighbours), set(self.bucket.keys()))
        self.bucket.put(foreign := f"{self.prefix}/day=0/_temporary/part-0", "")
        self.assertIn("not job output", self.call("sql", self.copying(0, 1, ", PARTITION_BY (day), OVERWRITE"), status=1))
        self.bucket.remove(foreign)
        self.call("sql", self.copying(0, 0, ", PARTITION_BY (day), OVERWRITE"))
        self.assertEqual(self.names(), [".keep", "_SUCCESS", "_weir/owner"])

    def test_partitions_are_appended_and_replaced(self):
        steps = [(0, 3, "APPEND"), (3, 6, "APPEND"), (7, 8, "OVERWRITE_PARTITIONS")]
        self.call("sql", "".join(self.copying(first, end, f", PARTITION_BY (day), {mode}") for first, end, mode in steps))
        self.assertIn("keep the existing layout", self.call("sql", self.copying(0, 1, ", APPEND"), status=1))
        self.assertEqual([self.stored(), self.ids()], 2 * [[0, 2, 3, 5, 7]])
        self.assertEqual(sorted(file["name"] for file in json.loads(self.bucket.get(f"{self.prefix}/_SUCCESS"))["files"]), self.parts())
        self.assertEqual(self.uploads(), [])

    def test_a_killed_commit_shows_the_old_or_the_new_rows(self):
        self.call("sql", self.copying(0, 2))
        self.kill_at(
            lambda request: request.method == "PUT" and request.path.endswith("_SUCCESS"), "sql", self.copying(2, 4, ", OVERWRITE"))
        self.assertEqual([self.stored(), self.ids()], [[0, 1, 2, 3], [0, 1]])
        self.kill_at(lambda request: request.method == "DELETE" and not request.query, "sql", self.copying(4, 6, ", OVERWRITE"))
        self.assertEqual(self.ids(), [4, 5])
        self.call("sql", self.copying(6, 7, ", APPEND"))
        self.assertEqual([self.stored(), self.uploads()], [[4, 5, 6], []])

    def test_all_parts_but_the_last_have_one_size(self):
        self.call("sql", f"COPY (SELECT repeat('x', 1000000) || range FROM range(35)) TO '{self.url}.parquet' (COMPRESSION uncompressed)")
        sizes = sorted((int(request.query["partNumber"]), request.body_bytes) for request in self.proxy.requests if is_part(request))
        self.assertEqual(sizes[:-1], [(1, 16 << 20), (2, 16 << 20)])
        self.assertEqual(len(self.bucket.get(f"{self.prefix}.parquet")), sum(size for _, size in sizes))

    def test_an_older_object_does_not_prove_that_an_upload_was_completed(self):
        self.call("sql", self.copying(0, 0, url=f"{self.url}.jsonl"))
        self.proxy.rule = lambda request: s3server.error(404, "NoSuchUpload") if is_completion(request) else None
        self.call("sql", self.copying(0, 5, url=f"{self.url}.jsonl"), status=1)
        self.assertEqual(self.bucket.get(f"{self.prefix}.jsonl"), b"")

    def test_a_store_that_ignores_a_condition_is_refused(self):
        self.feed(1)
        for header, arguments in [("if-none-match", ["sql", self.copying(0, 1)]), ("if-match", self.running())]:
            def ignore(request, header=header):
                if header in request.headers:
                    self.bucket.put(key := request.path.split("/", 2)[2], request.body)
                    return 200, b"", {"etag": f'"{len(key)}"'}
                return None

            self.proxy.rule = ignore
            self.assertIn("conditional writes", self.call(*arguments, status=1))
            self.assertEqual(self.names(), [])

    def test_bad_paths_and_damaged_records_are_errors(self):
        self.bucket.put(f"{self.prefix}/a/_weir/owner", '{"version":"')
        self.bucket.put(f"{self.prefix}/b/_SUCCESS", '{"format":"weir-bucket-1","run":"\\"]}\n')
        self.bucket.put(f"{self.prefix}/c", "data")
        for end, message in [("a", "damaged"), ("b", "damaged"), ("c", "it is a file"), ("../d", "'..'")]:
            self.assertIn(message, self.call("sql", self.copying(0, 1, ", OVERWRITE", f"{self.url}/{end}"), status=1))
        self.assertIn("can only be read", self.call("sql", self.copying(0, 1, url=f"{self.proxy.endpoint}/a.json"), status=1))

    def test_workers_write_results_and_dead_letters(self):
        self.write("mixed.jsonl", '{"id": 1}\nbroken\n{"id": 2}\n')
        printed = self.printed(f"""(define-mapreduce job :input (distributed-files "mixed.jsonl" :format 'json)
            :output (distributed-path "{self.url}-good" :compression 'zstd) :on-error (dead-letter (distributed-path "{self.url}"))
            :map (lambda (row) (emit "sum" (get row :id))) :reduce (lambda (key values) (emit key (sum values))))
          (for-each println (job:get-results (submit-job job)))""", "--processes", "2")
        self.assertRegex(printed[0], "sum.*3")
        (part,) = self.parts()
        self.assertIn(b"broken", self.bucket.get(f"{self.prefix}/{part}"))
        self.assertEqual(self.uploads(), [])

    @harness.long_test
    def test_a_thousand_partitions_stay_within_the_memory_bound(self):
        self.feed(100_000)
        for mode in ["batch", "stream"]:
            text = f"""COPY (SELECT id, id % 1000 AS day, id || repeat('x', 2000) AS padding FROM '{self.name}.jsonl')
              TO '{self.url}/{mode}' (FORMAT parquet, COMPRESSION uncompressed, PARTITION_BY (day))"""
            process = self.start("sql", text, "--mode", mode, "--memory", "128MiB", "--parallelism", "1")
            _, status, usage = os.wait4(process.pid, 0)
            peak = usage.ru_maxrss >> 10
            self.assertEqual(status, 0, process.stderr.read())
            print(f"1,000 partitions, {mode}: {peak} MiB")
            self.assertLess(peak, 1.25 * 128 + 64)
            self.assertEqual(len({name.split("/")[1] for name in self.names() if name.startswith(f"{mode}/day=")}), 1000)
        self.assertEqual(self.ids("parquet", f"{self.url}/*/day=7/*"), sorted(2 * list(range(7, self.count, 1000))))


class S3StreamOutput(WithBucket):
    def test_a_resumed_stream_completes_the_uploads_of_its_checkpoint_and_aborts_the_others(self):
        self.feed(5)
        self.kill_at(is_part, *self.running(), "--checkpoint-interval", "100ms")
        self.kill_at(is_completion, *self.running(), "--until-idle", "200ms")
        self.assertEqual([self.stored(), len(self.uploads()) > 1], [[], True])
        self.assertIn("a stream is writing", self.call("sql", self.copying(0, 1, ", APPEND"), status=1))
        self.feed(5)
        self.catch_up("--parallelism", "3", "--processes", "2")
        self.assertEqual([self.stored(), self.uploads()], [list(range(10)), []])

    def test_a_restart_does_not_list_all_earlier_output(self):
        self.feed(1)
        self.catch_up()
        (first,) = self.parts()
        for number in range(2, 1100):
            self.bucket.put(f"{self.prefix}/{first.replace('-00000001', f'-{number:08}')}", b"")
        self.proxy.requests.clear()
        self.feed(1)
        self.catch_up()
        self.assertEqual([request.target for request in self.proxy.requests if "continuation-token" in request.query], [])
        self.assertEqual(len(self.parts()), 1100)

    def test_a_lost_upload_is_an_error_that_mentions_lifecycle_rules(self):
        self.feed(5)
        self.kill_at(is_completion, *self.running(), "--until-idle", "200ms")
        for upload in self.uploads():
            self.bucket.abort(*upload)
        self.assertIn("lifecycle rule", self.catch_up(status=1))

    def test_lost_replies_neither_lose_nor_duplicate_rows(self):
        seen = set()

        def lose_first(request):
            kind = (request.method, tuple(request.query), "if-match" in request.headers and request.body)
            return None if kind in seen or request.method in ("GET", "HEAD") else seen.add(kind) or "lose"

        self.proxy.rule = lose_first
        self.feed(9)
        self.catch_up(options="FORMAT json, PARTITION_BY (day)")
        self.assertEqual(self.stored(), list(range(9)))

    def test_recorded_output_and_its_checkpoint_are_continued(self):
        recorded = harness.ROOT / "Tests/Released/bucket-output/stream-and-append.tar.gz"
        self.name = self.prefix = "released"
        self.url = self.bucket.url(self.prefix)
        text = self.stream("FORMAT parquet").replace(f"{self.directory}/", "")
        arguments = ["run", self.write("job.sql", text), "--state", "released/state", "--resume", "--until-idle", "200ms"]
        self.feed(3)
        if os.environ.get("WEIR_RECORD") and not recorded.exists():
            self.call(*arguments, "--checkpoint-interval", "1h")
            self.call("sql", self.copying(-1, 0, ", APPEND").replace("json", "parquet"))
            self.bucket.download_folder(self.prefix, self.directory / "released/objects")
            shutil.make_archive(str(recorded).removesuffix(".tar.gz"), "gztar", self.directory, "released")
        shutil.unpack_archive(recorded, self.directory)
        self.bucket.upload_folder(self.directory / "released/objects", self.prefix)
        self.feed(3)
        self.call(*arguments)
        self.assertEqual(self.ids("parquet"), list(range(-1, 6)))

    def test_late_rows_and_dated_directories(self):
        self.write("times.jsonl", "".join(f'{{"id": {id}}}\n' for id in [0, 90_000_000]))
        process = self.start("run", self.write("job.fl", f"""(define-stream-processor job
          :source (distributed-files "times.jsonl" :format 'json :follow true) :time :id :watermark (bounded-out-of-orderness "1 s")
          :sink (distributed-path "{self.url}/counts" :format 'json :directories 'daily) :late (distributed-path "{self.url}/late")
          :on-error (dead-letter (distributed-path "{self.url}/bad"))
          (window (tumbling-window "1 h") (group-by :id (aggregate :n (count)))))"""), "--state", self.name,
            "--checkpoint-interval", "100ms")
        nodes.wait_until(
            lambda: process.poll() is not None or any("counts/1970-01-01/part-" in name for name in self.names()), "a window ends")
        with (self.directory / "times.jsonl").open("a") as file:
            file.write('{"id": 77}\nbroken\n')
        nodes.wait_until(lambda: process.poll() is not None or sum("/part-" in name for name in self.names()) == 3, "both are written")
        process.terminate()
        self.ended(process)
        contents = {name.split("/")[0]: self.bucket.get(f"{self.prefix}/{name}") for name in self.names() if "/part-" in name}
        self.assertIn(b"77", contents["late"])
        self.assertIn(b"broken", contents["bad"])

    @harness.long_test
    def test_a_newer_run_fences_the_older_one_and_stale_state_is_refused(self):
        self.feed(3)
        self.catch_up()
        for copy in ["copy", "stale"]:
            shutil.copytree(self.directory / f"{self.name}-state", self.directory / f"{self.name}-{copy}")
        self.feed(3)
        reached, released = threading.Event(), threading.Event()
        self.proxy.rule = lambda request: (
            (reached.set(), released.wait(WAIT_SECONDS), None)[2] if request.query == {"uploads": ""} else None)
        zombie = self.start(*self.running(), "--until-idle", "200ms")
        self.assertTrue(reached.wait(WAIT_SECONDS))
        self.heal()
        self.catch_up(state="copy")
        released.set()
        self.assertIn("taken it over", self.ended(zombie, 1))
        for state in ["state", "stale"]:
            self.assertIn("--allow-duplicates", self.catch_up(state=state, status=1))
        self.assertIn("not empty", self.catch_up(state="fresh", status=1))
        self.assertEqual(self.stored(), list(range(6)))
        self.catch_up("--allow-duplicates", state="stale")
        self.assertEqual(self.stored(), [0, 1, 2, 3, 3, 4, 4, 5, 5])
        self.catch_up("--overwrite", state="fresh")
        self.assertEqual(self.stored(), list(range(6)))

    @harness.long_test
    def test_rolled_files_survive_a_kill_during_the_merge(self):
        for format, more in [("parquet", ""), ("avro", ""), ("json", ", COMPRESSION zstd")]:
            self.setUp()
            options = f"FORMAT {format}, PARTITION_BY (day), roll_after '1 h'{more}"
            process = self.start(*self.running(options), "--checkpoint-interval", "100ms", "--parallelism", "1")
            for _ in range(2):
                self.feed(3)
                nodes.wait_until(lambda: sum(name.endswith(".pending") for name in self.names()) == self.count, "parts are pending")
            self.assertEqual(self.parts(), [])
            process.kill()
            process.wait()
            self.kill_at(lambda request: request.method == "DELETE" and "day=1" in request.path, *self.running(options))
            self.catch_up(options=options)
            self.assertEqual([self.ids(format), len(self.names())], [list(range(6)), 4])

    @harness.long_test
    def test_an_outage_during_a_commit_is_reported_and_the_stream_can_be_stopped(self):
        self.feed(3)
        self.proxy.rule = lambda _: "throttle" if any(map(is_completion, self.proxy.requests)) else None
        process = self.start(*self.running(), "--checkpoint-interval", "100ms")
        nodes.wait_until(lambda: "SlowDown" in self.start("why", f"{self.name}-state").communicate()[0], "the retries are shown")
        process.terminate()
        self.assertIn("written when the stream resumes", self.ended(process, 1))
        self.heal()
        self.catch_up()
        self.assertEqual(self.stored(), [0, 1, 2])


@harness.long_test
class S3ClusterOutput(WithBucket, harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 3, ["--lend-s3-credentials", "--slots", "4"])

    def feed(self, count):
        self.bucket.put(
            f"{self.name}-input/{self.count}.jsonl", "".join(f'{{"id": {id}}}\n' for id in range(self.count, self.count + count)))
        self.count += count

    def stream(self, options="FORMAT json, PARTITION_BY (day)"):
        return super().stream(options).replace(f"{self.directory}/{self.name}.jsonl", self.bucket.url(f"{self.name}-input/*.jsonl"))

    def test_a_stream_survives_kills_rescaling_and_a_start_from_a_savepoint(self):
        self.feed(10)
        job = self.submit("job.sql", self.stream(), "--workers", "2", "--parallelism", "2", "--checkpoint-interval", "300ms")
        self.await_rows()
        for victim, matches in [("the worker", is_part), ("the manager", is_completion)]:
            reached = self.stall(matches)
            self.feed(10)
            self.assertTrue(reached.wait(WAIT_SECONDS))
            self.heal()
            for worker in nodes.workers_of(self.nodes):
                os.kill(worker, signal.SIGKILL)
            if victim == "the manager":
                nodes.kill(self.nodes, job, victim, random.Random(0))
            self.await_rows()
        job = self.weir("rescale", job, 3).stdout.split()[0]
        self.feed(10)
        self.await_rows()
        self.weir("savepoint", job, self.directory / "saved")
        self.cancel(job)
        self.assertEqual(self.uploads(), [])
        self.feed(10)
        self.prefix, self.url = self.prefix + "-next", self.url + "-next"
        self.submit("job.sql", self.stream(), "--from", self.directory / "saved", "--checkpoint-interval", "300ms")
        nodes.wait_until(lambda: len(self.stored()) >= 10, "the rows after the savepoint are published")
        self.assertEqual(self.stored(), list(range(40, 50)))

    def test_a_batch_job_that_runs_again_replaces_what_it_had_committed(self):
        self.call("sql", self.copying(0, 3))
        reached = self.stall(lambda request: "-last/" in request.path)
        text = self.copying(3, 6, ", APPEND") + self.copying(0, 3, url=f"{self.url}-new") + self.copying(0, 1, url=f"{self.url}-last")
        job = self.submit("batch.sql", text)
        self.assertTrue(reached.wait(WAIT_SECONDS))
        self.heal()
        nodes.kill(self.nodes, job, "the manager", random.Random(0))
        nodes.wait_until(lambda: (nodes.job_of(self.nodes, job) or {}).get("state") in ("finished", "failed"), "the job ends")
        self.assertEqual(self.job(job)["state"], "finished", self.job(job))
        self.assertEqual([self.stored(), self.ids(url=f"{self.url}-new")], [list(range(6)), [0, 1, 2]])
        self.assertIn("in a bucket", self.weir("results", job, check=False).stderr)


class S3Contract(contract.Contract):
    has_schema = True

    @classmethod
    def setUpClass(cls):
        cls.bucket = s3server.bucket()
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, cls.bucket.server.environment()))
        super().setUpClass()

    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--lend-s3-credentials", "--slots", "2"])

    def options(self, name):
        return {"path": self.bucket.url(name), "format": "parquet"}

    def call(self, name, role):
        if role.endswith("sink"):
            return f"""(distributed-path "{self.bucket.url(name)}" :format 'parquet :columns [[:id 'integer] [:name 'string]])"""
        return f"""(distributed-files "{self.bucket.url(name)}" :format 'parquet)"""

    def committed(self, name):
        # Without a commit, the folder has no visible file, which is an error.
        statuses = (0,) if self.bucket.keys(f"{name}/_SUCCESS") else (0, 1, 2)
        return contract.parsed(
            self.command("sql", self.declared(name) + "FROM t", "--format", "json", statuses=statuses).stdout.splitlines())
