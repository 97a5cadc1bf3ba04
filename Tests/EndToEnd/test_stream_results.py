"""Checks that unusual input gives a correct result or an error, in one process and on a cluster."""

import base64
import json
import re
import subprocess

import harness
import serving
from limits import WAIT_SECONDS
from test_sql_stream_tables import WithTopics, lines

UNCHANGED = "__debezium_unavailable_value"
IDLE = ["--until-idle", "300ms"]
BOUNDED = ["--mode", "stream"]


def change(op, before=None, **after):
    return {"op": op, "before": before, "after": after or None}


class WithResults(WithTopics):
    def setUp(self):
        self.name = self.id().split(".test_")[1]

    def local(self, *arguments, status=0):
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done

    def program(self, text):
        return self.write(self.name + (".fl" if text.startswith("(") else ".sql"), text)

    def run_job(self, text, *options, status=0):
        """Runs or resumes a job, and returns its messages."""
        return self.local("run", self.program(text), "--state", self.name + "-state", "--resume", *options, status=status).stderr

    def verify(self, status=0):
        return self.local("verify", self.name + ".sql", "--state", self.name + "-state", status=status).stdout

    def table(self, columns, *changes, options=""):
        path = self.write(self.name + ".jsonl", lines(*changes))
        return f"CREATE TABLE t ({columns}) WITH (path = '{path}', format = 'debezium-json' {options});"

    def query(self, text, *options, status=0):
        return self.local("sql", *BOUNDED, "--format", "json", text, *options, status=status)

    def rows(self, text, *options):
        rows = []
        for row in map(json.loads, self.query(text, *options).stdout.splitlines()):
            (rows.append if row.pop("op", "+") == "+" else rows.remove)(list(row.values()))
        return sorted(rows)

    def written(self, folder):
        return sorted(line for part in (self.directory / folder).glob("part-*") for line in part.read_text().splitlines())

    def kafka(self, topic):
        return f'(kafka-topic "{topic}" :brokers "{self.address}")'

    def values(self, topic):
        return sorted(list(row.values()) for row in self.latest(topic).values() if row)


