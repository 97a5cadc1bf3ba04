"""Small views that share a worker process, and readers whose checkpoints link the files of their inputs."""

import json
import os
import pathlib
import signal

import nodes
from harness import WEIR
from process_times import processor_seconds
from test_view_captures import WithDatabase
from test_view_changes import OnOneNode
from test_views import WithViews

ROW_COUNT = 30_000


class WithProcesses(OnOneNode):
    def workers(self):
        return set(nodes.workers_of(self.nodes))

    def restarts(self, view):
        return self.job(self.status(view, "job")).get("restarts", {}).get("count", 0)

    def sums(self, *names):
        self.append("t", (1, 5))
        self.run_all(self.table(), *(f"CREATE MATERIALIZED VIEW {name} AS SELECT sum(v) AS s FROM t" for name in names))

    def links(self, view, node=None):
        return self.links_of_job(self.status(view, "job"), node)

    def links_of_job(self, job, node=None):
        """Returns the blobs of a job that another job has too."""
        blobs = ((node or self.alive()).directory / "streams" / job).glob("*/blobs/*.blob")
        return [blob for blob in blobs if os.path.exists(blob) and blob.stat().st_nlink > 1]


class SharedProcess(WithProcesses):
    def kill_shared_process(self):
        (pid,) = (pid for pid in self.workers() if b"--shared" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())
        os.kill(pid, signal.SIGKILL)
        self.until(lambda: pid not in self.workers(), "the process ends")

    def test_dropping_and_altering_views_leaves_the_others_running(self):
        self.sums("a", "b", "c")
        (process,) = self.workers()

        self.run_all("DROP MATERIALIZED VIEW a", "ALTER MATERIALIZED VIEW b SET (freshness = '1 s')")
        self.append("t", (1, 1))

        self.assertEqual((self.fresh("b"), self.fresh("c"), self.workers()), ([(6,)], [(6,)], {process}))

    def test_the_memory_of_a_process_is_divided_among_its_views(self):
        self.sums("a", "b")

        lines = [line for line in self.weir("nodes", "--memory").stdout.splitlines() if self.schema in line]

        self.assertEqual([line.count(" MiB") > 0 for line in lines], [True, True], lines)
        self.assertEqual(lines[0].replace(".a", ".b").split()[-4:], lines[1].split()[-4:])

    def test_views_with_parallelism_or_dead_letters_run_alone(self):
        self.sums("a")

        self.run_all(
            self.table("u", options=f", on_error = 'dead_letter', dead_letter_path = '{self.folder}/dead'"),
            "CREATE MATERIALIZED VIEW rejecting AS FROM u",
            "CREATE MATERIALIZED VIEW parallel WITH (parallelism = 2) AS FROM t",
        )

        self.assertEqual(len(self.workers()), 3)

    def test_a_view_that_has_ended_leaves_no_threads_or_files(self):
        def resources():
            return [len(os.listdir(f"/proc/{process}/{kind}")) for kind in ("task", "fd")]

        def cycle():
            self.run_all("CREATE MATERIALIZED VIEW b AS FROM t", "CREATE MATERIALIZED VIEW c AS FROM b", "DROP MATERIALIZED VIEW b CASCADE")

        self.sums("a")
        (process,) = self.workers()
        cycle()
        before = resources()

        for _ in range(3):
            cycle()

        self.until(lambda: all(now <= then for now, then in zip(resources(), before, strict=True)), "they are released")

    def test_a_failed_view_does_not_restart_the_others(self):
        self.sums("a")
        self.sql.run("CREATE MATERIALIZED VIEW tight WITH (max_size = '1 KiB') AS FROM t")

        self.append("t", *[(k, 1) for k in range(1_000)])
        self.until(lambda: self.restarts("tight"), "the view fails")

        self.assertEqual((self.fresh("a"), self.restarts("a")), ([(1_005,)], 0))

    def test_a_view_that_was_computing_when_the_process_died_then_runs_alone(self):
        self.sums("a", "b")
        self.run_all(self.table("u"), "CREATE MATERIALIZED VIEW pairs AS SELECT sum(x.v * y.v) FROM u x JOIN u y USING (k)")
        (process,) = self.workers()
        idle = processor_seconds(process)
        self.append("u", *[(1, v) for v in range(100_000)])
        self.until(lambda: processor_seconds(process) > idle + 1, "the join is busy")

        self.kill_shared_process()
        self.append("t", (1, 1))

        self.assertEqual((self.fresh("a"), self.fresh("b")), ([(6,)], [(6,)]))
        self.assertIn("now runs alone", self.weir("job", self.status("pairs", "job")).stdout)

    def test_views_that_lose_their_process_twice_run_alone(self):
        self.sums("a", "b")

        for _ in range(2):
            if len(self.workers()) == 1:
                self.kill_shared_process()
            self.assertEqual((self.fresh("a"), self.fresh("b")), ([(5,)], [(5,)]))

        self.assertEqual(len(self.workers()), 2)

    def test_a_view_that_grows_leaves_without_a_restart_of_the_others(self):
        self.sums("a")
        self.sql.run("CREATE MATERIALIZED VIEW wide AS SELECT k, repeat('x', 20000) AS text FROM t")

        self.append("t", *[(k, 1) for k in range(2, 2_500)])
        self.until(lambda: len(self.workers()) == 2, "the view has its own process")
        self.sql.run("REFRESH MATERIALIZED VIEW wide")

        self.assertEqual((self.sql.value("SELECT count(*) FROM wide"), self.restarts("a")), ("2499", 0))
        self.assertEqual(self.status("wide", "health"), "healthy")


