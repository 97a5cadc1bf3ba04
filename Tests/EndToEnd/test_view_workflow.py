"""A file of views is deployed and edited on three nodes, with a topic that loses its messages and nodes that are killed."""
import concurrent.futures
import contextlib
import itertools
import re
import struct
import subprocess
import threading

import broker
import harness
import nodes
import pgwire
from harness import WEIR
from postgres_server import Server
from test_views import WithViews

DEFINITIONS = """\
CREATE OR REPLACE SECRET database AS $database;
CREATE OR REPLACE TABLE orders (id INT, shop INT, total INT)
  WITH (connector = 'postgres-cdc', url = SECRET database, table_name = 'orders');
CREATE OR REPLACE TABLE clicks (shop INT)
  WITH (connector = 'kafka', brokers = $brokers, topic = 'clicks');

CREATE OR REPLACE MATERIALIZED VIEW sales AS SELECT shop, sum(total) AS total FROM orders GROUP BY shop;
CREATE OR REPLACE MATERIALIZED VIEW visits AS SELECT shop, count(*) AS n FROM clicks GROUP BY shop;
CREATE OR REPLACE MATERIALIZED VIEW shops AS SELECT shop, total, n FROM sales JOIN visits USING (shop);
CREATE OR REPLACE MATERIALIZED VIEW busy AS SELECT count(*) AS shops, sum(total) AS total FROM shops WHERE n > 1;
"""
TEST = "SELECT CASE WHEN total = 30 THEN 'ok' ELSE error('the busy shops have sold ' || total) END FROM busy;"
EVALUATE = "sql --mode batch -f shop.sql -f test.sql --fixture orders=orders.csv --fixture clicks=clicks.csv $PARAMETERS"
CHECK = "check shop.sql --server $NODE $PARAMETERS"
DEPLOY = "sql -f shop.sql --server $NODE $PARAMETERS"
OUTCOMES = {"clicks": "altered in place", "visits": "altered in place", "sales": "rebuilt", "shops": "unchanged"}
DELETE_RECORDS = 21
EXPECTED = """SELECT count(*), sum(total) FROM (SELECT shop, sum(total * {}) AS total FROM orders GROUP BY shop) s
    WHERE (SELECT count(*) FROM clicks WHERE shop = s.shop) > 1"""


class Workflow(WithViews):
    @classmethod
    def start_nodes(cls):
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 3, [*nodes.SQL, "--allow-hosts", "127.0.0.1"])

    def setUp(self):
        self.server, self.click_count = self.enterContext(Server()), 0
        self.address = self.enterContext(broker.Broker(self.directory / self.id()[-20:])).address
        broker.create_topic(self.address, "clicks", 1)
        self.server.sql("CREATE TABLE orders (id serial PRIMARY KEY, shop int, total int); CREATE TABLE clicks (shop int)")
        self.addCleanup(lambda: self.connect().run("DROP SECRET database CASCADE; DROP TABLE clicks CASCADE"))

    def command(self, text, node=0):
        text = text.replace("$PARAMETERS", f"-D brokers={self.address} -D database={self.server.url()}")
        words = text.replace("$NODE", self.nodes[node].http).split()
        return subprocess.run([WEIR, *words], cwd=self.directory, capture_output=True, text=True)

    def succeeds(self, text):
        done = self.command(text)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def add(self, *shops):
        values = ", ".join(f"({shop})" for shop in shops)
        self.server.sql(f"INSERT INTO clicks VALUES {values}; INSERT INTO orders (shop, total) SELECT shop, 7 * shop FROM clicks")
        subprocess.run(["kcat", "-P", "-b", self.address, "-t", "clicks"], input="".join(f'{{"shop":{shop}}}\n' for shop in shops),
                       text=True, check=True)
        self.click_count += len(shops)

    def expire(self):
        body = struct.pack(">i", 1) + broker.text("clicks") + struct.pack(">iiqi", 1, 0, self.click_count, 10_000)
        broker.ask(self.address, "to delete records", DELETE_RECORDS, 0, body)

    def agrees(self, views, factor):
        sql = self.connect()
        for view in views:
            sql.run(f"REFRESH MATERIALIZED VIEW {view}")
            self.assertEqual(["|".join(row) for row in sql.query(f"TABLE {view}")], self.server.sql(EXPECTED.format(factor)), view)

    def deploy_and_edit(self, definitions, tops, deploy_again):
        self.write("shop.sql", definitions)
        self.add(1, 1, 2, 3, 3)
        self.assertEqual(set(re.findall(r": (\w+)", self.succeeds(CHECK))), {"created"})
        self.succeeds(DEPLOY)
        self.agrees(tops, 1)
        self.expire()

        self.write("shop.sql", edited := definitions.replace("'clicks'", "'clicks', on_error = 'skip'").replace(
            "sum(total) AS total FROM orders", "sum(total * 2) AS total FROM orders"))
        outcomes = dict(re.findall(r"(\w+): ([a-z ]*[a-z])", self.succeeds(CHECK)))
        self.assertEqual({name: outcomes[name] for name in OUTCOMES}, OUTCOMES)
        deploy_again()
        self.add(2, 4)
        self.agrees(tops, 2)

        self.write("shop.sql", edited.replace("FROM clicks", "FROM clicks WHERE shop > 0"))
        self.assertIn("visits: refused", self.command(CHECK).stdout)
        self.until(lambda: len(self.server.sql("SELECT 1 FROM pg_replication_slots")) == 1, "one slot remains")

    def test_each_edit_has_the_outcome_that_the_check_reports(self):
        for name, text in {"shop.sql": DEFINITIONS, "test.sql": TEST, "orders.csv": "id,shop,total\n1,1,30\n2,2,5\n",
                           "clicks.csv": "shop\n1\n1\n2\n"}.items():
            self.write(name, text)
        self.assertIn("ok", self.succeeds(EVALUATE))

        self.deploy_and_edit(DEFINITIONS, ["busy"], lambda: self.succeeds(DEPLOY))

    @harness.long_test
    def test_thirty_views_are_deployed_again_while_nodes_are_killed(self):
        views = DEFINITIONS[DEFINITIONS.index("CREATE OR REPLACE MATERIALIZED"):]
        copies = "".join(re.sub(r"\b(sales|visits|shops|busy)\b(?!,)", rf"\g<1>{number}", views) for number in range(7))
        tops = ["busy", *(f"busy{number}" for number in range(7))]

        self.deploy_and_edit(DEFINITIONS + copies, tops, lambda: self.deploy_during_kills(tops))

    def deploy_during_kills(self, views):
        is_over = threading.Event()

        def read():
            with pgwire.Connection(self.nodes[2].sql_port) as connection:
                for view in itertools.takewhile(lambda _: not is_over.wait(0.05), itertools.cycle(views)):
                    self.assertEqual(len(connection.query(f"TABLE {view}")), 1)

        with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
            stack.callback(is_over.set)
            reading = pool.submit(read)
            for index in 0, 1:
                deployment = pool.submit(self.command, DEPLOY, index)
                concurrent.futures.wait([deployment], timeout=3)
                self.nodes[index].kill()
                deployment.result()
                self.nodes[index].start()
            self.succeeds(DEPLOY)
            is_over.set()
            reading.result()
