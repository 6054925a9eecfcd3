"""Nexmark's queries, numbered as in github.com/nexmark/nexmark, in DuckDB's and Flink's dialects."""

import re
from dataclasses import dataclass


@dataclass(frozen=True)
class Query:
    title: str
    sql: str
    #: Flink's wording, if it differs.
    flink: str = ""
    #: Why Flink does not run the query.
    flink_omission: str = ""
    #: The result columns that depend on how a ranking breaks ties. They are not compared.
    tied_columns: tuple[str, ...] = ()
    needs_watermarks: bool = False
    #: The delay of Flink's watermarks.
    delay_ms: int = 1
    has_state: bool = True

    @property
    def tables(self) -> list[str]:
        names = ("labels", "person", "auction", "bid")
        return [name for name in names if re.search(rf"\b(from |join |table |session\(){name}\b", self.sql)]


#: The expressions that differ, for DuckDB and for Flink. Flink's average of integers is an integer.
EXPRESSIONS = {
    "day": ("strftime(created, '%Y-%m-%d')", "date_format(created, 'yyyy-MM-dd')"),
    "minute": ("strftime(created, '%H:%M')", "date_format(created, 'HH:mm')"),
    "mean_price": ("floor(avg(price))::bigint", "avg(price)"),
    "c_count": ("strlen(extra) - strlen(replace(extra, 'c', ''))", "occurrences(cast(extra as bytes), 99)"),
    "channel_id": (
        "nullif(regexp_extract(url, '(&|^)channel_id=([^&]*)', 2), '')",
        "regexp_extract(url, '(&|^)channel_id=([^&]*)', 2)",
    ),
    **{f"folder{n}": (f"split_part(url, '/', {n + 3})", f"split_index(url, '/', {n + 2})") for n in (1, 2, 3)},
    **{
        f"tumbling_{table}": (
            f"""(select *, time_bucket(interval 10 second, created) as window_start,
                time_bucket(interval 10 second, created) + interval 10 second as window_end from {table})""",
            f"table(tumble(table {table}, descriptor(created), interval '10' second))",
        )
        for table in ("person", "auction", "bid")
    },
}


def dialects(template: str) -> tuple[str, str]:
    ours, theirs = (template.format_map({name: pair[side] for name, pair in EXPRESSIONS.items()}) for side in (0, 1))
    return ours, theirs


def counts(argument: str, name: str) -> str:
    """A count in all, and for three ranges of prices."""
    ranges = {"low": "price < 10000", "middle": "price >= 10000 and price < 1000000", "high": "price >= 1000000"}
    filtered = (f"count({argument}) filter (where {condition}) as {each}_{name}" for each, condition in ranges.items())
    return ", ".join([f"count({argument}) as {name}", *filtered])


BID = "auction, bidder, price, channel, url, created, extra"
LOT = "item, description, opening, reserve, expires, seller, category"
WIDE_LOT = f"{LOT}, a.created as opened, a.extra as auction_extra"
TIMELY_BIDS = "from auction a join bid b on b.auction = a.id and b.created between a.created and a.expires"
STATISTICS = ", ".join([counts("*", "bids"), counts("distinct bidder", "bidders"), counts("distinct auction", "lots")])

