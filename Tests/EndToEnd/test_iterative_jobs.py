"""A program runs a job with parameters many times, and a restart repeats no finished round."""
import contextlib
import json
import pathlib
import subprocess
import tempfile
import unittest

import harness
import nodes
from limits import WAIT_SECONDS


def doubling(folder, overwrite="false"):
    """A job that doubles the number of the previous round, and counts the result."""
    return f"""(define (folder n) {folder})
        (define-mapreduce (double n)
          :input (distributed-files (folder (dec n)) :format 'json)
          :output (distributed-path (folder n) :format 'json :overwrite {overwrite})
          :map (lambda ({{:key name :value x}}) (increment-counter :total (* 2 x)) (emit name (* 2 x))))"""


def value_in(folder):
    return json.loads(b"".join(part.read_bytes() for part in pathlib.Path(folder).glob("part-*")))["value"]


SEPARATE = doubling('(if (= n 0) "start" (str "round-" n))')
ALTERNATING = doubling('(if (= n 0) "start" (str "side-" (mod n 2)))', "true")
BY_COUNTERS = """(define (go n) (if (< (get (job:counters (submit-job (double n))) :total) 32) (go (inc n)) n))
                 (println "rounds" (go 1))"""
BY_RESULTS = '(println "values" (for (n (range 1 6)) (get (first (job:get-results (submit-job (double n)))) :value)))'
START = '{"key": "a", "value": 1}\n'


class Parameters(harness.WithDirectory):
    def setUp(self):
        self.write("start/part-0", START)

    def test_counters_end_a_loop_in_one_process_and_in_several(self):
        for options in ([], ["--processes", "2"]):
            self.assertEqual(self.printed(SEPARATE + BY_COUNTERS, "--overwrite", *options), ["rounds 5"])

    def test_functions_capture_the_results_of_an_earlier_job(self):
        program = SEPARATE + """(define-mapreduce (add rows) :input (distributed-files "start" :format 'json) :output (stdout)
            :map (lambda (row) (emit "sum" (+ (get row :value) (get (first rows) :value)))))
            (await (submit-job (add (job:get-results (submit-job (double 1))))))"""

        self.assertEqual(self.printed(program, "--overwrite", "--processes", "2"), ["sum\t3"])

    def test_the_advice_about_a_closure_over_results_works(self):
        program = SEPARATE + """(define-mapreduce (add f) :input (distributed-files "start" :format 'json) :output (stdout)
            :map (lambda (row) (emit "count" (f))))
            (define (counter rows) (lambda () (count rows)))
            (let ((results (job:get-results (submit-job (double 1))))) (await (submit-job (add (counter ROWS)))))"""

        self.assertIn("capture (concat results)", self.run_program(program.replace("ROWS", "results"), "--overwrite").stderr)
        self.assertEqual(self.printed(program.replace("ROWS", "(concat results)"), "--overwrite"), ["count\t1"])

    def test_a_dataflow_has_parameters(self):
        program = """(define-dataflow (scale factor) (source rows (distributed-files "start" :format 'json))
            (flow scaled rows (map (lambda (row) {:x (* factor (get row :value))}))) (sink scaled (stdout :format 'json)))
            (for (factor [3 4]) (await (submit-job (scale factor))))"""

        self.assertEqual(self.printed(program), ['{"x":3}', '{"x":4}'])

    def test_replaced_results_are_not_read(self):
        for reading in ("(job:get-results one)", "early"):
            program = """(let ((one (submit-job (double 1))) (early (job:get-results one)))
                           (for (n [2 3]) (await (submit-job (double n)))) (println (get (first READING) :value)))"""
            program = program.replace("READING", reading)

            self.assertIn("give each job its own directory", self.run_program(ALTERNATING + program).stderr)
            self.assertEqual(self.printed(SEPARATE + program, "--overwrite"), ["2"])

    def test_mistakes_are_found_before_anything_runs(self):
        stream = '(define-stream-processor (s x) :source (kafka-topic x)) (submit-job (s "a"))'
        for program, message in [(SEPARATE, "runs only if the program submits it"), (SEPARATE + "(submit-job double)", "must be called"),
                                 (SEPARATE + "(submit-job (double))", "takes 1 argument"), (stream, "only a batch job")]:
            done = self.run_program(program)

            self.assertEqual(done.returncode, 2, done.stderr)
            self.assertIn(message, done.stderr)

    def test_an_invalid_option_is_an_error_of_the_call(self):
        program = """(define-mapreduce (copy n) :input (distributed-files "start") :output (stdout) :map (lambda (x) (emit x 1))
            :partitions n) (println (try (submit-job (copy 0)) (catch e (get e :error))))"""

        self.assertEqual(self.printed(program), ["invalid-argument"])

    def test_a_defined_call_is_explained(self):
        self.assertIn("round-7", self.run_program(SEPARATE + "(define one (double 7)) (submit-job one)", command="explain").stdout)

    def test_a_job_that_no_definition_calls_is_reported(self):
        for command, options in [("explain", []), ("check", ["--combiner"]), ("sim", [])]:
            self.assertIn("(define example (double", self.run_program(SEPARATE + BY_COUNTERS, *options, command=command).stderr)

    def test_a_resumed_stream_reads_only_the_results_of_its_own_round(self):
        program = """(define-mapreduce (mark n) :input (distributed-files "start") :output (distributed-path "marked")
              :map (lambda (_line) (emit "n" n)))
            (println (job:get-results (submit-job (mark (parse-int (param "n"))))))
            (define-stream-processor s :time :value :source (distributed-files "start" :format 'json) :sink (stdout) (filter nil?))
            (await (submit-job s))"""
        self.printed(program, "-D", "n=1", "--state", "state")
        self.assertEqual(self.printed(program, "-D", "n=2", "--state", "state", "--resume"), ['[["n" 2]]'])
        self.printed(program, "-D", "n=500", "--overwrite")

        self.assertEqual(self.printed(program, "-D", "n=2", "--state", "state", "--resume", "--overwrite"), ['[["n" 2]]'])


