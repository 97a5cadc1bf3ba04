"""No statement ends the SQL process. WEIR_CONTRACT=full runs all generated statements instead of a sample."""
import itertools
import random
import re

import harness
import nodes
import pgwire
from postgres_server import Server

SALES = """CREATE TEMP TABLE sales (shop INT, day INT, total INT);
           INSERT INTO sales VALUES (1, 1, 5), (1, 2, 7), (2, 3, 9), (3, 4, NULL), (NULL, 5, 2), (2, 6, 1)"""

# Each body returns at most one row. {w} is its condition, which may be correlated.
BODIES = [
    "SELECT max(total) FROM sales i WHERE {w}",
    "SELECT day FROM sales i WHERE {w} ORDER BY day DESC LIMIT 1",
    "SELECT total FROM sales i WHERE {w} ORDER BY day LIMIT 1 OFFSET 1",
    "SELECT day FROM sales i WHERE {w} ORDER BY 1 FETCH FIRST 1 ROW WITH TIES",
    "SELECT count(*) FROM sales i WHERE {w} GROUP BY shop ORDER BY 1 DESC LIMIT 1",
    "SELECT count(*) FROM sales i WHERE {w} GROUP BY ROLLUP (day) HAVING grouping(day) = 1",
    "SELECT DISTINCT shop FROM sales i WHERE {w} AND shop = 1",
    "SELECT DISTINCT ON (shop) day FROM sales i WHERE {w} AND shop = 2 ORDER BY shop, day",
    "SELECT rank() OVER (ORDER BY day) FROM sales i WHERE {w} ORDER BY 1 DESC LIMIT 1",
    "SELECT day FROM sales i WHERE {w} UNION SELECT 3 ORDER BY 1 LIMIT 1",
    "WITH c AS (SELECT day FROM sales i WHERE {w}) SELECT day FROM c ORDER BY 1 LIMIT 1",
    "SELECT (SELECT day FROM sales i WHERE {w} ORDER BY 1 LIMIT 1) ORDER BY 1",
    "SELECT unnest(ARRAY[day, total]) FROM sales i WHERE {w} ORDER BY 1 LIMIT 1",
    "SELECT day + s.shop FROM sales i WHERE {w} ORDER BY 1 LIMIT 1",
    "WITH RECURSIVE r(shop) AS (SELECT 1 UNION SELECT shop % 3 + 1 FROM r) SELECT shop FROM r i WHERE {w} ORDER BY 1 LIMIT 1",
]
CONDITIONS = ["true", "i.shop = s.shop", "i.shop < s.shop"]
FORMS = ["({})", "(EXISTS ({}))::int", "(s.shop IN ({}))::int", "(s.shop > ALL ({}))::int", "(ARRAY({}))[1]",
         "CASE WHEN s.shop > 1 THEN ({}) END", "(({}) BETWEEN 2 AND 5)::int"]
CLAUSES = [
    "SELECT {x} FROM sales s", "SELECT day FROM sales s WHERE {x} > 0", "SELECT day FROM sales s ORDER BY {x}, day LIMIT 2",
    "SELECT s.day FROM sales s JOIN sales j ON j.day = {x}", "SELECT j.day FROM sales s LEFT JOIN sales j ON j.day = {x}",
    "SELECT v FROM sales s, LATERAL (VALUES ({x})) l(v)", "SELECT 1 FROM sales s LIMIT {x}",
    "SELECT count(*), {x} FROM sales s", "SELECT shop, sum(total), {x} FROM sales s GROUP BY shop",
    "SELECT shop FROM sales s GROUP BY shop HAVING count(*) > {x}", "SELECT shop FROM sales s GROUP BY shop ORDER BY {x}, 1 LIMIT 2",
    "SELECT {x}, count(*) FROM sales s GROUP BY 1", "SELECT shop, {x} FROM sales s GROUP BY ROLLUP (shop)",
    "SELECT sum({x}), count(*) FILTER (WHERE {x} > 0) FROM sales s GROUP BY shop",
    "SELECT array_agg(day ORDER BY {x}, day) FROM sales s", "SELECT DISTINCT ON ({x}) 1 FROM sales s GROUP BY shop",
    "SELECT unnest(ARRAY[{x}, count(*)]) FROM sales s GROUP BY shop",
    "SELECT sum({x}) OVER (ORDER BY day), {x} FROM sales s", "SELECT count(*) OVER (PARTITION BY {x}) FROM sales s",
    "SELECT rank() OVER (ORDER BY {x}), sum({x}) OVER () FROM sales s GROUP BY shop",
    "SELECT sum(day) OVER (ORDER BY day ROWS {x} PRECEDING) FROM sales s",
    "SELECT shop FROM sales s GROUP BY shop QUALIFY rank() OVER (ORDER BY shop) = {x}",
]

