"""Reads objects through a proxy that counts requests and injects faults. WEIR_CONTRACT=full adds the longer cases."""
import bz2
import contextlib
import gzip
import json
import lzma
import os
import re
import signal
import subprocess
import tarfile
import tempfile
import threading

import harness
import nodes
import s3server
import serving
from limits import WAIT_SECONDS

WORKERS = ["--processes", "2"]


def lines(ids, padding=0):
    return "".join(json.dumps({"id": id, "text": "x" * padding}) + "\n" for id in ids)


def start_of(request):
    return int(re.match(r"bytes=(\d+)", request.headers.get("range", "bytes=0"))[1])


class WithBucket(harness.WithDirectory):
    def setUp(self):
        self.bucket = s3server.bucket()
        self.url = self.bucket.url
        self.proxy = self.enterContext(s3server.FaultProxy(self.bucket.server.endpoint))
        self.folder = self.directory / tempfile.mkdtemp(dir=self.directory)
        self.environment = os.environ | self.proxy.environment() | {"WEIR_SERVER": "127.0.0.1:1"}

    def weir(self, *arguments, statuses=(0,)):
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.folder, env=self.environment, capture_output=True, text=True,
                              errors="replace", timeout=WAIT_SECONDS)
        self.assertIn(done.returncode, statuses, done.stdout + done.stderr)
        self.errors = done.stderr
        return done.stdout

    def sql(self, text, *options, **more):
        self.proxy.requests = []
        return self.weir("sql", "--format", "csv", "--parallelism", "2", *options, text, **more).splitlines()[1:]

    def program(self, text):
        path = self.folder / ("job.fl" if text.startswith("(") else "job.sql")
        path.write_text(text)
        return path

    def upload(self, query, name, options=""):
        self.sql(f"COPY ({query}) TO '{name}' {options}")
        if (path := self.folder / name).is_dir():
            self.bucket.upload_folder(path, name)
        else:
            self.bucket.put(name, path.read_bytes())
        return path

    def reads(self):
        return [request for request in self.proxy.requests if request.method == "GET" and "list-type" not in request.query
                and request.status != 404]

    def ids(self):
        return sorted(int(json.loads(line)["id"]) for part in self.folder.glob("out/part-*") for line in part.read_text().splitlines())

    def lisp_ids(self, key, options, *flags):
        self.proxy.requests = []
        text = f"""(define-mapreduce copy :input (distributed-files "{self.url(key)}" {options})
          :output (distributed-path "out" :overwrite true) :map (lambda (key row) (emit (get row :id) 1))
          :reduce (lambda (id ones) (emit id (sum ones))))"""
        self.weir("run", self.program(text), "--parallelism", "2", *flags)
        pairs = [line.split() for part in self.folder.glob("out/part-*") for line in part.read_text().splitlines()]
        return sorted(int(id) for id, count in pairs for _ in range(int(count)))


