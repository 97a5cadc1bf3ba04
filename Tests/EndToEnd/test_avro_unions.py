"""The values of Avro unions keep their branches."""
import json
import struct
import subprocess

import harness
import test_avro
from test_avro import MICROS, container, field, long, record


def event(name, *fields):
    return {"type": "record", "name": name, "fields": fields}


def enum(name, *symbols):
    return {"type": "enum", "name": name, "symbols": symbols}


BY = field("by", "string")
DOORS = ["null", event("Opened"), event("Closed"), event("door.Lock", BY), event("door.Unlock", BY)]
EVENTS = [long(0), long(1), long(2), long(3) + b"\2a", long(4) + b"\2b"]
TEXTS = ["string", enum("Colour", "RED")]
SINK = "TO 'out.avro' (SCHEMA 'v.avsc', COMPRESSION 'none')"


class AvroUnions(test_avro.WithFixtures):
    def given(self, kind, values=(), schema=None):
        schema = schema or record(field("v", kind))
        self.write("v.avsc", schema)
        (self.directory / "in.avro").write_bytes(container(schema, *values))

    def assert_written(self, values, pattern="out.avro"):
        data, (path,) = b"".join(values), self.directory.glob(pattern)
        block = long(len(values)) + long(len(data)) + data
        self.assertEqual(path.read_bytes()[-16 - len(block):-16], block)
        path.unlink()

    def assert_writes(self, query, values, unions="plain"):
        done = self.run_sql(f"COPY ({query}) {SINK[:-1]}, UNIONS '{unions}')")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assert_written(values)

    def assert_copied(self, kind, values, unions="plain", schema=None):
        self.given(kind, values, schema)
        self.assert_writes(f"FROM read_avro('in.avro', unions => '{unions}')", values, unions)
        avro = f":format 'avro :unions '{unions}"
        self.copy(f'(distributed-files "in.avro" {avro})', f'(distributed-path "out" {avro} :schema "v.avsc" :compression \'none)',
                  "--overwrite", "--parallelism", "1")
        self.assert_written(values, "out/part-*")

    def test_records_with_the_same_fields_keep_their_branches(self):
        self.assert_copied(DOORS, EVENTS)
        self.assert_copied({"type": "array", "items": DOORS}, [long(5) + b"".join(EVENTS) + long(0)])

    def test_records_with_times_keep_their_branches(self):
        self.assert_copied([event(name, field("at", MICROS)) for name in ("In", "Out")], [long(1) + long(1_767_225_600_000_001)])

    def test_a_record_is_not_written_as_a_larger_record_or_as_a_map(self):
        self.assert_copied([event("Large", BY, field("n", "int", default=0)), event("Small", BY)], [long(1) + b"\2a"])
        self.assert_copied([{"type": "map", "values": "string"}, event("Small", BY)], [long(1) + b"\2a", b"\0\2\4by\2a\0"])

    def test_numbers_keep_their_kind_and_their_digits(self):
        self.assert_copied(["double", "long"], [long(0) + struct.pack("<d", 5), long(1) + long(2**60 + 1)])
        self.assert_copied(["float", "double"], [long(1) + struct.pack("<d", 0.1)])

    def test_a_number_that_may_be_widened_needs_the_option_unions(self):
        for kinds, value in (["int", "long"], long(7)), (["float", "double"], struct.pack("<f", 1.5)):
            self.given(kinds, [long(0) + value])
            self.assertIn(f"'v' has a union of {' and '.join(kinds)}", self.run_sql(f"COPY (FROM 'in.avro') {SINK}").stderr)

            done = self.run_sql(f"COPY (FROM read_avro('in.avro', unions => 'named')) {SINK[:-1]}, UNIONS 'named')")

            self.assertNotIn("has a union of", done.stderr)
            self.assert_written([long(0) + value])

    def test_a_dataflow_warns_of_a_number_that_may_be_widened(self):
        self.given(["int", "long"], [long(0) + long(7)])
        job = self.write("widen.fl", """(define-dataflow copy (source s (distributed-files "in.avro" :format 'avro))
            (sink s (distributed-path "widened" :format 'avro :schema "v.avsc")))""")

        done = subprocess.run([harness.WEIR, "run", job], cwd=self.directory, capture_output=True, text=True, check=False,
                              timeout=harness.WAIT_SECONDS)

        self.assertNotEqual(done.returncode, 0)
        self.assertIn("has a union of int and long", done.stderr)

    def test_only_records_that_could_be_confused_have_a_name(self):
        self.given([*DOORS, event("Count", field("by", "int"))], [EVENTS[2], EVENTS[4], long(5) + long(7)])
        self.assertEqual(self.rows("FROM 'in.avro'"), [[{"$type": "Closed"}], [{"$type": "door.Unlock", "by": "b"}], [{"by": 7}]])

    def test_a_record_that_fits_several_branches_must_name_one(self):
        self.given(DOORS)
        for value in ["""'{"by": "b"}'::JSON""", "{'by': 'b'}"]:
            self.assert_fails(f"COPY (SELECT {value} AS v) {SINK}", "fits the branches door.Lock and door.Unlock")
        self.assert_writes("""SELECT '{"$type": "Unlock", "by": "b"}'::JSON AS v""", EVENTS[4:])

    def test_an_unknown_branch_is_refused(self):
        self.given(DOORS)
        self.assert_fails(f"""COPY (SELECT '{{"$type": "Jammed"}}'::JSON AS v) {SINK}""", "no branch 'Jammed'")

    def test_text_takes_the_only_branch_that_fits(self):
        self.assert_copied([enum("Size", "S"), enum("Colour", "RED")], [long(1) + long(0), long(0) + long(0)])

    def test_a_symbol_that_is_also_a_string_needs_named_unions(self):
        values = [long(1) + long(0), long(0) + b"\6RED"]
        self.given(TEXTS, values)
        self.assert_fails(f"COPY (FROM 'in.avro') {SINK}", "set the option unions to 'named'")
        self.assert_copied(TEXTS, values, "named")

    def test_named_unions_keep_every_branch(self):
        kinds = ["int", "long", "null", "bytes", {"type": "fixed", "name": "Pair", "size": 2}]
        self.assert_copied(kinds, [b"\0\2", b"\2\2", b"\4", b"\6\4\xff\0", b"\x08\xff\0"], "named")
        self.assert_copied(None, EVENTS, "named", json.dumps(DOORS))