# Expressions that add operators to a plan. Each @ is an operand.
OPERATIONS = [
    "(SELECT @)", "(SELECT @ ORDER BY 1)", "(SELECT max(i.day) FROM sales i WHERE i.shop = @)", "(@ IN (SELECT @))::int",
    "(@ > ALL (SELECT day FROM sales))::int", "((@, 1) IN (SELECT @, 1))::int", "(EXISTS (SELECT 1 WHERE @ > 1))::int",
    "(SELECT @ UNION SELECT 1 ORDER BY 1 LIMIT 1)", "(SELECT max(n) FROM unnest([@]) u(n))", "unnest([@, 1])", "generate_series(1, @ % 3)",
    "max(@)", "count(DISTINCT @)", "max(@) OVER ()", "rank() OVER (ORDER BY @)", "nullif(@, @)", "CASE WHEN @ > 1 THEN @ END",
    "coalesce(@, @)", "(@ + @)", "list_transform([@], z -> z + @)[1]",
]

INTEGERS = ["0", "-1", "2147483647", "(-2147483647 - 1)", "9223372036854775807", "(-9223372036854775807 - 1)"]
DOUBLES = ["'NaN'::float8", "'Infinity'::float8", "-1e308::float8", "5e-324::float8", "9.3e18::float8"]
DECIMALS = ["9" * 38, "-" + "9" * 38, "0." + "0" * 36 + "1"]
INTERVALS = [f"INTERVAL '{text}'" for text in [
    "0", "1 microsecond", "3500000 months", "-3500000 months", "106751991 days", "-106751991 days",
    "2562047788:00:54.775807", "-2562047788:00:54.775807"]]
TIMES = ["DATE '294247-01-10'", "DATE '290309-12-22 BC'", *(f"make_timestamp({number})" for number in INTEGERS[4:]),
         "TIMESTAMPTZ '294247-01-10 04:00:54+00'", "TIME '24:00:00'"]
NUMBERS = INTEGERS + DOUBLES + DECIMALS
EXTREMES = NUMBERS + INTERVALS + TIMES
ARGUMENTS = {
    "BIGINT": [*INTEGERS, "1"], "INTEGER": INTEGERS[:4], "DOUBLE": DOUBLES, "DECIMAL": DECIMALS, "INTERVAL": INTERVALS,
    "DATE": TIMES[:2], "TIMESTAMP": TIMES[2:5], "TIMESTAMPTZ": TIMES[2:5], "TIME": TIMES[5:], "BOOLEAN": ["true"],
    "TEXT": ["''", "'é'", "'week'", "'microsecond'", "'Asia/Tokyo'"], "BYTEA": ["'ab'::bytea"], "JSON": ["'[1]'::json"],
}
BOUNDS = ["PRECEDING", "FOLLOWING"]

