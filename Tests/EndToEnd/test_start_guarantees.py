"""Guarantees of docs/concepts/cluster.md, docs/guides/actors.md and the pages in docs/operate."""
import os
import re
import stat
import subprocess

import harness
import nodes
import serving
from limits import WAIT_SECONDS

WORDS = """
(define-mapreduce word-count
  :input (distributed-files (param "input" "books/*.txt"))
  :output (distributed-path (param "output" "results"))
  :map (lambda (line)
         (for (word (split line " "))
           (emit word 1)))
  :reduce (lambda (word counts)
            (emit word (sum counts)))
  :partitions 1)
"""
COUNTER = """
(define-distributed-actor counter
  :placement 'singleton
  :state 0
  (receive
    ((increment n) (become (+ state n)))
    ((get reply-to) (! reply-to state))))

(! (actor counter) (increment 5))
(println (await (? (actor counter) get)))
"""


class NodeLoss(harness.WithCluster):
    def command(self, *arguments):
        """Runs a command with all nodes in WEIR_SERVER."""
        environment = os.environ | {"WEIR_SERVER": ",".join(node.http for node in self.nodes)}
        done = subprocess.run([harness.WEIR, *map(str, arguments)], env=environment, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def counter(self):
        return serving.request(self.alive().http, "GET", "/v1/actors/counter").json.get("state")

    def test_the_counter_and_the_word_count_survive_the_loss_of_any_node(self):
        self.write("books/one.txt", "the cat saw the dog\n")
        counter = self.write("counter.fl", COUNTER)
        self.command("submit", counter)
        serving.eventually(lambda: self.counter() == 5, "the counter is 5")

        for node in self.nodes[:0:-1]:
            node.kill()
            self.assertRegex(self.command("actor", "counter"), r"\b5\n")
            node.start()
        self.nodes[0].kill()
        self.assertRegex(self.command("actor", "counter"), r"\b5\n")

        self.command("submit", self.write("words.fl", WORDS), "-D", f"input={self.directory}/books/*.txt",
                     "-D", f"output={self.directory}/counts", "--wait")
        self.assertCountEqual((self.directory / "counts/part-00000").read_text().splitlines(), ["the\t2", "cat\t1", "saw\t1", "dog\t1"])
        self.command("submit", counter, "--replace")
        serving.eventually(lambda: self.counter() == 10, "the counter is 10")


class SecuredNode(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, secured=True)

    def test_only_the_owner_can_read_the_data_and_the_keys(self):
        for path in (self.nodes[0].directory, self.nodes[0].directory / "credentials"):
            self.assertEqual(stat.S_IMODE(path.stat().st_mode) & 0o077, 0)

    def test_an_unknown_host_name_and_another_origin_are_refused(self):
        for headers, status in (({}, 202), ({"Host": "other.invalid"}, 403), ({"Origin": "http://other.invalid"}, 403)):
            self.assertEqual(serving.request(self.nodes[0].http, "POST", "/v1/jobs", {"source": "1"}, headers).status, status)

    def test_a_join_token_admits_one_node_and_gossip_is_signed(self):
        first = self.nodes[0]
        token = subprocess.run([harness.WEIR, "cluster", "token", "--data", first.directory], check=True, capture_output=True,
                               text=True).stdout.strip()
        second, third = (nodes.Node(harness.WEIR, self.directory / name, join=first, options=["--token", token]) for name in "bc")
        self.addCleanup(second.start().stop)

        third.begin()
        self.addCleanup(third.stop)

        self.assertNotEqual(third.process.wait(WAIT_SECONDS), 0)
        self.assertEqual(len(first.status()["nodes"]), 2)
        serving.eventually(lambda: re.search(rb'weir_gossip_signatures_total\{result="valid"\} [1-9]', first.request("GET", "/metrics")[1]),
                           "a signature is verified")
