#!/usr/bin/env python3
"""Computes the output of top-categories without Weir.

usage: jobs/top-categories/recompute.py INPUT-DIRECTORY EXPECTED-DIRECTORY
"""
import json
import pathlib
import sys
from collections import defaultdict

TEN_MINUTES, HOUR = 600_000, 3_600_000


def write(path: pathlib.Path, rows: list[dict[str, object]]) -> None:
    lines = sorted(json.dumps(row, separators=(",", ":")) for row in rows)
    path.write_text("".join(line + "\n" for line in lines), encoding="utf-8")


def main() -> None:
    source, target = map(pathlib.Path, sys.argv[1:])
    windows: dict[int, dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
    for path in source.glob("*.jsonl"):
        for line in path.read_text(encoding="utf-8").splitlines():
            sale = json.loads(line)
            windows[sale["ts"] // TEN_MINUTES * TEN_MINUTES][sale["category"]].append(sale["cents"])
    best: list[dict[str, object]] = []
    hours: dict[tuple[int, str], list[list[int]]] = defaultdict(list)
    for start, categories in windows.items():
        for category, cents in sorted(categories.items(), key=lambda item: (-sum(item[1]), item[0]))[:2]:
            best.append({"category": category, "sales": len(cents), "cents": sum(cents),
                         "window-start": start, "window-end": start + TEN_MINUTES})
        for category, cents in categories.items():
            hours[start // HOUR * HOUR, category].append(cents)
    write(target / "best.jsonl", best)
    write(target / "hourly.jsonl", [
        {"category": category, "sales": sum(map(len, parts)), "cents": sum(map(sum, parts)), "peak": max(map(sum, parts)),
         "window-start": start, "window-end": start + HOUR}
        for (start, category), parts in hours.items()
    ])


main()
