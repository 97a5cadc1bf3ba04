"""Directories and buckets that Weir shares with other programs and with earlier jobs."""

import json
import signal
import subprocess
import uuid

import harness
import s3server
import test_backups
from serving import eventually

IDLE = ["--until-idle", "200ms"]
DELTA_FILE = f"part-00000-{uuid.UUID(int=1)}-c000.parquet"


class Directory:
    """A directory with the interface of a bucket."""

    def __init__(self, root):
        self.root = root

    def url(self, key):
        return str(self.root / key)

    def keys(self, prefix=""):
        names = (str(path.relative_to(self.root)) for path in self.root.rglob("*") if path.is_file())
        return sorted(name for name in names if name.startswith(prefix))

    def put(self, key, content):
        (self.root / key).parent.mkdir(parents=True, exist_ok=True)
        (self.root / key).write_bytes(content.encode() if isinstance(content, str) else content)

    def get(self, key):
        return (self.root / key).read_bytes()

    def remove(self, key):
        (self.root / key).unlink()


def contents(place):
    return {key: place.get(key) for key in place.keys("") if not key.endswith("/")}


def parts(place, folder="out"):
    return [key for key in place.keys(folder + "/") if "/part-" in key and "/." not in key and "/_" not in key]


def stored(place, folder="out"):
    return test_backups.ids(line for key in parts(place, folder) for line in place.get(key).splitlines())


class WithPlaces(test_backups.WithBucket):
    def setUp(self):
        super().setUp()
        self.places = {"local": Directory(self.directory / "disk"), "bucket": self.bucket}

    def sql(self, text, *options, status=0):
        return self.weir("sql", text, "--format", "csv", *options, status=status)

    def rows(self, text, *options):
        return sorted(self.sql(text, *options).stdout.splitlines()[1:])

    def script(self, url, options=""):
        return self.write("job.sql", f"""CREATE TABLE s (id BIGINT) WITH (path = '{self.directory}/input.jsonl', follow = true);
            COPY (SELECT id, 1 AS day FROM s) TO '{url}' (FORMAT json{options});""")

    def replace_input(self, *numbers):
        (self.directory / "input.jsonl").unlink(missing_ok=True)
        self.feed(*numbers)

    def kill_when(self, condition, *arguments):
        with subprocess.Popen([harness.WEIR, *arguments], cwd=self.directory, stderr=subprocess.DEVNULL) as process:
            try:
                eventually(condition, "the stream reaches the point of its crash")
            finally:
                process.kill()
        self.assertEqual(process.returncode, -signal.SIGKILL)


