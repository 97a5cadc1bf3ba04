"""Rules and templates for the families of queries that reach range joins and the cost-based rewrites.

The table `big` has enough rows for the rewrites, and `mid` has enough rows per key for a range index.
"""

SETUP = """
CREATE TABLE big AS SELECT i AS id, nullif(i % 4, 3) AS k, CASE WHEN i % 17 > 0 THEN (i * 7919 + «n») % 900 END AS lo,
  CASE WHEN i % 13 > 0 THEN (i * 7919 + 1) % 900 + i % 7 + (i % 101 = 0)::int * 500 END AS hi,
  CASE i % 41 WHEN 0 THEN NULL WHEN 1 THEN 'NaN'::DOUBLE WHEN 2 THEN 'inf'::DOUBLE WHEN 3 THEN '-inf'::DOUBLE
    ELSE (i * 31 % 500 - 250)::DOUBLE / 10 END AS f,
  (nullif(i * 37 % 700, 0) * 0.25)::DECIMAL(9,2) AS d, 'a long common prefix ' || nullif(i * 11 % 300, 0) AS c,
  TIMESTAMP '2024-01-25' + nullif(i * 53 % 4001, 0) * INTERVAL '37 minutes' AS t FROM generate_series(1, 4200) s(i);
CREATE TABLE mid AS SELECT * FROM big WHERE id % 31 = «n»;
"""

RULES: dict[str, list[str]] = {
    "less": ["<", "<="],
    "single": [
        f"l.{value} «inequality» r.{value}" for value in ["lo", "hi", "f", "d", "c", "t", "d::DECIMAL(30,2)", "t - TIMESTAMP '2024-02-01'"]
    ],
    "band": [
        "l.lo BETWEEN r.lo AND r.hi", "r.lo «less» l.hi AND l.lo «less» r.hi", "abs(l.lo - r.hi) «less» «n»",
        "abs(l.f - r.f) «less» 0.«n»", "abs(l.d - r.lo) * 2 «less» 2.5", "(l.lo - r.lo) / 3 = «n»", "l.lo + r.hi BETWEEN 700 AND 703",
        "l.t - r.t BETWEEN INTERVAL '0 minutes' AND INTERVAL '111 minutes'", "abs(epoch(l.t - r.t)) / 60 «less» 74",
        "date_diff('«unit»', l.t, r.t) BETWEEN 0 AND 1", "l.t BETWEEN r.t::date AND r.t::date + «n»", "r.c BETWEEN l.c AND l.c || '5'",
        "l.lo >= r.lo AND (r.hi IS NULL OR l.lo < r.hi)", "greatest(l.lo, r.lo) «less» least(l.hi, r.hi)",
        "abs(l.lo - r.lo) < 40 AND abs(l.d - r.d) «less» 9", "l.f - r.f «inequality» 45", "l.f «inequality» r.f - l.d", "«single»",
        "«single» AND «single»", "(«equality» OR «equality»)", "(«equality» OR «equality» OR «band»)",
    ],
    "equality": ["l.lo = r.hi", "l.c = r.c", "l.f = r.f", "l.d = r.d AND l.k <> r.k", "l.lo IS NULL AND r.hi IS NULL", "l.id = 33"],
    "beside": ["", "", "", "AND l.k = r.k", "AND l.k IS NOT DISTINCT FROM r.k", "AND l.k = 1", "AND r.k > 0", "AND (l.id + r.id) % 5 = 0"],
    "kind": ["", "LEFT", "RIGHT", "FULL"],
    "exists": ["EXISTS", "NOT EXISTS"],
    "measure": [
        "count(*)", "«total»(l.d)", "avg(l.d)", "avg(l.lo)", "max(l.c)", "«total»(l.hi) FILTER (WHERE l.k = «n»)", "bit_xor(l.lo)",
        "«total»(CASE WHEN l.k > 1 THEN l.d END)",
    ],
    "distinct": ["count(DISTINCT c)", "«total»(DISTINCT lo)", "count(DISTINCT f)", "«total»(DISTINCT hi) FILTER (WHERE k = «n»)"],
    "few": ["k", "lo % 5", "k, hi % 3", "hi IS NULL"],
    "facts": ["big", "big", "big", "(FROM big WHERE id + 1 <> id + 1)", "(FROM big UNION ALL FROM mid)"],
    "sets": ["ROLLUP (k, lo)", "CUBE (k, lo)", "ROLLUP (k, lo, id)", "GROUPING SETS ((k), (lo), (k), ())", "k, CUBE (lo, hi)"],
}

JOINS = [
    query
    for left, right in [("big", "mid"), ("mid", "big"), ("mid", "mid")]
    for query in [
        f"SELECT count(*) AS n, sum(l.id) AS x, sum(r.id) AS y FROM {left} l «kind» JOIN {right} r ON «band» «beside»",
        f"SELECT count(*) AS n, sum(l.id * r.id) AS x FROM {left} l «kind» JOIN {right} r ON «band» «beside»",
        f"SELECT count(*) AS n, sum(id) AS x FROM {left} l WHERE «exists» (FROM {right} r WHERE «band» «beside»)",
        f"SELECT sum(id) AS x FROM {left} l WHERE k = 0 OR «exists» (FROM {right} r WHERE «band» «beside»)",
    ]
] + ["SELECT sum((SELECT r.lo FROM big r WHERE r.id = l.lo OR r.id = l.hi AND l.lo IS NULL)) AS x FROM mid l"]

REWRITES = [
    "SELECT «distinct» AS x, «distinct» AS y, «measure» AS z FROM «facts» l GROUP BY «few»",
    "SELECT «distinct» AS x, «distinct» AS y FROM «facts» l GROUP BY «few»",
    "SELECT «distinct» AS x, «measure» AS y FROM «facts» l",
    "SELECT k, lo, grouping(k, lo) AS g, «measure» AS x, «measure» AS y FROM «facts» l GROUP BY «sets»",
    "SELECT k, «distinct» AS x, «measure» AS y FROM «facts» l GROUP BY ROLLUP (k)",
    "SELECT id, «measure» OVER (PARTITION BY «few») AS x, «measure» OVER () AS y FROM «facts» l QUALIFY id % 50 = 0",
    "SELECT r.c, «measure» AS x, «total»(CASE WHEN r.a > 1 THEN l.d END) AS y FROM «facts» l «outer» JOIN «table» r ON l.k = r.b "
    "GROUP BY r.c",
    "SELECT «measure» AS x, «measure» AS y FROM «facts» l JOIN t1 r ON l.k «compare» r.b «outer» JOIN t2 s ON r.a = s.a",
    "SELECT id FROM mid l WHERE «exists» (FROM big r WHERE r.k «compare» l.k + 1)",
    "WITH v AS (SELECT k, lo, «measure» AS x FROM big l GROUP BY k, lo) SELECT p.x, q.x AS y FROM v p «kind» JOIN v q "
    "ON p.lo = q.lo + «n» AND q.k = 1 WHERE p.k «compare» «n» AND p.lo < 40",
    "SELECT count(*) AS n FROM big l JOIN mid r ON l.c = r.c WHERE r.k «compare» (SELECT DISTINCT k FROM mid WHERE k = «n»)",
    "SELECT count(*) AS n FROM mid l LEFT JOIN big r ON l.lo = r.hi «kind» JOIN t1 s ON r.k = s.a",
]
