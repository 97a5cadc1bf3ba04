"""The folders of Raft groups."""
import harness
import nodes
import serving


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
