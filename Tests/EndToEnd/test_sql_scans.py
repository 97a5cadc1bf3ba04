"""Compares queries over Parquet files with the same queries over rows that have no statistics or dictionaries."""

import sys

import harness
import test_file_output

sys.path.insert(0, str(harness.ROOT / "scripts"))
import sql_families
import sql_generator
import sql_scans


class Scans(test_file_output.WithFiles):
    def compare(self, seed, count, *options):
        generator = sql_generator.Generator(seed)
        rows = sql_families.expand(generator, sql_scans.ROWS)
        ties = "SELECT id FROM scanned ORDER BY «scankey» LIMIT «scanlimit»"
        queries = [sql_families.templates(*sql_scans.TEMPLATES, ties, ties)(generator) for _ in range(count)]
        script = "".join(f"SELECT 1 AS separator; {query};" for query in queries)
        self.weir("sql", f"COPY (SELECT *, id / 60 AS part FROM ({rows})) TO 'lake' (FORMAT parquet, PARTITION_BY part, ROW_GROUP_SIZE 10)")

        # The limit keeps every shortcut away from the scan.
        expected = self.weir("sql", "--format", "csv", f"CREATE VIEW scanned AS {rows} LIMIT 1000; {script}")
        found = self.weir("sql", "--format", "csv", *options, f"CREATE VIEW scanned AS FROM 'lake'; {script}")

        results = [output.stdout.split("separator")[1:] for output in (expected, found)]
        for query, wanted, result in zip(queries, *results, strict=True):
            self.assertEqual(result, wanted, f"seed {seed}: {query}")

    def test_results_and_the_order_of_ties_are_unchanged(self):
        self.compare(1, 100)

    def test_results_are_unchanged_on_workers(self):
        self.compare(2, 8, "--workers", "2")
