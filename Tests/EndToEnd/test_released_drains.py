"""Opens Tests/Released/drains. Running this file as a program recorded that archive."""
import concurrent.futures
import pathlib
import subprocess
import tarfile
import tempfile

import harness
import nodes
from limits import WAIT_SECONDS
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/drains/data.tar.xz"
# A group takes a snapshot after this many commands.
SNAPSHOT_THRESHOLD = 10_000


class ReleasedDrains(harness.WithDirectory):
    def check(self, name):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory / name)
        node = nodes.Node(harness.WEIR, self.directory / name / name).start()
        self.addCleanup(node.stop)

        def listed(*options):
            return subprocess.check_output([harness.WEIR, "nodes", *options, "--server", node.http], text=True, timeout=WAIT_SECONDS)

        eventually(lambda: "drained" in listed(), "the node is still drained")
        self.assertNotIn("drained", listed("--undrain", "1"))

    def test_a_drain_is_restored_from_the_log(self):
        self.check("log")

    def test_a_drain_is_restored_from_a_snapshot(self):
        self.check("snapshot")


def record(directory, later_commands):
    """Drains the first node. The later commands concern another node, so that a replay of them cannot restore the drain."""
    node, other = nodes.start_cluster(harness.WEIR, directory.with_suffix(".cluster"), 2, ["--voters", "1"])
    try:
        assert node.request("PUT", "/v1/nodes/1/drain")[0] == 200
        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            assert set(pool.map(lambda _: node.request("DELETE", "/v1/nodes/2/drain")[0], range(later_commands))) == {200}
        other.stop()
        eventually(lambda: node.request("DELETE", "/v1/nodes/2")[0] == 200, "the other node is removed")
    finally:
        other.stop()
        node.stop()
    node.directory.rename(directory)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary, "log"), 1)
        record(pathlib.Path(temporary, "snapshot"), SNAPSHOT_THRESHOLD + 100)
        ARCHIVE.parent.mkdir(exist_ok=True)
        subprocess.run(["tar", "-C", temporary, "--owner=0", "--group=0", "--numeric-owner", "-cJf", ARCHIVE, "log", "snapshot"],
                       check=True)
