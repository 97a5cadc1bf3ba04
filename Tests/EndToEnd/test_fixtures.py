"""A table means the same as a topic, in a batch query and as a fixture, and the assertions of the manual can fail."""
import json
import re
import socket
import struct
import subprocess

import harness
from test_kafka_batch import WithCommands
from test_sql_stream_tables import ONCE, lines

TOPIC = "connector = 'kafka', topic = 'absent'"


def change(before, after):
    return {"before": before, "after": after, "op": "d" if after is None else "u" if before else "c"}


class WithFixtures(WithCommands):
    def with_fixture(self, text, name, rows, *options, code=0):
        """Runs statements with a fixture for the table that has the name of the file."""
        return self.sql(text, "--mode", "batch", "--fixture", f"{name.split('.')[0]}={self.write(name, rows)}", *options, code=code)


class Fixtures(WithFixtures):
    def test_a_fixture_keeps_the_key_the_envelope_and_the_options_of_its_table(self):
        old, other, new, gone = ({"id": key, "n": n} for key, n in ((1, 10), (2, None), (1, 12), (3, 1)))
        changes = lines(change(None, old), change(None, other), change(None, gone), change(old, new), change(gone, None))
        debezium, semicolons = TOPIC + ", 'value.format' = 'debezium-json'", "path = '/absent/*.csv', delim = ';', nullstr = '-1'"
        for key, options, name, rows in [
            ("PRIMARY KEY", TOPIC, "t.jsonl", lines(old, other, new)), ("PRIMARY KEY", debezium, "t.jsonl", changes),
            ("", debezium, "t.jsonl", changes), ("PRIMARY KEY", debezium, "t.csv", "id,n\n1,10\n2,\n1,12\n"),
            ("PRIMARY KEY", "connector = 'postgres-cdc', url = SECRET absent, table_name = 't'", "t.jsonl", lines(old, other, new)),
            ("", TOPIC + ", on_error = 'skip'", "t.jsonl", lines(new, {"id": "x"}, other)),
            ("PRIMARY KEY", TOPIC + ", dead_letter_path = 'dead'", "t.jsonl", lines(new, {"id": "x"}, {"n": 1}, other)),
            ("", semicolons + ", header = false", "t.csv", "1;12\n2;-1\n"),
            ("", semicolons + ", header = false", "t.csv", "id,n\n1,12\n2,-1\n"),
        ]:
            for extra in [], ["--workers", "2"]:
                with self.subTest(options=options, rows=rows, extra=extra):
                    text = f"CREATE TABLE t (id INT {key}, n INT) WITH ({options}); FROM t ORDER BY id"
                    self.assertEqual(self.with_fixture(text, name, rows, *extra), [[1, 12], [2, None]])

    def test_a_run_with_a_fixture_does_not_write_a_real_table(self):
        text = f"""CREATE TABLE t (n INT) WITH ({TOPIC}); CREATE TABLE real (n INT) WITH (path = '{self.directory}/real', format = 'json');
            INSERT INTO real FROM t"""

        self.with_fixture(text, "t.jsonl", lines({"n": 1}), code=2)

        self.assertIn("would write test rows to the real table 'real'", self.errors)
        self.assertFalse((self.directory / "real").exists())
        self.with_fixture(text, "t.jsonl", lines({"n": 1}), "--allow-external-writes")

    def test_an_insert_that_replaces_a_fixture_warns(self):
        text = f"CREATE TABLE t (n INT) WITH ({TOPIC}); INSERT INTO t VALUES (2)"
        fixture = f"t={self.write('replaced.jsonl', lines({'n': 1}))}"

        done = subprocess.run([harness.WEIR, "sql", "--mode", "batch", "--overwrite", "--fixture", fixture, text],
                              capture_output=True, text=True, check=True, timeout=harness.WAIT_SECONDS)

        self.assertIn("each INSERT replaces all rows of the fixture of 't'", done.stderr)

    def test_a_raw_table_takes_lines_or_plain_rows(self):
        for name, rows in ("t.txt", 'a, "b"\n'), ("t.jsonl", lines({"line": 'a, "b"'})):
            text = f"CREATE TABLE t (line TEXT) WITH ({TOPIC}, format = 'raw'); FROM t"
            self.assertEqual(self.with_fixture(text, name, rows), [['a, "b"']])

    def test_the_fixture_of_a_sink_captures_its_rows(self):
        text = f"CREATE TABLE t (n INT) WITH ({TOPIC}); CREATE TABLE o (n INT PRIMARY KEY) WITH ({{}}); INSERT INTO o FROM t; FROM o"
        self.with_fixture(text.format("path = 'real.csv'"), "t.csv", "n\n4\n", code=2)
        self.assertIn("redirect them with --fixture o=PATH", self.errors)

        for number, options in enumerate((TOPIC, "path = 'real.csv'")):
            self.assertEqual(self.with_fixture(text.format(options), "t.csv", "n\n5\n", "--fixture", f"o=out{number}.jsonl"), [[5]])
            self.assertEqual(self.errors, "")

    def test_a_view_that_a_server_refuses_fails_the_run(self):
        table = f"CREATE TABLE t (n INT) WITH ({TOPIC}); CREATE MATERIALIZED VIEW v "
        for view, words in ("WITH (freshnes = '1 s') AS FROM t", "did you mean freshness"), (
                "AS WITH RECURSIVE r AS (FROM t UNION SELECT n - 1 FROM r WHERE n > 0) FROM r", "cannot read a stream"):
            self.with_fixture(table + view, "t.csv", "n\n1\n", code=2)
            self.assertIn(words, self.errors)

    def test_a_view_of_a_table_that_cannot_be_stored_warns(self):
        text = "CREATE TABLE t (n INT) WITH (path = 'relative.csv'); CREATE MATERIALIZED VIEW v AS FROM t; FROM v"
        self.assertEqual(self.with_fixture(text, "t.csv", "n\n1\n"), [[1]])
        self.assertIn("cannot contain the relative path", self.errors)

    def test_declared_tables_are_checked_and_tested_without_their_database(self):
        with socket.create_server(("127.0.0.1", 0)) as database:
            address = f"table_name = 't', url = 'postgresql://weir@127.0.0.1:{database.getsockname()[1]}/shop'"
            text = f"""CREATE TABLE t (n INT) WITH (connector = 'postgres-cdc', {address});
                CREATE TABLE u (n INT) WITH (connector = 'postgres', {address});
                CREATE MATERIALIZED VIEW v AS SELECT sum(n) FROM t JOIN u USING (n);
                CREATE MATERIALIZED VIEW w WITH (refresh = '1 h') AS FROM t;"""

            self.command("check", self.write("views.sql", text))
            self.assertEqual(self.with_fixture(text + "FROM v", "t.csv", "n\n3\n", "--fixture", "u=t.csv"), [[3]])

            self.assertEqual(self.errors, "")
            database.setblocking(False)
            self.assertRaises(BlockingIOError, database.accept)

    def test_a_quote_before_a_combining_mark_stays_inside_a_parameter_and_a_path(self):
        value = "a'\u0301 b"
        text = f"CREATE TABLE t (n INT) WITH ({TOPIC}); CREATE MATERIALIZED VIEW v AS SELECT $name AS name FROM t; FROM v"
        self.assertEqual(self.with_fixture(text, f"t.{value}.csv", "n\n1\n", "-D", f"name={value}"), [[value]])

    def test_every_assertion_of_the_manual_passes_and_fails(self):
        pages = [harness.ROOT / "README.md", *(harness.ROOT / "docs").rglob("*.md")]
        blocks = [block for page in pages for block in page.read_text().split("```")[1::2] if re.search(r"\berror\(", block)]
        self.assertGreaterEqual(len(blocks), 2)
        for block in blocks:
            subject, number, table = re.search(r"WHEN (\S+) = (\d+) .* FROM (\w+)", block).groups()
            text = f"CREATE TABLE {table} (id INT, total INT) WITH ({TOPIC});" + block.split("\n", 1)[1]
            self.assertEqual(self.with_fixture(text, f"{table}.csv", f"id,total\n1,{number}\n"), [["ok"]])
            for wrong in ("", "1,1\n2,2\n") if subject == "count(*)" else ("1,-1\n", "1,\n"):
                self.with_fixture(text, f"{table}.csv", "id,total\n" + wrong, code=1)
                self.assertIn("raised", self.errors)


