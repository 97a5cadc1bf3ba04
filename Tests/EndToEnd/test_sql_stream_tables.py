"""Reads and writes the formats of streaming queries, through files, topics and maps."""

import json
import subprocess
import tempfile

import broker
import harness
import serving
from limits import WAIT_SECONDS

ONCE = ["--until-idle", "500ms", "--drain"]


def lines(*records):
    return "".join((record if isinstance(record, str) else json.dumps(record)) + "\n" for record in records)


class WithTopics(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.address = cls.enterClassContext(broker.Broker(cls.enterClassContext(tempfile.TemporaryDirectory()))).address

    def topic(self, name, text="", *options):
        """Creates a topic with a message for each line, and returns the options of its table."""
        broker.create_topic(self.address, name, 2)
        self.produce(name, text, *options)
        return f"connector = 'kafka', topic = '{name}', brokers = '{self.address}', from = 'earliest'"

    def produce(self, name, text, *options):
        subprocess.run(["kcat", "-P", "-b", self.address, "-t", name, "-Z", *options], input=text, text=True, check=True)

    def latest(self, name):
        """Returns the last value of each key of a topic, which is None for a tombstone."""
        read = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", name, "-e", "-q", "-f", r"%k|%s\n"], text=True)
        return {key: json.loads(value or "null") for key, value in (line.split("|") for line in read.splitlines())}


class Formats(WithTopics):
    def run_sql(self, text, *options):
        command = [harness.WEIR, "run", self.write("job.sql", text), *ONCE, *options]
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS)

    def rows(self, columns, options, query="SELECT * FROM t"):
        """Returns the sum of the printed changes, as sorted lists of values."""
        done = self.run_sql(f"CREATE TABLE t ({columns}) WITH ({options}); COPY ({query}) TO '-' (format = 'json')", "--mode", "stream")
        self.assertEqual(done.returncode, 0, done.stderr)
        rows = []
        for row in map(json.loads, done.stdout.splitlines()):
            (rows.append if row.pop("op", "+") == "+" else rows.remove)(list(row.values()))
        return sorted(rows)

    def test_malformed_messages_become_dead_letters(self):
        bad = ["{", "[1]", '{"id": "x"}', '{"id": 5} {"id": 6}', '{"id": 7, "at": 12}']
        options = self.topic("mixed", lines({"id": 1}, *bad, {"id": 2})) + ", dead_letter_path = 'dead'"
        self.assertEqual(self.rows("id INT, at TIMESTAMP", options, "SELECT id FROM t"), [[1], [2]])
        self.assertEqual(sum(len(part.read_text().splitlines()) for part in (self.directory / "dead").glob("part-*")), len(bad))

    def test_a_malformed_message_fails_the_job_by_default(self):
        done = self.run_sql(f"CREATE TABLE t (id INT) WITH ({self.topic('bad', lines({'id': 'x'}))}); COPY (FROM t) TO '-'")
        self.assertEqual(done.returncode, 1)
        self.assertIn("'x' in the column 'id' is not a valid INTEGER", done.stderr)

    def test_a_message_may_span_lines(self):
        self.assertEqual(self.rows("id INT", self.topic("pretty", '{\n  "id": 1\n};', "-D", ";")), [[1]])

    def test_the_length_of_a_number_gives_the_unit_of_a_time(self):
        self.write("times.jsonl", lines(*[{"at": 1_700_000_000 * 1000**power} for power in range(4)], {"at": "2023-11-14T22:13:20"}))
        self.assertEqual(self.rows("at TIMESTAMP", "path = 'times.jsonl'", "SELECT at::TEXT FROM t"), [["2023-11-14 22:13:20"]] * 5)

    def test_csv_is_read_from_files_and_messages(self):
        self.write("a.csv", 'name,id\n"x,y",1\nz,2\n')
        for options in ["path = 'a.csv'", "path = 'a.csv', follow = true", self.topic("csv", '1,"x,y"\n2,z\n') + ", format = 'csv'"]:
            with self.subTest(options):
                self.assertEqual(self.rows("id INT, name TEXT", options), [[1, "x,y"], [2, "z"]])

    def test_a_tombstone_deletes_the_row_of_its_key(self):
        options = self.topic("upserts", '1|{"id":1,"v":1}\n2|{"id":2,"v":2}\n1|{"id":1,"v":3}\n2|\n', "-K", "|")
        self.assertEqual(self.rows("id INT PRIMARY KEY, v INT NOT NULL", options + ", key_format = 'raw'"), [[1, 3]])

    def test_a_key_may_be_only_in_the_key_of_a_message(self):
        text = '{"id":1}|{"v":1}\n{"id":2}|{"v":2}\n{"id":3}|{"id":3,"v":3}\n{"id":4}|{"v":4}\n{"id":1}|\n{"id":4}|null\n{}|{"v":5}\n'
        source = self.topic("keys", text, "-K", "|")
        sink = self.topic("except") + ", 'value.fields-include' = 'EXCEPT_KEY', 'json.timestamp-format.standard' = 'SQL'"
        job = f"""CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH ({source} POLICY);
            CREATE TABLE o (id INT PRIMARY KEY, at TIMESTAMP) WITH ({sink});
            INSERT INTO o SELECT id, epoch_ms(v * 1000) FROM t"""
        self.assertIn("its primary key is NULL", self.run_sql(job.replace("POLICY", "")).stderr)
        self.assertEqual(self.run_sql(job.replace("POLICY", ", on_error = 'skip'")).returncode, 0)
        written = {key: value for key, value in self.latest("except").items() if value}
        self.assertEqual(written, {'{"id":2}': {"at": "1970-01-01 00:00:02"}, '{"id":3}': {"at": "1970-01-01 00:00:03"}})
        raw = self.topic("raw", 'a|{"v":1}\nb"|{"v":2}\n', "-K", "|") + ", key_format = 'raw'"
        self.assertEqual(self.rows("k TEXT PRIMARY KEY, v INT", raw), [["a", 1], ['b"', 2]])

    def test_debezium_encodings_are_decoded_or_rejected(self):
        def change(value, name=None, **parameters):
            envelope = {"after": {"x": value}, "op": "c"}
            field = {"field": "x", "name": name, "parameters": parameters}
            return {"schema": {"fields": [{"field": "after", "fields": [field]}]}, "payload": envelope} if name else envelope

        time, decimal = "io.debezium.time.", "org.apache.kafka.connect.data.Decimal"
        cases = [
            ("BYTES", "", [(change("3q2+7w=="), r"\xdeadbeef"), (change(r"\x01"), r"\x01"), (change("a b"), None)]),
            ("TIMESTAMP(3)", "", [
                (change(2678400000, time + "Timestamp"), "1970-02-01 00:00:00"), (change(2678400000), None),
                (change(-1, time + "NanoTimestamp"), "1969-12-31 23:59:59.999999"), (change(946684800000), None),
                (change(-62135596800000000, time + "MicroTimestamp"), "0001-01-01 00:00:00"),
                (change(19000, time + "Date"), "2022-01-08 00:00:00"),
                (change(2**63 - 1, time + "Timestamp"), None), (change(1700000000000), "2023-11-14 22:13:20")]),
            ("TIMESTAMP", ", time_unit = 'ms'", [(change(253402300799000), "9999-12-31 23:59:59")]),
            ("TIME", "", [(change(3600000000, time + "MicroTime"), "01:00:00"), (change(3600000000), None)]),
            ("DECIMAL(9,2)", "", [
                (change("BAg=", decimal, scale="2"), "10.32"), (change("1234", decimal, scale="2"), "-26588.24"),
                (change({"scale": -1, "value": "/w=="}), "-10.00"), (change("1.5"), "1.50"), (change("BAg="), None)]),
        ]
        for column, options, values in cases:
            with self.subTest(column):
                self.write("values.jsonl", lines(*[message for message, _ in values]))
                table = "path = 'values.jsonl', format = 'debezium-json', on_error = 'skip'" + options
                expected = sorted([text] for _, text in values if text)
                self.assertEqual(self.rows(f"x {column}", table, "SELECT x::TEXT FROM t"), expected)

    def test_a_full_join_of_keyed_results_has_the_merged_key(self):
        counted = self.topic("counted", lines({"k": 1}, {"k": 2}, {"k": 2}))
        keyed = self.topic("keyed", '2|{"v":7}\n3|{"v":8}\n', "-K", "|")
        job = f"""CREATE TABLE t (k INT) WITH ({counted});
            CREATE TABLE u (k INT PRIMARY KEY, v INT) WITH ({keyed}, key_format = 'raw');
            CREATE TABLE o (k INT PRIMARY KEY, n INT, v INT) WITH ({self.topic("merged")}, key_format = 'raw');
            INSERT INTO o SELECT coalesce(a.k, u.k), n, v FROM (SELECT k, count(*) AS n FROM t GROUP BY k) a FULL JOIN u ON a.k = u.k"""
        self.assertIn("not known to be unique", self.run_sql(job + " AND n > v").stderr)
        self.assertEqual(self.run_sql(job).returncode, 0)
        self.assertEqual(sorted(list(row.values()) for row in self.latest("merged").values()), [[1, 1, None], [2, 2, 7], [3, None, 8]])
        self.produce("counted", lines({"k": None}))
        self.assertIn("add WHERE k IS NOT NULL", self.run_sql(job, "--no-state", "--from-start").stderr)

    def test_check_refuses_mistakes_with_advice(self):
        kafka = "connector = 'kafka', topic = 't', brokers = '" + self.address + "'"
        tables = f"""CREATE TABLE t (k INT PRIMARY KEY, v INT) WITH ({kafka}); CREATE TABLE o (k INT PRIMARY KEY, v INT) WITH ({kafka});
            CREATE TABLE e (v INT, ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH ({kafka});"""
        cases = [
            (f"CREATE TABLE u (k INT) WITH ({kafka.replace('kafka', 'upsert-kafka')}); FROM u", "needs a primary key"),
            ("FROM t AS x /*+ OPTIONS('scan.startup.mode'='latest-offset') */", "the hint OPTIONS"),
            ("SELECT /*+ STATE_TTL('t'='1d') */ count(*) FROM t", "use SET state_ttl"),
            ("INSERT INTO o FROM t WHERE v > 1; INSERT INTO o FROM t WHERE v < 0", "several statements"),
            ("SET 'parallelism.default' = '2'", "--parallelism"),
            (f"CREATE TABLE u (k INT) WITH ({kafka}, topik = 'x'); FROM u", "did you mean topic?"),
            (f"CREATE TABLE u (k INT) WITH ({kafka}, format = 'xml'); FROM u", "'debezium-json'"),
            (f"CREATE TABLE u (k INT) WITH ({kafka}, 'scan.startup.mode' = 'timestamp'); FROM u", "timestamp-millis"),
            (f"CREATE TABLE u (v INT) WITH ({kafka}, exactly_once = 'maybe'); INSERT INTO u SELECT v FROM e", "exactly-once"),
            ("COPY (FROM e) TO 'out' (format = 'json', colour = 'red')", "colour"),
            ("CREATE TABLE u (k INT) WITH (connector = 'datagen'); FROM u", "'http', 'iceberg', 'kafka', 'map'"),
            ("CREATE TABLE u WITH (path = 'x') LIKE t", "list the columns"),
            ("SELECT lag(v, 2) IGNORE NULLS OVER (ORDER BY ts) FROM e", "cannot compute lag"),
            ("FROM t QUALIFY row_number() OVER (PARTITION BY v ORDER BY PROCTIME()) = 1", "cannot follow the changes"),
        ]
        for text, advice in cases:
            with self.subTest(text):
                done = subprocess.run([harness.WEIR, "check", self.write("job.sql", tables + text)], capture_output=True, text=True)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(advice, done.stderr)

    def test_the_offset_breaks_ties_between_equal_times(self):
        options = self.topic("ties", 'k|{"s":"created","ts":"2026-01-01"}\nk|{"s":"paid","ts":"2026-01-01"}\n', "-K", "|")
        query = "SELECT s FROM t QUALIFY row_number() OVER (ORDER BY ts DESC, n DESC) = 1"
        self.assertEqual(self.rows("s TEXT, ts TIMESTAMP, n BIGINT METADATA FROM 'offset'", options, query), [["paid"]])

    def test_a_followed_file_with_another_separator_needs_delim(self):
        self.write("b.csv", "id;name\n1;x\n")
        done = self.run_sql("CREATE TABLE t (id INT, name TEXT) WITH (path = 'b.csv', follow = true); COPY (FROM t) TO '-'")
        self.assertIn("set the option delim", done.stderr)

    def test_debezium_changes_may_have_schemas_and_incomplete_old_rows(self):
        changes = [
            {"schema": {}, "payload": {"before": None, "after": {"id": 1, "day": 1}, "op": "r"}},
            {"before": None, "after": {"id": 2, "day": 1}, "op": "c"},
            {"before": None, "after": {"id": 1, "day": 2}, "op": "u"},
            {"before": {"id": 2}, "after": None, "op": "d"},
            {"before": {"id": 9}, "after": None, "op": "d"},
        ]
        self.write("changes.jsonl", lines(*changes))
        rows = self.rows("id INT PRIMARY KEY, day DATE NOT NULL", "path = 'changes.jsonl', format = 'debezium-json'")
        self.assertEqual(rows, [[1, "1970-01-03"]])

    def test_flink_options_and_metadata_are_accepted(self):
        self.topic("flink", 'k|{"id":1}\n', "-K", "|")
        options = f"""'connector' = 'kafka', 'topic' = 'flink', 'properties.bootstrap.servers' = '{self.address}',
            'properties.group.id' = '7', 'scan.startup.mode' = 'earliest-offset', 'value.format' = 'json'"""
        self.assertEqual(self.rows("id INT, `offset` BIGINT METADATA VIRTUAL, k STRING METADATA FROM 'key'", options), [[1, 0, "k"]])


