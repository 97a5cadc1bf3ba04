CREATE SCHEMA shop;
CREATE SECRET db AS 'not saved';
CREATE FUNCTION twice(n BIGINT) RETURNS BIGINT LANGUAGE fluent AS '(lambda (n) (* 2 n))';
CREATE TABLE customers (id INT PRIMARY KEY, tags TEXT[]) WITH (connector = 'postgres', table_name = 'customers', password = SECRET db);
CREATE TABLE inferred WITH (path = '/tmp/weir-released/orders.csv');
SET search_path = shop;
CREATE VIEW typed AS SELECT twice(2) AS n, 1.5::DECIMAL(5,2) AS price, ['a'] AS tags, 1 / 2 AS half;
CREATE MATERIALIZED VIEW kept WITH (refresh = '1 day', order_by = 'n') AS SELECT n, price FROM typed;
