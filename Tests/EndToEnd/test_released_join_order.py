"""Resumes checkpoints of planner generations 1 and 4 to 6, which running this file with a name recorded."""

import json
import pathlib
import subprocess
import sys
import tarfile
import tempfile

import harness
import test_released_state as released

ARCHIVES = harness.ROOT / "Tests/Released/join-order"
SCRIPT = """CREATE TABLE t (id INT, customer INT, product INT) WITH (path = 'input.jsonl', follow = true);
COPY (SELECT s.id, buyer, item FROM (SELECT c.id + 0 AS buyer, p.id + 0 AS item FROM t c, t p) pairs
  JOIN t s ON s.customer = buyer AND s.product = item
  JOIN t o ON o.id = s.id OR o.id = s.product AND o.customer = 0
  JOIN t n ON n.id = s.id OR n.id IS NULL AND s.id IS NULL) TO 'out' (format = 'json');
"""


def append(folder, number):
    with (folder / "input.jsonl").open("a") as file:
        file.write(json.dumps({"id": number, "customer": 1, "product": max(number - 1, 1)}) + "\n")


class JoinOrder(harness.WithDirectory):
    def check(self, name, generation):
        folder = self.directory / name
        with tarfile.open(ARCHIVES / f"{name}.tar.xz") as archive:
            archive.extractall(folder)
        append(folder, 3)

        errors = released.run(folder, "job.sql")

        self.assertNotRegex(errors, "changed since checkpoint|has no state for")
        rows = sorted(tuple(row.values()) for row in released.records(folder, "out/part-*"))
        self.assertEqual(rows, [(1, 1, 1), (2, 1, 1), (3, 1, 2)])
        for manifest in folder.glob("**/manifest"):
            self.assertIn(f"generation%20{generation};", manifest.read_text())

    def test_a_stream_of_the_previous_release_keeps_its_cross_product(self):
        self.check("written", 1)

    def test_a_stream_with_reordered_joins_resumes(self):
        self.check("connected", 4)

    def test_a_stream_that_avoids_a_product_below_a_computed_column_resumes(self):
        self.check("assembled", 5)

    def test_a_stream_with_split_joins_resumes(self):
        self.check("split", 6)

    def explain_flow(self, query):
        path = self.directory / "flow.fl"
        path.write_text(f"""(define-dataflow orders (source lines (distributed-files "input.jsonl" :format 'json :follow true) :time :id)
          (flow t lines (columns :id 'bigint :customer 'bigint :product 'bigint))
          (flow joined (sql "{query}")) (sink joined (stdout)))""")
        append(self.directory, 1)
        return subprocess.check_output([harness.WEIR, "explain", path], cwd=self.directory, text=True, stderr=subprocess.STDOUT)

    def test_a_dataflow_avoids_a_cross_product_or_reports_it(self):
        product = "SELECT s.id FROM t c, t p, t s WHERE s.customer = c.id"
        self.assertIn("cost grows with the state", self.explain_flow(product))
        self.assertNotIn("cost grows with the state", self.explain_flow(product + " AND s.product = p.id"))


if __name__ == "__main__":
    ARCHIVES.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVES / f"{sys.argv[1]}.tar.xz", "w:xz") as recorded:
        folder = pathlib.Path(name)
        (folder / "job.sql").write_text(SCRIPT)
        for number in [1, 2]:
            append(folder, number)
            released.run(folder, "job.sql")
        recorded.add(name, ".")
