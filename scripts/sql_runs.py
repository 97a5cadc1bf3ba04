"""Runs SQL in Weir and in DuckDB, and compares the results. `scripts/setup --sql` installs DuckDB and the TPC-H generator."""
import datetime
import decimal
import math
import pathlib
import re
import subprocess
from collections.abc import Sequence
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent
TPCH_TABLES = ("customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier")
MARKER = "end_of_result"
RUN_SECONDS_LIMIT = 600
CELL = re.compile(r'("(?:[^"]|"")*"|[^,\n]*)([,\n])')
ESCAPED_FORMULA = re.compile(r"^'(?='*[-=+@\t\r].)", re.DOTALL)

Row = list[str | None]


def parse_csv(text: str) -> list[Row]:
    """An empty cell is NULL unless it is quoted, which Python's csv module cannot tell."""
    rows: list[Row] = [[]]
    for cell, end in CELL.findall(text.replace("\r\n", "\n")):
        rows[-1].append(ESCAPED_FORMULA.sub("", cell[1:-1].replace('""', '"')) if cell.startswith('"') else cell or None)
        if end == "\n":
            rows.append([])
    return rows[:-1]


def run_weir(command: Sequence[str], setup: str, queries: Sequence[str], has_header: bool = False) -> list[list[Row] | str]:
    """Returns the rows or the error message of each query. A new process continues after a query that fails."""
    results: list[list[Row] | str] = []
    while len(results) < len(queries):
        script = "".join(f"{query.strip().rstrip(';')};\nSELECT 1 AS {MARKER};\n" for query in queries[len(results):])
        done = subprocess.run([*command, "--format", "csv", "-"], input=f"{setup}\nSELECT 1 AS {MARKER};\n{script}",
                              capture_output=True, text=True, timeout=RUN_SECONDS_LIMIT)
        outputs = re.split(rf"(?m)^{MARKER}\r?\n1\r?\n\n?", done.stdout)[:-1]
        if not outputs:
            raise SystemExit(f"the statements before the first query failed: {done.stderr[:2000]}")
        results += [parse_csv(output)[0 if has_header else 1:] for output in outputs[1:]]
        if done.returncode != 0:
            results.append(f"exit code {done.returncode}: {done.stderr.strip()[:600]}")
    return results


def connect_duckdb(setup: str) -> Any:
    import duckdb  # type: ignore[import-not-found, unused-ignore]

    connection = duckdb.connect()
    connection.execute("SET integer_division = true; SET default_null_order = 'nulls_last_on_asc_first_on_desc'")
    connection.execute(setup)
    return connection


def cell_text(value: object) -> str | None:
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, float) and math.isnan(value):
        return "NaN"
    if isinstance(value, datetime.datetime):
        return value.isoformat(" ")
    return None if value is None else format(value, "f") if isinstance(value, decimal.Decimal) else str(value)


def run_duckdb(connection: Any, query: str) -> list[Row]:
    return [[cell_text(value) for value in row] for row in connection.execute(query).fetchall()]


def number(cell: str | None) -> float | None:
    try:
        return None if cell is None or cell == "NaN" else float(cell)
    except ValueError:
        return None


def are_equal(left: Row, right: Row) -> bool:
    def is_close(one: str | None, other: str | None) -> bool:
        first, second = number(one), number(other)
        return first is not None and second is not None and math.isclose(first, second, rel_tol=1e-11, abs_tol=1e-11)

    return len(left) == len(right) and all(one == other or is_close(one, other) for one, other in zip(left, right, strict=True))


def sort_key(row: Row) -> list[tuple[int, float, str]]:
    return [(0, 0, "") if cell is None else (2, 0, cell) if (value := number(cell)) is None else (1, float(f"{value:.8g}"), "")
            for cell in row]


def difference(found: list[Row] | str, expected: list[Row], is_ordered: bool) -> str | None:
    """Describes the first difference between two results, or returns None if there is none."""
    if isinstance(found, str):
        return found
    if len(found) != len(expected):
        return f"{len(found)} rows instead of {len(expected)}"
    if not is_ordered:
        found, expected = sorted(found, key=sort_key), sorted(expected, key=sort_key)
    return next((f"{one} instead of {other}" for one, other in zip(found, expected, strict=True) if not are_equal(one, other)), None)


def tpch_data(directory: pathlib.Path, scale: str, extension: str) -> pathlib.Path:
    """Returns the folder with the TPC-H tables, which are generated if they are missing."""
    folder = directory / scale
    if not all((folder / f"{table}.{extension}").exists() for table in TPCH_TABLES):
        generator = ROOT / ".build/sql/bin/tpchgen-cli"
        subprocess.run([str(generator), extension, "-s", scale, f"--output-dir={folder}"], check=True)
    return folder


def views(files: Sequence[pathlib.Path]) -> str:
    return "".join(f"CREATE VIEW {file.stem} AS SELECT * FROM '{file}';\n" for file in files)


def tpch_views(directory: pathlib.Path, scale: str, extension: str) -> str:
    """CSV columns are declared with the types of the Parquet files."""
    folder = tpch_data(directory, scale, extension)
    if extension == "parquet":
        return views([folder / f"{table}.parquet" for table in TPCH_TABLES])
    typed = connect_duckdb(tpch_views(directory, "0.01", "parquet"))
    text = ""
    for table in TPCH_TABLES:
        columns = ", ".join(f"'{name}': '{kind}'" for name, kind, *_ in typed.execute(f"DESCRIBE {table}").fetchall())
        text += f"CREATE VIEW {table} AS SELECT * FROM read_csv('{folder / table}.csv', header = true, columns = {{{columns}}});\n"
    return text


def numbered_queries(folder: pathlib.Path) -> dict[str, str]:
    return {file.stem: file.read_text() for file in sorted(folder.glob("[0-9][0-9].sql"))}
