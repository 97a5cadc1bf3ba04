"""Tests that small changes never rewrite a stream's state, and that the concatenated pieces restore."""
import collections
import json
import os
import pathlib
import random
import resource
import signal
import subprocess
import tarfile
import tempfile
import time

import harness
import nodes
import pgwire
from limits import WAIT_SECONDS
from trickle import Trickle

KEYS = 20_000
OUTPUT = """:sink (distributed-path "out" :format 'json)"""
COUNT = "(group-by :k (aggregate :n (count)))"
ARCHIVE = harness.ROOT / "Tests/Released/firing-counts/data.tar.xz"
FIRING_KEYS = 4_200
# The paths are relative, so that the archive resumes in any directory.
FIRING = """(define-streaming-job job
  :input (distributed-files "a/*.jsonl" :format 'json :follow true) :output (distributed-path "out" :format 'json)
  :window (tumbling-window "1000 d") :time (lambda (row) (get row :ts)) :trigger (trigger :early-count 1)
  :map (lambda (row) (emit (get row :k) 1))
  :reduce (lambda (k ones) (emit k {:k k :n (count ones) :pane (pane)})))"""


class IncrementalCheckpoints(harness.WithDirectory):
    def setUp(self):
        self.trickle = Trickle(harness.WEIR, pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())))
        self.addCleanup(self.trickle.kill)
        self.counts = collections.Counter()

    def change(self, keys):
        self.counts.update(keys)
        self.trickle.append("a", keys)

    def finish(self, program, *options, sink):
        self.trickle.start(program, "--until-idle", "200ms", *options, sink=sink)
        self.assertEqual(self.trickle.process.wait(WAIT_SECONDS), 0, (self.trickle.directory / "log").read_text())

    def update(self, program, sink):
        """Changes a few keys before each of 20 checkpoints, with a crash in between, and then ends the input."""
        chance = random.Random(1)
        self.change(range(KEYS))
        # The run after a savepoint starts with one full piece, however many checkpoints the input has needed.
        self.finish(program, "--parallelism", "2", sink=sink)
        options = ["--parallelism", "2", "--checkpoint-interval", "100ms"]
        self.trickle.start(program, *options, sink=sink)
        self.change([0])
        first = self.trickle.settle()
        for step in range(20):
            self.change(chance.sample(range(KEYS), 3))
            if step == 10:
                self.trickle.kill()
                self.trickle.start(program, *options, sink=sink)
            checkpoint = self.trickle.settle()
            # A stream also has checkpoints without changes, so all later blobs are compared with the first state.
            later = sum(size for number, size in checkpoint.blobs if number > first.number)
            self.assertLess(later, first.stored_bytes / 2, step)
            self.assertLess(len(checkpoint.blobs), len(first.blobs) + 30, step)
        self.trickle.kill()
        self.finish(program, "--parallelism", "3", "--drain", sink=sink)
        return self.output()

    def output(self):
        return [json.loads(line) for path in sorted(self.trickle.directory.glob("out/part-*")) for line in path.read_text().splitlines()]

    def test_sessions(self):
        rows = self.update(f'(window (session-window "1 d") {COUNT})', sink=OUTPUT)
        self.assert_rows(rows, "n", self.counts.items())

    def test_a_long_window(self):
        rows = self.update(f'(window (tumbling-window "1000 d") {COUNT})', sink=OUTPUT)
        self.assert_rows(rows, "n", self.counts.items())

    def test_a_large_window_is_swept_across_a_crash(self):
        program = f'(window (tumbling-window "1000 d") {COUNT})'
        # Without a watermark, the unchanged history would keep the first blob.
        sink = f'{OUTPUT} :watermark (bounded-out-of-orderness "2 s")'
        chance, keys = random.Random(1), range(2 * KEYS)
        self.change(keys)
        self.finish(program, "--parallelism", "1", sink=sink)
        options = ["--parallelism", "1", "--checkpoint-interval", "100ms"]
        self.trickle.start(program, *options, sink=sink)
        self.change([0])
        first = self.trickle.settle()
        for step in range(32):
            self.change(chance.sample(keys, len(keys) // 20))
            blobs = self.trickle.settle().blobs
            # A sweep starts after 20 steps, and takes five.
            if step == 22:
                self.trickle.kill()
                self.trickle.start(program, *options, sink=sink)
        self.assertGreater(min(blobs)[0], first.number)
        self.trickle.kill()
        self.finish(program, "--parallelism", "3", "--drain", sink=sink)
        self.assert_rows(self.output(), "n", self.counts.items())

    def fire_until_killed(self, *changes, parallelism=1):
        """Makes the changes one at a time, checks all results, and returns the last manifest."""
        folder = self.trickle.directory
        (folder / "job.fl").write_text(FIRING)
        self.change([])
        command = [harness.WEIR, "run", "job.fl", "--state", "state", "--resume", "--checkpoint-interval", "100ms"]
        with (folder / "log").open("ab") as log:
            self.trickle.process = subprocess.Popen([*command, "--parallelism", str(parallelism)], cwd=folder, stdout=log, stderr=log)
        for keys in changes:
            self.change(keys)
            nodes.wait_until(lambda: len(self.output()) >= sum(self.counts.values()), "each record has fired its window")
        self.trickle.kill()
        rows = [row["value"] for row in self.output()]
        self.assertCountEqual([(row["k"], row["n"], -row["pane"]) for row in rows], [(k, n, n) for k, n in self.running_counts()])
        return next(folder.glob(f"state/*/checkpoint-{self.trickle.newest().number}/manifest")).read_text()

    def test_firing_counts_continue_after_a_crash(self):
        self.fire_until_killed(range(KEYS), [1])
        first = self.trickle.newest()
        manifest = self.fire_until_killed([1, 2], [2, 3], [KEYS])
        later = sum(size for number, size in self.trickle.newest().blobs if number > first.number)
        self.fire_until_killed(range(0, KEYS + 1, 2), parallelism=3)
        self.assertIn("early/", manifest)
        self.assertLess(later, first.stored_bytes / 10)

    def test_released_firing_counts_resume(self):
        changes = [range(FIRING_KEYS), [1, 2]]
        if os.environ.get("WEIR_RECORD") == "firing-counts":
            self.assertIn("early/", self.fire_until_killed(*changes))
            ARCHIVE.parent.mkdir(exist_ok=True)
            with tarfile.open(ARCHIVE, "w:xz") as archive:
                for name in ["a", "out", "state"]:
                    archive.add(self.trickle.directory / name, name)
            return
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.trickle.directory)
        self.counts.update(key for keys in changes for key in keys)
        self.fire_until_killed([2, 3, FIRING_KEYS])

    def test_a_spilled_window_over_the_same_keys_levels_off(self):
        program, keys = f'(window (tumbling-window "1000 d") {COUNT})', range(60_000)
        options = ["--parallelism", "1", "--checkpoint-interval", "100ms", "--table-memory", "4MiB"]
        self.change(keys)
        self.trickle.start(program, *options, sink=OUTPUT)
        sizes = []
        for step in range(24):
            sizes.append(self.trickle.settle().stored_bytes)
            if step == 5:
                self.trickle.kill()
                self.trickle.start(program, *options, sink=OUTPUT)
            self.change(keys)
        self.trickle.settle()
        self.trickle.kill()
        self.finish(program, "--parallelism", "2", "--drain", sink=OUTPUT)
        # The peaks depend on when checkpoints fall. Without merges, each step after the restart would add a copy.
        self.assertLess(min(sizes[12:]), 5 * sizes[0], sizes)
        self.assert_rows(self.output(), "n", self.counts.items())

    def test_keyed_state(self):
        count = "(set-state (+ (or state 0) 1)) (emit {:k (get event :k) :n state})"
        rows = self.update(f"(process :k (on-event (lambda (event) {count})))", sink=OUTPUT)
        self.assert_rows(rows, "n", self.running_counts())

    def test_the_state_of_a_query(self):
        query = "SELECT k, count(*) OVER (PARTITION BY k ORDER BY ts), 0 FROM a"
        rows = self.update(query, sink="path = 'out', format = 'json'")
        self.assert_rows(rows, "x", self.running_counts())

    def test_an_update_of_a_view_needs_only_one_checkpoint(self):
        self.change(range(10))
        node = nodes.Node(harness.WEIR, self.trickle.directory / "node", options=nodes.SQL).start()
        self.addCleanup(node.stop)
        with pgwire.Connection(node.sql_port) as sql:
            sql.run(self.trickle.declaration("a") + "CREATE MATERIALIZED VIEW m AS SELECT k, count(*) FROM a GROUP BY k")

        def checkpoints_after_update():
            self.change([1])
            number = self.trickle.settle().number
            time.sleep(1.2)
            return self.trickle.settle().number - number

        # A checkpoint that was requested before its input arrived is rightly followed by another.
        self.assertIn(0, (checkpoints_after_update() for _ in range(10)))

    def damage(self, program):
        """Truncates all blobs of a running stream, and returns the number of its last checkpoint."""
        self.change(range(KEYS))
        self.trickle.start(program, "--checkpoint-interval", "100ms", sink=OUTPUT)
        self.trickle.settle()
        self.trickle.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.trickle.process.pid, os.WUNTRACED)
        for path in self.trickle.directory.glob("state/*/blobs/*.blob"):
            path.write_bytes(path.read_bytes()[:-1])
        number = self.trickle.newest().number
        self.trickle.process.send_signal(signal.SIGCONT)
        return number

    def test_a_stopping_stream_writes_damaged_state_again(self):
        program = f'(window (session-window "1 d") {COUNT})'
        self.damage(program)
        self.trickle.process.terminate()
        self.assertEqual(self.trickle.process.wait(WAIT_SECONDS), 0, (self.trickle.directory / "log").read_text())
        self.finish(program, "--drain", sink=OUTPUT)
        self.assert_rows(self.output(), "n", self.counts.items())

    def test_a_running_stream_writes_damaged_state_again(self):
        program = f'(window (tumbling-window "1000 d") {COUNT})'
        last = self.damage(program)
        nodes.wait_until(lambda: min(self.trickle.settle().blobs)[0] > last + 1, "no damaged blob is used")
        self.trickle.kill()
        self.assertRegex((self.trickle.directory / "log").read_text(), r"\.blob': it is truncated")
        self.finish(program, "--drain", sink=OUTPUT)
        self.assert_rows(self.output(), "n", self.counts.items())

    def continue_after_aborts(self, window):
        program = f"(window {window} (group-by :k (aggregate :n (count) :total (sum :v))))"
        self.change(range(KEYS))
        self.finish(program, "--parallelism", "1", sink=OUTPUT)
        self.trickle.start(program, "--parallelism", "1", "--checkpoint-interval", "100ms", sink=OUTPUT)
        self.change([0])
        first = self.trickle.settle()

        def limit_files(size):
            resource.prlimit(self.trickle.process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

        def attempts_during_outage():
            limit_files(10)
            before = self.trickle.settle().number
            self.change([1])
            time.sleep(2)
            limit_files(first.stored_bytes // 2)
            return self.trickle.settle().number - before

        nodes.wait_until(lambda: attempts_during_outage() > 5, "a full checkpoint has been aborted")
        self.trickle.kill()
        self.finish(program, "--drain", sink=OUTPUT)
        self.assert_rows(self.output(), "n", self.counts.items())

    def test_sessions_need_no_room_for_a_full_checkpoint_after_aborts(self):
        self.continue_after_aborts('(session-window "1 d")')

    def test_a_window_needs_no_room_for_a_full_checkpoint_after_aborts(self):
        self.continue_after_aborts('(tumbling-window "1000 d")')

    def assert_rows(self, rows, field, expected):
        self.assertCountEqual([(row["k"], row[field]) for row in rows], expected)

    def running_counts(self):
        return [(key, number + 1) for key, count in self.counts.items() for number in range(count)]