class Debezium(WithResults):
    def test_a_placeholder_keeps_the_stored_value(self):
        columns = "id INT PRIMARY KEY, n INT, a TEXT NOT NULL, b BYTES, c JSON, d ARRAY<TEXT>, e ARRAY<INT>"
        encoded = UNCHANGED.encode()
        same = {"a": UNCHANGED, "b": base64.b64encode(encoded).decode(), "c": UNCHANGED, "d": [UNCHANGED], "e": list(encoded)}
        first = change("c", id=1, n=0, a="word " * 9, b="AQ==", c='{"k": 1}', d=["x"], e=[7])
        table = self.table(columns, first, change("u", id=1, n=1, **same), change("u", {"id": 1}, id=1, n=2, **same))
        self.assertEqual(self.rows(table + "FROM t"), [[1, 2, "word " * 9, r"\x01", {"k": 1}, ["x"], [7]]])

    def test_without_a_key_the_value_comes_from_the_old_row(self):
        row = {"n": 0, "a": "word " * 9}
        table = self.table("n INT, a TEXT", change("c", **row), change("u", row, n=1, a=UNCHANGED))
        self.assertEqual(self.rows(table + "FROM t"), [[1, row["a"]]])

    def test_a_placeholder_without_an_earlier_value_obeys_on_error(self):
        changes = change("c", id=1, a="x"), change("c", id=2, a=UNCHANGED)
        for columns in ("id INT PRIMARY KEY, a TEXT", "id INT, a TEXT"):
            self.assertRegex(self.query(self.table(columns, *changes) + "FROM t", status=1).stderr, "'a'.*unavailable")
            self.assertEqual(self.rows(self.table(columns, *changes, options=", on_error = 'skip'") + "FROM t"), [[1, "x"]])

    def test_durations_and_documents_are_decoded(self):
        fields = [{"field": "took", "name": "io.debezium.time.MicroDuration"}, {"field": "doc", "name": "io.debezium.data.Json"}]
        described = {"schema": {"fields": [{"field": "after", "fields": fields}]},
                "payload": change("c", id=1, took=3_600_000_000, doc="7")}
        plain = change("c", id=2, took=-1_500_000, doc='{\n"a": "b\\n"}'), change("c", id=3, took="P1DT2H", doc="{text")
        table = self.table("id INT, took INTERVAL, doc JSON", described, *plain, change("c", id=4, took=None, doc=None))
        expected = [[1, "01:00:00", 7], [2, "-00:00:01.5", {"a": "b\n"}], [3, "1 day 02:00:00", "{text"], [4, None, None]]
        self.assertEqual(self.rows(table + "FROM t"), expected)

    def test_values_inside_nested_columns_are_decoded(self):
        time, price = {"name": "io.debezium.time.MicroTimestamp"}, {"name": "org.apache.kafka.connect.data.Decimal"}
        fields = [{"field": "waits", "items": {"name": "io.debezium.time.MicroDuration"}},
                  {"field": "docs", "items": {"name": "io.debezium.data.Json"}}, {"field": "seen", "values": {"items": time}},
                  {"field": "item", "fields": [{"field": "price", "parameters": {"scale": "2"}} | price]}]
        row = change("c", waits=[3_600_000_000, None], docs=['{"a":1}', "7"], seen={"x": [2678400_000_000], "y": []},
                     item={"name": "AQ==", "price": "AQ==", "code": "AQ==", "day": 1})
        columns = "waits INTERVAL[], docs JSON[], seen MAP<TEXT, TIMESTAMP[]>, "
        columns += "item STRUCT(name TEXT, price DECIMAL(5,2), code BYTES, day DATE)"
        table = self.table(columns, {"schema": {"fields": [{"field": "after", "fields": fields}]}, "payload": row})
        self.assertEqual(self.rows(table + "FROM t"), [[["01:00:00", None], [{"a": 1}, 7], {"x": ["1970-02-01T00:00:00"], "y": []},
                                                        {"name": "AQ==", "price": 0.01, "code": r"\x01", "day": "1970-01-02"}]])

    def test_an_infinite_timestamp_is_rejected(self):
        table = self.table("at TIMESTAMP", change("c", at=9223372036825200000))
        self.assertIn("stands for infinity", self.query(table + "FROM t", status=1).stderr)

    def test_tombstones_in_a_file_change_nothing(self):
        changes = change("c", id=1), change("d", {"id": 1}), None, {"schema": None, "payload": None}, change("c", id=2)
        self.assertEqual(self.rows(self.table("id INT PRIMARY KEY", *changes) + "FROM t"), [[2]])

    def test_a_truncation_is_never_skipped(self):
        for policy in ("fail", "skip"):
            table = self.table("id INT PRIMARY KEY", change("c", id=1), change("t"), options=f", on_error = '{policy}'")
            error = self.query(table + "FROM t", status=1).stderr
            self.assertIn("was truncated", error)
            self.assertNotIn("on_error", error.split("help:")[1])


