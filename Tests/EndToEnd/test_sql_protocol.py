"""Sends the same messages to Weir and to PostgreSQL, and compares the replies byte for byte."""
import contextlib
import random
import struct

import harness
import nodes
import pgwire
import postgres_server
from pgwire import DESCRIBE, FLUSH, SYNC, bind, execute, message, parse

FIVE = "SELECT n FROM (VALUES (1), (2), (3), (4), (5)) t(n)"
VALUES = {
    "boolean": ["t", "f"],
    "integer": ["0", "-2147483648"],
    "bigint": ["9223372036854775807", "-9223372036854775808"],
    "double precision": ["0.1", "100", "1e-05", "1.5e300", "1e15", "-1234567890123456", "0.30000000000000004", "NaN", "-Infinity"],
    "decimal(12,2)": ["0", "-0.01", "10000", "9999999999.99"],
    "decimal(38,9)": ["0.000000001", "100000000.00001", "-" + "9" * 29 + ".999999999"],
    "decimal(38,0)": ["0", "1" + "0" * 37],
    "text": ["", "null", "a,b|", 'q"\\', "\b\t\n\v\f\r", "{ }", "\\.", "\\N", "Zoë in 東京 🙂"],
    "bytea": ["\\x", "\\x005c22ff"],
    "json": ['{"a":[1,"b"]}', "null"],
    "date": ["1999-12-31", "0044-03-15 BC", "9999-12-31"],
    "time": ["00:00:00", "23:59:59.999999"],
    "timestamp": ["1969-07-20 20:17:00.5", "2024-02-29 12:00:00"],
    "timestamptz": ["2024-07-01 12:00:00.123456+00", "1800-01-01 00:00:00+00", "2024-01-01 00:00:00"],
    "interval": ["0 seconds", "1 year 2 mons -3 days 04:05:06.7", "-00:00:00.5"],
}


def literals(kind):
    return [f"'{text}'::{kind}" for text in VALUES[kind]] + [f"NULL::{kind}"]


def rows_of(values):
    return "SELECT v FROM (VALUES " + ", ".join(f"({value})" for value in values) + ") t(v)"


def replies(connection):
    """Returns the messages until ReadyForQuery, without the wording of errors and notices."""
    received = []
    with contextlib.suppress(pgwire.Error):
        for kind, body in connection.messages():
            received.append((kind, pgwire.Error(body).sqlstate if kind == "E" else body))
    notices, connection.notices = [notice.sqlstate for notice in connection.notices], []
    return [*received, connection.status, notices, [connection.parameters[name] for name in ["application_name", "TimeZone", "DateStyle"]]]


