"""Tests the reports of scripts/simulate-life with a program that imitates the simulator."""
import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/simulate-life"

# Seed 3 fails if it has the events 2 and 5, seed 4 crashes, and seed 5 has a different trace in each run.
PROGRAM = """#!/usr/bin/env python3
import json, os, sys
if "--list" in sys.argv:
    print(json.dumps({"faults": ["abc example"], "goals": []}))
    sys.exit()
seed, options = int(sys.argv[1]), dict(word.split("=") for word in sys.argv[2:])
events = [number for number in "01234567" if number in options.get("--events", number)]
print(json.dumps({"plan": ["a job"], "events": [f"{number}: kill" for number in events]}))
if seed == 4:
    sys.exit("a trap")
fails = seed == 3 and "2" in events and "5" in events
print(json.dumps({"rule": "nothing is lost" if fails else None, "digest": str(os.getpid() if seed == 5 else 0)}))
"""


class SimulateLife(unittest.TestCase):
    def failure(self, seed, *options):
        with tempfile.TemporaryDirectory() as folder:
            program = pathlib.Path(folder, "program")
            program.write_text(PROGRAM)
            program.chmod(0o700)
            done = subprocess.run([SCRIPT, program, "--first", str(seed), "--seeds", "1", *options], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        return done.stdout

    def test_a_failure_names_its_seed_and_only_the_necessary_events(self):
        self.assertIn("make simulate SEED=3 EVENTS=2,5\n", self.failure(3))

    def test_a_crash_is_a_failure(self):
        self.assertIn("a trap", self.failure(4))

    def test_two_different_traces_are_a_failure(self):
        self.assertIn("a seed has one trace", self.failure(5, "--twice"))

    def test_a_seed_that_fails_without_the_restored_fault_does_not_find_it(self):
        self.assertIn("found 0 of 1", self.failure(3, "--mutants", "1"))
