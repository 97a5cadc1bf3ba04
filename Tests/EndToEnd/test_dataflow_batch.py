"""Batch dataflows and lambdas as SQL functions, through the binary."""

import json
import random
import subprocess
from collections import defaultdict

from harness import WEIR, WithCluster, WithDirectory
from limits import WAIT_SECONDS

SHOP = """
  (source orders (distributed-files "{0}/orders/*.jsonl"))
  (source users (distributed-files "{0}/users.jsonl"))
  (source products (distributed-files "{0}/products.csv" :format 'csv :header true :types 'infer))
  (flow priced (join (orders :sku) (products :sku)))
  (flow report (left-join (priced :user) (users :id))
    (group-by [:country :category]
      (aggregate :orders (count) :buyers (count-distinct :user) :largest (max :quantity)
                 :cents (sum (lambda (order) (* (get order :quantity) (get order :price)))))))
  (flow best priced (top 3 :by [(descending :quantity) :order] :per :category))
  (flow ordered orders (sort (descending :order)))
  (sink report (distributed-path "{1}/report"))
  (sink best (distributed-path "{1}/best"))
  (sink ordered (distributed-path "{1}/ordered"))
"""


def lines_of(records):
    return "".join(json.dumps(record) + "\n" for record in records)


def canonical(records):
    return sorted(json.dumps(record, sort_keys=True) for record in records)


class Shop:
    """Orders, users and products, and what the dataflow SHOP computes from them."""

    def __init__(self, case):
        generator = random.Random(1)
        self.directory = case.directory
        self.orders = [
            {
                "order": number,
                "user": generator.choice([None, generator.randrange(220)]),
                "sku": generator.randrange(33),
                "quantity": generator.randrange(1, 9),
            }
            for number in range(6000)
        ]
        countries = {user: generator.choice(["DE", "FR", "JP"]) for user in range(200)}
        products = {sku: {"sku": sku, "category": f"c{sku % 4}", "price": 100 + sku} for sku in range(30)}
        for part in range(3):
            case.write(f"orders/{part}.jsonl", lines_of(self.orders[part::3]))
        case.write("users.jsonl", lines_of({"id": user, "country": country} for user, country in countries.items()))
        case.write(
            "products.csv", "sku,category,price\n" + "".join("{sku},{category},{price}\n".format(**row) for row in products.values())
        )
        groups, categories = defaultdict(list), defaultdict(list)
        for order in (order | products[order["sku"]] for order in self.orders if order["sku"] in products):
            groups[countries.get(order["user"]), order["category"]].append(order)
            categories[order["category"]].append(order)
        self.report = [
            {
                "country": country,
                "category": category,
                "orders": len(rows),
                "buyers": len({row["user"] for row in rows} - {None}),
                "largest": max(row["quantity"] for row in rows),
                "cents": sum(row["quantity"] * row["price"] for row in rows),
            }
            for (country, category), rows in groups.items()
        ]
        self.best = [row for rows in categories.values() for row in sorted(rows, key=lambda row: (-row["quantity"], row["order"]))[:3]]

    def program(self, output):
        return f"(define-dataflow shop {SHOP.format(self.directory, self.directory / output)})"

    def check(self, case, output):
        folder = self.directory / output
        case.assertEqual(canonical(records_in(folder / "report")), canonical(self.report))
        case.assertEqual(canonical(records_in(folder / "best")), canonical(self.best))
        case.assertEqual(records_in(folder / "ordered"), self.orders[::-1])


def records_in(folder):
    assert (folder / "_SUCCESS").exists(), folder
    return [json.loads(line) for part in sorted(folder.glob("part-*")) for line in part.read_text().splitlines()]


