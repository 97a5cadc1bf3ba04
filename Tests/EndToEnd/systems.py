"""The base class of tests whose programs use every kind of external system."""
import contextlib
import json
import os
import subprocess

import broker
import harness
import iceberg_catalog
import nodes
import postgres_server
import schema_registry
import test_backups
from limits import WAIT_SECONDS


class WithSystems(test_backups.WithBucket):
    def setUp(self):
        super().setUp()
        self.enterContext(contextlib.chdir(self.directory))
        self.broker = self.enterContext(broker.Broker(self.directory / "broker"))
        self.database = self.enterContext(postgres_server.Server(wal_level="logical"))
        self.catalog = self.enterContext(iceberg_catalog.Catalog(self.directory / "lake"))
        self.registry = self.enterContext(schema_registry.Registry())
        self.addCleanup(self.lose_cluster)
        broker.create_topic(self.broker.address, "t", 1)
        self.database.sql("CREATE TABLE t (id bigint); ALTER TABLE t REPLICA IDENTITY FULL")
        self.calls = {
            "topic": f'(kafka-topic "t" :brokers "{self.broker.address}")',
            "postgres": f'(postgres-table "t" :url "{self.database.url()}")',
            "iceberg": f'(iceberg-table "shop.t" :catalog "{self.catalog.url}" :columns [[:id "integer"]])',
            "bucket": f'(distributed-path "{self.bucket.url("t")}" :format \'json)',
            "directory": '(distributed-path "t" :format \'json)',
        }
        self.tables = {
            "topic": f"connector = 'kafka', topic = 't', brokers = '{self.broker.address}'",
            "postgres": f"connector = 'postgres', table_name = 't', url = '{self.database.url()}'",
            "iceberg": f"connector = 'iceberg', table_name = 'shop.t', catalog = '{self.catalog.url}'",
            "bucket": f"path = '{self.bucket.url('t')}/', format = 'json'",
            "directory": "path = 't/', format = 'json'",
        }
        self.write("old.jsonl", '{"id": 100}\n')
        self.fed = []

    def start(self, *options, count=1):
        super().start("--allow-hosts", "127.0.0.1", "--lend-s3-credentials", *options, count=count)

    def restart(self):
        for worker in nodes.workers_of(self.nodes):
            with contextlib.suppress(ProcessLookupError):
                os.kill(worker, 9)
        for node in self.nodes:
            node.kill()
        for node in self.nodes:
            node.begin()
        for node in self.nodes:
            node.wait_until_ready()

    def submit(self, *arguments):
        return self.weir("submit", *arguments, "--checkpoint-interval", "200ms").stdout.split()[0]

    def job(self, job):
        return json.loads(self.ask(f"/v1/jobs/{job}"))

    def attempt(self, *arguments, **variables):
        environment = os.environ | {"WEIR_SERVER": self.nodes[0].http if self.nodes else self.catalog.url} | variables
        return subprocess.run([harness.WEIR, *arguments], capture_output=True, text=True, timeout=WAIT_SECONDS, env=environment)

    def table(self, system, name="t"):
        return f"CREATE TABLE {name} (id BIGINT) WITH ({self.tables[system]});"

    def rows(self, system):
        query = self.table(system) + "FROM t"
        if system in ("bucket", "directory"):
            # A MapReduce job writes pairs of a key and a value to files.
            query = f"CREATE TABLE t (id INT, value STRUCT(id INT)) WITH ({self.tables[system]}); SELECT coalesce(id, t.value.id) id FROM t"
        done = self.attempt("sql", "--mode", "batch", "--format", "json", query)
        return done.stderr if done.returncode else test_backups.ids(done.stdout.splitlines())

    def feed_next(self):
        self.fed.append(len(self.fed) + 1)
        self.feed(self.fed[-1])


FOLLOWED = "CREATE TABLE input (id BIGINT) WITH (path = 'input.jsonl', follow = true);"


def stream(sink='(distributed-path "out" :format \'json)', source='(distributed-files "input.jsonl" :format \'json :follow true)'):
    return f"(define-stream-processor live :source {source} :time :id :sink {sink} (filter (lambda (row) (get row :id))))"


def batch(name, sink, source="old.jsonl"):
    return f"""(define-mapreduce {name} :input (distributed-files "{source}" :format 'json) :output {sink}
      :map (lambda (row) (emit nil {{:id (get row :id)}})))"""
