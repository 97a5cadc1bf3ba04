"""The classes Database and Delta on local files, and the conversions that they share."""
import datetime
import decimal
import pathlib
import sqlite3
import struct
import tempfile
import unittest

import deltalake
import pyarrow as pa
import pymysql
import weir
from weir import _fetching, _options, _rounding, _wire

TOTALS = pa.schema([("code", pa.string()), ("n", pa.int64())])


def totals(**values):
    return pa.record_batch([list(values), list(values.values())], schema=TOTALS)


def keys(*codes):
    return pa.record_batch({"code": codes})


class Options(unittest.TestCase):
    def test_an_option_gets_the_type_that_its_driver_expects(self):
        texts = {"ssl_disabled": "no", "autocommit": "False", "binary_prefix": "0", "connect_timeout": "10", "user": "1001",
                 "password": "false", "database": "2026", "other": "false", "ssl_verify_cert": "required", "ssl": '{"ca": "a.pem"}'}

        self.assertEqual(_options.typed(texts, pymysql.connect), texts | {
            "ssl_disabled": False, "autocommit": False, "binary_prefix": False, "connect_timeout": 10, "other": False,
            "ssl": {"ca": "a.pem"}})

    def test_a_flag_or_a_number_with_another_word_is_refused(self):
        for name in "ssl_disabled", "port":
            with self.assertRaisesRegex(_wire.UsageError, name):
                _options.typed({name: "never"}, pymysql.connect)


class Conversions(unittest.TestCase):
    def test_a_decimal_becomes_the_nearest_double(self):
        prices = [decimal.Decimal(cents).scaleb(-2) for cents in range(1000)]

        self.assertEqual(_fetching.fetched_column(prices, pa.float64()).to_pylist(), [cents / 100 for cents in range(1000)])

    def test_a_value_that_is_read_as_text_has_its_usual_form(self):
        values = [datetime.timedelta(hours=9.5), -datetime.timedelta(hours=30, microseconds=5), decimal.Decimal("0E-8"), 7, {"a": 1}, None]

        self.assertEqual(_fetching.fetched_column(values, pa.string()).to_pylist(),
                         ["09:30:00", "-30:00:00.000005", "0.00000000", "7", '{"a":1}', None])

    def test_bytes_and_times_are_no_numbers(self):
        for value in b"1", datetime.timedelta(hours=1), datetime.date.min:
            with self.subTest(value), self.assertRaisesRegex(_wire.UsageError, "as a number"):
                _fetching.fetched_column([value], pa.int32())

    def test_a_text_is_checked_as_the_value_that_it_spells(self):
        for kind, scale, lossy, exact in [("decimal", 1, "1.26", "1.20"), ("int", 0, "2.5", "2"), ("float", None, "0.123456789", "0.1"),
                                          ("date", None, "2026-01-02 03:00", "2026-01-02 00:00:00"),
                                          ("datetime", 0, "2026-01-02 03:00:00.5", "2026-01-02 03:00:00.0")]:
            self.assertEqual(_rounding.first_rounded(pa.array([exact, None, lossy]), kind, scale), lossy)
        self.assertEqual(_rounding.first_rounded(pa.array(["7", "07"]), "int", 0, is_key=True), "07")


class WithFolder(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))