class SharedFolders(WithPlaces):
    def test_a_new_stream_appends_and_changes_no_other_file(self):
        for name, place in self.places.items():
            self.replace_input(1)
            self.weir("run", self.script(place.url("out")), *IDLE)
            for key in ["out/notes.txt", "out/_metadata", "out/.keep", "out/old/a.json", "out2/part-00000"]:
                place.put(key, "foreign")
            before = contents(place)
            self.replace_input(2)
            self.assertIn("set the option append", self.weir("run", "job.sql", *IDLE, status=1).stderr)
            self.assertEqual(contents(place), before)

            for more in [[], [3]]:
                self.feed(*more)
                self.weir("run", self.script(place.url("out"), ", APPEND"), "--state", name, "--resume", "--overwrite", *IDLE)

            self.assertEqual(stored(place), [1, 2, 3])
            for key, _ in before.items() - contents(place).items():
                self.assertIn(key, ["out/_SUCCESS", "out/_weir/owner"])
            for key in contents(place).keys() - before.keys():
                self.assertRegex(key, "^out/(part-|_SUCCESS)")

    def test_a_stream_that_ends_before_its_first_checkpoint_replaces_no_file(self):
        self.write("job.fl", """(define-stream-processor job :source (distributed-files "input.jsonl" :format 'json) :time :id
            :sink (distributed-path "disk/out" :format 'json :directories 'daily :append true)
            (process (lambda (_row) 0) (on-event (lambda (row) (emit row)))))""")
        for number in [1, 2]:
            self.replace_input(number)
            self.weir("run", "job.fl", "--state", f"state{number}")
            self.places["local"].put("out/1970-01-01/notes.txt", "")
        self.assertEqual(stored(self.places["local"]), [1, 2])

    def test_overwriting_deletes_only_what_the_manual_lists(self):
        for place in self.places.values():
            kept = {"out/.keep": b"a", "out2/part-00000": b"b", "out.json": b"c"}
            for key, content in (kept | {"out/part-0.json": b"", "out/_metadata": b"", "out/notes.txt": b""}).items():
                place.put(key, content)
            before, copy = contents(place), f"COPY (SELECT 1 AS id) TO '{place.url('out')}' (FORMAT json, OVERWRITE)"
            self.sql(copy, status=1)
            self.assertEqual(contents(place), before)
            place.remove("out/notes.txt")
            self.sql(copy)
            self.assertEqual(dict(before.items() & contents(place).items()), kept)

    def test_a_stream_resumes_after_its_last_files_were_moved(self):
        for name, place in self.places.items():
            for folder, options in [("plain", ""), ("days", ", PARTITION_BY (day)"), ("rolled", ", roll_after '1 h'")]:
                self.replace_input()
                for number in [1, 2]:
                    self.feed(number)
                    self.weir("run", self.script(place.url(folder), options), "--state", name + folder, "--resume", *IDLE)
                    self.assertEqual(stored(place, folder), [number])
                    place.remove(*parts(place, folder))

    def test_a_missing_directory_stops_a_stream_until_it_is_created(self):
        self.feed()
        self.weir(*(run := ["run", self.script("out"), "--state", "state", "--resume", *IDLE]))
        # A resumed run takes no checkpoint at its start, so its last checkpoint has this row's file.
        self.feed(1)
        self.weir(*run)
        (self.directory / "out").rename(self.directory / "moved")
        self.assertIn("create the directory", self.weir(*run, status=1).stderr)
        (self.directory / "out").mkdir()
        self.assertIn("assumed to have been moved", self.weir(*run).stderr)

    def test_a_killed_stream_resumes_after_its_last_objects_were_moved(self):
        self.feed(1)
        run = ["run", self.script(self.bucket.url("out")), "--state", "state", "--resume"]
        self.kill_when(lambda: parts(self.bucket) and b'"settled":"true"' in self.bucket.get("out/_weir/owner"), *run)
        self.bucket.remove(*parts(self.bucket))
        self.feed(2)
        self.weir(*run, *IDLE)
        self.assertEqual(stored(self.bucket), [2])

    def test_an_object_that_was_moved_during_an_interrupted_commit_needs_a_confirmation(self):
        self.feed(1)
        run = ["run", self.script(self.bucket.url("out")), "--state", "state", "--resume", *IDLE]
        self.proxy.rule = lambda request: "stall" if b'"settled":"true"' in request.body else None
        self.kill_when(lambda: parts(self.bucket), *run)
        self.proxy.rule = lambda _: None
        self.bucket.remove(*parts(self.bucket))
        self.feed(2)
        self.assertIn("-D files.assume-moved=true", self.weir(*run, status=1).stderr)
        self.weir(*run, "-D", "files.assume-moved=true")
        self.assertEqual(stored(self.bucket), [2])

    def test_the_part_files_of_other_programs_are_read(self):
        for place in self.places.values():
            copy = f"COPY (SELECT 1 AS id, 1 AS day) TO '{place.url('out')}' (FORMAT json, PARTITION_BY (day), APPEND);"
            self.sql(copy)
            place.put("out/day=2/part-0.json", '{"id": 2}\n')
            self.assertEqual(self.rows(f"{copy} FROM '{place.url('out')}'"), ["1,1", "1,1", "2,2"])

    def test_the_folder_of_a_table_format_is_not_plain_files(self):
        self.sql("COPY (SELECT 1 AS id) TO 'one.parquet'")
        for place in self.places.values():
            for title, log, inner in [("Delta", "_delta_log/0.json", "day=1"), ("Hudi", ".hoodie/hoodie.properties", "2024/01"),
                                      ("Iceberg", "metadata/snap-1.avro", "data"), ("Paimon", "snapshot/snapshot-1", "bucket-0")]:
                place.put(f"{title}/{log}", "{}")
                place.put(f"{title}/{inner}/{DELTA_FILE}", (self.directory / "one.parquet").read_bytes())
                for folder in [title, f"{title}/{inner}", f"{title}/**/*.parquet"]:
                    self.assertIn(f"{title} table", self.sql(f"FROM '{place.url(folder)}'", status=1).stderr)
                self.sql(f"FROM read_parquet('{place.url(title)}/**/*.parquet', allow_partial => true)")
            copy = f"COPY (SELECT 2 AS id, 1 AS day) TO '{place.url('Delta')}' (FORMAT parquet, PARTITION_BY (day), OVERWRITE_PARTITIONS)"
            self.assertIn("Delta table", self.sql(copy, status=1).stderr)
            for target in "Delta/day=1", f"Delta/day=1/{DELTA_FILE}":
                copy = f"COPY (SELECT 2 AS id) TO '{place.url(target)}' (FORMAT parquet, OVERWRITE)"
                self.assertIn("Delta table", self.sql(copy, status=1).stderr)
            self.assertEqual(parts(place, "Delta"), [f"Delta/day=1/{DELTA_FILE}"])

    def test_replacing_a_partition_deletes_nothing_behind_a_link(self):
        for name in "linked", "archive":
            (self.directory / name).mkdir()
        self.write("archive/part-0.csv", "id\n1\n")
        (self.directory / "linked/k=1").symlink_to(self.directory / "archive")

        errors = self.sql("COPY (SELECT 2 AS id, 1 AS k) TO 'linked' (FORMAT csv, PARTITION_BY (k), OVERWRITE_PARTITIONS)", status=1).stderr

        self.assertIn("remove the link", errors)
        self.assertTrue((self.directory / "archive/part-0.csv").exists())

    def test_followed_files_take_columns_from_their_folders(self):
        for place in self.places.values():
            for format, record in [("json", '{"id": %d}\n'), ("csv", "id\n%d\n")]:
                for number, day in enumerate(["2024-03-05", "2024-03-06", "__HIVE_DEFAULT_PARTITION__", "never"]):
                    place.put(f"{format}/day={day}/k=a%2Fb/1.{format}", record % number)
                table = f"CREATE TABLE t (day DATE, id INT, k TEXT NOT NULL) WITH (path = '{place.url(format)}', format = '{format}', "
                self.assertEqual(self.rows(table + "follow = true, on_error = 'skip'); FROM t", *IDLE),
                                 [",2,a/b", "2024-03-05,0,a/b", "2024-03-06,1,a/b"])
            self.assertIn("'day' from the path", self.sql(table + "follow = true); FROM t", *IDLE, status=1).stderr)
        table = "CREATE TABLE t (id INT, k TEXT) WITH (path = 'disk/json', follow = true, hive_partitioning = false);"
        self.assertEqual(self.rows(table + "FROM t", *IDLE), ["0,", "1,", "2,", "3,"])

    def test_a_fluentai_append_with_a_renamed_column_is_refused(self):
        self.feed(1)
        program = """(define-stream-processor job :source (distributed-files "input.jsonl" :format 'json) :time :id
          :sink (distributed-path "typed" :format 'parquet :append true :columns [[:id 'integer] [:%s 'string]]) (filter :id))"""
        for column, status in ("price", 0), ("price", 0), ("cost", 1):
            errors = self.weir("run", self.write("job.fl", program % column), status=status).stderr
        self.assertIn("it has the column 'price', but the new rows have 'cost'", errors)

    def test_an_append_with_a_renamed_column_is_refused(self):
        self.feed(1)
        for place, mode in zip(self.places.values(), ["stream", "batch"], strict=True):
            copy = f"COPY (SELECT %s FROM 'input.jsonl') TO '{place.url('out')}' (FORMAT parquet, APPEND);"
            for columns in "id, 2 AS price", "id, 2 AS price, 3 AS added":
                self.assertNotIn("warning", self.sql(copy % columns, "--mode", mode).stderr)
            for columns, error in ("id, 2 AS cost", "new rows have 'cost'"), ("id::TEXT AS id", "that of the new rows is TEXT"):
                self.assertIn(error, self.sql(copy % columns, "--mode", mode, status=2 if mode == "stream" else 1).stderr)

    def test_the_settings_of_new_objects_become_headers(self):
        settings = ["-Ds3.sse.type=kms", "-Ds3.sse.key=pay", "-Ds3.acl=private", "-Ds3.storage-class=standard_ia",
                    "-Ds3.requester-pays=true"]
        headers = {"x-amz-server-side-encryption": "aws:kms", "x-amz-server-side-encryption-aws-kms-key-id": "pay",
                   "x-amz-acl": "private", "x-amz-storage-class": "STANDARD_IA", "x-amz-request-payer": "requester"}
        # The test server has no key service.
        self.proxy.rule = lambda request: s3server.error(403, "AccessDenied") if request.method in ("PUT", "POST") else None
        for target in ["a.json", "folder"]:
            self.sql(f"COPY (SELECT 1) TO '{self.bucket.url(target)}'", *settings, status=1)
        self.assertLessEqual({"PUT", "POST"}, {request.method for request in self.proxy.requests})
        for request in self.proxy.requests:
            expected = headers if request.method in ("PUT", "POST") else {"x-amz-request-payer": "requester"}
            self.assertEqual({name: value for name, value in request.headers.items() if name in headers}, expected)

    def test_an_unsupported_setting_is_named(self):
        copy = f"COPY (SELECT 1) TO '{self.bucket.url('a.json')}'"
        self.assertIn("s3.sse.type must be", self.sql(copy, "-Ds3.sse.type=custom", status=1).stderr)
        self.assertIn("s3.role-arn has no effect", self.sql(copy, "-Ds3.role-arn=a").stderr)


