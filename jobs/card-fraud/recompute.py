#!/usr/bin/env python3
"""Computes the alerts of card-fraud and their counts without Weir.

usage: jobs/card-fraud/recompute.py PAYMENTS.jsonl LIMITS.jsonl
"""

import collections
import json
import pathlib
import sys
from typing import Any

Record = dict[str, Any]
WITHIN, HOUR = 300_000, 3_600_000


def read(path: str) -> list[Record]:
    return [json.loads(line) for line in pathlib.Path(path).read_text().splitlines()]


def find_alerts(payments: list[Record], limits: list[Record]) -> list[Record]:
    alerts: list[Record] = []
    declines: dict[int, list[int]] = collections.defaultdict(list)
    for payment in sorted(payments, key=lambda payment: payment["ts"]):
        card, time = payment["card"], payment["ts"]
        if not payment["approved"]:
            declines[card].append(time)
            continue
        valid = [(limit["since"], limit["cents"]) for limit in limits if limit["card"] == card and limit["since"] <= time]
        limit = max(valid, default=(0, 0))[1]
        if payment["cents"] > limit and len(declines[card]) >= 3 and time - declines[card][-3] <= WITHIN:
            alerts.append({"card": card, "shop": payment["shop"], "ts": time, "limit": limit, "first-decline": declines.pop(card)[-3]})
    return alerts


def main() -> None:
    alerts = find_alerts(read(sys.argv[1]), read(sys.argv[2]))
    counts = collections.Counter((alert["shop"], alert["ts"] // HOUR * HOUR) for alert in alerts)
    rows = [{"shop": shop, "alerts": count, "window-start": start, "window-end": start + HOUR} for (shop, start), count in counts.items()]
    print(json.dumps({"alerts": alerts, "alert-counts": rows}))


if __name__ == "__main__":
    main()
