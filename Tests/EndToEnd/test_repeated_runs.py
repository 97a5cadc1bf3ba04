"""A job that is run again with default settings repeats nothing."""
import gzip
import http.server
import json
import pathlib
import shutil
import socket
import stat
import subprocess
import threading

import harness
import serving
from limits import WAIT_SECONDS
from topic_streams import WithTopics

COPY = '(define-stream-processor %s :source (kafka-topic "in") :sink (kafka-topic "%s") (filter :n))'
SQL_COPY = """CREATE TABLE %s (n BIGINT) WITH (connector = 'kafka', topic = 'in');
              CREATE TABLE copy (n BIGINT) WITH (connector = 'kafka', topic = 'out');
              INSERT INTO copy FROM %s;"""
TOTAL = "(process :k (on-event (lambda (r) (set-state (+ (or state 0) (get r :n))) (emit {:n state}))))"


class Topics(WithTopics):
    def setUp(self):
        super().setUp()
        self.create(**{"in": 1, "out": 1, "other": 1})
        self.add(1)

    def add(self, number):
        self.send("in", [{"k": "a", "n": number}])

    def run_once(self, name, text, *options):
        process = self.start(name, text, "--until-idle", "300ms", *options)
        return process.wait(WAIT_SECONDS), " ".join(process.log.read_text().split())

    def succeed(self, name, text, *options):
        code, log = self.run_once(name, text, *options)
        self.assertEqual(code, 0, log)
        return log

    def numbers(self, topic="out"):
        return [record["n"] for record in self.read(topic)]

    def test_a_stream_resumes_from_a_private_default_directory(self):
        self.assertIn("is kept in .weir/state/job-", self.succeed("job", COPY % ("copy", "out")))
        self.add(2)

        self.succeed("job", COPY % ("copy", "out"))

        self.assertEqual(self.numbers(), [1, 2])
        self.assertEqual([stat.S_IMODE(path.stat().st_mode) for path in self.folder.glob(".weir/state/*/copy")], [0o700])

    def test_a_start_without_the_state_is_refused_until_it_is_accepted(self):
        self.succeed("job", COPY % ("copy", "out"))
        shutil.rmtree(self.folder / ".weir")

        for name, text, options in ("job", COPY % ("copy", "out"), []), ("query", SQL_COPY % ("t", "t"), ["--no-state"]):
            code, log = self.run_once(name, text, *options)
            self.assertEqual((code, self.numbers()), (1, [1]), log)
            self.assertIn("another run has already written the same input to Kafka topic out", log)

        for _ in range(2):
            self.succeed("job", COPY % ("copy", "out"), "--from-start")
        self.assertEqual(self.numbers(), [1, 1])

    def test_a_stream_that_starts_at_the_end_needs_no_consent(self):
        self.succeed("job", COPY % ("copy", "out"))

        self.succeed("job", (COPY % ("copy", "out")).replace('"in"', """"in" :from 'latest"""), "--no-state")

    def test_one_file_with_another_topic_is_another_stream(self):
        for topic in "out", "other", "out":
            self.succeed("job", COPY % ("copy", topic))

        self.assertEqual((self.numbers(), self.numbers("other")), ([1], [1]))

    def test_a_renamed_stream_resumes(self):
        self.succeed("job", COPY % ("copy", "out"))
        self.add(2)

        self.succeed("job", COPY % ("renamed", "out"))

        self.assertEqual(self.numbers(), [1, 2])

    def test_a_moved_script_with_a_renamed_table_resumes(self):
        self.succeed("first", SQL_COPY % ("a", "a"))
        (self.folder / "first.sql").unlink()
        self.add(2)

        self.succeed("second", SQL_COPY % ("b", "b"))

        self.assertEqual(self.numbers(), [1, 2])

    def test_a_second_file_does_not_take_the_positions_of_the_first(self):
        self.succeed("first", COPY % ("copy", "out"))

        code, log = self.run_once("second", COPY % ("copy", "out"))

        self.assertEqual(code, 2, log)
        self.assertIn("first.fl' writes the same input to the same sink", log)

    def test_two_streams_of_one_program_may_share_their_topics(self):
        self.succeed("job", COPY % ("a", "out") + COPY % ("b", "out") + "(submit-job a) (submit-job b)")

        self.assertEqual(self.numbers(), [1, 1])

    def test_a_topic_keeps_its_position_in_a_union(self):
        text = '(define-stream-processor totals :source %s :sink (kafka-topic "out") ' + TOTAL + ")"
        self.succeed("job", text % '(kafka-topic "in")')
        self.add(2)

        self.succeed("job", text % '(union :eu (kafka-topic "in") :us (kafka-topic "other"))')

        self.assertEqual(self.numbers(), [1, 3])

    def test_reordered_sinks_do_not_exchange_their_output(self):
        text = '(define-dataflow job (source all (kafka-topic "in")) (sink all (kafka-topic "%s")) (sink all (kafka-topic "%s")))'
        first = self.start("job", text % ("out", "other"), "--checkpoint-interval", "1h")
        self.wait_for_input(".weir/state/*", 1)
        first.terminate()
        self.ended(first)

        code, log = self.run_once("job", text % ("other", "out"))

        self.assertEqual((code, self.numbers(), self.numbers("other")), (1, [1], [1]))
        self.assertIn("keep the order of the sinks", log)

    def test_a_drained_window_is_not_written_again(self):
        text = """(define-stream-processor counts :source (kafka-topic "in") :sink (kafka-topic "out")
                    (window (tumbling-window "1 d") (group-by :k (aggregate :n (count)))))"""
        self.succeed("job", text, "--drain")
        self.add(2)

        code, log = self.run_once("job", text, "--drain")

        self.assertEqual((code, self.numbers()), (1, [1]), log)
        self.assertIn("was drained, which discarded the state of window", log)