class WithPrograms(WithDirectory):
    def weir(self, *arguments, code=0):
        done = subprocess.run([WEIR, *map(str, arguments)], cwd=self.directory, capture_output=True, text=True,
                              timeout=WAIT_SECONDS, input="")
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def program(self, clauses, **sources):
        """Writes a dataflow that has a source for each list of records."""
        for name, records in sources.items():
            self.write(f"{name}.jsonl", records if isinstance(records, str) else lines_of(records))
        declared = "".join(f'(source {name} (distributed-files "{name}.jsonl")) ' for name in sources)
        self.write("flow.fl", f"(define-dataflow test {declared}\n{clauses})")
        return "flow.fl"

    def flows(self, flows, *options, **sources):
        """Runs each of the named flows into its own sink, and returns their records."""
        clauses = "\n".join(
            f'(flow {name} {text}) (sink {name} (distributed-path "out/{name}" :format \'json))' for name, text in flows.items()
        )
        self.weir("run", self.program(clauses, **sources), "--overwrite", "--quiet", *options)
        return {name: records_in(self.directory / "out" / name) for name in flows}


class Report(WithPrograms):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.shop = Shop(cls)

    def run_shop(self, output, *options):
        summary = json.loads(self.weir("run", self.write("shop.fl", self.shop.program(output)), "--quiet", "--json", *options).stdout)
        self.shop.check(self, output)
        return summary["jobs"][0]

    def test_a_report_with_two_joins(self):
        job = self.run_shop("plain")
        self.assertEqual((job["inputRecords"], job["spilledRuns"]), (6230, 0))

    def test_it_spills(self):
        self.assertGreater(self.run_shop("spilled", "--memory", "16MiB", "--table-memory", "16KiB")["spilledRuns"], 0)

    def test_it_runs_on_worker_processes(self):
        self.run_shop("workers", "--processes", "2")

    def test_it_is_checked_and_explained_without_output(self):
        program = self.write("explained.fl", self.shop.program("never"))
        self.weir("check", program)
        self.assertRegex(self.weir("explain", program).stdout, r"(?s)job shop.*join.*aggregate.*sort by")
        self.assertEqual(json.loads(self.weir("explain", program, "--json").stdout)[0]["kind"], "dataflow")
        self.assertFalse((self.directory / "never").exists())


