"""Enumerates combinations of SQL features, whose results `scripts/check-sql` compares with PostgreSQL's.

Every type passes through every construct that carries a value, and every form of subquery occurs in every clause.
"""
import itertools
from collections.abc import Iterator
from dataclasses import dataclass

UUID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"


@dataclass
class Type:
    """Two literals of a type, and the expressions over a value `v` whose results depend on that type."""

    name: str
    first: str
    second: str
    probes: list[str]

    def value(self, text: str) -> str:
        return f"CAST('{text}' AS {self.name})"


TYPES = [
    Type("SMALLINT", "7", "-2", ["v", "v / 2", "v = '7'"]),
    Type("INTEGER", "7", "-2", ["v", "v / 2", "v = '7'"]),
    Type("BIGINT", "7000000001", "-2", ["v", "v / 2", "v || '|'"]),
    Type("NUMERIC(8,2)", "7.50", "-2", ["v || '|'", "v / 2", "v = '7.50'"]),
    Type("NUMERIC", "7.5", "0.125", ["v", "v * 2", "v = '7.50'"]),
    Type("REAL", "4.5", "0.25", ["v", "v / 2", "v = '4.5'"]),
    Type("DOUBLE PRECISION", "4.1", "0.25", ["v", "v / 2", "round(v)"]),
    Type("BOOLEAN", "yes", "off", ["v::INT", "v || '|'", "v = 'on'"]),
    Type("TEXT", "ab  ", "c", ["v || '|'", "v = 'ab'", "length(v)"]),
    Type("VARCHAR(4)", "ab   x", "c", ["v || '|'", "v = 'ab'", "length(v)"]),
    Type("CHAR(4)", "ab ", "c", ["v || '|'", "v = 'ab  '", "v IN ('ab ', 'c   ')", "v < 'ab '", "length(v)",
                                 "CASE v WHEN 'ab ' THEN 1 END", "nullif(v, 'ab ') IS NULL", "v::TEXT = 'ab '"]),
    Type("UUID", UUID, "{00000000000000000000000000000001}", [
        "v", f"v = '{UUID}'", f"v IN ('{UUID}', '{UUID.replace('-', '')}')", f"v BETWEEN '{UUID}' AND '{UUID}'",
        f"v IS DISTINCT FROM '{UUID}'", f"CASE v WHEN '{UUID}' THEN 1 END", f"nullif(v, '{UUID}')", f"(v, 1) = ('{UUID}', 1)",
        f"coalesce(nullif(v, v), '{UUID}')", f"v = ANY ('{{{UUID}}}')", f"v::TEXT = '{UUID}'", f"v || '' = '{UUID}'"]),
    Type("BYTEA", "\\x4142", "c", ["length(v)", "v = 'AB'"]),
    Type("DATE", "2024-03-01", "1999-12-31", ["v", "v + 1", "v = '2024-03-01'"]),
    Type("TIME", "10:20:30.5", "00:00", ["v", "v = '10:20:30.5'"]),
    Type("TIME(0)", "10:20:30.6", "00:00", ["v", "v = '10:20:31'"]),
    Type("TIMESTAMP", "2024-03-01 10:20:30.5", "1999-12-31", ["v", "v + INTERVAL '1 day'", "v > '2024-03-01'"]),
    Type("TIMESTAMP(0)", "2024-03-01 10:20:30.6", "1999-12-31", ["v", "v = '2024-03-01 10:20:31'"]),
    Type("TIMESTAMPTZ", "2024-03-01 10:20:30+02", "1999-12-31", ["v", "v = '2024-03-01 08:20:30'"]),
    Type("INTERVAL", "1 day 2 hours", "1 mon", ["v", "v = '26 hours'"]),
    Type("JSON", "[10,20]", '{"a":[1,2]}', ["v ->> 1", "v -> 'a' ->> 0"]),
    Type("JSONB", "[10,20]", '{"a":[1,2]}', [
        "v[1]", "v['a'][1]", "(v -> 'a')[0]", "v ->> 1", "v = '[10, 20]'", "(v || '[30]')[2]", "(v['a'] - 0) ->> 0", "v @> '[20]'"]),
    Type("INTEGER[]", "{10,20}", "{}", ["v[1]", "v::TEXT", "v = '{10,20}'", "20 = ANY (v)"]),
    Type("TEXT[]", "{a,b}", "{c}", ["v[1]", "v::TEXT", "cardinality(v || 'x'::TEXT)"]),
    Type("UUID[]", f"{{{UUID}}}", "{}", ["v[1]", f"v[1] = '{UUID}'", f"'{UUID}' = ANY (v)", f"v = '{{{UUID}}}'"]),
    Type("JSONB[]", '{"[10,20]"}', "{}", ["(v[1])[1]"]),
]

