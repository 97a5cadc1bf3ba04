"""Type inference, warnings about input formats, encodings, pipes and CSV output."""
import contextlib
import gzip
import json
import lzma
import os
import pathlib
import re
import subprocess
import tempfile
import threading
import unittest
import zlib

import harness
import nodes
import serving
from limits import WAIT_SECONDS

SUM = ":reduce (lambda (key values) (emit key (sum values)))"
MAX = ":reduce (lambda (key values) (emit key (max values)))"
INFER = ":header true :types 'infer"
# More than the 64 KiB from which the types of a pipe are inferred.
FILLER = "a,2\n" * 20_000


def job(source, emitted="(get row :k) (get row :v)", rest="", output="(stdout)"):
    return f"(define-mapreduce j :input {source} :output {output} :map (lambda (row) (emit {emitted})) {rest})"


def table(options=":header true", path="in.csv"):
    return f'(distributed-files "{path}" :format \'csv {options})'


def stream(source, aggregate, output="(stdout)"):
    return (f'(define-stream-processor s :source {source} :time (lambda (e) 0) :sink {output} '
            f'(window (tumbling-window "1 min") (group-by :k (aggregate :r {aggregate}))))')


class Formats(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content if isinstance(content, bytes) else content.encode())

    def weir(self, program, *options, piped="", command="run"):
        self.write("job.fl", program)
        done = subprocess.run([harness.WEIR, command, "job.fl", *options], cwd=self.directory, input=piped.encode(),
                              capture_output=True, timeout=WAIT_SECONDS)
        done.output, done.stderr_text = done.stdout.decode(), done.stderr.decode()
        done.lines = sorted(done.output.split("\n")[:-1])
        done.warnings = [line for line in done.stderr_text.splitlines() if line.startswith("warning")]
        return done

    def expect(self, done, lines, *warning):
        """Checks that the job succeeds with these lines, and with one warning that contains the given words, or none without words."""
        self.assertEqual(done.returncode, 0, done.stderr_text)
        self.assertEqual(done.lines, sorted(lines))
        self.assertEqual(len(done.warnings), 1 if warning else 0, done.stderr_text)
        for words in warning:
            self.assertIn(words, done.warnings[0])

    def expect_error(self, done, *words):
        self.assertNotEqual(done.returncode, 0, done.stderr_text)
        for text in words:
            self.assertIn(text, done.stderr_text)

    def fifo(self, *contents):
        """Creates a FIFO for each content; one writer fills them one after the other."""
        paths = [self.directory / f"pipe{index}" for index in range(len(contents))]
        for path in paths:
            os.mkfifo(path)

        def fill():
            for path, content in zip(paths, contents, strict=True):
                with contextlib.suppress(BrokenPipeError):
                    path.write_bytes(content if isinstance(content, bytes) else content.encode())

        threading.Thread(target=fill, daemon=True).start()


