"""Tests commits, faults and refusals of the Iceberg connector. iceberg_peer.py compares it with pyiceberg."""
import gzip
import json
import os
import shutil
import signal
import tarfile
import tempfile
import threading
from unittest import mock

import contract
import harness
import iceberg_catalog
import lake
import nodes
import s3server
from iceberg_catalog import error
from lake import table
from limits import WAIT_SECONDS
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/iceberg-sink/checkpoint.tar.xz"
INPUT = "CREATE TABLE input (id BIGINT) WITH (path = 'input.jsonl', follow = true);"
STREAM = INPUT + table("id BIGINT") + "INSERT INTO t FROM input;"
STATE = ["--state", "state", "--resume"]
IDLE = ["--until-idle", "100ms"]


class IcebergCommits(lake.WithCatalog):
    def add(self, *ids):
        with (self.folder / "input.jsonl").open("a") as file:
            file.writelines(f'{{"id": {number}}}\n' for number in ids)

    def stream(self, *ids, state="state", statuses=(0,), **variables):
        self.add(*ids)
        return self.finish(self.job(STREAM, "--state", state, "--resume", *IDLE, **variables), statuses)

    def snapshot_count(self):
        return len(self.catalog.tables.get("shop.t", {}).get("snapshots", []))

    def test_a_marker_outlives_its_snapshot(self):
        self.stream(1, 2, statuses=(-signal.SIGKILL,), WEIR_FAILPOINT="transaction-committed")
        self.catalog.expire("shop.t")
        self.stream(3)
        self.assertEqual(self.ids(), [1, 2, 3])

    def test_a_fresh_run_needs_an_option_and_then_ignores_the_marker_of_an_old_run(self):
        self.stream(1)
        self.stream(2)
        self.assertIn("--from-start", self.finish(self.job(STREAM, "--state", "other", *IDLE), (1,)))
        self.finish(self.job(STREAM, "--state", "other", "--from-start", *IDLE))
        self.assertEqual(self.ids(), [1, 1, 2, 2])

    def test_a_commit_with_an_unknown_outcome_takes_effect_once(self):
        def lose_and_expire(commit):
            commit()
            self.catalog.expire("shop.t")
            return 0, {}

        late = []
        for number, write in [(1, self.insert), (3, self.stream)]:
            self.once(lose_and_expire)
            write(number)
            # The first request is applied only after the client has seen that it was not.
            self.once(lambda commit: late.append(commit) or error(504, "timeout"), lambda commit: late.pop()() and commit())
            write(number + 1)
        self.assertEqual(self.ids(), [1, 2, 3, 4])
        self.assertEqual(len(list(self.folder.rglob("*.parquet"))), 4)

    def test_concurrent_writers_lose_no_commit(self):
        barrier = threading.Barrier(3, timeout=WAIT_SECONDS)
        self.once(*3 * [lambda commit: (barrier.wait(), commit())[1]])
        for name in ["shop.t", "./folder"]:
            text = table("id BIGINT", "'properties.commit.manifest.min-count-to-merge' = '3'", name)
            for writer in [self.start("sql", f"{text} INSERT INTO t VALUES ({n}); INSERT INTO t VALUES ({n + 3})") for n in range(3)]:
                self.finish(writer)
            self.assertEqual(self.ids(name=name), list(range(6)))

    def test_old_metadata_is_removed_without_losing_concurrent_commits(self):
        options = ("'properties.write.metadata.delete-after-commit.enabled' = 'true', "
                   "'properties.write.metadata.previous-versions-max' = '1'")
        text = table("id BIGINT", options, "./folder")
        inserts = ["".join(f"INSERT INTO t VALUES ({n + 3 * step});" for step in range(6)) for n in range(3)]
        for writer in [self.start("sql", text + statements) for statements in inserts]:
            self.finish(writer)
        self.assertEqual(self.rows(text + "SELECT count(*) AS n, count(DISTINCT id) AS d FROM t"), [{"n": 18, "d": 18}])
        self.rows(text + "INSERT INTO t VALUES (0); INSERT INTO t VALUES (0); INSERT INTO t VALUES (0)")
        versions = [int(path.name[1:].split(".")[0]) for path in (self.folder / "folder/metadata").glob("v*.metadata.json")]
        self.assertEqual(sorted(version for version in versions if version > max(versions) - 3), [max(versions) - 1, max(versions)])

    def test_a_version_that_a_slow_writer_has_created_again_is_ignored(self):
        options = ("'properties.write.metadata.delete-after-commit.enabled' = 'true', "
                   "'properties.write.metadata.previous-versions-max' = '1'")
        self.insert(0, options=options, name="./folder")
        old = {path: path.read_bytes() for path in (self.folder / "folder/metadata").glob("v*")}
        self.insert(1, 2, 3, 4, name="./folder")
        for path, content in old.items():
            path.write_bytes(content)
        self.insert(5, name="./folder")
        self.assertEqual(self.ids(name="./folder"), list(range(6)))

    def test_snapshots_expire_with_their_files_if_the_table_asks_for_it(self):
        options = "'properties.history.expire.max-snapshot-age-ms' = '1', 'properties.commit.manifest.min-count-to-merge' = '4'"
        self.insert(*range(30), options=options, name="./folder")
        self.assertEqual(self.ids(name="./folder"), list(range(30)))
        self.assertLess(len(list((self.folder / "folder/metadata").glob("*.avro"))), 12)

    def test_expiry_keeps_tagged_snapshots_and_the_minimum_number(self):
        self.insert(0, 1, options="'properties.commit.manifest.min-count-to-merge' = '2'")
        self.metadata["refs"]["first"] = {"type": "tag", "snapshot-id": self.metadata["snapshots"][0]["snapshot-id"]}
        self.insert(*range(2, 8))
        self.assertEqual(self.snapshot_count(), 8)
        self.metadata["properties"] |= {"history.expire.max-snapshot-age-ms": "1", "history.expire.min-snapshots-to-keep": "3"}
        self.stream(8)
        self.assertEqual(self.snapshot_count(), 4)
        self.stream(9)
        self.assertEqual([self.ids(options="snapshot = 'first'"), self.ids()], [[0], list(range(10))])
        untagged = self.metadata["refs"].pop("first")["snapshot-id"]
        self.insert(*range(10, 16))
        self.assertNotIn(untagged, [snapshot["snapshot-id"] for snapshot in self.metadata["snapshots"]])
        self.assertEqual(self.ids(), list(range(16)))

    def replace_second_file(self):
        """Adds a snapshot without the file of the row 1, as a deletion by another program does."""
        self.insert(0, 1)
        first, second = self.metadata["snapshots"]
        copy = shutil.copy(first["manifest-list"].removeprefix("file://"), self.folder / "list.avro")
        snapshot = second | {"snapshot-id": 7, "parent-snapshot-id": second["snapshot-id"], "sequence-number": 3,
                             "manifest-list": str(copy), "summary": {"operation": "delete", "deleted-data-files": "1"}}
        branch = {"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": 7}
        self.catalog.commit("shop.t", {"updates": [{"action": "add-snapshot", "snapshot": snapshot}, branch]})
        self.metadata["properties"]["history.expire.max-snapshot-age-ms"] = "1"
        return second["snapshot-id"]

    def test_expiry_keeps_the_last_snapshot_that_lists_a_replaced_file(self):
        last = self.replace_second_file()
        self.insert(2, 3, 4)
        self.assertEqual([self.ids(options=f"snapshot = '{last}'"), self.ids()], [[0, 1], [0, 2, 3, 4]])

    def test_expiry_resumes_after_another_tool_has_expired_the_replacement(self):
        self.replace_second_file()
        self.insert(2)
        del self.metadata["snapshots"][:-1]
        self.insert(3, 4)
        self.assertEqual(self.snapshot_count(), 1)

    def test_expiry_keeps_a_detached_snapshot_that_lists_a_replaced_file(self):
        last = self.replace_second_file()
        self.insert(2)
        self.metadata["snapshots"] = [snapshot for snapshot in self.metadata["snapshots"] if snapshot["snapshot-id"] != 7]
        self.insert(3, 4)
        self.assertEqual([self.ids(options=f"snapshot = '{last}'"), self.snapshot_count()], [[0, 1], 2])

    def test_each_update_expires_one_snapshot(self):
        self.insert(0, 1, 2)
        self.metadata["properties"]["history.expire.max-snapshot-age-ms"] = "1"
        with mock.patch.object(self.catalog, "commit", wraps=self.catalog.commit) as commit:
            self.insert(3)
        self.assertEqual([len(update["snapshot-ids"]) for update in commit.call_args.args[1]["updates"][1:]], [1, 1, 1])

    def test_an_expiry_that_the_catalog_does_not_apply_causes_a_warning(self):
        self.insert(0, 1, 2)
        self.metadata["properties"]["history.expire.max-snapshot-age-ms"] = "1"
        self.once(lambda commit: commit(), lambda commit: error(500, "failed"))
        process = self.start("sql", table("id BIGINT") + "INSERT INTO t VALUES (3)")
        self.assertIn("cannot expire the old snapshots", process.communicate(timeout=WAIT_SECONDS)[1])

    def test_a_growing_history_causes_a_warning(self):
        self.insert(0)
        first = self.metadata["snapshots"][0]
        self.metadata["snapshots"][:0] = [first | {"snapshot-id": number} for number in range(1, 1023)]
        process = self.start("sql", table("id BIGINT") + "INSERT INTO t VALUES (1)")
        self.assertRegex(process.communicate(timeout=WAIT_SECONDS)[1], "1024 snapshots.*history.expire.max-snapshot-age-ms")

    def test_a_commit_to_another_branch_causes_a_retry(self):
        self.once(lambda commit: self.metadata.update({"last-sequence-number": 7}) or commit())
        self.insert(1)
        self.assertEqual(self.metadata["last-sequence-number"], 8)
        self.once(lambda _: error(403, "read only"))
        self.refuses(table() + "INSERT INTO t VALUES (2)", "403.*read only")

    def test_a_run_stops_if_a_copy_of_it_has_committed(self):
        self.stream(1)
        shutil.copytree(self.folder / "state", self.folder / "copy")
        self.once(lambda commit: (self.stream(3, state="copy"), commit())[1])
        self.assertIn("another run of this stream", self.stream(2, statuses=(1, 3)))
        self.assertEqual(self.ids(), [1, 2, 3])

    def test_a_resumed_stream_does_not_recreate_its_table(self):
        self.stream(1)
        self.catalog.tables.clear()
        self.assertIn("does not exist", self.stream(2, statuses=(1, 3)))
        self.assertEqual(self.catalog.tables, {})

    def test_no_snapshot_is_empty(self):
        self.rows(table("id BIGINT") + "INSERT INTO t SELECT 1 WHERE false")
        self.stream()
        self.assertEqual((self.snapshot_count(), self.ids()), (0, []))
        self.assertRegex((self.folder / "state/job/status").read_text(), r"checkpoint-interval\D+60000\b")

    def test_a_stream_commits_at_its_interval_and_when_it_stops(self):
        self.add(1)
        for count, options in [(1, ["--no-state"]), (2, [*STATE, "--from-start"])]:
            job = self.job(STREAM.replace("'shop.t'", "'shop.t', commit_interval = '100 ms'"), *options)
            eventually(lambda count=count: self.snapshot_count() == count, "the stream commits")
            job.terminate()
            self.finish(job, (0, 143))
        self.finish(self.job(STREAM, "--no-state", "--from-start", *IDLE))
        self.assertEqual(self.ids(), [1, 1, 1])

    def test_a_stored_checkpoint_is_delivered_after_the_schema_has_changed(self):
        text = "SET mode = 'stream';" + STREAM.replace(", follow = true", "")
        if not ARCHIVE.exists():
            self.add(1, 2)
            self.finish(self.job(text, *STATE, WEIR_FAILPOINT="transaction-begun"), (-signal.SIGKILL,))
            (self.folder / "table.json").write_text(json.dumps(self.metadata | {"location": ""}))
            shutil.make_archive(str(ARCHIVE).removesuffix(".tar.xz"), "xztar", self.folder)
            self.fail("the checkpoint has been recorded; run the test again")
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        stored = json.loads((self.folder / "table.json").read_text()) | {"location": f"file:{self.folder}/t", "current-schema-id": 1}
        added = {"id": 2, "name": "added", "type": "string", "required": False}
        stored["schemas"].append({"schema-id": 1, "type": "struct", "fields": [added, *stored["schemas"][0]["fields"]]})
        self.catalog.tables["shop.t"] = stored | {"table-uuid": "another"}
        self.assertIn("dropped and created again", self.finish(self.job(text, *STATE), (1, 3)))
        self.catalog.tables["shop.t"] = stored
        self.finish(self.job(text, *STATE))
        self.assertEqual(self.ids("added IS NULL"), [1, 2])

    @harness.long_test
    def test_why_names_a_catalog_that_fails(self):
        self.catalog.rule = lambda _: error(500, "out of order")
        self.add(1)
        job = self.job(STREAM, *STATE, "--checkpoint-interval", "100ms")
        eventually(lambda: "out of order" in os.popen(f"'{harness.WEIR}' why '{self.folder}/state' 2>&1").read(), "the reason is shown")
        self.catalog.rule = lambda commit: commit()
        eventually(self.snapshot_count, "the stream commits")
        job.kill()
        self.assertEqual(self.ids(), [1])

    @harness.long_test
    def test_faults_of_the_bucket_neither_lose_nor_double_rows(self):
        bucket = s3server.bucket()
        self.use(proxy := self.enterContext(s3server.FaultProxy(bucket.server.endpoint)))
        faults = {0: "lose", 3: "throttle", 5: "cut"}
        proxy.rule = lambda request: faults.get(request.number % 7)
        self.insert(1, 2, 3, name=(name := bucket.url("a b+%é")))
        self.assertEqual(self.ids(name=name), [1, 2, 3])
        # A cut has no effect on a response without a body.
        injected = {(faults.get(request.number % 7), request.method, request.status, request.response_bytes > 0)
                    for request in proxy.requests}
        self.assertLessEqual({("lose", "PUT", 200, False), ("throttle", "PUT", 503, True), ("cut", "GET", 200, True)}, injected)

    @harness.long_test
    def test_workers_use_vended_credentials(self):
        bucket = s3server.bucket()
        self.use(bucket.server)
        os.environ.update(AWS_ACCESS_KEY_ID="unknown", AWS_SECRET_ACCESS_KEY="unknown")
        self.catalog.warehouse = bucket.url()
        self.catalog.vended = {"s3.access-key-id": s3server.KEY, "s3.secret-access-key": s3server.SECRET}
        text = table("id BIGINT", "access_delegation = 'vended-credentials'") + "INSERT INTO t VALUES (21); SELECT id * 2 FROM t"
        self.assertIn("42", self.finish(self.job(text, "--processes", "2")))


