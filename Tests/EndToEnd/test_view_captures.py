"""Materialized views that share one capture of a PostgreSQL database, and their errors, which end with the bad rows."""
import concurrent.futures
import os
import signal

import harness
import nodes
import pgwire
import serving
from postgres_server import CopiedServer
from test_view_changes import OnOneNode


class WithDatabase(OnOneNode):
    def setUp(self):
        self.server = self.enterContext(CopiedServer())
        super().setUp()
        for name in "ab":
            self.server.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, v int, w int, day date)")
            self.server.sql(f"INSERT INTO {name} VALUES (1, 10, 2, now())")
            self.declare(name)

    def declare(self, name, user="postgres"):
        url = self.server.url() if user == "postgres" else self.server.url(user=user)
        self.sql.run(f"CREATE OR REPLACE TABLE {name} WITH (connector = 'postgres-cdc', url = '{url}', table_name = '{name}')")

    def view(self, name, query):
        self.sql.run(f"CREATE OR REPLACE MATERIALIZED VIEW {name} AS {query}")

    def slots(self):
        return self.server.sql("SELECT slot_name FROM pg_replication_slots")

    def read(self, view):
        """Returns the only value of a view, with the warnings of the read, or the error."""
        self.sql.notices.clear()
        try:
            return f"{self.sql.value(f'TABLE {view}')}{self.sql.notices or ''}"
        except pgwire.Error as error:
            return f"failed: {error}"

    def becomes(self, view, value):
        self.until(lambda: self.read(view) == value, f"{view} is {value}")

    def fails(self, view, words):
        self.until(lambda: (text := self.read(view)).startswith("failed") and words in text, f"{view} fails with {words}")

    def kill_workers(self):
        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)


