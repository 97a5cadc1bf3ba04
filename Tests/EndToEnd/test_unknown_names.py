"""No misspelt, unsupported or repeated name is accepted in silence."""
import json
import os
import socket
import subprocess

import harness
import nodes
import pgwire
import serving
from limits import WAIT_SECONDS

WRONG = "misspelt"
BATCH = "(define-mapreduce job :input {} :output {} :map (lambda (k v) (emit 1 1)) :reduce (lambda (k v) (emit k 1)))"
STREAM = "(define-stream-processor job :source {} :sink {} (map (lambda (r) r)))"

# ADDRESS is a port of this test on which nothing listens.
DATABASE = "url = 'postgresql://weir@ADDRESS/shop', table_name = 't'"
TOPIC = "connector = 'kafka', brokers = 'ADDRESS', topic = 't'"
TABLES = [*(f"path = 'in.{suffix}'" for suffix in ["csv", "json", "parquet", "avro"]),
          *(f"{TOPIC}, format = '{name}'" for name in ["json", "csv", "raw", "debezium-json"]),
          f"connector = 'postgres', {DATABASE}", "connector = 'iceberg', catalog = 'http://ADDRESS', table_name = 'a.t'",
          "connector = 'map', name = 'm'"]
SOURCES = [*TABLES, "path = 'in.csv', follow = true", f"connector = 'postgres-cdc', {DATABASE}", "connector = 'stdin'",
           "connector = 'generate', kind = 'events', records = 1"]
SINKS = [*(table.replace("path = 'in.", "path = 'out', format = '") for table in TABLES),
         "connector = 'http', url = 'http://ADDRESS'", "connector = 'stdout'"]
STATEMENTS = [
    *(f"SET mode = {mode}; CREATE TABLE t (a TEXT) WITH ({options}, {name} = 1); {use}"
      for mode, name in [("auto", "misspelt"), ("stream", "'from.misspelt'")]
      for tables, use in [(SOURCES, "FROM t"), (SINKS, "INSERT INTO t FROM 'in.csv'")] for options in tables),
    *(text.format(name) for name in ["csv", "json", "parquet", "avro"] for text in [
        "FROM read_{0}('in.{0}', misspelt => 1)", "COPY (SELECT 1) TO 'out.{0}' (misspelt)",
        "CREATE TABLE t (a TEXT); COPY t FROM 'in.{0}' (misspelt)"]),
    "SET mode = stream; CREATE TABLE t (a TEXT) WITH (connector = 'blackhole', misspelt = 1); INSERT INTO t FROM 'in.csv'",
    *(f"CREATE TABLE t (a TEXT) WITH ({TOPIC}, format = '{name}', misspelt = 1); FROM t" for name in ["avro", "protobuf"]),
    "FROM read_kafka('t', brokers => 'ADDRESS', misspelt => 1)", "FROM iceberg_scan('t', misspelt => 1)",
    "FROM postgres_scan('t', url => 'postgresql://weir@ADDRESS/shop', misspelt => 1)",
    "FROM read_csv('in.csv', types => {'misspelt': 'TEXT'})", "FROM read_parquet('in.parquet', hive_types => {'misspelt': 'TEXT'})",
    "FROM read_csv('in.csv', connector => 'misspelt')", "FROM read_csv('in.csv', encoding => 'misspelt')",
    "COPY (SELECT 1) TO '-' (misspelt)", "COPY (SELECT 1) TO 'out' (FORMAT misspelt)", "COPY (SELECT 1) TO 'out' (PARTITION_BY misspelt)",
    "SET dialect = postgres; CREATE TABLE t (a TEXT); COPY t FROM 'in.csv' (FORMAT text, misspelt)",
    f"CREATE TABLE t (a TEXT) WITH ({TOPIC}, 'properties.misspelt' = 1); FROM t",
    "CREATE TABLE t WITH (path = 'in.csv'); FROM t /*+ OPTIONS('misspelt' = 1) */",
    "SET misspelt = 1", "SET 'table.misspelt' = 1", "SET disabled_optimisations = misspelt", "EXPLAIN (ANALYZE, misspelt) SELECT 1",
]

