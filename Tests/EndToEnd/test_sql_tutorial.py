"""The commands of docs/sql/tutorial.md print what the page shows."""
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/sql/tutorial.md"


class SQLTutorial(unittest.TestCase):
    def test_each_command_prints_what_the_page_shows(self):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        compared = 0

        def run(command):
            script = f'weir() {{ "{os.environ["WEIR"]}" "$@"; }}\n{command}'
            done = subprocess.run(["bash", "-ec", script], cwd=directory, capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)
            return done.stdout

        for language, block in re.findall(r"(?ms)^```(\w+)\n(.*?)^```", PAGE.read_text()):
            if language == "sh":
                run(block)
            elif language == "sql":
                (directory / "revenue.sql").write_text(block)
            for command, shown in re.findall(r"(?m)^\$ (.*)\n((?:[^$].*\n)*)", block) if language == "console" else []:
                printed = run(command)
                if shown:
                    self.assertEqual(printed, shown)
                    compared += 1

        self.assertEqual(compared, 4)
