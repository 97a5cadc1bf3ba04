"""The jobs of materialized views: what they store, and when they have caught up with each kind of source."""
import concurrent.futures
import json
import os
import signal
import threading
import time
import unittest.mock

import broker
import harness
import librdkafka
import nodes
import s3server
import test_views
from harness import WEIR
from postgres_server import Server


class WithViewJobs(test_views.WithViews):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, nodes.SQL)

    def setUp(self):
        self.sql = self.connect()

    def create(self, view, query, options="freshness = '1 h'"):
        self.sql.run(f"CREATE MATERIALIZED VIEW {view} WITH ({options}) AS {query}")
        self.addCleanup(lambda: self.connect().run(f"DROP MATERIALIZED VIEW {view}"))
        return self.rows(view)

    def rows(self, relation):
        return sorted(" ".join(map(str, row)) for row in self.sql.query(f"SELECT * FROM {relation}"))

    def refreshed(self, view):
        self.sql.run(f"REFRESH MATERIALIZED VIEW {view}")
        return self.rows(view)

    def lines(self, name, *records):
        with (self.directory / name).open("a") as file:
            file.write("".join(json.dumps(record) + "\n" for record in records))

    def table(self, name, columns, options="format = 'json'"):
        self.sql.run(f"CREATE TABLE {name} ({columns}) WITH (path = '{self.directory}/{name}-*', follow = true, {options})")

    def topic(self, name, address, options=""):
        self.sql.run(f"CREATE TABLE {name} (v INT) WITH (connector = 'kafka', brokers = '{address}', topic = 't' {options})")

    def checkpoint(self, view):
        return max(int(name.rpartition("-")[2]) for folder in self.alive().directory.glob(f"streams/*/{view}.*")
                   for name in os.listdir(folder) if name.startswith("checkpoint-"))


class ViewJobs(WithViewJobs):
    def test_refresh_finds_new_files_and_a_restart_keeps_the_rows(self):
        self.follow("late")
        query = "SELECT sum(v) AS s, k FROM late GROUP BY k"
        self.assertEqual(self.create("sums", query, "freshness = '1 h', parallelism = 2"), [])
        self.append("late", *((k, 1) for k in range(5_000)))
        self.append("late2", (None, 2))
        self.assertEqual(len(self.refreshed("sums")), 5_001)
        # A file that looks like a copy is admitted only after a delay.
        self.append("latecomer", (None, 2))
        self.assertEqual(self.refreshed("sums")[-1], "4 None")

        self.alive().stop()
        self.append("late3", (None, 3), (7, 1))
        self.sql = self.connect(self.nodes[0].start())

        self.assertEqual([row for row in self.refreshed("sums") if not row.startswith("1 ")], ["2 7", "7 None"])
        self.assertEqual(self.rows("(SELECT count(*), sum(s) FROM sums WHERE k BETWEEN 5 AND 4004)"), ["4000 4001"])

    def test_kafka_is_caught_up_after_transaction_markers_and_in_empty_partitions(self):
        server = self.enterContext(broker.Broker(self.directory / "broker"))
        broker.create_topic(server.address, "t", 2)
        producer = librdkafka.Producer(server.address, {"transactional.id": "views"})
        producer.transact("init_transactions")

        def send(value, end):
            producer.transact("begin_transaction")
            producer.send("t", 0, {"v": value})
            producer.flush()
            producer.transact(end)

        send(1, "commit_transaction")
        self.topic("marked", server.address)
        self.assertEqual(self.create("committed", "SELECT v FROM marked"), ["1"])
        send(1, "commit_transaction")
        send(2, "abort_transaction")
        self.assertEqual(self.refreshed("committed"), ["1", "1"])

    def test_retain_removes_rows_behind_the_watermark(self):
        self.table("timed", "t TIMESTAMP, WATERMARK FOR t AS t", "format = 'json', idle_after = 'never'")
        self.lines("timed-1", *({"t": f"2020-01-0{day} 00:00:00"} for day in (1, 2, 2, 3)))
        self.assertEqual([row[9] for row in self.create("recent", "SELECT t FROM timed", "retain = '36 h'")], ["2", "2", "3"])
        self.lines("timed-1", {"t": "2020-01-04 00:00:00"})
        self.assertEqual([row[9] for row in self.refreshed("recent")], ["3", "4"])
        for query in ("SELECT t, count(*) FROM timed GROUP BY t", "SELECT 1 AS n FROM timed", "SELECT now()"):
            self.refuses(f"CREATE MATERIALIZED VIEW wrong WITH (retain = '1 h') AS {query}", "0A000", "retain")

    def test_a_batch_view_has_all_of_batch_sql_and_is_stored_in_its_order(self):
        query = """WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 3)
                   SELECT n, rank() OVER (ORDER BY n DESC) AS place, [n, n] AS pair, repeat('x', 100000 * n) AS long FROM r"""
        self.create("ranks", query, "order_by = 'place'")
        self.assertEqual(self.sql.query("SELECT n, pair[2], length(long) FROM ranks"), [(n, n, f"{n}00000") for n in "321"])

    def test_limits_and_wrong_options_are_reported(self):
        self.follow("many", *((k, k) for k in range(100)))
        for options, source in [("max_size = '100 B'", "many"), ("max_size = '100 B'", "range(100)"), ("max_size = '0'", "many"),
                                ("freshness = '99 ms'", "many"), ("order_by = 'k, k'", "many"), ("order_by = 'x'", "many")]:
            self.assertIn(options.split()[0], str(self.sql.error(f"CREATE MATERIALIZED VIEW wrong WITH ({options}) AS FROM {source}")))
        self.sql.run("SET state_ttl = '1 h'")
        self.refuses("CREATE MATERIALIZED VIEW wrong AS FROM many", "0A000", "state_ttl")


