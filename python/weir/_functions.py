"""The calls of plain and vectorised functions."""

import functools
import importlib
import inspect
import itertools
import json
import time
from collections.abc import Callable, Iterable
from typing import Any

import pyarrow as pa

from weir._loading import describe, load
from weir._values import RANGE_ERRORS, Converter, json_text, python_values
from weir._wire import Header, Parts, Reader, UsageError, arrow_type, write_column

FIRST_PAUSE_SECONDS = 0.1
PAUSE_SECONDS_LIMIT = 2.0
# These exceptions do not depend on the row, so they fail the job instead.
FATAL = (MemoryError, ImportError, UsageError)


@functools.cache
def instance(target: str) -> Any:
    """Returns a function, or the only instance of a class."""
    found = load(target)
    if not inspect.isclass(found):
        return found
    if not any("__call__" in vars(base) for base in found.__mro__):
        raise UsageError(f"the class {found.__name__} needs the method __call__")
    return importlib.import_module("weir._awaiting").construct(found) if inspect.iscoroutinefunction(found.__call__) else found()


def pause(attempt: int) -> float:
    return float(min(FIRST_PAUSE_SECONDS * 2**attempt, PAUSE_SECONDS_LIMIT))


class Function:
    def __init__(self, definition: Header) -> None:
        self.call = instance(definition["target"])
        self.parameters: list[Any] = definition["parameters"]
        self.kinds = [arrow_type(parameter) for parameter in self.parameters]
        self.result = Converter(definition["returns"])
        self.is_vectorized: bool = definition["vectorized"]
        # A step of FluentAI exchanges the values of JSON, and SQL exchanges its text.
        self.parses_json: bool = definition["records"]
        self.writes_json = self.parses_json and definition["returns"] == "JSON"
        self.concurrency: int = definition["concurrency"]
        self.retries: int = definition["retries"]
        self.timeout: float = definition["timeout"] / 1000
        self.is_async = inspect.iscoroutinefunction(self.call) or inspect.iscoroutinefunction(type(self.call).__call__)
        self.values: list[Any] = []
        self.errors: dict[int, str] = {}
        self.attempts = 0
        if self.is_async and self.is_vectorized:
            raise UsageError("a vectorised function cannot be asynchronous")
        if self.concurrency > 1 and not self.is_async and definition["concurrent"]:
            raise UsageError("the option concurrency needs a function that is defined with async def")
        self.check_signature()

    def check_signature(self) -> None:
        try:
            signature = inspect.signature(self.call)
        except (TypeError, ValueError):
            return
        try:
            signature.bind(*self.parameters)
        except TypeError as error:
            raise UsageError(f"it is called with {len(self.parameters)} argument(s), but its parameters are {signature}") from error

    def progress(self) -> int:
        """Returns a number that changes whenever a call ends."""
        return len(self.values) + self.attempts

    def run(self, count: int, body: Reader) -> tuple[Header, Parts]:
        self.values, self.errors = [], {}
        columns = [body.column(kind) for kind in self.kinds]
        if self.is_vectorized:
            if self.parses_json:
                columns = [self.inferred(self.arguments(column, "JSON")) for column in columns]
            pieces = self.bisect(columns, 0, count)
            result = pieces[0] if len(pieces) == 1 else pa.concat_arrays(pieces)
        else:
            lists = [self.arguments(column, parameter) for column, parameter in zip(columns, self.parameters, strict=True)]
            rows = zip(*lists, strict=True) if lists else itertools.repeat((), count)
            if self.is_async:
                importlib.import_module("weir._awaiting").call_concurrently(self, rows, count)
            else:
                self.call_each(rows)
            result = self.converted(self.values)
        parts: Parts = []
        write_column(result, parts)
        return {"errors": sorted(self.errors.items())}, parts

    @staticmethod
    def inferred(values: list[Any]) -> pa.Array:
        try:
            return pa.array(values)
        except (pa.ArrowException, OverflowError) as error:
            raise UsageError(f"the values of an argument of a vectorised function must have one type: {error}") from error

    def arguments(self, column: pa.Array, description: Any) -> list[Any]:
        if self.parses_json:
            return list(json.loads(f"[{','.join(text or 'null' for text in column.to_pylist())}]"))
        try:
            return python_values(column, description)
        except RANGE_ERRORS:
            values: list[Any] = [None] * len(column)
            for row in range(len(column)):
                try:
                    values[row] = python_values(column.slice(row, 1), description)[0]
                except RANGE_ERRORS as error:
                    self.errors[row] = f"cannot receive its argument, which only a vectorised function can: {error}"
            return values

    def call_each(self, rows: Iterable[tuple[Any, ...]]) -> None:
        call, append, errors = self.call, self.values.append, self.errors
        if errors:
            def call(*arguments: Any) -> Any:
                return None if len(self.values) in errors else self.call(*arguments)
        for arguments in rows:
            try:
                append(call(*arguments))
            except FATAL:
                raise
            except Exception as error:
                try:
                    append(self.retry(call, arguments, error))
                except FATAL:
                    raise
                except Exception as last:
                    errors[len(self.values)] = f"raised {describe(last)}"
                    append(None)

    def retry(self, call: Callable[..., Any], arguments: Iterable[Any], error: Exception) -> Any:
        for attempt in range(self.retries):
            self.attempts += 1
            time.sleep(pause(attempt))
            try:
                return call(*arguments)
            except FATAL:
                raise
            except Exception as later:
                error = later
        raise error

    def column(self, values: list[Any]) -> pa.Array:
        return self.result.column([None if value is None else json_text(value) for value in values] if self.writes_json else values)

    def converted(self, values: list[Any]) -> pa.Array:
        try:
            return self.column(values)
        except RANGE_ERRORS:
            for row, value in enumerate(values):
                try:
                    self.column([value])
                except RANGE_ERRORS as error:
                    self.errors[row], values[row] = f"returned a value that does not fit its type: {describe(error)}", None
            return self.column(values)

    def call_vectorized(self, columns: list[pa.Array]) -> pa.Array:
        try:
            returned = self.call(*columns)
        except FATAL:
            raise
        except Exception as error:
            returned = self.retry(self.call, columns, error)
        if not self.writes_json:
            return self.result.adapted(returned)
        return self.column(returned.to_pylist() if isinstance(returned, pa.Array | pa.ChunkedArray) else list(returned))

    def bisect(self, columns: list[pa.Array], start: int, count: int) -> list[pa.Array]:
        """Calls a vectorised function, and calls it with fewer rows until each exception belongs to one row."""
        self.attempts += 1
        try:
            result = self.call_vectorized([column if count == len(column) else column.slice(start, count) for column in columns])
        except FATAL:
            raise
        except Exception as error:
            if count == 1:
                self.errors[start] = f"raised {describe(error)}"
                return [pa.nulls(1, self.result.kind)]
        else:
            if len(result) != count:
                raise UsageError(f"it returned {len(result)} values for {count} rows")
            return [result]
        return self.bisect(columns, start, count // 2) + self.bisect(columns, start + count // 2, count - count // 2)
