"""The interfaces of Python sources and sinks, and the two classes that Weir ships.

Weir embeds this package, so it needs no installation. A class does not have to inherit from these protocols.
"""

from weir.database import Database
from weir.delta import Delta
from weir.interfaces import Queue, Rows, Sink, Source, Table, TransactionalSink, TransientError, UpsertSink

__all__ = ["Database", "Delta", "Queue", "Rows", "Sink", "Source", "Table", "TransactionalSink", "TransientError", "UpsertSink"]