# Each template is followed by the values of its placeholders.
TEMPLATES = [
    ("SELECT ({}) {} ({})", EXTREMES, ["+", "-", "*", "/", "%", "//", "<<"], EXTREMES),
    ("SELECT ({})::{}", EXTREMES, ["INT", "BIGINT", "NUMERIC", "DECIMAL(38,38)", "TIMESTAMP(0)", "INTERVAL(0)", "DATE", "TIME", "JSON"]),
    ("SELECT 1::{}({})", ["VARCHAR", "DECIMAL", "TIME", "FLOAT"], INTEGERS),
    ("FROM (FROM sales {0} LIMIT {1} OFFSET {2}) LIMIT {1} OFFSET {2}", ["", "ORDER BY day", "UNION ALL FROM sales"], INTEGERS, NUMBERS),
    ("FROM sales s, LATERAL (FROM sales WHERE shop = s.shop ORDER BY day LIMIT {} OFFSET {})", INTEGERS, INTEGERS),
    ("FROM sales ORDER BY day OFFSET {} FETCH FIRST {} ROWS WITH TIES", INTEGERS, INTEGERS),
    ("FROM sales QUALIFY row_number() OVER (PARTITION BY shop ORDER BY day) {} {}", ["<", "<=", "="], NUMBERS),
    ("SELECT {}{}) OVER (ORDER BY day) FROM sales", ["ntile(", "lag(day, ", "lead(day, ", "nth_value(day, "], NUMBERS),
    ("SELECT min(day) OVER (ORDER BY day {0} BETWEEN {1} {2} AND {1} {3}) FROM sales", ["ROWS", "RANGE", "GROUPS"],
     NUMBERS, BOUNDS, BOUNDS),
    ("SELECT count(*) OVER (ORDER BY v DESC RANGE BETWEEN {0} PRECEDING AND {0} FOLLOWING) FROM (VALUES ({1})) t(v)", EXTREMES, EXTREMES),
    *(("SELECT {}(v) FROM (VALUES ({}), ({})) t(v)", ["sum", "avg", "median", "stddev"], values, values)
      for values in [INTEGERS, DOUBLES, DECIMALS, INTERVALS, TIMES]),
    *(("WITH t(v) AS (VALUES ({}), ({})) SELECT a.v FROM t a JOIN t b ON a.v {} b.v GROUP BY 1", values, values, ["=", "<"])
      for values in [INTEGERS, DOUBLES, DECIMALS, TIMES]),
    ("SELECT {}{}) FROM sales", ["quantile_cont(day, ", "quantile_disc(day, ", "max(day, ", "round(avg(day), ", "round(1.5, "], NUMBERS),
    ("SELECT ({0})[{1}], ({0})[{1}:{2}]", ["ARRAY[1, 2]", "'ab'", "'[1]'::json"], INTEGERS, INTEGERS),
    ("SELECT {}(ARRAY[1, 2], {}, {})", ["list_slice", "array_position", "list_resize"], INTEGERS, INTEGERS),
    ("FROM {}({}, {}, {}) LIMIT 1", ["generate_series", "range"], INTEGERS, INTEGERS, INTEGERS),
    ("FROM generate_series({}, {}, {}) LIMIT 1", TIMES, TIMES, INTERVALS[2:]),
    ("SELECT time_bucket({}, {}, {})", INTERVALS, TIMES, [*TIMES, *INTERVALS, "'Asia/Tokyo'"]),
    ("SELECT {} AT TIME ZONE {}", TIMES, [*INTERVALS, "'Asia/Tokyo'", "'MSK'"]),
    ("WITH t(v) AS (VALUES ({})) FROM TABLE({}(TABLE t, DESCRIPTOR(v), {}, {})) LIMIT 1", TIMES[2:4], ["TUMBLE", "HOP", "CUMULATE"],
     INTERVALS, INTERVALS),
    ("SELECT to_char({}, '{}')", EXTREMES, ["YYYY IW J CC DDD HH12 SSSS", "9.99EEEE", "RN", "99V99th"]),
    ("SELECT to_timestamp('{}', '{}')", INTEGERS + DECIMALS, ["YYYY", "J", "CC", "DDD", "SSSS", "US", "IW", "TZH"]),
    ("SELECT {}('%{}{}', 1)", ["format", "printf"], INTEGERS + DECIMALS, ["s", "$s", "d"]),
    ("FROM sales TABLESAMPLE BERNOULLI ({}) REPEATABLE ({})", NUMBERS, NUMBERS),
    ("SELECT day FROM sales {}{}", ["ORDER BY ", "GROUP BY ", "LIMIT $", "USING SAMPLE "], NUMBERS),
]