class S3InputBatch(WithBucket):
    def test_every_format_and_compression_is_read(self):
        for name in ["a.parquet", "a.avro", "a.csv.zst"]:
            self.upload("SELECT 7 AS id, 'x' AS text", name)
        text = lines([7]).encode()
        others = {"a.jsonl.gz": gzip.compress(text), "a.json.bz2": bz2.compress(text), "a.json.xz": lzma.compress(text),
                  "a.tsv": "id\ttext\n7\té\n".encode("utf-16"), "a.json": b'[\n{"id":\n7}\n]',
                  "plain": (self.folder / "a.parquet").read_bytes()}
        for key, content in others.items():
            self.bucket.put(key, content)
        query = " UNION ALL ".join(f"SELECT id FROM '{self.url(key)}'" for key in self.bucket.keys())
        self.assertEqual(self.sql(query), ["7"] * 9)
        self.assertEqual(self.sql(query, *WORKERS), ["7"] * 9)
        self.assertRegex(self.weir("schema", self.url("a.csv.zst")), "id.*BIGINT")
        self.assertEqual(self.lisp_ids("a.avro", ":format 'avro"), [7])
        self.assertEqual(self.lisp_ids("a.csv.zst", ":format (csv :header true :types 'infer)", *WORKERS), [7])

    def test_keys_are_literal(self):
        keys = ["in/a b", "in/a+b", "in/a%20b", "in/%3A/c", "in/\u00e9", "in/e\u0301", "in/a[1]", "in/a&b#c"]
        for id, key in enumerate(keys):
            self.bucket.put(key + ".jsonl", lines([id]))
        for key in ["in/", "in/empty/", "in/b_$folder$", "in/_SUCCESS"]:
            self.bucket.put(key, "")
        self.bucket.put("in2/a.jsonl", lines([99]))
        self.bucket.put("in/_temporary/a.jsonl", lines([98]))
        expected = [f"{id},{self.url(key)}.jsonl" for id, key in enumerate(keys)]
        self.assertEqual(
            self.sql(f"SELECT id, filename FROM read_json('{self.url('in')}', filename => true) ORDER BY 1", *WORKERS), expected)
        paths = [key + ".jsonl" for key in keys] + ["in/%3A/*", "", "**/c.jsonl"]
        query = ", ".join(f"(SELECT sum(id) FROM '{self.url(path)}')" for path in paths)
        self.assertEqual(self.sql("SELECT " + query), ["0,1,2,3,4,5,6,7,3,127,3"])
        self.sql(f"FROM '{self.url('in/z*.csv')}'", statuses=(1, 2))
        self.assertIn(f"no file matches '{self.url('in/z*.csv')}'", self.errors)

    def test_partitions_are_pruned_before_their_footers_are_read(self):
        self.upload("SELECT i AS id, i % 10 AS day FROM range(100) t(i)", "t", "(FORMAT parquet, PARTITION_BY (day))")
        self.assertEqual(self.sql(f"SELECT sum(id) FROM '{self.url('t')}' WHERE day IN (2, 7)"), ["990"])
        self.assertEqual(sorted(re.search(r"day=(\d)", request.path)[1] for request in self.reads()), list("0279"))

    def test_a_partition_with_another_schema_is_reported(self):
        for day, columns in enumerate(["1 AS a, 1 AS b", "NULL::INT AS a, 1.5::DOUBLE AS b, 1 AS c", "1 AS a, 1 AS b"]):
            self.upload(f"SELECT {columns}", f"t/day={day}/a.parquet")
        self.assertEqual(self.sql(f"SELECT count(a) FROM '{self.url('t')}'"), ["2"])
        for day, columns in enumerate(["1 AS a", "1 AS a, 1 AS c", "1 AS a"]):
            self.upload(f"SELECT {columns}", f"u/day={day}/a.parquet")
        self.sql(f"SELECT * FROM '{self.url('u')}'", statuses=(1, 2))
        self.assertRegex(self.errors, "(?s)column 'c'.*union_by_name")
        self.sql(f"SELECT sum(b) FROM '{self.url('t')}'", statuses=(1, 2))
        self.assertIn("wider type", self.errors)
        self.assertEqual(self.sql(f"SELECT sum(b), sum(c) FROM read_parquet('{self.url('t')}', union_by_name => true)"), ["3.5,1"])

    def test_a_scan_fetches_only_its_column_chunks(self):
        columns = ", ".join(f"i + {n} AS c{n}" for n in range(15))
        size = self.upload(
            f"SELECT {columns} FROM range(40000) t(i)", "a.parquet", "(compression none, row_group_size 20000)").stat().st_size
        self.assertEqual(self.sql(f"SELECT sum(c9 - c2) FROM '{self.url('a.parquet')}'"), ["280000"])
        self.assertLess(sum(request.response_bytes for request in self.reads()), 1.2 * size * 2 / 15)
        # Planning reads the footer and one page header of each column.
        self.assertEqual(len(self.reads()), 1 + 15 + 2 * 2)
        self.assertEqual(self.sql(f"SELECT count(*), max(c0) FROM '{self.url('a.parquet')}'"), ["40000,39999"])
        self.assertEqual(len(self.reads()), 1 + 15)

    def test_small_files_are_fetched_concurrently_and_once(self):
        for name in ["jsonl", "parquet"]:
            content = self.upload("SELECT 1 AS id", f"a.{name}").read_bytes()
            for number in range(40):
                self.bucket.put(f"{name}/{number:02}.{name}", content)
            for language in ["sql", "lisp"]:
                # The reply for one file waits until two later files have been requested.
                barrier = threading.Barrier(3, timeout=WAIT_SECONDS)
                self.proxy.rule = lambda r, barrier=barrier: [barrier.wait(), None][1] if re.search(r"/0[234]\.", r.path) else None
                if language == "sql":
                    self.assertEqual(self.sql(f"SELECT sum(id) FROM '{self.url(name)}'"), ["40"])
                else:
                    self.assertEqual(self.lisp_ids(name, f":format '{name.removesuffix('l')}"), [1] * 40)
                self.assertEqual(len(self.reads()), 40)

    def test_an_object_that_changes_fails_the_job(self):
        def replace(request):
            if start_of(request) > 0 and lock.acquire(timeout=WAIT_SECONDS):
                self.bucket.put("a.txt", "b\n" * 100_000)
                lock.release()

        self.proxy.rule, lock = replace, threading.Lock()
        self.bucket.put("a.txt", ("a" * 999 + "\n") * 20_000)
        self.weir("run", harness.ROOT / "jobs/word-count/job.fl", "-D", f"input={self.url('a.txt')}", "-D", "output=out", statuses=(1,))
        self.assertRegex(self.errors, "a.txt.*(changed|replaced)")

    def test_workers_read_the_version_that_the_manager_listed(self):
        for name in "abc":
            self.bucket.put(f"in/{name}.txt", "old")
        self.proxy.rule = lambda request: self.bucket.put("in/c.txt", "new") if request.path.endswith("a.txt") else None
        self.weir(
            "run", harness.ROOT / "jobs/word-count/job.fl", "-D", f"input={self.url('in')}", "-D", "output=out", *WORKERS, statuses=(1,))
        self.assertRegex(self.errors, "c.txt.*(changed|replaced)")

    def test_a_web_address_keeps_its_query_secret(self):
        self.proxy.rule = lambda request: (200, f"id\n{len(request.query['signature'])}\n")
        paths = [f"{self.proxy.endpoint}/a%20b.csv?signature={text}" for text in ("hunter2", "*")]
        rows = self.sql(f"FROM read_csv({paths}, filename => true) ORDER BY 1", *WORKERS)
        self.assertEqual(rows, [f"1,{self.proxy.endpoint}/a%20b.csv#2", f"7,{self.proxy.endpoint}/a%20b.csv"])
        self.assertNotIn("hunter2", "".join(self.sql(f"EXPLAIN FROM '{paths[0]}'")))

    def test_check_samples_the_fields_of_an_object(self):
        self.bucket.put("a.jsonl", lines(range(3)))
        text = f"""(define-mapreduce a :input (distributed-files "{self.url("a.jsonl")}" :format 'json) :output (distributed-path "out")
          :map (lambda (key row) (emit (get row :texd) 1)) :reduce (lambda (key ones) (emit key (sum ones))))"""
        self.assertIn("did you mean 'text'", self.weir("check", self.program(text), statuses=(2,)) + self.errors)

    @harness.long_test
    def test_large_files_are_divided_and_survive_faults(self):
        query = "SELECT i AS id, repeat(md5(i::TEXT), 250) || e'\\n\"' AS text FROM range(5000) t(i)"
        self.proxy.rule = lambda request: {3: "cut", 7: "throttle", 11: "reset"}.get(request.number % 23)
        formats = {"csv": "(csv :header true)", "json": "'json", "avro": "'avro", "parquet": "'parquet"}
        for name, option in formats.items():
            self.upload(query, f"a.{name}", "(compression none)")
            for flags in [["--memory", "64MiB"], WORKERS]:
                rows = self.sql(f"SELECT count(DISTINCT id), sum(octet_length(text)) FROM '{self.url('a.' + name)}'", *flags)
                self.assertEqual(rows, [f"5000,{5000 * 8002}"], name)
                self.assertEqual(self.lisp_ids(f"a.{name}", f":format {option}", *flags), list(range(5000)), name)

    @harness.long_test
    def test_a_listing_has_several_pages(self):
        for id in range(1_100):
            self.bucket.put(f"in/{id} +.jsonl", lines([id]))
        self.assertEqual(self.sql(f"SELECT count(DISTINCT id), count(*) FROM '{self.url('in/*.jsonl')}'"), ["1100,1100"])


