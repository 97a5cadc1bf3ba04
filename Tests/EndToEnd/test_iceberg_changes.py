"""Iceberg tables that other programs change, and the settings that catalogs supply."""
import copy
import json

import lake
import s3server
from iceberg_catalog import error
from lake import table
from limits import WAIT_SECONDS
from serving import eventually

INPUT = "CREATE TABLE input (id BIGINT, v BIGINT) WITH (path = 'input.jsonl', follow = true);"
STREAM = INPUT + table("id BIGINT, v BIGINT") + "INSERT INTO t FROM input;"
STATE = ["--state", "state", "--resume"]
FAILED = (1, 2, 3)


def column(number, name, type="long", required=False):
    return {"id": number, "name": name, "type": type, "required": required}


class IcebergChanges(lake.WithCatalog):
    def add(self, number, value=7):
        with (self.folder / "input.jsonl").open("a") as file:
            file.write(json.dumps({"id": number, "v": value}) + "\n")

    def await_snapshots(self, count):
        eventually(lambda: len(self.catalog.tables.get("shop.t", {}).get("snapshots", [])) == count, "the stream commits")

    def running(self):
        self.add(1)
        job = self.job(STREAM, *STATE, "--checkpoint-interval", "200ms")
        self.await_snapshots(1)
        return job

    def resume(self, statuses=(0,), text=STREAM, *options):
        return self.finish(self.job(text, *STATE, "--until-idle", "200ms", *options), statuses)

    def update(self, *updates):
        self.assertEqual(self.catalog.commit("shop.t", {"updates": updates})[0], 200)

    def alter(self, *columns):
        schema = {"schema-id": len(self.metadata["schemas"]), "type": "struct", "fields": [column(1, "id"), *columns]}
        self.update({"action": "add-schema", "schema": schema}, {"action": "set-current-schema", "schema-id": -1})

    def make_current(self, index):
        number = self.metadata["snapshots"][index]["snapshot-id"]
        self.update({"action": "set-snapshot-ref", "ref-name": "main", "type": "branch", "snapshot-id": number})

    def test_a_stream_follows_a_renamed_and_a_replaced_column(self):
        self.running()
        self.alter(column(2, "old"))
        self.add(2)
        self.await_snapshots(2)
        self.once(lambda commit: self.alter(column(2, "old"), column(3, "v", "string")) or commit())
        self.add(3)
        self.await_snapshots(3)
        self.assertEqual([self.ids("old = 7"), self.ids("v = '7'")], [[1, 2], [3]])

    def test_a_null_in_a_newly_required_column_stops_a_stream_until_the_change_is_undone(self):
        job = self.running()
        self.alter(column(2, "v", required=True))
        self.add(2, None)
        for errors in [self.finish(job, FAILED), self.resume(FAILED)]:
            self.assertIn("'v' became required", errors)
        self.alter(column(2, "v"))
        self.resume()
        self.assertEqual(self.ids(), [1, 2])

    def test_a_dropped_column_stops_a_stream_until_the_job_omits_it(self):
        job = self.running()
        self.alter()
        self.add(2)
        self.assertIn("'v' was dropped", self.finish(job, FAILED))
        self.assertIn("no column 'v'", self.resume(FAILED))
        self.resume(text=INPUT + table("id BIGINT") + "INSERT INTO t SELECT id FROM input;")
        self.assertEqual(self.ids(), [1, 2])

    def test_declared_floats_and_uuids_keep_their_types(self):
        key, declared = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11", table("id BIGINT, rating REAL, u UUID")
        condition = f"rating = 4.1 AND rating >= 4.1 AND u = '{key}'"

        self.rows(declared + f"INSERT INTO t SELECT 1, 4.1::DOUBLE, '{key}'")

        self.assertEqual([field["type"] for field in self.metadata["schemas"][0]["fields"]], ["long", "float", "uuid"])
        self.assertEqual(self.ids(condition), [1])
        self.assertEqual(len(self.rows(declared + f"SELECT id FROM t WHERE {condition}")), 1)
        self.assertEqual(len(self.rows(f"SELECT id FROM iceberg_scan('shop.t') WHERE {condition}")), 1)

    def test_a_column_that_is_declared_as_json_returns_the_values_that_were_written(self):
        self.rows(table("id BIGINT, j TEXT") + "INSERT INTO t VALUES (1, 'plain')")

        self.rows(table("id BIGINT, j JSON") + """INSERT INTO t VALUES (2, '{"a":1}'), (3, '"text"'), (4, NULL)""")

        rows = self.rows(table("id BIGINT, j JSON") + "FROM t ORDER BY id")
        self.assertEqual([row["j"] for row in rows], ["plain", {"a": 1}, "text", None])

    def test_narrow_declarations_append_to_a_table_with_wide_columns(self):
        self.rows(table("id BIGINT, rating DOUBLE, u TEXT") + "INSERT INTO t SELECT 1, 4.1, 'a'")

        self.rows(table("id BIGINT, rating REAL, u UUID") + f"INSERT INTO t SELECT 2, 4.1, '{'b' * 32}'")

        self.assertEqual(self.ids("rating = 4.1"), [1, 2])

    def test_a_batch_job_commits_nothing_if_its_column_is_replaced(self):
        self.once(lambda commit: self.alter(column(3, "v")) or commit())
        self.refuses(table("id BIGINT, v BIGINT") + "INSERT INTO t VALUES (1, 2)", "'v' was replaced")
        self.assertEqual(self.ids(), [])

    def test_a_recreated_table_stops_every_run(self):
        job = self.running()
        self.catalog.tables.clear()
        self.rows(table("id BIGINT, v BIGINT") + "INSERT INTO t VALUES (0, 0)")
        self.add(2)
        for errors in [self.finish(job, FAILED), self.resume(FAILED)]:
            self.assertIn("dropped and created again", errors)

    def test_a_rollback_stops_a_stream_until_it_is_undone(self):
        job = self.running()
        self.add(2)
        self.await_snapshots(2)
        self.make_current(0)
        self.add(3)
        self.assertIn("rolled back", self.finish(job, FAILED))
        self.make_current(1)
        self.resume()
        self.assertEqual(self.ids(), [1, 2, 3])

    def test_a_rollback_is_remembered_after_expiry_until_its_property_is_removed(self):
        self.rows(table("id BIGINT, v BIGINT") + "INSERT INTO t VALUES (0, 0)")
        self.add(1)
        self.resume()
        self.make_current(0)
        self.insert(2)
        self.assertIn("rolled back", self.resume(FAILED))
        self.catalog.expire("shop.t")
        errors = self.resume(FAILED)
        self.update({"action": "remove-properties", "removals": [key for key in self.metadata["properties"] if key in errors]})
        self.add(3)
        self.resume()
        self.assertEqual(self.ids(), [0, 2, 3])

    def test_a_rollback_that_expiry_hides_is_reported_until_its_property_is_removed(self):
        def resume():
            return self.job(STREAM, *STATE, "--until-idle", "200ms", "--quiet").communicate(timeout=WAIT_SECONDS)[1]

        self.rows(table("id BIGINT, v BIGINT") + "INSERT INTO t VALUES (0, 0)")
        self.add(1)
        self.add(1)
        self.resume()
        self.make_current(0)
        self.insert(2)
        self.update({"action": "remove-snapshots", "snapshot-ids": [old["snapshot-id"] for old in self.metadata["snapshots"][:2]]})

        for number in 3, 4:
            self.add(number)
            self.assertIn("has lost rows", resume())

        self.update({"action": "remove-properties", "removals": [key for key in self.metadata["properties"] if key.endswith("doubt")]})
        self.assertNotIn("has lost rows", resume())
        self.assertEqual(self.ids(), [0, 2, 3, 4])

    def test_writing_changes_only_what_the_manual_lists(self):
        self.rows(table("id BIGINT, v BIGINT", "'properties.owner' = 'shop'") + "INSERT INTO t VALUES (0, 0); FROM t")
        for name in ["data/orphan.parquet", "metadata/notes.txt"]:
            (self.folder / "shop.t" / name).write_text("foreign")
        before, files = copy.deepcopy(self.metadata), {path: path.read_bytes() for path in self.folder.glob("shop.t/*/*")}
        self.add(1)

        self.resume((0,), STREAM, "--overwrite")
        self.insert(2)

        self.assertEqual({path: path.read_bytes() for path in files}, files)
        self.assertEqual({path.suffix for path in self.folder.glob("shop.t/*/*") if path not in files}, {".parquet", ".avro"})
        self.assertEqual({key for key, value in self.metadata.items() if before[key] != value}, {
            "snapshots", "snapshot-log", "refs", "current-snapshot-id", "last-sequence-number", "last-updated-ms", "properties"})
        self.assertEqual(self.metadata["snapshots"][:1], before["snapshots"])
        for key, _ in self.metadata["properties"].items() ^ before["properties"].items():
            self.assertRegex(key, r"^weir\.(stream|snapshot|batch|input)\.")

    def test_a_file_of_another_size_names_the_manifest(self):
        self.insert(1)
        with next(self.folder.rglob("*.parquet")).open("ab") as file:
            file.write(b"more")
        self.refuses(table() + "FROM t", "the table's manifest lists")

    def test_a_moved_table_may_spell_its_location_differently(self):
        self.insert(1, options="location = 'old'")
        (self.folder / "old/metadata/v1.metadata.json").write_text(json.dumps(self.metadata | {"location": "./old"}))
        (self.folder / "old").rename(self.folder / "new")
        self.assertEqual(self.ids(options="allow_moved_paths = true", name="./new"), [1])


