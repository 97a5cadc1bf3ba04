"""The calls of sources and sinks."""

import inspect
import itertools
import time
from collections.abc import Iterator, Mapping
from typing import Any

import pyarrow as pa

from weir._loading import load
from weir._values import RANGE_ERRORS, Converter, mismatch
from weir._wire import Header, Parts, Reader, UsageError, arrow_schema, sql_type, write_column
from weir.interfaces import Table

ROW_LIMIT = 2048
BATCH_BYTES_LIMIT = 64 << 20
# The time for which one request gathers rows, and the pause before a followed split that has ended is read again.
GATHER_SECONDS = 0.02
REOPEN_SECONDS = 1.0
POSITION_LIMIT = 2**62


def abilities(target: str) -> Header:
    found = load(target)
    if not inspect.isclass(found):
        raise UsageError(f"{target} is not a class")
    names = ["schema", "splits", "read", "acknowledge", "write", "delete", "flush", "last_committed", "commit"]
    for name in [*names, "close"]:
        if inspect.iscoroutinefunction(method := getattr(found, name, None)) or inspect.isasyncgenfunction(method):
            raise UsageError(f"its method {name} cannot be asynchronous; define it with def, and call asyncio.run in it")
    return {"methods": [name for name in names if callable(getattr(found, name, None))]}


class Cursor:
    """The progress of one split."""

    def __init__(self, position: int) -> None:
        self.position = position
        self.items: Iterator[Any] | None = None
        self.reopens_at = 0.0
        # The rest of the last item, with the position of its first row.
        self.rest: tuple[int, Any] | None = None


