"""Tests that sorts, windows and skewed joins use all workers, and give the results of one process (decision 0179)."""
import os
import signal
import subprocess

import harness
import nodes
from harness import WEIR
from limits import WAIT_SECONDS
from serving import eventually

ROWS = 120_000
COLUMNS = "id BIGINT, k BIGINT, x DOUBLE, t TEXT"


def write_events(directory, rows=ROWS):
    """Writes files that are each in the order of their IDs, with NULLs, ties and texts that share long prefixes."""
    for part in range(6):
        with (directory / f"e{part}.jsonl").open("w") as file:
            for number in range(part, rows, 6):
                key = "null" if number % 97 == 0 else number * 7919 % 500
                file.write(f'{{"id":{number},"k":{key},"x":{number % 64 / 4},"t":"a common prefix {number * 31 % 9973}"}}\n')
    return f"CREATE TABLE e ({COLUMNS}) WITH (path = '{directory}/e*.jsonl');"


class Queries(harness.WithDirectory):
    rows = ROWS

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.table = write_events(cls.directory, cls.rows)

    def weir(self, *words):
        done = subprocess.run([WEIR, *map(str, words)], capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout

    def parts(self, query, *options):
        program = self.write("query.sql", f"{self.table} COPY ({query}) TO '{self.directory}/out' (FORMAT json)")
        self.weir("run", program, "--overwrite", *options)
        return [part.read_text().splitlines() for part in sorted((self.directory / "out").glob("part-*"))]

    def assert_spread(self, query, *options, is_ordered=True):
        (expected,) = self.parts(query, "--parallelism", 1, *options)
        parts = self.parts(query, "--parallelism", 4, "--processes", 2, *options)
        found = [line for part in parts for line in part]
        self.assertTrue(found == expected if is_ordered else sorted(found) == sorted(expected), query)
        self.assertLess(max(map(len, parts)), 0.4 * len(found), query)


class Ranges(Queries):
    def test_the_parts_of_a_sort_are_in_order_and_keep_the_order_of_ties(self):
        for order in ("id", "k", "k DESC NULLS FIRST, t", "t, x DESC", "-x, id % 1000", "to_hours(k::INT)"):
            self.assert_spread(f"FROM e ORDER BY {order}")

    def test_the_result_of_an_aggregate_or_a_join_is_sorted_in_ranges(self):
        self.assert_spread("SELECT id, sum(x) AS s FROM e GROUP BY id, k, t ORDER BY s, id")
        self.assert_spread("SELECT a.id, b.t FROM e a FULL JOIN e b ON a.id = b.id + 1 ORDER BY t, a.id")

    def test_ranks_continue_from_the_earlier_ranges(self):
        functions = ("row_number()", "rank()", "dense_rank()", "percent_rank()", "cume_dist()", "ntile(7)")
        calls = ", ".join(f"{call} OVER w" for call in functions)
        self.assert_spread(f"SELECT id, {calls} FROM e WINDOW w AS (ORDER BY k DESC)")

    def test_running_aggregates_continue_from_the_earlier_ranges(self):
        calls = ("sum(k)", "count(*)", "count(k)", "avg(x)", "min(k)", "max(x)", "sum(k::DECIMAL(9, 2))", "bool_or(k = 3)",
                 "bool_and(k > 0)", "count_if(x > 2)", "sum(k) FILTER (WHERE id > 70000)")
        for window in ("ORDER BY id", "ORDER BY t", "ORDER BY k, id ROWS UNBOUNDED PRECEDING"):
            self.assert_spread(f"SELECT id, {', '.join(f'{call} OVER w' for call in calls)} FROM e WINDOW w AS ({window})")

    def test_a_window_over_ranges_can_be_sorted_again(self):
        self.assert_spread("SELECT id, rank() OVER (ORDER BY k) AS r FROM e ORDER BY r DESC, id")

    def test_several_distinct_aggregates_scan_a_file_again_unless_it_skips_errors(self):
        query = "SELECT k, count(DISTINCT t), count(DISTINCT x) FROM e GROUP BY k ORDER BY k"
        self.assertEqual(self.parts(query, "--parallelism", 1), self.parts(query, "--parallelism", 4, "--processes", 2))
        for table, count in ((self.table, 2), (self.table.replace("WITH (", "WITH (on_error = 'skip', "), 1)):
            self.assertEqual(self.weir("explain", self.write("distinct.sql", table + query), "--workers", 2).count("  scan "), count)

    def test_a_window_with_few_partitions_can_be_sorted(self):
        self.assert_spread("SELECT id % 20 AS g, id, rank() OVER (PARTITION BY id % 20 ORDER BY id) FROM e ORDER BY 1, 2")

    def test_a_file_that_must_be_converted_is_sampled_once(self):
        (self.directory / "wide.csv").write_text("id\n" + "".join(f"{number}\n" for number in range(ROWS)), encoding="utf-16")
        self.assert_spread(f"FROM '{self.directory}/wide.csv' ORDER BY id DESC")

    def test_the_empty_array_of_an_empty_range_can_be_read(self):
        copy = f"COPY (SELECT id, k IS NULL AS z FROM e ORDER BY z) TO '{self.directory}/arrays' (FORMAT json, ARRAY true)"
        self.weir("run", self.write("arrays.sql", self.table + copy), "--parallelism", 4, "--processes", 2)
        self.assertIn("[]\n", [part.read_text() for part in self.directory.glob("arrays/part-*")])
        self.assertIn(str(ROWS), self.weir("sql", f"SELECT count(*) FROM '{self.directory}/arrays'", "--format", "csv"))

    def test_a_printed_result_is_in_order(self):
        program = self.write("print.sql", self.table + "SELECT id FROM e ORDER BY t DESC, id")
        self.assertTrue(self.weir("run", program, "--parallelism", 1) == self.weir("run", program, "--parallelism", 4, "--processes", 2))

    def test_the_plan_marks_a_serial_stage_and_shows_the_ranges_of_workers(self):
        program = self.write("plan.sql", f"{self.table} COPY (FROM e ORDER BY t) TO 'out' (FORMAT json)")
        self.assertIn("1 subtask (serial: one sort of all rows)", self.weir("explain", program, "--parallelism", 4))
        plan = self.weir("explain", program, "--parallelism", 4, "--workers", 4)
        self.assertIn("divide into 4 ranges", plan)
        self.assertNotIn("serial", plan)


class Skew(Queries):
    rows = 2 * ROWS

    def test_the_rows_of_a_hot_key_are_shared_by_the_subtasks(self):
        for join in ("JOIN", "LEFT JOIN"):
            query = f"SELECT a.id, b.t FROM e a {join} e b ON b.id = CASE WHEN a.id % 5 < 4 THEN 7 ELSE a.id + 1 END"
            self.assert_spread(query, "--memory", "32MiB", is_ordered=False)

    def test_a_hot_key_in_many_small_files_is_shared_too(self):
        for part in range(24):
            keys = (7 if number % 5 < 4 else number for number in range(part, self.rows, 24))
            self.write(f"small-{part}.jsonl", "".join(f'{{"key":{key},"note":"{key:020}"}}\n' for key in keys))
        query = f"SELECT note, t FROM '{self.directory}/small-*.jsonl' JOIN e ON id = key"
        self.assert_spread(query, "--memory", "32MiB", is_ordered=False)

    def test_the_groups_of_a_rollup_are_sorted_in_ranges(self):
        self.assert_spread("SELECT k, id, count(*) FROM e GROUP BY ROLLUP (k, id) ORDER BY 1, 2, 3")

    def test_every_kind_of_skewed_join_gives_the_result_of_one_process(self):
        hot = "CASE WHEN a.id % 5 < 4 THEN 7 WHEN a.id % 7 = 0 THEN NULL ELSE a.id * 2 END"
        queries = [f"SELECT a.id, b.t FROM e a {kind} JOIN e b ON b.id = {hot}" for kind in ("RIGHT", "FULL")]
        queries += [f"SELECT id FROM e b WHERE {test} EXISTS (FROM e a WHERE b.id = {hot} AND a.t <> b.t)" for test in ("", "NOT")]
        queries += [f"SELECT id, {hot} IN (SELECT id FROM e) AS found FROM e a"]
        for query in queries:
            found = self.parts(query, "--parallelism", 4, "--processes", 2, "--memory", "32MiB")
            self.assertTrue(sorted(line for part in found for line in part) == sorted(self.parts(query, "--parallelism", 1)[0]), query)


class OnACluster(harness.WithCluster):
    def test_a_sort_whose_workers_are_killed_keeps_its_ranges(self):
        output = self.directory / "sorted"
        query = "SELECT i * 7919 % 3000017 AS n FROM range(3000017) r(i) ORDER BY n"
        job = self.submit("sort.sql", f"COPY ({query}) TO '{output}' (FORMAT csv, HEADER false)")
        eventually(lambda: sum(path.stat().st_size for path in self.directory.glob(f"cluster/*/streams/{job}/shuffle/*")) > 1e6,
                   "the rows are being divided")
        os.kill(nodes.workers_of(self.nodes)[0], signal.SIGKILL)
        eventually(lambda: self.job(job)["state"] == "finished", "the job finishes")
        found = [int(line) for part in sorted(output.glob("part-*")) for line in part.read_text().split()]
        self.assertTrue(found == list(range(3000017)))

    def test_why_names_a_serial_stage_while_it_runs(self):
        query = "SELECT md5(repeat('x' || lag(i) OVER (ORDER BY i), 9000)) FROM range(3000000) r(i)"
        job = self.submit("serial.sql", f"COPY ({query}) TO '{self.directory}/serial' (FORMAT csv)", "--parallelism", 3)
        eventually(lambda: "runs in one subtask, so more workers will not help" in self.weir("why", job).stdout, "the stage is named")
        self.cancel(job)

    def test_the_batch_jobs_of_a_program_with_streams_use_every_node(self):
        table = write_events(self.directory)
        programs = {
            "mixed.fl": f"""(define-mapreduce counts :input (distributed-files "{self.directory}/e*.jsonl" :format 'json)
                  :output (distributed-path "{self.directory}/mixed.fl.out") :map (lambda (e) (emit (get e :t) 1))
                  :reduce (lambda (t ones) (emit t (sum ones))))
                (define-stream-processor copy :source (distributed-files "{self.directory}/e*.jsonl" :format 'json :follow true)
                  :time :id :sink (distributed-path "{self.directory}/fl-copy") (filter (lambda (e) (= (get e :id) 1))))
                (await (job:wait-completion (submit-job counts))) (submit-job copy)""",
            "mixed.sql": f"""SET mode = 'batch'; {table}
                COPY (SELECT t, count(*) FROM e GROUP BY t) TO '{self.directory}/mixed.sql.out' (FORMAT json);
                SET mode = 'stream'; CREATE TABLE f ({COLUMNS}) WITH (path = '{self.directory}/e*.jsonl', follow = true);
                COPY (FROM f WHERE id = 1) TO '{self.directory}/sql-copy' (FORMAT json)""",
        }
        for name, text in programs.items():
            job = self.submit(name, text)
            output = self.directory / f"{name}.out"
            eventually((output / "_SUCCESS").exists, "the batch job finishes")
            self.assertEqual(sum(len(part.read_text().splitlines()) for part in output.glob("part-*")), 9973)
            self.assertEqual(len({line.split()[1] for line in self.weir("logs", job).stdout.splitlines() if "started as" in line}), 3)
            eventually(lambda: len(nodes.workers_of(self.nodes)) == 1, "only the stream's worker remains")
            self.cancel(job)
