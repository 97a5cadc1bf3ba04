"""The broker of tests and benchmarks as a process, and topics that keep what is old."""
import os
import pathlib
import socket
import struct
import subprocess
import sys

from limits import WAIT_SECONDS

ROOT = pathlib.Path(__file__).resolve().parent.parent
BROKER = ROOT / ".build" / "test-broker"
NAME = pathlib.Path(sys.argv[0]).name


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def ask(address, attempt, kind, version, body):
    """A request of the Kafka protocol about one topic, whose answer is its name and an error."""
    request = struct.pack(">hhi", kind, version, 1) + text("chaos") + body
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=WAIT_SECONDS) as connection:
        connection.sendall(struct.pack(">i", len(request)) + request)
        header = connection.recv(4)
        if len(header) < 4:
            sys.exit(f"{NAME}: the broker closed the connection instead of {attempt}")
        answer = connection.recv(struct.unpack(">i", header)[0])
    # Correlation, throttle time, number of topics; then a name and its error.
    length = struct.unpack(">h", answer[12:14])[0]
    code = struct.unpack(">h", answer[14 + length : 16 + length])[0]
    if code != 0:
        sys.exit(f"{NAME}: the broker refused {attempt}: error {code}")


def create_topic(address, name, partitions, settings=None):
    """CreateTopics, version 2; the topic keeps old records."""
    settings = {"retention.ms": "-1"} | (settings or {})
    configuration = struct.pack(">i", len(settings)) + b"".join(text(key) + text(value) for key, value in settings.items())
    topic = text(name) + struct.pack(">ihi", partitions, 1, 0) + configuration
    body = struct.pack(">i", 1) + topic + struct.pack(">i?", 10_000, False)
    ask(address, f"creating {name}", 19, 2, body)


def grow_topic(address, name, partitions):
    """CreatePartitions, version 0."""
    ask(address, f"growing {name}", 37, 0, struct.pack(">i", 1) + text(name) + struct.pack(">iii?", partitions, -1, 10_000, False))


def delete_topic(address, name):
    """DeleteTopics, version 1."""
    ask(address, f"deleting {name}", 20, 1, struct.pack(">i", 1) + text(name) + struct.pack(">i", 10_000))


def delete_group(address, name):
    """DeleteGroups, version 0."""
    ask(address, f"deleting the group {name}", 42, 0, struct.pack(">i", 1) + text(name))


class Broker:
    """The broker, until the block ends."""

    def __init__(self, folder, host="127.0.0.1"):
        if not os.access(BROKER, os.X_OK):
            sys.exit(f"{NAME}: no test broker: run scripts/setup --test-broker")
        self.folder, self.host = folder, host
        self.start("0")

    def start(self, port):
        arguments = [BROKER, "start", "--only", "kafka", "--kafka-port", port, "--host", self.host]
        self.process = subprocess.Popen(
            arguments + ["--data-dir", self.folder], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        self.address = None
        for line in self.process.stdout:
            words = line.split()
            if words[:1] == ["kafka"]:
                self.address = words[1]
                break
        if self.address is None:
            sys.exit(f"{NAME}: the test broker ended before it was ready")

    def stop(self):
        """Ends the broker, which saves what it has."""
        self.process.terminate()
        self.process.wait()

    def start_again(self):
        """Starts a broker that was stopped, where clients know it."""
        self.start(self.address.rsplit(":", 1)[1])

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
