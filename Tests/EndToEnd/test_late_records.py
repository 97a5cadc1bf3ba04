"""What a stream that has chosen no watermark does with a late record."""

import json
import subprocess

import harness
import serving
from limits import WAIT_SECONDS
from topic_streams import WithTopics

GROUP = "(group-by :k (aggregate :n (count)))"
TUMBLING = f'(window (tumbling-window "10 s") {GROUP})'
TOPIC, FILES = '(kafka-topic "out")', '(distributed-path "out" :format \'json)'


def program(steps, sink=TOPIC, source='(kafka-topic "in")'):
    return f"(define-stream-processor p :source {source} :sink {sink} :time :ts {steps})"


def at(*seconds, key="a"):
    return [{"k": key, "ts": second * 1000} for second in seconds]


class LateRecords(WithTopics):
    def run_with_late(self, text, punctual, late, *options, edit=("", "")):
        """Returns the exit code and the log of a run that resumes with the late records."""
        self.create(**{"in": 1, "out": 2})
        self.send("in", punctual)
        self.finish("p", text, "--parallelism", "2")
        self.send("in", late)
        process = self.start("p", text.replace(*edit), "--state", "p", "--resume", "--until-idle", "500ms", *options)
        return process.wait(WAIT_SECONDS), " ".join(process.log.read_text().split())

    def counts(self):
        return {row["window-start"] // 1000: row["n"] for row in self.read("out")}

    def test_a_topic_receives_a_correction_that_the_next_job_does_not_add(self):
        code, log = self.run_with_late(program(TUMBLING), at(1, 2, 15, 60), at(3, 31), "--parallelism", "3")

        self.assertEqual((code, self.counts()), (0, {0: 3, 10: 1, 30: 1}), log)
        headers = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", "out", "-e", "-q", "-f", "%h\n"], text=True)
        self.assertIn("weir-pane=1", headers.split())
        reader = self.start("next", '(define-stream-processor q :source (kafka-topic "out") (map :n))', "--until-idle", "500ms")
        self.assertEqual(reader.wait(WAIT_SECONDS), 1)
        self.assertIn("corrects an earlier result", " ".join(reader.log.read_text().split()))

    def test_each_window_of_a_record_is_corrected(self):
        code, log = self.run_with_late(
            program(f'(window (sliding-window "30 s" "10 s") {GROUP})'), at(101, 125), at(102, 200), "--processes", "2"
        )

        self.assertEqual((code, self.counts()), (0, {80: 2, 90: 2, 100: 3, 110: 1, 120: 1}), log)

    def test_a_file_cannot_be_corrected(self):
        code, log = self.run_with_late(program(TUMBLING, FILES), at(1, 60), at(3))

        self.assertEqual(code, 1, log)
        self.assertRegex(log, "arrived 55 s behind the watermark.*cannot replace it.*:watermark.*:late")

    def test_a_result_with_its_pane_is_appended_to_a_file(self):
        code, log = self.run_with_late(program(TUMBLING.replace(":n", ":p (pane) :n"), FILES), at(1, 60), at(3))

        self.assertEqual(code, 0, log)
        self.assertIn('"p":1,"n":2', "".join(path.read_text() for path in self.folder.glob("out/part-*")))

    def flow(self, steps, sink=TOPIC):
        return f'(define-dataflow p (source a (kafka-topic "in") :time :ts) (flow b a {steps}) (sink b {sink}))'

    def test_a_correction_passes_a_filter(self):
        code, log = self.run_with_late(self.flow(f"{TUMBLING} (filter (lambda (r) (> (get r :n) 1)))"), at(1, 2, 15, 60), at(3, 16))

        self.assertEqual((code, self.counts()), (0, {0: 3, 10: 2}), log)

    def test_a_correction_that_a_filter_removes_stops_the_stream(self):
        steps = TUMBLING.replace(":n", ":p (pane) :n") + " (filter (lambda (r) (< (get r :n) 2)))"
        code, log = self.run_with_late(self.flow(steps), at(1, 60), at(3))

        self.assertEqual(code, 1, log)
        self.assertIn("would have to be deleted", log)

    def test_a_correction_whose_pane_a_step_removes_is_not_appended(self):
        steps = TUMBLING.replace(":n", ":p (pane) :n") + " (map (lambda (r) (dissoc r :p)))"
        code, log = self.run_with_late(self.flow(steps, FILES), at(1, 60), at(3))

        self.assertEqual(code, 1, log)
        self.assertIn("cannot replace it", log)

    def test_a_map_keeps_the_newest_result_that_has_passed_a_filter(self):
        steps = f"{TUMBLING} (filter (lambda (r) (> (get r :n) 1)))"
        text = '(define m (distributed-map "m"))' + self.flow(steps, "m") + '(println "newest" (get (get m "a" {}) :window-start))'
        self.run_with_late(text, at(1, 2, 11, 12, 21, 60), at(3))

        self.assertIn("newest 10000", self.finish("p", text))

    def test_only_a_map_receives_the_newest_result_again(self):
        text = self.flow(TUMBLING, f'(distributed-map "m")) (sink b {TOPIC}')

        code, log = self.run_with_late(text, at(11, 60), at(3))

        self.assertEqual((code, sorted(row["window-start"] for row in self.read("out"))), (0, [0, 10_000]), log)

    def join_late(self, kind, late):
        self.create(other=1)
        self.send("other", [{"k": "a", "ts": 2000, "v": 7}, {"k": "b", "ts": 60_000}])
        text = f"""(define-dataflow p (source a (kafka-topic "in") :time :ts) (source b (kafka-topic "other") :time :ts)
          (flow c ({kind} (a :k) (b :k) :to "5 s" (lambda (a b) {{:a (get (or a {{}}) :ts) :v (get (or b {{}}) :v)}}))) (sink c {TOPIC}))"""
        return self.run_with_late(text, at(60), late, "--parallelism", "3")

    def test_the_join_of_a_dataflow_finds_an_expired_partner_or_its_absence(self):
        code, log = self.join_late("left-join", at(1, 20))

        self.assertEqual(code, 0, log)
        self.assertCountEqual(self.read("out"), [{"a": 1000, "v": 7}, {"a": 20_000, "v": None}])

    def test_the_join_of_a_dataflow_does_not_match_a_record_that_it_has_emitted_as_unmatched(self):
        code, log = self.join_late("right-join", at(1))

        self.assertEqual((code, self.read("out")), (1, [{"a": None, "v": 7}]), log)

    def test_closed_sessions_are_not_merged(self):
        code, log = self.run_with_late(program(f'(window (session-window "10 s") {GROUP})'), at(1, 16, 60), at(8))

        self.assertEqual(code, 1, log)
        self.assertIn("sessions that have closed", log)

    def test_a_forgotten_window_stops_the_stream(self):
        records = [{"k": f"key {number}", "ts": number * 100} for number in range(40_000)]
        code, log = self.run_with_late(program(f':history "1 MiB" {TUMBLING}'), records, at(0, key="key 0"))

        self.assertEqual(code, 1, log)
        self.assertIn("increase :history", log)

    def test_a_chosen_watermark_drops_and_counts_a_record_that_misses_some_windows(self):
        steps = f':watermark (bounded-out-of-orderness 0) (window (sliding-window "30 s" "10 s") {GROUP})'
        code, log = self.run_with_late(program(steps), at(101, 125), at(102, 200))

        self.assertEqual((code, self.counts()), (0, {80: 1, 90: 1, 100: 3, 110: 1, 120: 1}), log)
        self.assertRegex(log, r"late 1 record")

    def test_a_longer_lateness_does_not_reopen_a_window(self):
        code, log = self.run_with_late(program(TUMBLING), at(1, 2, 60), at(3), edit=(":time", ':allowed-lateness "5 min" :time'))

        self.assertEqual((code, self.counts()), (0, {0: 2}), log)

    def test_a_changed_aggregate_does_not_replace_a_result_with_null(self):
        text = program(TUMBLING.replace(":n", ":t (min :ts) :n"))
        code, log = self.run_with_late(text, at(1, 2, 60), at(3), edit=("min", "max"))

        self.assertEqual((code, self.counts()), (1, {0: 2}), log)

    def test_a_query_stops_at_the_rows_of_a_partition_that_was_idle_in_an_earlier_run(self):
        self.create(**{"in": 2, "out": 1})
        self.send("in", at(1, 2, 60), 2)
        text = """CREATE TABLE i (ts BIGINT, t AS to_timestamp_ltz(ts, 3), WATERMARK FOR t AS t) WITH (connector = 'kafka', topic = 'in');
            CREATE TABLE o (n BIGINT) WITH (connector = 'kafka', topic = 'out', format = 'json');
            INSERT INTO o SELECT count(*) FROM tumble(i, t, INTERVAL '10 s') GROUP BY window_end"""
        first = self.start("q", text, "--state", "q")
        serving.eventually(lambda: self.read("out"), "the second partition is idle")
        first.terminate()
        self.ended(first)
        self.producer.send("in", 1, *at(3))
        self.producer.flush()

        second = self.start("q", text, "--state", "q", "--resume", "--until-idle", "500ms")

        self.assertEqual(second.wait(WAIT_SECONDS), 1)
        self.assertIn("idle_after", second.log.read_text())

    def test_a_late_duplicate_is_dropped(self):
        code, log = self.run_with_late(program('(deduplicate :k :within "5 s")'), at(1, 60), at(2, 30))

        self.assertEqual((code, self.read("out")), (0, at(1, 60, 30)), log)

    def test_a_late_record_finds_its_expired_partner(self):
        self.create(other=1)
        self.send("other", [{"k": "a", "ts": 2000, "v": 7}, {"k": "b", "ts": 60_000}])
        text = program('(join (:a :k) (:b :k) :to "5 s")', source='(union :a (kafka-topic "in") :b (kafka-topic "other"))')

        code, log = self.run_with_late(text, at(60), at(1))

        self.assertEqual((code, self.read("out")), (0, [{"k": "a", "ts": 1000, "v": 7}]), log)

    def test_a_shorter_time_limit_loses_no_match_of_an_absence(self):
        text = program("""(pattern :k :within "5 min" (step :x (lambda (e) (< (get e :ts) 5000))) (without :paid)) (map :x)""")

        code, log = self.run_with_late(text, at(1, 60) + at(2, key="b"), at(70, 900), edit=("5 min", "10 s"))

        self.assertEqual((code, sorted(row["k"] for row in self.read("out"))), (0, ["a", "b"]), log)

    def test_an_ordered_stage_refuses_a_record_before_one_that_it_has_processed(self):
        code, log = self.run_with_late(
            program("(process :k :order 'time (on-event emit))".replace("emit", "(lambda (e) (emit e))")), at(5, 60), at(1)
        )

        self.assertEqual(code, 1, log)
        self.assertIn("later records or timers of its key", log)


class StoredInput(harness.WithDirectory):
    RISING = """(define-stream-processor p :source (distributed-files "%s/*.json") :time :ts
      (process :k %s (on-event (lambda (e) (emit (str (< (or state -1) (get e :ts)))) (set-state (get e :ts))))))"""

    def test_sorted_files_are_merged_by_event_time(self):
        for number in range(8):
            self.write(f"sorted/{number}.json", "".join(f'{{"k":{time % 3},"ts":{time}}}\n' for time in range(number, 160_000, 8)))

        for options in ["--parallelism", "1"], ["--parallelism", "3"], ["--parallelism", "3", "--processes", "2"]:
            self.assertEqual(self.printed(self.RISING % ("sorted", ""), *options), ["true"] * 160_000, options)

    def test_more_files_than_can_be_open_are_merged(self):
        for number in range(300):
            self.write(f"many/{number}.json", "".join(f'{{"k":{time % 7},"ts":{time}}}\n' for time in range(number, 30_000, 300)))

        self.assertEqual(self.printed(self.RISING % ("many", "")), ["true"] * 30_000)

    def test_count_windows_receive_sorted_files_in_order(self):
        for number in range(4):
            self.write(f"counted/{number}.json", "".join(f'{{"k":1,"ts":{time}}}\n' for time in range(number, 80_000, 4)))
        text = """(define-stream-processor p :source (distributed-files "counted/*.json") :time :ts
          (window (count-window 10) (group-by :k (aggregate :sum (sum :ts)))))"""

        sums = [json.loads(line)["sum"] for line in self.printed(text, "--parallelism", "3")]

        self.assertEqual(sums, [100 * number + 45 for number in range(8_000)])

    def test_an_ordered_stage_sorts_more_than_its_memory(self):
        padding = "x" * 400
        self.write("unsorted/0.json", "".join(f'{{"k":1,"ts":{time * 7919 % 200_000},"p":"{padding}"}}\n' for time in range(200_000)))

        self.assertEqual(self.printed(self.RISING % ("unsorted", ":order 'time"), "--memory", "32MiB"), ["true"] * 200_000)
