"""A node whose standard output and standard error are not read."""
import contextlib
import os
import re
import subprocess

import harness
import serving
from limits import WAIT_SECONDS

LINES = 8000


class BlockedLog(harness.WithDirectory):
    def ask(self, method, path, body=None):
        with contextlib.suppress(OSError):
            return serving.request(self.address, method, path, body)

    def weir(self, *arguments):
        return subprocess.check_output([harness.WEIR, *arguments, "--server", self.address], text=True, timeout=WAIT_SECONDS)

    def setUp(self):
        reading, writing = os.pipe()
        self.log = self.enterContext(open(reading))
        os.set_blocking(writing, False)
        os.write(writing, b"\n" * (1 << 20))
        os.set_blocking(writing, True)
        self.address = f"127.0.0.1:{serving.free_port()}"
        command = [harness.WEIR, "node", "--data", self.directory / self.id(), "--listen", "127.0.0.1:0", "--http", self.address]
        self.node = self.enterContext(subprocess.Popen(command, stdout=writing, stderr=writing))
        self.addCleanup(self.node.kill)
        os.close(writing)
        serving.eventually(lambda: (reply := self.ask("PUT", "/v1/maps/m/k", 1)) and reply.status < 300, "the node accepts a write")

    def test_jobs_and_queries_run_and_dropped_lines_are_counted(self):
        rows = self.write("rows.jsonl", f'{{"id": 1, "text": "{"x" * 1000}"}}\n' * LINES)
        program = f"""(define-stream-processor loud :source (distributed-files "{rows}" :format 'json) :time :id :sink (stdout)
          (filter (lambda (row) (get row :id))))"""
        self.weir("submit", self.write("loud.fl", program), "--wait")
        self.assertIn("42", self.weir("sql", "SELECT 6 * 7"))
        self.assertRegex(self.ask("GET", "/metrics").text, r"\nweir_log_lines_dropped_total [1-9]")

        notice = next(found for line in self.log if (found := re.match(r"warning: (\d+) lines were dropped", line)))
        self.assertLess(int(notice[1]), LINES)

    def test_the_node_stops_on_request(self):
        self.node.terminate()
        self.assertEqual(self.node.wait(WAIT_SECONDS), 0)
