-- Adds one computed field to each page view.
CREATE TABLE views (user_id TEXT, page TEXT, time_on_page BIGINT, ts BIGINT) WITH (path = $input, format = 'json');
CREATE TABLE result (user_id TEXT, page TEXT, time_on_page BIGINT, ts BIGINT, milliseconds BIGINT) WITH (path = $output, format = 'json');
INSERT INTO result SELECT *, 1000 * time_on_page FROM views;
