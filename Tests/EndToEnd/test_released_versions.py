"""Opens views that have versions, and a capture whose tables are separate, which running this file recorded."""

import os
import pathlib
import tarfile
import tempfile
import unittest

import harness
import reporting
from postgres_server import Server
from released_views import HERE, connected, without_owner
from serving import eventually

ARCHIVE = harness.ROOT / "Tests/Released/versions/data.tar.xz"
DEFINITIONS = f"""CREATE TABLE t (k INT) WITH (path = '{HERE}/*.jsonl', follow = true);
CREATE MATERIALIZED VIEW raw AS FROM t;
CREATE MATERIALIZED VIEW total AS SELECT sum(k) AS s FROM raw;
CREATE MATERIALIZED VIEW largest AS SELECT max(k) AS s FROM raw;
CREATE MATERIALIZED VIEW both_views AS SELECT sum(s) FROM (FROM total UNION ALL FROM largest)"""
HOSTS = "--allow-hosts", "127.0.0.1"


def capture(server, connection, names):
    for name in names:
        server.sql(f"CREATE TABLE {name} (id int PRIMARY KEY, v int); INSERT INTO {name} VALUES (1, 7)")
        connection.run(f"""CREATE TABLE {name} WITH (connector = 'postgres-cdc', url = '{server.url()}', table_name = '{name}');
            CREATE MATERIALIZED VIEW sum_{name} AS SELECT sum(v) AS s FROM {name}""")


class Versions(harness.WithDirectory):
    def test_stored_versions_continue_and_the_readers_of_separate_tables_keep_their_rows(self):
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.directory)
        (self.directory / "new.jsonl").write_text('{"k": 100}\n')
        with connected(harness.WEIR, self.directory) as connection:
            connection.run("REFRESH MATERIALIZED VIEW both_views; SET allow_stale = true")

            self.assertEqual(connection.query("FROM both_views, sum_a, sum_c"), [("203", "7", "7")])


class Upgrade(harness.WithDirectory):
    @unittest.skipUnless(os.environ.get("WEIR_RELEASED"), reporting.NO_RELEASE)
    def test_a_released_capture_keeps_its_slot_and_gains_a_table(self):
        server = self.enterContext(Server())
        with connected(os.environ["WEIR_RELEASED"], self.directory, *HOSTS) as connection:
            capture(server, connection, "ab")
            connection.run("CREATE MATERIALIZED VIEW joined AS SELECT s FROM sum_a JOIN sum_b USING (s)")
            eventually(lambda: len(server.sql("SELECT 1 FROM pg_replication_slots")) == 1, "one slot remains")
        slots = server.sql("SELECT slot_name FROM pg_replication_slots")
        server.sql("UPDATE a SET v = 8; UPDATE b SET v = 8")

        with connected(harness.WEIR, self.directory, *HOSTS) as connection:
            capture(server, connection, "c")
            connection.run("REFRESH MATERIALIZED VIEW joined")

            self.assertEqual(connection.query("FROM joined, sum_a, sum_c"), [("8", "8", "7")])
            self.assertEqual(server.sql("SELECT slot_name FROM pg_replication_slots WHERE NOT temporary"), slots)


if __name__ == "__main__":
    ARCHIVE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, tarfile.open(ARCHIVE, "w:xz") as recorded:
        home = pathlib.Path(folder)
        (home / "old.jsonl").write_text('{"k": 1}\n{"k": 2}\n')
        with Server() as database, connected(harness.WEIR, home, *HOSTS) as client:
            client.run(DEFINITIONS)
            capture(database, client, "abc")
            client.run("DROP TABLE b CASCADE")
            eventually(lambda: len(database.sql("TABLE pg_publication_tables")) == 2, "the table has left")
            client.run("REFRESH MATERIALIZED VIEW sum_c")
        recorded.add(home / "node", "node", filter=without_owner)