class Operators(WithPrograms):
    def test_each_kind_of_join(self):
        pair = "(lambda (a b) [(get a :a) (get b :b)])"
        flows = {kind: f"({kind} (l :k) (r :k) {pair})" for kind in ["join", "left-join", "right-join", "full-join"]}
        flows |= {"semi": "(semi-join (l :k) (r :k))", "anti": "(anti-join (l :k) (r :k))", "merged": "(full-join (l :k) (r :k))"}
        flows |= {"both": "(anti-join (l [:k :v]) (r [:k :v]))", "some": "(join (l :k) (r :k) (lambda (a b) (when (= (get b :b) 2) a)))"}
        left = [{"k": 1, "a": 1, "v": "x"}, {"k": "one", "a": 2}, {"k": None, "a": 3}, {"k": 5, "a": 4}]
        right = [{"k": 1.0, "b": 1, "v": "x"}, {"k": 1, "b": 2, "v": "y"}, {"b": 3}, {"k": 5, "b": 4}]
        inner, only_left, only_right = [[1, 1], [1, 2], [4, 4]], [[2, None], [3, None]], [[None, 3]]
        expected = {
            "join": inner,
            "left-join": inner + only_left,
            "right-join": inner + only_right,
            "full-join": inner + only_left + only_right,
            "semi": [left[0], left[3]],
            "anti": left[1:3],
            "both": left[1:],
            "some": left[:1],
            "merged": [left[0] | {"b": 1}, left[0] | {"b": 2}, left[1], left[2], right[2], left[3] | {"b": 4}],
        }
        for name, records in self.flows(flows, l=left, r=right).items():
            self.assertEqual(canonical(records), canonical(expected[name]), name)

    def test_sort_has_the_order_of_the_builtin(self):
        numbers = [
            0,
            -1,
            1.5,
            -0.25,
            2**53,
            2**53 + 1,
            2**63 - 1,
            2**63,
            2**63 + 1,
            -(2**63),
            -(2**63) - 1,
            -(2**53) - 1,
            10**30,
            10**30 - 1,
            1e300,
            -1e300,
        ]
        others = [
            None,
            True,
            False,
            "",
            "a",
            "a\0",
            "a\0b",
            "ab",
            "é",
            [],
            [1],
            [1, None],
            ["a"],
            [[]],
            {},
            {"b": 1},
            {"b": 0, "a": 2},
            {"a": 2},
        ]
        values = numbers + others
        flows = {
            "up": "v (sort :v) (map :v)",
            "down": "v (sort (descending :v)) (map :v)",
            "builtin": "whole (flat-map (lambda (r) (sort (get r :all))))",
        }
        found = self.flows(flows, v=[{"v": value} for value in values], whole=[{"all": values}])
        self.assertEqual(len(found["up"]), len(values))
        self.assertEqual(found["up"], found["builtin"])
        self.assertEqual(found["down"], found["builtin"][::-1])

    def test_top_limit_distinct_and_union(self):
        rows = [{"g": "x", "n": 2, "id": "c"}, {"g": "x", "n": 2, "id": "b"}, {"g": None, "n": 1, "id": "d"}, {"g": "x", "n": 0, "id": "a"}]
        flows = {
            "best": "t (top 1 :by (descending :n)) (map :id)",
            "per": "t (top 1 :by (descending :n) :per :g) (map :id) (sort (lambda (id) id))",
            "page": "t (sort :n :id) (limit 3) (map :id)",
            "none": "t (limit 0)",
            "twice": "(union t t) (group-by [] (aggregate :n (count)))",
            "once": "(union t t) (distinct) (sort :id) (map :id)",
            "keyed": "t (distinct :n) (sort :id) (map :id)",
        }
        expected = {
            "best": ["b"],
            "per": ["b", "d"],
            "page": ["a", "d", "b"],
            "none": [],
            "twice": [{"n": 8}],
            "once": list("abcd"),
            "keyed": list("abd"),
        }
        self.assertEqual(self.flows(flows, t=rows), expected)

    def test_aggregates(self):
        aggregates = """(aggregate :n (count) :some (count :v) :big (count (lambda (r) (> (or (get r :v) 0) 1)))
            :sum (sum :v) :mean (mean :v)
            :min (min :v) :max (max :v) :all (collect :v) :top (top 2 :v) :half (quantile 0.5 :v) :about (count-distinct-approx :v))"""
        rows = [{"g": 1, "v": 3}, {"g": 1.0, "v": 1.5}, {"g": 1, "v": 0}, {"g": 1}, {"g": None}]
        names = ["g", "n", "some", "big", "sum", "mean", "min", "max", "all", "top", "half", "about"]
        expected = [[None, 1, 0, 0, 0, None, None, None, [], [], None, 0], [1, 4, 3, 2, 4.5, 1.5, 0, 3, [0, 1.5, 3], [3, 1.5], 1.5, 3]]
        found = self.flows({"groups": f"t (group-by :g {aggregates}) (sort :g)"}, t=rows)["groups"]
        self.assertEqual(found, [dict(zip(names, row, strict=False)) for row in expected])

    def test_sql_reads_columns_and_gives_records(self):
        rows = [{"id": 1, "total": "1.10", "day": "1970-01-02", "tags": ["a"]}, {"id": "2", "total": 2.2, "day": 0}, {"id": 3, "total": ""}]
        flows = {
            "typed": """t (columns :id 'bigint :total "decimal(12,2)" :day 'date :tags 'json)""",
            "running": """(sql "SELECT id, sum(total) OVER (ORDER BY id) AS total, day::text AS day, tags
                FROM Typed WHERE id < $n::bigint ORDER BY id DESC")
                (map (lambda (row) (assoc row :next (+ (get row :id) 1))))""",
        }
        for options in [[], ["--processes", "2"]]:
            found = self.flows(flows, "-D", "n=3", *options, t=rows)
            self.assertIn({"id": 1, "total": 1.1, "day": 86_400_000, "tags": ["a"]}, found["typed"])
            self.assertEqual(
                found["running"],
                [
                    {"id": 2, "total": 3.3, "day": "1970-01-01", "tags": None, "next": 3},
                    {"id": 1, "total": 1.1, "day": "1970-01-02", "tags": ["a"], "next": 2},
                ],
            )

    def test_enrich_side_and_csv(self):
        self.write("names.jsonl", lines_of([{"id": 1, "name": "Ada"}]))
        program = self.program(
            """(flow f t (side :odd (distributed-path "odd") (lambda (r) (not (= (get r :id) 2))))
            (enrich (table (distributed-files "names.jsonl") :key :id) :on :id :missing 'drop) (flat-map (lambda (r) [r r])))
            (sink f (stdout :format 'csv :header true))""",
            t=[{"id": 1}, {"id": 2}, {"id": 3}],
        )
        self.assertEqual(self.weir("run", program, "--quiet").stdout.splitlines(), ["id,name", "1,Ada", "1,Ada"])
        self.assertEqual(records_in(self.directory / "odd"), [{"id": 1}, {"id": 3}])

    def test_parquet_is_written_and_read(self):
        rows = [{"id": number, "name": f"n{number}"} for number in range(3)]
        self.weir(
            "run",
            self.program("""(sink t (distributed-path "table" :format 'parquet :columns [[:id 'integer] [:name 'string]]))""", t=rows),
        )
        program = self.program(
            """(source p (distributed-files "table/*.parquet" :format 'parquet)) (flow f p (sort :id)) (sink f (stdout))"""
        )
        self.assertEqual([json.loads(line) for line in self.weir("run", program, "--quiet").stdout.splitlines()], rows)


