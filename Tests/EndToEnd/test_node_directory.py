"""The data directory of a node."""
import harness
import nodes
import serving
from limits import WAIT_SECONDS


class GroupFolders(harness.WithDirectory):
    def test_a_group_that_is_named_like_a_draft_survives_a_restart(self):
        node = nodes.start_cluster(harness.WEIR, self.directory / "cluster", 1)[0]
        self.addCleanup(node.stop)
        for group in "orders.new", "orders":
            self.assertLess(serving.request(node.http, "PUT", f"/v1/raft/{group}/key", group).status, 300)
        node.stop()
        node.start()
        for group in "orders.new", "orders":
            serving.eventually(lambda group=group: serving.request(node.http, "GET", f"/v1/raft/{group}/key").text == group, group)


class InterruptedStart(harness.WithDirectory):
    def test_a_node_stops_cleanly_while_its_services_start(self):
        node = nodes.Node(harness.WEIR, self.directory / "node", slow_disk=nodes.build_slow_disk(self.directory))
        self.addCleanup(node.kill)
        # The node synchronises each of these files after it has published its relay, and before it starts its actors.
        for number in range(1, 31):
            self.write(f"node/eventual/{number}.log", "")
        node.slow_down(50)
        node.begin()
        serving.eventually((node.directory / "store-relay").exists, "the first services have started")
        node.process.terminate()
        self.assertEqual(node.process.wait(WAIT_SECONDS), 0, (self.directory / "node.log").read_text())


class PrivateFiles(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        # A node guards only its own directory.
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def test_a_job_cannot_read_the_files_of_its_node(self):
        home = self.directory / "cluster" / "node-1"
        self.weir("eval", "-e", "(put! (distributed-map \"secrets\" :consistency 'eventual) 1 2)")
        serving.eventually(lambda: any(home.glob("eventual/*.log")), "the write is stored")
        for entry in sorted(home.iterdir()):
            path = next((file for file in [entry, *sorted(entry.rglob("*"))] if file.is_file() and file.stat().st_size), None)
            if path is None:
                continue
            source = f'(distributed-files "{path}" :format \'bytes)'
            job = f'(define-mapreduce copy :input {source} :output (stdout) :map (lambda (k v) (emit 1 1)))'
            done = self.weir("submit", self.write("copy.fl", job), "--wait", check=False)
            self.assertNotEqual(done.returncode, 0, path)
