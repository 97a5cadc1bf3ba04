"""Generates queries that each exercise one feature, over the tables of sql_generator.py.

Only numbers, text and times are selected, because the engines print booleans and nested values differently.
"""
import dataclasses
import re
from collections.abc import Callable

import sql_joins
import sql_scans
from sql_generator import COLUMNS, Generator

SCOPE = list(COLUMNS.items())
DEPTH_LIMIT = 3

# In a template, «name» stands for a random alternative of that rule. The first alternative of a rule is not recursive.
RULES: dict[str, list[str]] = {
    "table": ["t1", "t1", "t1", "t2", "t2", "t3", "t4"],
    "n": ["1", "2", "3"],
    **sql_scans.RULES,
    "int": ["a", "b", "«n»", "(«int» + «n»)", "(-«n»)", "coalesce(a, 0)"],
    "compare": ["=", "<>", "<", "<=", ">", ">="],
    "direction": ["ASC", "DESC"],
    "total": ["sum", "min", "max", "count"],
    "decimal": [
        "d", "1.005", "0.30", "7e-2", "1234.5", "«int»::numeric", "(f / 7)::numeric", "d::text::numeric", "(«decimal» + «decimal»)",
        "(«decimal» * «decimal»)", "(«decimal» / nullif(d, 0))", "(«decimal» / nullif(«int», 0))", "(«int» / 7.0)",
        "round(«decimal», «n»)", "floor(d / 0.25)", "sign(d)", "(@ «decimal»)", "div(d, 0.4)", "(d % 0.4)", "extract(«part» FROM «time»)",
        "coalesce(«decimal», «int»)", "greatest(«decimal», «decimal»)", "«decimal»::numeric(20,3)", "factorial(abs(a))",
    ],
    "number": [
        "«decimal»", "«decimal»", "«decimal»", "«int» / «n»", "date_part('«part»', «time») / 7", "round(f * 2)", "ceil(a) / 4",
        "|/ abs(f)", "||/ a", "sind(a * 30)", "cosd(a * 45)", "num_nulls(a, c, e)", "min_scale(d)", "extract(epoch FROM «time») / 60",
        "avg(«decimal») OVER (PARTITION BY b ORDER BY a)", "(SELECT avg(a) FROM t2)", "CASE WHEN a > 1 THEN «decimal» END",
    ],
    "aggregate": [
        "avg(«int»)", "avg(«decimal»)", "avg(DISTINCT d)", "round(avg(d) FILTER (WHERE a > 1), 2)", "sum(«int») / nullif(count(a), 0)",
        "«total»(«decimal»)", "stddev(d)", "percentile_disc(0.3) WITHIN GROUP (ORDER BY a «direction»)",
        "mode() WITHIN GROUP (ORDER BY a «direction»)", "«rank»(«n») WITHIN GROUP (ORDER BY a «direction»)",
    ],
    "rank": ["rank", "dense_rank", "percent_rank", "cume_dist"],
    "part": ["year", "quarter", "month", "day", "dow", "hour", "minute", "second"],
    "time": ["(e + a * INTERVAL '7:13:21.4567')", "e::timestamp", "«time»::timestamp(«n»)", "«time»::timestamp(0)"],
    "pattern": ["'t'", "'([a-z])(e)?'", r"'\mi'", r"'t\M'", r"'\y'", r"'\Y.'", r"'\s+'", "'(a)|(b)'", "'x*'", r"'\w+'", "'^.'"],
    "text": [
        "c", "(«text» || «text»)", "«text»::varchar(«n»)", "initcap(«text»)", "quote_ident(«text»)", "quote_nullable(«text»)",
        "(c || f)", "concat(c, f::numeric)", "round(d / 7, «n»)::text", "(regexp_match(«text», «pattern»))[«n»]",
        "regexp_substr(«text», «pattern», «n», «n»)", "regexp_replace(«text», «pattern», '-', 'gi')", "trim_scale(d)::text",
        "regexp_replace(«text», «pattern», '-', «n», «n» - 1)", "regexp_instr(«text», «pattern», «n», «n», 1, 'i', «n» - 1)::text",
        "regexp_count(«text», «pattern», «n»)::text", "substring(«text» FROM «pattern»)", "trim(BOTH 'a' FROM «text»)", "«time»::text",
        "split_part(«text», ' ', «n»)", "lpad(«text», a, 'xy')", "right(«text», a)", "position('t' IN «text»)::text",
    ],
    "rows": [
        "generate_series(«int», «int»)",
        "generate_series(«int», «int», -«n»)", "generate_series(d, 2, 0.7)", "generate_series(e, e + a, '1 day')",
        "generate_series(e::timestamp, '2024-03-06', '«n» days')", "regexp_split_to_table(c, «pattern»)", "string_to_table(c, ' ')",
        "json_array_elements_text(json_build_array(a, c))", "json_object_keys(json_build_object('p', a, 'q', c))",
    ],
    "list": [
        "[a, b]", "[«int»]", "[«int», 10, 9]", "list_sort(«list»)", "list_concat([b], «list»)", "(«list»)[«n»:«n»]",
        "list_filter(«list», lambda x: x > «int»)", "list_transform(«list», lambda x: x + «int»)", "list_append(«list», «int»)",
        "list_sort(list_distinct(«list»))", "list_reverse(«list»)", "CASE WHEN a > 0 THEN «list» END",
    ],
    "structure": ["{'p': «int», 'q': c, 'r': «list»}"],
    "nested": ["«list»", "«structure»", "[«list», «list»]", "[«structure»]"],
    "member": [
        "(«list»)[«n»]", "(«list»)[-1]", "len(«list»)", "list_contains(«list», «n»)::int", "(«structure»).q", "(«structure»).r[«n»]",
        "list_sum(«list»)", "(MAP {'p': a, 'q': b})['q']", "([coalesce(a, 0), 10] «compare» [coalesce(b, 0), 9])::int",
    ],
    "zone": ["'America/New_York'", "'Europe/Berlin'", "'Australia/Lord_Howe'", "'Asia/Kathmandu'", "'America/Sao_Paulo'", "'UTC'"],
    # Daylight saving time starts or ends on these days.
    "change": ["2024-03-10", "2024-11-03", "2024-03-31", "2024-10-27", "2024-04-07", "2024-10-06", "2018-11-04"],
    "local": ["(TIMESTAMP '«change» 01:00' + a * INTERVAL '30 minutes')", "(«instant» AT TIME ZONE «zone»)", "«instant»::timestamp"],
    "instant": [
        "(TIMESTAMPTZ '«change» 01:00+00' + a * INTERVAL '90 minutes')", "(«local» AT TIME ZONE «zone»)", "«local»::timestamptz",
        "date_trunc('«unit»', «instant»)", "date_trunc('«unit»', «instant», «zone»)", "(«instant» - INTERVAL '1 «unit»')",
    ],
    "unit": ["hour", "day", "week", "month"],
    "union": ["UNION", "UNION ALL"],
    "qualified": ["one.t1", "two.t1", "two.recent", "t1", "public.t2"],
    "outer": ["", "LEFT"],
    **sql_joins.RULES,
    "inequality": [">=", ">", "<=", "<"],
    "names": ["a, c", "c, b, a", "d AS a, e", "f, c", "*"],
    "columns": ["COLUMNS('[abd]')", "COLUMNS(* EXCLUDE (c, e))", "COLUMNS(['a', 'f'])"],
}


