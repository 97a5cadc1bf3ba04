"""Jobs report the tombstones and origins that they lose, and notice topics that are created while they run."""
import json
import subprocess

import broker
import serving
import topic_streams
from limits import WAIT_SECONDS

COPY = '(define-stream-processor copy :source (kafka-topic "in") :sink (kafka-topic "out" {}) (map (lambda (r) r)))'
TABLE = "CREATE TABLE t (id INT {}) WITH (connector = 'kafka', topic = 'in'); FROM t"
BATCH = '(define-dataflow copy (source s (kafka-topic "in" :until \'latest)) (flow f s (map {})) (sink f (stdout)))'
ONCE = ["--until-idle", "300ms"]
WORKERS = ["--processes", "2", "--parallelism", "2"]


class KafkaLosses(topic_streams.WithTopics):
    def produce(self, lines, partition=0):
        command = ["kcat", "-P", "-b", self.address, "-t", "in", "-p", str(partition), "-Z", "-K", "|"]
        subprocess.run(command, input=lines, text=True, check=True)

    def given_deletions(self, partition=0):
        self.create(**{"in": 2, "out": 1})
        self.produce('{"id":1}|{"id":1}\n{"id":1}|\n{"id":2}|\n', partition)

    def log(self, text, *options):
        return self.ended(self.start("job", text, *options))

    def test_batch_jobs_and_sql_report_skipped_tombstones_once(self):
        self.given_deletions(partition=1)
        mapreduce = '(define-mapreduce j :input (kafka-topic "in") :output (stdout) :map (lambda (r) (emit 1 r)))'
        for text, options in [(BATCH.format(":id"), []), (mapreduce, []), (TABLE.format(""), ONCE),
                              (TABLE.format(""), ["--mode", "batch"])]:
            for workers in [], WORKERS:
                with self.subTest(text, options=options + workers):
                    log = self.log(text, *options, *workers)
                    self.assertEqual(log.count("(messages without a value)"), 1, log)

    def test_a_table_with_a_primary_key_applies_tombstones_without_a_warning(self):
        self.given_deletions()
        log = self.log(TABLE.format("PRIMARY KEY").replace("FROM", "SELECT count(*) || ' remain' FROM"), "--mode", "batch")
        self.assertIn("0 remain", log)
        self.assertNotIn("tombstones", log)

    def test_a_batch_dataflow_fails_for_lack_of_message_keys(self):
        self.given_deletions()
        job = self.start("job", BATCH.format("(lambda (r) [(message-key)])"))
        self.assertEqual(job.wait(WAIT_SECONDS), 1)
        self.assertIn("(message-key) is not available", job.log.read_text())

    def test_a_stream_waits_for_a_new_topic(self):
        self.create(out=1)
        job = self.start("job", COPY.format(""))
        serving.eventually(lambda: "topic in does not exist" in job.log.read_text(), "the stream waits")
        self.create(**{"in": 1})
        self.send("in", [{"id": 1}])
        serving.eventually(lambda: self.read("out") == [{"id": 1}], "the record is copied")

    def recreate_output(self, sink, *options, partition=0):
        self.create(**{"in": 2, "out": 2})
        # These keys belong to the output partitions 0 and 1.
        line = "ad"[partition] + '|{"id":1}\n'
        self.produce(line, partition)
        job = self.start("job", COPY.format(sink), "--state", "job", "--checkpoint-interval", "200ms", *options)
        serving.eventually(lambda: self.read("out"), "the record is copied")
        self.assertNotIn("recreated", job.log.read_text())
        broker.delete_topic(self.address, "out")
        self.create(out=2)
        self.produce(5 * line, partition)
        serving.eventually(lambda: "health lost-output warning" in (self.folder / "job/copy/status").read_text(), "the loss is reported")

    def test_exactly_once_output_notices_a_recreated_topic(self):
        self.recreate_output("")

    def test_at_least_once_output_notices_a_recreated_topic(self):
        self.recreate_output(":exactly-once false")

    def test_another_worker_notices_a_recreated_topic(self):
        self.recreate_output("", *WORKERS, partition=1)

    def test_a_resumed_stream_notices_a_recreated_topic_and_no_other(self):
        self.create(**{"in": 1, "out": 1})
        for number, sink in enumerate(["", ":exactly-once false"]):
            warnings = []
            for run in range(3):
                if run == 2:
                    broker.delete_topic(self.address, "out")
                    self.create(out=1)
                self.produce('a|{"id":1}\n')
                options = "--state", f"state-{number}", "--resume" if run else "--from-start"
                warnings.append("was recreated" in self.log(COPY.format(sink), *ONCE, *options))

            self.assertEqual(warnings, [False, False, True], sink)

    def test_a_prefixed_partitioner_places_keys_alike_with_any_number_of_workers(self):
        self.create(**{"in": 1, "out": 7})
        self.produce("".join(f"k{n}|{json.dumps({'id': n})}\n" for n in range(20)))
        for name, options in [("one", []), ("two", [*WORKERS, "--from-start"])]:
            self.finish(name, COPY.format(':properties {"topic.partitioner" "consistent"}'), *options)
        places = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", "out", "-e", "-q", "-f", "%k:%p\n"]).split()
        self.assertEqual((len(places), len(set(places))), (40, 20))