class Fields(WithPrograms):
    ORDERS = '{"user": 9, "cents": 1}\n{"user": 1, "cents": 2}\n{"user": 2, "cents": 3, "note": "gift"}\n'

    def with_users(self, clauses, types=":types 'infer"):
        self.write("users.csv", "id,country\n1,DE\n2,FR\n3,JP\n")
        users = f"""(source users (distributed-files "users.csv" :format 'csv :header true {types}))"""
        return self.program(f"{users} {clauses}", orders=self.ORDERS)

    def test_a_misspelled_field_is_an_error(self):
        join = "(left-join (orders :user) (users :id))"
        for flow, expected in [
            ("(join (orders :usr) (users :id))", "'orders.jsonl' has a field 'usr'"),
            (f"{join} (group-by :contry (aggregate :n (count)))", "'orders.jsonl' or 'users.csv' has a field 'contry'"),
            (f"{join} (group-by :country (aggregate :n (sum :cnts)))", "did you mean 'cents'?"),
            (f"{join} (top 1 :by (descending :cnts))", "has a field 'cnts'"),
            (f"{join} (distinct :usr)", "has a field 'usr'"),
            (f"{join} (columns :cnts 'bigint)", "has a field 'cnts'"),
            (f"{join} (group-by :country (aggregate :total (count))) (sort :cents)", "Their fields are country, total"),
            ("(join (orders :user) (users :id) (lambda (a b) (get b :contry)))", "has a field 'contry'"),
        ]:
            self.assertIn(expected, self.weir("run", self.with_users(f"(flow r {flow}) (sink r (stdout))"), code=2).stderr)

    def test_correct_fields_cause_no_warning(self):
        flow = """(left-join (orders :user) (users :id)) (filter (lambda (r) (not (get r :void nil)))) (sort :note)
            (group-by [:country (lambda (r) 1)] (aggregate :n (count))) (sort :key-2 :n)
            (map (lambda (r) {:new (get r :n)})) (sort :new)"""
        self.assertNotIn("warning", self.weir("run", self.with_users(f"(flow r {flow}) (sink r (stdout))")).stderr)

    def test_a_join_of_text_with_numbers_is_an_error(self):
        done = self.weir("run", self.with_users("(flow r (join (orders :user) (users :id))) (sink r (stdout))", types=""), code=2)
        self.assertIn("the right key :id is text and the left key :user is a number", done.stderr)

    def test_an_outer_join_is_written_as_csv_with_empty_cells(self):
        sink = """(sink r (distributed-path "out" :format 'csv :header true))"""
        program = self.with_users(f"(flow r (full-join (orders :user) (users :id)) (sort :cents)) {sink}")
        for options in [[], ["--processes", "2"]]:
            self.weir("run", program, "--overwrite", *options)
            text = "".join(part.read_text() for part in sorted((self.directory / "out").glob("part-*")))
            self.assertEqual(text, "id,country,user,cents,note\n3,JP,,,\n,,9,1,\n1,DE,1,2,\n2,FR,2,3,gift\n")

    def test_a_csv_file_that_is_read_as_json_gets_advice(self):
        self.write("table.csv", "id,country\n1,DE\n")
        program = self.program('(source t (distributed-files "table.csv")) (sink t (stdout))')
        self.assertIn("give its source :format 'csv", self.weir("run", program, code=1).stderr)
        self.assertIn("read it with read_csv", self.weir("sql", "FROM read_json('table.csv')", code=1).stderr)


