-- Accounts that have paid 15 times or more within a second. A receipt is receipts/PAYER/ID.
SELECT account, max(payments) AS payments, arg_max(time, payments) AS until
FROM (SELECT split_part(path, '/', -2) AS account, time,
             count(*) OVER (PARTITION BY split_part(path, '/', -2) ORDER BY time
                            RANGE INTERVAL 1 SECOND PRECEDING) AS payments
      FROM read_json('*.jsonl', columns = {time: 'TIMESTAMP', event: 'VARCHAR', path: 'VARCHAR'})
      WHERE event = 'create')
WHERE payments >= 15
GROUP BY account ORDER BY payments DESC;
