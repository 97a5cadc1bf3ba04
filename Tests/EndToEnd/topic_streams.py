"""A base class for tests that run streams between the topics of a private broker."""

import json
import pathlib
import subprocess
import tempfile
import time

import broker
import harness
import librdkafka
import serving
from limits import WAIT_SECONDS


def now():
    return int(time.time() * 1000)


class WithTopics(harness.WithDirectory):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.broker = self.enterContext(broker.Broker(self.folder / "broker"))
        self.address = self.broker.address
        self.producer = librdkafka.Producer(self.address)

    def create(self, **topics):
        for name, partitions in topics.items():
            broker.create_topic(self.address, name, partitions)

    def send(self, topic, records, partitions=1):
        for index, record in enumerate(records):
            self.producer.send(topic, index % partitions, record)
        self.producer.flush()

    def read(self, topic):
        command = ["kcat", "-C", "-b", self.address, "-t", topic, "-e", "-q"]
        return [json.loads(line) for line in subprocess.check_output(command, timeout=WAIT_SECONDS).splitlines()]

    def start(self, name, text, *options):
        program = self.folder / (name + (".fl" if text.startswith("(") else ".sql"))
        program.write_text(text)
        command = [harness.WEIR, "run", program, "-D", f"kafka.brokers={self.address}", *options]
        with open(self.folder / f"{name}.log", "w") as log:
            process = self.enterContext(subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log))
        self.addCleanup(process.kill)
        process.log = self.folder / f"{name}.log"
        return process

    def ended(self, process):
        self.assertEqual(process.wait(WAIT_SECONDS), 0, process.log.read_text())
        return " ".join(process.log.read_text().split())

    def finish(self, name, text, *options):
        return self.ended(self.start(name, text, "--state", name, "--resume", "--until-idle", "500ms", *options))

    def wait_for_input(self, name, count, field="input-records"):
        def has_read():
            return any(f"\n{field} {count}\n" in path.read_text() for path in self.folder.glob(f"{name}/*/status"))

        serving.eventually(has_read, f"{name} reads {count} records")
