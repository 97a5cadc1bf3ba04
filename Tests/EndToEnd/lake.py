"""The shared base class of the Iceberg tests."""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from unittest import mock

import harness
import iceberg_catalog
import s3server
from limits import WAIT_SECONDS


def table(columns="", options="", name="shop.t", alias="t"):
    columns, options = columns and f"({columns})", options and f", {options}"
    return f"CREATE TABLE {alias} {columns} WITH (connector = 'iceberg', table_name = '{name}'{options});"


class WithCatalog(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.catalog = self.enterContext(iceberg_catalog.Catalog(self.folder))
        self.use(s3server.Server(self.catalog.url, self.catalog.url))

    def use(self, store):
        self.enterContext(mock.patch.dict(os.environ, store.environment() | {"WEIR_SERVER": self.catalog.url}))

    @property
    def metadata(self):
        return self.catalog.tables["shop.t"]

    def start(self, *arguments, **variables):
        process = self.enterContext(subprocess.Popen([harness.WEIR, *arguments, f"-Diceberg.catalog={self.catalog.url}"], cwd=self.folder,
                                                     text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=os.environ | variables))
        self.addCleanup(process.kill)
        return process

    def finish(self, process, statuses=(0,)):
        output, errors = process.communicate(timeout=WAIT_SECONDS)
        self.assertIn(process.returncode, statuses, output + errors)
        return errors if process.returncode else output

    def job(self, text, *options, **variables):
        path = self.folder / ("job.fl" if text.startswith("(") else "job.sql")
        path.write_text(text)
        return self.start("run", path.name, *options, **variables)

    def rows(self, text, *options):
        return [json.loads(line) for line in self.finish(self.start("sql", text, "--format", "json", *options)).splitlines()]

    def ids(self, condition="true", options="", name="shop.t"):
        return [row["id"] for row in self.rows(table("", options, name) + f"SELECT id FROM t WHERE {condition} ORDER BY id")]

    def insert(self, *ids, options="", name="shop.t"):
        self.rows(table("id BIGINT", options, name) + "".join(f"INSERT INTO t VALUES ({number});" for number in ids))

    def refuses(self, text, pattern, *options):
        errors = self.finish(self.start("sql", text, *options), (1, 2, 3))
        self.assertRegex(errors, pattern)
        return errors

    def once(self, *rules):
        """Applies each rule to one of the next commits."""
        pending = list(rules)
        self.catalog.rule = lambda commit: pending.pop(0)(commit) if pending else commit()
        self.addCleanup(lambda: self.assertEqual(pending, []))
