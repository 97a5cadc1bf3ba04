"""Compares window functions in streaming views with PostgreSQL, while random rows change and the node is killed."""
import random

import nodes
import test_views
from harness import WEIR
from postgres_server import Server

QUERIES = [
    "SELECT k, rank() OVER (ORDER BY sum(v) DESC), round(100 * sum(v) / sum(sum(v)) OVER (), 6) FROM t GROUP BY k",
    "SELECT id, sum(v) OVER w, lead(v) OVER w FROM t WINDOW w AS (PARTITION BY k % 3 ORDER BY id)",
    "SELECT v, ntile(3) OVER (ORDER BY v), count(*) OVER (ORDER BY v + 1 RANGE BETWEEN 2 PRECEDING AND 1 FOLLOWING) FROM t",
    "SELECT k, place, count(*) FROM (SELECT k, dense_rank() OVER (PARTITION BY k ORDER BY v::text) AS place FROM t) r GROUP BY 1, 2",
    "SELECT row_number() OVER (), count(*) OVER (), 0 FROM t",
    "SELECT k, 0, 0 FROM t EXCEPT ALL SELECT v, 0, 0 FROM t",
]
QUERY = " UNION ALL ".join(f"SELECT concat_ws(' ', {number}, a, b, c) FROM ({query}) q(a, b, c)" for number, query in enumerate(QUERIES))


class ViewWindows(test_views.WithViews):
    @classmethod
    def start_nodes(cls):
        cls.postgres = cls.enterClassContext(Server())
        return nodes.start_cluster(WEIR, cls.directory / "cluster", 1, [*nodes.SQL, "--allow-hosts", f"127.0.0.1:{cls.postgres.port}"])

    def test_results_follow_insertions_updates_and_deletions(self):
        chance, server, sql = random.Random(1), self.postgres, self.connect()
        server.sql("CREATE TABLE t (id serial PRIMARY KEY, k int, v int); CREATE ROLE trusted SUPERUSER LOGIN")
        sql.run(f"CREATE TABLE t WITH (connector = 'postgres-cdc', url = '{server.url(user='trusted')}', table_name = 'public.t')")
        sql.run(f"CREATE MATERIALIZED VIEW results WITH (parallelism = 2) AS {QUERY}")
        for count in 20, 2500, 1, 30:
            rows = ", ".join("({}, {})".format(*chance.choices([*range(1, 12), "NULL"], k=2)) for _ in range(count))
            server.sql(f"""INSERT INTO t (k, v) VALUES {rows}; DELETE FROM t WHERE k = {chance.randrange(12)};
                           UPDATE t SET k = v, v = k WHERE id % 7 = {chance.randrange(7)}""")
            if count == 1:
                self.alive().kill()
                sql = self.connect(self.nodes[0].start())
            sql.run("REFRESH MATERIALIZED VIEW results")
            self.assertCountEqual([line for (line,) in sql.query("TABLE results")], server.sql(QUERY))
        server.sql("TRUNCATE t")
        self.assertEqual(sql.query("REFRESH MATERIALIZED VIEW results; TABLE results"), [])
