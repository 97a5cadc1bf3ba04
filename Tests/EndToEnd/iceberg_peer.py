"""Compares the Iceberg connector with pyiceberg in both directions; `make check-iceberg` runs it.

pyiceberg writes no delete files, so those tests write them with pyarrow and fastavro, and compare with a model.
"""
import datetime
import decimal
import itertools
import json
import pathlib
import random
import uuid
from unittest import mock

import fastavro
import iceberg_catalog
import lake
import pyarrow as pa
import pyarrow.parquet as pq
import s3server
from lake import table
from pyiceberg import types
from pyiceberg.avro.decoder import StreamingBinaryDecoder
from pyiceberg.conversions import from_bytes
from pyiceberg.expressions import EqualTo
from pyiceberg.expressions.literals import literal
from pyiceberg.table import StaticTable

TIMES = [datetime.datetime.fromisoformat(text) for text in ("1969-12-31 23:59:59.999999", "1970-01-01", "2024-02-29 13:00")]
COLUMNS = {
    "id": (pa.int64(), [1, 2, 3]), "small": (pa.int32(), [-11, 0, 2**31 - 1]), "flag": (pa.bool_(), [False, True, True]),
    "single": (pa.float32(), [-1.5, 0.0, 2.25]), "wide": (pa.float64(), [-1e300, 0.0, 0.1]),
    "price": (pa.decimal128(9, 2), [decimal.Decimal(text) for text in ("-1.28", "0.00", "1.28")]),
    "huge": (pa.decimal128(38, 0), [decimal.Decimal(number) for number in (-10**25, 0, 10**25 + 1)]),
    "1 né": (pa.string(), ["", "a/b %2F+", "é€\U0010ffff" * 30]), "raw": (pa.binary(), [b"", b"\0\1", b"\xff" * 70]),
    "code": (pa.binary(2), [b"\0\0", b"ab", b"\xff\0"]), "born": (pa.date32(), [time.date() for time in TIMES]),
    "clock": (pa.time64("us"), [time.time() for time in TIMES]), "naive": (pa.timestamp("us"), TIMES),
    "zoned": (pa.timestamp("us", "UTC"), TIMES), "uid": (pa.uuid(), [uuid.UUID(int=n).bytes for n in (1, 2**100, 2**128 - 1)]),
    "tags": (pa.list_(pa.field("element", pa.string(), False)), [[], ["a"], ["b", "c"]]),
    "counts": (pa.map_(pa.int32(), pa.float64()), [[], [(1, None)], [(2, 0.5)]]),
    "place": (pa.struct([pa.field("x", pa.int32(), False), ("y", pa.string())]), [{"x": n, "y": "y"} for n in range(3)]),
}
DATA = pa.table([pa.array([*values, 4 if name == "id" else None], kind) for name, (kind, values) in COLUMNS.items()],
                pa.schema(pa.field(name, kind, name != "id") for name, (kind, _) in COLUMNS.items()))
SCALARS = list(COLUMNS)[:-3]
TRANSFORMS = {"identity": [*SCALARS, "place.x"], "bucket[7]": [name for name in SCALARS if name not in ("flag", "single", "wide")],
              "truncate[2]": ["id", "small", "price", "huge", "1 né", "raw"], "hour": ["naive", "zoned"]}
TRANSFORMS |= {name: ["born", "naive", "zoned"] for name in ("year", "month", "day")}


def ordered(rows):
    return sorted(rows.to_pylist(), key=lambda row: row["id"])


def read_avro(path):
    with open(path, "rb") as file:
        reader = fastavro.reader(file)
        return json.loads(reader.metadata["avro.schema"]), list(reader), reader.metadata


