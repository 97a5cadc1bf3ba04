"""The events of the Nexmark benchmark, and DuckDB's answers to its queries.

Of every 50 events, one registers a person, three open auctions and 46 are bids. Half of the bids go to a popular auction,
and three quarters come from a popular bidder. Events are one millisecond apart, so no two have the same time.
"""

import pathlib
import re

import duckdb  # type: ignore[import-not-found, unused-ignore]

QUERIES = pathlib.Path(__file__).resolve().parent.parent / "Benchmarks/nexmark"
TIME = "`dateTime` TIMESTAMP(3)"
COLUMNS = {
    "person": f"id BIGINT, name STRING, emailAddress STRING, creditCard STRING, city STRING, state STRING, {TIME}, extra STRING",
    "auction": "id BIGINT, itemName STRING, description STRING, initialBid BIGINT, reserve BIGINT, "
    f"{TIME}, expires TIMESTAMP(3), seller BIGINT, category BIGINT, extra STRING",
    "bid": f"auction BIGINT, bidder BIGINT, price BIGINT, channel STRING, url STRING, {TIME}, extra STRING",
    "side_input": "`key` BIGINT, `value` STRING",
}

EVENTS = """
CREATE MACRO pick(i, salt, n) AS (hash(i * 16 + salt) % n::UBIGINT)::BIGINT;
CREATE MACRO filler(i, n) AS left(repeat(md5(i::TEXT), 16), n);
CREATE MACRO money(i, salt) AS round(100 * pow(10, pick(i, salt, 6000000) / 1e6))::BIGINT;
CREATE MACRO recent(i, salt, newest, n) AS 1000 + greatest(newest - pick(i, salt, n), 0);
CREATE VIEW events AS SELECT i, i // 50 AS people, i // 50 * 3 + least(i % 50, 3) AS auctions,
  TIMESTAMP '2026-01-05 07:55:00' + to_milliseconds(i) AS "dateTime" FROM range({count}) t(i);
CREATE TABLE person AS SELECT 1000 + people AS id, 'Person ' || pick(i, 0, 99) AS name, filler(i, 7) || '@example.com' AS emailAddress,
  filler(i, 16) AS creditCard, 'City ' || pick(i, 1, 10) AS city, ['AZ', 'CA', 'ID', 'OR', 'WA', 'WY'][1 + pick(i, 2, 6)] AS state,
  "dateTime", filler(i, 130) AS extra FROM events WHERE i % 50 = 0;
CREATE TABLE auction AS SELECT 1000 + auctions AS id, filler(i, 12) AS itemName, filler(i + 1, 50) AS description,
  money(i, 0) AS initialBid, money(i, 0) + money(i, 1) AS reserve, "dateTime", "dateTime" + to_milliseconds(pick(i, 2, 3400)) AS expires,
  if(pick(i, 3, 4) > 0, 1000 + people // 100 * 100, recent(i, 4, people, 1000)) AS seller, 10 + pick(i, 5, 5) AS category,
  filler(i, 390) AS extra FROM events WHERE i % 50 BETWEEN 1 AND 3;
CREATE TABLE bid AS SELECT if(pick(i, 0, 2) > 0, 1000 + auctions // 100 * 100, recent(i, 1, auctions, 100)) AS auction,
  if(pick(i, 2, 4) > 0, 1001 + people // 100 * 100, recent(i, 3, people, 1000)) AS bidder, money(i, 4) AS price,
  coalesce(['Google', 'Facebook', 'Baidu', 'Apple'][1 + pick(i, 5, 8)], 'channel-' || pick(i, 6, 10000)) AS channel,
  'https://www.example.com/' || filler(i, 4) || '/' || filler(i + 1, 4) || '/' || filler(i + 2, 4) || '/item.htm?query=1'
    || if(pick(i, 7, 10) > 0, '&channel_id=' || pick(i, 6, 10000), '') AS url,
  "dateTime", filler(i, 68) AS extra FROM events WHERE i % 50 > 3;
CREATE TABLE side_input AS SELECT i AS "key", i::TEXT AS "value" FROM range(10000) t(i);
CREATE MACRO date_format(t, pattern) AS if(pattern = 'HH:mm', strftime(t, '%H:%M'), strftime(t, '%Y-%m-%d'));
CREATE MACRO split_index(text, separator, n) AS string_split(text, separator)[n + 1];
"""