def expand(generator: Generator, template: str, depth: int = 0) -> str:
    def replacement(match: re.Match[str]) -> str:
        if match[1] == "condition":
            return generator.condition(SCOPE, 0)
        rule = RULES[match[1]]
        is_limited = depth >= DEPTH_LIMIT and any("«" in alternative for alternative in rule)
        return expand(generator, rule[0] if is_limited else generator.pick(*rule), depth + 1)

    return re.sub("«([a-z]+)»", replacement, template)


def templates(*texts: str) -> Callable[[Generator], str]:
    return lambda generator: expand(generator, generator.pick(*texts))


@dataclasses.dataclass(frozen=True)
class Family:
    """A kind of query, with the engine that gives the expected results."""

    engine: str
    query: Callable[[Generator], str]
    setup: str = ""


FAMILIES = {
    "postgres": Family("postgres", Generator.statement),
    "numbers": Family("postgres", templates(
        "SELECT a, d, «number», «number» FROM «table»", "SELECT b, «aggregate», «aggregate» FROM «table» GROUP BY ROLLUP (b)")),
    "text": Family("postgres", templates("SELECT c, «text», length(«text») FROM «table»")),
    "sets": Family("postgres", templates(
        "SELECT a, «rows» FROM «table» WHERE «condition»",
        "SELECT a, s.* FROM «table», «rows» s",
        "SELECT a, x, n FROM «table» «outer» JOIN «rows» WITH ORDINALITY s(x, n) ON n <> «n»",
        "SELECT «rows» AS x, count(*) FROM «table» GROUP BY 1",
        "SELECT b, generate_series(1, count(*)) FROM «table» GROUP BY b",
        "SELECT a, (SELECT count(*) FROM «rows») FROM «table»",
        "SELECT c, (regexp_matches(c, «pattern», 'g'))[«n»] FROM «table»")),
    "scans": Family("duckdb", templates(*sql_scans.TEMPLATES), sql_scans.setup()),
    "nested": Family("duckdb", templates(
        "SELECT a, b, «member» AS x, «member» AS y FROM «table»",
        "SELECT a, b, unnest(«list») AS x FROM «table»",
        "SELECT a, b, dense_rank() OVER (ORDER BY «nested») AS x FROM «table»",
        "SELECT count(*) AS n, min(a) AS x FROM (SELECT a, «nested» AS k FROM «table») GROUP BY k",
        "SELECT b, (list(«structure» ORDER BY a, c))[«n»].p AS x, (max(«list»))[1] AS y FROM «table» GROUP BY b")),
    "zones": Family("postgres", templates(
        "SELECT a, «instant» AS x, «local» AS y FROM t2",
        "SELECT a, extract(«part» FROM «instant») AS x, «instant»::date AS y, «instant»::text AS z FROM t2",
        "SELECT g FROM (SELECT «instant» AS x FROM t3) s, generate_series(x - INTERVAL '48 hours', x + INTERVAL '48 hours', '1 day') g",
    ), "SET TimeZone = «zone»;"),
    "recursive": Family("postgres", templates(
        "WITH RECURSIVE r(x) AS (SELECT b FROM «table» WHERE «condition» UNION SELECT b + «n» FROM r JOIN «table» ON a = x) TABLE r",
        "WITH RECURSIVE r(x, n, p) AS (SELECT b, 1, c FROM t3 «union» SELECT b, n + 1, p || c FROM r «outer» JOIN t2 ON a = x "
        "WHERE n <= «n») SELECT n, p, «total»(x) AS x FROM r GROUP BY n, p",
        "WITH RECURSIVE r(x) AS (SELECT «n» «union» SELECT x + «n» FROM r WHERE x < (SELECT max(a) FROM «table»)) "
        "SELECT a, x FROM «table» «outer» JOIN r ON x = b WHERE a NOT IN (SELECT x FROM r)")),
    "schemas": Family("postgres", templates(
        "SELECT * FROM «qualified» WHERE «condition»",
        "SELECT one.t1.a, two.t1.c FROM one.t1 «outer» JOIN two.t1 ON one.t1.b «compare» two.t1.a",
        "WITH t1 AS (SELECT * FROM «qualified» WHERE «condition») SELECT a FROM t1 «union» SELECT b FROM «qualified»",
    ), "CREATE SCHEMA one; CREATE SCHEMA two; CREATE TABLE one.t1 AS SELECT * FROM t2; CREATE TABLE two.t1 AS SELECT * FROM t3; "
       "CREATE VIEW two.recent AS SELECT * FROM t1 WHERE a > 1; SET search_path = one, public;"),
    # Only the keys of the right side are selected, because the choice among equal keys is unspecified.
    "asof": Family("duckdb", templates(
        "SELECT l.*, r.e AS x FROM «table» l ASOF «outer» JOIN «table» r ON l.b = r.b AND l.e «inequality» r.e",
        "SELECT l.*, r.d AS x FROM «table» l ASOF «outer» JOIN (FROM «table» WHERE «condition») r ON r.d «inequality» l.a",
        "SELECT b, a, l.c FROM «table» l ASOF «outer» JOIN «table» r USING (b, a)")),
    "joins": Family("duckdb", templates(*sql_joins.JOINS), sql_joins.SETUP),
    "rewrites": Family("duckdb", templates(*sql_joins.REWRITES), sql_joins.SETUP),
    "pivot": Family("duckdb", templates(
        "PIVOT t1 ON e USING «total»(«int») GROUP BY c",
        "PIVOT (SELECT a, b, d FROM «table» WHERE «condition») ON b IN (1, 2, 9) USING «total»(d) AS x, count(*) AS y",
        "SELECT * FROM (SELECT a, b, c FROM «table») PIVOT («total»(a) FOR c IN ('ab', 'é' AS other))")),
    "unpivot": Family("duckdb", templates(
        "UNPIVOT (FROM «table» WHERE «condition») ON a, b INTO NAME k VALUE v",
        "UNPIVOT «table» ON «columns»",
        "SELECT * FROM «table» UNPIVOT INCLUDE NULLS (v FOR k IN (a, d AS price))")),
    "by-name": Family("duckdb", templates(
        "SELECT «names» FROM «table» WHERE «condition» «union» BY NAME SELECT «names» FROM «table»",
        "SELECT «names» FROM «table» «union» BY NAME SELECT «names» FROM «table» «union» BY NAME SELECT «names» FROM «table»")),
    "columns": Family("duckdb", templates(
        "SELECT «columns» FROM «table» WHERE «columns» «compare» «n»",
        "SELECT c, «total»(«columns») FROM «table» GROUP BY c",
        "SELECT coalesce(«columns», 0) + «n» FROM «table» WHERE «condition»")),
}
