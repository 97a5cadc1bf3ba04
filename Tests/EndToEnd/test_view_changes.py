"""Changes to stored definitions, which keep the state of views or rebuild them, and the checks before a deployment."""
import http.server
import json
import os
import subprocess
import threading

import broker
import harness
import nodes
import pgwire
from harness import WEIR
from postgres_server import Server
from test_views import WithViews


class OnOneNode(WithViews):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, [*nodes.SQL, "--allow-hosts", "127.0.0.1"])

    def setUp(self):
        self.sql = self.connect()
        self.schema = self.id().rpartition(".")[2][5:60]
        self.sql.run(f"CREATE SCHEMA {self.schema}")
        self.sql.run(f"SET search_path = {self.schema}")
        self.addCleanup(self.connect().run, f"DROP SCHEMA {self.schema} CASCADE")
        self.folder = self.directory / self.schema
        self.folder.mkdir()

    def table(self, name="t", columns="k INT, v INT", options=""):
        return f"CREATE OR REPLACE TABLE {name} ({columns}) WITH (path = '{self.folder}/{name}*.jsonl', follow = true{options})"

    def append(self, name, *rows):
        super().append(f"{self.schema}/{name}", *rows)

    def status(self, view, column="state"):
        return super().status(f"{self.schema}.{view}", column)

    def run_all(self, *statements):
        for statement in statements:
            self.sql.run(statement)

    def fresh(self, view):
        """Returns the rows of a view after a refresh, as numbers."""
        self.sql.run(f"REFRESH MATERIALIZED VIEW {view}")
        return sorted(tuple(value and int(value) for value in row) for row in self.sql.query(f"TABLE {view}"))

    def deploy(self, *views, check=True):
        text = "".join(f"{view};\n" if view.startswith("SELECT") else f"CREATE OR REPLACE {view};\n" for view in views)
        path = self.write(f"{self.schema}.sql", f"SET search_path = {self.schema}; {self.table()};\n{text}")
        return self.weir("sql", "-f", path, check=check)

    def with_history(self, query="SELECT sum(v) AS s FROM t", *others):
        """Creates a view of 1 and 10, and removes the file with the first of these values."""
        self.append("t-old", (1, 1))
        self.append("t", (1, 10))
        self.run_all(self.table(), *others, f"CREATE MATERIALIZED VIEW m AS {query}")
        (self.folder / "t-old.jsonl").unlink()


