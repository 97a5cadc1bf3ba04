"""The calls of asynchronous functions. Other functions do not pay for the import of asyncio."""

import asyncio
import functools
import time
from collections.abc import Iterable
from typing import Any

from weir._functions import FATAL, Function, pause
from weir._loading import describe


@functools.cache
def event_loop() -> asyncio.AbstractEventLoop:
    """Returns the loop that lasts as long as the process, so that a class can keep its connections."""
    return asyncio.new_event_loop()


def construct(found: type) -> Any:
    """Constructs a class in the running loop, which the clients of some libraries require."""

    async def run() -> Any:
        return found()

    return event_loop().run_until_complete(run())


def call_concurrently(function: Function, rows: Iterable[tuple[Any, ...]], count: int) -> None:
    function.values = [None] * count
    pending = ((row, arguments) for row, arguments in enumerate(rows) if row not in function.errors)

    async def work() -> None:
        for row, arguments in pending:
            await call(function, row, arguments)

    async def run() -> None:
        await asyncio.gather(*(work() for _ in range(min(function.concurrency, count))))

    event_loop().run_until_complete(run())


async def call(function: Function, row: int, arguments: tuple[Any, ...]) -> None:
    for attempt in range(function.retries + 1):
        started = time.monotonic()
        try:
            function.values[row] = await asyncio.wait_for(function.call(*arguments), function.timeout)
            return
        except FATAL:
            raise
        except (Exception, asyncio.CancelledError) as error:
            if attempt == function.retries:
                is_late = isinstance(error, asyncio.TimeoutError) and time.monotonic() - started >= function.timeout
                function.errors[row] = (
                    f"did not return within its timeout of {function.timeout:g} s" if is_late else f"raised {describe(error)}"
                )
                return
        finally:
            function.attempts += 1
        await asyncio.sleep(pause(attempt))
