"""What a release left behind, for `make-released`, which writes it, and `check-released`, which opens it."""
import hashlib
import json
import pathlib
import subprocess

import nodes as cluster
import serving

HOME = pathlib.Path(__file__).resolve().parent.parent / "Tests/Released"
PROGRAMS = HOME / "programs"
DATA, EXPECTED = "data.tar.xz", "expected.json"

STREAMS = ["by-user", "sessions", "purchases"]

# What a keyed stage writes depends on the order of events: nobody may read faster than others.
ALONE = ["--parallelism", "1"]

# Replicated maps, and some of what they hold.
MAPS = {"settings/limit": "5", "many/key-1": "value 1", "many/key-200": "value 200"}

# Where a node tells what shop.fl has left.
SHOP_PATHS = ["/v1/maps/stock", "/v1/queues/orders", "/v1/actors/cart/ann", "/v1/actors/cart/bob"]

# The dead letter that this run leaves makes it fail.
SHOP_RUN = ["run", "shop.fl", "-Dlater=1ms", "--state", "shop"]
RAFT_RUN = ["run", "raft.fl", "--state", "raft"]

LIMIT_SECONDS = 120


def digest(folder):
    """Of all lines in the part files of a folder, in whatever order they were written."""
    lines = sorted(line for part in pathlib.Path(folder).glob("part*") for line in part.read_bytes().splitlines())
    return hashlib.sha256(b"".join(line + b"\n" for line in lines)).hexdigest()


class Release:
    """The program of a release, used from a folder."""

    def __init__(self, weir, folder):
        self.weir, self.folder = pathlib.Path(weir).resolve(), pathlib.Path(folder)

    def begin(self, *arguments):
        return subprocess.Popen([self.weir, *arguments], cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run(self, *arguments, fails=False):
        """What a command prints; `fails`: as the job does that it waits for."""
        process = self.begin(*arguments)
        try:
            output, _ = process.communicate(timeout=LIMIT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.communicate()
            raise RuntimeError(f"weir {' '.join(arguments)}: not done within {LIMIT_SECONDS} s")
        if (process.returncode != 0) != fails:
            raise RuntimeError(f"weir {' '.join(arguments)}: exit code {process.returncode}: {output.strip()}")
        return output.strip()

    def start_node(self):
        """The node whose data is in `node`, on ports that are free."""
        node = cluster.Node(self.weir, self.folder / "node")
        try:
            return node.start()
        except RuntimeError:
            node.stop()
            raise RuntimeError(f"the node doesn't get ready: {(self.folder / 'node.log').read_text().strip()}")

    def jobs(self, node):
        """The identifier and the state of each job that a node knows."""
        lines = self.run("jobs", "--server", node.http).splitlines()
        return [line.split()[:2] for line in lines[1:]]

    def shop(self, node, job):
        """What a node has of shop.fl, once its job has come to the end of the program."""
        cluster.wait_until(lambda: any(line.startswith("cart") for _, line in cluster.printed([node], job)), "the shop runs")
        return {path: json.loads(node.request("GET", path)[1]) for path in SHOP_PATHS}

    def vote(self, node, name):
        """Sends a vote to the service of services.fl, and returns its results once the stream has stored the vote."""
        address = serving.address_of(serving.eventually(lambda: serving.instances(node.http, "ballot"), "the service runs")[0])
        serving.request(address, "POST", f"/{name}")

        def results():
            found = serving.request(address, "GET", "/").json
            return any(entry["key"] == name for entry in found["totals"]) and found

        return serving.eventually(results, "the vote is stored")