QUERIES = {
    0: Query("pass through", "select auction, bidder, price, created, extra from bid", has_state=False),
    1: Query("currency", "select auction, bidder, price * 0.908 as euros, created, extra from bid", has_state=False),
    2: Query("selection", "select auction, price from bid where auction % 123 = 0", has_state=False),
    3: Query(
        "local items",
        """select name, city, state, a.id from person p join auction a on seller = p.id
        where state in ('CA', 'ID', 'OR') and category = 10""",
    ),
    4: Query(
        "mean price by category",
        *dialects(f"""with sales as (select category, max(price) as price {TIMELY_BIDS} group by id, category)
        select category, {{mean_price}} as mean from sales group by category"""),
    ),
    5: Query(
        "hot items",
        """with slices as (select auction, time_bucket(interval 2 second, created) as slice, count(*) as bids
            from bid group by all),
        totals as (select auction, slice - to_seconds(2 * hop) as window_start, sum(bids)::bigint as bids
            from slices, range(5) hops(hop) group by all),
        peaks as (select window_start, max(bids) as most from totals group by all)
        select auction, bids from totals t join peaks p on t.window_start = p.window_start and bids = most""",
        """with totals as (select auction, window_start, window_end, count(*) as bids
            from table(hop(table bid, descriptor(created), interval '2' second, interval '10' second))
            group by auction, window_start, window_end),
        peaks as (select window_start, window_end, max(bids) as most from totals group by window_start, window_end)
        select auction, bids from totals t join peaks p
        on t.window_start = p.window_start and t.window_end = p.window_end and bids = most""",
        needs_watermarks=True,
    ),
    6: Query(
        "mean price by seller",
        f"""with ranked as (select id, seller, price, b.created,
            row_number() over (partition by id, seller order by price desc, b.created) as place {TIMELY_BIDS})
        select seller, cast(floor(avg(price) over (partition by seller order by created, id
            rows between 10 preceding and current row)) as bigint) as mean
        from ranked where place = 1""",
        flink_omission="Flink's bounded OVER windows require a time attribute, which a ranking's result lacks",
    ),
    7: Query(
        "highest bid",
        *dialects("""with peaks as (select window_start, window_end, max(price) as highest from {tumbling_bid}
            group by window_start, window_end)
        select auction, price, bidder, created, extra
        from bid join peaks on price = highest and created between window_start and window_end"""),
        needs_watermarks=True,
    ),
    8: Query(
        "new sellers",
        *dialects("""with newcomers as (select id, name, window_start, window_end from {tumbling_person}
            group by id, name, window_start, window_end),
        sellers as (select seller, window_start, window_end from {tumbling_auction}
            group by seller, window_start, window_end)
        select id, name, n.window_start from newcomers n join sellers s
        on id = seller and n.window_start = s.window_start and n.window_end = s.window_end"""),
        needs_watermarks=True,
    ),
    9: Query(
        "winning bids",
        f"""with ranked as (select id, {WIDE_LOT}, b.auction, bidder, price, b.created, b.extra,
            row_number() over (partition by id order by price desc, b.created) as place {TIMELY_BIDS})
        select id, {LOT}, opened, auction_extra, auction, bidder, price, created, extra from ranked where place = 1""",
        tied_columns=("bidder", "extra"),
    ),
    10: Query(
        "log",
        *dialects("select auction, bidder, price, created, extra, {day} as bid_day, {minute} as bid_minute from bid"),
        has_state=False,
    ),
    11: Query(
        "sessions",
        """with gaps as (select bidder, created,
            created - lag(created) over (partition by bidder order by created) as gap from bid),
        numbered as (select bidder, created,
            sum(case when gap > interval 10 second then 1 else 0 end) over (partition by bidder order by created) as visit
            from gaps)
        select bidder, count(*) as bids, min(created) as began, max(created) + interval 10 second as ended
        from numbered group by bidder, visit""",
        """select bidder, count(*) as bids, session_start(created, interval '10' second) as began,
            session_end(created, interval '10' second) as ended
        from bid group by session(created, interval '10' second), bidder""",
        needs_watermarks=True,
    ),
    12: Query(
        "processing-time windows",
        "select bidder, time_bucket(interval 10 second, now()) as began, count(*) as bids from bid group by all",
        flink_omission="Flink supports it, but its result depends on the clock",
    ),
    13: Query(
        "side input",
        "select auction, bidder, price, created, label from bid join labels on id = auction % 10000",
        """select auction, bidder, price, created, label
        from (select *, cast(auction % 10000 as bigint) as label_id, proctime() as arrived from bid) b
        join labels for system_time as of b.arrived on id = label_id""",
        has_state=False,
    ),
    14: Query(
        "calculation",
        *dialects("""select auction, bidder, price * 0.908 as euros,
            case when hour(created) between 8 and 18 then 'light' when hour(created) in (7, 19) then 'other'
            else 'night' end as daytime, created, extra, {c_count} as c_count
        from bid where price * 0.908 > 1000000 and price * 0.908 < 50000000"""),
        has_state=False,
    ),
    15: Query(
        "statistics by day",
        f"select cast(created as date) as bid_day, {STATISTICS} from bid group by cast(created as date)",
    ),
    16: Query(
        "statistics by channel",
        *dialects(f"""select channel, cast(created as date) as bid_day, max({{minute}}) as latest, {STATISTICS}
        from bid group by channel, cast(created as date)"""),
    ),
    17: Query(
        "statistics by auction",
        *dialects(f"""select auction, cast(created as date) as bid_day, {counts("*", "bids")}, min(price) as lowest,
            max(price) as highest, {{mean_price}} as mean, cast(sum(price) as bigint) as total
        from bid group by auction, cast(created as date)"""),
    ),
    18: Query(
        "last bid",
        f"""with ranked as (select *, row_number() over (partition by auction, bidder order by created desc) as place
            from bid)
        select {BID} from ranked where place = 1""",
        tied_columns=("price", "channel", "url", "extra"),
        needs_watermarks=True,
    ),
    19: Query(
        "top ten bids",
        f"""with ranked as (select *, row_number() over (partition by auction order by price desc) as place from bid)
        select {BID}, place from ranked where place <= 10""",
        tied_columns=("bidder", "channel", "url", "created", "extra"),
    ),
    20: Query(
        "bids with auctions",
        f"""select b.auction, bidder, price, channel, url, b.created, b.extra, {WIDE_LOT}
        from bid b join auction a on b.auction = id where category = 10""",
    ),
    21: Query(
        "channel IDs",
        *dialects("""with tagged as (select auction, bidder, price, channel, case lower(channel) when 'apple' then '0'
            when 'google' then '1' when 'facebook' then '2' when 'baidu' then '3' else {channel_id} end as tag from bid)
        select * from tagged where tag is not null"""),
        has_state=False,
    ),
    22: Query(
        "URL folders",
        *dialects("select auction, bidder, price, channel, {folder1} as f1, {folder2} as f2, {folder3} as f3 from bid"),
        has_state=False,
    ),
    23: Query(
        "three-way join",
        f"""select bidder, price, channel, url, b.extra, p.id, name, email, card, city, state,
            p.extra as person_extra, {WIDE_LOT}
        from bid b join person p on bidder = p.id join auction a on bidder = seller""",
    ),
}

#: The windowed queries with MarbleDB's window functions. Except for sessions, Flink's wording works unchanged.
WINDOWED = {
    **{number: QUERIES[number].flink for number in (5, 7, 8)},
    11: """select bidder, count(*) as bids, window_start as began, window_end as ended
        from session(bid partition by bidder, created, interval '10' second) group by bidder, window_start, window_end""",
}