class SQLProtocol(harness.WithDirectory):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.postgres = cls.enterClassContext(postgres_server.Server(timezone="UTC"))
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(cls.node.stop)

    def setUp(self):
        self.connect()

    def connect(self, **parameters):
        self.weir = self.enterContext(pgwire.Connection(self.node.sql_port, **parameters))
        self.reference = self.enterContext(pgwire.Connection(self.postgres.port, "postgres", database="postgres", **parameters))

    def same(self, *steps):
        """Each step is a simple query, or messages that Sync follows."""
        for step in steps:
            with self.subTest(step=step):
                for connection in [self.weir, self.reference]:
                    connection.send(message("Q", step) if isinstance(step, str) else step + SYNC)
                self.assertEqual(replies(self.weir), replies(self.reference))

    def same_in_both_formats(self, query):
        self.same(parse(query) + b"".join(bind(formats=[form]) + DESCRIBE + execute() for form in [0, 1]))

    def test_every_type_and_its_array_are_encoded_in_both_formats(self):
        self.same("SET TIME ZONE 'Asia/Kolkata'")
        for kind in VALUES:
            self.same_in_both_formats(rows_of(literals(kind)))
            self.same_in_both_formats(rows_of(f"{array}::{kind}[]" for array in [f"ARRAY[{', '.join(literals(kind))}]", "'{}'", "NULL"]))
        self.same("SET IntervalStyle = iso_8601", rows_of(literals("interval")), "SELECT NULL")

    def test_random_decimals_are_encoded_in_both_formats(self):
        chance = random.Random(1)
        for scale in [0, 1, 3, 4, 5, 8, 14]:
            numbers = ["".join(chance.choices("000019", k=chance.randint(1, 38))) for _ in range(20)]
            self.same_in_both_formats(rows_of(f"'{chance.choice('+-')}{number}e-{scale}'::decimal(38,{scale})" for number in numbers))

    def test_parameters_are_decoded_in_both_formats(self):
        values = [value for kind in VALUES for value in literals(kind)] + ["(-7)::int2", "0.1::real", "'a'::varchar", "4000000000::oid"]
        values += [f"ARRAY[{', '.join(literals(kind))}]" for kind in VALUES if "decimal" not in kind] + ["ARRAY[1.23456, -10000]"]
        values += ["'{}'::int[]", "'{1}'::int2[]", "'[1]'::jsonb", "'00eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid", "1.23456"]
        expected = self.reference.run("SELECT " + ", ".join(values))
        encoded = self.reference.run("SELECT " + ", ".join(values), binary=True).values[0]
        query = "SELECT " + ", ".join(f"${number + 1}" for number in range(len(values)))
        for parameters in [expected.rows[0], encoded]:
            self.assertEqual(self.weir.run(query, *parameters, types=expected.types).rows[0], expected.rows[0])

    def test_invalid_parameters_fail_without_ending_the_connection(self):
        for oid, value in [(23, bytes(5)), (23, "x"), (25, b"\xff"), (25, "a\0"), (114, b"{"), (2950, "x"), (1083, b"\x7f" * 8),
                           (1700, struct.pack("!5h", 1, 0, 0, 0, 10000)), (1700, struct.pack("!4h", 0, 0, 1, 0))]:
            states = []
            for connection in [self.weir, self.reference]:
                with self.assertRaises(pgwire.Error) as caught:
                    connection.run("SELECT $1", value, types=[oid])
                states.append(caught.exception.sqlstate)
            self.assertEqual(*states, value)
        self.assertEqual(self.weir.error("SELECT $1::int", b"\0").sqlstate, "22P03")
        self.assertEqual(self.weir.error("SELECT $1::int[]", struct.pack("!5i", 1, 0, 23, 2**31 - 1, 1)).sqlstate, "22P03")
        self.same(parse("SELECT $1::int") + bind(), parse("SELECT 1") + bind(formats=[0, 1]), "SELECT $1", message("P", "", b"\xff\0\0\0"))

    def test_copy_writes_every_format(self):
        texts = rows_of(literals("text"))
        for options in ["", "(FORMAT binary)", "CSV HEADER", "WITH DELIMITER AS '|' NULL 'null'", "(HEADER)", "CSV HEADER FORCE QUOTE *",
                        "(FORMAT 'csv', QUOTE '|', ESCAPE '\\', NULL 'null', HEADER false)", "(FORMAT csv, FORCE_QUOTE (v))",
                        "(FORMAT xml)", "(unknown 1)", "(HEADER, HEADER)", "(DELIMITER 'a')", "(FORMAT csv, FORCE_QUOTE (w))"]:
            self.same(f"COPY ({texts}) TO STDOUT {options}", f"COPY (SELECT v, true AS b FROM ({texts}) t) TO STDOUT {options}")
        self.same(parse("COPY (SELECT 1 WHERE false) TO STDOUT (FORMAT binary);") + bind() + DESCRIBE + execute(limit=1))
        self.same("CREATE TEMP TABLE t (a int, b text)", "INSERT INTO t VALUES (1, 'x')", "COPY t TO STDOUT", "COPY t (b) TO STDOUT CSV")
        self.same("DISCARD TEMP", "COPY t TO STDOUT")

    def test_simple_queries_may_be_empty_or_hold_several_statements(self):
        self.same("", ";;", "-- ping", "/* a /* ; */ */", "SELECT ';'; SELECT $$;$$, E'\\';';", "SELECT 1; SELECT missing; SELECT 2")
        self.same("SELECT 'open", "/* open", "BEGIN nonsense", "COPY (SELECT 1", "CLOSE ALL; UNLISTEN *; RESET ALL;")
        self.same("SET SESSION AUTHORIZATION DEFAULT;RESET ROLE;DISCARD SEQUENCES;DISCARD PLANS;DISCARD TEMP")

    def test_error_positions_count_characters_from_the_start_of_the_message(self):
        for query in ["SELECT '東京'; SELECT missing", "SELECT 'é'; COPY (SELECT missing) TO STDOUT", "PREPARE p AS SELECT missing",
                      "DECLARE c CURSOR WITH HOLD FOR SELECT missing"]:
            self.assertEqual(self.weir.error(query).position, query.index("missing") + 1)

    def test_transactions_track_their_status(self):
        self.same("COMMIT", "SAVEPOINT a", "BEGIN", "BEGIN WORK", "SAVEPOINT a", "SAVEPOINT b", "SELECT missing", "SELECT 1", ";",
                  "RELEASE b", parse("SELECT 1"), "ROLLBACK TO a", "RELEASE b", "ROLLBACK TO SAVEPOINT a", "RELEASE SAVEPOINT a",
                  "DISCARD ALL", "COMMIT", "START TRANSACTION ISOLATION LEVEL READ COMMITTED, READ ONLY", "COMMIT AND CHAIN",
                  "SHOW transaction_read_only", "CREATE TEMP TABLE t (a int)", "ABORT", "SHOW transaction_read_only",
                  "SHOW TRANSACTION ISOLATION LEVEL", "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY",
                  "SHOW transaction_read_only", "BEGIN; END")

    def test_a_transaction_keeps_its_isolation_level(self):
        show, lower = "SHOW transaction_isolation", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED"
        self.same("SET default_transaction_isolation = 'repeatable read'", "BEGIN", "SELECT 1 AS x", lower, "ROLLBACK",
                  "BEGIN", lower, show, "COMMIT", "BEGIN", "SET default_transaction_isolation = 'read committed'", show, "COMMIT", show,
                  "BEGIN ISOLATION LEVEL REPEATABLE READ", "RESET ALL", show, "SAVEPOINT a", lower, "ROLLBACK", show)

    def test_settings_follow_transactions(self):
        self.connect(application_name="first", options="-c statement_timeout=90s --my.option=a\\ b", client_encoding="'utf-8'")
        noon = "SELECT '2024-07-01 12:00+00'::timestamptz::text AS t"
        self.same("SHOW statement_timeout", "SHOW my.option", "BEGIN", "SET application_name = 'kept'",
                  "SET LOCAL TIME ZONE 'europe/berlin'", "SAVEPOINT a", "SET timezone TO -7", noon, "ROLLBACK TO a", noon, "COMMIT",
                  noon, "SET application_name = x; SELECT missing", "SET LOCAL application_name = y", "RESET application_name",
                  "SET DateStyle = 'ISO'", "SET datestyle TO iso, dmy", "SET TIME ZONE INTERVAL '+05:30' HOUR TO MINUTE", noon,
                  "SET NAMES 'utf-8'", "SHOW client_encoding", "SELECT set_config('application_name', 'z', false)",
                  "SELECT current_setting('application_name')", "SET statement_timeout = 120000", "SHOW statement_timeout",
                  "SET search_path = '$user', \"a b\", public", "SHOW search_path", "DISCARD ALL", "SHOW statement_timeout",
                  "SHOW search_path", "SET missing = 1", "SHOW my.missing", "SET jit = 7", "SET server_version = '1'",
                  "SET statement_timeout = -1", "SET TIME ZONE 'Nowhere/Else'", "SET client_min_messages = error", "COMMIT")

    def test_cursors_move_forward(self):
        declare = f"DECLARE c NO SCROLL CURSOR FOR {FIVE}"
        self.same(declare, "BEGIN", declare, "FETCH 0 c", "FETCH c", "MOVE FORWARD 1 IN c", "FETCH ABSOLUTE 4 FROM c", "FETCH ALL c",
                  "FETCH c", f"DECLARE h BINARY CURSOR WITH HOLD FOR {FIVE} FOR READ ONLY", "COMMIT", "FETCH c", "FETCH RELATIVE 2 h",
                  message("D", "Ph"), parse("FETCH 2 h") + bind() + DESCRIBE + execute(limit=1) + execute(), "CLOSE h", "CLOSE h",
                  f"{declare}; FETCH PRIOR c", f"{declare}; {declare}", f"BEGIN; SAVEPOINT a; {declare}; ROLLBACK TO a; FETCH c",
                  "ROLLBACK; BEGIN", parse(declare + " WHERE n > $1") + bind([3]) + execute() + execute("c"))

    def test_statements_are_prepared_in_sql(self):
        self.same("PREPARE p (int, text) AS SELECT $1 + 1 AS a, $2 AS b, $3::date AS c", "EXECUTE p (1 + 1, NULL, '2024-01-01')",
                  "EXECUTE p (1)", "PREPARE p AS SELECT 1", message("D", "Sp"), "DEALLOCATE p", "DEALLOCATE p", parse(FIVE, "q"),
                  "EXECUTE q", "DEALLOCATE PREPARE ALL", "EXECUTE q", "PREPARE b AS BEGIN")

    def test_limits_and_formats_belong_to_the_portal(self):
        self.same(parse(FIVE + " LIMIT $1", "s") + message("D", "Ss"), "BEGIN", bind([4], "s", "a", [1]) + bind([2], "s", "b"),
                  execute("a", 1), execute("b", 2), execute("a") + execute("b", 2) + execute("b"), bind([1], "s", "a"), "ROLLBACK",
                  bind([3], "s") + execute(limit=1), execute(), parse(FIVE, "s"), message("C", "Ss") + message("C", "Pa") + bind([1], "s"))

    def test_uuid_parameters_keep_their_type(self):
        self.same(parse("SELECT $1::uuid = ANY($2::uuid[]) AS a") + message("D", "S"))

    def test_a_parameter_beside_an_instant_is_an_instant(self):
        for call in ["date_bin('1 day', %s, $1)", "age(%s, $1)"]:
            query = parse(f"SELECT {call % 't'} AS a FROM (VALUES (TIMESTAMPTZ '2024-03-11 12:00Z')) AS v(t)")
            self.same(query + message("D", "S") + bind(["2024-03-10 00:00+02"]) + execute())

    def test_every_statement_can_be_described(self):
        for text in ["", "-- ping", "BEGIN", "SAVEPOINT a", "SET jit = off;", "SHOW TimeZone", "COMMIT", "SELECT 1;;",
                     "SELECT 1; SELECT 2"]:
            self.same(parse(text) + message("D", "S") + bind() + DESCRIBE + execute())

    def test_an_error_skips_to_the_next_sync_of_a_pipeline(self):
        good, bad = (parse(text) + bind() + execute() for text in ["SELECT 1", "SELECT missing"])
        self.same(good + bad + good + message("Q", "SELECT 1"), message("d", b"stray") + good * 3)

    def test_flush_sends_the_replies_to_messages_that_arrive_in_pieces(self):
        for byte in parse(FIVE) + bind() + execute(limit=2) + FLUSH:
            self.weir.send(bytes([byte]))
        self.assertEqual("".join(self.weir.receive()[0] for _ in range(5)), "12DDs")

    def test_newer_protocols_and_gss_are_declined(self):
        connection = self.enterContext(pgwire.Connection(self.node.sql_port, None))
        for request in [pgwire.GSS_REQUEST, pgwire.TLS_REQUEST]:
            connection.send(message("", struct.pack("!i", request)))
            self.assertEqual(connection.read(1), b"N")
        connection.send(pgwire.startup({"user": "a", "_pq_.test": ""}, pgwire.VERSION + 9999))
        self.assertEqual(list(connection.messages()), [("v", struct.pack("!ii", pgwire.VERSION, 1) + b"_pq_.test\0"), ("R", bytes(4))])

    def test_other_nested_values_are_json_and_narrow_types_are_widened(self):
        result = self.weir.run("SELECT {'a': 1}, [[1], [2]], 1::smallint", binary=True)
        self.assertEqual((result.types, result.values), ([114, 114, 23], [(b'{"a":1}', b"[[1],[2]]", b"\0\0\0\1")]))
