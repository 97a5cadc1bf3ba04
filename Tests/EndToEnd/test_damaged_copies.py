"""Tests that a cluster replaces a damaged copy of a checkpoint with that of another node."""
import os
import signal

import harness
import nodes
import pgwire
from harness import WEIR
from trickle import Trickle


class DamagedCopies(harness.WithDirectory):
    def test_a_view_is_read_and_resumes_although_the_blobs_on_its_node_are_damaged(self):
        cluster, table = nodes.start_cluster(WEIR, self.directory / "cluster", 3, nodes.SQL), Trickle(WEIR, self.directory)
        for node in cluster:
            self.addCleanup(node.stop)
        # The positions of this many files are stored in a blob too.
        for number in range(1_000):
            table.append("a", range(20 * number, 20 * number + 20), file=f"old{number}x")
        with pgwire.Connection(cluster[0].sql_port) as sql:
            sql.run(table.declaration("a") + "CREATE MATERIALIZED VIEW m AS SELECT k, count(*) AS n FROM a GROUP BY k")
        (home,) = [node for node in cluster if nodes.workers_of([node])]
        (worker,) = nodes.workers_of([home])
        os.kill(worker, signal.SIGSTOP)
        intact = {path: path.read_bytes() for path in home.directory.glob("streams/*/*/blobs/*.blob") if path.stat().st_size > 10_000}
        self.assertTrue(intact)
        for path, content in intact.items():
            path.write_bytes(content[:5_000] + bytes([content[5_000] ^ 1]) + content[5_001:])

        with pgwire.Connection(home.sql_port) as sql:
            self.assertEqual(sql.value("SELECT sum(n) FROM m"), "20000")
            os.kill(worker, signal.SIGKILL)
            table.append("a", range(10))
            sql.run("REFRESH MATERIALIZED VIEW m")
            self.assertEqual(sql.value("SELECT sum(n) FROM m"), "20010")
        nodes.wait_until(lambda: all(not path.exists() or path.read_bytes() == content for path, content in intact.items()),
                         "the damaged blobs are replaced")

    def test_the_damage_of_the_only_copy_is_still_reported_after_a_restart(self):
        node = nodes.Node(WEIR, self.directory / "alone", options=nodes.SQL).start()
        self.addCleanup(node.stop)
        table = Trickle(WEIR, self.directory)
        table.append("b", range(20_000))
        with pgwire.Connection(node.sql_port) as sql:
            sql.run(table.declaration("b") + "CREATE MATERIALIZED VIEW m AS SELECT k, sum(v) AS v FROM b GROUP BY k")
            (worker,) = nodes.workers_of([node])
            os.kill(worker, signal.SIGSTOP)
            for blob in node.directory.glob("streams/*/*/blobs/*.blob"):
                if len(content := blob.read_bytes()) > 10_000:
                    blob.write_bytes(content[:5_000] + bytes([content[5_000] ^ 1]) + content[5_001:])
            os.kill(worker, signal.SIGKILL)

            nodes.wait_until(lambda: ".blob': it is damaged" in (sql.value("SELECT error FROM weir.views") or ""),
                             "the view reports the damage")
        node.kill()
        node.start()

        with pgwire.Connection(node.sql_port) as sql:
            self.assertRegex(str(sql.error("TABLE m")), "it is damaged|checksum")
