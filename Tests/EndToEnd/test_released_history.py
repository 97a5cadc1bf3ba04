"""Resumes from closed windows, waiting records, partial matches and counters, which running this file recorded."""

import json
import pathlib
import subprocess
import tarfile
import tempfile

import harness
from limits import WAIT_SECONDS
from released_views import without_owner

ARCHIVE = harness.ROOT / "Tests/Released/history/data.tar.xz"
PROGRAM = """(define-dataflow history
  (source events (distributed-files "in/*.json" :follow true) :time :ts)
  (flow windows events (window (tumbling-window "10 s") (group-by :k (aggregate :all (collect :ts) :pane (pane)))))
  (flow unique events (deduplicate :k :within "5 s"))
  (flow pairs events (filter :isPunctual) (map (lambda (e) (increment-counter :seen) e))
    (pattern :k :within "1 min" (step :a :ts) (step :b :ts :times 2))
    (map (lambda ({:a a :b b}) {:times (map (lambda (e) (get e :ts)) (cons a b))})))
  (sink windows (distributed-path "windows" :format 'json))
  (sink unique (distributed-path "unique" :format 'json))
  (sink pairs (distributed-path "pairs" :format 'json)))"""


def run(home, punctual, late=()):
    (home / "in").mkdir(exist_ok=True)
    records = [{"k": 1, "ts": time, "isPunctual": time in punctual} for time in [*late, *punctual]]
    with open(home / "in/events.json", "a") as file:
        file.writelines(json.dumps(record) + "\n" for record in records)
    (home / "history.fl").write_text(PROGRAM)
    command = [harness.WEIR, "run", "history.fl", "--state", "state", "--resume", "--until-idle", "500ms"]
    return subprocess.run(command, cwd=home, capture_output=True, text=True, timeout=WAIT_SECONDS)


class History(harness.WithDirectory):
    def rows(self, sink):
        return [json.loads(line) for path in sorted(self.directory.glob(f"{sink}/part-*")) for line in path.read_text().splitlines()]

    def test_a_stored_stream_continues(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

        done = run(self.directory, [40_000, 200_000], late=[1_000])

        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn({"k": 1, "all": [1_000, 2_000], "pane": 1, "window-start": 0, "window-end": 10_000}, self.rows("windows"))
        self.assertCountEqual([row["ts"] for row in self.rows("unique")], [2_000, 30_000, 40_000, 200_000])
        self.assertEqual(self.rows("pairs"), [{"times": [2_000, 30_000, 40_000]}])
        self.assertIn("seen: 4", " ".join(done.stderr.split()))


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        run(home, [2_000, 30_000]).check_returncode()
        for path in sorted(home.iterdir()):
            recorded.add(path, path.name, filter=without_owner)
