-- The revenue per country, from orders in JSON Lines and customers in CSV.

CREATE VIEW orders AS
SELECT * FROM read_json('jobs/sql-revenue/input/orders-*.jsonl', types => {total: 'DECIMAL(12,2)'});

COPY (
    SELECT coalesce(c.country, 'unknown') AS country, count(*) AS orders, sum(o.total) AS revenue
    FROM orders AS o
    LEFT JOIN 'jobs/sql-revenue/input/customers.csv' AS c ON c.id = o.customer
    WHERE o.status <> 'cancelled'
    GROUP BY ALL
) TO $output (FORMAT csv, HEADER false);
