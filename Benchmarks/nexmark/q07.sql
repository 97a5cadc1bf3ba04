-- The highest bids of each tumbling window.
SELECT b.auction, b.price, b.bidder, b.`dateTime`, b.extra
FROM bid AS b
JOIN (
  SELECT max(price) AS highest, window_end AS endtime
  FROM TABLE(TUMBLE(TABLE bid, DESCRIPTOR(`dateTime`), INTERVAL '10' SECOND))
  GROUP BY window_start, window_end
) AS best ON b.price = best.highest
WHERE b.`dateTime` BETWEEN best.endtime - INTERVAL '10' SECOND AND best.endtime;
