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
STEPS = [
    "(filter (lambda (r) (>= (get r :a) 2)))",
    """(filter (lambda (r) (or (= (get r :a) "plain") (not (nil? (get r :b))) (and (< 1 (get r :c)) (= (get r :a) (get r :c))))))""",
    "(filter (lambda (r) (get r :a)))",
    "(map (lambda (r) (assoc r :a (* 1000 (get r :b)) :z (- (get r :ts) 0.5))))",
    """(map (lambda (r) (assoc r :c "x" :d (get r :a)))) (filter (lambda (r) (= (get r :d) (get r :b))))""",
    "(map (lambda (r) {:x (get r :a) :y (+ (get r :ts) 1) :w (get r :b)})) (map (lambda (r) (assoc r :z (<= (get r :y) 9))))",
]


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

    def test_the_kernel_and_the_virtual_machine_write_the_same_lines_and_reject_the_same_records(self):
        self.prepare(0)
        generator = random.Random(2)
        texts = [json.dumps(value, ensure_ascii=False) for value in VALUES] + ["1.50", "1e2", "-0", "007", "NaN", "[1, 2]", "1" + 30 * "0"]
        with (self.folder / "input.jsonl").open("w") as file:
            for number in range(30_000):
                if number % 20 == 0:
                    keys, space = generator.choices(["a", "b", "c", "é", "a b"], k=generator.randrange(4)), generator.choice(["", " "])
                members = [f'"{key}":{space}{generator.choice(texts if number % 3 else ["1", "2", "2.5"])}' for key in keys]
                file.write("{" + f",{space}".join([f'"ts":{number - generator.randrange(9_000)}', *members]) + "}\n")

        for steps in STEPS:
            (self.folder / "job.fl").write_text(f"""(define-stream-processor copy :source (distributed-files "input.jsonl") :time :ts
                :sink (distributed-path "out" :format 'json :overwrite true)
                :on-error (dead-letter (distributed-path "rejected" :overwrite true)) {steps})""")
            results = []
            for options in [], ["--no-kernels"]:
                released.weir(self.folder, "run", "job.fl", *options)
                paths = [*self.folder.glob("out/part-*"), *self.folder.glob("rejected/part-*")]
                results.append(sorted(line for path in paths for line in path.read_bytes().splitlines()))
            self.assertGreater(len(results[0]), 1_000, steps)
            self.assertTrue(results[0] == results[1], (steps, sorted(set(results[0]) ^ set(results[1]))[:4]))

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