class InPlace(OnOneNode):
    def test_a_view_keeps_its_job_if_only_its_text_changes(self):
        self.with_history("SELECT sum(v) AS s FROM t WHERE k > 0")
        job = self.status("m", "job")

        self.sql.run("create or replace materialized view m as -- why\n select SUM((x.v)) s from (from t) x where (k > 0)")

        self.assertEqual((self.fresh("m"), self.status("m", "job"), self.job(job)["runs"]), ([(11,)], job, 1))
        self.assertIn("-- why", self.sql.query("SHOW CREATE m")[0][1])

    def test_options_of_a_view_keep_its_history(self):
        self.with_history()
        for value, options in enumerate(["freshness = '200 ms'", "parallelism = 2", "max_size = '5 MiB', allow_stale = true"]):
            self.sql.run(f"ALTER MATERIALIZED VIEW m SET ({options})")
            self.append("t", (1, 100))
            self.assertEqual(self.fresh("m"), [(111 + 100 * value,)])
        self.sql.run("ALTER MATERIALIZED VIEW m RESET (parallelism, max_size)")

        self.assertIn("WITH (freshness = '200 ms', allow_stale = true) AS", self.sql.query("SHOW CREATE m")[0][1])
        self.assertEqual(self.fresh("m"), [(311,)])

    def test_a_bad_record_is_skipped_as_its_error_advises(self):
        self.with_history()
        with (self.folder / "t.jsonl").open("a") as file:
            file.write('nonsense\n{"v": 100}\n')
        self.until(lambda: "on_error = 'skip'" in (self.status("m", "error") or ""), "the view reports the record")

        self.sql.run("ALTER TABLE t SET (on_error = 'skip')")

        self.assertEqual(self.fresh("m"), [(111,)])

    def test_each_view_and_each_rebuild_has_its_own_dead_letters(self):
        self.append("t", (1, 1))
        self.run_all(self.table(), *(f"CREATE MATERIALIZED VIEW {name} AS SELECT sum(v) FROM t" for name in "mn"),
                     f"ALTER TABLE t SET (on_error = 'dead_letter', dead_letter_path = '{self.folder}/dead')")

        self.append("t", (1, "bad"), (1, 10))
        self.assertEqual((self.fresh("m"), self.fresh("n")), ([(11,)], [(11,)]))
        self.sql.run("ALTER MATERIALIZED VIEW m REBUILD")

        self.until(lambda: sum("bad" in path.read_text() for path in self.folder.glob("dead/*/part-*")) == 3, "three jobs have written it")

    def test_an_added_column_changes_no_view_and_serves_new_ones(self):
        self.with_history("SELECT * FROM t", "CREATE VIEW p AS SELECT * FROM t")

        self.sql.run("ALTER TABLE t ADD COLUMN w INT")
        (self.folder / "t-new.jsonl").write_text('{"k": 2, "v": 3, "w": 4}\n')
        self.sql.run("CREATE MATERIALIZED VIEW n AS SELECT sum(w) FROM t")

        self.assertEqual((self.fresh("m"), self.fresh("n")), ([(1, 1), (1, 10), (2, 3)], [(4,)]))
        self.assertEqual(self.sql.query("SELECT * FROM p WHERE k = 2"), [("2", "3")])

    def test_unused_columns_can_be_added_anywhere_or_removed(self):
        self.with_history("SELECT sum(v) AS s FROM p", "CREATE VIEW p AS SELECT v FROM t")

        self.run_all(self.table(columns="w TEXT, k INT, v INT"), "CREATE OR REPLACE VIEW p AS SELECT upper(w) AS u, v FROM t",
                     self.table(columns="v INT, w TEXT"))
        self.append("t", (1, 100))

        self.assertEqual(self.fresh("m"), [(111,)])

    def test_an_added_column_keeps_a_view_with_a_lambda(self):
        self.with_history("SELECT sum(list_transform([v], x -> x + k)[1]) FROM t")

        self.sql.run("ALTER TABLE t ADD COLUMN w INT")

        self.assertEqual(self.fresh("m"), [(13,)])

    def test_the_time_zone_of_a_session_does_not_matter_to_a_view_without_times(self):
        self.with_history()

        self.run_all("SET timezone = 'Europe/Berlin'", "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT sum(v) AS s FROM t")

        self.assertEqual(self.fresh("m"), [(11,)])

    def test_a_new_address_keeps_the_checkpoint(self):
        address = self.enterContext(broker.Broker(self.folder)).address
        broker.create_topic(address, "t", 1)
        self.run_all(f"CREATE TABLE t (v INT) WITH (connector = 'kafka', brokers = '{address}', topic = 't')", "INSERT INTO t VALUES (1)",
                     "CREATE MATERIALIZED VIEW m AS SELECT sum(v) FROM t")
        job = self.status("m", "job")

        self.run_all(f"ALTER TABLE t SET (brokers = '{address},{address}')", "INSERT INTO t VALUES (2)")

        self.assertEqual((self.fresh("m"), self.status("m", "job")), ([(3,)], job))

    def test_a_database_that_has_moved_keeps_the_checkpoint(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE ROLE trusted SUPERUSER LOGIN")
        self.run_all(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 't')",
                     "CREATE MATERIALIZED VIEW m AS SELECT sum(id) FROM t")
        job = self.status("m", "job")
        server.sql("ALTER ROLE trusted NOLOGIN; INSERT INTO t VALUES (2); ALTER TABLE t ADD w int DEFAULT 7")

        self.run_all(f"ALTER TABLE t SET (url = '{server.url()}')", "ALTER TABLE t ADD COLUMN w INT")

        self.assertEqual((self.fresh("m"), self.status("m", "job")), ([(3,)], job))
        self.assertEqual(self.sql.value("SELECT sum(w) FROM t"), "14")


