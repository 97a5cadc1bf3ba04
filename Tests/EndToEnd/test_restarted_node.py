"""Requests to a node that has just restarted and has not yet replayed its logs."""

import harness
import serving

TRANSIENT = """(define-distributed-actor visitor :placement 'keyed :durable false
  (receive ((hello reply-to) (! reply-to 1))))"""
ATTEMPT_LIMIT = 10


class RestartedNode(harness.WithCluster):
    def send(self, node, method, path, body=None):
        """Retries on 503 and 504, which a request may receive during an election."""
        for _ in range(ATTEMPT_LIMIT):
            reply = serving.request(node.http, method, path, body, {"Idempotency-Key": self.id()[-60:]})
            if reply.status not in (503, 504):
                break
        return reply

    def restart(self, number):
        node = next(node for node in self.nodes if node.number == number)
        node.kill()
        return node.start()

    def test_a_sql_job_is_accepted(self):
        reply = self.send(self.restart(3), "POST", "/v1/jobs", {"source": "SELECT 1", "name": "one.sql"})

        self.assertEqual(reply.status, 202, reply.text)

    def test_an_idempotency_key_is_refused_with_a_different_body(self):
        self.send(self.nodes[0], "PUT", "/v1/raft/g/key", "1")

        reply = self.send(self.restart(3), "PUT", "/v1/raft/g/key", "2")

        self.assertEqual(reply.status, 422, reply.text)

    def test_the_transient_actors_of_other_nodes_are_listed(self):
        job = self.submit("visitors.fl", TRANSIENT)
        for key in range(30):
            self.send(self.nodes[0], "POST", f"/v1/actors/visitor/{key}?program=visitors.fl&wait=30s", '"hello"')
        # The job would restart, and lose all its transient actors, if the node of its manager failed.
        number = 2 if self.job(job)["manager"] == 3 else 3

        reply = self.send(self.restart(number), "GET", "/v1/actors?type=visitor&program=visitors.fl")

        self.assertIn('"key"', reply.text)
