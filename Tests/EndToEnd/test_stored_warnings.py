"""Opens Tests/Released/stored-warnings. Running this file as a program recorded that archive."""
import pathlib
import subprocess
import tarfile
import tempfile

import harness
from limits import WAIT_SECONDS
from systems import FOLLOWED

ARCHIVE = harness.ROOT / "Tests/Released/stored-warnings/data.tar.xz"


def run(folder):
    command = [harness.WEIR, "run", "job.sql", "--state", "state", "--resume", "--until-idle", "200ms"]
    subprocess.run(command, cwd=folder, capture_output=True, timeout=WAIT_SECONDS, check=True)
    return subprocess.check_output([harness.WEIR, "why", "state", "--json"], cwd=folder, text=True)


class StoredWarnings(harness.WithDirectory):
    def test_the_warning_about_lost_input_is_restored(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)

        self.assertIn('"kind":"input"', run(self.directory))


def record(folder):
    def without_owner(entry):
        entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
        return entry

    (folder / "job.sql").write_text(FOLLOWED + "COPY (FROM input) TO 'out' (format = 'json')")
    for text in '{"id":1}\n{"id":2', '{"id":3}\n':
        (folder / "input.jsonl").write_text(text)
        status = run(folder)
    assert '"kind":"input"' in status, status
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tarfile.open(ARCHIVE, "w:xz") as archive:
        for path in folder.iterdir():
            archive.add(path, path.name, filter=without_owner)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="weir-released-") as temporary:
        record(pathlib.Path(temporary))
