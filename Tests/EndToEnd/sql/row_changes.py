"""Random statements that change rows, run on DuckDB and on MarbleDB."""

import random

import duckdb
from rig.client import act, read
from rig.sql import REFUSED, begin, copy_by_changes, rows_of, sql


def statement(rng, t, is_keyed):
    """A statement on the columns (a int, b int, c varchar), whose outcome doesn't depend on the order of rows."""
    n, m = rng.randrange(30), rng.randrange(4)
    where = rng.choice([f"t.a = {n}", f"t.a % 5 = {m}", f"t.a between {n} and {n + 4}", f"t.b = {m}", "t.c is null"])
    where += rng.choice(["", "", f" and t.b is distinct from {rng.randrange(4)}"])
    source = f"(select (range * 2 + {n})::int a, {m} b, nullif('s' || range % 3, 's0') c from range(5)) s"
    returning = rng.choice(["", " returning *", " returning b, a + 1"])
    matched = rng.choice(["update", "update by name", "update set b = t.b + s.b", "delete", "update set a = s.a + 1"])
    clauses = [
        f"when matched and t.b = {m} then " + rng.choice(["delete", "do nothing", "update set c = default"]),
        f"when matched then {matched}",
        "when not matched then " + rng.choice(["insert", "insert by name", "insert (a, c) values (a, 'new')"]),
        f"when not matched by source and {where} then " + rng.choice(["delete", "update set b = 0"]),
    ]
    chosen = " ".join(clause for clause in clauses if rng.random() < 0.7) or clauses[1]
    copies = 1 if is_keyed else 3
    return rng.choice(
        [
            f"insert into {t} select range // {copies} + {n}, {m}, 'i' from range({3 * copies})",
            f"update {t} t set b = (b + 1) % 4, c = nullif(c, 'i') where {where}{returning}",
            f"update {t} t set a = a + {rng.choice([1, -1, 31])} where {where}{returning}",
            f"update {t} t set c = s.c, a = t.a from {source} where t.a = s.a{returning.replace('b, a', 't.a')}",
            f"delete from {t} t where {where}{returning}",
            f"delete from {t} t using {source} where t.a = s.a and t.b = s.b",
            f"merge into {t} t using {source} on t.a = s.a {chosen}",
            f"merge into {t} t using {source} using (a) {chosen} returning merge_action, *",
        ]
    )


def compare_with_duckdb(nodes, table, seed, step_count, is_keyed=False, partition_by=None, options=""):
    """Runs the same statements on both, some in transactions, and then compares all replicas and change feeds."""
    rng, duck = random.Random(seed), duckdb.connect()
    create = f"create table {table} (a int {'primary key' * is_keyed}, b int, c varchar)"
    fill = f"insert into {table} select range {'% 30' * (not is_keyed)}, range % 3, 'f' from range(0, 70, {1 + is_keyed})"
    duck.execute(create)
    sql(nodes[0], create + (f" partitioned by ({partition_by})" if partition_by else "") + options)
    for _ in range(1 if is_keyed else 3):
        duck.execute(fill)
        sql(nodes[0], fill)
    node, within = nodes[0], {}
    for step in range(step_count):
        if not within:
            node = rng.choice(nodes)
        if rng.random() < 0.1:
            act(node, "compact", {"table": table})
        if not within and rng.random() < 0.2:
            within = {"transaction": begin(node)}
        text = statement(rng, table, is_keyed)
        try:
            expected = sorted(duck.execute(text).fetchall(), key=repr)
        except duckdb.ConstraintException:
            expected = "duplicate_key"
        try:
            found = sql(node, text, **within)
        except REFUSED as error:
            found = "duplicate_key" if "already exists error" in str(error) else error
        assert found == expected, f"seed {seed}, step {step}: {text}"
        rows = sorted(duck.execute(f"from {table}").fetchall(), key=repr)
        assert sql(node, f"from {table}", **within) == rows, f"seed {seed}, after step {step}: {text}"
        assert sql(node, f"select count(*) from {table}", **within) == [(len(rows),)]
        if within and (rng.random() < 0.3 or step == step_count - 1):
            sql(node, "commit", **within)
            within = {}
    replicas = [read(each, table) for each in nodes]
    assert rows_of(replicas[0]) == rows
    assert all(replica.equals(replicas[0]) for replica in replicas), "the replicas have the rows in different orders"
    for each in nodes[:2]:
        assert copy_by_changes(each, table, is_keyed) == rows
