"""What streams change in Kafka, and what they remember of removed topics."""

import io
import json
import re
import socket
import struct
import subprocess

import broker
import topic_streams
from limits import WAIT_SECONDS

COPY = '(define-stream-processor copy :source (kafka-topic {}) :sink (kafka-topic "out") (filter :n))'


class KafkaFootprint(topic_streams.WithTopics):
    def setUp(self):
        super().setUp()
        self.create(a=1, b=1, out=1)
        self.send("a", [{"n": 1}])
        self.send("b", [{"n": 2}])

    def ask(self, kind, version, body=b""):
        request = struct.pack(">hhi", kind, version, 1) + broker.text("test") + body
        with socket.create_connection(tuple(self.address.split(":")),
                                      timeout=WAIT_SECONDS) as connection, connection.makefile("rb") as replies:
            connection.sendall(struct.pack(">i", len(request)) + request)
            return io.BytesIO(replies.read(int.from_bytes(replies.read(4)))[4:])

    def snapshot(self):
        """Returns the partitions, settings and records of all topics, and the offsets of all groups."""
        found = {}
        for topic in json.loads(subprocess.check_output(["kcat", "-L", "-J", "-b", self.address]))["topics"]:
            if (name := topic["topic"]).startswith("__"):
                continue
            # DescribeConfigs
            settings = self.ask(32, 1, struct.pack(">ib", 1, 2) + broker.text(name) + struct.pack(">i?", -1, False)).read()
            found[f"settings of {name}"], found[f"records of {name}"] = (topic["partitions"], settings), self.read(name)
        # ListGroups, and OffsetFetch for all topics
        groups = self.ask(16, 0)
        for _ in range(struct.unpack(">hi", groups.read(6))[1]):
            name, _ = (groups.read(int.from_bytes(groups.read(2))).decode() for _ in range(2))
            found[f"group {name}"] = self.ask(9, 2, broker.text(name) + struct.pack(">i", -1)).read()
        return found

    def changes(self, source):
        before = self.snapshot()
        self.log = self.finish("copy", COPY.format(source))
        after = self.snapshot()
        lineage = (self.folder / "copy/copy/lineage").read_text().strip()
        changed = {name.replace(lineage, "ID") for name in before | after if before.get(name) != after.get(name)}
        return {re.sub(r"(?<=weir-input-)\w+", "HASH", name) for name in changed}

    def consume(self, group):
        command = ["kcat", "-b", self.address, "-X", "auto.offset.reset=earliest", "-e", "-q", "-G", group, "a"]
        subprocess.run(command, check=True, capture_output=True, timeout=WAIT_SECONDS)
        self.send("a", [{"n": 3}])

    def test_a_stream_changes_only_its_output_and_its_markers(self):
        self.consume("weir")
        self.assertEqual(self.changes('"a"'), {"records of out", "group weir-copy-output-ID", "group weir-input-HASH"})

    def test_offsets_are_published_only_after_the_group_of_another_application_is_deleted(self):
        self.consume("shop")
        self.assertNotIn("group shop", self.changes('"a" :group "shop" :from \'committed'))
        self.assertIn("offsets are not published to the consumer group shop", self.log)
        self.assertEqual(self.read("out"), [{"n": 3}])
        broker.delete_group(self.address, "shop")
        self.assertIn("group shop", self.changes('"a" :group "shop"'))

    def test_a_topic_that_is_removed_and_added_again_is_not_reread(self):
        for topics in ('"a" "b"', '"a"', '"a"', '"a" "b"'):
            self.finish("copy", COPY.format(topics))
        self.assertCountEqual(self.read("out"), [{"n": 1}, {"n": 2}])

    def test_allow_drop_discards_the_position_in_a_removed_topic(self):
        self.finish("copy", COPY.format('"a" "b"'))
        self.assertIn("discards the positions in removed topics", self.finish("copy", COPY.format('"a"'), "--allow-drop"))
        self.finish("copy", COPY.format('"a" "b"'))
        self.assertEqual(self.read("out").count({"n": 2}), 2)
