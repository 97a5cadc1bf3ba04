"""Checks the types that SQL writes to Parquet, and the errors in its rows.

Running this file as a program, with the binary of release 5b432a24, recorded Tests/Released/wide-parquet.
"""

import json
import pathlib
import re
import subprocess
import tarfile
import tempfile

import harness
import test_file_output

ARCHIVE = harness.ROOT / "Tests/Released/wide-parquet/checkpoint.tar.xz"
PERIODS = harness.ROOT / "Tests/ParquetTests/Fixtures/periods.parquet"
COLUMNS = "a SMALLINT, b UINTEGER, c REAL, d UUID, e ARRAY<TINYINT>"
RECORD = {"a": -7, "b": 2**32 - 1, "c": 4.7, "d": "f0112233-4455-6677-8899-aabbccddeeff", "e": [1, None]}
OUTPUT = f"CREATE TABLE o ({COLUMNS}) WITH (path = 'out', format = 'parquet');"
STREAM = f"CREATE TABLE i ({COLUMNS}) WITH (path = 'in.jsonl', follow = true); {OUTPUT} INSERT INTO o FROM i"
RUN = ["run", "copy.sql", "--state", "state", "--resume", "--until-idle", "300ms"]
NARROW = ["INT_16", "UINT_32", "FLOAT", "FIXED", "INT_8"]
WIDE = ["INT32", "INT64", "DOUBLE", "UTF8", "JSON"]