class Errors(WithPrograms):
    ROWS = '{"n":1}\n{"n":0}\nbroken\n{"n":"x"}\n{"n":2}\n'
    CLAUSES = """(flow f t (flat-map (lambda (r) [1 (get r :n)])) (map (lambda (n) {:n (+ n 0)}))
        (sort :n) (map (lambda (r) (/ 2 (get r :n)))))
        (sink f (distributed-path "kept" :format 'json)) (sink t (distributed-path "copy"))"""

    def test_a_failure_shows_its_line_and_commits_no_sink(self):
        for options in [[], ["--processes", "2"]]:
            error = self.weir(
                "run", self.program(self.CLAUSES.replace("kept", "lost").replace("copy", "other"), t=[{"n": 0}]), *options, code=1
            ).stderr
            self.assertRegex(error, r'(?s)flow\.fl:3:36.*division-by-zero.*the record \{"n":0\}')
            self.assertEqual([*self.directory.glob("lost/*"), *self.directory.glob("other/*")], [])
        error = self.weir(
            "run", self.program("(flow f t (group-by [] (aggregate :n (sum :n)))) (sink f (stdout))", t=[{"n": 1}, {"n": "x"}]), code=1
        ).stderr
        self.assertRegex(error, r"(?s)flow\.fl:2:43.*sum.*line 2 of .*t\.jsonl")

    def test_failed_records_are_skipped_or_kept(self):
        for policy, options in [("'skip", []), ('(dead-letter (distributed-path "rejected"))', ["--processes", "2"])]:
            done = self.weir("run", self.program(f":on-error {policy} {self.CLAUSES}", t=self.ROWS), "--json", "--overwrite", *options)
            self.assertEqual(records_in(self.directory / "kept"), [2, 2, 2, 2, 1])
            self.assertEqual(json.loads(done.stdout)["jobs"][0]["rejectedRecords"], 3)
        rejected = [line.get("record", line.get("value")) for line in records_in(self.directory / "rejected")]
        self.assertEqual(canonical(rejected), canonical(["broken", {"n": "x"}, {"n": 0}]))

    def test_check_reports_what_cannot_be_planned(self):
        table = "(flow c t (columns :n 'bigint)) "
        for clauses, message in [
            (table + '(flow f (sql "SELECT \\"n\\", nope FROM c"))', r"(?s)flow\.fl:2:61.*unknown column 'nope'"),
            (table + '(flow f (sql "DROP TABLE c"))', "exactly one query"),
            (table + "(flow f (sql \"FROM c, 'x.csv'\"))", "cannot read a file"),
            ("(flow f t (columns :n 'bigginteger))", "bigginteger"),
            ("(flow f t (group-by :n (aggregate :x (first :n))))", "first needs a window"),
            ('(flow f (join (t :n) (t :n) :to "1 h"))', "t is a lookup"),
            ('(flow f t) (sink t (distributed-path "./a/b/"))', "overlaps"),
        ]:
            done = self.weir("check", self.program(clauses + ' (sink f (distributed-path "a"))', t=[]), code=2)
            self.assertRegex(done.stdout + done.stderr, message)


