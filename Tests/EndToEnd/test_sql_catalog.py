"""Stored tables, views, functions and secrets, on connections and in submitted jobs."""
import base64
import concurrent.futures
import http.server
import json
import os
import subprocess
import threading
import unittest
import unittest.mock

import harness
import librdkafka
import nodes
import pgwire
import serving
from limits import WAIT_SECONDS
from postgres_server import Server

RELEASED = harness.ROOT / "Tests/Released/sql-catalog/data.jsonl"
PASSWORD = "correct-horse-0815"
OPTIONS = [*nodes.SQL, "--slots", "8", "--allow-hosts", "127.0.0.1"]
GRANTS = {"admin": "role=admin", "read": "role=read", "write": "role=write", "own": "program=own.sql"}
TWICE = "FUNCTION twice(n BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (n) (* %d n))'"


def token(name):
    return name.ljust(20, "-")


class WithCatalog(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        tokens = cls.write("tokens", "".join(f"{token(name)} {grant} # {name}\n" for name, grant in GRANTS.items()))
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, WEIR_TOKEN=token("admin")))
        return [nodes.Node(harness.WEIR, cls.directory / "node", options=[*OPTIONS, "--http-tokens", tokens]).start()]

    def connect(self, user="admin", node=0):
        return self.enterContext(pgwire.Connection(self.nodes[node].sql_port, user, token(user)))

    def ask(self, user, method, path, body=None):
        return serving.request(self.nodes[0].http, method, path, body, {"Authorization": f"Bearer {token(user)}"})

    def job(self, job):
        return self.ask("admin", "GET", f"/v1/jobs/{job}").json

    def setUp(self):
        for space in ("sql-secret", "sql:catalog"):
            self.ask("admin", "DELETE", f"/v1/data/{space}")
        self.sql = self.connect()
        self.path = self.write("orders.csv", "id,total,note\n1,10,a\n2,20,b\n")
        self.sql.run(f"CREATE TABLE orders WITH (path = '{self.path}')")

    def refuses(self, state, *statements, saying="", on=None):
        for statement in statements:
            with self.subTest(statement[:200]):
                error = (on or self.sql).error(statement)
                self.assertEqual(error.sqlstate, state, error)
                self.assertIn(saying, str(error))
                self.assertNotIn(PASSWORD, str(error.fields))

    def output(self, name):
        return sorted(line for part in (self.directory / name).glob("part*") for line in part.read_text().splitlines())


