"""The interfaces of Python sources and sinks, and the two classes that Weir ships.

Weir embeds this package, so it needs no installation. A class does not have to inherit from these protocols.
"""

import importlib
from typing import TYPE_CHECKING, Any

from weir.interfaces import Queue, Rows, Sink, Source, Table, TransactionalSink, TransientError, UpsertSink

if TYPE_CHECKING:
    from weir.database import Database
    from weir.delta import Delta

__all__ = ["Database", "Delta", "Queue", "Rows", "Sink", "Source", "Table", "TransactionalSink", "TransientError", "UpsertSink"]


def __getattr__(name: str) -> Any:
    """Imports a class at its first use, so that other processes start sooner."""
    if name not in ("Database", "Delta"):
        raise AttributeError(f"module 'weir' has no attribute '{name}'")
    return getattr(importlib.import_module(f"weir.{name.lower()}"), name)