class Session:
    """One instance of a source or a sink."""

    def __init__(self, request: Header) -> None:
        fields = request["fields"]
        self.schema = None if fields is None else arrow_schema(fields)
        self.converters = [Converter(description) for _, description in fields or []]
        self.table = Table(request["properties"], self.schema, tuple(request["key"]), request["follows"])
        self.instance = load(request["target"])(self.table)
        self.cursors: dict[str, Cursor] = {}

    def fields(self) -> Header:
        schema = self.instance.schema()
        if not isinstance(schema, pa.Schema):
            raise mismatch(schema, "a pyarrow.Schema from schema()")
        return {"fields": [[field.name, sql_type(field.type)] for field in schema]}

    def splits(self) -> Header:
        splits = self.instance.splits() if hasattr(self.instance, "splits") else ["0"]
        names = [] if isinstance(splits, str) else list(splits)
        if isinstance(splits, str) or not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
            raise mismatch(splits, "a list of distinct strings from splits()")
        return {"splits": names}

    # Reading

    def next_item(self, split: str, cursor: Cursor) -> tuple[int, Any] | None:
        """Returns the next rows with their first position, or None if there are none at present."""
        if cursor.items is None:
            if time.monotonic() < cursor.reopens_at:
                return None
            cursor.items = iter(self.instance.read(split, cursor.position))
        for item in cursor.items:
            if item is None:
                return None
            is_placed = isinstance(item, tuple) and len(item) == 2 and type(item[0]) is int
            if self.table.follows and not is_placed:
                raise mismatch(item, "a pair of a position and rows from read(), because the table is followed")
            first, rows = item if is_placed else (cursor.position, item)
            if not isinstance(rows, list | pa.RecordBatch | pa.Table):
                raise mismatch(rows, "a list of rows, a pyarrow.RecordBatch or a pyarrow.Table from read()")
            if self.table.follows and not cursor.position <= first < POSITION_LIMIT:
                raise UsageError(f"read() yielded the position {first} of '{split}', but the least that it may yield is {cursor.position}")
            if len(rows):
                return first, rows
        cursor.items, cursor.reopens_at = None, time.monotonic() + REOPEN_SECONDS
        return None

    def read(self, request: Header) -> tuple[Header, Parts]:
        """Returns rows of one split, with the runs of their positions."""
        split = request["split"]
        if request["position"] is not None:
            self.cursors[split] = Cursor(request["position"])
        cursor, deadline = self.cursors[split], time.monotonic() + GATHER_SECONDS
        pieces: list[Any] = []
        runs: list[tuple[int, int]] = []
        count, is_idle = 0, False
        while count < ROW_LIMIT and not (count and time.monotonic() > deadline):
            if (item := cursor.rest or self.next_item(split, cursor)) is None:
                is_idle = True
                break
            first, rows = item
            room = ROW_LIMIT - count
            if not isinstance(rows, list) and rows.nbytes > BATCH_BYTES_LIMIT:
                room = min(room, max(1, BATCH_BYTES_LIMIT * len(rows) // rows.nbytes))
            taken = rows[:room]
            cursor.position = first + len(taken)
            cursor.rest = (cursor.position, rows[room:]) if len(rows) > room else None
            # A generator may reuse its dictionary for the next row.
            pieces.append([self.row(row) for row in taken] if isinstance(taken, list) else taken)
            runs.append((first, len(taken)))
            count += len(taken)
            if cursor.rest:
                break
        parts: Parts = []
        for index in request["columns"] if count else []:
            write_column(self.column(index, pieces), parts)
        return {"runs": runs, "idle": is_idle, "ended": is_idle and cursor.items is None}, parts

    def row(self, row: Any) -> tuple[Any, ...]:
        names = self.schema.names if self.schema else []
        if isinstance(row, Mapping):
            if not all(map(row.__contains__, names)):
                # SQL ignores the case of names, as it does in JSON.
                folded = {str(key).lower(): value for key, value in row.items()}
                if row and not any(name.lower() in folded for name in names):
                    raise mismatch(row, f"a row with any of the keys {', '.join(names)}")
                return tuple(row[name] if name in row else folded.get(name.lower()) for name in names)
            return tuple(map(row.get, names))
        if not isinstance(row, tuple) or len(row) != len(names):
            raise mismatch(row, f"a dictionary, or a tuple of {len(names)} values, as a row")
        return row

    def column(self, index: int, pieces: list[Any]) -> pa.Array:
        name, converter = self.schema.names[index] if self.schema else "", self.converters[index]
        arrays = []
        try:
            for is_list, group in itertools.groupby(pieces, lambda piece: isinstance(piece, list)):
                if is_list:
                    arrays.append(converter.column([row[index] for piece in group for row in piece]))
                    continue
                for piece in group:
                    if name not in piece.schema.names:
                        raise UsageError(f"the batch has only the columns {', '.join(piece.schema.names)}")
                    arrays.append(converter.adapted(piece.column(name)))
        except (UsageError, *RANGE_ERRORS) as error:
            raise UsageError(f"the column {name} is invalid: {error}") from error
        # A copy does not have the rest of a large batch in its buffers.
        return pa.concat_arrays(arrays)

    # Writing

    def write(self, body: Reader) -> None:
        additions = body.column(pa.bool_())
        batch = pa.RecordBatch.from_arrays([body.column(field.type) for field in self.schema or []], schema=self.schema)
        if not self.table.primary_key:
            self.instance.write(batch)
            return
        keys = batch.select(list(self.table.primary_key))
        if any(column.null_count for column in keys.columns):
            raise UsageError(f"a row has NULL in the primary key ({', '.join(self.table.primary_key)})")
        # Only the last change of each key matters, so deletions and upserts cannot overtake each other.
        texts = map(repr, zip(*(column.to_pylist() for column in keys.columns), strict=True))
        rows, is_added = sorted({text: row for row, text in enumerate(texts)}.values()), additions.to_pylist()
        if deleted := [row for row in rows if not is_added[row]]:
            if not hasattr(self.instance, "delete"):
                raise UsageError("the result deletes a row, so the class needs the method delete(keys)")
            self.instance.delete(keys.take(deleted))
        if added := [row for row in rows if is_added[row]]:
            self.instance.write(batch.take(added))

    def last_committed(self, identity: str) -> Header:
        checkpoint = self.instance.last_committed(identity)
        if checkpoint is not None and type(checkpoint) is not int:
            raise mismatch(checkpoint, "an integer or None from last_committed()")
        return {"checkpoint": checkpoint}

    def handle(self, request: Header, body: Reader) -> tuple[Header, Parts]:
        match request["op"]:
            case "read":
                return self.read(request)
            case "schema":
                return self.fields(), []
            case "splits":
                return self.splits(), []
            case "last-committed":
                return self.last_committed(request["identity"]), []
            case "acknowledge":
                self.instance.acknowledge(request["split"], request["position"])
            case "write":
                self.write(body)
            case "flush":
                self.instance.flush()
            case "commit":
                self.instance.commit(request["identity"], request["checkpoint"], request["previous"])
            case "close" if hasattr(self.instance, "close"):
                self.instance.close()
        return {}, []