REFUSALS = [
    (["sql", "SELECT 1", "-D", "kafak.brokers=x"], "did you mean 'kafka.brokers'"),
    (["sql", "SELECT 1", "-D", "postgres.pasword=x"], "did you mean 'postgres.password'"),
    *(([command, "job.fl", "-D", "registry.url=x"], "cannot use -D registry.url=") for command in ["run", "check", "explain"]),
    (["schema", "in.csv", "-D", "delim=x"], "cannot use -D delim="),
    (["sql", "SELECT 1", "--format", "csv", "--format=json"], "--format is given more than once"),
    (["sql", "SET mode = batch", "--workers", "2", "--processes", "1"], "--processes is given more than once"),
    (["run", "job.fl", "--memory", "64MiB", "--memory", "1GiB"], "--memory is given more than once"),
    (["jobs", "--last", "1", "--last", "2"], "--last is given more than once"),
    (["data", "list", "--server", "ADDRESS", "--server", "NODE"], "--server is given more than once"),
    (["schema", "in.csv", "--with", "skip=1", "--with", "skip=0"], "--with skip=… is given more than once"),
    (["sql", "CREATE TABLE t WITH (path = 'in.csv'); FROM t /*+ OPTION('skip' = 1) */"], "there is no hint OPTION"),
    (["sql", "CREATE TABLE t WITH (path = 'in.csv'); FROM t x /*+ OPTIONS('skip' = 1) */"], "in this position"),
    (["sql", "CREATE VIEW v AS FROM 'in.csv'; FROM v /*+ OPTIONS('skip' = 1) */"], "OPTIONS on a view"),
]

# Earlier releases accepted these commands, so they succeed with a warning.
WARNINGS = [
    (["sql", "CREATE TABLE t (a TEXT); COPY t FROM 'in.csv' (overwrite)"], "overwrite has no effect"),
    (["sql", "CREATE TABLE t WITH (path = 'in.csv', key_format = 'raw'); FROM t"], "key_format has no effect"),
    (["sql", "FROM read_csv('in.csv', on_error => 'fail', ignore_errors => true)"], "ignore_errors has no effect"),
    *((["sql", f"CREATE TABLE t (a INT) WITH (connector = 'iceberg', table_name = './{number}', {option}); INSERT INTO t VALUES (1)"],
       "has no effect")
      for number, option in enumerate(["location = './other'", "token = 'x'", "'properties.write.format.default' = 'orc'"])),
    *((["sql", f"FROM read_csv('in.csv', {name} => 0)"], f"{name} has no effect") for name in ["auto_detect", "new_line"]),
    *((["sql", "--mode", mode, f"CREATE TABLE t (a TEXT) WITH (path = '{mode}', dateformat = '%d'); INSERT INTO t FROM 'in.csv'"],
       "dateformat has no effect") for mode in ["batch", "stream"]),
]


