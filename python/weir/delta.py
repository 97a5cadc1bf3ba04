"""A Delta Lake table, through the package deltalake."""

import importlib
import tempfile
from collections.abc import Iterator
from typing import IO, Any

import pyarrow as pa

from weir._fetching import through_text
from weir._rounding import first_rounded
from weir._wire import UsageError
from weir.interfaces import Table, TransientError

# The columns that are added to a change of a keyed table.
IS_DELETED = "weir_is_deleted"
NUMBER = "weir_number"
# Several partitions would interleave the rows of different files.
SCAN_SETTINGS = {"datafusion.execution.target_partitions": "1"}
# The partition values that Delta reads as NULL.
NULL_PARTITIONS = ("", b"", "__HIVE_DEFAULT_PARTITION__")


def quoted(name: str) -> str:
    return "`" + name.replace("`", "``") + "`"


def check_fit(column: pa.Array, kind: pa.DataType, place: str, is_key: bool = False) -> None:
    """Refuses the values that deltalake would change when it casts them to the stored type."""
    types = pa.types
    if column.type == kind:
        return
    if types.is_struct(kind) and types.is_struct(column.type):
        members = {member.name: member.type for member in kind}
        for member, values in zip(column.type, column.flatten(), strict=True):
            if member.name not in members:
                raise UsageError(f"{place} has no member {member.name}")
            check_fit(values, members[member.name], place)
    elif kind.num_fields == column.type.num_fields == 1:
        check_fit(pa.concat_arrays([column]).values, kind.field(0).type, place)
    else:
        names = {pa.float32(): "real", pa.float64(): "double", pa.date32(): "date", pa.bool_(): "boolean"}
        scale = kind.scale if types.is_decimal(kind) else 0 if types.is_integer(kind) else None
        if (value := first_rounded(column, names.get(kind, "timestamp" * types.is_timestamp(kind)), scale, is_key)) is not None:
            raise UsageError(f"{place} would round {value}; round it in the query")


