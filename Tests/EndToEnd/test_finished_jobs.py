"""The batch jobs of a program are not repeated when its stream restarts."""
import json
import os
import shutil
from unittest import mock

import harness
import nodes
import systems
from limits import WAIT_SECONDS
from serving import eventually
from systems import FOLLOWED, batch, stream

RESUME = ["--state", "state", "--resume", "--until-idle", "200ms"]
QUEUE = '(distributed-queue "q")'
COUNT = f"(println (length (filter (lambda (_n) (dequeue! {QUEUE})) (range 0 5))))"


def awaited(name, sink, source="old.jsonl"):
    return batch(name, sink, source) + f"(await (submit-job {name}))"


class FinishedJobs(systems.WithSystems):
    def setUp(self):
        super().setUp()
        self.feed_next()
        self.weir("sql", self.table("iceberg") + "INSERT INTO t SELECT 1 WHERE false")

    def program(self, first=""):
        jobs = "".join(awaited(f"fill-{system}", call) for system, call in self.calls.items())
        return self.write("job.fl", first + jobs + stream() + "(submit-job live)")

    def script(self):
        jobs = "".join(self.table(system, f"to_{system}") + f"INSERT INTO to_{system} FROM 'old.jsonl';" for system in self.tables)
        return self.write("job.sql", jobs + "COPY (FROM to_directory) TO 'one.csv';" + FOLLOWED
                          + "COPY (SELECT input.id FROM input LEFT JOIN 'one.csv' o ON o.id = input.id) TO 'out' (format = 'json')")

    def check(self):
        self.expect(lambda: self.files("out"), self.fed)
        self.assertEqual({system: self.rows(system) for system in self.tables}, {system: [100] for system in self.tables})

    def advance(self):
        self.feed_next()
        self.expect(lambda: self.files("out"), self.fed)

    def kill_after_each_commit(self, program, count):
        for number in range(count):
            done = self.attempt("run", program, *RESUME, WEIR_FAILPOINT=f"batch-committed:{min(number + 1, 2)}")
            self.assertEqual(done.returncode, -9, done.stderr)
        self.weir("run", program, *RESUME)
        os.remove("old.jsonl")
        self.feed_next()
        self.assertIn("finished in an earlier run", self.weir("run", program, *RESUME).stderr)
        self.check()

    def test_a_program_that_is_killed_after_each_commit_writes_once(self):
        self.kill_after_each_commit(self.program(awaited("one", QUEUE) + awaited("two", QUEUE)), 7)
        count = self.write("count.fl", COUNT)
        self.assertEqual(self.weir("run", count, "--state", "state").stdout, "2\n")

    def test_a_script_that_is_killed_after_each_commit_writes_once(self):
        self.kill_after_each_commit(self.script(), 2)

    @harness.long_test
    def test_inserts_that_start_with_a_stream_are_not_repeated(self):
        inserts = self.table("topic", "a") + self.table("postgres", "b") + "INSERT INTO a VALUES (7); INSERT INTO b FROM 'old.jsonl';"
        script = self.write("job.sql", inserts + FOLLOWED + "COPY (FROM input) TO 'out' (format = 'json')")
        for threads in (1, 1, 2):
            self.weir("run", script, *RESUME, "--parallelism", threads)
        self.assertEqual((self.rows("topic"), self.rows("postgres")), ([7], [100]))

    def test_a_directory_is_written_again_only_if_it_is_missing_and_needed(self):
        text = awaited("moved", '(distributed-path "moved")') + batch("needed", self.calls["directory"]) + stream()
        program = self.write("job.fl", text + "(for-each println (job:get-results (submit-job needed))) (submit-job live)")
        for removed in ([], [], ["moved", "t"]):
            for name in removed:
                shutil.rmtree(name)
            self.assertIn("100", self.weir("run", program, *RESUME).stdout)
        self.assertFalse(os.path.exists("moved"))

    def test_a_job_after_a_stream_runs_again_if_the_stream_had_new_input(self):
        program = self.write("job.fl", stream() + "(await (submit-job live))" + awaited("report", self.calls["postgres"], "out"))
        for _ in range(2):
            self.weir("run", program, *RESUME)
        self.feed_next()
        self.weir("run", program, *RESUME)
        self.assertEqual(self.rows("postgres"), [1, 1, 2])

    def test_a_job_after_a_stream_runs_again_if_an_earlier_run_missed_its_new_input(self):
        live = stream() + "(await (submit-job live))"
        report = awaited("report", self.calls["postgres"], "out")
        self.weir("run", self.write("job.fl", live + report), *RESUME)
        self.feed_next()
        self.weir("run", self.write("job.fl", live), *RESUME)

        for _ in range(2):
            self.weir("run", self.write("job.fl", live + report), *RESUME)

        self.assertEqual(self.rows("postgres"), [1, 1, 2])

    def test_an_insert_of_the_stream_is_not_repeated_as_a_batch_job(self):
        insert, rest = self.table("topic") + "INSERT INTO t VALUES (7);", FOLLOWED + "COPY (FROM input) TO 'out' (format = 'json')"
        added = "COPY (SELECT 1 AS x) TO 'x.csv' (OVERWRITE); CREATE TABLE x AS FROM 'x.csv';"
        self.weir("run", self.write("job.sql", insert + rest), *RESUME)

        self.assertIn("was part of the stream", self.attempt("run", self.write("job.sql", insert + added + rest), *RESUME).stderr)

        self.weir("run", self.write("job.sql", added + insert + rest), *RESUME)
        self.assertEqual(self.rows("topic"), [7])

    def live(self, program, *options, count=1):
        self.start("--backup-to", self.location, count=count)
        job = self.submit(program, *options)
        self.advance()
        os.remove("old.jsonl")
        os.kill(nodes.workers_of(self.nodes)[0], 9)
        self.advance()
        self.restart()
        self.advance()
        self.weir("rescale", job, 3)
        self.advance()
        job = self.submit(program, "--replace")
        self.advance()
        self.weir("savepoint", job, self.directory / "saved")
        self.weir("cancel", job)
        eventually(lambda: self.job(job)["state"] == "cancelled", "the job stops")
        self.submit(program, "--from", job)
        self.advance()
        self.weir("backup", "create")
        self.lose_cluster()
        self.start("--backup-to", self.location)
        self.weir("backup", "restore", self.location)
        self.advance()
        self.lose_cluster()
        self.check()
        shutil.rmtree("out")
        self.weir("run", program, "--from", "saved", "--until-idle", "200ms")
        self.fed = self.fed[-2:]
        self.check()

    def test_a_program_writes_once_throughout_its_life(self):
        self.live(self.program())

    @harness.long_test
    def test_a_program_with_several_workers_writes_once_throughout_its_life(self):
        self.live(self.program(), "--workers", "2", count=3)

    @harness.long_test
    def test_a_mixed_program_writes_once_throughout_its_life(self):
        self.live(self.program('(put! (distributed-map "m") "k" 1)'), count=3)

    @harness.long_test
    def test_a_script_writes_once_throughout_its_life(self):
        self.live(self.script())

    @harness.long_test
    def test_workers_that_are_killed_before_the_first_checkpoint_write_once(self):
        with mock.patch.dict(os.environ, {"WEIR_FAILPOINT": "batch-committed:2"}):
            self.start()
        self.submit(self.program(), "--restart-delay", "10ms")
        self.check()

    @harness.long_test
    def test_a_replacement_runs_only_the_renamed_job(self):
        self.start()
        for name in ("first", "second"):
            jobs = awaited(name, self.calls["postgres"]) + awaited("kept", self.calls["topic"])
            self.submit(self.write("job.fl", jobs + stream() + "(submit-job live)"), "--replace")
            self.advance()
        self.assertEqual((self.rows("postgres"), self.rows("topic")), ([100, 100], [100]))

    def test_a_program_without_streams_continues_after_its_finished_jobs(self):
        with mock.patch.dict(os.environ, {"WEIR_FAILPOINT": "batch-committed:3"}):
            self.start()
        self.write("other.jsonl", '{"id": 7}\n')
        text = awaited("one", self.calls["directory"]) + awaited("two", QUEUE) + awaited("three", QUEUE, "other.jsonl")
        job = json.loads(self.ask("/v1/jobs", "POST", json.dumps({"source": text})))["id"]
        self.nodes[0].process.wait(WAIT_SECONDS)
        os.remove("old.jsonl")
        self.restart()
        self.weir("job", job, "--wait")
        self.assertEqual(self.weir("eval", "-e", COUNT).stdout.strip(), "2")
