"""The file systems of fsspec, on servers for FTP and SFTP, a model of WebHDFS and an emulator of Google Cloud Storage."""
import contextlib
import gzip
import json
import os
import subprocess

import harness
import python_servers
import python_tools
from limits import WAIT_SECONDS
from serving import eventually

GOOGLE = """import sys, time
from gcp_storage_emulator.server import create_server
create_server("127.0.0.1", int(sys.argv[1]), in_memory=True, default_bucket="data").start()
time.sleep(10**6)"""


class FileSystem:
    def sql(self, text, code=0):
        done = self.weir("sql", text.replace("ROOT", self.root), "--format", "csv", *self.settings, code=code)
        return done.stderr if code else done.stdout.splitlines()[1:]

    def test_files_are_written_and_read_in_each_format(self):
        for format in "parquet", "csv", "json.gz":
            with self.subTest(format):
                script = f"COPY (SELECT i, 'é' || i AS s FROM range(5000) t(i)) TO 'ROOT/single/a b.{format}';"

                self.assertEqual(self.sql(script + f"SELECT sum(i), max(s) FROM 'ROOT/single/*.{format}'"), ["12497500,é999"])

    def test_a_folder_is_committed_and_replaced_only_on_request(self):
        copy = "COPY (SELECT i, i %% 2 AS odd FROM range(%d) t(i)) TO 'ROOT/folder/' (FORMAT parquet, PARTITION_BY (odd) %s);"
        self.sql(copy % (10, ""))

        self.assertIn("overwrite", self.sql(copy % (20, ""), code=1).lower())
        self.assertEqual(self.sql(copy % (4, ", OVERWRITE") + "SELECT sum(i) FROM 'ROOT/folder/' WHERE odd = 1"), ["4"])

    def test_a_fluent_job_reads_and_writes(self):
        self.sql("COPY (SELECT i % 2 AS k FROM range(5) t(i)) TO 'ROOT/keys.jsonl'")
        job = f"""(define-dataflow job (source rows (distributed-files "{self.root}/keys.jsonl" :format 'json))
          (flow counts rows (group-by :k (aggregate :n (count)))) (sink counts (distributed-path "{self.root}/counts" :format 'json)))"""

        self.weir("run", self.write("job.fl", job), "--processes", "2", *self.settings)

        self.assertEqual(self.sql("FROM 'ROOT/counts/' ORDER BY k"), ["0,3", "1,2"])

    def test_a_stream_follows_a_folder(self):
        job = f"CREATE TABLE t (i INT) WITH (path = '{self.root}/followed/', format = 'json', follow = true);"
        job += "COPY (FROM t) TO 'out' (FORMAT json);"
        for number in 1, 2:
            self.sql(f"COPY (SELECT {number} AS i) TO 'ROOT/followed/{number}.jsonl'")
            self.weir("run", self.write("follow.sql", job), "--state", "state", "--resume", "--until-idle", "500ms", *self.settings)

        self.assertEqual(sorted(json.loads(line)["i"] for part in self.directory.glob("out/part-*") for line in part.open()), [1, 2])

    def test_a_stream_cannot_write(self):
        table = f"CREATE TABLE t (i INT) WITH (path = '{self.write('rows.jsonl', '{}')}', follow = true);"

        self.assertIn("needs conditional writes", self.sql(table + "COPY (FROM t) TO 'ROOT/stream/' (FORMAT json)", code=1))

    def test_a_missing_file_is_named(self):
        self.assertIn(f"{self.root}/none/a.csv", self.sql("FROM 'ROOT/none/a.csv'", code=1))


