"""Runs a stream over followed files, and measures what each small change costs."""
from __future__ import annotations

import contextlib
import dataclasses
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Iterable

from limits import WAIT_SECONDS

FIRST_TIME = 1_700_000_000_000
POSITION = re.compile(r"^split \S*/(\w+)/live\.jsonl\S* (\d+) ", re.MULTILINE)
BLOB = re.compile(r"^blob \S+ \d+ (\d+) \S+ \d+ (\d+)$", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Cost:
    milliseconds: float
    written_bytes: int

    def __sub__(self, earlier: Cost) -> Cost:
        return Cost(self.milliseconds - earlier.milliseconds, self.written_bytes - earlier.written_bytes)


@dataclasses.dataclass(frozen=True)
class Checkpoint:
    number: int
    positions: dict[str, int]
    # The size of each blob, with the number of the checkpoint that wrote it.
    blobs: list[tuple[int, int]]

    @property
    def stored_bytes(self) -> int:
        return sum(size for _, size in self.blobs)


def family(pid: int) -> list[int]:
    """Returns a process and its descendants."""
    children: list[int] = []
    for path in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            children += map(int, path.read_text().split())
    return [pid, *(member for child in children for member in family(child))]


def cost_of(pid: int) -> Cost:
    """Returns the processor time and the written bytes of a process and its running descendants."""
    seconds, written = 0.0, 0
    for member in family(pid):
        with contextlib.suppress(OSError):
            # This is the ID of the clock that clock_getcpuclockid returns.
            seconds += time.clock_gettime(~member << 3 | 2)
            written += int(pathlib.Path(f"/proc/{member}/io").read_text().split("wchar:")[1].split()[0])
    return Cost(1000 * seconds, written)


def anonymous_bytes(pid: int) -> int:
    """Returns the memory of a process and its running descendants, without mapped files."""
    total = 0
    for member in family(pid):
        with contextlib.suppress(OSError, IndexError):
            total += 1024 * int(pathlib.Path(f"/proc/{member}/status").read_text().split("RssAnon:")[1].split()[0])
    return total


class Trickle:
    """A directory with followed tables of the columns k, v and ts, and the state of one stream that reads them."""

    def __init__(self, weir: str, directory: pathlib.Path) -> None:
        self.weir, self.directory, self.time = weir, directory, FIRST_TIME
        self.ends: dict[str, int] = {}
        self.process: subprocess.Popen[bytes] | None = None

    def append(self, table: str, keys: Iterable[int], file: str = "live") -> None:
        """Adds a record for each key, each a millisecond after the previous one."""
        path = self.directory / table / f"{file}.jsonl"
        path.parent.mkdir(exist_ok=True)
        with path.open("a") as output:
            line = ""
            for key in keys:
                self.time += 1
                line = f'{{"k":{key},"v":{self.time * 7919 % 1000003},"ts":{self.time}}}\n'
                output.write(line)
            if line and file == "live":
                # The position of a split is one byte after the start of its last record.
                self.ends[table] = output.tell() - len(line) + 1

    def declaration(self, table: str) -> str:
        options = f"path = '{self.directory}/{table}/*.jsonl', follow = true"
        return f"CREATE TABLE {table} (k BIGINT, v BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts) WITH ({options});"

    def start(self, program: str, *options: str, sink: str = "") -> None:
        """Starts or resumes a stream, which is a definition, the stages of a stream processor or a query of three integers."""
        if program.startswith("(define-"):
            name, text = "job.fl", program
        elif program.startswith("("):
            source = f"""(distributed-files "{self.directory}/a/*.jsonl" :format 'json :follow true)"""
            name, text = "job.fl", f"(define-stream-processor job :source {source} :time :ts {sink} {program})"
        else:
            sink = sink or "connector = 'blackhole'"
            result = f"CREATE TABLE result (k BIGINT, x BIGINT, y BIGINT) WITH ({sink});"
            name, text = "job.sql", "".join(map(self.declaration, self.ends)) + f"{result} INSERT INTO result {program}"
        (self.directory / name).write_text(text)
        with (self.directory / "log").open("ab") as log:
            command = [self.weir, "run", name, "--state", "state", "--resume", *options]
            self.process = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait()
        self.process = None

    def newest(self, folder: pathlib.Path | None = None) -> Checkpoint:
        manifests = {int(path.parent.name.split("-")[1]): path for path in (folder or self.directory).glob("**/checkpoint-*/manifest")}
        number = max(manifests)
        text = manifests[number].read_text()
        positions = {table: int(position) for table, position in POSITION.findall(text)}
        return Checkpoint(number, positions, [(int(writer), int(size)) for writer, size in BLOB.findall(text)])

    def settle(self, seconds: float = WAIT_SECONDS, folder: pathlib.Path | None = None, pause: float = 0.01) -> Checkpoint:
        """Waits for a checkpoint that includes all records, and returns it."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline and (not self.process or self.process.poll() is None):
            # There may be no checkpoint yet, or one may be removed while it is being listed.
            with contextlib.suppress(OSError, ValueError):
                checkpoint = self.newest(folder)
                if checkpoint.positions == self.ends:
                    return checkpoint
            time.sleep(pause)
        log = self.directory / "log"
        raise AssertionError(f"no checkpoint includes all records: {log.read_text()[-2000:] if log.exists() else ''}")
