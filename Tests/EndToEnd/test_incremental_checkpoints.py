"""Tests that small changes never rewrite a stream's state, and that the concatenated pieces restore."""
import collections
import json
import pathlib
import random
import tempfile

import harness
from limits import WAIT_SECONDS
from trickle import Trickle

KEYS = 20_000
OUTPUT = """:sink (distributed-path "out" :format 'json)"""
COUNT = "(group-by :k (aggregate :n (count)))"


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
        return [json.loads(line) for path in sorted(self.trickle.directory.glob("out/part-*")) for line in path.read_text().splitlines()]

    def test_sessions(self):
        rows = self.update(f'(window (session-window "1 d") {COUNT})', sink=OUTPUT)
        self.assert_rows(rows, "n", self.counts.items())

    def test_a_long_window(self):
        rows = self.update(f'(window (tumbling-window "1000 d") {COUNT})', sink=OUTPUT)
        self.assert_rows(rows, "n", self.counts.items())

    def test_keyed_state(self):
        count = "(set-state (+ (or state 0) 1)) (emit {:k (get event :k) :n state})"
        rows = self.update(f"(process :k (on-event (lambda (event) {count})))", sink=OUTPUT)
        self.assert_rows(rows, "n", self.running_counts())

    def test_the_state_of_a_query(self):
        query = "SELECT k, count(*) OVER (PARTITION BY k ORDER BY ts), 0 FROM a"
        rows = self.update(query, sink="path = 'out', format = 'json'")
        self.assert_rows(rows, "x", self.running_counts())

    def assert_rows(self, rows, field, expected):
        self.assertCountEqual([(row["k"], row[field]) for row in rows], expected)

    def running_counts(self):
        return [(key, number + 1) for key, count in self.counts.items() for number in range(count)]
