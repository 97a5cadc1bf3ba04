-- DuckDB generates the tables, whose patterns, zones and UUID keys are stored in columns.
CREATE MACRO pick(i, k, n) AS floor((hash(i * 31 + k) % 1000000007) / 1000000007.0 * n)::BIGINT;
COPY (
  SELECT i AS id, md5(i::TEXT)::UUID AS payment, md5(pick(i, 1, 200000)::TEXT)::UUID AS account,
    (pick(i, 2, 100000000) * 0.0001)::DECIMAL(28,4) AS amount
  FROM range(2000000) t(i)
) TO 'payments.parquet';
COPY (SELECT md5(i::TEXT)::UUID AS account, 'region-' || i % 20 AS region FROM range(200000) t(i)) TO 'accounts.parquet';
COPY (
  SELECT i AS id, TIMESTAMP '2025-01-01' + to_seconds(i * 20) AS ts,
    'https://www.site' || pick(i, 3, 2000) || '.example/' || md5(i::TEXT) AS url,
    ['UTC', 'Europe/Berlin', 'America/New_York', 'Asia/Tokyo'][1 + pick(i, 4, 4)] AS zone,
    ['{} in {}', '{1}: {0}', '{}/{}'][1 + pick(i, 5, 3)] AS layout
  FROM range(300000) t(i)
) TO 'visits.parquet';
COPY (SELECT substr(md5(i::TEXT), 1, 3) AS word FROM range(20) t(i)) TO 'keywords.parquet';
