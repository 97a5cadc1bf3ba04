"""SQL through the binary: the command, the prompt, SQL files, worker processes and clusters."""

import contextlib
import fcntl
import json
import os
import pty
import re
import select
import signal
import stat
import struct
import subprocess
import termios
import time

import nodes
import serving
from harness import WEIR, WithCluster, WithDirectory
from limits import WAIT_SECONDS

# This query runs until it is cancelled.
ENDLESS = "SELECT sum(i % 7) AS total FROM range(1000000000000) AS t(i)"
REVENUE = """SELECT u.country, sum(o.cents) AS cents FROM '{0}/orders/*.csv' o JOIN '{0}/users.jsonl' u ON u.id = o.user_id
    GROUP BY ALL ORDER BY 1"""


def write_shop(case):
    """Writes orders and users, and returns the lines of the expected revenue as CSV."""
    countries = ["DE", "FR", "JP"]
    case.write("users.jsonl", "".join(json.dumps({"id": user, "country": countries[user % 3]}) + "\n" for user in range(30)))
    totals = dict.fromkeys(countries, 0)
    for part in range(3):
        orders = [(number % 31, number * 7 % 100) for number in range(part * 1000, (part + 1) * 1000)]
        case.write(f"orders/{part}.csv", "user_id,cents\n" + "".join(f"{user},{cents}\n" for user, cents in orders))
        for user, cents in orders:
            totals[countries[user % 3]] += cents if user < 30 else 0
    return ["country,cents", *(f"{country},{cents}" for country, cents in totals.items())]