class Catalog(WithCatalog):
    def test_another_connection_sees_stored_objects_but_no_temporary_ones(self):
        self.sql.run(f"""CREATE SCHEMA shop; CREATE {TWICE % 2}; SET search_path = shop;
                         CREATE OR REPLACE VIEW Big (n) AS SELECT twice(total) FROM orders WHERE id = 2; CREATE TEMP TABLE own (a INT)""")
        other = self.connect("read")
        self.assertEqual(other.query("SELECT shop.big.n, twice(1) FROM shop.big"), [("40", "2")])
        self.assertEqual(other.query("SHOW TABLES"), [("orders", "table"), ("shop.big", "view")])
        self.assertEqual(other.query("SHOW CREATE TABLE orders"),
                         [("orders", f"CREATE TABLE orders WITH (path = '{self.path}')", "postgres")])

    def test_later_and_temporary_objects_do_not_change_a_stored_view(self):
        self.sql.run(f"""CREATE SCHEMA shop; CREATE {TWICE % 2}; CREATE VIEW shop.v AS SELECT twice(max(id)) AS n FROM orders;
                         CREATE TEMP VIEW orders AS SELECT 100 AS id; CREATE TEMP {TWICE % 3}""")
        self.assertEqual(self.sql.query("SELECT twice(id), n FROM orders, shop.v"), [("300", "4")])
        self.refuses("42P17", "CREATE VIEW w AS SELECT * FROM orders", "CREATE VIEW w AS SELECT twice(1)", saying="temporary")
        self.sql.run("""DROP VIEW orders; SET search_path = shop, public; CREATE VIEW w AS SELECT max(id) FROM orders;
                        CREATE VIEW shop.orders AS SELECT 7 AS id""")
        self.assertEqual(self.sql.query("SELECT * FROM w, orders"), [("2", "7")])

    def test_columns_are_fixed_at_creation(self):
        self.sql.run(f"""CREATE VIEW direct AS SELECT * FROM '{self.path}'; CREATE VIEW a AS SELECT 1 AS x FROM orders;
                         CREATE VIEW b AS SELECT DISTINCT * FROM a; CREATE OR REPLACE VIEW a AS SELECT 1 AS x, id FROM orders""")
        self.assertEqual(self.sql.query("SELECT * FROM b"), [("1",)])
        self.path.write_text("new,note,total,id\nx,c,30,3\n")
        self.assertEqual(self.sql.query("TABLE orders UNION ALL TABLE direct"), [("3", "30", "c")] * 2)
        self.path.write_text("id,total,note\n4,40,7\n")
        self.assertEqual(self.sql.value("SELECT upper(note) FROM orders"), "7")
        self.refuses("42P17", "SELECT * FROM direct", saying="'note'")

    def test_a_stored_table_reads_what_a_temporary_one_reads(self):
        self.write("hive/day=2026-01-02/a.jsonl", '{"a":{"b":[1,2]},"at":"2026-01-02 03:04:05","c":null}\n')
        self.write("bare.csv", "1;2,5;31/01/2026\n3;4,5;01/02/2026\n")
        self.sql.run(f"COPY (SELECT 1::SMALLINT AS n, [1.5] AS l, {{'x': 'y'}} AS s) TO '{self.directory}/a.parquet'")
        for columns, path in [("", "hive/*/*.jsonl', filename = 'true"), ("(c TEXT, d AS 1)", "hive/*/*.jsonl"), ("", "bare.csv"),
                              ("", "a.parquet"), ("", "orders.csv', types = {'id': 'TEXT'}, header = 'true")]:
            with self.subTest(path):
                body = f"{columns} WITH (path = '{self.directory}/{path}')"
                self.sql.run(f"CREATE OR REPLACE TABLE s {body}; CREATE OR REPLACE TEMP TABLE t {body}")
                self.assertEqual(self.sql.run("SELECT * FROM s"), self.sql.run("SELECT * FROM t"))

    def test_dependents_are_protected(self):
        self.sql.run(f"""CREATE {TWICE % 2}; CREATE VIEW a AS SELECT twice(id) AS x FROM orders; CREATE SCHEMA s;
                         CREATE VIEW s.b AS SELECT x FROM a; CREATE VIEW c AS SELECT a.x FROM a, s.b""")
        self.refuses("2BP01", "DROP TABLE orders", "DROP FUNCTION twice", "DROP SCHEMA s", "CREATE OR REPLACE VIEW a AS SELECT 1 AS y")
        self.refuses("42P17", "CREATE OR REPLACE VIEW a AS SELECT x FROM c", "CREATE OR REPLACE VIEW c AS SELECT * FROM c")
        self.refuses("42809", "DROP VIEW orders", "DROP MATERIALIZED VIEW a", "REFRESH MATERIALIZED VIEW a",
                     "CREATE OR REPLACE VIEW orders AS SELECT 1")
        self.refuses("42P07", "CREATE VIEW a AS SELECT 1")
        self.refuses("42P01", "DROP VIEW c, missing")
        self.sql.run("DROP VIEW IF EXISTS missing; CREATE VIEW IF NOT EXISTS a AS SELECT 1; DROP VIEW s.b, a CASCADE")
        self.assertEqual(self.sql.query("SHOW TABLES"), [("orders", "table")])

    def test_a_refusal_names_an_alternative(self):
        self.sql.run(f"CREATE TABLE log (id INT) WITH (path = '{self.path}', follow = true)")
        self.refuses("0A000", "CREATE TABLE t (a INT)", "CREATE TABLE t AS SELECT 1", "SELECT 1 INTO t", saying="CREATE TEMPORARY TABLE")
        self.refuses("0A000", "UPDATE orders SET id = 1", "DELETE FROM orders", saying="system that holds them")
        self.refuses("0A000", f"COPY (SELECT * FROM log) TO '{self.directory}/copy'", saying="weir submit")
        self.refuses("0A000", "CREATE INDEX ON orders (id)", saying="order_by")
        self.refuses("42P17", "CREATE TABLE t (a INT) WITH (path = 'orders.csv')", "CREATE VIEW v AS FROM 'orders.csv'",
                     "CREATE MATERIALIZED VIEW v AS FROM read_csv('orders.csv')", saying="absolute")
        self.refuses("54000", f"CREATE VIEW {'n' * 256} AS SELECT 1",
                     *(f"CREATE {kind} v AS SELECT '{'x' * (256 << 10)}' AS a" for kind in ("VIEW", "TEMP VIEW")))
        local = subprocess.run([harness.WEIR, "sql", f"CREATE SECRET s AS '{PASSWORD}'"], capture_output=True, text=True,
                               timeout=WAIT_SECONDS)
        self.assertIn("weir node --sql", local.stderr)
        self.assertNotIn(PASSWORD, local.stderr)

    def test_secrets_columns_and_scripts_have_size_limits(self):
        self.sql.run(f"CREATE SECRET largest AS '{'x' * (64 << 10)}'")
        self.refuses("54000", f"CREATE SECRET larger AS '{'x' * ((64 << 10) + 1)}'")
        self.refuses("54000", "CREATE VIEW wide AS SELECT " + ", ".join(f"1 AS c{number}" for number in range(1665)), saying="1664")
        for number in range(5):
            self.sql.run(f"CREATE VIEW v{number} AS SELECT /* {'x' * (220 << 10)} */ 1 AS c{number}")
        self.refuses("54000", "CREATE MATERIALIZED VIEW large AS FROM v0, v1, v2, v3, v4", saying="1 MiB")

    def test_the_temporary_objects_of_a_connection_are_limited(self):
        self.refuses("54000", "CREATE TEMP TABLE large AS SELECT repeat('x', 1 << 20) || i FROM range(70) t(i)", saying="64 MiB")
        self.sql.run("".join(f"CREATE TEMP VIEW v{number} AS SELECT 1;" for number in range(256)))
        self.refuses("54000", "CREATE TEMP VIEW more AS SELECT 1", saying="256")

    def test_a_materialized_view_is_checked_before_it_is_stored(self):
        self.sql.run(f"CREATE TABLE log (id INT) WITH (path = '{self.path}', follow = true)")
        for rest, word in [("AS SELECT 'é', nope FROM log", "nope"), ("WITH (fresh = '1 s') AS TABLE log", "fresh"),
                           ("WITH (freshness = '1 ms') AS TABLE log", "freshness"), ("WITH (order_by = 'x') AS TABLE log", "order_by"),
                           ("WITH (refresh = 'often') AS TABLE orders", "refresh"), ("(a, extra) AS TABLE log", "extra")]:
            statement = f"CREATE MATERIALIZED VIEW v {rest}"
            self.assertEqual(self.sql.error(statement).position, statement.index(word) + 1, statement)
        self.refuses("0A000", "CREATE MATERIALIZED VIEW v AS SELECT * FROM weir.views", "CREATE MATERIALIZED VIEW v AS TABLE pg_class",
                     "SET state_ttl = '1 h'; CREATE MATERIALIZED VIEW v AS SELECT DISTINCT id FROM log")
        self.assertEqual(self.sql.query("SHOW MATERIALIZED VIEWS"), [])

    def test_the_inputs_of_a_materialized_view_cannot_change(self):
        self.sql.run(f"""CREATE TABLE log (id INT, total INT, note TEXT) WITH (path = '{self.path}', follow = true); CREATE {TWICE % 2};
                         CREATE VIEW doubled AS SELECT twice(total) AS n FROM log; SET TIME ZONE 'Asia/Tokyo'""")
        view = "MATERIALIZED VIEW v (n, hour) AS SELECT sum(n), extract(hour FROM to_timestamp(0))::INT FROM doubled"
        self.sql.run(f"CREATE {view}")
        job = self.sql.query("SELECT job FROM weir.views")
        self.sql.run(f"CREATE OR REPLACE {view}; CREATE OR REPLACE {TWICE % 2}")
        self.assertEqual(self.sql.query("SELECT job FROM weir.views"), job)
        self.assertEqual(self.connect("read").query("SELECT n, hour FROM v"), [("60", "9")])
        self.sql.run("DROP TABLE log CASCADE")

    def test_a_materialized_view_warns_of_what_does_not_stay_current(self):
        self.sql.run(f"""CREATE TABLE log (id INT, total INT, note TEXT) WITH (path = '{self.path}', follow = true);
            CREATE MATERIALIZED VIEW v AS SELECT id FROM log JOIN orders USING (id) WHERE id < 1000 -- all
            ORDER BY id; CREATE MATERIALIZED VIEW w AS SELECT id FROM orders ORDER BY id DESC LIMIT 1""")
        self.assertEqual(self.sql.query("TABLE w"), [("2",)])
        for text in ("changes to 'orders'", "ORDER BY", "changes only with REFRESH", "to follow them, read"):
            self.assertEqual(sum(text in notice.message for notice in self.sql.notices), 1, text)
        self.sql.run("DROP TABLE log CASCADE")

    def test_a_table_that_cannot_be_read_is_reported(self):
        for options, text in [("connector = 'stdin'", "standard input"), ("connector = 'files'", "no path"),
                              (f"path = '{self.path}', heder = true", "header")]:
            self.sql.run(f"CREATE OR REPLACE TABLE t (id INT) WITH ({options})")
            self.assertIn(text, self.sql.notices[-1].message)
            self.assertIn(text, str(self.sql.error("TABLE t")))

    def test_a_definition_takes_credentials_only_from_secrets(self):
        table = "CREATE TABLE t (a INT) WITH (connector = 'postgres', table_name = %s)"
        self.sql.run(f"CREATE SECRET s AS '{PASSWORD}'")
        self.refuses("42P17", table % f"'t', password = '{PASSWORD}'", table % f"'t', url = 'postgresql://u:{PASSWORD}@127.0.0.1/d'",
                     table % "SECRET s", f"CREATE VIEW v AS FROM orders /*+ OPTIONS('password' = '{PASSWORD}') */")
        self.refuses("42601", f"CREATE SECRET t '{PASSWORD}'", f"CREATE SECRET '{PASSWORD}'", f"CREATE SECRET t AS x '{PASSWORD}'")
        self.refuses("42704", table % "'t', password = SECRET missing")
        self.sql.run(table % "'t', password = SECRET s")
        self.refuses("2BP01", "DROP SECRET s")
        self.assertEqual(self.sql.query("SHOW SECRETS"), [("s",)])

    def test_a_path_that_seems_to_have_credentials_must_be_a_secret(self):
        url = f"http://{self.nodes[0].http}/healthz?key={PASSWORD}"
        self.refuses("42P17", f"CREATE TABLE t (a TEXT) WITH (path = '{url}', format = 'csv')")

        self.sql.run(f"CREATE SECRET s AS '{url}'; CREATE TABLE t (a TEXT) WITH (path = SECRET s, format = 'csv')")

        self.refuses("42P17", f"CREATE SECRET local AS '{self.path}'; CREATE TABLE u (a TEXT) WITH (path = SECRET local)")
        reader = self.connect("read")
        for query in "SHOW CREATE TABLE t", "EXPLAIN FROM t", "FROM t", "SELECT a::INT FROM t":
            try:
                shown = reader.query(query)
            except pgwire.Error as error:
                shown = error
            self.assertNotIn(PASSWORD, str([shown, reader.notices, self.sql.notices]))

    def test_credentials_in_a_header_or_a_url_are_refused(self):
        table = f"CREATE OR REPLACE TABLE t (a INT) WITH (connector = 'http', url = 'http://{self.nodes[0].http}/%s)"
        reader = self.connect("read")
        for options in (*(f"?a=1&{name}={PASSWORD}'" for name in ["api_key", "access_token", "key", "Auth"]),
                        *(f"', headers = {{'Accept': 'a', '{name}': '{PASSWORD}'}}" for name in ["Cookie", "X-Session-Id"]),
                        f"?api_key=' || '{PASSWORD}'", f"', headers = {{'Cookie': concat('a=', '{PASSWORD}')}}",
                        f"', headers = {{'Cookie': \"{PASSWORD}\"}}",
                        f"', 'headers.x-user' = 'Bearer ' || '{PASSWORD}'"):
            self.refuses("42P17", table % options)
        self.sql.run(table % "?author=a@b&code=DE', headers = {'Accept': 'text/csv', 'X-Partition-Key': 'a'}")
        self.assertEqual(reader.query("SHOW CREATE TABLE t"), self.sql.query("SHOW CREATE TABLE t"))

    def test_a_password_with_the_delimiters_of_a_url_is_refused(self):
        self.refuses("42P17", *(f"""CREATE TABLE t (a INT) WITH (connector = 'postgres', table_name = 't',
                                url = 'postgresql://127.0.0.1:{self.nodes[0].sql_port}{mark}{PASSWORD}@{self.nodes[0].http}/d')"""
                                for mark in "?/"), saying="contains credentials")

    def test_any_header_can_be_a_secret(self):
        received = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                received.append(self.headers["X-Team"])
                self.send_response_only(204)
                self.end_headers()

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.sql.run(f"""CREATE SECRET s AS '{PASSWORD}'; CREATE TABLE t (a INT)
                         WITH (connector = 'http', url = 'http://127.0.0.1:{server.server_port}', headers = {{'X-Team': SECRET s}})""")

        job = self.submit("send.sql", "SET mode = stream; INSERT INTO t SELECT id FROM orders")

        self.assertEqual(serving.eventually(lambda: received, "a request arrives")[0], PASSWORD)
        self.assertNotIn(PASSWORD, str([self.job(job), self.weir("logs", job), self.sql.query("SHOW CREATE TABLE t")]))

    def test_only_an_admin_sees_the_credentials_of_a_table_in_a_program(self):
        self.sql.run(f"""CREATE TABLE log (id INT) WITH (path = '{self.write("empty.jsonl", "")}', follow = true)""")
        job = self.submit("send.sql", f"""CREATE TABLE t (id INT) WITH (connector = 'http',
            url = 'http://{self.nodes[0].http}/?api_key={PASSWORD}', headers = {{'X-Auth-Key': '{PASSWORD}'}});
            INSERT INTO t FROM log""", "--from-start")

        shown = [self.ask(user, "GET", f"/v1/jobs/{job}/program").json["source"].count(PASSWORD) for user in ("admin", "read")]

        self.assertEqual(shown, [2, 0])

    def test_only_an_admin_sees_the_credentials_in_parameters(self):
        ordinary = {"key": "id", "page": "http://127.0.0.1/?page=2", "session-gap": "5m"}
        given = ordinary | {"cookie": PASSWORD, "url": f"http://127.0.0.1/?api_key={PASSWORD}"}
        job = self.submit("given.fl", " ".join(f'(param "{name}")' for name in given),
                          *(word for name, value in given.items() for word in ("-D", f"{name}={value}")))

        admin, reader = (self.ask(user, "GET", f"/v1/jobs/{job}/program").json for user in ("admin", "read"))

        self.assertEqual((admin["args"], admin["secrets"]), (given, []))
        self.assertEqual((reader["args"], reader["secrets"]), (ordinary, ["cookie", "url"]))

    def test_only_an_admin_sees_the_credentials_in_expressions(self):
        text = """(define password "HUSH") (define given (param "password" "HUSH")) (define fields {"Cookie" "sid=HUSH"})
                  (define options {:key "plain" :session "plain"})
                  (define (fetch)
                    (http-get (str "http://127.0.0.1/?api_key=" "HUSH") :query {:key "HUSH" :page "plain"}
                              :headers {"Authorization" (str "Bearer " "HUSH") "Cookie" ["HUSH"] "Accept" "plain"})) 1"""
        path = f"/v1/jobs/{self.submit('literals.fl', text)}/program"

        admin, reader = (self.ask(user, "GET", path).json["source"] for user in ("admin", "read"))

        self.assertEqual(admin, text)
        self.assertEqual([reader.count(word) for word in ("HUSH", '"plain"', '"password"')], [0, 4, 1])

    def test_only_an_admin_saves_the_catalog(self):
        for user in "admin", "write", "read":
            path = self.directory / f"saved-by-{user}.jsonl"

            with unittest.mock.patch.dict(os.environ, WEIR_TOKEN=token(user)):
                if user != "admin":
                    self.assertIn("--without-catalog", self.weir("data", "save", path, check=False).stderr)
                    self.assertFalse(path.exists())
                self.weir("data", "save", path, *["--without-catalog"] * (user != "admin"))

            status = self.ask(user, "GET", "/v1/snapshot?space=sql%3Acatalog").status
            self.assertEqual(("sql:catalog" in path.read_text(), status), (True, 200) if user == "admin" else (False, 403))

    def test_a_mask_does_not_reveal_a_password_that_equals_the_user_name(self):
        database = self.enterContext(Server())
        database.sql(f"CREATE ROLE shop SUPERUSER LOGIN PASSWORD '{PASSWORD}'; CREATE TABLE t (a int)")
        self.sql.run(f"""CREATE SECRET s AS '{PASSWORD}';
            CREATE TABLE t WITH (connector = 'postgres', url = '{database.url(user='shop')}', password = SECRET s, table_name = 't');
            CREATE MATERIALIZED VIEW v AS TABLE t; CREATE OR REPLACE SECRET s AS 'shop'""")

        messages = [self.connect("read").error("TABLE t").message, self.sql.error("REFRESH MATERIALIZED VIEW v").message]

        for message in messages:
            self.assertIn('authentication failed for user "shop"', message)

    def test_only_an_admin_chooses_what_is_opened(self):
        self.sql.run(f"CREATE VIEW ids AS SELECT id FROM '{self.path}'; CREATE SECRET s AS '{PASSWORD}'")
        path, new, server = f"'{self.path}'", f"'{self.directory}/new.csv'", self.nodes[0].http
        sources = [path, f'"{self.path}"', f"ids, {path}", f"'http://{server}/healthz'", f"orders /*+ OPTIONS('path' = {new}) */",
                   *(f"{name}({path})" for name in ("read_csv", "read_json", "read_parquet", "read_avro", "iceberg_scan")),
                   f"read_kafka('t', brokers => '{server}')", f"postgres_scan('t', url => 'postgresql://{server}/d')",
                   f"read_csv({path}, password => SECRET s)"]
        for role in ("read", "write"):
            user = self.connect(role)
            user.run("DROP TABLE IF EXISTS own; CREATE TEMP TABLE own AS SELECT id FROM ids")
            self.assertEqual(user.value("SELECT sum(total) FROM own JOIN orders USING (id)"), "30")
            self.refuses("42501", *(f"SELECT * FROM {source}" for source in sources), f"DESCRIBE {path}", f"EXPLAIN FROM {path}",
                         f"SUMMARIZE {path}", f"SELECT 1 LIMIT (SELECT count(*) FROM {path})", f"COPY own FROM {path}",
                         f"COPY own TO {new}", f"EXPLAIN ANALYZE COPY own TO {new}", "INSERT INTO orders VALUES (3, 30, 'c')",
                         f"CREATE TEMP VIEW v AS FROM {path}", f"CREATE TEMP TABLE t (a INT) WITH (path = {path})",
                         "CREATE TEMP TABLE t (k TEXT) WITH (connector = 'map', name = 'm')", "CREATE VIEW v AS SELECT 1",
                         "CREATE MATERIALIZED VIEW v AS SELECT 1", "REFRESH MATERIALIZED VIEW v", f"CREATE {TWICE % 2}", "CREATE SCHEMA s",
                         "CREATE OR REPLACE SECRET s AS ''", "DROP SECRET s", "SHOW SECRETS", "DROP VIEW IF EXISTS ids", on=user)
            self.assertIn("no time zone", str(user.error(f"SELECT now() AT TIME ZONE '../../..{self.path}'")))
            for call in ('(param "secret.s")', f'(http:get "http://{server}/healthz")', f'(import "{self.path}")'):
                user.error(f"CREATE OR REPLACE TEMP FUNCTION f() RETURNS TEXT LANGUAGE fluent AS '(lambda () {call})'; SELECT f()")
            requests = [("GET", "/v1/snapshot?space=sql-secret"), ("POST", "/v1/snapshot", "{}"), ("DELETE", "/v1/data/sql:catalog"),
                        ("POST", "/v1/log/queries", "{}"), ("POST", "/v1/jobs", {"source": "SELECT 1"})]
            self.assertEqual({self.ask(role, *request).status for request in requests}, {403})
            self.assertEqual(self.ask(role, "GET", "/v1/maps/sql-secret/secret%2Fs").status, 404)
        self.assertNotIn(token("read"), str(self.sql.error(f"SELECT * FROM read_csv('{self.directory}/tokens')")))
        for source, status in [("SELECT * FROM orders", 422), ('SELECT 1\n-- weir:stored {"key":"secret/s"}', 403)]:
            self.assertEqual(self.ask("own", "POST", "/v1/jobs", {"source": source, "name": "own.sql"}).status, status)

    def test_a_damaged_or_newer_object_can_only_be_dropped(self):
        def encoded(text):
            return base64.b64encode(text.encode()).decode()

        for name, value in [("damaged", "{"), ("newer", '{"format":2,"kind":"view","name":"newer"}')]:
            line = json.dumps({"row": "sql:catalog", "key": encoded(f"relation/{name}"), "value": encoded(value)})
            self.assertEqual(self.ask("admin", "POST", "/v1/snapshot", line + "\n").status, 200)
            self.refuses("42P17", f"SELECT * FROM {name}", saying="drop")
            self.refuses("42809", f"CREATE OR REPLACE VIEW {name} AS SELECT 1")
            self.assertEqual(self.connect().value("SELECT count(*) FROM orders"), "2")
        self.path.unlink()
        self.sql.run("DROP TABLE damaged, newer, orders")

    def test_the_released_catalog_opens(self):
        self.weir("data", "restore", RELEASED, "--replace")
        self.assertEqual(self.sql.query("SELECT * FROM shop.typed"), [("4", "1.50", "{a}", "0")])
        self.refuses("42704", "SELECT * FROM customers", saying="CREATE SECRET")
        self.refuses("2BP01", "DROP FUNCTION twice")
        self.assertNotIn("unreadable", dict(self.sql.query("SHOW TABLES")).values())

    def test_a_submitted_query_uses_stored_objects_unless_it_defines_its_own(self):
        self.sql.run(f"""CREATE SCHEMA s; CREATE {TWICE % 2}; CREATE VIEW s.v AS SELECT twice(total) AS n FROM orders;
                         CREATE TABLE sink (n BIGINT) WITH (path = '{self.directory}/sums', format = 'json')""")
        text = "CREATE VIEW orders AS SELECT 1 AS id; INSERT INTO sink SELECT n + twice(id) FROM s.v, orders -- end"
        self.weir("submit", self.write("sums.sql", text), "--wait")
        self.assertEqual(self.sql.query("SELECT * FROM sink ORDER BY n"), [("22",), ("42",)])

    def test_a_program_cannot_ignore_what_a_stored_table_adds_to_its_records(self):
        program = self.write("lossy.fl", '(define-dataflow d (source all (stored-table "lossy")) (sink all (stdout)))')
        for columns, options, words in [(", n AS 1", "", "computed"), (", WATERMARK FOR t AS t", "", ":time"),
                                        ("", ", on_error = 'skip'", "on_error")]:
            self.sql.run(f"CREATE OR REPLACE TABLE lossy (t TIMESTAMP{columns}) WITH (path = '{self.directory}/lossy.jsonl'{options})")
            self.assertIn(words, self.weir("submit", program, check=False).stderr)

    def test_a_submitted_program_uses_stored_objects(self):
        self.sql.run(f"""CREATE VIEW large AS SELECT id, note FROM orders WHERE total > 10; CREATE SECRET s AS '{PASSWORD}';
                         CREATE TABLE sink (n BIGINT) WITH (path = '{self.directory}/joined', format = 'json')""")
        self.write("size.fl", '(define size (count (param "secret.s")))')
        self.weir("submit", self.write("join.fl", """(import "size.fl")
            (define-dataflow d (source all (stored-table "orders")) (flow large (sql "SELECT * FROM large"))
              (flow both (join (all :id) (large :id)) (map (lambda (row) {:n (+ size (get row :total))})))
              (sink both (stored-table "sink")))"""), "--wait")
        self.assertEqual(self.output("joined"), [f'{{"n":{20 + len(PASSWORD)}}}'])


