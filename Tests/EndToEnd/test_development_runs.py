"""Test runs and checks leave the systems that a program names unchanged."""
import systems
from systems import FOLLOWED, batch, stream

TEST_RUN = ["--dev-broker", "--until-idle", "1s", "--drain"]


class DevelopmentRuns(systems.WithSystems):
    def setUp(self):
        super().setUp()
        self.feed_next()
        self.tables["registry"] = self.tables["topic"] + f", format = 'avro', registry = '{self.registry.url}'"
        self.changes = self.table("postgres").replace("'postgres'", "'postgres-cdc'") + "COPY (FROM t) TO '-'"

    def check_unchanged(self):
        objects = """SELECT id::text FROM t UNION SELECT slot_name FROM pg_replication_slots UNION SELECT pubname FROM pg_publication
          UNION SELECT relname FROM pg_stat_user_tables"""
        self.assertEqual(self.database.sql(objects), ["t"])
        self.assertEqual((self.rows("topic"), self.catalog.tables, self.registry.schemas, list(self.bucket.keys())), ([], {}, [], []))

    def test_topics_with_their_own_brokers_use_the_development_broker(self):
        secured = self.calls["topic"][:-1] + ' :properties {"security.protocol" "ssl"})'
        done = self.weir("run", self.write("job.fl", stream("(stdout)", secured)), *TEST_RUN, "--fill", "t=old.jsonl", "--processes", 2)
        self.assertIn("100", done.stdout)
        self.weir("run", self.write("job.sql", FOLLOWED + self.table("topic") + "INSERT INTO t FROM input"), *TEST_RUN)
        self.check_unchanged()

    def test_other_writes_need_permission(self):
        scripts = [FOLLOWED + self.table(system) + "INSERT INTO t FROM input" for system in ("postgres", "iceberg", "bucket", "registry")]
        programs = [stream(self.calls["postgres"]), stream(self.calls["bucket"]), stream(f'(http-sink "{self.registry.url}")'),
                    f'(http-post "{self.registry.url}" "")' + stream()]
        for text in [*scripts, self.changes, *programs]:
            done = self.attempt("run", self.write("job.fl" if text in programs else "job.sql", text), *TEST_RUN)
            self.assertNotEqual(done.returncode, 0, text)
            self.assertIn("--allow-external-writes", done.stderr, text)
        self.check_unchanged()

        self.weir("run", self.write("job.sql", scripts[0]), *TEST_RUN, "--allow-external-writes")
        self.assertEqual(self.rows("postgres"), [1])

    def test_checks_plans_and_simulations_change_nothing(self):
        inserts = "".join(self.table(system, f"to_{system}") + f"INSERT INTO to_{system} FROM input;" for system in self.tables)
        jobs = "".join(batch(f"to-{system}", call) + f"(submit-job to-{system})" for system, call in self.calls.items())
        files = {"a.sql": FOLLOWED + inserts, "b.sql": inserts.replace("input;", "'old.jsonl';"), "c.sql": self.changes, "d.fl": jobs}
        for name, text in files.items():
            for command in ("check", "explain"):
                self.weir(command, self.write(name, text))
        self.weir("sim", "d.fl", "--runs", 1)
        self.check_unchanged()

    def test_a_run_with_fixtures_writes_to_other_systems_only_with_permission(self):
        options = ["--mode", "batch", "--fixture", "input=old.jsonl"]
        scripts = [FOLLOWED + self.table(system) + "INSERT INTO t FROM input" for system in self.tables if system != "directory"]
        to_map = "CREATE TABLE t (key INT PRIMARY KEY, v INT) WITH (connector = 'map', name = 't'); INSERT INTO t SELECT id, 1 FROM input"
        for text in [*scripts, "SET mode = 'stream';" + scripts[0], "SET mode = 'stream';" + FOLLOWED + to_map]:
            done = self.attempt("sql", text, *options)
            self.assertNotEqual(done.returncode, 0, text)
            self.assertIn("--allow-external-writes", done.stderr, text)
        self.check_unchanged()

        self.attempt("sql", scripts[0], *options, "--allow-external-writes")
        self.assertEqual(self.rows("topic"), [100])

    def test_a_run_with_fixtures_commits_no_offsets(self):
        self.attempt("sql", self.table("topic") + "INSERT INTO t VALUES (777)")
        options = self.tables["topic"] + ", group = 'g', from = 'committed'"
        text = FOLLOWED + f"SET mode = 'stream'; CREATE TABLE t (id INT) WITH ({options}); FROM t"
        for _ in range(2):
            done = self.attempt("sql", text, "--mode", "batch", "--fixture", "input=old.jsonl", "--until-idle", "1s")
            self.assertIn("777", done.stdout, done.stderr)

    def test_a_filled_topic_keeps_the_order_of_a_file_that_exceeds_a_partition(self):
        self.write("large.jsonl", "".join(f'{{"id": {n}, "pad": "{"x" * 2000}"}}\n' for n in range(3000)))
        program = """(define-stream-processor steps :source (kafka-topic "t") :sink (stdout :format 'json) :time :id
          (process :pad (on-event (lambda (event) (emit (get event :id))))))"""
        done = self.weir("run", self.write("job.fl", program), *TEST_RUN, "--fill", "t=large.jsonl", "-D", "kafka.check.crcs=true")
        self.assertEqual(done.stdout.split(), [str(n) for n in range(3000)])