# Each query has a column `v`. {a} and {b} are values, {text} is an untyped literal, and {t} is a table with both values.
CARRIERS = [
    "SELECT {a} AS v", "SELECT v FROM {t}", "SELECT v FROM {t}_view", "SELECT v FROM {t}_copy", "SELECT v FROM {t}_union",
    "SELECT * FROM (VALUES ({a}), ({b})) x(v)", "SELECT * FROM (VALUES (NULL), ({a})) x(v)",
    "SELECT * FROM (VALUES ({b}), ({text})) x(v)", "SELECT * FROM (VALUES ({a}), ((SELECT {b}))) x(v)",
    *(f"SELECT v FROM {{t}} {operator} SELECT {{b}}" for operator in ["UNION ALL", "UNION", "INTERSECT", "EXCEPT", "EXCEPT ALL"]),
    "SELECT NULL AS v UNION ALL SELECT v FROM {t}", "SELECT v FROM {t} UNION SELECT {text}", "SELECT v FROM {t} INTERSECT SELECT {text}",
    "SELECT CASE WHEN id = 1 THEN v ELSE {b} END AS v FROM {t}", "SELECT CASE id WHEN 1 THEN v END AS v FROM {t}",
    "SELECT CASE WHEN id = 1 THEN {text} ELSE v END AS v FROM {t}",
    "SELECT coalesce(v, v) AS v FROM {t}", "SELECT coalesce(NULL, v, {text}) AS v FROM {t}", "SELECT nullif(v, {b}) AS v FROM {t}",
    "SELECT greatest(v, {b}) AS v FROM {t}", "SELECT least(v, {text}) AS v FROM {t}",
    "SELECT y.v FROM {t} x JOIN {t} y ON x.v = y.v", "SELECT y.v FROM {t} x LEFT JOIN {t} y ON x.id = y.id + 1",
    "SELECT v FROM {t} x FULL JOIN (SELECT {a} AS v) y USING (v)", "SELECT v FROM {t} x RIGHT JOIN (SELECT {a} AS v) y USING (v)",
    "SELECT y.v FROM {t} x, LATERAL (SELECT x.v) y", "SELECT v FROM {t} WHERE v IN (SELECT {a})",
    "WITH w AS (SELECT v FROM {t}) SELECT v FROM w UNION ALL SELECT v FROM w",
    "WITH RECURSIVE w(v, n) AS (SELECT v, 1 FROM {t} UNION ALL SELECT v, n + 1 FROM w WHERE n < 2) SELECT v FROM w",
    "SELECT v FROM {t} GROUP BY v", "SELECT v FROM {t} GROUP BY ROLLUP (v)", "SELECT DISTINCT v FROM {t}",
    "SELECT DISTINCT ON (id) v FROM {t} ORDER BY id", "SELECT v FROM {t} ORDER BY id LIMIT 1", "SELECT max(v) AS v FROM {t}",
    "SELECT (array_agg(v ORDER BY id))[1] AS v FROM {t}", "SELECT lag(v) OVER (ORDER BY id) AS v FROM {t}",
    "SELECT lead(v, 1, {text}) OVER (ORDER BY id) AS v FROM {t}", "SELECT first_value(v) OVER (ORDER BY id) AS v FROM {t}",
    "SELECT (SELECT v FROM {t} y WHERE y.id = x.id) AS v FROM {t} x", "SELECT (ARRAY[v, {b}])[1] AS v FROM {t}",
    "SELECT unnest(ARRAY[v, {text}]) AS v FROM {t}", "SELECT v FROM unnest(ARRAY(SELECT v FROM {t})) x(v)",
]

