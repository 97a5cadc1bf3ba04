"""Partitioned output, and Parquet files as the input and output of streams."""

import json
import os
import resource
import subprocess
import time

import harness
import serving
from limits import WAIT_SECONDS

STATE = ["--state", "state", "--resume", "--checkpoint-interval", "30ms"]
AWKWARD = [None, "", "/", "..", "../../up", "=", "a=b", "%", "%2F", "NULL", "null", "__HIVE_DEFAULT_PARTITION__", " ", "a+b", "*",
           "\u00e9", "e\u0301", "line\nbreak", "007", "A", "a", "x" * 248]


class WithFiles(harness.WithDirectory):
    def setUp(self):
        self.root = self.directory / self._testMethodName
        self.root.mkdir()

    def weir(self, *arguments, code=0, **options):
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.root, capture_output=True, text=True,
                              timeout=WAIT_SECONDS, check=False, **options)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def rows(self, text, *options):
        done = self.weir("sql", text, "--format", "json", *options)
        return [tuple(json.loads(line).values()) for line in done.stdout.splitlines()]

    def append(self, records):
        with (self.root / "in.jsonl").open("a") as file:
            file.writelines(json.dumps(record) + "\n" for record in records)

    def parts(self, name="out"):
        # Unlike rglob, os.walk tolerates a hidden folder that a running stream removes.
        folders = ((self.root / folder, names) for folder, _, names in os.walk(self.root / name) if "/.weir" not in folder)
        return [folder / file for folder, names in folders for file in names if file.startswith("part-")]


class PartitionedOutput(WithFiles):
    def test_awkward_values_stay_distinct_and_inside_the_directory(self):
        rows = [(number, key, number % 2) for number, key in enumerate(AWKWARD)]
        self.append({"n": number, "k": key, "_odd key": odd} for number, key, odd in rows)
        for name, options in (("parquet", ["--processes", "2"]), ("csv", []), ("json", [])):
            self.weir("sql", f"""COPY 'in.jsonl' TO '{name}' (FORMAT {name}, PARTITION_BY (k, "_odd key"))""", *options)

            self.assertEqual(self.rows(f"FROM '{name}' ORDER BY n"), rows)
            self.assertNotIn("_SUCCESS", self.weir("sql", f"FROM '{name}'").stderr)
            self.assertEqual({len(path.relative_to(self.root).parts) for path in self.parts(name)}, {4})
        self.assertEqual(sorted(os.listdir(self.root)), ["csv", "in.jsonl", "json", "parquet"])

    def test_whole_decimals_can_be_read_back(self):
        self.weir("sql", "COPY (SELECT 1 AS n, 2.0 AS k) TO 'out' (FORMAT parquet, PARTITION_BY k)")

        self.assertEqual(self.rows("FROM 'out'"), [(1, "2.0")])

    def test_only_a_successful_query_replaces_the_old_folders(self):
        copy = "COPY (SELECT i, {} AS k FROM range(4) t(i)) TO 'out' (FORMAT parquet, PARTITION_BY {}, OVERWRITE)"
        self.weir("sql", copy.format("i", "k"))
        for key, columns, message in (("repeat('x', i * 99)", "k", "more than 250 bytes"), ("1", "(i, k)", "leave at least one"),
                                      ("1", "(k, k)", "more than once"), ("1", "kk", "did you mean 'k'")):
            self.assertIn(message, self.weir("sql", copy.format(key, columns), code=1).stderr)
        self.assertEqual(sorted(os.listdir(self.root / "out")), ["_SUCCESS", "k=0", "k=1", "k=2", "k=3"])

        self.weir("sql", copy.format("i % 2", "k"))

        self.assertEqual(self.rows("FROM 'out' ORDER BY i"), [(0, 0), (1, 1), (2, 0), (3, 1)])
        (self.root / "out/k=1/notes.txt").touch()
        self.assertIn("'k=1', which is not job output", self.weir("sql", copy.format("0", "k"), code=1).stderr)

    def test_thousands_of_folders_share_the_memory_and_few_open_files(self):
        copy = "COPY (SELECT i, i % 2000 AS k FROM range(40000) t(i)) TO 'out' (FORMAT parquet, PARTITION_BY k)"

        self.weir("sql", copy, "--parallelism", "1", "--table-memory", "256KiB",
                  preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (64, 64)))

        self.assertEqual(len(self.parts()), 2000)
        self.assertEqual(self.rows("SELECT count(DISTINCT i) FROM 'out' WHERE k = i % 2000"), [(40000,)])

    def test_a_lisp_job_partitions_its_output(self):
        self.append({"n": number, "day": number % 2 * 86_400_000} for number in range(4))
        (self.root / "job.fl").write_text("""(define-dataflow days (source s (distributed-files "in.jsonl" :format 'json))
            (sink s (distributed-path "out" :format 'parquet :columns [[:day 'date] [:n 'integer]] :partition-by [:day])))""")

        self.weir("run", "job.fl")

        self.assertEqual(self.rows("SELECT n FROM 'out' WHERE day = DATE '1970-01-02' ORDER BY n"), [(1,), (3,)])


