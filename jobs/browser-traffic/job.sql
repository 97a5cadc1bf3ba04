-- Counts the page views of each browser and customer tier per minute, and keeps the counts in MariaDB.
CREATE TABLE views (user_id BIGINT, agent TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '5 s')
  WITH (connector = 'kafka', topic = 'page-views', format = 'json', 'from' = 'earliest');

CREATE TABLE traffic (minute TIMESTAMP, browser TEXT, tier TEXT, views BIGINT, PRIMARY KEY (minute, browser, tier))
  WITH (connector = 'python', class = 'weir:Database', exactly_once = true,
    'properties.driver' = 'pymysql', 'properties.host' = $host, 'properties.port' = $port, 'properties.user' = $user,
    'properties.password' = $password, 'properties.database' = 'shop', 'properties.table' = 'traffic');

CREATE FUNCTION browser(agent TEXT) RETURNS TEXT LANGUAGE python IMMUTABLE STRICT AS 'enrich.py:browser';

CREATE FUNCTION tier(service TEXT, user_id BIGINT) RETURNS TEXT LANGUAGE python STRICT
  WITH (concurrency = 64, timeout = '5 s', retries = 3) AS 'enrich.py:tier';

CREATE VIEW enriched AS
  SELECT ts, coalesce(browser(agent), 'Other') AS browser, coalesce(tier($profiles, user_id), 'unknown') AS tier FROM views;

INSERT INTO traffic
  SELECT window_start, browser, tier, count(*) FROM tumble(enriched, ts, INTERVAL '1 min')
  GROUP BY window_start, window_end, browser, tier;
