"""The memory budget of a node, and views that are larger than it."""
import json
import os
import re
import threading
import time
from unittest import mock

import harness
import nodes
import pgwire
from harness import WEIR, WithCluster
from trickle import Trickle, anonymous_bytes

MIB = 1 << 20
WIDE = "CREATE OR REPLACE MATERIALIZED VIEW {} AS SELECT i, repeat('{}', 10000) || i AS t FROM range({}) r(i)"
# Each key keeps a kilobyte, and a later record shows whether it was kept.
KEYED = """(define-stream-processor job :source (distributed-files "{}/a/*.jsonl" :format 'json :follow true) :time :ts {}
  :sink (distributed-path "{}" :format 'json)
  (process :k (on-event (lambda (event) (if state (emit {{:length (string-length state)}}) (set-state "{}"))))))"""


class NodeMemory(WithCluster):
    @classmethod
    def start_nodes(cls):
        return []

    def start(self, *options):
        self.folder = self.directory / str(time.monotonic_ns())
        self.nodes = nodes.start_cluster(WEIR, self.folder, 1, [*nodes.SQL, *options])
        self.addCleanup(self.nodes[0].stop)
        self.sql, self.input = self.connect(), Trickle(WEIR, self.folder)

    def connect(self):
        return self.enterContext(pgwire.Connection(self.alive().sql_port))

    def until(self, is_true, what):
        nodes.wait_until(lambda: is_true() or time.sleep(0.2), what)

    def holders(self):
        memory = json.loads(self.weir("nodes", "--memory", "--json").stdout)["nodes"][0]["load"]["memory"]
        return {holder["name"]: holder for holder in memory["holders"]}

    def keyed(self, name, options="", length=1000):
        text = KEYED.format(self.folder, options, self.folder / name, "x" * length)
        return self.submit(f"{name}.fl", text, "--checkpoint-interval", "500ms", "--parallelism", "1")

    def lengths(self, name):
        return [json.loads(line)["length"] for path in (self.folder / name).glob("part-*") for line in path.read_text().splitlines()]

    def test_a_view_larger_than_the_memory_is_read_and_updated(self):
        self.start("--memory", "192MiB", "--sql-memory", "32MiB")
        self.input.append("a", range(12_000))
        self.sql.run(self.input.declaration("a") + "CREATE MATERIALIZED VIEW m AS "
                     "SELECT k, n, repeat('x', 20000) || k AS t FROM (SELECT k, count(*) AS n FROM a GROUP BY k)")
        self.input.append("a", range(0, 12_000, 100))
        self.sql.run("REFRESH MATERIALIZED VIEW m")

        self.assertEqual(self.sql.query("SELECT count(*), sum(n), sum(right(t, -20000)::int) FROM m"), [("12000", "12120", "71994000")])
        self.assertEqual(self.sql.query("SELECT n, length(t) FROM m WHERE k = 11900"), [("2", "20005")])
        self.assertEqual(self.sql.query("SELECT k, n FROM m WHERE k > 6998 ORDER BY k LIMIT 2"), [("6999", "1"), ("7000", "2")])
        self.until(lambda: anonymous_bytes(self.alive().process.pid) < 192 * MIB, "the node is within its budget")

    def test_a_view_of_wide_rows_stays_within_the_budget(self):
        self.start("--memory", "256MiB")
        samples, is_done = [], threading.Event()
        self.addCleanup(is_done.set)
        threading.Thread(target=lambda: samples.extend(
            anonymous_bytes(self.nodes[0].process.pid) for _ in iter(lambda: is_done.wait(0.05), True))).start()
        self.input.append("a", range(200))
        self.sql.run(self.input.declaration("a") + "CREATE MATERIALIZED VIEW m AS SELECT k, repeat('x', 50000) || k AS t FROM a")

        for start in range(200, 3600, 200):
            self.input.append("a", range(start, start + 200))
            self.sql.run("REFRESH MATERIALIZED VIEW m")
        self.input.append("a", range(3600, 7600))
        self.sql.run("REFRESH MATERIALIZED VIEW m")

        self.assertEqual(self.sql.value("SELECT count(*) FROM m"), "7600")
        self.assertEqual(self.sql.value("SELECT right(t, 5) FROM m WHERE k = 2047"), "x2047")
        self.assertLess(max(samples) // MIB, 256)

    def test_a_view_is_restored_during_and_after_a_merge_in_steps(self):
        self.start()
        self.input.append("a", range(30_000))
        self.sql.run(self.input.declaration("a") + "CREATE MATERIALIZED VIEW m AS SELECT k, repeat('x', 400) || k AS t FROM a")
        count, restored = 30_000, set()

        while len(restored) < 2:
            self.assertLess(count, 80_000, "a merge has several steps")
            self.input.append("a", range(count, count + 1000))
            count += 1000
            self.sql.run("REFRESH MATERIALIZED VIEW m")
            self.assertEqual(self.sql.value("SELECT count(*) FROM m"), str(count))
            manifest = max(self.folder.glob("**/checkpoint-*/manifest"), key=lambda path: int(path.parent.name.split("-")[1])).read_bytes()
            if b"view-2" in manifest and (has_draft := b"draft-" in manifest) not in restored:
                restored.add(has_draft)
                self.alive().kill()
                self.nodes[0].start()
                self.sql = self.connect()
        self.sql.run("REFRESH MATERIALIZED VIEW m")

        self.assertEqual(self.sql.value("SELECT sum(right(t, -400)::int) FROM m"), str(sum(range(count))))

    def test_a_view_that_cannot_spill_is_refused_and_others_are_read(self):
        spill = self.directory / "spill"
        self.start("--sql-memory", "32MiB")
        self.sql.run(WIDE.format("small", "x", 1))
        self.sql.run(WIDE.format("large", "x", 3000))
        spill.write_text("")
        self.alive().stop()
        with mock.patch.dict(os.environ, TMPDIR=str(spill)):
            self.nodes[0].start()
        self.sql = self.connect()

        self.assertIn("cannot be written to disk", str(self.sql.error("SELECT count(*) FROM large")))
        self.assertEqual(self.sql.value("SELECT count(*) FROM small"), "1")
        spill.unlink()
        self.until(lambda: self.weir("sql", "SELECT count(*) FROM large", check=False).returncode == 0, "the view is loaded")

    def test_stalled_readers_cannot_keep_more_than_a_second_copy(self):
        self.start("--sql-memory", "32MiB")
        stalled = [self.connect() for _ in range(2)]
        for letter, connection in zip("xy", stalled, strict=True):
            self.sql.run(WIDE.format("a", letter, 2000))
            connection.query("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE a; FETCH 1 c")
        self.sql.run(WIDE.format("a", "z", 2000))
        self.until(lambda: b"weir_view_evictions_total 1" in self.alive().request("GET", "/metrics")[1], "a snapshot is dropped")

        self.assertEqual(stalled[0].error("FETCH 2000 c").sqlstate, "53200")
        self.assertEqual(len(stalled[1].query("FETCH 2000 c")), 2000)

    def test_a_reader_outlasts_the_shrinking_of_its_view(self):
        self.start("--sql-memory", "32MiB")
        reader = self.connect()
        self.sql.run(WIDE.format("a", "x", 2000))
        reader.query("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE a; FETCH 1 c")
        self.sql.run(WIDE.format("a", "y", 10))
        # The node drops snapshots before it reports its subscriptions.
        self.sql.query("BEGIN; DECLARE c CURSOR FOR SUBSCRIBE a; FETCH 1 c")
        self.until(lambda: b"weir_view_subscriptions 2" in self.alive().request("GET", "/metrics")[1], "the node reports")

        self.assertEqual(len(reader.query("FETCH 1999 c")), 1999)

    def test_a_batch_view_reads_a_view_that_exceeds_the_memory_of_its_worker(self):
        self.start()
        self.sql.run(WIDE.format("a", "x", 8000))
        self.sql.run("CREATE MATERIALIZED VIEW b AS SELECT count(DISTINCT md5(t || n)) FROM a, range(10) r(n)")

        self.assertEqual(self.sql.value("TABLE b"), "80000")

    def test_an_idle_stream_spills_for_newer_jobs_unless_it_has_its_own_limit(self):
        self.start("--memory", "512MiB")
        self.input.append("a", range(80_000))
        shared, fixed = self.keyed("shared"), self.keyed("fixed", ':memory "512MiB"')
        self.until(lambda: all(self.holders().get(job, {}).get("usedBytes", 0) > 80 * MIB for job in (shared, fixed)), "the state is built")

        # With three newer jobs, the share can be as large as the first job's state.
        for name in "one", "two", "three", "four":
            self.keyed(name)
        self.until(lambda: self.holders()[shared]["usedBytes"] < 70 * MIB, "the first job has spilled")
        self.input.append("a", range(0, 80_000, 1000))

        self.until(lambda: all(self.lengths(name) == [1000] * 80 for name in ("shared", "fixed", "three")), "the state is complete")
        self.assertGreater(self.holders()[fixed]["usedBytes"], 80 * MIB)
        self.assertNotIn("shareBytes", self.holders()[fixed])
        self.assertRegex(self.weir("nodes", "--memory").stdout, rf"total .* 512 MiB\n(.*\n)*1 +{shared} ")
        self.assertIn(f'weir_memory_used_bytes{{holder="{fixed}"}}', self.alive().request("GET", "/metrics")[1].decode())

    def test_a_stream_waits_while_others_hold_the_memory(self):
        self.start("--memory", "160MiB")
        self.input.append("a", range(120_000))
        self.sql.run(self.input.declaration("a") + "CREATE MATERIALIZED VIEW batch AS SELECT 1")
        holder = self.keyed("holder", ':memory "1GiB"')
        self.until(lambda: self.holders().get(holder, {}).get("usedBytes", 0) > 120 * MIB, "the state is built")

        self.assertIn("may have to wait", self.weir("check", self.write("new.sql", "CREATE MATERIALIZED VIEW m AS FROM a")).stderr)
        self.sql.run("REFRESH MATERIALIZED VIEW batch")
        self.sql.start("CREATE MATERIALIZED VIEW m AS SELECT count(*) FROM a")
        self.until(lambda: self.sql.fill(len(self.sql.buffer) + 1) or b"weir nodes --memory" in self.sql.buffer, "a notice says why")
        job = re.search(rb"job-\d+", self.sql.buffer)[0].decode()
        self.assertIn("weir nodes --memory", self.weir("job", job).stdout)
        self.assertIn("weir nodes --memory", self.connect().value("SELECT warnings FROM weir.views WHERE name = 'm'"))
        self.cancel(holder)

        self.sql.results()
        self.assertEqual(self.sql.value("TABLE m"), "120000")

    def test_views_are_placed_on_the_node_that_has_memory(self):
        self.start("--memory", "160MiB")
        large = nodes.Node(WEIR, self.folder / "large", join=self.nodes[0], options=["--memory", "1GiB"]).start()
        self.addCleanup(large.stop)
        self.input.append("a", range(10))
        self.sql.run(self.input.declaration("a"))

        for number in range(16):
            self.sql.run(f"CREATE MATERIALIZED VIEW v{number} AS SELECT count(*) FROM a")

        self.assertLessEqual(len(nodes.workers_of(self.nodes)), 6)

    def test_unread_cursors_stay_within_the_budget(self):
        self.start("--memory", "192MiB")
        for _ in range(50):
            self.connect().query("BEGIN; DECLARE c CURSOR FOR SELECT repeat('x', 2000) || i FROM range(3000) r(i); FETCH 1 c")

        self.until(lambda: anonymous_bytes(self.alive().process.pid) < 192 * MIB, "the node is within its budget")

    def test_a_restart_does_not_admit_all_waiting_streams(self):
        self.start("--memory", "160MiB")
        self.input.append("a", range(10))
        jobs = [self.keyed(f"stream{number}") for number in range(7)]
        self.until(lambda: jobs[3] in self.holders(), "four streams have started")

        self.alive().stop()
        self.nodes[0].start()

        self.until(lambda: json.loads(self.weir("nodes", "--memory", "--json").stdout)["nodes"], "the node has read its log")
        self.until(lambda: jobs[3] in self.holders(), "the streams have resumed")
        self.until(lambda: "drop a materialized view" in self.weir("job", jobs[-1]).stdout, "the last stream still waits")

    @harness.long_test
    def test_ten_jobs_with_five_times_the_budget_stay_within_it(self):
        self.start("--memory", "512MiB")
        self.input.append("a", range(64_000))
        wide = "(SELECT k, v, repeat(md5(k::text), 128) AS t FROM a)"
        queries = {
            f"SELECT count(*), sum(n) FROM (SELECT t, count(*) AS n FROM {wide} GROUP BY t)": ("64000", "64064"),
            f"SELECT count(*), count(DISTINCT t) FROM {wide}": ("64064", "64000"),
            f"SELECT count(*), min(length(w.t || a.v)) / 4096 FROM {wide} w JOIN a USING (k)": ("64192", "1"),
        }
        samples, is_done = [], threading.Event()
        watcher = threading.Thread(target=lambda: samples.extend(
            anonymous_bytes(self.nodes[0].process.pid) for _ in iter(lambda: is_done.wait(0.05), True)))
        watcher.start()
        self.addCleanup(is_done.set)
        self.sql.run(self.input.declaration("a"))
        for number, query in enumerate([*queries, *queries]):
            self.sql.run(f"CREATE MATERIALIZED VIEW v{number} (x, y) AS {query}")
        self.sql.run(f"CREATE MATERIALIZED VIEW rows AS FROM {wide}")
        for name in "one", "two", "three":
            self.keyed(name, length=4000)
        self.input.append("a", range(0, 64_000, 1000))

        for number, expected in enumerate([*queries.values()] * 2):
            self.sql.run(f"REFRESH MATERIALIZED VIEW v{number}")
            self.assertEqual(self.sql.query(f"TABLE v{number}"), [expected])
        self.sql.run("REFRESH MATERIALIZED VIEW rows")
        self.assertEqual(self.sql.value("SELECT count(*) FROM rows WHERE right(t, 32) = md5(k::text)"), "64064")
        self.until(lambda: all(self.lengths(name) == [4000] * 64 for name in ("one", "two", "three")), "the keyed state is complete")
        self.assertLess(max(samples) // MIB, 512, self.weir("nodes", "--memory").stdout)

    @harness.long_test
    def test_a_result_of_very_wide_rows_fails_alone(self):
        self.start("--sql-memory", "256MiB")
        query = "SELECT i, string_agg(md5(i::text), ',') OVER () FROM generate_series(1, 30000) g(i)"
        self.connect().start(f"BEGIN; DECLARE c CURSOR FOR {query}; FETCH 1 c")
        process = self.alive().sql_process()
        peak = max(time.sleep(0.01) or anonymous_bytes(process) for _ in range(500))

        self.assertEqual(self.sql.value("SELECT 1"), "1")
        self.assertLess(peak, 256 * MIB)
