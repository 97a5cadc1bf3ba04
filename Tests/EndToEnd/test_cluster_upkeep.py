"""The zones of a checkpoint's copies, and the reasons that nodes give for failed copies, restarts and refused starts."""
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest

import nodes
from harness import WEIR
from limits import WAIT_SECONDS
from serving import eventually

COPY = """(define-stream-processor copy :source (distributed-files "{}/input" :format 'text :follow true)
  :time (lambda (line) 0) (map str))"""


class WithFolder(unittest.TestCase):
    def setUp(self):
        self.folder, self.nodes = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())), []

    def weir(self, *words, code=0):
        done = subprocess.run([WEIR, *words], capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.returncode, code, done.stderr)
        return " ".join((done.stdout + done.stderr).split())

    def add_node(self, *options):
        number = len(self.nodes) + 1
        node = nodes.Node(WEIR, self.folder / f"node-{number}", next(iter(self.nodes), None), [*options, "--label", f"number={number}"])
        self.nodes.append(node.start())
        self.addCleanup(node.kill)
        return node

    def submit(self, placement="--on=number=1"):
        """Starts a stream, and waits for its first checkpoint."""
        (self.folder / "input").write_text("line\n")
        (program := self.folder / "copy.fl").write_text(COPY.format(self.folder))
        self.name = self.weir("submit", program, placement, "--checkpoint-interval", "200ms",
                              "--server", self.nodes[0].http).split()[0]
        eventually(self.committed, "a checkpoint is committed")

    def job(self):
        return nodes.job_of(self.nodes[:1], self.name) or {}

    def committed(self):
        return max((checkpoint["number"] for checkpoint in self.job().get("checkpoints", [])), default=0)

    def manifest(self, node, number):
        return node.directory / f"streams/{self.name}/copy/checkpoint-{number}/manifest"


class Copies(WithFolder):
    def test_each_zone_has_a_copy(self):
        for zone in "aabbc":
            self.add_node("--voters", "1", "--label", f"zone={zone}")

        self.submit()

        def zones():
            number = self.committed()
            return [zone for node, zone in zip(self.nodes, "aabbc", strict=True) if self.manifest(node, number).exists()]

        eventually(lambda: zones() == ["a", "b", "c"], "the three copies are in three zones")

    def test_a_copy_whose_source_cannot_be_read_reports_that_error(self):
        home, peer = (self.add_node("--voters", "1", "--timeout-scale", "10") for _ in range(2))
        self.submit()

        def freeze_between_checkpoints():
            peer.signal(signal.SIGSTOP)
            if not (following := self.manifest(home, self.committed() + 1)).exists():
                return following
            return peer.signal(signal.SIGCONT)

        manifest = eventually(freeze_between_checkpoints, "no copy is in progress")
        eventually(manifest.exists, "the next checkpoint waits for its copy")
        manifest.unlink()
        manifest.mkdir()
        peer.signal(signal.SIGCONT)

        log = home.directory.with_suffix(".log")
        eventually(lambda: "could not copy" in log.read_text(), "the failure is logged")
        self.assertRegex(log.read_text(), r"could not copy a checkpoint of copy to node 2\S*: cannot open '\S*manifest' on node 1")


class Restarts(WithFolder):
    def test_a_manager_that_lost_its_leader_does_not_claim_to_have_restarted(self):
        for _ in range(3):
            self.add_node()
        eventually(lambda: sum(node["votes"] for node in self.nodes[0].status()["nodes"]) == 3, "three nodes vote")
        self.submit("--workers=3")
        others = set(self.nodes) - {manager := nodes.manager_of(self.nodes, self.name)}

        for node in others:
            node.signal(signal.SIGSTOP)
        eventually(lambda: not nodes.workers_of([manager]), "the manager ends its run")
        for node in others:
            node.signal(signal.SIGCONT)

        reasons = eventually(lambda: self.job().get("restarts", {}).get("reasons"), "the restart has a reason")
        # The new leader may also take the job over before its manager restarts it.
        self.assertRegex(str(reasons), f"node {manager.number}, which (manages it, lost contact with the cluster|managed it, was lost)")


class Credentials(WithFolder):
    def test_a_name_that_resembles_a_loopback_address_needs_credentials(self):
        done = subprocess.run([WEIR, "node", "--data", self.folder / "node", "--listen", "127.localhost:0", "--http", "127.0.0.1:0"],
                              capture_output=True, text=True, timeout=WAIT_SECONDS)

        self.assertIn("--insecure", done.stderr)

    def test_a_key_that_does_not_match_its_certificate_is_named(self):
        own, other = self.folder / "own", self.folder / "other"
        for directory in own, other:
            self.weir("cluster", "init", "--data", directory)
        shutil.copy(other / "credentials/node-key.der", own / "credentials")

        # Weir does not recognise this spelling as a loopback address, so it requires credentials.
        text = self.weir("node", "--data", own, "--listen", "LOCALHOST:0", "--http", "127.0.0.1:0", code=1)

        self.assertIn("does not match the node's private key", text)
        self.assertNotRegex(text, "cluster init|--insecure")
