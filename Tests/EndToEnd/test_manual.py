"""The examples of README.md, docs/start.md, docs/concepts and docs/guides print what the pages show.

Each page runs in its own shell and empty directory. Its blocks have these meanings, and any other block fails the test:

- A block after a paragraph that ends with "`NAME`:" is saved as that file, or edits it if it is a `diff`.
- A `console` block has commands after "$ ", each followed by its output. "…" matches any text in a line, or any lines if
  it stands alone. A command that ends with "&" runs until the end of the page.
- A `text` block after a paragraph that contains the word "diagram" is not run.
"""
import contextlib
import os
import pathlib
import re
import select
import signal
import subprocess
import tempfile
import unittest

import postgres_server
from harness import ROOT, WEIR
from limits import WAIT_SECONDS
from serving import eventually

DOCS = ROOT / "docs"
PAGES = [ROOT / "README.md", DOCS / "start.md", *sorted(DOCS.glob("concepts/*.md")), *sorted(DOCS.glob("guides/*.md"))]

BLOCK = re.compile(r"^```(\w*)\n(.*?)^```$", re.M | re.S)
COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)", re.M)
# The test replaces these ports with free ones.
PORTS = ("7401", "7402", "7403", "8401", "8402", "8403", "5401", "5432", "8080", "8081")
# These commands change nothing, so they are repeated until a background process has produced the shown state.
OBSERVATION = re.compile(r"(cat|sort|grep|weir (jobs?|nodes|why|actor))\b|curl -s \S+$|psql .* -c .SELECT ")
# A command must fail if and only if its shown output has such a line.
FAILURE = re.compile(r"^(FAILED |(\S+ )?error[:[])", re.M)


def normalised(text):
    """Removes the padding of columns, which depends on the width of varying values."""
    return "".join(" ".join(line.split()) + "\n" for line in text.splitlines() if line.strip())


def matches(shown, printed):
    lines = normalised(shown).splitlines()
    pattern = "".join(r"(?:.*\n)*?" if line == "…" else re.escape(line).replace("…", ".*") + "\n" for line in lines)
    return re.fullmatch(pattern, normalised(printed)) is not None


class Page(unittest.TestCase):
    def setUp(self):
        self.resources = self.enterContext(contextlib.ExitStack())
        self.home = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.directory = self.home / "project"
        self.directory.mkdir()
        (self.home / "weir").symlink_to(WEIR)
        self.ports = {port: str(postgres_server.reserve_port(self.resources)) for port in PORTS}
        self.has_server, self.command_count = False, 0

    def start_shell(self):
        environment = {name: value for name, value in os.environ.items() if not re.match(r"(?i)WEIR_|PG|PSQL|\w+_proxy", name)}
        environment |= {"PATH": f"{self.home}:{os.environ['PATH']}", "HOME": str(self.home), "LC_ALL": "C.UTF-8",
                        "WEIR_SERVER": f"127.0.0.1:{self.ports['8401']}"}
        self.shell = self.enterContext(subprocess.Popen(["bash"], cwd=self.directory, env=environment, text=True, start_new_session=True,
                                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(os.killpg, self.shell.pid, signal.SIGKILL)

    def start(self, command):
        """Returns the exit code of a command, and a function that returns its output so far."""
        self.command_count += 1
        path = self.home / f"output-{self.command_count}"
        print(f"{{ {command}\n}} </dev/null >'{path}' 2>&1; echo $?", file=self.shell.stdin, flush=True)
        self.assertTrue(select.select([self.shell.stdout], [], [], WAIT_SECONDS)[0], f"the command does not end: {command}")
        return int(self.shell.stdout.readline()), path.read_text

    def run_command(self, command, shown):
        if command.startswith("weir node "):
            self.assertTrue("--listen " in command and "--http " in command, f"the node would use a default port: {command}")
        is_background = command.endswith("&")
        is_repeated = self.has_server and OBSERVATION.match(command)
        self.has_server |= is_background
        code, output = self.start(command)

        def agrees():
            return matches(shown, output()) and bool(code) == bool(FAILURE.search(shown))

        def agrees_eventually():
            nonlocal code, output
            if is_repeated and not agrees():
                code, output = self.start(command)
            return agrees()

        if is_background or is_repeated:
            with contextlib.suppress(AssertionError):
                eventually(agrees_eventually, command)
        self.assertTrue(agrees(), f"\n$ {command}\nThe page shows:\n{shown}The command exited with {code}, and printed:\n{output()}")

    def save(self, name, language, block):
        path, text = self.directory / name, block
        if language == "diff":
            old, new = ("".join(line[1:] for line in block.splitlines(True) if line[0] != omitted) for omitted in "+-")
            self.assertEqual(path.read_text().count(old), 1, f"the change does not apply to {name}:\n{block}")
            text = path.read_text().replace(old, new)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def replay(self, page):
        text = page.read_text()
        self.assertNotRegex(BLOCK.sub("", text), r"```|~~~|\n\n( {4}|\t)", "a block must be fenced, and must not be indented")
        if "127.0.0.1:5432" in text:
            self.ports["5432"] = str(self.enterContext(postgres_server.Server()).port)
        text = re.sub(rf"\b({'|'.join(PORTS)})\b", lambda found: self.ports[found[0]], text)
        self.start_shell()
        for found in BLOCK.finditer(text):
            language, block = found.groups()
            introduction = text[:found.start()].rstrip().rpartition("\n\n")[2]
            if language == "console":
                self.assertTrue(block.startswith("$ "), block)
                for command, shown in COMMAND.findall(block):
                    self.run_command(command, shown)
            elif file := re.search(r"`([\w/-]+\.\w+)`:$", introduction):
                later = "".join(block for _, block in BLOCK.findall(text, found.end()))
                self.assertRegex(later, rf"{re.split('[./]', file[1])[0]}|\$ weir test(\n| --)", f"no later example uses {file[1]}")
                self.save(file[1], language, block)
            else:
                self.assertTrue(language == "text" and "diagram" in introduction, f"this block is not run:\n{block}")


for each in PAGES:
    name = str(each.relative_to(ROOT).with_suffix("")).removeprefix("docs/").lower()
    setattr(Page, "test_" + re.sub(r"\W", "_", name), lambda self, page=each: self.replay(page))


class Comparison(unittest.TestCase):
    def test_only_an_ellipsis_matches_other_text(self):
        self.assertTrue(matches("job-…  running\n…\nend\n", "job-7 running\none\ntwo\nend\n"))
        for printed in ("job-7 failed\n", "job-7\nrunning\n", "job-7 running\nmore\n", ""):
            self.assertFalse(matches("job-… running\n", printed), printed)
        self.assertFalse(matches("", "a warning\n"))