class FailingExpressions(WithResults):
    COLUMNS = "id INT PRIMARY KEY, n INT"

    def test_only_a_row_that_is_not_retracted_fails_the_job(self):
        changes = [change("c", id=1, n=0), change("c", id=2, n=0), change("u", id=1, n=2), change("u", id=2, n=6)]
        queries = {
            "SELECT id, 12 / n FROM t": [[1, 6], [2, 2]],
            "SELECT id FROM t WHERE 12 / n > 2": [[1]],
            "SELECT sum(12 / n), count(*) FILTER (WHERE 6 / n = 1) FROM t": [[8, 1]],
            "SELECT 12 / n, count(*) FROM t GROUP BY 1": [[2, 1], [6, 1]],
            "SELECT a.id, b.id AS other FROM t a LEFT JOIN t b ON a.n / b.n > 1": [[1, None], [2, 1]],
            "SELECT id FROM t a WHERE NOT EXISTS (FROM t b WHERE a.n / b.n > 1)": [[1]],
            "SELECT id FROM t ORDER BY 12 / n LIMIT 1": [[2]],
        }
        for index, (query, expected) in enumerate(queries.items()):
            with self.subTest(query):
                options = "--parallelism", str(index % 4 + 1)
                self.assertEqual(self.rows(self.table(self.COLUMNS, *changes) + query, *options), expected)
                failed = self.query(self.table(self.COLUMNS, *changes[:3]) + query, *options, status=1)
                self.assertIn("division by zero", failed.stderr)
                self.assertEqual(failed.stdout, "")

    def test_more_rows_may_fail_than_are_tracked_individually(self):
        query = "SELECT sum(id / n) FROM (SELECT id + unnest(m) AS id, n FROM t)"
        first = change("c", id=1, n=0, m=list(range(4200)))
        columns = self.COLUMNS + ", m ARRAY<INT>"
        self.assertEqual(self.rows(self.table(columns, first, change("u", id=1, n=1, m=[4])) + query), [[5]])
        self.query(self.table(columns, first, change("c", id=9000, n=0, m=[0]), change("d", {"id": 1})) + query, status=1)

    def test_a_dataflow_divides_by_a_total_that_was_zero(self):
        source = self.write("sales.jsonl", "")
        job = f"""(define-dataflow shares (source s (distributed-files "{source}" :format 'json :follow true) :time :shop)
            (flow t s (columns :shop 'integer))
            (flow r (sql "SELECT shop, 100 * count(*) / (SELECT count(*) FROM t) AS share FROM t GROUP BY shop"))
            (sink r {self.kafka("shares")}))"""
        self.topic("shares")
        self.run_job(job, *IDLE, "--parallelism", "1")
        source.write_text(lines({"shop": 1}, {"shop": 2}))
        self.run_job(job, *IDLE, "--parallelism", "1")
        self.assertEqual(self.values("shares"), [[1, 50], [2, 50]])

    def test_failed_casts_are_skipped_in_aggregates_and_for_several_readers(self):
        rows = [{"id": 1, "v": "5"}, {"id": 2, "v": "x"}]
        policy = ", on_error = 'skip'"
        keyed = self.table("id INT PRIMARY KEY, v TEXT", *[change("c", **row) for row in rows], options=policy)
        plain = f"CREATE TABLE t (id INT, v TEXT) WITH (path = '{self.write('plain.jsonl', lines(*rows))}' {policy});"
        for table in (keyed, plain):
            self.assertEqual(self.rows(table + "SELECT sum(v::INT), count(*) FROM t"), [[5, 1]])
            self.assertEqual(self.rows(table + "SELECT sum(v::INT) FILTER (WHERE id = 1), count(*) FROM t"), [[5, 2]])
        plain = plain.replace(policy, ", dead_letter_path = 'shared'")
        self.assertEqual(self.rows(plain + "SELECT v::INT FROM t UNION ALL SELECT id + v::INT FROM t"), [[5], [6]])
        self.assertEqual([json.loads(json.loads(letter)["record"]) for letter in self.written("shared")], rows[1:])


