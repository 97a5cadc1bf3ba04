"""Later versions deliver the stored output of a stream to the partitions that it has chosen.

To record the data again, run this file with WEIR set to the binary and PYTHONPATH set to scripts/.
"""
import os
import pathlib
import subprocess
import tarfile
import tempfile

import broker
import harness
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/chosen-partitions/data.tar.xz"
PROGRAM = """(define-stream-processor place :source (distributed-files "events.jsonl" :follow true) :time :ts
  :sink (kafka-topic "out" :partition-by :p :headers {"name" :name}) (filter :name))"""
EVENTS = [(2, "a"), (0, "b"), (2, "c")]


def deliver(folder, **environment):
    """Runs the stream against a new broker, and returns the partition and the headers of each message."""
    with tempfile.TemporaryDirectory() as directory, broker.Broker(directory) as started:
        broker.create_topic(started.address, "out", 3)
        command = [harness.WEIR, "run", "job.fl", "-D", f"kafka.brokers={started.address}", "--state", "state", "--resume"]
        subprocess.run([*command, "--until-idle", "300ms"], cwd=folder, env=os.environ | environment, capture_output=True,
                       timeout=WAIT_SECONDS, check=not environment)
        read = ["kcat", "-C", "-b", started.address, "-t", "out", "-e", "-q", "-f", r"%p %h\n"]
        return sorted(subprocess.check_output(read, text=True, timeout=WAIT_SECONDS).splitlines())


class ReleasedPartitions(harness.WithDirectory):
    def test_undelivered_output_keeps_its_partitions(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

        self.assertEqual(deliver(self.directory), sorted(f"{place} name={name}" for place, name in EVENTS))


def record(folder):
    (folder / "job.fl").write_text(PROGRAM)
    (folder / "events.jsonl").write_text("".join(f'{{"p":{place},"name":"{name}","ts":1700000000000}}\n' for place, name in EVENTS))
    assert deliver(folder, WEIR_FAILPOINT="transaction-begun") == []
    ARCHIVE.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "--owner=0", "--group=0", "--numeric-owner", "-cJf", ARCHIVE, "."], cwd=folder, check=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary))
