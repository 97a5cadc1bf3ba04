"""Followed files, holes of zeros and oversized lines. RotationModelTests covers rotations in depth."""
import gzip
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile
import unittest

import serving
from harness import ROOT, WEIR
from limits import WAIT_SECONDS

OVERSIZED = b"x" * (17 << 20)


def entries(first, end):
    return [f"entry {number:04} of the log" for number in range(first, end)]


def text(first, end):
    return "".join(line + "\n" for line in entries(first, end)).encode()


def stream(source='"logs/app.log" :follow true', options="", body="line"):
    source += "" if ":format" in source else " :format 'text"
    return f"""(define-stream-processor lines :source (distributed-files {source}) :sink (stdout)
                 :time (lambda (line) 1700000000000) {options} (map (lambda (line) {body})))"""


def batch(source='"logs/app.log"', options="", key="line"):
    return f"""(define-mapreduce lines :input (distributed-files {source}) :output (stdout) {options}
                 :map (lambda (line) (emit {key} 1)))"""


class InDirectory(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.log = self.directory / "logs/app.log"
        self.log.parent.mkdir()

    def append(self, data, name="logs/app.log"):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("ab") as file:
            file.write(data)

    def compress_log(self, name):
        self.append(gzip.compress(self.log.read_bytes()), name)
        self.log.unlink()

    def run_program(self, program, *options, code=0, stdin=b""):
        (self.directory / "job.fl").write_text(program)
        done = subprocess.run([WEIR, "run", "job.fl", *options], cwd=self.directory, input=stdin, capture_output=True, timeout=WAIT_SECONDS,
                              check=False)
        self.stderr = done.stderr.decode()
        self.assertEqual(done.returncode, code, self.stderr)
        return sorted(done.stdout.decode().splitlines())

    def resume(self, program, *options, code=0):
        return self.run_program(program, "--state", "state", "--resume", "--until-idle", "100ms", *options, code=code)


class Rotations(InDirectory):
    def test_a_banner_that_the_next_generation_repeats_is_read_again(self):
        self.append(b"started\n")
        self.assertEqual(self.resume(stream()), ["started"])
        rotated = self.log.rename(self.log.with_name("app.log.1"))
        self.append(b"started\nx\n")
        self.append(gzip.compress(rotated.read_bytes()), "logs/app.log.1.gz")
        rotated.unlink()
        self.assertEqual(self.resume(stream()), ["started", "x"])

    def test_generations_that_are_compressed_while_the_stream_is_stopped_are_read_once(self):
        self.append(text(0, 2))
        self.assertEqual(self.resume(stream()), entries(0, 2))
        self.append(text(2, 100))
        self.assertEqual(self.resume(stream()), entries(2, 100))
        self.append(text(100, 110)[:-1])
        self.compress_log("logs/app.log.2.gz")
        self.append(text(110, 120))
        self.compress_log("logs/app.log.1.gz")
        self.append(text(120, 130))

        self.assertEqual(self.resume(stream()), entries(100, 130))
        self.assertNotIn("warning", self.stderr)

    def test_a_rotation_stops_the_stream_only_if_the_source_declares_that_there_are_none(self):
        self.append(text(0, 1))
        self.resume(stream())
        for number, option in enumerate([":rotates true", "", ":rotates false"], start=1):
            self.log.rename(self.log.with_name(f"app.log.{number}"))
            self.append(text(number, number + 1))
            stops = "false" in option

            found = self.resume(stream(f'"logs/app.log" :follow true {option}'), code=int(stops))

            self.assertEqual((found, "was rewritten" in self.stderr), ([] if stops else entries(number, number + 1), stops))

    def test_an_edit_of_equal_length_stops_the_stream_but_a_new_time_does_not(self):
        self.append(text(0, 2_000))
        self.resume(stream())
        self.log.touch()
        self.assertEqual(self.resume(stream()), [])

        self.log.write_bytes(text(0, 2_000).replace(b"1000", b"7777"))

        for _ in range(2):
            self.assertEqual(self.resume(stream(), code=1), [])
            self.assertIn("it was rewritten", self.stderr)
        self.assertEqual(len(self.resume(stream('"logs/app.log" :follow true :rotates true'))), 2_000)

    def test_an_unterminated_line_that_was_not_read_may_be_replaced(self):
        self.append(text(0, 2_000) + b"torn")
        self.resume(stream())

        os.truncate(self.log, len(text(0, 2_000)))
        self.append(text(2_000, 2_001))

        self.assertEqual(self.resume(stream()), entries(2_000, 2_001))

    def test_a_corrected_file_stops_the_stream_unless_it_is_declared_to_rotate(self):
        self.append(text(0, 9))
        self.resume(stream())
        self.append(text(0, 9).replace(b"0004", b"4"), "draft")
        (self.directory / "draft").replace(self.log)

        self.assertEqual(self.resume(stream(), code=1), [])
        self.assertIn("'logs/app.log': it was rewritten", self.stderr)
        self.assertEqual(len(self.resume(stream('"logs/app.log" :follow true :rotates true'))), 9)

    def test_a_log_that_is_removed_without_a_copy_gets_one_warning(self):
        self.append(text(0, 2))
        self.resume(stream())
        self.log.unlink()
        self.append(text(5, 6))

        self.assertEqual(self.resume(stream()), entries(5, 6))
        self.assertIn("warning: stream lines: 'logs/app.log' was removed or truncated", self.stderr)
        self.assertIn("after byte 44 is lost", self.stderr)
        self.assertEqual(self.resume(stream()), [])
        self.assertNotIn("warning", self.stderr)

    def test_a_truncation_of_unread_bytes_stops_the_stream_until_the_loss_is_accepted(self):
        self.append(text(0, 300) + b"unfinished")
        self.resume(stream())
        os.truncate(self.log, len(text(0, 300)) + 2)

        self.resume(stream(), code=1)
        self.assertIn("8 unread bytes were lost", self.stderr)
        self.resume(stream('"logs/app.log" :follow true :allow-partial true'))

    def test_worker_processes_follow_copytruncate_through_a_symbolic_link(self):
        self.append(text(0, 10))
        (self.directory / "service.log").symlink_to("logs/app.log")
        (self.directory / "job.fl").write_text(stream('"service.log" :follow true'))
        output = self.directory / "_output"
        process = subprocess.Popen([WEIR, "run", "job.fl", "--processes", "2", "--parallelism", "2", "--quiet"], cwd=self.directory,
                                   stdin=subprocess.DEVNULL, stdout=self.enterContext(output.open("wb")))
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        serving.eventually(lambda: len(output.read_text().splitlines()) >= 10, "the first lines are read")

        self.append(text(10, 20))
        shutil.copy(self.log, self.directory / "logs/app.log.1")
        os.truncate(self.log, 0)
        self.append(text(20, 30))

        serving.eventually(lambda: len(output.read_text().splitlines()) >= 30, "all lines are read")
        self.assertEqual(sorted(output.read_text().splitlines()), entries(0, 30))

    def test_a_copy_that_reuses_the_inode_of_a_replaced_log_is_not_taken_for_the_log(self):
        self.append(text(0, 10))
        self.assertEqual(self.resume(stream()), entries(0, 10))
        # The replacement frees the inode in the checkpoint, and ext4 gives it to the next new file.
        self.log.with_name(".new").write_bytes(text(0, 20))
        self.log.with_name(".new").rename(self.log)
        self.log.with_name("app.log.1").write_bytes(text(0, 20))

        self.assertEqual(self.resume(stream('"logs/app*" :follow true')), entries(10, 20))

    def test_stored_positions_are_resumed_after_a_rotation(self):
        for version in ["inode-and-head", "fingerprints", "generations"]:
            with self.subTest(version), tarfile.open(ROOT / "Tests/Released/followed-files" / f"{version}.tar.xz") as archive:
                self.setUp()
                archive.extractall(self.directory)
                self.append(text(30, 40))
                (self.directory / "logs/app.log.1").rename(self.directory / "logs/app.log.2")
                self.compress_log("logs/app.log.1.gz")
                self.append(text(40, 50))

                self.assertEqual(self.resume((self.directory / "job.fl").read_text()), entries(30, 50))
                self.assertNotIn("warning", self.stderr)


class Options(InDirectory):
    def test_until_idle_does_not_expire_between_two_scans_of_a_growing_file(self):
        self.append(text(0, 1))
        (self.directory / "job.fl").write_text(stream())
        command = [WEIR, "run", "job.fl", "--until-idle", "100ms", "--drain", "--quiet"]
        with subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True) as process:
            first = process.stdout.readline()
            self.append(text(1, 2))
            self.assertEqual((first + process.stdout.read()).splitlines(), entries(0, 2))

    def test_from_latest_skips_only_what_exists_at_the_first_start(self):
        program = stream('"logs" :follow true :from \'latest')
        self.append(text(0, 10))
        self.append(gzip.compress(text(10, 20)), "logs/old.gz")
        self.assertEqual(self.resume(program), [])
        self.append(text(20, 22))
        self.append(text(22, 24), "logs/later.log")

        self.assertEqual(self.resume(program), entries(20, 24))

    def test_a_new_stream_does_not_omit_a_matching_directory_or_a_lost_part(self):
        for name, content in [("logs/old.log/app.log", "1\n"), ("result/part-00000", "1\n"), ("result/_SUCCESS", '{"run":"r","parts":2,"')]:
            (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / name).write_text(content)
        for pattern, option in ("logs/*", ":recursive false"), ("result", ":allow-partial true"):
            program = f"""(define-stream-processor s :source (distributed-files "{pattern}" :follow true %s))"""

            self.run_program(program % "", "--until-idle", "100ms", code=1)
            self.assertIn(option, self.stderr)
            self.run_program(program % option, "--until-idle", "100ms")

    def test_from_needs_follow(self):
        self.append(text(0, 1))

        self.run_program(stream('"logs" :from \'latest'), code=1)

        self.assertIn(":from applies only with :follow true", self.stderr)

    def test_records_have_their_file_and_the_fields_of_their_folders(self):
        for kind, first, second in [("'json", b'{"n":1}\n', b'{"n":2}\n'), ("'csv :header true", b"n\n1\n", b"n\n2\n")]:
            with self.subTest(kind):
                self.setUp()
                self.append(first, "logs/day=mon/a")
                self.append(second, "logs/day=tue/b")
                source = f'"logs" :follow true :folders true :format {kind}'
                program = stream(source, body='(str (source-file) " " (get line :day) " " (get line :n))')

                self.assertEqual(self.resume(program, "--parallelism", "1"), ["logs/day=mon/a mon 1", "logs/day=tue/b tue 2"])