class WithShop(WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.revenue = write_shop(cls)

    def weir(self, *arguments, code=0, **options):
        options.setdefault("input", "")
        done = subprocess.run([WEIR, *arguments], cwd=self.directory, capture_output=True, text=True, timeout=WAIT_SECONDS, **options)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def rows(self, text, *options):
        return self.weir("sql", "--format", "csv", text, *options).stdout.splitlines()

    def names_in(self, folder):
        return sorted(str(path.relative_to(self.directory / folder)) for path in (self.directory / folder).rglob("*"))


class Command(WithShop):
    def test_json_records_may_change_their_keys_between_batches(self):
        shapes = ['{{"a":{},"b":1}}', '{{"a":{}}}', '{{"b":2, "a":{}}}']
        lines = [shapes[n // 41_000].format(n) + "\n" for n in range(123_000)]
        self.write("shapes.jsonl", "".join(lines))

        rows = self.rows("SELECT b, count(*), min(a), max(a) FROM 'shapes.jsonl' GROUP BY b ORDER BY b", "--parallelism", "1")

        self.assertEqual(rows[1:], ["1,41000,0,40999", "2,41000,82000,122999", ",41000,41000,81999"])

    def test_a_table_is_aligned_and_escaped(self):
        done = self.weir("sql", "SELECT * FROM (VALUES (1, '日本', true), (-250, E'a\\n\\x1b', NULL)) AS t(n, text, flag)")

        self.assertEqual(
            done.stdout.splitlines(),
            [
                "    n | text      | flag",
                "------+-----------+------",
                "    1 | 日本      | true",
                " -250 | a\\n\\u{1b} | NULL",
                "(2 rows)",
            ],
        )

    def test_csv_and_json_tell_null_from_empty_text(self):
        query = "SELECT 1.50 AS a, '' AS b, NULL AS c"

        self.assertEqual(self.rows(query), ["a,b,c", '1.50,"",'])
        self.assertEqual(self.rows(query + " WHERE false"), ["a,b,c"])
        self.assertEqual(json.loads(self.weir("sql", "--format", "json", query).stdout), {"a": 1.5, "b": "", "c": None})

    def test_statements_come_from_an_argument_a_file_or_standard_input(self):
        text = "-- first; line\nSELECT $n AS n;\n\n-- the end\n"
        for arguments, piped in [([text], ""), (["-f", self.write("n.sql", text)], ""), (["-"], text), ([], text)]:
            self.assertEqual(self.weir("sql", "--format", "csv", "-D", "n=7", *arguments, input=piped).stdout, "n\n7\n")

    def test_a_query_gives_the_same_result_when_it_spills_or_uses_workers(self):
        for options in [[], ["--parallelism", "3", "--table-memory", "64B"], ["--workers", "2"]]:
            self.assertEqual(self.rows(REVENUE.format("."), *options), self.revenue)

    def test_a_volatile_with_query_has_the_same_rows_for_every_outer_row(self):
        for query in ["SELECT count(DISTINCT (SELECT u FROM a WHERE i >= 0)) AS n FROM range(10) t(i)",
                      "SELECT count(DISTINCT b.u) AS n FROM range(10) t(i), LATERAL (SELECT u, i FROM a) b"]:
            self.assertEqual(self.rows(f"WITH a AS (SELECT uuid() AS u) {query}"), ["n", "1"])

    def test_a_volatile_subquery_is_evaluated_for_each_outer_row(self):
        for subquery, count in [("(SELECT uuid() WHERE i >= 0)", 100), ("(SELECT max(uuid()) FROM range(2) r(k) WHERE k = i)", 100),
                                ("EXISTS (SELECT 1 WHERE random() < 0.5 AND i >= 0)", 2)]:
            query = f"SELECT count(DISTINCT {subquery}) AS n FROM (SELECT j / 100 AS i FROM range(100) t(j))"
            self.assertEqual(self.rows(query), ["n", str(count)])

    def test_each_aggregate_has_its_own_volatile_arguments(self):
        for condition in ["sum(random()) <> sum(random())", "abs(corr(random(), random())) < 0.5",
                          "avg(CASE WHEN random() < 0.5 THEN 1 END) = 1", "max(uuid()) OVER () <> max(uuid()) OVER ()",
                          "min(1 / i + random()) FILTER (WHERE i > 0) > 0"]:
            self.assertEqual(self.rows(f"SELECT DISTINCT {condition} AS holds FROM range(1000) t(i)"), ["holds", "true"], condition)

    def test_rows_are_sorted_by_the_selected_volatile_aggregate(self):
        rows = self.rows("SELECT max(uuid()) FROM range(100) t(i) GROUP BY i % 20 ORDER BY max(uuid())")[1:]
        self.assertEqual((len(rows), rows), (20, sorted(rows)))

    def test_the_regression_functions_use_the_rows_without_nulls(self):
        names = ["count", "avgx", "avgy", "sxx", "syy", "sxy", "slope", "intercept", "r2"]
        query = f"""SELECT {", ".join(f"round(regr_{name}(y, x)::DOUBLE, 9)" for name in names)}
            FROM (VALUES (1, 0, 1), (1, 2, 5), (1, 4, 3), (1, NULL, 9), (1, 9, NULL),
                (2, 1, 7), (3, NULL, 1), (4, 1, 2), (4, 3, 2)) t(k, x, y) GROUP BY k ORDER BY k"""
        self.assertEqual(self.rows(query)[1:], ["3.0,2.0,3.0,8.0,8.0,4.0,0.5,2.0,0.25", "1.0,1.0,7.0,0.0,0.0,0.0,,,", "0.0,,,,,,,,",
                                                "2.0,2.0,2.0,2.0,0.0,0.0,0.0,2.0,1.0"])

    def test_the_mean_of_a_regression_is_infinite_in_any_row_order(self):
        for rows in ("('inf'::DOUBLE), (1)", "(1), ('inf'::DOUBLE)"):
            query = f"SELECT regr_avgx(1, x), regr_avgy(-x, 1) FROM (VALUES {rows}) t(x)"
            self.assertEqual(self.rows(query)[1:], ["Infinity,-Infinity"])

    def test_a_user_function_overrides_a_regression_function(self):
        text = "CREATE FUNCTION regr_r2(a BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (a) (+ a 1))'; SELECT regr_r2(1) AS n"
        self.assertEqual(self.rows(text), ["n", "2"])

    def test_workers_see_views_and_tables_in_memory(self):
        text = """CREATE TABLE names (code TEXT, name TEXT); INSERT INTO names VALUES ('DE', 'Germany');
            CREATE VIEW named AS SELECT name FROM 'users.jsonl' JOIN names ON code = country;
            SELECT name, count(*) AS n, now() = now() AS same FROM named GROUP BY ALL"""

        self.assertEqual(self.rows(text, "--workers", "2"), ["name,n,same", "Germany,10,true"])

    def test_errors_have_a_position_and_an_exit_code(self):
        cases = [
            ("SELECT 1;\nSELECT FROM WHERE", [], 2, "<input>:2:"),
            ("SELECT contry FROM 'users.jsonl'", [], 2, "<input>:1:8: error[unknown-column]"),
            ("SELECT 1 / (id - 3) FROM 'users.jsonl'", [], 1, "<input>:1:8: error["),
            ("SELECT 1 / (id - 3) FROM 'users.jsonl'", ["--workers", "1"], 1, "<input>:1:8: error["),
            ("FROM 'missing.csv'", [], 1, "missing.csv"),
            ("SELECT $day", ["-D", "dya=1"], 2, "did you mean 'day'?"),
            ("SELECT 1; SELECT $day", [], 2, "-D day=VALUE"),
            ("CREATE TABLE t (a INT PRIMARY KEY); INSERT INTO t VALUES (1), (1)", [], 1, "primary key a = 1"),
            ("CREATE TABLE t (a INT NOT NULL); INSERT INTO t VALUES (NULL)", [], 1, "does not allow NULL"),
        ]
        for text, options, code, message in cases:
            with self.subTest(text):
                done = self.weir("sql", text, *options, code=code)
                self.assertIn(message, done.stderr)
                self.assertEqual(done.stdout, "")

    def test_errors_mask_secrets(self):
        done = self.weir("sql", "CREATE TABLE t (a INT) WITH (connector = 'kafka', 'sasl.password' = 'hunter2' oops)", code=2)

        self.assertIn("'*******'", done.stderr)
        self.assertNotIn("hunter2", done.stderr)

    def test_a_closed_pipe_ends_the_command_quietly(self):
        command = [WEIR, "sql", "--format", "csv", "FROM range(1000000000000)"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            process.stdout.readline()
            process.stdout.close()

            self.assertEqual((process.wait(WAIT_SECONDS), process.stderr.read()), (141, b""))

    def test_a_copy_to_an_unknown_extension_is_refused(self):
        done = subprocess.run([WEIR, "sql", "COPY (SELECT 1) TO 'a.xlsx'"], cwd=self.directory, capture_output=True, text=True)

        self.assertNotEqual(done.returncode, 0)
        self.assertIn("no format with the extension '.xlsx'", done.stderr)
        self.assertFalse((self.directory / "a.xlsx").exists())

    def test_a_failed_or_cancelled_copy_leaves_no_files(self):
        (self.directory / "left").mkdir()
        for target in ["left/a.parquet", "left/parts"]:
            self.weir("sql", f"COPY (SELECT 1 / (i - 9000) FROM range(10000) AS t(i)) TO '{target}'", code=1)
        command = [WEIR, "sql", "COPY (FROM range(1000000000000) AS t(i) WHERE i % 100000 = 0) TO 'left/parts'"]
        with subprocess.Popen(command, cwd=self.directory, stderr=subprocess.PIPE) as process:
            nodes.wait_until(lambda: self.names_in("left"), "the copy starts")
            process.send_signal(signal.SIGINT)

            self.assertEqual(process.wait(WAIT_SECONDS), 130)
        self.assertEqual(self.names_in("left"), [])

    def test_an_insertion_does_not_replace_a_file(self):
        kept = self.write("kept.csv", "a\n1\n")
        text = "CREATE TABLE t (a INT) WITH (path = 'kept.csv'); INSERT INTO t VALUES (2)"

        self.weir("sql", text, code=1)
        self.assertEqual(kept.read_text(), "a\n1\n")
        self.weir("sql", text, "--overwrite")
        self.assertEqual(kept.read_text(), "a\n2\n")

    def test_schema_lists_the_columns_of_a_file(self):
        self.weir("sql", "COPY (SELECT 1.5 AS price, DATE '2024-01-01' AS day) TO 'typed.parquet'")

        described = self.weir("schema", "typed.parquet", "--format", "json").stdout.splitlines()

        self.assertEqual([tuple(json.loads(line).values())[:2] for line in described], [("price", "DECIMAL(2,1)"), ("day", "DATE")])
        self.assertIn("missing.parquet", self.weir("schema", "missing.parquet", code=1).stderr)


class Files(WithShop):
    def test_the_writes_of_a_file_are_one_job(self):
        self.write(
            "two.sql",
            """CREATE TABLE t (a INT) WITH (path = 'two/t.csv'); INSERT INTO t VALUES (1); INSERT INTO t VALUES (2);
            COPY (SELECT 10 / (id - $zero::INT) AS n FROM 'users.jsonl') TO 'two/b.csv'""",
        )
        (self.directory / "two").mkdir()

        self.weir("run", "two.sql", "-D", "zero=5", code=1)
        self.assertEqual(self.names_in("two"), [])
        summary = json.loads(self.weir("run", "two.sql", "-D", "zero=-1", "--json").stdout)

        self.assertEqual([job["name"] for job in summary["jobs"]], ["two.sql:1"])
        self.assertEqual(self.names_in("two"), ["b.csv", "t.csv"])
        self.assertEqual(self.rows("FROM 'two/t.csv' ORDER BY a"), ["a", "1", "2"])

    def test_a_statement_reads_what_an_earlier_one_has_written(self):
        self.write("steps/a.csv", "n\n-1\n")
        self.write("steps.sql", "COPY (SELECT 20 AS n) TO 'steps/a.csv';\nCOPY (SELECT n + 1 AS n FROM './steps/a*.csv') TO 'steps/b.csv';")

        self.assertIn("steps.sql:2:1: warning[depends-on-output]", self.weir("check", "steps.sql").stderr)
        self.weir("run", "steps.sql")

        self.assertEqual((self.directory / "steps/b.csv").read_text(), "n\n21\n")

    def test_check_and_explain_write_nothing(self):
        self.write("plan.sql", f"COPY ({REVENUE.format('.')}) TO 'planned.csv'")
        self.write("wrong.sql", "SELECT 1;\nSELECT nothing FROM 'users.jsonl'")

        self.assertEqual(self.weir("check", "plan.sql").stderr, "plan.sql: ok\n")
        self.assertEqual(
            [(found["line"], found["column"]) for found in json.loads(self.weir("check", "wrong.sql", "--json", code=2).stdout)], [(2, 8)]
        )
        self.assertIn("users.jsonl", self.weir("explain", "plan.sql").stdout)
        self.assertIn("stage1 -> ", self.weir("explain", "plan.sql", "--dot").stdout)
        self.assertTrue(json.loads(self.weir("explain", "plan.sql", "--json").stdout)[0]["stages"][-1]["inputs"])
        self.assertFalse((self.directory / "planned.csv").exists())


class Terminal:
    """A prompt on a pseudo-terminal that is 60 columns wide."""

    def __init__(self, home, arguments=("sql",), prompt="weir> "):
        self.prompt = prompt
        self.descriptor, child = pty.openpty()
        fcntl.ioctl(child, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 60, 0, 0))
        self.process = subprocess.Popen(
            [WEIR, *arguments],
            stdin=child,
            stdout=child,
            stderr=child,
            env=os.environ | {"HOME": str(home), "TERM": "xterm", "LC_ALL": "C"},
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
        )
        os.close(child)
        self.type("", until=prompt)

    def type(self, keys, until):
        """Sends keys, and returns the output up to a match of the pattern."""
        os.write(self.descriptor, keys.encode())
        output, end = b"", time.monotonic() + WAIT_SECONDS
        while not re.search(until, output.decode(errors="replace"), re.DOTALL):
            if not select.select([self.descriptor], [], [], max(0, end - time.monotonic()))[0]:
                raise AssertionError(f"no {until!r} in {output!r}")
            output += os.read(self.descriptor, 65536)
        return output.decode()

    def enter(self, line):
        return self.type(line + "\n", until=r"\n.*" + self.prompt)

    def close(self):
        self.process.kill()
        self.process.wait()
        os.close(self.descriptor)


class Prompt(WithDirectory):
    def open(self):
        terminal = Terminal(self.directory)
        self.addCleanup(terminal.close)
        return terminal

    def test_the_prompt_survives_errors_and_ctrl_c(self):
        terminal = self.open()
        terminal.type("CREATE VIEW v AS SELECT 'a;\n", until="   -> ")
        terminal.enter("ü' AS text, 1 / (i - 1) AS n FROM range(1) AS t(i);")

        self.assertIn("error[", terminal.enter("SELECT nothing FROM v;"))
        terminal.type(ENDLESS + ";\n", until=r"\] +\d+ %")
        terminal.type("\x03", until="cancelled.*weir> ")
        terminal.type("SELECT discarded\n", until="   -> ")
        terminal.type("\x03", until="weir> ")
        self.assertIn(" a;\\nü | -1", terminal.enter("FROM v;"))
        self.assertIn(" 30\r", terminal.enter("SELECT 3\x1b[1;5D10 * \x05;"))
        self.assertRegex(terminal.enter(".tables"), r"\n v\r")
        terminal.enter(".timer on")
        terminal.enter(".format json")
        self.assertRegex(terminal.enter("SELECT 2 AS b;"), r'(?s)\{"b":2\}.*time: ')
        os.write(terminal.descriptor, b"\x04")
        self.assertEqual(terminal.process.wait(WAIT_SECONDS), 0)

    def test_psql_commands_are_answered_immediately(self):
        terminal = self.open()
        terminal.enter("CREATE TABLE flights (origin TEXT);")
        terminal.enter(".mode csv")

        self.assertIn("\nflights\r", terminal.enter("\\d"))
        self.assertIn("\norigin,TEXT", terminal.enter("\\d flights"))
        self.assertIn("no command '\\z'", terminal.enter("\\z"))
        terminal.type("SELECT length('\n\\q\n') AS\nexit\n;\n", until=r"\nexit\r\n4\r.*weir> ")
        for ending, keys in ((terminal, b"SELECT\n\\q\n"), (self.open(), b" EXIT \n")):
            os.write(ending.descriptor, keys)
            self.assertEqual(ending.process.wait(WAIT_SECONDS), 0)

    def test_tab_completes_names_and_paths(self):
        self.write("airports.csv", "Höhe in m,code\n7,JFK\n")
        terminal = self.open()
        terminal.enter("CREATE VIEW flights AS SELECT 41 AS dep_delay, 2 AS dep_time;")

        for keys, shown in (("SEL\t", "ECT"), (" dep\t", "_"), ("\t", "dep_delay  dep_time"), ("d\t", "elay"), (" FROM fl\t", "ights")):
            terminal.type(keys, until=shown)
        self.assertIn(" 41\r", terminal.enter(";"))
        terminal.enter(f"CREATE VIEW airports AS FROM '{self.directory}/airports.csv';")
        terminal.type("FROM airports a WHERE a.hö\t", until='in m"')
        self.assertIn("JFK", terminal.enter(" = 7;"))
        terminal.type(f"FROM\n'{self.directory}/air\t", until=r"v[^/]*'[^/]*$")
        self.assertIn("JFK", terminal.enter(";"))
        self.assertIn(" fl\r", terminal.enter("SELECT 1 AS fl\tFROM flights;"))

    def test_a_large_result_is_abbreviated(self):
        output = self.open().enter("SELECT i, repeat('x', 200) AS long FROM range(5000) AS t(i);")

        table = re.search(r"(?s)    i \| long.*shown\)", output)[0].splitlines()
        self.assertEqual(table[-1], "(5,000 rows, 40 shown)")
        self.assertRegex(table[-2], r"^ 4999 \| x+…$")
        self.assertLess(max(map(len, table)), 60)

    def test_the_history_is_private_and_has_no_secrets(self):
        first = self.open()
        first.type("SELECT 6 *\n", until="   -> ")
        first.enter("7 AS answer;")
        first.enter("CREATE TABLE t (a INT) WITH (connector = 'kafka', password = 'hunter2');")
        history = self.directory / ".weir_sql_history"

        self.assertEqual(stat.S_IMODE(history.stat().st_mode), 0o600)
        self.assertNotIn("hunter2", history.read_text())
        self.open().type("\x1b[A\n", until=r" 42\r")


class Cluster(WithCluster):
    @classmethod
    def start_nodes(cls):
        """Starts three nodes with their own working directories, so that a relative path is a different file on each."""
        started = []
        for name in "123":
            (cls.directory / name).mkdir()
            with contextlib.chdir(cls.directory / name):
                started.append(nodes.Node(WEIR, cls.directory / "cluster" / name, join=started[0] if started else None).start())
        nodes.wait_until(lambda: all(node["votes"] for node in started[0].status()["nodes"]), "all nodes vote")
        return started

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.revenue = write_shop(cls)

    def test_a_relative_path_that_means_other_files_to_the_client_is_refused(self):
        for folder in "", "1/", "2/", "3/":
            self.write(folder + "own.csv", "n\n1\n")
        body = {"source": "COPY (FROM 'own.csv') TO 'own' (FORMAT json)", "name": "own.sql"}

        status, reply = self.post(**body, directory=str(self.directory))

        self.assertEqual(status, 422, reply)
        self.assertIn("give the absolute path", str(reply))

    def post(self, **body):
        status, reply = self.alive().request("POST", "/v1/jobs", json.dumps(body))
        return status, json.loads(reply)

    def test_a_query_is_submitted_over_http(self):
        status, job = self.post(source=REVENUE.format(self.directory))
        self.assertEqual(status, 202, job)
        self.weir("job", job["id"], "--wait")

        self.assertEqual(self.job(job["id"])["result"]["lines"], [*self.revenue, "(3 rows)"])
        self.assertEqual(self.weir("results", job["id"]).stdout.splitlines(), self.revenue)
        self.assertRegex(self.weir("job", job["id"]).stdout, r"STAGE +READS +ROWS IN")

    def test_a_recursion_in_a_schema_is_pivoted(self):
        text = """CREATE SCHEMA s; USE s; CREATE TABLE t AS SELECT 1 AS n;
            CREATE RECURSIVE VIEW v (n) AS FROM t UNION ALL SELECT n + 1 FROM v WHERE n < 100;
            SELECT "0" AS even, "1" AS odd FROM (PIVOT v ON n % 2 USING sum(n))"""

        status, job = self.post(source=text, name="pivot.sql")
        self.assertEqual(status, 202, job)
        self.weir("job", job["id"], "--wait")

        self.assertEqual(self.weir("results", job["id"]).stdout.splitlines(), ["even,odd", "2550,2500"])

    def test_partitioned_output_is_gathered_on_the_managing_node(self):
        text = f"COPY '{self.directory}/orders/*.csv' TO 'by_user' (FORMAT parquet, PARTITION_BY user_id)"

        self.weir("submit", self.write("partitioned.sql", text), "--wait")

        (output,) = self.directory.glob("[123]/by_user")
        check = f"SELECT count(*), count(DISTINCT user_id) FROM '{output}'"
        done = subprocess.run([WEIR, "sql", check, "--format", "csv"], capture_output=True, text=True, timeout=WAIT_SECONDS)
        self.assertEqual(done.stdout.splitlines()[1:], ["3000,31"], done.stderr)

    def test_invalid_statements_are_refused(self):
        status, problem = self.post(source=f"SELECT nothing FROM '{self.directory}/users.jsonl'", name="wrong.sql")

        self.assertEqual(status, 422)
        self.assertIn("wrong.sql:1:8: error[unknown-column]", json.dumps(problem))

    def test_one_path_must_be_the_same_file_on_all_nodes(self):
        text = "SELECT n FROM 'own.csv'"
        self.write("1/own.csv", "n\n1\n")
        self.write("2/own.csv", "n\n1\n")
        self.write("3/own.csv", "n\n2\n")

        done = self.weir("submit", self.write("own.sql", text), "--wait", check=False)

        self.assertIn("different files under the same path", done.stdout)

    def test_a_query_cannot_read_the_files_of_a_node(self):
        # A node guards only its own directory, and any of them may run the query.
        paths = [f"{node.directory}/identity.json" for node in self.nodes]
        done = self.weir("submit", self.write("private.sql", f"FROM read_json({paths})"), "--wait", check=False)

        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn("identity.json", done.stdout + done.stderr)

    def test_a_running_query_shows_its_stages_and_is_cancelled(self):
        job = self.submit("endless.sql", f"COPY ({ENDLESS}) TO '{self.directory}/endless.csv'", "--workers", "1", "--parallelism", "1")
        serving.eventually(lambda: "ROWS OUT" in self.weir("why", job).stdout, "the stages are shown")

        self.cancel(job)

        self.assertEqual(self.job(job)["state"], "cancelled")
        self.assertEqual(list(self.directory.glob("*endless.csv*")), [])

    def test_when_its_manager_is_killed_another_node_runs_the_job(self):
        text = f"COPY ({REVENUE.format(self.directory)}) TO $output"
        job = self.submit("revenue.sql", text, "-D", f"output={self.directory}/revenue.csv")
        manager = nodes.manager_of(self.nodes, job)
        serving.eventually(lambda: nodes.workers_of([manager]), "a worker starts")

        manager.kill()
        self.weir("job", job, "--wait")

        self.assertEqual((self.directory / "revenue.csv").read_text().splitlines(), self.revenue)
        self.assertNotEqual(self.job(job).get("manager"), manager.number)
