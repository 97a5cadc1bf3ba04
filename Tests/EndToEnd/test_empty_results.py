"""The next job can read a result that has no rows."""
import subprocess

import harness
import test_s3_input
from limits import WAIT_SECONDS

NOTHING = "SELECT 1 AS id, DATE '2026-03-05' AS day, 'x' AS name WHERE false"


class EmptyResults(harness.WithDirectory):
    def sql(self, text, *options):
        return subprocess.run([harness.WEIR, "sql", "--format", "csv", *options, text], cwd=self.directory, capture_output=True,
                              text=True, timeout=WAIT_SECONDS)

    def rows(self, text, *options):
        done = self.sql(text, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.splitlines()

    def content(self, name):
        return {path.read_text() for path in (self.directory / name).glob("part-*")} - {""}

    def test_both_languages_read_an_empty_partitioned_result(self):
        for form in "parquet", "csv", "json":
            with self.subTest(form):
                self.rows(f"COPY ({NOTHING}) TO '{form}' (FORMAT {form}, PARTITION_BY (day))")
                self.assertEqual(self.rows(f"FROM '{form}' WHERE day > DATE '2026-01-01'"), ["id,name,day"])
                query = f"SELECT count(*), sum(id) FROM '{form}/*/*.{form}'"
                self.assertEqual(self.rows(query, "--processes", "2")[1:], ["0,"])
                self.printed(f"""(define-mapreduce next :input (distributed-files "{form}" :format '{form})
                  :output (distributed-path "after-{form}") :map (lambda (r) (emit r 1)) :reduce (lambda (r ones) (emit r 1)))""")
                self.assertTrue((self.directory / f"after-{form}/_SUCCESS").exists())

    def test_jobs_of_every_kind_follow_an_empty_result_of_fluentai(self):
        self.write("one.json", '{"id": 1, "day": "a"}\n')
        self.printed("""(define-dataflow d (source s (distributed-files "one.json")) (flow f s (filter nil?))
          (sink f (distributed-path "none" :format 'parquet :columns [[:id 'integer] [:day 'string]] :partition-by "day")))""")
        source = """(distributed-files "none" :format 'parquet)"""
        copy = "(define-mapreduce m :input {} :output {} :map (lambda (r) (emit r 1)))"

        self.assertEqual(self.rows("FROM 'none'"), ["id,day"])
        self.assertEqual(self.printed(f"(define-dataflow d (source s {source}) (sink s (stdout)))"), [])
        self.assertEqual(self.printed(f"(define-stream-processor s :source {source} :time :id (filter :id))"), [])
        self.printed(copy.format(source, '(distributed-path "copy")'), "--processes", "2")
        self.assertEqual(self.printed(copy.format('(distributed-files "copy")', "(stdout)")), [])

    def test_unknown_columns_can_be_declared(self):
        self.write("foreign/_SUCCESS", "")
        self.assertIn("declare its columns", self.sql("SELECT count(*) FROM 'foreign'").stderr)
        self.assertEqual(self.rows("CREATE TABLE t (a INT) WITH (path = 'foreign', format = 'parquet'); FROM t"), ["a"])

    def test_a_result_whose_files_are_missing_is_not_empty(self):
        self.write("lost/_SUCCESS", '{"run":"r","parts":1,"bytes":1,"files":[{"name":"part-00000","bytes":1}]}')
        self.assertIn("contains no files", self.sql("FROM 'lost'").stderr)

    def test_an_empty_csv_result_has_its_known_header(self):
        self.write("words.txt", "a\n")
        for name, header, value, content in [
            ("named", '["w" "n"]', "first", {"w,n\n"}), ("derived", "true", "sum", {"word,total\n"}), ("unknown", "true", "first", set()),
        ]:
            self.printed(f"""(define-mapreduce j :input (distributed-files "words.txt") :map (lambda (w) (when (= w "b") (emit w 1)))
              :output (distributed-path "{name}" :format 'csv :header {header}) :reduce (lambda (word v) (emit word ({value} v))))""")
            self.assertEqual(self.content(name), content, name)
        self.printed("""(define-dataflow d (source s (distributed-files "words.txt" :format 'text)) (flow f s (filter nil?))
          (sink f (distributed-path "flow" :format 'csv :header ["w"])))""")
        self.printed("""(define-mapreduce j :input (distributed-files "words.txt") :map (lambda (w) (when (= w "b") (emit w 1)))
          :output (distributed-path "mapped" :format 'csv :header ["w" "n"]))""")
        self.assertEqual(self.content("mapped"), {"w,n\n"})
        self.rows(f"COPY ({NOTHING}) TO 'query' (FORMAT csv)")

        self.assertEqual((self.content("flow"), self.content("query")), ({"w\n"}, {"id,day,name\n"}))
        self.assertEqual(self.rows("SELECT word, total FROM 'derived'"), ["word,total"])


class EmptyResultsInBuckets(test_s3_input.WithBucket):
    def test_an_empty_partitioned_result_has_no_rows(self):
        self.sql(f"COPY ({NOTHING}) TO '{self.url('out')}' (FORMAT parquet, PARTITION_BY (day))")
        for pattern in "out", "out/**/*.parquet":
            self.assertEqual(self.sql(f"SELECT count(*) FROM '{self.url(pattern)}'"), ["0"])
