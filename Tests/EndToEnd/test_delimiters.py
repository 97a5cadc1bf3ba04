"""Text input is divided into records at a delimiter that the program chooses."""
import gzip
import json
import random
import re

import harness
import test_s3_input

SPLIT_BYTES = 16 << 20


def job(path, options):
    return f"""(define-mapreduce records :input (distributed-files "{path}" {options}) :output (stdout :format 'json)
      :map (lambda (offset record) (emit offset (if (> (count record) 99) (count record) record))))"""


def delimiter(text):
    return ":delimiter " + json.dumps(text, ensure_ascii=False)


def expected(text, separator):
    """Returns the offset and the text of each record, or its length if it is long."""
    records, offset = [], 0
    for record in text.split(separator):
        records.append((offset, len(record) if len(record) > 99 else record))
        offset += len((record + separator).encode())
    return records[:-1] if records[-1][1] == "" else records


def pairs(lines):
    return sorted((pair["key"], pair["value"]) for pair in map(json.loads, lines))


class Delimiters(harness.WithDirectory):
    def test_short_records_that_end_with_a_zero_byte_are_not_utf16(self):
        self.write("zeros.txt", "1\x002\x003\x004\x005\x006\x007\x008\x00")

        self.assertEqual([value for _, value in pairs(self.printed(job("zeros.txt", r':delimiter "\u{0}"')))], list("12345678"))

    def test_newlines_stand_for_the_line_endings_of_the_file(self):
        for content, records in [(b"a\r\n\r\nb\r\n", [(0, "a"), (5, "b\r\n")]), (b"a\r\rb", [(0, "a"), (3, "b")])]:
            (self.directory / "other.txt").write_bytes(content)
            self.assertEqual(pairs(self.printed(job("other.txt", delimiter("\n\n")))), records)

    def test_only_a_delimiter_with_other_line_endings_is_an_error(self):
        for content, separator, found in [
            (b"a\n\nb\r\n\r\nc", "\n\n", r"\r\n\r\n"), (b"a\n\nb\n\r\nc", "\n\n", r"\n\r\n"), (b"a\n\nb", "\r\n\r\n", r"\n\n"),
            (b"a\rb", "\n", r"\r"), (b"a;\nb;\rc", ";\n", r";\r"),
            (b"a\r\nb\n\nc\rd", "\n\n", None), (b"a\nb\r\nc", "\r\n", None), (b"a\r\n\r\nb\n\nc", "\r\n\r\n", None),
        ]:
            (self.directory / "mixed.txt").write_bytes(content)
            with self.subTest(content):
                errors = self.run_program(job("mixed.txt", delimiter(separator))).stderr
                self.assertEqual(re.findall(r'has "(.*?)", which would not end', errors), [found] if found else [])

    def test_records_match_those_of_python_across_blocks(self):
        for seed, separator in enumerate(["\n\n", "aba", "é|", "\n"]):
            choices = random.Random(seed)
            text = "".join(choices.choices([separator, separator[0], separator[-2:], "y\ry", "y" * 40], k=30000))
            (self.directory / "plain.txt").write_bytes(text.encode())
            (self.directory / "packed.gz").write_bytes(gzip.compress(text.encode()))
            (self.directory / "wide.txt").write_bytes(text.encode("utf-16"))
            for name in ["plain.txt", "packed.gz", "wide.txt"][:3 if seed == 0 else 1]:
                with self.subTest(name, seed=seed):
                    found = pairs(self.printed(job(name, delimiter(separator))))
                    self.assertTrue(found == expected(text, separator), found[:5])

    def test_a_run_of_delimiters_at_a_split_boundary_is_read_once(self):
        # A file of this size has two splits, which meet in its middle.
        half = SPLIT_BYTES // 2 + 1024
        for before, after in [(0, 2), (1, 1), (2, 0), (3, 4), (8, 3), (0, 0)]:
            filler = ("x" * 99998 + "\n\n") * (half // 100000 + 1)
            text = filler[:half - before] + "\n" * (before + after) + filler[:half - after]
            self.write("large.txt", text)
            with self.subTest(before=before, after=after):
                found = pairs(self.printed(job("large.txt", delimiter("\n\n")), "--parallelism", "2"))
                self.assertEqual(found, expected(text, "\n\n"))

    def test_streams_dataflows_and_workers_read_delimited_records(self):
        self.write("notes.txt", "\ufeffa\nb;;;c\n")
        source = '(distributed-files "notes.txt" :delimiter ";")'
        for text, options in [
            (f"(define-stream-processor s :source {source} :sink (stdout :format 'json) :time (lambda (r) 0) (map str))", []),
            (f"(define-dataflow d (source s {source}) (sink s (stdout :format 'json)))", ["--processes", "2"]),
        ]:
            with self.subTest(text):
                self.assertEqual([json.loads(line) for line in self.printed(text, *options)], ["a\nb", "", "", "c\n"])

    def test_unsupported_uses_are_refused(self):
        self.write("a.txt", "a")
        followed = """(define-stream-processor s :source (distributed-files "a.txt" :delimiter ";" :follow true)
          :time (lambda (r) 0) (map str))"""
        for text, message in [
            (job("a.txt", delimiter(";") + " :format 'csv"), "write :separator"),
            (job("a.txt", delimiter(";") + " :format 'json"), "only with :format 'text"),
            (job("a.txt", delimiter(";") + " :format 'bytes"), "only with :format 'text"),
            (job("a.txt", delimiter("")), ":delimiter"),
            (job("a.txt", delimiter("x" * 65)), "1 to 64 bytes"),
            (followed, "cannot be followed"),
        ]:
            with self.subTest(text):
                done = self.run_program(text)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(message, " ".join(done.stderr.split()))


class DelimitersInBuckets(test_s3_input.WithBucket):
    def test_a_divided_object_has_the_same_records(self):
        text = ("x" * 99997 + "\n\n\n") * 170
        self.bucket.put("large.txt", text.encode())
        found = self.weir("run", self.program(job(self.url("large.txt"), delimiter("\n\n"))))
        self.assertEqual(pairs(found.splitlines()), expected(text, "\n\n"))
