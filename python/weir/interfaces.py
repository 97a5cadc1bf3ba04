"""The protocols that sources and sinks implement."""

import dataclasses
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Protocol, TypeAlias

import pyarrow as pa

# A record batch, a table, or a list with one dictionary or tuple for each row.
Rows: TypeAlias = pa.RecordBatch | pa.Table | Sequence[Mapping[str, Any]] | Sequence[tuple[Any, ...]]


class TransientError(Exception):
    """A failure that may pass, so that Weir tries again. ConnectionError and TimeoutError have the same effect."""


@dataclasses.dataclass(frozen=True)
class Table:
    """The argument with which a source or a sink is constructed."""

    properties: dict[str, str]
    # The declared columns, or None while Weir asks the class for them.
    schema: pa.Schema | None = None
    primary_key: tuple[str, ...] = ()
    # Whether a stream waits for new rows, and therefore needs their positions.
    follows: bool = False


class Source(Protocol):
    """A source, which may also have the methods `schema()`, `splits()` and `close()`."""

    def read(self, split: str, position: int) -> Iterable[Rows | tuple[int, Rows] | None]:
        """Yields the rows of a split from a position on, or None if there is none at present.

        The pair `(first, rows)` gives consecutive positions to the rows, as a stream requires.
        """


class Queue(Source, Protocol):
    """A source that delivers every row again until it has been acknowledged."""

    def acknowledge(self, split: str, position: int) -> None:
        """Releases the rows before a position, which a durable checkpoint includes."""


class Sink(Protocol):
    """A sink, which may also have the methods `schema()` and `close()`."""

    def write(self, batch: pa.RecordBatch) -> None:
        """Appends rows, or replaces those with the same primary key."""

    def flush(self) -> None:
        """Returns when all earlier changes are durable."""


class UpsertSink(Sink, Protocol):
    def delete(self, keys: pa.RecordBatch) -> None:
        """Deletes the rows with the given values of the primary key."""


class TransactionalSink(Sink, Protocol):
    def last_committed(self, identity: str) -> int | None:
        """Returns the checkpoint of the last commit with this identity."""

    def commit(self, identity: str, checkpoint: int, previous: int | None) -> None:
        """Stores the changes and the checkpoint atomically, and raises an exception unless `previous` is still stored."""
