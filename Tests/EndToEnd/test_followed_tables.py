"""Lookup tables that follow their source, and the counters and logs of a stream."""

import subprocess
import time

import harness
import serving
from postgres_server import Server
from topic_streams import WithTopics

STREAM = """(define prices (table %s :key :item))
(define-stream-processor p :source (kafka-topic "sales") :sink (kafka-topic "priced")
  (map (lambda (sale) {:cents (get (lookup prices "tea" {}) :cents nil)})))"""


class WithSales(WithTopics):
    def setUp(self):
        super().setUp()
        self.create(sales=1, priced=1, prices=1)

    def price(self):
        count = len(self.read("priced"))
        self.send("sales", [{}])
        return serving.eventually(lambda: self.read("priced")[count:], "the sale is priced")[0]["cents"]


class FollowedTables(WithSales):
    def test_a_table_over_a_topic_stays_current(self):
        self.send("prices", [{"item": "tea", "cents": cents} for cents in range(5_000)])
        self.start("p", STREAM % '(kafka-topic "prices")', "--processes", "2")
        self.assertEqual(self.price(), 4_999)

        self.send("prices", [{"item": "tea", "cents": 7}])

        serving.eventually(lambda: self.price() == 7, "the new price applies")

    def test_a_tombstone_deletes_the_row_of_its_message_key_and_a_malformed_message_can_be_skipped(self):
        def produce(text):
            subprocess.run(["kcat", "-P", "-b", self.address, "-t", "prices", "-K", "=", "-Z"], input=text, text=True, check=True)

        produce('tea={"item": "jam", "cents": 1}\nx={broken\n7={"item": "tea", "cents": 2}\ntea=\n')
        self.start("p", (STREAM % '(kafka-topic "prices")').replace(":sink", ":on-error 'skip :sink"))
        self.assertEqual(self.price(), 2)

        produce("7=\n")

        serving.eventually(lambda: self.price() is None, "the row is deleted")

    def test_a_complete_file_replaces_the_rows_and_a_damaged_one_does_not(self):
        path = self.folder / "prices.json"
        path.write_text('{"item": "tea", "cents": 1}\n')
        process = self.start("p", STREAM % '(distributed-files "prices.json")')
        self.assertEqual(self.price(), 1)

        path.write_text('{"item": "tea", "cents": 2}\n{"item": "cof')
        serving.eventually(lambda: "keeps its old rows" in process.log.read_text(), "the damage is reported")
        self.assertEqual(self.price(), 1)

        path.write_text('{"item": "tea", "cents": 3}\n')
        serving.eventually(lambda: self.price() == 3, "the new price applies")

    def test_a_file_does_not_lose_rows_while_it_is_being_rewritten(self):
        path = self.folder / "prices.json"
        path.write_text('{"item": "jam", "cents": 1}\n{"item": "tea", "cents": 1}\n')
        self.start("p", STREAM % '(distributed-files "prices.json")')
        self.assertEqual(self.price(), 1)

        with path.open("w", buffering=1) as file:
            file.write('{"item": "jam", "cents": 2}\n')
            end = time.monotonic() + 4
            while time.monotonic() < end:
                self.assertEqual(self.price(), 1)

        serving.eventually(lambda: self.price() is None, "the shorter file applies once it is closed")

    def test_a_test_loads_a_table_before_the_files_of_a_stream(self):
        text = STREAM % '(kafka-topic "prices")'
        (self.folder / "p.fl").write_text(text.replace('(kafka-topic "sales")', '(distributed-files "sales")'))
        (self.folder / "p.test").write_text(
            'test prices\ninput prices\n  {"item": "tea", "cents": 4}\ninput sales\n  {}\nexpect priced\n  {"cents": 4}\n'
        )

        done = subprocess.run([harness.WEIR, "test", "p.test"], cwd=self.folder, capture_output=True, text=True)

        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)


class DatabaseTables(WithSales):
    JOIN = """CREATE TABLE sales (n INT, pt AS proctime()) WITH (connector = 'kafka', topic = 'sales');
        CREATE TABLE prices (item TEXT PRIMARY KEY, cents INT) WITH (connector = 'postgres', table_name = 'prices');
        CREATE TABLE priced (cents INT) WITH (connector = 'kafka', topic = 'priced');
        INSERT INTO priced SELECT p.cents FROM sales s JOIN prices FOR SYSTEM_TIME AS OF s.pt AS p
          ON p.item = coalesce(s.n::TEXT, 'tea')"""
    SWAP = "BEGIN; CREATE TABLE new AS SELECT item, 2 AS cents FROM prices; DROP TABLE prices; ALTER TABLE new RENAME TO prices; COMMIT"

    def check_changes(self, text, migration=None):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE prices (item text PRIMARY KEY, cents int); INSERT INTO prices VALUES ('tea', 1)")
        self.start("p", text, "-D", f"postgres.url={server.url()}")
        self.assertEqual(self.price(), 1)

        if not migration:
            server.kill()
            self.assertEqual(self.price(), 1)
            server.start()
        server.sql(migration or "UPDATE prices SET cents = 2")

        serving.eventually(lambda: self.price() == 2, "the new price applies")

    def test_captured_changes_apply_after_an_outage(self):
        self.check_changes(STREAM % '(postgres-changes "public.prices")')

    def test_captured_changes_are_loaded_again_after_a_rewrite(self):
        self.check_changes(STREAM % '(postgres-changes "public.prices")', "ALTER TABLE prices ALTER cents TYPE bigint USING 2")

    def test_a_table_follows_its_replacement(self):
        self.check_changes(STREAM % '(postgres-table "prices")', self.SWAP)

    def test_a_lookup_join_follows_the_replacement_of_its_table(self):
        self.check_changes(self.JOIN, self.SWAP)


class Notes(WithTopics):
    TEXT = """(define-stream-processor p :source (kafka-topic "in") :sink (kafka-topic "out") :on-error 'skip
      (map (lambda (e) (increment-counter :seen) (log-info "line\\nbreak") {:x (/ 1 (get e :x))})))"""

    def test_a_counter_continues_after_a_restart_and_omits_rejected_records(self):
        self.create(**{"in": 2, "out": 1})
        for total in 300, 600:
            self.send("in", [{"x": number % 4} for number in range(400)], 2)
            self.assertIn(f"seen: {total}", self.finish("p", self.TEXT))

    def test_the_rate_of_log_lines_is_bounded(self):
        self.create(**{"in": 1, "out": 1})
        self.send("in", [{"x": 1}] * 5_000)

        log = self.finish("p", self.TEXT)

        self.assertIn(log.count("line\\nbreak"), range(20, 500))
        self.assertIn("log lines were omitted", log)