class S3InputStreams(WithBucket):
    def copying(self, key, options):
        return self.program(f"""SET mode = 'stream'; CREATE TABLE t (id BIGINT) WITH (path = '{self.url(key)}', {options});
          COPY (FROM t) TO 'out' (FORMAT json);""")

    @contextlib.contextmanager
    def running(self, program, *options, end=signal.SIGTERM, is_stream=True):
        command = [harness.WEIR, "run", program, "--parallelism", "2"]
        command += ["--state", "state", "--resume", "--checkpoint-interval", "100ms"] if is_stream else []
        with subprocess.Popen([*command, *options], cwd=self.folder, env=self.environment, stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, text=True) as process:
            try:
                yield
                process.send_signal(end)
                self.errors = process.communicate(timeout=WAIT_SECONDS)[1]
            finally:
                process.kill()

    def wait_for(self, ids):
        serving.eventually(lambda: len(self.ids()) >= len(ids), "the rows arrive")
        self.assertEqual(self.ids(), list(ids))

    def test_a_followed_prefix_is_read_exactly_once_across_restarts(self):
        def table(ids):
            return ("text,id\n" + "\n".join(f'"a\n{"x" * 4000}",{id}' for id in ids)).encode()

        program = self.copying("in/", "format = 'csv', follow = true")
        self.bucket.put("in/y.csv", table(range(600)))
        self.bucket.put("in/z é.csv.gz", gzip.compress(table(range(600, 1200)), 0))
        self.proxy.rule = lambda request: "stall" if start_of(request) > 1_000_000 else None
        with self.running(program, "--memory", "32MiB", end=signal.SIGKILL):
            serving.eventually(lambda: {0, 600} <= set(self.ids()), "a checkpoint completes while both reads stall")
        self.assertFalse({599, 1199} & set(self.ids()))
        self.proxy.rule = lambda _: None
        with self.running(program, *WORKERS):
            self.wait_for(range(1200))
            self.bucket.put("in/a.csv", table([1200]))
            self.wait_for(range(1201))
        self.assertIn(": equal", self.weir("verify", program, "--state", "state"))
        self.bucket.put("in/a.csv", table([1201]))
        self.proxy.requests = []
        with self.running(program):
            self.wait_for(range(1202))
        self.assertNotIn("warning", self.errors)
        self.assertEqual(len(self.reads()), 1)

    def test_only_the_rest_of_a_longer_object_is_read(self):
        program = self.copying("in/", "format = 'json', follow = true")
        for options, counts in ((), (2, 300)), (WORKERS, (301, 303)):
            with self.running(program, *options):
                for count in counts:
                    self.bucket.put("in/a.json", lines(range(count), 1000))
                    self.bucket.put("in/b.json.gz", gzip.compress(lines(range(-count, 0)[::-1]).encode()))
                    self.wait_for(range(-count, count))
            self.assertNotIn("warning", self.errors)

    def test_a_corrected_object_stops_the_stream_unless_it_rotates(self):
        def resume(options="", status=0):
            program = self.copying("in/", "format = 'json', follow = true" + options)
            self.weir("run", program, "--state", "state", "--resume", "--until-idle", "100ms", statuses=(status,))

        self.bucket.put("in/a.json", lines(range(300), 100))
        resume()
        corrected = [*range(150), 999, *range(151, 301)]
        self.bucket.put("in/a.json", lines(corrected, 100))

        resume(status=1)
        self.assertIn("repeats records that were already read", self.errors)
        resume(", rotates = true")
        self.assertEqual(self.ids(), sorted([*range(300), *corrected]))

    def test_an_object_that_is_removed_before_its_end_needs_allow_partial(self):
        self.bucket.put("in/a.json", lines(range(1000), 4000))
        self.proxy.rule = lambda request: "stall" if start_of(request) > 1_000_000 else None
        with self.running(program := self.copying("in/", "format = 'json', follow = true"), "--memory", "32MiB"):
            serving.eventually(self.ids, "a checkpoint completes")
        self.bucket.remove("in/a.json")
        resume = ["--state", "state", "--resume", "--until-idle", "100ms"]

        self.weir("run", program, *resume, statuses=(1,))
        self.assertIn("allow_partial", self.errors)
        self.weir("run", self.copying("in/", "format = 'json', follow = true, allow_partial = true"), *resume)

    def test_removed_objects_leave_the_checkpoints_and_are_not_read_again(self):
        def listed():
            with contextlib.suppress(OSError, ValueError):
                manifests = self.folder.glob("state/*/checkpoint-*/manifest")
                return max(manifests, key=lambda path: int(path.parent.name.split("-")[1])).read_text().count("object:")

        program = self.copying("in/", "format = 'json', follow = true")
        self.bucket.put("in/kept.json", lines([0]))
        for options, starts in ((), (1, 7)), (WORKERS, (13, 19)):
            with self.running(program, *options):
                for start in starts:
                    for id in range(start, start + 6):
                        self.bucket.put(f"in/{id}.json", lines([id]))
                    self.wait_for(range(start + 6))
                    for id in range(start, start + 6):
                        self.bucket.remove(f"in/{id}.json")
                    serving.eventually(lambda: listed() == 1, "only the remaining object is listed")
                self.bucket.put(f"in/{start}.json", lines([start]))
                serving.eventually(lambda: listed() == 2, "the object that has returned is listed")
                self.bucket.remove(f"in/{start}.json")
        self.assertEqual(self.ids(), list(range(25)))
        self.assertIn("were removed", self.weir("verify", program, "--state", "state", statuses=(3,)))

    def test_a_released_checkpoint_resumes(self):
        self.bucket.name = "followed-objects"
        self.bucket.server.request("PUT", "/followed-objects")
        for id, key in enumerate(["in/a é", "in/b"]):
            self.bucket.put(key, lines([id]))
        program, path = self.copying("in/", "follow = true").name, harness.ROOT / "Tests/Released/followed-objects/data.tar.xz"
        if os.environ.get("WEIR_RECORD") == "followed-objects":
            self.proxy.rule = lambda request: "stall" if request.path.endswith("/b") else None
            with self.running(program):
                self.wait_for([0])
            path.parent.mkdir(exist_ok=True)
            with tarfile.open(path, "w:xz") as archive:
                archive.add(self.folder, ".")
            return
        with tarfile.open(path) as archive:
            archive.extractall(self.folder)
        with self.running(program):
            self.wait_for([0, 1])
        self.assertEqual([request.path for request in self.reads()], ["/followed-objects/in/b"])

    def test_a_released_fingerprint_identifies_a_longer_object(self):
        self.bucket.name = "object-fingerprints"
        self.bucket.server.request("PUT", "/object-fingerprints")
        program, path = self.copying("in/", "follow = true").name, harness.ROOT / "Tests/Released/followed-objects/fingerprints.tar.xz"
        if os.environ.get("WEIR_RECORD") == "object-fingerprints":
            self.bucket.put("in/a.json", lines(range(300), 100))
            with self.running(program):
                self.wait_for(range(300))
            with tarfile.open(path, "w:xz") as archive:
                archive.add(self.folder, ".")
            return
        with tarfile.open(path) as archive:
            archive.extractall(self.folder)
        self.bucket.put("in/a.json", lines(range(302), 100))

        with self.running(program):
            self.wait_for(range(302))

    def test_a_resumed_stream_refuses_rewritten_input(self):
        def resume(keys, status=0):
            program = self.program(
                f"SET mode = 'stream'; CREATE TABLE t (id INT) WITH (path = '{self.url(keys)}', format = 'json'); FROM t")
            self.weir("run", program, "--state", "state", "--resume", statuses=(status,))
            return self.errors

        for id, key in enumerate("ab"):
            self.bucket.put(key, lines([id]))
        resume("[ab]")
        self.bucket.put("a", lines([7]))
        self.assertIn("has changed since it was read", resume("[ab]", 1))

    def test_latest_skips_only_the_objects_that_precede_the_first_run(self):
        sources = " ".join(f'(distributed-files "{self.url(key)}" :follow true :from \'latest :format \'json)' for key in ("a/", "empty/"))
        program = self.program(f"""(define-stream-processor copy :source (union {sources}) :time :id
          :sink (distributed-path "out" :format 'json) (map (lambda (row) row)))""")
        self.bucket.put("a/old", lines([9]))
        self.weir("run", program, "--state", "state", "--until-idle", "100ms")
        self.bucket.put("a/new", lines([0]))
        self.bucket.put("empty/new", lines([1]))
        with self.running(program):
            self.wait_for([0, 1])

    def test_a_stalled_read_delays_neither_checkpoints_nor_a_stop(self):
        content = lines(range(1000), 4000)
        self.bucket.put("a.jsonl", content)
        program = self.program(f"""(define-stream-processor copy :source (distributed-files "{self.url("a.jsonl")}" :format 'json)
          :time :id :sink (distributed-path "out" :format 'json) (map (lambda (row) {{:id (get row :id)}})))""")
        self.proxy.rule = lambda request: "stall" if start_of(request) > 1_000_000 else None
        with self.running(program):
            serving.eventually(self.ids, "a checkpoint completes")
        self.assertNotIn(999, self.ids())
        self.proxy.rule = lambda _: None
        self.bucket.put("a.jsonl", content.replace("xx", "yy"))
        self.weir("run", program, "--state", "state", "--resume", statuses=(1,))
        self.assertIn("has changed since the checkpoint", self.errors)
        self.bucket.put("a.jsonl", content)
        self.weir("run", program, "--state", "state", "--resume")
        self.assertEqual(self.ids(), list(range(1000)))

    def test_windows_over_objects_equal_those_over_files(self):
        self.upload("SELECT i * 1000 AS id, i // 50 AS n FROM range(600) t(i)", "in", "(FORMAT parquet, PARTITION_BY (n))")
        self.upload("SELECT i AS id, 'key' || i AS name FROM range(3) t(i)", "names.jsonl")
        text = """(define names (table (distributed-files "ROOTnames.jsonl" :format 'json) :key :id))
          (define-streaming-job a :input (distributed-files "ROOTin" :format 'parquet) :output (stdout) :time :id
            :watermark (bounded-out-of-orderness "1 s") :window (tumbling-window "1 min")
            :map (lambda (row) (emit (get (lookup names (mod (get row :id) 3)) :name) (get row :id)))
            :reduce (lambda (key ids) (emit key (sum ids))))"""
        local, remote = (sorted(self.weir("run", self.program(text.replace("ROOT", root))).splitlines()) for root in ("", self.url()))
        self.assertEqual((len(remote), remote), (30, local))

    def test_a_batch_job_is_cancelled_during_a_stalled_read(self):
        for name in "abc":
            self.bucket.put(f"in/{name}", "word")
        self.proxy.rule = lambda request: "stall" if request.path.endswith("/c") else None
        with self.running(harness.ROOT / "jobs/word-count/job.fl", "-D", f"input={self.url('in')}", "-D", "output=out", is_stream=False):
            serving.eventually(lambda: any(request.path.endswith("/c") for request in self.reads()), "the read starts")
        self.assertIn("cancel", self.errors)


