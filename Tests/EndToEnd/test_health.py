"""The health of jobs and views, which every command, table and metric must report alike."""
import os
import re
import signal
import subprocess
import time

import harness
import nodes
import pgwire
import reporting
import test_view_jobs
from limits import WAIT_SECONDS
from postgres_server import Server

TIMED = "v INT, ts TIMESTAMP, WATERMARK FOR ts AS ts"
MINUTES = "SELECT window_start, count(v) AS n FROM tumble({}, ts, INTERVAL '1 min') GROUP BY window_start, window_end"


def events(*minutes):
    return [{"value": 1, "ts": 1_700_000_040_000 + 60_000 * minute} for minute in minutes]


class WithHealth(test_view_jobs.WithViewJobs):
    def notices(self, statement):
        """Returns the warnings and the error of a statement."""
        self.sql.notices.clear()
        try:
            self.sql.run(statement)
        except pgwire.Error as error:
            return str(error)
        return "\n".join(notice.message for notice in self.sql.notices)

    def metrics(self):
        return self.alive().request("GET", "/metrics")[1].decode()

    def warnings(self, job, kind):
        return [warning["text"] for warning in self.job(job)["health"]["warnings"] if warning["kind"] == kind]

    def assert_reported(self, view, kind, words):
        self.until(lambda: words in self.notices(f"TABLE {view}"), f"reads warn of {words}")
        job = self.status(view, "job")
        self.assertIn(words, self.status(view, "error"))
        self.assertIn(f"{kind}: ", self.status(view, "warnings"))
        self.assertIn(words, str(self.warnings(job, kind)))
        self.assertIn(f'weir_job_warnings{{job="{job}",kind="{kind}"', self.metrics())
        for command in ["why", view], ["job", view], ["jobs"]:
            self.assertIn(words, " ".join(self.weir(*command).stdout.split()))