class Delta:
    """Reads, appends and upserts rows. The properties other than `path` are the storage options of deltalake."""

    def __init__(self, table: Table) -> None:
        self.table, self.options = table, dict(table.properties)
        if "path" not in self.options:
            raise UsageError("it needs the property path")
        if table.follows:
            raise UsageError("a Delta table cannot be followed")
        self.path = self.options.pop("path")
        self.lake = importlib.import_module("deltalake")
        # The version whose marker was read, so that deltalake detects a later commit with the same identity.
        self.snapshot: Any = None
        # The columns of the written table, and the names of those that partition it.
        self.stored = pa.schema([])
        self.partitions: list[str] = []
        self.spool: tuple[IO[bytes], pa.ipc.RecordBatchStreamWriter] | None = None

    def open(self) -> Any:
        return self.lake.DeltaTable(self.path, storage_options=self.options or None)

    def open_for_writing(self) -> Any:
        if not self.lake.DeltaTable.is_deltatable(self.path, storage_options=self.options or None):
            self.lake.DeltaTable.create(self.path, self.table.schema, mode="ignore", storage_options=self.options or None)
        return self.open()

    def schema(self) -> pa.Schema:
        return pa.schema(self.open().schema().to_arrow())

    def field(self, name: str, stored: pa.Schema) -> pa.Field:
        """Returns a stored column, whose name deltalake needs in its exact case."""
        for field in sorted(stored, key=lambda field: field.name != name):
            if field.name.lower() == name.lower():
                return field
        raise UsageError(f"{self.path} has no column {name}; its columns are {', '.join(stored.names)}")

    def read(self, split: str, position: int) -> Iterator[pa.RecordBatch]:
        source = self.open()
        stored = pa.schema(source.schema().to_arrow())
        names = (self.table.schema or stored).names
        fields = [self.field(name, stored) for name in names]
        # Only this engine applies deletion vectors and the mapping of columns.
        for batch in pa.RecordBatchReader.from_stream(source.scan([field.name for field in fields], session_config=SCAN_SETTINGS)):
            yield pa.record_batch([batch.column(field.name).cast(field.type) for field in fields], names)

    def fitted(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Returns the rows with the names of the stored columns, and refuses the values that those would change."""
        columns = {}
        for name, column in zip(batch.schema.names, batch.columns, strict=True):
            field, place = self.field(name, self.stored), f"the column {name} of {self.path}"
            check_fit(column, field.type, place, is_key=name in self.table.primary_key)
            for value in column.unique().to_pylist() if field.name in self.partitions else []:
                if value in NULL_PARTITIONS:
                    raise UsageError(f"{place} is a partition column, which would store {value!r} as NULL; replace it in the query")
            is_inexact = pa.types.is_decimal(column.type) and pa.types.is_floating(field.type)
            columns[field.name] = through_text(column, field.type) if is_inexact else column
        # A merge keeps the columns that it omits, but an append must have all that the table does not compute.
        for field in [] if self.table.primary_key else self.stored:
            if field.name not in columns and b"delta.generationExpression" not in (field.metadata or {}):
                if not field.nullable or b"CURRENT_DEFAULT" in (field.metadata or {}):
                    raise UsageError(f"the column {field.name} of {self.path} needs a value; declare it, and write it")
                columns[field.name] = pa.nulls(len(batch), field.type)
        return pa.record_batch(columns)

    def add(self, batch: pa.RecordBatch, is_deleted: bool) -> None:
        if self.spool is None:
            target = self.snapshot or self.open_for_writing()
            self.stored, self.partitions = pa.schema(target.schema().to_arrow()), target.metadata().partition_columns
        batch = self.fitted(batch)
        if self.table.primary_key:
            batch = batch.append_column(IS_DELETED, pa.repeat(is_deleted, len(batch)))
        if self.spool is None:
            file = tempfile.TemporaryFile()
            self.spool = (file, pa.ipc.new_stream(file, batch.schema))
        self.spool[1].write_batch(batch)

    def write(self, batch: pa.RecordBatch) -> None:
        self.add(batch, is_deleted=False)

    def delete(self, keys: pa.RecordBatch) -> None:
        schema = self.table.schema or keys.schema
        columns = [keys.column(field.name) if field.name in keys.schema.names else pa.nulls(len(keys), field.type) for field in schema]
        self.add(pa.record_batch(columns, schema=schema), is_deleted=True)

    def merge(self, target: Any, changes: pa.Table, properties: Any) -> None:
        key = [self.field(name, self.stored).name for name in self.table.primary_key]
        kinds = {field.name: field.type for field in self.stored}
        # A merge would silently truncate a value that does not fit its column.
        changes = changes.cast(pa.schema([(field.name, kinds.get(field.name, field.type)) for field in changes.schema]))
        numbered = changes.select(key).append_column(NUMBER, pa.array(range(len(changes)), pa.int64()))
        latest = changes.take(numbered.group_by(key).aggregate([(NUMBER, "max")]).column(f"{NUMBER}_max"))
        values = {quoted(name): f"s.{quoted(name)}" for name in changes.schema.names if name != IS_DELETED}
        condition = " AND ".join(f"t.{quoted(name)} = s.{quoted(name)}" for name in key)
        merge = target.merge(latest, condition, source_alias="s", target_alias="t", commit_properties=properties)
        merge = merge.when_matched_delete(f"s.{IS_DELETED}").when_matched_update(values)
        merge.when_not_matched_insert(values, f"NOT s.{IS_DELETED}").execute()

    def store(self, target: Any, properties: Any) -> None:
        if self.spool is None:
            return
        (file, writer), self.spool = self.spool, None
        with file:
            writer.close()
            file.seek(0)
            try:
                if self.table.primary_key:
                    self.merge(target, pa.ipc.open_stream(file).read_all(), properties)
                else:
                    self.lake.write_deltalake(target, pa.ipc.open_stream(file), mode="append", commit_properties=properties)
            except self.lake.exceptions.CommitFailedError as error:
                raise TransientError(str(error)) from error

    def flush(self) -> None:
        if self.spool:
            self.store(self.open_for_writing(), None)

    def last_committed(self, identity: str) -> int | None:
        self.snapshot = self.open_for_writing()
        version: int | None = self.snapshot.transaction_version(identity)
        return version

    def commit(self, identity: str, checkpoint: int, previous: int | None) -> None:
        if self.last_committed(identity) != previous:
            raise TransientError("another run of the job has committed in the meantime")
        properties = self.lake.CommitProperties(app_transactions=[self.lake.Transaction(identity, checkpoint)])
        self.store(self.snapshot, properties)
        # A merge that changes no row commits nothing.
        if self.last_committed(identity) == previous:
            empty = self.schema().empty_table()
            self.lake.write_deltalake(self.snapshot, empty, mode="append", commit_properties=properties)