@harness.long_test
class CatalogOnCluster(WithCatalog):
    @classmethod
    def start_nodes(cls):
        cls.database = cls.enterClassContext(Server())
        cls.database.sql(f"""CREATE ROLE shop SUPERUSER LOGIN PASSWORD '{PASSWORD}';
                             CREATE TABLE customers (id int PRIMARY KEY, name text); INSERT INTO customers VALUES (1, 'Ada')""")
        cls.broker = librdkafka.MockCluster(1)
        cls.producer = librdkafka.Producer(cls.broker.address)
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 3, options=OPTIONS)

    def sell(self, topic, total):
        self.producer.send(topic, 0, {"customer": 1, "total": total})
        self.producer.flush()

    def declare(self, topic):
        self.sell(topic, 5)
        login = f"url = '{self.database.url(user='shop')}', password = SECRET db, table_name = 'public.customers'"
        self.sql.run(f"""CREATE SECRET db AS '{PASSWORD}'; CREATE SECRET broker AS '{PASSWORD}-2';
            CREATE TABLE customers WITH (connector = 'postgres', {login}); CREATE TABLE changes WITH (connector = 'postgres-cdc', {login});
            CREATE TABLE sales WITH (connector = 'kafka', brokers = '{self.broker.address}', topic = '{topic}',
                                     'properties.sasl.password' = SECRET broker)""")

    def restart(self):
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.begin()
        for node in self.nodes:
            node.wait_until_ready()
        serving.eventually(lambda: self.ask("admin", "GET", "/v1/data").status == 200, "the store has a leader")
        self.sql = self.connect()

    def shows(self, query, expected):
        def matches():
            try:
                return self.sql.query(query) == expected
            except pgwire.Error as error:
                self.assertIn(error.sqlstate, ("55000", "57P03"), error)
                return False

        nodes.wait_until(matches, f"{query} returns {expected}")

    def check_secrets_are_hidden(self):
        for job in self.ask("read", "GET", "/v1/jobs").json:
            for route in ("", "/program", "/logs", "/checkpoints", "/trace"):
                self.assertNotIn(PASSWORD, self.ask("read", "GET", f"/v1/jobs/{job['id']}{route}").text)
        self.assertNotIn(PASSWORD, str(self.sql.query("EXPLAIN SELECT * FROM sales JOIN customers ON id = customer")))
        found = subprocess.run(["grep", "-rls", PASSWORD, self.directory], capture_output=True, text=True).stdout.splitlines()
        self.assertEqual([path for path in found if ".data" not in path], [])

    def test_views_of_a_topic_and_a_database_survive_a_restart_and_a_restore(self):
        self.declare("viewed")
        for view, table in [("looked_up", "customers"), ("followed", "changes")]:
            self.sql.run(f"CREATE MATERIALIZED VIEW {view} WITH (lookup = 'once') "
                         f"AS SELECT name, sum(total) FROM sales JOIN {table} ON id = customer GROUP BY 1")
        both = "TABLE looked_up UNION ALL TABLE followed"
        self.assertEqual(self.sql.query(both), [("Ada", "5")] * 2)
        self.restart()
        self.sell("viewed", 2)
        self.shows(both, [("Ada", "7")] * 2)
        self.check_secrets_are_hidden()
        saved = self.directory / "saved.jsonl"
        self.weir("data", "save", saved)
        self.assertNotIn("sql-secret", saved.read_text())
        self.sql.run("DROP MATERIALIZED VIEW looked_up, followed")
        nodes.wait_until(lambda: not self.database.sql("SELECT 1 FROM pg_replication_slots"), "the slot is dropped")
        self.nodes = [nodes.Node(harness.WEIR, self.directory / "restored", options=OPTIONS).start()]
        self.addCleanup(self.nodes[0].stop)
        self.weir("data", "restore", saved)
        self.sql = self.connect()
        self.sql.run(f"CREATE SECRET db AS '{PASSWORD}'; CREATE SECRET broker AS 'other'")
        self.shows(both, [("Ada", "7")] * 2)

    def test_streams_keep_their_definitions_and_read_their_secrets_at_each_start(self):
        self.declare("streamed")
        self.sql.run("CREATE VIEW named AS SELECT id, name FROM customers")
        self.submit("copy.sql", f"""COPY (SELECT name, total FROM sales JOIN named ON id = customer)
                                    TO '{self.directory}/sql' (FORMAT json)""", "--workers", "2", "--checkpoint-interval", "200ms")
        self.submit("copy.fl", f"""(define-dataflow d (source sales (stored-table "sales")) (flow named (sql "SELECT * FROM named"))
            (flow both (join (sales :customer) (named :id)) (map (lambda (row) {{:name (get row :name) :total (get row :total)}})))
            (sink both (distributed-path "{self.directory}/lisp" :format 'json)))""", "--checkpoint-interval", "200ms")
        lines = ['{"name":"Ada","total":5}', '{"name":"Ada","total":6}']
        nodes.wait_until(lambda: self.output("sql") == self.output("lisp") == lines[:1], "both streams write")
        self.database.sql(f"ALTER ROLE shop PASSWORD '{PASSWORD}-new'")
        self.addCleanup(self.database.sql, f"ALTER ROLE shop PASSWORD '{PASSWORD}'")
        self.assertNotIn(PASSWORD, str(self.sql.error("SELECT * FROM named")))
        self.sql.run(f"CREATE OR REPLACE SECRET db AS '{PASSWORD}-new'; DROP VIEW named")
        self.restart()
        self.sell("streamed", 6)
        nodes.wait_until(lambda: self.output("sql") == self.output("lisp") == lines, "both streams resume")
        self.assertIn("Ada", self.weir("submit", self.write("batch.sql", "SELECT * FROM customers"), "--wait").stdout)
        self.check_secrets_are_hidden()

    def test_concurrent_statements_on_all_nodes_lose_nothing(self):
        def define(index):
            writer, reader = self.connect(node=index), self.connect(node=index - 1)
            for number in range(15):
                writer.run(f"CREATE VIEW IF NOT EXISTS shared{number} AS SELECT 1; CREATE VIEW v{index}_{number} AS TABLE shared{number}")
                self.assertEqual(reader.value(f"SELECT * FROM v{index}_{number}"), "1")

        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(define, range(3)))
        self.assertEqual(len(self.sql.query("SHOW VIEWS")), 60)
        self.connect(node=1).run("CREATE OR REPLACE VIEW shared0 AS SELECT 2")
        self.shows("TABLE v0_0", [("2",)])
