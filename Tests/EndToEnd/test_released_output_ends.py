"""Opens Tests/Released/output-ends. Running this file as a program recorded that archive."""
import pathlib
import subprocess
import tarfile
import tempfile

import broker
import harness
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/output-ends/data.tar.xz"
PROGRAM = """(define-stream-processor copy :source (distributed-files "input.jsonl" :format 'json :follow true) :time (lambda (record) 0)
  :sink (kafka-topic "out" :exactly-once false) (filter :id))"""


def copy_to_new_topic(folder):
    with (folder / "input.jsonl").open("a") as file:
        file.write('{"id":1}\n')
    with tempfile.TemporaryDirectory() as data, broker.Broker(pathlib.Path(data) / "broker") as server:
        broker.create_topic(server.address, "out", 1)
        command = [harness.WEIR, "run", "job.fl", "--state", "state", "--resume", "--until-idle", "200ms",
                   f"-Dkafka.brokers={server.address}"]
        return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS, check=True).stderr


class OutputEnds(harness.WithDirectory):
    def test_the_stored_offsets_reveal_a_new_topic(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

        self.assertIn("moved backwards", copy_to_new_topic(self.directory))


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="weir-released-") as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        pathlib.Path(name, "job.fl").write_text(PROGRAM)
        copy_to_new_topic(pathlib.Path(name))
        recorded.add(name, ".")
