"""Opens views that read a view, follow the clock, have an error or read a capture, which running this file recorded."""

import pathlib
import tarfile
import tempfile

import harness
import nodes
from postgres_server import Server
from released_views import HERE, connected, without_owner
from serving import eventually, request

ARCHIVE = harness.ROOT / "Tests/Released/layers/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT, day DATE) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW days AS SELECT day, sum(k) AS s FROM t GROUP BY day;
CREATE MATERIALIZED VIEW future AS SELECT sum(s) AS s FROM days WHERE day > current_date;
CREATE MATERIALIZED VIEW ratio AS SELECT 100 // (sum(k) - 11) FROM t;
ALTER TABLE t SET (on_error = 'skip')"""
CAPTURE = """CREATE TABLE a WITH (connector = 'postgres-cdc', url = '{}', table_name = 'a');
CREATE MATERIALIZED VIEW captured AS SELECT sum(v) FROM a"""


class Layers(harness.WithDirectory):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(cls.directory)
        cls.sql = cls.enterClassContext(connected(harness.WEIR, cls.directory))
        cls.error = str(cls.sql.error("TABLE ratio"))
        (cls.directory / "new.jsonl").write_text('nonsense\n{"k": 100, "day": "2999-01-01"}\n')

    def test_stored_layers_continue_without_their_earlier_input(self):
        self.sql.run("REFRESH MATERIALIZED VIEW future")

        self.assertEqual(self.sql.value("TABLE future"), "110")

    def test_a_stored_error_ends_with_its_row(self):
        self.sql.run("REFRESH MATERIALIZED VIEW ratio")

        self.assertEqual(("division by zero" in self.error, self.sql.value("TABLE ratio")), (True, "1"))

    def test_the_reader_of_a_stored_capture_keeps_its_rows_and_its_capture(self):
        self.sql.run("SET allow_stale = true")

        self.assertEqual(self.sql.value("TABLE captured"), "7")
        eventually(lambda: "--allow-hosts" in str(self.sql.query("SELECT error FROM weir.views")), "the capture tries to connect")


class CaptureNames(harness.WithDirectory):
    def test_only_an_admin_sees_the_digest_in_the_name_of_a_stored_capture(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        tokens = self.write("tokens", "".join(f"{role * 5} role={role}\n" for role in ("admin", "read")))
        node = nodes.Node(harness.WEIR, self.directory / "node", options=["--http-tokens", tokens]).start()
        self.addCleanup(node.stop)

        def get(role, path):
            return request(node.http, "GET", path, None, {"Authorization": f"Bearer {role * 5}"})

        (job,) = [job for job in get("admin", "/v1/jobs").json if "capture_" in job["program"]]

        self.assertIn("weir.capture_xxxxxxxx", get("read", "/v1/jobs").text)
        for path in ["/v1/jobs", "/metrics", *(f"/v1/jobs/{job['id']}{route}" for route in ("", "/program", "/logs", "/checkpoints"))]:
            self.assertNotIn(job["view"][-8:], get("read", path).text, path)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as name, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(name)
        (home / "old.jsonl").write_text('{"k": 1, "day": "2001-01-01"}\n')
        with Server() as server, connected(harness.WEIR, home, "--allow-hosts", "127.0.0.1") as connection:
            server.sql("CREATE TABLE a (id int PRIMARY KEY, v int); INSERT INTO a VALUES (1, 7)")
            connection.run(DEFINITIONS + ";" + CAPTURE.format(server.url()))
            (home / "last.jsonl").write_text('{"k": 10, "day": "2999-01-01"}\n')
            connection.run("REFRESH MATERIALIZED VIEW future")
            connection.error("REFRESH MATERIALIZED VIEW ratio")
        recorded.add(home / "node", "node", filter=without_owner)
