"""Clock timers and custom aggregates. Running this file as a program recorded Tests/Released/clock-timers."""
import collections
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tarfile
import tempfile
import time

import harness
import nodes
from limits import WAIT_SECONDS
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/clock-timers/data.tar.xz"
START = 1_700_000_000_000
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "100ms"]
PAUSE = [*STATE, "--until-idle", "300ms"]

SQUARES = """(accumulate :v :initial {:n 0 :sum 0}
  :add (lambda (total v) {:n (inc (get total :n)) :sum (+ (get total :sum) (square v))})
  :merge (lambda (a b) {:n (+ (get a :n) (get b :n)) :sum (+ (get a :sum) (get b :sum))})
  :result (lambda (total) [(get total :n) (get total :sum)]))"""

# Each record sets the timer of its key to the time in its field `at`, or `in` milliseconds from now, or clears it.
REMINDERS = """(process :k
  (on-event (lambda (e)
    (cond ((get e :at nil) (set-timer (get e :at) :due :clock true))
          ((get e :in nil) (set-timer (+ (clock-time) (get e :in)) :due :clock true))
          (else (clear-timer :due)))))
  (on-timer (lambda (time name) (emit {:k key :name name :early (<= (clock-time) time) :ts (event-time)}))))"""


def processor(body, options="", follow=True):
    return f"""(define (square v) (* v v))
      (define-stream-processor job :source (distributed-files "in.jsonl" :follow {str(follow).lower()}) :time :ts {options} {body})"""


def window(kind, aggregates=f":squares {SQUARES}"):
    return f"(window {kind} (group-by :k (aggregate {aggregates})))"


def append(folder, events):
    with (folder / "in.jsonl").open("a") as file:
        file.write("".join(json.dumps({"ts": START} | event) + "\n" for event in events))


def run(folder, text, *options, command="run"):
    (folder / "job.fl").write_text(text)
    return subprocess.run([harness.WEIR, command, "job.fl", *map(str, options)], cwd=folder, capture_output=True, text=True,
                          timeout=WAIT_SECONDS)


def now():
    return int(time.time() * 1_000)


