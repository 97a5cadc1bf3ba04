"""`weir check --server` predicts what `weir submit --replace` does with a job."""
import json

import harness
import nodes
import serving

FLUENT = """(define-stream-processor counts :source (distributed-files "{name}/in/{pattern}" :follow true)
  :sink (distributed-path "{name}/out" :format 'json) :time :ts {steps}
  (window (tumbling-window "{size}") (group-by :page (aggregate :n (count)))))"""
SQL = """CREATE TABLE clicks (ts TIMESTAMP, page TEXT, WATERMARK FOR ts AS ts) WITH (path = 'sql/in/*.jsonl', follow = true);
  COPY (SELECT window_start, page, count(*) AS n FROM tumble(clicks, ts, INTERVAL '{size}')
        GROUP BY window_start, window_end, page) TO 'sql/out' (FORMAT json);"""
BARE = SQL.replace("sql/", "bare/").replace("COPY (", "").replace(") TO 'bare/out' (FORMAT json)", "")


def fluent(name, size="1 min", steps="", pattern="*.jsonl"):
    return FLUENT.format(name=name, size=size, steps=steps, pattern=pattern)


class JobPlans(harness.WithCluster):
    @classmethod
    def start_nodes(cls):
        return [nodes.Node(harness.WEIR, cls.directory / "node").start()]

    def deploy(self, file, text):
        self.write(f"{file.split('.')[0]}/in/a.jsonl", "")
        serving.eventually(lambda: self.weir("nodes", check=False).returncode == 0, "the node is ready")
        job = self.weir("submit", self.write(file, text)).stdout.strip()
        self.addCleanup(self.weir, "cancel", file, check=False)
        return job

    def plan(self, file, text, code=0):
        done = self.weir("check", self.write(file, text), "--json", check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return {(row["kind"], row["name"].split("/")[-1]): (row["outcome"], row["reason"]) for row in json.loads(done.stdout)}

    def outcomes(self, plan):
        return {kind if kind == "job" else name: outcome for (kind, name), (outcome, _) in plan.items()}

    def test_a_compatible_change_is_planned_and_then_accepted(self):
        job = self.deploy("kept.fl", fluent("kept"))

        plan = self.plan("kept.fl", fluent("kept", steps='(deduplicate :id :within "1 h")'))

        self.assertEqual(self.outcomes(plan),
                         {"job": f"replaces {job}", "distributed-files": "kept", "window": "kept", "deduplicate(id)": "starts empty"})
        self.assertEqual([row["id"] for row in json.loads(self.weir("jobs", "--json").stdout) if "kept.fl" in row["program"]], [job])
        self.weir("submit", self.directory / "kept.fl", "--replace")

    def test_a_changed_pattern_and_changed_code_are_named(self):
        self.deploy("changed.fl", fluent("changed"))

        plan = self.plan("changed.fl", fluent("changed", steps="(map (lambda (click) (assoc click :page 1)))", pattern="a*"))

        self.assertEqual(plan["source", "distributed-files"][0], "changed")
        self.assertIn("the code of a step changed, so the new job fails unless this state is empty", plan["state", "window"][1])

    def test_a_changed_filter_is_named(self):
        self.deploy("filtered.fl", fluent("filtered"))

        plan = self.plan("filtered.fl", fluent("filtered", steps="(filter :page)"))

        self.assertEqual(plan["state", "window"], ("kept", "its changed filters or inputs apply only to later records"))

    def test_a_refusal_is_that_of_the_replacement(self):
        for file, old, new in [("refused.fl", fluent("refused"), fluent("refused", "2 min")),
                               ("sql.sql", SQL.format(size="1 min"), SQL.format(size="2 min")),
                               ("bare.sql", BARE.format(size="1 min"), BARE.format(size="2 min"))]:
            with self.subTest(file):
                self.deploy(file, old)
                self.assertEqual({outcome for (kind, _), (outcome, _) in self.plan(file, old).items() if kind != "job"}, {"kept"})

                plan = self.plan(file, new, code=2)

                self.assertIn("refused", [outcome for (kind, _), (outcome, _) in plan.items() if kind == "state"])
                self.assertIn(plan["job", file][1], self.weir("submit", self.directory / file, "--replace", check=False).stderr)

    def test_a_new_job_starts_from_the_beginning(self):
        self.assertEqual(self.outcomes(self.plan("new.fl", fluent("new"))),
                         {"job": "starts from the beginning", "distributed-files": "new", "window": "starts empty"})

    def test_a_window_gains_an_aggregate_of_a_later_planner_generation(self):
        old = SQL.format(size="1 min").replace("sql/", "later/").replace("page TEXT", "page TEXT, ms BIGINT")
        self.deploy("later.sql", old)

        for call in "array_agg(ms)", "stddev(ms)":
            with self.subTest(call):
                plan = self.plan("later.sql", old.replace("AS n", f"AS n, {call} AS added"))

                self.assertEqual([outcome for outcome, reason in plan.values() if "gains" in (reason or "")], ["kept"])
                self.weir("submit", self.directory / "later.sql", "--replace")