class BatchTemporalJoins(WithFixtures):
    def test_a_batch_query_finds_the_same_versions_as_a_stream(self):
        def price(item, cents, second):
            return {"item": item, "cents": cents, "since": f"2026-01-01 00:00:{second:02}"}

        tea, jam = price("tea", 1, 10), price("jam", 7, 40)
        changes = lines(change(None, tea), change(tea, price("tea", 2, 30)), change(tea, price("tea", 3, 30)),
                        change(tea, price("tea", 4, 20)), change(None, jam), change(tea, None), change(None, price("tea", 5, 50)))
        sales = lines(*({"id": n, "item": "tea", "ts": f"2026-01-01 00:00:{n}5"} for n in range(6)))
        text = f"""CREATE TABLE prices (item TEXT PRIMARY KEY, cents INT, since TIMESTAMP, WATERMARK FOR since AS since - INTERVAL '1 h')
              WITH ({self.topic("prices", changes, "-p", "0")}, format = 'debezium-json');
            CREATE TABLE sales (id INT, item TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '1 h')
              WITH ({self.topic("sales", sales, "-p", "0")});
            COPY (SELECT id, cents FROM sales s LEFT JOIN prices FOR SYSTEM_TIME AS OF s.ts AS p ON p.item = s.item) TO '-' (FORMAT json)"""

        streamed = self.command("run", self.write("job.sql", text), "--until-idle", "1s", "--drain").splitlines()
        for rows in ([list(json.loads(line).values()) for line in streamed], self.sql(text, "--mode", "batch"),
                     self.sql(text, "--mode", "batch", "--workers", "2"), self.sql(text.replace("WITH (", "WITH (until = 'latest', ")),
                     self.with_fixture(text, "prices.jsonl", changes)):
            self.assertEqual(sorted(rows), [[0, None], [1, 1], [2, 4], [3, 3], [4, None], [5, 5]])

        view = "CREATE VIEW latest AS FROM prices QUALIFY row_number() OVER (PARTITION BY item ORDER BY since DESC) = 1; COPY"
        self.sql(text.replace("COPY", view).replace("JOIN prices", "JOIN latest"), "--mode", "batch", code=2)
        self.assertIn("sees only the current rows of 'prices'", self.errors)

    def test_a_deletion_takes_effect_when_it_was_committed(self):
        tea = {"item": "tea", "cents": 3, "since": "1970-01-01 09:00:00"}
        self.write("sales.json", lines(*({"id": hour, "item": "tea", "ts": f"1970-01-01 {hour}:00:00"} for hour in (10, 12))))
        text = f"""CREATE TABLE prices (item TEXT PRIMARY KEY, cents INT, since TIMESTAMP, WATERMARK FOR since AS since)
              WITH (path = '{self.directory}/prices.json', format = 'debezium-json');
            CREATE TABLE sales (id INT, item TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH (path = '{self.directory}/sales.json');
            COPY (SELECT id, cents FROM sales s LEFT JOIN prices FOR SYSTEM_TIME AS OF s.ts AS p ON p.item = s.item) TO '-' (FORMAT json)"""

        for zone, hour, after in ("UTC", 12, None), ("Asia/Tokyo", 3, None), ("UTC", 12, tea | {"item": "chai"}):
            self.write("prices.json", lines(change(None, tea), change(tea, after) | {"source": {"ts_ms": hour * 3_600_000}}))

            self.assertEqual(sorted(self.sql(f"SET TimeZone = '{zone}'; {text}", "--mode", "stream")), [[10, 3], [12, None]])


