"""Tests that the runners count every test, and that no run passes without checking."""
import reporting
from repository import SCRIPTS, WithRepository

SAMPLE = """
    import unittest

    class Plain(unittest.TestCase):
        def test_passes(self): pass
        def test_fails_twice(self):
            for number in range(2):
                with self.subTest(number): self.fail()

    class Absent(unittest.TestCase):
        @classmethod
        def setUpClass(cls): raise unittest.SkipTest("the server is missing")
        def test_one(self): pass
        def test_two(self): pass

    class Broken(unittest.TestCase):
        @classmethod
        def setUpClass(cls): raise OSError
        def test_one(self): pass
        def test_two(self): pass
    """
# This program prints what Swift Testing 6.3 prints.
SWIFT_TESTS = """
    #!/bin/sh
    case "$*" in *--list-tests*) printf '%s\\n' 'T.S/`passes`()' 'T.S/`mounts`()' 'T.S/`last`(seed:)'; exit;; esac
    echo '✔ Test "passes" passed after 0.001 seconds.'
    echo '➜ Test "mounts" skipped: "only root may mount"'
    """


class Counts(WithRepository):
    def count(self, *arguments: str) -> tuple[int, list[str]]:
        done = self.command(SCRIPTS / "count-tests", *arguments)
        return done.returncode, done.stdout.splitlines()

    def unittests(self, *options: str) -> tuple[int, list[str]]:
        self.write("tests/test_sample.py", SAMPLE)
        return self.count(str(SCRIPTS / "run-unittests"), "tests", *options)

    def report(self, policy: str, *outcomes: tuple[str, ...], status: int = 0) -> tuple[int, list[str]]:
        program = f"import reporting; reporting.record(reporting.Outcome(*each) for each in {outcomes}); exit({status})"
        return self.count("--skips", policy, "python3", "-c", program)

    def swift_tests(self, ending: str) -> tuple[int, list[str]]:
        return self.count(str(SCRIPTS / "run-tests"), str(self.write("tests", SWIFT_TESTS + ending)))

    def test_the_set_up_of_a_class_counts_for_each_of_its_tests(self) -> None:
        status, lines = self.unittests()

        self.assertEqual((status, lines[-2:]), (1, ["2 skipped: the server is missing", "1 passed, 3 failed, 2 skipped"]))

    def test_a_pattern_that_matches_no_test_fails(self) -> None:
        self.assertEqual(self.unittests("-k", "passes")[0], 0)
        self.assertEqual(self.unittests("-k", "passes", "-k", "renamed")[0], 1)
        self.assertEqual(self.unittests("--allow-empty", "-k", "renamed"), (1, ["no test has run", "0 passed, 0 failed, 0 skipped"]))

    def test_a_skipped_swift_test_is_not_counted_as_passed(self) -> None:
        status, lines = self.swift_tests("echo '✔ Test \"last\" with 2 test cases passed'; echo 'Test run with 3 tests'")

        self.assertEqual((status, lines[-2:]), (0, ["1 skipped: only root may mount", "2 passed, 0 failed, 1 skipped"]))

    def test_a_swift_test_that_crashes_has_failed(self) -> None:
        status, lines = self.swift_tests("exit 4")

        self.assertEqual((status, lines[-3], lines[-1]), (1, "failed: T.S/`last`(seed:)", "1 passed, 1 failed, 1 skipped"))

    def test_each_command_expects_fewer_skips(self) -> None:
        cases = {reporting.NO_SUITES: [0, 0, 0], reporting.LONG: [0, 0, 1], reporting.NOT_CUSTOM: [0, 1, 1], "no server": [0, 1, 1]}
        for reason, statuses in cases.items():
            self.assertEqual([self.report(policy, ("a", "skipped", reason))[0] for policy in reporting.Policy], statuses, reason)

    def test_only_a_test_that_another_command_runs_loses_its_skip(self) -> None:
        self.assertEqual(self.report("full", ("a", "skipped", reporting.LONG), ("a", "passed")), (0, ["1 passed, 0 failed, 0 skipped"]))
        self.assertEqual(self.report("full", ("a", "skipped", "no server"), ("a", "passed"))[0], 1)

    def test_a_command_that_fails_outside_its_tests_is_a_failure(self) -> None:
        status, lines = self.report("any", ("a", "passed"), status=2)

        self.assertEqual((status, lines[-1]), (1, "1 passed, 1 failed, 0 skipped"))

    def test_a_missing_suite_is_expected_only_if_all_suites_are_missing(self) -> None:
        command = ["--skips", "change", str(SCRIPTS / "with-suite"), "check", "suites/tpch", "touch", "ran"]
        self.assertEqual(self.count(*command)[0], 0)
        self.write("suites/tpcds/01.sql")
        self.assertEqual((self.count(*command)[0], (self.folder / "ran").exists()), (1, False))

        self.write("suites/tpch/01.sql")
        self.count(*command)
        self.assertTrue((self.folder / "ran").exists())
