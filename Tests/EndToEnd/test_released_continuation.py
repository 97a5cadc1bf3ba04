"""Later versions continue an unfinished local run, read its text result, and resume among microseconds.

To record the data again, run this file with WEIR set to the binary and PYTHONPATH set to scripts/.
"""
import json
import pathlib
import subprocess
import tarfile
import tempfile

import harness
import serving
from test_released_rounds import weir

ARCHIVE = harness.ROOT / "Tests/Released/continuation/data.tar.xz"
ROW_COUNT = 6_000
FILES = {
    "once.txt": "3.10\nC:\\tmp\n",
    "in.jsonl": "1\n",
    "job.fl": """(define runs (distributed-map "runs"))
(update! runs :n (lambda (n) (inc (or n 0))))
(define-mapreduce words :input (distributed-files "once.txt") :output (distributed-path "words") :map (lambda (line) (emit line 1)))
(println (get runs :n) (job:get-results (submit-job words)))
(define-stream-processor job :source (distributed-files "in.jsonl" :follow true) :sink (distributed-path "job" :format 'json))
(submit-job job)
""",
    "times.fl": """(define-stream-processor times
  :source (distributed-files "times.parquet" :format 'parquet) :sink (distributed-path "times" :format 'json)
  (filter (lambda (_) (>= (count (map inc (range (parse-int (param "work" "0"))))) 0)))
  (map :t))
""",
}
EDITED = ARCHIVE.with_name("edited.tar.xz")
PAYMENT = """(define paid (distributed-map "paid")) (update! paid :n (lambda (n) (inc (or n 0)))) (println (get paid :n))
(define-dataflow job (source all (distributed-files "in.jsonl" :follow true))
  (sink all (distributed-path "left" :format 'json)) (sink all (distributed-path "right" :format 'json)))
"""
CLAIMED = ARCHIVE.with_name("claimed.tar.xz")
CLAIM = """(define items (distributed-queue "items")) (enqueue! items 1) (enqueue! items 2)
(define-stream-processor job :source items :sink (distributed-path "job" :format 'json))
"""
STATE = ["--state", "state", "--resume"]


def written(folder, name):
    return [json.loads(line) for part in sorted(folder.glob(f"{name}/part-*")) for line in part.read_text().splitlines()]


class ReleasedContinuation(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(cls.directory)

    def test_a_stopped_program_repeats_neither_its_write_nor_its_jobs(self):
        self.write("in.jsonl", "1\n2\n")

        printed = weir(self.directory, "run", "job.fl", *STATE, "--until-idle", "200ms")

        self.assertEqual(printed, [r'1 [["3.10" 1] ["C:\\tmp" 1]]'])
        self.assertEqual(written(self.directory, "job"), [1, 2])

    def test_a_stream_resumes_inside_a_file_with_microseconds(self):
        self.assertIn(len(written(self.directory, "times")), range(1, ROW_COUNT))

        weir(self.directory, "run", "times.fl", *STATE)

        self.assertEqual(sorted(written(self.directory, "times")), [float(f"{number}.001") for number in range(ROW_COUNT)])


class ReleasedEdit(harness.WithDirectory):
    def test_an_edited_program_does_not_repeat_its_write(self):
        with tarfile.open(EDITED) as archive:
            archive.extractall(self.directory)
        self.write("job.fl", "\n" + PAYMENT)

        printed = weir(self.directory, "run", "job.fl", *STATE, "--until-idle", "200ms")

        self.assertEqual((printed, written(self.directory, "left"), written(self.directory, "right")), (["1"], [1], [1]))


class ReleasedClaim(harness.WithDirectory):
    def test_a_killed_stream_reads_the_items_that_it_had_claimed(self):
        with tarfile.open(CLAIMED) as archive:
            archive.extractall(self.directory)

        weir(self.directory, "run", "job.fl", *STATE, "--until-idle", "200ms")

        self.assertEqual(written(self.directory, "job"), [1, 2])


def record_claim(folder):
    (folder / "job.fl").write_text(CLAIM)
    with subprocess.Popen([harness.WEIR, "run", "job.fl", *STATE, "--checkpoint-interval", "1h"], cwd=folder) as running:
        status = folder / "state/job/status"
        serving.eventually(lambda: status.exists() and "input-records 2" in status.read_text(), "the items are read")
        running.kill()
    subprocess.run(["tar", "--owner=0", "--group=0", "--numeric-owner", "-cJf", CLAIMED, "."], cwd=folder, check=True)


def record_edit(folder):
    (folder / "in.jsonl").write_text("1\n")
    (folder / "job.fl").write_text(PAYMENT)
    with subprocess.Popen([harness.WEIR, "run", "job.fl", *STATE, "--checkpoint-interval", "1h"], cwd=folder) as running:
        status = folder / "state/job/status"
        serving.eventually(lambda: status.exists() and "input-records 1" in status.read_text(), "the record is read")
        running.terminate()
    subprocess.run(["tar", "--owner=0", "--group=0", "--numeric-owner", "-cJf", EDITED, "."], cwd=folder, check=True)


def record(folder):
    for name, text in FILES.items():
        (folder / name).write_text(text)
    weir(folder, "sql", f"COPY (SELECT make_timestamp(i * 1000 + 1) AS t FROM range({ROW_COUNT}) r(i)) TO 'times.parquet'")
    for name, options in ("job", []), ("times", ["-Dwork=100000"]):
        command = [harness.WEIR, "run", f"{name}.fl", *STATE, "--checkpoint-interval", "20ms", "--parallelism", "1", *options]
        with subprocess.Popen(command, cwd=folder) as running:
            serving.eventually(lambda name=name: written(folder, name), "a part is committed")
            running.terminate()
    (folder / "once.txt").unlink()
    ARCHIVE.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "--owner=0", "--group=0", "--numeric-owner", "-cJf", ARCHIVE, "."], cwd=folder, check=True)


if __name__ == "__main__":
    for recorder in record, record_edit, record_claim:
        with tempfile.TemporaryDirectory() as directory:
            recorder(pathlib.Path(directory))
