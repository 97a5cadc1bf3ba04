"""The conversions between columns and Python values.

pyarrow would truncate 1.5 to an integer, split a string into a list and drop unknown members, so values are checked first.
"""

import datetime
import decimal
import json
import numbers
import reprlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import pyarrow as pa

from weir._wire import UsageError, arrow_type

Check = Callable[[Any], Any]

# The classes that pyarrow converts exactly, or refuses.
EXACT: dict[str, set[type]] = {
    "BOOLEAN": {bool}, "INTEGER": {int}, "BIGINT": {int}, "DOUBLE": {float}, "TEXT": {str}, "JSON": {str}, "BYTEA": {bytes},
    "DATE": {datetime.date}, "DECIMAL": {decimal.Decimal, int}, "INTERVAL": {pa.MonthDayNano},
}
# The errors of a value that has the right class but does not fit its type.
RANGE_ERRORS = (OverflowError, ValueError, pa.ArrowInvalid)


def type_name(description: Any) -> str:
    return str(description if isinstance(description, str) else description[0])


def mismatch(value: Any, expected: str) -> UsageError:
    return UsageError(f"expected {expected}, but found the {type(value).__name__} {reprlib.repr(value)}")


def plain(value: Any) -> Any:
    """Returns the Python value of a scalar or an array of NumPy, pandas or pyarrow."""
    if isinstance(value, pa.Scalar):
        return value.as_py()
    if type(value).__name__ in ("NAType", "NaTType"):
        return None
    return value.tolist() if hasattr(value, "tolist") else value


def json_member(value: Any) -> Any:
    if (converted := plain(value)) is value:
        raise mismatch(value, "a value that JSON can represent")
    return converted


def json_text(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=json_member)


def temporal(value: Any, name: str) -> Any:
    if name == "INTERVAL" and isinstance(value, datetime.timedelta):
        return pa.MonthDayNano((0, value.days, (value.seconds * 10**6 + value.microseconds) * 1000))
    if name == "TIME" and isinstance(value, datetime.time) and value.tzinfo is None:
        return value
    if name.startswith("TIMESTAMP") and isinstance(value, datetime.datetime):
        if (value.utcoffset() is None) == (name == "TIMESTAMP"):
            return value
        raise mismatch(value, f"{name}, which {'has no' if name == 'TIMESTAMP' else 'needs a'} time zone")
    raise mismatch(value, name)


def scalar(value: Any, name: str) -> Any:
    if type(value) in EXACT.get(name, ()):
        return value
    if name == "JSON":
        return value if isinstance(value, str) else json_text(value)
    if name == "TEXT" and isinstance(value, str) or name == "BYTEA" and isinstance(value, bytes | bytearray | memoryview):
        return value
    if isinstance(value, numbers.Real) and not isinstance(value, bool):
        if name == "DOUBLE":
            return float(value)
        if name in ("INTEGER", "BIGINT") and (isinstance(value, numbers.Integral) or float(value).is_integer()):
            return int(value)  # type: ignore[call-overload]
    return temporal(value, name)


def checker(description: Any) -> Check:
    """Returns a function that converts a value to a class that pyarrow accepts, or raises UsageError."""
    name = type_name(description)
    inner = [] if isinstance(description, str) or name in ("DECIMAL", "STRUCT") else [checker(part) for part in description[1:]]
    members = {key: checker(member) for key, member in description[1]} if name == "STRUCT" else {}

    def check(value: Any) -> Any:
        if value is None or (value := plain(value)) is None:
            return None
        if name == "LIST" and isinstance(value, list | tuple):
            return [inner[0](element) for element in value]
        if name == "MAP" and isinstance(value, Mapping | list):
            entries = value.items() if isinstance(value, Mapping) else value
            if not all(isinstance(entry, tuple) and len(entry) == 2 for entry in entries):
                raise mismatch(value, "a dictionary or a list of pairs")
            pairs = [(inner[0](key), inner[1](item)) for key, item in entries]
            if any(key is None for key, _ in pairs) or len({repr(key) for key, _ in pairs}) < len(pairs):
                raise ValueError("the keys of a map must be distinct, and cannot be None")
            return pairs
        if name == "STRUCT" and isinstance(value, Mapping):
            if not value.keys() <= members.keys():
                raise mismatch(value, f"only the members {', '.join(members)}")
            return {key: member(value.get(key)) for key, member in members.items()}
        if name == "STRUCT" and isinstance(value, tuple) and len(value) == len(members):
            if hasattr(value, "_asdict"):
                return check(value._asdict())
            return {key: member(item) for (key, member), item in zip(members.items(), value, strict=True)}
        return scalar(value, name)

    return check


class Converter:
    """A builder of columns of one SQL type."""

    def __init__(self, description: Any) -> None:
        self.kind, self.check = arrow_type(description), checker(description)
        self.exact = EXACT.get(type_name(description), set()) | {type(None)}

    def column(self, values: Sequence[Any]) -> pa.Array:
        """Converts Python values, and raises UsageError or one of RANGE_ERRORS."""
        if not set(map(type, values)) <= self.exact:
            values = [self.check(value) for value in values]
        array = pa.array(values, self.kind, from_pandas=False)
        if isinstance(array, pa.ChunkedArray):
            raise UsageError("the values of one batch take more than 2 GiB; return smaller values")
        return array

    def adapted(self, values: Any) -> pa.Array:
        """Converts an array of pyarrow, pandas or NumPy, or a list."""
        if type(values).__module__.startswith("pandas"):
            values = pa.array(values, from_pandas=True)
        if isinstance(values, pa.ChunkedArray):
            values = values.combine_chunks()
        if isinstance(values, pa.Array):
            if values.type == self.kind:
                return values
            is_exact = pa.types.is_integer(values.type) and pa.types.is_integer(self.kind)
            is_text = values.type == pa.large_string() and self.kind == pa.string()
            return values.cast(self.kind) if is_exact or is_text else self.column(values.to_pylist())
        if not isinstance(listed := plain(values), list | tuple):
            raise mismatch(values, "an array")
        return self.column(listed)


def has_map(description: Any) -> bool:
    return isinstance(description, list) and (description[0] == "MAP" or any(map(has_map, description)))


def with_dictionaries(value: Any, description: Any) -> Any:
    """Replaces the lists of pairs that represent maps, unless their keys cannot be hashed."""
    name = type_name(description)
    if value is None or not has_map(description):
        return value
    if name == "LIST":
        return [with_dictionaries(element, description[1]) for element in value]
    if name == "STRUCT":
        return {key: with_dictionaries(value[key], member) for key, member in description[1]}
    pairs = [(key, with_dictionaries(item, description[2])) for key, item in value]
    return pairs if type_name(description[1]) in ("LIST", "MAP", "STRUCT") else dict(pairs)


def python_values(array: pa.Array, description: Any) -> list[Any]:
    values: list[Any] = array.to_pylist()
    return [with_dictionaries(value, description) for value in values] if has_map(description) else values
