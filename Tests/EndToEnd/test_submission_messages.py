"""Tests of what the commands print about submitted programs and views."""
import os
import unittest.mock

import nodes
from harness import WEIR, WithCluster


class SubmissionMessages(WithCluster):
    @classmethod
    def start_nodes(cls):
        return [nodes.Node(WEIR, cls.directory / "node").start()]

    def test_submit_reports_that_the_brokers_of_the_client_are_not_used(self):
        self.enterContext(unittest.mock.patch.dict(os.environ, WEIR_KAFKA_BROKERS="127.0.0.1:1"))
        for name, text in [("a.fl", '(define-stream-processor p :source (kafka-topic "t") (map :a))'),
                           ("a.sql", "CREATE TABLE t (a INT) WITH (connector = 'kafka', topic = 't'); FROM t")]:
            notes = self.weir("submit", self.write(name, text), check=False).stderr

            self.assertIn("add -D kafka.brokers=127.0.0.1:1", notes)
            self.assertNotIn("or --dev-broker", notes)

    def test_the_job_of_a_view_is_listed_with_the_name_of_the_view(self):
        path = self.write("rows.jsonl", '{"a": 1}\n')
        self.weir("sql", f"CREATE TABLE t (a INT) WITH (path = '{path}', follow = true); CREATE MATERIALIZED VIEW by_a AS FROM t")

        self.assertRegex(self.weir("jobs").stdout, r"(?m) by_a$")
