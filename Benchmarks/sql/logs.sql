-- Queries over web logs, in the style of ClickBench. Each line has a query and its name.
SELECT count(*) FROM 'visits.parquet' WHERE status <> 200 -- count-filter
SELECT sum(site), count(*), avg(ms) FROM 'visits.parquet' -- plain-sums
SELECT avg(visitor) FROM 'visits.parquet' -- wide-average
SELECT count(DISTINCT phrase) FROM 'visits.parquet' -- distinct-phrases
SELECT count(DISTINCT request) FROM 'visits.parquet' -- distinct-requests
SELECT site, count(DISTINCT visitor) n FROM 'visits.parquet' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- visitors-by-site
SELECT phrase, count(*) n FROM 'visits.parquet' WHERE phrase <> '' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- top-phrases
SELECT phrase, count(DISTINCT visitor) n FROM 'visits.parquet' WHERE phrase <> '' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- phrase-visitors
SELECT visitor, count(*) n FROM 'visits.parquet' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- top-visitors
SELECT visitor, extract(minute FROM ts) m, phrase, count(*) n FROM 'visits.parquet' GROUP BY ALL ORDER BY n DESC, 1, 2, 3 LIMIT 10 -- three-keys
SELECT id, url FROM 'visits.parquet' WHERE ip = 123456789 OR id = 77 ORDER BY id -- point-or
SELECT phrase, min(url), count(*) n FROM 'visits.parquet' WHERE url LIKE '%search%' AND phrase <> '' GROUP BY 1 ORDER BY n DESC, 1 LIMIT 10 -- min-url
SELECT * FROM 'visits.parquet' WHERE url LIKE '%video%' ORDER BY ts, id LIMIT 10 -- first-matches
SELECT phrase FROM 'visits.parquet' WHERE phrase <> '' ORDER BY phrase LIMIT 10 -- first-phrases
SELECT * FROM 'visits.parquet' ORDER BY ms DESC, id LIMIT 20 -- slowest-rows
SELECT id FROM 'visits.parquet' ORDER BY ip, id LIMIT 10 OFFSET 200000 -- deep-page
SELECT site, avg(length(url)) l FROM 'visits.parquet' GROUP BY 1 HAVING count(*) > 10000 ORDER BY l DESC LIMIT 25 -- url-length
SELECT regexp_replace(url, '^https?://(?:www\.)?([^/]+)/.*$', '\1') h, count(*) n FROM 'visits.parquet' WHERE id < 1000000 GROUP BY 1 ORDER BY n DESC, 1 LIMIT 25 -- host-regexp
SELECT sum(site), sum(site + 1), sum(site + 2), sum(site + 3), sum(site + 4), sum(site + 5), sum(site + 6), sum(site + 7), sum(site + 8), sum(site + 9) FROM 'visits.parquet' -- many-sums
SELECT ip, ip - 1, ip - 2, ip - 3, count(*) n FROM 'visits.parquet' GROUP BY ALL ORDER BY n DESC, 1 LIMIT 10 -- dependent-keys
SELECT date_trunc('minute', ts) m, count(*) FROM 'visits.parquet' WHERE site = 2 AND ts >= '2025-02-01' AND ts < '2025-02-03' GROUP BY 1 ORDER BY 1 LIMIT 10 OFFSET 100 -- minute-series
SELECT extract(dow FROM ts) d, extract(hour FROM ts) h, count(*) FROM 'visits.parquet' GROUP BY ALL ORDER BY 1, 2 -- heat-map
SELECT date_trunc('month', ts) m, date_trunc('week', ts) w, sum(amount) FROM 'visits.parquet' GROUP BY ALL ORDER BY 1, 2 -- month-week
SELECT time_bucket(INTERVAL 15 MINUTE, ts) b, avg(ms) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 LIMIT 50 -- buckets
SELECT count(*) FROM 'visits.parquet' WHERE url ILIKE '%über%' -- ilike-unicode
SELECT count(*) FROM 'visits.parquet' WHERE regexp_matches(url, 'cart/[0-9a-f]{4}00') -- regexp-filter
SELECT count(*) FROM 'visits.parquet' WHERE country IN ('country-3', 'country-17', 'country-99', 'country-150') AND device <> 'tv' -- in-text
SELECT count(*) FROM 'visits.parquet' WHERE product IN (3, 17, 99, 150, 2000, 4001, 5003, 7777, 9001, 12000, 15000, 44444, 70000, 99999) -- in-numbers
SELECT CASE WHEN agent LIKE '%Bot%' THEN 'bot' WHEN agent LIKE '%Chrome%' THEN 'chrome' WHEN device = 'tv' THEN 'tv' ELSE 'other' END k, count(*) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- classify
SELECT floor(ms / 50) b, count(*) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- histogram
SELECT substr(request, 1, 2) p, count(*) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- prefix
SELECT max(upper(replace(url, 'https://', ''))) FROM 'visits.parquet' WHERE id < 2000000 -- upper-replace
SELECT min(url), max(request) FROM 'visits.parquet' WHERE status = 200 -- text-bounds
SELECT approx_count_distinct(visitor) > 1000, approx_count_distinct(request) > 1000 FROM 'visits.parquet' -- sketches
SELECT DISTINCT country, device FROM 'visits.parquet' ORDER BY 1, 2 LIMIT 20 -- distinct-pairs
SELECT count(*) FROM (SELECT * FROM 'visits.parquet' LIMIT 100) -- preview
