"""Resumes the checkpoints of Tests/Released/5b432a24, and checks the SQL options of that release.

Running this file as a program, with pyarrow and the release's binary, recorded the checkpoints.
"""

import collections
import datetime
import decimal
import json
import pathlib
import socket
import subprocess
import tarfile
import tempfile

import harness
import serving
from limits import WAIT_SECONDS

RELEASE = harness.ROOT / "Tests/Released/5b432a24"
STATE = ["--state", "state", "--resume"]
PARQUET_ROWS = 3_000
VALUES = {
    "BOOLEAN": [True, False],
    "INTEGER": [-257, 2**31 - 1],
    "BIGINT": [-2**63, 2**32],
    "DOUBLE": [-1.5, 1e300],
    "DECIMAL(9,2)": ["-0.01", "1234567.89"],
    "DECIMAL(30,4)": ["-1", "12345678901234567890.1234"],
    "TEXT": ["", "more than twelve bytes: é\u0001"],
    "BYTEA": ["\\x", "\\x0001ff"],
    "DATE": ["1969-12-31", "2024-02-29"],
    "TIME": ["00:00:00", "23:59:59.999999"],
    "TIMESTAMP": ["1969-12-31 23:59:59.5", "2024-02-29 12:00:00"],
    "TIMESTAMPTZ": ["1900-01-01 00:00:00+00", "2024-02-29 12:00:00+02"],
    "INTERVAL": ["1 month", "-2 days 00:00:03"],
    "JSON": [{"a": [1]}, [None, "b"]],
    "ROW<x INT, y ROW<day DATE, name TEXT>>": [{"x": 1, "y": {"day": "2024-03-05", "name": "a"}}, {"x": 2}],
    "ARRAY<BIGINT>": [[], [1, None, 2]],
    "MAP<TEXT, DOUBLE>": [{"k": 0.5}, {}],
}
NAMES = [f"c{index}" for index in range(len(VALUES))]
ALL = ", ".join(NAMES)
EXTREMES = ", ".join(f"min({name}) AS min_{name}, max({name}) AS max_{name}" for name in NAMES[:13])
SUMS = ", ".join(f"sum({name}) AS sum_{name}" for name in ["c1", "c4", "c5", "c12"])
WINDOWS = "tumble(t, ts, INTERVAL '1 h')"
QUERIES = [
    f"SELECT {ALL}, count(*) AS n FROM t GROUP BY ALL",
    f"SELECT DISTINCT {ALL} FROM t",
    f"SELECT id % 2 AS k, {EXTREMES}, {SUMS} FROM t GROUP BY 1",
    f"SELECT {EXTREMES}, {SUMS} FROM (FROM t QUALIFY row_number() OVER (PARTITION BY id % 2 ORDER BY id DESC) = 1)",
    f"SELECT x.id AS l, y.id AS r FROM t x LEFT JOIN t y USING ({ALL})",
    "SELECT x.* FROM t x JOIN t y ON x.id + 5 = y.id",
    "SELECT x.* FROM t x JOIN t y ON x.id + 5 = y.id AND y.ts BETWEEN x.ts AND x.ts + INTERVAL '1 h'",
    f"FROM t ORDER BY {', '.join(NAMES[:13])}, id LIMIT 4",
    f"SELECT window_end, {ALL}, count(*) AS n FROM {WINDOWS} GROUP BY ALL",
    f"SELECT window_end, {EXTREMES}, {SUMS}, array_agg(c6 ORDER BY id) AS l FROM {WINDOWS} GROUP BY ALL",
    "SELECT c14.x, c14.y.day, c16['k'] AS k, max(c14.y.name) AS name, sum(c15[1]) AS n FROM t GROUP BY ALL",
    "SELECT e, count(*) AS n FROM t, unnest(c15) u(e) GROUP BY e",
    "SELECT " + ", ".join(f"array_agg({name} ORDER BY id) AS all_{name}" for name in NAMES) + " FROM t",
    "SELECT date_trunc('month', c11) AS m, year(c8) AS y, strftime(c10, '%F') AS f, c8 + c12 AS d, count(*) AS n FROM t GROUP BY ALL",
    "SELECT a.y, e, count(*) AS n FROM t JOIN 'inferred.jsonl' i ON t.id % 2 = i.k, unnest(l) u(e) GROUP BY ALL",
]


def table(options=""):
    columns = ", ".join(f"{name} {kind}" for name, kind in zip(NAMES, VALUES, strict=True))
    return f"CREATE TABLE t (id BIGINT, ts TIMESTAMPTZ, {columns}, WATERMARK FOR ts AS ts) WITH (path = 'rows.jsonl'{options});\n"


def append(folder, numbers):
    with (folder / "rows.jsonl").open("a") as file:
        for number in numbers:
            row = {name: [*values, None][number % 3] for name, values in zip(NAMES, VALUES.values(), strict=True)}
            file.write(json.dumps({"id": number, "ts": f"2024-01-01 00:00:{number:02}Z"} | row) + "\n")


