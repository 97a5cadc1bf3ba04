"""Guarantees in docs/jobs and the connector pages that no other test checks with the binary."""
import json
import os

import harness


def count_lines(source, sink="(stdout)"):
    return f"""(define-mapreduce count-lines :input {source} :output {sink} :partitions 3
                 :map (lambda (line) (emit line 1)) :reduce (lambda (line ones) (emit line (sum ones))))"""


class Guarantees(harness.WithDirectory):
    def test_success_lists_every_part_file(self):
        self.write("words.txt", "".join(f"word{number}\n" for number in range(100)))
        self.printed(count_lines('(distributed-files "words.txt")', '(distributed-path "listed" :durable true)'))
        manifest = (self.directory / "listed/_SUCCESS").read_text()
        parts = list((self.directory / "listed").glob("part-*"))
        self.assertTrue(json.loads(manifest))
        self.assertEqual(sum(len(part.read_text().splitlines()) for part in parts), 100)
        self.assertEqual([part.name for part in parts if part.name not in manifest], [])

    def test_overwrite_spares_a_directory_with_other_files(self):
        self.write("one.txt", "a\n")
        notes = self.write("mine/notes.txt", "keep")
        done = self.run_program(count_lines('(distributed-files "one.txt")', '(distributed-path "mine" :overwrite true)'))
        self.assertNotEqual(done.returncode, 0)
        self.assertEqual(notes.read_text(), "keep")

    def test_a_hard_link_is_read_again_but_a_symbolic_link_is_not(self):
        original = self.write("links/a.txt", "a\n")
        os.link(original, original.with_name("hard.txt"))
        original.with_name("soft.txt").symlink_to(original)
        self.assertEqual(self.printed(count_lines('(distributed-files "links/*.txt")')), ["a\t2"])

    def test_generated_records_do_not_depend_on_the_parallelism(self):
        program = count_lines("(generate :kind 'words :records 2000 :seed 7)")
        first, second = (sorted(self.printed(program, "--parallelism", threads)) for threads in ("1", "3"))
        self.assertTrue(first)
        self.assertEqual(first, second)

    def test_json_integers_beyond_64_bits_are_distinct_keys(self):
        keys = [str(2**64 - 2), str(2**64 - 1)]
        self.write("large.json", "".join(f'{{"id": {key}}}\n' for key in keys))
        program = """(define-mapreduce ids :input (distributed-files "large.json" :format 'json) :output (stdout)
                       :map (lambda (record) (emit (get record :id) 1)) :reduce (lambda (id ones) (emit id (sum ones))))"""
        self.assertEqual(sorted(self.printed(program)), [f"{key}\t1" for key in keys])

    def test_a_kafka_password_is_not_shown_in_a_plan(self):
        program = """(define-stream-processor copy :sink (stdout)
                       :source (kafka-topic "in" :brokers "127.0.0.1:9092"
                                 :properties {"security.protocol" "sasl_plaintext" "sasl.mechanism" "PLAIN"
                                              "sasl.username" "weir" "sasl.password" "not-to-be-shown"}))"""
        done = self.run_program(program, command="explain")
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertNotIn("not-to-be-shown", done.stdout + done.stderr)