class Peer(lake.WithCatalog):
    def setUp(self):
        super().setUp()
        # The compiled decoder of pyiceberg rounds each double to 32 bits.
        self.enterContext(mock.patch("pyiceberg.avro.file.new_decoder", StreamingBinaryDecoder))
        self.client = iceberg_catalog.client(self.catalog.url)

    def read(self, name="shop.t", options=""):
        self.rows(table("", options, name) + "COPY (FROM t) TO 'copy.parquet'")
        return ordered(pq.read_table(self.folder / "copy.parquet"))

    def partitioned(self, name, transform, columns, version):
        created = self.client.create_table(name, DATA.schema, properties={"format-version": version})
        with created.update_spec() as update:
            for column in columns:
                update.add_field(column, transform, column if transform == "identity" else f"{column}_p")
        return created

    def check_filters(self, name, columns):
        """Compares filters that can prune with the same filters on a table in memory."""
        texts = self.rows(table(name=name) + "SELECT " + ", ".join(f'"{column}"::TEXT AS "{column}"' for column in columns) + " FROM t")
        conditions = [f"\"{column}\" {sign} '{row[column]}'" for column in columns
                      for row, sign in zip(2 * texts, [*"====", "<=", ">=", "<", ">"], strict=True) if row[column] is not None]
        conditions += [f'"{column}" IS NULL' for column in columns]
        queries = [f"SELECT sum(id * id) FROM {source} WHERE {condition};" for condition in conditions for source in "tm"]
        results = self.rows(table(name=name) + "CREATE TABLE m AS FROM t;" + "".join(queries))
        self.assertEqual(dict(zip(conditions, results[::2], strict=True)), dict(zip(conditions, results[1::2], strict=True)))

    def test_weir_reads_every_type_and_transform(self):
        for index, (transform, columns) in enumerate([("void", []), *TRANSFORMS.items()]):
            with self.subTest(transform):
                # pyiceberg cannot write these partitions.
                usable = [column for column in columns if column not in ("uid", "code", "place.x", "1 né")
                          and (transform, column) not in [("identity", "raw"), ("bucket[7]", "clock")]]
                self.partitioned(f"shop.t{index}", transform, usable, str(1 + index % 2)).append(DATA)
                self.assertEqual(self.read(f"shop.t{index}"), ordered(DATA))
                self.check_filters(f"shop.t{index}", usable or SCALARS)

    def test_pyiceberg_reads_every_type_and_transform(self):
        pq.write_table(DATA, self.folder / "data.parquet")
        for index, (transform, columns) in enumerate(TRANSFORMS.items()):
            with self.subTest(transform):
                written = self.partitioned(f"shop.t{index}", transform, columns, str(2 - index % 2))
                self.rows(table(name=f"shop.t{index}") + "INSERT INTO t FROM 'data.parquet'")
                self.assertEqual(ordered(written.refresh().scan().to_arrow()), ordered(DATA))
                self.assertEqual(self.read(f"shop.t{index}"), ordered(DATA))
                for task in written.scan().plan_files():
                    self.check_file(written, task.file)
                for column in set(columns) & set(SCALARS) - {"uid"}:
                    for value in DATA[column].to_pylist()[:3]:
                        self.assertIn(len(list(written.scan(EqualTo(column, value)).plan_files())), (1, 2), (column, value))
                self.check_filters(f"shop.t{index}", [column for column in columns if column in ("uid", "code", "1 né", "naive")])

    def check_file(self, written, file):
        self.assertEqual(file.file_size_in_bytes, pathlib.Path(file.file_path).stat().st_size)
        self.assertFalse(pq.read_schema(file.file_path).field("id").nullable)
        for row, field in itertools.product(pq.read_table(file.file_path).to_pylist(), map(written.schema().find_field, SCALARS)):
            kind, value = field.field_type, None if row[field.name] is None else literal(row[field.name]).value
            self.assertEqual(file.null_value_counts[field.field_id], value is None)
            if value is not None and field.name != "uid":
                self.assertLessEqual(from_bytes(kind, file.lower_bounds[field.field_id]), value)
                if field.name != "raw":
                    self.assertGreaterEqual(from_bytes(kind, file.upper_bounds[field.field_id]), value)
            for position, part in enumerate(written.spec().fields):
                if part.source_id == field.field_id:
                    stored = file.partition[position]
                    self.assertEqual(getattr(stored, "bytes", stored), part.transform.transform(kind)(value), part.name)

    def test_a_created_table_has_field_ids_and_headers(self):
        pq.write_table(DATA, self.folder / "data.parquet")
        self.rows("COPY (FROM 'data.parquet') TO './t' (connector 'iceberg', partition_by 'day(zoned)')")
        written = StaticTable.from_metadata(str(self.folder / "t"))
        self.assertEqual(ordered(written.scan().to_arrow()), ordered(DATA))
        list_schema, (entry,), _ = read_avro(written.current_snapshot().manifest_list)
        schema, _, header = read_avro(entry["manifest_path"])
        self.assertEqual(type(written.schema()).model_validate_json(header["schema"]), written.schema())
        self.assertEqual(json.loads(header["partition-spec"])[0]["transform"], "day")
        self.assertEqual([header[key] for key in ("partition-spec-id", "format-version", "content")], ["0", "2", "data"])
        objects = []
        json.loads(json.dumps([schema, list_schema]), object_hook=lambda value: objects.append(value) or value)
        self.assertEqual([field for value in objects for field in value.get("fields", []) if "field-id" not in field], [])
        self.assertEqual([value for value in objects if "items" in value and not {"element-id", "logicalType"} & set(value)], [])

    def test_columns_keep_their_identity_through_changes(self):
        old = DATA.select(["id", "small", "single", "price", "wide", "flag", "place"])
        peer = self.client.create_table("shop.t", old.schema, properties={"format-version": "1", "commit.manifest.min-count-to-merge": "2"})
        peer.update_spec().add_identity("small").commit()
        peer.append(old)
        peer.manage_snapshots().create_tag(peer.current_snapshot().snapshot_id, "first").commit()
        peer.transaction().upgrade_table_version(2).commit_transaction()
        with peer.update_schema() as update:
            update.delete_column("wide").delete_column("place.y").rename_column("place.x", "z").rename_column("flag", "other")
            update.update_column("small", types.LongType()).update_column("single", types.DoubleType())
            update.update_column("price", types.DecimalType(30, 2))
        with peer.update_schema() as update:
            update.add_column("wide", types.StringType()).add_column(("place", "y"), types.StringType()).move_first("wide")
        self.insert(5, 6, 7)
        self.assertEqual(len(peer.refresh().current_snapshot().manifests(peer.io)), 2)
        peer.update_spec().remove_field("small").add_field("id", "bucket[2]").commit()
        self.insert(8)
        peer.refresh().delete("id = 6")
        self.assertEqual(self.read(), ordered(peer.scan().to_arrow()))
        self.assertEqual(self.ids("wide IS NULL AND place.y IS NULL"), [1, 2, 3, 4, 5, 7, 8])
        self.assertEqual(self.ids("small < 0 AND single < 0 AND price < 0"), [1])
        self.assertEqual(self.read(options="snapshot = 'first'"), ordered(old))
        peer.manage_snapshots().rollback_to_snapshot(peer.snapshots()[0].snapshot_id).commit()
        self.assertEqual(self.ids(options="as_of = '2200-01-01'"), [1, 2, 3, 4])

    def test_imported_files_use_the_name_mapping(self):
        pq.write_table(data := DATA.select(["id", "tags", "counts", "place"]), path := str(self.folder / "plain.parquet"))
        peer = self.client.create_table("shop.t", data.schema)
        peer.add_files([path])
        peer.update_schema().rename_column("tags", "labels").rename_column("place.y", "z").commit()
        self.assertEqual(self.read(), ordered(peer.scan().to_arrow()))
        self.metadata["properties"].clear()
        self.refuses(table() + "FROM t", "no field IDs")

    def test_nan_is_not_pruned(self):
        data = pa.table({"id": [1, 2], "x": [float("nan"), 1.0]})
        self.client.create_table("shop.t", data.schema).append(data)
        other = table("id BIGINT, x DOUBLE", "partition_by = 'x'", "shop.u", "u")
        self.rows(table() + other + "INSERT INTO t FROM t; INSERT INTO u FROM t")
        self.assertEqual([self.ids("x > 5"), self.ids("x > 5", name="shop.u"), self.ids("x < 5")], [[1, 1], [1, 1], [2, 2]])

    def test_both_use_the_catalog_of_seaweedfs(self):
        self.use(server := s3server.shared())
        settings = iceberg_catalog.table_bucket()
        signing = {"rest.sigv4-enabled": "true", "rest.signing-name": "s3", "rest.signing-region": s3server.REGION}
        options = ", ".join(f"{key} = '{value}'" for key, value in settings.items())
        self.insert(1, options=options + ", partition_by = 'bucket(2, id)'")
        peer = iceberg_catalog.client(server.catalog, server.endpoint, prefix=settings["prefix"], **signing).load_table("shop.t")
        peer.append(pa.table({"id": [2]}))
        self.insert(3, options=options)
        self.assertEqual(sorted(peer.refresh().scan().to_arrow()["id"].to_pylist()), [1, 2, 3])
        self.assertEqual(self.ids(name=peer.metadata_location), [1, 2, 3])