@harness.long_test
class LongViewsOfSources(WithViewJobs):
    @classmethod
    def start_nodes(cls):
        cls.bucket = s3server.bucket()
        proxy = cls.enterClassContext(s3server.FaultProxy(cls.bucket.server.endpoint))
        options = [*nodes.SQL, "--allow-hosts", "127.0.0.1", "--lend-s3-credentials"]
        with unittest.mock.patch.dict(os.environ, proxy.environment()):
            return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, options)

    def repeat(self, action):
        """Calls `action` on another thread until the returned function is called."""
        done = threading.Event()

        def run():
            while not done.wait(0.005):
                action()

        task = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(run)
        self.addCleanup(done.set)
        return lambda: done.set() or task.result()

    def test_a_postgres_transaction_is_never_half_visible(self):
        server = self.enterContext(Server())
        for name in "ab":
            server.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, v int); INSERT INTO {name} SELECT generate_series(1, 5000), 0")
            self.sql.run(f"CREATE TABLE {name} WITH (connector = 'postgres-cdc', url = '{server.url()}', table_name = 'public.{name}')")
        query = "SELECT count(*) AS n, sum(v) AS s, max(v) AS m FROM (FROM a UNION ALL FROM b)"
        self.assertEqual(self.create("balance", query, "freshness = '100 ms', parallelism = 2"), ["10000 0 0"])
        stop = self.repeat(lambda: server.sql("BEGIN; UPDATE a SET v = v + 1; UPDATE b SET v = v - 1; COMMIT; SELECT pg_sleep(0.3)"))
        seen = set()
        self.until(lambda: seen.update(self.rows("balance")) or len(seen) > 8, "the view changes")
        stop()
        self.assertEqual({row.rpartition(" ")[0] for row in seen}, {"10000 0"})
        server.sql("TRUNCATE a; UPDATE b SET v = 1")
        self.assertEqual(self.refreshed("balance"), ["5000 5000 1"])

        server.sql("CREATE TABLE other AS SELECT pg_current_wal_lsn() AS position")
        released = "SELECT 'released' FROM pg_replication_slots, other WHERE confirmed_flush_lsn > position; SELECT pg_sleep(2)"
        self.until(lambda: "released" in str(server.sql(released)), "the idle view releases the log")

    def test_a_topic_is_read_after_idleness_and_caught_up_while_busy(self):
        mock = librdkafka.MockCluster(1)
        mock.control("topic_create", "t", 3, 1)
        producer = librdkafka.Producer(mock.address)
        self.topic("quick", mock.address)
        self.assertEqual(self.create("fast", "SELECT count(*) FROM quick", "freshness = '100 ms'"), ["0"])
        time.sleep(6)
        for _ in range(7):
            producer.send("t", 0, {"v": 1})
        producer.flush()
        nodes.wait_until(lambda: self.rows("fast") == ["7"], "the records are visible")

        self.topic("newest", mock.address, ", 'from' = 'latest'")
        self.assertEqual(self.create("rest", "SELECT count(*) FROM newest"), ["0"])
        self.repeat(lambda: producer.send("t", 1, {"v": 0}))
        self.assertEqual(self.create("busy", "SELECT sum(v) FROM quick"), ["7"])
        self.refreshed("rest")
        self.assertIn("allow_partial", str(self.sql.error("CREATE OR REPLACE MATERIALIZED VIEW rest AS SELECT count(v) FROM newest")))

    def test_followed_objects_and_bounded_tables_are_caught_up(self):
        self.bucket.put("in/a", '{"v": 1}\n')
        self.lines("history.jsonl", *[{"v": 1}] * 50_000)
        self.sql.run(f"CREATE TABLE objects (v INT) WITH (path = '{self.bucket.url('in/')}', format = 'json', follow = true)")
        query = f"SELECT sum(v) FROM (FROM objects UNION ALL FROM '{self.directory}/history.jsonl' UNION ALL FROM range(4))"
        self.assertEqual(self.create("everything", query, "parallelism = 2"), ["50007"])
        self.bucket.put("in/b", '{"v": 2}\n')
        self.assertEqual(self.refreshed("everything"), ["50009"])

    def test_maps_generators_and_views_are_read_completely(self):
        self.sql.run("CREATE TABLE m (k TEXT PRIMARY KEY, n BIGINT) WITH (connector = 'map', name = 'm')")
        self.evaluate('(put! (distributed-map "m") "1" {:n 5}) (put! (distributed-map "m") "2" {:n 6})')
        self.sql.run("CREATE TABLE made (user_id BIGINT) WITH (connector = 'generate', kind = 'events', records = 20000)")
        self.follow("live", (1, 1))
        union = "SELECT count(*) AS n FROM (SELECT n FROM m UNION ALL FROM made UNION ALL {})"
        self.assertEqual(self.create("streamed", union.format("SELECT k FROM live")), ["20003"])
        self.assertEqual(self.create("batched", union.format("FROM streamed"), "refresh = '1 h'"), ["20003"])

    def test_a_stream_keeps_its_rows_after_all_of_its_input_has_ended(self):
        self.follow("endless")
        self.lines("ended.jsonl", {"t": "2020-01-01 00:00:00"})
        self.sql.run(f"CREATE TABLE ended (t TIMESTAMP, WATERMARK FOR t AS t) WITH (path = '{self.directory}/ended.jsonl')")
        self.assertEqual(self.create("pruned", "WITH unused AS (FROM endless) SELECT count(*) FROM ended"), ["1"])
        self.assertEqual(self.refreshed("pruned"), ["1"])

    def test_a_busy_view_without_a_watermark_is_healthy(self):
        self.table("untimed", "v INT", "format = 'json'")
        self.create("counted", "SELECT count(*) FROM untimed")
        for _ in range(15):
            self.lines("untimed-1", {"v": 1})
            time.sleep(1)
        self.assertNotIn("has not advanced", self.weir("why", "counted").stdout)

    def test_an_idle_view_takes_no_checkpoints_but_still_closes_windows(self):
        self.table("quiet", "t TIMESTAMP, WATERMARK FOR t AS t", "format = 'json', idle_after = '8 s'")
        self.lines("quiet-1", {"t": "2020-01-01 00:00:01"})
        self.lines("quiet-2", {"t": "2020-01-01 05:00:00"})
        query = "SELECT count(*) FROM tumble(quiet, t, INTERVAL '1 h') GROUP BY window_start, window_end"
        self.create("windows", query, "freshness = '100 ms'")
        self.until(lambda: self.rows("windows") == ["1"], "the window closes")
        before = self.checkpoint("windows")
        time.sleep(8)
        self.assertLessEqual(self.checkpoint("windows") - before, 2)

    def test_operators_retract_exactly_the_values_that_they_inserted(self):
        self.table("odd", "id INT PRIMARY KEY, x DOUBLE, i INTERVAL", "format = 'debezium-json'")
        values = [("-0.0", "1 day"), ("0.0", "24 hours"), ("NaN", None), ("-NaN", "1 month"), (None, "30 days")]
        queries = {"plain": "SELECT x, i, [x] AS l FROM odd", "grouped": "SELECT x, i, count(*) AS n FROM odd GROUP BY x, i",
                   "extremes": "SELECT min(x), max(i), sum(x) FROM odd HAVING count(*) > 0",
                   "joined": "SELECT a.x, b.x AS y, b.i FROM odd a LEFT JOIN odd b ON a.x = b.x AND a.i = b.i",
                   "ranked": "SELECT x, i FROM odd QUALIFY row_number() OVER (PARTITION BY x ORDER BY i) = 1"}
        for name, query in queries.items():
            self.create(name, query, "freshness = '100 ms'")
        for step in range(5):
            rows = [dict(zip(("id", "x", "i"), (id, *values[(id + step) % 5]), strict=True)) for id in range(step + 1)]
            self.lines("odd-1", *({"op": "c", "after": row} for row in rows))
            self.assertEqual(len(self.refreshed("plain")), len(rows))
        for worker in nodes.children_of(self.nodes):
            if not nodes.is_sql_process(worker):
                os.kill(worker, signal.SIGKILL)
        self.assertEqual([len(self.refreshed(name)) for name in queries], [5, 4, 1, 7, 3])
        self.lines("odd-1", *({"op": "d", "before": {"id": id}} for id in range(6)))
        self.assertEqual([self.refreshed(name) for name in queries], [[]] * len(queries))
