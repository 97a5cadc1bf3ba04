"""Streams that restart while an external system is unavailable."""
import os
import signal
import time

import harness
import nodes
import systems
from serving import eventually
from systems import FOLLOWED, stream

IMPATIENT = ["--restarts", "0", "-D", "s3.retry-timeout=1s"]


class RestartOutages(systems.WithSystems):
    def why(self, job):
        return " ".join(self.attempt("why", job).stdout.split())

    def outlast(self, programs, fail, recover, cause, seconds):
        """Restarts the jobs during an outage, stops the last one, and lets the others continue."""
        self.start("--slots", "8")
        self.feed_next()
        jobs = [self.submit(self.write(name, text), *IMPATIENT, "--from-start") for name, text in programs.items()]
        eventually(lambda: all(self.job(job).get("checkpoints") for job in jobs), "the streams take checkpoints")
        self.nodes[0].kill()
        fail()
        self.nodes[0].start()
        self.feed_next()
        self.expect(lambda: [text for text in map(self.why, jobs) if cause not in text], [])
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for job in jobs:
                self.assertNotEqual(self.job(job)["state"], "failed")
                self.assertIn(cause, self.why(job))
            time.sleep(0.5)
        self.weir("cancel", jobs[-1])
        self.expect(lambda: self.job(jobs[-1])["state"], "cancelled")
        recover()

    def writers(self, system):
        return {"a.sql": FOLLOWED + self.table(system) + "INSERT INTO t FROM input", "b.fl": stream(self.calls[system])}

    def test_streams_wait_for_a_database(self):
        self.tables["postgres"] += ", timeout = '1 s'"
        changes = stream(source=f'(postgres-changes "t" :url "{self.database.url()}")').replace(":time :id", "")
        self.outlast(self.writers("postgres") | {"c.fl": changes}, self.database.kill, self.database.start, "PostgreSQL", 7)
        self.expect(lambda: self.rows("postgres"), [1, 1, 2, 2])

    @harness.long_test
    def test_streams_wait_for_a_broker(self):
        programs = self.writers("topic") | {"c.fl": stream(source=self.calls["topic"])}
        programs["d.sql"] = self.table("topic") + "COPY (FROM t) TO 'copy' (format = 'json')"
        self.outlast(programs, self.broker.stop, self.broker.start_again, "Kafka", 70)
        self.expect(lambda: self.files("out"), [1, 1, 2, 2])

    @harness.long_test
    def test_streams_wait_for_a_bucket(self):
        self.bucket.put("in/a.jsonl", '{"id": 5}\n')
        joined = f"COPY (FROM input JOIN '{self.bucket.url('in/a.jsonl')}' USING (id)) TO 'copy' (format = 'json')"
        programs = {"a.fl": stream(self.calls["bucket"]), "b.sql": FOLLOWED + joined}
        self.outlast(programs, lambda: setattr(self.proxy, "rule", lambda _: "reset"),
                     lambda: setattr(self.proxy, "rule", lambda _: None), "s3://", 15)
        self.expect(lambda: self.rows("bucket"), [1, 2])

    @harness.long_test
    def test_streams_wait_for_a_catalog(self):
        self.weir("sql", self.table("iceberg") + "INSERT INTO t VALUES (0)")
        self.outlast(self.writers("iceberg"), lambda: setattr(self.catalog, "respond", lambda *_: (0, {})),
                     lambda: delattr(self.catalog, "respond"), self.catalog.url, 15)
        self.expect(lambda: self.rows("iceberg").count(2), 1)

    @harness.long_test
    def test_streams_wait_for_a_registry(self):
        self.tables["topic"] += f", format = 'avro', registry = '{self.registry.url}'"
        self.weir("sql", self.table("topic") + "INSERT INTO t VALUES (0)")
        reader = f"CREATE TABLE t WITH ({self.tables['topic']}); COPY (FROM t) TO 'copy' (format = 'json')"
        self.outlast({"a.sql": self.writers("topic")["a.sql"], "b.sql": reader}, lambda: setattr(self.registry, "status", 503),
                     lambda: setattr(self.registry, "status", 0), "registry", 65)
        self.expect(lambda: self.rows("topic"), [0, 1, 2])

    def test_a_broker_that_fails_during_a_delivery_is_named_until_it_returns(self):
        self.start()
        self.feed_next()
        job = self.submit(self.write("job.fl", stream(self.calls["topic"])))
        self.expect(lambda: self.rows("topic"), [1])

        self.broker.process.send_signal(signal.SIGSTOP)
        self.addCleanup(self.broker.process.send_signal, signal.SIGCONT)
        self.feed_next()

        eventually(lambda: "Kafka topic t is unreachable" in self.why(job), "the status names the broker")
        self.broker.process.send_signal(signal.SIGCONT)
        self.expect(lambda: self.rows("topic"), [1, 2])
        eventually(lambda: "unreachable" not in self.why(job), "the problem ends")

    def test_a_job_continues_after_its_sink_was_restored_if_duplicates_are_allowed(self):
        self.start()
        self.feed_next()
        program = self.write("a.sql", self.writers("postgres")["a.sql"])
        job = self.submit(program, *IMPATIENT)
        self.expect(lambda: self.rows("postgres"), [1])
        self.database.sql("DELETE FROM weir_deliveries")
        self.feed_next()
        self.expect(lambda: self.job(job)["state"], "failed")
        self.assertIn("--allow-duplicates", self.why(job))

        self.submit(program, "--from", job, "--allow-duplicates")

        self.expect(lambda: self.rows("postgres"), [1, 2])

    def test_a_first_submission_to_an_unreachable_system_fails(self):
        self.start()
        self.feed_next()
        self.proxy.rule = lambda _: "reset"
        job = self.attempt("submit", self.write("job.fl", stream(self.calls["bucket"])), "-D", "s3.retry-timeout=1s").stdout.split()[0]
        self.expect(lambda: self.job(job)["state"], "failed")

    def test_empty_checkpoints_do_not_reset_the_count_of_restarts(self):
        self.start()
        self.feed_next()
        job = self.submit(self.write("job.fl", stream()), "--restarts", "1")
        self.expect(lambda: self.files("out"), [1])
        for _ in range(2):
            wanted = self.job(job)["checkpoints"][0]["number"] + 2
            eventually(lambda wanted=wanted: self.job(job)["checkpoints"][0]["number"] >= wanted, "the stream takes checkpoints")
            os.kill(nodes.workers_of(self.nodes)[0], 9)
        self.expect(lambda: self.job(job)["state"], "failed")
