"""Compares what tills were told with the settled ledger (rule R20).

Each attempt of an order may have another id, so the judge finds an order's entries by reference and payer. A retry may
also have another card, so each customer counts by her first number.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from orders import Approved, Attempt, Json, Order, Refused, first_number


@dataclass(frozen=True)
class Entry:
    """A payment or a hold of one payer."""

    id: str
    reference: str
    payer: str
    payee: str
    amount: int
    is_hold: bool = False
    of: str | None = None
    """The id of the payment that the entry refunds, or of the hold that it charges."""
    metadata: Json = field(default_factory=dict)
    site: str | None = field(default=None, compare=False)
    """The site that has approved the entry."""


@dataclass(frozen=True)
class Violation:
    what: str
    order: Order | None
    entries: list[Entry]


def read_export(lines: Iterable[str]) -> Iterator[Entry]:
    """Yields the payments and holds in a file of `paxbank export`, without moves between a customer's balances."""
    for line in lines:
        previous: Json = {}
        for fields in json.loads(line).get("entries", ()):
            # Only the first entry of a refund to several payers has the refund's reference and id.
            if "refund_of" in fields and "reference" not in fields and previous.get("refund_of") == fields["refund_of"]:
                fields |= {"id": previous["id"], "reference": previous["reference"]}
            previous = fields

            amount = fields.get("amount") or fields.get("hold")
            if not amount:
                continue

            payer, payee = account_of(fields["from"]), account_of(fields["to"])
            if payer != payee:
                of = fields.get("refund_of") or fields.get("from_hold")
                reference = fields.get("reference", "")
                metadata = fields.get("metadata", {})
                site = fields["from"].rpartition("@")[2]
                yield Entry(fields["id"], reference, payer, payee, amount, "hold" in fields, of, metadata, site)


def account_of(site_balance: str) -> str:
    """Returns `card@east` for `card..east@west`, which is that card's balance in the west, and for its successor."""
    return first_number(re.sub(r"\.\.(.+)@.+", r"@\1", site_balance))


def judge(orders: list[Order], ledger: Iterable[Entry]) -> list[Violation]:
    """Returns the orders that got a wrong answer or none, and the entries that belong to no order."""
    by_key = {(order.reference, payer, order.kind == "hold"): order for order in orders for payer in order.payers}
    made: dict[Order | None, list[Entry]] = defaultdict(list)
    for entry in ledger:
        made[by_key.get((entry.reference, entry.payer, entry.is_hold))].append(entry)

    refunds: dict[Order | None, list[Entry]] = defaultdict(list)
    for order in orders:
        if order.kind == "refund":
            refunds[order.of] += made[order]

    violations = [Violation("paid without an order", None, [entry]) for entry in made[None]]
    for order in orders:
        entries = made[order]
        what = judge_answers(order, entries)
        if entries and order.kind == "refund":
            what = what or judge_refund(order, entries, made[order.of], refunds[order.of])
        what = what or judge_terms(order, entries)
        if entries and not all(made[member] for member in order.group):
            what = what or "paid without the rest of its group"
        if what:
            violations.append(Violation(what, order, entries))
    return violations


def judge_answers(order: Order, entries: list[Entry]) -> str | None:
    """Checks every answer that reached a caller, because each caller acts on its own."""
    if order.told is None:
        return "never decided"
    return next(filter(None, (judge_answer(order, attempt, entries) for attempt in order.attempts)), None)


def judge_answer(order: Order, attempt: Attempt, entries: list[Entry]) -> str | None:
    """Checks that the ledger has exactly what one caller was told. Only a later try may pay after a refusal."""
    ids = {entry.id for entry in entries}
    later_tries = [other for other in order.attempts if other is not attempt and other.tried > attempt.answered]
    match attempt.answer:
        case Refused() if entries and later_tries and order.is_approved:
            return None
        case Refused() if entries and later_tries and not any(other.answer for other in later_tries):
            return "tried again after a refusal, and never decided"
        case Refused() if entries:
            return "refused, but paid"
        case Approved() if not entries:
            return "approved, but not paid"
        case Approved() if len(ids) > 1 or len({(entry.payer, entry.payee) for entry in entries}) < len(entries):
            return "paid twice"
        case Approved(amount=amount) if amount != total(entries):
            return "told another amount than was paid"
        case Approved(id=told_id) if told_id not in ids:
            return "told the id of another payment"
    return None


def judge_terms(order: Order, entries: list[Entry]) -> str | None:
    """Checks that what was paid is what the till asked for."""
    if not entries:
        return None
    if any(entry.payee not in order.payees for entry in entries):
        return "paid to another payee"
    if order.site and any(entry.site != order.site for entry in entries):
        return "decided by another site than that of its till"
    if order.kind == "charge" and order.of and any(entry.of != order.of.approval.id for entry in entries):
        return "not charged to its hold"
    if not any(all(entry.metadata == sent for entry in entries) for sent in order.metadata or [{}]):
        return "stored other metadata than one attempt had"

    paid = total(entries)
    if order.amount is not None and (paid > order.amount or (paid < order.amount and not order.up_to)):
        return "paid another amount than was ordered"
    return None


def judge_refund(order: Order, entries: list[Entry], sale: list[Entry], all_refunds: list[Entry]) -> str | None:
    """Checks a refund against the entries of the sale that the till meant, and against all refunds of that sale."""
    for entry in entries:
        paid = total(part for part in sale if (part.id, part.payer) == (entry.of, entry.payee))
        if not paid:
            return "refunded another sale"
        if total(refund for refund in all_refunds if refund.payee == entry.payee) > paid:
            return "refunded more than was paid"

    if order.amount is None and total(all_refunds) < total(sale):
        return "voided only in part"
    return None


def total(entries: Iterable[Entry]) -> int:
    return sum(entry.amount for entry in entries)
