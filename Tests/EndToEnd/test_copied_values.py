"""A value that a job only passes on arrives unchanged."""

import json
import subprocess

import harness
from limits import WAIT_SECONDS


def emitting(pairs):
    return f"""(define-mapreduce one :input (distributed-files "in.txt") :output (distributed-path "one" :overwrite true)
      :map (lambda (_line) (for ([key value] {pairs}) (emit key value))))"""


def copy(source, sink):
    return f"(define-dataflow copy (source rows (distributed-files {source})) (sink rows {sink}))"


RESULTS = "(println (to-json (concat (job:get-results (submit-job one)))))"
JSON = "(stdout :format 'json)"


class TextResults(harness.WithDirectory):
    def setUp(self):
        super().setUp()
        self.write("in.txt", "line\n")

    def test_results_have_the_types_that_were_emitted(self):
        program = emitting('[["3.10" 1] ["[1]" nil] ["" true] ["1e3" "a"] ["x" [2.5]]]') + RESULTS
        for options in ([], ["--processes", "2"]):
            found = json.loads(self.printed(program, *options)[0])
            self.assertEqual(found, [["3.10", 1], ["[1]", None], ["", True], ["1e3", "a"], ["x", [2.5]]])

    def test_a_result_that_cannot_be_restored_is_an_error(self):
        self.assertIn(":format 'json", self.run_program(emitting('[["7" 1] [7 1]]') + RESULTS).stderr)

    def test_the_next_job_reads_text_without_its_escapes(self):
        self.printed(emitting(r'[["C:\\tmp" "a\nb"] ["k" ["\\"]]]'))
        reader = f"""(define-mapreduce two :input (distributed-files "one") :output {JSON}
          :map (lambda (line) (for (field (split line "\\t")) (emit field 1))))"""
        self.assertEqual([json.loads(line)["key"] for line in self.printed(reader)], ["C:\\tmp", "a\nb", "k", r'["\\"]'])

    def test_a_stream_that_follows_a_result_reads_it_without_its_escapes(self):
        self.printed(emitting(r'[["C:\\tmp" 1]]'))
        reader = f"""(define-stream-processor two :source (distributed-files "one" :format 'text :follow true) :sink {JSON}
          (map (lambda (line) (first (split line "\\t")))))"""
        self.assertEqual([json.loads(line) for line in self.printed(reader, "--until-idle", "100ms")], ["C:\\tmp"])