# The second and fourth parts are repeated. In a repetition, # is its number and @ is the previous number.
REPETITIONS = [
    *(("SELECT ", before, "day", after) for before, after in [
        ("(", ")"), ("- ", ""), ("NOT ", ""), ("abs(", ")"), ("(SELECT ", ")"), ("ARRAY[", "]"), ("ROW(", ")"), ("nullif(", ", 1)"),
        ("CASE WHEN true THEN ", " END"), ("", " + day"), ("", " || 'a'"), ("", "::text::int"), ("", " IS NULL"), ("", "[1]"), ("", ".a"),
        ("day = # OR ", ""), ("day AS c#, ", "")]),
    ("SELECT day AS c0", ", c@ + c@ AS c#", "", ""), ("SELECT CASE day", " WHEN # THEN @", " END", ""),
    ("SELECT greatest(", "day + #, ", "1)", ""), ("SELECT concat(", "day, ", "1)", ""), ("SELECT 1", ", (SELECT #)", "", ""),
    ("SELECT 1", ", rank() OVER (ORDER BY day + #)", "", ""), ("SELECT 1", ", count(DISTINCT day + #)", "", ""),
    ("SELECT 1", ", unnest([#])", "", ""), ("SELECT (day, 1) IN (", "(#, day), ", "(1, 1))", ""), ("SELECT NULL::INT", "", "", "[]"),
    ("SELECT NULL::", "ROW(a ", "INT", ")"), ("WHERE true", " AND day <> #", "", ""), ("", "JOIN sales s# USING (day) ", "", ""),
    ("", ", unnest([1]) u# ", "", ""), ("", "UNION FROM sales EXCEPT SELECT #, 1, 1 ", "", ""),
    ("SELECT 1 GROUP BY ", "GROUPING SETS (", "day", ")"), ("SELECT 1 GROUP BY CUBE (", "day + #, ", "day)", ""),
    ("SELECT 1 WINDOW w0 AS ()", ", w# AS (w@)", " ORDER BY rank() OVER w#", ""),
    (", (WITH c0 AS (SELECT 1)", ", c# AS (FROM c@)", " FROM c#)", ""), (", ", "(FROM ", "sales", " LIMIT 1)"),
]


def sample(statements, count):
    statements = list(statements)
    return statements if harness.IS_FULL else random.Random(1).sample(statements, min(count, len(statements)))


def expression(generator, depth):
    if depth == 0 or generator.random() < 0.2:
        return generator.choice(["s.shop", "s.shop", "1", "random()::int"])
    return re.sub("@", lambda _: expression(generator, depth - 1), generator.choice(OPERATIONS))


