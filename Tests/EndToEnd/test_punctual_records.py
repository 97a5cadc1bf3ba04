"""Records that are produced in time order do not become late. WEIR_CONTRACT=full adds the slow scenarios."""

import json
import time

import broker
import harness
import librdkafka
import serving
import topic_streams
from topic_streams import now

TIMED = "ts TIMESTAMPTZ, WATERMARK FOR ts AS ts - INTERVAL '2 s'"
COPY = '(define-stream-processor copy :source (kafka-topic "raw") :sink {} :time :ts (filter :ts))'
COUNT = """(define-stream-processor seconds :source (kafka-topic {}) :sink (kafka-topic "fl" :exactly-once false) :time :ts
  (window (tumbling-window "1 s") (group-by :g (aggregate :n (count)))))"""


def table(name, columns, options=""):
    return f"CREATE TABLE {name} ({columns}) WITH (connector = 'kafka', {options or f'topic = {name!r}'});"


def events(count, time_of=lambda _: now()):
    return [{"g": 1, "n": number, "ts": time_of(number)} for number in range(count)]


class OrderedOutput(topic_streams.WithTopics):
    def check_backlog(self, text, *options, count=6_000):
        self.create(raw=4, clean=1)
        self.send("raw", events(count, lambda number: 1_700_000_000_000 + 1_000 * number), 4)
        self.finish("copy", text, "--parallelism", "2", *options)
        self.assertTrue([record["n"] for record in self.read("clean")] == list(range(count)))

    def test_a_backlog_is_copied_in_order(self):
        self.check_backlog(COPY.format('(kafka-topic "clean")'))

    def test_sql_copies_a_backlog_in_order_on_two_processes(self):
        tables = table("raw", f"n INT, {TIMED}") + table("clean", "n INT, ts TIMESTAMPTZ")
        self.check_backlog(tables + "INSERT INTO clean FROM raw", "--processes", "2")

    def test_sql_orders_a_backlog_by_the_integer_of_a_computed_time(self):
        columns = "n INT, ts BIGINT, sent AS to_timestamp_ltz(ts, 3), WATERMARK FOR sent AS sent"
        self.check_backlog(table("raw", columns) + table("clean", "n INT, ts BIGINT") + "INSERT INTO clean SELECT n, ts FROM raw")

    def test_sql_orders_a_backlog_by_the_column_of_times_that_rises(self):
        tables = table("raw", "n BIGINT, ts BIGINT") + table("clean", "n BIGINT, born BIGINT, seconds BIGINT")
        self.check_backlog(tables + "INSERT INTO clean SELECT n, 1500000000000 + n * n % 97 * 86400000, ts / 1000 FROM raw")

    def test_sql_orders_a_backlog_by_the_text_of_a_computed_time(self):
        self.create(raw=4, clean=1)
        self.send("raw", events(3_000, lambda number: f"2024-01-01 00:{number // 60:02}:{number % 60:02}"), 4)
        tables = table("raw", "n INT, ts TEXT, sent AS to_timestamp(ts), WATERMARK FOR sent AS sent") + table("clean", "n INT, ts TEXT")
        self.finish("copy", tables + "INSERT INTO clean SELECT n, ts FROM raw", "--parallelism", "2")
        self.assertTrue([record["n"] for record in self.read("clean")] == list(range(3_000)))

    def send_backlog(self, count=4_000):
        """Sends what a live producer would have sent to four partitions at intervals of a second."""
        self.create(raw=4, clean=1)
        for record in events(count, lambda number: 1_700_000_000_000 + 1_000 * number):
            self.producer.send_at("raw", record["n"] % 4, record, record["ts"])
        self.producer.flush()

    def test_a_key_that_occurs_in_all_partitions_is_copied_in_order(self):
        self.send_backlog()
        tables = table("raw", f"g INT, n INT, {TIMED}")
        tables += table("clean", "g INT, n INT, ts TIMESTAMPTZ", "topic = 'clean', key_fields = 'g'")
        log = self.finish("copy", tables + "INSERT INTO clean FROM raw", "--parallelism", "2")
        self.assertTrue([record["n"] for record in self.read("clean")] == list(range(4_000)))
        self.assertNotIn("out of order", log)

    def test_each_file_of_a_backlog_is_in_order(self):
        self.send_backlog()
        self.finish("copy", COPY.format('(distributed-path "out")'), "--parallelism", "2")
        parts = [[json.loads(line)["n"] for line in path.read_text().splitlines()] for path in self.folder.glob("out/part*")]
        self.assertTrue(all(part == sorted(part) for part in parts))
        self.assertEqual(sum(map(len, parts)), 4_000)

    def test_at_least_once_output_warns_of_its_disorder_which_one_subtask_avoids(self):
        self.send_backlog()
        self.create(parallel=1)
        log = self.finish("two", COPY.format('(kafka-topic "parallel" :exactly-once false)'), "--parallelism", "2")
        self.assertRegex(log, r"needs a watermark delay of \d+ s")

        log = self.finish("one", COPY.format('(kafka-topic "clean" :exactly-once false)'), "--parallelism", "1")

        self.assertTrue([record["n"] for record in self.read("clean")] == list(range(4_000)))
        self.assertNotIn("out of order", log)

    def test_output_without_times_keeps_the_order_in_which_it_reached_the_sink(self):
        self.create(raw=2, clean=1)
        text = table("raw", "n INT") + table("clean", "n INT") + "INSERT INTO clean FROM raw"
        job = self.start("copy", text, "--state", "copy", "--parallelism", "2", "--checkpoint-interval", "1h")
        for number in range(4):
            self.producer.send("raw", number % 2, {"n": number})
            self.wait_for_input("copy", number + 1, "output-records")
        job.terminate()
        self.ended(job)
        self.assertEqual([record["n"] for record in self.read("clean")], [0, 1, 2, 3])

    def test_a_queue_receives_a_backlog_in_order(self):
        onward = '(define-stream-processor onward :source (distributed-queue "q") :sink (kafka-topic "clean") (filter :ts))'
        self.check_backlog(COPY.format('(distributed-queue "q")') + onward + "(submit-job copy) (submit-job onward)", count=400)

    def test_a_queue_receives_the_appended_rows_of_a_query_with_state_in_order(self):
        flow = """(define-dataflow copy (source raw (kafka-topic "raw") :time :ts) (flow once raw (distinct :n))
          (sink once (distributed-queue "q")))"""
        onward = '(define-stream-processor onward :source (distributed-queue "q") :sink (kafka-topic "clean") (filter :ts))'
        self.check_backlog(flow + onward + "(submit-job copy) (submit-job onward)", "--drain", count=400)

    def join_hours(self):
        """Starts a left join of a topic with itself over an hour, and a copy of that topic."""
        self.create(raw=1, joined=1, clean=1)
        text = table("raw", "n INT, paid BOOLEAN, ts BIGINT, t AS to_timestamp_ltz(ts, 3), WATERMARK FOR t AS t")
        text += table("joined", "n INT, t TIMESTAMPTZ") + table("clean", "n INT, t TIMESTAMPTZ")
        text += """INSERT INTO joined SELECT a.n, a.t FROM (FROM raw WHERE NOT paid) a LEFT JOIN (FROM raw WHERE paid) b
          ON a.n = b.n AND b.t BETWEEN a.t AND a.t + INTERVAL '1 hour'; INSERT INTO clean SELECT n, t FROM raw"""
        self.start("join", text, "--state", "join", "--parallelism", "2")

    def order(self, number, minute, is_paid=True):
        self.send("raw", [{"n": number, "paid": paid, "ts": 1_700_000_000_000 + 60_000 * minute} for paid in [False, True][: 1 + is_paid]])

    def test_only_a_join_waits_for_its_unmatched_rows(self):
        self.join_hours()
        self.order(1, 0, is_paid=False)
        self.order(2, 30)
        serving.eventually(lambda: len(self.read("clean")) == 3, "the copy is delivered")

        self.order(3, 70)

        serving.eventually(lambda: len(self.read("joined")) == 3, "the join is delivered")
        self.assertEqual([row["n"] for row in self.read("joined")], [1, 2, 3])

    def test_a_join_without_unmatched_rows_does_not_wait(self):
        self.join_hours()
        for number in 1, 2:
            self.order(number, 10 * number)
            serving.eventually(lambda: len(self.read("joined")) == number, "the match is delivered")  # noqa: B023


