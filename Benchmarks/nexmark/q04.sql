-- The average winning price in each category.
SELECT category, avg(winning) AS average
FROM (
  SELECT a.category, max(b.price) AS winning
  FROM auction AS a JOIN bid AS b ON a.id = b.auction
  WHERE b.`dateTime` BETWEEN a.`dateTime` AND a.expires
  GROUP BY a.id, a.category
) AS winners
GROUP BY category;
