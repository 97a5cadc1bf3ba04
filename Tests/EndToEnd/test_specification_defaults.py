"""Kills, restarts, repeats and rescales the jobs of the specification, without any option for safety.

Each result is compared with one that this file computes.
"""
import collections
import json
import random
import re
import subprocess
import tempfile
import time

import broker
import harness
import librdkafka
import nodes
import serving
from limits import WAIT_SECONDS
from test_specification import block

WINDOW, SLIDE = 300_000, 30_000
ACCOUNTS = """(define account1 (distributed-map "account1")) (define account2 (distributed-map "account2"))
              (cas! account1 :balance nil 1000) (cas! account2 :balance nil 0)"""
BALANCES = '(println "balances" (get account1 :balance) (get account2 :balance))'
WORDS = ["to", "be", "3.10", "3.1", "1e3", "[1]", "C:\\tmp"]


class Jobs:
    """The tests of both ways to run a program, which differ in `start`, `kill`, `repeat` and `rescale`."""

    def setUp(self):
        self.address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        for topic in "clicks", "analytics":
            broker.create_topic(self.address, topic, 1)
        self.producer = librdkafka.Producer(self.address)
        self.options = ["-D", f"kafka.brokers={self.address}"]
        self.chance = random.Random(1)
        self.now = (int(time.time()) - 86_400) * 1000
        self.clicks = []

    def click(self):
        """Sends ten minutes of clicks, and waits for the windows that they close."""
        for _ in range(20):
            self.now += 30_000
            click = {"user-id": self.chance.choice("abc"), "page": self.chance.choice("xyz"), "time-on-page": self.chance.randrange(60)}
            self.clicks.append((self.now, click))
            self.producer.send_at("clicks", 0, click, self.now)
        self.producer.flush()
        serving.eventually(lambda: len(self.written()) >= len(self.expected()), "the closed windows are written")

    def expected(self):
        windows = collections.defaultdict(list)
        for at, click in self.clicks:
            for start in range(at - at % SLIDE, at - WINDOW, -SLIDE):
                if start + WINDOW <= self.now - 2_000:
                    windows[start, click["user-id"]].append(click)
        return sorted((*key, len(clicks), len({click["page"] for click in clicks}), sum(click["time-on-page"] for click in clicks))
                      for key, clicks in windows.items())

    def written(self):
        lines = subprocess.check_output(["kcat", "-C", "-b", self.address, "-t", "analytics", "-e", "-q"], timeout=WAIT_SECONDS)
        fields = "window-start", "user-id", "count", "unique-pages", "duration"
        return sorted(tuple(json.loads(line)[field] for field in fields) for line in lines.splitlines())

    def test_the_clickstream_and_the_transfer_happen_once(self):
        self.program = self.write("clickstream.fl", block(4, ACCOUNTS, BALANCES) + block(8))
        self.start()
        self.click()

        for step in self.kill, self.repeat, self.rescale:
            step()
            self.click()
            self.assertEqual(self.written(), self.expected(), step.__name__)
            self.assertEqual(self.balances(), "900 100", step.__name__)

    def test_the_word_count_returns_its_words_and_is_not_repeated(self):
        lines = [" ".join(self.chance.choices(WORDS, k=5)) for _ in range(200)]
        self.write("books/a.txt", "\n".join(lines) + "\n")
        paths = {"/data/books": self.directory / "books", "/results/word-count": self.directory / "counts",
                 "(job:get-results job)": "(println (to-json (job:get-results job)))"}
        self.program = self.write("words.fl", block(6, replacing=paths))

        code, output = self.finish()

        self.assertEqual(code, 0, output)
        counts = json.loads(next(line for line in output.splitlines() if line.startswith("[[")))
        self.assertEqual(sorted(map(tuple, counts)), sorted(collections.Counter(" ".join(lines).split()).items()))
        code, output = self.finish()
        self.assertEqual(code, 1, output)
        self.assertIn("--overwrite", output)


class Alone(Jobs, harness.WithDirectory):
    def start(self, *options):
        self.running = serving.Running(harness.WEIR, self.directory, self.program, *self.options, *options)
        self.addCleanup(self.running.stop)

    def finish(self):
        done = subprocess.run([harness.WEIR, "run", self.program, *self.options], cwd=self.directory, text=True, timeout=WAIT_SECONDS,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return done.returncode, done.stdout

    def kill(self):
        self.running.process.kill()
        self.running.process.wait()
        self.start()

    def repeat(self):
        code, output = self.finish()
        self.assertEqual(code, 1, output)
        self.assertIn("another", output)

    def rescale(self):
        self.assertEqual(self.running.stop(), 0, self.running.log)
        self.start("--parallelism", "3")

    def balances(self):
        return self.running.log.partition("balances ")[2].partition("\n")[0]


class OnThreeNodes(Jobs, harness.WithCluster):
    def start(self):
        self.current = self.submit(self.program.name, self.program.read_text(), *self.options)

    def finish(self):
        done = self.weir("submit", self.program, *self.options, "--wait", check=False)
        job = re.search(r"submitted (job-\d+)", done.stderr)[1]
        return done.returncode, "\n".join([done.stdout, done.stderr, *(line for _, line in nodes.printed(self.nodes, job))])

    def kill(self):
        manager = nodes.manager_of(self.nodes, self.current)
        manager.kill()
        manager.start()

    def repeat(self):
        done = self.weir("submit", self.program, *self.options, check=False)
        self.assertIn(f"{self.current} is already writing", done.stderr)

    def rescale(self):
        self.current = self.weir("rescale", self.current, 3).stdout.strip()
        self.addCleanup(self.cancel, self.current)

    def balances(self):
        return self.evaluate('(println (get (distributed-map "account1") :balance) (get (distributed-map "account2") :balance))')
