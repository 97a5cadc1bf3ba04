-- Transformations, in the style of dbt models. Each line has a query and its name.
SELECT max(r) FROM (SELECT sum(amount) OVER (PARTITION BY site ORDER BY id) r FROM 'visits.parquet') -- running-total
SELECT max(r) FROM (SELECT avg(ms) OVER (ORDER BY id ROWS 99 PRECEDING) r FROM 'visits.parquet') -- moving-average
SELECT sum(r) FROM (SELECT max(ms) OVER (PARTITION BY site ORDER BY ts RANGE INTERVAL 1 HOUR PRECEDING) r FROM 'visits.parquet' WHERE id < 2000000) -- moving-maximum
SELECT max(r) FROM (SELECT ms / sum(ms) OVER (PARTITION BY country) r FROM 'visits.parquet') -- share-of-group
SELECT max(r) FROM (SELECT ms / sum(ms) OVER () r FROM 'visits.parquet') -- share-of-total
SELECT max(r) FROM (SELECT row_number() OVER () r FROM 'visits.parquet') -- row-numbers
SELECT t, max(ms) FROM (SELECT ms, ntile(10) OVER (ORDER BY ms) t FROM 'visits.parquet') GROUP BY 1 ORDER BY 1 -- deciles
SELECT f, count(*) FROM (SELECT first_value(device) OVER (PARTITION BY visitor ORDER BY id) f FROM 'visits.parquet') GROUP BY 1 ORDER BY 1 -- first-touch
SELECT count(*), max(url) FROM (SELECT DISTINCT ON (product) product, url FROM 'visits.parquet' ORDER BY product, id DESC) -- distinct-on
WITH g AS (SELECT visitor, id, CASE WHEN id - lag(id) OVER (PARTITION BY visitor ORDER BY id) < 900 THEN 0 ELSE 1 END n FROM 'visits.parquet' WHERE id < 2000000), s AS (SELECT visitor, sum(n) OVER (PARTITION BY visitor ORDER BY id) k FROM g) SELECT count(*) FROM (SELECT DISTINCT visitor, k FROM s) -- session-numbers
WITH f AS (SELECT visitor, date_trunc('month', min(ts)) c FROM 'visits.parquet' GROUP BY 1) SELECT c, date_diff('month', c, ts) m, count(DISTINCT visitor) FROM 'visits.parquet' JOIN f USING (visitor) GROUP BY ALL ORDER BY 1, 2 -- cohorts
SELECT ts::DATE d, count(DISTINCT visitor), count(DISTINCT CASE WHEN status = 500 THEN visitor END) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- daily-users
WITH f AS (SELECT min(ts) FILTER (WHERE device = 'phone') a, max(ts) FILTER (WHERE status = 404) b FROM 'visits.parquet' GROUP BY visitor) SELECT count(a), count(*) FILTER (WHERE b > a) FROM f -- funnel
SELECT country, sum(CASE WHEN device = 'tv' THEN amount ELSE 0 END), sum(CASE WHEN device = 'phone' THEN amount ELSE 0 END), sum(CASE WHEN status >= 400 THEN 1 ELSE 0 END) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- pivot-by-case
SELECT max(md5(coalesce(visitor::TEXT, '') || '-' || coalesce(ts::TEXT, ''))) FROM 'visits.parquet' WHERE id < 1000000 -- surrogate-key
SELECT count(*) FROM (SELECT id FROM 'visits.parquet' GROUP BY 1 HAVING count(*) > 1) -- test-unique
SELECT count(*) FROM 'visits.parquet' WHERE url IS NULL -- test-not-null
SELECT count(*) FROM 'visits.parquet' v LEFT JOIN 'products.parquet' p USING (product) WHERE p.product IS NULL -- test-relationship
SELECT count(*), sum(amount) FROM 'visits.parquet' WHERE ts > (SELECT max(ts) - INTERVAL 1 DAY FROM 'visits.parquet') -- incremental
WITH s AS (SELECT * FROM 'visits.parquet'), a AS (SELECT site, count(*) n FROM s GROUP BY 1), b AS (SELECT site, max(url) u FROM s WHERE id < 50000 GROUP BY 1) SELECT sum(n), max(u) FROM a JOIN b USING (site) -- staging-twice
SELECT count(*) FROM 'visits.parquet' v WHERE ms > 3 * (SELECT avg(ms) FROM 'visits.parquet' w WHERE w.site = v.site) -- above-average
SELECT count(*), sum(n) FROM generate_series(TIMESTAMP '2025-01-01', TIMESTAMP '2025-12-31', INTERVAL 1 HOUR) s(h) LEFT JOIN (SELECT date_trunc('hour', ts) h, count(*) n FROM 'visits.parquet' GROUP BY 1) USING (h) -- date-spine
SELECT coalesce(nullif(trim(phrase), ''), 'none') = 'none' e, max(concat_ws('/', country, device)) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- clean-text
SELECT sum(round(amount * 1.19, 2)), sum((amount / 100)::DOUBLE) FROM 'visits.parquet' -- money
SELECT max(ms::TEXT::DOUBLE), max(ts::TEXT::TIMESTAMP), sum(ip::TEXT::BIGINT) FROM 'visits.parquet' WHERE id < 1000000 -- text-casts
SELECT max(ts + INTERVAL 1 MONTH), sum(date_diff('day', ts, TIMESTAMP '2026-01-01')), max(last_day(ts::DATE)) FROM 'visits.parquet' -- date-arithmetic
SELECT t, count(*) n FROM 'orders.parquet' o, unnest(o.tags) u(t) GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- tags
SELECT count(*), sum(len(items)) FROM 'orders.parquet' WHERE list_contains(tags, 'tag-7') -- list-filter
SELECT w, count(*) n FROM (SELECT unnest(string_split(url, '/')) w FROM 'visits.parquet' WHERE id < 1000000) WHERE w <> '' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 5 -- words
SELECT i.sku, sum(i.quantity) n FROM 'orders.jsonl' o, unnest(o.items) u(i) GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- json-items
SELECT sum(amount) FROM 'lake/*/*/*.parquet' WHERE day = DATE '2025-02-10' -- one-partition
CREATE TABLE t AS SELECT visitor, country, amount FROM 'visits.parquet' WHERE status = 200; SELECT count(DISTINCT country), sum(amount) FROM t -- temporary-table
COPY (SELECT * FROM 'visits.parquet' WHERE id < 500000) TO 'out.csv'; SELECT count(*) FROM 'out.csv' -- csv-export
COPY (SELECT * FROM 'visits.csv') TO 'out.parquet'; SELECT count(*) FROM 'out.parquet' -- csv-to-parquet