class NullTimes(WithFixtures):
    ROWS = "k,ts\n1,2026-01-01 00:00:05\n1,\n"
    TABLE = "CREATE TABLE {} (k INT {}, ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH ({});"

    def test_a_batch_window_fails_unless_its_input_is_filtered(self):
        table = self.TABLE.format("t", "", f"path = '{self.write('t.csv', self.ROWS)}'")
        for window, options in ("tumble({}, ts, '1 h')", []), ("session({}, ts, '1 h')", []), (
                "hop({}, ts, '1 h', '1 h')", ["--workers", "2"]):
            with self.subTest(window=window):
                self.sql(f"{table} SELECT count(*) FROM {window.format('t')}", *options, code=1)
                self.assertIn("cannot place a row whose time is NULL", self.errors)
                for query in window.format("(FROM t WHERE ts IS NOT NULL)"), window.format("(FROM t WHERE k = 1 AND year(ts) > 0)"):
                    self.assertEqual(self.sql(f"{table} SELECT count(*) FROM {query}", *options), [[1]])

    def test_a_batch_window_fails_at_the_times_that_an_outer_join_lacks(self):
        rows = "(SELECT ts FROM range(2) r(k) LEFT JOIN (VALUES (1, TIMESTAMP '2026-01-01')) v(k, ts) USING (k))"
        self.sql(f"SELECT count(*) FROM tumble({rows}, ts, '1 h')", code=1)
        self.assertIn("cannot place a row whose time is NULL", self.errors)

    def test_a_batch_temporal_join_warns_of_rows_and_of_versions(self):
        path = f"path = '{self.write('t.csv', self.ROWS)}'"
        text = self.TABLE.format("t", "", path) + "{} SELECT t.k FROM t JOIN p FOR SYSTEM_TIME AS OF t.ts ON p.k = t.k"
        for source in path, TOPIC:
            with self.subTest(source):
                self.assertEqual(self.with_fixture(text.format(self.TABLE.format("p", "PRIMARY KEY", source)), "p.csv", self.ROWS), [[1]])
                self.assertIn("finds no version for rows whose time is NULL", self.errors)
                self.assertIn("ignores versions", self.errors)

    def test_the_fixture_of_a_stream_fails_unless_it_skips_errors(self):
        text = self.TABLE.format("t", "", "{}") + "SELECT k FROM t"
        for source in TOPIC, "path = '/absent/*.csv', follow = true":
            self.with_fixture(text.format(source), "t.csv", self.ROWS, code=1)
            self.assertIn("its event time is NULL", self.errors)
            self.assertEqual(self.with_fixture(text.format(source + ", on_error = 'skip'"), "t.csv", self.ROWS), [[1]])