class WithFolder(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self._testMethodName
        self.folder.mkdir()

    def results(self, text, *options):
        done = run(self.folder, text, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def error(self, text, *options, command="run"):
        done = run(self.folder, text, *options, command=command)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return " ".join(done.stderr.split())

    def start(self, text, *options):
        """Starts a stream, and returns its process and a function that reads its results."""
        (self.folder / "job.fl").write_text(text)
        with (self.folder / "printed").open("w") as file:
            command = [harness.WEIR, "run", "job.fl", "--quiet", *options]
            process = self.enterContext(subprocess.Popen(command, cwd=self.folder, stdout=file))
        self.addCleanup(process.kill)
        return process, lambda: [json.loads(line) for line in (self.folder / "printed").read_text().split("\n")[:-1]]


class Times(WithFolder):
    def test_a_function_reads_the_event_time_and_the_watermark(self):
        text = processor("""(process :k
          (on-event (lambda (e) (set-timer (+ (event-time) 5000)) (emit ["event" (event-time) (watermark)])))
          (on-timer (lambda (time) (set-timer (+ (watermark) 100000)) (emit ["timer" (event-time) (watermark)]))))""",
                         ":watermark (bounded-out-of-orderness 1000)")
        append(self.folder, [{"k": 1}])
        self.assertEqual(self.results(text, *PAUSE), [["event", START, None]])
        append(self.folder, [{"k": 1, "ts": START + 10}])

        event, *timers = self.results(text, *PAUSE, "--drain")

        self.assertEqual(event[:2], ["event", START + 10])
        self.assertIn(event[2], range(START - 1_001, START - 989))
        self.assertEqual(timers, [["timer", START + delay, 8_640_000_000_000_000] for delay in (5_000, 5_010)])

    def test_the_new_names_are_not_reserved_and_need_a_process(self):
        self.assertEqual(self.printed("(define (watermark) 1) (let ((event-time 2)) (println (+ (watermark) event-time)))"), ["3"])
        self.assertIn("on-event or on-timer", self.error("(println (clock-time))", command="check"))


class ClockTimers(WithFolder):
    def test_timers_fire_without_input_and_can_be_moved_and_cleared(self):
        append(self.folder, [{"k": "cleared", "in": 200}, {"k": "moved", "in": 200}, {"k": "kept", "in": 500},
                             {"k": "cleared"}, {"k": "moved", "in": 900}])

        _, printed = self.start(processor(f"{REMINDERS} (key-by :name)"), "--parallelism", "2")

        eventually(lambda: len(printed()) >= 2, "the timers fire")
        self.assertEqual(printed(), [{"k": key, "name": "due", "early": False, "ts": START} for key in ("kept", "moved")])

    def test_a_timer_can_repeat_itself(self):
        append(self.folder, [{"k": 1}])

        _, printed = self.start(processor("""(process :k (on-event (lambda (e) (set-timer (clock-time) :clock true)))
          (on-timer (lambda (time) (emit time) (set-timer (+ time 30) :clock true))))"""))

        first, *others = eventually(lambda: len(printed()) >= 4 and printed()[:4], "the timer repeats")
        self.assertEqual(others, [first + 30, first + 60, first + 90])

    def test_a_timer_that_is_far_behind_the_clock_does_not_block_the_input(self):
        append(self.folder, [{"k": 1}])
        process, printed = self.start(processor("""(process :k (on-event (lambda (e) (emit key) (set-timer 0 :tick :clock true)))
          (on-timer (lambda (time _name) (set-timer (inc time) :tick :clock true))))"""), *STATE)
        eventually(printed, "the timer is set")

        append(self.folder, [{"k": 1}])

        eventually(lambda: printed() == [1, 1], "the second record is processed")
        process.terminate()
        process.wait(WAIT_SECONDS)

    def test_both_kinds_share_names_and_fire_at_the_end(self):
        append(self.folder, [{"k": 1}])
        text = processor("""(process :k
          (on-event (lambda (e)
            (let ((later (+ (clock-time) 3600000)))
              (set-timer 1 :a :clock true) (set-timer (+ (event-time) 5) :a :clock false)
              (set-timer (+ (event-time) 9) :b) (set-timer later :b :clock true) (set-timer later :clock true)
              (set-timer (+ (event-time) 7) :clock))))
          (on-timer (lambda (time name) (emit [name (event-time)]) (set-timer (clock-time) :again :clock true))))""", follow=False)

        self.assertEqual(self.results(text), [["b", START], [None, START], ["a", START + 5], ["clock", START + 7]])

    def test_the_records_of_a_timer_are_not_late(self):
        append(self.folder, [{"k": 1, "in": 3_600_000}, {"k": 2, "ts": START + 60_000}])
        text = processor(REMINDERS + window('(tumbling-window "1 s")', ":n (count)"), ":watermark (bounded-out-of-orderness 0)")

        (result,) = self.results(text, *PAUSE, "--drain")

        self.assertEqual((result["n"], result["window-start"]), (1, START + 60_000))

    def test_the_timer_of_an_idle_source_is_not_late_if_it_follows_the_union(self):
        (self.folder / "idle.jsonl").write_text(json.dumps({"k": 1, "ts": START}) + "\n")
        append(self.folder, [{"k": 9}])
        options = ':follow true) :time :ts :watermark (bounded-out-of-orderness 0) :idle-after "300 ms"'
        _, printed = self.start(f"""(define-dataflow d
          (source a (distributed-files "idle.jsonl" {options}) (source b (distributed-files "in.jsonl" {options})
          (flow t (union a b) (process :k (on-event (lambda (_e) (when (= key 1) (set-timer (+ (clock-time) 1500) :clock true))))
                                          (on-timer (lambda (_time) (emit {{:k key}})))))
          (flow w t (window (tumbling-window "1 s") (group-by :k (aggregate :n (count))))) (sink w (stdout)))""")
        started = now()

        def advanced():
            append(self.folder, [{"k": 9, "ts": START + 10 * (now() - started)}])
            return printed()

        self.assertEqual([(row["k"], row["n"]) for row in eventually(advanced, "the window of the timer fires")], [(1, 1)])

    def test_each_timer_fires_once_across_stops_and_changes_of_parallelism(self):
        append(self.folder, [{"k": f"a long key, number {key}", "in": 1 + key} for key in range(2_000)])
        append(self.folder, [{"k": "last", "in": 3_600_000}])
        text = processor(REMINDERS)

        results = [row for count in (2, 2, 3) for row in self.results(text, *PAUSE, "--parallelism", count)]
        saved = subprocess.check_output([harness.WEIR, "savepoint", "state/job", "saved"], cwd=self.folder, text=True)
        results += self.results(text, "--from", *self.folder.glob("saved/checkpoint-*"), "--until-idle", "300ms", "--drain")

        self.assertEqual((len(results), len({row["k"] for row in results})), (2_001, 2_001), saved)

    def test_wrong_arguments_are_named(self):
        append(self.folder, [{"k": 1}])
        for call, message in [("(set-timer 1 :a :wall true)", "write (set-timer time [name] [:clock true])"),
                              ("(set-timer 1 :clock 1)", "true or false for :clock"),
                              ('(set-timer "soon" :clock true)', "milliseconds since 1970"),
                              ("(for-each (lambda (i) (set-timer i :clock true)) (range 10001))", "more than 10000 pending timers")]:
            with self.subTest(call):
                body = f"(process :k (on-event (lambda (e) {call})) (on-timer (lambda (t) t)))"
                self.assertIn(message, self.error(processor(body, follow=False)))


class Aggregates(WithFolder):
    def test_every_kind_of_window_matches_a_recomputation(self):
        # Each burst lasts 3 s, and is followed by a pause of 7 s.
        events = [{"k": n % 3, "v": None if n % 50 == 0 else n, "ts": START + n // 3_000 * 10_000 + n * 7 % 3_000} for n in range(9_000)]
        append(self.folder, events)
        for kind, count in [('(tumbling-window "2 s")', 18), ('(sliding-window "4 s" "1 s")', 54),
                            ('(session-window "2 s")', 9), ("(global-window)", 3)]:
            with self.subTest(kind):
                rows = self.results(processor(window(kind, f":n (count :v) :squares {SQUARES}"), follow=False), "--parallelism", 2)

                self.assertEqual(len(rows), count)
                for row in rows:
                    values = [e["v"] for e in events if e["k"] == row["k"] and e["v"]
                              and row["window-start"] <= e["ts"] < row["window-end"]]
                    self.assertEqual((row["n"], row["squares"]), (len(values), [len(values), sum(v * v for v in values)]))

    def test_a_dataflow_aggregates_whole_records(self):
        append(self.folder, [{"k": 1, "v": v} for v in range(500)])
        total = ':total (accumulate :initial 0 :add (lambda (total e) (+ total (* (get e :v) (parse-int (param "by"))))) :merge +)'

        (row,) = self.results(f"""(define-dataflow job (source in (distributed-files "in.jsonl") :time :ts)
          (flow totals in {window("(global-window)", total + " :pane (pane)")}) (sink totals (stdout)))""", "-Dby=2")

        self.assertEqual((row["total"], row["pane"]), (499 * 500, 0))

    def test_the_state_stays_small_and_a_changed_aggregate_is_null(self):
        append(self.folder, [{"k": 1, "v": v} for v in range(20_000)])
        text = processor(window('(session-window "1 h")'))
        self.assertEqual(self.results(text, *PAUSE), [])
        self.assertLess(sum(path.stat().st_size for path in self.folder.glob("state/**/*") if path.is_file()), 40_000)

        for number, (old, new) in enumerate([("(* v v)", "(* v v v)"), (":sum 0", ":sum 1"), ("(inc ", "(dec ")]):
            copy = shutil.copytree(self.folder, self.directory / f"changed-{number}")
            self.assertIsNone(json.loads(run(copy, text.replace(old, new), *PAUSE, "--drain").stdout)["squares"])
        changed = text.replace("[(get total :n) (get total :sum)]", "(get total :n)").replace(":squares", ":pane (pane) :squares")
        self.assertEqual([row["squares"] for row in self.results(changed, *PAUSE, "--drain", "--parallelism", 3)], [20_000])

    def test_a_total_can_be_a_large_set(self):
        append(self.folder, [{"k": 1, "v": number // 2} for number in range(80_000)])
        distinct = ":n (accumulate :v :initial (set) :add conj :merge set-union :result count)"

        rows = self.results(processor(window("(global-window)", distinct), follow=False))

        self.assertEqual([row["n"] for row in rows], [40_000])

    def test_an_error_rejects_its_group(self):
        append(self.folder, [{"k": "bad", "v": "one"}] + [{"k": key, "v": 1} for key in ("bad", "good") * 1_000])
        body = window("(global-window)")

        self.assertIn("string", self.error(processor(body, follow=False)))
        self.assertEqual([row["k"] for row in self.results(processor(body, ":on-error 'skip", follow=False))], ["good"])

    def test_mistakes_are_reported_before_the_stream_starts(self):
        append(self.folder, [{"k": 1}])
        for aggregate, message in [("(accumulate :v :initial 0 :add +)", "accumulate needs :merge"),
                                   ("(accumulate :initial 0 :add square :merge +)", "wrong number of parameters for :add"),
                                   ("(accumulate :initial square :add + :merge +)", ":initial must be a value that can be stored"),
                                   ("(pane)", "add :records (count)")]:
            with self.subTest(aggregate):
                self.assertIn(message, self.error(processor(window("(global-window)", f":a {aggregate}"), follow=False)))
        self.assertIn("needs a window", self.error("""(define-dataflow job (source in (distributed-files "in.jsonl"))
          (flow totals in (group-by :k (aggregate :a (accumulate :v :initial 0 :add + :merge +)))) (sink totals (stdout)))"""))

    def test_the_pane_distinguishes_early_final_and_late_results(self):
        text = processor(window('(tumbling-window "1 s")', ":pane (pane) :n (count)"),
                         ':watermark (bounded-out-of-orderness 0) :allowed-lateness "1 h" :trigger (trigger :early-count 2)')
        rows = []
        for offsets in ([0, 1, 2, 5_000], [3]):
            append(self.folder, [{"k": 1, "ts": START + offset} for offset in offsets])
            rows += self.results(text, *PAUSE)

        self.assertEqual([(row["pane"], row["n"]) for row in rows], [(-1, 2), (0, 3), (1, 4)])


class OnCluster(harness.WithCluster):
    def test_timers_and_totals_survive_the_loss_of_the_workers(self):
        events = [{"k": n % 200, "v": n, "ts": START + n % 1_000} for n in range(10_000)]
        append(self.directory, events)
        job = self.submit("job.fl", f"""(define (square v) (* v v))
          (define-dataflow job
            (source in (distributed-files "{self.directory}/in.jsonl" :follow true) :time :ts :watermark (bounded-out-of-orderness "1 s"))
            (flow totals in {window('(tumbling-window "1 s")')})
            (flow reminders in (map (lambda (e) {{:k (get e :k) :in 2500}})) {REMINDERS})
            (sink totals (distributed-path "{self.directory}/totals" :format 'json))
            (sink reminders (distributed-path "{self.directory}/reminders" :format 'json)))""",
                          "--workers", 3, "--checkpoint-interval", "200ms")
        eventually(lambda: any(checkpoint["number"] >= 3 for checkpoint in self.job(job).get("checkpoints", [])), "the state is stored")

        for pid in nodes.workers_of(self.nodes):
            os.kill(pid, signal.SIGKILL)
        append(self.directory, [{"k": "last", "ts": START + 9_000}])

        def read(name):
            return [json.loads(line) for part in (self.directory / name).glob("part-*") for line in part.read_text().splitlines()]

        eventually(lambda: len(read("totals")) >= 200 and any(row["k"] == "last" for row in read("reminders")), "the results are written")
        eventually(lambda: len(read("reminders")) >= 201, "all timers fire")
        self.assertEqual(collections.Counter(row["k"] for row in read("reminders")), dict.fromkeys([*range(200), "last"], 1))
        self.assertEqual(sorted((row["k"], row["squares"]) for row in read("totals")),
                         [(key, [50, sum(v * v for v in range(key, 10_000, 200))]) for key in range(200)])


class Released(WithFolder):
    def test_overdue_timers_fire_and_totals_continue(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        append(self.folder, [{"k": "a", "v": 10}])

        timers = self.results((self.folder / "timers.fl").read_text(), *PAUSE, "--parallelism", 3)
        totals = self.results((self.folder / "totals.fl").read_text(), *PAUSE, "--drain")

        self.assertEqual(timers, [{"k": "b", "name": "due", "early": False, "ts": START}])
        self.assertEqual([row["squares"] for row in totals if row["k"] == "a"], [[301, 400]])


def record(folder):
    due = now() + 5_000
    append(folder, [{"k": "a", "v": 1}] * 300 + [{"k": "b", "at": due}, {"k": "c", "at": 4_000_000_000_000}])
    for name, body in [("timers", REMINDERS), ("totals", window('(tumbling-window "1 h")'))]:
        text = processor(body).replace("processor job", f"processor {name}")
        (folder / f"{name}.fl").write_text(text)
        done = run(folder, text, *PAUSE)
        assert (done.returncode, done.stdout) == (0, ""), done

    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    ARCHIVE.parent.mkdir(exist_ok=True)
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for name in ["timers.fl", "totals.fl", "in.jsonl", "state"]:
            archive.add(folder / name, name, filter=without_owner)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary))
