"""Guarantees of decision records 0051 and 0104, checked against a running node."""
import json

import harness
import nodes


class SingleNodeTests(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def status(self, **headers):
        return self.alive().request("GET", "/v1/jobs", headers=headers)[0]

    def post_job(self, body):
        headers = {"Content-Type": "application/json", "Idempotency-Key": "one-submission"}
        status, response = self.alive().request("POST", "/v1/jobs", body, headers)
        return status, json.loads(response)

    def test_an_unknown_host_is_rejected(self):
        self.assertEqual(self.status(Host="localhost"), 200)
        self.assertEqual(self.status(Host="other.example"), 403)

    def test_a_foreign_origin_is_rejected(self):
        self.assertEqual(self.status(Origin=f"http://{self.alive().http}"), 200)
        self.assertEqual(self.status(Origin="http://other.example"), 403)

    def test_an_idempotency_key_creates_one_job(self):
        submission = {"name": "one.fl", "source": "(+ 1 2)"}
        _, first = self.post_job(json.dumps(submission))
        _, retried = self.post_job(json.dumps(dict(reversed(submission.items())), indent=2))
        status, _ = self.post_job(json.dumps({**submission, "source": "(+ 1 3)"}))

        self.assertEqual(retried["id"], first["id"])
        self.assertEqual(status, 422)