class Captures(WithDatabase):
    def test_one_file_repairs_the_only_view_of_a_renamed_column(self):
        self.view("total", "SELECT sum(v) FROM a")
        self.server.sql("ALTER TABLE a RENAME v TO renamed; INSERT INTO a VALUES (2, 5)")
        self.fails("total", "no column")
        path = self.write("repair.sql", f"""SET search_path = {self.schema};
            CREATE OR REPLACE TABLE a WITH (connector = 'postgres-cdc', url = '{self.server.url()}', table_name = 'a');
            CREATE OR REPLACE MATERIALIZED VIEW total AS SELECT sum(renamed) FROM a""")

        self.weir("sql", "-f", path)

        self.becomes("total", "15")

    def test_a_stored_table_is_refused_after_its_enum_has_changed_its_order(self):
        self.server.sql("""CREATE TYPE old AS ENUM ('low', 'high', 'mid'); CREATE TYPE new AS ENUM ('low', 'mid', 'high');
            CREATE TABLE c (id int PRIMARY KEY, level old); INSERT INTO c VALUES (1, 'mid'), (2, 'high')""")
        self.declare("c")
        self.view("top", "SELECT max(level) FROM c")
        self.becomes("top", "mid")

        self.server.sql("ALTER TABLE c ALTER level TYPE new USING level::text::new")

        with self.assertRaisesRegex(pgwire.Error, "the type of 'level' has changed"):
            self.view("other", "SELECT max(level) FROM c")
        self.declare("c")
        self.becomes("top", "high")

    def test_a_check_names_the_views_that_take_a_snapshot(self):
        self.view("old", "SELECT sum(v) FROM a")
        queries = {"served": "max(v) FROM a", "first": "sum(v) FROM b", "second": "max(v) FROM b"}
        text = "".join(f"CREATE MATERIALIZED VIEW {name} AS SELECT {query};" for name, query in queries.items())

        lines = self.weir("check", self.write("more.sql", f"SET search_path = {self.schema};" + text)).stdout.splitlines()

        self.assertEqual(["new snapshot" in line for line in lines], [False, True, False])

    def test_more_views_than_the_server_has_slots_share_one(self):
        for number in range(12):
            self.view(f"m{number}", f"SELECT sum({'vw'[number % 2]} + {number}) FROM {'ab'[number // 6]}")
        self.server.sql("UPDATE a SET v = 20; UPDATE b SET w = 30")

        self.assertEqual((self.fresh("m0"), self.fresh("m11")), ([(20,)], [(41,)]))
        self.until(lambda: len(self.slots()) == 1, "one slot remains")
        self.assertNotIn("capture", str(self.sql.query("SHOW TABLES") + self.sql.query("SELECT name FROM weir.views")))
        self.sql.run("DROP TABLE a, b CASCADE")
        self.until(lambda: not self.slots(), "the slot is dropped")

    def test_a_view_of_captured_columns_takes_no_snapshot_and_has_all_commits(self):
        self.view("first", "SELECT sum(v) FROM a")
        slots = self.slots()
        self.server.sql("INSERT INTO a VALUES (2, 5)")

        self.view("second", "SELECT max(v), count(*) FROM a")

        self.assertEqual((self.sql.query("TABLE second"), self.slots()), ([("10", "2")], slots))

    def test_a_subscriber_sees_no_change_when_another_view_adds_a_column(self):
        self.view("m", "SELECT id, v FROM a")
        lines = self.connect().copy(f"COPY (SUBSCRIBE {self.schema}.m) TO STDOUT")
        self.batch(lines)

        self.view("other", "SELECT sum(a.w) FROM a JOIN b USING (id)")
        self.kill_workers()
        self.server.sql("INSERT INTO a VALUES (2, 5)")

        self.assertEqual(self.batch(lines), [("1", "2", "5")])

    def test_a_lost_slot_is_replaced_by_a_new_snapshot_that_reads_announce(self):
        self.view("m", "SELECT sum(v) FROM a")
        writer = self.enterContext(pgwire.Connection(self.server.port, user="postgres", database="postgres"))
        writer.run("BEGIN; UPDATE a SET v = 11")

        drop = "SELECT pg_terminate_backend(active_pid), pg_sleep(0.05), pg_drop_replication_slot(slot_name) FROM pg_replication_slots"
        self.until(lambda: self.drop_slots(drop), "the slot is dropped")

        self.until(lambda: "is taking a new snapshot" in self.read("m"), "reads warn")
        self.assertIn("is taking a new snapshot", self.status("m", "error"))
        writer.run("COMMIT")
        self.until(lambda: not self.status("m", "error"), "the warning ends")
        self.assertRegex(self.read("m"), "^11")
        self.becomes("m", "11")

    def drop_slots(self, statement):
        self.server.sql(f"DO $$ BEGIN EXECUTE '{statement}'; EXCEPTION WHEN object_in_use THEN NULL; END $$")
        return not self.slots()

    def test_a_dropped_column_or_table_fails_only_the_views_that_use_it(self):
        for name, query in {"v": "sum(v) FROM a", "w": "sum(w) FROM a", "other": "sum(v) FROM b"}.items():
            self.view(name, f"SELECT {query}")

        self.server.sql("ALTER TABLE a DROP w; DROP TABLE b; UPDATE a SET v = 11")

        self.becomes("v", "11")
        self.fails("w", 'no column "w"')
        self.fails("other", "does not exist")
        self.assertEqual([self.status(name) for name in ("v", "w")], ["running", "failed"])

    @harness.long_test
    def test_a_view_recovers_when_its_column_returns(self):
        self.view("v", "SELECT sum(v) FROM a")
        self.view("w", "SELECT sum(w) FROM a")
        self.server.sql("ALTER TABLE a DROP w; UPDATE a SET v = 11")
        self.fails("w", 'no column "w"')

        self.server.sql("ALTER TABLE a ADD w int DEFAULT 7")

        self.becomes("w", "7")

    def test_a_view_that_the_role_cannot_read_is_refused_without_harm_to_the_others(self):
        self.server.sql("""CREATE ROLE trusted LOGIN REPLICATION; GRANT SELECT (id, v) ON a TO trusted;
            CREATE PUBLICATION everything FOR TABLE a WITH (publish_via_partition_root = true)""")
        self.declare("a", "trusted")
        self.sql.run("ALTER TABLE a SET (publication = 'everything')")
        self.view("v", "SELECT sum(v) FROM a")

        self.refuses("CREATE MATERIALIZED VIEW w AS SELECT sum(w) FROM a", "55000", "GRANT")

        self.server.sql("UPDATE a SET v = 11")
        self.becomes("v", "11")

    def test_a_transaction_of_many_tables_is_never_half_visible(self):
        for name in "cdef":
            self.server.sql(f"CREATE TABLE {name} (LIKE a INCLUDING ALL); INSERT INTO {name} TABLE a")
            self.declare(name)
        rows = " UNION ALL ".join(f"SELECT v FROM {name}" for name in "abcdef")
        for number in range(4):
            self.sql.run(f"CREATE MATERIALIZED VIEW m{number} WITH (freshness = '100 ms') AS SELECT min(v), max(v) FROM ({rows})")
        writer = self.enterContext(pgwire.Connection(self.server.port, user="postgres", database="postgres"))

        seen = set()
        while len(seen) < 40:
            writer.run("".join(f"UPDATE {name} SET v = v + 1;" for name in "abcdef") + "SELECT pg_sleep(0.03)")
            seen.update(self.sql.query(" UNION ".join(f"FROM m{number}" for number in range(4))))

        self.assertEqual([row for row in seen if row[0] != row[1]], [])

    def test_a_rebuild_takes_a_new_snapshot(self):
        self.view("m", "SELECT sum(v) FROM a")
        (old,) = self.slots()

        self.sql.run("ALTER MATERIALIZED VIEW m REBUILD")

        self.until(lambda: old not in self.slots(), "the old slot is dropped")
        self.assertEqual(self.read("m"), "10")

    def test_a_table_without_a_key_keeps_its_duplicates(self):
        self.server.sql("CREATE TABLE c (v int); ALTER TABLE c REPLICA IDENTITY FULL; INSERT INTO c VALUES (1), (1), (2)")
        self.declare("c")
        self.view("rows", "SELECT count(*) FROM c")
        self.view("m", "SELECT sum(v) FROM c")

        self.server.sql("DELETE FROM c WHERE ctid = '(0,1)'")

        self.assertEqual((self.fresh("rows"), self.fresh("m")), ([(2,)], [(3,)]))


