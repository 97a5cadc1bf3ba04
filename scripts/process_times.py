"""The processor time of a tree of processes."""
import contextlib
import os
import pathlib


def processor_seconds(pid: int) -> float:
    """Returns the time of a process and of all its descendants, including those that have ended."""
    with contextlib.suppress(OSError):
        ticks = pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:15]
        children = [int(child) for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]
        return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK") + sum(map(processor_seconds, children))
    return 0
