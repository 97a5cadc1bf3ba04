"""Streams and views that follow Parquet files, in folders and in a bucket."""
import contextlib
import functools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

import harness
import nodes
import pgwire
import s3server
from harness import WEIR, WithCluster
from limits import WAIT_SECONDS
from serving import eventually

SQL = "CREATE TABLE t ({columns}) WITH (path = '{path}', format = 'parquet', follow = true); COPY (FROM t) TO 'out' (FORMAT json)"
FLUENT = """(define-stream-processor copy :source (distributed-files "{path}" :format 'parquet :follow true {options})
  :sink (distributed-path "out" :format 'json) :time (lambda (row) 0) (map (lambda (row) row)))"""
TYPED = """SELECT i AS id, 'é' || i AS name, (i / 8)::DECIMAL(12,3) AS price, DATE '2024-01-01' + i::INT AS day, [i, NULL] AS list,
  TIMESTAMP '2024-07-01 12:00:00.123456' AS seen, {'a': i} AS part, nullif(i, 1)::DOUBLE AS ratio FROM range(3) t(i)"""


@functools.cache
def parquet(query, options=""):
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([WEIR, "sql", f"COPY ({query}) TO 'a.parquet' {options}"], cwd=folder, check=True, capture_output=True)
        return pathlib.Path(folder, "a.parquet").read_bytes()


def numbers(first, end, options=""):
    return parquet(f"SELECT i AS id FROM range({first}, {end}) t(i)", options)