class S3InputCluster(WithBucket):
    def test_three_nodes_without_input_files_count_words_and_run_a_query(self):
        with contextlib.chdir(self.folder):
            cluster = nodes.start_cluster(harness.WEIR, self.folder / "cluster", 3, ["--allow-hosts", "127.0.0.1"])
        for node in cluster:
            self.addCleanup(node.stop)
        options = ["--server", cluster[0].http, "--workers", "3", *self.proxy.parameters()]
        example = harness.ROOT / "jobs/word-count"
        self.bucket.upload_folder(example / "input", "books")
        self.weir("submit", "--wait", example / "job.fl", "-D", f"input={self.url('books/*.txt')}", "-D", "output=out", *options)
        counts = sorted(line for part in self.folder.glob("out/part-*") for line in part.read_bytes().splitlines())
        self.assertEqual(counts, sorted((example / "expected/output.txt").read_bytes().splitlines()))
        self.upload("SELECT i AS id, i % 6 AS day FROM range(60) t(i)", "t", "(FORMAT parquet, PARTITION_BY (day))")
        query = f"COPY (SELECT sum(id * day) AS total FROM '{self.url('t')}') TO 'total.csv'"
        self.weir("submit", "--wait", self.program(query), *options)
        self.assertEqual((self.folder / "total.csv").read_text(), f"total\n{sum(id * (id % 6) for id in range(60))}\n")
