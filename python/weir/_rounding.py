"""The detection of values that a database would round without an error."""

import datetime
import decimal
import fractions
import math
import re
import struct
from typing import Any

import pyarrow as pa

# The binary types by the names of MySQL and PostgreSQL, with their formats and the decimal digits that they always keep.
FLOATS = {"float": ("f", 6), "real": ("f", 6)} | dict.fromkeys(["double", "double precision", "affinity", "real affinity"], ("d", 15))
SQLITE_KINDS = ("affinity", "real affinity", "text affinity", "blob affinity")
NUMBER = re.compile(r"\s*[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?\s*", re.ASCII)
FRACTION = re.compile(r":\d\d\.(\d+)", re.ASCII)
TIME_OF_DAY = re.compile(r"\d[ T](\d\d?:[\d:.]+)", re.ASCII)


def affinity(declared: str) -> str:
    """Returns how a column of SQLite stores numbers; `affinity` means as doubles unless they are integers."""
    if "int" in declared:
        return "affinity"
    if any(word in declared for word in ("char", "clob", "text")):
        return "text affinity"
    if not declared or "blob" in declared:
        return "blob affinity"
    return "real affinity" if any(word in declared for word in ("real", "floa", "doub")) else "affinity"


def postgres_precision(declared: str) -> tuple[str, int | None]:
    """Returns the name and the decimal places of a type such as `numeric(9,2)[]`, or of its elements."""
    name = re.sub(r"\(.*\)|\[\]", "", declared)
    if (size := re.search(r"(-?\d+)\)", declared)) and name.startswith(("numeric", "time")):
        return name, int(size[1])
    return name, {"smallint": 0, "integer": 0, "bigint": 0, "money": 2}.get(name)


def fits_float(value: int | float | decimal.Decimal, form: str, digits: int) -> bool:
    """Returns whether a binary type stores the value, or a number that prints as the value."""
    try:
        stored = struct.unpack(form, struct.pack(form, float(value)))[0]
    except OverflowError:
        return False
    return bool(stored == value or decimal.Decimal(f"{stored:.{digits}g}") == decimal.Decimal(str(value)))


def prints_as_number(text: str, kind: str) -> bool:
    """Returns whether a text is unchanged after SQLite has stored it as a number."""
    number = float(text)
    return text == (str(int(number)) if kind == "affinity" and number.is_integer() else repr(number))


def is_plain_integer(text: str) -> bool:
    return re.fullmatch(r"0|-?[1-9]\d*", text) is not None


def text_loses_digits(text: str, kind: str, scale: int | None) -> bool:
    """Returns whether a column would round the number or the time that a text spells."""
    if kind == "date":
        return bool((time := TIME_OF_DAY.search(text)) and time[1].strip("0:."))
    if kind.startswith(("time", "datetime")):
        return bool((fraction := FRACTION.search(text)) and fraction[1][6 if scale is None else scale:].strip("0"))
    if NUMBER.fullmatch(text) is None:
        return False
    return not prints_as_number(text, kind) if kind in SQLITE_KINDS else loses_digits(decimal.Decimal(text), kind, scale)


def loses_digits(value: Any, kind: str, scale: int | None) -> bool:
    """Returns whether a column with the given type and decimal places would round a value."""
    if isinstance(value, datetime.datetime) and kind == "date":
        return value.time() != datetime.time()
    if isinstance(value, datetime.datetime) and kind.split(" ")[0] == "time":
        return True
    if isinstance(value, datetime.datetime | datetime.time):
        return scale is not None and value.microsecond % 10 ** (6 - min(scale, 6)) != 0
    if isinstance(value, str):
        return text_loses_digits(value, kind, scale)
    if not isinstance(value, int | float | decimal.Decimal) or not math.isfinite(value):
        # SQLite stores NULL for NaN.
        return value != value and kind in SQLITE_KINDS
    if scale is not None and fractions.Fraction(str(value)) * fractions.Fraction(10) ** scale % 1:
        return True
    if kind in ("text affinity", "numeric"):
        return isinstance(value, float) and float(f"{value:.15g}") != value
    if kind == "boolean":
        return value not in (0, 1)
    is_integer = kind == "affinity" and value == int(value) and abs(int(value)) < 2**63
    return kind in FLOATS and not is_integer and not fits_float(value, *FLOATS[kind])


def first_rounded(column: pa.Array, kind: str, scale: int | None, is_key: bool = False) -> Any:
    """Returns the first value that the database's column would round, or None."""
    types = pa.types
    if types.is_list(column.type):
        return first_rounded(column.flatten(), kind, scale) if kind not in SQLITE_KINDS else None
    if types.is_integer(column.type):
        may_round = kind in FLOATS and kind != "affinity" or kind == "boolean"
    elif types.is_floating(column.type):
        may_round = scale is not None or kind in ("float", "real", "numeric", "boolean", *SQLITE_KINDS)
    elif types.is_string(column.type):
        is_time = kind.startswith(("time", "date"))
        if is_key and scale == 0 and not is_time:
            # The keys '7' and '07' would become one.
            return next((text for text in column.to_pylist() if NUMBER.fullmatch(text or "") and not is_plain_integer(text)), None)
        may_round = is_time or scale is not None or kind in FLOATS
    else:
        may_round = types.is_decimal(column.type) or types.is_timestamp(column.type) or types.is_time(column.type)
    return next((value for value in column.to_pylist() if loses_digits(value, kind, scale)), None) if may_round else None