class Health(WithHealth):
    def test_two_warnings_appear_everywhere(self):
        self.lines("clicks-1", *events(0, 5))
        self.table("clicks", TIMED)
        self.assertIn("has the field v", self.notices("CREATE MATERIALIZED VIEW minutes AS " + MINUTES.format("clicks")))

        self.lines("clicks-1", *events(1, 1))

        self.until(lambda: "2 records were dropped" in str(self.warnings(self.status("minutes", "job"), "late-records")), "a note")
        self.assertNotIn("dropped as late", self.notices("TABLE minutes"))
        self.assert_reported("minutes", "mismatch", "has the field v")
        self.assertEqual(self.status("minutes", "health"), "unhealthy")
        self.until(lambda: self.status("minutes", "late_records") == "2", "the count is committed")
        self.until(lambda: 'weir_view_health{view="minutes",status="unhealthy"} 1' in self.metrics(), "a metric")
        job = self.status("minutes", "job")
        self.sql.run("CREATE OR REPLACE MATERIALIZED VIEW minutes AS " + MINUTES.format("clicks"))
        self.assertNotEqual(self.status("minutes", "job"), job)

    def test_a_mismatch_outlasts_a_restart(self):
        self.lines("taps-1", {"amount": 1})
        self.table("taps", "price INT")
        self.sql.run("CREATE MATERIALIZED VIEW tapped AS SELECT sum(price) AS total FROM taps")
        job = self.status("tapped", "job")
        runs = self.job(job)["runs"]

        os.kill(max(nodes.workers_of(self.nodes)), signal.SIGKILL)

        self.until(lambda: "restarts" in self.job(job) or self.job(job)["runs"] > runs, "the view restarts")
        self.assert_reported("tapped", "mismatch", "has the field price")

    def test_a_field_that_an_earlier_run_has_seen_is_not_missing(self):
        program = self.write("optional.sql", f"""CREATE TABLE i (a INT, b INT)
            WITH (path = '{self.directory}/optional-1.jsonl', follow = true);
            COPY (FROM i) TO '{self.directory}/optional' (format = 'json')""")
        for record in {"a": 1, "b": 2}, {"a": 2}:
            self.lines("optional-1", record)

            command = [harness.WEIR, "run", program, "--state", self.directory / "state", "--resume", "--until-idle", "200ms"]
            errors = subprocess.run(command, capture_output=True, text=True, check=True).stderr

            self.assertNotIn("has the field", errors)

    def test_an_absent_column_is_an_error_only_if_it_seems_misspelt(self):
        for field, health in ("unread", []), ("other", ["degraded"]), ("cupon", None):
            path = self.write(f"{field}.jsonl", f'{{"a": 1, "{field}": 2}}\n')
            program = self.write("absent.sql", f"""CREATE TABLE i (a INT, coupon INT, unread INT) WITH (path = '{path}', follow = true);
                COPY (SELECT a, coupon FROM i) TO '-' (format = 'json')""")

            command = [harness.WEIR, "run", program, "--until-idle", "200ms"]
            done = subprocess.run(command, capture_output=True, text=True, check=False)

            self.assertIn("has the field coupon", done.stderr)
            words = [word for word in ("degraded", "unhealthy") if word in done.stderr]
            self.assertEqual(None if done.returncode else words, health, done.stderr)

    def test_a_failed_job_has_a_health(self):
        program = f"""(define-mapreduce broken :input (distributed-files "{self.write('broken.txt', 'a')}")
          :output (distributed-path "{self.directory}/broken")
          :map (lambda (line) (emit line (/ 1 (- (length line) 1)))) :reduce (lambda (k vs) (emit k 1)))"""
        job = self.submit("broken.fl", program)

        self.until(lambda: self.job(job)["state"] == "failed", "the job fails")

        self.assertEqual([warning["kind"] for warning in self.job(job)["result"]["health"]["warnings"]], ["failed"])

    def test_an_error_stays_until_the_view_has_made_progress(self):
        self.follow("ratios", (1, 2))
        self.create("total", "SELECT sum(10 / v) FROM ratios", "allow_stale = false")
        job = self.status("total", "job")
        self.append("ratios-bad", (1, 0))
        self.until(lambda: "zero" in self.notices("TABLE total") and self.status("total") != "running", "reads warn")

        def has_failed():
            state = self.status("total")
            self.assertIn(state, ["restarting", "failed"])
            self.assertIn("zero", self.notices("TABLE total"))
            self.assertIn("zero", self.status("total", "error"))
            self.assertIn(f'weir_job_health{{job="{job}",status="unhealthy"}} 1', self.metrics())
            return state == "failed"

        self.until(has_failed, "the view fails")
        self.assertIn('weir_view_checkpoint_age_seconds{view="total"}', self.metrics())
        (self.directory / "ratios-bad.jsonl").unlink()
        self.assertNotIn("zero", self.notices("REFRESH MATERIALIZED VIEW total; TABLE total"))
        self.assertEqual(self.status("total"), "running")

    def test_a_failed_refresh_appears_in_the_reports_of_the_job(self):
        path = self.write("prices.csv", "v\n2\n")
        self.sql.run(f"CREATE MATERIALIZED VIEW prices AS SELECT 10 / v AS p FROM '{path}'")
        path.write_text("v\n0\n")

        self.assertIn("by zero", self.notices("REFRESH MATERIALIZED VIEW prices"))

        self.assertIn("by zero", str(self.warnings(self.status("prices", "job"), "failed")))
        for command in ["why", "prices"], ["job", "prices"]:
            self.assertIn("by zero", " ".join(self.weir(*command, check=False).stdout.split()))

    def test_create_waits_for_the_windows_that_a_silent_split_holds_back(self):
        self.lines("visits-1", *events(0))
        self.lines("visits-2", *events(1, 2, 3))
        self.table("visits", TIMED)

        self.assertEqual(len(self.create("closed", MINUTES.format("visits"))), 3)

    def test_create_warns_if_a_split_may_hold_back_all_windows_indefinitely(self):
        self.lines("calls-1")
        self.lines("calls-2", *events(1, 2, 3))
        self.table("calls", TIMED, "format = 'json', idle_after = 'never'")

        self.assertIn("no window closes", self.notices("CREATE MATERIALIZED VIEW held AS " + MINUTES.format("calls")))

    def test_the_lost_input_of_each_worker_is_reported_and_outlasts_a_restart(self):
        for number in 1, 2:
            self.write(f"log-{number}", f"line of {number}\nunfinished")
        program = f"""(define-stream-processor copy :time (lambda (line) 1) :sink (distributed-path "{self.directory}/copy")
          :source (distributed-files "{self.directory}/log-*" :format 'text :follow true :allow-partial true))"""
        job = self.submit("copy.fl", program, "--workers", "2", "--parallelism", "2")
        self.until(lambda: "2 records in" in self.weir("job", job).stdout, "both files are read")

        for number in 1, 2:
            self.write(f"log-{number}", "")

        self.until(lambda: len(set(re.findall(r"log-\d", str(self.warnings(job, "input"))))) == 2, "both losses are reported")
        resumed = self.weir("rescale", "copy", "3").stdout.strip()
        self.until(lambda: len(self.warnings(resumed, "input")) >= 2, "the losses are restored")
        self.cancel(resumed)


