"""`weir tail` samples the records of a running stream, and `weir why` names its slowest function."""
import contextlib
import json
import os
import signal
import subprocess
import urllib.parse

import harness
import nodes
import serving
from limits import WAIT_SECONDS

PROCESSOR = """(define-stream-processor trips :source (distributed-files "{input}" :follow true {format})
  :sink (distributed-path "{output}" :format 'json) :time :at :watermark (bounded-out-of-orderness 0)
  (filter (lambda (trip) (> (get trip :km) 0)))
  (process :city (on-event (lambda (trip) (emit {{:city key :km (* 2 (get trip :km))}}))))
  (window (tumbling-window "1 min") (group-by :city (aggregate :km (sum :km)))))"""
QUERY = """CREATE TABLE trips (at BIGINT, city TEXT, km BIGINT) WITH (path = '{input}', follow = true);
  COPY (SELECT upper(city) AS place, km, [km, 1] AS pair FROM trips WHERE km > 0) TO '{output}' (FORMAT parquet);"""
SLOW = """(define (cheap n) (+ n 1))
(define (score n)
  (cheap
    (reduce + 0 (map (lambda (i) (mod (* i i) 7)) (range n)))))
"""
SLOW_SQL = """CREATE FUNCTION score(n BIGINT) RETURNS BIGINT LANGUAGE fluent AS $$(lambda (n)
  (reduce + 0 (map (lambda (i) (mod (* i i) 7)) (range n))))$$;
"""


