"""Reads files from fastavro and messages from Confluent's serialisers, which scripts/generate-avro-fixtures wrote."""

import itertools
import json
import os
import re
import shutil
import ssl
import struct
import subprocess
import tempfile
from unittest import mock

import broker
import harness
import nodes
import schema_registry
import serving
from limits import WAIT_SECONDS

FIXTURES = harness.HERE / "avro"
RECORDED = json.loads((FIXTURES / "messages.json").read_text())
MESSAGES = {name: [tuple(map(bytes.fromhex, parts)) for parts in messages] for name, messages in RECORDED["topics"].items()}
CLICKS = [["NZ", "a\nb", 1], ["DE", "c", 2], ["NZ", "d", 3], ["NZ", "header", 0]]
ONCE = ["--until-idle", "200ms", "--drain"]
ROUNDED_TYPES = "read_avro('types.avro', types => {'nanos': 'TIMESTAMP'})"
TYPES = {
    "flag": True, "least": -2**63, "single": 0.1, "raw": "\\x00ff", "price": -1.28, "wide": 1 - 10**38, "huge": "-12345.5" + "0" * 37,
    "free": "1.23", "uuid": "00010203-0405-0607-0809-0a0b0c0d0e0f", "day": "1969-12-31", "clock": "00:00:01.5",
    "instant": "1970-01-01T00:00:01+00:00", "nanos": "1969-12-31T23:59:59.999999", "unknown": 3, "span": "1 mon 2 days 00:00:03",
    "lines": [{"sku": "é\n", "tags": {"x": 1, "y": None}}, {"sku": "", "tags": {}}], "mixed": [1, None, "s", {"sku": "k", "tags": {}}],
    "chain": {"n": 1, "next": {"n": 2, "next": None}},
}


def record(*fields):
    return json.dumps({"type": "record", "name": "Card", "fields": fields})


def field(name, kind, **more):
    return {"name": name, "type": kind, **more}


def decimal(precision, scale, **more):
    return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale, **more}


def unscaled(value):
    size = (~value if value < 0 else value).bit_length() // 8 + 1
    return long(size) + value.to_bytes(size, "big", signed=True)


def long(value):
    rest, parts = (value << 1) ^ (value >> 63), []
    while rest > 127:
        rest, parts = rest >> 7, [*parts, rest & 127 | 128]
    return bytes([*parts, rest])


def container(schema, *blocks):
    """Returns a file with one record in each block."""
    marker = bytes(range(100, 116))
    header = b"Obj\x01\x02\x16avro.schema" + long(len(schema)) + schema.encode() + b"\0" + marker
    return header + b"".join(long(1) + long(len(block)) + block + marker for block in blocks)


MICROS = {"type": "long", "logicalType": "timestamp-micros"}
EXACT = ":bytes 'hex :floats 'text :times 'text :decimals 'text"
LOSSY = record(field("b", "bytes"), field("f", ["null", "double"]), field("t", MICROS),
               field("d", {"type": "array", "items": decimal(30, 10)}))
LOST = b"\4\xff\x80\2" + bytes(6) + b"\xf0\x7f" + long(1_234_567) + b"\2" + unscaled(10**29 + 1) + b"\0"
KEPT = b"\4ok\0" + long(1_234_000) + b"\2" + unscaled(15 * 10**20) + b"\0"
ITEM = {"type": "record", "name": "Item", "fields": [field("x", ["int", "null"], default=3), field("y", "int", default=4)]}
DEFAULTS = record(field("s", ["string", "null"], default="x"), field("b", "bytes", default="\xff"), field("t", MICROS, default=1),
                  field("items", {"type": "array", "items": ITEM}, default=[]))


