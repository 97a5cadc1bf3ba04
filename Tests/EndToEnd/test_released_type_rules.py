"""Resumes checkpoints from before and after planner generation 3, which running this file with a generation recorded."""

import collections
import json
import pathlib
import sys
import tarfile
import tempfile

import harness
import test_released_state as released

ARCHIVES = harness.ROOT / "Tests/Released/type-rules"
UUID = "A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11"
TABLE = """SET dialect = 'postgres';
CREATE TABLE t (id INT, j JSONB, u UUID, code TEXT, n NUMERIC) WITH (path = 'input.jsonl', follow = true);
"""
# Each query is followed by its result for two input rows in generations 2 and 3.
QUERIES = [
    ("SELECT j[1]::TEXT AS v, count(*) AS n FROM (SELECT j FROM t UNION ALL SELECT j FROM t) s GROUP BY 1", ("10", 4), ("20", 4)),
    (f"SELECT coalesce(u, u) = '{UUID}' AS v, count(*) AS n FROM t GROUP BY 1", (False, 2), (True, 2)),
    (f"SELECT u::TEXT = '{UUID}' AS v, count(*) AS n FROM t GROUP BY 1", (True, 2), (False, 2)),
    ("SELECT max(json_build_object('n', n) ->> 'n') AS v, count(*) AS n FROM t", ("0.25" + 18 * "0", 2), ("0.25", 2)),
    ("SELECT jsonb_object_agg(id, code) ->> '1' AS v, count(*) AS n FROM t", ("7", 2), ("7", 2)),
    ("SELECT a.code AS v, count(*) AS n FROM t a JOIN t b USING (id) WHERE a.code ~ '^[0-9]+$' GROUP BY 1", ("7", 2), ("7", 2)),
    ("SELECT count(*) > 0 AS v, sum(CASE WHEN id > 0 THEN (SELECT sum(2 * b.id / t.id) FROM t b WHERE b.id = t.id) END)::INT AS n FROM t",
     (True, 4), (True, 4)),
]


def append(folder, number):
    with (folder / "input.jsonl").open("a") as file:
        file.write(json.dumps({"id": number, "j": [10, 20], "u": UUID, "code": "7", "n": 0.25}) + "\n")


class TypeRules(harness.WithDirectory):
    def check(self, generation):
        folder = self.directory / str(generation)
        with tarfile.open(ARCHIVES / f"generation-{generation}.tar.xz") as archive:
            archive.extractall(folder)
        append(folder, 2)

        errors = released.run(folder, "job.sql")

        self.assertNotRegex(errors, "changed since checkpoint|has no state for")
        for index, (query, *results) in enumerate(QUERIES):
            changes = released.records(folder, f"out/{index}/part-*")
            added, removed = (
                collections.Counter(tuple(row[side].values()) for row in changes if row[side]) for side in ("after", "before"))
            self.assertEqual(added - removed, {results[generation - 2]: 1}, query)

    def test_a_stream_of_the_previous_release_keeps_its_results(self):
        self.check(2)

    def test_a_stream_with_the_corrected_rules_resumes(self):
        self.check(3)


if __name__ == "__main__":
    ARCHIVES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVES / f"generation-{sys.argv[1]}.tar.xz", "w:xz") as recorded:
        folder = pathlib.Path(name)
        copies = (f"COPY ({query}) TO 'out/{index}' (format = 'debezium-json');\n" for index, (query, *_) in enumerate(QUERIES))
        (folder / "job.sql").write_text(TABLE + "".join(copies))
        append(folder, 1)
        released.run(folder, "job.sql")
        recorded.add(name, ".")
