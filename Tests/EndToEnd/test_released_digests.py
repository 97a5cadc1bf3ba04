"""Resumes the checkpoint of Tests/Released/file-digests, which running this file has recorded."""

import json
import pathlib
import subprocess
import tarfile
import tempfile
import uuid

import harness
import test_released_state as released

ARCHIVE = harness.ROOT / "Tests/Released/file-digests/data.tar.xz"
SCRIPT = """CREATE TABLE t (id UUID) WITH (path = 'input.jsonl', follow = true);
COPY (SELECT DISTINCT id FROM t) TO 'out' (format = 'json');
"""


def append(folder, numbers, spell):
    with (folder / "input.jsonl").open("a") as file:
        file.writelines(json.dumps({"id": spell(str(uuid.UUID(int=0xABC000 + number)))}) + "\n" for number in numbers)


class FileDigests(harness.WithDirectory):
    def extract(self, name):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory / name)
        return self.directory / name

    def test_the_state_has_one_spelling_of_each_uuid(self):
        folder = self.extract("spelling")
        append(folder, range(201), str.lower)

        released.run(folder, "job.sql")

        self.assertEqual(len(released.records(folder, "out/part-*")), 201)

    def test_the_stored_digest_reveals_an_edit(self):
        path = self.extract("edit") / "input.jsonl"
        path.write_text(path.read_text().replace("ABC080", "ABD080"))

        done = subprocess.run([harness.WEIR, "run", "job.sql", *released.STATE, "--until-idle", "300ms"], cwd=path.parent,
                              capture_output=True, text=True, timeout=harness.WAIT_SECONDS, check=False)

        self.assertIn("it was rewritten", done.stderr)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        (pathlib.Path(name) / "job.sql").write_text(SCRIPT)
        append(pathlib.Path(name), range(200), str.upper)
        released.run(pathlib.Path(name), "job.sql")
        recorded.add(name, ".")