class Rebuilds(OnOneNode):
    def test_a_changed_view_or_function_rebuilds_what_uses_it(self):
        self.append("t", (1, 1), (1, 10))
        function = "CREATE OR REPLACE FUNCTION {}_f(x INT) RETURNS INT LANGUAGE fluent AS '(lambda (x) (* x {}))'"
        self.addCleanup(self.sql.run, f"DROP FUNCTION {self.schema}_f")
        self.addCleanup(self.sql.run, "DROP MATERIALIZED VIEW m")
        self.run_all(self.table(), function.format(self.schema, 2), "CREATE VIEW p AS FROM t WHERE v > 0",
                     f"CREATE MATERIALIZED VIEW m AS SELECT sum({self.schema}_f(v)) FROM p")

        self.sql.run("CREATE OR REPLACE VIEW p AS FROM t WHERE v > 5")
        self.assertEqual(self.sql.value("TABLE m"), "20")
        self.sql.run(function.format(self.schema, 3))
        self.assertEqual(self.sql.value("TABLE m"), "30")
        job = self.status("m", "job")
        self.sql.run(function.format(self.schema, " 3 "))
        self.assertEqual(self.status("m", "job"), job)

    def test_small_changes_of_meaning_are_noticed(self):
        self.append("t", (1, 123), (2, 456))
        self.sql.run(self.table())
        for query in ["sum(v::TEXT::VARCHAR({})::INT) FROM t", "sum(v) FROM t WHERE k = {}", "sum(v) FROM (FROM t ORDER BY v LIMIT {})",
                      "sum(list_transform([v], x -> x * {})[1]) FROM t"]:
            for number in 1, 2:
                self.sql.run(f"CREATE OR REPLACE MATERIALIZED VIEW m (s) AS SELECT {query.format(number)}")
                self.assertEqual(self.sql.query("TABLE m"), self.sql.query(f"SELECT {query.format(number)}"), query)

    def test_a_change_that_would_lose_history_is_refused_until_it_is_accepted(self):
        self.with_history("SELECT sum(v) AS s FROM p", "CREATE VIEW p AS FROM t")
        change = "CREATE OR REPLACE VIEW p AS FROM t WHERE v > 0"

        advice = str(self.sql.error(change)).partition("to accept that, run ")[2].partition(")")[0] + ")"

        self.assertNotIn("WHERE", self.sql.query("SHOW CREATE p")[0][1])
        self.run_all(advice, change)
        self.assertEqual(self.fresh("m"), [(10,)])

    def test_changes_of_meaning_that_look_alike_are_noticed(self):
        self.append("t", (1, 1))
        self.sql.run(self.table())
        for query in ["length('\u00e9' || v)", "length('e\u0301' || v)", "(v * '0'::DOUBLE)::TEXT", "(v * '-0'::DOUBLE)::TEXT"]:
            self.sql.run(f"CREATE OR REPLACE MATERIALIZED VIEW m (s) AS SELECT {query} FROM t")
            self.assertEqual(self.sql.query("TABLE m"), self.sql.query(f"SELECT {query} FROM t"), query)

    def test_another_time_zone_rebuilds_a_view_of_times(self):
        self.append("t", (1, 0))
        self.sql.run(self.table())
        for zone, hour in ("UTC", "0"), ("Asia/Tokyo", "9"):
            self.run_all(f"SET timezone = '{zone}'", "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT hour(to_timestamp(v)) FROM t")
            self.assertEqual(self.sql.value("TABLE m"), hour)

    def test_history_is_protected_under_any_name_of_its_source(self):
        self.with_history("SELECT sum(v) AS s FROM t")
        self.run_all(self.table().replace("TABLE t ", "TABLE u "), "CREATE MATERIALIZED VIEW late AS FROM u",
                     "CREATE MATERIALIZED VIEW above AS SELECT s FROM m")

        for view, source in ("m", "u"), ("m", "late"), ("m", f"'{self.folder}/t*.jsonl'"), ("above", "t"):
            self.refuses(f"CREATE OR REPLACE MATERIALIZED VIEW {view} AS SELECT sum(v) AS s FROM {source}", "55000", "allow_partial")

    def test_a_table_cannot_stop_being_followed_at_the_cost_of_history(self):
        self.with_history()

        self.refuses("ALTER TABLE t RESET (follow)", "55000", "allow_partial")
        self.refuses("ALTER TABLE t RESET (follow, path)", "0A000", "path or connector")

    def test_a_change_that_would_break_a_dependent_is_refused(self):
        self.with_history()

        self.refuses(self.table(columns="k INT"), "2BP01", "unknown column 'v'")

        self.assertEqual(self.sql.query("SELECT v FROM t"), [("10",)])

    def test_a_rebuild_can_be_forced(self):
        self.append("t", (1, 1))
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW m AS SELECT sum(v) FROM t")
        job = self.status("m", "job")

        self.sql.run("ALTER MATERIALIZED VIEW m REBUILD")

        self.assertNotEqual(self.status("m", "job"), job)
        self.assertEqual(self.fresh("m"), [(1,)])

    def test_a_view_warns_after_a_failed_rebuild_until_the_change_is_undone(self):
        self.append("t", (0, 6))
        self.run_all(self.table(), "CREATE VIEW p AS SELECT v FROM t", "CREATE MATERIALIZED VIEW m AS SELECT sum(v) FROM p")

        self.refuses("CREATE OR REPLACE VIEW p AS SELECT v / k AS v FROM t", "55000", "zero")

        self.until(lambda: self.sql.value("TABLE m") == "6" and "unfinished deployment" in str(self.sql.notices), "reads warn")
        self.sql.run("CREATE OR REPLACE VIEW p AS SELECT v FROM t")
        self.assertEqual((self.status("m", "warnings"), self.status("m", "error")), (None, None))

    def test_the_readers_of_a_view_warn_as_soon_as_its_rebuild_has_failed(self):
        self.append("t", (0, 6))
        self.run_all(self.table(), "CREATE VIEW p AS SELECT v FROM t", "CREATE MATERIALIZED VIEW m AS SELECT sum(v) AS s FROM p",
                     "CREATE MATERIALIZED VIEW above AS FROM m", "CREATE MATERIALIZED VIEW top AS FROM above", "TABLE top")

        self.refuses("CREATE OR REPLACE VIEW p AS SELECT v / k AS v FROM t", "55000", "zero")

        self.assertEqual(self.sql.value("TABLE top"), "6")
        self.assertRegex(str(self.sql.notices), "unfinished deployment, which is waiting for .*m'")

    def test_a_cycle_is_refused_with_its_path(self):
        self.run_all("CREATE VIEW a AS SELECT 1 AS x", "CREATE VIEW b AS FROM a", "CREATE VIEW c AS FROM b")

        self.refuses("CREATE OR REPLACE VIEW a AS FROM c", "42P17", " -> ".join(f"{self.schema}.{name}" for name in "acba"))


