"""Runs the same contract against the changes of PostgreSQL and against their model in Tests/ModelConnectors."""

import contextlib
import fcntl
import json
import os
import pathlib
import tempfile
import unittest
import unittest.mock

import contract
import harness
import postgres_server
import reporting


class PostgresChangesContract(contract.Contract):
    """The tests of contract.py that apply to a source of changes, which a stream cannot append to a file."""

    sql_roles, lisp_roles = frozenset({"stream source"}), frozenset()
    test_a_sink_receives_every_row = test_a_stream_looks_up_rows = test_a_stream_is_checked_and_verified = None
    test_a_killed_stream_delivers_every_row = test_a_killed_batch_job_commits_all_rows_or_none = None

    @classmethod
    def setUpClass(cls):
        cls.start_database()
        super().setUpClass()

    @classmethod
    def start_database(cls):
        cls.server = cls.enterClassContext(postgres_server.Server())

    def options(self, name):
        return {"table_name": name, "connector": "postgres-cdc", "url": self.server.url()}

    def create(self, name, is_keyed):
        self.server.sql(f"CREATE TABLE {name} (id bigint PRIMARY KEY, name text)")

    def commit(self, name, rows):
        """Upserts rows in one transaction, and deletes those whose name is None."""
        upsert = f"INSERT INTO {name} VALUES ({{}}, $${{}}$$) ON CONFLICT (id) DO UPDATE SET name = excluded.name;"
        statements = [upsert.format(id, text) if text else f"DELETE FROM {name} WHERE id = {id};" for id, text in rows]
        self.server.sql(f"BEGIN; {''.join(statements)} COMMIT")

    def drop_slots(self):
        self.server.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE NOT temporary")

    def follow(self, name, *options, **more):
        text = self.declared(name, "") + f"COPY (FROM t) TO '{name}-changes' (FORMAT 'debezium-json');"
        return self.run_job(text, "stream", "--until-idle", "300ms", *options, **more)

    def followed(self, name):
        """Returns the rows that remain after the changes that `follow` has written."""
        parts = (self.directory / f"{name}-changes").glob("part-*")
        changes = [json.loads(line) for part in parts for line in part.read_text().splitlines()]
        rows = [change["after"] for change in changes if change.get("after")]
        for change in changes:
            if change.get("before"):
                rows.remove(change["before"])
        return sorted((row["id"], row["name"]) for row in rows)

    def test_a_source_delivers_every_row(self):
        for _, _, place in self.cases("stream source"):
            with self.subTest(place=place):
                self.commit(name := self.new_table(), contract.ROWS)
                self.follow(name, place=place)
                self.assertEqual(self.followed(name), contract.ROWS)

    def test_an_unknown_option_is_refused_before_the_job_starts(self):
        text = self.declared(self.new_table()).replace("');", "', colour = 'red'); FROM t")
        done = self.command("check", self.write("bad.sql", text), statuses=(1, 2))
        self.assertRegex(done.stdout + done.stderr, "no option.*colour")

    def test_a_resumed_stream_reads_the_log_after_its_snapshot(self):
        name = self.new_table()
        for rows in [[(1, "a"), (2, "b")], [(1, "c"), (2, None), (3, "d")]]:
            self.commit(name, rows)
            self.follow(name, "--state", f"{name}-state", "--resume")
        self.assertEqual(self.followed(name), [(1, "c"), (3, "d")])

    def test_a_lost_slot_needs_a_new_snapshot(self):
        self.commit(name := self.new_table(), contract.ROWS)
        self.follow(name, "--state", f"{name}-state")
        self.drop_slots()
        done = self.follow(name, "--state", f"{name}-state", "--resume", statuses=(1,))
        self.assertRegex(done.stderr, "(?s)no longer exists.*take a new snapshot")


@unittest.skipUnless(harness.WEIR.endswith("customweir"), reporting.NOT_CUSTOM)
class CustomDatabaseModelContract(PostgresChangesContract):
    @classmethod
    def start_database(cls):
        cls.models = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.enterClassContext(unittest.mock.patch.dict(os.environ, WEIR_MODELS=str(cls.models)))
        (cls.models / "database.json").write_text(json.dumps({"tables": {}, "log": [], "slots": {}, "sessions": {}}))

    @contextlib.contextmanager
    def database(self):
        """Yields the encoded `Database` under the lock of its server, and then stores it."""
        with (self.models / "lock").open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            state = json.loads((self.models / "database.json").read_text())
            yield state
            (self.models / "next").write_text(json.dumps(state))
            (self.models / "next").replace(self.models / "database.json")

    def options(self, name):
        return {"table_name": name, "connector": "model-changes"}

    def create(self, name, is_keyed):
        with self.database() as state:
            state["tables"][name] = {"names": ["id", "name"], "types": ["bigint", "text"], "rewriteCount": 0, "rows": []}

    def commit(self, name, rows):
        with self.database() as state:
            table, changes = state["tables"][name], []
            for id, text in rows:
                row = [{"integer": {"_0": id}}, {"text": {"_0": text}}]
                table["rows"] = [old for old in table["rows"] if old[0] != row[0]] + ([row] if text else [])
                changes.append({"upsert": {"table": name, "row": row}} if text else {"delete": {"table": name, "key": row[0]}})
            state["log"].append(changes)

    def drop_slots(self):
        with self.database() as state:
            state["slots"].clear()
