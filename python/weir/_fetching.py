"""The conversion of the values that a driver returns to the declared types."""

import datetime
import decimal
import ipaddress
import json
import uuid
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from weir._values import Converter, json_text
from weir._wire import UsageError, sql_type

# The classes that are read as their usual text.
PRINTED = (uuid.UUID, ipaddress.IPv4Address, ipaddress.IPv6Address, ipaddress.IPv4Network, ipaddress.IPv6Network)


def time_of_day(value: Any) -> Any:
    if isinstance(value, str):
        return datetime.time.fromisoformat(value)
    is_time = isinstance(value, datetime.timedelta) and datetime.timedelta() <= value < datetime.timedelta(days=1)
    return (datetime.datetime.min + value).time() if is_time else value


def duration_text(value: datetime.timedelta) -> str:
    """Formats a duration as MySQL prints its type TIME."""
    minutes, seconds = divmod(abs(value) // datetime.timedelta(seconds=1), 60)
    fraction = f".{abs(value).microseconds:06}" if value.microseconds else ""
    return f"{'-' * (value.days < 0)}{minutes // 60:02}:{minutes % 60:02}:{seconds:02}{fraction}"


def through_text(column: pa.Array, kind: pa.DataType) -> pa.Array:
    """Converts numbers by way of their digits, because Arrow's cast from a decimal does not find the nearest double."""
    return column.cast(pa.string()).cast(kind)


def fetched_column(values: Sequence[Any], kind: pa.DataType) -> pa.Array:
    """Converts the values of a DB-API driver, which has other classes for some types."""
    if kind.num_fields:
        return Converter(sql_type(kind)).column([json.loads(value) if isinstance(value, str) else value for value in values])
    classes = set(map(type, values)) - {type(None)}
    if len(classes) > 1:
        # Each value of SQLite has a type of its own.
        parts = {own: iter(fetched_column([value for value in values if type(value) is own], kind).to_pylist()) for own in classes}
        return pa.array([None if value is None else next(parts[type(value)]) for value in values], kind)
    own = classes.pop() if classes else type(None)
    if pa.types.is_time(kind):
        values = list(map(time_of_day, values))
    elif own is int and pa.types.is_decimal(kind):
        values = [None if value is None else decimal.Decimal(value) for value in values]
    elif own is int and kind == pa.string():
        values = [None if value is None else str(value) for value in values]
    elif own is bytes and pa.types.is_boolean(kind):
        values = [None if value is None else any(value) for value in values]
    elif kind == pa.string() and issubclass(own, (dict, list, *PRINTED)):
        values = [None if value is None else str(value) if issubclass(own, PRINTED) else json_text(value) for value in values]
    return declared(pa.array(values), kind)


def declared(column: pa.Array, kind: pa.DataType) -> pa.Array:
    """Converts a column to its declared type, and fails if that would lose digits."""
    types = pa.types
    if getattr(column.type, "extension_name", "") == "arrow.uuid" and kind == pa.string():
        return pa.array([value and str(value) for value in column.to_pylist()], kind)
    if isinstance(column.type, pa.BaseExtensionType):
        column = column.storage
    own = column.type
    if own == kind or types.is_interval(kind):
        return column
    if kind == pa.string() and (types.is_decimal(own) or types.is_duration(own)):
        text = duration_text if types.is_duration(own) else "{:f}".format
        return pa.array([None if value is None else text(value) for value in column.to_pylist()], kind)
    if types.is_decimal(own) and types.is_floating(kind):
        return through_text(column, kind)
    if types.is_integer(own) and types.is_temporal(kind):
        raise UsageError(f"an integer cannot be read as {sql_type(kind)}; declare the column as BIGINT, and convert it")
    is_number = types.is_integer(kind) or types.is_floating(kind) or types.is_decimal(kind)
    if is_number and (types.is_temporal(own) or types.is_binary(own)):
        raise UsageError(f"a value of {sql_type(own)} cannot be read as a number; declare the column with that type, and convert it")
    if types.is_floating(own) and types.is_decimal(kind):
        if through_text(column.cast(kind), own) != column:
            raise UsageError(f"a number has more than {kind.scale} decimal places; declare the column as DOUBLE")
        return through_text(column, kind)
    converted = column.cast(kind)
    if types.is_timestamp(own) and not types.is_timestamp(kind) and kind != pa.string():
        if not types.is_date(kind) or converted.cast(own) != column:
            raise UsageError(f"a timestamp cannot be read as {sql_type(kind)}; declare the column as TIMESTAMP")
    return converted


def check_encodings(found: pa.Schema, wanted: pa.Schema) -> None:
    """Refuses the columns that PostgreSQL's ADBC driver returns in the server's binary form."""
    for field, kind in zip(found, wanted.types, strict=True):
        own, name = field.type, (field.metadata or {}).get(b"POSTGRESQL:type", b"").decode()
        while pa.types.is_list(own):
            own = own.value_type
        is_raw = isinstance(own, pa.BaseExtensionType) and sql_type(own) == "BYTEA" and kind != pa.binary()
        if is_raw and name not in ("uuid", "citext") or name in ("money", "_money"):
            raise UsageError(
                f"the driver cannot decode the column {field.name}; set the property query, and cast the column to TEXT or NUMERIC in it"
            )