class Files(OnOneNode):
    def definitions(self, options="", least=0):
        return self.write(f"{self.schema}.sql", f"""SET search_path = {self.schema};
            CREATE OR REPLACE TABLE t (k INT, v INT) WITH (path = $input, follow = true{options});
            CREATE OR REPLACE MATERIALIZED VIEW plain AS SELECT count(*) AS n FROM t;
            CREATE OR REPLACE MATERIALIZED VIEW large AS SELECT k, sum(v) / 2 AS s FROM t WHERE v > {least} GROUP BY k;""")

    @property
    def input(self):
        return "-D", f"input={self.folder}/t*.jsonl"

    def outcomes(self, *changes):
        done = self.weir("check", self.definitions(*changes), *self.input, "--json", check=False)
        entries = sorted(json.loads(done.stdout), key=lambda entry: entry["name"], reverse=True)
        return done.returncode, [entry["outcome"] for entry in entries]

    def test_a_check_on_the_server_predicts_each_outcome_and_changes_nothing(self):
        self.append("t-old", (1, 1))
        self.append("t", (1, 10))
        self.assertEqual(self.outcomes(), (0, ["created"] * 3))
        self.weir("sql", "-f", self.definitions(), *self.input)

        self.assertEqual(self.outcomes(), (0, ["unchanged"] * 3))
        self.assertEqual(self.outcomes(", on_error = 'skip'", 5), (0, ["altered in place", "altered in place", "rebuilt"]))
        (self.folder / "t-old.jsonl").unlink()
        self.assertEqual(self.outcomes("", 5), (2, ["unchanged", "unchanged", "refused"]))
        self.assertEqual(self.outcomes(), (0, ["unchanged"] * 3))

    def layers(self, column, used=None, setting=""):
        return self.write(f"{self.schema}.sql", f"""SET search_path = {self.schema};
            CREATE OR REPLACE TABLE t (k INT, v INT) WITH (path = $input, follow = true);
            CREATE OR REPLACE MATERIALIZED VIEW sales AS SELECT k, sum(v) AS {column} FROM t GROUP BY k; {setting}
            CREATE OR REPLACE MATERIALIZED VIEW best AS SELECT max({used or column}) AS {column}, $input AS path FROM sales;
            CREATE OR REPLACE MATERIALIZED VIEW twice AS SELECT 2 * {column} AS n FROM best""")

    def test_a_file_renames_a_column_in_three_layers(self):
        self.append("t", (1, 10))
        self.weir("sql", "-f", self.layers("amount"), *self.input)
        self.assertEqual(self.weir("check", self.layers("revenue"), *self.input).stdout.count("rebuilt"), 3)

        done = self.weir("sql", "-f", self.layers("revenue"), *self.input)

        self.assertIn("best' takes its later definition now", done.stderr)
        self.append("t", (1, 5))
        self.assertEqual(self.fresh("twice"), [(30,)])

    def test_a_file_renames_a_column_below_a_plain_view(self):
        self.append("t", (1, 10))

        for name in "amount", "revenue":
            self.deploy(
                f"MATERIALIZED VIEW sales AS SELECT k, sum(v) AS {name} FROM t GROUP BY k",
                f"VIEW large AS SELECT {name} FROM sales WHERE {name} > 5",
                f"MATERIALIZED VIEW best AS SELECT max({name}) AS n FROM large",
            )

        self.append("t", (1, 5))
        self.assertEqual((self.fresh("best"), self.sql.value("SELECT revenue FROM large")), ([(15,)], "15"))

    def test_a_file_renames_a_column_and_inserts_new_layers(self):
        self.append("t", (1, 10))
        self.deploy("MATERIALIZED VIEW low AS SELECT sum(v) AS a FROM t", "MATERIALIZED VIEW top AS SELECT a FROM low")

        self.deploy(
            "MATERIALIZED VIEW low AS SELECT sum(v) AS b FROM t",
            "SELECT 1",
            "VIEW plain AS SELECT 2 * b AS c FROM low",
            "MATERIALIZED VIEW middle AS SELECT c + 1 AS d FROM plain",
            "MATERIALIZED VIEW top AS SELECT d FROM middle",
        )

        self.assertEqual(self.fresh("top"), [(21,)])

    def test_a_corrected_file_is_deployed_after_a_failed_rebuild(self):
        def deploy(value, name):
            views = f"VIEW p AS SELECT {value} AS {name} FROM t", f"MATERIALIZED VIEW m AS SELECT sum({name}) FROM p"
            return self.deploy(*views, check=False)

        self.append("t", (0, 6))
        deploy("v", "a")
        self.assertIn("zero", deploy("v / k", "b").stderr)

        done = deploy("v + 1", "a")

        self.assertEqual((done.returncode, self.fresh("m")), (0, [(7,)]), done.stderr)

    def deploy_scaled(self, factor, divisor, check=True):
        return self.deploy(
            f"VIEW base AS SELECT v * {factor} AS v{factor}, {divisor} AS k FROM t",
            f"MATERIALIZED VIEW scaled AS SELECT max(v{factor}) AS x FROM base",
            f"VIEW unscaled AS SELECT x / {factor} AS x FROM scaled",
            f"MATERIALIZED VIEW ratio AS SELECT sum(v{factor} / k) FROM base",
            check=check,
        )

    def test_a_failed_rebuild_does_not_leave_half_of_the_edit_of_other_views(self):
        self.append("t", (0, 10))
        self.deploy_scaled(1, "1")

        self.assertIn("zero", self.deploy_scaled(100, "k", check=False).stderr)

        self.until(lambda: self.status("scaled") == "running", "the other rebuild ends")
        self.assertEqual(self.sql.query("FROM scaled, unscaled"), [("10", "10")])

    def test_repeating_a_file_completes_its_failed_rebuild_as_the_warning_advises(self):
        self.append("t-bad", (0, 10))
        self.append("t", (5, 10))
        self.deploy_scaled(1, "1")
        self.deploy_scaled(100, "k", check=False)
        self.until(lambda: self.sql.value("TABLE ratio") and "run its file again" in str(self.sql.notices), "reads warn")

        self.deploy_scaled(100, "k + 5")

        self.assertEqual(self.fresh("ratio"), [(300,)])

    def with_plain_view(self):
        self.append("t", (0, 7))
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW m AS SELECT max(v) AS v FROM t", "CREATE VIEW p AS SELECT v FROM m")

    def test_a_plain_view_takes_the_new_type_of_a_rebuilt_input(self):
        self.with_plain_view()

        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT max(v) || '!' AS v FROM t")

        self.assertEqual(self.sql.query("SELECT v, pg_typeof(v) FROM p"), [("7!", "text")])

    def test_a_plain_view_keeps_its_type_if_the_rebuild_of_its_input_fails(self):
        self.with_plain_view()

        self.refuses("CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT max(v / k) || '!' AS v FROM t", "55000", "zero")

        self.assertEqual(self.sql.value("SELECT v + 1 FROM p"), "8")

    def test_a_file_whose_later_definition_does_not_fit_changes_nothing(self):
        self.append("t", (1, 10))
        self.weir("sql", "-f", self.layers("amount"), *self.input)

        for edit, text in (("revenue", "typo"), "new definition"), (("revenue", None, "SET timezone = 'UTC';"), "in one file"):
            self.assertIn(text, self.weir("sql", "-f", self.layers(*edit), *self.input, check=False).stderr)

        self.assertEqual(self.sql.value("SELECT amount FROM sales"), "10")

    def test_a_check_lists_the_stored_views_that_the_file_lacks(self):
        self.append("t", (1, 10))
        self.weir("sql", "-f", self.layers("amount"), *self.input)

        note = self.weir("check", self.definitions(), *self.input).stderr

        self.assertIn("and remain: " + ", ".join(f"{self.schema}.{name}" for name in ("best", "sales", "twice")), note)

    def test_a_check_names_a_source_that_stays_unavailable(self):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response_only(503)
                self.end_headers()

            def do_HEAD(self):
                self.do_GET()

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        path = self.write("web.sql", f"CREATE TABLE web WITH (path = 'http://127.0.0.1:{server.server_port}/rates.csv')")

        self.assertRegex(self.weir("check", path, check=False).stdout, "refused.*rates.csv.*503")

    def test_a_checked_file_cannot_end_the_dry_run(self):
        path = self.write("ending.sql", f"SET dry_run = false; CREATE VIEW {self.schema}.p AS SELECT 1 AS x")

        self.assertEqual(self.weir("check", path, check=False).returncode, 2)

        self.refuses("TABLE p", "42P01", "p")

    def test_a_fixture_names_a_table_with_its_schema(self):
        fixture = self.write("one.csv", "x\n7\n")
        text = "".join(f"CREATE SCHEMA {name}; CREATE TABLE {name}.t (x INT) WITH (path = '/none/*.csv');" for name in "ab") + "FROM a.t"

        self.assertIn("7", self.local("sql", "--mode", "batch", text, "--fixture", f"a.t={fixture}").stdout)
        self.assertIn("ambiguous", self.local("sql", "--mode", "batch", text, "--fixture", f"t={fixture}").stderr)

    def test_a_repeated_definition_keeps_its_dialect_unless_it_sets_one(self):
        self.append("t", (1, 3))
        self.weir("sql", "-f", self.definitions(), *self.input)
        statement = self.definitions().read_text().split(";")[-2]
        before = self.sql.query("TABLE large")

        self.sql.run(statement)
        self.assertEqual((self.sql.query("SHOW CREATE large")[0][2], self.sql.query("TABLE large")), ("weir", before))
        self.run_all("SET dialect = 'postgres'", statement)
        self.assertEqual(self.sql.query("SHOW CREATE large")[0][2], "postgres")

    def local(self, *words):
        return subprocess.run([WEIR, *map(str, words)], capture_output=True, text=True)

    def test_a_file_is_checked_without_a_server(self):
        self.append("t", (1, 3))
        path = self.definitions()
        path.write_text(f"CREATE SCHEMA {self.schema}; {path.read_text()} CREATE MATERIALIZED VIEW top AS SELECT max(s) FROM large")
        self.assertEqual(self.local("check", path, *self.input).returncode, 0)

        path.write_text(path.read_text().replace("max(s)", "max(z)"))

        done = self.local("check", path, *self.input)
        self.assertEqual(done.returncode, 2)
        self.assertIn("unknown column 'z'", done.stderr + done.stdout)

    def test_a_file_is_evaluated_on_fixtures_with_assertions(self):
        views = self.write("shop.sql", """CREATE SECRET db AS $url;
            CREATE TABLE orders (id INT, total INT) WITH (connector = 'postgres-cdc', url = SECRET db, table_name = 'orders');
            CREATE MATERIALIZED VIEW revenue WITH (freshness = '1 s') AS SELECT sum(total) AS total FROM orders;""")
        test = self.write("test.sql", "SELECT CASE WHEN total = 7 THEN total ELSE error('the total is ' || total) END FROM revenue")
        for total, status, words in (4, 0, "7"), (5, 1, "the total is 8"):
            fixture = self.write("orders.csv", f"id,total\n1,3\n2,{total}\n")

            done = self.local("sql", "--mode", "batch", "-f", views, "-f", test, "--fixture", f"orders={fixture}", "-D", "url=none")

            self.assertEqual(done.returncode, status, done.stderr)
            self.assertIn(words, done.stdout + done.stderr)