class Functions(WithPrograms):
    ADD = "CREATE FUNCTION plus(a BIGINT, b BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (a b) (when a (+ a (or b 100))))';"

    def rows(self, text, *options):
        return self.weir("sql", "--format", "csv", text, *options).stdout.splitlines()[1:]

    def test_a_lambda_is_called_in_any_clause_and_on_workers(self):
        query = "SELECT plus(i % 2, NULL) AS k, sum(plus(i, 1)), plus(NULL, 1) FROM range(5000) t(i)"
        query += " WHERE plus(i, i) >= 2 GROUP BY 1 ORDER BY plus(k, 0)"
        for options in [[], ["--processes", "2"]]:
            self.assertEqual(self.rows(self.ADD + query, *options), [f"100,{sum(range(3, 5000, 2))},", f"101,{sum(range(2, 5001, 2))},"])

    def test_values_of_every_type_pass_through(self):
        values = {
            "BOOLEAN": "true",
            "INTEGER": "-7",
            "DOUBLE": "NaN",
            "DECIMAL(12,2)": "-1.10",
            "DECIMAL(38,0)": "1" + "0" * 30,
            "TEXT": "a text that is not inline",
            "JSON": "[1]",
            "DATE": "1969-12-31",
            "TIME": "01:02:03",
            "TIMESTAMP": "2024-02-29 01:02:03.004",
            "INTERVAL": "01:00:00",
        }
        text = "".join(
            f"CREATE FUNCTION f{n}(x {name}) RETURNS {name} AS $$(lambda (x) x)$$ LANGUAGE fluent;" for n, name in enumerate(values)
        )
        calls = ", ".join(
            f"f{n}('{value}'::{name}) = '{value}'::{name}" if name != "JSON" else f"f{n}('{value}')::text = '{value}'"
            for n, (name, value) in enumerate(values.items())
        )
        self.assertEqual(self.rows(f"{text} SELECT {calls}"), [",".join(["true"] * len(values))])

    def test_a_function_is_replaced_and_dropped(self):
        replace = 'CREATE OR REPLACE FUNCTION plus() RETURNS TEXT LANGUAGE fluent AS $$(lambda () "new")$$;'
        self.assertEqual(self.rows(f"{self.ADD} {replace} DROP FUNCTION IF EXISTS other; SELECT plus() FROM range(2)"), ["new", "new"])
        self.assertIn("unknown-function", self.weir("sql", f"{self.ADD} DROP FUNCTION plus; SELECT plus(1, 2)", code=2).stderr)

    def test_errors(self):
        for body, call, code, message in [
            ('(lambda (a) "1")', "f(1)", 1, "must return INTEGER, but it returned a string"),
            ("(lambda (a) 3000000000)", "f(1)", 1, "must return INTEGER"),
            ("(lambda (a) (/ 1 a))", "f(0)", 1, r"(?s)line 1, column 13 of the function f.*f\(0\)"),
            ("(lambda (a) (letrec ((spin (lambda () (count (range 10000)) (spin)))) (spin)))", "f(1)", 1, "step-limit"),
            ("(lambda (a) (plsu a))", "1", 2, "plsu"),
            ("(lambda (a b) a)", "1", 2, "as many parameters"),
            ("(lambda (a) a)", "f(1.5)", 2, "expected BIGINT"),
            ("(lambda (a) a)", "f()", 2, "takes 1 argument"),
        ]:
            done = self.weir("sql", f"CREATE FUNCTION f(a BIGINT) RETURNS INTEGER LANGUAGE fluent AS '{body}'; SELECT {call}", code=code)
            self.assertRegex(done.stderr, message)


class Cluster(WithCluster):
    def test_a_dataflow_is_submitted(self):
        shop = Shop(self)
        self.weir("submit", self.write("shop.fl", shop.program("submitted")), "--wait")
        shop.check(self, "submitted")