class UnknownNames(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        reserved = cls.enterClassContext(socket.socket())
        reserved.bind(("127.0.0.1", 0))
        cls.address = f"127.0.0.1:{reserved.getsockname()[1]}"
        cls.node = nodes.Node(harness.WEIR, cls.directory / "node", options=nodes.SQL).start()
        cls.addClassCleanup(cls.node.stop)
        cls.write("job.fl", BATCH.format('(distributed-files "in.csv")', "(stdout)"))
        cls.weir("sql", ";".join(f"COPY (SELECT 'x' AS a) TO 'in.{suffix}'" for suffix in ["csv", "json", "parquet", "avro"]))

    @classmethod
    def weir(cls, *arguments, **variables):
        arguments = [str(part).replace("ADDRESS", cls.address).replace("NODE", cls.node.http) for part in arguments]
        return subprocess.run([harness.WEIR, *arguments], cwd=cls.directory,
                              env=os.environ | {"WEIR_SERVER": cls.node.http} | variables, input="", capture_output=True, text=True,
                              timeout=WAIT_SECONDS)

    def reports(self, *arguments, **variables):
        with self.subTest(arguments):
            errors = self.weir(*arguments, **variables).stderr
            # An excerpt of the source would contain the name whatever the error.
            self.assertRegex(errors.lower(), rf"(error|warning)\b.*{WRONG}")

    def commands(self, command=None, path=()):
        command = command or json.loads(self.weir("--experimental-dump-help").stdout)["command"]
        for child in command.get("subcommands", []):
            if child["commandName"] != "help" and child.get("shouldDisplay", True):
                yield (*path, child["commandName"]), child.get("arguments", [])
                yield from self.commands(child, (*path, child["commandName"]))

    def test_every_command_refuses_an_unknown_option(self):
        for path, arguments in self.commands():
            with self.subTest(path):
                required = ["1" for argument in arguments if argument["kind"] == "positional" and not argument["isOptional"]]
                done = self.weir(*path, *required, f"--{WRONG}")
                self.assertEqual(done.returncode, 2)
                self.assertIn("Usage:", done.stderr)

    def test_the_check_for_repetitions_knows_every_alias(self):
        names = {tuple(sorted(name["name"] for name in argument["names"])) for _, arguments in self.commands() for argument in arguments
                 if argument["kind"] == "option" and not argument["isRepeating"] and len(argument["names"]) > 1}
        self.assertEqual(names, {("processes", "workers"), ("limit", "n")})

    def test_statements_report_an_unknown_name(self):
        for statement in STATEMENTS:
            self.reports("sql", statement)

    def test_every_connector_of_a_program_reports_an_unknown_option(self):
        names = [name for path in harness.ROOT.glob("connectors/*/settings.json") for name in json.loads(path.read_text())["properties"]]
        for name in names:
            with self.subTest(name):
                call = f"(stdout :{WRONG} 1)" if name == "stdout" else f'({name} "x" :{WRONG} 1)'
                sides = [(call, "(stdout)"), ('(distributed-files "in.csv")', call)]
                programs = [form.format(*side) for form in (BATCH, STREAM) for side in sides]
                paths = [self.write(f"{index}.fl", text).name for index, text in enumerate(programs)]
                errors = self.weir("check", *paths).stderr
                self.assertIn(f"has no option :{WRONG}", errors)
                for path in paths:
                    self.assertRegex(errors, rf"{path}:.*error.*{name}")

    def test_the_configuration_of_a_node_reports_an_unknown_name(self):
        self.reports("config", "--config", self.write("node.yaml", f"{WRONG}: 1\n"))
        self.reports("config", WEIR_NODE_MISSPELT="1")
        self.reports("sql", "SELECT 1", "-D", f"@{self.write('parameters', f'postgres.{WRONG}=1')}")

    def test_an_unknown_setting_or_a_repeated_option_is_refused(self):
        for arguments, error in REFUSALS:
            with self.subTest(arguments):
                done = self.weir(*arguments)
                self.assertEqual(done.returncode, 2, done.stderr)
                self.assertIn(error, done.stderr)

    def test_a_name_that_a_release_accepted_causes_a_warning(self):
        for arguments, warning in WARNINGS:
            with self.subTest(arguments):
                done = self.weir(*arguments)
                self.assertEqual(done.returncode, 0, done.stderr)
                self.assertIn(warning, done.stderr)

    def test_a_text_column_receives_the_decoded_debezium_value(self):
        fields = [{"field": "a", "type": "bytes", "name": "org.apache.kafka.connect.data.Decimal", "parameters": {"scale": "2"}},
                  {"field": "b", "type": "int32", "name": "io.debezium.time.Date"}, {"field": "c", "type": "string"}]
        message = {"schema": {"fields": [{"field": "after", "fields": fields}]},
                   "payload": {"op": "c", "after": {"a": "BNI=", "b": 19787, "c": "BNI="}}}
        path = self.write("changes.json", json.dumps(message) + "\n")
        query = f"CREATE TABLE t (a TEXT, b TEXT, c TEXT) WITH (path = '{path}', format = 'debezium-json'); FROM t"

        done = self.weir("sql", "--mode", "stream", "--format", "csv", query)

        self.assertIn("12.34,2024-03-05,BNI=", done.stdout)

    def test_a_connection_reports_an_unknown_or_ineffective_name(self):
        sql = self.enterContext(pgwire.Connection(self.node.sql_port))
        for statement in ["SET misspelt = 1", "RESET misspelt", "SELECT set_config('misspelt', '1', false)", "SET DateStyle = misspelt",
                          "COPY (SELECT 1) TO STDOUT (misspelt)", "CREATE MATERIALIZED VIEW v WITH (misspelt = 1) AS SELECT 1"]:
            self.assertIn(WRONG, str(sql.error(statement)).lower())
        for setting in ["kafka.brokers = x", "weir.mode = batch", "lc_time = 'de_DE'", "extra_float_digits = 0", "statement.timeout = 1"]:
            sql.run(f"SET {setting}")
            self.assertIn("has no effect", str(sql.notices.pop()))
        sql.run("SET my.tenant = 1; SET extra_float_digits = 3; SET lc_time = 'en_US.UTF-8'")
        self.assertEqual(sql.notices, [])

    def test_a_request_reports_an_unknown_name(self):
        for fields in [{WRONG: 1}, {"settings": {WRONG: "1"}}]:
            self.assertIn(WRONG, str(serving.request(self.node.http, "POST", "/v1/sql", {"sql": "SELECT 1"} | fields).json))

    def test_several_files_run_in_one_session_until_one_fails(self):
        texts = ["CREATE TABLE t AS SELECT $a AS a", "FROM t", "FROM missing", "SELECT 'unreached'"]
        files = [f"--file={self.write(f'{index}.sql', text)}" for index, text in enumerate(texts)]
        done = self.weir("sql", *files, "--format", "csv", "-D", "a=first")
        self.assertEqual((done.returncode, done.stdout), (2, "a\nfirst\n"))

    def test_several_expressions_are_evaluated_in_order(self):
        self.assertEqual(self.weir("eval", "-e", "(define a 2)", "--expression", "(+ a 1)").stdout.split()[-1], "3")