class Addresses(WithDatabase):
    def create_copy(self):
        self.server.sql("CREATE DATABASE copy")
        self.server.sql("CREATE TABLE b (id int PRIMARY KEY, v int, w int, day date); INSERT INTO b VALUES (1, 70)", "copy")
        return self.server.url("copy")

    def test_a_view_follows_one_of_its_tables_to_another_database(self):
        self.view("m", "SELECT a.v, b.v AS other FROM a JOIN b USING (id)")

        self.sql.run(f"ALTER TABLE b SET (url = '{self.create_copy()}')")
        self.server.sql("UPDATE a SET v = 11")

        self.assertEqual(self.fresh("m"), [(11, 70)])

    def test_views_follow_the_address_in_a_secret_and_leave_no_slot_behind(self):
        self.run_all(f"CREATE SECRET {self.schema} AS '{self.server.url()}'", f"ALTER TABLE b SET (url = SECRET {self.schema})",
                     "CREATE MATERIALIZED VIEW daily WITH (refresh = '1 day') AS SELECT v FROM b")
        self.view("m", "SELECT v FROM b")

        self.sql.run(f"CREATE OR REPLACE SECRET {self.schema} AS '{self.create_copy()}'")
        self.view("later", "SELECT v FROM b")

        self.assertEqual((self.sql.value("TABLE later"), self.fresh("m")), ("70", [(70,)]))
        self.becomes("daily", "70")
        self.until(lambda: self.server.sql("SELECT database FROM pg_replication_slots") == ["copy"], "the old slot is dropped")

    def bounded(self, url):
        self.run_all(f"CREATE SECRET {self.schema} AS '{url}'",
                     f"CREATE TABLE c WITH (connector = 'postgres', url = SECRET {self.schema}, table_name = 'b')")

    def move(self, url):
        self.sql.notices.clear()
        self.sql.run(f"CREATE OR REPLACE SECRET {self.schema} AS '{url}'")

    def test_only_the_password_of_a_connection_string_is_ignored(self):
        self.create_copy()
        text = f"host=127.0.0.1 port={self.server.port} user=postgres password=''{{}}'' dbname={{}}"
        self.bounded(text.format("first one", "postgres"))
        self.view("m", "SELECT v FROM c")

        self.move(text.format("second one", "postgres"))
        self.assertEqual(self.sql.notices, [])
        self.move(text.format("second one", "copy"))

        self.becomes("m", "70")

    def test_a_batch_view_follows_the_user_of_its_table(self):
        self.server.sql("CREATE ROLE trusted SUPERUSER LOGIN; CREATE SCHEMA trusted; CREATE TABLE trusted.b (LIKE b)")
        self.server.sql("INSERT INTO trusted.b VALUES (1, 70)")
        self.bounded(self.server.url())
        self.view("m", "SELECT v FROM c")

        self.move(self.server.url(user="trusted"))
        self.becomes("m", "70")
        self.sql.run("ALTER TABLE c SET (user = 'postgres')")

        self.becomes("m", "10")

    def test_reads_fail_until_the_new_address_has_been_read(self):
        self.bounded(self.server.url())
        self.view("m", "SELECT v FROM c")
        self.view("above", "SELECT sum(v) FROM m")

        self.move(self.server.url("absent"))
        for view in "m", "above":
            self.fails(view, "old address")
        self.assertIn("old address", self.status("m", "error"))
        self.move(self.create_copy())

        self.becomes("m", "70")
        self.becomes("above", "70")

    def test_a_stream_keeps_its_rows_if_its_lookup_table_moves(self):
        self.bounded(self.server.url())
        self.append("t", (1, 1))
        self.sql.run(self.table())
        self.sql.run("CREATE MATERIALIZED VIEW m WITH (lookup = 'once') AS SELECT sum(c.v) FROM t JOIN c ON k = id")
        self.server.sql("CREATE DATABASE copy")
        self.server.sql("CREATE TABLE b (id int PRIMARY KEY, v int, w int, day date); INSERT INTO b VALUES (1, 10)", "copy")

        self.move(self.server.url("copy"))
        self.append("t", (1, 1))

        self.assertEqual(self.fresh("m"), [(20,)])


