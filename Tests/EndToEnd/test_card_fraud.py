"""Runs the two streams of jobs/card-fraud on three nodes, and compares their results with a batch program's."""

import json
import random
import subprocess
import sys

import harness
import nodes
import serving
from topic_streams import WithTopics, now

JOB = harness.ROOT / "jobs/card-fraud"
HOUR = 3_600_000


def lines(records):
    return "".join(json.dumps(record) + "\n" for record in records)


def canonical(records):
    return sorted(json.dumps(record, sort_keys=True) for record in records)


class CardFraud(WithTopics, harness.WithCluster):
    def pay(self, hours):
        """Returns the payments of the next hours, which no two share a time in."""
        times, self.time = range(self.time, self.time + hours * HOUR, 4_000), self.time + hours * HOUR
        choose = self.chance.randrange
        new = [
            {"ts": time, "card": choose(20), "shop": "abc"[choose(3)], "cents": choose(1000), "approved": choose(2) == 0} for time in times
        ]
        self.payments += new
        return new

    def expect_results(self):
        files = self.write("payments.jsonl", lines(self.payments)), self.write("limits.jsonl", lines(self.limits))
        expected = json.loads(subprocess.check_output([sys.executable, JOB / "recompute.py", *files]))
        # Each job's watermark is two seconds behind its last record.
        alerts = [alert for alert in expected["alerts"] if alert["ts"] < self.payments[-1]["ts"] - 2_000]
        counts = [row for row in expected["alert-counts"] if row["window-end"] < alerts[-1]["ts"] - 2_000]
        for topic, records in ("alerts", alerts), ("alert-counts", counts):
            serving.eventually(lambda topic=topic, records=records: len(self.read(topic)) >= len(records), f"{topic} is complete")
            self.assertEqual(canonical(self.read(topic)), canonical(records))

    def test_the_results_equal_those_of_a_batch_program_under_kills_and_rescaling(self):
        self.create(payments=3, limits=2, alerts=2, **{"alert-counts": 1})
        self.chance, self.time, self.payments = random.Random(1), (now() // HOUR - 48) * HOUR, []
        self.limits = [
            {"card": card, "cents": self.chance.randrange(1000), "since": self.time + hour * HOUR}
            for hour in range(0, 40, 3)
            for card in range(20)
        ]
        self.send("limits", self.limits, 2)
        history = self.pay(24)
        self.chance.shuffle(history)
        for number in range(6):
            self.write(f"history/{number}.jsonl", lines(history[number::6]))
        self.send("payments", self.pay(3), 3)
        options = ["-D", f"kafka.brokers={self.address}", "--workers", 2]
        finder = self.submit("job.fl", (JOB / "job.fl").read_text(), *options, "-D", f"history={self.directory}/history/*.jsonl")
        counter = self.submit("count.fl", (JOB / "count.fl").read_text(), *options)
        self.expect_results()

        for job in finder, counter:
            manager = nodes.manager_of(self.nodes, job)
            manager.kill()
            self.send("payments", self.pay(3), 3)
            manager.start()
            self.expect_results()

        finder = self.weir("rescale", finder, 3).stdout.strip()
        self.addCleanup(self.cancel, finder)
        self.send("payments", self.pay(3), 3)
        self.expect_results()
        serving.eventually(
            lambda: f"payments: {len(self.payments):,}" in " ".join(self.weir("job", finder).stdout.split()), "the counter is exact"
        )