class InEveryMode:
    """Scenarios in which each call of run_job resumes the previous one."""

    def test_an_updating_table_keeps_values_and_skips_failed_casts(self):
        job = f"""CREATE TABLE t (id INT PRIMARY KEY, n TEXT, body TEXT)
              WITH ({self.topic("posts")}, format = 'debezium-json', dead_letter_path = '{self.directory}/bad-posts');
            CREATE TABLE o (id INT PRIMARY KEY, n INT, body TEXT) WITH ({self.topic("copies")});
            INSERT INTO o SELECT id, n::INT, body FROM t"""
        self.produce("posts", lines(change("c", id=1, n="x", body="long"), "{"), "-k", "post-1")
        self.run_job(job, *IDLE)
        self.produce("posts", lines(change("u", id=1, n="2", body=UNCHANGED)), "-k", "post-1")
        self.run_job(job, *IDLE)
        self.assertEqual(self.values("copies"), [[1, 2, "long"]])
        self.assertEqual(sorted(json.loads(letter)["key"] for letter in self.written("bad-posts")), ["post-1", '{"id":1}'])
        self.verify()
        self.produce("posts", lines(change("t")))
        self.assertIn("was truncated", self.run_job(job, *IDLE, status=1))

    def test_csv_columns_survive_a_restart_and_dead_letters_have_keys(self):
        self.topic("moves", lines({"payer": "a", "payee": "b"}, "{"), "-k", "account-17")
        job = f"""(define-stream-processor copy :source {self.kafka("moves")}
            :sink (distributed-path "{self.directory}/moves" :format 'csv)
            :on-error (dead-letter (distributed-path "{self.directory}/bad-moves")) (filter (lambda (r) true)))"""
        self.run_job(job, *IDLE)
        self.produce("moves", lines({"payee": "d", "payer": "c"}, "{"), "-p", "0", "-k", b"\xff")
        self.produce("moves", lines({"payee": "e"}), "-p", "1")
        self.run_job(job, *IDLE)
        self.assertEqual([line.rstrip(",") for line in self.written("moves")], [",e", "a,b", "c,d"])
        letters = map(json.loads, self.written("bad-moves"))
        self.assertCountEqual([letter.get("key") or letter["key-bytes"] for letter in letters], ["account-17", [255]])

    def test_two_groups_never_share_a_message_key(self):
        self.topic("sales", lines({"shop": 1}, {"shop": 1}, {"shop": "01"}, {"shop": "true"}))
        self.topic("counts")
        job = f"""(define-dataflow shops (source sales {self.kafka("sales")})
            (flow counts sales (group-by :shop (aggregate :n (count)))) (sink counts {self.kafka("counts")}))"""
        self.run_job(job, *IDLE)
        self.produce("sales", lines({"shop": "1"}))
        self.assertIn("would replace each other", self.run_job(job, *IDLE, status=1))
        self.assertEqual({key: row["n"] for key, row in self.latest("counts").items()}, {"1": 2, "01": 1, "true": 1})

    def test_closed_windows_are_verified(self):
        clicks = lines(*[{"ts": f"2024-01-01 00:{time}"} for time in ("00:10", "00:59", "01:00", "02:00")])
        table = self.topic("clicks", clicks, "-p", "0")
        self.produce("clicks", clicks, "-p", "1")
        self.run_job(f"""CREATE TABLE t (ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH ({table});
            CREATE TABLE o (minute INT PRIMARY KEY, n BIGINT) WITH ({self.topic("minutes")});
            CREATE TABLE running (ts TIMESTAMP, n BIGINT) WITH ({self.topic("running")});
            INSERT INTO o SELECT minute(window_start), count(*) FROM tumble(t, ts, INTERVAL '1 min') GROUP BY window_start;
            INSERT INTO running SELECT ts, count(*) OVER (ORDER BY ts) FROM t""", *IDLE)
        self.assertRegex(self.verify(), "o: equal.*2 expected.*\nrunning: equal.*6 expected")
        self.produce("minutes", '{"minute":1}|\n', "-K", "|", "-X", "partitioner=murmur2_random")
        self.produce("running", lines({"ts": "2024-01-01 00:09:00", "n": 1}))
        self.assertRegex(self.verify(1), "o: different.*\n  missing: minute = 1, n = 2\nrunning: different")