class RestoredOutput(WithPlaces):
    def start(self):
        super().start("--lend-s3-credentials", "--backup-to", self.location, "--allow-hosts", "127.0.0.1", "--slots", "8")

    def submit(self, name):
        return self.weir("submit", name, "--checkpoint-interval", "300ms").stdout.strip()

    def replace_cluster(self):
        url = self.weir("backup", "create").stdout.strip()
        self.lose_cluster()
        self.replace_input(2)
        self.start()
        return url

    def test_streams_without_state_keep_their_output_despite_overwrite(self):
        self.start()
        self.feed(1)
        program = f"""(define-dataflow job (source rows (distributed-files "{self.directory}/input.jsonl" :format 'json :follow true)
              :time :id)
            (sink rows (distributed-path "{self.directory}/disk/out" :format 'json :overwrite true)))"""
        jobs = [self.submit(self.script(self.bucket.url("out"), ", OVERWRITE")), self.submit(self.write("job.fl", program))]
        self.expect(lambda: list(map(stored, self.places.values())), 2 * [[1]])

        self.weir("backup", "restore", self.replace_cluster(), *(f"--without-state={job}" for job in jobs))

        self.expect(lambda: list(map(stored, self.places.values())), 2 * [[1, 2]])

    def test_a_batch_job_replaces_its_output_only_on_request(self):
        self.start()
        self.feed(1)
        files = f"""distributed-files "{self.directory}/input.jsonl" :format 'json"""
        job = self.submit(self.write("job.fl", f"""(define-dataflow once (source rows ({files}))
              (sink rows (distributed-path "{self.bucket.url('batch')}" :format 'json :overwrite true)))
            (define-dataflow always (source rows ({files} :follow true) :time :id)
              (sink rows (distributed-path "{self.bucket.url('out')}" :format 'json)))
            (job:wait-completion (submit-job once))
            (submit-job always)"""))
        self.expect(lambda: stored(self.bucket), [1])
        restore = ["backup", "restore", self.replace_cluster(), "--job", job, "--without-state", job]

        self.assertIn("with --overwrite", self.weir(*restore, status=1).stderr)
        self.assertEqual(stored(self.bucket, "batch"), [1])
        self.weir(*restore, "--overwrite")

        self.expect(lambda: [stored(self.bucket, "batch"), stored(self.bucket)], [[2], [1, 2]])

    def test_a_stored_secret_must_exist_before_anything_is_restored(self):
        self.start()
        self.feed()
        secret = "CREATE SECRET login AS 'abc-123';"
        self.ask("/v1/sql", "POST", secret + f"""CREATE TABLE t (id BIGINT)
            WITH (connector = 'iceberg', table_name = '{self.directory}/t', token = SECRET login)""")
        job = self.submit(self.write("job.sql", f"""CREATE TABLE s (id BIGINT) WITH (path = '{self.directory}/input.jsonl', follow = true);
            INSERT INTO t FROM s"""))
        url = self.replace_cluster()

        self.assertIn("CREATE SECRET login", self.weir("backup", "list", url).stdout)
        self.assertIn("CREATE SECRET login", self.weir("backup", "restore", url, status=2).stderr)
        self.assertEqual(json.loads(self.ask("/v1/sql", "POST", "SHOW TABLES"))["rows"], [])
        self.ask("/v1/sql", "POST", secret)
        self.assertIn(f"resumes {job}", self.weir("backup", "restore", url).stdout)
        self.assertEqual(len(json.loads(self.ask("/v1/sql", "POST", "SHOW TABLES"))["rows"]), 1)