# The types of each group can be combined. The probes of a mixed value reveal its type.
MIXTURES = [
    (["SMALLINT", "INTEGER", "BIGINT", "NUMERIC(8,2)", "NUMERIC", "DOUBLE PRECISION"], ["v", "v / 2"]),
    (["TEXT", "VARCHAR(4)", "CHAR(4)"], ["v || '|'", "v = 'ab'", "v = 'ab '"]),
    (["DATE", "TIMESTAMP", "TIMESTAMP(0)", "TIMESTAMPTZ"], ["v"]),
]
MIXERS = [
    "SELECT * FROM (VALUES ({a}), ({b})) x(v)", "SELECT {a} AS v UNION SELECT {b}", "SELECT {a} AS v EXCEPT SELECT {b}",
    "SELECT CASE WHEN id = 1 THEN {a} ELSE {b} END AS v FROM t1", "SELECT coalesce({a}, {b}) AS v",
    "SELECT v FROM (SELECT {a} AS v) x FULL JOIN (SELECT {b} AS v) y USING (v)",
    "SELECT v FROM (SELECT {a} AS v) x LEFT JOIN (SELECT {b} AS v) y USING (v)",
]

TABLES = """
CREATE TABLE t1 (id INT, g INT, n INT); INSERT INTO t1 VALUES (1, 1, 10), (2, 1, 20), (3, 2, NULL), (4, 0, 40), (5, NULL, 10);
CREATE TABLE t2 (k INT, m INT); INSERT INTO t2 VALUES (1, 10), (1, 30), (2, 20), (NULL, 5), (7, NULL);
CREATE TABLE t3 (id INT, code TEXT); INSERT INTO t3 VALUES (1, '1'), (2, 'n/a'), (3, '2');
CREATE TABLE t4 (k INT);
"""

# Integer expressions, in which {x} is a value of the enclosing query.
SUBQUERIES = [
    "(SELECT max(m) FROM t2)", "(SELECT m FROM t2 ORDER BY m LIMIT 1)", "(SELECT k FROM t4)", "(SELECT {x})",
    "(SELECT sum(m) FROM t2 WHERE k = {x})", "(SELECT count(*) FROM t2 WHERE k < {x})",
    "(SELECT m FROM t2 WHERE k = {x} ORDER BY 1 DESC LIMIT 1)", "(SELECT m + {x} FROM t2 ORDER BY m LIMIT 1 OFFSET 1)",
    "(SELECT DISTINCT k FROM t2 WHERE k = {x})", "(SELECT DISTINCT ON (k) m FROM t2 WHERE k = {x} ORDER BY k, m)",
    "(SELECT count(*) FROM t2 WHERE k = {x} GROUP BY k HAVING count(*) >= {x})",
    "(SELECT rank() OVER (ORDER BY m) FROM t2 WHERE k = {x} ORDER BY 1 DESC LIMIT 1)",
    "(SELECT max(v) FROM (SELECT m AS v FROM t2 WHERE k = {x} UNION SELECT {x}) u)",
    "(SELECT sum(v) FROM (VALUES (1), ({x})) u(v))", "(SELECT sum(v) FROM generate_series(1, {x}) u(v))",
    "(WITH w AS (SELECT m FROM t2 WHERE k = {x}) SELECT min(m) FROM w)",
    "(WITH RECURSIVE w(v) AS (SELECT {x} UNION ALL SELECT v + 1 FROM w WHERE v < 3) SELECT count(*) FROM w)",
    "(SELECT max((SELECT count(*) FROM t2 z WHERE z.m < t2.m + {x})) FROM t2)",
    "(SELECT count(z.k) FROM t2 LEFT JOIN t2 z ON z.k = t2.k + {x})", "cardinality(ARRAY(SELECT m FROM t2 WHERE k = {x}))",
    *(f"({test})::INT" for test in [
        "EXISTS (SELECT 1 FROM t2 WHERE k = {x})", "NOT EXISTS (SELECT FROM t2 WHERE k > {x} LIMIT 1)", "{x} IN (SELECT k FROM t2)",
        "{x} NOT IN (SELECT k FROM t2 WHERE m > 5)", "{x} IN (SELECT k FROM t2 WHERE m > {x} ORDER BY m LIMIT 2)",
        "{x} < ANY (SELECT k FROM t2)", "{x} >= ALL (SELECT k FROM t2 WHERE m < 10 * {x})", "({x}, 10) IN (SELECT k, m FROM t2)",
        "({x}, 30) = (SELECT k, max(m) FROM t2 WHERE k = {x} GROUP BY k)"]),
    # A condition protects these from a division by zero, an invalid cast or a second row.
    "CASE WHEN {x} <> 0 THEN (SELECT sum(m / {x}) FROM t2) END", "CASE WHEN {x} = 0 THEN 0 ELSE (SELECT max(m) / {x} FROM t2) END",
    "coalesce(nullif({x} + 1, 2), (SELECT count(*) FROM t2 WHERE m / {x} > 5))",
    "CASE WHEN {x} <> 0 AND 10 IN (SELECT m / {x} FROM t2) THEN 1 END",
    "CASE WHEN {x} <> 0 THEN (EXISTS (SELECT 1 FROM t2 WHERE m / {x} = 10))::INT END",
    "CASE WHEN {x} <> 1 THEN (SELECT m FROM t2 WHERE k = {x}) END",
    "CASE WHEN {x} IS NULL OR {x} = 0 THEN 0 WHEN 2 / {x} = 1 THEN (SELECT m FROM t2 WHERE k = {x}) END",
    "(SELECT count(*) FROM t3 JOIN t2 ON code::INT = k WHERE code ~ '^[0-9]+$' AND k >= {x})",
    "(SELECT count(*) FROM t3 LEFT JOIN t2 ON code::INT = k WHERE code ~ '^[0-9]+$' AND id >= {x})",
    "(SELECT count(*) FROM t3 WHERE code ~ '^[0-9]+$' AND code::INT IN (SELECT k FROM t2 WHERE k >= {x}))",
    "(SELECT count(*) FROM t3, generate_series({x}, code::INT) WHERE code SIMILAR TO '[0-9]+')",
]

