-- Keeps two fields of each page view.
CREATE TABLE views (user_id TEXT, page TEXT, time_on_page BIGINT, ts BIGINT) WITH (path = $input, format = 'json');
CREATE TABLE result (user_id TEXT, page TEXT) WITH (path = $output, format = 'json');
INSERT INTO result SELECT user_id, page FROM views;
