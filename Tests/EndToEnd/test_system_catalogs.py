"""What a connection sees in pg_catalog and information_schema. Tests/SQL/system-catalogs.test covers the queries themselves."""
import subprocess

import harness
import nodes
import pgwire
import postgres_server
from limits import WAIT_SECONDS

PSQL = postgres_server.PROGRAMS / "psql"
CHAR, NAME, BIGINT, SMALLINT, TEXT, OID, TEXT_ARRAY, OID_ARRAY = 18, 19, 20, 21, 25, 26, 1009, 1028


class SystemCatalogs(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(cls.node.stop)
        path = cls.write("orders.csv", "id,total\n1,2.50\n")
        with pgwire.Connection(cls.node.sql_port) as sql:
            sql.run(f"CREATE TABLE orders (id BIGINT NOT NULL, total DECIMAL(12,2)) WITH (path = '{path}')")
            sql.run("CREATE MATERIALIZED VIEW ids AS SELECT id FROM orders")
            sql.run("CREATE VIEW types AS SELECT atttypid::regtype AS t FROM pg_attribute WHERE attrelid = 'ids'::regclass")
            sql.run("CREATE FUNCTION twice(n BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (n) (* 2 n))'")
        # Stored objects are listed without being opened.
        path.unlink()

    def setUp(self):
        self.sql = self.enterContext(pgwire.Connection(self.node.sql_port))

    def test_psql_describes_stored_objects(self):
        commands = [f"--command=\\{name}" for name in ["d", "d orders", "df", "dx", "dT"]]
        address = f"postgresql://weir@127.0.0.1:{self.node.sql_port}/weir"
        done = subprocess.run([PSQL, "-XAtw", *commands, address], env=postgres_server.ENVIRONMENT,
                              capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.stderr, "")
        self.assertEqual(done.stdout.splitlines(), [
            "public|ids|materialized view|weir", "public|orders|table|weir", "public|types|view|weir",
            "id|bigint||not null|", "total|numeric(12,2)|||", "public|twice|bigint|n bigint|func",
        ])

    def test_the_information_schema_lists_materialized_views(self):
        query = "SELECT table_type, column_name FROM information_schema.tables NATURAL JOIN information_schema.columns"
        self.assertEqual(self.sql.query(query + " WHERE table_name = $1", "ids"), [("VIEW", "id")])

    def test_a_stored_view_can_read_the_catalog(self):
        self.assertEqual(self.sql.query("SELECT t FROM types"), [("bigint",)])

    def test_columns_keep_their_catalog_types_unless_they_are_cast(self):
        query = "SELECT oid, typname, typtype, typlen, typtype::text, oid::bigint, typsend FROM pg_type WHERE oid = $1::regtype"
        result = self.sql.run(query, "bigint")
        self.assertEqual(list(result.types), [OID, NAME, CHAR, SMALLINT, TEXT, BIGINT, TEXT])
        self.assertEqual(result.rows, [("20", "int8", "b", "8", "b", "20", "int8send")])
        self.assertEqual(list(self.sql.run("SELECT amtype FROM pg_am UNION SELECT 'longer'").types), [TEXT])

    def test_aggregated_oids_are_an_array_that_drivers_know(self):
        result = self.sql.run("SELECT CASE WHEN count(*) > 0 THEN array_agg(oid) END, array_agg(amname::text) FROM pg_am")
        self.assertEqual((list(result.types), result.rows), ([OID_ARRAY, TEXT_ARRAY], [("{2}", "{heap}")]))

    def test_set_config_changes_the_connection(self):
        self.sql.run("SELECT set_config('application_name', $1, false)", "report")
        self.assertEqual(self.sql.value("SELECT setting FROM pg_settings WHERE name = 'application_name'"), "report")

    def test_set_config_takes_effect_only_if_it_is_evaluated(self):
        self.sql.run("SELECT set_config('my.table', relname, false) FROM pg_class WHERE relkind = 'm'")
        self.sql.run("SELECT set_config('my.table', 'other', false) WHERE false")
        self.sql.run("SELECT CASE WHEN oid = 0 THEN set_config('my.table', 'other', false) END FROM pg_am")
        self.assertEqual(self.sql.error("SELECT set_config('my.table', 'other', false) FROM range(1001)").sqlstate, "54000")
        self.assertEqual(self.sql.value("SHOW my.table"), "ids")

    def test_a_repeated_query_sees_changed_definitions(self):
        for kind, name in ("", "a"), ("", "b"), ("TEMP", "c"):
            self.sql.run(f"CREATE OR REPLACE {kind} VIEW changing AS SELECT 1 AS {name}")
            self.assertEqual([self.sql.run("TABLE changing").names for _ in range(2)], [[name], [name]])
        self.sql.run("DISCARD TEMP")
        self.assertEqual(self.sql.run("TABLE changing").names, ["b"])
        self.sql.run("DROP VIEW changing")

    def test_a_missing_relation_has_its_own_error_code(self):
        self.assertEqual(self.sql.error("SELECT $1::regclass", "absent").sqlstate, "42P01")
