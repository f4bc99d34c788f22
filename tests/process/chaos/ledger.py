# SPDX-License-Identifier: Apache-2.0
"""ledger.py -- checks transfers between accounts by what the clients saw and the cells kept.

client/bank.c records these calls:

    transfer, guarded   `word` is its id, `number` 1 if its conditions held
    booked              one account of a transfer that was executed, with its new generation
    balance             a linearizable or cached read, with the generation
    audit               a transaction that reads all accounts, with their sum
"""

from __future__ import annotations

import bisect
import collections
import itertools
from collections.abc import Iterator
from typing import NamedTuple

from chaos.history import Call

OPENING = 100000  # The first balance of each account.
TRANSFERS = ("transfer", "guarded")
# A cell that is down for longer than a lease may end sessions, and with them their locks.
EXCUSED = ("ok", "unknown", "expired", "not_held")


class Receipt(NamedTuple):
    account: int
    transfer: str
    legs: int  # Accounts of the whole transfer.
    amount: int


class Ledger(NamedTuple):
    calls: list[Call]
    receipts: list[Receipt]
    balances: list[int]
    shortages: list[tuple[int, int]]  # From when until when a replica lacked space or memory.


def check_sums(ledger: Ledger) -> Iterator[str]:
    total = OPENING * len(ledger.balances)
    for call in ledger.calls:
        if call.kind == "audit" and call.outcome == "ok" and call.number != total:
            yield f"audit: the sum is not {total}: {call}"
    for account, balance in enumerate(ledger.balances):
        booked = OPENING + sum(one.amount for one in ledger.receipts if one.account == account)
        if balance != booked:
            yield f"balance: d{account} has {balance}, and receipts for {booked}"


def check_receipts(ledger: Ledger) -> Iterator[str]:
    by_transfer = collections.defaultdict(list)
    for receipt in ledger.receipts:
        by_transfer[receipt.transfer].append(receipt)
    for receipts in by_transfer.values():
        if not len(receipts) == len({one.account for one in receipts}) == receipts[0].legs:
            yield f"atomic: not once in each of its accounts: {receipts}"
    for call in ledger.calls:
        if call.kind in TRANSFERS and call.outcome != "unknown" and (
                (call.word in by_transfer) != (call.number == 1)):
            yield f"outcome: {call} has the receipts {by_transfer.get(call.word)}"


def check_reads(ledger: Ledger) -> Iterator[str]:
    """A read has all that any call had seen or written before it began."""
    for account in range(len(ledger.balances)):
        calls = sorted((call for call in ledger.calls if call.kind in ("balance", "booked")
                        and call.directory == account and call.outcome == "ok"),
                       key=lambda call: call.end)
        ends = [call.end for call in calls]
        newest = [0, *itertools.accumulate((call.number for call in calls), max)]
        for call in calls:
            known = newest[bisect.bisect_left(ends, call.start)]
            if call.number < known:
                yield f"stale: generation {known} was known before {call}"


def check_outcomes(ledger: Ledger) -> Iterator[str]:
    for call in ledger.calls:
        if call.outcome not in EXCUSED and not (call.outcome == "overloaded" and any(
                call.end > start and call.start < end for start, end in ledger.shortages)):
            yield f"failed: {call}"


def violations(ledger: Ledger) -> list[str]:
    return [*check_sums(ledger), *check_receipts(ledger), *check_reads(ledger),
            *check_outcomes(ledger)]


def can_plant(calls: list[Call]) -> bool:
    """Whether there is a call of each kind that check_planted() changes."""
    kinds = {call.kind for call in calls if call.outcome == "ok" and call.number > 0}
    return kinds >= {"booked", "audit", *TRANSFERS}


def check_planted(ledger: Ledger) -> int:
    """Plants a fault for each rule, which must be found.  Returns their number."""

    def last(kind: str) -> Call:
        return next(call for call in reversed(ledger.calls)
                    if call.kind == kind and call.outcome == "ok" and call.number > 0)

    def with_call(call: Call) -> Ledger:
        return ledger._replace(calls=[*ledger.calls, call])

    booked = last("booked")
    faults = (
        ("audit", with_call(last("audit")._replace(number=1))),
        ("balance", ledger._replace(balances=[ledger.balances[0] + 1, *ledger.balances[1:]])),
        ("atomic", ledger._replace(receipts=ledger.receipts[1:])),
        ("atomic", ledger._replace(receipts=ledger.receipts * 2)),
        ("outcome", with_call(last("transfer")._replace(number=0))),
        ("outcome", with_call(last("guarded")._replace(word="lost"))),
        ("stale", with_call(booked._replace(kind="balance", start=booked.end + 1,
                                            end=booked.end + 2, number=booked.number - 1))),
        ("failed", with_call(booked._replace(outcome="unavailable"))),
        ("failed", with_call(booked._replace(outcome="overloaded", start=0, end=1))),
    )
    for rule, faulty in faults:
        assert any(text.startswith(rule) for text in violations(faulty)), f"{rule}: not found"
    return len(faults)