def weir(folder, *arguments):
    done = subprocess.run([harness.WEIR, *arguments], cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
    assert done.returncode == 0, done.stdout + done.stderr[-3000:]
    return done.stderr


def run(folder, program, *options):
    return weir(folder, "run", program, *STATE, "--until-idle", "300ms", *options)


def records(folder, pattern):
    return [json.loads(line) for path in folder.glob(pattern) for line in path.read_text().splitlines()]


class ReleasedState(harness.WithDirectory):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with tarfile.open(RELEASE / "data.tar.xz") as archive:
            archive.extractall(cls.directory)

    def test_names_signatures_and_fingerprints_are_unchanged(self):
        for program, options in (("signatures.sql", []), ("signatures.fl", ["--parallelism", "2", "--processes", "2"])):
            self.assertNotRegex(run(self.directory, RELEASE / program, *options), "changed since checkpoint|has no state for")

    def test_every_type_is_restored_as_a_key_and_as_a_value(self):
        append(self.directory, range(5, 9))

        run(self.directory, "types.sql", "--drain", "--parallelism", "3", "--processes", "2")

        weir(self.directory, "sql", table() + "".join(f"COPY ({query}) TO 'batch-{index}.jsonl';" for index, query in enumerate(QUERIES)))
        for index, query in enumerate(QUERIES):
            changes = records(self.directory, f"out/{index}/part-*")
            added, removed = (collections.Counter(json.dumps(row[side]) for row in changes if row[side]) for side in ("after", "before"))
            # The resumed stream keeps the JSON text of a structure, whereas a batch query adds the missing member.
            rows = map(json.dumps, records(self.directory, f"batch-{index}.jsonl"))
            expected = collections.Counter(row.replace('{"x": 2, "y": null}', '{"x": 2}') for row in rows)
            self.assertTrue(expected, query)
            self.assertEqual(added, expected + removed, query)

    def test_a_stream_resumes_inside_a_nested_parquet_file(self):
        self.assertIn(len(records(self.directory, "copied/part-*")), range(1, PARQUET_ROWS))

        weir(self.directory, "run", RELEASE / "parquet.fl", *STATE)

        self.assertEqual(sorted(records(self.directory, "copied/part-*")), list(range(PARQUET_ROWS)))

    def test_every_sql_option_is_still_accepted(self):
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        for program, options in (("file-options.sql", []), ("stream-options.sql", [f"-Dbrokers=127.0.0.1:{port}"])):
            self.assertNotIn("error", weir(self.directory, "check", RELEASE / "offered" / program, *options))


def record_parquet(folder):
    import pyarrow
    import pyarrow.parquet

    moment = datetime.datetime(2024, 2, 29, 12, 0, 0, 500)
    leaves = {"flag": True, "float": 1e21, "nan": float("nan"), "decimal": decimal.Decimal("1.50"), "text": 'é"\n/', "bytes": b"ab",
              "date": moment.date(), "time": moment.time(), "local": moment, "instant": moment.replace(tzinfo=datetime.UTC)}
    rows = pyarrow.Table.from_pylist([{"n": n, "list": [[leaves, None], [], None][n % 3], "row": {"lists": [[1, 2], []]}} | leaves
                                      for n in range(PARQUET_ROWS)])
    maps = pyarrow.array([[(1, "a"), (2, None)]] * PARQUET_ROWS, pyarrow.map_(pyarrow.int32(), pyarrow.string()))
    pyarrow.parquet.write_table(rows.append_column("map", maps), folder / "nested.parquet", compression="none", use_dictionary=False)
    command = [harness.WEIR, "run", RELEASE / "parquet.fl", *STATE, "--checkpoint-interval", "20ms", "--parallelism", "1", "-Dwork=3000"]
    with subprocess.Popen(command, cwd=folder) as running:
        serving.eventually(lambda: records(folder, "copied/part-*"), "a part is committed")
        running.terminate()


def record(folder):
    (folder / "empty.jsonl").touch()
    (folder / "names.csv").write_text("n,name\n1,one\n")
    (folder / "inferred.jsonl").write_text('{"k": 1, "a": {"y": "2024-01-01"}, "l": [1.5, 2]}\n')
    copies = "".join(f"COPY ({query}) TO 'out/{index}' (format = 'debezium-json');\n" for index, query in enumerate(QUERIES))
    (folder / "types.sql").write_text(table(", follow = true") + copies)
    append(folder, range(5))
    run(folder, "types.sql", "--parallelism", "2")
    for program in ("signatures.sql", "signatures.fl"):
        run(folder, RELEASE / program, "--parallelism", "1")
    record_parquet(folder)
    with tarfile.open(RELEASE / "data.tar.xz", "w:xz") as archive:
        for path in sorted(folder.iterdir()):
            archive.add(path, path.name)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(pathlib.Path(directory))
