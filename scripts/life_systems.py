"""The outside systems of scripts/chaos-life: the inputs that it writes, and the outputs that it reads without Weir."""
import contextlib
import functools
import json
import pathlib
import socket
import struct
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

import broker
import postgres_server
import relay
import s3server

Record = dict[str, Any]
CASTAGNOLI = 0x82F63B78
CRC_TABLE = [functools.reduce(lambda value, _: value >> 1 ^ CASTAGNOLI * (value & 1), range(8), byte) for byte in range(256)]
DELETE_RECORDS = 21


def varint(number: int) -> bytes:
    rest, parts = number << 1 ^ number >> 63, []
    while rest > 127:
        parts.append(rest & 127 | 128)
        rest >>= 7
    return bytes([*parts, rest])


def record_batch(values: list[str], milliseconds: int) -> bytes:
    """Returns a Kafka record batch. kcat cannot set timestamps, which must equal the event times."""
    body = struct.pack(">hiqqqhii", 0, len(values) - 1, milliseconds, milliseconds, -1, -1, -1, len(values))
    for index, value in enumerate(values):
        record = b"\0\0" + varint(index) + varint(-1) + varint(len(value)) + value.encode() + b"\0"
        body += varint(len(record)) + record
    checksum = functools.reduce(lambda crc, byte: CRC_TABLE[(crc ^ byte) & 255] ^ crc >> 8, body, 0xFFFFFFFF) ^ 0xFFFFFFFF
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, checksum) + body


class System:
    """A place with named collections of records. The input is named `events`."""

    # A status that reports an outage of the system matches this.
    outage_pattern = ""

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.directory = directory
        # The load holds this lock while it writes.
        self.lock = threading.Lock()
        self.parameters: list[str] = []
        self.splits = 4

    def create(self, name: str, columns: str) -> None:
        """Prepares a collection, if the system needs that."""

    def call(self, name: str, is_sink: bool) -> str:
        """Returns a FluentAI source or sink."""
        raise NotImplementedError

    def options(self, name: str, is_sink: bool) -> str:
        """Returns the options of a SQL table."""
        raise NotImplementedError

    def read(self, name: str) -> list[Record]:
        raise NotImplementedError

    def append(self, split: int, lines: list[str], milliseconds: int) -> None:
        raise NotImplementedError

    def write(self, records: list[Record]) -> None:
        for split in range(self.splits):
            self.append(split, [json.dumps(record) for record in records[split::self.splits]], records[0]["ms"])

    def add_split(self) -> None:
        self.splits += 1

    def expire(self) -> None:
        """Deletes all input that has been written."""
        raise NotImplementedError

    def move(self, name: str) -> None:
        """Moves the committed output elsewhere, as a loader would."""
        raise NotImplementedError

    def outage(self) -> contextlib.AbstractContextManager[None]:
        raise NotImplementedError


class Kafka(System):
    outage_pattern = "broker|Kafka|leader"

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.broker = stack.enter_context(broker.Broker(directory / "broker"))
        self.relay = stack.enter_context(contextlib.closing(relay.Relay(self.broker.address, fetch_seconds=0.2)))
        self.parameters = ["-D", f"kafka.brokers={self.relay.address}"]
        self.ends: dict[int, int] = {}

    def create(self, name: str, columns: str) -> None:
        broker.create_topic(self.broker.address, name, self.splits if name == "events" else 2)

    def call(self, name: str, is_sink: bool) -> str:
        return f"""(kafka-topic "{name}" :format 'json{' :exactly-once true' * is_sink})"""

    def options(self, name: str, is_sink: bool) -> str:
        return f"connector = 'kafka', topic = '{name}', brokers = '{self.relay.address}'" + ", exactly_once = true" * is_sink

    def read(self, name: str) -> list[Record]:
        text = subprocess.check_output(["kcat", "-C", "-b", self.broker.address, "-t", name, "-e", "-q"], timeout=120)
        return [json.loads(line) for line in text.splitlines()]

    def request(self, kind: int, version: int, body: bytes) -> bytes:
        with socket.create_connection(self.relay.broker, timeout=60) as connection:
            relay.send(connection, struct.pack(">hhi", kind, version, 1) + broker.text("life") + body)
            return bytes(next(relay.frames(connection)))

    def append(self, split: int, lines: list[str], milliseconds: int) -> None:
        batch = record_batch(lines, milliseconds)
        header = struct.pack(">hhii", -1, 1, 10_000, 1) + broker.text("events") + struct.pack(">iii", 1, split, len(batch))
        error, offset = struct.unpack(">hq", self.request(relay.PRODUCE, 3, header + batch)[-22:-12])
        if error or offset != self.ends.get(split, 0):
            raise RuntimeError(f"the test broker has refused or lost records: error {error} at offset {offset}")
        self.ends[split] = offset + len(lines)

    def add_split(self) -> None:
        super().add_split()
        broker.grow_topic(self.broker.address, "events", self.splits)

    def expire(self) -> None:
        for split, end in self.ends.items():
            body = struct.pack(">i", 1) + broker.text("events") + struct.pack(">iiqi", 1, split, end, 10_000)
            if any(self.request(DELETE_RECORDS, 0, body)[-2:]):
                raise RuntimeError("the test broker has refused to delete records")

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        self.relay.vanish(True)
        with self.lock:
            # A restart of the test broker forgets open transactions and the last half second of records.
            time.sleep(1)
            if not self.relay.has_transaction:
                self.broker.stop()
                self.broker.start_again()
        yield
        self.relay.vanish(False)