def leaf_types(path):
    """Returns the converted type, or otherwise the physical type, of each leaf in a file's Thrift schema."""
    physical = {1: "INT32", 2: "INT64", 4: "FLOAT", 5: "DOUBLE", 7: "FIXED"}
    converted = {0: "UTF8", 13: "UINT_32", 15: "INT_8", 16: "INT_16", 19: "JSON"}
    leaves = re.findall(rb"(?s)\x15(.)(?:\x25|\x15\x20\x15)\x02\x18(?:\x01[a-e]|\x07element)(?:\x25(.))?", path.read_bytes())
    return [converted[second[0] // 2] if second else physical[first[0] // 2] for first, second in leaves]


class ParquetTypes(test_file_output.WithFiles):
    def test_declared_and_cast_types_survive_queries_on_workers(self):
        self.append([RECORD])

        self.weir("sql", "--processes", "2", f"""{OUTPUT} INSERT INTO o FROM 'in.jsonl';
            COPY (SELECT a, max(b) AS b, coalesce(min(c), 0) AS c, d, e FROM 'out' GROUP BY ALL) TO 'grouped.parquet';
            COPY (SELECT a::INT2 AS a, CAST(b AS INT UNSIGNED) AS b, c::FLOAT(24) AS c, d::UUID AS d, e::TINYINT[] AS e
                  FROM 'in.jsonl') TO 'cast.parquet';
            COPY (SELECT a + 1 AS a, coalesce(b, -1) AS b, c::DOUBLE AS c, d::TEXT AS d, e::JSON AS e FROM 'out') TO 'wide.parquet';
            COPY 'out' TO 'legacy.parquet' (legacy_types)""")

        found = {path.stem: leaf_types(path) for path in self.root.glob("*.parquet")}
        self.assertEqual(found, {"grouped": NARROW, "cast": NARROW, "wide": WIDE, "legacy": WIDE})
        self.assertEqual(self.rows("FROM 'grouped.parquet'", "--processes", "2"), [tuple(RECORD.values())])

    def resume_twice(self):
        (self.root / "copy.sql").write_text(STREAM)
        for options in ([], ["--parallelism", "2", "--processes", "2"]):
            self.append([RECORD])
            self.weir(*RUN, *options)
        return [leaf_types(path) for path in self.parts()]

    def test_a_new_stream_keeps_narrow_and_nested_types(self):
        self.assertEqual(self.resume_twice(), [NARROW] * 2)

    def test_a_released_stream_keeps_the_legacy_form(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.root)

        self.assertEqual(self.resume_twice(), [WIDE] * 3)

    def test_the_warning_about_a_duration_or_period_gives_its_conversion(self):
        expected = dict.fromkeys(["s", "ms", "us", "ns"], "00:01:30") | {
            "year": "2024-01-01T00:00:00", "quarter": "2024-01-01T00:00:00", "month": "2024-03-01T00:00:00",
            "week": "2024-03-04T00:00:00", "day": "2024-03-06T00:00:00", "days": "2024-03-06T00:00:00",
            "hour": "2024-03-06T01:00:00", "minute": "2024-03-06T01:02:00", "second": "2024-03-06T01:02:03"}
        for options in ([], ["--processes", "2"]):
            warnings = self.weir("sql", f"FROM '{PERIODS}'", *options).stderr
            advice = dict(re.findall(r"the column '(\w+)'.*; convert (?:them|each value x) with (.*)", warnings))

            self.assertEqual(warnings.count("read as integers"), len(expected) + 2)
            self.assertEqual(self.rows(f"SELECT {advice.pop('trip')} FROM '{PERIODS}', unnest(trip.legs) u(x)"), [("00:01:30",)])
            row = self.rows(f"SELECT {', '.join(advice.values())} FROM '{PERIODS}'")[0]
            self.assertEqual(dict(zip(advice, row, strict=True)), expected)
            self.assertRegex(warnings, r"'fiscal'.* frequency Q-JAN.*\.dt\.to_timestamp\(\)")

    def test_other_columns_beside_durations_and_periods_cause_no_warning(self):
        done = self.weir("sql", "--format", "csv", f"SELECT n, trip.id, converted::DATE AS d FROM '{PERIODS}'")

        self.assertEqual(done.stdout, "n,id,d\n7,1,2024-02-01\n")
        self.assertNotIn("warning", done.stderr)

    def test_a_job_warns_about_the_durations_and_periods_that_it_reads(self):
        (self.root / "job.fl").write_text(f"""(define-mapreduce waits
            :input (distributed-files "{PERIODS}" :format 'parquet) :output (distributed-path "out" :overwrite true)
            :map (lambda (row) (emit (* (get row :day) 86400000) (/ (get row :us) 1000)))
            :reduce (lambda (day waits) (emit day (sum waits))))""")
        for options in ([], ["--processes", "2"]):
            warnings = self.weir("run", "job.fl", *options).stderr

            self.assertEqual(warnings.count("read as integers"), 2, warnings)
            self.assertRegex(warnings, "'day'.* count days since 1970-01-01; to get milliseconds, multiply them by 86400000")
            self.assertRegex(warnings, "'us'.* count microseconds; to get milliseconds, divide them by 1000")
            self.assertEqual("".join(path.read_text() for path in self.parts()).split(), ["1709683200000", "90000"])

    def test_only_used_nanoseconds_are_refused(self):
        folder = harness.ROOT / "Tests/ParquetTests/Fixtures"
        for options in ([], ["--processes", "2"]):
            self.assertIn("has nanoseconds", self.weir("sql", f"FROM '{folder}/types.parquet'", *options, code=1).stderr)
        exact = self.weir("sql", f"SELECT count(*) FROM '{folder}/types.parquet'; FROM '{folder}/int96.parquet'")
        self.assertNotIn("nanoseconds", exact.stderr)


class ParquetErrors(test_file_output.WithFiles):
    def test_a_stream_reports_the_row_of_an_error_as_a_batch_job_does(self):
        self.weir("sql", "COPY (SELECT i AS ts, 3 - i AS n FROM range(6) t(i)) TO 'in.parquet'")
        source, division = """(distributed-files "in.parquet" :format 'parquet)""", "(/ 6 (get row :n))"
        programs = {
            "stream": f"(define-stream-processor p :source {source} :sink (stdout) :time :ts (map (lambda (row) {division})))",
            "batch": f"""(define-mapreduce p :input {source} :output (stdout) :map (lambda (key row) (emit 1 {division})))
                         (submit-job p)""",
        }
        for name, text in programs.items():
            with self.subTest(name):
                (self.root / f"{name}.fl").write_text(text)

                error = self.weir("run", f"{name}.fl", code=1).stderr

                self.assertIn("row 4 of in.parquet", error)
                self.assertNotIn("offset", error)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        pathlib.Path(name, "in.jsonl").write_text(json.dumps(RECORD) + "\n")
        pathlib.Path(name, "copy.sql").write_text(STREAM)
        subprocess.run([harness.WEIR, *RUN], cwd=name, check=True)
        recorded.add(name, ".")
