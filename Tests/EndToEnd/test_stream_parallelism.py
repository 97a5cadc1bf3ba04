"""Compares the results of a stream over one split on one thread and on several."""

import collections
import json
import random
import subprocess

import harness
import serving
from limits import WAIT_SECONDS

SEED, COUNT = 40, 60_000
START, SLIDE, SIZE = 1_700_000_040_000, 10_000, 30_000
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "10ms"]

JOB = """(define-stream-processor activity
  :source (distributed-files "views.jsonl" :follow true)
  :sink (distributed-path "windows")
  :late (distributed-path "late")
  :on-error (dead-letter (distributed-path "dead"))
  :time (lambda (view) (get view :ts))
  :watermark (bounded-out-of-orderness 2000)
  (window (sliding-window 30000 10000)
    (group-by :user (aggregate :views (count) :pages (count-distinct :page)))))"""


def generate():
    """Returns the lines, the windows, and the numbers of late and malformed lines, which follow the first third."""
    generator = random.Random(SEED)
    lines, pages, odd = [], collections.defaultdict(list), collections.Counter()
    for index in range(COUNT):
        view = {"user": generator.randrange(2000), "page": f"/page/{generator.randrange(9)}"}
        view["ts"] = START + 5 * index - generator.randrange(2000)
        kind = generator.choices(["timely", "late", "dead"], [998, 1, 1])[0] if index >= COUNT // 3 else "timely"
        odd[kind] += 1
        if kind == "late":
            view["ts"] = START - SIZE - index
        lines.append(json.dumps(view)[: -9 if kind == "dead" else None] + "\n")
        for place in range(SIZE // SLIDE if kind == "timely" else 0):
            pages[view["user"], (view["ts"] // SLIDE - place) * SLIDE].append(view["page"])
    return lines, {(*key, len(seen), len(set(seen))) for key, seen in pages.items()}, odd["late"], odd["dead"]


class StreamParallelism(harness.WithDirectory):
    def outputs(self, parallelism, lines):
        """Runs the job with two kills, and returns the sorted lines of each sink."""
        folder = self.write(f"{parallelism}/job.fl", JOB).parent
        command = [harness.WEIR, "run", "job.fl", "--quiet", "--parallelism", str(parallelism), *STATE]

        def parts(sink):
            return [part.read_text().splitlines() for part in (folder / sink).glob("part-*")]

        for sink, added in [("windows", lines[: COUNT // 3]), ("late", lines[COUNT // 3 :])]:
            with (folder / "views.jsonl").open("a") as file:
                file.writelines(added)
            with subprocess.Popen(command, cwd=folder) as process:
                try:
                    serving.eventually(lambda sink=sink: parts(sink), f"{sink} has committed records")
                finally:
                    process.kill()
        subprocess.run([*command, "--until-idle", "200ms", "--drain"], cwd=folder, check=True, timeout=WAIT_SECONDS)
        for part in parts("windows"):
            ends = [line.rpartition(":")[2] for line in part]
            self.assertTrue(ends == sorted(ends), "a subtask emits its windows in the order of their ends")
        graph = json.loads(subprocess.check_output([harness.WEIR, "why", "state", "--json"], cwd=folder))["graph"]
        read, window = (vertex["counts"] for vertex in graph)
        results, late, dead = (sum(map(len, parts(sink))) for sink in ["windows", "late", "dead"])
        self.assertEqual((read["received"], read["rejected"], read["emitted"]), (COUNT, dead, COUNT - dead))
        self.assertEqual((window["received"], window["late"], window["emitted"]), (COUNT - dead, late, results))
        return [sorted(line for part in parts(sink) for line in part) for sink in ["windows", "late", "dead"]]

    def test_results_late_records_and_dead_letters_do_not_depend_on_the_threads(self):
        lines, expected, late_count, dead_count = generate()

        alone = windows, late, dead = self.outputs(1, lines)

        rows = {(row["user"], row["window-start"], row["views"], row["pages"]) for row in map(json.loads, windows)}
        self.assertTrue(rows == expected, f"seed {SEED}: {sorted(rows ^ expected)[:4]}")
        self.assertEqual((len(windows), len(late), len(dead)), (len(expected), late_count, dead_count))
        for ours, theirs in zip(self.outputs(3, lines), alone, strict=True):
            self.assertTrue(ours == theirs, f"seed {SEED}: {sorted({*ours} ^ {*theirs})[:4]}")