class Looking(OnOneNode):
    @classmethod
    def start_nodes(cls):
        # Under root, PostgreSQL runs as another user.
        group = ["--client-group", "postgres"] if os.geteuid() == 0 else []
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, [*nodes.SQL, "--allow-hosts", "127.0.0.1", *group])

    def test_a_query_of_followed_files_returns_their_present_rows(self):
        self.sql.run(self.table())
        self.assertEqual(self.sql.query("TABLE t"), [])

        self.append("t", (1, 2))
        with (self.folder / "t.jsonl").open("a") as file:
            file.write('{"k": 3, ')

        self.assertEqual(self.sql.query("TABLE t"), [("1", "2")])

    def test_a_query_of_rotated_files_warns_of_copies(self):
        self.append("t", (1, 2))
        (self.folder / "t.jsonl.1.jsonl").write_text('{"k": 1, "v": 2}\n')

        self.run_all(self.table(), "TABLE t")

        self.assertIn("rotated copy twice", str(self.sql.notices))

    def test_a_repeatable_transaction_keeps_one_snapshot_of_each_view(self):
        self.append("t", (1, 1))
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW m AS SELECT k, sum(v) AS s FROM t GROUP BY k")
        reader, lookup = self.connect(), f"SELECT s FROM {self.schema}.m WHERE k = 1"
        reader.run(lookup)
        reader.run("BEGIN ISOLATION LEVEL REPEATABLE READ")
        self.assertEqual(reader.value(lookup), "1")

        self.append("t", (1, 1))
        self.assertEqual(self.fresh("m"), [(1, 2)])

        self.assertEqual((reader.value(lookup), reader.value(f"SELECT max(s) FROM {self.schema}.m")), ("1", "1"))
        self.assertRaisesRegex(pgwire.Error, "0A000.*no snapshot", reader.run, f"TABLE {self.schema}.t")
        reader.run("ROLLBACK")
        self.assertEqual(reader.value(lookup), "2")

    def test_a_foreign_table_of_postgresql_reads_a_view(self):
        self.append("t", (1, 7))
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW m AS FROM t")
        server = self.enterContext(Server())

        rows = server.sql(f"""CREATE EXTENSION postgres_fdw;
            CREATE SERVER weir FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '{self.alive().sql_port}', dbname 'weir');
            CREATE USER MAPPING FOR postgres SERVER weir OPTIONS (user 'weir');
            CREATE FOREIGN TABLE m (k int, v int) SERVER weir OPTIONS (schema_name '{self.schema}'); SELECT v FROM m WHERE k = 1""")

        self.assertEqual(rows, ["7"])

    def test_a_binary_copy_has_the_scale_that_the_catalog_reports(self):
        self.sql.run("CREATE MATERIALIZED VIEW m AS SELECT 5 / 2.0 AS n")
        scale = self.sql.value(f"SELECT numeric_scale FROM information_schema.columns WHERE table_schema = '{self.schema}'")

        copied = self.sql.run("COPY m TO STDOUT (FORMAT binary)").copied

        # The value follows the header, the number of fields, its length, and its numbers of digits, weight and sign.
        self.assertEqual((int.from_bytes(copied[31:33]), int(scale)), (20, 20))

    def test_the_table_of_views_needs_no_schema(self):
        self.assertEqual(self.sql.query("SELECT count(*) FROM views"), self.sql.query("SELECT count(*) FROM weir.views"))

    def test_show_jobs_names_the_command(self):
        self.refuses("SHOW JOBS", "0A000", "weir jobs")


