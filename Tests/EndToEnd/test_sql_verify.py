"""Runs `weir verify` on the sinks of streaming queries, before and after they are damaged."""

import json
import pathlib
import subprocess
import tempfile
import unittest

import broker
import harness
import serving
from limits import WAIT_SECONDS

STATE = ["--state", "state", "--resume"]
ORDERS = """CREATE TABLE orders (shop TEXT, cents BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL 1 SECOND)
  WITH (path = 'orders*.jsonl', format = 'json', on_error = 'skip' FOLLOW);"""
TOTALS = """CREATE TABLE totals (shop TEXT PRIMARY KEY, cents BIGINT) WITH (path = 'totals', format = 'debezium-json');
INSERT INTO totals SELECT shop, sum(cents) FROM orders GROUP BY shop;"""
LARGE = "COPY (SELECT shop, cents, at FROM orders WHERE cents > 5) TO 'large' (FORMAT csv);"
MINUTES = """COPY (SELECT window_start, count(*) AS n FROM TABLE(tumble(TABLE orders, DESCRIPTOR(at), INTERVAL 1 MINUTE))
  GROUP BY window_start, window_end) TO 'minutes';"""


class WithJob(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.append(("a", 5), ("b", 9), ("a", 7))

    def append(self, *orders: tuple[str, int], name: str = "orders.jsonl") -> None:
        with (self.root / name).open("a") as file:
            for minute, (shop, cents) in enumerate(orders):
                print(json.dumps({"shop": shop, "cents": cents, "at": f"2024-01-01 00:{minute:02}:00"}), file=file)

    def command(self, *arguments: str, status: int = 0) -> str:
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.root, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def run_job(self, text: str, endless: bool = False) -> None:
        (self.root / "shop.sql").write_text(text.replace(" FOLLOW", ", follow = true" if endless else ""))
        self.command("run", "shop.sql", *STATE, *(["--until-idle", "500ms"] if endless else ["--mode", "stream"]))

    def verify(self, status: int, *options: str, state: str = "state") -> str:
        return self.command("verify", "shop.sql", "--state", state, *options, status=status)

    def tamper(self, sink: str, old: str, new: str) -> None:
        parts = [part for part in (self.root / sink).glob("part-*") if old in part.read_text()]
        self.assertTrue(parts)
        for part in parts:
            part.write_text(part.read_text().replace(old, new))


class VerifyingFiles(WithJob):
    def test_sinks_are_equal_despite_skipped_records_and_later_input(self) -> None:
        with (self.root / "orders.jsonl").open("a") as file:
            file.write('{\n{"shop":"untimed","cents":8}\n')
        self.run_job(ORDERS + TOTALS + LARGE + MINUTES)
        self.append(("c", 100))
        self.append(("d", 100), name="orders-2.jsonl")
        self.assertEqual(self.verify(0).count(": equal"), 3)
        self.command("savepoint", "state/shop", "saved")
        self.verify(0, state="saved")
        self.verify(0, state=str(next((self.root / "saved").glob("checkpoint-*"))))

    def test_a_tampered_sink_is_different_and_its_text_is_escaped(self) -> None:
        self.run_job(ORDERS + TOTALS + LARGE)
        self.tamper("totals", '"a"', '"\\u001b[2J\'"')
        report = self.verify(1)
        self.assertIn("  missing: shop = 'a', cents = 12\n  unexpected: shop = '\\u{1b}[2J''', cents = 12\n", report)
        self.assertIn("copy: equal", report)

    def test_sums_of_doubles_may_differ_only_in_their_last_digits(self) -> None:
        self.run_job(ORDERS + TOTALS.replace("BIGINT", "DOUBLE").replace("sum(cents)", "sum(cents / 8.0::DOUBLE)"))
        self.tamper("totals", "1.125", "1.125000000000001")
        self.verify(0)
        self.tamper("totals", "1.125000000000001", "1.12501")
        self.verify(1)

    def test_changes_of_a_source_are_reduced_to_their_net_rows(self) -> None:
        rows = [{"id": 1, "shop": "a", "cents": 5}, {"id": 2, "shop": "b", "cents": 6}, {"id": 1, "shop": "c", "cents": 7}]
        changes = [{"op": "c", "after": row} for row in rows] + [{"op": "d", "before": rows[1]}]
        (self.root / "changes.jsonl").write_text("".join(json.dumps(change) + "\n" for change in changes))
        table = "CREATE TABLE orders (id INT PRIMARY KEY, shop TEXT, cents BIGINT)"
        self.run_job(f"{table} WITH (path = 'changes.jsonl', format = 'debezium-json'); {TOTALS}")
        self.assertIn("1 expected", self.verify(0))

    def test_open_windows_are_not_expected_in_a_sink(self) -> None:
        self.run_job(ORDERS + TOTALS + MINUTES, endless=True)
        self.append(("c", 100))
        self.assertRegex(self.verify(0), "totals: equal.*\ncopy: equal.*1 expected")

    def test_the_order_of_rows_with_equal_times_is_undecided(self) -> None:
        self.run_job(ORDERS + "COPY (SELECT at, lag(shop) OVER (ORDER BY at) AS previous FROM orders) TO 'lags'")
        self.tamper("lags", '"b"', '"c"')
        self.assertIn("rows with equal times", self.verify(3))

    def test_lost_input_and_undelivered_output_are_undecided(self) -> None:
        self.run_job(ORDERS + TOTALS)
        (self.root / "orders.jsonl").write_text("")
        self.append(("a", 5))
        self.assertIn("shorter than it was", self.verify(3))
        manifest = max((self.root / "state/shop").glob("checkpoint-*/manifest*")).read_text()
        token = next(line.split()[3] for line in manifest.splitlines() if line.startswith("delivery "))
        staged = self.root / "totals" / token
        staged.parent.mkdir(exist_ok=True)
        (self.root / "totals" / staged.name).rename(staged)
        self.assertIn("not been delivered", self.verify(3))

    def test_a_volatile_function_is_undecided_even_if_the_rows_match(self) -> None:
        self.run_job(ORDERS + LARGE.replace("cents > 5", "random() < cents"))
        self.assertIn("volatile", self.verify(3))

    def test_the_memory_limit_is_named(self) -> None:
        self.append(*[(f"{shop}" * 1_000_000, 9) for shop in range(10, 30)], name="orders-2.jsonl")
        self.run_job(ORDERS + LARGE.replace("csv", "json"))
        self.assertIn("raise --memory", self.verify(3, "--memory", "64MiB"))

    def test_a_missing_checkpoint_is_refused(self) -> None:
        (self.root / "shop.sql").write_text(ORDERS.replace(" FOLLOW", "") + TOTALS)
        self.assertIn("there is no checkpoint", self.verify(2))


class VerifyingTopics(WithJob):
    def test_an_upsert_topic_is_compared_at_the_offsets_of_the_checkpoint(self) -> None:
        address = self.enterContext(broker.Broker(self.root / "broker")).address
        for topic in ("orders", "totals"):
            broker.create_topic(address, topic, 2)
        kafka = f"connector = 'kafka', brokers = '{address}'"
        tables = f"""CREATE TABLE orders (shop TEXT, cents BIGINT) WITH ({kafka}, topic = 'orders');
            CREATE TABLE totals (shop TEXT PRIMARY KEY, cents BIGINT) WITH ({kafka}, topic = 'totals');"""
        load = ["sql", "--mode", "stream", "--from-start", f"{tables} INSERT INTO orders SELECT shop, cents FROM 'orders.jsonl'"]
        job = f"{tables} INSERT INTO totals SELECT shop, sum(cents) FROM orders GROUP BY shop HAVING sum(cents) < 20"
        for expected in (2, 1):
            self.command(*load)
            self.run_job(job, endless=True)
            self.assertIn(f"{expected} expected", self.verify(0))
        self.command(*load)
        self.verify(0)
        self.command("sql", "--mode", "stream", f"{tables} INSERT INTO totals SELECT 'z', max(cents) FROM 'orders.jsonl'")
        self.assertIn("unexpected: shop = 'z', cents = 9", self.verify(1))
        (self.root / "shop.sql").write_text(job.replace("topic = 'orders'", "topic = 'orders', 'from' = 'latest'"))
        self.assertIn("does not start at the earliest record", self.verify(3))


class VerifyingClusterJobs(harness.WithCluster):
    def verify(self, status: int, *arguments: str) -> str:
        done = self.weir("verify", *arguments, check=False)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_a_topic_and_a_map_are_compared_while_the_job_runs_and_after_it(self) -> None:
        address = self.enterContext(broker.Broker(self.directory / "broker")).address
        for topic in ("orders", "published"):
            broker.create_topic(address, topic, 2)

        def produce(topic: str, text: str) -> None:
            subprocess.run(["kcat", "-P", "-b", address, "-t", topic, "-K", "|"], input=text, text=True, check=True)

        produce("orders", 'a|{"shop":"a","cents":5}\nb|{"shop":"b","cents":9}\na|{"shop":"a","cents":7}\n')
        total = "(shop TEXT PRIMARY KEY, cents DECIMAL(20, 2))"
        text = f"""CREATE TABLE orders (shop TEXT, cents BIGINT) WITH (connector = 'kafka', topic = 'orders');
            CREATE TABLE published {total} WITH (connector = 'kafka', topic = 'published', key_format = 'raw');
            CREATE TABLE totals {total} WITH (connector = 'map', name = 'totals');
            CREATE VIEW sums AS SELECT shop, sum(cents) FROM orders GROUP BY shop;
            INSERT INTO published FROM sums; INSERT INTO totals FROM sums;"""
        job = self.submit("shop.sql", text, "-D", f"kafka.brokers={address}", "--checkpoint-interval", "100ms", "--workers", "2")
        http = self.alive().http
        serving.eventually(lambda: serving.request(http, "GET", "/v1/maps/totals/a").status == 200, "the map is written")
        report = serving.eventually(lambda: (done := self.weir("verify", job, check=False)).returncode != 3 and done, "a verdict")
        self.assertEqual((report.returncode, report.stdout.count("equal at checkpoint")), (0, 2), report)

        serving.request(http, "PUT", "/v1/maps/totals/copy", {"shop": "a", "cents": 12})
        serving.request(http, "DELETE", "/v1/maps/totals/b")
        rows = "  missing: shop = 'b', cents = 9.00\n  unexpected: shop = 'a', cents = 12.00\n"
        self.assertRegex(self.verify(1, job), f"published: equal.*\ntotals: different.*\n{rows}")

        self.cancel(job)
        produce("orders", 'c|{"shop":"c","cents":1}\n')
        produce("published", 'b|{"shop":"b","cents":1}\n')
        rows = "  missing: shop = 'b', cents = 9.00\n  unexpected: shop = 'b', cents = 1.00\n"
        arguments = [self.directory / "shop.sql", "--state", job, "-D", f"kafka.brokers={address}"]
        self.assertRegex(self.verify(1, *arguments), f"published: different.*\n{rows}")

    def test_files_are_not_called_different_and_other_jobs_are_refused(self) -> None:
        self.write("orders.jsonl", '{"shop":"a","cents":5,"at":"2024-01-01 00:00:00"}\n')
        job = self.submit("files.sql", ORDERS.replace(" FOLLOW", ", follow = true") + TOTALS, "--checkpoint-interval", "100ms")
        serving.eventually(lambda: any(self.directory.glob("totals/part-*")), "the sink is written")
        self.assertIn("undecided", self.verify(3, job))
        self.assertIn("cannot find the job", self.verify(2, "job-999"))
        self.assertIn("not SQL", self.verify(2, self.submit("other.fl", "1")))
