"""Documented guarantees of locks, snapshots, `write-to-disk`, the HTTP sink and exactly-once Kafka output."""
import concurrent.futures
import http.server
import json
import shutil
import signal
import subprocess
import tempfile
import threading

import broker
import harness
import nodes
import serving
from limits import WAIT_SECONDS


class ConcurrentPrograms(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1)

    def concurrently(self, *programs):
        """Evaluates the programs, each of which waits until all have started, and returns their last values."""
        barrier = f"""(define started (distributed-map "{self._testMethodName}"))
            (update! started "count" (fnil inc 0))
            (define (wait-for-others) (when (< (get started "count") {len(programs)}) (wait-for-others)))
            (wait-for-others)"""
        with concurrent.futures.ThreadPoolExecutor(len(programs)) as pool:
            return [output.splitlines()[-1] for output in pool.map(self.evaluate, [barrier + program for program in programs])]

    def test_a_lock_excludes_another_program(self):
        # The counter is a file, so only the lock can prevent lost updates.
        counter = self.write("counter.json", "0")
        program = f"""(define lock (distributed-lock "counter"))
            (for (n (range 8)) (with-lock lock
              (let ((old (read-from-disk "{counter}")))
                (put! started "last" n)
                (write-to-disk (inc old) "{counter}")))) true"""
        self.concurrently(program, program)
        self.assertEqual(json.loads(counter.read_text()), 16)

    def test_a_scan_sees_all_or_none_of_a_transaction(self):
        accounts = '(define accounts (distributed-map "accounts"))'
        self.evaluate(accounts + "(distributed-transaction (lambda () (for (n (range 1000)) (put! accounts n 0))))")
        # The writer continues until the reader has seen ten different states.
        writer = accounts + """(define (transfer)
              (distributed-transaction (lambda () (update! accounts 0 dec) (update! accounts 999 inc)))
              (unless (get started "done") (transfer)))
            (transfer) true"""
        reader = accounts + """(define (scan remaining previous inconsistent)
              (if (= remaining 0) inconsistent
                (let ((balances (map last (scan-map accounts))))
                  (scan (if (= balances previous) remaining (dec remaining)) balances
                        (if (and (= (count balances) 1000) (= (sum balances) 0)) inconsistent (inc inconsistent))))))
            (define inconsistent (scan 10 nil 0))
            (put! started "done" true)
            inconsistent"""
        self.assertEqual(self.concurrently(writer, reader)[1], "0")


class WriteToDisk(harness.WithDirectory):
    def test_a_killed_program_leaves_the_old_or_the_new_content(self):
        old, new = "a" * 500_000, "b" * 400_000
        path = self.directory / "value.json"
        program = f"""(define (rewrite value other) (write-to-disk value "{path}") (rewrite other value)) (rewrite "{old}" "{new}")"""
        for _ in range(3):
            path.unlink(missing_ok=True)
            running = self.serve(program)
            serving.eventually(path.exists, "the file exists")
            running.process.kill()
            self.assertEqual(running.process.wait(), -signal.SIGKILL, running.log)
            self.assertTrue(json.loads(path.read_text()) in (old, new))


class HTTPSink(harness.WithDirectory):
    def test_a_subtask_has_one_request_in_progress(self):
        slot, overlap, received = threading.Lock(), threading.Event(), []

        class Receiver(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                if slot.acquire(blocking=False):
                    received.extend(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
                    # The delay gives a concurrent request the chance to arrive.
                    overlap.wait(0.02)
                    slot.release()
                else:
                    overlap.set()
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        self.addCleanup(server.shutdown)
        records = [{"n": n} for n in range(12)]
        source = self.write("records.jsonl", "".join(json.dumps(record) + "\n" for record in records))
        self.printed(f"""(define-stream-processor send :source (distributed-files "{source}") :time :n
            :sink (http-sink "http://127.0.0.1:{server.server_port}/" :batch-records 2) (filter :n))""", "--parallelism", "1")
        self.assertEqual((overlap.is_set(), received), (False, records))


class KafkaFencing(harness.WithDirectory):
    PROGRAM = '(define-stream-processor copy :source (kafka-topic "in") :sink (kafka-topic "out") (map :n))'

    def setUp(self):
        self.address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        for topic in ("in", "out"):
            broker.create_topic(self.address, topic, 1)

    def produce(self, number):
        subprocess.run(["kcat", "-P", "-b", self.address, "-t", "in"], input=json.dumps({"n": number}), text=True, check=True)

    def committed(self):
        command = ["kcat", "-C", "-b", self.address, "-t", "out", "-e", "-q", "-X", "fetch.wait.max.ms=10"]
        return [int(line) for line in subprocess.check_output(command, timeout=WAIT_SECONDS).split()]

    def test_a_second_run_fences_the_first(self):
        options = ["-D", f"kafka.brokers={self.address}", "--checkpoint-interval", "100ms", "--resume",
                   "-D", "kafka.fetch.wait.max.ms=10", "-D", "kafka.retry.backoff.ms=10"]
        self.produce(1)
        first = self.serve(self.PROGRAM, *options, "--state", "first")
        serving.eventually(lambda: self.committed() == [1], "the first run delivers")
        first.process.send_signal(signal.SIGSTOP)
        try:
            # A copy of the state has the same transactional ID, as after a failover to another machine.
            shutil.copytree(self.directory / "first", self.directory / "second")
            self.produce(2)
            self.printed(self.PROGRAM, *options, "--state", "second", "--until-idle", "200ms")
        finally:
            first.process.send_signal(signal.SIGCONT)
        self.assertEqual((first.process.wait(WAIT_SECONDS), self.committed()), (1, [1, 2]), first.log)