class IcebergTables(lake.WithCatalog):
    def test_both_languages_create_a_table(self):
        text = table("id BIGINT, at DATE", "partition_by = 'day(at), bucket(4, id)'", "a.b é.t") + "INSERT INTO t (id) VALUES (1)"
        (self.folder / "check.sql").write_text(text)
        self.finish(self.start("check", "check.sql"))
        self.assertEqual(self.catalog.tables, {})
        self.rows(text)
        sink = """(iceberg-table "shop.t" :columns [[:id 'integer] [:at 'date]] :partition-by ["day(at)" "bucket(4, id)"])"""
        self.finish(self.job(f'(define-dataflow copy (source rows (iceberg-table "a.b é.t")) (sink rows {sink}))'))
        self.assertEqual(self.rows("FROM iceberg_scan('shop.t')"), [{"id": 1, "at": None}])
        for created in self.catalog.tables.values():
            self.assertEqual([field["transform"] for field in created["partition-specs"][0]["fields"]], ["day", "bucket[4]"])

    def test_a_folder_is_read_at_any_version_and_place(self):
        self.insert(1, 2, name="./t")
        first = self.folder / "t/metadata/v2.metadata.json"
        snapshot = json.loads(first.read_text())["snapshots"][0]
        (self.folder / "old.gz.metadata.json").write_bytes(gzip.compress(first.read_bytes()))
        (self.folder / "t/metadata/version-hint.text").write_text("1\n")
        scans = ["'./t'", f"'./t', snapshot => {snapshot['snapshot-id']}", f"'./t', as_of => {snapshot['timestamp-ms']}",
                 "'./t', as_of => '2200-01-01 00:00'", "'old.gz.metadata.json'"]
        rows = self.rows("".join(f"SELECT sum(id) AS n FROM iceberg_scan({scan});" for scan in scans))
        self.assertEqual([row["n"] for row in rows], [3, 1, 1, 3, 1])
        (self.folder / "t").rename(self.folder / "moved")
        self.assertEqual(self.ids(options="allow_moved_paths = true", name="./moved"), [1, 2])
        self.refuses(table(name="./moved") + "INSERT INTO t VALUES (3)", "has been moved")
        (self.folder / "moved/metadata/version-hint.text").rename(self.folder / "moved/metadata/00001-a.metadata.json")
        self.refuses("FROM iceberg_scan('./moved')", "only its catalog knows")

    def test_a_file_reads_the_table_that_it_creates(self):
        self.assertIn("42", self.finish(self.job(table("id BIGINT") + "INSERT INTO t VALUES (21); SELECT id * 2 FROM t")))

    def test_a_stream_resumes_inside_the_same_snapshot(self):
        count, bucket = 600_000, s3server.bucket()
        self.use(proxy := self.enterContext(s3server.FaultProxy(bucket.server.endpoint)))
        self.catalog.warehouse = bucket.url()
        self.rows(table("id BIGINT", "partition_by = 'truncate(100000, id)'") + f"INSERT INTO t FROM range({count})")
        proxy.requests.clear()
        self.rows(f"SET mode = 'stream'; {table()} SELECT id FROM t WHERE id % 2 = 2")
        *_, last = dict.fromkeys(request.path for request in proxy.requests)
        snapshot = self.metadata["current-snapshot-id"]
        sql = f"SET mode = 'stream'; {table()} CREATE TABLE o (id BIGINT) WITH (path = 'a', format = 'json'); INSERT INTO o FROM t"
        lisp = """(define-stream-processor s :source (iceberg-table "shop.t") :time :id :sink (distributed-path "b" :format 'json)
                    (process (lambda (_row) 0) (on-event (lambda (row) (emit row)))))"""
        proxy.rule = lambda request: "stall" if request.path == last else None
        for text, folder in [(sql, "a"), (lisp, "b")]:
            proxy.requests.clear()
            job = self.job(text, *STATE, "--checkpoint-interval", "10ms")
            eventually(lambda folder=folder: any(self.folder.glob(f"{folder}/part-*")), "some rows are written")
            eventually(lambda: any(request.path == last for request in proxy.requests), "the last file stalls")
            job.kill()
        proxy.rule = lambda request: None
        self.insert(-1)
        for text, name, pin, folder in [(sql, "'shop.t'", ", snapshot = ", "a"), (lisp, '"shop.t"', " :snapshot ", "b")]:
            self.assertIn("earlier snapshot", self.finish(self.job(text, *STATE), (1,)))
            self.finish(self.job(text.replace(name, f"{name}{pin}{snapshot}"), *STATE))
            self.assertEqual(self.rows(f"SELECT count(*) n, count(DISTINCT id) d FROM '{folder}'"), [{"n": count, "d": count}])

    def test_overwrite_warns_that_it_keeps_the_rows(self):
        self.insert(1)
        (self.folder / "in.jsonl").write_text('{"id": 2}\n')
        for text in [table() + "INSERT INTO t FROM 'in.jsonl';",
                     """(define-dataflow d (source s (distributed-files "in.jsonl" :format 'json)) (sink s (iceberg-table "shop.t")))"""]:
            self.assertIn("keeps its rows", self.job(text, "--overwrite").communicate(timeout=WAIT_SECONDS)[1])

    def test_a_filter_skips_manifests_and_files(self):
        self.insert("0), (1", options="partition_by = 'id'")
        others = [*self.folder.rglob("*.parquet"), *self.folder.rglob("*-m0.avro")]
        self.insert("-1), (5")
        self.insert(-2, 7)
        for path in others[:2]:
            path.unlink()
        self.assertEqual(self.ids("id IN (-1, 7)"), [-1, 7])
        others[2].unlink()
        self.assertEqual(self.ids("id >= 2"), [5, 7])
        self.refuses(table() + "FROM t", "m0.avro' does not exist")

    def test_a_token_is_renewed_and_never_shown(self):
        self.catalog.secret = "hunter+2:&"
        self.once(lambda _: self.catalog.tokens.clear() or error(409, "conflict"))
        self.insert(1, options="credential = 'weir:hunter+2:&'")
        self.assertEqual(self.ids(options=f"token = '{min(self.catalog.tokens)}'"), [1])
        self.assertNotIn("hunter", self.refuses(table("", "credential = 'weir:hunter3'") + "FROM t", "OAuth token.*invalid_client"))

    def test_other_features_are_refused_by_name(self):
        self.insert(1)
        (self.folder / "input.jsonl").touch()
        self.insert(1, name="./folder")
        for text, pattern in [(INPUT + table("id BIGINT PRIMARY KEY") + "INSERT INTO t SELECT count(*) FROM input", "updat"),
                              (table() + "INSERT OVERWRITE t VALUES (2)", "(?i)overwrite"),
                              (table("other INT") + "INSERT INTO t VALUES (2)", "no column 'other'"),
                              (table("", "partition_by = 'id'") + "INSERT INTO t VALUES (2)", "another partitioning"),
                              (table("", "snapshot = 'dev'") + "INSERT INTO t VALUES (2)", "read-only"),
                              ("FROM 'folder/**/*'", "use iceberg_scan"),
                              (table("", "as_of = '2001-01-01'") + "FROM t", "no snapshot from that time")]:
            self.refuses(text, pattern)
        column = self.metadata["schemas"][0]["fields"][0]
        for owner, change, pattern in [(self.metadata, {"format-version": 3}, "format version 3"), (column, {"type": "variant"}, "variant"),
                                       (column, {"initial-default": 1}, "default value"), (self.metadata, {"snapshots": []}, "damaged")]:
            with mock.patch.dict(owner, change):
                self.refuses(table() + "FROM t", pattern)
        column["required"] = True
        self.refuses(table("id BIGINT") + "INSERT INTO t VALUES (NULL)", "'id' cannot be NULL")

    def test_a_manifest_that_is_cut_after_its_header_is_an_error(self):
        self.insert(1)
        for path in sorted(self.folder.rglob("*.avro")):
            data = path.read_bytes()
            path.write_bytes(data[:data.index(data[-16:]) + 16])
            self.refuses(table() + "FROM t", f"{path.name}.*truncated")