class Tables(harness.WithDirectory):
    def sql(self, text):
        command = [harness.WEIR, "sql", "--format", "json", text]
        return subprocess.check_output(command, cwd=self.directory, text=True, timeout=WAIT_SECONDS)

    def test_typed_formats_keep_bytes_special_floats_and_microseconds(self):
        self.sql("""COPY (FROM (VALUES (TIMESTAMPTZ '2026-03-01 10:00:00.123456Z', '\\xff80'::BYTEA, 'NaN'::DOUBLE),
            ('1969-12-31 23:59:59.999999Z', NULL, '-Infinity')) t(a, b, f)) TO 'in.parquet'""")
        source = '"in.parquet" :format \'parquet'
        for name in ("avro", "parquet"):
            self.printed(copy(source, f"""(distributed-path "{name}" :format '{name} :columns [[:a 'time] [:b 'bytes] [:f 'float]])"""))
            source = f'"{name}" :format \'{name}'
        self.assertIn(".123456", self.sql("FROM 'parquet'"))
        self.assertEqual(self.sql("FROM 'parquet'"), self.sql("FROM 'in.parquet'"))

    def test_a_stream_keeps_microseconds_and_resumes_after_them(self):
        self.sql("COPY (SELECT make_timestamp(i * 1000 + (i > 5000)::INT) AS a FROM range(9000) t(i)) TO 'times.parquet'")
        text = """(define-stream-processor times :source (distributed-files "times.parquet" :format 'parquet) (map :a))"""

        printed = self.printed(text, "--state", "times")

        self.assertEqual(printed, [f"{i}.001" if i > 5000 else str(i) for i in range(9000)])
        self.assertEqual(self.printed(text, "--state", "times", "--resume"), [])

    def test_a_formatted_time_keeps_its_microseconds(self):
        program = '(for (time [1772359200123.456 -0.001]) (println (format-time time "ss.SSSSSSS" ) (format-time time "ss.SSSS")))'
        self.assertEqual(self.printed(program), ["00.1234560 00.1234", "59.9999990 59.9999"])

    def test_an_unquoted_empty_cell_is_nil_if_the_table_has_types(self):
        self.write("in.csv", 'a,b,c\n,"",1\n')
        for types, empty in ((":types 'infer", None), (":types {:c 'integer}", None), ("", "")):
            row = json.loads(self.printed(copy(f'"in.csv" :format \'csv :header true {types}', JSON))[0])
            self.assertEqual((row["a"], row["b"]), (empty, ""))

    def test_declared_columns_keep_microseconds(self):
        self.write("in.jsonl", '{"t": 1704067200001.234}\n')
        flow = """(define-dataflow d (source s (distributed-files "in.jsonl")) (flow f s (columns :t 'timestamp)) (sink f (stdout)))"""
        self.assertEqual(self.printed(flow), ['{"t":1704067200001.234}'])

    def test_csv_keeps_an_empty_string_apart_from_nil(self):
        self.write("in.jsonl", '{"a": "", "b": null}\n')
        self.printed(copy('"in.jsonl"', """(distributed-path "empty" :format 'csv :header true)"""))
        self.assertEqual((self.directory / "empty/part-00000").read_text(), 'a,b\n"",\n')

    def test_csv_keeps_an_infinity_and_a_value_that_is_the_name_of_its_column(self):
        for name, text, types in [("f", "Infinity", "'float"), ("name", '"name"', "'string")]:
            self.write("in.jsonl", f'{{"{name}": {text}}}\n')
            self.printed(copy('"in.jsonl"', f"""(distributed-path "{name}" :format 'csv :header true)"""))
            [line] = self.printed(copy(f""""{name}" :format 'csv :header true :types {{:{name} {types}}}""", JSON))
            self.assertEqual(json.loads(line), {name: text.strip('"')})

    def test_the_fields_of_a_map_follow_the_names_of_the_header(self):
        self.write("in.jsonl", '{"cents": 5, "id": 1}\n{"id": 2, "coupon": "SAVE", "cents": 7}\n')
        sink = """(distributed-path "named" :format 'csv :overwrite true :header %s)"""

        self.printed(copy('"in.jsonl"', sink % '["id" "cents" "coupon"]'))

        self.assertEqual((self.directory / "named/part-00000").read_text(), "id,cents,coupon\n1,5,\n2,7,SAVE\n")
        for header, cause in ("true", "has the field coupon"), ('["id" "total"]', "the field id at another position"):
            self.assertIn(cause, self.run_program(copy('"in.jsonl"', sink % header)).stderr)

    def test_sql_restores_the_formulas_that_it_has_escaped(self):
        query = """(SELECT unnest(['=1+1', '''=1+1', '''tis', NULL]) AS "@a")"""
        self.sql(f"COPY {query} TO 'out.csv'")
        self.assertEqual((self.directory / "out.csv").read_text(), """"'@a"\n"'=1+1"\n"\'\'=1+1"\n'tis\n\n""")
        self.assertEqual(self.sql("FROM 'out.csv'"), self.sql(f"FROM {query}"))

    def test_json_and_csv_are_written_to_partition_folders(self):
        self.write("in.jsonl", '{"land": "de", "n": 1}\n{"land": null, "n": 2}\n{"land": "de", "n": 3}\n')
        for name, options, expected in (("json", "", '{"n":1}\n{"n":3}\n'), ("csv", ":header true", "n\n1\n3\n")):
            self.printed(copy('"in.jsonl"', f"""(distributed-path "{name}" :format '{name} {options} :partition-by [:land])"""))
            self.assertEqual((self.directory / name / f"land=de/part-00000.{name}").read_text(), expected)
            self.assertEqual(json.loads(self.sql(f"SELECT n FROM '{name}' WHERE land IS NULL")), {"n": 2})

    def test_a_line_with_too_many_columns_is_refused(self):
        self.write("wide.csv", "a," * 70_000 + "a\n")
        self.assertIn("65536 columns", self.run_program(copy('"wide.csv" :format \'csv :header true', JSON)).stderr)
