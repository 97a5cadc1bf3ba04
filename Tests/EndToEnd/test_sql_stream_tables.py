"""Reads and writes the formats of streaming queries, through files, topics and maps."""

import json
import subprocess
import tempfile

import broker
import harness
import serving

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
        return subprocess.run(command, cwd=self.directory, capture_output=True, text=True, timeout=60)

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

            serving.eventually(read, f"the results are {rows}", seconds=60)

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
