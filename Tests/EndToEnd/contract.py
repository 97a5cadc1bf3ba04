"""The behaviour that every connector must have. A subclass of `Contract` describes one connector.

By default, the jobs take turns in using one process, workers and a node, and a commit is killed at a few of its steps.
WEIR_CONTRACT=full runs every combination, and kills at every step.
"""

import itertools
import json
import os
import signal
import subprocess

import harness
import nodes
from limits import WAIT_SECONDS

ROWS = [(number, f"é 'a' \"b\", {number % 7}") for number in range(1, 26)]
PLACES = ["local", "workers", "cluster"]
ROLES = frozenset({"batch source", "stream source", "lookup", "batch sink", "stream sink"})
COLUMNS = "(id BIGINT, name TEXT)"
INPUT = f"CREATE TABLE input {COLUMNS} WITH (path = 'input.jsonl');"
LISP_INPUT = '(distributed-files "input.jsonl" :format \'json)'
NUMBERS = itertools.count()


def parsed(lines):
    return sorted((record["id"], record["name"]) for record in map(json.loads, lines))


class Contract(harness.WithCluster):
    """The tests of one connector, whose tables have the columns `id` and `name`."""

    sql_roles = lisp_roles = ROLES
    places = PLACES
    has_schema = False  # whether a table can be read without declaring its columns
    has_upserts = False
    is_unbounded = False
    is_exactly_once = True
    is_verifiable = True

    def options(self, name):
        """Returns the SQL options of a table as a dictionary whose first entry names the table."""
        raise NotImplementedError

    def call(self, name, role):
        """Returns the FluentAI call of a table in one of the ROLES."""
        raise NotImplementedError

    def create(self, name, is_keyed):
        """Creates an empty table, whose primary key is `id` if it is keyed."""

    def fill(self, name):
        self.run_job(self.writing("sql", name, "batch"), "batch" if "batch sink" in self.sql_roles else "stream")

    def read(self, name, is_keyed=False):
        """Returns the sorted rows that a reader of the table sees."""
        done = self.command("sql", self.declared(name) + "FROM t", "--mode", "batch", "--format", "json")
        return parsed(done.stdout.splitlines())

    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(harness.WEIR, cls.directory / "cluster", 1, ["--allow-hosts", "127.0.0.1", "--slots", "2"])

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.write("input.jsonl", "".join(json.dumps({"id": id, "name": name}) + "\n" for id, name in ROWS))
        cls.killer = nodes.build_library("kill-at-step", cls.directory)

    def new_table(self, is_keyed=False):
        name = f"t{next(NUMBERS)}"
        self.create(name, is_keyed)
        return name

    def declared(self, name, columns=COLUMNS):
        options = ", ".join(f"'{key}' = '{value}'" for key, value in self.options(name).items())
        return f"CREATE TABLE t {columns} WITH ({options});"

    def command(self, *arguments, statuses=(0,), **variables):
        environment = os.environ | {"WEIR_SERVER": self.nodes[0].http} | variables
        done = subprocess.run([harness.WEIR, *arguments], cwd=self.directory, env=environment, capture_output=True, text=True,
                              timeout=WAIT_SECONDS)
        self.assertIn(done.returncode, statuses, done.stdout + done.stderr)
        return done

    def run_job(self, text, kind, *options, place="local", **more):
        path = self.write("job.fl", text) if text.startswith("(") else self.write("job.sql", f"SET mode = '{kind}';{text}")
        start = {"local": ["run"], "workers": ["run", "--processes", "2"], "cluster": ["submit", "--wait", "--workers", "2"]}[place]
        return self.command(*start, path, "--parallelism", "2", *options, **more)

    def copying(self, source, sink, kind):
        if kind == "batch":
            return f"(define-dataflow copy (source rows {source}) (sink rows {sink}))"
        return f"(define-stream-processor copy :source {source} :time :id :sink {sink} (map (lambda (row) row)))"

    def writing(self, language, name, kind):
        if language == "sql":
            return INPUT + self.declared(name) + "INSERT INTO t FROM input;"
        return self.copying(LISP_INPUT, self.call(name, f"{kind} sink"), kind)

    def languages(self, role):
        return [language for language, roles in [("sql", self.sql_roles), ("lisp", self.lisp_roles)] if role in roles]

    def cases(self, *roles):
        """Yields the language, the first word of the role, and the place of each job to try."""
        turns = itertools.cycle(reversed(self.places))
        for role in roles:
            for language in self.languages(role):
                for place in self.places if harness.IS_FULL else [next(turns)]:
                    yield language, role.split()[0], place

    def new_output(self):
        name = f"out{next(NUMBERS)}"
        return name, f'(distributed-path "{name}" :format \'json)'

    def output(self, name):
        return parsed(line for part in (self.directory / name).glob("part-*") for line in part.read_text().splitlines())

    def test_a_sink_receives_every_row(self):
        for language, kind, place in self.cases("batch sink", "stream sink"):
            with self.subTest(language=language, kind=kind, place=place):
                name = self.new_table()
                self.run_job(self.writing(language, name, kind), kind, place=place)
                self.assertEqual(self.read(name), ROWS)

    def test_a_source_delivers_every_row(self):
        self.fill(name := self.new_table())
        table = self.declared(name, "") if self.has_schema else self.declared(name)
        for language, kind, place in self.cases("stream source", "batch source"):
            with self.subTest(language=language, kind=kind, place=place):
                output, sink = self.new_output()
                text = f"{table} COPY (FROM t) TO '{output}' (FORMAT json);"
                if language == "lisp":
                    text = self.copying(self.call(name, f"{kind} source"), sink, kind)
                self.run_job(text, kind, *(["--until-idle", "500ms"] if self.is_unbounded and kind == "stream" else []), place=place)
                self.assertEqual(self.output(output), ROWS)
        if "batch source" in self.sql_roles:
            query = "SELECT (SELECT count(*) FROM (FROM t WHERE id % 5 = 0 LIMIT 4)), (SELECT count(*) FROM (FROM t LIMIT 3 OFFSET 23))"
            self.assertEqual(self.command("sql", table + query, "--mode", "batch", "--format", "csv").stdout.splitlines()[-1], "4,2")
        if self.has_schema:
            (_, argument), *others = self.options(name).items()
            shown = self.command("schema", argument, "--format", "csv", *(f"--with={key}={value}" for key, value in others))
            self.assertRegex(shown.stdout, r"id,BIGINT.*\nname,TEXT")

    def test_a_stream_looks_up_rows(self):
        self.fill(name := self.new_table())
        for language, _, place in self.cases("lookup"):
            with self.subTest(language=language, place=place):
                output, sink = self.new_output()
                text = INPUT.replace("jsonl'", "jsonl', follow = true") + self.declared(name)
                text += f"COPY (SELECT id, t.name FROM input LEFT JOIN t USING (id)) TO '{output}' (FORMAT json);"
                if language == "lisp":
                    text = f"""(define names (table {self.call(name, "lookup")} :key :id))
                      (define-stream-processor copy :source {LISP_INPUT} :time :id :sink {sink}
                        (map (lambda (row) (lookup names (get row :id)))))"""
                self.run_job(text, "auto", "--until-idle", "300ms", place=place)
                self.assertEqual(self.output(output), ROWS)

    def test_a_stream_is_checked_and_verified(self):
        name = self.new_table(self.has_upserts)
        text, expected = self.writing("sql", name, "stream"), ROWS
        if self.has_upserts:
            # The second run updates the key 1 and deletes the key 2.
            text = f"CREATE TABLE input (id BIGINT) WITH (path = '{name}.jsonl', follow = true);"
            text += self.declared(name, "(id BIGINT PRIMARY KEY, name TEXT)")
            text += "INSERT INTO t SELECT id, count(*)::TEXT FROM input GROUP BY id HAVING count(*) < 3;"
            expected = [(1, "2"), (3, "1")]
        for ids in [[1, 2, 2], [1, 2, 3]]:
            with (self.directory / f"{name}.jsonl").open("a") as file:
                file.writelines(f'{{"id": {id}}}\n' for id in ids)
            self.run_job(text, "stream", "--state", f"{name}-state", "--resume", "--until-idle", "300ms")
        self.assertEqual(self.read(name, self.has_upserts), expected)
        self.command("check", "job.sql")
        self.assertRegex(self.command("why", f"{name}-state").stdout, "finished|stopped")
        verdict = self.command("verify", "job.sql", "--state", f"{name}-state", statuses=range(4))
        self.assertIn(": equal" if self.is_verifiable else "undecided", verdict.stdout + verdict.stderr)

    def test_an_unknown_option_is_refused_before_the_job_starts(self):
        text = self.writing("sql", self.new_table(), "stream").replace("');INSERT", "', colour = 'red');INSERT")
        done = self.command("check", self.write("bad.sql", "SET mode = 'stream';" + text), statuses=(1, 2))
        self.assertRegex(done.stdout + done.stderr, "no option.*colour")

    def killed_tables(self, language, kind):
        """Yields a table, its job and the job's options after each run that was killed at another step."""
        steps = [0]
        for step in steps:
            name = self.new_table()
            log, text = self.directory / f"{name}.steps", self.writing(language, name, kind)
            options = ["--state", f"{name}-state", "--resume"] if kind == "stream" else []
            variables = {"LD_PRELOAD": str(self.killer), "WEIR_STEP_LOG": str(log), "WEIR_KILL_STEP": str(step)}
            self.run_job(text, kind, *options, statuses=(0, -signal.SIGKILL), **variables)
            if step:
                yield step, name, text, options
            else:
                count = log.stat().st_size
                steps += range(1, count + 1) if harness.IS_FULL else {max(count * 2 // 3, 1), max(count - 2, 1)}

    def test_a_killed_stream_delivers_every_row(self):
        for language in self.languages("stream sink")[: None if harness.IS_FULL else 1]:
            for step, name, text, options in self.killed_tables(language, "stream"):
                with self.subTest(language=language, step=step):
                    self.run_job(text, "stream", *options)
                    rows = self.read(name)
                    self.assertEqual(rows if self.is_exactly_once else sorted(set(rows)), ROWS)

    def test_a_killed_batch_job_commits_all_rows_or_none(self):
        for language in self.languages("batch sink")[: None if harness.IS_FULL else 1]:
            for step, name, _, _ in self.killed_tables(language, "batch"):
                with self.subTest(language=language, step=step):
                    self.assertIn(self.committed(name), ([], ROWS))

    def committed(self, name):
        """Returns the rows of a table whose batch job may not have committed."""
        return self.read(name)