class SQLCrashes(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(cls.node.stop)

    def setUp(self):
        self.sql = self.enterContext(pgwire.Connection(self.node.sql_port))
        self.sql.run(SALES)

    def outcome(self, statement, connection=None):
        """Returns the sorted rows or the error, and fails if the connection is lost."""
        try:
            return sorted((connection or self.sql).query(statement), key=str)
        except pgwire.Error as error:
            return error
        except ConnectionError:
            with self.subTest(statement[:300]):
                self.fail("the SQL process ended")
            self.setUp()

    def test_a_subquery_in_any_clause_has_the_result_of_postgres(self):
        postgres = self.enterContext(pgwire.Connection(self.enterContext(Server()).port, "postgres", database="postgres"))
        postgres.run(SALES)
        combinations = sample(itertools.product(CLAUSES, FORMS, BODIES, CONDITIONS), 250)
        for clause, form, body, condition in [*itertools.product(CLAUSES, FORMS[:1], BODIES[1:2], CONDITIONS), *combinations]:
            statement = clause.format(x=form.format(body.format(w=condition)))
            actual, expected = self.outcome(statement), self.outcome(statement, postgres)
            if isinstance(expected, list) and "must be a constant" not in str(actual):
                with self.subTest(statement):
                    self.assertEqual(actual, expected)

    def test_no_combination_of_subqueries_aggregates_and_set_functions_ends_the_process(self):
        self.outcome("SELECT unnest([unnest([1, 2]) IN (SELECT 1)])")
        for seed in range(4_000 if harness.IS_FULL else 200):
            generator = random.Random(seed)
            self.outcome(generator.choice(CLAUSES).format(x=expression(generator, 3)))

    def test_no_extreme_operand_ends_the_process(self):
        statements = (template.format(*values) for template, *domains in TEMPLATES for values in itertools.product(*domains))
        for statement in sample(statements, 500):
            self.outcome(statement)

    def test_no_extreme_argument_of_a_function_ends_the_process(self):
        pages = "".join((harness.ROOT / f"docs/sql/{page}.md").read_text() for page in ["functions", "formatting", "time-zones"])
        calls = []
        for name in sorted(set(re.findall(r"`([a-z_0-9]+)[(`]", pages))):
            # This error lists the signatures.
            error = self.outcome(f"SELECT {name}({', '.join(['true'] * 12)})")
            for signature in re.findall(r"\w\(([A-Z][^()]*)\)", getattr(error, "fields", {}).get("H", "")):
                domains = [ARGUMENTS.get(word, EXTREMES) for word in re.findall(r"\w+", signature)]
                generator = random.Random(name)
                calls += sorted({f"SELECT {name}({', '.join(map(generator.choice, domains))}) IS NULL" for _ in range(200)})
        self.assertGreater(len(calls), 1_000)
        for statement in sample(calls, 500):
            self.outcome(statement)

    def test_no_deep_or_long_statement_ends_the_process(self):
        for (start, before, middle, after), count in itertools.product(REPETITIONS, [60, 250, 5_000] if harness.IS_FULL else [300]):
            self.outcome("FROM sales " + start + "".join(before.replace("#", str(n + 1)).replace("@", str(n)) for n in range(count))
                         + middle.replace("#", str(count)) + after * count)

    def test_a_cyclic_definition_is_refused(self):
        for statement in [
            *(f"CREATE {kind} a AS SELECT 1; CREATE {kind} b AS FROM a; CREATE OR REPLACE {kind} a AS FROM b; FROM a"
              for kind in ["VIEW", "TEMP VIEW"]),
            "WITH RECURSIVE c AS (FROM d), d AS (FROM c) FROM c", "WITH RECURSIVE c AS (SELECT (FROM c)) FROM c",
            "SELECT x AS y, y AS x", "SELECT (SELECT x) AS x FROM sales GROUP BY x", "SELECT rank() OVER v WINDOW v AS (w), w AS (v)",
            "SELECT rank() OVER w WINDOW w AS (ORDER BY rank() OVER w)",
            "SELECT rank() OVER w WINDOW w AS (ORDER BY (SELECT rank() OVER w))",
            "CREATE TEMP TABLE c (n INT, x AS y, y AS x) WITH (path = 'c.csv'); FROM c",
            "CREATE TEMP TABLE d (n INT, x AS (SELECT x FROM d)) WITH (path = 'd.csv'); FROM d",
        ]:
            self.assertIsInstance(self.outcome(statement), pgwire.Error, statement)