class Files(harness.WithDirectory):
    def setUp(self):
        self.folder = self.directory / self.id().rpartition(".")[2]
        self.folder.mkdir()
        (self.folder / "in.jsonl").write_text('{"k": "a", "n": 1, "at": 1767225600000}\n')

    def run_once(self, text, *options):
        (self.folder / "job.fl").write_text(text)
        return subprocess.run([harness.WEIR, "run", "job.fl", *options], cwd=self.folder, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

    def succeed(self, text, *options):
        done = self.run_once(text, *options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.splitlines()

    def numbers(self):
        return [json.loads(line)["n"] for path in sorted(self.folder.glob("out/part-*")) for line in path.read_text().splitlines()]

    def test_a_renamed_source_of_followed_files_keeps_its_positions(self):
        text = """(define-dataflow job (source NAME (distributed-files "in.jsonl" :follow true) :time :at)
                    (flow kept NAME (filter :n)) (sink kept (distributed-path "out" :format 'json)))"""
        for name in "input", "payments":
            self.succeed(text.replace("NAME", name), "--state", "state", "--resume", "--until-idle", "100ms")

        self.assertEqual(self.numbers(), [1])

    def test_a_finished_file_is_recognised_under_another_path_and_must_not_grow(self):
        text = """(define-stream-processor job :source (distributed-files "%s") :time :at
                    :sink (distributed-path "out" :format 'json) (filter :n))"""
        for path in "in.jsonl", self.folder / "in.jsonl":
            self.succeed(text % path, "--state", "state", "--resume")
        with open(self.folder / "in.jsonl", "a") as file:
            file.write('{"n": 2, "at": 1767225600001}\n')

        done = self.run_once(text % "in.jsonl", "--state", "state", "--resume")

        self.assertEqual((done.returncode, self.numbers()), (1, [1]))
        self.assertIn("'in.jsonl' has changed since it was read", done.stderr)

    def test_a_persistent_queue_receives_an_item_from_each_run(self):
        queue = "(define tasks (distributed-queue \"tasks\" :durability 'persistent))"
        for _ in range(2):
            self.succeed(queue + "(enqueue! tasks 1)")

        self.assertEqual(self.succeed(queue + "(println (dequeue! tasks) (dequeue! tasks) (dequeue! tasks))"), ["1 1 nil"])

    def test_a_map_that_would_be_lost_is_refused(self):
        text = """(define-mapreduce load :input (distributed-files "in.jsonl" :format 'json) :output (distributed-map "m")
                    :map (lambda (record) (emit (get record :k) 1)))"""

        self.assertIn("the map m, which would be lost", self.run_once(text).stderr)
        self.succeed(text, "--no-state")
        self.succeed(text + '(await (submit-job load)) (println (get (distributed-map "m") "a"))')

    def test_a_killed_run_is_continued_and_a_finished_one_is_not(self):
        text = """(define m (distributed-map "m")) (put! m :runs (+ 1 (get m :runs 0))) (define-raft-node flags)
                  (println "runs" (get m :runs) (raft:propose flags {:operation 'cas :key "first" :expected nil :value 1}))
                  (define-stream-processor job :source (distributed-files "in.jsonl" :follow true) :time :at
                    :sink (distributed-path "out" :format 'json) (filter :n))"""
        (self.folder / "job.fl").write_text(text)
        first = serving.Running(harness.WEIR, self.folder, self.folder / "job.fl", "--state", "state", "--checkpoint-interval", "100ms")
        self.addCleanup(first.stop)
        serving.eventually(self.numbers, "the stream writes")
        first.process.kill()
        first.process.wait()

        printed = [self.succeed(text, "--state", "state", "--resume", "--until-idle", "100ms") for _ in range(2)]

        self.assertEqual(printed, [["runs 1 true"], ["runs 2 false"]])

    FOLLOWER = """(define-stream-processor job :source (distributed-files "in.jsonl" :follow true)
                    :sink (distributed-path "out" :format 'json) (filter :n))"""
    RESUME = ("--state", "state", "--resume", "--until-idle", "100ms")
    PAY = """(define m (distributed-map "m")) (define l (distributed-lock "l"))
             (define (pay n) (update! m :paid (lambda (paid) (+ (or paid 0) n)))) """

    def interrupt(self, text, name="job.fl"):
        (self.folder / name).write_text(text + self.FOLLOWER)
        first = serving.Running(harness.WEIR, self.folder, self.folder / name, "--state", "state", "--checkpoint-interval", "100ms")
        self.addCleanup(first.stop)
        serving.eventually(self.numbers, "the stream writes")
        first.process.kill()
        first.process.wait()

    def test_an_edit_changes_settings_but_repeats_no_payment(self):
        self.interrupt(self.PAY + "(with-lock l (put! m :limit 1)) (pay 100) (put! m :sum 0) (update! m :sum inc) (get m :limit)")

        edited = """(now) (with-lock l (put! m :limit 2)) (pay 100) (put! m :sum 0) (update! m :sum inc)
                    (println (get m :paid) (get m :limit) (get m :sum))"""

        self.assertEqual(self.succeed(self.PAY + edited + self.FOLLOWER, *self.RESUME), ["100 2 1"])

    def test_an_edit_reads_what_its_new_job_has_written(self):
        copy = '(put! m "copy" (get m "a" 0)) (println (get m "copy"))'
        load = """(define-mapreduce load :input (distributed-files "in.jsonl" :format 'json) :output m
                    :map (lambda (r) (emit (get r :k) (get r :n)))) (await (submit-job load))"""
        self.interrupt(self.PAY + copy)

        self.assertEqual(self.succeed(self.PAY + load + copy + self.FOLLOWER + "(submit-job job)", *self.RESUME), ["1"])

    def test_an_edit_of_a_payment_is_refused(self):
        self.interrupt(self.PAY + "(pay 100)")

        for edited in self.PAY + "(pay 200)", self.PAY.replace('"m"', '"other"') + "(pay 100)":
            self.assertIn("no operation was repeated", self.run_once(edited + self.FOLLOWER, *self.RESUME).stderr)

    def test_a_failed_edit_of_a_renamed_file_repeats_no_payment(self):
        self.interrupt(self.PAY + "(pay 100)", "old.fl")
        (self.folder / "old.fl").unlink()
        self.assertEqual(self.run_once(self.PAY + '(pay 100) (pay 1) (throw "typo")' + self.FOLLOWER, *self.RESUME).returncode, 1)

        printed = self.succeed(self.PAY + "(pay 100) (pay 1) (println (get m :paid))" + self.FOLLOWER, *self.RESUME)

        self.assertEqual(printed, ["101"])

    def test_a_transient_actor_receives_its_messages_again(self):
        text = self.PAY + """(define-distributed-actor rate :state 1 (receive ((set n) (become n)) ((show to) (! to state))))
                             (define a (spawn-actor 'rate)) (! a (set 7)) (pay (await (? a show)))
                             (println (await (? a show)) (get m :paid))"""
        self.interrupt(text)

        self.assertEqual(self.succeed(text + self.FOLLOWER, *self.RESUME), ["7 7"])

    CASHIER = PAY + """(define-distributed-actor cashier :state 0
                         (receive ((charge n) (pay n)) ((settle n to) (pay n) (! to n))
                                  ((order n) (! (self) (charge n)) (send-after "1 ms" (self) (idle))) ((idle) nil)
                                  ((show to) (! to (get m :paid)))))
                       (define a (spawn-actor 'cashier)) """

    def test_a_transient_actor_does_not_repeat_its_writes(self):
        text = self.CASHIER + """(! a (order 100)) (! a (charge 20))
                                 (println (await (? a (settle 3)))) (await (? a show)) (println (await (? a show)))"""
        self.interrupt(text)

        self.assertEqual(self.succeed(text + self.FOLLOWER, *self.RESUME), ["3", "123"])

    def test_a_transient_actor_stores_no_part_of_its_state(self):
        text = self.PAY + """(define bell (distributed-queue "bell")) (define-distributed-actor till :state 0
                               (receive ((add n) (become (+ state n))) ((flush) (pay state) (become 0))
                                        ((save to) (put! m :left state) (! to state)) ((ring) (enqueue! bell 1))))
                             (define a (spawn-actor 'till)) (! a (add 5)) (! a flush) (await (? a save))
                             (send-after "1 ms" a ring) (dequeue! bell {:wait 600000}) (put! m :sent true) """
        self.interrupt(text)

        printed = self.succeed(text + "(println (await (? a save)) (get m :paid))" + self.FOLLOWER, *self.RESUME)

        self.assertEqual(printed, ["0 5"])

    def test_a_new_file_is_read_although_it_starts_like_another(self):
        text = """(define-stream-processor job :source (distributed-files "*.txt" :format 'text :follow true) :sink (stdout))"""

        def arrive(name, content):
            (self.folder / "draft").write_text(content)
            (self.folder / "mon.txt").unlink(missing_ok=True)
            (self.folder / "draft").rename(self.folder / name)
            return self.succeed(text, *self.RESUME)

        printed = [arrive("mon.txt", "apple\n"), arrive("mon-2.txt", "apple\npear\n"), arrive("wed.txt", "apple\npear\n")]

        self.assertEqual(printed, [["apple"], ["apple", "pear"], ["apple", "pear"]])

    def kill_and_run_again(self, calls):
        text = self.CASHIER + calls + """(put! m :sent true) (println (get m :paid))
          (dequeue! (distributed-queue "empty") {:wait 600000})"""
        (self.folder / "job.fl").write_text(text)
        command = [harness.WEIR, "run", "job.fl", "--state", "state"]
        lines = []
        for _ in range(2):
            with subprocess.Popen(command, cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as running:
                lines.append(running.stdout.readline() or running.stderr.read())
                running.kill()
        return lines[1]

    def test_a_program_that_ends_does_not_resume_after_a_message_that_may_be_lost(self):
        self.assertIn("may or may not have made its writes", self.kill_and_run_again("(! a (charge 1))"))

    def test_a_reply_shows_that_no_earlier_message_was_lost(self):
        self.assertEqual(self.kill_and_run_again("(! a (charge 1)) (await (? a show))"), "1\n")

    def test_a_directory_that_appears_before_the_first_file_stops_the_stream(self):
        (self.folder / "logs").mkdir()
        (self.folder / "day").mkdir()
        (self.folder / "day/a.txt").write_text("one\n")
        (self.folder / "job.fl").write_text("""(define-stream-processor job :source (distributed-files "logs/*" :follow true)
                                                 :sink (stdout))""")
        stream = serving.Running(harness.WEIR, self.folder, self.folder / "job.fl", "--state", "state", "--checkpoint-interval", "100ms")
        self.addCleanup(stream.stop)
        serving.eventually(lambda: list(self.folder.glob("state/job/*/manifest")), "the stream has started")

        (self.folder / "day").rename(self.folder / "logs/day")

        self.assertEqual(stream.process.wait(timeout=60), 1)

    def test_a_followed_source_has_the_format_of_its_job(self):
        (self.folder / "in.csv").write_text('\nn;m\n"1\n";x\n\n;\n2;y\n')
        (self.folder / "in.jsonl").write_text('{"n": 1}\n{"n": 2}')
        text = '(define-stream-processor job :source (distributed-files "%s" :follow true) %s (map (lambda (r) [(get r :n)])))'

        for source, expected in [(("in.jsonl", ""), ["[1]", "[2]"]),
                                 (("in.csv", ':format (csv :header true :separator ";")'), ['["1\\n"]', '["2"]'])]:
            self.assertEqual(self.succeed(text % source, "--until-idle", "100ms"), expected)

    def test_a_line_that_grows_after_a_drain_stops_the_stream(self):
        text = """(define-stream-processor job :source (distributed-files "in.txt" :format 'text :follow true) :sink (stdout))"""

        def append(more):
            with open(self.folder / "in.txt", "a") as file:
                file.write(more)
            return self.run_once(text, *self.RESUME, "--drain")

        self.assertEqual([append(more).stdout for more in ("one", "\ntw")], ["one\n", "tw\n"])
        self.assertIn("has grown since", append("o\n").stderr)

    def test_a_drain_fails_at_input_that_it_cannot_read(self):
        text = '(define-stream-processor job :source (distributed-files "%s" :format (csv :header true) :follow true) (filter :n))'
        (self.folder / "cut.csv.gz").write_bytes(gzip.compress("\n".join(["n", *map(str, range(20_000))]).encode())[:-1000])
        (self.folder / "returns.csv").write_bytes(b"n\r1\r2\r")

        for name, message in ("cut.csv.gz", "cannot drain"), ("returns.csv", "carriage returns"):
            self.assertIn(message, " ".join(self.run_once(text % name, "--until-idle", "100ms", "--drain").stderr.split()))

    def test_an_export_that_overlaps_the_last_one_stops_the_stream(self):
        def export(first):
            (self.folder / "new").write_text("".join(f'{{"n": {n}}}\n' for n in range(first, first + 1000)))
            (self.folder / "new").rename(self.folder / "in.jsonl")
            return self.run_once(self.FOLLOWER, *self.RESUME)

        self.assertEqual(export(1).returncode, 0)
        self.assertIn("repeats records", " ".join(export(101).stderr.split()))

    def test_a_result_with_an_emptied_part_is_refused(self):
        self.succeed("""(define-dataflow a (source s (distributed-files "in.jsonl")) (sink s (distributed-path "out" :format 'json)))""")
        for part in self.folder.glob("out/part-*"):
            part.write_text("")

        done = self.run_once("""(define-dataflow b (source s (distributed-files "out" :format 'json)) (sink s (stdout)))""")

        self.assertIn("bytes that its _SUCCESS lists", " ".join(done.stderr.split()))

    def test_a_drain_reads_a_last_line_without_a_newline(self):
        (self.folder / "in.csv").write_text("n\n1\n2")
        text = """(define-stream-processor job :source (distributed-files "in.csv" :format (csv :header true) :follow true)
                    :sink (distributed-path "out" :format 'json) (filter :n))"""

        self.succeed(text, "--until-idle", "100ms", "--drain")

        self.assertEqual(self.numbers(), ["1", "2"])

    def test_a_seed_keeps_a_persistent_queue(self):
        reservation = self.enterContext(socket.socket())
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reservation.bind(("127.0.0.1", 0))
        port = reservation.getsockname()[1]
        text = f"""(cluster:join "shop" :seeds ["127.0.0.1:{port}"] :gossip-port {port})
                   (define q (distributed-queue "q" :durability 'persistent)) """
        self.succeed(text + "(enqueue! q 7)")

        self.assertEqual(self.succeed(text + "(println (dequeue! q))"), ["7"])

    def test_a_job_that_a_full_ledger_could_not_record_does_not_append_again(self):
        text = """(define-mapreduce load :input (distributed-files "in.jsonl") :output (distributed-queue "q")
                    :map (lambda (line) (emit 1 line)))
                  (define-stream-processor job :source (distributed-files "in.jsonl") :sink (distributed-path "out" :format 'json))
                  (for (_ (range 400)) (await (submit-job load))) (submit-job job)"""
        self.succeed(text, "--state", "state", "--resume", "--quiet")

        refused = self.run_once(text, "--state", "state", "--resume", "--quiet")

        self.assertEqual(refused.returncode, 1)
        self.assertIn("too many batch jobs to record", refused.stderr)
        self.succeed(text, "--state", "state", "--resume", "--quiet", "--allow-duplicates")

    def test_a_corrected_batch_job_and_its_readers_run_again(self):
        text = """(define-mapreduce scale :input (distributed-files "in.jsonl" :format 'json)
                    :output (distributed-path "a" :format 'json :overwrite true)
                    :map (lambda (record) (emit "n" (* %d (get record :n)))))
                  (define-mapreduce report :input (distributed-files "a" :format 'json) :output (distributed-path "b" :overwrite true)
                    :map (lambda (record) (emit "n" (get record :value))))
                  (define-stream-processor job :source (distributed-files "in.jsonl") :time :at
                    :sink (distributed-path "out" :format 'json) (filter :n))
                  (submit-job scale) (println (job:get-results (submit-job report))) (submit-job job)"""

        printed = [self.succeed(text % factor, "--state", "state", "--resume") for factor in (1, 2, 1)]

        self.assertEqual(printed, [['[["n" 1]]'], ['[["n" 2]]'], ['[["n" 1]]']])


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


class WithoutMarkers(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return harness.nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--allow-hosts", "127.0.0.1"])

    def test_the_catalog_remembers_the_writer_of_a_web_hook(self):
        server = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        server.bodies = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        source = pathlib.Path(self.write("in.jsonl", '{"at": 1767225600000}\n'))
        text = f"""(define-stream-processor hook :source (distributed-files "{source}" :follow true) :time :at
                     :sink (http-sink "http://127.0.0.1:{server.server_port}/") (filter :at))"""
        job = self.submit("hook.fl", text)
        serving.eventually(lambda: server.bodies, "the record arrives")
        self.cancel(job)

        done = self.weir("submit", self.write("renamed.fl", text), check=False)

        self.assertIn(f"{job} has already written the same input", done.stderr)
        self.assertEqual(len(server.bodies), 1)

    def test_an_edited_replacement_sends_only_its_new_messages(self):
        source = self.write("empty.jsonl", "")
        text = f"""(define m (distributed-map "paid")) (define (pay n) (update! m "sum" (lambda (sum) (+ (or sum 0) n)))) %s
                   (define-stream-processor idle :source (distributed-files "{source}" :follow true) :sink (stdout) (filter :n))"""

        def paid():
            return serving.request(self.alive().http, "GET", "/v1/maps/paid/sum").json

        self.submit("pay.fl", text % "(pay 100)")
        serving.eventually(lambda: paid() == 100, "the payment is made")

        failed = self.weir("submit", self.write("pay.fl", text % '(pay 100) (pay 1) (throw "typo")'), "--replace", check=False)
        self.weir("submit", self.write("pay.fl", text % "\n(pay 100) (pay 1)"), "--replace")

        self.assertEqual((failed.returncode, paid()), (1, 101))