class PausedProcess(WithViews):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, nodes.SQL)

    def test_views_still_share_after_a_pause_and_a_restart_of_their_node(self):
        self.sql = self.connect()
        self.follow("t", (1, 5))
        self.sql.run("CREATE MATERIALIZED VIEW a AS FROM t; CREATE MATERIALIZED VIEW b AS FROM t")
        os.kill(nodes.workers_of(self.nodes)[0], signal.SIGSTOP)
        self.until(lambda: all("restarts" in self.job(self.status(view, "job")) for view in "ab"), "the views restart")

        self.alive().stop()
        self.connect(self.nodes[0].start()).run("REFRESH MATERIALIZED VIEW a; REFRESH MATERIALIZED VIEW b")

        self.assertEqual(len(nodes.workers_of(self.nodes)), 1)


class Links(WithProcesses):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 3, nodes.SQL)

    def setUp(self):
        super().setUp()
        self.append("t", *[(k, 1) for k in range(ROW_COUNT)])
        self.run_all(self.table(), "CREATE OR REPLACE MATERIALIZED VIEW raw AS FROM t")

    def test_every_node_stores_the_input_of_a_reader_once(self):
        self.sql.run("CREATE MATERIALIZED VIEW total AS SELECT sum(k) FROM raw")

        for node in self.nodes:
            self.until(lambda node=node: self.links("total", node), "the blob is linked")

    def test_a_reader_with_a_selective_filter_copies_its_few_rows(self):
        self.sql.run("CREATE MATERIALIZED VIEW few AS FROM raw WHERE k < 10")

        self.assertEqual(self.links("few"), [])

    def test_a_reader_follows_an_input_that_was_rebuilt_with_other_columns(self):
        self.sql.run("CREATE MATERIALIZED VIEW total AS SELECT sum(v) FROM raw")

        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW raw AS SELECT k, v, -k AS n FROM t WHERE k >= 10")

        self.assertEqual(self.fresh("total"), [(ROW_COUNT - 10,)])


