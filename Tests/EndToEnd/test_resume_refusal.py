"""`weir submit --from` with a program that cannot use the stored state."""
import harness
import serving

PROGRAM = """(define-stream-processor sales :source (distributed-files "%s" :format 'json :follow true) :time :ts
  (window (tumbling-window "%s") (group-by :shop (aggregate :n (count)))))"""


class IncompatibleState(harness.WithCluster):
    def program(self, window):
        return PROGRAM % (self.directory / f"{self._testMethodName}.jsonl", window)

    def stopped_job(self):
        """Returns a cancelled job whose checkpoint has a window of one hour."""
        self.write(f"{self._testMethodName}.jsonl", '{"shop":"north","ts":1700000040000}\n')
        job = self.submit("hourly.fl", self.program("1 h"), "--checkpoint-interval", "100ms")
        serving.eventually(lambda: "checkpoints" in self.job(job), "a checkpoint exists")
        self.cancel(job)
        return job

    def resume_with_another_window(self, origin):
        # With this delay, a job that is restarted instead of refused outlasts the wait of the command, which then succeeds.
        done = self.weir("submit", self.write("daily.fl", self.program("1 d")), "--from", origin, "--restart-delay", "1h", check=False)
        if done.stdout:
            self.addCleanup(self.cancel, done.stdout.split()[0])
        return done

    def test_resuming_from_a_job_fails(self):
        done = self.resume_with_another_window(self.stopped_job())
        self.assertEqual(done.returncode, 1, done.stderr)

    def test_resuming_from_a_savepoint_fails(self):
        self.weir("savepoint", self.stopped_job(), self.directory / "savepoint")
        done = self.resume_with_another_window(self.directory / "savepoint")
        self.assertEqual(done.returncode, 1, done.stderr)

    def test_resuming_under_another_stream_name_warns(self):
        origin = self.stopped_job()
        done = self.weir("submit", self.write("renamed.fl", self.program("1 h").replace("sales", "orders", 1)), "--from", origin)
        self.addCleanup(self.cancel, done.stdout.split()[0])
        self.assertRegex(done.stderr, "warning: .* no stream sales")
