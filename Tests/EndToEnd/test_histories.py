"""The checker of `make chaos`: which histories of registers are linearizable, and what proves it."""

import random
import subprocess
import sys
from itertools import count

import pytest
from chaos.history import READ, WRITE, Operation, load, save, violation
from rig.processes import ROOT


def history(*lines):
    """Operations from lines such as `0 5 write 7`; `-` is no value, or an end that isn't known."""
    operations = []
    for line in lines:
        start, end, kind, value, *failed = line.split()
        operations.append(
            Operation(
                key=1,
                kind=kind,
                value=None if value == "-" else int(value),
                start=int(start),
                end=None if end == "-" else int(end),
                failed=bool(failed),
            )
        )
    return operations


GOOD = {
    "nothing": [],
    "no row at first": ["0 1 read -"],
    "one after the other": ["0 1 write 1", "2 3 read 1", "4 5 write 2", "6 7 read 2"],
    "a deleted row": ["0 1 write 1", "2 3 write -", "4 5 read -"],
    "a read beside a write sees the old value": ["0 1 write 1", "2 9 write 2", "3 4 read 1"],
    "a read beside a write sees the new value": ["0 1 write 1", "2 9 write 2", "3 4 read 2"],
    "old and new value beside a write": ["0 9 write 1", "1 2 read -", "3 4 read 1"],
    "overlapping writes in either order": [
        "0 9 write 1", "0 9 write 2", "1 2 read 2", "3 4 read 1", "10 11 read 1",
    ],
    "an end that is another one's start": ["0 5 write 1", "5 6 read -"],
    "an unknown write that took effect": ["0 - write 1", "5 6 read 1"],
    "an unknown write that did not": ["0 - write 1", "5 6 read -"],
    "an unknown write that took effect late": [
        "0 - write 1", "2 3 write 2", "4 5 read 2", "6 7 read 1",
    ],
    "an unknown delete that took effect": ["0 1 write 1", "2 - write -", "3 4 read 1", "5 6 read -"],
    "unknown deletes that took effect one by one": [
        "0 1 write 1", "0 - write -", "0 - write -", "2 3 read -", "4 5 write 2", "6 7 read -",
    ],
    "a failed write that nobody saw": ["0 1 write 1", "2 3 write 2 failed", "4 5 read 1"],
    "a read without an answer": ["0 1 write 1", "2 - read -", "3 4 read 1"],
}  # fmt: skip

# The first part is the evidence; what follows `and` is beside the point.
BAD = {
    "a stale read": [
        "0 1 write 1", "2 3 write 2", "4 5 read 1",
        "and", "6 7 read 2", "8 9 write 3", "10 11 read 3",
    ],
    "a lost write": ["2 3 write 1", "4 5 read -", "and", "0 1 write -", "6 7 write 2"],
    "a write that came back": [
        "0 1 write 1", "2 3 write 2", "6 7 read 1", "and", "4 5 read 2", "8 9 write 3",
    ],
    "a deleted row that came back": [
        "0 1 write 1", "2 3 write -", "6 7 read 1", "and", "4 5 read -",
    ],
    "a read of a value that failed surely": ["0 1 write 1 failed", "2 3 read 1"],
    "a read of a value that nobody wrote": ["2 3 read 5", "and", "0 1 write 1"],
    "a read from the future": ["0 1 read 1", "2 3 write 1"],
    "two reads beside a write, the new value first": ["0 9 write 1", "1 2 read 1", "3 4 read -"],
    "overlapping writes in both orders": [
        "0 3 write 1", "0 3 write 2", "4 5 read 1", "6 7 read 2", "and", "8 9 write 3",
    ],
    "an unknown write that took effect twice": [
        "0 - write 1", "1 2 read 1", "3 4 write 2", "7 8 read 1", "and", "5 6 read 2",
    ],
    "an unknown delete that took effect twice": [
        "0 - write -", "1 2 write 1", "3 4 read -", "5 6 write 2", "7 8 read -",
    ],
}  # fmt: skip


@pytest.mark.parametrize("name", GOOD)
def test_a_linearizable_history_is_accepted(name):
    assert violation(history(*GOOD[name])) == []


@pytest.mark.parametrize("name", BAD)
def test_a_history_that_is_not_linearizable_is_refused_with_its_evidence(name):
    lines = BAD[name]
    evidence = lines[: lines.index("and")] if "and" in lines else lines
    found = violation(history(*(line for line in lines if line != "and")))
    assert found == sorted(history(*evidence), key=lambda each: each.start)