class JobLinks(WithProcesses):
    def setUp(self):
        super().setUp()
        self.append("t", *[(k, 1) for k in range(ROW_COUNT)])
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW raw AS SELECT k, sum(v) AS v FROM t GROUP BY k")
        self.out = self.folder / "out"
        self.reader = self.start()
        self.until(lambda: self.total() == ROW_COUNT and self.links_of_job(self.reader), "the job links its input")

    def start(self, *options):
        return self.submit(f"{self.schema}.sql", f"""CREATE TABLE totals (s BIGINT) WITH (path = '{self.out}', format = 'debezium-json',
                append = true);
            INSERT INTO totals SELECT sum(v) FROM {self.schema}.raw WHERE k >= 0""", "--checkpoint-interval", "200ms", *options)

    def total(self):
        changes = [json.loads(line) for path in self.out.glob("part*") for line in path.read_text().splitlines()]
        return sum((change[side] or {}).get("s", 0) * sign for change in changes for side, sign in (("after", 1), ("before", -1)))

    def replace_runs(self):
        self.append("t", *[(k, 1) for k in range(ROW_COUNT)])
        self.sql.run("ALTER MATERIALIZED VIEW raw REBUILD")

    def test_a_job_resumes_from_its_links(self):
        for pid in self.workers():
            os.kill(pid, signal.SIGKILL)
        self.replace_runs()

        self.until(lambda: self.total() == 2 * ROW_COUNT, "the job follows its input")

    def test_a_savepoint_has_the_rows_that_its_job_links(self):
        self.weir("savepoint", self.reader, self.folder / "saved")
        self.cancel(self.reader)
        self.replace_runs()

        self.start("--from", self.folder / "saved", "--parallelism", "2")

        self.until(lambda: self.total() == 2 * ROW_COUNT, "the job emits only the difference")


class ProgramLinks(WithProcesses):
    def test_a_program_emits_only_the_difference_after_resuming_from_its_links(self):
        self.append("t", *[(k, 1) for k in range(ROW_COUNT)])
        self.run_all(self.table(), "CREATE MATERIALIZED VIEW raw AS SELECT k, sum(v) AS v FROM t GROUP BY k")
        out = self.folder / "out"
        job = self.submit(f"{self.schema}.fl", f"""(define-dataflow copy (source changes (stored-table "{self.schema}.raw"))
            (sink changes (distributed-path "{out}"))) (submit-job copy)""", "--checkpoint-interval", "200ms")

        def count():
            return sum(len(path.read_text().splitlines()) for path in out.glob("part*"))

        self.until(lambda: count() == ROW_COUNT and self.links_of_job(job), "the job links its input")
        for pid in self.workers():
            os.kill(pid, signal.SIGKILL)
        self.append("t", (-1, 1))
        self.sql.run("ALTER MATERIALIZED VIEW raw REBUILD")

        self.until(lambda: count() > ROW_COUNT, "the job follows its input")
        self.assertEqual(count(), ROW_COUNT + 1)


class CapturedLinks(WithDatabase, WithProcesses):
    def test_rebuilds_repair_a_damaged_linked_blob(self):
        self.server.sql(f"INSERT INTO a SELECT i, 1 FROM generate_series(2, {ROW_COUNT}) i")
        self.run_all("CREATE MATERIALIZED VIEW raw AS FROM a", "CREATE MATERIALIZED VIEW total AS SELECT sum(v) FROM raw")
        for blob in self.links("total"):
            blob.write_bytes(bytes(blob.stat().st_size))
        self.kill_workers()
        self.until(lambda: self.status("total", "health") != "healthy", "the damage is reported")

        self.run_all("ALTER MATERIALIZED VIEW raw REBUILD", "ALTER MATERIALIZED VIEW total REBUILD")

        self.assertEqual(self.fresh("total"), [(int(self.server.sql("SELECT sum(v) FROM a")[0]),)])

    def test_a_reader_resumes_after_its_input_has_replaced_the_linked_runs(self):
        self.server.sql(f"INSERT INTO a SELECT i, 1 FROM generate_series(2, {ROW_COUNT}) i")
        self.sql.run("CREATE MATERIALIZED VIEW slow WITH (freshness = '1 h') AS SELECT sum(v) FROM a")
        self.view("quick", "SELECT sum(v) FROM a")
        self.assertTrue(self.links("slow"))
        for total in 2, 3, 4, 5, 6:
            self.server.sql(f"UPDATE a SET v = {total}")
            self.becomes("quick", str(total * ROW_COUNT))

        self.kill_workers()

        self.assertEqual(self.fresh("slow"), [(6 * ROW_COUNT,)])
