"""Tests the logins, limits and cancellation of SQL connections. WEIR_CONTRACT=full adds the tests that are slow or large."""
import contextlib
import re
import select
import ssl
import struct
import subprocess

import harness
import nodes
import pgwire
import postgres_server
from pgwire import SYNC, bind, execute, message, parse

ENDLESS = "SELECT sum(n % 7) FROM generate_series(1, 1000000000000) t(n)"


class WithConnections(harness.WithDirectory):
    @classmethod
    def start(cls, name, *options):
        node = nodes.Node(harness.WEIR, cls.directory / name, options=[*nodes.SQL, *options]).start()
        cls.addClassCleanup(node.stop)
        return node

    def connect(self, *arguments, **options):
        return self.enterContext(pgwire.Connection(self.node.sql_port, *arguments, **options))

    def fails(self, state, action, *arguments, **options):
        with self.assertRaises(pgwire.Error) as caught:
            action(*arguments, **options)
        self.assertEqual(caught.exception.sqlstate, state, caught.exception)
        return caught.exception

    def assert_ends(self, connection, state):
        self.assertEqual(self.fails(state, connection.results).severity, "FATAL")
        self.assertRaises(ConnectionError, connection.receive)


class SQLConnections(WithConnections):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = cls.start("node")

    def await_metric(self, name, value):
        """The metrics are reported periodically, so the value may be an earlier one."""
        pattern = re.compile(rf"^weir_sql_{name}\S* {value}$", re.MULTILINE)
        nodes.wait_until(lambda: pattern.search(self.node.request("GET", "/metrics")[1].decode()), f"{name} is {value}")

    def occupy(self, count):
        connections = [self.connect() for _ in range(count)]
        for connection in connections:
            connection.start(ENDLESS)
        for connection in connections:
            connection.expect("T")
        return connections

    def test_bad_framing_ends_only_that_connection(self):
        other = self.connect()
        for data in [b"Q\1\0\0\1", b"Q\0\0\0\3", b"Q\xff\xff\xff\xff", message("?"), message("Q", b"unterminated"), message("p", "late"),
                     message("B", "", "", b"\0\0\0\1\x7f\0\0\0"), message("D", "X"), message("S", "extra")]:
            connection = self.connect()
            connection.send(data)
            self.assert_ends(connection, "08P01")
        self.assertEqual(other.value("SELECT 1"), "1")

    def test_invalid_startup_messages_are_refused(self):
        for state, data in [("08P01", struct.pack("!i", 10001)), ("08P01", b"GET / HTTP/1.1\r\n"), ("28000", pgwire.startup({})),
                            ("0A000", pgwire.startup({"user": "a"}, 2 << 16))]:
            connection = self.connect(None)
            connection.send(data)
            self.assert_ends(connection, state)
        for state, name, value in [("3D000", "database", "other"), ("42704", "missing", "1"), ("0A000", "client_encoding", "LATIN1"),
                                   ("22023", "TimeZone", "Nowhere"), ("42601", "options", "-x"), ("0A000", "replication", "database")]:
            self.fails(state, self.connect, **{name: value})

    def test_unsupported_statements_name_an_alternative(self):
        connection = self.connect()
        for text in ["BEGIN ISOLATION LEVEL SERIALIZABLE", "SET default_transaction_isolation = serializable", "UPDATE t SET a = 1",
                     "COPY t FROM STDIN", "LISTEN a", "DECLARE c SCROLL CURSOR FOR SELECT 1", "SET standard_conforming_strings = off"]:
            self.assertTrue(self.fails("0A000", connection.run, text).hint)
        self.assertIn("autocommit", self.fails("25001", connection.run, "BEGIN; CREATE VIEW refused AS SELECT 1 AS a").hint)

    def test_a_rollback_undoes_changes_to_temporary_objects(self):
        connection = self.connect()
        connection.run("CREATE TEMP TABLE t (a int PRIMARY KEY); INSERT INTO t VALUES (1)")

        connection.run("BEGIN; INSERT INTO t VALUES (2); SAVEPOINT s; INSERT INTO t VALUES (3); ROLLBACK TO s; INSERT INTO t VALUES (3)")
        connection.run("SAVEPOINT u; DROP TABLE t; ROLLBACK TO u; RELEASE s; COMMIT")
        connection.run("BEGIN; INSERT INTO t VALUES (4); CREATE TEMP VIEW v AS FROM t; ROLLBACK")

        self.assertEqual((connection.query("FROM t ORDER BY a"), connection.notices), ([("1",), ("2",), ("3",)], []))
        self.fails("42P01", connection.run, "FROM v")
        self.fails("23505", connection.run, "INSERT INTO t VALUES (3)")

    def test_a_transaction_cannot_write_to_an_external_table(self):
        connection, path = self.connect(), self.directory / "ledger"
        connection.run(f"CREATE TEMP TABLE ledger (a int) WITH (path = '{path}', format = 'json')")

        self.assertIn("autocommit", self.fails("25001", connection.run, "BEGIN; INSERT INTO ledger VALUES (1)").hint)

        connection.run("ROLLBACK; INSERT INTO ledger VALUES (2)")
        self.assertEqual(connection.query("FROM ledger"), [("2",)])

    def test_the_settings_of_the_engine_can_be_reset(self):
        connection = self.connect()
        recursion = "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 5) SELECT max(n) FROM r"
        connection.run("SET dialect = weir; SET recursion_limit = 2; SET mode = batch; SET state_ttl = '1 h'; SET search_path = ''")
        self.assertIn("recursion_limit", str(connection.error(recursion)))
        connection.run("RESET ALL")
        result = connection.run(recursion)
        self.assertEqual((result.names, result.rows), (["max"], [("5",)]))

    def test_use_needs_an_existing_schema(self):
        self.fails("3F000", self.connect().run, "USE nowhere")
        self.assertEqual(self.connect().value("USE public; SHOW search_path"), "public")

    def test_changed_columns_make_drivers_prepare_again(self):
        connection = self.connect()
        connection.run("CREATE TEMP VIEW v AS SELECT 1 AS a; PREPARE p AS TABLE v; CREATE OR REPLACE TEMP VIEW v AS SELECT 'x' AS a")
        self.assertEqual(self.fails("0A000", connection.run, "EXECUTE p").fields["R"], "RevalidateCachedQuery")

    def test_statements_portals_and_columns_are_limited(self):
        connection = self.connect()
        for limit, create in [(1000, lambda name: parse("", name)), (16, lambda name: bind([], "0", name))]:
            connection.send(*(create(str(number)) for number in range(limit + 1)), SYNC)
            self.assertNotIn("E", [connection.receive()[0] for _ in range(limit)])
            self.fails("54000", connection.results)
        connection.run("DEALLOCATE ALL", binary=True)
        connection.run("PREPARE p AS SELECT 1")
        self.fails("54000", connection.run, "SELECT 1" + ", 1" * 1664)
        self.fails("54000", connection.run, f"SET application_name = '{'a' * 1025}'")
        self.fails("54000", connection.run, "".join(f"SET a.b{number} = 1;" for number in range(101)))

    def test_retained_parameters_are_limited(self):
        connection = self.connect()
        connection.send(parse("SELECT $1::bytea"), *(bind([bytes(13 << 20)], portal=name) for name in "abcde"), SYNC)
        self.assertEqual("".join(connection.receive()[0] for _ in range(5)), "12222")
        self.fails("54000", connection.results)

    def test_connections_are_limited_but_can_still_be_cancelled(self):
        self.node = self.start("full")
        connections = [self.connect() for _ in range(256)]
        self.fails("53300", self.connect)
        connections[0].start(ENDLESS)
        connections[0].expect("T")
        connections[0].cancel()
        self.fails("57014", connections[0].results)

    def test_queued_and_running_queries_can_be_stopped(self):
        running, waiting = self.occupy(4), self.connect()
        self.assertEqual(waiting.value("SELECT 1"), "1")
        self.assertIn("timeout", self.fails("57014", waiting.run, f"SET statement_timeout = 50; {ENDLESS}").message)
        waiting.start(ENDLESS)
        self.await_metric("queued_queries", 1)
        # A request has no effect until the server has read the statement.
        while not select.select([waiting.socket], [], [], 0.05)[0]:
            waiting.cancel()
        self.assertIn("user request", self.fails("57014", waiting.results).message)
        waiting.start("SELECT count(*) FROM generate_series(1, 3)")
        for connection in running:
            connection.close()
        self.assertEqual(waiting.results()[0].rows, [("3",)])
        self.await_metric("running_queries", 0)

    def test_the_cursors_of_one_connection_leave_places_for_others(self):
        greedy = self.connect(statement_timeout="300")
        self.fails("57014", greedy.run, "".join(f"DECLARE c{n} CURSOR WITH HOLD FOR {ENDLESS};" for n in range(4)))
        self.assertEqual(self.connect().value("SELECT count(*) FROM generate_series(1, 3)"), "3")

    def test_an_administrator_lists_and_cancels_queries_on_a_busy_node(self):
        running, admin = self.occupy(4), self.connect()
        self.assertEqual(admin.value("SELECT count(*) FROM weir.views WHERE name = 'missing'"), "0")
        others = "FROM pg_stat_activity WHERE state = 'active' AND query_start <= now() + '1 hour' AND pid <> pg_backend_pid()"
        self.assertEqual(admin.query(f"SELECT query {others}"), 4 * [(ENDLESS,)])
        self.assertEqual(admin.query(f"SELECT pg_cancel_backend(pid) {others}"), 4 * [("t",)])
        for connection in running:
            self.fails("57014", connection.results)
        self.assertEqual(admin.query("SELECT pg_cancel_backend(0), pg_cancel_backend(NULL)"), [("f", None)])

    def test_an_administrator_cancels_slow_queries_of_the_catalogs(self):
        tables = ", ".join(f"pg_type t{number}" for number in range(7))
        slow = f"SELECT count(*) FROM {tables} WHERE {' + '.join(f't{number}.oid::bigint' for number in range(7))} = 7"
        running, admin = [self.connect() for _ in range(6)], self.connect()
        for connection in running:
            connection.start(slow)
            connection.expect("T")

        self.assertEqual(admin.query(f"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = '{slow}'"), 6 * [("t",)])

    def test_a_large_constant_waits_for_a_place(self):
        running, client = self.occupy(4), self.connect(statement_timeout="300")
        self.fails("57014", client.run, "SELECT length(repeat('x', 100000))")
        self.assertEqual(self.connect().value("SELECT lpad('x', 2)"), " x")
        running[0].close()
        self.assertEqual(self.connect().value("SELECT length(repeat('x', 100000))"), "100000")

    def test_an_administrator_cancels_a_cursor_and_ends_a_connection(self):
        idle, admin = self.connect(), self.connect()
        pid = idle.value("SELECT pg_backend_pid()")
        idle.run(f"DECLARE c CURSOR WITH HOLD FOR {ENDLESS}")
        admin.run(f"SELECT pg_cancel_backend({pid})")
        self.fails("57014", idle.run, "FETCH c")
        admin.run(f"SELECT pg_terminate_backend({pid})")
        self.assert_ends(idle, "57P01")

    def test_a_limit_selects_the_connections_that_end(self):
        others, admin = [self.connect(application_name=f"client {number}") for number in range(4)], self.connect()
        for connection in others:
            connection.run("SELECT 1")
        query = "SELECT application_name, pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name LIKE 'client %'"
        self.assertEqual(admin.query(f"{query} ORDER BY 1 DESC LIMIT 1"), [("client 3", "t")])
        self.assertEqual(admin.query(f"{query} ORDER BY upper(application_name) FETCH FIRST ROW WITH TIES"), [("client 0", "t")])
        self.assertEqual([connection.value("SELECT 1") for connection in others[1:3]], ["1", "1"])

    def test_a_call_that_could_end_other_connections_than_it_reports_is_refused(self):
        other, admin = self.connect(application_name="chosen"), self.connect()
        other.run("SELECT 1")
        clients = "FROM pg_stat_activity WHERE application_name = 'chosen'"
        self.fails("0A000", admin.run, f"SELECT count(*) FROM (SELECT pg_terminate_backend(pid) {clients}) c")
        self.fails("0A000", admin.run, f"WITH c AS (SELECT pid, pg_terminate_backend(pid) {clients}) SELECT pid FROM c")
        self.fails("0A000", admin.run, f"SELECT DISTINCT ON (usename) pg_terminate_backend(pid) {clients}")
        self.fails("0A000", admin.run, f"SELECT pid {clients} AND pg_terminate_backend(pid) LIMIT 1")
        self.assertEqual(admin.value(f"SELECT count(pg_terminate_backend(pid)) FROM (SELECT pid {clients} LIMIT 1) c"), "1")
        self.assert_ends(other, "57P01")

    def test_the_list_of_queries_shows_an_open_transaction(self):
        self.connect(application_name="forgetful").run("BEGIN")
        admin, query = self.connect(), "SELECT state, query FROM pg_stat_activity WHERE application_name = 'forgetful'"
        nodes.wait_until(lambda: admin.query(query) == [("idle in transaction", "BEGIN")], "the transaction is listed")

    def test_the_list_of_queries_shows_the_age_and_the_client_of_a_failed_transaction(self):
        self.connect(application_name="failed").error("BEGIN; SELECT missing")
        admin, query = self.connect(), """SELECT state, client_addr FROM pg_stat_activity
            WHERE application_name = 'failed' AND xact_start BETWEEN backend_start AND state_change AND client_port > 0"""
        nodes.wait_until(lambda: admin.query(query) == [("idle in transaction (aborted)", "127.0.0.1")], "the transaction is listed")

    def test_the_list_of_queries_masks_the_secrets_after_set(self):
        admin, other = self.connect(), self.connect(application_name="setter")
        other.error("BEGIN; SELECT missing")
        for text in ["ALTER TABLE t SET (password = 'hunter22')", "SET secret.x = 'hunter22'", "SET LOCAL my.token TO 'hunter22'"]:
            other.error(text)
            shown = admin.value("SELECT query FROM pg_stat_activity WHERE application_name = 'setter'")
            self.assertEqual(shown, text.replace("hunter22", "********"))

    def test_a_long_query_of_the_catalogs_leaves_the_last_place_to_others(self):
        self.occupy(3)
        self.connect().start("SELECT max(a.proname || b.proname || c.proname || d.proname) FROM pg_proc a, pg_proc b, pg_proc c, pg_proc d")
        self.await_metric("running_queries", 4)
        self.assertEqual(self.connect().value("SELECT count(*) FROM generate_series(1, 3)"), "3")

    def test_the_list_of_queries_has_no_secrets(self):
        other = self.connect(application_name="loader")
        other.error("CREATE TEMPORARY TABLE t (a missing) WITH (connector = 'postgres', url = 'postgres://a:hunter22@127.0.0.1:1/b')")
        text = self.connect().value("SELECT query FROM pg_stat_activity WHERE application_name = 'loader'")
        self.assertIn("CREATE TEMPORARY TABLE", text)
        self.assertNotIn("hunter22", text)

    def test_a_timeout_stops_a_slow_function(self):
        connection = self.connect()
        connection.run("""CREATE TEMPORARY FUNCTION slow(n BIGINT) RETURNS BIGINT LANGUAGE fluent
                          AS '(lambda (n) (reduce + 0 (map (lambda (x) (* x n)) (range 100000))))'""")
        self.fails("57014", connection.run, "SET statement_timeout = 200; SELECT sum(slow(n)) FROM generate_series(1, 1000000000) t(n)")
        self.await_metric("running_queries", 0)

    def test_a_timeout_stops_slow_constants_and_patterns(self):
        connection = self.connect()
        connection.run("SET statement_timeout = 200")
        slow = "repeat('a', 9000000) || {} LIKE '%' || repeat('a_', 100000) || 'b%'"
        for query in f"SELECT {slow.format(1)}", f"SELECT count(*) FROM range(2) t(n) WHERE {slow.format('n')}":
            self.fails("57014", connection.run, query)
        self.await_metric("running_queries", 0)

    def test_a_cancel_request_needs_the_secret_and_a_running_statement(self):
        connection = self.connect()
        connection.cancel()
        connection.key = connection.key[:7] + bytes([connection.key[7] ^ 1])
        connection.start(f"SET statement_timeout = 400; {ENDLESS}")
        connection.expect("C")
        connection.cancel()
        self.assertIn("timeout", self.fails("57014", connection.results).message)

    def test_stalled_clients_and_suspended_portals_release_their_admission(self):
        stalled, other = self.connect(), self.connect()
        stalled.start("SELECT n, repeat('x', 4000) FROM generate_series(1, 8000) t(n)")
        stalled.expect("T")
        other.send(parse("SELECT * FROM generate_series(1, 5000)"), *(bind(portal=name) + execute(name, 1) for name in "abcdef"), SYNC)
        self.assertEqual(len(other.results()), 6)
        for connection in self.occupy(4):
            connection.close()
        self.assertEqual(sorted(int(row[0]) for row in stalled.results()[0].values), list(range(1, 8001)))

    def test_idle_connections_can_time_out(self):
        self.assert_ends(self.connect(idle_session_timeout="1"), "57P05")
        connection = self.connect(idle_in_transaction_session_timeout="1")
        connection.run("BEGIN")
        self.assert_ends(connection, "25P03")

    def test_a_view_whose_updates_grow_with_its_history_warns_at_creation(self):
        connection = self.connect()
        path = self.write("history/a.jsonl", '{"v": 1}\n')
        connection.run(f"CREATE TABLE history (v BIGINT) WITH (path = '{path}', follow = true)")
        connection.run("CREATE MATERIALIZED VIEW middle AS SELECT median(v) FROM history")
        self.assertRegex(connection.notices[-1].message, "costs more as its state grows: it reads all values")
        connection.run("DROP MATERIALIZED VIEW middle")

    def test_subscriptions_are_read_through_copy_cursors_and_portals(self):
        connection = self.connect()
        path = self.write("one.csv", "a\n7\n")
        connection.run(f"CREATE MATERIALIZED VIEW one AS SELECT a FROM '{path}'")
        self.fails("0A000", connection.run, "SUBSCRIBE one")
        lines = connection.copy("COPY (SUBSCRIBE one) TO STDOUT CSV")
        self.assertEqual([next(lines).split(b",", 1)[1] for _ in range(2)], [b"1,7\n", b"0,\n"])
        connection.cancel()
        self.fails("57014", list, lines)
        connection.send(parse("SUBSCRIBE one"), bind(), execute(limit=100), SYNC)
        self.assertEqual([(result.tag, result.rows[0][2]) for result in connection.results()], [("", "7")])
        rows = connection.query("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE one")
        nodes.wait_until(lambda: rows.extend(connection.query("FETCH ALL c")) or len(rows) == 2, "the snapshot arrives")
        self.assertEqual(connection.run("FETCH ALL c").tag, "FETCH 0")

    @harness.long_test
    def test_the_progress_of_a_view_is_sent_while_the_client_waits(self):
        connection = self.connect()
        connection.start(f"CREATE MATERIALIZED VIEW endless AS {ENDLESS}")
        while b"waiting for 'endless'" not in connection.buffer:
            connection.fill(len(connection.buffer) + 1)
        connection.cancel()
        self.fails("57014", connection.results)

    @harness.long_test
    def test_a_login_times_out_even_if_bytes_arrive(self):
        connection = self.connect(None)
        connection.send(struct.pack("!i", 100))
        with contextlib.suppress(ConnectionError):
            while not select.select([connection.socket], [], [], 1)[0]:
                connection.send(b"x")
        self.assertIn("10 s", self.fails("08P01", connection.results).message)

    @harness.long_test
    def test_a_query_leaves_the_queue_after_30_seconds(self):
        self.occupy(4)
        self.fails("53000", self.connect().run, ENDLESS)

    @harness.long_test
    def test_savepoints_and_spilled_results_are_limited(self):
        self.fails("54000", self.connect().run, "BEGIN" + "; SAVEPOINT a" * 4097)
        self.node = self.start("spill")
        connection = self.connect()
        connection.run("BEGIN; DECLARE c CURSOR FOR SELECT repeat('x', 4000) FROM generate_series(1, 1000000000000)")
        for count in [3, 4]:
            connection.run("SELECT 1")
            self.await_metric("statements_total", count)
        self.await_metric("running_queries", 0)
        self.fails("54000", connection.run, "MOVE ALL c")