SESSIONS = """
SELECT bidder, count(*), min("dateTime"), max("dateTime") + INTERVAL 10 SECOND FROM (
  SELECT *, sum(starts) OVER (PARTITION BY bidder ORDER BY "dateTime") AS session FROM (
    SELECT *, ("dateTime" >= lag("dateTime", 1, TIMESTAMP '2000-01-01') OVER (PARTITION BY bidder ORDER BY "dateTime")
      + INTERVAL 10 SECOND)::INT AS starts FROM bid))
GROUP BY bidder, session"""


def generate(directory: pathlib.Path, count: int) -> duckdb.DuckDBPyConnection:
    """Writes one JSON file for each table, and returns a database with the same rows."""
    database = duckdb.connect()
    database.execute(EVENTS.format(count=count))
    for table in COLUMNS:
        database.execute(f"COPY {table} TO '{directory / table}.json'")
    return database


def declarations(directory: pathlib.Path) -> str:
    """Returns the tables in a spelling that both Weir and Flink accept."""
    watermark = ", WATERMARK FOR `dateTime` AS `dateTime` - INTERVAL '4' SECOND"
    return "".join(
        f"CREATE TABLE {table} ({columns}{watermark if TIME in columns else ''}) "
        f"WITH ('connector' = 'filesystem', 'path' = '{directory / table}.json', 'format' = 'json');\n"
        for table, columns in COLUMNS.items()
    )


def settings(name: str) -> str:
    """Returns the statement that Weir needs if a query has another result in Flink: an average, or a missing match."""
    return "SET dialect = 'weir';\n" if name in ("q04", "q17", "q21") else ""


def text(name: str) -> str:
    return re.sub(r"(?m)^--.*\n", "", (QUERIES / f"{name}.sql").read_text()).strip().rstrip(";")


def for_duckdb(name: str) -> str:
    """Returns a query without the syntax of streams."""

    def windows(call: re.Match[str]) -> str:
        seconds = [int(number) for number in re.findall(r"'(\d+)'", call[2])]
        slide, size = seconds[0], seconds[-1]
        start = f'time_bucket(INTERVAL {slide} SECOND, "dateTime") - to_seconds(n * {slide})'
        end = f"window_start + INTERVAL {size} SECOND"
        return f"(SELECT *, {start} AS window_start, {end} AS window_end FROM {call[1]}, range({size // slide}) t(n))"

    if name == "q11":
        return SESSIONS
    query = text(name).replace("`", '"').replace(", PROCTIME() AS p_time", "").replace("FOR SYSTEM_TIME AS OF b.p_time", "")
    # Weir ranks rows with equal prices by their other columns.
    query = query.replace("ORDER BY price DESC)", 'ORDER BY price DESC, bidder, channel, url, "dateTime")')
    return re.sub(r'TABLE\(\w+\(TABLE (\w+), DESCRIPTOR\("dateTime"\),([^)]*)\)\)', windows, query)


def count_differences(database: duckdb.DuckDBPyConnection, name: str, output: pathlib.Path) -> tuple[int, int]:
    """Returns the number of rows in the answer, and the number whose weight in the Debezium files of a directory differs."""
    database.execute(f"CREATE OR REPLACE TABLE answer AS {for_duckdb(name)}")
    types = [row[1] for row in database.execute("DESCRIBE answer").fetchall()]
    row_count = database.execute("SELECT count(*) FROM answer").fetchall()[0][0]
    if not any(output.glob("part-*")):
        return row_count, row_count
    names = ", ".join(f"c{index}" for index in range(len(types)))
    cells = ", ".join(f"(cells[{index + 1}] ->> '$')::{kind}" for index, kind in enumerate(types))
    rounded = ", ".join(f"c{index}::FLOAT" if kind == "DOUBLE" else f"c{index}" for index, kind in enumerate(types))
    wrong = f"""
        WITH changes AS (FROM read_json('{output}/part-*', columns = {{before: 'JSON', after: 'JSON'}})),
        sides(weight, cells) AS (SELECT 1, after -> '$.*' FROM changes WHERE after IS NOT NULL
            UNION ALL SELECT -1, before -> '$.*' FROM changes WHERE before IS NOT NULL),
        weighted(weight, {names}) AS (SELECT weight, {cells} FROM sides UNION ALL SELECT -1, * FROM answer)
        SELECT count(*) FROM (SELECT 1 FROM weighted GROUP BY {rounded} HAVING sum(weight) <> 0)"""
    return row_count, database.execute(wrong).fetchall()[0][0]