class IcebergContract(contract.Contract):
    has_schema = True

    @classmethod
    def setUpClass(cls):
        cls.catalog = cls.enterClassContext(iceberg_catalog.Catalog(cls.enterClassContext(tempfile.TemporaryDirectory())))
        cls.prefix, cls.settings = "shop.", {"catalog": cls.catalog.url}
        super().setUpClass()

    def create(self, name, is_keyed):
        fields = [{"id": 1, "name": "id", "type": "long", "required": True}, {"id": 2, "name": "name", "type": "string", "required": False}]
        spec = {"spec-id": 0, "fields": [{"source-id": 1, "field-id": 1000, "name": "id_bucket", "transform": "bucket[2]"}]}
        self.catalog.create(self.prefix + name, {"schema": {"type": "struct", "schema-id": 0, "fields": fields}, "partition-spec": spec})

    def options(self, name):
        return {"table_name": self.prefix + name, "connector": "iceberg"} | self.settings

    def call(self, name, role):
        options = "".join(f' :{key.replace("_", "-")} "{value}"' for key, value in self.settings.items())
        return f'(iceberg-table "{self.prefix}{name}"{options})'


@harness.long_test
class IcebergBucketContract(IcebergContract):
    """Uses the catalog of SeaweedFS, with signed requests."""

    @classmethod
    def start_nodes(cls):
        cls.enterClassContext(mock.patch.dict(os.environ, s3server.shared().environment()))
        cls.settings = iceberg_catalog.table_bucket()
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--lend-s3-credentials", "--allow-hosts", "127.0.0.1",
                                                                                "--slots", "2"])

    def create(self, name, is_keyed):
        self.command("sql", self.declared(name) + "INSERT INTO t SELECT 1, '' WHERE false")