class Choices(WithDatabase):
    def test_a_table_that_is_read_once_needs_an_option_and_is_read_again_by_a_refresh(self):
        self.sql.run(f"CREATE TABLE c WITH (connector = 'postgres', url = '{self.server.url()}', table_name = 'b')")
        create = "CREATE MATERIALIZED VIEW m {} AS SELECT sum(a.v + c.v) FROM a JOIN c USING (id)"
        self.refuses(create.format(""), "0A000", "c' only once")
        self.sql.run(create.format("WITH (lookup = 'once')"))

        self.server.sql("INSERT INTO b VALUES (2, 100); INSERT INTO a VALUES (2, 1000)")

        self.assertEqual(self.fresh("m"), [(1120,)])

    def captures(self):
        jobs = serving.request(self.alive().http, "GET", "/v1/jobs").json
        return {job["view"] for job in jobs if job.get("view", "").startswith("weir.capture_") and job["state"] == "running"}

    def test_a_table_and_its_partition_both_have_views(self):
        self.server.sql("CREATE TABLE whole (LIKE a INCLUDING ALL) PARTITION BY LIST (id); ALTER TABLE whole ATTACH PARTITION a DEFAULT")
        self.declare("whole")
        self.view("m", "SELECT sum(v) FROM whole")

        self.view("part", "SELECT sum(v) FROM a")
        self.server.sql("INSERT INTO whole VALUES (2, 5)")

        self.assertEqual((self.fresh("m"), self.fresh("part")), ([(15,)], [(15,)]))

    def test_a_view_that_succeeds_the_last_one_gets_a_capture_with_another_name(self):
        self.view("m", "SELECT v FROM a")
        before = self.captures()

        self.sql.run("DROP MATERIALIZED VIEW m; CREATE MATERIALIZED VIEW m AS SELECT v FROM a")

        self.assertEqual((self.read("m"), len(self.captures() - before)), ("10", 1))

    def test_concurrent_views_share_a_capture_that_cannot_be_dropped(self):
        create = f"CREATE MATERIALIZED VIEW {self.schema}.m{{}} AS SELECT v FROM {self.schema}.a"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda number: self.connect().run(create.format(number)), range(3)))

        (name,) = self.captures()

        self.refuses(f"DROP MATERIALIZED VIEW {name}", "2BP01", "drop those views")