class Inference(Formats):
    def types(self, *cells):
        self.write("in.csv", "k,v\n" + "".join(f'{index},"{cell}"\n' for index, cell in enumerate(cells)))
        done = self.weir(job(table(INFER), output="(stdout :format 'json)"))
        self.assertEqual(done.returncode, 0, done.stderr_text)
        return [json.loads(line)["value"] for line in done.lines]

    def test_a_column_has_one_type_in_all_files(self):
        self.write("in/a.csv", "k,v\n10115,6\n80331,1\n")
        self.write("in/b.csv.gz", gzip.compress(b"v,k\n10,10115\n0.5,01067\n"))
        for options in ([], ["--processes", "2"]):
            done = self.weir(job(table(INFER, "in"), rest=SUM), *options)
            self.expect(done, ["01067\t0.5", "10115\t16.0", "80331\t1.0"])

    def test_a_stream_has_one_type_in_all_files(self):
        self.write("in/a.csv", "k,v\n7,1\n7,1\n")
        self.write("in/b.csv", "k,v\n7,2\nx,4\n")
        for options in ([], ["--processes", "2"]):
            done = self.weir(stream(table(INFER, "in"), "(sum :v)"), *options)
            self.assertEqual({row["k"]: row["r"] for row in map(json.loads, done.lines)}, {"7": 4, "x": 4}, done.stderr_text)
            self.assertEqual(len(done.warnings), 1, done.stderr_text)

    def test_a_lookup_table_has_one_type_in_all_files(self):
        self.write("t/a.csv", "id,n\na,1\n")
        self.write("t/b.csv", "id,n\nb,1.5\n")
        self.write("in.csv", "k\na\n")
        program = f"(define t (table {table(INFER, 't')} :key :id))" + job(table(), "1 (get (lookup t (get row :k)) :n)")
        self.expect(self.weir(program), ["1\t1.0"])

    def test_a_column_that_is_empty_in_one_file_has_the_type_of_the_others(self):
        self.write("in/a.csv", "k,v\na,\nb,NA\n")
        self.write("in/b.csv", "k,v\nc,3\n")
        self.expect(self.weir(job(table(INFER, "in"), "(get row :k) (nil? (get row :v))")), ["a\ttrue", "b\ttrue", "c\tfalse"])

    def test_a_late_cell_decides_the_type_of_a_file(self):
        self.write("in.csv", "k,v\n" + FILLER + "b,2.5\n")
        self.expect(self.weir(job(table(INFER), rest=SUM)), ["a\t40000.0", "b\t2.5"])

    def test_cells_that_a_number_would_change_make_a_column_text(self):
        for cells in (["+4930555011", "7"], ["007", "7"], ["0.12345678901234567891", "1.5"], ["9007199254740993", "1.5"],
                      ["1" * 40, "7"]):
            self.assertEqual(self.types(*cells), cells)

    def test_trailing_zeros_and_separators_stay_numeric(self):
        self.assertEqual(self.types("1.10", "2.500000000000000000000", "1,234.5", "1.234e3"), [1.1, 2.5, 1234.5, 1234.0])

    def test_files_with_different_separators_keep_their_decimal_separators(self):
        self.write("in/de.csv", "k;v\na;1,5\na;1.000\n")
        self.write("in/us.csv", "k,v\nb,1.5\nb,1.000\n")
        self.expect(self.weir(job(table(INFER, "in"), rest=SUM)), ["a\t1001.5", "b\t2.5"])

    def test_one_file_shows_the_decimal_separator_of_another(self):
        self.write("in/a.csv", "k;v\na;1.250\n")
        self.write("in/b.csv", "k;v\na;0,5\n")
        self.expect(self.weir(job(table(INFER, "in"), rest=SUM)), ["a\t1250.5"])

    def test_a_later_fraction_in_a_pipe_is_a_float(self):
        done = self.weir(job(f"(stdin :format 'csv {INFER})", rest=SUM), piped="k,v\n" + FILLER + "b,2.5\n")
        self.expect(done, ["a\t40000", "b\t2.5"])

    def test_later_text_in_a_pipe_is_an_error_that_names_the_column(self):
        for cell in ("x", "007"):
            done = self.weir(job(f"(stdin :format 'csv {INFER})", rest=SUM), piped=f"k,v\n{FILLER}b,{cell}\n")
            self.expect_error(done, f"'{cell}' in the column 'v'")

    def test_a_column_that_the_program_does_not_read_causes_no_warning(self):
        self.write("in.csv", "k,v,w\na,1,1\na,2,2\na,3,x\n")
        self.expect(self.weir(job(table(INFER), rest=SUM)), ["a\t6"])