class SQLite(WithFolder):
    def sql(self, text):
        with sqlite3.connect(self.folder / "db") as connection:
            return connection.execute(text).fetchall()

    def open(self, schema=TOTALS, key=("code",), **more):
        properties = {"driver": "sqlite3", "uri": str(self.folder / "db"), "table": "t"} | more
        self.addCleanup((database := weir.Database(weir.Table(properties, schema, key))).close)
        return database

    def test_an_unknown_driver_needs_a_dialect(self):
        with self.assertRaisesRegex(_wire.UsageError, "pyodbc has not been tested; set the property dialect"):
            self.open(driver="pyodbc")

    def test_the_standard_dialect_reads_and_commits(self):
        self.sql("CREATE TABLE t (code TEXT PRIMARY KEY, n INTEGER)")
        database = self.open(dialect="standard")
        for checkpoint in 1, 2:
            previous = database.last_committed("job")
            database.write(totals(a=checkpoint))
            database.commit("job", checkpoint, previous)

        self.assertEqual((list(database.read("0", 0)), self.sql("SELECT * FROM weir_commits")), ([totals(a=2)], [("job", 2)]))

    def test_a_connection_without_transactions_is_refused(self):
        self.sql("CREATE TABLE t (code TEXT PRIMARY KEY, n INTEGER)")
        database = self.open()
        database.connection.isolation_level = None

        with self.assertRaisesRegex(_wire.UsageError, "autocommit"):
            database.last_committed("job")
        self.assertEqual(self.sql("SELECT * FROM weir_commits"), [])

    def test_integers_and_floats_of_one_column_are_read_as_decimals(self):
        self.sql("CREATE TABLE t AS SELECT 19.99 AS price UNION ALL SELECT 20 UNION ALL SELECT NULL")

        [batch] = self.open(pa.schema([("price", pa.decimal128(9, 2))]), ()).read("0", 0)

        self.assertEqual(list(map(str, batch.column(0).to_pylist())), ["19.99", "20.00", "None"])

    def test_the_collation_of_an_index_cannot_merge_keys(self):
        self.sql("CREATE TABLE t (code TEXT, n INTEGER, PRIMARY KEY (code COLLATE NOCASE))")
        database = self.open()
        database.write(totals(aB=1, Ab=2))

        with self.assertRaisesRegex(_wire.UsageError, r"\(code\) = \('Ab'\).*collation"):
            database.flush()
        self.assertEqual(self.sql("SELECT * FROM t"), [])

    def test_a_key_may_change_its_case_in_either_order(self):
        self.sql("CREATE TABLE t (code TEXT COLLATE NOCASE PRIMARY KEY, n INTEGER)")
        database = self.open()
        database.write(totals(Bob=1, Eve=2))
        database.write(totals(bob=3, eve=4))
        database.delete(keys("Bob", "eve"))
        database.flush()

        self.assertEqual(self.sql("SELECT * FROM t ORDER BY n"), [("Eve", 2), ("bob", 3)])


class Delta(WithFolder):
    def open(self, schema=TOTALS, key=()):
        return weir.Delta(weir.Table({"path": str(self.folder)}, schema, key))

    def write(self, batch, key=()):
        table = self.open(batch.schema, key)
        table.write(batch)
        table.flush()

    def read(self, schema=TOTALS):
        return sorted(tuple(row.values()) for batch in self.open(schema).read("0", 0) for row in batch.to_pylist())

    def test_the_rows_in_a_deletion_vector_are_omitted(self):
        deltalake.write_deltalake(self.folder, totals(a=1, b=2, c=3), configuration={"delta.enableDeletionVectors": "true"})
        # The protocol's inline vector is a portable 64-bit Roaring bitmap in Z85; this one has the second row.
        bitmap = struct.pack("<IQIIIHHIH", 1681511377, 1, 0, 12346, 1, 0, 0, 16, 1)
        digits = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"
        text = "".join(digits[word // 85**place % 85] for word, in struct.iter_unpack(">I", bitmap + bytes(2)) for place in (4, 3, 2, 1, 0))
        vector = f'"deletionVector":{{"storageType":"i","pathOrInlineDv":"{text}","sizeInBytes":{len(bitmap)},"cardinality":1}},'
        log = next(self.folder.glob("_delta_log/*.json"))
        log.write_text(log.read_text().replace('{"add":{', '{"add":{' + vector))

        self.write(totals(d=4))
        self.write(totals(a=5), key=("code",))

        self.assertEqual(self.read(), [("a", 5), ("c", 3), ("d", 4)])

    def test_names_may_have_another_case_and_nullable_columns_may_be_omitted(self):
        deltalake.write_deltalake(self.folder, pa.table({"Remark": ["old"], "Code": ["a"], "N": [1]}))

        self.write(totals(b=2))
        self.write(totals(a=3), key=("code",))

        self.assertEqual(self.read(TOTALS.append(pa.field("remark", pa.string()))), [("a", 3, "old"), ("b", 2, None)])

    def test_a_value_that_would_change_is_refused(self):
        schema = pa.schema([("region", pa.string()), ("price", pa.decimal128(5, 1))])
        deltalake.DeltaTable.create(self.folder, schema, partition_by=["region"])

        for region, price, reason in ("", "1.2", "region .* NULL"), ("east", "1.26", "price .* would round"):
            with self.assertRaisesRegex(_wire.UsageError, reason):
                self.write(pa.record_batch({"region": [region], "price": [price]}))

    def test_a_decimal_is_stored_as_the_nearest_double(self):
        deltalake.DeltaTable.create(self.folder, schema := pa.schema([("k", pa.int64()), ("price", pa.float64())]))

        self.write(pa.record_batch({"k": [1], "price": [decimal.Decimal("0.35")]}), key=("k",))

        self.assertEqual(self.read(schema), [(1, 0.35)])
