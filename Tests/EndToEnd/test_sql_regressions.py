"""Runs the files in Tests/SQL, whose README describes their format."""

import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest

import harness
from limits import WAIT_SECONDS


class Regressions(unittest.TestCase):
    maxDiff = None

    def check_file(self, path):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        prelude, options = "", []
        for block in re.split(r"\n{2,}", re.sub(r"(?m)^#.*\n", "", path.read_text()).strip("\n")):
            first, _, rest = block.partition("\n")
            word, _, argument = first.partition(" ")
            if word == "file":
                (directory / argument).parent.mkdir(parents=True, exist_ok=True)
                (directory / argument).write_text(rest + "\n")
            elif word == "prelude":
                prelude = rest + "\n"
            elif word == "options":
                options = shlex.split(argument)
            else:
                query, *parts = re.split(r"(?m)^---- ?(\w*)$\n?", block)
                command = [harness.WEIR, "sql", "--format", "csv", *options, "--", prelude + query]
                with self.subTest(query):
                    done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=WAIT_SECONDS)
                    self.compare(done, {name: text.splitlines() for name, text in zip(parts[::2], parts[1::2], strict=True)})

    def compare(self, done, sections):
        self.assertIn(done.returncode, (1, 2) if "error" in sections else (0,), done.stdout + done.stderr)
        if "error" not in sections:
            self.assertEqual("warning" in done.stderr, "warning" in sections, done.stderr)
        printed = [line or "(empty)" for line in done.stdout.splitlines()]
        for name, lines in sections.items():
            if name == "":
                self.assertEqual(printed, lines)
            elif name == "unordered":
                self.assertEqual(sorted(printed), sorted(lines))
            else:
                for line in lines:
                    self.assertIn(line, {"contains": done.stdout, "warning": done.stderr, "error": done.stderr}[name])


for file in sorted((harness.ROOT / "Tests/SQL").glob("*.test")):
    setattr(Regressions, "test_" + file.stem.replace("-", "_"), lambda self, path=file: self.check_file(path))