class Tail(harness.WithCluster):
    def deploy(self, text, *options, suffix="fl", input="in.jsonl", start="", format=""):
        self.name = self.id().split(".")[-1]
        self.input = self.write(f"{self.name}/{input}", start)
        program = text.format(input=self.input, output=self.input.parent / "out", format=format)
        self.started = self.submit(f"{self.name}.{suffix}", program, *options)

    def append(self, *trips):
        with open(self.input, "a") as file:
            file.writelines(json.dumps({"at": 1_000 * second, "city": city, "km": km}) + "\n" for second, city, km in trips)

    def watch(self, *arguments, job=None):
        """Starts the command, waits until it samples, and returns a function that returns what it has printed when it has ended."""
        errors = self.errors = self.write(f"{self.name}/errors-{len(os.listdir(self.directory / self.name))}", "")
        with open(errors, "w") as file:
            tail = subprocess.Popen([harness.WEIR, "tail", job or self.started, *arguments, "--server", self.nodes[-1].http],
                                    stdout=subprocess.PIPE, stderr=file, text=True)
        self.enterContext(tail)
        self.addCleanup(tail.kill)
        serving.eventually(lambda: "watching" in errors.read_text() or tail.poll() is not None, "the command samples")

        def printed():
            output = tail.communicate(timeout=WAIT_SECONDS)[0]
            self.assertEqual(tail.returncode, 0, errors.read_text())
            return output.splitlines()

        return printed

    def records(self, printed):
        return sorted((json.loads(line) for line in printed()), key=lambda record: json.dumps(record, sort_keys=True))

    def ask(self, **parameters):
        return serving.request(self.nodes[0].http, "GET", f"/v1/jobs/{self.started}/records?{urllib.parse.urlencode(parameters)}")

    def test_each_stage_shows_what_it_emits_on_all_workers(self):
        self.deploy(PROCESSOR, "--workers", "3")
        cities = [f"city {number:02}" for number in range(20)]
        read, process, window, output = (self.watch(*stage, "-n", "20") for stage in (["read"], ["process"], ["trips/window"], []))

        self.append(*[(1, city, 3) for city in cities], (70, "Oslo", 0))

        self.assertEqual(self.records(read), [{"at": 1_000, "city": city, "km": 3} for city in cities])
        self.assertEqual(self.records(process), [{"city": city, "km": 6} for city in cities])
        for printed in window, output:
            self.assertEqual(self.records(printed), [{"city": city, "km": 6, "window-start": 0, "window-end": 60_000} for city in cities])

    def test_the_name_of_a_stream_selects_only_that_stream(self):
        second = PROCESSOR.replace("trips", "copies").replace("{output}", "{output}-2")
        self.deploy(PROCESSOR + second + "(submit-job trips) (submit-job copies)", "--checkpoint-interval", "200ms")
        serving.eventually(lambda: len(self.job(self.started).get("checkpoints", [])) == 2, "both streams have a checkpoint")
        read = self.watch("read", "-n", "2", "--json", job="copies")

        self.append((1, "Oslo", 1), (2, "Bergen", 1))

        self.assertEqual([record["stage"] for record in self.records(read)], ["copies/read"] * 2)

    def test_why_finds_a_job_although_a_folder_has_its_name(self):
        self.deploy(PROCESSOR)

        done = subprocess.run([harness.WEIR, "why", self.name, "--server", self.nodes[0].http], cwd=self.directory,
                              capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertEqual(done.returncode, 0, done.stderr)

    def test_a_filter_selects_by_fields_and_by_text(self):
        self.deploy(PROCESSOR)
        fields = self.watch("read", "--where", "km >= 10", "--where", "city != 'New York'", "-n", "1")
        text = self.watch("read", "--grep", "York", "-n", "1", "--json")

        self.append((1, "Oslo", 9), (2, "New York", 11), (3, "Oslo", 10))

        self.assertEqual(self.records(fields), [{"at": 3_000, "city": "Oslo", "km": 10}])
        self.assertEqual(self.records(text), [{"stage": "read", "record": {"at": 2_000, "city": "New York", "km": 11}}])

    def test_late_records_are_shown_without_a_sink_for_them(self):
        self.deploy(PROCESSOR.replace("(process :city (on-event (lambda (trip) (emit {{:city key :km (* 2 (get trip :km))}}))))", ""))
        output, late = self.watch("-n", "1"), self.watch("late", "-n", "1")
        self.append((1, "Oslo", 1), (70, "Oslo", 1))
        output()

        self.append((2, "Bergen", 1))

        self.assertEqual([(record["time"], record["key"]) for record in self.records(late)], [(2_000, "Bergen")])

    def test_a_late_record_after_a_keyed_stage_is_json(self):
        self.deploy(PROCESSOR)
        output, late = self.watch("-n", "1"), self.watch("late", "-n", "1")
        self.append((1, "Oslo", 1), (70, "Oslo", 1))
        output()

        self.append((2, "Bergen", 1))

        self.assertEqual([json.loads(record["record"]) for record in self.records(late)], [{"city": "Bergen", "km": 2}])

    def test_why_counts_only_the_keys_of_windows_as_waiting(self):
        self.deploy(PROCESSOR.replace("(emit {{", "(set-state 1) (emit {{"), "--checkpoint-interval", "200ms")

        self.append((1, "Oslo", 1), (2, "Bergen", 1))

        serving.eventually(lambda: self.job(self.started)["progress"]["streams"][0]["inputRecords"] == 2, "both records are read")
        serving.eventually(lambda: "2 keys are waiting" in self.weir("why", self.started).stdout, "two keys are reported")

    def test_the_command_reports_a_restart(self):
        self.deploy(PROCESSOR, "--workers", "3")
        self.watch()

        for worker in nodes.workers_of(self.nodes):
            with contextlib.suppress(ProcessLookupError):
                os.kill(worker, signal.SIGKILL)

        serving.eventually(lambda: "has restarted" in self.errors.read_text(), "the command reports the restart")

    def test_a_record_of_csv_has_the_fields_that_the_job_reads(self):
        self.deploy(PROCESSOR, input="in.csv", start="at,city,km\n", format=":format 'csv :header true :types {:at 'integer :km 'integer}")
        read = self.watch("read", "-n", "1")

        with open(self.input, "a") as file:
            file.write('1000,"Oslo, Norway",3\n')

        self.assertEqual(self.records(read), [{"at": 1_000, "city": "Oslo, Norway", "km": 3}])

    def test_a_query_shows_rows_although_it_writes_parquet(self):
        self.deploy(QUERY, suffix="sql")
        read, output = self.watch("read", "-n", "2"), self.watch("-n", "1")

        self.append((1, "Oslo", 0), (2, "Bergen", 4))

        self.assertEqual(self.records(read), [{"city": "Bergen", "km": 4}, {"city": "Oslo", "km": 0}])
        self.assertEqual(self.records(output), [{"place": "BERGEN", "km": 4, "pair": [4, 1]}])

    def test_a_view_shows_its_retractions(self):
        self.name, self.input = "view", self.write("view/in.jsonl", "")
        self.append((1, "Oslo", 1))
        self.weir("sql", f"""CREATE TABLE trips (city TEXT, km BIGINT) WITH (path = '{self.input}', follow = true);
                             CREATE MATERIALIZED VIEW totals AS SELECT city, sum(km) AS km FROM trips GROUP BY city""")
        self.addCleanup(self.weir, "sql", "DROP MATERIALIZED VIEW totals")
        changes = self.watch("-n", "2", job="totals")

        self.append((2, "Oslo", 2))

        self.assertEqual(self.records(changes), [{"city": "Oslo", "km": 1, "_weight": -1}, {"city": "Oslo", "km": 3}])

    def test_the_source_of_a_view_shows_the_changes_of_the_view_that_it_reads(self):
        self.name, self.input = "layers", self.write("layers/in.jsonl", "")
        self.append((1, "Oslo", 1))
        self.weir("sql", f"""CREATE TABLE rides (city TEXT, km BIGINT) WITH (path = '{self.input}', follow = true);
                             CREATE MATERIALIZED VIEW sums AS SELECT city, sum(km) AS km FROM rides GROUP BY city;
                             CREATE MATERIALIZED VIEW far AS SELECT city, km FROM sums WHERE km > 5""")
        self.addCleanup(self.weir, "sql", "DROP MATERIALIZED VIEW sums CASCADE")
        changes = self.watch("read", "--grep", "Bergen", "-n", "1", job="far")

        self.append((2, "Bergen", 7))

        self.assertEqual(self.records(changes), [{"city": "Bergen", "km": 7}])

    def test_the_encoded_rows_inside_a_dataflow_are_not_offered(self):
        self.deploy("""(define-dataflow job (source trips (distributed-files "{input}" :follow true) :time :at)
                         (flow sums trips (group-by :city (aggregate :km (sum :km)))) (sink sums (distributed-map "sums")))""")

        stages = serving.eventually(lambda: self.ask().json["stages"], "sampling starts")

        self.assertEqual([stage for stage in stages if stage.startswith("sums/")], [])
        self.assertIn("output/sums", stages)

    def test_control_characters_and_large_records_are_not_printed(self):
        self.deploy(PROCESSOR)
        read = self.watch("read", "-n", "2")

        self.append((1, "\x1b[2J\x9b", 1), (2, "x" * 100_000, 1))

        first, second = read()
        self.assertTrue(first.isascii() and first.isprintable(), first)
        self.assertEqual(json.loads(first)["city"], "\x1b[2J\x9b")
        self.assertRegex(second, r'^"\(a record of 100\d+ bytes, which is too large to show\)"$')

    def test_a_watcher_that_never_reads_gets_a_bounded_sample_and_does_not_stop_the_job(self):
        self.deploy(PROCESSOR)
        watcher = serving.eventually(lambda: (reply := self.ask(stage="read").json)["selected"] and reply["watcher"], "sampling starts")

        self.append(*[(1, "Oslo", 1)] * 50_000)
        serving.eventually(lambda: self.job(self.started)["progress"]["streams"][0]["inputRecords"] == 50_000, "all records are read")

        self.assertLessEqual(len(self.ask(stage="read", watcher=watcher).json["records"]), 500)

    def test_the_command_ends_with_the_job(self):
        self.deploy(PROCESSOR)
        output = self.watch()

        self.cancel(self.started)

        self.assertEqual(output(), [])
        self.assertIn("it has ended", self.weir("tail", self.started, check=False).stderr)

    def test_an_unknown_stage_and_a_malformed_condition_are_refused(self):
        self.deploy(PROCESSOR)
        for arguments, message in [(["nowhere"], "its stages are read, process(city), window, output, alerts, late"),
                                   (["--where", "km > 1 AND km < 5"], "give each further condition separately"),
                                   (["--where", "(> (get r :km) 1)"], "invalid condition")]:
            with self.subTest(arguments):
                done = self.weir("tail", self.started, *arguments, check=False)

                self.assertEqual(done.returncode, 2)
                self.assertIn(message, done.stderr)


class SlowFunctions(harness.WithCluster):
    def expect_score(self, program, text, line, *options, feed=lambda job: None):
        started = self.submit(program, text, *options)

        def finding():
            feed(started)
            return next((line for line in self.weir("why", started).stdout.splitlines() if "takes the most time" in line), None)

        self.assertRegex(serving.eventually(finding, "a function is named"), rf"the function score takes the most time: .*{line} ")

    def expect_score_of_stream(self, program, text, line):
        ride = '{"at": 1, "city": "Oslo"}\n'
        rides = self.write(f"{program}.jsonl", ride * 4)

        def double_when_done(job):
            """Keeps the backlog small at any speed, because the final checkpoint of the job waits for it."""
            count = rides.stat().st_size // len(ride)
            if any(stream["outputRecords"] == count for stream in self.job(job).get("progress", {}).get("streams", [])):
                with open(rides, "a") as file:
                    file.write(ride * count)

        text = text.format(input=rides, output=self.directory / f"{program}.out")
        self.expect_score(program, text, line, "--workers", "3", "--checkpoint-interval", "1s", feed=double_when_done)

    def test_a_stream_names_the_line_that_runs_on_any_of_its_workers(self):
        self.expect_score_of_stream("stream.fl", SLOW + """(define-stream-processor scoring
          :source (distributed-files "{input}" :follow true) :sink (distributed-path "{output}") :time :at
          (process :city (on-event (lambda (ride) (emit (score (+ 3000000 (get ride :at))))))))""", "stream.fl:4")

    def test_the_backlog_of_a_file_is_not_counted_in_bytes(self):
        rides = self.write("backlog.jsonl", '{"at": 1}\n' * 20)
        job = self.submit("backlog.fl", SLOW + f"""(define-stream-processor backlog :source (distributed-files "{rides}" :follow true)
          :sink (distributed-path "{self.directory}/backlog") :time :at (map (lambda (ride) (score (+ 3000000 (get ride :at))))))""")

        def is_done():
            streams = self.job(job).get("progress", {}).get("streams", [])
            self.assertLessEqual(max([stream["lagRecords"] or 0 for stream in streams], default=0), 20)
            return any(stream["outputRecords"] == 20 for stream in streams)

        serving.eventually(is_done, "all records are written")

    def test_a_streaming_query_names_the_line_of_a_function(self):
        self.expect_score_of_stream("stream.sql", SLOW_SQL + """CREATE TABLE rides (at BIGINT) WITH (path = '{input}', follow = true);
          COPY (SELECT score(3000000 + at) AS score FROM rides) TO '{output}' (FORMAT json);""", "line 2 of its body")

    def test_a_batch_query_names_the_line_of_a_function(self):
        self.expect_score("batch.sql", SLOW_SQL + "SELECT sum(score(3000000 + i)) FROM range(20000) AS t(i);", "line 2 of its body")

    def test_a_batch_job_names_the_line(self):
        lines = self.write("lines.txt", "a\n" * 20_000)
        self.expect_score("batch.fl", SLOW + f"""(define-mapreduce scoring :input (distributed-files "{lines}")
          :output (distributed-path "{self.directory}/sums") :map (lambda (line) (emit line (score (+ 3000000 (count line)))))
          :reduce (lambda (key scores) (emit key (sum scores))))""", "batch.fl:4")