class Errors(WithDatabase):
    def test_reads_fail_and_name_a_bad_row_until_it_is_corrected(self):
        self.view("m", "SELECT sum(v / w) FROM a")
        self.view("above", "FROM m")

        self.server.sql("INSERT INTO a VALUES (77, 90, 0), (3, 8, 4)")
        self.fails("m", "id = 77")
        self.assertEqual((self.status("m"), "id = 77" in self.weir("why", f"{self.schema}.m", check=False).stdout), ("failed", True))
        self.until(lambda: self.read("above").startswith("5[") and "id = 77" in self.read("above"), "the dependent stops and says why")
        self.kill_workers()
        self.sql.run("ALTER MATERIALIZED VIEW m SET (parallelism = 3)")
        self.refuses("REFRESH MATERIALIZED VIEW m", "55000", "id = 77")
        self.server.sql("UPDATE a SET w = 3 WHERE id = 77")

        self.becomes("m", "37")
        self.becomes("above", "37")

    def test_a_value_that_cannot_be_decoded_fails_only_the_views_that_use_it(self):
        self.view("days", "SELECT count(day) FROM a")
        self.view("m", "SELECT sum(v) FROM a")

        self.server.sql("INSERT INTO a VALUES (77, 1, 1, 'infinity')")
        self.fails("days", "id = 77")
        self.becomes("m", "11")
        self.server.sql("DELETE FROM a WHERE id = 77")

        self.becomes("days", "1")

    def test_the_advised_settings_read_the_other_rows(self):
        self.view("m", "SELECT sum(v / w) FROM a")
        self.server.sql("INSERT INTO a VALUES (77, 90, 0), (3, 8, 4)")
        self.fails("m", "allow_stale")

        self.sql.run("SET allow_stale = true")
        self.assertRegex(self.read("m"), r"^7.*omits a row")
        self.run_all("SET allow_stale = false", "ALTER TABLE a SET (on_error = 'skip')")

        self.until(lambda: self.read("m").startswith("7[") and "id = 77" in self.read("m"), "reads name the skipped row")
        self.server.sql("DELETE FROM a WHERE id = 77")
        self.becomes("m", "7")

    def test_keys_that_cannot_be_decoded_fail_only_the_views_of_their_table(self):
        self.server.sql("CREATE TABLE c (day date PRIMARY KEY, v int); INSERT INTO c VALUES ('1970-01-01', 1)")
        self.declare("c")
        self.view("days", "SELECT sum(v) FROM c")
        self.view("m", "SELECT sum(v) FROM a")

        self.server.sql("INSERT INTO c VALUES ('infinity', 10), ('-infinity', 100); UPDATE a SET v = 11")
        self.becomes("m", "11")
        self.server.sql("DELETE FROM c WHERE v = 100")
        self.refuses("REFRESH MATERIALIZED VIEW days", "55000", "'infinity'")
        self.server.sql("UPDATE c SET day = '2000-01-01' WHERE v = 10")

        self.becomes("days", "11")

    def test_more_bad_rows_than_are_tracked_are_counted(self):
        self.view("m", "SELECT sum(v / w) FROM a")
        self.server.sql("INSERT INTO a SELECT i, 1, 0 FROM generate_series(2, 5001) i")
        self.fails("m", "5000 rows")

        self.server.sql("UPDATE a SET w = 1 WHERE id BETWEEN 2 AND 5000")
        self.refuses("REFRESH MATERIALIZED VIEW m", "55000", "may already be corrected: division by zero")
        self.server.sql("DELETE FROM a WHERE id = 5001")

        self.assertEqual(self.fresh("m"), [(5004,)])

    def test_an_error_in_an_aggregate_of_appended_rows_ends_with_later_rows(self):
        self.append("t", (1, 1))
        self.sql.run(self.table())
        self.view("m", "SELECT 12 / sum(v) FROM t GROUP BY k")

        self.append("t", (1, -1))
        self.fails("m", "zero")
        self.append("t", (1, 4))

        self.becomes("m", "3")

    def test_a_definition_that_fails_on_a_present_row_replaces_nothing(self):
        self.view("m", "SELECT sum(v) FROM a")

        self.refuses("CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT sum(v / (w - 2)) FROM a", "55000", "id = 1")

        self.assertEqual(self.read("m"), "10")
