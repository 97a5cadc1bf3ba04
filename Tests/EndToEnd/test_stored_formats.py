"""Opens Tests/Released/timers-and-headers. Running this file as a program recorded that archive."""
import pathlib
import subprocess
import tarfile
import tempfile

import broker
import harness
import nodes
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/timers-and-headers/data.tar.xz"
STATE = ["--state", "state", "--resume", "--until-idle", "300ms"]

TIMERS = """(define-stream-processor timers :source (distributed-files "events.jsonl" :follow true) :time :ts
  :watermark (bounded-out-of-orderness 0)
  (process :key
    (on-event (lambda (event) (set-timer (+ (get event :ts) (parse-int (param "delay"))) (get event :name))))
    (on-timer (lambda (time name) (emit [key name (- time 1700000000000)])))))"""

HEADERS = """(define-stream-processor headers :source (distributed-files "events.jsonl" :follow true) :time :ts
  :sink (kafka-topic "out" :headers {"name" :name}) (filter :key))"""


def put(node, value):
    return node.request("PUT", "/v1/raft/settings/limit", value, {"Idempotency-Key": "once"})[0]


def run(directory, *arguments, **options):
    return subprocess.run([harness.WEIR, "run", *arguments], cwd=directory, capture_output=True, text=True, timeout=WAIT_SECONDS, **options)


class StoredFormats(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self._testMethodName
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)

    def test_named_timers_fire_after_a_resume(self):
        with (self.folder / "events.jsonl").open("a") as events:
            events.write('{"key":"c","name":"late","ts":1700000100000}\n')
        done = run(self.folder, "timers.fl", "-Ddelay=5000", *STATE)
        self.assertEqual(sorted(done.stdout.splitlines()), ['["a","idle",5002]', '["b","due",5001]'], done.stderr)
        self.assertNotIn("changed since", done.stderr)

    def test_a_stored_timer_without_its_function_gets_a_warning(self):
        (self.folder / "timers.fl").write_text(TIMERS[:TIMERS.index("(on-event")] + "(on-event (lambda (event) nil))))")
        self.assertIn("a restored timer was discarded", run(self.folder, "timers.fl", *STATE, "--drain").stderr)

    def test_undelivered_output_keeps_its_headers(self):
        (self.folder / "broker").mkdir()
        with broker.Broker(self.folder / "broker") as started:
            broker.create_topic(started.address, "out", 1)
            done = run(self.folder, "headers.fl", "-D", f"kafka.brokers={started.address}", *STATE)
            read = subprocess.check_output(["kcat", "-C", "-b", started.address, "-t", "out", "-e", "-q", "-f", r"%h\n"], text=True)
        self.assertEqual(read.split(), ["name=idle", "name=due", "name=idle"], done.stderr)

    def test_a_raft_group_remembers_the_fingerprint_of_a_request(self):
        node = nodes.Node(harness.WEIR, self.folder / "node").start()
        self.addCleanup(node.stop)
        self.assertEqual((put(node, "6"), node.request("GET", "/v1/raft/settings/limit")[1]), (422, b"5"))


def record(folder):
    (folder / "timers.fl").write_text(TIMERS)
    (folder / "headers.fl").write_text(HEADERS)
    events = [("a", "idle"), ("b", "due"), ("a", "idle")]
    (folder / "events.jsonl").write_text("".join(f'{{"key":"{k}","name":"{n}","ts":170000000000{t}}}\n' for t, (k, n) in enumerate(events)))
    run(folder, "timers.fl", "-Ddelay=5000", *STATE, check=True)
    with tempfile.TemporaryDirectory() as directory, broker.Broker(directory) as started:
        broker.create_topic(started.address, "out", 1)
        run(folder, "headers.fl", "-D", f"kafka.brokers={started.address}", *STATE, env={"WEIR_FAILPOINT": "transaction-begun"})
    node = nodes.Node(harness.WEIR, folder / "node").start()
    nodes.wait_until(lambda: put(node, "5") < 300, "the key is set")
    node.stop()

    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    ARCHIVE.parent.mkdir()
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for name in ["timers.fl", "headers.fl", "events.jsonl", "state", "node"]:
            archive.add(folder / name, name, filter=without_owner)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary))
