"""Opens Tests/Released/node-files. Running this file as a program recorded that archive."""
import contextlib
import pathlib
import subprocess
import tarfile
import tempfile

import harness
import nodes
from limits import WAIT_SECONDS
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/node-files/data.tar.xz"
PROGRAM = """(define-stream-processor copy :source (distributed-files "app.log" :format 'text :follow true :per-node true)
  :sink (distributed-path "out" :format 'text) :time (lambda (line) 0) (map (lambda (line) (str (source-file) " " line))))"""


def copy(folder, line, submits=False):
    """Appends a line, runs the node until the stream has copied it, and returns all output."""
    def output():
        return sorted(line for path in folder.glob("out/part*") for line in path.read_text().splitlines())

    with contextlib.chdir(folder):
        with open("app.log", "a") as log:
            log.write(line + "\n")
        node = nodes.Node(harness.WEIR, "node").start()
        try:
            if submits:
                command = [harness.WEIR, "submit", "copy.fl", "--checkpoint-interval", "500ms", "--server", node.http]
                subprocess.run(command, check=True, timeout=WAIT_SECONDS)
            eventually(lambda: line in "".join(output()), "the line is copied")
        finally:
            node.stop()
    return output()


class ReleasedNodeFiles(harness.WithDirectory):
    def test_a_split_that_names_its_node_is_continued(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

        self.assertEqual(copy(self.directory, "second"), ["node1:app.log first", "node1:app.log second"])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        (pathlib.Path(temporary) / "copy.fl").write_text(PROGRAM)
        copy(pathlib.Path(temporary), "first", submits=True)
        ARCHIVE.parent.mkdir(exist_ok=True)
        subprocess.run(["tar", "-C", temporary, "--owner=0", "--group=0", "--numeric-owner", "-cJf", ARCHIVE, "app.log", "out", "node"],
                       check=True)
