"""Clusters that form from --peer and --cluster-secret. scripts/test-kubernetes adds DNS and partitions."""
import os
import shutil
import socket
import subprocess
import unittest

import harness
import nodes
import reporting
import serving
from harness import WEIR, WithDirectory
from limits import WAIT_SECONDS


def get(node, path):
    try:
        status, body = node.request("GET", path)
    except OSError:
        return ""
    return f"{status} {body.decode()}"


def wait_for(node, text):
    nodes.wait_until(lambda: text in get(node, "/readyz"), f"/readyz reports '{text}'")


class Formation(WithDirectory):
    def reserve(self):
        """Returns a port that the system assigns to no other socket, but on which a node can listen."""
        holder = self.enterContext(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def peers(self, *secrets):
        addresses = sorted(self.reserve() for _ in secrets)
        peers = []
        for index, (address, secret) in enumerate(zip(addresses, secrets, strict=True)):
            name = f"{self._testMethodName}-{index}"
            options = ["--cluster-secret", self.write(f"{name}.secret", secret), *(f"--peer={peer}" for peer in addresses)]
            node = nodes.Node(WEIR, self.directory / name, options=options)
            node.listen, node.http = address, self.reserve()
            node.begin()
            self.addCleanup(node.kill)
            peers.append(node)
        return peers

    def refusal(self, *options):
        done = subprocess.run([WEIR, "node", *options], cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertIn(done.returncode, (1, 2))
        return done.stderr

    def test_the_first_peer_rejoins_as_a_new_member_after_losing_its_disk(self):
        first, *others = self.peers("s" * 32, "s" * 32 + "\n", "s" * 32 + "\r\n")
        for node in (first, *others):
            wait_for(node, "200 ready")
        cluster = first.status()["cluster"]

        first.kill()
        shutil.rmtree(first.directory)
        first.begin()
        wait_for(first, "200 ready")

        self.assertEqual({node.status()["cluster"] for node in (first, *others)}, {cluster})
        self.assertEqual(first.status()["node"], 4)
        self.assertEqual(list(self.directory.glob("test*/credentials/authority-key.der")), [])

    def test_a_node_waits_for_a_peer_with_another_secret_and_can_be_stopped(self):
        first, _ = self.peers("s" * 32, "t" * 32)

        wait_for(first, "different cluster secret")

        self.assertEqual([get(first, path)[:3] for path in ("/healthz", "/v1/nodes", "/v1/maps/m/k")], ["200", "503", "503"])
        first.process.terminate()
        self.assertEqual(first.process.wait(WAIT_SECONDS), 0)

    def test_a_node_without_the_secret_needs_a_token(self):
        first, = self.peers("s" * 32)
        wait_for(first, "200 ready")
        command = [WEIR, "cluster", "token", "--data", first.directory, *first.options[:2]]
        token = subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()

        second = nodes.Node(WEIR, self.directory / "second", join=first, options=["--token", token]).start()
        self.addCleanup(second.kill)

        self.assertEqual(second.number, 2)
        self.assertIn("cannot join", self.refusal("--data=third", "--join", first.listen))

    def test_a_member_refuses_a_changed_secret_and_a_missing_identity(self):
        first, = self.peers("s" * 32)
        wait_for(first, "200 ready")
        first.kill()

        changed = self.refusal("--data", first.directory, "--cluster-secret", self.write("other", "t" * 32), first.options[2])
        (first.directory / "identity.json").unlink()
        missing = self.refusal("--data", first.directory, *first.options)

        self.assertIn("was not created with this --cluster-secret", changed)
        self.assertIn("has logs but no identity", missing)

    def test_invalid_options_are_refused(self):
        peer, secret = f"--peer={self.reserve()}", f"--cluster-secret={self.write('short', 'password')}"
        cases = {
            "requires --cluster-secret": [peer], "requires a --peer": [secret], "shorter than 32 bytes": [peer, secret],
            "no such file": [peer, "--cluster-secret=missing"], "HOST:PORT": ["--peer=127.0.0.1:0", secret],
        }
        for message, options in cases.items():
            self.assertIn(message, self.refusal(*options))


@harness.long_test
class LargeCluster(WithDirectory):
    def start(self, weir, number, first=None):
        node = nodes.Node(weir, self.directory / f"{self._testMethodName}-{number}", join=first, options=["--voters", "1"])
        self.addCleanup(node.kill)
        return node.start()

    def wait_for_lists(self, members):
        for node in members:
            serving.eventually(lambda node=node: len(node.status()["nodes"]) == len(members), f"node {node.number} lists all members")

    def test_every_node_has_the_member_list(self):
        first = self.start(WEIR, 1)

        self.wait_for_lists([first] + [self.start(WEIR, number, first) for number in range(2, 34)])

    @unittest.skipUnless(os.environ.get("WEIR_RELEASED"), reporting.NO_RELEASE)
    def test_released_followers_get_the_member_list_once_the_voter_is_upgraded(self):
        released = os.environ["WEIR_RELEASED"]
        first = self.start(released, 1)
        members = [first] + [self.start(released, number, first) for number in range(2, 33)] + [self.start(WEIR, 33, first)]
        # The release that added --peer also removed the limit of 24 followers.
        if "--peer" in subprocess.check_output([released, "node", "--help"], text=True, timeout=WAIT_SECONDS):
            self.wait_for_lists(members)
        else:
            wait_for(members[-1], "voters must be upgraded")

        first.kill()
        first.weir = WEIR
        first.start()

        self.wait_for_lists(members)
        wait_for(members[-1], "200 ready")
        # A released node can also read the large membership from its own log.
        members[-2].kill()
        members[-2].start()
        self.wait_for_lists(members)
