"""Tests the build of the previous release, and that the files of a release agree."""
import re
import unittest

from repository import ROOT, SCRIPTS, WithRepository

COMPILER = """
    #!/bin/sh
    mkdir -p .build-released/release
    printf '#!/bin/sh\\necho %s\\n' "$(cat version)" >.build-released/release/weir
    chmod +x .build-released/release/weir
    """


class PreviousRelease(WithRepository):
    def test_it_is_built_from_its_commit_and_then_kept(self) -> None:
        self.write("scripts/swift-build", COMPILER)
        self.write("version", "old")
        release = self.commit()
        self.write("version", "new")

        for commit in (release, self.commit()):
            self.assertEqual(self.command(SCRIPTS / "build-released", commit, "kept/weir").returncode, 0)
            self.assertEqual(self.command("kept/weir").stdout, "old\n")
        self.assertEqual([path.name for path in (self.folder / "kept").iterdir()], ["weir"])

    def test_a_clone_without_that_commit_gets_advice(self) -> None:
        self.commit("README.md")

        done = self.command(SCRIPTS / "build-released", "--check", "f216106e", "kept/weir")

        self.assertEqual(done.returncode, 1)
        self.assertIn("git fetch --unshallow", done.stderr)


class Changelog(unittest.TestCase):
    def test_it_starts_with_this_version_and_the_release_that_upgrades_are_tested_from(self) -> None:
        version = re.findall(r'static let current = "(.*)"', (ROOT / "Sources/Program/CommandLineTool/RootCommand.swift").read_text())
        previous = re.findall(r"(?m)^RELEASED_COMMIT := (\S+)", (ROOT / "Makefile").read_text())

        self.assertEqual(re.findall(r"(?m)^## (?:.*\()?`?([\w.]+)", (ROOT / "CHANGELOG.md").read_text())[:2], version + previous)