class Layout(Formats):
    def test_blanks_after_separators_are_dropped_next_to_quoted_commas(self):
        self.write("in.csv", 'id, v, k\n1, "Lee, Ann", Rome\n2, Bob, Oslo\n')
        self.expect(self.weir(job(table())), ["Oslo\tBob", "Rome\tLee, Ann"])

    def test_a_repeated_header_is_skipped(self):
        for mark in ("", "\ufeff"):
            done = self.weir(job(f"(stdin :format 'csv {INFER})", rest=SUM), piped=f"{mark}k,v\na,1\n{mark}k,v\na,2\n")
            self.expect(done, ["a\t3"])

    def test_a_header_in_another_order_is_reported(self):
        self.write("in.csv", "k,v\na,1\nv,k\n")
        self.expect_error(self.weir(job(table())), "column names")

    def test_a_record_that_equals_a_header_of_numbers_is_kept(self):
        self.write("in.csv", "0,1\n0,1\n")
        self.expect(self.weir(job(table(), '(get row "0") (get row "1")')), ["0\t1"])

    def test_a_last_line_of_totals_is_refused(self):
        self.write("in.csv", 'id,k,v\n1,a,5\n"Grand Total",,5\n,,\n')
        self.assertRegex(self.weir(job(table())).stderr_text, "failed.*Grand Total")
        self.expect(self.weir(job(table(":header true :skip-totals true"))), ["a\t5"])

    def test_swallowed_lines_are_refused_far_into_a_file_with_tabs(self):
        self.write("in.csv", "k\tv\n" + FILLER.replace(",", "\t") + 'b\t"x\nb\ty"\n' + "a\t2\n" * 50)
        self.assertRegex(self.weir(job(table(), "(get row :k) 1", SUM)).stderr_text, "failed.*:quote false")

    def test_a_quote_may_follow_a_separator_that_otherwise_has_a_space(self):
        self.write("in.csv", 'v, k\n1, a\n2,"b,c"\n')
        self.expect(self.weir(job(table())), ["a\t1", "b,c\t2"])

    def test_holes_in_a_table_are_skipped(self):
        content = bytes(5000) + b"k,v\na,1\n" + bytes(64) + b'"b",2' + bytes(400_000) + b"c,3\n" + bytes(100)
        for name, data in (("in.csv", content), ("in.csv.gz", gzip.compress(content))):
            self.write(name, data)
            self.expect(self.weir(job(table(path=name))), ["a\t1", "b\t2", "c\t3"])

    def test_holes_at_the_edges_of_splits_lose_no_record(self):
        self.write("in.csv", b"k,v\n" + (b'"a",1\n' + bytes(64)) * 600_000)
        self.expect(self.weir(job(table(), "(get row :k) 1", SUM), "--parallelism", "4"), ["a\t600000"])

    def test_a_hole_in_a_json_document_is_skipped(self):
        self.write("in.json", b'[\n{"k":"a","v":1},\n' + bytes(5000) + b'{"k":"b",\n"v":2}\n]\n')
        self.expect(self.weir(job("(distributed-files \"in.json\" :format 'json)")), ["a\t1", "b\t2"])

    def test_a_hole_does_not_change_the_line_number_of_an_error(self):
        self.write("in.csv", b"k,v\na,1\n" + bytes(5000) + b"b,2\nc\n")
        self.expect_error(self.weir(job(table())), "line 4 ")

    def test_an_oversized_line_of_a_table_obeys_on_error(self):
        self.write("in.csv", "k,v\na,1\nb," + "x" * (17 << 20) + "\nc,3\n")
        self.expect_error(self.weir(job(table())), "the line is longer than")
        self.assertEqual(self.weir(job(table(), rest=":on-error 'skip")).lines, ["a\t1", "c\t3"])

    def test_a_quoted_field_of_several_lines_causes_no_warning(self):
        self.write("in.csv", 'k\tv\na\t"x\ny"\n')
        self.expect(self.weir(job(table())), ["a\tx\\ny"])

    def test_a_quote_in_a_field_does_not_join_the_lines_of_a_stream(self):
        for options, cell in (("", '12"'), (":quote false", '"Til')):
            done = self.weir(stream(f"(stdin :format 'csv :header true {options})", "(count)"), piped=f"k,v\na,{cell}\na,x\na,y\n")
            self.assertEqual(json.loads(done.output)["r"], 3, done.stderr_text)

    def test_folders_provide_columns_that_the_header_lacks(self):
        self.write("in/k=7/a.csv", "v\n1\n")
        self.write("in/k=__HIVE_DEFAULT_PARTITION__/a.csv", "v\n2\n")
        source = table(":header true :folders true :types {:k 'integer}", "in")
        self.expect(self.weir(job(source, "(get row :v) (+ 1 (or (get row :k) 0))")), ["1\t8", "2\t1"])


