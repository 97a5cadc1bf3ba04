"""A connection to a database, with the differences between drivers and dialects."""

import contextlib
import importlib
import sys
from collections.abc import Iterator
from typing import Any

from weir._options import typed
from weir._wire import UsageError
from weir.interfaces import TransientError

# The drivers that the tests run, with their dialects.
DRIVERS = {
    "pymysql": "mysql", "mysql.connector": "mysql", "psycopg": "postgres", "psycopg2": "postgres", "adbc_driver_postgresql": "postgres",
    "sqlite3": "sqlite", "adbc_driver_sqlite": "sqlite",
}
DIALECTS = ("mysql", "postgres", "sqlite", "standard")
MYSQL_TRANSIENT_CODES = {
    # The server is unreachable or busy, or the connection is lost.
    *(1040, 1053, 1158, 1159, 1160, 1161, 1203, 1317, 1927, 2002, 2003, 2005, 2006, 2013, 2055, 4031),
    # The transaction has lost a conflict, or has waited too long for a lock.
    *(1205, 1213, 3101),
    # The server is read-only or has left its cluster, as during a failover.
    *(1047, 1290, 1792, 1836, 3100),
}
# The same conditions as prefixes of SQLSTATE.
TRANSIENT_STATES = ("08", "25006", "40001", "40P01", "55P03", "57P01", "57P02", "57P03")


class Connection:
    def __init__(self, properties: dict[str, str]) -> None:
        self.module = properties.pop("driver").removesuffix(".dbapi")
        self.dialect = properties.pop("dialect", DRIVERS.get(self.module, ""))
        if self.dialect not in DIALECTS:
            problem = f"'{self.dialect}' is not a dialect" if self.dialect else f"the driver {self.module} has not been tested"
            raise UsageError(f"{problem}; set the property dialect to mysql, postgres, sqlite or standard")
        self.is_adbc = self.module.startswith("adbc_")
        self.driver = importlib.import_module(self.module)
        if self.is_adbc or not hasattr(self.driver, "paramstyle"):
            self.driver = importlib.import_module(f"{self.module}.dbapi")
        arguments = [properties.pop("uri")] if "uri" in properties else []
        with self.classifying():
            self.connection = self.driver.connect(*arguments, **typed(properties, self.driver.connect))
        if self.dialect == "mysql":
            # Otherwise the server may cut a value that does not fit, replace 0 with a generated key, and shift times by its zone.
            modes = "STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO"
            self.execute(f"SET time_zone = '+00:00', sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), '{modes}')")
        elif self.dialect == "postgres":
            self.execute("SET TIME ZONE 'UTC'")
            self.commit()

    def errors(self, *names: str) -> tuple[type[Exception], ...]:
        """Returns those of the standard exception classes that the driver has."""
        return tuple(getattr(self.driver, name) for name in names if hasattr(self.driver, name))

    def is_transient(self, error: Exception) -> bool:
        first = error.args[0] if error.args else None
        if self.dialect == "sqlite":
            return str(getattr(error, "sqlite_errorname", "")).startswith("SQLITE_BUSY")
        # ODBC has the state as its first argument.
        state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or (first if self.module == "pyodbc" else "")
        if isinstance(state, str) and state.startswith(TRANSIENT_STATES):
            return True
        if self.dialect != "mysql":
            return isinstance(error, self.errors("OperationalError", "InterfaceError"))
        code = getattr(error, "errno", first)
        # A driver has no code of the server for a connection that it already knows to be closed.
        is_closed = (code, type(error).__name__) in ((0, "InterfaceError"), (-1, "OperationalError"))
        return is_closed or isinstance(code, int) and code in MYSQL_TRANSIENT_CODES

    @contextlib.contextmanager
    def classifying(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            if self.is_transient(error):
                raise TransientError(str(error)) from error
            raise

    @contextlib.contextmanager
    def cursor(self, is_streaming: bool = False) -> Iterator[Any]:
        """Opens a cursor, which fetches the rows gradually if it is streaming and the driver can."""
        with self.classifying():
            if is_streaming and self.module in ("psycopg", "psycopg2"):
                cursor = self.connection.cursor(name="weir", withhold=self.connection.autocommit)
            else:
                unbuffered = getattr(getattr(self.driver, "cursors", None), "SSCursor", None)
                cursor = self.connection.cursor(*[unbuffered] * (is_streaming and unbuffered is not None))
            try:
                yield cursor
            finally:
                # After a failure, the error of closing would hide the cause.
                with contextlib.suppress(*[Exception] * (sys.exception() is not None)):
                    cursor.close()

    def quoted(self, name: str) -> str:
        # SQLite would read an unknown name in double quotes as a string.
        quote = "`" if self.dialect in ("mysql", "sqlite") else '"'
        return quote + name.replace(quote, quote * 2) + quote

    def statement(self, text: str) -> str:
        """Replaces each NUL character with the driver's placeholder."""
        style = "dollar" if self.is_adbc and self.dialect == "postgres" else self.driver.paramstyle
        form = {"qmark": "?", "format": "%s", "pyformat": "%s", "dollar": "${}"}.get(style, ":{}")
        first, *rest = (text.replace("%", "%%") if form == "%s" and self.module != "mysql.connector" else text).split("\0")
        return first + "".join(form.format(number) + part for number, part in enumerate(rest, 1))

    def execute(self, text: str, *arguments: Any) -> list[Any]:
        with self.cursor() as cursor:
            if arguments:
                cursor.execute(self.statement(text), arguments)
            else:
                cursor.execute(text)
            return list(cursor.fetchall()) if cursor.description else []

    def execute_many(self, text: str, rows: Any) -> int:
        """Runs a statement for each row, and returns the number of changed rows."""
        with self.cursor() as cursor:
            cursor.executemany(self.statement(text), rows)
            return int(cursor.rowcount)

    def commit(self) -> None:
        with self.classifying():
            self.connection.commit()

    def rollback(self) -> None:
        with self.classifying():
            self.connection.rollback()
