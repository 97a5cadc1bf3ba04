"""Opens Tests/Released/sections, which this test records if WEIR_RECORD is `sections`."""
import os
import subprocess
import tarfile

import harness
from limits import WAIT_SECONDS
from systems import FOLLOWED

ARCHIVE = harness.ROOT / "Tests/Released/sections/data.tar.xz"
COMMAND = [harness.WEIR, "run", "job.sql", "--state", "state", "--resume", "--until-idle"]


class ReleasedSections(harness.WithDirectory):
    def resume(self, *options, **variables):
        return subprocess.run([*COMMAND, *options], cwd=self.directory, env=os.environ | variables, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

    def record(self):
        batch = "COPY (SELECT 1 AS n) TO 'once' (format = 'json'); FROM read_json('once/part-*');\n"
        (self.directory / "job.sql").write_text(batch + FOLLOWED + "COPY (FROM input) TO 'out' (format = 'json')")
        for text in '{"id":1}\n{"id":2', '{"id":3}\n':
            (self.directory / "input.jsonl").write_text(text)
            self.resume("200ms")
        (self.directory / "input.jsonl").write_text('{"id":3}\n{"id":4}\n')
        self.resume("5s", "--checkpoint-interval", "100ms", WEIR_FAILPOINT="manifest-written")
        # Only the manifest remains as the record of the batch job.
        (self.directory / "state/job/batch-jobs").unlink()
        ARCHIVE.parent.mkdir(exist_ok=True)
        with tarfile.open(ARCHIVE, "w:xz") as archive:
            archive.add(self.directory, ".")

    def test_the_ledger_and_the_warnings_are_restored_from_sections(self):
        if os.environ.get("WEIR_RECORD") == "sections":
            self.record()
        else:
            with tarfile.open(ARCHIVE) as archive:
                archive.extractall(self.directory)
        newest = max(self.directory.glob("state/job/*/manifest"), key=lambda path: int(path.parent.name.split("-")[1])).read_text()

        self.assertIn("finished in an earlier run", self.resume("200ms").stderr)
        self.assertIn('"kind":"input"', subprocess.check_output([harness.WEIR, "why", "state", "--json"], cwd=self.directory, text=True))
        self.assertIn("\nsavepoint 0\n", newest)
        self.assertIn("\nsection ledger 1 required ", newest)
