"""Runs SQL over streams, and compares the results with a recomputation."""

import collections
import csv
import json
import os
import pathlib
import pty
import random
import select
import signal
import subprocess
import tempfile
import unittest

import broker
import harness
import serving
from limits import WAIT_SECONDS

Order = dict[str, int | str]
STATE = ["--state", "state", "--resume", "--checkpoint-interval", "50ms"]
COLUMNS = "shop TEXT, cents BIGINT, at TIMESTAMP, WATERMARK FOR at AS at - INTERVAL 1 SECOND"
SUMS = "SELECT shop, sum(cents) AS cents FROM orders GROUP BY shop"
JOB = f"""CREATE TABLE orders ({COLUMNS}) WITH (path = 'ROOT/orders*.jsonl', format = 'json' FOLLOW);
CREATE TABLE minutes (shop TEXT, minute BIGINT, cents BIGINT) WITH (path = 'ROOT/minutes', format = 'json');
CREATE TABLE totals (shop TEXT PRIMARY KEY, cents BIGINT) WITH (path = 'ROOT/totals', format = 'debezium-json');
INSERT INTO minutes SELECT shop, minute(window_start), sum(cents)
  FROM TABLE(tumble(TABLE orders, DESCRIPTOR(at), INTERVAL 1 MINUTE)) GROUP BY shop, window_start, window_end;
INSERT INTO totals {SUMS};
"""


def make_orders(count: int = 3_000) -> list[Order]:
    """Returns one order for each second."""
    generator = random.Random(39)
    return [{"shop": f"shop-{generator.randrange(40)}", "cents": generator.randrange(1, 1_000),
             "at": f"2024-01-01 00:{second // 60:02}:{second % 60:02}"} for second in range(count)]


def totals(orders: list[Order]) -> dict[str, int]:
    sums: collections.Counter[str] = collections.Counter()
    for order in orders:
        sums[str(order["shop"])] += int(order["cents"])
    return dict(sums)


def net_rows(text: str) -> dict[str, int]:
    """Sums the changes that `weir sql --format csv` has printed."""
    counts: collections.Counter[tuple[str, int]] = collections.Counter()
    for row in csv.DictReader(text.splitlines()):
        counts[row["shop"], int(row["cents"])] += 1 if row["op"] == "+" else -1
    assert set(counts.values()) <= {0, 1}, counts
    return {shop: cents for (shop, cents), count in counts.items() if count}


