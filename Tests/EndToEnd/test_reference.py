"""The generated pages of docs/reference agree with the binary."""
import re
import subprocess

import harness
import nodes
from limits import WAIT_SECONDS


class GeneratedReference(harness.WithDirectory):
    def test_the_pages_are_up_to_date(self):
        command = [harness.ROOT / "scripts/generate-reference", harness.WEIR, "--check"]

        done = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertEqual(done.returncode, 0, done.stderr)

    def test_the_page_has_every_metric_that_a_node_exposes(self):
        page = " ".join((harness.ROOT / "docs/reference/metrics.md").read_text().replace("`", "").split())
        node = nodes.Node(harness.WEIR, self.directory / "node", options=nodes.SQL)
        node.begin()
        self.addCleanup(node.stop)
        node.wait_until_ready()

        exposed = re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", node.request("GET", "/metrics")[1].decode(), re.M)

        self.assertGreater(len(exposed), 10)
        self.assertEqual([name for name, text, kind in exposed if f"- {name} ({kind}): {text}" not in page], [])
