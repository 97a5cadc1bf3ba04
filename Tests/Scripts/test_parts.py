"""Tests how `make verify` selects its part of the long checks."""
import fnmatch
import re
import unittest

import parts
from repository import ROOT, SCRIPTS, WithRepository

POSTGRES, BACKUPS = "connectors/postgres/Sources/A.swift", "Sources/Services/Backups/A.swift"


class Table(unittest.TestCase):
    def test_it_lists_the_parts_of_the_makefile(self) -> None:
        makefile = (ROOT / "Makefile").read_text().replace("\\\n", "")

        self.assertCountEqual(parts.PARTS, re.findall(r"(?m)^PARTS := (.*)", makefile)[0].split())
        self.assertCountEqual(parts.PARTS, re.findall(r"(?m)^verify-part-([\w-]+):", makefile))

    def test_every_pattern_matches_a_file(self) -> None:
        patterns = {pattern for patterns in parts.PARTS.values() for pattern in patterns}
        folders = {pattern.split("/")[0] for pattern in patterns}
        files = [str(path.relative_to(ROOT)) for folder in folders for path in (ROOT / folder).rglob("*")]

        self.assertEqual([pattern for pattern in patterns if not fnmatch.filter(files, pattern)], [])

    def test_the_part_with_the_most_changed_files_is_selected(self) -> None:
        paths = [BACKUPS, POSTGRES, "scripts/chaos-postgres", "README.md"]

        self.assertEqual({parts.select(paths, number) for number in range(50)}, {("postgres", 2)})

    def test_the_commit_decides_between_equal_parts(self) -> None:
        self.assertEqual({parts.select([BACKUPS, POSTGRES], number)[0] for number in range(50)}, {"backups", "postgres"})

    def test_commits_cover_all_parts_if_no_path_matches(self) -> None:
        self.assertCountEqual([parts.select(["README.md"], number)[0] for number in range(len(parts.PARTS))], parts.PARTS)


class Changes(WithRepository):
    def selected(self, *options: str) -> str:
        done = self.command(SCRIPTS / "parts.py", *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.strip() if "no part covers" not in done.stderr else "by commit"

    def test_a_branch_is_compared_with_its_fork_point(self) -> None:
        self.commit("README.md")
        self.git("branch", "feature")
        self.commit(BACKUPS, "Tests/EndToEnd/test_backups.py")
        self.git("checkout", "feature")
        self.commit(POSTGRES)
        self.commit("docs/page.md")

        self.assertEqual(self.selected(), "postgres")

    def test_the_tip_of_main_uses_its_uncommitted_changes_or_else_its_last_commit(self) -> None:
        self.commit(BACKUPS)
        self.commit(POSTGRES)
        self.assertEqual(self.selected(), "postgres")

        self.write("connectors/iceberg/New.swift")
        self.assertEqual(self.selected(), "iceberg")

    def test_a_base_includes_all_later_commits(self) -> None:
        base = self.commit("README.md")
        self.commit(POSTGRES)
        self.commit("docs/page.md")

        self.assertEqual([self.selected(), self.selected("--base", base)], ["by commit", "postgres"])

    def test_an_unknown_base_and_a_missing_history_are_no_errors(self) -> None:
        self.assertEqual(self.selected(), "by commit")
        self.commit(POSTGRES)
        self.assertEqual(self.selected("--base", "0" * 40), "by commit")

    def test_an_explicit_part_must_exist(self) -> None:
        self.assertEqual(self.selected("--part", "soak"), "soak")
        self.assertEqual(self.command(SCRIPTS / "parts.py", "--part", "absent").returncode, 2)
