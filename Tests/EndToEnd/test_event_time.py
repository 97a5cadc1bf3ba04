"""Idle sources, backfills, late rows, and results that must not depend on the timing of threads."""

import json
import os
import random
import subprocess
import time

import harness
import serving
import test_sql_stream_model as model
from limits import WAIT_SECONDS

START = 1_699_999_200_000
TIMED = "(id INT, ts TIMESTAMP, WATERMARK FOR ts AS ts)"
COUNTS = "SELECT count(*) AS n FROM tumble({}, ts, INTERVAL '1 s') GROUP BY window_start, window_end"
WINDOW = '(window (tumbling-window "1 s") (group-by :kind (aggregate :n (count))))'
SINK = ":sink (distributed-path \"out\" :format 'json) :time :ts"


def followed(name, options=""):
    return f"CREATE TABLE {name} {TIMED} WITH (path = '{name}.jsonl', follow = true {options});"


def files(name, options=":follow true"):
    return f'(distributed-files "{name}.jsonl" {options})'


def copy(query, name="out"):
    return f"COPY ({query}) TO '{name}' (format = 'json');"


class WithEvents(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self._testMethodName
        self.folder.mkdir()

    def append(self, name, seconds):
        with (self.folder / f"{name}.jsonl").open("a") as file:
            file.write("".join(json.dumps({"id": second, "kind": "a", "ts": START + second * 1_000}) + "\n" for second in seconds))

    def command(self, text, *options):
        program = self.folder / ("job.fl" if text.startswith("(") else "job.sql")
        program.write_text(text)
        return [harness.WEIR, "run", program, "--quiet", "--json", *map(str, options)]

    def run_job(self, text, *options, seed=None):
        delays = {} if seed is None else {"WEIR_DELAY_SEED": str(seed)}
        return subprocess.run(self.command(text, *options), cwd=self.folder, env=os.environ | delays, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

    def start(self, text, *options):
        command = self.command(text, "--state", "state", "--checkpoint-interval", "200ms", "--drain", *options)
        self.process = self.enterContext(subprocess.Popen(command, cwd=self.folder, stdout=subprocess.PIPE))
        self.addCleanup(self.process.kill)
        self.settle()

    def settle(self, seconds=1.5):
        """Waits for the given time, and then for three more checkpoints."""
        def newest():
            return max((int(path.name.split("-")[1].split(".")[0]) for path in self.folder.glob("state/*/checkpoint-*")), default=0)

        serving.eventually(newest, "the job starts")
        time.sleep(seconds)
        wanted = newest() + 3
        serving.eventually(lambda: newest() >= wanted, "checkpoints complete")

    def drain(self):
        self.settle()
        self.process.terminate()
        return json.loads(self.process.communicate(timeout=WAIT_SECONDS)[0])["jobs"][0]

    def values(self, field, name="out"):
        return sorted(json.loads(line)[field] for part in (self.folder / name).glob("part-*") for line in part.read_text().splitlines())


class IdleSources(WithEvents):
    def check_last_window(self, text):
        self.append("a", [0, 0, 0])
        self.start(text)
        self.assertEqual(serving.eventually(lambda: self.values("n"), "the window closes"), [3])

    def test_the_last_window_of_a_quiet_table_closes(self):
        self.check_last_window(followed("a", ", idle_after = '1 s', advance_when_idle = true") + copy(COUNTS.format("a")))

    def test_the_last_window_of_a_quiet_source_closes(self):
        self.check_last_window(f'(define-stream-processor s :source {files("a")} {SINK} :idle-after 500 :advance-when-idle true {WINDOW})')

    def test_a_source_that_is_never_idle_holds_the_watermark(self):
        self.append("a", [0])
        self.append("b", [600])
        self.start(followed("a", ", idle_after = 'never'") + followed("b") + copy(COUNTS.format("(FROM a UNION ALL FROM b)")))
        self.settle(10)
        self.append("a", [0])
        self.drain()
        self.assertEqual(self.values("n"), [1, 2])

    def check_first_record(self, text):
        self.append("a1", [0, 600])
        self.start(text)
        self.append("a2", [0])
        self.drain()
        self.assertEqual(self.values("n"), [1, 2])

    def test_an_empty_file_holds_the_watermark(self):
        self.append("a2", [])
        self.check_first_record(f"(define-stream-processor s :source {files('a*')} {SINK} :idle-after 'never {WINDOW})")

    def test_a_table_without_a_file_holds_the_watermark_for_the_idle_period(self):
        self.check_first_record(followed("a1") + followed("a2") + copy(COUNTS.format("(FROM a1 UNION ALL FROM a2)")))

    def test_an_empty_file_becomes_idle(self):
        self.append("b", [])
        self.append("a", [0, 600])
        self.start(followed("a") + followed("b", ", idle_after = '1 s'") + copy(COUNTS.format("(FROM a UNION ALL FROM b)")))
        self.assertEqual(serving.eventually(lambda: self.values("n"), "the window closes"), [1])

    def test_advancing_a_source_that_is_never_idle_is_refused(self):
        for text in [followed("a", ", idle_after = 'never', advance_when_idle = true") + copy("FROM a"),
                     f"(define-stream-processor s :source {files('a')} {SINK} :idle-after 'never :advance-when-idle true {WINDOW})"]:
            self.assertIn("has no effect", self.run_job(text).stderr)

    def pause_payments(self, text):
        self.append("orders", [0])
        self.append("payments", [0])
        self.start(text)
        self.append("orders", range(1, 31))
        self.settle()
        self.append("payments", range(1, 30))
        self.assertEqual(self.drain()["lateRecords"], 0)
        return self.values("id")

    def test_a_query_joins_the_backlog_of_an_idle_table(self):
        tables = followed("orders") + followed("payments", ", idle_after = '200 ms'")
        query = """SELECT id FROM orders o
          WHERE NOT EXISTS (FROM payments p WHERE p.id = o.id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1 h')"""
        self.assertEqual(self.pause_payments(tables + copy(query)), [30])

    def test_a_processor_joins_the_backlog_of_an_idle_source(self):
        text = f"""(define-stream-processor s :source (union :o {files("orders")} :p {files("payments")}) {SINK} :idle-after 200
          (join (:o :id) (:p :id) :to "1 h"))"""
        self.assertEqual(self.pause_payments(text), list(range(30)))


class Backfills(WithEvents):
    def check_backfill(self, text):
        self.append("history", [second // 100 for second in reversed(range(15_000))])
        self.append("live", [1_000])
        self.start(text)
        serving.eventually(lambda: len(self.values("n")) == 150, "the windows of the file close")
        self.assertEqual(self.values("n"), [100] * 150)

    def test_an_unsorted_file_without_a_watermark_loses_no_row(self):
        history = "CREATE TABLE history (id INT, ts TIMESTAMP) WITH (path = 'history.jsonl');"
        self.check_backfill(followed("live") + history + copy(COUNTS.format("(FROM live UNION ALL FROM history)")))

    def test_an_unsorted_file_in_a_union_loses_no_record(self):
        self.check_backfill(f'(define-stream-processor s :source (union {files("history", "")} {files("live")}) {SINK} {WINDOW})')


class LateRows(WithEvents):
    def test_a_query_keeps_the_rows_that_a_window_drops(self):
        self.append("a", [100])
        late = copy("SELECT id FROM a WHERE ts <= current_watermark(ts)", "late")
        self.start(followed("a") + copy(COUNTS.format("a")) + late)
        self.append("a", [1, 100])
        self.drain()
        self.assertEqual((self.values("n"), self.values("id", "late")), ([2], [1]))

    def test_the_watermark_covers_the_splits_of_all_subtasks(self):
        self.append("a0", [100])
        table = f"CREATE TABLE a {TIMED} WITH (path = 'a*.jsonl', follow = true);"
        self.start(table + copy("SELECT id FROM a WHERE ts <= current_watermark(ts)"), "--parallelism", 4)
        for second in [1, 2, 3]:
            self.append(f"a{second}", [second])
        self.drain()
        self.assertEqual(self.values("id"), [1, 2, 3])

    def test_the_watermark_of_another_column_is_refused(self):
        self.append("a", [1])
        done = self.run_job(followed("a") + copy("SELECT current_watermark(to_timestamp(id)) FROM a"))
        self.assertIn("has no watermark", done.stderr)


class ThreadTiming(WithEvents):
    TIMERS = f"""(define-stream-processor s :source {files("*", "")} {SINK}
      (process :kind (on-event (lambda (event) (when (nil? state) (set-timer (+ (get event :ts) 500))) (set-state true)))
                     (on-timer (lambda (time) (emit {{:at time}}) (set-timer (+ time 1000))))))"""

    def test_repeating_timers_reach_the_newest_record(self):
        for name, seconds in {"a": [0, 1], "b": [2, 7], "c": [3, 4]}.items():
            self.append(name, seconds)
        for seed in range(12):
            with self.subTest(seed=seed):
                options = [[], ["--state", f"state-{seed}"], ["--processes", 2]][seed // 4]
                done = self.run_job(self.TIMERS, "--overwrite", "--parallelism", 1 + seed % 4, *options, seed=seed)
                self.assertEqual(self.values("at")[-1:], [START + 7_500], done.stderr)

    def test_a_timer_behind_the_watermark_fires_before_the_next_record(self):
        self.append("a", [1_000] * 8_000 + [1] * 500)
        text = f"""(define-stream-processor s :source {files("a", "")} {SINK} :watermark (bounded-out-of-orderness 0)
          (process :kind (on-event (lambda (event) (set-timer (get event :ts) :t))) (on-timer (lambda (time) (emit {{:at time}})))))"""
        self.run_job(text)
        self.assertEqual(self.values("at").count(START + 1_000), 500)

    def test_generated_queries_drop_the_same_rows_at_any_parallelism(self):
        first, _, last = os.environ.get("WEIR_STREAM_SEEDS", "0").partition("-")
        for seed in range(int(first), int(last or first) + 1):
            with self.subTest(seed=seed):
                text = self.generate(random.Random(seed))
                results = [self.outputs(text, parallelism, seed) for parallelism in range(1, 5)]
                self.assertEqual([sorted(set(result) ^ set(results[0]))[:5] for result in results], [[]] * 4)

    def generate(self, chance):
        """Returns a program over files that overlap in time, and that are out of order by more than the watermark's delay."""
        text = ""
        for offset, name in enumerate("ab"):
            text += f"CREATE TABLE {name} {model.EVENT.format(model.WATERMARK)} WITH (path = '{name}-*.jsonl');"
            for part in range(5):
                rows = [{"id": n, "k": chance.randrange(4), "g": "x", "v": chance.randrange(9),
                         "ts": START + (part * 8 + chance.randrange(20)) * 1_000 + 2 * n + offset}
                        for n in range(part * 30, part * 30 + 30)]
                (self.folder / f"{name}-{part}.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
        (self.folder / "names.csv").write_text("k,name\n1,one\n")
        return text + "".join(copy(query, f"out/{index}") for index, query in enumerate(model.timed_queries(chance)))

    def outputs(self, text, parallelism, seed):
        done = self.run_job(text, "--mode", "stream", "--overwrite", "--parallelism", parallelism, seed=seed)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertGreater(json.loads(done.stdout)["jobs"][0]["lateRecords"], 0)
        return [(part.parent.name, line) for part in self.folder.glob("out/*/part-*") for line in part.read_text().splitlines()]
