"""The file systems of fsspec, on an FTP server and on an emulator of Google Cloud Storage."""
import json

import python_tools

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


class PythonFTP(FileSystem, python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        server = cls.enterClassContext(python_tools.Server())
        server.launch(["/usr/bin/python3", "-m", "pyftpdlib", "-i", "127.0.0.1", "-p", server.port, "-w", "-u", "weir", "-P", "012"])
        cls.root, cls.settings = f"ftp://127.0.0.1:{server.port}/data", ["-D", "fsspec.ftp.username=weir", "-D", "fsspec.ftp.password=012"]

    def test_a_missing_package_is_named(self):
        self.assertIn("pip install paramiko", self.sql(f"FROM 's{self.root}/a.csv'", code=1))


class PythonGoogleStorage(FileSystem, python_tools.WithPython):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        server = cls.enterClassContext(python_tools.Server())
        server.launch([python_tools.PYTHON, "-c", GOOGLE, server.port])
        cls.root = "gs://data"
        cls.settings = ["-D", "fsspec.gs.token=anon", "-D", f"fsspec.gs.endpoint_url=http://127.0.0.1:{server.port}"]
