"""The SQL process of a node, and its clients other than PostgreSQL drivers."""
import decimal
import http.client
import json
import os
import pathlib
import pty
import re
import select
import signal
import socket
import ssl
import subprocess
import unittest

import harness
import nodes
import pgwire
import serving
from limits import WAIT_SECONDS

ENDLESS = "SELECT max(i % 7) FROM range(100000000000000) t(i)"
LARGE = "SELECT i, repeat('x', 100000) AS x FROM range({}) t(i)"
TOKENS = {name: name.ljust(20, "-") for name in ("admin", "read")}


def ask(node, method, path, body=None, role="admin", **headers):
    return serving.request(node.http, method, path, body, {"Authorization": f"Bearer {TOKENS[role]}", **headers})


def await_metric(node, name, value):
    serving.eventually(lambda: f"\nweir_sql_{name} {value}\n" in ask(node, "GET", "/metrics").text, f"{name} is {value}")


def begin(node, sql):
    connection = http.client.HTTPConnection(node.http, timeout=WAIT_SECONDS)
    connection.request("POST", "/v1/sql?format=csv", sql, {"Authorization": f"Bearer {TOKENS['admin']}"})
    return connection


def has_ended(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] == "Z"
    except OSError:
        return True


class SQLOverHTTP(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        tokens = cls.write("tokens", "".join(f"{token} role={role} # {role}\n" for role, token in TOKENS.items()))
        return [nodes.Node(harness.WEIR, cls.directory / "node", options=["--http-tokens", tokens]).start()]

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = cls.nodes[0]
        serving.eventually(lambda: ask(cls.node, "GET", "/readyz").status == 200, "the node is ready")
        cls.first_children = nodes.children_of(cls.nodes)
        cls.environment = os.environ | {"WEIR_TOKEN": TOKENS["admin"], "WEIR_SERVER": cls.node.http, "HOME": str(cls.directory)}
        cls.path = cls.write("client/orders.csv", "customer,total\nAda,2.50\nAda,1.25\nO'Neil,7\n,1\n")
        created = cls.post(f"""CREATE TABLE orders (customer TEXT, total DECIMAL(9,2)) WITH (path = '{cls.path}');
            CREATE MATERIALIZED VIEW revenue AS SELECT customer, sum(total) AS total FROM orders GROUP BY customer""")
        assert created.status == 200, created.text

    @classmethod
    def post(cls, sql, role="admin", **fields):
        return ask(cls.node, "POST", "/v1/sql", {"sql": sql, **fields}, role)

    def rows(self, sql, **fields):
        response = self.post(sql, **fields)
        self.assertEqual(response.status, 200, response.text)
        return [list(row.values()) for row in json.loads(response.body, parse_float=decimal.Decimal)["rows"]]

    def refusal(self, sql, **fields):
        response = self.post(sql, **fields)
        return response.status, response.json.get("sqlstate")

    def command(self, *arguments, code=0):
        done = subprocess.run([harness.WEIR, *arguments], env=self.environment, cwd=self.path.parent, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr if code else done.stdout

    def sql(self, text, *options, code=0):
        return self.command("sql", "--server", self.node.http, "--format", "csv", text, *options, code=code)

    def test_a_node_without_a_sql_port_starts_the_process_on_first_use(self):
        self.assertEqual(self.first_children, [])
        self.assertNotIn("sql", ask(self.node, "GET", "/v1/nodes").json)
        self.assertIsNotNone(self.node.sql_process())

    def test_values_are_exact_and_columns_have_distinct_names(self):
        query = "SELECT 9007199254740993 AS n, 12345678901234567890.10 AS n, 'NaN'::DOUBLE AS n_1, E'a\\n\"b' AS t, NULL AS u"
        self.assertEqual(self.rows(query), [[9007199254740993, decimal.Decimal("12345678901234567890.10"), "NaN", 'a\n"b', None]])
        document = self.post(query, values="text").json
        values = [document["rows"][0][column["name"]] for column in document["columns"]]
        self.assertEqual(values, ["9007199254740993", "12345678901234567890.10", "NaN", 'a\n"b', None])

    def test_parameters_keep_their_types_and_digits(self):
        body = r"""{"sql": "SELECT $1, $2, $3, $4::TEXT, 2 < $5, 'a\"' = ANY($6), $7::DATE + 1",
            "parameters": [9007199254740993, 0.12345678901234567891, true, null, 2.25, ["b", "a\""], "2024-02-28"], "values": "text"}"""
        response = ask(self.node, "POST", "/v1/sql", body)
        self.assertEqual(response.status, 200, response.text)
        self.assertEqual(list(response.json["rows"][0].values()),
                         ["9007199254740993", "0.12345678901234567891", "true", None, "true", "true", "2024-02-29"])
        self.assertEqual(self.rows("SELECT total FROM revenue WHERE customer = $1", parameters=["O'Neil"]), [[7]])
        self.assertEqual([self.post("SELECT $1", parameters=values).status for values in ([], [1, 2])], [400, 400])

    def test_csv_is_selected_by_the_accept_header(self):
        response = ask(self.node, "POST", "/v1/sql", "SELECT 'a,b' AS x, '' AS y, NULL AS z", Accept="text/csv")
        self.assertEqual(response.text, 'x,y,z\n"a,b","",\n')

    def test_an_error_has_its_position_in_characters(self):
        text = "SELECT '😀é'; SELECT totl FROM revenue"
        problem = self.post(text).json
        self.assertEqual((problem["sqlstate"], problem["position"], problem["length"]), ("42703", text.index("totl") + 1, 4))

    def test_a_large_result_is_whole_and_a_shortened_one_is_marked(self):
        self.assertEqual(sorted(row[0] for row in self.rows("SELECT i, repeat('x', 400) FROM range(6000) t(i)")), list(range(6000)))
        self.assertEqual([self.post("FROM range(3)", limit=limit).json["truncated"] for limit in (2, 3)], [True, False])

    def test_a_failure_after_many_rows_sets_the_status(self):
        self.assertEqual(self.refusal("SELECT 1 / (i - 20000) FROM range(30000) t(i)", format="csv"), (400, "22012"))

    def test_invalid_requests_are_refused(self):
        fields = [{"params": []}, {"format": "xml"}, {"limit": -1}, {"limit": 1, "format": "csv"}, {"timeout": 0}, {"parameters": [{}]},
                  {"variables": {"s3.endpoint": "x"}}, {"settings": {"nothing": "1"}}, {"sql": 1}, {"sql": "SUBSCRIBE revenue"}]
        for body in ["", "{", b"SELECT '\xff'", '{"parameters":' + "[" * 9000, *({"sql": "SELECT 1"} | one for one in fields)]:
            self.assertEqual(ask(self.node, "POST", "/v1/sql", body).status, 400, body)
        self.assertEqual(ask(self.node, "POST", "/v1/sql", " " * (2**20 + 1)).status, 413)
        self.assertEqual(ask(self.node, "POST", "/v1/sql", "SELECT 1", Origin="http://other.example").status, 403)

    def test_a_read_only_request_changes_nothing(self):
        copy = f"COPY orders TO '{self.directory}/copy.csv'"
        for text in (copy, f"EXPLAIN ANALYZE {copy}", "SELECT 1; DROP MATERIALIZED VIEW revenue", "REFRESH MATERIALIZED VIEW revenue"):
            self.assertEqual(self.refusal(text, readOnly=True), (400, "25006"), text)
        self.assertFalse((self.directory / "copy.csv").exists())

    def test_the_role_and_the_guards_of_the_node_apply(self):
        for text in (f"FROM '{self.path}'", "CREATE VIEW other AS SELECT 1"):
            self.assertEqual(self.refusal(text, role="read"), (403, "42501"))
        self.assertEqual(self.rows("SELECT current_user, count(*) FROM orders", role="read"), [["read", 4]])
        self.assertIn("Permission denied", self.post(f"FROM read_csv('{self.directory}/tokens')").text)
        self.assertIn("--allow-hosts", self.post(f"FROM 'http://{self.node.http}/a.csv'").text)

    def test_the_audit_log_names_changes_without_their_text(self):
        responses = [self.post("CREATE SECRET broker AS 'correct horse'" + rest, role)
                     for rest, role in (("", "admin"), (" oops", "admin"), ("", "read"))]
        log = (self.directory / "node.log").read_text()
        self.assertIn("with the token 'admin': 200, CREATE SECRET", log)
        self.assertNotIn("horse", log + "".join(one.text for one in [*responses, ask(self.node, "GET", "/v1/sql/catalog")]))

    def test_a_disconnection_or_a_timeout_cancels_a_query(self):
        connection = begin(self.node, ENDLESS)
        await_metric(self.node, "running_queries", 1)
        connection.close()
        await_metric(self.node, "running_queries", 0)
        self.assertEqual(self.refusal(ENDLESS, timeout=1), (400, "57014"))

    def test_settings_last_only_in_a_session_which_belongs_to_its_token(self):
        session = ask(self.node, "POST", "/v1/sql/sessions").json["id"]
        query = "SELECT TIMESTAMPTZ '2024-01-01 00:00:00+00'"
        for own, expected in ((None, "2024-01-01 00:00:00+00"), (session, "2024-01-01 09:00:00+09")):
            self.rows("SET timezone = 'Asia/Tokyo'", session=own)
            self.assertEqual(self.rows(query, session=own, values="text"), [[expected]])
        self.assertEqual(self.refusal(query, session=session, role="read"), (404, "08003"))
        ask(self.node, "DELETE", f"/v1/sql/sessions/{session}")
        self.assertEqual(self.refusal(query, session=session), (404, "08003"))

    def test_the_catalog_has_dependencies_and_view_states(self):
        catalog = ask(self.node, "GET", "/v1/sql/catalog", role="read").json
        view = next(one for one in catalog["objects"] if one["name"] == "revenue")
        self.assertEqual((view["kind"], view["dependencies"]), ("materialized view", ["orders"]))
        self.assertEqual([(one["name"], one["error"]) for one in catalog["views"]], [("revenue", None)])

    def test_the_command_uses_the_catalog_only_with_the_server_option(self):
        self.assertEqual(self.sql("SELECT total FROM revenue WHERE customer = $who", "-D", "who=Ada"), "total\n3.75\n")
        self.assertIn("unknown table", self.command("sql", "FROM revenue", code=2))
        self.assertRegex(self.sql("SELECT 'é';\nCREATE VIEW v AS SELECT totl FROM revenue", code=2), r"(?s):2:25.* \^{4}\n")
        self.sql("CREATE VIEW kept AS SELECT 1 AS n")
        self.assertIn("kept", self.sql("SHOW TABLES"))
        self.assertEqual(self.sql("FROM kept; DROP VIEW kept", "--remote"), "n\n1\n")

    def test_the_command_reports_where_it_runs_unless_it_is_remote(self):
        def notes(text, *options):
            return subprocess.run([harness.WEIR, "sql", "--server", self.node.http, text, *options], env=self.environment,
                                  capture_output=True, text=True, timeout=WAIT_SECONDS, check=True).stderr
        script = "CREATE VIEW noted AS SELECT 1 AS n; FROM noted"

        for text, place, definitions in ((script, "locally", "temporary"), ("FROM revenue", "on the node", "temporary"),
                                         ("DROP VIEW IF EXISTS noted", "on the node", "stored")):
            self.assertRegex(notes(text), rf"\Anote: the session runs {place}, and its definitions are {definitions}.*; --remote .*\n\Z")
        self.assertEqual(notes(script, "--remote"), "")
        self.assertEqual(self.sql("FROM noted; DROP VIEW noted", "--remote"), "n\n1\n")

    def test_a_script_of_definitions_that_cannot_be_stored_is_refused(self):
        for table in "lost (a INT)", "lost (a INT) WITH (path = 'relative.csv')":
            self.assertIn("cannot store", self.sql(f"CREATE VIEW unstored AS SELECT 1 AS n; CREATE TABLE {table}", code=2))

        self.assertNotIn("unstored", self.sql("SHOW TABLES"))

    def test_a_script_keeps_its_local_files_and_its_own_definitions(self):
        self.assertEqual(self.sql("CREATE TABLE revenue WITH (path = 'orders.csv'); SELECT count(*) AS n FROM revenue"), "n\n4\n")
        script = """DROP TABLE IF EXISTS orders; CREATE TABLE orders (customer TEXT); INSERT INTO orders VALUES ('Ada');
            SELECT count(*) AS n FROM orders JOIN revenue USING (customer)"""
        self.assertEqual(self.sql(script), "n\n1\n")
        self.assertEqual(self.rows("SELECT count(*) FROM orders"), [[4]])
        self.assertIn("--remote", self.sql("SELECT 1 AS n INTO orders; FROM orders, revenue", code=2))

    def test_a_script_can_use_a_stored_secret(self):
        self.sql("CREATE SECRET login AS 'battery staple'")
        options = f"connector = 'postgres', url = 'postgresql://{self.node.http}/d', table_name = 't', password = SECRET login"
        done = subprocess.run([harness.WEIR, "sql", "--server", self.node.http, f"CREATE TABLE p (a INT) WITH ({options}); FROM p"],
                              env=self.environment, capture_output=True, text=True, timeout=WAIT_SECONDS)
        # Only the node has this guard, and it applies after the secret has been resolved.
        self.assertIn("--allow-hosts", done.stderr)

    def test_the_row_count_of_an_insert_is_reported(self):
        self.assertEqual(self.post("CREATE TEMP TABLE t (a INT); INSERT INTO t VALUES (1), (2)").json["rowCount"], 2)

    def test_the_prompt_keeps_its_session_after_a_cancelled_query(self):
        terminal, inner = pty.openpty()
        self.addCleanup(os.close, terminal)
        process = self.enterContext(subprocess.Popen([harness.WEIR, "sql", "--server", self.node.http], env=self.environment,
                                                     stdin=inner, stdout=inner, stderr=inner))
        self.addCleanup(process.kill)
        os.close(inner)

        def enter(line, expected):
            os.write(terminal, line.encode())
            seen = b""
            while not re.search(expected.encode() + rb"[\s\S]*weir> ", seen):
                self.assertTrue(select.select([terminal], [], [], WAIT_SECONDS)[0], seen)
                seen += os.read(terminal, 4096)

        enter("", "")
        enter("SET timezone = 'Asia/Tokyo';\n", ";")
        enter("CREATE TABLE mine AS FROM revenue;\n", ";")
        # With a second query, a delayed count of the earlier statements cannot satisfy the wait.
        other = begin(self.node, ENDLESS)
        os.write(terminal, f"{ENDLESS};\n".encode())
        await_metric(self.node, "running_queries", 2)
        other.close()
        process.send_signal(signal.SIGINT)
        enter("", "cancelled")
        enter("SELECT count(*), TIMESTAMPTZ '2024-01-01 00:00+00' FROM mine;\n", r"3 \| 2024-01-01 09:00:00\+09")
        await_metric(self.node, "running_queries", 0)

    def test_programs_and_services_read_a_view_by_key(self):
        self.assertEqual(self.command("eval", "-e", '(get (first (view-lookup "revenue" {:customer nil})) :total)'), "1.0\n")
        self.assertIn("needs a cluster", self.run_program('(view-lookup "revenue" {})').stderr)
        self.assertIn("unknown column", self.command("eval", "-e", r'(view-lookup "revenue" {"a\"b" 1})', code=1))
        source = """(define first-rows (view-lookup "revenue" {}))
            (define-service totals :port 0
              :endpoints [(GET "/:name" (lambda (req) (view-lookup "revenue" {:customer (param req :name)})))])"""
        ask(self.node, "POST", "/v1/jobs", {"source": source})
        found = serving.eventually(lambda: re.search(r'"address":"([^"]+)"', ask(self.node, "GET", "/v1/services").text),
                                   "it listens")
        address = found[1].removeprefix("http://")
        serving.eventually(lambda: serving.request(address, "GET", "/Ada").status != 503, "the service has started")
        self.assertEqual(serving.request(address, "GET", "/Ada").json, [{"customer": "Ada", "total": 3.75}])
        self.assertEqual(serving.request(address, "GET", "/A'da").json, [])


class SQLProcess(harness.WithDirectory):
    def start(self, name, *options, join=None):
        node = nodes.Node(harness.WEIR, self.directory / name, join, [*nodes.SQL, *options]).start()
        self.addCleanup(node.stop)
        return node

    def connect(self, node, **options):
        return self.enterContext(serving.eventually(lambda: pgwire.Connection(node.sql_port, **options), "it listens"))

    def test_the_process_is_restarted_and_ends_with_its_node(self):
        node = self.start("restarted")
        pgwire.Connection(node.sql_port).close()
        child = node.sql_process()
        self.assertEqual(node.status()["sql"], node.sql)
        self.assertGreaterEqual(os.getpriority(os.PRIO_PROCESS, child), 5)
        self.assertGreaterEqual(int(pathlib.Path(f"/proc/{child}/oom_score_adj").read_text()), 500)
        running = begin(node, ENDLESS)
        self.addCleanup(running.close)
        await_metric(node, "running_queries", 1)

        os.kill(child, signal.SIGKILL)

        self.assertEqual(running.getresponse().status, 503)
        await_metric(node, "process_exits_total", 1)
        self.assertEqual(self.connect(node).value("SELECT 1"), "1")
        child = node.sql_process()
        node.kill()
        serving.eventually(lambda: has_ended(child), "the SQL process ends")

    def test_a_cancel_request_is_forwarded_to_its_node(self):
        first = self.start("first")
        second = self.start("second", join=first)
        connection = self.connect(second)
        connection.start(ENDLESS)
        await_metric(second, "running_queries", 1)

        connection.cancel(first.sql_port)

        with self.assertRaises(pgwire.Error) as caught:
            connection.results()
        self.assertEqual(caught.exception.sqlstate, "57014")

    def test_an_unusable_address_stops_the_node(self):
        with socket.create_server(("127.0.0.1", 0)) as taken:
            cases = (("0.0.0.0:0", "not secured"), ("5401", "HOST:PORT"), (f"127.0.0.1:{taken.getsockname()[1]}", "already in use"))
            for address, message in cases:
                done = subprocess.run([harness.WEIR, "node", "--data", self.directory / "refused"], capture_output=True, text=True,
                                      env=os.environ | {"WEIR_NODE_SQL": address}, timeout=WAIT_SECONDS)
                self.assertIn(message, done.stderr)
                self.assertEqual((done.stdout, done.returncode > 0), ("", True))

    def test_tokens_and_the_certificate_are_reloaded(self):
        chain, key, tokens = (self.directory / name for name in ("chain.pem", "key.pem", "tokens"))

        def rotate(password):
            self.write("tokens.new", f"{password} # ada\n").rename(tokens)
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=sql",
                            "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", chain], check=True, capture_output=True)
            return {"user": "ada", "password": password, "tls": ssl.create_default_context(cafile=chain)}

        login = rotate("a" * 20)
        node = self.start("secured", "--http-certificate", chain, "--http-key", key, "--http-tokens", tokens)
        old = self.connect(node, **login)

        login = rotate("b" * 20)

        self.assertRaises((pgwire.Error, OSError), old.results)
        self.assertEqual(self.connect(node, **login).value("SELECT current_user"), "ada")

    @harness.long_test
    def test_the_size_of_a_response_is_limited(self):
        node = self.start("large")
        response = ask(node, "POST", "/v1/sql", "SELECT i, repeat('x', 1000) AS x FROM range(1100000) t(i)")
        self.assertEqual((response.status, response.json["sqlstate"]), (400, "54000"))
        self.assertEqual(ask(node, "POST", "/v1/sql", "SELECT 1").status, 200)

    @harness.long_test
    def test_the_number_of_sessions_is_limited(self):
        node = self.start("sessions")
        self.assertEqual([ask(node, "POST", "/v1/sql/sessions").status for _ in range(257)], [200] * 256 + [429])

    @harness.long_test
    def test_a_saturated_stopped_or_killed_process_disturbs_no_job_and_no_leader(self):
        cluster = nodes.start_cluster(harness.WEIR, self.directory / "three", 3, nodes.SQL)
        for node in cluster:
            self.addCleanup(node.stop)
        events = self.write("events.jsonl", '{"n": 1}\n')
        created = ask(cluster[0], "POST", "/v1/sql", f"""CREATE TABLE events (n INT) WITH (path = '{events}', follow = true);
            CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM events""")
        self.assertEqual(created.status, 200, created.text)
        leader = nodes.leader(cluster)
        before = [group["term"] for group in leader.status()["groups"]], nodes.workers_of(cluster)
        download = begin(leader, LARGE.format(300)).getresponse()
        for _ in range(255):
            self.addCleanup(begin(leader, ENDLESS).close)
        await_metric(leader, "queued_queries", 251)
        self.assertEqual(ask(leader, "POST", "/v1/sql", "SELECT 1").json["sqlstate"], "53300")

        os.kill(leader.sql_process(), signal.SIGSTOP)
        self.assertEqual(ask(leader, "PUT", "/v1/maps/m/k", "1").status, 200)
        os.kill(leader.sql_process(), signal.SIGKILL)

        self.assertRaises(http.client.IncompleteRead, download.read)
        with events.open("a") as file:
            file.write('{"n": 2}\n')
        serving.eventually(lambda: ask(leader, "POST", "/v1/sql?format=csv", "FROM total").text == "n\n3\n", "the view advances")
        self.assertEqual(([group["term"] for group in leader.status()["groups"]], nodes.workers_of(cluster)), before)


class LiveDemo(unittest.TestCase):
    def test_the_printed_addresses_show_a_growing_view(self):
        with subprocess.Popen([harness.ROOT / "scripts/demo-live", harness.WEIR], stdout=subprocess.PIPE, text=True) as demo:
            try:
                port = next(int(found[1]) for line in demo.stdout if (found := re.search(r"psql -h 127.0.0.1 -p (\d+)", line)))
                self.assertEqual(serving.request(next(demo.stdout).split("/")[2], "GET", "/sql.js").status, 200)
                with pgwire.Connection(port) as connection:
                    query = "SELECT orders FROM revenue WHERE product = 'tea'"
                    first = int(connection.value(query))
                    serving.eventually(lambda: int(connection.value(query)) > first, "orders arrive")
            finally:
                demo.terminate()
        self.assertEqual(demo.returncode, 0)