class Extremes(Formats):
    SOURCE = "(distributed-files \"in.json\" :format 'json)"

    def prices(self, *values):
        self.write("in.json", "".join(json.dumps({"k": "a", "price": value}) + "\n" for value in values))

    def assert_fails(self, done, operation):
        self.assertNotEqual(done.returncode, 0)
        self.assertRegex(done.stderr_text, f"{operation} compares strings that spell numbers.*parse-float")
        self.assertEqual(done.lines, [])

    def test_max_over_numeric_strings_fails(self):
        self.prices("24.5", "120", "9.5")
        for rest in (MAX, ":combiner max " + MAX, ":reduce (lambda (key values) (emit key (apply max (sort values))))"):
            self.assert_fails(self.weir(job(self.SOURCE, "(get row :k) (get row :price)", rest)), "max")

    def test_the_strings_of_different_worker_processes_are_compared(self):
        for number, price in enumerate(["9", "10"]):
            self.write(f"prices/{number}.json", json.dumps({"price": price}) + "\n")
        source = self.SOURCE.replace("in.json", "prices/*.json")
        self.assert_fails(self.weir(job(source, "1 (get row :price)", MAX), "--processes", "2"), "max")

    def test_min_in_a_window_fails(self):
        self.prices("24.5", "120")
        self.assert_fails(self.weir(stream(self.SOURCE, "(min :price)")), "min")

    def test_dates_and_padded_numbers_are_compared(self):
        for values in (["2024-03-01", "2024-11-02"], ["007", "012"]):
            self.prices(*values)
            self.expect(self.weir(job(self.SOURCE, "(get row :k) (get row :price)", MAX)), [f"a\t{values[1]}"])

    def test_the_suggested_conversion_works(self):
        self.prices("24.5", "120", "9.5")
        self.expect(self.weir(job(self.SOURCE, "(get row :k) (parse-float (get row :price))", MAX)), ["a\t120.0"])


