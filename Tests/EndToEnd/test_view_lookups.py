"""Queries on materialized views that run without a job."""
import json
import pathlib
import random
import tempfile
import unittest
import uuid

import nodes
import pgwire
from harness import WEIR


class ViewLookups(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        node = nodes.Node(WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(node.stop)
        cls.port = node.sql_port
        with pgwire.Connection(cls.port) as sql:
            sql.run("""CREATE MATERIALIZED VIEW v WITH (order_by = 'a, b') AS SELECT nullif(least(i, 40) % 11 - 2, 0)::int AS a,
                       (ARRAY['x', '', 'it''s', '1', NULL])[i % 5 + 1] AS b, i FROM range(2200) t(i)""")

    def setUp(self):
        self.sql = self.enterContext(pgwire.Connection(self.port))

    def outcome(self, query, *values):
        try:
            return sorted(self.sql.query(query, *values), key=str)
        except pgwire.Error as error:
            return error.sqlstate

    def test_lookups_return_the_rows_of_scans(self):
        self.sql.run("CREATE TEMP TABLE copied AS FROM v")
        chance = random.Random(1)
        conditions = ["a = {a}", "a = {a} AND b = {b}", "b = {b} AND a = {a}", "a IN ({a}, 3, 3)", "a = {a} AND i > 9", "a = {a} LIMIT 0",
                      "a = {a} AND a = 1", "a = {a} OR b = {b}"]
        numbers = ["1", "3", "5", "0", "-1", "1.5", "1+2", "NULL", "'3'", "'x'", "4294967297", "007", "1e0"]
        texts = ["'x'", "''", "'it''s'", "'1'", "1", "NULL", "'x' || ''"]
        for _ in range(150):
            condition, values = chance.choice(conditions), chance.choice([(), (), (chance.choice([1, 3, -1, None, "x"]),)])
            condition = condition.format(a="$1" if values else chance.choice(numbers), b=chance.choice(texts))
            found, scanned = (self.outcome(f"SELECT i, b FROM {name} WHERE {condition}", *values) for name in ["v", "copied"])
            self.assertEqual(found, scanned, (condition, values))

    def test_a_temporary_table_hides_the_view_of_a_cached_lookup(self):
        self.assertNotEqual(self.sql.query("SELECT i FROM v WHERE a = 1"), [])
        self.sql.run("CREATE TEMP TABLE v (a int, i bigint)")
        self.assertEqual(self.sql.query("SELECT i FROM v WHERE a = 1"), [])

    def test_a_uuid_is_found_in_any_spelling(self):
        key = uuid.UUID(int=0xABC << 100)
        self.sql.run(f"CREATE MATERIALIZED VIEW ids AS SELECT '{key}'::uuid AS id")
        for condition, values, types in [(f"= '{key}'", [], []), (f"= '{str(key).upper()}'", [], []), ("= $1", [key.bytes], []),
                                         ("= ANY($1)", [f"{{{key.hex}}}"], []), ("|| '' = ANY($1)", [f"{{NULL,{key.hex}}}"], [2951])]:
            self.assertEqual(self.sql.run(f"SELECT id FROM ids WHERE id {condition}", *values, types=types).rows, [(str(key),)], condition)

    def test_a_large_decimal_parameter_keeps_its_digits(self):
        self.assertEqual(self.sql.value("SELECT $1::numeric", "12345678901234567890.12"), "12345678901234567890.12")

    def test_a_rollup_follows_changes(self):
        (self.directory / "changes.jsonl").write_text('{"op": "c", "after": {"id": 1}}\n{"op": "d", "before": {"id": 1}}\n')
        self.sql.run(f"""CREATE TABLE changes (id int PRIMARY KEY)
                           WITH (path = '{self.directory}/changes.jsonl', format = 'debezium-json', follow = true);
                         CREATE MATERIALIZED VIEW rolled AS SELECT id, count(*) FROM changes GROUP BY ROLLUP (id)""")
        self.assertEqual(self.sql.query("FROM rolled"), [(None, "0")])

    def test_skipped_records_are_reported(self):
        (self.directory / "bad.jsonl").write_text('{"a": 1}\n{"a\n')
        self.sql.run(f"FROM read_json('{self.directory}/bad.jsonl', on_error = 'skip')")
        self.assertIn("1 malformed record was skipped", [notice.message for notice in self.sql.notices])

    def test_a_view_follows_its_file_and_gains_a_column(self):
        view = "MATERIALIZED VIEW revenue AS SELECT customer, sum(total) AS total{} FROM orders GROUP BY customer"
        create = f"""CREATE TABLE orders (customer TEXT, total DECIMAL(12,2)) WITH (path = '{self.directory}/orders.jsonl', follow = true);
                     CREATE {view.format("")}"""
        replace = "CREATE OR REPLACE " + view.format(", count(*) AS orders")
        for total, statement, row in [(12.5, create, ("12.50",)), (7.5, "REFRESH MATERIALIZED VIEW revenue", ("20.00",)),
                                      (1, replace, ("21.00", "3"))]:
            with (self.directory / "orders.jsonl").open("a") as file:
                file.write(json.dumps({"customer": "Ada", "total": total}) + "\n")
            self.sql.run(statement)
            self.assertEqual(self.sql.query("SELECT * FROM revenue WHERE customer = 'Ada'"), [("Ada", *row)])
