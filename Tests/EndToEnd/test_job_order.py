"""Jobs of one program are ordered by what they write and read."""
import json
import signal
import subprocess
import tempfile

import broker
import harness
import serving


def chain(home, read="between", submissions="(submit-job one) (submit-job two)"):
    """Job one multiplies the count of each word by the parameter weight, and job two copies its output."""
    return f"""
        (define weight (parse-int (param "weight")))
        (define-mapreduce one :input (distributed-files "{home}/in.txt")
          :output (distributed-path "{home}/between" :format 'json :overwrite true)
          :map (lambda (line) (emit line (quot (* weight weight) weight)))
          :reduce (lambda (word weights) (emit word (sum weights))))
        (define-mapreduce two :input (distributed-files "{home}/{read}" :format 'json)
          :output (distributed-path "{home}/result" :overwrite true)
          :map (lambda (pair) (emit (get pair :key) (get pair :value))))
        {submissions}"""


class WithHome:
    def setUp(self):
        self.home = self.write(f"{self._testMethodName}/in.txt", "a\na\n").parent

    def result(self):
        return "".join(part.read_text() for part in (self.home / "result").glob("part-*")).split()


class Results(harness.WithDirectory):
    def test_codes_in_text_output_stay_text(self):
        self.write("codes.txt", "007\n+49\n7\n")
        program = """(define-mapreduce codes :input (distributed-files "codes.txt") :output (distributed-path "out")
                       :map (lambda (line) (emit line 1)))
                     (for ([code _] (job:get-results (submit-job codes))) (println [code]))"""
        self.assertEqual(sorted(self.printed(program)), ['["+49"]', '["007"]', '["7"]'])


class Batches(WithHome, harness.WithDirectory):
    def test_a_job_reads_the_output_of_this_run_under_any_spelling_of_its_path(self):
        (self.home / "link").symlink_to("between")
        for weight, read in enumerate(["between", "./x/../between/", "betw*/part-*", "link"], 1):
            (self.home / "x").mkdir(exist_ok=True)
            self.printed(chain(self.home, read), "-D", f"weight={weight}")
            self.assertEqual(self.result(), ["a", str(2 * weight)], read)

    def test_a_table_is_read_after_the_job_that_writes_it(self):
        lookup = f"""
            (define weights (table (distributed-files "{self.home}/between" :format 'json) :key :key))
            (define-mapreduce three :input (distributed-files "{self.home}/in.txt") :output (stdout)
              :map (lambda (word) (emit word (get (lookup weights word) :value))))
            (submit-job one) (submit-job three)"""
        for weight in (1, 2):
            self.assertEqual(self.printed(chain(self.home, submissions=lookup), "-D", f"weight={weight}"), [f"a\t{2 * weight}"] * 2)

    def test_a_job_does_not_start_if_the_writer_of_its_input_fails(self):
        self.printed(chain(self.home), "-D", "weight=1")
        for part in (self.home / "result").glob("part-*"):
            part.unlink()

        done = self.run_program(chain(self.home), "-D", "weight=0")

        self.assertNotEqual(done.returncode, 0)
        self.assertIn("it was not started", done.stderr)
        self.assertEqual(self.result(), [])

    def test_a_reader_that_is_submitted_before_the_writer_gets_a_warning(self):
        self.printed(chain(self.home), "-D", "weight=1")

        done = self.run_program(chain(self.home, submissions="(submit-job two) (submit-job one)"), "-D", "weight=5")

        self.assertIn("submit the writer first", done.stderr)
        self.assertEqual(self.result(), ["a", "2"])

    def test_incomplete_output_is_refused(self):
        self.printed(chain(self.home), "-D", "weight=1", "--parallelism", "1")
        reader = chain(self.home, submissions="(submit-job two)")
        success = self.home / "between/_SUCCESS"
        self.assertNotIn("_SUCCESS", self.run_program(reader, "-D", "weight=1").stderr)

        success.write_text(success.read_text().replace('"parts":', '"parts":1'))
        self.assertRegex(self.run_program(reader, "-D", "weight=1").stderr, "part files that its _SUCCESS lists.*:allow-partial")
        success.unlink()
        self.assertRegex(self.run_program(reader, "-D", "weight=1").stderr, "has part files but no _SUCCESS.*:allow-partial")


class OnThreeNodes(WithHome, harness.WithCluster):
    def test_a_job_reads_the_output_of_this_run(self):
        for weight in (1, 2):
            self.weir("submit", self.write("chain.fl", chain(self.home)), "-D", f"weight={weight}", "--wait")
            self.assertEqual(self.result(), ["a", str(2 * weight)])


class ChainedStreams(harness.WithDirectory):
    PROGRAM = """
        (define-stream-processor counts :source (kafka-topic "views") :sink (kafka-topic "counts" :format 'json) :time :ts
          (window (tumbling-window "1 min") (group-by :page (aggregate :n (count)))))
        (define-stream-processor totals :source (kafka-topic "counts") :time :window-start
          (window (tumbling-window "1 d") (group-by :page (aggregate :n (sum :n)))))
        (submit-job totals) (submit-job counts)"""

    def setUp(self):
        self.address = self.enterContext(broker.Broker(self.enterContext(tempfile.TemporaryDirectory()))).address
        for topic in ("views", "counts"):
            broker.create_topic(self.address, topic, 1)
        views = "".join(json.dumps({"page": "home", "ts": 1_700_000_000_000 + 20_000 * n}) + "\n" for n in range(10))
        subprocess.run(["kcat", "-P", "-b", self.address, "-t", "views"], input=views, text=True, check=True)
        self.options = ["-D", f"kafka.brokers={self.address}", "--drain"]

    def test_idle_streams_are_drained_upstream_first(self):
        lines = self.printed(self.PROGRAM, *self.options, "--until-idle", "300ms", "--state", "idle")

        self.assertEqual([json.loads(line)["n"] for line in lines], [10])

    def test_a_signal_drains_streams_upstream_first(self):
        command = [harness.WEIR, "run", self.write("chained.fl", self.PROGRAM), *self.options]
        consume = ["kcat", "-C", "-b", self.address, "-t", "counts", "-e", "-q"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            try:
                serving.eventually(lambda: subprocess.run(consume, capture_output=True, check=False).stdout, "a window has closed")
            finally:
                process.send_signal(signal.SIGTERM)
            lines = process.stdout.readlines()

        self.assertEqual([json.loads(line)["n"] for line in lines], [10])