class JobNames(WithHealth):
    def test_commands_accept_the_name_of_a_view(self):
        self.follow("sales", (1, 2), (3, 4))
        self.create("revenue", "FROM sales")
        job = self.status("revenue", "job")

        for name in "revenue", "public.revenue", self.job(job)["program"]:
            self.assertRegex(self.weir("job", name).stdout, f"(?s)^{job} .*2 records in, 2 out")
        for command in "logs", "why":
            self.weir(command, "revenue")
        self.assertIn("belongs to a materialized view", self.weir("cancel", "revenue", check=False).stderr)
        self.assertIn("cannot find the job 'revenu'", self.weir("job", "revenu", check=False).stderr)

    def test_commands_accept_the_id_that_a_program_prints(self):
        program = self.write("count.fl", f"""(define-mapreduce lines :input (distributed-files "{self.write('in.txt', 'a')}")
          :output (distributed-path "{self.directory}/lines") :map (lambda (line) (emit line 1)))
          (println "ID" (job:id (await (submit-job lines))))""")
        done = self.weir("submit", program, "--wait")

        for name in re.search(r"ID (job-\d+\.1)", done.stdout + done.stderr)[1], "count", "lines":
            for command in "job", "why", "trace", "results":
                self.assertTrue(self.weir(command, name).stdout)

    def test_the_name_of_a_stream_is_refused_while_two_jobs_have_it(self):
        program = f"""(define-stream-processor tail :time (lambda (line) 1) :sink (stdout)
          :source (distributed-files "{self.directory}/none-*" :follow true))"""
        jobs = [self.submit(name, program) for name in ("one.fl", "two.fl")]
        self.until(lambda: all(self.job(job).get("checkpoints") for job in jobs), "both have a checkpoint")

        self.assertIn("specify one of " + ", ".join(jobs), self.weir("cancel", "tail", check=False).stderr)
        self.cancel(jobs[0])
        self.weir("savepoint", "tail", self.directory / "saved")
        self.cancel(self.submit("two.fl", program, "--from", "tail", "--replace"))

    def test_the_sql_port_is_recognised_as_the_wrong_one(self):
        for command in ["jobs"], ["sql", "--remote", "SELECT 1"], ["sql", "CREATE VIEW one AS SELECT 1"]:
            done = subprocess.run([self.alive().weir, *command, "--server", self.alive().sql], capture_output=True, text=True,
                                  timeout=WAIT_SECONDS)
            self.assertIn("does not serve HTTP", done.stderr)


@harness.long_test
class LongHealth(WithHealth):
    def test_the_age_of_a_checkpoint_spans_a_restart_during_an_outage(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); CREATE ROLE trusted SUPERUSER LOGIN")
        self.alive().options += ["--allow-hosts", f"127.0.0.1:{server.port}"]
        self.alive().stop()
        self.sql = self.connect(self.nodes[0].start())
        self.sql.run(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 'public.t')")
        self.sql.run("CREATE MATERIALIZED VIEW live AS FROM t")
        self.assertEqual(self.status("live", "health"), "healthy")
        self.alive().kill()
        stopped = time.time()
        server.kill(signal.SIGINT)
        self.sql = self.connect(self.nodes[0].start())
        self.until(lambda: str(server.port) in self.notices("TABLE live"), "reads warn")

        while (elapsed := time.time() - stopped) < 40:
            self.assertGreater(float(self.status("live", "checkpoint_age")), elapsed - 1)
            self.assertTrue(self.notices("TABLE live"))
            self.assertIn(str(server.port), self.status("live", "error"))
            time.sleep(0.5)

    def test_commands_find_a_node_that_has_only_a_sql_port(self):
        # A network namespace makes the fixed ports private.
        if subprocess.run(["unshare", "-rn", "true"], capture_output=True, timeout=WAIT_SECONDS).returncode:
            self.skipTest(reporting.NO_NAMESPACES)
        script = """ip link set lo up; mkfifo ready
          for n in 1 2; do "$0" node --data fixed$n --sql 127.0.0.1:540$n >ready & all="$all $!"; head -1 ready; done
          "$0" jobs; kill $all; wait"""

        done = subprocess.run(["unshare", "-rn", "sh", "-c", script, self.alive().weir], cwd=self.directory,
                              capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertRegex(done.stdout, r"ready http://127.0.0.1:8401 .*\nready http.*\nno jobs", done.stderr)

    def test_a_checkpoint_that_cannot_be_written_is_reported_until_one_succeeds(self):
        self.follow("sales", (1, 2))
        self.create("sums", "SELECT sum(v) FROM sales", "allow_stale = false")
        (blobs,) = self.alive().directory.glob("streams/*/sums.*/blobs")
        kept = blobs.rename(blobs.with_name("kept"))
        blobs.touch()

        self.append("sales", (1, 3))

        self.assert_reported("sums", "checkpoint", "checkpoints are failing")
        self.assertIn("cannot write checkpoint", self.weir("logs", "sums").stdout)
        blobs.unlink()
        kept.rename(blobs)
        self.until(lambda: self.rows("sums") == ["5"] and not self.notices("TABLE sums"), "the view recovers")
