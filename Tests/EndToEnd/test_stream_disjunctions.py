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

    def check(self, query):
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
        self.assertNotIn("cost grows with the state", self.weir("explain", "job.sql"))

    def test_a_pair_that_matches_two_branches_appears_once(self):
        self.check(PAIRS + "JOIN b ON a.k IN (b.k, b.v) OR a.v = b.v")

    def test_a_full_join_keeps_the_rows_that_match_no_branch(self):
        self.check(PAIRS + "FULL JOIN b ON a.k = b.k OR a.v = b.v")

    def test_not_exists_tests_each_branch(self):
        self.check("FROM a WHERE NOT EXISTS (FROM b WHERE a.k = b.k OR a.v = b.v)")

    def test_null_keys_match_if_the_condition_says_so(self):
        self.check(PAIRS + "JOIN t b ON a.k = b.k OR (a.k IS NULL AND b.k IS NULL)")

    def test_not_in_follows_its_subquery(self):
        self.check("SELECT k, k NOT IN (SELECT v FROM b) AS x FROM a")

    def test_a_table_waits_until_an_or_connects_it(self):
        self.check("SELECT a.v, b.v AS x, t.id FROM a, b, t WHERE a.k = t.k AND (b.k = t.k OR b.v = t.v)")

    def test_a_split_join_resumes_beside_a_new_join_that_must_keep_its_key(self):
        (self.directory / "input.jsonl").write_text('{"id": 0, "k": 1, "v": 2}\n')
        tables = TABLES.format("true") + """CREATE VIEW c AS SELECT id, max(k) AS k, max(v) AS v FROM t GROUP BY id;
            CREATE TABLE o (x INT, y INT) WITH (path = 'out', format = 'json');
            CREATE TABLE p (x INT, y INT, PRIMARY KEY (x, y)) WITH (path = 'keyed', format = 'debezium-json');"""
        inserts = [f"INSERT INTO {out} SELECT x.id, y.id FROM {table} x JOIN {table} y ON x.k = y.k OR x.v = y.v;"
                   for out, table in ("ot", "pc")]
        for count in 1, 2:
            (self.directory / "job.sql").write_text(f"{tables} EXECUTE STATEMENT SET BEGIN {''.join(inserts[:count])} END")
            released.run(self.directory, "job.sql", "--keep-state")
            with (self.directory / "input.jsonl").open("a") as file:
                print(json.dumps({"id": count, "k": 1, "v": 3}), file=file)

        pairs = [(row["x"], row["y"]) for row in released.records(self.directory, "out/part-*")]
        self.assertCountEqual(pairs, [(0, 0), (0, 1), (1, 0), (1, 1)])
