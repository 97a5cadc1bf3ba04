"""Opens Tests/Released/batch-ledger. Running this file as a program recorded that archive."""
import pathlib
import subprocess
import tarfile
import tempfile

import harness
from limits import WAIT_SECONDS
from systems import FOLLOWED, batch, stream

ARCHIVE = harness.ROOT / "Tests/Released/batch-ledger/data.tar.xz"


def run(folder):
    command = [harness.WEIR, "run", f"job.{folder.name}", "--state", "state", "--resume", "--until-idle", "200ms"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=WAIT_SECONDS)


class StoredLedger(harness.WithDirectory):
    def test_a_finished_job_is_skipped_although_its_input_is_gone(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        for language in ("fl", "sql"):
            with self.subTest(language):
                done = run(self.directory / language)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertIn("finished in an earlier run", done.stderr)


def record(root):
    programs = {
        "fl": batch("fill", '(distributed-path "t")') + "(await (submit-job fill))" + stream() + "(submit-job live)",
        "sql": "COPY (FROM 'old.jsonl') TO 'one.csv';" + FOLLOWED
               + "COPY (SELECT input.id FROM input LEFT JOIN 'one.csv' o ON o.id = input.id) TO 'out' (format = 'json')",
    }

    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    ARCHIVE.parent.mkdir(exist_ok=True)
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for language, text in programs.items():
            folder = root / language
            folder.mkdir()
            (folder / f"job.{language}").write_text(text)
            (folder / "input.jsonl").write_text('{"id":1}\n')
            (folder / "old.jsonl").write_text('{"id":100}\n')
            run(folder).check_returncode()
            (folder / "old.jsonl").unlink()
            archive.add(folder, language, filter=without_owner)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary))