class SQLLogins(WithConnections):
    TOKENS = "old-password-of-ann # ann\nnew-password-of-ann role=read # ann\nan-unnamed-password\n" \
             "a-program-password program=a.fl # app\nthe-password-of-zoë # zoe\n"

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.chain, key = cls.directory / "chain.pem", cls.directory / "key.pem"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", cls.chain], check=True, capture_output=True)
        cls.tls = ssl.create_default_context(cafile=cls.chain)
        cls.tokens = cls.write("tokens", cls.TOKENS + "the-password-of-bob # bob\nthe-password-of-eve # eve\n")
        cls.node = cls.start("node", "--http-certificate", cls.chain, "--http-key", key, "--http-tokens", cls.tokens)

    def log_in(self, user, password=""):
        return self.connect(user, password, tls=self.tls)

    def challenge(self, user, header=b"n"):
        connection = self.log_in(None)
        connection.send(pgwire.startup({"user": user}), message("p", "SCRAM-SHA-256", struct.pack("!i", 9), header + b",,n=,r=a"))
        connection.expect("R")
        return connection.expect("R").split(b",")[1:]

    def test_tokens_with_one_name_keep_their_own_roles(self):
        for password, is_admin in [("old-password-of-ann", "on"), ("new-password-of-ann", "off")]:
            self.assertEqual(self.log_in("ann", password).query("SELECT current_user, current_setting('is_superuser')"),
                             [("ann", is_admin)])

    def test_a_reader_neither_sees_nor_cancels_the_queries_of_others(self):
        pid = self.log_in("bob", "the-password-of-bob").value("SELECT pg_backend_pid()")
        reader = self.log_in("ann", "new-password-of-ann")
        self.assertEqual(reader.query("SELECT DISTINCT usename FROM pg_stat_activity"), [("ann",)])
        self.fails("42501", reader.run, f"SELECT pg_cancel_backend({pid})")

    def test_one_reader_cannot_take_all_places(self):
        readers = [self.log_in("ann", "new-password-of-ann") for _ in range(4)]
        for reader in readers:
            reader.start(ENDLESS)
        admin = self.log_in("bob", "the-password-of-bob")
        queued = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'admission'"
        nodes.wait_until(lambda: admin.value(queued) == "1", "the fourth query waits")
        self.assertEqual(admin.value("SELECT count(*) FROM generate_series(1, 3)"), "3")

    def test_all_invalid_logins_fail_alike(self):
        for user, password in [("ann", "the-password-of-bob"), ("ann", ""), ("absent", "old-password-of-ann"),
                               ("line 3", "an-unnamed-password"), ("app", "a-program-password"), ("zoe", "the-password-of-zoë")]:
            self.assertEqual(self.fails("28P01", self.log_in, user, password).message, f'password authentication failed for user "{user}"')
        self.assertEqual(self.challenge("absent"), self.challenge("absent"))
        self.assertNotEqual(self.challenge("absent"), self.challenge("other"))

    def test_tls_and_the_password_are_mandatory(self):
        self.fails("28000", self.connect, "ann", "old-password-of-ann")
        start = pgwire.startup({"user": "ann"})
        for connection, data in [(self.connect(None), message("", struct.pack("!i", pgwire.TLS_REQUEST)) + start),
                                 (self.log_in(None), start + message("Q", "SELECT 1"))]:
            connection.send(data)
            self.assert_ends(connection, "08P01")

    def test_libpq_binds_its_login_to_the_certificate(self):
        options = f"sslmode=verify-full&sslrootcert={self.chain}&channel_binding=require"
        url = f"postgresql://ann:old-password-of-ann@{self.node.sql}/weir?{options}"
        done = subprocess.run([postgres_server.PROGRAMS / "psql", "-XAtc", "SELECT 1", url], env=postgres_server.ENVIRONMENT,
                              capture_output=True)
        self.assertEqual(done.stdout, b"1\n", done.stderr)
        self.fails("08P01", self.challenge, "ann", b"y")

    def test_revoking_or_changing_a_token_ends_its_connections(self):
        kept, idle = self.log_in("ann", "old-password-of-ann"), self.log_in("bob", "the-password-of-bob")
        busy = self.log_in("eve", "the-password-of-eve")
        busy.start(ENDLESS)
        self.write("tokens.new", self.TOKENS + "the-password-of-eve role=read # eve\n").rename(self.tokens)
        self.assert_ends(idle, "28000")
        self.assert_ends(busy, "28000")
        self.fails("28P01", self.log_in, "bob", "the-password-of-bob")
        self.assertEqual(kept.value("SELECT 1"), "1")