class Advice(Formats):
    """Each test takes an option from a message, adds it to the program, and expects the right result."""

    TYPES = r":types \{[^}]*\}"

    def follow(self, content, options, pattern, lines, emitted="(get row :k) (get row :v)", rest="", choice=0, is_piped=False):
        self.write("in.csv", content)

        def run(options, rest):
            source = f"(stdin :format 'csv {options})" if is_piped else table(options)
            return self.weir(job(source, emitted, rest), piped=content if is_piped else "")

        messages = run(options, rest).stderr_text
        found = re.findall(pattern, messages)
        self.assertTrue(found, messages)
        advice = found[choice]
        if ":on-error 'skip" in advice:
            advice, rest = advice.replace(":on-error 'skip", "").removesuffix(" and "), rest + " :on-error 'skip"
        if advice.startswith(":types"):
            options = re.sub(r":types ('infer|\{[^}]*\})", "", options)
        done = run(f"{options} {advice}", rest)
        self.assertEqual((done.returncode, done.lines), (0, sorted(lines)), done.stderr_text)
        self.assertNotIn(found[choice], "".join(done.warnings))

    def test_an_odd_cell(self):
        content = "k,unit price,v\na,24.5,1\na,120,2\na,#DIV/0!,3\n"
        self.follow(content, INFER, self.TYPES + " and :on-error 'skip", ["a\t240.0"],
                    '(get row :k) (* (get row "unit price") (get row :v))', MAX)
        self.follow(content, INFER, self.TYPES, ["24.5\t2", "120\t3", "#DIV/0!\t4"], '(get row "unit price") (+ 1 (get row :v))',
                    choice=1)

    def test_suggested_types_keep_an_inferred_decimal_comma(self):
        content = "k;v\na;1.000\na;3,5\na;2,5\na;k.A.\n"
        self.follow(content, INFER, self.TYPES + " :decimal \",\" and :on-error 'skip", ["a\t1006.0"], rest=SUM)

    def test_odd_cells_in_two_columns(self):
        content = "k,v,w\na,1,2\na,3,4\na,x,5\na,6,y\n"
        self.follow(content, INFER, self.TYPES + " and :on-error 'skip", ["a\t14"], "(get row :k) (* (get row :v) (get row :w))", SUM)

    def test_an_ambiguous_number_between_both_decimal_separators(self):
        content = "k;v;w\n1,5;1.250;2.5\n"
        self.follow(content, INFER, r':decimal "."', ["1.25\t2.5"], "(get row :v) (get row :w)")

    def test_an_odd_cell_without_a_header(self):
        self.follow("a,1\na,2\na,x\n", ":types 'infer", self.TYPES + " and :on-error 'skip", ["a\t3"], "(first row) (last row)", SUM)

    def test_too_many_digits(self):
        self.follow("k,v\na,0.50000000000000000001\na,1.5\n", INFER, self.TYPES, ["a\t2.0"], rest=SUM, choice=1)

    def test_a_point_that_may_separate_thousands(self):
        for types, total in (("'infer", "2230"), ("{:v 'float}", "2230.0")):
            self.follow("k;v\na;1.250\na;980\n", f":header true :types {types}", ':decimal ","', [f"a\t{total}"], rest=SUM)
        self.follow("k;v\na;1.250\na;980\n", INFER, r':decimal "\."', ["a\t981.25"], rest=SUM)

    def test_a_comma_that_may_separate_thousands(self):
        for types in ("'infer", "{:v 'integer}"):
            self.follow('k,v\na,"1,250"\na,980\n', f":header true :types {types}", r':decimal "\."', ["a\t2230"], rest=SUM)

    def test_both_decimal_separators(self):
        self.follow("k;v\na;1,5\nb;1.5\n", INFER, self.TYPES, ["a\t1,5", "b\t1.5"])

    def test_a_fraction_in_an_integer_column(self):
        self.follow("k,v\na,1\na,2.5\n", ":header true :types {:v 'integer}", self.TYPES, ["a\t3.5"], rest=SUM)

    def test_text_in_a_numeric_column(self):
        options = ":header true :types {:v 'float}"
        self.follow("k,v\na,1\na,x\n", options, ":on-error 'skip", ["a\t1.0"], rest=SUM)
        self.follow("k,v\na,1\na,x\n", options, self.TYPES, ["a\t1", "a\tx"])

    def test_later_text_in_a_pipe(self):
        self.follow(f"k,v\n{FILLER}a,x\n", INFER, ":on-error 'skip", ["a\t40000"], rest=SUM, is_piped=True)

    def test_a_later_ambiguous_number_in_a_pipe(self):
        content = f"k,v\n{FILLER}a,1.250\n".replace(",", ";")
        self.follow(content, INFER, ':decimal ","', ["a\t41250"], rest=SUM, is_piped=True)

    def test_inferred_types_of_a_followed_file(self):
        text = "(define-stream-processor copy :source (distributed-files \"in.csv\" :format 'csv :follow true %s) "
        text += ":time (lambda (row) 1) :sink (stdout))"
        refused = self.weir(text % INFER, command="explain")
        self.assertEqual(refused.returncode, 2, refused.stderr_text)
        advice = re.findall(self.TYPES, refused.stderr_text)[-1]
        self.assertEqual(self.weir(text % f":header true {advice}", command="explain").returncode, 0)

    def test_two_possible_separators(self):
        self.follow("Kiel;4712;7,25\nKiel;4714;9,99\n", "", ':separator ";"', ["Kiel\t2"], "(first row) 1", SUM)

    def test_an_unusual_separator(self):
        self.follow("k:v\na:1\n", ":header true", ':separator ":"', ["a\t1"])

    def test_quotes_that_are_characters(self):
        for titles in (['"Fog" over', "x"], ['"Til', "x"], ['"Til', '12"']):
            lines = [f"{index}\t{title}" for index, title in enumerate(titles + ["long enough for the fast path" * 3])]
            self.follow("k\tv\n" + "\n".join(lines) + "\n", ":header true", ":quote false", lines)

    def test_a_late_backslash_before_a_quote(self):
        self.follow(f'k,v\n{FILLER}b,"x\\"y"\n', ":header true", r':escape "\\\\"', ["a\t20000", "b\t1"], "(get row :k) 1", SUM)

    def test_short_rows(self):
        self.follow("k,v\na,1\nb\n", ":header true", ":short-rows true", ["a\t1", "b\t1"], "(get row :k) 1")

    def test_a_title(self):
        self.follow("Sales, March\nk,v,w\na,1,2\nb,1,2\n", ":header true", r":skip \d+", ["3\t2"], "(count row) 1", SUM)

    def test_another_encoding(self):
        self.write("in.csv", "k,v\nKöln,1\n".encode("cp1252"))
        messages = self.weir(job(table())).stderr_text
        self.expect(self.weir(job(table(":header true " + re.search(r':encoding "[^"]+"', messages)[0]))), ["Köln\t1"])

    def test_a_missing_column(self):
        self.write("in.csv", "k\na\n")
        messages = self.weir(job(table(), '(get row :k) (nil? (get row "unit price"))')).stderr_text
        advice = re.search(r"\(get row [^)]* nil\)", messages)[0]
        self.expect(self.weir(job(table(), f"(get row :k) (nil? {advice})")), ["a\ttrue"])

    def test_types_without_a_header(self):
        self.follow("a,1\na,2\n", ":types {:price 'float}", r":types \{:column[^}]*\}", ["a\t3.0"], "(first row) (last row)", SUM)

    def test_types_of_messages(self):
        messages = self.weir(stream(f"(stdin :format 'csv {INFER})", "(sum :price)"), piped="k,price\na,1\n").stderr_text
        source = f"(stdin :format 'csv :header true {re.search(self.TYPES, messages)[0]})"
        self.assertEqual(json.loads(self.weir(stream(source, "(sum :price)"), piped="k,price\na,1\n").output)["r"], 1)

    def test_commands_that_unpack(self):
        text = b"".join(b"%d\n" % number for number in range(500))
        files = [zlib.compress(text), zlib.compress(text, 2), gzip.compress(gzip.compress(text))]
        files.append(subprocess.run(["lz4", "-l"], input=text, capture_output=True, check=True).stdout)
        for content in files:
            self.write("packed", content)
            done = self.weir(job('(distributed-files "packed")', "1 1", SUM))
            self.expect_error(done, "compressed")
            subprocess.run(re.search("`(.*)`", done.stderr_text)[1], shell=True, cwd=self.directory, check=True)
            self.expect(self.weir(job('(distributed-files "unpacked")', "1 1", SUM)), ["1\t500"])


