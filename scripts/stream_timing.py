"""The rows of bench-stream that measure what results independent of timing cost."""

import itertools
import json
import os
import pathlib
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from typing import Any

from benchmarking import BENCH, CORES, OUTPUT, ROOT, Failure, Row, Run, Suite, measure, memory, spread

FOLLOWED, STATE = BENCH / "followed", OUTPUT / "timing-state"
FIRST_EVENT = 1_700_000_040_000
MEMORY_MIB = 1024
HISTORY_BYTES = 2**30
HOURS_LIMIT = 40
PATIENCE_SECONDS = 300
FIXED_AGGREGATES = [
    "(count)",
    "(sum :x)",
    "(mean :x)",
    "(min :x)",
    "(max :x)",
    "(first :x)",
    "(last :x)",
    "(count-distinct-approx :x)",
    "(top 3 :x)",
]


class StreamTiming:
    def __init__(self, suite: Suite) -> None:
        self.suite = suite
        self.events: int = suite.options.events

    def rows(self) -> dict[str, Callable[[str], None]]:
        return {
            "timing-default": self.default,
            "timing-latency": self.latency,
            "timing-history": self.history,
            "timing-merge": self.merge,
            "timing-pattern": self.pattern,
            "timing-slices": self.slices,
        }

    def compare(self, name: str, ours: Callable[[], Run], other: Callable[[], Run], goal: float) -> None:
        pairs = [(ours(), other()) for _ in range(self.suite.options.rounds)]
        ratios, runs = [theirs.cpu / own.cpu for own, theirs in pairs], [own for own, _ in pairs]
        is_met = statistics.median(ratios) >= goal and max(run.peak_mib for run in runs) <= 1.25 * MEMORY_MIB + 64
        cost = " / ".join(f"{statistics.median(run.cpu for run in side):.2f}" for side in zip(*pairs, strict=True))
        self.suite.add(Row(name, f"CPU × {spread(ratios)}", cost, memory(runs), f"≥ {goal}, within the memory bound", is_met))

    def clicks(self, watermark: str) -> list[str]:
        """Empties the followed folder and the state, and returns the command of the clickstream."""
        for folder in FOLLOWED, STATE:
            shutil.rmtree(folder, ignore_errors=True)
        FOLLOWED.mkdir()
        command = [
            self.suite.weir,
            "run",
            "Benchmarks/jobs/late-clicks.fl",
            "-D",
            f"input={FOLLOWED}/*.txt",
            "-D",
            f"watermark={watermark}",
        ]
        return [*command, "--state", str(STATE), "--parallelism", str(CORES), "--memory", f"{MEMORY_MIB}MiB"]

    def default(self, name: str) -> None:
        def run(watermark: str) -> Run:
            command = self.clicks(watermark)
            os.link(self.suite.input("generate_page_views", self.events), FOLLOWED / "0.txt")
            return measure([*command, "--until-idle", "1s"])

        self.compare(name, lambda: run(""), lambda: run("2 s"), 0.85)

    def latency(self, name: str) -> None:
        """Measures the time from the record that closes a window to its result, with a hundred users."""

        def median(watermark: str) -> float:
            command, delays = self.clicks(watermark), []
            with (
                open(FOLLOWED / "0.txt", "w", buffering=1) as file,
                subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process,
            ):
                assert process.stdout
                for step in range(60):
                    time.sleep(step * 0.037 % 0.25)
                    views = [
                        {"user_id": user, "page": "/", "time_on_page": 1, "ts": FIRST_EVENT + step * 30_000 + 5_000} for user in range(100)
                    ]
                    file.write("".join(json.dumps(view) + "\n" for view in views))
                    start = time.perf_counter()
                    if step and not all(process.stdout.readline() for _ in views):
                        raise Failure("the stream has ended")
                    delays.append(time.perf_counter() - start)
                process.kill()
            return statistics.median(delays[2:]) * 1000

        ours, other = median(""), median("2 s")
        self.suite.add(Row(name, f"× {ours / other:.2f} ({ours:.0f} and {other:.0f} ms)", "", "", "≤ 1.2", ours <= 1.2 * other))

    def inspect(self) -> Any:
        command = [self.suite.weir, "checkpoint", "inspect", str(STATE / "late-clicks"), "--json"]
        return json.loads(subprocess.run(command, capture_output=True, text=True).stdout or "{}")

    def feed(self, process: subprocess.Popen[bytes], hour: int) -> tuple[float, float, int]:
        """Adds one input, and returns its CPU seconds, the bytes of its largest checkpoint, and the size of the state."""

        def ticks() -> int:
            return sum(map(int, pathlib.Path(f"/proc/{process.pid}/stat").read_text().split()[13:15]))

        start = str(FIRST_EVENT + hour * self.events * 36 // 100)
        subprocess.run(
            [self.suite.program("generate_page_views"), BENCH / "hour.part", str(self.events), str(hour), "100000", "1000", start],
            check=True,
        )
        before, deadline, written = ticks(), time.monotonic() + PATIENCE_SECONDS, {}
        (BENCH / "hour.part").rename(FOLLOWED / f"{hour}.txt")
        status, last = STATE / "late-clicks" / "status", None
        while last is None or max(written, default=0) < last:
            if process.poll() is not None or time.monotonic() > deadline:
                raise Failure("the stream has not read its input")
            time.sleep(0.5)
            checkpoint = self.inspect()
            if checkpoint:
                written[checkpoint["number"]] = checkpoint["ownBytes"]
            if last is None and status.exists() and f"\ninput-records {(hour + 1) * self.events}\n" in status.read_text():
                last = max(written, default=0) + 2
        (FOLLOWED / f"{hour}.txt").unlink()
        return (ticks() - before) / os.sysconf("SC_CLK_TCK"), max(written.values()), checkpoint["bytes"]

    def history(self, name: str) -> None:
        """Compares the first input with the one after the history has stopped growing."""
        command = [*self.clicks(""), "--checkpoint-interval", "2s"]
        with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                hours = [self.feed(process, 0)]
                while len(hours) < HOURS_LIMIT and (len(hours) < 2 or hours[-2][2] < 0.95 * HISTORY_BYTES):
                    hours.append(self.feed(process, len(hours)))
            finally:
                process.kill()
        (first_cpu, first_bytes, _), (cpu, largest, size) = hours[0], hours[-1]
        measured = f"CPU × {first_cpu / cpu:.2f}, largest checkpoint × {largest / first_bytes:.2f}, with {size >> 20:,} MiB"
        is_met = first_cpu / cpu >= 0.9 and largest <= 2 * first_bytes
        self.suite.add(Row(name, measured, f"{cpu:.2f} / {first_cpu:.2f}", "", "≥ 0.9; ≤ 2", is_met))

    def job(self, name: str, path: object, results: set[str]) -> Run:
        """Runs a job, whose output must equal that of the earlier runs."""
        run: Run = self.suite.run_weir(name, path, "--parallelism", str(CORES), "--memory", f"{MEMORY_MIB}MiB")
        results.add(self.suite.checksum(*sorted((OUTPUT / "weir").glob("part-*"))))
        if len(results) > 1:
            raise Failure(f"wrong result: the outputs of {name} differ")
        return run

    def sorted_views(self) -> pathlib.Path:
        """Returns a folder with views that have distinct times, as one file and dealt into eight."""
        folder: pathlib.Path = BENCH / f"sorted-views-{self.events // 2}"
        if not (folder / "complete").exists():
            folder.mkdir(exist_ok=True)
            files = [open(folder / name, "w") for name in ["all.txt", *(f"part-{number}.txt" for number in range(8))]]
            with open(self.suite.input("generate_page_views", self.events // 2)) as views:
                for number, view in enumerate(views):
                    line = f"{view[: view.rindex(':')]}:{FIRST_EVENT + number}}}\n"
                    files[0].write(line)
                    files[1 + number % 8].write(line)
            for file in files:
                file.close()
            (folder / "complete").touch()
        return folder

    def merge(self, name: str) -> None:
        folder, results = self.sorted_views(), set[str]()
        self.compare(
            name,
            lambda: self.job("running-count", folder / "part-*", results),
            lambda: self.job("running-count", folder / "all.txt", results),
            0.7,
        )

    def pattern(self, name: str) -> None:
        path, results = self.sorted_views() / "all.txt", set[str]()
        self.compare(name, lambda: self.job("rule-pattern", path, results), lambda: self.job("rule-process", path, results), 0.8)

    def slices(self, name: str) -> None:
        """Compares the time for each result of ten keys, which have a record in every slice."""
        path, program, count = BENCH / "slices.txt", BENCH / "slices.fl", 30_000
        path.write_text(
            "".join(
                f'{{"k":{key},"x":{(step * 7919 + key) % 1000 / 7},"ts":{step * 1000}}}\n'
                for step, key in itertools.product(range(count), range(10))
            )
        )

        def cost(aggregate: str, slices: int) -> float:
            program.write_text(f"""(define-stream-processor slices :source (distributed-files "{path}") :time :ts
              :watermark (bounded-out-of-orderness 0)
              (window (sliding-window {slices * 1000} 1000) (group-by :k (aggregate :v {aggregate}))))""")
            seconds: float = measure([self.suite.weir, "run", str(program), "--parallelism", "1", "--memory", "4GiB"]).cpu
            return seconds / (count + slices - 1)

        ratio, worst = max((cost(aggregate, 10_000) / cost(aggregate, 100), aggregate) for aggregate in FIXED_AGGREGATES)
        self.suite.add(Row(name, f"CPU × {ratio:.2f} for {worst}, the worst", "", "", "≤ 2", ratio <= 2))
