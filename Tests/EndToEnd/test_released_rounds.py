"""Later versions open the ledger of a job with parameters, and the columns of an empty partitioned result.

To record the data again, run this file with WEIR set to the binary and PYTHONPATH set to scripts/.
"""
import pathlib
import subprocess
import tarfile
import tempfile

import harness
from limits import WAIT_SECONDS

ARCHIVE = harness.ROOT / "Tests/Released/rounds/data.tar.xz"
PROGRAM = """(define-mapreduce (mark n) :input (distributed-files "once.txt") :output (distributed-path (str "round-" n))
  :map (lambda (_line) (increment-counter "a b%" n) (emit "n" n)))
(for (n [1 2]) (let ((job (submit-job (mark n)))) (println (job:counters job) (job:get-results job))))
(define-stream-processor s :time :t :source (distributed-files "in.json") :sink (stdout) (filter nil?))
(await (submit-job s))
"""
RUN = ["run", "job.fl", "--state", "state", "--resume"]


def weir(folder, *arguments):
    done = subprocess.run([harness.WEIR, *arguments], cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


class ReleasedRounds(harness.WithDirectory):
    def setUp(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

    def test_finished_rounds_keep_their_counters_without_their_input(self):
        self.assertEqual(weir(self.directory, *RUN), [f'{{"a b%" {n}}} [["n" {n}]]' for n in (1, 2)])

    def test_an_empty_result_keeps_its_columns(self):
        self.assertEqual(weir(self.directory, "sql", "--format", "csv", "FROM 'empty'"), ["id,day"])


def record(folder):
    for name, text in [("job.fl", PROGRAM), ("once.txt", "a\n"), ("in.json", '{"t": 1}\n')]:
        (folder / name).write_text(text)
    weir(folder, *RUN)
    weir(folder, "sql", "COPY (SELECT 1 AS id, DATE '2024-03-05' AS day WHERE false) TO 'empty' (FORMAT parquet, PARTITION_BY (day))")
    (folder / "once.txt").unlink()
    ARCHIVE.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "--owner=0", "--group=0", "--numeric-owner", "-cJf", ARCHIVE, "."], cwd=folder, check=True)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(pathlib.Path(directory))