class WithServer(python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        server, scheme = cls.enterClassContext(python_tools.Server()), cls.kind.removeprefix("old-")
        server.launch(["/usr/bin/python3" if scheme == "ftp" else python_tools.PYTHON, python_servers.__file__, cls.kind, server.port])
        cls.served = server.folder / "data"
        cls.root = f"{scheme}://127.0.0.1:{server.port}{cls.served if scheme == 'sftp' else '/data'}"
        options = {} if scheme == "webhdfs" else {"username": python_servers.USER, "password": python_servers.PASSWORD}
        if scheme == "sftp":
            options |= {"look_for_keys": "false", "allow_agent": "false", "known_hosts": server.folder / "known_hosts"}
        cls.settings = [word for name, value in options.items() for word in ("-D", f"fsspec.{scheme}.{name}={value}")]

    sql = FileSystem.sql

    def put(self, name, content, mode="w"):
        (path := self.served / name).parent.mkdir(parents=True, exist_ok=True)
        with path.open(mode + "b" * isinstance(content, bytes)) as file:
            file.write(content)

    def check_link(self):
        self.put("links/day/all.txt", "n\n" + "1\n" * 1000)
        (self.served / "links/latest.csv").symlink_to("day/all.txt")
        (self.served / "links/today").symlink_to("day")

        self.assertEqual(self.sql("SELECT sum(n) FROM read_csv(['ROOT/links/*.csv', 'ROOT/links/t*/*.txt'])"), ["2000"])

    def check_replacement(self):
        for day in 1, 2:
            self.sql(f"COPY (SELECT {day} AS day) TO 'ROOT/report/latest.csv' (OVERWRITE)")

        self.assertEqual([(path.name, path.read_text()) for path in (self.served / "report").iterdir()], [("latest.csv", "day\n2\n")])

    def check_refused_listing(self):
        for region in "east", "west":
            self.put(f"sales/{region}/a.csv", "n\n1\n")
        for reply in "550 Permission denied.", "450 Try again later.":
            self.put("sales/west/refuse", reply)

            self.assertRegex(self.sql("FROM 'ROOT/sales/*/*.csv'", code=1), f"{reply}.*sales/west")


class PythonFTP(FileSystem, WithServer):
    kind = "ftp"
    test_a_folder_that_cannot_be_listed_is_an_error = WithServer.check_refused_listing

    def test_a_missing_package_is_named(self):
        self.assertIn("pip install adlfs", self.sql("FROM 'az://data/a.csv'", code=1))

    def test_a_connection_that_the_server_has_closed_is_replaced(self):
        self.put("idle.csv", "n\n7\n")
        function = "CREATE FUNCTION slow(n BIGINT) RETURNS BIGINT LANGUAGE python AS $$import time\ndef slow(n): time.sleep(2); return n$$;"

        self.sql(function + "COPY (SELECT slow(n) AS n FROM 'ROOT/idle.csv') TO 'ROOT/late.csv'")

        self.assertEqual((self.served / "late.csv").read_text(), "n\n7\n")


class PythonFTPWithoutFacts(WithServer):
    kind = "old-ftp"
    test_a_folder_that_cannot_be_listed_is_an_error = WithServer.check_refused_listing
    test_a_link_has_the_content_of_its_target = WithServer.check_link


class PythonSFTP(WithServer):
    kind = "sftp"
    test_a_link_has_the_content_of_its_target = WithServer.check_link
    test_a_file_is_replaced = WithServer.check_replacement

    def test_a_replaced_file_keeps_its_permissions(self):
        self.put("private.csv", "n\n1\n")
        (self.served / "private.csv").chmod(0o600)

        self.sql("COPY (SELECT 2 AS n) TO 'ROOT/private.csv' (OVERWRITE)")

        self.assertEqual((self.served / "private.csv").stat().st_mode & 0o777, 0o600)

    def test_an_unknown_or_changed_host_key_is_refused(self):
        host = (self.served.parent / "known_hosts").read_text().split()[0]
        other = python_tools.python("import paramiko; key = paramiko.ECDSAKey.generate(); print(key.get_name(), key.get_base64())")
        for content, expected in ("", "is unknown"), (f"{host} {other}", "does not match"):
            settings = [*self.settings[:-1], f"fsspec.sftp.known_hosts={self.write('hosts', content)}"]

            self.assertIn(expected, self.error(f"FROM '{self.root}/a.csv'", *settings))


class PythonWebHDFS(WithServer):
    kind = "webhdfs"
    test_a_file_is_replaced = WithServer.check_replacement


class PythonGrowingFiles(WithServer):
    kind = "ftp"

    def setUp(self):
        self.name = self.id().rpartition(".")[2]

    def put(self, name, content, mode="a"):
        super().put(f"{self.name}/{name}", content, mode)

    def rename(self, old, new):
        (self.served / self.name / old).rename(self.served / self.name / new)

    @contextlib.contextmanager
    def running(self, *flags, options=""):
        job = f"CREATE TABLE t (n INT) WITH (path = '{self.root}/{self.name}/', format = 'csv', follow = true {options});"
        job = self.write(f"{self.name}.sql", job + f"COPY (FROM t) TO '{self.name}' (FORMAT json);")
        command = [harness.WEIR, "run", job, "--state", f"{self.name}-state", "--resume", "--checkpoint-interval", "100ms", *flags]
        with subprocess.Popen(command + self.settings, cwd=self.directory, env=os.environ | python_tools.VARIABLES, text=True,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as self.process:
            try:
                yield
                self.process.terminate()
                self.errors = self.process.communicate(timeout=WAIT_SECONDS)[1]
                self.assertEqual(self.process.returncode, 0, self.errors)
            finally:
                self.process.kill()

    def wait_for(self, *numbers):
        def found():
            return sorted(json.loads(line)["n"] for part in self.directory.glob(f"{self.name}/part-*") for line in part.open())

        eventually(lambda: len(found()) >= len(numbers) or self.process.poll() is not None, "the rows arrive")
        self.assertEqual(found(), list(numbers), self.process.poll() and self.process.stderr.read())

    def test_an_upload_is_read_once_in_whole_lines(self):
        self.put("a.csv.part", "n\n1\n2")
        with self.running():
            self.wait_for(1)
            self.put("a.csv.part", "0\n3")
            self.wait_for(1, 20)
        self.put("a.csv.part", "0\n4")
        with self.running("--processes", "2"):
            self.wait_for(1, 20, 30)
            self.put("a.csv.part", "0\n")
            self.rename("a.csv.part", "a.csv")
            self.wait_for(1, 20, 30, 40)
        self.assertNotIn("warning", self.errors)

    def test_a_short_log_is_read_once_through_several_rotations(self):
        for number in 1, 2, 3:
            for old in range(number - 2, -1, -1):
                self.rename(f"a.log.{old}".removesuffix(".0"), f"a.log.{old + 1}")
            self.put("a.log", f"n\n{10**number}\n")
            with self.running():
                self.wait_for(*[10, 100, 1000][:number])

    def test_a_compressed_upload_is_read_when_it_is_valid(self):
        content = gzip.compress(b"n\n1\n2\n")
        self.put("a.csv", "n\n0\n")
        self.put("b.csv.gz", content[:14])
        with self.running():
            self.wait_for(0)
            self.put("b.csv.gz", content[14:])
            self.wait_for(0, 1, 2)

    def test_a_failed_listing_forgets_no_file(self):
        self.put("a.csv", "n\n1\n")
        with self.running():
            self.wait_for(1)
            self.put("refuse", "450 Try again later.")
            self.assertTrue(any("Try again later" in line for line in self.process.stderr))
        (self.served / self.name / "refuse").unlink()
        self.put("b.csv", "n\n2\n")
        with self.running():
            self.wait_for(1, 2)

    def test_latest_reads_only_what_is_appended(self):
        self.put("a.csv", "n\n1\n")
        with self.running(options=", 'from' = 'latest'"):
            eventually(lambda: list(self.directory.glob(f"{self.name}-state/*/checkpoint-*/manifest")), "the stream starts")
            self.put("a.csv", "2\n")
            self.wait_for(2)


class PythonGoogleStorage(FileSystem, python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        server = cls.enterClassContext(python_tools.Server())
        server.launch([python_tools.PYTHON, "-c", GOOGLE, server.port])
        cls.root = "gs://data"
        cls.settings = ["-D", "fsspec.gs.token=anon", "-D", f"fsspec.gs.endpoint_url=http://127.0.0.1:{server.port}"]