class Bytes(Formats):
    def read(self, content, encoding=None):
        self.write("in", content)
        option = f':encoding "{encoding}"' if encoding else ""
        done = self.weir(job(f'(distributed-files "in" {option})', "1 row", output="(stdout :format 'json)"))
        self.assertEqual(done.returncode, 0, done.stderr_text)
        return [json.loads(line)["value"] for line in done.output.split("\n")[:-1]]

    def test_vendor_specific_characters_are_read(self):
        self.assertEqual(self.read(b"\xad\xa1" + "東京都".encode("euc-jp"), "euc-jp"), ["①東京都"])
        self.assertEqual(self.read("€台北".encode("cp950"), "big5"), ["€台北"])
        self.assertEqual(self.read(b"5\x80\n", "gbk"), ["5€"])

    def test_a_character_that_would_be_replaced_is_an_error(self):
        self.write("in", b"k\nM\xfcller\x81\n")
        for options in ("", ':encoding "windows-1252"', ":format 'csv :header true"):
            done = self.weir(job(f'(distributed-files "in" {options})', "1 row", output="(stdout :format 'json)"))
            self.expect_error(done, "encoding")

    def test_carriage_returns_end_the_lines_of_any_file_without_newlines(self):
        for content in (b"a\rb\r", gzip.compress(b"a\rb\r"), "a\rb".encode("utf-16")):
            self.assertEqual(self.read(content), ["a", "b"])

    def test_text_that_starts_like_zlib_is_read(self):
        self.assertEqual(self.read("x^2 ± 1\n".encode()), ["x^2 ± 1"])

    def test_lz4_may_start_with_a_skippable_frame(self):
        packed = subprocess.run(["lz4"], input=b"a\n", capture_output=True, check=True).stdout
        self.assertEqual(self.read(b"\x50\x2a\x4d\x18\x03\0\0\0abc" + packed), ["a"])

    def test_an_xz_window_of_256_mib_is_read(self):
        packed = bytearray(lzma.compress(b"a\n"))
        # The block header has the size of the dictionary in its fifth byte, and ends with its checksum.
        packed[16] = 32
        packed[20:24] = zlib.crc32(packed[12:20]).to_bytes(4, "little")
        self.assertEqual(self.read(bytes(packed)), ["a"])


class Pipes(Formats):
    def test_a_fifo_is_read(self):
        self.fifo(gzip.compress(b"k,v\na,1\na,2\n"))
        self.expect(self.weir(job(table(INFER, "pipe0"), rest=SUM)), ["a\t3"])

    def test_standard_input_is_read_by_its_path(self):
        done = self.weir(job("(distributed-files \"/dev/stdin\" :format 'json)"), piped='[{"k": "a",\n"v": 1}]')
        self.expect(done, ["a\t1"])

    def test_two_pipes_have_the_same_types(self):
        self.fifo("k,v\nx,1\ny,1\n7,1\n", "k,v\n7,2\n")
        self.expect(self.weir(job(f'(distributed-files "pipe0" "pipe1" :format \'csv {INFER})', rest=SUM)), ["7\t3", "x\t1", "y\t1"])

    def test_an_error_in_a_record_does_not_open_the_pipe_again(self):
        self.fifo("k,v\na\n")
        self.expect_error(self.weir(job(table(path="pipe0"))), "1 field")

    def test_a_stream_reads_a_fifo(self):
        self.fifo('{"k": "a", "v": 1}\n{"k": "a", "v": 2}\n')
        done = self.weir(stream("(distributed-files \"pipe0\" :format 'json)", "(sum :v)"))
        self.assertEqual(json.loads(done.output)["r"], 3, done.stderr_text)

    def test_a_pipe_is_not_read_twice(self):
        source = '(distributed-files "/dev/stdin")'
        program = job(source, "row 1") + job(source, "row 2").replace(" j ", " k ") + "(submit-job j) (submit-job k)"
        self.expect_error(self.weir(program, piped="a\n"), "second time")

    def test_worker_processes_refuse_a_pipe(self):
        self.expect_error(self.weir(job('(distributed-files "/dev/stdin")', "row 1"), "--processes", "2"), "pipe", "--processes")


