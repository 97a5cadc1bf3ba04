"""Compares streams that join on an OR, or test NOT IN, with batch queries across restarts."""

import collections
import json
import random
import subprocess

import harness
import test_released_state as released

TABLES = """CREATE TABLE t (id INT, k INT, v INT) WITH (path = 'input.jsonl', follow = {});
CREATE VIEW a AS SELECT k, v FROM t WHERE id % 2 = 0;
CREATE VIEW b AS SELECT max(k) AS k, min(v) AS v FROM t WHERE id % 2 = 1 GROUP BY id % 12;
"""
PAIRS = "SELECT a.k, a.v, b.k AS x, b.v AS y FROM a "


class StreamDisjunctions(harness.WithDirectory):
    def setUp(self):
        self.directory = self.directory / self.id()
        self.directory.mkdir()

    def weir(self, *arguments):
        return subprocess.check_output([harness.WEIR, *arguments], cwd=self.directory, text=True, stderr=subprocess.STDOUT)

    def check(self, query, has_product=False):
        chance, values = random.Random(1), [None, *range(12)]
        (self.directory / "job.sql").write_text(TABLES.format("true") + f"COPY ({query}) TO 'out' (format = 'debezium-json')")
        for start in 0, 20:
            with (self.directory / "input.jsonl").open("a") as file:
                for number in range(start, start + 20):
                    print(json.dumps({"id": number, "k": chance.choice(values), "v": chance.choice(values)}), file=file)
            released.run(self.directory, "job.sql")
        self.weir("sql", TABLES.format("false") + f"COPY ({query}) TO 'batch' (format = 'json')")

        changes = released.records(self.directory, "out/part-*")
        added, removed = (collections.Counter(str(change[side]) for change in changes if change[side]) for side in ("after", "before"))
        expected = collections.Counter(map(str, released.records(self.directory, "batch/part-*")))
        self.assertTrue(expected)
        self.assertEqual(added, expected + removed)
        self.assertEqual("cost grows with the state" in self.weir("explain", "job.sql"), has_product)

    def test_a_pair_that_matches_two_branches_appears_once(self):
        self.check(PAIRS + "JOIN b ON a.k IN (b.k, b.v) OR a.v = b.v")

    def test_a_full_join_keeps_the_rows_that_match_no_branch(self):
        self.check(PAIRS + "FULL JOIN b ON a.k = b.k OR a.v = b.v")

    def test_not_exists_tests_each_branch(self):
        self.check("FROM a WHERE NOT EXISTS (FROM b WHERE a.k = b.k OR a.v = b.v)")

    def test_null_keys_match_if_the_condition_says_so(self):
        self.check(PAIRS + "JOIN t b ON a.k = b.k OR (a.k IS NULL AND b.k IS NULL)")

    def test_not_in_follows_its_subquery(self):
        self.check("SELECT k, k NOT IN (SELECT v FROM b) AS x FROM a", has_product=True)
