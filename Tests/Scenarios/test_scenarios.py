"""Fixed scenarios in the simulation of streams and views (docs/internals/simulation.md)."""
import json
import os
import shlex
import subprocess
import unittest

PROGRAM = os.environ["WEIR_SIMULATOR"]

# A pipeline is a shape, a language, an operation, a source, a sink and a number of workers, and may end with `custom`.
COUNT = "local fl count topic topic 1"
DIVIDED_COUNT = "local fl count topic topic 3"
DIVIDED_COPY = "local sql copy topic topic 3"

# COUNT does not reach these failpoints by itself.
SPECIAL_FAILPOINTS = {
    **{point: (COUNT, f"{point}+killWorkers") for point in ("fence-begun", "marker-read", "sinks-resumed")},
    **{point: (DIVIDED_COUNT, point) for point in ("share-written", "part-delivered", "parts-delivered")},
    "part-committed": ("job sql count topic map 1", "part-committed"),
    "batch-committed": (COUNT, "batch-committed+runReports"),
}


def scenario(pipeline, *steps, logs=""):
    """Returns a test that requires all steps to end, all rules to hold, and the text `logs` to appear in a log."""
    def test(self):
        command = [PROGRAM, "--verbose", "--pipeline", pipeline, *(word for step in steps for word in ("--step", step))]
        # Only one thread runs at a time, and a turn passes faster within one processor.
        done = subprocess.run(["taskset", "-c", str(max(os.sched_getaffinity(0))), *command], capture_output=True, text=True,
                              errors="replace", env={"SWIFT_DETERMINISTIC_HASHING": "1", "PATH": os.environ["PATH"]})

        report = f"\n{done.stdout[-3000:]}{done.stderr[:2000]}\nTo replay it: SWIFT_DETERMINISTIC_HASHING=1 {shlex.join(command)}"
        self.assertEqual(done.returncode, 0, report)
        self.assertLessEqual({f"step {step}" for step in steps}, set(json.loads(done.stdout.splitlines()[-1])["reached"]), report)
        self.assertTrue(logs in " ".join(done.stdout.split()), f"no log has '{logs}'{report}")

    return test


class Failpoints(unittest.TestCase):
    """Has a test for each failpoint of streams that the simulator lists."""


for goal in json.loads(subprocess.check_output([PROGRAM, "--list"]))["goals"]:
    if (point := goal.removeprefix("kill at ")) != goal:
        setattr(Failpoints, f"test_a_kill_at_{point.replace('-', '_')}", scenario(*SPECIAL_FAILPOINTS.get(point, (COUNT, point))))


class PendingOutput(unittest.TestCase):
    test_fewer_workers_deliver_it = scenario(DIVIDED_COPY, "processes 2+transaction-begun")
    test_a_sink_that_is_no_longer_exactly_once_delivers_it = scenario(
        DIVIDED_COPY, "processes 1+relaxSink", "expectNoRepeats", logs="is killed at transaction-begun")
    test_a_stream_does_not_resume_without_its_sink = scenario(
        DIVIDED_COPY, "processes 1+renameSink", logs="which has been removed or changed; run the earlier program")


class Streams(unittest.TestCase):
    test_fewer_workers_resume_after_one_was_lost_before_it_reported_its_state = scenario(
        DIVIDED_COPY, "share-written", "processes 2+killWorkers")
    test_windows_in_a_bucket_survive_a_power_failure = scenario("local sql window topic bucket 1", "cutPower")
    test_clock_timers_fire_once = scenario(f"{DIVIDED_COUNT} custom", "killWorkers", "rescale", "stopAndResume")
    test_a_custom_aggregate_survives_a_kill = scenario("local fl window topic topic 2 custom", "killWorkers", "rescale")
    test_a_window_gains_and_loses_an_aggregate = scenario(
        "job fl window topic topic 2", "replace", "killWorkers", "replace", logs="gains count of :id")
    test_a_blocked_partition_does_not_disturb_the_order = scenario(DIVIDED_COPY, "blockPartition")
    test_a_pause_of_the_manager_uses_no_restart = scenario("job fl count topic topic 1", "pauseNodes")
    test_a_stream_continues_across_an_upgrade = scenario("job sql copy topic topic 2", "killWorkers", "upgrade", "killWorkers")
    test_a_full_disk_loses_nothing = scenario(COUNT, "fillDisk")
    test_lost_responses_repeat_nothing = scenario(COUNT, "loseResponses")
    test_an_outage_is_named_until_it_ends = scenario(COUNT, "watchOutage")
    test_expired_input_is_an_error = scenario(COUNT, "expireUnread")
    test_a_recreated_output_is_reported = scenario(COUNT, "recreateOutput")


class PythonChildren(unittest.TestCase):
    JOB = "job sql copy topic topic 1"

    test_a_child_that_is_lost_while_it_loads_restarts_the_stream = scenario(JOB, "loseChildAtLoad", logs="its Python process")
    test_a_child_of_any_worker_may_be_lost_before_the_first_checkpoint = scenario(
        "job sql count topic topic 3", "loseChildAtFirstCall", logs="its Python process")
    test_faults_repeat_no_row = scenario(
        "local sql copy topic topic 1", "crashChild", "hangChild", "malformedReply", "killChildren", logs="did not respond in time")
    test_a_child_that_always_crashes_fails_its_job = scenario(JOB, "crashChildAlways", "crashNewChildAlways")
    test_a_definite_error_fails_the_first_start = scenario(JOB, "submitWrongPython")


class Rounds(unittest.TestCase):
    test_a_restart_repeats_no_round_and_counts_each_record_once = scenario(
        "rounds fl count topic bucket 2", "batch-committed+batch-committed")
    test_a_word_count_on_the_disks_of_nodes_survives_a_power_failure = scenario("words fl count topic bucket 2", "cutPower")


class Views(unittest.TestCase):
    # The removal of this pipeline drops its secret, and checks that no slot remains.
    test_layers_apply_each_change_once_and_drop_their_slot_with_the_secret = scenario(
        "views sql count database view 1",
        *(f"killWorkers+sql ALTER MATERIALIZED VIEW top SET (parallelism = {count})+refresh" for count in (2, 3, 1)))