class WithFixtures(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        shutil.copytree(FIXTURES, cls.directory, dirs_exist_ok=True)

    def run_sql(self, text, *options):
        command = [harness.WEIR, "run", self.write("job.sql", text), *options]
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS)

    def rows(self, query, before="", *options):
        """Returns the sum of the printed changes."""
        done = self.run_sql(f"{before} COPY ({query}) TO '-' (format = 'json')", *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.log, rows = done.stderr, []
        for row in map(json.loads, done.stdout.splitlines()):
            (rows.append if row.pop("op", "+") == "+" else rows.remove)(list(row.values()))
        return rows

    def copy(self, source, sink, *options):
        """Runs a FluentAI copy, and returns the options that its error suggests."""
        job = self.write("copy.fl", f"(define-dataflow copy (source s {source}) (sink s {sink}))")
        done = subprocess.run([harness.WEIR, "run", job, *options], cwd=self.directory, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)
        self.output = done.stdout
        advice = sorted(set(re.findall(r"(:\w+) '(?:text|hex)", done.stderr)))
        self.assertEqual(done.returncode, 1 if advice else 0, done.stderr)
        return advice

    def assert_fails(self, text, message, *options):
        done = self.run_sql(text, *options)
        self.assertIn(done.returncode, (1, 2), done.stderr)
        self.assertIn(message, done.stderr)
        return done.stderr


class AvroFiles(WithFixtures):
    def test_every_codec_is_read_and_written(self):
        codecs = ["null", "deflate", "snappy", "zstandard", "bzip2", "xz"]
        copies = "".join(f"COPY (FROM 'codec-{codec}.avro') TO 'copy-{codec}.avro' (COMPRESSION '{codec}');" for codec in codecs)
        query = "SELECT count(*), sum(id), count(name), max(name) FROM 'copy-*.avro' WHERE suit = 'BLACK'"
        self.assertEqual(self.rows(query, copies), [[300, 15_000, 240, "n97"]])
        for codec in codecs:
            self.assertIn(b"avro.codec" + long(len(codec)) + codec.encode(), (self.directory / f"copy-{codec}.avro").read_bytes())

    def test_every_type_is_read_and_written(self):
        self.assertIn("'nanos' has nanoseconds", self.run_sql("FROM 'types.avro'").stderr)
        found = self.rows("FROM " + ROUNDED_TYPES.replace("types.", "types*."), f"COPY (FROM {ROUNDED_TYPES}) TO 'types-copy.avro';")
        self.assertEqual(found, [list(TYPES.values()), [None] * len(TYPES)] * 2)
        self.assertIn(b'["null","float"]', (self.directory / "types-copy.avro").read_bytes())

    def test_files_with_different_schemas_are_united(self):
        query = """SELECT typeof(max(id)), count(extra), max(value), count(*)
            FROM read_avro(['empty.avro', 'codec-xz.avro', 'strings.avro'], union_by_name => true)"""
        self.assertEqual(self.rows(query), [["BIGINT", 0, "b", 102]])

    def test_a_readers_schema_renames_promotes_and_adds_fields(self):
        suit = {"type": "enum", "name": "Suit", "symbols": ["OTHER", "RED"], "default": "OTHER"}
        schema = record({"name": "n", "aliases": ["id"], "type": ["null", "double"]}, {"name": "suit", "type": suit},
                        {"name": "tags", "type": {"type": "map", "values": "bytes"}, "default": {"k": "\xff"}})
        (self.directory / "card.avsc").write_text("/* A comment. */\r\n" + schema, encoding="utf-16")
        self.assertEqual(self.rows("FROM read_avro('codec-null.avro', schema => 'card.avsc') WHERE n < 2"),
                         [[0, "RED", {"k": "\\xff"}], [1, "OTHER", {"k": "\\xff"}]])

    def test_a_schema_that_does_not_fit_is_refused(self):
        for schema, message in [(record({"name": "id", "type": "string"}), "was written as int"), ("{\n,", "line 2 is not valid JSON"),
                                (record({"name": "new", "type": "int"}), "has no field 'new'")]:
            self.assert_fails(f"FROM read_avro('codec-null.avro', schema => '{schema}')", message)
        self.assert_fails("""COPY (SELECT 1 AS "a b") TO 'x.avro'""", "not a valid name")
        self.assert_fails(f"COPY (SELECT NULL::INT AS id) TO 'x.avro' (SCHEMA '{record({'name': 'id', 'type': 'int'})}')", "allow NULL")

    def test_a_branch_that_the_reader_lacks_is_not_read_as_another_record(self):
        sale, refund = ({"type": "record", "name": name, "fields": [field("cents", "long")]} for name in ["Sale", "Refund"])
        (self.directory / "events.avro").write_bytes(container(record(field("event", [sale, refund])), long(1) + long(30)))
        self.write("sales.avsc", record(field("event", ["null", sale])))
        self.assert_fails("FROM read_avro('events.avro', schema => 'sales.avsc')", "Refund")
        self.write("both.avsc", record(field("event", ["null", sale | {"aliases": ["Refund"]}])))
        self.assertEqual(self.rows("FROM read_avro('events.avro', schema => 'both.avsc')"), [[{"cents": 30}]])

    def test_branches_with_the_same_short_name_are_told_apart(self):
        schema = record(field("event", [{"type": "record", "name": f"shop.{version}.Event", "fields": [field(name, "long", default=0)]}
                                        for version, name in [("v1", "euros"), ("v2", "cents")]]))
        (self.directory / "events.avro").write_bytes(container(schema, long(1) + long(250)))
        self.write("events.avsc", schema)
        self.assertEqual(self.rows("FROM read_avro('events.avro', schema => 'events.avsc')"), [[{"cents": 250}]])

    def test_debeziums_infinite_timestamps_are_refused(self):
        schema = record(field("due", {"type": "long", "connect.name": "io.debezium.time.MicroTimestamp"}))
        for number in [9223372036825200000, -9223372036832400000]:
            (self.directory / "infinite.avro").write_bytes(container(schema, long(number)))
            self.assert_fails("FROM 'infinite.avro'", "out of range")

    def test_json_is_written_to_unions_and_recursive_records(self):
        schema = record({"name": "v", "type": ["int", "long", "null", "Card"]})
        values = [1, 2**40, None, {"v": {"v": 2}}]
        listed = ", ".join(f"('{json.dumps(value)}'::JSON)" for value in values)
        copy = f"COPY (FROM (VALUES {listed}) t(v)) TO 'union.avro' (SCHEMA '{schema}', UNIONS 'plain');"
        self.assertEqual(self.rows("FROM 'union.avro'", copy), [[value] for value in values])

    def test_array_blocks_with_sizes_are_read_and_skipped(self):
        array = {"type": "array", "items": "int"}
        value = b"".join(map(long, [-2, 2, 7, 8, 1, 9, 0]))
        (self.directory / "sized").write_bytes(container(record({"name": "a", "type": array}, {"name": "b", "type": array}), value * 2))
        self.assertEqual(self.rows("SELECT b FROM './sized'"), [[[7, 8, 9]]])

    def test_each_block_belongs_to_one_split_wherever_its_marker_lies(self):
        overhead = len(container('"bytes"', long(1 << 21) + bytes(1 << 21))) - (1 << 21)
        for shift in (0, 1, 15, 16, 17):
            size = (4 << 20) - overhead + shift
            (self.directory / f"split-{shift}.avro").write_bytes(container('"bytes"', long(size) + bytes(size), b"\0", b"\0"))
        self.assertEqual(self.rows("SELECT count(value) FROM 'split-*.avro'", "", "--processes", "2"), [[15]])

    def test_damage_is_reported(self):
        snappy, chain = (FIXTURES / "codec-snappy.avro").read_bytes(), record({"name": "next", "type": ["null", "Card"]})
        for data, message in [
            (snappy[:-3], "truncated"), (snappy[:-1] + b"x", "sync marker"), (snappy[:-18] + b"xx" + snappy[-16:], "checksum"),
            (container('"string"', long(1 << 60)), "ends inside a value"), (container('"string"', b"\2\xff"), "UTF-8"),
            (container(chain, b"\2" * 100_000), "levels of nesting"),
            (container('{"type": "array", "items": "null"}', long(1 << 60) + b"\0"), "too many"),
        ]:
            (self.directory / "damaged.avro").write_bytes(data)
            self.assert_fails("FROM 'damaged.avro'", message)

    def test_a_job_reads_and_writes_files(self):
        self.printed("""(define-mapreduce sums :input (distributed-files "codec-*.avro" :format 'avro)
            :output (distributed-path "sums" :format 'avro :compression 'xz :columns [[:suit 'string] [:total 'integer]])
            :map (lambda (card) (emit (get card :suit) (get card :id))) :reduce (lambda (suit ids) (emit suit (sum ids))))""")
        self.assertEqual(self.rows("FROM 'sums/*.avro' ORDER BY 1"), [["BLACK", 15_000], ["RED", 14_700]])

    def test_a_renamed_field_is_one_column_in_any_order_of_files(self):
        for number, name, aliases in [(1, "a", []), (2, "b", ["a"]), (3, "c", ["b"])]:
            inner = {"type": "record", "name": "Inner", "fields": [field(name, "int", aliases=aliases)]}
            schema = record(field(name, "int", aliases=aliases), field("r" + name, ["null", inner], aliases=["r" + old for old in aliases]))
            (self.directory / f"m{number}.avro").write_bytes(container(schema, long(number) + b"\2" + long(number)))
        for files, options in [("'m?.avro'", []), ("['m3.avro', 'm1.avro', 'm2.avro']", ["--processes", "2"])]:
            self.assertEqual(self.rows(f"FROM read_avro({files}) ORDER BY c", "", *options), [[n, {"c": n}] for n in (1, 2, 3)])
        self.assertEqual(self.rows("FROM t ORDER BY 1", "CREATE TABLE t (b INT) WITH (path = 'm?.avro');"), [[1], [2], [3]])

    def test_wide_decimals_and_nulls_are_written_with_their_schema(self):
        schema = record(field("d", decimal(76, 38)), field("n", "null"), field("f", decimal(76, 38, type="fixed", name="F", size=33)))
        values = [unscaled(n) + n.to_bytes(33, "big", signed=True) for n in (-15 * 10**37, 0, -128, 128, -129, 10**76 - 1, 1 - 10**76)]
        (self.directory / "wide.avro").write_bytes(container(schema, *values))
        self.rows("SELECT 1", f"COPY (FROM 'wide.avro') TO 'wide-copy.avro' (SCHEMA '{schema}', COMPRESSION 'none');")
        self.assertIn(b"".join(values), (self.directory / "wide-copy.avro").read_bytes())
        copy = f"COPY (SELECT %s AS d, %s AS n, 1.5::DOUBLE AS f) TO 'rounded.avro' (SCHEMA '{schema}');"
        self.assert_fails(copy % ("'1e38'", "NULL"), "fits in decimal(76,38)")
        self.assert_fails(copy % ("1", "'x'"), "only NULL")
        self.assertEqual(self.rows("FROM 'rounded.avro'", copy % ("'995e-39'", "NULL")), [[f"0.{100:038}", None, "1.5" + "0" * 37]])

    def test_a_job_stops_at_a_value_that_it_would_change(self):
        for name, value in [("lost", LOST), ("kept", KEPT)]:
            (self.directory / f"{name}.avro").write_bytes(container(LOSSY, value))
        source, sink = """(distributed-files "lost.avro" :format 'avro %s)""", "(stdout :format 'json)"
        self.assertEqual(self.copy(source % "", sink), [":decimals"])
        self.assertEqual(self.copy(source % ":decimals 'rounded", sink), [":bytes"])
        self.assertEqual(self.copy("""(distributed-files "kept.avro" :format 'avro)""", "(stdout)"), [])

    def test_long_numbers_in_json_values_can_be_kept(self):
        self.rows("SELECT 1", """COPY (SELECT '[0.30000000000000004,"0.12345678901234567891"]'::JSON AS a,
            '[1.5,-0.12345678901234567891]'::JSON AS b) TO 'json.avro';""")
        source = """(distributed-files "json.avro" :format 'avro %s)"""
        self.assertEqual(self.copy(source % "", "(stdout)"), [":decimals"])
        self.assertEqual(self.copy(source % EXACT, "(stdout :format 'json)"), [])
        self.assertEqual(json.loads(self.output)["b"], [1.5, "-0.12345678901234567891"])

    def test_a_stream_reads_and_writes_files(self):
        done = self.run_sql(f"COPY (FROM {ROUNDED_TYPES}) TO 'parts' (FORMAT avro)", "--mode", "stream")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(self.rows("FROM 'parts/*.avro' WHERE flag"), [list(TYPES.values())])


class AvroTopics(WithFixtures):
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.address = cls.enterClassContext(broker.Broker(cls.enterClassContext(tempfile.TemporaryDirectory()))).address
        for name, messages in MESSAGES.items():
            cls.topic(messages, name)

    def setUp(self):
        self.registry = self.enterContext(schema_registry.Registry(RECORDED["schemas"]))

    @classmethod
    def topic(cls, messages, name=None):
        name = name or f"topic-{next(cls.numbers)}"
        broker.create_topic(cls.address, name, 1)
        cls.produce(name, messages)
        return name

    @classmethod
    def produce(cls, name, messages):
        for header, group in itertools.groupby(messages, lambda message: message[2]):
            options = ["-H", b"__value_schema_id=" + header] if header else []
            subprocess.run(["kcat", "-P", "-b", cls.address, "-t", name, "-Z", "-K", "<key>", "-D", "<end>", *options], check=True,
                           input=b"".join(key + b"<key>" + value + b"<end>" for key, value, _ in group))

    def table(self, topic, columns="", name="t", **options):
        options = {"connector": "kafka", "topic": topic, "brokers": self.address, "format": "avro", "registry": self.registry.url} | options
        listed = ", ".join(f"{key} = '{value}'" for key, value in options.items() if value)
        return f"CREATE TABLE {name} {columns and f'({columns})'} WITH ({listed});"

    def batch(self, table, query="FROM t", *options):
        return self.rows(query, table, "--mode", "batch", *options)

    def stream(self, table, query="FROM t", *options):
        return self.rows(query, table, *ONCE, *options)

    def test_named_unions_keep_their_branches_between_topics(self):
        self.write("colour.avsc", record(field("v", ["string", {"type": "enum", "name": "Colour", "symbols": ["RED"]}])))
        source, sink = self.topic([(b"", b"\2\0", b""), (b"", b"\0\6RED", b"")]), self.topic([])
        options = f""":brokers "{self.address}" :format 'avro :schema "colour.avsc" :unions 'named"""
        self.copy(f'(kafka-topic "{source}" {options})', f'(kafka-topic "{sink}" {options})', *ONCE)
        self.assertEqual(self.batch(self.table(sink, registry=None, schema="colour.avsc", unions="named")),
                         [[{"$type": name, "$value": "RED"}] for name in ("Colour", "string")])

    def test_old_messages_get_the_names_and_defaults_of_the_latest_schema(self):
        self.assertEqual(self.batch(self.table("clicks"), "FROM t", "--processes", "2"), CLICKS)

    def test_a_misspelt_column_is_reported(self):
        self.assertEqual(self.batch(self.table("clicks", "idd INT")), [[None]] * 4)
        self.assertIn("did you mean 'id'?", self.log)

    def test_a_running_job_waits_for_the_registry_and_adopts_a_new_schema(self):
        topic = self.topic(MESSAGES["clicks"][:1])
        text = self.table(topic, on_error="skip") + "COPY (FROM t) TO '-' (format = 'json')"
        running = serving.Running(harness.WEIR, self.directory, self.write("live.sql", text))
        self.addCleanup(running.stop)
        serving.eventually(lambda: '"id":1' in running.log, "the first message is read")
        self.registry.status = 503
        self.produce(topic, MESSAGES["clicks"][1:3])
        serving.eventually(lambda: "returned 503" in running.log, "the outage is reported")
        self.registry.status = 0
        serving.eventually(lambda: '{"id":2,"page":"c"}\n{"id":3,' in running.log, "no message is lost")

    def test_malformed_messages_become_dead_letters(self):
        good = MESSAGES["clicks"][0]
        bad = [(b"", value, b"") for value in [b"{}", b"\0\0", b"\0\0\0\7\7x", good[1][:-1], good[1] + b"x", good[1][:-1] + b"\xff"]]
        table = self.table(self.topic([good, *bad, good]), "id INT, page TEXT", dead_letter_path="dead")
        self.assertEqual(self.stream(table, "SELECT id FROM t"), [[1], [1]])
        self.assertEqual(sum(len(part.read_bytes().splitlines()) for part in (self.directory / "dead").glob("part-*")), len(bad))
        self.assertEqual(self.batch(table.replace("'dead'", "'batch-dead'"), "SELECT id FROM t"), [[1], [1]])
        letters = [json.loads(line) for part in (self.directory / "batch-dead").glob("part-*") for line in part.open()]
        self.assertEqual([letter["offset"] for letter in letters], [1, 2, 3, 4, 5, 6])

    def test_an_incompatible_schema_stops_a_job_that_skips_errors(self):
        for topic, message in [("retyped", "from TEXT to INTEGER"), ("orders", "use the format 'protobuf'")]:
            self.assert_fails(self.table(topic, "id INT", on_error="skip") + "FROM t", message, *ONCE)

    def test_keys_references_and_tombstones_are_decoded(self):
        table = self.table("users", "id BIGINT PRIMARY KEY, home STRUCT(city TEXT)", key_format="avro")
        self.assertEqual(self.stream(table), [[1, {"city": "Bern"}]])
        self.assertNotIn("has no field", self.log)

    def test_changes_from_debezium_are_applied(self):
        table = self.table("changes", "id INT PRIMARY KEY, note TEXT, at TIMESTAMP, total DECIMAL(9,2)", format="debezium-avro")
        self.assertEqual(self.stream(table), [[1, "long", "1970-01-01T00:00:01.000001", 1.25]])

    def test_a_sink_writes_the_same_bytes_as_confluents_serialiser(self):
        topic = self.topic([])
        sink = self.table(topic, "id INT, url TEXT, country TEXT", subject="clicks-value", register="false")
        self.assertEqual(self.run_sql(sink + "INSERT INTO t VALUES (2, 'c', 'DE')").returncode, 0)
        written = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", topic, "-c", "1", "-e", "-q", "-f", "%s"])
        self.assertEqual((written, self.registry.schemas), (MESSAGES["clicks"][1][1], RECORDED["schemas"]))

    def test_a_sink_registers_its_schemas(self):
        for options in [{"key_format": "avro"}, {"format": "debezium-avro"}]:
            topic = self.topic([])
            sink = self.table(topic, "country TEXT PRIMARY KEY, n BIGINT", "counts", **options)
            done = self.run_sql(self.table("clicks") + sink + "INSERT INTO counts SELECT country, count(*) FROM t GROUP BY 1", *ONCE)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertTrue(self.registry.find(f"/subjects/{topic}-value/versions/1"))
            self.assertCountEqual(self.stream(sink, "FROM counts"), [["DE", 1], ["NZ", 3]])

    def test_a_schema_file_replaces_the_registry(self):
        self.write("click.avsc", RECORDED["schemas"][0]["schema"])
        topic = self.topic([(b"", MESSAGES["clicks"][0][1][5:], b"")])
        self.assertEqual(self.batch(self.table(topic, registry="", schema="click.avsc")), [[1, "a\nb"]])
        self.assert_fails(self.table("clicks", registry="", schema="click.avsc") + "FROM t", "set the option registry", *ONCE)

    def test_a_registry_may_need_tls_and_a_login(self):
        chain, key, tls = self.directory / "chain.pem", self.directory / "key.pem", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", chain], check=True, capture_output=True)
        tls.load_cert_chain(chain, key)
        self.registry = self.enterContext(schema_registry.Registry(RECORDED["schemas"], tls, "ann:p@s/s:+"))
        self.assert_fails(self.table("clicks") + "FROM t", "SSL_CERT_FILE")
        self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=str(chain)))
        wrong = self.table("clicks", registry_user="ann", registry_password="hunter2")
        self.assertNotIn("hunter2", self.assert_fails(wrong + "FROM t", "returned 401"))
        self.assertEqual(self.batch(self.table("clicks", registry_user="ann"), "FROM t", "-D", "registry.password=p@s/s:+"), CLICKS)

    def test_protobuf_messages_are_read(self):
        self.assertEqual(self.batch(self.table("orders", format="protobuf")), [
            [-1, 2**64 - 1, False, "PAID", [1.5, 2.5], {"3": {"sku": "k"}}, None, -5,
             {"city": "Oslo", "zone": 7, "steps": [-1, 2], "door": {"code": 9}}, "1970-01-01T00:00:01.000005+00:00", "00:01:00", 0,
             {"a": [1.5, None, "s", {"b": True}]}, {"n": 1, "children": [{"n": 2, "children": []}]}],
            [0, 0, None, "NEW", [], {}, *[None] * 8],
            [2, 0, None, "9", [], {}, "visa", None, {"city": None, "zone": 1, "steps": [], "door": None}, *[None] * 5],
        ])
        self.assertEqual(self.batch(self.table("lines", format="protobuf")), [["inner"]])

    def test_other_protobuf_types_fail_or_are_skipped(self):
        topic = self.topic(MESSAGES["orders"] + MESSAGES["lines"])
        for source in [{}, {"registry": "", "schema": "order.desc"}]:
            options = {"format": "protobuf", "message": "Order"} | source
            self.assert_fails(self.table(topic, "id BIGINT", **options) + "FROM t", "Line' instead of", *ONCE)
            self.assertEqual(self.batch(self.table(topic, "id BIGINT", on_error="skip", **options)), [[-1], [0], [2]])

    def test_a_job_skips_other_protobuf_types(self):
        topic = self.topic(MESSAGES["orders"] + MESSAGES["lines"])
        source = f"""(kafka-topic "{topic}" :brokers "{self.address}" :format 'protobuf :registry "{self.registry.url}" :message "Order")"""
        self.assertEqual(self.printed(f"(define-stream-processor ids :source {source} :on-error 'skip (map :id))", *ONCE), ["-1", "0", "2"])

    def test_a_protobuf_type_that_the_descriptor_set_lacks_is_malformed(self):
        topic = self.topic([(b"", b"\0\0\0\0\1\2\x40", b"")])
        table = self.table(topic, "id BIGINT", format="protobuf", registry="", schema="order.desc", message="Order")
        self.assert_fails(table + "FROM t", "that the descriptor set lacks", *ONCE)

    def test_a_registry_may_compile_protobuf_only_by_id(self):
        self.registry.compiled_path = "/schemas/"
        self.assertEqual(self.batch(self.table("orders", format="protobuf"), "SELECT id FROM t"), [[-1], [0], [2]])

    def test_values_keys_and_references_come_from_the_context_of_the_subject(self):
        self.registry.schemas = [entry | {"subject": ":.eu:" + entry["subject"]} for entry in RECORDED["schemas"]]
        self.registry.schemas += [entry | {"schema": '"boolean"'} for entry in RECORDED["schemas"]]
        table = self.table("users", "id BIGINT PRIMARY KEY, home STRUCT(city TEXT)", key_format="avro", subject=":.eu:users-value")
        self.assertEqual(self.stream(table), [[1, {"city": "Bern"}]])

    def test_a_forbidden_subject_stops_only_a_job_that_needs_its_defaults(self):
        self.registry.forbidden = ("/subjects/",)
        self.assertEqual(self.batch(self.table("clicks", "id INT")), [[1], [2], [3], [0]])
        self.assert_fails(self.table("clicks", "country TEXT", on_error="skip") + "FROM t", "returned 403", *ONCE)

    def test_concatenated_protobuf_messages_are_merged(self):
        topic = self.topic([(b"", b"".join(value[7:] for _, value, _ in MESSAGES["orders"]), b"")])
        table = self.table(topic, format="protobuf", registry="", schema="order.desc", message="Order")
        self.assertEqual(self.batch(table, "SELECT id, cash, place.city, place.zone FROM t"), [[2, None, "Oslo", 1]])

    def test_framed_json_is_read(self):
        self.assertEqual(self.batch(self.table("notes", format="json")), [[1]])

    def test_a_job_reads_and_writes_topics(self):
        topic, options = self.topic([]), f""":brokers "{self.address}" :format 'avro :registry "{self.registry.url}" """
        self.write("copy.avsc", RECORDED["schemas"][1]["schema"])
        self.printed(f"""(define-stream-processor copy :source (kafka-topic "clicks" {options} :schema "copy.avsc")
            :sink (kafka-topic "{topic}" {options} :subject "clicks-value") (filter (lambda (click) (> (get click :id) 0))))""", *ONCE)
        self.assertEqual((self.batch(self.table(topic)), self.registry.schemas), (CLICKS[:3], RECORDED["schemas"]))

    def call(self, topic, options=""):
        return f"""(kafka-topic "{topic}" :brokers "{self.address}" :format 'avro {options})"""

    def test_a_copy_keeps_its_values(self):
        self.write("lossy.avsc", LOSSY)
        source, schema = self.topic([(b"", LOST, b"")] * 2), ':schema "lossy.avsc" '
        for end, options in [(":until 'latest ", ["--processes", "2"]), ("", ONCE), ("", [*ONCE, "--processes", "2"])]:
            found = self.copy(self.call(source, schema + end), "(stdout :format 'json)", *options)
            self.assertEqual(found, [":decimals"])
            sink = self.topic([])
            kept = EXACT if options == ONCE else ":decimals 'text"
            self.assertEqual(self.copy(self.call(source, schema + end + kept), self.call(sink, schema), *options), [])
            self.assertEqual(subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", sink, "-e", "-q", "-f", "%s"]), LOST * 2)

    def test_omitted_fields_get_their_defaults_in_files_and_topics(self):
        self.write("defaults.avsc", DEFAULTS)
        self.write("sparse.jsonl", '{}\n{"s": null, "b": "A", "items": [{}, {"x": null}, {"y": 1}]}\n')
        source, time = """(distributed-files "sparse.jsonl" :format 'json)""", "1970-01-01T00:00:00.000001+00:00"
        expected = [["x", "\\xff", time, []], [None, "\\x41", time, [{"x": 3, "y": 4}, {"x": None, "y": 4}, {"x": 3, "y": 1}]]]
        self.copy(source, """(distributed-path "filled" :format 'avro :schema "defaults.avsc")""")
        self.assertCountEqual(self.rows("FROM 'filled/*.avro'"), expected)
        topic = self.topic([])
        for schema in (':schema "defaults.avsc"', ""):
            self.copy(source, self.call(topic, f':registry "{self.registry.url}" {schema}'))
        self.assertCountEqual(self.batch(self.table(topic)), expected * 2)

    def test_a_float_in_a_column_that_is_declared_as_real_equals_its_digits(self):
        self.write("rating.avsc", '{"type": "record", "name": "R", "fields": [{"name": "r", "type": "float"}]}')
        topic = self.topic([(b"", struct.pack("<f", 4.1), b"")])
        plain, real = (self.table(topic, f"r {kind}", schema="rating.avsc", registry="") for kind in ("FLOAT", "REAL"))

        self.assertIn("declare it as REAL or DOUBLE", self.run_sql(plain + "FROM t", "--mode", "batch").stderr)
        for read in self.batch, self.stream:
            self.assertEqual(read(real, "SELECT r FROM t WHERE r = 4.1"), [[4.1]])

    def test_avro_that_is_read_as_json_suggests_the_format(self):
        for columns, registry in [("", self.registry.url), ("id INT", self.registry.url), ("", "")]:
            table = self.table("clicks", columns, format="", registry=registry)
            self.assert_fails(table + "FROM t", "format to 'avro'", "--mode", "batch")

    def test_the_records_of_a_job_have_the_fields_of_their_own_schemas(self):
        for topic, kind, expected in [("clicks", "avro", ["2", "3", "2", "2"]), ("notes", "json", ["1"]), ("lines", "protobuf", ["1"])]:
            source = f"""(kafka-topic "{topic}" :brokers "{self.address}" :format '{kind} :registry "{self.registry.url}")"""
            text = f"(define-stream-processor sizes :source {source} (map (lambda (r) (length (keys r)))))"
            self.assertEqual(self.printed(text, "--quiet", *ONCE), expected)

    def test_a_node_applies_its_allow_list_and_guards_its_files(self):
        home = self.directory / "cluster"
        node = nodes.start_cluster(harness.WEIR, home, 1, ["--allow-hosts", self.registry.url.removeprefix("http://")])[0]
        self.addCleanup(node.stop)

        def outcome(text):
            # The command line would first open the table with the user's own permissions.
            job = serving.request(node.http, "POST", "/v1/jobs", {"source": text, "name": "job.sql"}).json
            return json.dumps(serving.request(node.http, "GET", f"/v1/jobs/{job['id']}?wait=60s").json if "id" in job else job)

        options = ["--server", node.http, "--mode", "batch", "--format", "csv"]
        printed = subprocess.check_output([harness.WEIR, "sql", *options, self.table("clicks") + "SELECT sum(id) AS n FROM t"],
                                          timeout=WAIT_SECONDS)
        self.assertEqual(printed, b"n\n6\n")
        self.assertIn("the node's own files", outcome(self.table("clicks", schema=home / "node-1/identity.json") + "FROM t"))
        self.registry = self.enterContext(schema_registry.Registry(RECORDED["schemas"]))
        self.assertIn("--allow-hosts", outcome(self.table("clicks") + "FROM t"))
