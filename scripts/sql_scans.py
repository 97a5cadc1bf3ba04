"""The grammar of queries that use the statistics and dictionaries of Parquet files, and the threshold of a top N.

Most columns are clustered, and have runs of NULL, NaN, equal values and text whose statistics are truncated.
"""
import atexit
import pathlib
import tempfile
import uuid

ROWS = """SELECT i::INTEGER AS id,
    CASE WHEN i / 30 <> «n» AND i % 47 <> 0 THEN i / 25 - 4 END AS k,
    CASE WHEN i % 67 = «n» THEN 'NaN'::DOUBLE WHEN i % 59 <> 0 THEN (i / 9 - 12)::DOUBLE / 2 END AS x,
    ((i * «n» % 170 - 50) * 0.25)::DECIMAL(20, 2) AS m,
    CASE WHEN i % 101 <> 7 THEN TIMESTAMP '2023-12-20' + (i * 5 + i * 7 % 11) * INTERVAL '1 hour' END AS t,
    CASE WHEN i % 53 <> «n» THEN substr('abééz', (i / 50 + 1)::INTEGER, 2) || repeat('é', (i / 40 % 2 * 40)::INTEGER) || i / 70 END AS s,
    CASE WHEN i % 3 = 0 THEN '1' WHEN i % 3 = 1 THEN 'x' WHEN i > 90 THEN (i / 60)::TEXT END AS w,
    i > 100 AS flag
    FROM generate_series(0, 239) g(i)"""

RULES = {
    "scanint": [
        "k", "k", "id / 40", "-k", "(3 - k)", "k * -2", "k % 3", "abs(k)", "coalesce(k, 2)", "m", "floor(m)", "m::INTEGER", "month(t)",
        "day(t)", "hour(t)", "year(t) - 2022", "length(s)", "CASE WHEN w <> 'x' THEN w::INTEGER END", "TRY_CAST(w AS INTEGER)",
    ],
    "scanfloat": ["x", "x", "(1 - x)", "floor(x)", "x * 2", "k::DOUBLE"],
    "scantime": [
        "t", "t::DATE", "date_trunc('month', t)::DATE", "date_trunc('week', t)::DATE", "t + INTERVAL '1 month'", "t - INTERVAL '3 days'",
        "time_bucket(INTERVAL '2 days', t)", "t::DATE + 3",
    ],
    "scantext": ["s", "s", "w", "left(s, «n»)", "substr(s, 1, 2)", "upper(s)", "coalesce(w, 'b')", "strftime(t, '%Y-%m')", "k::TEXT"],
    "scanvalue": ["«scanint»", "«scanint»", "«scanfloat»", "«scantime»", "«scantext»"],
    "scannumber": ["0", "1", "2", "3", "-2", "5", "12"],
    "scanday": ["DATE '2024-01-01'", "DATE '2024-01-15'", "DATE '2023-12-25'", "TIMESTAMP '2024-02-29 12:00:00'"],
    "scanword": ["'ab0'", "'b'", "'bé'", "'éé'", "'2'", "'x'", "'2024-01'", "'z3'", "repeat('é', 42) || '1'"],
    "scanpattern": ["'ab%'", "'é%'", "'bé_'", "'%1'", "'éé%2'", "repeat('é', 35) || '%'"],
    "scantest": [
        "«scanint» «compare» «scannumber»", "«scanfloat» «compare» «scannumber»", "x «compare» 'NaN'::DOUBLE", "k «compare» m",
        "«scantime» «compare» «scanday»", "«scantext» «compare» «scanword»", "«scantext» LIKE «scanpattern»", "starts_with(s, «scanword»)",
        "«scanint» IN («scannumber», «scannumber»)", "k IN («scannumber», NULL)", "«scantext» IN («scanword», «scanword»)", "flag",
        "«scanvalue» IS NULL", "k IS DISTINCT FROM «scannumber»", "w IS DISTINCT FROM «scanword»", "x IN («scannumber», 'NaN'::DOUBLE)",
    ],
    "scanfilter": [
        "«scantest»", "«scantest»", "NOT («scantest»)", "(«scantest» OR «scantest»)", "«scantest» AND «scantest»", "true",
        "NOT («scantest» AND «scantest»)",
    ],
    "scankey": ["«scanvalue» «direction» NULLS FIRST", "«scanvalue» «direction» NULLS LAST"],
    "scanlimit": ["1", "3", "12", "5 OFFSET 30"],
    "scangroup": ["4", "10", "16", "50"],
}

TEMPLATES = [
    "SELECT count(*) AS n, sum(id) AS total FROM scanned WHERE «scanfilter»",
    "SELECT count(*) AS n, count(«scanvalue») AS c, min(«scanvalue») AS low FROM scanned WHERE «scanfilter»",
    "SELECT max(«scanvalue») AS high, count(*) FILTER (WHERE «scantest») AS n FROM scanned",
    "SELECT «scanvalue» AS v, count(*) AS n, max(id) AS high FROM scanned WHERE «scanfilter» GROUP BY 1 ORDER BY 1",
    "SELECT id, «scanvalue» AS v FROM scanned WHERE «scanfilter» ORDER BY «scankey», id «direction» LIMIT «scanlimit»",
    "SELECT id, s FROM scanned ORDER BY «scankey», «scankey», id LIMIT «scanlimit»",
    "SELECT id, b FROM scanned «outer» JOIN (VALUES (1, 5), (1, 6), (-4, 7)) v(a, b) ON a = k ORDER BY «scankey», b, id LIMIT «scanlimit»",
]


def setup() -> str:
    """Returns the statements that store the rows in a temporary file, which is deleted when the process exits."""
    path = pathlib.Path(tempfile.gettempdir(), f"weir-scans-{uuid.uuid4()}.parquet")
    atexit.register(path.unlink, missing_ok=True)
    return f"COPY ({ROWS}) TO '{path}' (ROW_GROUP_SIZE «scangroup»); CREATE VIEW scanned AS FROM '{path}';"
