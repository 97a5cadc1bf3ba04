"""A table of a database that has an ADBC or DB-API driver."""

import contextlib
import functools
import secrets
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow as pa

from weir._connection import Connection
from weir._fetching import check_encodings, declared, fetched_column, through_text
from weir._rounding import first_rounded
from weir._targets import Target, describe
from weir._values import RANGE_ERRORS, json_text, with_dictionaries
from weir._wire import UsageError, sql_type
from weir.interfaces import Table, TransientError

MARKERS = "weir_commits"
FETCHED_ROW_LIMIT = 2048
# The number of keys that one query looks up; SQLite allows 500 parts in a union.
SEARCHED_KEY_LIMIT = 128
# The number of rows that wait for the deletion of a conflicting row, beyond which the conflict is an error at once.
WAITING_ROW_LIMIT = 10_000
# The codes of two types in MySQL's protocol.
MYSQL_FLOAT, MYSQL_BIT = 4, 16


class Database:
    """Reads, appends and upserts rows. The properties other than `driver`, `dialect`, `table`, `query` and `uri` go to `connect`."""

    def __init__(self, table: Table) -> None:
        self.table = table
        options = dict(table.properties)
        if "driver" not in options or ("table" in options) == ("query" in options):
            raise UsageError("it needs the property driver, such as pymysql, and either the property table or query")
        if table.follows:
            raise UsageError("a table of a database cannot be followed; read its changes through Debezium")
        name, self.query = options.pop("table", None), options.pop("query", None)
        self.database = Connection(options)
        self.connection, self.dialect, self.quoted = self.database.connection, self.database.dialect, self.database.quoted
        self.name = name and ".".join(map(self.quoted, name.split(".")))
        # The word is reserved in SQL Server, and the standard reads a name without quotes in upper case.
        self.checkpoint = '"CHECKPOINT"' if self.dialect == "standard" else "checkpoint"
        self.has_transactions = False
        # The rows that conflict with a row of another key, which the same transaction may still delete.
        self.waiting: dict[str, pa.RecordBatch] = {}

    def close(self) -> None:
        self.connection.close()

    # Reading

    def selection(self, widened: Sequence[bool] = ()) -> str:
        # A qualified name cannot be mistaken for a string.
        names = [f"q.{self.quoted(name)}" for name in self.table.schema.names] if self.table.schema else ["*"]
        if widened:
            names = [f"{name} + 0e0" if is_widened else name for name, is_widened in zip(names, widened, strict=True)]
        if self.table.schema and self.dialect == "sqlite" and self.database.is_adbc:
            # The driver would print only seven digits of a number among text.
            names = [f"CAST({name} AS TEXT)" if field.type == pa.string() else name
                     for name, field in zip(names, self.table.schema, strict=True)]
        # The query may end in a comment.
        source = self.name or "(" + (self.query or "").rstrip().removesuffix(";") + "\n)"
        return f"SELECT {', '.join(names)} FROM {source} q"

    def schema(self) -> pa.Schema:
        if not self.database.is_adbc:
            raise UsageError("a DB-API driver does not describe its types, so declare the columns")
        with self.database.cursor() as cursor:
            # SQLite's driver infers the types from the first rows.
            cursor.execute(self.selection() + ("" if self.dialect == "sqlite" else " WHERE 1 = 0"))
            return cursor.fetch_record_batch().schema

    def read(self, split: str, position: int) -> Iterator[pa.RecordBatch]:
        schema = self.table.schema or pa.schema([])
        codes: list[Any] = [None] * len(schema)
        if self.dialect == "mysql":
            with self.database.cursor() as cursor:
                cursor.execute(self.selection() + " LIMIT 0")
                codes, _ = [column[1] for column in cursor.description], cursor.fetchall()
        with self.database.cursor(is_streaming=True) as cursor:
            # MySQL sends only six digits of a FLOAT.
            cursor.execute(self.selection([code == MYSQL_FLOAT for code in codes]))
            if self.database.is_adbc:
                check_encodings((batches := cursor.fetch_record_batch()).schema, schema)
            for columns in (batch.columns for batch in batches) if self.database.is_adbc else self.fetched(cursor):
                yield pa.record_batch([self.converted(*parts) for parts in zip(columns, schema, codes, strict=True)], schema.names)

    @staticmethod
    def fetched(cursor: Any) -> Iterator[list[Any]]:
        while rows := cursor.fetchmany(FETCHED_ROW_LIMIT):
            yield list(zip(*rows, strict=True))

    @staticmethod
    def converted(values: Any, field: pa.Field, code: Any) -> pa.Array:
        try:
            if code == MYSQL_FLOAT:
                values = through_text(pa.array(values, pa.float32()), pa.float64())
            elif code == MYSQL_BIT and field.type != pa.binary():
                values = [int.from_bytes(value) if isinstance(value, bytes) else value for value in values]
            return declared(values, field.type) if isinstance(values, pa.Array) else fetched_column(values, field.type)
        except (UsageError, pa.ArrowException, *RANGE_ERRORS) as error:
            raise UsageError(f"cannot read the column {field.name}: {error}") from error

    # Writing

    @functools.cached_property
    def target(self) -> Target:
        if not self.name:
            raise UsageError("a query cannot be written; set the property table")
        return describe(self.database, self.table, self.name)

    def check_values(self, batch: pa.RecordBatch) -> None:
        for name, column in zip(batch.schema.names, batch.columns, strict=True):
            scale = self.target.scales.get(name.lower())
            if scale and scale[0] in ("enum", "set") and self.dialect == "mysql" and pa.types.is_integer(column.type):
                raise UsageError(f"the column {name} of {self.name} would take a number as a position; declare it as TEXT")
            if scale and (value := first_rounded(column, *scale, is_key=name in self.table.primary_key)) is not None:
                raise UsageError(f"the column {name} of {self.name} would round {value}; round it in the query, or alter the column")

    def rows(self, batch: pa.RecordBatch) -> list[tuple[Any, ...]]:
        return list(zip(*map(self.values, batch.columns), strict=True))

    def values(self, column: pa.Array) -> Sequence[Any]:
        values: list[Any] = column.to_pylist()
        if self.database.is_adbc:
            return values
        if pa.types.is_interval(column.type):
            raise UsageError("a DB-API driver cannot write an INTERVAL; cast it to TEXT")
        if column.type.num_fields and not (self.dialect == "postgres" and pa.types.is_list(column.type)):
            return [None if value is None else json_text(with_dictionaries(value, sql_type(column.type))) for value in values]
        if self.dialect == "sqlite" and (pa.types.is_temporal(column.type) or pa.types.is_decimal(column.type)):
            return [None if value is None else str(value) for value in values]
        return values

    def apply(self, text: str, batch: pa.RecordBatch) -> None:
        if len(batch):
            self.database.execute_many(text, batch if self.database.is_adbc else self.rows(batch))

    def insertion(self, columns: list[str], updates: bool) -> str:
        names, key = list(map(self.quoted, columns)), list(map(self.quoted, self.table.primary_key))
        text = f"INSERT INTO {self.name} ({', '.join(names)}) VALUES ({', '.join(chr(0) * len(names))})"
        others = [name for name in names if name not in key and updates]
        if key and self.dialect == "mysql":
            changes = ", ".join(f"{name} = VALUES({name})" for name in others)
            return f"{text} ON DUPLICATE KEY UPDATE {changes or f'{key[0]} = {key[0]}'}"
        changes = ", ".join(f"{name} = excluded.{name}" for name in others)
        return f"{text} ON CONFLICT ({', '.join(key)}) DO {'UPDATE SET ' + changes if others else 'NOTHING'}" if key else text

    def keys(self, batch: pa.RecordBatch) -> list[tuple[Any, ...]]:
        return self.rows(batch.select(list(self.table.primary_key)))

    def is_same(self, name: str, written: Any, stored: Any) -> bool:
        """Returns whether a value is exactly the stored one, which the database considers equal to it."""
        if isinstance(stored, bytes | bytearray):
            stored = stored.decode(errors="replace")
        if not isinstance(written, str) or not isinstance(stored, str):
            return True
        kind, _ = self.target.scales.get(name.lower(), ("text", None))
        if kind in ("char", "character"):
            return written.rstrip(" ") == stored.rstrip(" ")
        # A type such as UUID has several spellings of one value.
        return written == stored or not any(word in kind for word in ("char", "text", "binary", "blob", "affinity"))

    def partition(self, batch: pa.RecordBatch, locks: bool = False) -> tuple[pa.RecordBatch, pa.RecordBatch]:
        """Returns the rows whose keys the table has in exactly their spelling, and the others."""
        names, keys, found = self.table.primary_key, self.keys(batch), set()
        kinds = [self.target.scales.get(name.lower(), ("", None))[0] for name in names]
        # A comparison of citext with text would not use the index.
        condition = " AND ".join(f"{self.quoted(name)} = \0" + f"::{kind}" * kind.endswith("citext")
                                 for name, kind in zip(names, kinds, strict=True))
        columns = ", ".join(self.quoted(name) + "::TEXT" * kind.endswith("citext") for name, kind in zip(names, kinds, strict=True))
        # In MySQL, only a locking read sees the rows that are newer than the transaction.
        before, after = ("(", " FOR UPDATE)") if locks and self.dialect == "mysql" else ("", "")
        for start in range(0, len(keys), SEARCHED_KEY_LIMIT):
            rows = range(start, min(start + SEARCHED_KEY_LIMIT, len(keys)))
            query = " UNION ALL ".join(f"{before}SELECT {row}, {columns} FROM {self.name} WHERE {condition}{after}" for row in rows)
            values = [value for row in rows for value in keys[row]]
            for row, *stored in self.database.execute(query, *values):
                if all(map(self.is_same, names, keys[row], stored)):
                    found.add(row)
        mask = [row in found for row in range(len(keys))]
        return batch.filter(pa.array(mask, pa.bool_())), batch.filter(pa.array([not is_found for is_found in mask], pa.bool_()))

    def discard_waiting(self, batch: pa.RecordBatch) -> None:
        for key in self.keys(batch) if self.waiting else []:
            self.waiting.pop(repr(key), None)

    def write(self, batch: pa.RecordBatch) -> None:
        self.check_values(batch)
        if not (self.table.primary_key and self.target.merges_keys):
            return self.apply(self.insertion(batch.schema.names, updates=True), batch)
        self.discard_waiting(batch)
        stored, new = self.partition(batch)
        self.apply(self.insertion(batch.schema.names, updates=True), stored)
        # A new row changes nothing if it conflicts, so it is still absent afterwards.
        self.apply(self.insertion(batch.schema.names, updates=False), new)
        _, absent = self.partition(new, locks=True)
        self.waiting |= {repr(key): absent.slice(row, 1) for row, key in enumerate(self.keys(absent))}
        if len(self.waiting) > WAITING_ROW_LIMIT:
            raise self.collision()

    def collision(self) -> UsageError:
        key = ", ".join(map(repr, self.keys(next(iter(self.waiting.values())))[0]))
        self.waiting = {}
        self.database.rollback()
        exact = {"mysql": "utf8mb4_nopad_bin in MariaDB or utf8mb4_0900_bin in MySQL", "sqlite": "BINARY"}.get(self.dialect, '"C" on TEXT')
        return UsageError(
            f"the key ({', '.join(self.table.primary_key)}) = ({key}) would overwrite another row of {self.name}, whose collation or "
            f"unique index treats two keys as equal; index the whole key with an exact collation, such as {exact}, or normalise the "
            "key in the query"
        )

    def delete(self, keys: pa.RecordBatch) -> None:
        self.check_values(keys)
        if self.target.merges_keys:
            self.discard_waiting(keys)
            keys, _ = self.partition(keys)
        self.apply(f"DELETE FROM {self.name} WHERE " + " AND ".join(f"{self.quoted(name)} = \0" for name in keys.schema.names), keys)

    def flush(self) -> None:
        if self.waiting:
            self.write(pa.Table.from_batches(self.waiting.values()).combine_chunks().to_batches()[0])
        if self.waiting:
            raise self.collision()
        self.database.commit()

    # Transactions

    def marker(self, identity: str) -> int | None:
        rows = self.database.execute(f"SELECT {self.checkpoint} FROM {MARKERS} WHERE job = \0", identity)
        return int(rows[0][0]) if rows else None

    def add_marker(self, identity: str, checkpoint: int) -> None:
        self.database.execute(f"INSERT INTO {MARKERS} (job, {self.checkpoint}) VALUES (\0, \0)", identity, checkpoint)

    def prepare_markers(self) -> None:
        """Creates the table of markers, and refuses a connection that cannot undo a change."""
        probe, errors = f"weir-probe-{secrets.token_hex(8)}", self.database.errors("Error")
        # Some drivers report a missing table with the class of a lost connection.
        absence: tuple[type[Exception], ...] = (TransientError, *errors) if self.dialect == "standard" else errors
        try:
            self.marker(probe)
        except absence:
            with contextlib.suppress(*errors):
                self.connection.rollback()
            condition, number = ("", "NUMERIC(19)") if self.dialect == "standard" else ("IF NOT EXISTS ", "BIGINT")
            self.database.execute(f"CREATE TABLE {condition}{MARKERS} (job VARCHAR(500) PRIMARY KEY, {self.checkpoint} {number} NOT NULL)")
        self.database.commit()
        self.add_marker(probe, 0)
        # A driver without transactions may refuse the rollback, or lack the method.
        with contextlib.suppress(AttributeError, *errors):
            self.connection.rollback()
        if self.marker(probe) is not None:
            self.database.execute(f"DELETE FROM {MARKERS} WHERE job = \0", probe)
            self.database.commit()
            raise UsageError(
                f"a connection of {self.database.module} commits each statement at once, so a retry would repeat rows; switch its "
                "autocommit off, or set the option exactly_once to false to write without a transaction"
            )
        self.has_transactions = True

    def last_committed(self, identity: str) -> int | None:
        if self.target and not self.has_transactions:
            self.prepare_markers()
        checkpoint = self.marker(identity)
        self.database.commit()
        return checkpoint

    def commit(self, identity: str, checkpoint: int, previous: int | None) -> None:
        try:
            if previous is None:
                self.add_marker(identity, checkpoint)
                count = 1
            else:
                # ADBC reports the number of changed rows only for executemany.
                text = f"UPDATE {MARKERS} SET {self.checkpoint} = \0 WHERE job = \0 AND {self.checkpoint} = \0"
                count = self.database.execute_many(text, [(checkpoint, identity, previous)])
                if count < 0:
                    raise UsageError(f"{self.database.module} does not count changed rows; set the option exactly_once to false")
        except self.database.errors("IntegrityError"):
            count = 0
        if count != 1:
            self.database.rollback()
            raise TransientError("another run of the job has committed in the meantime")
        self.flush()
