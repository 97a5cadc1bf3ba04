"""The base class of the tests of scripts, which run in a temporary repository."""
import os
import pathlib
import subprocess
import tempfile
import textwrap
import unittest

from limits import WAIT_SECONDS

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "scripts"
# The variables of the enclosing make and of its count must not reach the commands under test.
ENVIRONMENT = {"PATH": os.environ["PATH"], "PYTHONPATH": str(SCRIPTS), "GIT_CONFIG_GLOBAL": os.devnull, "PYTHONDONTWRITEBYTECODE": "1"}


class WithRepository(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.git("init", "--initial-branch", "main")

    def command(self, *arguments: str | pathlib.Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run(arguments, cwd=self.folder, env=ENVIRONMENT, capture_output=True, text=True, timeout=WAIT_SECONDS)

    def git(self, *arguments: str) -> str:
        done = self.command("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", *arguments)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip()

    def write(self, name: str, text: str = "text") -> pathlib.Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(textwrap.dedent(text).lstrip("\n"))
        if path.read_text().startswith("#!"):
            path.chmod(0o755)
        return path

    def commit(self, *names: str) -> str:
        for name in names:
            self.write(name)
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--message", "change")
        return self.git("rev-parse", "HEAD")
