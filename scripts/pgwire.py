"""A small client of PostgreSQL's protocol for tests and scripts, which needs only the standard library.

with pgwire.Connection(port) as connection:
    assert connection.query("SELECT 1, NULL") == [("1", None)]
"""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import hmac
import os
import socket
import ssl
import struct
from collections.abc import Iterator, Sequence

Row = tuple[str | None, ...]
Message = tuple[str, bytes]

VERSION = 3 << 16
CANCEL_REQUEST, TLS_REQUEST, GSS_REQUEST = 80877102, 80877103, 80877104


class Error(Exception):
    """An error or a notice from the server."""

    def __init__(self, body: bytes) -> None:
        self.fields = {chr(field[0]): field[1:].decode() for field in body.split(b"\0") if field}
        self.severity, self.sqlstate, self.message = self.fields["S"], self.fields["C"], self.fields["M"]
        self.hint = self.fields.get("H", "")
        self.position = int(self.fields.get("P", 0))
        super().__init__(f"{self.sqlstate}: {self.message}" + (f"; {self.hint}" if self.hint else ""))


@dataclasses.dataclass
class Result:
    """The outcome of one statement."""

    tag: str = ""
    names: list[str] = dataclasses.field(default_factory=list)
    types: list[int] = dataclasses.field(default_factory=list)
    modifiers: list[int] = dataclasses.field(default_factory=list)
    values: list[tuple[bytes | None, ...]] = dataclasses.field(default_factory=list)
    copied: bytearray = dataclasses.field(default_factory=bytearray)

    @property
    def rows(self) -> list[Row]:
        return [tuple(None if value is None else value.decode() for value in row) for row in self.values]

    def read_description(self, body: bytes) -> None:
        rest = body[2:]
        while rest:
            name, rest = rest.split(b"\0", 1)
            _, _, oid, _, modifier, _ = struct.unpack_from("!ihihih", rest)
            self.names.append(name.decode())
            self.types.append(oid)
            self.modifiers.append(modifier)
            rest = rest[18:]

    def read_row(self, body: bytes) -> None:
        row: list[bytes | None] = []
        offset = 2
        for _ in range(int.from_bytes(body[:2], "big")):
            (size,) = struct.unpack_from("!i", body, offset)
            row.append(None if size < 0 else body[offset + 4 : offset + 4 + size])
            offset += 4 + max(size, 0)
        self.values.append(tuple(row))


def message(kind: str, *parts: str | bytes) -> bytes:
    """Frames a message, and terminates each string with a zero byte. Startup messages have an empty kind."""
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind.encode() + struct.pack("!i", len(body) + 4) + body


def startup(parameters: dict[str, str], version: int = VERSION) -> bytes:
    return message("", struct.pack("!i", version), *(text for pair in parameters.items() for text in pair), "")


def parse(sql: str, name: str = "", types: Sequence[int] = ()) -> bytes:
    return message("P", name, sql, struct.pack(f"!H{len(types)}I", len(types), *types))


def bind(values: Sequence[object] = (), statement: str = "", portal: str = "", formats: Sequence[int] = ()) -> bytes:
    """Sends bytes in the binary format, and other values as text. `formats` applies to the result."""
    count = len(values)
    body = struct.pack(f"!{count + 2}H", count, *(isinstance(value, bytes) for value in values), count)
    for value in values:
        data = value if isinstance(value, bytes) else str(value).encode()
        body += struct.pack("!i", -1) if value is None else struct.pack("!i", len(data)) + data
    return message("B", portal, statement, body, struct.pack(f"!{len(formats) + 1}H", len(formats), *formats))


def execute(portal: str = "", limit: int = 0) -> bytes:
    return message("E", portal, struct.pack("!i", limit))


SYNC, FLUSH, DESCRIBE = message("S"), message("H"), message("D", "P")


