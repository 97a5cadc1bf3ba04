"""The Prometheus alert rules that the package installs."""
import pathlib
import re
import shutil
import socket
import subprocess
import unittest

import nodes
import test_views
from harness import WEIR
from postgres_server import Server

RULES = pathlib.Path(__file__).parents[2] / "packaging/prometheus/alerts.yml"
PROMTOOL = shutil.which(RULES.parents[2] / ".build/promtool/promtool") or shutil.which("promtool")


class AlertRules(test_views.WithViews):
    @classmethod
    def start_nodes(cls):
        return []

    @unittest.skipUnless(PROMTOOL, "promtool is not installed; run scripts/setup --alerts")
    def test_each_alert_fires_when_it_should(self):
        tests = RULES.with_name("alerts.test.yml")

        done = subprocess.run([PROMTOOL, "test", "rules", tests], capture_output=True, text=True)

        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertEqual(set(re.findall(r"alert: (\w+)", RULES.read_text())), set(re.findall(r"alertname: (\w+)", tests.read_text())))

    def test_a_node_exports_every_series_that_the_rules_select(self):
        server = self.enterContext(Server())
        server.sql("CREATE TABLE t (id int PRIMARY KEY); CREATE ROLE trusted SUPERUSER LOGIN")
        options = [*nodes.SQL, "--allow-hosts", f"127.0.0.1:{server.port}", "--backup-to", "s3://backups/weir"]
        # Backups fail, because this socket never responds.
        bucket = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.nodes = [node := nodes.Node(WEIR, self.directory / "node", options=options)]
        node.begin({"AWS_ENDPOINT_URL": f"http://127.0.0.1:{bucket.getsockname()[1]}", "AWS_REGION": "us-east-1",
                    "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_EC2_METADATA_DISABLED": "true"})
        self.addCleanup(node.stop)
        node.wait_until_ready()
        self.sql = self.connect()
        self.sql.run(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 'public.t')")
        self.sql.run("CREATE MATERIALIZED VIEW live AS FROM t")
        self.follow("ratios", (1, 2))
        self.sql.run("CREATE MATERIALIZED VIEW broken AS SELECT 10 / v FROM ratios")
        self.append("ratios", (1, 0))
        self.weir("submit", self.write("fails.sql", f"SELECT 10 / v FROM '{self.directory}/ratios.jsonl'"), check=False)

        for name, labels in re.findall(r"(weir_\w+)(\{[^}]*\})?", RULES.read_text()):
            matchers = "".join(f'(?=.*\\b{label}="({value})")' for label, value in re.findall(r'(\w+)=~?"([^"]*)"', labels))
            pattern = re.compile(f"^{name}[{{ ]{matchers}".encode(), re.MULTILINE)
            self.until(lambda pattern=pattern: pattern.search(self.alive().request("GET", "/metrics")[1]), name + labels)
