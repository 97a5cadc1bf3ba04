SELECT word, count(*) FROM 'visits.parquet' JOIN 'keywords.parquet' ON url LIKE '%' || word || '%' GROUP BY 1 ORDER BY 1 -- like
SELECT word, count(*) FROM 'visits.parquet' JOIN 'keywords.parquet' ON url ILIKE '%' || word || '%' GROUP BY 1 ORDER BY 1 -- ilike
SELECT word, count(*) FROM 'visits.parquet' JOIN 'keywords.parquet' ON regexp_matches(url, word || '[0-9]') WHERE id < 10000 GROUP BY 1 ORDER BY 1 -- regex
SELECT count(DISTINCT format(layout, id % 1000, zone)) FROM 'visits.parquet' -- format
SELECT hour(timezone(zone, ts::TIMESTAMPTZ)) h, count(*) FROM 'visits.parquet' GROUP BY 1 ORDER BY 1 -- zone
SELECT account::TEXT, sum(amount) s FROM 'payments.parquet' GROUP BY account ORDER BY s DESC, 1 LIMIT 10 -- uuid-group
SELECT region, sum(amount) FROM 'payments.parquet' JOIN 'accounts.parquet' USING (account) GROUP BY 1 ORDER BY 1 -- uuid-join
SELECT count(*) FROM (SELECT payment, amount FROM 'payments.parquet' EXCEPT SELECT payment, amount FROM 'payments.parquet' WHERE id % 3 = 0) -- uuid-except
