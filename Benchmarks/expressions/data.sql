-- DuckDB generates the tables, whose values are stored as text or in many columns.
CREATE MACRO pick(i, k, n) AS floor((hash(i * 31 + k) % 1000000007) / 1000000007.0 * n)::BIGINT;
COPY (
  SELECT i AS id, pick(i, 1, 5000) AS visitor,
    strftime(TIMESTAMP '2025-01-01' + to_seconds(i * 20), '%d/%m/%Y %H:%M:%S') AS written,
    CASE WHEN i % 50 = 0 THEN 'n/a' ELSE (pick(i, 2, 10000000) * 0.01)::TEXT END AS price,
    pick(i, 3, 1800000) / 10000 - 90 AS latitude, pick(i, 4, 3600000) / 10000 - 180 AS longitude,
    '{"type":"t' || pick(i, 5, 8) || '","user":{"id":' || pick(i, 6, 100000) || ',"country":"c' || pick(i, 7, 30)
      || '"},"tags":["a","b"],"note":"' || md5(i::TEXT) || '","amount":' || pick(i, 8, 1000) || '}' AS payload
  FROM range(1000000) t(i)
) TO 'events.parquet';
CREATE TABLE customers AS
  SELECT i AS id, 'name-' || pick(i, 1, 100000) AS name, md5(i::TEXT) || '@example.com' AS mail, 'city-' || pick(i, 2, 500) AS city,
    'street ' || pick(i, 3, 100000) AS street, DATE '1950-01-01' + pick(i, 4, 20000)::INTEGER AS born,
    (pick(i, 5, 1000000) * 0.01)::DECIMAL(12,2) AS balance, pick(i, 6, 10) AS tier, pick(i, 7, 1000) / 7 AS score,
    TIMESTAMP '2025-01-01' + to_seconds(pick(i, 8, 10000000)) AS seen
  FROM range(1000000) t(i);
COPY customers TO 'before.parquet';
COPY (SELECT * REPLACE (CASE WHEN id % 100 = 0 THEN tier + 1 ELSE tier END AS tier) FROM customers) TO 'after.parquet';