class Deletes(lake.WithCatalog):
    IDS = (("id", 1, pa.int64()), ("part", 2, pa.int64()), ("name", 3, pa.string()), ("file_path", 2147483546, pa.string()),
           ("pos", 2147483545, pa.int64()))

    def setUp(self):
        super().setUp()
        data = pa.table({"id": [0], "part": [0], "name": [""]})
        self.peer = iceberg_catalog.client(self.catalog.url).create_table("shop.t", data.schema)
        self.peer.append(data)
        self.peer.update_spec().add_identity("part").commit()
        self.peer.append(data)
        self.list_schema, manifests, _ = read_avro(self.peer.current_snapshot().manifest_list)
        self.templates = {entry["partition_spec_id"]: (entry, *read_avro(entry["manifest_path"])) for entry in manifests}
        self.manifests = []

    def add(self, content, sequence, part, rows, **changes):
        """Adds a file to the current snapshot, in the unpartitioned spec if `part` is None."""
        path = f"{self.folder}/{uuid.uuid4()}"
        fields = [pa.field(name, kind, metadata={"PARQUET:field_id": str(number)}) for name, number, kind in self.IDS if name in rows[0]]
        pq.write_table(pa.Table.from_pylist(rows, pa.schema(fields[::-1])), path, row_group_size=max(len(rows) // 4, 3))
        manifest, schema, _, header = self.templates[part is not None]
        file = {"content": content, "file_path": path, "file_format": "parquet", "partition": {"part": part}, "record_count": len(rows),
                "file_size_in_bytes": pathlib.Path(path).stat().st_size} | changes
        with open(f"{path}.avro", "wb") as output:
            fastavro.writer(output, schema, [{"status": 1, "data_file": file}], metadata=dict(header))
        self.manifests.append(manifest | {"manifest_path": output.name, "manifest_length": pathlib.Path(output.name).stat().st_size,
                                          "content": min(content, 1), "sequence_number": sequence, "min_sequence_number": sequence,
                                          "partitions": None, "added_rows_count": len(rows)})
        with open(self.peer.current_snapshot().manifest_list, "wb") as output:
            fastavro.writer(output, self.list_schema, self.manifests)
        self.metadata["last-sequence-number"] = max(sequence, self.metadata["last-sequence-number"])
        return path

    def test_random_deletes_agree_with_a_model(self):
        chance, live, names = random.Random(1), [], [None, "", "a", "a long name that is not inline", *"bcdefghijklm"]
        for sequence in range(1, 13):
            for part in range(3):
                # As in a migrated table, the files lack their partition column.
                rows = [{"id": chance.randrange(30), "name": chance.choice(names)} for _ in range(20)]
                path = self.add(0, sequence, part, rows)
                live += [row | {"part": part, "sequence": sequence, "file_path": path, "pos": pos} for pos, row in enumerate(rows)]
            part = chance.randrange(3)
            gone = chance.sample([row for row in live if row["part"] == part], 8)
            inverted = {name: [{"key": 2147483546, "value": value}] for name, value in [("lower_bounds", b"z"), ("upper_bounds", b"!")]}
            self.add(1, sequence, part, gone + gone[:1], **inverted if sequence % 2 else {})
            part, ids = [None, 0, 1][sequence % 3], [[1], [3, 1], [3], [2, 3]][sequence % 4]
            keys = [*chance.sample(live, 2), {"id": 1, "part": 0, "name": None}]
            self.add(2, sequence, part, keys, equality_ids=ids)
            gone += [row for row in live for key in keys if row["sequence"] < sequence and part in (None, row["part"])
                     and all(row[self.IDS[number - 1][0]] == key[self.IDS[number - 1][0]] for number in ids)]
            live = [row for row in live if row not in gone]
        self.assertCountEqual(self.rows(table() + "FROM t"), [{name: row[name] for name in ("id", "part", "name")} for row in live])
        self.assertEqual(self.ids("part = 1 AND id > 9"), sorted(row["id"] for row in live if row["part"] == 1 and row["id"] > 9))
        self.peer.refresh().update_schema().delete_column("name").commit()
        self.metadata["properties"]["commit.manifest.min-count-to-merge"] = "2"
        self.insert(1)
        self.assertEqual(self.rows(table() + "SELECT count(*) AS n FROM t"), [{"n": len(live) + 1}])
        text = """(define-dataflow copy (source rows (iceberg-table "shop.t")) (sink rows (distributed-path "out" :format 'json)))"""
        self.finish(self.job(text, "--processes", "2"))
        self.assertCountEqual([row["id"] for row in self.rows("FROM 'out'")], [1] + [row["id"] for row in live])

    def test_positions_apply_across_splits_and_statistics(self):
        path = self.add(0, 1, 0, [{"id": number, "part": 0} for number in range(140_000)])
        bounds = [{"key": 2147483546, "value": path.encode()}]
        gone = [*range(5_000), 70_000, 105_000, 139_999]
        self.add(1, 1, 0, [{"file_path": path, "pos": pos} for pos in gone], lower_bounds=bounds, upper_bounds=bounds)
        other = self.add(0, 1, 9, [{"id": -1, "part": 9}])
        self.add(1, 2, 9, [{"file_path": other, "pos": 0}])
        ids = self.peer.scan().to_arrow()["id"].to_pylist()
        queries = [f"SELECT {value} AS n FROM t;" for value in ("count(*)", "min(id)", "max(id)", "sum(id)", "max(part)", "DISTINCT part")]
        rows = self.rows(table() + "".join(queries) + "SELECT part AS n FROM t ORDER BY part DESC LIMIT 1")
        self.assertEqual([row["n"] for row in rows], [len(ids), 5_000, 139_998, sum(ids), 0, 0, 0])
        self.assertEqual(self.ids("id BETWEEN 105000 AND 105002"), [105_001, 105_002])

    def test_unusable_files_are_refused(self):
        for content, changes, pattern in [(0, {"file_format": "ORC"}, "format ORC"), (0, {"key_metadata": b"k"}, "encrypted"),
                                          (2, {"equality_ids": [3]}, "no column 'name'"), (2, {"equality_ids": [9]}, "unknown field 9"),
                                          (2, {}, "neither positions"), (1, {}, "no column 'file_path'")]:
            self.manifests.clear()
            self.add(0, 1, 0, [{"id": 1}])
            self.add(content, 2, 0, [{"id": 1}], **changes)
            self.refuses(table() + "FROM t", pattern)
