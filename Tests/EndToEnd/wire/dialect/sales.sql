create table sales (id int primary key, shop text, item text, qty int, big bigint, price numeric(10, 2), ratio float8, paid boolean,
    day date, ts timestamp, tz timestamptz, wait interval, doc jsonb, tags text[], code uuid);
insert into sales values
    (1, 'north', 'Red apple 12', 7, 1700000123456, 19.99, 2.5, true, '2024-01-31', '2024-01-31 23:30:15.75', '2024-01-31 23:30:15.75+00', '90 minutes',
        '{"n": 3, "os": "linux", "geo": {"city": "Oslo"}, "list": [1, 2, 3]}', '{a,b}', '00000000-0000-4000-8000-000000000001'),
    (2, 'north', 'green pear', 2, 1700000999999, 5.00, 0.5, false, '2024-02-29', '2024-02-29 00:00:00', '2024-03-10 07:30:00+00', '1 day 2 hours',
        '{"n": 10, "os": "mac", "geo": {"city": "Lima"}, "list": []}', '{b}', '80000000-0000-4000-8000-000000000002'),
    (3, 'south', 'Crème brûlée', -7, 86399, 1234.50, -1.25, true, '2023-01-01', '2023-01-01 12:05:59', '2023-01-01 02:05:59+00', '45 seconds',
        '{"n": 9, "os": null, "list": [4]}', '{}', 'f0000000-0000-4000-8000-000000000003'),
    (4, 'South', ' a_b,c%d/e ', 15, 0, 0.10, 100, false, '2024-12-30', '2024-12-30 06:45:00', '2024-11-03 06:30:00+00', '40 days',
        '{"n": 3, "ok": true, "os": "linux"}', '{c,a,a}', '10000000-0000-4000-8000-000000000004'),
    (5, null, null, null, null, null, null, null, null, null, null, null, null, null, null);
