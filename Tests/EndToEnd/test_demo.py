"""The script behind `make demo`."""
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
import unittest

import harness

LIMIT_SECONDS = 600


class Demo(unittest.TestCase):
    def setUp(self) -> None:
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.input, self.temporary = directory / "two words.txt", directory / "temporary"
        self.input.write_text("the cat saw the dog\nthe dog left\n")
        self.temporary.mkdir()

    def start(self, pattern: pathlib.Path, **variables: str) -> subprocess.Popen[str]:
        demo = subprocess.Popen([harness.ROOT / "scripts/demo", harness.WEIR, pattern], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                text=True, env=os.environ | {"TMPDIR": str(self.temporary)} | variables, start_new_session=True)
        self.enterContext(demo)
        self.addCleanup(demo.terminate)
        return demo

    def processes(self) -> list[str]:
        """Returns the IDs of the processes that have inherited this test's temporary directory."""
        found = []
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if f"TMPDIR={self.temporary}".encode() in (process / "environ").read_bytes():
                    found.append(process.name)
        return found

    def assert_nothing_remains(self) -> None:
        self.assertEqual(self.processes(), [])
        self.assertEqual(list(self.temporary.iterdir()), [])

    def test_it_prints_the_results_of_both_jobs_and_ignores_the_settings_of_other_nodes(self) -> None:
        demo = self.start(self.input, WEIR_NODE_CONFIG=str(self.temporary / "missing.yaml"))

        output, errors = demo.communicate(timeout=LIMIT_SECONDS)

        self.assertEqual(demo.returncode, 0, errors)
        text = "\n".join(" ".join(line.split()) for line in output.splitlines())
        self.assertRegex(text, r"\n1 up .*\n2 up .*\n3 up ")
        self.assertIn("\n3 the\n2 dog\n1 cat\n1 left\n1 saw\n\n", text)
        self.assertIn("VISITORS\n09:00 home 4 3\n09:00 shop 1 1\n09:01 help 1 1\n09:01 shop 3 2\n\n", text)
        self.assertRegex(text, r"\$ weir jobs\nJOB .*\njob-\d+ finished .*word-count/job.fl\njob-\d+ running.*clicks.fl\n")
        self.assert_nothing_remains()

    def test_a_failed_job_is_reported_and_leaves_nothing_behind(self) -> None:
        demo = self.start(self.input.with_name("*.missing"))

        _, errors = demo.communicate(timeout=LIMIT_SECONDS)

        self.assertEqual(demo.returncode, 1)
        self.assertIn("no file matches", errors)
        self.assert_nothing_remains()

    def test_an_interruption_leaves_nothing_behind(self) -> None:
        demo = self.start(self.input)
        self.assertTrue(any(line.startswith("$ weir submit examples/demo/clicks.fl") for line in demo.stdout))
        # Pausing the demo keeps it from ending before it is interrupted.
        demo.send_signal(signal.SIGSTOP)
        running = self.processes()

        os.killpg(demo.pid, signal.SIGINT)
        demo.send_signal(signal.SIGCONT)
        _, errors = demo.communicate(timeout=LIMIT_SECONDS)

        self.assertGreaterEqual(len(running), 5, "the demo, three nodes and the broker")
        self.assertEqual((demo.returncode, errors), (128 + signal.SIGINT, ""))
        self.assert_nothing_remains()
