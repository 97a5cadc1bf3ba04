"""Hot loops run as native code if LLVM is available."""
import os
import pathlib
import signal
import subprocess
from unittest import mock

import harness
from limits import WAIT_SECONDS
from serving import eventually


class NativeCode(harness.WithDirectory):
    SQUARES = "(sum (for (i (range (parse-int line))) (mod (* i i) 7)))"

    def job(self, value, count=10):
        path = self.write("input.txt", f"{count}\n")
        return f"""(define (endless n) (endless (inc n)))
            (define-mapreduce job :input (distributed-files "{path}") :output (stdout) :map (lambda (line) (emit line {value})))"""

    def test_the_result_is_the_same_in_every_mode(self):
        count = 21_000_000
        for variables in {}, {"WEIR_NATIVE_THRESHOLD": "0"}, {"WEIR_NATIVE_THRESHOLD": "off"}, {"WEIR_LLVM_VERSION": "1"}:
            with self.subTest(variables), mock.patch.dict(os.environ, variables):
                self.assertEqual(self.printed(self.job(self.SQUARES, count)), [f"{count}\t{2 * count}"])

    def test_an_endless_loop_reaches_the_step_limit(self):
        self.assertIn("step-limit", self.run_program(self.job("(endless 0)")).stderr)

    def test_an_endless_loop_loads_the_library_and_can_be_interrupted(self):
        command = [harness.WEIR, "run", self.write("endless.fl", self.job("(endless 0)")), "--step-limit", str(10**12)]
        process = self.enterContext(subprocess.Popen(command, cwd=self.directory, stderr=subprocess.DEVNULL))
        self.addCleanup(process.kill)
        maps = pathlib.Path(f"/proc/{process.pid}/maps")

        def has_generated_code():
            rows = [line.split() for line in maps.read_text().splitlines()]
            return any("libLLVM" in row[-1] for row in rows) and any(row[1] == "r-xp" and len(row) == 5 for row in rows)

        eventually(has_generated_code, "the loop is compiled")
        process.send_signal(signal.SIGTERM)

        self.assertEqual(process.wait(WAIT_SECONDS), 128 + signal.SIGTERM)

    def test_explain_reports_only_a_missing_library(self):
        with mock.patch.dict(os.environ, WEIR_LLVM_VERSION="1"):
            self.assertIn("install libllvm19", self.run_program(self.job(self.SQUARES), command="explain").stderr)
        self.assertNotIn("interpreted", self.run_program(self.job(self.SQUARES), command="explain").stderr)