class LiveResults(WithTopics, harness.WithCluster):
    def test_a_topic_and_a_map_stay_up_to_date_when_a_node_is_killed(self):
        totals = "CREATE TABLE totals (region TEXT PRIMARY KEY, cents BIGINT) WITH (connector = 'map', name = 'totals');"
        job = f"""{totals}
            CREATE TABLE orders (shop INT, cents BIGINT) WITH ({self.topic("orders")});
            CREATE TABLE shops (id INT PRIMARY KEY, region TEXT) WITH ({self.topic("shops")});
            CREATE TABLE published (region TEXT PRIMARY KEY, cents BIGINT) WITH ({self.topic("published")}, key_format = 'raw');
            CREATE VIEW sums AS SELECT region, sum(cents) AS cents FROM orders JOIN shops ON id = shop GROUP BY region;
            INSERT INTO totals SELECT * FROM sums;
            INSERT INTO published SELECT * FROM sums;"""

        def expect(*rows):
            def read():
                printed = self.weir("sql", "--format", "json", totals + "FROM totals ORDER BY region", check=False).stdout
                topic = [row for _, row in sorted(self.latest("published").items()) if row]
                return [json.loads(line) for line in printed.splitlines()] == topic == list(rows)

            serving.eventually(read, f"the results are {rows}")

        self.produce("shops", '1|{"id":1,"region":"east"}\n2|{"id":2,"region":"west"}\n', "-K", "|")
        self.produce("orders", lines({"shop": 1, "cents": 5}, {"shop": 2, "cents": 7}))
        self.submit("totals.sql", job, "--checkpoint-interval", "200ms")
        expect({"region": "east", "cents": 5}, {"region": "west", "cents": 7})
        self.nodes[0].process.kill()
        self.nodes[0].process.wait()
        self.produce("shops", '2|{"id":2,"region":"east"}\n', "-K", "|")
        self.produce("orders", lines({"shop": 1, "cents": 100}))
        expect({"region": "east", "cents": 112})
        self.assertEqual(serving.request(self.alive().http, "GET", "/v1/maps/totals/east").json, {"region": "east", "cents": 112})
