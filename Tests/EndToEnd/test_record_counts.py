"""The record counts of sources and operators, and the health that is derived from them."""

import json
import subprocess

import broker
import harness
import serving
from limits import WAIT_SECONDS

START = 1_700_000_040_000
STATE = ["--state", "state", "--resume"]


def table(name, folder=".", options=""):
    return (f"CREATE TABLE {name} (k BIGINT, ts TIMESTAMPTZ, WATERMARK FOR ts AS ts - INTERVAL '1 s') "
            f"WITH (path = '{folder}/{name}.jsonl', format = 'json', follow = true{options});")


def source(name):
    return f'(distributed-files "{name}.jsonl" :follow true)'


def append(folder, name, events, malformed=0):
    with (folder / f"{name}.jsonl").open("a") as file:
        file.write("".join(json.dumps({"k": key, "ts": START + 1000 * second}) + "\n" for key, second in events) + "{\n" * malformed)


def counts(graph):
    return [{name: count for name, count in vertex["counts"].items() if count} for vertex in graph]


def weir(folder, *arguments):
    done = subprocess.run([harness.WEIR, *arguments], cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout


class RecordCounts(harness.WithDirectory):
    def program(self, name, text):
        return self.write(f"{self._testMethodName}/{name}/{name}", text).parent

    def summary(self, folder, *options):
        return json.loads(weir(folder, "run", folder.name, *STATE, "--until-idle", "200ms", "--json", *options))["jobs"][0]

    def test_the_late_records_of_an_idle_source_are_counted_individually_and_attributed_to_it(self):
        lisp = f"""(define-dataflow job
          (source ahead {source("ahead")} :time :ts :watermark (bounded-out-of-orderness "1 s"))
          (source behind {source("behind")} :time :ts :watermark (bounded-out-of-orderness "1 s"))
          (flow counts (union ahead behind) (window (tumbling-window "1 min") (group-by :k (aggregate :n (count)))))
          (sink counts (distributed-path "out")))"""
        tables = table("ahead") + table("behind", options=", idle_after = '10 s'")
        sql = tables + """CREATE VIEW everything AS FROM ahead UNION ALL FROM behind;
          COPY (SELECT k, count(*) FROM tumble(everything, ts, INTERVAL '1 min')
                GROUP BY k, window_start, window_end) TO 'out' (FORMAT json)"""
        runs = []
        for name, text, processes in [("threads.fl", lisp, "1"), ("processes.fl", lisp, "2"), ("job.sql", sql, "1")]:
            folder = self.program(name, text)
            append(folder, "ahead", [(0, 600)])
            append(folder, "behind", [(0, 0)])
            command = [harness.WEIR, "run", name, *STATE, "--parallelism", "2", "--processes", processes]
            process = self.enterContext(subprocess.Popen(command, cwd=folder, stderr=subprocess.PIPE, text=True))
            self.addCleanup(process.terminate)
            runs.append((folder, process))

        for folder, process in runs:
            def has(line, folder=folder):
                return any(line in path.read_text().splitlines() for path in folder.glob("state/*/status"))

            serving.eventually(lambda: has("output-records 1"), "the first window closes")
            append(folder, "behind", [(index % 8, 1) for index in range(200)])
            serving.eventually(lambda: has("input-records 202"), "the late records are read")
            process.terminate()
            self.assertIn("200 records; 200 from behind", process.communicate()[1])
            health = self.summary(folder)["health"]

            self.assertIn("200 records were dropped as late: 200 from behind; behind was idle", json.dumps(health["warnings"]))
            self.assertIn("idle_after = 'never'" if folder.suffix == ".sql" else ":idle-after 'never", weir(folder, "why", "state"))

    def test_joins_count_the_same_records_in_both_languages_across_a_restart(self):
        lisp = f"""(define-stream-processor job :source (union :a {source("a")} :b {source("b")})
          :sink (distributed-path "out") :time :ts :watermark (bounded-out-of-orderness 1000)
          (join (:a :k) (:b :k) :from 0 :to 5000 (lambda (a b) a)))"""
        sql = table("a") + table("b") + "COPY (SELECT a.k FROM {} AND a.k = b.k) TO 'out' (FORMAT json)"
        programs = {
            "job.fl": lisp,
            "interval.sql": sql.format("a JOIN b ON b.ts BETWEEN a.ts AND a.ts + INTERVAL '5 s'"),
            "window.sql": sql.format("tumble(a, ts, INTERVAL '1 min') a JOIN tumble(b, ts, INTERVAL '1 min') b "
                                     "ON a.window_start = b.window_start AND a.window_end = b.window_end"),
        }
        for name, text in programs.items():
            for restarts in (False, True):
                with self.subTest(name=name, restarts=restarts):
                    folder = self.program(f"{restarts}-{name}", text)
                    append(folder, "a", [(1, 0), (1, 0), (2, 0), (2, 0), (3, 1)])
                    append(folder, "b", [(3, 1), (4, 1)])
                    if restarts:
                        self.summary(folder)
                    append(folder, "a", [(5, 100)])
                    append(folder, "b", [(1, 2), (1, 3), (6, 100)])

                    summary = self.summary(folder, "--drain")

                    self.assertIn({"received": 11, "unmatched": 5, "emitted": 5}, counts(summary["graph"]))
                    self.assertEqual(summary["health"]["status"], "healthy")

    def test_a_window_join_that_exceeds_its_memory_counts_unmatched_records(self):
        # Key 0 is too frequent for repartitioning, so its rows are joined in blocks.
        left = [0] * 30_000 + [None] * 7 + list(range(1, 10_001))
        right = [0] + [None] * 5 + list(range(5_001, 55_001))
        for kind, unmatched in [("INNER", 5_007 + 45_005), ("LEFT", 45_005), ("RIGHT", 5_007)]:
            with self.subTest(kind):
                folder = self.program(f"{kind}.sql", table("a") + table("b") + f"""COPY (SELECT a.k
                  FROM tumble(a, ts, INTERVAL '1 min') a {kind} JOIN tumble(b, ts, INTERVAL '1 min') b
                  ON a.window_start = b.window_start AND a.window_end = b.window_end AND a.k = b.k) TO 'out' (FORMAT json)""")
                append(folder, "a", [(key, 0) for key in left])
                append(folder, "b", [(key, 0) for key in right])

                graph = self.summary(folder, "--drain", "--table-memory", "256KiB")["graph"]

                self.assertEqual(sum(vertex["counts"]["unmatched"] for vertex in graph), unmatched)

    def test_a_table_accounts_for_every_record(self):
        # The condition is false for 7 and 8, and overflows for 9.
        query = """CREATE VIEW early AS FROM a WHERE second(ts) * 1100000000000000000 < 7000000000000000000;
          COPY (SELECT k FROM early JOIN 'names.csv' n USING (k)) TO 'out' (FORMAT json)"""
        folder = self.program("job.sql", table("a", options=", on_error = 'skip'") + query)
        (folder / "names.csv").write_text("k\n1\n2\n3\n")
        append(folder, "a", [(key, key) for key in range(10)], malformed=4)

        graph = self.summary(folder)["graph"]

        self.assertEqual(counts(graph)[0], {"received": 14, "rejected": 5, "filtered": 2, "unmatched": 4, "emitted": 3})

    def test_filters_duplicates_and_expired_keys_are_counted(self):
        folder = self.program("job.fl", f"""(define-stream-processor job :source {source("a")} :sink (distributed-path "out")
          :time :ts :on-error 'skip
          (filter (lambda (event) (> (get event :k) 0))) (deduplicate :k :within "1 s") (filter (lambda (event) (< (get event :k) 3))))""")
        append(folder, "a", [(0, 0), (1, 0), (1, 0), (2, 0), (3, 900)], malformed=1)

        graph = self.summary(folder)["graph"]

        self.assertEqual(counts(graph), [{"received": 6, "rejected": 1, "filtered": 1, "emitted": 4},
                                         {"received": 4, "filtered": 2, "expired": 2, "emitted": 2}])
        resumed = subprocess.run([harness.WEIR, "run", "job.fl", *STATE, "--until-idle", "200ms"],
                                 cwd=folder, capture_output=True, text=True)
        self.assertIn(" healthy: 0 late records and 1 rejected record, including earlier runs", resumed.stderr)

    def test_an_aggregated_session_is_one_result(self):
        query = "SELECT count(*) FROM session(a PARTITION BY k, ts, INTERVAL '5 s') GROUP BY k, window_start, window_end"
        folder = self.program("job.sql", table("a") + f"COPY ({query}) TO 'out' (FORMAT json)")
        append(folder, "a", [(1, second) for second in (0, 2, 30)])

        self.assertEqual(self.summary(folder, "--drain")["firings"], 2)


class JobHealth(harness.WithCluster):
    def start(self, name):
        tables = table(f"{name}_a", self.directory) + table(f"{name}_b", self.directory)
        append(self.directory, f"{name}_a", [(1, 100), (1, 200)])
        append(self.directory, f"{name}_b", [(1, 0), (1, 900)])
        query = f"""COPY (SELECT count(*) FROM tumble((FROM {name}_a UNION ALL FROM {name}_b), ts, INTERVAL '1 min')
          GROUP BY window_start, window_end) TO '{self.directory}/{name}' (FORMAT json)"""
        job = self.submit(f"{name}.sql", tables + query, "--checkpoint-interval", "1s")
        serving.eventually(lambda: self.stream(job).get("outputRecords") == 2 and self.job(job)["health"]["status"] == "healthy", "health")
        return job

    def stream(self, job):
        return next(iter(self.job(job).get("progress", {}).get("streams", [])), {})

    def assert_unhealthy(self, job):
        running = [node for node in self.nodes if node.process.poll() is None]
        metrics = "".join(serving.request(node.http, "GET", "/metrics").text for node in running)
        self.assertIn(f'weir_job_health{{job="{job}",status="unhealthy"}} 1', metrics)
        self.assertIn("unhealthy: ", self.weir("job", job).stdout)
        self.assertNotIn("no problems", self.weir("why", job).stdout)

    def test_a_job_that_keeps_restarting_is_unhealthy(self):
        job = self.start("crash")

        append(self.directory, "crash_a", [], malformed=1)

        serving.eventually(lambda: self.job(job).get("restarts", {}).get("count", 0) > 1, "the job restarts")
        self.assert_unhealthy(job)

    def test_late_records_are_reported_everywhere_and_after_the_loss_of_a_node(self):
        job = self.start("late")
        reason = "3 records were dropped as late: 3 from late_b"

        append(self.directory, "late_b", [(1, 1)] * 3)

        serving.eventually(lambda: reason in str(self.job(job)["health"]["warnings"]), "the records are late")
        self.assertEqual([warning["severity"] for warning in self.job(job)["health"]["warnings"] if reason in warning["text"]], ["note"])
        for command in [["job", job], ["why", "late.sql"]]:
            self.assertIn(reason, self.weir(*command).stdout)
        self.assertRegex(self.weir("why", job).stdout, r"(?s)largest jump[^;]*late_b.jsonl.* at 2023-11-14")
        self.assertIn("has started to drop late records", self.weir("logs", job).stdout)
        number = self.stream(job)["checkpoint"]
        serving.eventually(lambda: self.job(job)["checkpoints"][0]["number"] > number + 2, "a checkpoint has the counts")
        worker = self.job(job)["workers"][0]
        next(node for node in self.nodes if node.number == worker).kill()
        serving.eventually(lambda: (s := self.stream(job)).get("restoredCheckpoint") and s["state"] == "running", "the stream resumes")
        self.assertEqual(counts(self.job(job)["progress"]["graphs"][0])[2], {"received": 7, "late": 3, "emitted": 2})
        self.cancel(job)
        self.assertIn(reason, str(self.job(job)["result"]["health"]["warnings"]))

    def test_a_broker_outage_is_attributed_to_the_source_or_the_sink(self):
        append(self.directory, "events", [(1, 0)])
        with broker.Broker(self.directory / "broker") as kafka:
            broker.create_topic(kafka.address, "events", 1)
            topic = f'(kafka-topic "events" :brokers "{kafka.address}"'
            writer, reader = (self.submit(f"{name}.fl", f"(define-stream-processor {name} {ends})") for name, ends in [
                ("writer", f":source {source('events')} :time :ts :sink {topic} :exactly-once false)"),
                ("reader", f":source {topic}) :sink (stdout)")])
            serving.eventually(lambda: self.stream(reader).get("inputRecords"), "the record is copied")

            kafka.stop()
            append(self.directory, "events", [(1, 1)])

            for job, reason in [(reader, "the source reports a problem"), (writer, "the output cannot be delivered")]:
                serving.eventually(lambda job=job, reason=reason: reason in self.job(job)["health"].get("reason", ""), reason)
                self.assertRegex(self.weir("jobs").stdout, f"{job} +running, unhealthy")
            self.assertIsNone(self.stream(reader)["lagRecords"])
            kafka.start_again()
            self.cancel(reader)
            append(self.directory, "events", [(1, 2)])
            serving.eventually(lambda: self.job(writer)["health"]["status"] == "healthy", "the sink recovers")
            self.cancel(writer)

    def test_an_unknown_name_is_explained(self):
        self.assertIn("neither a state directory nor a program", self.weir("why", "shop", check=False).stderr)
