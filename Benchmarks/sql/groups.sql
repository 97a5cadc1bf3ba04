-- Grouping and joins, in the style of the H2O benchmark. Each line has a query and its name.
SELECT country, sum(site) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- text-key
SELECT count(*), max(s) FROM (SELECT sum(site) s FROM 'visits.parquet' GROUP BY country, agent) -- two-text-keys
SELECT count(*), max(s), max(a) FROM (SELECT sum(site) s, avg(ms) a FROM 'visits.parquet' GROUP BY product) -- many-groups
SELECT status, avg(site), avg(ms), avg(amount)::DOUBLE FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- three-means
SELECT max(m), max(s) FROM (SELECT median(ms) m, stddev(ms) s FROM 'visits.parquet' GROUP BY site, status) -- median-deviation
SELECT median(ms) FROM 'visits.parquet' -- one-median
SELECT device, quantile_cont(ms, 0.5), quantile_cont(ms, 0.9), quantile_cont(ms, 0.99) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- three-quantiles
SELECT sum(r) FROM (SELECT max(site) - min(status) r FROM 'visits.parquet' GROUP BY product) -- spread
SELECT count(*), sum(ms) FROM (SELECT ms, row_number() OVER (PARTITION BY product ORDER BY ms DESC) r FROM 'visits.parquet') WHERE r <= 2 -- top-two
SELECT count(*), sum(ms) FROM (SELECT ms, rank() OVER (PARTITION BY country ORDER BY ms DESC) r FROM 'visits.parquet') WHERE r <= 10 -- top-ranks
SELECT max(c) FROM (SELECT pow(corr(ms, site), 2) c FROM 'visits.parquet' GROUP BY country, device) -- correlation
SELECT count(*), max(s) FROM (SELECT sum(ms) s FROM 'visits.parquet' GROUP BY country, device, site, status, product) -- five-keys
SELECT device, mode(site) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- mode
SELECT max(u) FROM (SELECT arg_max(request, id) u FROM 'visits.parquet' GROUP BY product) -- arg-max
SELECT max(length(s)) FROM (SELECT string_agg(device, ',') s FROM 'visits.parquet' GROUP BY product) -- string-agg
SELECT max(l[1]) FROM (SELECT array_agg(site ORDER BY id) l FROM 'visits.parquet' GROUP BY product) -- ordered-lists
SELECT count(*), sum(n) FROM (SELECT count(*) n FROM 'visits.parquet' GROUP BY CUBE (country, device, status)) -- cube
SELECT count(*), sum(n) FROM (SELECT sum(amount) n FROM 'visits.parquet' GROUP BY ROLLUP (site, device)) -- rollup
SELECT count(*) FROM (SELECT DISTINCT visitor, site FROM 'visits.parquet') -- distinct-rows
SELECT count(*), max(p.request), sum(ms) FROM 'visits.parquet' v JOIN 'products.parquet' p USING (product) -- medium-join
SELECT count(p.category), sum(ms) FROM 'visits.parquet' v LEFT JOIN 'products.parquet' p USING (request) -- left-text-join
SELECT count(*), sum(a.ms - b.site) FROM 'visits.parquet' a JOIN 'visits.parquet' b ON a.id = b.id + 1 -- large-join
SELECT count(*), count(v.id), count(o.id) FROM 'visits.parquet' v FULL JOIN 'orders.parquet' o ON v.id = o.id * 7 -- full-join
SELECT count(*) FROM 'visits.parquet' WHERE visitor IN (SELECT visitor FROM 'visits.parquet' WHERE status = 500) -- semi-join
SELECT count(*) FROM 'visits.parquet' WHERE visitor NOT IN (SELECT visitor FROM 'visits.parquet' WHERE device = 'tv') -- not-in
SELECT count(*) FROM (SELECT visitor FROM 'visits.parquet' WHERE device = 'phone' INTERSECT SELECT visitor FROM 'visits.parquet' WHERE device = 'tv') -- intersect
SELECT count(*) FROM (SELECT visitor, site FROM 'visits.parquet' EXCEPT SELECT visitor, site FROM 'visits.parquet' WHERE status = 200) -- except
SELECT count(*), sum(b.ms) FROM 'visits.parquet' a ASOF JOIN (SELECT * FROM 'visits.parquet' WHERE status = 500) b ON a.site = b.site AND a.id >= b.id -- asof
SELECT count(*) FROM 'visits.parquet' a JOIN 'visits.parquet' b ON b.ts BETWEEN a.ts AND a.ts + INTERVAL 1 MINUTE WHERE a.site = 900 AND b.status = 500 -- time-band
SELECT sum(sqrt(ms) + ln(ms + 1) + round(ms)) FROM 'visits.parquet' -- arithmetic
