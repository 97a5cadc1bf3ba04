SELECT sum(n) FROM (SELECT count(DISTINCT visitor) OVER (ORDER BY id ROWS 1999 PRECEDING) AS n FROM 'events.parquet') -- moving-distinct
SELECT count(*), max(mail) FROM (SELECT * FROM 'after.parquet' EXCEPT SELECT * FROM 'before.parquet') -- except
SELECT count(*) FROM 'after.parquet' a JOIN 'before.parquet' b USING (id) WHERE (a.name, a.mail, a.city, a.street, a.born, a.balance, a.tier) IS DISTINCT FROM (b.name, b.mail, b.city, b.street, b.born, b.balance, b.tier) -- changed-rows
SELECT payload->>'type', payload->'user'->>'country', sum((payload->>'amount')::INTEGER), count(DISTINCT payload->'user'->>'id') FROM 'events.parquet' GROUP BY 1, 2 -- json
SELECT hour(strptime(written, '%d/%m/%Y %H:%M:%S')), count(*) FROM 'events.parquet' GROUP BY 1 -- strptime
SELECT sum(try_cast(price AS DECIMAL(12,2))) FROM 'events.parquet' -- decimal-cast
SELECT count(*) FROM 'events.parquet' WHERE 12742 * asin(sqrt(pow(sin(radians(latitude - 52.5) / 2), 2) + cos(radians(52.5)) * cos(radians(latitude)) * pow(sin(radians(longitude - 13.4) / 2), 2))) < 2000 -- trigonometry
