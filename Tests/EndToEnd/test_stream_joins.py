"""The state of interval joins. Running this file as a program, with a name, records an archive of Tests/Released/joins."""
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time

import harness
import nodes
import serving
from limits import WAIT_SECONDS

ARCHIVES = harness.ROOT / "Tests/Released/joins"
START = 1_700_000_000_000

JOIN = """(define-stream-processor pairs
  :source (union :left (distributed-files "left.jsonl" :follow true) :right (distributed-files "right.jsonl" :follow true))
  :sink (distributed-path "out" :format 'json) :time :ts :watermark (bounded-out-of-orderness 100) :idle-after "1 min"
  (join (:left :key) (:right :key) :from "-20 ms" :to 500 (lambda (left right) [(get left :id) (get right :id)])))"""


def append(folder, side, events, padding=""):
    with (folder / f"{side}.jsonl").open("a") as file:
        file.writelines(json.dumps({"id": id, "key": key, "ts": START + at, "padding": padding}) + "\n" for id, key, at in events)


def run(folder, *options):
    command = [harness.WEIR, "run", "join.fl", "--state", "state", "--resume", "--until-idle", "100ms", *map(str, options)]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stderr


def kill_at_second_checkpoint(folder, *options):
    """There is no --until-idle, because it could end the stream before a slow first checkpoint is complete."""
    command = [harness.WEIR, "run", "join.fl", "--state", "state", "--resume", "--checkpoint-interval", "10ms", *options]
    environment = os.environ | {"WEIR_FAILPOINT": "manifest-written:2"}
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS, env=environment)
    assert done.returncode == -signal.SIGKILL, done.stderr


def written(folder):
    return [tuple(json.loads(line)) for part in sorted((folder / "out").glob("part-*")) for line in part.open()]


def expected(folder):
    left, right = ([json.loads(line) for line in (folder / f"{side}.jsonl").open()] for side in ["left", "right"])
    return [(a["id"], b["id"]) for b in right for a in left if a["key"] == b["key"] and -20 <= b["ts"] - a["ts"] <= 500]


def add_round(folder, number):
    """Appends 100 ms of unordered events. Round 0 has many keys, so the later checkpoints are incremental."""
    generator = random.Random(number)
    keys = [1, "a", "a key that is too long to be stored inline", [1, "b"]]
    for side in ["left", "right"]:
        events = [(generator.choice(keys), 1000 + 100 * number + generator.randrange(100)) for _ in range(20)]
        if number == 0:
            events = [(f"expires {n}", 600) for n in range(5)] + events + [(n, 1050) for n in range(100, 300)]
        if number == 4:
            events += [(n, 1450) for n in range(100, 300, 7)]
        append(folder, side, [(1000 * number + n, key, at) for n, (key, at) in enumerate(events)])


class StreamJoins(harness.WithDirectory):
    def test_checkpoints_and_savepoints_of_each_format_resume_at_any_parallelism(self):
        cases = [("one-value", 2, False), ("one-value", 3, True), ("ordered-entries", 2, False), ("ordered-entries", 1, False)]
        for number, (name, parallelism, is_savepoint) in enumerate(cases):
            with self.subTest(name=name, parallelism=parallelism):
                folder = self.directory / str(number)
                with tarfile.open(ARCHIVES / f"{name}.tar.xz") as archive:
                    archive.extractall(folder)
                options, earlier = [], []
                if is_savepoint:
                    earlier = written(folder)
                    shutil.rmtree(folder / "state")
                    shutil.rmtree(folder / "out")
                    options = ["--from", next((folder / "savepoint").iterdir())]
                add_round(folder, 3)
                run(folder, "--parallelism", parallelism, *options)
                add_round(folder, 4)
                run(folder)
                self.assertEqual(sorted(earlier + written(folder)), sorted(expected(folder)))

    def test_a_key_with_more_than_16_mib_spills_and_survives_a_kill(self):
        folder = self.write("hot/join.fl", JOIN).parent
        # The right side holds the watermark back, so all left records are buffered. Their times are not in order.
        append(folder, "right", [(0, "hot", 0)])
        append(folder, "left", [(n, "hot", 10 * (n ^ 5)) for n in range(5_000)], "x" * 4_000)
        self.assertIn("spilled", run(folder, "--parallelism", 2, "--memory", "64MiB"))
        append(folder, "left", [(n, "hot", 10 * (n ^ 5)) for n in range(5_000, 6_000)], "x" * 4_000)
        kill_at_second_checkpoint(folder, "--memory", "64MiB", "--unaligned-after", "1ms")
        # The checkpoint may be unaligned, in which case it can be restored only at its own parallelism.
        run(folder, "--memory", "64MiB")
        run(folder, "--parallelism", 3, "--memory", "64MiB")
        append(folder, "right", [(n, "hot", 500 * n) for n in range(1, 120)])
        run(folder)

        # The pairs of a right record are in the order in which its left records arrived.
        self.assertEqual(sorted(written(folder), key=lambda pair: pair[1]), expected(folder))


class IdleSources(harness.WithDirectory):
    def test_the_output_of_a_keyed_stage_is_not_late_after_an_idle_period(self):
        program = """(define-stream-processor counts :source (distributed-files "events.jsonl" :follow true)
          :time :ts :watermark (bounded-out-of-orderness 0) :idle-after "20 ms"
          (process :key (on-event (lambda (event) (emit event))))
          (window (tumbling-window 1000) (group-by :padding (aggregate :count (count)))))"""
        append(self.directory, "events", [(0, 0, 0)])
        running = self.serve(program, "--parallelism", "4", "--drain", "--quiet")

        def total():
            return sum(json.loads(line)["count"] for line in running.log.split("\n")[:-1] if line.startswith("{"))

        for first in [1, 201]:
            time.sleep(0.7)
            append(self.directory, "events", [(n, n % 50, 100 * n) for n in range(first, first + 200)])
        serving.eventually(lambda: total() >= 400, "all windows but the last are closed")
        running.stop()
        self.assertEqual(total(), 401, running.log)


def record(folder, name):
    (folder / "join.fl").write_text(JOIN)
    add_round(folder, 0)
    options = ["--state", "state", "--parallelism", "2", "--checkpoint-interval", "100ms", "--retained-checkpoints", "1"]
    with subprocess.Popen([harness.WEIR, "run", "join.fl", *options], cwd=folder) as stream:
        for number in range(3):
            if number > 0:
                add_round(folder, number)
            nodes.wait_until(lambda: len(written(folder)) == len(expected(folder)), "the pairs are written")
        # A stream that is stopped would write its complete state.
        stream.kill()
    subprocess.run([harness.WEIR, "savepoint", "state/pairs", "savepoint"], cwd=folder, check=True)

    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    ARCHIVES.mkdir(exist_ok=True)
    with tarfile.open(ARCHIVES / f"{name}.tar.xz", "w:xz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name, filter=without_owner)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary), sys.argv[1])