class Functions(harness.WithDirectory):
    def run_sql(self, text):
        done = subprocess.run([WEIR, "sql", "--format", "csv", "-c", text], capture_output=True, text=True)
        return done.stdout.splitlines()[-1] if done.returncode == 0 else done.stderr

    def test_a_body_in_sql_keeps_its_dialect(self):
        self.assertEqual(self.run_sql("""SET dialect = 'postgres'; CREATE FUNCTION near(a DOUBLE) RETURNS INT
            LANGUAGE SQL AS 'SELECT round($1)'; SET dialect = 'weir'; SELECT near(2.5), round(2.5::DOUBLE)::INT"""), "2,3")

    def test_a_body_in_sql_sees_only_its_parameters(self):
        error = self.run_sql("CREATE FUNCTION f(a INT) RETURNS INT RETURN a + b; SELECT f(1) FROM (SELECT 1 AS b)")

        self.assertIn("unknown column 'b'", error)

    def test_a_strict_function_returns_null_for_null(self):
        for body in "LANGUAGE SQL RETURN 1", "LANGUAGE fluent AS '(lambda (a) 1)'":
            self.assertEqual(self.run_sql(f"CREATE FUNCTION f(a INT) RETURNS INT STRICT {body}; SELECT f(NULL) IS NULL, f(0)"), "true,1")

    def test_a_lambda_takes_and_returns_lists(self):
        self.assertEqual(self.run_sql("""CREATE FUNCTION f(a INT[]) RETURNS TEXT[] LANGUAGE fluent AS '(lambda (a) (map str a))';
            SELECT f([1, 2]) = ['1', '2']"""), "true")