class Folder:
    """The cases that apply to every kind of storage."""
    environment = None

    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.path = "in/"
        (self.folder / "in").mkdir()

    def put(self, name, content):
        path = self.folder / "in" / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(content)
        return path

    def sql(self, columns="id BIGINT"):
        return SQL.format(columns=columns, path=self.path)

    def fluent(self, options=""):
        return FLUENT.format(path=self.path, options=options)

    @contextlib.contextmanager
    def started(self, program, *options):
        name = "job.fl" if program.startswith("(") else "job.sql"
        (self.folder / name).write_text(program)
        with subprocess.Popen([WEIR, "run", name, "--state", "state", "--resume", *options], cwd=self.folder, env=self.environment,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as process:
            try:
                yield process
            finally:
                process.kill()

    def resume(self, program, *options, code=0):
        with self.started(program, "--until-idle", "100ms", *options) as process:
            errors = process.communicate(timeout=WAIT_SECONDS)[1]
        self.assertEqual(process.returncode, code, errors)
        return errors

    def rows(self, folder="out"):
        found = [json.loads(line) for path in self.folder.glob(f"{folder}/part*") for line in path.read_text().splitlines()]
        return sorted(found, key=lambda row: row["id"])

    def ids(self):
        return [row["id"] for row in self.rows()]

    def check_kill(self, program):
        # A faster build needs a larger file to take a checkpoint in the middle of it.
        for count in 50_000, 400_000, 3_000_000:
            for name in "out", "state":
                shutil.rmtree(self.folder / name, ignore_errors=True)
            self.put("a.parquet", numbers(0, count, "(row_group_size 7000)"))
            with self.started(program, "--checkpoint-interval", "10ms") as process:
                deadline = time.monotonic() + WAIT_SECONDS
                # The pauses of `eventually` would let the stream finish the file.
                while not any(self.folder.glob("out/part*")):
                    self.assertTrue(process.poll() is None and time.monotonic() < deadline)
            if len(self.ids()) < count:
                break
        self.assertLess(len(self.ids()), count)

        self.put("b.parquet", numbers(count, count + 5))
        self.resume(program, "--processes", "2")

        self.assertTrue(self.ids() == list(range(count + 5)))

    def test_sql_resumes_within_a_file_after_a_kill(self):
        self.check_kill(self.sql().replace("(FROM t)", "(FROM t WHERE md5(repeat(id::TEXT, 200)) <> '')"))

    def test_a_file_waits_for_its_footer(self):
        second = numbers(2, 4)
        self.put("a.parquet", numbers(0, 2))
        self.put("b.parquet", second[:-3])
        with self.started(self.fluent(), "--checkpoint-interval", "100ms") as process:
            eventually(lambda: self.ids() == [0, 1], "the complete file is read")
            self.put("b.parquet", second)
            eventually(lambda: self.ids() == [0, 1, 2, 3], "the other file is read")
            process.send_signal(signal.SIGTERM)

            self.assertNotIn("warning", process.communicate(timeout=WAIT_SECONDS)[1])

    def test_a_file_of_another_format_is_named(self):
        self.put("bad.parquet", b"id\n1\n2\n3\n4\n5\n6\n")

        with self.started(self.sql()) as process:
            self.assertRegex(process.communicate(timeout=WAIT_SECONDS)[1], "bad.parquet.*signature")


class ParquetInFolder(Folder, unittest.TestCase):
    def test_fluent_resumes_within_a_file_after_a_kill(self):
        self.check_kill(self.fluent())

    def test_sql_has_the_values_of_a_batch_query(self):
        self.put("zone=7/a.parquet", parquet(TYPED))
        columns = """zone INT, ratio DOUBLE, "NAME" TEXT, id INT, price DECIMAL(14,4), day DATE, list BIGINT[], seen TIMESTAMPTZ,
          part STRUCT(a BIGINT)"""
        program = "SET timezone = 'Asia/Tokyo';" + self.sql(columns)
        batch = program.replace(", follow = true", "").replace("'out'", "'batch/'")
        subprocess.run([WEIR, "sql", batch], cwd=self.folder, check=True, capture_output=True)

        self.assertIn("in/: 3 records", self.resume(program))
        self.assertEqual(self.rows(), self.rows("batch"))
        self.assertEqual([row["zone"] for row in self.rows()], [7] * 3)

    def test_fluent_has_the_values_of_a_stream_that_does_not_follow(self):
        self.put("zone=7/a.parquet", parquet(TYPED))
        program = self.fluent(":folders true :times 'micros :decimals 'text")
        (self.folder / "once.fl").write_text(program.replace(":follow true", "").replace('"out"', '"once"'))
        subprocess.run([WEIR, "run", "once.fl"], cwd=self.folder, check=True, capture_output=True)

        self.resume(program)

        self.assertEqual(self.rows(), self.rows("once"))
        self.assertEqual(self.ids(), [0, 1, 2])

    def test_a_missing_column_is_null(self):
        self.put("a.parquet", numbers(0, 1))

        self.assertNotIn("warning", self.resume(self.sql("id INT, name TEXT")))
        self.assertEqual([row.get("name") for row in self.rows()], [None])

    def test_an_incompatible_file_is_named(self):
        damaged = numbers(0, 9)[:-30] + bytes([255] * 22) + numbers(0, 9)[-8:]
        for content in [parquet(f"SELECT {column}") for column in ("'x' AS id", "[1] AS id", "1 AS other")] + [damaged]:
            self.put("bad.parquet", content)

            self.assertIn("in/bad.parquet", self.resume(self.sql(), code=1))

    def test_a_renamed_file_is_read_once_and_an_equal_one_again(self):
        content = numbers(0, 1)
        first = self.put("a.tmp", content)
        self.resume(self.sql())
        first.rename(first.with_name("a.parquet"))
        self.put("a.parquet.1", content)
        self.assertNotIn("warning", self.resume(self.sql()))
        self.put("a.parquet", numbers(1, 2))

        self.assertIn("a.parquet': it was rewritten", self.resume(self.sql(), code=1))
        self.resume(self.sql().replace("follow =", "rotates = true, follow ="))
        self.assertEqual(self.ids(), [0, 0, 1])

    def test_a_change_between_the_fingerprinted_ranges_stops_the_stream(self):
        content = numbers(0, 20_000, "(compression 'none')")
        self.put("a.parquet", content)
        self.resume(self.sql())
        self.put("a.parquet", content)
        self.assertNotIn("warning", self.resume(self.sql()))
        self.put("a.parquet", content[:9000] + b"\xff" + content[9001:])

        self.assertIn("a.parquet': it was rewritten", self.resume(self.sql(), code=1))

    def test_a_replaced_file_with_the_same_size_and_start_is_read_again(self):
        wide = ", ".join(f"0 AS c{index}" for index in range(9))
        for first in 0, 1:
            self.put("a.parquet", parquet(f"SELECT i AS pad, {first} AS id, {wide} FROM range(2000) t(i)", "(compression 'none')"))
            self.resume(self.sql().replace("follow =", "rotates = true, follow ="))

        self.assertEqual(self.ids(), [0] * 2000 + [1] * 2000)

    def test_a_copy_of_a_removed_file_stops_the_stream(self):
        first = self.put("a.parquet", numbers(0, 2))
        self.resume(self.sql())
        self.put("b.parquet", first.read_bytes())
        first.unlink()

        self.assertIn("b.parquet' may be a copy of the removed", self.resume(self.sql(), code=1))
        self.assertEqual(self.ids(), [0, 1])

    def test_a_structure_without_a_declared_member_is_refused(self):
        self.put("a.parquet", parquet("SELECT 1 AS id, [{'p': 3, 'q': 4}] AS s"))

        self.assertIn("none of the members", self.resume(self.sql("id INT, s STRUCT(a INT, b INT)[]"), code=1))

    def test_the_advice_for_a_row_without_a_time_works(self):
        self.put("a.parquet", parquet("SELECT i AS id, to_timestamp(nullif(i, 1)) AS ts FROM range(3) t(i)"))
        windows = "(SELECT count(*) AS id FROM TUMBLE(t, ts, INTERVAL '1 s') GROUP BY window_start)"
        program = self.sql("id INT, ts TIMESTAMPTZ, WATERMARK FOR ts AS ts").replace("(FROM t)", windows)

        self.assertIn("on_error = 'skip'", self.resume(program, code=1))
        self.resume(program.replace("follow =", "on_error = 'skip', follow ="))
        self.assertEqual(self.ids()[:1], [1])

    def test_latest_skips_complete_files_and_an_abandoned_file_gets_a_warning(self):
        self.put("a.parquet", numbers(0, 1))
        os.utime(self.put("b.parquet", numbers(1, 2)[:-1]), (0, 0))
        self.assertIn("b.parquet' has no Parquet footer", self.resume(self.fluent(":from 'latest")))
        self.put("b.parquet", numbers(1, 2))

        self.resume(self.fluent(":from 'latest"))

        self.assertEqual(self.ids(), [1])

    def test_the_output_of_another_stream_is_followed(self):
        (self.folder / "writer.sql").write_text("""CREATE TABLE t (id INT, odd INT) WITH (path = 'rows.jsonl', follow = true);
          COPY (FROM t) TO 'in' (FORMAT parquet, PARTITION_BY (odd))""")
        for id in range(2):
            with (self.folder / "rows.jsonl").open("a") as file:
                print(json.dumps({"id": id, "odd": id % 2}), file=file)
            subprocess.run([WEIR, "run", "writer.sql", "--state", "writer", "--resume", "--until-idle", "100ms"], cwd=self.folder,
                           check=True, capture_output=True, timeout=WAIT_SECONDS)
            self.resume(self.sql("id INT, odd INT"))

        self.assertEqual(self.rows(), [{"id": 0, "odd": 0}, {"id": 1, "odd": 1}])


@harness.long_test
class ParquetInBucket(Folder, unittest.TestCase):
    def setUp(self):
        super().setUp()
        self.bucket = s3server.bucket()
        self.path, self.environment = self.bucket.url("in/"), os.environ | self.bucket.server.environment()

    def put(self, name, content):
        self.bucket.put(f"in/{name}", content)

    def test_a_replaced_object_is_read_again_only_if_it_rotates(self):
        self.put("a.parquet", numbers(0, 2))
        self.resume(self.sql())
        self.put("a.parquet", numbers(2, 4))

        self.assertIn("a.parquet': it was rewritten", self.resume(self.sql(), code=1))
        self.resume(self.sql().replace("follow =", "rotates = true, follow ="))
        self.assertEqual(self.ids(), [0, 1, 2, 3])


class ParquetInView(WithCluster):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, nodes.SQL)

    def test_a_refresh_includes_the_complete_files(self):
        sql, folder = self.enterContext(pgwire.Connection(self.alive().sql_port)), self.directory / "in"
        folder.mkdir()
        sql.run(f"CREATE TABLE t (id INT) WITH (path = '{folder}/*.parquet', follow = true)")
        sql.run("CREATE MATERIALIZED VIEW total AS SELECT count(*) AS n FROM t")
        (folder / "a.parquet").write_bytes(numbers(0, 3))
        (folder / "b.parquet").write_bytes(numbers(3, 5)[:-1])
        sql.run("REFRESH MATERIALIZED VIEW total")
        self.assertEqual(sql.query("FROM total"), [("3",)])

        (folder / "b.parquet").write_bytes(numbers(3, 5))
        sql.run("REFRESH MATERIALIZED VIEW total")

        self.assertEqual([sql.query("FROM total"), sql.query("SELECT count(id) FROM t")], [[("5",)], [("5",)]])
        self.assertIn("total: equal", self.weir("verify", "total").stdout)