class DamagedLines(InDirectory):
    def test_holes_are_skipped_by_every_reader(self):
        data = bytes(20 << 20) + text(0, 2) + bytes(4096) + text(2, 4)[:-1] + bytes(100) + text(4, 6)
        self.append(data)

        self.assertEqual(self.run_program(batch()), [line + "\t1" for line in entries(0, 6)])
        self.assertEqual(self.run_program(stream('"logs/app.log"')), entries(0, 6))
        self.assertEqual(self.resume(stream()), entries(0, 6))

    def test_an_oversized_line_is_skipped_by_every_reader_with_on_error_skip(self):
        data = text(0, 2) + OVERSIZED + b"\n" + text(2, 4)
        self.append(data)
        skip = ":on-error 'skip"
        piped = stream("", skip).replace("distributed-files", "stdin")

        self.assertEqual(self.run_program(batch(options=skip)), [line + "\t1" for line in entries(0, 4)])
        self.assertEqual(self.run_program(stream('"logs/app.log"', skip)), entries(0, 4))
        self.assertEqual(self.run_program(piped, stdin=data), entries(0, 4))
        self.assertEqual(self.resume(stream(options=skip)), entries(0, 4))
        self.assertIn("offset 44: the line is longer than 16777216 bytes", self.stderr)

    def test_an_oversized_line_of_json_is_skipped(self):
        self.append(b'{"n":1}\n' + json.dumps({"n": OVERSIZED.decode()}).encode() + b'\n{"n":3}\n')

        lines = self.run_program(batch("\"logs/app.log\" :format 'json", ":on-error 'skip", "(get line :n)"))

        self.assertEqual(lines, ["1\t1", "3\t1"])

    def test_an_oversized_line_fails_by_default_with_advice(self):
        self.append(text(0, 2) + OVERSIZED + b"\n")

        for program in [batch(), stream()]:
            self.run_program(program, code=1)

            self.assertIn("logs/app.log, offset 44", self.stderr)
            self.assertIn("the line is longer than 16777216 bytes", self.stderr)
            self.assertIn(":on-error 'skip", self.stderr)