class FlinkTables(WithCommands):
    def test_a_raw_number_is_refused_and_the_advised_format_has_the_bytes_of_java(self):
        for name, layout, value in ("BIGINT", ">q", -7), ("INT", ">i", -7), ("DOUBLE", ">d", 1.5), ("BOOLEAN", "?", True):
            table = f"""CREATE TABLE t (k {name}, v INT)
              WITH ({self.topic(name)}, 'key.format' = 'raw', 'key.fields' = 'k', 'value.fields-include' = 'EXCEPT_KEY');"""
            self.sql(table, code=2)
            self.assertIn("set 'key.format' = 'big-endian'", self.errors)

            rows = self.sql(table.replace("'raw'", "'big-endian'") + f"INSERT INTO t VALUES ({value}, 1); FROM t", "--mode", "batch")

            key = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", name, "-c1", "-q", "-f", "%k"])
            self.assertEqual((rows, key, self.errors), ([[value, 1]], struct.pack(layout, value), ""))

    def test_a_grouped_left_join_keeps_only_the_keys_that_determine_its_groups(self):
        options = "'value.format' = 'debezium-json', 'value.debezium-json.ignore-parse-errors' = 'true'"
        visits = "{bad\n" + lines(change(None, {"id": 1, "place": 7}))
        places = lines(*(change(None, {"id": 7, "name": name}) for name in "ab"))
        tables = f"""CREATE TABLE v (id INT PRIMARY KEY, place INT) WITH ({self.topic("visits", visits)}, {options});
            CREATE TABLE p (id INT PRIMARY KEY, name TEXT) WITH ({self.topic("places", places, "-p", "0")}, {options});
            CREATE TABLE o (id INT PRIMARY KEY, name TEXT) WITH ({self.topic("named")});"""
        job = tables + "INSERT INTO o SELECT {}, p.name FROM v LEFT JOIN p ON {} GROUP BY 1, 2"
        for key, condition, code in (("v.place", "v.place = p.id", 0), ("p.id", "v.place = p.id", 0),
                                     ("v.id", "v.place = length(p.name)", 2), ("v.place", "v.place = p.id AND v.id > p.id", 2)):
            self.command("check", self.write("job.sql", job.format(key, condition)), code=code)

        self.command("run", self.write("job.sql", job.format("v.id", "v.place = p.id")), *ONCE)

        self.assertEqual(self.sql(tables + "FROM o", "--mode", "batch"), [[1, "b"]])
