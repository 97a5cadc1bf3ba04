"""Compares jsonb, UUID, CHAR(n) and arrays with PostgreSQL, through each kind of stored relation."""
import json
import random

import harness
import nodes
import pgwire
import postgres_server

UUID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
COLUMNS = "id uuid PRIMARY KEY, code char(4), meta jsonb"
SCALARS = r'null true false 1 1.0 -2.5 -25e-1 9 10 0.1E+2 1e-02 0.010 -0.0 0 "a" "\u0061" "a!" "a\"" "1"'.split()
RELATIONS = ["file", "plain", "batch", "live", "remote", "captured"]


def document(chance, depth=2):
    """Returns JSON text with arbitrary spaces, orders, spellings and repeated keys."""
    kind = chance.randrange(3) if depth else 0
    if not kind:
        return chance.choice(SCALARS)
    parts = [(f'"{chance.choice("ab1")}": ' if kind == 2 else "") + document(chance, depth - 1) for _ in range(chance.randrange(4))]
    return " [{"[kind] + chance.choice([",", " , "]).join(parts) + " ]}"[kind]


class SQLTypes(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        server = cls.enterClassContext(postgres_server.Server())
        server.sql("CREATE ROLE trusted SUPERUSER LOGIN")
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=[*nodes.SQL, "--allow-hosts", f"127.0.0.1:{server.port}"])
        cls.addClassCleanup(cls.node.start().stop)
        cls.sql = cls.enterClassContext(pgwire.Connection(cls.node.sql_port))
        cls.postgres = cls.enterClassContext(pgwire.Connection(server.port, "trusted", database="postgres"))
        cls.postgres.run(f"""CREATE TYPE tier AS ENUM ('low', 'high'); CREATE TABLE t ({COLUMNS}, tier tier);
                             INSERT INTO t VALUES ('{UUID}', 'ab', '[5]', 'low')""")
        path = cls.write("t.jsonl", json.dumps({"id": UUID, "code": "ab ", "meta": [5]}) + "\n")
        login = f"url = '{server.url(user='trusted')}', table_name = 'public.t'"
        cls.sql.run(f"""CREATE TABLE file ({COLUMNS}) WITH (path = '{path}'); CREATE VIEW plain AS FROM file;
            CREATE MATERIALIZED VIEW batch AS FROM plain; CREATE TABLE log ({COLUMNS}) WITH (path = '{path}', follow = true);
            CREATE MATERIALIZED VIEW live AS SELECT id, code, meta, count(*) FROM log GROUP BY ALL;
            CREATE TABLE remote WITH (connector = 'postgres', {login}); CREATE TABLE changes WITH (connector = 'postgres-cdc', {login});
            CREATE MATERIALIZED VIEW captured AS FROM changes""")

    def test_declared_types_reach_the_client_and_decide_comparisons(self):
        queries = [("SELECT id, meta, meta[0], id::text, meta::json FROM {}",), (f"SELECT id FROM {{}} WHERE id = '{UUID}'",),
                   ("SELECT id FROM {} WHERE id = $1", UUID.replace("-", "")), ("SELECT id FROM {} WHERE code = $1", "ab  "),
                   ("SELECT id FROM {} WHERE meta = $1 AND meta @> $2 AND meta #>> $3 = '5'", "[ 5.0 ]", "5", "{0}"),
                   ("SELECT id FROM {} WHERE id BETWEEN $1 AND $1", UUID), (f"SELECT id FROM {{}} WHERE id BETWEEN id AND '{UUID}'",),
                   ("SELECT atttypid FROM pg_attribute WHERE attrelid = '{}'::regclass AND attname IN ('id', 'meta') ORDER BY 1",)]
        for query, *values in queries:
            expected = self.postgres.run(query.format("t"), *values, binary=True)
            for relation in RELATIONS:
                with self.subTest(query.format(relation)):
                    self.assertEqual(self.sql.run(query.format(relation), *values, binary=True), expected)

    def test_an_enum_keeps_its_order_in_tables_and_views(self):
        for relation in "remote", "captured":
            self.sql.notices.clear()
            self.assertEqual(self.sql.query(f"SELECT max(tier) FROM {relation} WHERE tier < 'high'"), [("low",)])
            self.assertEqual(self.sql.notices, [])

    def test_a_batch_view_reads_the_current_rows_of_a_captured_table(self):
        self.sql.run("CREATE MATERIALIZED VIEW hourly WITH (refresh = '1 h') AS SELECT code FROM changes")
        self.assertEqual(self.sql.query("TABLE hourly"), [("ab",)])

    def test_a_connection_reads_the_current_rows_of_a_captured_table(self):
        self.assertEqual(self.sql.query("SELECT code FROM changes"), [("ab",)])
        self.assertEqual(self.sql.query("SET LOCAL mode = 'batch'; SELECT code FROM changes"), [("ab",)])

    def test_operators_agree_on_random_documents(self):
        chance = random.Random(1)
        rows = ", ".join(f"({number}, '{document(chance)}')" for number in range(70))
        pairs, containers = "FROM d x(i, a), d y(k, b)", "jsonb_typeof(a) IN ('array', 'object')"
        queries = [f"SELECT json_build_array(a = b, a <> b, a @> b, a <@ b, a || b, nullif(a, b), a[0] || b, a[0] @> b) "
                   f"{pairs} ORDER BY i, k",
                   f"SELECT json_build_array(a < b, a >= b, b BETWEEN a AND '9') {pairs} WHERE NOT {containers} ORDER BY i, k",
                   "SELECT json_build_array(a ? 'a', a ? '1', a ?| ARRAY['a', 'b'], a ?& '{a,b}', a #> ARRAY['1', 'a']) FROM d ORDER BY i",
                   f"SELECT json_build_array(a - 'a', a - ARRAY['b', '1']) FROM d WHERE {containers} ORDER BY i",
                   "SELECT json_build_array(a - 0, a - -1, a - 2, a - -3) FROM d WHERE jsonb_typeof(a) = 'array' ORDER BY i",
                   "SELECT min(i) FROM d GROUP BY a ORDER BY 1", "SELECT count(DISTINCT a) FROM d",
                   "SELECT count(*) FROM d x JOIN d y USING (a)", "SELECT count(*) FROM (SELECT a FROM d UNION SELECT a FROM d) u"]
        for peer in self.sql, self.postgres:
            peer.run(f"CREATE TEMP TABLE d (i int, a jsonb); INSERT INTO d VALUES {rows}, (-1, NULL)")
        for query in queries:
            with self.subTest(query):
                for (found,), (expected,) in zip(self.sql.query(query), self.postgres.query(query), strict=True):
                    self.assertEqual(json.loads(found), json.loads(expected))

    def test_the_work_of_a_containment_test_is_limited(self):
        self.assertEqual(self.sql.error("SELECT j @> j FROM (SELECT jsonb_agg(i) AS j FROM range(100000) t(i)) s").sqlstate, "54000")

    def test_arrays_have_the_same_text_and_order(self):
        for query in [r"""SELECT ARRAY['a', '', 'Null', NULL, 'b c', 'd"', 'e\', '{', 'é']::text, ARRAY[true]::text, NULL::int[]::text""",
                      "SELECT concat('{}'::int[], ARRAY[1.50]), cardinality(ARRAY[1]), array_length(ARRAY[1], 1), ntile(2) OVER ()",
                      "SELECT array_agg(DISTINCT x), string_agg(DISTINCT x, '') FROM (VALUES ('b'), (NULL), ('a'), ('b')) v(x)"]:
            found, expected = self.sql.run(query), self.postgres.run(query)
            self.assertEqual((found.rows, found.types), (expected.rows, expected.types))

    def test_optional_words_that_tools_send_are_accepted(self):
        self.sql.run("CREATE LOCAL TEMPORARY TABLE scratch (a INT) ON COMMIT PRESERVE ROWS; INSERT INTO scratch VALUES (1)")
        self.assertEqual(list(self.sql.copy("COPY scratch TO STDIN")), [b"1\n"])
        plan = self.sql.query("EXPLAIN (ANALYZE false, VERBOSE, FORMAT TEXT) TABLE scratch")
        self.assertEqual(plan, self.sql.query("EXPLAIN TABLE scratch"))
