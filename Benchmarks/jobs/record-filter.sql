-- Copies the page views that lasted at least 20 seconds.
CREATE TABLE views (user_id TEXT, page TEXT, time_on_page BIGINT, ts BIGINT) WITH (path = $input, format = 'json');
CREATE TABLE result (user_id TEXT, page TEXT, time_on_page BIGINT, ts BIGINT) WITH (path = $output, format = 'json');
INSERT INTO result SELECT * FROM views WHERE time_on_page >= 20;
