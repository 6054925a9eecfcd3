insert into sales
select n, timestamptz '2025-12-20 00:00:00+00' + n * interval '173 minutes',
    (array['Oslo', 'Zürich', 'St. John''s', '100%_off', null])[1 + n % 5], n * 37 % 1000 * 0.01
from generate_series(1, 900) as numbers(n);

insert into sales select id + 1000, sold, city, amount + 0.05 from sales where id % 3 = 0;

create materialized view days as
select (sold at time zone 'UTC')::date as day, date_trunc('day', sold at time zone 'UTC') as midnight, count(*) as orders
from sales group by 1, 2;

refresh materialized view revenue;

refresh materialized view days;