class WithOrders(unittest.TestCase):
    def setUp(self) -> None:
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.orders = make_orders()

    def append(self, orders: list[Order], name: str = "orders.jsonl") -> None:
        with (self.root / name).open("a") as file:
            file.writelines(json.dumps(order) + "\n" for order in orders)

    def text(self, follows: bool = False, text: str = JOB) -> str:
        return text.replace("ROOT", str(self.root)).replace(" FOLLOW", ", follow = true" if follows else "")

    def write_job(self, follows: bool = False, text: str = JOB) -> None:
        (self.root / "shop.sql").write_text(self.text(follows, text))

    def command(self, *arguments: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.root, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def records(self, name: str) -> list[dict]:
        parts = sorted((self.root / name).glob("part-*"))
        return [json.loads(line) for part in parts for line in part.read_text().splitlines()]

    def stored_totals(self) -> dict[str, int]:
        counts: collections.Counter[tuple[str, int]] = collections.Counter()
        for change in self.records("totals"):
            for side, weight in (("before", -1), ("after", 1)):
                if change[side]:
                    counts[change[side]["shop"], change[side]["cents"]] += weight
        rows = [row for row, count in counts.items() for _ in range(abs(count))]
        return dict(rows) if len(dict(rows)) == len(rows) else {}

    def check_results(self) -> None:
        self.assertEqual(self.stored_totals(), totals(self.orders))
        minutes: collections.Counter[tuple[str, int]] = collections.Counter()
        for order in self.orders:
            minutes[str(order["shop"]), int(str(order["at"])[14:16])] += int(order["cents"])
        found = sorted(((row["shop"], row["minute"]), row["cents"]) for row in self.records("minutes"))
        self.assertEqual(found, sorted(minutes.items()))


class StreamingSQLOverFiles(WithOrders):
    def test_windows_and_updates_equal_a_recomputation_in_one_process_and_in_two(self) -> None:
        self.append(self.orders)
        self.write_job()
        for options in (["--parallelism", "1"], ["--parallelism", "3", "--processes", "2"]):
            self.command("run", "shop.sql", "--mode", "stream", "--overwrite", *options)
            self.check_results()

    def test_a_killed_query_resumes_at_other_parallelisms(self) -> None:
        self.write_job(follows=True)
        for end, options in ((1_000, ["--parallelism", "2"]), (2_000, ["--parallelism", "3", "--processes", "2"])):
            self.append(self.orders[end - 1_000 : end])
            with subprocess.Popen([harness.WEIR, "run", "shop.sql", "--quiet", *STATE, *options], cwd=self.root) as running:
                try:
                    serving.eventually(lambda end=end: self.stored_totals() == totals(self.orders[:end]), "the totals are committed")
                finally:
                    running.kill()
        self.append(self.orders[2_000:])
        self.command("run", "shop.sql", *STATE, "--parallelism", "1", "--until-idle", "700ms", "--drain")
        self.check_results()

    def test_a_savepoint_of_another_query_is_refused_with_both_shapes(self) -> None:
        self.append(self.orders)
        self.write_job(follows=True)
        self.command("run", "shop.sql", *STATE, "--until-idle", "300ms")
        self.write_job(follows=True, text=JOB.replace("sum(cents) AS", "max(cents) AS"))
        self.assertRegex(self.command("run", "shop.sql", *STATE, status=1).stderr, r"sum\(cents\) .*max\(cents\)")
        self.command("run", "shop.sql", *STATE, "--until-idle", "300ms", "--allow-drop")

    def test_a_change_that_affects_results_is_refused(self) -> None:
        self.append(self.orders[:50])
        self.write_job(follows=True)
        self.command("run", "shop.sql", *STATE, "--until-idle", "200ms")
        for changed in (SUMS + " HAVING sum(cents) > 5", SUMS.replace("sum(cents)", "sum(cents) * 100")):
            self.write_job(follows=True, text=JOB.replace(SUMS, changed))
            self.assertIn(" totals/sink", self.command("run", "shop.sql", *STATE, status=1).stderr)
        self.write_job(follows=True, text=JOB.replace(SUMS, "SELECT o.shop AS s, sum(o.cents) FROM orders o GROUP BY s"))
        self.assertNotIn("checkpoint", self.warnings())
        added = "COPY (SELECT count(*) FROM orders) TO 'nowhere' (connector = 'blackhole')"
        self.write_job(follows=True, text=JOB.replace(SUMS, SUMS.replace("GROUP", "WHERE cents > 0 GROUP")) + added)
        self.assertRegex(self.command("run", "shop.sql", *STATE, status=1).stderr, "no state for copy/aggregate.*--keep-state")
        self.command("run", "shop.sql", *STATE, "--until-idle", "200ms", "--keep-state")
        self.append(self.orders[50:])
        self.write_job(follows=True, text=JOB.replace(SUMS, SUMS + " HAVING sum(cents) > 0"))
        self.command("run", "shop.sql", *STATE, "--until-idle", "200ms", "--drain", "--allow-drop")
        self.check_results()

    def warnings(self) -> str:
        lines = self.command("run", "shop.sql", *STATE, "--until-idle", "200ms").stderr.splitlines()
        return " ".join(line for line in lines if "stream shop:" in line)

    def test_a_finished_query_repeats_nothing_and_refuses_further_input(self) -> None:
        self.append(self.orders)
        self.write_job(text=JOB.replace(SUMS, SUMS + " UNION ALL SELECT 'all', count(*) FROM orders").replace(" PRIMARY KEY", ""))
        for _ in range(2):
            self.command("run", "shop.sql", "--mode", "stream", *STATE)
            self.assertEqual(self.stored_totals(), totals(self.orders) | {"all": len(self.orders)})
        self.append(self.orders, "orders-2.jsonl")
        self.assertIn("discarded the state", self.command("run", "shop.sql", "--mode", "stream", *STATE, status=1).stderr)

    def test_bad_rows_obey_on_error(self) -> None:
        lines = ['{"shop":"a","cents":5,"at":"2024-01-01 00:00:00"}', "{", '{"shop":"b","cents":1}',
                 '{"shop":"c","cents":9000000000,"at":"2024-01-01 00:00:01"}']
        (self.root / "orders.jsonl").write_text("\n".join(lines) + "\n")
        query = f"CREATE TABLE orders ({COLUMNS}) WITH (path = 'orders.jsonl', follow = true POLICY); "
        query += "SELECT shop, cents::INTEGER FROM orders"
        options = ["--format", "csv", "--until-idle", "300ms"]
        done = self.command("sql", query.replace("POLICY", ", on_error = 'dead_letter', dead_letter_path = 'dead'"), *options)
        self.assertEqual(done.stdout.splitlines()[1:], ["a,5"])
        self.assertEqual([letter["record"] for letter in self.records("dead")], lines[1:])
        self.assertIn("on_error = 'skip'", self.command("sql", query.replace("POLICY", ""), *options, status=1).stderr)

    def test_a_file_is_joined_as_a_lookup_in_each_worker(self) -> None:
        self.append(self.orders)
        (self.root / "shops.csv").write_text("shop,town\nshop-1,Oslo\nshop-2,Oslo\n")
        query = self.text(follows=True).split(";")[0]
        query += "; SELECT town AS shop, sum(cents) AS cents FROM orders JOIN 'shops.csv' USING (shop) GROUP BY town"
        done = self.command("sql", query, "--format", "csv", "--until-idle", "700ms", "--processes", "2")
        self.assertEqual(net_rows(done.stdout), {"Oslo": totals(self.orders)["shop-1"] + totals(self.orders)["shop-2"]})

    def test_check_and_explain_name_unbounded_state_until_it_expires(self) -> None:
        self.write_job(follows=True)
        self.assertIn("state_ttl", self.command("check", "shop.sql").stderr)
        self.assertIn("stream shop\n", self.command("explain", "shop.sql").stdout)
        self.write_job(follows=True, text="SET 'table.exec.state.ttl' = '1 h';" + JOB)
        self.assertEqual(self.command("check", "shop.sql").stderr, "shop.sql: ok\n")

    def test_a_terminal_redraws_the_result_and_ctrl_c_cancels_only_the_query(self) -> None:
        self.append([{"shop": "\x1b[2Jx", "cents": 77, "at": "2024-01-01 00:00:00"}])
        process, terminal = pty.fork()
        if process == 0:
            os.execve(harness.WEIR, [harness.WEIR, "sql"], {"HOME": str(self.root), "TERM": "xterm"})
        self.addCleanup(os.close, terminal)
        self.addCleanup(os.waitpid, process, 0)
        self.addCleanup(os.kill, process, signal.SIGKILL)
        screen = bytearray()

        def wait_for(text: bytes) -> None:
            start = len(screen)
            while text not in screen[start:]:
                self.assertTrue(select.select([terminal], [], [], WAIT_SECONDS)[0] and len(screen) < 100_000, screen)
                screen.extend(os.read(terminal, 65_536))

        wait_for(b"weir> ")
        os.write(terminal, f"{self.text(follows=True).split(';')[0]}; {SUMS};\n".encode())
        wait_for(b"\\u{1b}[2Jx |    77")
        self.append([{"shop": "\x1b[2Jx", "cents": 1, "at": "2024-01-01 00:00:00"}])
        wait_for(b"\\u{1b}[2Jx |    78")
        os.write(terminal, b"\x03")
        wait_for(b"weir> ")
        self.append([{"shop": "a", "cents": 500, "at": "2024-01-01 00:00:00"}])
        os.write(terminal, f"{SUMS} ORDER BY cents DESC LIMIT 5;\n".encode())
        wait_for(b"(2 rows)")
        self.assertLess(screen.rindex(b" 500"), screen.rindex(b" 78"))
        os.write(terminal, b"\x03")
        wait_for(b"weir> ")
        os.write(terminal, b"SELECT 6 * 7 AS answer;\n")
        wait_for(b" 42")
        self.assertNotIn(b"\x1b[2Jx", screen)


class StreamingSQLOverKafka(WithOrders):
    def test_an_aggregate_of_a_topic_keeps_an_upsert_topic_up_to_date(self) -> None:
        address = self.enterContext(broker.Broker(self.root / "broker")).address
        for topic in ("orders", "totals"):
            broker.create_topic(address, topic, 2)
        kafka = f"connector = 'kafka', brokers = '{address}', 'scan.startup.mode' = 'earliest-offset'"
        tables = f"""CREATE TABLE orders (shop TEXT, cents BIGINT) WITH ({kafka}, topic = 'orders');
            CREATE TABLE totals (shop TEXT PRIMARY KEY, cents BIGINT) WITH ({kafka}, topic = 'totals');"""
        self.write_job(text=f"{tables} INSERT INTO totals {SUMS}")
        for part, parallelism in ((0, "2"), (1, "1")):
            self.append(self.orders[part::2], f"{part}.jsonl")
            self.command("sql", "--mode", "stream", f"{tables} INSERT INTO orders SELECT shop, cents FROM '{part}.jsonl'")
            self.command("run", "shop.sql", *STATE, "--until-idle", "500ms", "--parallelism", parallelism)
        done = self.command("sql", f"{tables} FROM totals", "--format", "csv", "--until-idle", "500ms")
        self.assertEqual(net_rows(done.stdout), totals(self.orders))


class StreamingSQLOnACluster(harness.WithCluster, WithOrders):
    def test_a_submitted_query_is_rescaled_and_an_incompatible_one_is_refused(self) -> None:
        self.append(self.orders[:1_500])
        job = self.submit("shop.sql", self.text(follows=True), "--checkpoint-interval", "100ms", "--workers", "2")
        serving.eventually(lambda: self.stored_totals() == totals(self.orders[:1_500]), "the first totals are committed")
        changed = self.write("changed/shop.sql", self.text(True, JOB.replace("sum(cents) AS", "max(cents) AS")))
        self.assertRegex(self.weir("submit", changed, "--replace", check=False).stderr, r"sum\(cents\) .*max\(cents\)")
        successor = self.weir("rescale", job, "3").stdout.strip()
        self.addCleanup(self.cancel, successor)
        self.append(self.orders[1_500:])
        serving.eventually(lambda: self.stored_totals() == totals(self.orders), "all totals are committed")