class PunctualRecords(topic_streams.WithTopics):
    def count(self, topic, is_pattern=False, sql_options=""):
        """Starts a count of a topic in each language."""
        self.create(fl=1, sql=1)
        query = table("events", TIMED, f"topic{'_pattern' * is_pattern} = '{topic}'{sql_options}")
        query += table("seconds", "n BIGINT", "topic = 'sql', exactly_once = false")
        query += "INSERT INTO seconds SELECT count(*) FROM tumble(events, ts, INTERVAL '1 s') GROUP BY window_start, window_end"
        self.sent, options = 0, ["--drain", "--parallelism", "2"]
        self.jobs = {
            "fl": self.start("fl", COUNT.format(f'"{topic}"' + " :pattern true" * is_pattern), "--state", "fl", *options),
            "sql": self.start("sql", query, "--state", "sql", "--processes", "2", *options),
        }

    def feed(self, seconds, **topics):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for topic, partitions in topics.items():
                self.send(topic, events(partitions), partitions)
                self.sent += partitions
            time.sleep(0.1)

    def counted(self, name):
        return sum(row["n"] for row in self.read(name))

    def feed_until_counted(self, **topics):
        sent = self.sent
        serving.eventually(lambda: self.feed(1, **topics) or min(map(self.counted, self.jobs)) > sent, "windows close")

    def check_counts(self):
        for name, job in self.jobs.items():
            self.wait_for_input(name, self.sent)
            job.terminate()
            log = self.ended(job)
            self.assertEqual(self.counted(name), self.sent, log)

    def test_new_partitions_and_topics_lose_no_records(self):
        self.create(in_a=1)
        self.count("in_.*", is_pattern=True)
        self.feed_until_counted(in_a=1)
        broker.grow_topic(self.address, "in_a", 3)
        self.create(in_b=1)
        self.producer = librdkafka.Producer(self.address)
        self.feed(3, in_a=3, in_b=1)
        self.feed_until_counted(in_a=3, in_b=1)
        self.check_counts()

    def test_a_new_partition_causes_a_warning_if_the_watermark_has_no_delay(self):
        self.create(raw=1, clean=1)
        tables = table("raw", "ts TIMESTAMPTZ, WATERMARK FOR ts AS ts") + table("clean", "n BIGINT")
        query = "INSERT INTO clean SELECT count(*) FROM tumble(raw, ts, INTERVAL '1 s') GROUP BY window_start, window_end"
        job = self.start("count", tables + query, "--state", "count")
        self.send("raw", events(1))
        self.wait_for_input("count", 1)
        broker.grow_topic(self.address, "raw", 2)
        serving.eventually(lambda: "the new partition raw/1" in job.log.read_text(), "the job warns")

    def test_windows_close_after_a_topic_of_a_pattern_is_deleted(self):
        self.create(in_a=1, in_b=1)
        self.count("in_.*", is_pattern=True)
        self.feed(0.5, in_a=1, in_b=1)
        for name in self.jobs:
            self.wait_for_input(name, self.sent)
        broker.delete_topic(self.address, "in_b")
        self.feed_until_counted(in_a=1)
        self.check_counts()
        self.assertIn("the topic in_b was deleted", self.ended(self.jobs["fl"]))

    def test_a_topic_of_a_pattern_can_be_deleted_during_a_checkpoint(self):
        doomed = {f"in_{number}": 1 for number in range(10)}
        self.create(in_a=1, clean=1, **doomed)
        text = COPY.format('(kafka-topic "clean")').replace('"raw"', '"in_.*" :pattern true')
        job = self.start("copy", text, "--state", "copy", "--checkpoint-interval", "10ms")
        self.sent = 0
        self.feed(0.3, in_a=1, **doomed)
        serving.eventually(lambda: len(self.read("clean")) == self.sent, "all topics are copied")

        for topic in doomed:
            broker.delete_topic(self.address, topic)
            self.feed(0.3, in_a=1)

        serving.eventually(lambda: job.poll() or len(self.read("clean")) == self.sent, "the other topic is copied")
        self.assertIsNone(job.poll(), job.log.read_text())

    def test_a_fast_clock_makes_no_record_late(self):
        self.create(raw=1)
        self.count("raw")
        self.feed_until_counted(raw=1)
        self.send("raw", events(3, lambda _: now() + 7_200_000))
        self.sent += 3
        time.sleep(1)
        self.feed(1, raw=1)
        self.check_counts()

    @harness.long_test
    def test_a_partition_with_only_a_fast_clock_makes_no_record_late(self):
        self.create(raw=2)
        self.count("raw")
        for _ in range(50):
            self.send("raw", events(2, lambda number: now() + number * 7_200_000), 2)
            self.sent += 2
            time.sleep(0.1)
        time.sleep(13)
        self.feed(1, raw=2)
        self.check_counts()

    def test_a_replay_of_future_times_closes_its_windows(self):
        self.create(raw=2)
        self.send("raw", events(100, lambda number: now() + (number // 2 - 10) * 60_000), 2)
        self.count("raw")
        serving.eventually(lambda: list(map(self.counted, self.jobs)) == [98, 98], "all windows but the last close")

    @harness.long_test
    def test_an_explicit_limit_lets_a_future_time_close_windows(self):
        self.create(raw=1)
        self.count("raw", sql_options=", future_limit = '3 h'")
        self.feed_until_counted(raw=1)
        self.send("raw", events(1, lambda _: now() + 7_200_000))
        serving.eventually(lambda: self.counted("sql") == self.sent, "the windows close")

    @harness.long_test
    def test_a_chain_loses_nothing_through_a_kill_a_rescale_and_an_outage(self):
        self.create(raw=4, clean=4)
        self.count("clean")
        for parallelism in "23":
            copy = self.start("copy", COPY.format('(kafka-topic "clean")'), "--state", "copy", "--resume", "--parallelism", parallelism)
            self.feed(25, raw=4)
            if parallelism == "2":
                copy.kill()
                self.feed(10, raw=4)
        self.broker.stop()
        time.sleep(12)
        self.broker.start_again()
        self.feed(22, raw=4)
        self.check_counts()

    @harness.long_test
    def test_a_transaction_that_reaches_an_idle_partition_last_is_not_late(self):
        self.create(raw=2)
        self.count("raw")
        writer = librdkafka.Producer(self.address, {"transactional.id": "writer"})
        writer.transact("init_transactions")
        for _ in range(4):
            time.sleep(5)
            writer.transact("begin_transaction")
            writer.send("raw", 0, events(1)[0])
            writer.transact("commit_transaction")
        time.sleep(0.4)
        self.producer.send("raw", 1, events(1, lambda _: now() - 4_500)[0])
        self.sent = 5
        self.check_counts()


class WaitingJoin(topic_streams.WithTopics):
    def test_a_join_waits_for_a_side_that_pauses(self):
        self.create(orders=1, payments=1, paid=1)
        text = """(define-stream-processor paid :source (union :orders (kafka-topic "orders") :payments (kafka-topic "payments"))
          :sink (kafka-topic "paid" :format 'json) :time :ts (join (:orders :n) (:payments :n) :to "1 min"))"""
        job = self.start("paid", text, "--state", "paid", "--processes", "2")
        records = events(10, lambda number: 1_000 * number)
        self.send("orders", [*records, {"n": -1, "ts": 600_000}])
        self.send("payments", records[:1])
        self.wait_for_input("paid", 12)
        # The side becomes idle after ten seconds.
        time.sleep(12)
        self.send("payments", records[1:])
        self.wait_for_input("paid", 21)
        job.terminate()
        self.ended(job)
        self.assertCountEqual([row["n"] for row in self.read("paid")], range(10))
