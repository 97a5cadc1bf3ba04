"""Files with two readings in FluentAI and in streams, and the dead letters of batch queries."""

import json
import subprocess

import harness

JOB = """(define-mapreduce job :input (distributed-files "%s" %s) :output (stdout)
  :map (lambda (row) (emit 1 (get row %s))) :reduce (lambda (key values) (emit key (%s values))))"""


class WithCommands(harness.WithDirectory):
    def command(self, *arguments):
        return subprocess.run([harness.WEIR, *arguments], cwd=self.directory, capture_output=True, text=True,
                              timeout=harness.WAIT_SECONDS, check=False)

    def job(self, *parts):
        return self.command("run", self.write("job.fl", JOB % parts))

    def assert_refused(self, done, text):
        self.assertEqual((done.returncode, done.stdout), (1, ""), done.stderr)
        self.assertIn(text, done.stderr)

    def assert_silent(self, done, words):
        self.assertEqual(done.stdout.split(), words, done.stderr)
        self.assertNotIn("warning", done.stderr)


class AmbiguousFiles(WithCommands):
    def test_a_job_refuses_a_file_until_an_option_decides(self):
        for text, option, choice, total in [
            ("town;n\nAu;950\nBach;1.200\n", ":decimal", '","', "2150"),
            ('n\tnote\n1\t"so it begins\n2\tplain\n3\tscreen of 24"\n', ":quote", "false", "6"),
            ("shop,n\nOslo,1\nRome,2\nTotal,3\n", ":skip-totals", "true", "3"),
            ("shop,n\n" + "Oslo,1\n" * 20_000 + "Total,20000", ":skip-totals", "false", "40000"),
        ]:
            with self.subTest(option, choice=choice):
                self.write("in.csv", text)
                options = ":format 'csv :header true :types 'infer"

                self.assert_refused(self.job("in.csv", options, ":n", "sum"), option)
                self.assert_silent(self.job("in.csv", f"{options} {option} {choice}", ":n", "sum"), ["1", total])

    def test_a_list_of_two_numbers_stays_text(self):
        self.write("in.csv", 'digits,rate\n"3,7",1.5\n')

        self.assert_silent(self.job("in.csv", ":format 'csv :header true :types 'infer", ":digits", "first"), ["1", "3,7"])

    def test_a_sql_stream_refuses_what_a_batch_query_refuses(self):
        for text, option in [("town;n\nAu;950\nBach;1.200\n", "decimal_separator"), ("a,n\nx,1\nTotal,1\n", "skip_totals")]:
            self.write("in.csv", text)

            done = self.command("sql", "--mode", "stream", "--format", "json", "SELECT n FROM 'in.csv'")

            self.assert_refused(done, option)

    def test_numbers_with_a_plus_sign_are_not_ordered_as_text(self):
        self.write("in.csv", "change,amount,fee,phone\n+9,+9500.00,+$9,+4930123456\n+10,+10200.50,-$10,+15551234567\n")

        for column in "change", "amount", "fee":
            self.assertIn("cannot order", self.command("sql", f"SELECT max({column}) FROM 'in.csv'").stderr)
        self.assert_silent(self.command("sql", "--format", "csv", "SELECT min(phone) AS p FROM 'in.csv'"), ["p", "+15551234567"])

    def test_a_followed_file_in_another_spelling_names_the_option(self):
        for cell, kind, option in [('"1,50"', "DOUBLE", "decimal_separator"), ("15.03.2024", "DATE", "dateformat")]:
            self.write("in.csv", f"k,v\na,{cell}\n")

            done = self.command("sql", "--format", "json",
                                f"CREATE TABLE t (k TEXT, v {kind}) WITH (path = 'in.csv', follow = true); FROM t")

            self.assert_refused(done, option)

    def test_a_csv_sink_without_a_header_refuses_a_new_field(self):
        self.write("maps.jsonl", '{"a": 1}\n{"a": 2, "b": 3}\n')
        job = self.write("job.fl", """(define-dataflow copy (source s (distributed-files "maps.jsonl" :format 'json))
            (sink s (distributed-path "maps" :format 'csv)))""")

        self.assert_refused(self.command("run", job), "the first record of the CSV output lacked")

    def test_a_misspelt_encryption_setting_is_refused(self):
        done = self.command("sql", "-Ds3.sse.typ=kms", "-Ds3.anonymous=true", "-Ds3.endpoint=invalid", "COPY (SELECT 1) TO 's3://b/a.csv'")

        self.assertIn("did you mean s3.sse-type?", done.stderr)

    def test_a_misspelt_column_stops_a_new_stream(self):
        self.write("orders.jsonl", '{"id": 1, "amount": 5}\n')
        query = "CREATE TABLE t (id INT, amuont INT) WITH (path = 'orders.jsonl', follow = true); FROM t"

        self.assert_refused(self.command("sql", "--format", "json", "--until-idle", "200ms", query), "did you mean amount?")

    def test_a_renamed_parquet_column_needs_union_by_name(self):
        self.command("sql", "COPY (SELECT 1 AS id, 30 AS n) TO 'r1.parquet'; COPY (SELECT 2 AS id, 300 AS m) TO 'r2.parquet'")
        table = "CREATE TABLE t (id INT, n INT) WITH (path = 'r*.parquet', follow = true%s); SELECT n FROM t WHERE n > 0"
        stream = ["sql", "--format", "csv", "--until-idle", "200ms"]

        self.assert_refused(self.job("r*.parquet", ":format 'parquet", ":n", "sum"), ":union-by-name true")
        self.assert_silent(self.job("r*.parquet", ":format 'parquet :union-by-name true", ":n", "sum"), ["1", "30"])
        self.assertIn("has the undeclared column 'm'", self.command(*stream, table % "").stderr)
        self.assertIn("30", self.command(*stream, table % ", union_by_name = true").stdout)


class BatchDeadLetters(WithCommands):
    def letters(self, folder):
        return [json.loads(line) for path in sorted((self.directory / folder).glob("part-*")) for line in path.open()]

    def test_each_malformed_record_is_written_once(self):
        for name, text, records in [
            ("in.csv", 'id,n\n1,100\n2,"12\nx"\n3\n4,300\n', ['2,"12\nx"', "3"]),
            ("in.jsonl", '{"id":1,"n":100}\nbroken\n{"id":2,"n":"x"}\n{"id":4,"n":300}\n', ["broken", '{"id":2,"n":"x"}']),
        ]:
            with self.subTest(name):
                self.write(name, text)
                table = f"CREATE TABLE t (id INT, n INT) WITH (path = '{name}', dead_letter_path = 'bad-{name[3:]}');"

                done = self.command("sql", "--format", "csv", table + "SELECT sum(a.id) FROM t a JOIN t b USING (id)")

                self.assertEqual(done.stdout.split()[1:], ["5"], done.stderr)
                letters = self.letters("bad-" + name[3:])
                self.assertEqual([(letter["file"], letter["record"]) for letter in letters], [(name, r) for r in records])
                self.assertEqual([letter["offset"] for letter in letters], [text.index(record) for record in records])

    def test_clean_input_creates_no_directory(self):
        self.write("clean.csv", "id\n1\n")

        done = self.command("sql", "CREATE TABLE t (id INT) WITH (path = 'clean.csv', dead_letter_path = 'none'); FROM t")

        self.assertEqual((done.returncode, (self.directory / "none").exists()), (0, False), done.stderr)