class LocalResults(InEveryMode, WithResults):
    def test_csv_columns_agree_between_threads_and_are_compared_between_processes(self):
        self.write("pairs/1.jsonl", lines({"x": 1, "y": 2}))
        self.write("pairs/2.jsonl", lines({"y": 4, "x": 3}))
        for follow, options in ((")", []), (":follow true) :time :x", IDLE)):
            job = self.program(f"""(define-dataflow copy (source s (distributed-files "pairs/*" :format 'json {follow})
                (sink s (distributed-path "pairs-out" :format 'csv)))""")
            command = ["run", job, "--parallelism", "2", "--overwrite", *options]
            self.local(*command)
            self.assertIn(self.written("pairs-out"), (["1,2", "3,4"], ["2,1", "4,3"]))
            # One process may receive both files.
            done = subprocess.run([harness.WEIR, *command, "--processes", "2"], cwd=self.directory, capture_output=True, text=True)
            if done.returncode == 0:
                self.assertIn(self.written("pairs-out"), (["1,2", "3,4"], ["2,1", "4,3"]))
            else:
                self.assertIn("differ between worker processes", done.stderr)

    def test_a_dead_letter_after_a_keyed_stage_has_its_key(self):
        self.topic("visits", lines({"user": "ann"}))
        self.topic("unused")
        self.run_job(f"""(define-stream-processor copy :source {self.kafka("visits")} :sink {self.kafka("unused")}
            :on-error (dead-letter (distributed-path "bad-visits"))
            (process :user (on-event (lambda (e) (emit e)))) (map (lambda (e) (throw "no"))))""", *IDLE, "--drain")
        self.assertEqual([json.loads(letter)["key"] for letter in self.written("bad-visits")], ["ann"])

    def test_a_difference_that_late_rows_can_explain_is_undecided(self):
        job = f"""CREATE TABLE t (ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH ({self.topic("disordered")});
            COPY (SELECT window_end, count(*) FROM tumble(t, ts, INTERVAL '1 day') GROUP BY ALL) TO 'days'"""
        for day in (5, 1):
            for partition in "01":
                self.produce("disordered", lines({"ts": f"2024-01-0{day}"}), "-p", partition)
            self.run_job(job, *IDLE)
        self.assertIn("further out of order", self.verify(3))


class ClusterResults(InEveryMode, WithResults, harness.WithCluster):
    previous = None
    produced = 0

    def produce(self, name, text, *options):
        super().produce(name, text, *options)
        self.produced += text.count("\n")

    def checkpoint_covers_input(self):
        manifest = json.dumps(serving.request(self.alive().http, "GET", f"/v1/jobs/{self.previous}/checkpoints").json)
        positions = re.findall(r"\\nsplit \S+ (\d+)", manifest)
        return positions and sum(map(int, positions)) == self.produced

    def run_job(self, text, *_, status=0):
        options = ["--workers", "2", "--parallelism", "2", "--restarts", "0", "--checkpoint-interval", "200ms"]
        earlier = ["--from", self.previous] if self.previous else []
        done = self.weir("submit", self.program(text), *options, *earlier, check=not status)
        self.previous = job = re.search(r"job-\d+", done.stdout + done.stderr)[0]
        if status:
            serving.eventually(lambda: self.job(job)["state"] == "failed", "the job fails")
        else:
            serving.eventually(self.checkpoint_covers_input, "the input is processed")
            self.cancel(job)
        return json.dumps(self.job(job))

    def verify(self, status=0):
        return self.local("verify", self.previous, "--server", self.alive().http, status=status).stdout

    def test_a_surviving_error_leaves_the_sink_unchanged(self):
        job = f"""CREATE TABLE t (id INT PRIMARY KEY, n INT) WITH ({self.topic("divisors")});
            CREATE TABLE o (id INT PRIMARY KEY, q INT) WITH ({self.topic("quotients")});
            INSERT INTO o SELECT id, 12 / n / (SELECT count(*) FROM t) FROM t"""
        self.run_job(job, *IDLE)
        self.produce("divisors", lines({"id": 1, "n": 3}), "-k", "1")
        self.run_job(job, *IDLE)
        self.produce("divisors", lines({"id": 1, "n": 0}), "-k", "1")
        self.assertIn("division by zero", self.run_job(job, *IDLE, status=1))
        self.assertEqual(self.values("quotients"), [[1, 4]])
