"""The properties of a written table that decide whether it would change a value or merge two keys."""

import dataclasses

from weir._connection import Connection
from weir._rounding import affinity, postgres_precision
from weir._wire import UsageError
from weir.interfaces import Table


@dataclasses.dataclass
class Target:
    # The type and the decimal places of each column, by its name in lower case.
    scales: dict[str, tuple[str, int | None]] = dataclasses.field(default_factory=dict)
    # Whether a row can conflict with one that has another key, as through a collation or an index on a prefix.
    merges_keys: bool = False


def describe(connection: Connection, table: Table, name: str) -> Target:
    """Examines the table with the given quoted name, and refuses it if it cannot be written safely."""
    key = {column.lower() for column in table.primary_key}
    match connection.dialect:
        case "mysql":
            return describe_mysql(connection, table, name, key)
        case "postgres":
            return describe_postgres(connection, name, key)
        case "sqlite":
            return describe_sqlite(connection, table)
    return Target(merges_keys=True)


def describe_sqlite(connection: Connection, table: Table) -> Target:
    name = table.properties["table"].split(".")[-1]
    columns = connection.execute("SELECT name, lower(type) FROM pragma_table_info(\0)", name)
    query = "SELECT 1 FROM pragma_index_list(\0) l, pragma_index_xinfo(l.name) c WHERE l.`unique` AND upper(c.coll) <> 'BINARY'"
    return Target({column.lower(): (affinity(kind), None) for column, kind in columns}, bool(connection.execute(query, name)))


def describe_postgres(connection: Connection, name: str, key: set[str]) -> Target:
    # A domain has the precision and the equality of its base type.
    query = """SELECT attname::TEXT, CASE typtype WHEN 'd' THEN format_type(typbasetype, typtypmod) ELSE format_type(atttypid, atttypmod)
               END FROM pg_attribute JOIN pg_type t ON t.oid = atttypid WHERE attrelid = to_regclass(\0::TEXT)"""
    scales = {column.lower(): postgres_precision(kind) for column, kind in connection.execute(query, name)}
    query = """SELECT 1 FROM pg_index JOIN pg_collation c ON c.oid = ANY (indcollation)
               WHERE indrelid = to_regclass(\0::TEXT) AND indisunique AND NOT collisdeterministic"""
    has_citext = any(kind.endswith("citext") for column, (kind, _) in scales.items() if column in key)
    return Target(scales, has_citext or bool(connection.execute(query, name)))


def describe_mysql(connection: Connection, table: Table, name: str, key: set[str]) -> Target:
    *database, own_name = table.properties["table"].split(".")
    place, names = "WHERE table_schema = COALESCE(NULLIF(\0, ''), DATABASE()) AND table_name = \0", ("".join(database), own_name)
    engines = "SELECT transactions FROM information_schema.tables JOIN information_schema.engines USING (engine) "
    if [row[0] for row in connection.execute(engines + place, *names)] == ["NO"]:
        raise UsageError(f"the table {name} has no transactions; run ALTER TABLE {name} ENGINE = InnoDB")
    connection.execute(f"SELECT 1 FROM {name} WHERE 1 = 0")
    target, counters = Target(), set()
    described = "column_name, collation_name, data_type, COALESCE(numeric_scale, datetime_precision), extra"
    for column, collation, kind, scale, extra in connection.execute(f"SELECT {described} FROM information_schema.columns {place}", *names):
        target.scales[column.lower()] = (kind, scale if scale is None else int(scale))
        target.merges_keys |= column.lower() in key and bool(collation) and not collation.endswith(("nopad_bin", "0900_bin"))
        counters |= {column.lower()} if "auto_increment" in extra else set()
    indexes: dict[str, set[str]] = {}
    query = f"SELECT index_name, column_name, sub_part FROM information_schema.statistics {place} AND non_unique = 0"
    for index, column, prefix in connection.execute(query, *names):
        # The part of an index that is an expression has no column.
        indexes.setdefault(index, set()).add((column or "").lower())
        target.merges_keys |= prefix is not None
    if key and key not in indexes.values():
        raise UsageError(f"the table {name} needs a primary key or a unique index on ({', '.join(table.primary_key)})")
    written = {column.lower() for column in table.schema.names} if table.schema else set()
    for index, columns in indexes.items():
        is_rival = bool(columns & written) and not key <= columns
        # An upsert changes the row of the first index that has a conflict, and the primary key comes first.
        if key and is_rival and indexes.get("PRIMARY") != key:
            raise UsageError(f"a conflict in the unique index {index} of {name} would overwrite another row; upsert by its primary key")
        target.merges_keys |= is_rival or not key <= columns and not columns & counters
    return target
