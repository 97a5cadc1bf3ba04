"""Opens the state and the pending output of a stream with three workers, which running this file recorded."""

import contextlib
import json
import os
import pathlib
import subprocess
import tarfile
import tempfile

import broker
import harness
import nodes
from released_views import HERE, without_owner
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/shares/data.tar.xz"
INPUT = f"CREATE TABLE i (k BIGINT) WITH (path = '{HERE}/in/*.jsonl', follow = true);"
KEYS = INPUT + f"COPY (SELECT DISTINCT k FROM i) TO '{HERE}/out' (FORMAT json)"
TOPIC = "CREATE TABLE o (k BIGINT) WITH (connector = 'kafka', brokers = $brokers, topic = 't', key_fields = 'k');"


def weir(folder, *words, **environment):
    return subprocess.run([harness.WEIR, *map(str, words)], cwd=folder, env=os.environ | environment, capture_output=True, text=True)


def run_on_node(folder, count, *options):
    """Adds the keys below `count`, runs the stream until it has written them, and returns its job and all of its output."""
    def read():
        return sorted(json.loads(line)["k"] for part in folder.glob("out/part-*") for line in part.read_text().splitlines())

    (folder / f"in/{count}.jsonl").write_text("".join(f'{{"k":{key}}}\n' for key in range(count)))
    node = nodes.Node(harness.WEIR, folder / "node")
    with contextlib.chdir(folder):
        node.start()
    try:
        submitted = weir(folder, "submit", "keys.sql", "--workers", 3, "--checkpoint-interval", "200ms", "--server", node.http, *options)
        assert submitted.returncode == 0, submitted.stderr
        job = submitted.stdout.split()[0]
        eventually(lambda: count - 1 in read(), "the new keys are written")
        weir(folder, "cancel", job, "--server", node.http)
        weir(folder, "job", job, "--wait", "--server", node.http)
        return job, read()
    finally:
        node.stop()


@contextlib.contextmanager
def topic():
    with tempfile.TemporaryDirectory() as name, broker.Broker(name) as server:
        broker.create_topic(server.address, "t", 4)
        yield "-D", f"brokers={server.address}"


class Shares(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(cls.directory)

    def test_a_stream_continues_from_the_shares_of_its_workers(self):
        _, keys = run_on_node(self.directory, 600, "--from", (self.directory / "job").read_text())

        self.assertEqual(keys, list(range(600)))

    def test_the_output_that_was_divided_among_writers_is_delivered(self):
        with topic() as address:
            weir(self.directory, "run", "topic.sql", "--state", "state", "--resume", *address)
            found = weir(self.directory, "sql", TOPIC + "SELECT count(*), sum(k) FROM o", "--mode", "batch", "--format", "csv", *address)

        self.assertEqual(found.stdout.split()[-1], f"300,{sum(range(300))}")


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as temporary, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(temporary)
        (home / "in").mkdir()
        (home / "keys.sql").write_text(KEYS)
        (home / "topic.sql").write_text(f"SET mode = 'stream'; {TOPIC} INSERT INTO o FROM '{HERE}/in/300.jsonl'")
        (home / "job").write_text(run_on_node(home, 300)[0])
        with topic() as parameter:
            weir(home, "run", "topic.sql", "--state", "state", "--processes", 3, *parameter, WEIR_FAILPOINT="transaction-begun")
        assert list(home.glob("node/streams/*/*/shares/*.blob")) and list(home.glob("state/*/outbox-*/*.out"))
        for entry in sorted(home.iterdir()):
            recorded.add(entry, entry.name, filter=without_owner)