class StreamsOfParquet(WithFiles):
    SQL = """CREATE TABLE numbers (n BIGINT) WITH (path = 'in.jsonl', follow = true);
        CREATE TABLE result (n BIGINT, half DECIMAL(9,1)) WITH (path = 'out', format = 'parquet' {});
        INSERT INTO result SELECT n, n / 2.0 FROM numbers;"""
    LISP = """(define-stream-processor copy :source (distributed-files "in.jsonl" :format 'json :follow true)
        :time :n :sink (distributed-path "out" :format 'parquet :columns [[:n 'integer]] {}) (filter (lambda (record) true)))"""

    def start(self, name, text, *options):
        (self.root / name).write_text(text)
        running = self.enterContext(subprocess.Popen([harness.WEIR, "run", name, "--quiet", *STATE, *options], cwd=self.root))
        self.addCleanup(running.kill)
        return running

    def committed(self):
        return set(self.parts()) | set(self.root.glob("out/.weir-pending/part-*"))

    def feed(self, first, count):
        """Appends numbers one at a time, each after a checkpoint has committed the previous one."""
        for number in range(first, first + count):
            before = self.committed()
            self.append([{"n": number}])
            serving.eventually(lambda before=before: self.committed() - before, "a part is committed")

    def check_kills(self, name, text):
        self.append([])
        for first, options in ((0, []), (4, ["--processes", "2"])):
            running = self.start(name, text, "--parallelism", "2", *options)
            self.feed(first, 3)
            self.append([{"n": first + 3}])
            running.kill()
            running.wait()
        self.weir("run", name, *STATE, "--until-idle", "300ms")
        self.assertEqual(self.rows("SELECT n FROM 'out' ORDER BY n"), [(number,) for number in range(8)])
        self.assertEqual(self.rows("SELECT count(DISTINCT filename) FROM read_parquet('out', filename => true)"), [(len(self.parts()),)])

    def test_sql_writes_each_row_once_and_no_empty_file(self):
        self.check_kills("job.sql", self.SQL.format(""))

    def test_lisp_rolls_each_row_once(self):
        self.check_kills("job.fl", self.LISP.format(':roll-after "10 min"'))

    def test_rows_are_hidden_until_they_are_rolled_into_one_file(self):
        self.append([])
        running = self.start("job.sql", self.SQL.format(", roll_after = '10 min'"), "--parallelism", "1")
        self.feed(0, 3)
        self.assertEqual(self.parts(), [])

        running.terminate()
        running.wait()

        self.assertEqual(len(self.parts()), 1)
        self.assertEqual(self.rows("FROM 'out'"), [(0, 0), (1, 0.5), (2, 1)])

    def test_an_idle_stream_rolls(self):
        self.append([{"n": 1}])
        started = time.monotonic()
        self.start("job.sql", self.SQL.format(", roll_after = '400 ms'"))

        serving.eventually(self.parts, "the file appears")

        self.assertGreater(time.monotonic() - started, 0.4)

    def test_a_stream_reads_partitioned_parquet_with_a_lookup_table(self):
        self.weir("sql", """COPY (SELECT TIMESTAMP '2024-01-01' + i * INTERVAL 1 SECOND AS at, i % 3 AS shop, i * 0.01 AS price
            FROM range(9000) t(i)) TO 'sales' (FORMAT parquet, PARTITION_BY shop, ROW_GROUP_SIZE 1000);
            COPY (SELECT i AS shop, 'shop ' || i AS name FROM range(3) t(i)) TO 'shops.parquet'""", "--parallelism", "1")
        query = """CREATE TABLE sales (at TIMESTAMP, shop BIGINT, price DECIMAL(9,2), WATERMARK FOR at AS at) WITH (path = 'sales');
            SELECT name, window_start, sum(price) FROM TABLE(tumble(TABLE sales, DESCRIPTOR(at), INTERVAL 10 MINUTE))
            JOIN 'shops.parquet' USING (shop) GROUP BY name, window_start, window_end"""

        streamed, batch = (sorted(self.rows(query, "--mode", mode)) for mode in ("stream", "batch"))

        self.assertEqual((len(streamed), streamed), (45, batch))
        self.assertIn("bounded", self.weir("sql", query.replace("SELECT", "EXPLAIN SELECT"), "--mode", "stream").stdout)

    def test_a_lisp_stream_resumes_within_a_parquet_file(self):
        self.weir("sql", "COPY (SELECT i AS n, -i AS m FROM range(200000) t(i)) TO 'in.parquet' (ROW_GROUP_SIZE 30000)")
        running = self.start("job.fl", """(define-stream-processor copy :source (distributed-files "in.parquet" :format 'parquet) :time :n
            :sink (distributed-path "out" :format 'parquet :columns [[:m 'integer] [:n 'integer]]) (filter (lambda (record) true)))""")
        serving.eventually(self.parts, "a part is committed")
        running.kill()
        running.wait()

        self.weir("run", "job.fl", *STATE)

        self.assertEqual(self.rows("SELECT count(*), count(DISTINCT n), max(n) FROM 'out' WHERE m = -n"), [(200000, 200000, 199999)])
