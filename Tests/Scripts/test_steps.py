"""Tests how `make verify-full` runs, records and resumes its steps."""
import subprocess

import serving
from limits import WAIT_SECONDS
from repository import ENVIRONMENT, SCRIPTS, WithRepository

# A step fails while out/NAME.fails exists. `left` and `right` can only end together.
MAKEFILE = """
    RUN = echo $@ >>out/ran; test ! -e out/$@.fails
    a b build: ; $(RUN)
    last: build ; $(RUN)
    script: ; $(RUN); python3 scripts/check
    selects: ; $(RUN); : Tests/EndToEnd -k Chosen
    left: ; echo >out/pipe
    right: ; cat out/pipe
    blocks: ; $(RUN); test ! -e out/pipe || exec cat out/pipe
    lacks: ; $(RUN); python3 -c 'import reporting; reporting.skip("s3", "no server")'
    counts: ; $(RUN); python3 -c 'import reporting; reporting.record([reporting.Outcome("test", "passed")])'
    edits: ; $(RUN); echo >>source
    """
COMMAND = [SCRIPTS / "run-steps", "out/steps"]


class Steps(WithRepository):
    def setUp(self) -> None:
        super().setUp()
        self.write("Makefile", MAKEFILE)
        self.write(".gitignore", "out/")
        self.write("out/b.fails")
        self.commit("source")

    def ran(self, *options: str, status: int = 1) -> list[str]:
        log = self.write("out/ran", "")
        done = self.command(*COMMAND, *(options or ["--serial", "a b"]))
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        return log.read_text().split()

    def test_a_run_repeats_only_failed_steps_until_all_have_passed(self) -> None:
        self.assertEqual(self.ran("--serial", "b a"), ["b", "a"])
        (self.folder / "out/b.fails").unlink()

        self.assertEqual([self.ran(status=0), self.ran(status=0)], [["b"], ["a", "b"]])

    def test_a_change_of_the_product_or_the_settings_repeats_all_steps(self) -> None:
        self.ran()
        changes = [lambda: self.write("source", "edited"), lambda: self.write("new"), lambda: self.write("new", "edited")]
        for change in changes:
            change()
            self.assertEqual([self.ran(), self.ran()], [["a", "b"], ["b"]])
        self.assertEqual(self.ran("--serial", "a b", "--settings", "DEPTH=10"), ["a", "b"])

    def test_a_commit_or_an_edit_of_the_manual_repeats_no_step(self) -> None:
        self.ran()
        self.write("docs/page.md")
        self.commit()

        self.assertEqual(self.ran(), ["b"])

    def test_a_change_of_a_tool_repeats_only_the_steps_that_use_it(self) -> None:
        self.write("scripts/check", "import library")
        self.write("scripts/library.py", "FOLDER = 'Tests/Input'")
        self.write(".gitignore", "out/\n__pycache__/")
        self.ran("--serial", "a script b")
        for name, repeated in [("Tests/Input/rows", ["script"]), ("Tests/Other/rows", []), ("scripts/library.py", ["script"])]:
            self.write(name, "'edited'")
            self.assertEqual(self.ran("--serial", "a script b"), [*repeated, "b"], name)

    def test_a_change_of_an_end_to_end_test_repeats_only_the_steps_that_select_it(self) -> None:
        texts = {"test_own": "import test_base\nclass Chosen: pass", "test_base": "", "harness": "", "test_other": ""}
        for name, text in texts.items():
            self.write(f"Tests/EndToEnd/{name}.py", text)
        self.ran("--serial", "selects b")
        for name, text in texts.items():
            self.write(f"Tests/EndToEnd/{name}.py", text + "\n'edited'")
            self.assertEqual("selects" in self.ran("--serial", "selects b"), name != "test_other", name)

    def test_a_failure_of_a_first_step_ends_the_run(self) -> None:
        self.assertEqual(self.ran("--first", "b", "--serial", "a"), ["b"])

    def test_a_step_is_not_recorded_if_the_tree_changes_meanwhile(self) -> None:
        self.ran("--serial", "edits b")
        self.git("checkout", "source")

        self.assertEqual(self.ran("--serial", "edits b"), ["edits", "b"])

    def test_an_interrupted_step_is_repeated(self) -> None:
        self.command("mkfifo", "out/pipe")
        log = self.write("out/ran", "")
        with subprocess.Popen([*COMMAND, "--serial", "a blocks"], cwd=self.folder, env=ENVIRONMENT, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as process:
            serving.eventually(lambda: "blocks" in log.read_text(), "the second step starts")
            process.terminate()
            self.assertEqual(process.wait(WAIT_SECONDS), 1)
        (self.folder / "out/pipe").unlink()

        self.assertEqual(self.ran("--serial", "a blocks", status=0), ["blocks"])

    def test_parallel_steps_run_at_the_same_time(self) -> None:
        self.command("mkfifo", "out/pipe")

        self.ran("--jobs", "2", "--parallel", "left right", status=0)

    def test_builds_always_run_once_and_the_other_steps_need_them(self) -> None:
        options = ["--builds", "build", "--serial", "last b"]
        self.assertEqual([self.ran(*options), self.ran(*options)], [["build", "last", "b"], ["build", "b"]])

        self.write("out/build.fails")
        self.assertEqual(self.ran(*options), ["build"])

    def test_a_step_that_lacked_a_tool_is_repeated(self) -> None:
        self.ran("--serial", "a lacks", status=0)

        self.assertEqual(self.ran("--serial", "a lacks", status=0), ["lacks"])

    def test_the_totals_include_the_steps_of_earlier_runs(self) -> None:
        self.ran("--serial", "counts b")

        done = self.command(SCRIPTS / "count-tests", *COMMAND, "--serial", "counts b")

        self.assertIn("counts (in an earlier run)", done.stdout)
        self.assertEqual(done.stdout.splitlines()[-2:], ["failed: make b (exit code 2)", "1 passed, 1 failed, 0 skipped"])
