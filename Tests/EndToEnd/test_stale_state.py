"""A stream that is started with outdated state must not disturb the run that owns its sink."""

import os
import shutil
import subprocess

import harness
import nodes
import serving
from limits import WAIT_SECONDS

QUERY = """CREATE TABLE t (k TEXT) WITH (path = 'in.jsonl', follow = true);
CREATE TABLE m (k TEXT PRIMARY KEY, n BIGINT) WITH (connector = 'map', name = 'm');
INSERT INTO m SELECT k, count(*) FROM t GROUP BY k"""


class StaleState(harness.WithDirectory):
    def test_a_refused_run_does_not_fence_the_writer_of_a_map(self):
        node = nodes.Node(harness.WEIR, self.directory / "node").start()
        self.addCleanup(node.stop)
        options = {"cwd": self.directory, "env": os.environ | {"WEIR_SERVER": node.http}, "stderr": subprocess.DEVNULL}
        command = [harness.WEIR, "run", self.write("job.sql", QUERY), "--resume", "--checkpoint-interval", "200ms", "--state"]
        source = self.write("in.jsonl", '{"k": "a"}\n')

        def deliver(key):
            with source.open("a") as file:
                file.write(f'{{"k": "{key}"}}\n')
            serving.eventually(lambda: serving.request(node.http, "GET", f"/v1/maps/m/{key}").status == 200, f"{key} arrives")

        subprocess.run([*command, "state", "--until-idle", "300ms"], check=True, timeout=WAIT_SECONDS, **options)
        shutil.copytree(self.directory / "state", self.directory / "stale")
        self.addCleanup(self.enterContext(subprocess.Popen([*command, "state"], **options)).kill)
        deliver("b")

        self.assertEqual(subprocess.run([*command, "stale"], timeout=WAIT_SECONDS, **options).returncode, 1)

        deliver("c")
