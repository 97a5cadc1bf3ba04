"""A table of any database that has an ADBC or DB-API driver."""

import contextlib
import datetime
import decimal
import importlib
import json
import sys
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow as pa

from weir._rounding import affinity, first_rounded, postgres_precision
from weir._values import Converter, json_text, with_dictionaries
from weir._wire import UsageError, sql_type
from weir.interfaces import Table, TransientError

MARKERS = "weir_commits"
FETCHED_ROW_LIMIT = 2048
# The words in the names of drivers that select a dialect.
DIALECTS = {"mysql": "mysql", "mariadb": "mysql", "postgres": "postgres", "psycopg": "postgres", "pg8000": "postgres", "sqlite": "sqlite"}
# MySQL's codes for an unreachable or busy server, a lost connection, a shutdown, a deadlock and a lock timeout.
MYSQL_TRANSIENT_CODES = {1040, 1053, 1205, 1213, 1927, 2002, 2003, 2006, 2013}


def time_of_day(value: Any) -> Any:
    is_time = isinstance(value, datetime.timedelta) and datetime.timedelta() <= value < datetime.timedelta(days=1)
    return (datetime.datetime.min + value).time() if is_time else value


def fetched_column(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    """Converts the values of a DB-API driver, which has other classes for some types."""
    if pa.types.is_time(kind):
        return pa.array(list(map(time_of_day, values)))
    if pa.types.is_decimal(kind):
        return pa.array([decimal.Decimal(value) if type(value) is int else value for value in values])
    if pa.types.is_boolean(kind):
        return pa.array([any(value) if isinstance(value, bytes) else value for value in values])
    if kind.num_fields:
        return Converter(sql_type(kind)).column([json.loads(value) if isinstance(value, str) else value for value in values])
    return pa.array(values)


def declared(column: pa.Array, kind: pa.DataType) -> pa.Array:
    """Converts a column to its declared type, and fails if that would lose digits."""
    if isinstance(column.type, pa.UuidType) and kind == pa.string():
        return pa.array([value and str(value) for value in column.to_pylist()], kind)
    if isinstance(column.type, pa.BaseExtensionType):
        column = column.storage
    if column.type == kind or pa.types.is_interval(kind):
        return column
    if pa.types.is_integer(column.type) and pa.types.is_temporal(kind):
        raise UsageError(f"an integer cannot be read as {sql_type(kind)}; declare the column as BIGINT, and convert it")
    converted = column.cast(kind)
    if pa.types.is_floating(column.type) and pa.types.is_decimal(kind) and converted.cast(pa.string()).cast(column.type) != column:
        raise UsageError(f"a number has more than {kind.scale} decimal places; declare the column as DOUBLE")
    if pa.types.is_timestamp(column.type) and not pa.types.is_timestamp(kind) and kind != pa.string():
        if not pa.types.is_date(kind) or converted.cast(column.type) != column:
            raise UsageError(f"a timestamp cannot be read as {sql_type(kind)}; declare the column as TIMESTAMP")
    return converted


def check_encodings(found: pa.Schema, wanted: pa.Schema) -> None:
    """Refuses the columns that PostgreSQL's ADBC driver returns in the server's binary form."""
    for field, kind in zip(found, wanted.types, strict=True):
        own, name = field.type, (field.metadata or {}).get(b"POSTGRESQL:type", b"").decode()
        while pa.types.is_list(own):
            own = own.value_type
        is_raw = isinstance(own, pa.BaseExtensionType) and sql_type(own) == "BYTEA" and name != "uuid" and kind != pa.binary()
        if is_raw or name in ("money", "_money"):
            raise UsageError(
                f"the driver cannot decode the column {field.name}; set the property query, and cast the column to TEXT or NUMERIC in it"
            )


class Database:
    """Reads, appends and upserts rows. The properties other than `driver`, `table`, `query` and `uri` are passed to `connect`."""

    def __init__(self, table: Table) -> None:
        self.table = table
        options: dict[str, Any] = dict(table.properties)
        if "driver" not in options or ("table" in options) == ("query" in options):
            raise UsageError("it needs the property driver, such as pymysql, and either the property table or query")
        if table.follows:
            raise UsageError("a table of a database cannot be followed; read its changes through Debezium")
        driver = options.pop("driver")
        self.is_adbc = driver.startswith("adbc_")
        self.driver = importlib.import_module(f"{driver}.dbapi" if self.is_adbc and "." not in driver else driver)
        self.dialect = next((dialect for word, dialect in DIALECTS.items() if word in driver.lower()), "standard")
        self.name = ".".join(map(self.quoted, options.pop("table").split("."))) if "table" in options else None
        self.query = options.pop("query", None)
        arguments = [options.pop("uri")] if "uri" in options else []
        if "port" in options:
            options["port"] = int(options["port"])
        with self.classifying():
            self.connection = self.driver.connect(*arguments, **options)
        self.is_checked = False
        # The type and the decimal places of each column of the written table.
        self.scales: dict[str, tuple[str, int | None]] = {}
        if self.dialect == "mysql":
            # Otherwise the server may cut a value that does not fit, and shift times by its zone.
            self.execute("SET time_zone = '+00:00', sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), 'STRICT_ALL_TABLES')")
        elif self.dialect == "postgres":
            self.execute("SET TIME ZONE 'UTC'")
            self.flush()

    @contextlib.contextmanager
    def classifying(self) -> Iterator[None]:
        try:
            yield
        except (self.driver.OperationalError, self.driver.InterfaceError) as error:
            if self.dialect == "mysql":
                is_transient = isinstance(error, self.driver.InterfaceError) or error.args[0] in MYSQL_TRANSIENT_CODES
            else:
                is_transient = self.dialect != "sqlite" or getattr(error, "sqlite_errorname", "") == "SQLITE_BUSY"
            if is_transient:
                raise TransientError(str(error)) from error
            raise

    def quoted(self, name: str) -> str:
        # SQLite would read an unknown name in double quotes as a string.
        quote = "`" if self.dialect in ("mysql", "sqlite") else '"'
        return quote + name.replace(quote, quote * 2) + quote

    def statement(self, text: str) -> str:
        """Replaces each NUL character with the driver's placeholder."""
        style = "dollar" if self.is_adbc and self.dialect == "postgres" else self.driver.paramstyle
        form = {"qmark": "?", "format": "%s", "pyformat": "%s", "dollar": "${}"}.get(style, ":{}")
        first, *rest = (text.replace("%", "%%") if form == "%s" else text).split("\0")
        return first + "".join(form.format(number) + part for number, part in enumerate(rest, 1))

    def execute(self, text: str, *arguments: Any) -> tuple[list[Any], int]:
        with self.classifying(), contextlib.closing(self.connection.cursor()) as cursor:
            if arguments:
                cursor.execute(self.statement(text), arguments)
            else:
                cursor.execute(text)
            return (list(cursor.fetchall()) if cursor.description else []), cursor.rowcount

    def close(self) -> None:
        self.connection.close()

    # Reading

    def selection(self) -> str:
        names = ", ".join(map(self.quoted, self.table.schema.names)) if self.table.schema else "*"
        return f"SELECT {names} FROM {self.name or f'({self.query}) AS q'}"

    def schema(self) -> pa.Schema:
        if not self.is_adbc:
            raise UsageError("a DB-API driver does not describe its types, so declare the columns")
        with self.classifying(), self.connection.cursor() as cursor:
            # SQLite's driver infers the types from the first rows.
            cursor.execute(self.selection() + ("" if self.dialect == "sqlite" else " WHERE 1 = 0"))
            return cursor.fetch_record_batch().schema

    def read(self, split: str, position: int) -> Iterator[pa.RecordBatch]:
        schema = self.table.schema or pa.schema([])
        unbuffered = getattr(getattr(self.driver, "cursors", None), "SSCursor", None)
        with self.classifying(), contextlib.closing(self.connection.cursor(*filter(None, [unbuffered]))) as cursor:
            cursor.execute(self.selection())
            if self.is_adbc:
                check_encodings((batches := cursor.fetch_record_batch()).schema, schema)
            for columns in (batch.columns for batch in batches) if self.is_adbc else self.fetched(cursor, schema):
                yield pa.record_batch([declared(column, field.type) for column, field in zip(columns, schema, strict=True)], schema.names)

    @staticmethod
    def fetched(cursor: Any, schema: pa.Schema) -> Iterator[list[pa.Array]]:
        while rows := cursor.fetchmany(FETCHED_ROW_LIMIT):
            yield [fetched_column(values, field.type) for values, field in zip(zip(*rows, strict=True), schema, strict=True)]

    # Writing

    def check_table(self) -> None:
        if self.name is None:
            raise UsageError("a query cannot be written; set the property table")
        if self.is_checked:
            return
        if self.dialect == "mysql":
            self.check_mysql_table()
        elif self.dialect == "postgres":
            query = "SELECT attname::TEXT, format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = to_regclass(\0::TEXT)"
            self.scales = {column.lower(): postgres_precision(kind) for column, kind in self.execute(query, self.name)[0]}
        elif self.dialect == "sqlite":
            rows, _ = self.execute("SELECT name, lower(type) FROM pragma_table_info(\0)", self.table.properties["table"].split(".")[-1])
            self.scales = {column.lower(): (affinity(kind), None) for column, kind in rows}
        self.is_checked = True

    def check_mysql_table(self) -> None:
        """Refuses a table that would silently keep uncommitted or duplicate rows."""
        *database, name = self.table.properties["table"].split(".")
        place = "WHERE table_schema = COALESCE(NULLIF(\0, ''), DATABASE()) AND table_name = \0"
        engines = "SELECT transactions FROM information_schema.tables JOIN information_schema.engines USING (engine) "
        if [row[0] for row in self.execute(engines + place, "".join(database), name)[0]] == ["NO"]:
            raise UsageError(f"the table {self.name} has no transactions; run ALTER TABLE {self.name} ENGINE = InnoDB")
        indexes: dict[str, set[str]] = {}
        query = f"SELECT index_name, column_name FROM information_schema.statistics {place} AND non_unique = 0"
        for index, column in self.execute(query, "".join(database), name)[0]:
            indexes.setdefault(index, set()).add(column.lower())
        self.execute(f"SELECT 1 FROM {self.name} WHERE 1 = 0")
        if (key := {column.lower() for column in self.table.primary_key}) and key not in indexes.values():
            raise UsageError(f"the table {self.name} needs a primary key or a unique index on ({', '.join(self.table.primary_key)})")
        written = {column.lower() for column in self.table.schema.names} if self.table.schema else set()
        for index, columns in indexes.items():
            if key and columns & written and not key <= columns:
                raise UsageError(f"a conflict in the unique index {index} of {self.name} would overwrite another row; drop that index")
        described = "column_name, collation_name, data_type, COALESCE(numeric_scale, datetime_precision)"
        query = f"SELECT {described} FROM information_schema.columns {place}"
        for column, collation, kind, scale in self.execute(query, "".join(database), name)[0]:
            self.scales[column.lower()] = (kind, scale if scale is None else int(scale))
            if column.lower() in key and collation and not collation.endswith(("nopad_bin", "0900_bin")):
                print(f"warning: the key {column} of {self.name} has the collation {collation}, so distinct keys may overwrite each other; "
                      "use utf8mb4_nopad_bin in MariaDB, or utf8mb4_0900_bin in MySQL", file=sys.stderr)

    def apply(self, text: str, batch: pa.RecordBatch) -> None:
        self.check_table()
        for name, column in zip(batch.schema.names, batch.columns, strict=True):
            if name.lower() in self.scales and (value := first_rounded(column, *self.scales[name.lower()])) is not None:
                raise UsageError(f"the column {name} of {self.name} would round {value}; round it in the query, or alter the column")
        with self.classifying(), contextlib.closing(self.connection.cursor()) as cursor:
            cursor.executemany(self.statement(text), batch if self.is_adbc else list(zip(*map(self.values, batch.columns), strict=True)))

    def values(self, column: pa.Array) -> Sequence[Any]:
        values: list[Any] = column.to_pylist()
        if pa.types.is_interval(column.type):
            raise UsageError("a DB-API driver cannot write an INTERVAL; cast it to TEXT")
        if column.type.num_fields and not (self.dialect == "postgres" and pa.types.is_list(column.type)):
            return [None if value is None else json_text(with_dictionaries(value, sql_type(column.type))) for value in values]
        if self.dialect == "sqlite" and (pa.types.is_temporal(column.type) or pa.types.is_decimal(column.type)):
            return [None if value is None else str(value) for value in values]
        return values

    def write(self, batch: pa.RecordBatch) -> None:
        names, key = list(map(self.quoted, batch.schema.names)), list(map(self.quoted, self.table.primary_key))
        text = f"INSERT INTO {self.name} ({', '.join(names)}) VALUES ({', '.join(chr(0) * len(names))})"
        others = [name for name in names if name not in key] or key[:1]
        if key and self.dialect == "mysql":
            text += " ON DUPLICATE KEY UPDATE " + ", ".join(f"{name} = VALUES({name})" for name in others)
        elif key:
            text += f" ON CONFLICT ({', '.join(key)}) DO UPDATE SET " + ", ".join(f"{name} = excluded.{name}" for name in others)
        self.apply(text, batch)

    def delete(self, keys: pa.RecordBatch) -> None:
        self.apply(f"DELETE FROM {self.name} WHERE " + " AND ".join(f"{self.quoted(name)} = \0" for name in keys.schema.names), keys)

    def flush(self) -> None:
        with self.classifying():
            self.connection.commit()

    def last_committed(self, identity: str) -> int | None:
        self.check_table()
        query = f"SELECT checkpoint FROM {MARKERS} WHERE job = \0"
        try:
            rows, _ = self.execute(query, identity)
        except self.driver.Error:
            self.connection.rollback()
            self.execute(f"CREATE TABLE IF NOT EXISTS {MARKERS} (job VARCHAR(500) PRIMARY KEY, checkpoint BIGINT NOT NULL)")
            rows, _ = self.execute(query, identity)
        self.flush()
        return int(rows[0][0]) if rows else None

    def commit(self, identity: str, checkpoint: int, previous: int | None) -> None:
        try:
            if previous is None:
                self.execute(f"INSERT INTO {MARKERS} (job, checkpoint) VALUES (\0, \0)", identity, checkpoint)
                count = 1
            else:
                # ADBC reports the number of changed rows only for executemany.
                with self.classifying(), contextlib.closing(self.connection.cursor()) as cursor:
                    text = self.statement(f"UPDATE {MARKERS} SET checkpoint = \0 WHERE job = \0 AND checkpoint = \0")
                    cursor.executemany(text, [(checkpoint, identity, previous)])
                    count = cursor.rowcount
        except self.driver.IntegrityError:
            count = 0
        if count != 1:
            self.connection.rollback()
            raise TransientError("another run of the job has committed in the meantime")
        self.flush()
