"""Runs the tests of contract.py against PostgreSQL tables."""

import contract
import postgres_server


class PostgresContract(contract.Contract):
    has_schema = has_upserts = True

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(postgres_server.Server())
        super().setUpClass()

    def create(self, name, is_keyed):
        self.server.sql(f"CREATE TABLE {name} (id bigint {'PRIMARY KEY' if is_keyed else ''}, name text)")

    def options(self, name):
        return {"table_name": name, "connector": "postgres", "url": self.server.url()}

    def call(self, name, role):
        return f'(postgres-table "{name}" :url "{self.server.url()}")'

    def read(self, name, is_keyed=False):
        return contract.parsed(self.server.sql(f"SELECT to_json(t) FROM {name} t"))
