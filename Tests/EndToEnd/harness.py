"""Shared base classes of the end-to-end tests. scripts/test-end-to-end names the binary in WEIR."""
import contextlib
import os
import pathlib
import subprocess
import tempfile
import unittest

import nodes
import reporting
import serving
from limits import WAIT_SECONDS

WEIR = os.environ["WEIR"]
HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
IS_FULL = os.environ.get("WEIR_CONTRACT") == "full"

# A step of `make verify-full` must select each test that has this decorator, or that command fails.
long_test = unittest.skipUnless(IS_FULL, reporting.LONG)

nodes.Node.request_seconds = WAIT_SECONDS


class WithDirectory(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))

    @classmethod
    def write(cls, name, text):
        path = cls.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def run_program(self, text, *options, command="run"):
        return subprocess.run([WEIR, command, self.write("program.fl", text), *options], cwd=self.directory, capture_output=True,
                              text=True, timeout=WAIT_SECONDS)

    def printed(self, text, *options):
        done = self.run_program(text, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.splitlines()

    def serve(self, text, *options):
        running = serving.Running(WEIR, self.directory, self.write("served.fl", text), *options)
        self.addCleanup(running.stop)
        return running


class WithCluster(WithDirectory):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 3)

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # A program's relative paths are resolved in the working directory of its node.
        with contextlib.chdir(cls.directory):
            cls.nodes = cls.start_nodes()
        for node in cls.nodes:
            cls.addClassCleanup(node.stop)

    def alive(self):
        return next(node for node in self.nodes if node.process.poll() is None)

    def weir(self, *arguments, check=True):
        done = subprocess.run([WEIR, *map(str, arguments), "--server", self.alive().http], capture_output=True, text=True,
                              timeout=WAIT_SECONDS)
        if check:
            self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done

    def submit(self, name, text, *options):
        job = self.weir("submit", self.write(name, text), *options).stdout.split()[0]
        self.addCleanup(self.cancel, job)
        return job

    def job(self, job):
        return serving.request(self.alive().http, "GET", f"/v1/jobs/{job}").json

    def cancel(self, job):
        self.weir("cancel", job, check=False)
        serving.eventually(lambda: self.job(job)["state"] in ("cancelled", "failed", "finished"), f"{job} ends")

    def addresses(self, service, count=3):
        def find():
            found = serving.instances(self.alive().http, service)
            return len(found) == count and found

        return [serving.address_of(instance) if "address" in instance else None for instance in serving.eventually(find, f"{service} runs")]

    def evaluate(self, text):
        return self.weir("eval", "-e", text).stdout.strip()