class Restarts(unittest.TestCase):
    def restarted(self, program, start="start", commit=5):
        """Kills the node when a round has committed, and returns the job's result after the restart."""
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.chdir(directory))
        (directory / start).mkdir()
        (directory / start / "part-0").write_text(START)
        node = nodes.Node(harness.WEIR, directory / "node")
        node.begin({"WEIR_FAILPOINT": f"batch-committed:{commit}"})
        self.addCleanup(node.stop)
        node.wait_until_ready()
        job = json.loads(node.request("POST", "/v1/jobs", json.dumps({"source": program}))[1])["id"]
        node.process.wait(10 * WAIT_SECONDS)
        node.kill()
        (directory / "killed").touch()
        node.start()
        subprocess.run([harness.WEIR, "job", job, "--wait", "--server", node.http], capture_output=True, timeout=WAIT_SECONDS)
        result = json.loads(node.request("GET", f"/v1/jobs/{job}")[1])["result"]
        return result | {"runs": sum(bool(job["input"]) for job in result["jobs"])}

    def test_finished_rounds_return_their_counters_and_results(self):
        for loop, line in [(BY_COUNTERS, "rounds 5"), (BY_RESULTS, "values [2 4 8 16 32]")]:
            result = self.restarted(SEPARATE + loop)

            self.assertEqual((result["lines"][-1], result["runs"]), (line, 1))

    def test_rounds_in_reused_directories_are_not_repeated(self):
        result = self.restarted(ALTERNATING + BY_COUNTERS)

        self.assertEqual((result["lines"][-1], result["runs"]), ("rounds 5", 1))
        self.assertEqual(value_in("side-1"), 32)

    def test_replaced_results_are_computed_again(self):
        self.assertEqual(self.restarted(ALTERNATING + BY_RESULTS)["lines"][-1], "values [2 4 8 16 32]")

    def test_a_round_whose_input_was_overwritten_is_not_repeated(self):
        result = self.restarted(doubling('(str "side-" (mod n 2))', "true") + BY_RESULTS, start="side-0")

        self.assertIn("the program has overwritten its input", result["failure"])

    def test_an_overwritten_input_is_recognised_by_its_wildcard(self):
        program = doubling('(str "side-" (mod n 2))', "true").replace("(folder (dec n))", '(str (folder (dec n)) "*/part-*")')

        self.assertIn("the program has overwritten its input", self.restarted(program + BY_RESULTS, start="side-0")["failure"])

    def test_a_printing_job_is_not_repeated_on_overwritten_input(self):
        printing = """(define-mapreduce show :input (distributed-files "side-0" :format 'json) :output (stdout)
            :map (lambda (row) (emit "start" (get row :value)))) (await (submit-job show))"""

        result = self.restarted(doubling('(str "side-" (mod n 2))', "true") + printing + BY_COUNTERS, start="side-0")

        self.assertIn("job show must run again, but the program has overwritten its input", result["failure"])

    def test_rounds_run_again_after_an_argument_has_changed(self):
        program = SEPARATE.replace("(double n)", "(double n _token)")

        result = self.restarted(program + "(for (n (range 1 6)) (await (submit-job (double n (if (= n 3) (uuid) 0)))))")

        self.assertEqual(result["runs"], 3)

    @harness.long_test
    def test_many_rounds_are_recorded(self):
        program = SEPARATE.replace("(* 2 x)", "(inc x)") + BY_COUNTERS.replace("32", "1001")

        result = self.restarted(program, commit=1000)

        self.assertEqual(value_in("round-1000"), 1001)
        self.assertIsNone(result.get("failure"))
        self.assertLess(pathlib.Path("round-999/_SUCCESS").stat().st_mtime, pathlib.Path("killed").stat().st_mtime)
