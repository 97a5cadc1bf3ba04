"""Streams without state, whose source formats the records for a JSON sink."""

import json
import random
import subprocess

import harness
import test_released_state as released
from limits import WAIT_SECONDS
from serving import eventually

VALUES = [None, True, 0, -7, 2**63 - 1, 1.5, 1e300, -0.0, "", "plain", 'a "b" \\ \n\x01', "é😀", "x" * 300,
          [], [1, [2, {}]], {"a": {"b": None}}]
PROGRAM = """(define-stream-processor copy :source (distributed-files "input.jsonl" {follow})
  :sink (distributed-path "out" :format 'json) :time :ts
  (filter (lambda (r) (= 1 (mod (get r :ts) 2))))
  (map (lambda (r) (if (= 0 (mod (get r :ts) 7)) [(get r :ts)] (assoc r :double (* 2 (get r :ts)))))))"""


class WholeRecords(harness.WithDirectory):
    def prepare(self, count, follow=""):
        """Writes records with changing fields, and returns the lines that the program must write for them."""
        self.folder = self.directory / self.id()
        self.folder.mkdir()
        generator = random.Random(1)
        records = [{"ts": number} | {f"f{field}": generator.choice(VALUES) for field in range(number // 50 % 4)} for number in range(count)]
        lines = (json.dumps(record, ensure_ascii=record["ts"] % 3 == 0) + "\n" for record in records)
        (self.folder / "input.jsonl").write_text("".join(lines))
        (self.folder / "job.fl").write_text(PROGRAM.format(follow=follow))
        results = (record | {"double": 2 * record["ts"]} if record["ts"] % 7 else [record["ts"]] for record in records[1::2])
        return sorted(map(json.dumps, results))

    def written(self):
        return sorted(map(json.dumps, released.records(self.folder, "out/part-*")))

    def test_records_of_any_shape_keep_their_values_and_the_order_of_their_fields(self):
        expected = self.prepare(5_000)

        released.weir(self.folder, "run", "job.fl")

        self.assertEqual(self.written(), expected)

    def test_kills_with_unaligned_checkpoints_lose_and_repeat_no_record(self):
        expected = self.prepare(200_000, ":follow true")
        options = ["--state", "state", "--resume", "--checkpoint-interval", "5ms", "--unaligned-after", "1ms"]

        for _ in range(3):
            known = set(self.folder.glob("state/copy/*/manifest"))
            with subprocess.Popen([harness.WEIR, "run", "job.fl", *options], cwd=self.folder, stderr=subprocess.DEVNULL) as process:
                with (self.folder / "input.jsonl").open("a") as file:
                    file.write('{"ts": 0}\n')
                eventually(lambda known=known: set(self.folder.glob("state/copy/*/manifest")) - known, "a checkpoint completes")
                process.kill()
                process.wait(WAIT_SECONDS)
        released.weir(self.folder, "run", "job.fl", *options, "--until-idle", "300ms")

        self.assertEqual(self.written(), expected)