class Connection:
    """A connection to a server on this machine. A closed connection raises ConnectionError.

    Without a user, it sends no startup message.
    """

    def __init__(
        self,
        port: int,
        user: str | None = "weir",
        password: str = "",
        *,
        tls: ssl.SSLContext | None = None,
        timeout: float = 120,
        **parameters: str,
    ) -> None:
        self.port = port
        self.notices: list[Error] = []
        self.parameters: dict[str, str] = {}
        self.status = ""
        self.key = b""
        self.buffer = bytearray()
        self.socket = socket.create_connection(("127.0.0.1", port), timeout)
        try:
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if tls:
                self.send(message("", struct.pack("!i", TLS_REQUEST)))
                if self.read(1) != b"S":
                    raise ConnectionError("the server does not offer TLS")
                self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
            if user is not None:
                self.send(startup({"user": user, "database": "weir", **parameters}))
                if self.expect("R")[:4] != bytes(4):
                    self.authenticate(password)
                self.results()
        except BaseException:
            self.close()
            raise

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.socket.close()

    def authenticate(self, password: str) -> None:
        first = b"n=,r=" + base64.b64encode(os.urandom(18))
        self.send(message("p", "SCRAM-SHA-256", struct.pack("!i", len(first) + 3), b"n,," + first))
        challenge = self.expect("R")[4:]
        nonce, salt, iterations = (part[2:] for part in challenge.split(b","))
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(salt), int(iterations))
        final = b"c=biws,r=" + nonce
        signed = b",".join([first, challenge, final])
        key = hmac.digest(salted, b"Client Key", "sha256")
        mask = hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")
        self.send(message("p", final + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, mask, strict=True)))))
        signature = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), signed, "sha256")
        if self.expect("R")[4:] != b"v=" + base64.b64encode(signature):
            raise ConnectionError("the server's signature is invalid")

    def send(self, *messages: bytes) -> None:
        self.socket.sendall(b"".join(messages))

    def fill(self, count: int) -> None:
        while len(self.buffer) < count:
            data = self.socket.recv(1 << 16)
            if not data:
                raise ConnectionError("the server has closed the connection")
            self.buffer += data

    def read(self, count: int) -> bytes:
        self.fill(count)
        data = bytes(self.buffer[:count])
        del self.buffer[:count]
        return data

    def receive(self) -> Message:
        """Returns the next message. Notices and parameter changes are recorded instead, and a fatal error is raised."""
        while True:
            self.fill(5)
            data = self.read(1 + int.from_bytes(self.buffer[1:5], "big"))
            kind, body = chr(data[0]), data[5:]
            if kind == "N":
                self.notices.append(Error(body))
            elif kind == "S":
                name, value, _ = body.decode().split("\0")
                self.parameters[name] = value
            elif kind == "K":
                self.key = body
            elif kind == "E" and Error(body).severity == "FATAL":
                raise Error(body)
            else:
                self.status = body.decode() if kind == "Z" else self.status
                return kind, body

    def expect(self, expected: str) -> bytes:
        kind, body = self.receive()
        if kind != expected:
            raise Error(body) if kind == "E" else ConnectionError(f"expected {expected}, got {kind} {body!r}")
        return body

    def messages(self) -> Iterator[Message]:
        """Yields the messages before ReadyForQuery, and then raises the error among them, if there is one."""
        error = None
        while (received := self.receive())[0] != "Z":
            error = Error(received[1]) if received[0] == "E" else error
            yield received
        if error:
            raise error

    def results(self) -> list[Result]:
        """Reads the results of the statements that have been sent. A suspended portal has an empty tag."""
        results = [Result()]
        for kind, body in self.messages():
            if kind == "T":
                results[-1].read_description(body)
            elif kind == "D":
                results[-1].read_row(body)
            elif kind == "d":
                results[-1].copied += body
            elif kind in "CIs":
                results[-1].tag = body[:-1].decode()
                results.append(Result())
        return results[:-1]

    def start(self, sql: str) -> None:
        """Sends a simple query without waiting for its results."""
        self.send(message("Q", sql))

    def run(self, sql: str, *values: object, types: Sequence[int] = (), binary: bool = False) -> Result:
        """Returns the result of the last statement. Parameters and binary results use the extended protocol."""
        if values or binary:
            self.send(parse(sql, types=types), bind(values, formats=[binary]), DESCRIBE, execute(), SYNC)
        else:
            self.start(sql)
        return self.results()[-1]

    def query(self, sql: str, *values: object) -> list[Row]:
        return self.run(sql, *values).rows

    def value(self, sql: str, *values: object) -> str | None:
        ((value,),) = self.query(sql, *values)
        return value

    def error(self, sql: str, *values: object) -> Error:
        """Returns the error of a statement that must fail."""
        try:
            result = self.run(sql, *values)
        except Error as error:
            return error
        raise AssertionError(f"{sql} succeeded: {result}")

    def copy(self, sql: str) -> Iterator[bytes]:
        """Starts COPY … TO STDOUT, and returns its rows as they arrive."""
        self.start(sql)
        return (body for kind, body in self.messages() if kind == "d")

    def cancel(self, port: int | None = None) -> None:
        """Cancels the running statement, optionally through another node."""
        with Connection(port or self.port, None) as other:
            other.send(message("", struct.pack("!i", CANCEL_REQUEST), self.key))
            other.socket.recv(1)
