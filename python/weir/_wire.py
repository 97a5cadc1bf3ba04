"""The frames that Weir and a child exchange, and the encoding of columns in them (docs/internals/python.md)."""

import json
import socket
import struct
import threading
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

Header = dict[str, Any]
Parts = list[bytes | pa.Buffer]

SCALARS = {
    "BOOLEAN": pa.bool_(), "INTEGER": pa.int32(), "BIGINT": pa.int64(), "DOUBLE": pa.float64(), "TEXT": pa.string(),
    "JSON": pa.string(), "BYTEA": pa.binary(), "DATE": pa.date32(), "TIME": pa.time64("us"), "TIMESTAMP": pa.timestamp("us"),
    "TIMESTAMPTZ": pa.timestamp("us", "UTC"), "INTERVAL": pa.month_day_nano_interval(),
}
TEXTS = (pa.string(), pa.binary())
FIRST_OFFSET = pa.py_buffer(bytes(4))
WORD = struct.Struct("<Q")
LENGTHS = struct.Struct("<II")
BODY_BYTES_LIMIT = 1 << 29


class UsageError(Exception):
    """A mistake in the user's code or definition, which fails the job whatever its error policy is."""


def arrow_type(description: Any) -> pa.DataType:
    """Returns the Arrow type of a SQL type, which is a name or a list such as `["LIST", "TEXT"]`."""
    match description:
        case ["DECIMAL", precision, scale]:
            return pa.decimal128(precision, scale)
        case ["LIST", element]:
            return pa.list_(arrow_type(element))
        case ["MAP", key, value]:
            return pa.map_(arrow_type(key), arrow_type(value))
        case ["STRUCT", members]:
            return pa.struct([(name, arrow_type(member)) for name, member in members])
    return SCALARS[description]


def arrow_schema(fields: Sequence[Any]) -> pa.Schema:
    return pa.schema([(name, arrow_type(description)) for name, description in fields])


def sql_type(kind: pa.DataType) -> Any:
    """Returns the description of the SQL type that holds the values of an Arrow type."""
    types = pa.types
    if isinstance(kind, pa.BaseExtensionType):
        return sql_type(kind.storage_type)
    if types.is_dictionary(kind):
        return sql_type(kind.value_type)
    if types.is_decimal(kind) or types.is_uint64(kind):
        return ["DECIMAL", kind.precision, kind.scale] if types.is_decimal(kind) else ["DECIMAL", 20, 0]
    if types.is_map(kind):
        return ["MAP", sql_type(kind.key_type), sql_type(kind.item_type)]
    if types.is_list(kind) or types.is_large_list(kind) or types.is_fixed_size_list(kind):
        return ["LIST", sql_type(kind.value_type)]
    if types.is_struct(kind):
        return ["STRUCT", [[member.name, sql_type(member.type)] for member in kind]]
    if types.is_timestamp(kind):
        return "TIMESTAMPTZ" if kind.tz else "TIMESTAMP"
    names = {
        "BOOLEAN": [types.is_boolean], "BIGINT": [types.is_int64, types.is_uint32], "INTEGER": [types.is_integer],
        "DOUBLE": [types.is_floating], "TEXT": [types.is_string, types.is_large_string, types.is_string_view, types.is_null],
        "BYTEA": [types.is_binary, types.is_large_binary, types.is_binary_view, types.is_fixed_size_binary],
        "DATE": [types.is_date], "TIME": [types.is_time], "INTERVAL": [types.is_interval, types.is_duration],
    }
    for name, tests in names.items():
        if any(test(kind) for test in tests):
            return name
    raise UsageError(f"no SQL type holds values of the Arrow type {kind}")


class Reader:
    """A decoder of the columns in a body, which does not copy them."""

    def __init__(self, body: pa.Buffer) -> None:
        self.body, self.offset = body, 0

    def word(self) -> int:
        self.offset += 8
        return int(WORD.unpack_from(self.body, self.offset - 8)[0])

    def buffer(self) -> pa.Buffer:
        size = self.word()
        start, self.offset = self.offset, self.offset + size + -size % 8
        return self.body.slice(start, size)

    def column(self, kind: pa.DataType) -> pa.Array:
        count, validity = self.word(), self.buffer()
        buffers, children = [validity if validity.size else None], None
        if pa.types.is_struct(kind):
            children = [self.column(member.type) for member in kind]
        else:
            buffers.append(self.buffer())
            if kind in TEXTS:
                buffers.append(self.buffer())
            elif kind.num_fields:
                children = [self.column(kind.field(0).type)]
        return pa.Array.from_buffers(kind, count, buffers, children=children)


def write_column(array: pa.Array, parts: Parts) -> None:
    """Appends a column, whose type must be one that `arrow_type` returns."""
    kind = array.type
    if array.offset or kind.num_fields or kind in TEXTS and len(array) and array.buffers()[1].slice(0, 4) != FIRST_OFFSET:
        # The copy starts at offset 0, and so do its children and texts.
        array = pa.concat_arrays([array])
    parts.append(WORD.pack(len(array)))
    validity, *values = array.buffers()[:kind.num_buffers]
    for buffer in [validity if array.null_count else None, *values]:
        size = 0 if buffer is None else buffer.size
        parts += [WORD.pack(size), buffer if size else b"", bytes(-size % 8)]
    if pa.types.is_struct(kind):
        for index in range(kind.num_fields):
            write_column(array.field(index), parts)
    elif kind.num_fields:
        write_column(array.values, parts)


class Channel:
    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self.lock = threading.Lock()

    def receive(self) -> tuple[Header, Reader]:
        header_size, body_size = LENGTHS.unpack(self.read(LENGTHS.size))
        return json.loads(self.read(header_size)), Reader(pa.py_buffer(self.read(body_size)))

    def read(self, size: int) -> bytes:
        data = self.connection.recv(size, socket.MSG_WAITALL) if size else b""
        while len(data) < size:
            if not (more := self.connection.recv(size - len(data), socket.MSG_WAITALL)):
                raise EOFError
            data += more
        return data

    def send(self, header: Header, parts: Parts) -> None:
        text, size = json.dumps(header).encode(), sum(map(len, parts))
        if size > BODY_BYTES_LIMIT:
            raise UsageError(f"the result of one batch takes more than {BODY_BYTES_LIMIT >> 20} MiB; return smaller values")
        with self.lock:
            self.connection.sendall(b"".join([LENGTHS.pack(len(text), size), text, *parts]))
