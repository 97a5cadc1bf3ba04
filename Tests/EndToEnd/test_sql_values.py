"""COPY, dates and CSV give the right values or a warning."""
import itertools
import random

import harness
import nodes
import pgwire
import serving
from postgres_server import Server

NOTES, TEXTS = "id INT, note TEXT", "name TEXT, zip TEXT"


class SQLValues(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.directory.chmod(0o755)
        cls.server = cls.enterClassContext(Server())
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(cls.node.stop)

    def setUp(self):
        self.sql = self.enterContext(pgwire.Connection(self.node.sql_port))
        self.postgres = self.enterContext(pgwire.Connection(self.server.port, "postgres", database="postgres", TimeZone="UTC"))

    def same(self, statement, *values):
        def outcome(connection):
            try:
                return sorted(connection.query(statement, *values), key=str)
            except pgwire.Error as error:
                return error.sqlstate[:2]

        with self.subTest(statement, values=values):
            self.assertEqual(outcome(self.sql), outcome(self.postgres))

    def copy(self, columns, text, options="", name="in.txt"):
        self.sql.notices.clear()
        path = self.write(name, text)
        return f"DROP TABLE IF EXISTS t; CREATE TEMP TABLE t ({columns}); COPY t FROM '{path}' {options}; SELECT * FROM t"

    def warnings(self):
        return " ".join(str(notice) for notice in self.sql.notices if notice.severity == "WARNING")

    def test_copy_loads_what_postgres_loads(self):
        for case in [
            (TEXTS, "Leeds,LS1 4AP\nReno,89501\nEly,55731\n", "CSV"), (TEXTS, "name,shop\ncolour,red\n", "(FORMAT csv)"),
            (NOTES, "1O,pen\n2,ink\n3,pad\n", "CSV"), ("tags TEXT", "a;b\nc;d\n", "CSV"), ("tags TEXT", "tags\na;b\nc;d\n", "CSV HEADER"),
            ("day DATE, at TIMESTAMPTZ", '3/15/2024,"Jan 8, 1999 4:05 PM PST"\n2024-01-02,2012-07-01 12:00 MSK\n', "CSV"),
            (NOTES, '1\t\\N\n2\ta\\tb\n3\t"x"\n4\t\n'), (NOTES, "1\ta,b\r\n2\tc,d\r\n\\.\r\n"), (NOTES, "1\t\\N\n2\n"),
            (NOTES, "1|a\\|b\n2|-\n3|\\\\N", "DELIMITER '|' NULL '-'"), (NOTES, "a\tb\n1\t\\N\n", "(HEADER)"),
            (NOTES, "1\t\\101\\x41\\xg\\q\\\nb\n", "(FORMAT text)"), (NOTES, "1\t\\377\n", "(FORMAT text)"), (NOTES, "", "(FORMAT text)"),
            ("a BYTEA, b BOOLEAN, c TEXT[]", '\\\\x00ff\tt\t{a,"b c",NULL}\n'), ("line TEXT", "a,b\n\nc\n"),
            ("note TEXT, id INT", "id,1\nb,2\n", "CSV"), (NOTES, "unknown,a\n2,b\n", "CSV NULL 'unknown'"),
            (TEXTS, "Leeds\tunknown\nReno\t89501\nEly\t55731\n"), (NOTES, "1\t\\N\n", "", "in.tsv"),
            (NOTES, "id,note\n1,a\n", "CSV"), (TEXTS, "name,zip\na, b\nname,zip\n", "CSV"), (TEXTS, "zip,name\na,b\n", "CSV HEADER"),
            (TEXTS, "a, 1\nTotal, 1\n", "CSV"), (NOTES, "1;a\n", "CSV"), (NOTES, "1|a\\tb\n", "(DELIMITER '|')"), (NOTES, '\\N\t"a"\n'),
        ]:
            with self.subTest(case):
                self.same(self.copy(*case))

    def test_copy_loads_random_text_that_postgres_wrote(self):
        generator = random.Random(1)
        notes = ["".join(generator.choices('aN.é,"\\\t\n\r\b ', k=generator.choice([0, 1, 2, 400]))) for _ in range(3_000)]
        rows = ", ".join(f"({index}, nullif('{note}', 'a'))" for index, note in enumerate(notes))
        text = b"".join(self.postgres.copy(f"COPY (VALUES {rows}) TO STDOUT")).decode()
        for options in ["", "(FORMAT text)"]:
            self.same(self.copy(NOTES, text, options))

    def test_copy_without_a_format_detects_the_dialect_and_header_of_csv(self):
        texts = ["1,a\n2,b\n", "id,note\n1,a\n2,b\n", "note;id\na;1\nb;2\n", "number,remark\n1,a\n2,b\n",
                 "note\tid\na\t1\nb\t2\n", "id\tnote\n1\ta\n2\tb\n", "number\tremark\n1\ta\n2\tb\n", "Notes\nid,x,note\n1,,a\n2,,b\n"]
        for case in itertools.product(texts, [""], ["in.csv", "in.txt"]):
            with self.subTest(case):
                self.assertEqual(self.sql.query(self.copy(NOTES, *case)), [("1", "a"), ("2", "b")])

    def test_an_ambiguous_file_is_refused_until_an_option_decides(self):
        for text, options, error, advice, rows in [
            ("\\N,a\n", "", "could be NULL or text", "NULL '\\N'", [(None, "a")]),
            ("1,C:\\new\n", "(DELIMITER ',')", "looks like CSV", "(FORMAT csv)", [("1", "C:\\new")]),
            ('1\t"a"\n', "", "looks like CSV", "(FORMAT text)", [("1", '"a"')]),
        ]:
            with self.subTest(text):
                with self.assertRaisesRegex(pgwire.Error, error):
                    self.sql.query(self.copy(NOTES, text, options))
                self.assertEqual((self.sql.query(self.copy(NOTES, text, advice)), self.warnings()), (rows, ""))

    def test_copy_refuses_a_numeric_that_is_not_a_number(self):
        with self.assertRaisesRegex(pgwire.Error, "NaN"):
            self.sql.query(self.copy("n NUMERIC(9, 2)", "NaN\n", "(FORMAT text)"))

    def test_the_text_format_has_no_decimal_comma(self):
        with self.assertRaisesRegex(pgwire.Error, "12,5"):
            self.sql.query(self.copy("n NUMERIC(9, 3)", "12,5\n1.234\n", "(FORMAT text)"))

    def test_copy_writes_csv_without_a_header(self):
        self.sql.run(f"COPY (SELECT 1 AS a) TO '{self.directory}/out.csv' CSV")
        self.assertEqual((self.directory / "out.csv").read_text(), "1\n")

    def test_a_table_refuses_a_later_file_without_a_header(self):
        self.write("parts/1.csv", "id,note\n1,a\n")
        path = self.write("parts/2.csv", "2,b\n3,c\n")
        with self.assertRaisesRegex(pgwire.Error, "2.csv': its first line could be a header or a row"):
            self.sql.run(f"CREATE TEMP TABLE t ({NOTES}) WITH (path = '{path.parent}'); FROM t")

    def test_dates_follow_the_order_of_datestyle(self):
        for order, text in itertools.product(["DMY", "YMD", "MDY"], ["02/03/04", "13.02.2024 10:00+01", "2/13/2024", "2024-02-03",
                                                                     "02-Mar-04", "Mar 2, 2024", "20240203"]):
            self.same(f"SET DateStyle = {order}; SET DateStyle = ISO; SHOW DateStyle")
            self.same(f"SELECT DATE '{text}', v::timestamp, v::timestamptz, ARRAY[v]::date[] FROM (VALUES ('{text}')) t(v)")
            self.same("SELECT $1::date", text)
            self.same(self.copy("day DATE", text + "\n", "(FORMAT text)"))
        self.same("BEGIN; SET LOCAL DateStyle = DMY; COMMIT; SELECT '02/03/2024'::date")

    def test_a_view_does_not_depend_on_the_datestyle_of_its_reader(self):
        self.sql.run("CREATE VIEW early AS SELECT '02/03/2024'::date; SET DateStyle = DMY")
        self.assertEqual(self.sql.value("FROM early"), "2024-02-03")

    def test_a_definition_keeps_the_datestyle_of_its_author(self):
        path = self.write("days.jsonl", '{"day": "02/03/2024"}\n')
        self.sql.run(f"""SET DateStyle = DMY; CREATE VIEW late AS SELECT '02/03/2024'::date;
            CREATE TEMP VIEW own AS SELECT '02/03/2024'::date;
            CREATE TABLE days (day TEXT, parsed AS day::date) WITH (path = '{path}', follow = true);
            CREATE MATERIALIZED VIEW kept AS SELECT day::date FROM days; SET DateStyle = MDY; ALTER MATERIALIZED VIEW kept REBUILD""")

        for query in "FROM late", "FROM own", "SELECT parsed FROM days", "FROM kept":
            self.assertEqual(self.sql.value(query), "2024-03-02", query)

    def test_moscow_time_has_the_offset_of_its_date(self):
        for time in ["2010-07-01", "2011-03-27 01:59", "2011-03-27 02:30", "2012-07-01 12:00", "2014-10-26 00:59", "2014-10-26 01:00"]:
            self.same(f"SELECT '{time} MSK'::timestamptz, TIMESTAMPTZ '{time}' AT TIME ZONE 'msk'")
        self.same("SELECT TIMESTAMP '2012-07-01 12:00' AT TIME ZONE 'MSK'")

    def test_a_csv_response_escapes_a_formula(self):
        response = serving.request(self.node.http, "POST", "/v1/sql", {"sql": "SELECT '=1+A1' AS a", "format": "csv"})
        self.assertIn(b"\"'=1+A1\"", response.body)

    def test_both_languages_refuse_html_as_csv(self):
        for text in ["<!DOCTYPE html>\n<p>a</p>\n", "\n  <HTML>\n<p>a</p>\n", "<?xml version='1.0'?>\n<Error/>\n"]:
            with self.assertRaisesRegex(pgwire.Error, "HTML or XML"):
                self.sql.run(f"FROM '{self.write('page.csv', text)}'")
            done = self.run_program("""(define-mapreduce job :input (distributed-files "page.csv" :format 'csv) :output (stdout)
                                         :map (lambda (k v) (emit 1 1)) :reduce (lambda (k v) (emit k 1)))""")
            self.assertIn("HTML or XML", done.stderr)