def test_a_value_that_was_written_twice_is_an_error():
    with pytest.raises(ValueError, match="the value 1 was written 2 times"):
        violation(history("0 1 write 1", "2 3 write 1"))


def by_brute_force(operations):
    """Tries all orders, and all outcomes of what is unknown."""

    def possible(left, value):
        if not any(each.end is not None for each in left):
            return True
        first_end = min(each.end for each in left if each.end is not None)
        for place, each in enumerate(left):
            if each.start > first_end or (each.kind == READ and each.value != value):
                continue
            if possible(left[:place] + left[place + 1 :], each.value):
                return True
        return False

    kept = [each for each in operations if not each.failed]
    return possible([each for each in kept if each.kind == WRITE or each.end is not None], None)


def arbitrary(source, length):
    """Operations that overlap at random, and reads that return anything."""
    values = count(1)
    operations = []
    for _ in range(length):
        start = source.randrange(2 * length)
        end = None if source.random() < 0.2 else start + source.randrange(length)
        if source.random() < 0.5:
            value = None if source.random() < 0.4 else next(values)
            failed = end is not None and source.random() < 0.1
            operations.append(Operation(1, WRITE, value, start, end, failed))
        else:
            value = source.choice([None, *range(1, max(2, length // 2))])
            operations.append(Operation(1, READ, value, start, end))
    return operations


@pytest.mark.parametrize("history_count", [1200, pytest.param(6000, marks=pytest.mark.slow)])
def test_random_histories_are_judged_as_by_trying_all_orders(history_count):
    source = random.Random(1)
    verdicts = {True: 0, False: 0}
    for _ in range(history_count):
        operations = arbitrary(source, source.randint(2, 7))
        expected = by_brute_force(operations)
        verdicts[expected] += 1
        evidence = violation(operations)
        assert (not evidence) == expected, operations
        if evidence:
            assert set(evidence) <= set(operations)
            assert not by_brute_force(evidence), (operations, evidence)
            assert violation(evidence) == evidence, "it could be shorter"
    assert min(verdicts.values()) > history_count / 6, verdicts


def observed(seed, clients, length, keys=1):
    """What clients see of real registers: each operation takes effect once, somewhere in its time."""
    source = random.Random(seed)
    values = count(1)
    registers = dict.fromkeys(range(keys))
    free = [0] * clients
    effects = []
    for _ in range(length):
        client = source.randrange(clients)
        start = free[client] + source.randint(1, 5)
        effect = start + source.randint(0, 20)
        free[client] = effect + source.randint(1, 20)
        effects.append((effect, start, free[client]))
    operations = []
    for effect, start, end in sorted(effects):
        key = source.randrange(keys)
        draw = source.random()
        if draw < 0.5:
            operations.append(Operation(key, READ, registers[key], start, end))
            continue
        value = None if draw < 0.6 else next(values)
        unknown = source.random() < 0.03
        if not unknown or source.random() < 0.5:
            registers[key] = value
        operations.append(Operation(key, WRITE, value, start, None if unknown else end))
    return operations


@pytest.mark.parametrize("length", [2000, pytest.param(20_000, marks=pytest.mark.slow)])
def test_a_long_history_is_judged_quickly_and_one_changed_read_is_found(length):
    operations = observed(seed=2, clients=10, length=length)
    assert violation(operations) == []
    old = next(each for each in operations if each.kind == WRITE and each.value)
    late = max(each.end for each in operations if each.end is not None) + 1
    stale = Operation(old.key, READ, old.value, late, late + 1)
    evidence = violation([*operations, stale])
    assert stale in evidence and len(evidence) <= 4


def test_a_kept_history_can_be_checked_again(tmp_path):
    operations = observed(seed=3, clients=4, length=500, keys=5)
    path = tmp_path / "history.jsonl"
    save(operations, path)
    assert load(path) == operations

    def check():
        command = [sys.executable, "-m", "chaos.history", path]
        return subprocess.run(
            command, cwd=ROOT / "Scripts", capture_output=True, text=True, check=False
        )

    assert check().stdout == "500 operations are linearizable\n"
    place = next(i for i, each in enumerate(operations) if each.kind == READ)
    changed = operations[place]
    operations[place] = Operation(changed.key, READ, 10**9, changed.start, changed.end)
    save(operations, path)
    result = check()
    assert result.returncode == 1 and "read 1000000000" in result.stdout