# Each query has the subquery at {s}, and is followed by the values that can take the place of {x} there.
CLAUSES = [
    ("SELECT id, {s} FROM t1", "g"), ("SELECT DISTINCT {s} FROM t1", "g"), ("SELECT id FROM t1 WHERE {s} >= 1", "g"),
    ("SELECT id FROM t1 WHERE id = 3 OR {s} >= 1", "g"), ("SELECT id FROM t1 ORDER BY {s}, id LIMIT 2", "g"),
    ("SELECT DISTINCT ON ({s}) id FROM t1 ORDER BY {s}, id", "g"), ("SELECT id FROM t1 ORDER BY id LIMIT {s}", "2"),
    ("SELECT id FROM t1 ORDER BY id OFFSET {s}", "2"), ("SELECT * FROM (VALUES (0), ({s})) v", "2"),
    ("SELECT id, v FROM t1, LATERAL (SELECT {s} AS v) l", "g"),
    ("SELECT id, v FROM t1 LEFT JOIN LATERAL (VALUES ({s})) l(v) ON v > 1", "g"),
    ("SELECT id, v FROM t1, generate_series(1, least({s}, 2)) l(v)", "g"), ("SELECT id, unnest(ARRAY[0, {s}]) FROM t1", "g"),
    *((f"SELECT a.id, b.id FROM t1 a {kind} JOIN t1 b ON a.id = b.id AND {{s}} >= 1", "a.g", "b.g")
      for kind in ["INNER", "LEFT", "RIGHT", "FULL"]),
    ("SELECT a.id, b.id FROM t1 a LEFT JOIN t1 b ON {s} = b.id", "a.g", "(a.g * b.g)"),
    ("SELECT g, {s} FROM t1 GROUP BY g", "g", "max(id)"), ("SELECT g, {s} FROM t1 GROUP BY ROLLUP (g)", "g", "min(t1.g)"),
    ("SELECT count(*), {s} FROM t1", "2", "max(g)"), ("SELECT {s}, count(*) FROM t1 GROUP BY 1", "g"),
    ("SELECT count(*) FROM t1 GROUP BY {s}", "g"), ("SELECT {s} + 1, count(*) FROM t1 GROUP BY {s}", "g"),
    ("SELECT g FROM t1 GROUP BY g HAVING {s} >= 1", "g", "min(t1.g)"),
    ("SELECT g FROM t1 GROUP BY g ORDER BY {s}, g LIMIT 2", "g", "min(t1.g)"),
    ("SELECT g, sum({s}), count(DISTINCT {s}) FROM t1 GROUP BY g", "g"), ("SELECT count(*) FILTER (WHERE {s} >= 1) FROM t1", "g"),
    ("SELECT sum({s}) FILTER (WHERE id > 1) FROM t1", "g"), ("SELECT string_agg(id::TEXT, ',' ORDER BY {s}, id) FROM t1", "g"),
    ("SELECT id, {s}, rank() OVER (ORDER BY n) FROM t1", "g"), ("SELECT id, sum({s}) OVER (ORDER BY id) FROM t1", "g"),
    ("SELECT id, count(*) OVER (PARTITION BY {s}) FROM t1", "g"), ("SELECT id, rank() OVER w FROM t1 WINDOW w AS (ORDER BY {s})", "g"),
    ("SELECT id, count(*) FILTER (WHERE {s} >= 1) OVER (ORDER BY id) FROM t1", "g"),
    ("SELECT id, lag(id, 1, ({s})::INT) OVER (ORDER BY id) FROM t1", "g"),
    ("SELECT id FROM t1 ORDER BY rank() OVER (ORDER BY {s}), id LIMIT 2", "g"),
    ("SELECT g, sum({s}) OVER (ORDER BY g) FROM t1 GROUP BY g", "g", "min(t1.g)"),
    ("SELECT g, rank() OVER (PARTITION BY {s} ORDER BY sum(id), g) FROM t1 GROUP BY g", "g"),
    ("SELECT g, sum(sum({s})) OVER (ORDER BY g) FROM t1 GROUP BY g", "g"),
    ("WITH RECURSIVE r(v, i) AS (SELECT 0::BIGINT, 0 UNION ALL SELECT ({s})::BIGINT, i + 1 FROM r WHERE i < 3) SELECT * FROM r", "i"),
]


