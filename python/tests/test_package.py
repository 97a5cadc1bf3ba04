"""The conversions and calls of the package, without a Weir process."""
import datetime
import decimal
import unittest

import numpy
import pandas
import pyarrow as pa
from weir import _functions, _tables, _values, _wire


def body(*arrays):
    parts = []
    for array in arrays:
        _wire.write_column(array, parts)
    return _wire.Reader(pa.py_buffer(b"".join(parts)))


class Wire(unittest.TestCase):
    def test_a_slice_of_a_nested_column_keeps_its_values(self):
        kind = _wire.arrow_type(["LIST", ["STRUCT", [["a", "TEXT"], ["m", ["MAP", "TEXT", "BOOLEAN"]]]]])
        array = pa.array([[{"a": "x", "m": [("k", True)]}], None, [], [None, {"a": None, "m": [("z", None)]}]], kind)
        for start in range(len(array) + 1):
            self.assertEqual(body(array[start:]).column(kind).to_pylist(), array[start:].to_pylist())

    def test_each_arrow_type_has_a_sql_type_that_holds_its_values(self):
        kinds = [pa.uint32(), pa.uint64(), pa.int8(), pa.dictionary(pa.int8(), pa.string()), pa.timestamp("s", "CET")]

        self.assertEqual(list(map(_wire.sql_type, kinds)), ["BIGINT", ["DECIMAL", 20, 0], "INTEGER", "TEXT", "TIMESTAMPTZ"])


class Values(unittest.TestCase):
    def test_values_of_numpy_and_pandas_are_accepted(self):
        converter = _values.Converter("BIGINT")

        self.assertEqual(converter.column([numpy.int16(1), 2.0, pandas.NA]).to_pylist(), [1, 2, None])
        self.assertEqual(converter.adapted(pandas.Series([1, None])).to_pylist(), [1, None])

    def test_a_conversion_that_would_lose_something_is_refused(self):
        cases = [("BIGINT", 1.5), (["LIST", "TEXT"], "ab"), ("DATE", datetime.datetime(2026, 1, 1, 1)),
                 (["DECIMAL", 4, 1], decimal.Decimal("0.25")), (["STRUCT", [["a", "TEXT"]]], {"b": ""})]
        for kind, value in cases:
            with self.subTest(kind), self.assertRaises((_wire.UsageError, *_values.RANGE_ERRORS)):
                _values.Converter(kind).column([value])


class Functions(unittest.TestCase):
    def run_function(self, target, values, vectorized):
        function = _functions.Function({"target": target, "parameters": ["DOUBLE"], "returns": "DOUBLE", "vectorized": vectorized,
                                        "records": False, "concurrency": 1, "concurrent": False, "retries": 0, "timeout": 1000})
        header, parts = function.run(len(values), body(pa.array(values, pa.float64())))
        return [row for row, _ in header["errors"]], _wire.Reader(pa.py_buffer(b"".join(parts))).column(pa.float64()).to_pylist()

    def test_an_exception_belongs_to_its_row(self):
        for target, vectorized in ("math:sqrt", False), ("pyarrow.compute:sqrt_checked", True):
            self.assertEqual(self.run_function(target, [4, -1, 9, 1, -1], vectorized), ([1, 4], [2, None, 3, 1, None]))


class Recorder:
    def __init__(self, table):
        self.calls = []

    def write(self, batch):
        self.calls.append(("write", batch.to_pylist()))

    def delete(self, keys):
        self.calls.append(("delete", keys.to_pylist()))

    def read(self, split, position):
        yield position + 5, pa.table({"k": range(_tables.ROW_LIMIT + 1)})


class Tables(unittest.TestCase):
    def setUp(self):
        self.session = _tables.Session({"target": f"{__name__}:Recorder", "fields": [["k", "BIGINT"], ["v", "TEXT"]], "properties": {},
                                        "key": ["k"], "follows": True})

    def test_only_the_last_change_of_a_key_is_applied(self):
        self.session.write(body(pa.array([True, False, False, True]), pa.array([1, 1, 2, 2]), pa.array(["a", None, None, "b"])))

        self.assertEqual(self.session.instance.calls, [("delete", [{"k": 1}]), ("write", [{"k": 2, "v": "b"}])])

    def test_a_large_batch_is_read_in_parts_with_consecutive_positions(self):
        runs = [self.session.read({"split": "0", "position": position, "columns": [0]})[0]["runs"] for position in (10, None)]

        self.assertEqual(runs, [[(15, _tables.ROW_LIMIT)], [(15 + _tables.ROW_LIMIT, 1)]])