class Output(Formats):
    def csv(self, emitted, options, rest=""):
        return self.weir(job(table(), emitted, rest, f"(stdout :format 'csv {options})"))

    def test_formulas_are_escaped_and_restored(self):
        plain = '=1+1,-5\r\n@SUM(A1),"-1,2+3"\r\n-,+49\r\n'
        escaped = "'=1+1,-5\r\n'@SUM(A1),\"'-1,2+3\"\r\n-,+49\r\n"
        for content in (plain, escaped):
            self.write("in.csv", "k,v\r\n" + content)
            for option, output in (("", escaped), (":escape-formulas false", plain)):
                done = self.csv("(get row :k) (get row :v)", option)
                self.assertEqual((done.output, done.warnings), (output, []))

    def test_a_stream_escapes_formulas(self):
        self.write("in.csv", "k,v\n=1,x\n")
        self.assertTrue(self.weir(stream(table(), "(count)", "(stdout :format 'csv)")).output.startswith("'=1"))

    def test_a_stream_writes_each_field_in_the_same_column(self):
        program = """(define-stream-processor s :source (distributed-files "in.jsonl" :format 'json) :time :id
                       :sink (stdout :format 'csv) {})"""
        self.write("in.jsonl", '{"id":1,"name":"a"}\n{"name":"b","id":2}\n')
        self.expect(self.weir(program.format("(map (lambda (r) r))")), ["1,a\r", "2,b\r"])
        self.expect(self.weir(program.format("(map (lambda (r) [(get r :id) (get r :name)]))")), ["1,a\r", "2,b\r"])
        self.write("in.jsonl", '{"id":1,"name":"a"}\n{"id":2,"name":"b"}\n')
        self.expect(self.weir(program.format("(map (lambda (r) r))")), ["1,a\r", "2,b\r"])

    def test_a_key_that_is_a_list_has_a_column_for_each_element(self):
        self.write("in.csv", "country,month\nde,3\nde,3\n")
        key = "[(get row :country) (get row :month)] 1"
        self.assertEqual(self.csv(key, ':header ["c" "m" "n"]', SUM).output, "c,m,n\nde,3,2\n")
        self.assertEqual(self.csv(key, ":header true", SUM).output, "country,month,total\nde,3,2\n")

    def test_a_key_that_has_one_name_stays_one_column(self):
        self.write("in.csv", "k\na\n")
        self.assertEqual(self.csv("[1 2] 3", ':header ["key" "n"]').output, 'key,n\n"[1,2]",3\n')

    def test_a_wrong_number_of_names_is_explained(self):
        self.write("in.csv", "k\na\n")
        self.expect_error(self.csv("[1 2] 3", ':header ["a" "b" "c" "d"]'), "has 3 fields", "the header has 4")


class Cluster(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        started = []
        for name, content in (("a", "k,v\n10115,6\n7,1\n"), ("b", "k,v\n10115,10\n01067,0.5\n")):
            cls.write(f"{name}/in/{name}.csv", content)
            with contextlib.chdir(cls.directory / name):
                started.append(nodes.Node(harness.WEIR, cls.directory / name / "data", join=started[0] if started else None).start())
        return started

    def test_files_on_different_nodes_have_the_same_types(self):
        output = self.directory / "out"
        submitted = self.submit("job.fl", job(table(INFER, "in/*.csv"), rest=SUM, output=f'(distributed-path "{output}")'),
                                "--workers", "2")
        serving.eventually(lambda: self.job(submitted)["state"] in ("finished", "failed"), "the job ends")
        lines = sorted(line for part in output.glob("part-*") for line in part.read_text().splitlines())
        self.assertEqual(lines, ["01067\t0.5", "10115\t16.0", "7\t1.0"], self.job(submitted))