def type_queries() -> Iterator[tuple[str, list[str]]]:
    """Yields the tables and the queries for each type, and for each group of types."""
    for kind in TYPES:
        a, b = kind.value(kind.first), kind.value(kind.second)
        setup = f"""{TABLES} CREATE TABLE t (id INT, v {kind.name}); INSERT INTO t VALUES (1, {a}), (2, {b});
            CREATE VIEW t_view AS SELECT * FROM t; CREATE TABLE t_copy AS SELECT * FROM t;
            CREATE VIEW t_union AS SELECT v FROM t UNION ALL SELECT {a};"""
        # Weir has lists of lists instead of arrays with two dimensions, and refuses to order JSON values.
        omitted = ["array"] * kind.name.endswith("[]") + ["max(v)"] * (kind.name == "JSONB[]")
        carriers = (carrier for carrier in CARRIERS if not any(word in carrier.lower() for word in omitted))
        sources = (carrier.format(a=a, b=b, t="t", text=f"'{kind.first}'") for carrier in carriers)
        # The cast to text makes both engines print a boolean in the same way.
        yield setup, [f"SELECT {', '.join(f'({probe})::TEXT' for probe in kind.probes)} FROM ({source}) s" for source in sources]
    values = {kind.name: kind.value(kind.first) for kind in TYPES}
    for names, probes in MIXTURES:
        pairs = itertools.permutations(map(values.get, names), 2)
        yield TABLES, [f"SELECT {', '.join(f'({probe})::TEXT' for probe in probes)} FROM ({mixer.format(a=a, b=b)}) s"
                       for (a, b), mixer in itertools.product(pairs, MIXERS)]


def subquery_queries() -> Iterator[tuple[str, list[str]]]:
    """Yields the tables and the queries for each clause."""
    for query, *values in CLAUSES:
        yield TABLES, list(dict.fromkeys(query.format(s=subquery.format(x=value)) for value in values for subquery in SUBQUERIES))
