-- Classifies support tickets with a published model, which the first run downloads (90 MB).
--
--   pip install pyarrow onnxruntime 'tokenizers>=1' huggingface_hub
--   weir run examples/classify/job.sql
CREATE FUNCTION topic(ticket TEXT) RETURNS TEXT LANGUAGE python IMMUTABLE STRICT
  WITH (vectorized = true, timeout = '10 min') AS 'topics.py:Topic';

SELECT ticket, topic(ticket) AS topic
FROM (VALUES ('I was charged twice this month'), ('The box arrived crushed'), ('I cannot sign in any more')) AS t(ticket);