class IcebergCatalogSettings(lake.WithCatalog):
    def setUp(self):
        super().setUp()
        bucket, respond = s3server.bucket(), self.catalog.respond
        self.proxy = self.enterContext(s3server.FaultProxy(bucket.server.endpoint))
        self.use(self.proxy)
        self.catalog.warehouse, self.added = bucket.url().rstrip("/"), {}

        def extended(path, headers, body):
            token = self.added.get("config", {}).get("token")
            if token and b"updates" in body and headers.get("authorization") != f"Bearer {token}":
                return error(403, "forbidden")
            status, result = respond(path, headers, body)
            return status, result | self.added

        self.catalog.respond = extended

    def test_the_keys_and_the_token_of_a_catalog_replace_those_of_the_job(self):
        keys = {"s3.access-key-id": s3server.KEY, "s3.secret-access-key": s3server.SECRET}
        scoped = [{"prefix": f"{self.catalog.warehouse}/shop.t/{name}", "config": keys} for name in ["data", "metadata"]]
        own = ["-Ds3.access-key-id=other", "-Ds3.secret-access-key=other", "-Ds3.session-token=other", "-Diceberg.token=other"]
        for added in [{"config": keys | {"token": "table"}}, {"overrides": keys | {"prefix": "lake"}}, {"storage-credentials": scoped}]:
            self.added = added
            rows = self.rows(table("id BIGINT") + "INSERT INTO t VALUES (1); FROM t", *own)
        self.assertEqual(len(rows), 3)

    def test_the_parameters_of_a_job_replace_the_defaults_of_a_catalog(self):
        self.added = {"defaults": {"s3.access-key-id": "other", "s3.secret-access-key": "other", "s3.storage-class": "STANDARD"}}
        self.rows(table("id BIGINT") + "INSERT INTO t VALUES (1)", *self.proxy.parameters())
        self.assertEqual({request.headers.get("x-amz-storage-class") for request in self.proxy.requests
                          if request.method == "PUT" and not request.query}, {"STANDARD"})

    def test_remote_signing_is_named_as_unsupported(self):
        self.added = {"config": {"s3.remote-signing-enabled": "true"}}
        self.proxy.rule = lambda _: s3server.error(403, "AccessDenied")
        self.refuses(table("id BIGINT") + "INSERT INTO t VALUES (1)", "does not support remote signing")