class Files(System):
    generation = 0

    def create(self, name: str, columns: str) -> None:
        (self.directory / name).mkdir()

    def call(self, name: str, is_sink: bool) -> str:
        if is_sink:
            return f"""(distributed-path "{self.directory / name}" :format 'json)"""
        return f"""(distributed-files "{self.directory / name}/*.json" :format 'json :follow true)"""

    def options(self, name: str, is_sink: bool) -> str:
        return f"format = 'json', path = '{self.directory / name}" + ("'" if is_sink else "/*.json', follow = true")

    def read(self, name: str) -> list[Record]:
        parts = [*self.directory.glob(f"{name}/part-*"), *self.directory.glob(f"moved-{name}-*")]
        return [json.loads(line) for part in parts for line in part.read_text().splitlines()]

    def append(self, split: int, lines: list[str], milliseconds: int) -> None:
        with (self.directory / f"events/{self.generation}-{split}.json").open("a") as file:
            file.write("\n".join(lines) + "\n")

    def expire(self) -> None:
        self.generation += 1
        for path in self.directory.glob("events/*"):
            path.unlink()

    def move(self, name: str) -> None:
        for part in self.directory.glob(f"{name}/part-*"):
            part.rename(self.directory / f"moved-{name}-{time.monotonic_ns()}")


class Bucket(System):
    outage_pattern = "s3://|S3"

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.bucket = s3server.bucket()
        self.proxy = stack.enter_context(s3server.FaultProxy(s3server.shared().endpoint))
        self.parameters = self.proxy.parameters()

    def call(self, name: str, is_sink: bool) -> str:
        return f"""(distributed-path "{self.bucket.url(name)}" :format 'json)"""

    def options(self, name: str, is_sink: bool) -> str:
        return f"format = 'json', path = '{self.bucket.url(name)}'"

    def read(self, name: str) -> list[Record]:
        keys = self.bucket.keys(f"{name}/part-") + self.bucket.keys(f"moved-{name}/")
        return [json.loads(line) for key in keys for line in self.bucket.get(key).splitlines()]

    def move(self, name: str) -> None:
        for key in self.bucket.keys(f"{name}/part-"):
            self.bucket.put(f"moved-{name}/{time.monotonic_ns()}", self.bucket.get(key))
            self.bucket.remove(key)

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        self.proxy.rule = lambda _: s3server.error(503, "ServiceUnavailable")
        yield
        self.proxy.rule = lambda _: None


class Postgres(System):
    outage_pattern = "PostgreSQL|postgresql://|database|server"

    def __init__(self, directory: pathlib.Path, stack: contextlib.ExitStack) -> None:
        super().__init__(directory, stack)
        self.server = stack.enter_context(postgres_server.Server())

    def create(self, name: str, columns: str) -> None:
        self.server.sql(f"CREATE TABLE {name} ({columns}{', serial SERIAL PRIMARY KEY' * (name == 'events')})")

    def call(self, name: str, is_sink: bool) -> str:
        return f'(postgres-{"table" if is_sink else "changes"} "public.{name}" :url "{self.server.url()}")'

    def options(self, name: str, is_sink: bool) -> str:
        return f"connector = 'postgres{'' if is_sink else '-cdc'}', table_name = 'public.{name}', url = '{self.server.url()}'"

    def read(self, name: str) -> list[Record]:
        return [json.loads(line) for line in self.server.sql(f"SELECT to_json(t) FROM {name} t")]

    def write(self, records: list[Record]) -> None:
        rows = ", ".join(str(tuple(record.values())) for record in records)
        self.server.sql(f"INSERT INTO events ({', '.join(records[0])}) VALUES {rows}")

    @contextlib.contextmanager
    def outage(self) -> Iterator[None]:
        with self.lock:
            self.server.kill()
            yield
            self.server.start()


SYSTEMS: dict[str, type[System]] = {"kafka": Kafka, "files": Files, "postgres": Postgres, "bucket": Bucket}
