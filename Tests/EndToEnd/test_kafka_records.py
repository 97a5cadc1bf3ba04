"""Streams read and write tombstones and integer keys, and choose the partitions of messages."""
import ctypes
import json
import struct
import subprocess

import librdkafka
import serving
import topic_streams
from limits import WAIT_SECONDS

ONCE = ["--until-idle", "300ms"]
WORKERS = ["--processes", "2", "--parallelism", "2"]


def stream(source, sink, steps="(map (lambda (r) r))"):
    return f'(define-stream-processor copy :source (kafka-topic "in" {source}) :sink (kafka-topic "out" {sink}) {steps})'


class KafkaRecords(topic_streams.WithTopics):
    def start(self, name, text, *options):
        """Starts a job that reads its topic from the beginning, although an earlier job of the test has copied it."""
        again = ["--from-start"] + ([] if "--state" in options else ["--no-state"])
        return super().start(name, text, *options, *(again if "--until-idle" in options else []))

    def produce(self, messages, partition=0):
        topic = librdkafka.call("topic_new", self.producer.handle, "in", None, returns=ctypes.c_void_p)
        for key, record in messages:
            value = record if record is None or isinstance(record, bytes) else json.dumps(record).encode()
            fields = [ctypes.c_char_p(value), ctypes.c_size_t(len(value or b"")), ctypes.c_char_p(key), ctypes.c_size_t(len(key))]
            self.assertEqual(librdkafka.call("produce", topic, partition, librdkafka.COPY_PAYLOAD, *fields, None), 0)
        self.producer.flush()

    def messages(self, topic="out"):
        """Returns the partition, the key, the value or "tombstone", and the headers of each message."""
        command = ["kcat", "-C", "-b", self.address, "-t", topic, "-e", "-q", "-f", "%p|%S|%h|%s|%k<end>"]
        rows = [row.split(b"|", 4) for row in subprocess.check_output(command, timeout=WAIT_SECONDS).split(b"<end>")[:-1]]
        return [(int(place), key, "tombstone" if size == b"-1" else json.loads(value), headers.decode())
                for place, size, headers, value, key in rows]

    def log(self, text, *options):
        return self.ended(self.start("job", text, *options))

    def failure(self, text, *options):
        job = self.start("job", text, *options)
        self.assertNotEqual(job.wait(WAIT_SECONDS), 0)
        return " ".join(job.log.read_text().split())

    def test_a_copy_keeps_the_keys_and_tombstones_of_its_topic(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"1", None), (b"2", {"id": 2, "phone": 5, "ts": 1700000000000}), (b"2", None)])
        mask = "(map (lambda (r) {:id (+ (get r :id) 0)}))"
        flow = f"""(define-dataflow d (source s (kafka-topic "in")) (flow f s {mask}) (sink f (kafka-topic "out"))
          (flow n s (window (tumbling-window "1 d") (group-by :id (aggregate :n (count))))) (sink n (stdout)) (sink s (stdout)))"""

        self.log(stream("", ":format 'json", mask), *ONCE)
        self.finish("timed", stream("", ":keep-key true", f':time :ts {mask} (deduplicate :id :within "1 s") {mask}'), *WORKERS)
        self.log(flow, *ONCE)

        messages = [message[1:3] for message in self.messages()]
        self.assertEqual([value for key, value in messages if key == b"1"], 3 * ["tombstone"])
        self.assertEqual([value for key, value in messages if key == b"2"], 3 * [{"id": 2}, "tombstone"])

    def test_a_stream_that_selects_records_must_decide_about_tombstones(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", None), (b"b", {"id": 2})])

        for steps in "(filter :id)", "(key-by :id)", ":on-error 'skip (process :id (on-event (lambda (r) (emit r))))":
            self.assertIn("add :tombstones false", self.failure(stream("", "", steps), *ONCE))
        self.assertNotIn("warning", self.log(stream(":tombstones false", "", "(filter :id)"), *ONCE))

        self.assertEqual([message[1:3] for message in self.messages()], [(b"b", {"id": 2})])

    def test_a_tombstone_is_nil_and_has_a_key_in_every_format(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", 1), (b"a", None)])

        for form in "json", "text":
            self.log(stream(f":format '{form} :tombstones true", "", "(map (lambda (r) [(message-key) (nil? r)]))"), *ONCE)

        self.assertEqual(self.read("out"), 2 * [["a", False], ["a", True]])

    def test_integer_keys_are_read_and_written(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(struct.pack(">q", key), {"n": 1}) for key in (-2, 2**40, 258)] + [(b"x", {"n": 1})])

        self.log(stream(":key-format 'int64", ":key-format 'int32", ":on-error 'skip (map (lambda (r) (message-key)))"), *ONCE)

        self.assertEqual([message[1:3] for message in self.messages()], [(struct.pack(">i", key), key) for key in (-2, 258)])
        self.assertIn("add :key-format 'int64 to the source", self.failure(stream("", ":key-format 'int64"), *ONCE))

    def test_windows_and_side_outputs_choose_partitions(self):
        self.create(**{"in": 1, "out": 3, "side": 3})
        self.produce([(b"k", {"site": site, "ts": 1700000000000}) for site in (2, 0, 2)])
        self.log("""(define-streaming-job sites :input (kafka-topic "in") :time :ts :window (tumbling-window "1 min")
          :output (kafka-topic "out" :partition-by :site :key-format 'int32) :sides {:seen (kafka-topic "side" :partition-by :site)}
          :map (lambda (r) (do (emit-to :seen r) (emit (get r :site) 1)))
          :reduce (lambda (site ones) (emit site {:site site :n (sum ones)})))""", *ONCE, "--drain")

        expected = [(site, struct.pack(">i", site), {"site": site, "n": count}, "") for site, count in [(0, 1), (2, 2)]]
        self.assertEqual(sorted(self.messages()), expected)
        self.assertEqual(sorted(message[0] for message in self.messages("side")), [0, 2, 2])

    def test_a_wrong_partition_follows_the_error_policy(self):
        self.create(**{"in": 1, "out": 3})
        self.produce([(b"k", record) for record in [{"p": 3}, {"p": -1}, {"p": "1"}, {}, None, {"p": 2}]])
        sink, policy = ':partition-by :p :headers {"h" "v"}', ':on-error (dead-letter (distributed-path "{}")) (map (lambda (r) r))'
        self.assertIn("partition 3 does not exist", self.failure(stream(":tombstones false", sink), *ONCE))

        for name, options in [("plain", ONCE), ("exact", [*ONCE, "--state", "state", *WORKERS])]:
            self.log(stream(":tombstones true", sink, policy.format(name)), *options)
            letters = "".join(path.read_text() for path in (self.folder / name).glob("part-*"))
            self.assertEqual(len(letters.splitlines()), 5, letters)
            for reason in "partition -1 does not", "the field is a string", "the field is nil", "cannot place a tombstone":
                self.assertIn(reason, letters)

        self.assertEqual(self.messages(), 2 * [(2, b"k", {"p": 2}, "h=v")])

    def test_a_killed_stream_writes_each_message_once_to_its_partition(self):
        self.create(**{"in": 2, "out": 5, "side": 1})
        text = stream(":tombstones true", ":partition-by :p", """(side :gone (kafka-topic "side" :format 'json :tombstones true) nil?)
          (filter (lambda (r) r))""")
        for turn, options in enumerate([WORKERS, []]):
            job = self.start("job", text, "--state", "job", "--resume", "--checkpoint-interval", "100ms", *options)
            for partition in 0, 1:
                numbers = range(100 * turn + partition, 100 * turn + 100, 2)
                self.produce([(b"%d" % n, {"p": n % 5} if n % 4 else None) for n in numbers], partition)
            serving.eventually(lambda turn=turn: len(self.messages()) > 75 * turn, "a checkpoint is delivered")
            job.kill()
            job.wait()
        self.finish("job", text, *WORKERS)

        self.assertCountEqual(self.messages(), [(n % 5, b"%d" % n, {"p": n % 5}, "") for n in range(200) if n % 4])
        self.assertCountEqual(self.messages("side"), [(0, b"%d" % n, "tombstone", "") for n in range(0, 200, 4)])

    def test_sql_writes_partitions_and_integer_keys(self):
        self.create(**{"in": 1, "out": 3})
        self.send("in", [{"id": 1, "p": 2}, {"id": 2, "p": 1}])
        script = """CREATE TABLE i (id BIGINT, p INT) WITH (connector = 'kafka', topic = 'in');
          CREATE TABLE o (id BIGINT, p INT METADATA FROM 'partition')
            WITH (connector = 'kafka', topic = 'out', key_fields = 'id', key_format = 'int64');
          INSERT INTO o SELECT id, p + {} FROM i"""
        for options in ONCE, ["--mode", "batch"], [*ONCE, *WORKERS, "--state", "{}"]:
            self.assertIn("does not exist", self.failure(script.format(2), *[text.format("bad") for text in options]))
            self.log(script.format(0), *[text.format("good") for text in options])

        self.assertCountEqual(self.messages(), [(3 - id, struct.pack(">q", id), {"id": id}, "") for id in 3 * [1, 2]])

    def test_a_table_with_a_primary_key_cannot_choose_partitions(self):
        self.create(out=3)
        script = """CREATE TABLE o (id INT PRIMARY KEY, p INT METADATA FROM 'partition' {}) WITH (connector = 'kafka', topic = 'out');
          INSERT INTO o VALUES ({})"""

        self.assertIn("declare it as VIRTUAL", self.failure(script.format("", "1, 2")))
        self.log(script.format("VIRTUAL", "1"))

    def test_a_dataflow_writes_a_delivered_tombstone_with_its_key(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", None)])

        self.log("""(define-dataflow copy (source s (kafka-topic "in" :tombstones true)) (flow f s (filter nil?))
          (sink f (kafka-topic "out" :tombstones true)))""", *ONCE)

        self.assertEqual([message[1:3] for message in self.messages()], [(b"a", "tombstone")])

    def test_a_leading_tombstone_is_not_written_with_the_current_time(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", None), (b"b", {"ts": 1700000000000})])

        log = self.log(stream(":tombstones true", ":tombstones true", ":time :ts (map (lambda (r) r))"), *ONCE)

        times = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", "out", "-e", "-q", "-f", "%T "], timeout=WAIT_SECONDS)
        self.assertEqual(times.split(), [b"1", b"1700000000000"])
        self.assertIn("precedes the first record", log)

    def test_an_empty_csv_message_does_not_hide_the_later_ones(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", 1), (b"a", b""), (b"a", 2), (b"a", 3)])

        self.assertIn("cannot receive a list or a map", self.failure(stream(":format 'csv", ":format 'csv"), *ONCE))
        self.log(stream(":format 'csv", ":format 'csv", '(map (lambda (fields) (join "," fields)))'), *ONCE)

        self.assertEqual([message[2] for message in self.messages()], [1, 2, 3])

    def test_a_csv_message_can_have_several_records(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", b"1,2\n3,4"), (b"a", b'5,6\n"7"x,8\n9,10\n')])

        self.log(stream(":format 'csv", ":format 'json", ":on-error 'skip (map (lambda (r) (first r)))"), *ONCE)

        self.assertEqual(self.read("out"), ["1", "3", "5", "9"])

    def test_a_lookup_table_has_all_records_of_a_csv_message(self):
        self.create(**{"in": 1, "out": 1, "ids": 1})
        self.produce([(b"a", b"id,name\n1,one\n2,two")])
        self.send("ids", [{"id": "1"}, {"id": "2"}])

        self.log("""(define names (table (kafka-topic "in" :format (csv :header true)) :key :id))
          (define-stream-processor name :source (kafka-topic "ids") :sink (kafka-topic "out" :format 'json)
            (map (lambda (r) (get (lookup names (get r :id)) :name))))""", *ONCE)

        self.assertEqual(self.read("out"), ["one", "two"])

    def test_a_csv_message_with_only_a_header_is_malformed(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", b"x,y"), (b"a", b"x,y\n1,2")])

        self.assertIn("has no record after its header", self.failure(stream(":format (csv :header true)", ":format 'json"), *ONCE))
        self.log(stream(":format (csv :header true)", ":format 'json", ":on-error 'skip (filter :x)"), *ONCE)
        self.assertEqual(self.read("out"), [{"x": "1", "y": "2"}])

    def test_the_advice_about_a_tombstone_after_a_keyed_stage_works(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", None)])

        self.assertIn("add :keep-key true", self.failure(stream(":tombstones true", ":tombstones true", "(key-by :id)"), *ONCE))
        self.log(stream(":tombstones true", ":tombstones true :keep-key true", "(key-by :id)"), *ONCE)

        self.assertEqual([message[1:3] for message in self.messages()], [(b"a", "tombstone")])

    def test_a_sink_without_tombstones_deletes_no_key(self):
        self.create(**{"in": 1, "out": 1})
        self.produce([(b"a", b"null")])

        self.assertIn("write :format 'json", self.failure(stream("", ":tombstones false"), *ONCE))
        self.log(stream("", ":tombstones false :format 'json"), *ONCE)

        self.assertEqual([message[1:3] for message in self.messages()], [(b"a", None)])

    def test_a_result_that_updates_cannot_choose_partitions(self):
        self.create(**{"in": 1, "out": 3})
        flow = """(define-dataflow d (source s (kafka-topic "in")) (flow f s (group-by :id (aggregate :p (min :p))))
          (sink f (kafka-topic "out" {})))"""

        self.assertIn("remove :partition-by", self.failure(flow.format(":partition-by :p"), *ONCE))
        self.log(flow.format(""), *ONCE)

    def test_options_without_an_effect_are_refused(self):
        self.create(**{"in": 1, "out": 1})
        batch = '(define-mapreduce j :input (kafka-topic "in" {}) :output (kafka-topic "out" {}) :map (lambda (r) (emit 1 r)))'
        table = "CREATE TABLE t (id INT) WITH (connector = 'kafka', topic = 'out', {}); INSERT INTO t VALUES (1)"
        for text, message in [
            (batch.format(":tombstones true", ""), "not supported in a batch job"),
            (batch.format("", ":partition-by :p"), "not supported in a batch job"),
            (stream("", "", ':on-error (dead-letter (kafka-topic "out" :partition-by :p)) (filter :id)'), "only the output"),
            (table.format("partition_by = 'id'"), "has no option"),
            (table.format("tombstones = true"), "declare a PRIMARY KEY"),
            (table.format("key_fields = 'id', key_format = 'int64'"), "declare the column as BIGINT"),
        ]:
            with self.subTest(text):
                self.assertIn(message, self.failure(text))
