"""What a till asks for, and what it is told."""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from typing import Any, Literal

Json = dict[str, Any]
Kind = Literal["payment", "hold", "charge", "refund"]


@dataclass(frozen=True)
class Approved:
    id: str
    amount: int


@dataclass(frozen=True)
class Refused:
    """Any answer from which a cashier concludes that nothing was paid."""

    code: str


Answer = Approved | Refused | None
"""None means that the outcome is unknown."""


@dataclass(frozen=True)
class Attempt:
    """One request or call of a package, and its answer for one order. All times of an order have one clock."""

    answer: Answer
    tried: float = -math.inf
    """The latest time at which it may have begun a new try. Never, if it gives up or has the id of the others."""
    answered: float = 0


@dataclass(eq=False)
class Order:
    """One intention of a customer, however many attempts it takes. Her cards have their first numbers here."""

    kind: Kind
    reference: str
    payers: list[str]
    payees: list[str]
    amount: int | None
    """None for a void, which refunds all that is left."""
    up_to: bool = False
    of: Order | None = None
    """The sale of a refund, or the hold of a charge."""
    by_id: bool = False
    """True if a refund identifies its sale by id, and not by reference."""
    group: list[Order] = field(default_factory=list, repr=False)
    """All orders of its atomic group."""
    site: str | None = None
    """The site that must decide the order, because it is a sale or a hold of that site's till."""
    till: str = ""
    attempts: list[Attempt] = field(default_factory=list)
    was_double_click: bool = False
    was_given_up: bool = False
    was_retried_with_new_card: bool = False
    metadata: list[Json] = field(default_factory=list)
    """The metadata of each attempt that could pay. Empty if the order has none."""

    @property
    def told(self) -> Answer:
        """The answer on which the till acts: an approval if it has one, or else the last refusal."""
        decisions = [attempt.answer for attempt in reversed(self.attempts) if attempt.answer]
        return min(decisions, key=lambda answer: isinstance(answer, Refused), default=None)

    @property
    def approval(self) -> Approved:
        assert isinstance(self.told, Approved)
        return self.told

    @property
    def is_approved(self) -> bool:
        return isinstance(self.told, Approved)


@dataclass
class Request:
    """A POST to `/v1/{path}`, with one row for each order."""

    path: str
    rows: list[Json]
    together: bool = False
    gives_up: bool = False
    may_overlap: bool = False
    """True if another caller may send the same request at the same time."""

    @property
    def body(self) -> Json:
        return {"transfers": self.rows, "together": self.together} if self.path == "batches" else self.rows[0]


def new_number(card: str) -> str:
    """Returns the card that replaces `card-7@east`, which is `card-7-new@east`."""
    return card.replace("@", "-new@")


def first_number(card: str) -> str:
    return card.replace("-new@", "@")


def request_for(orders: list[Order], names_payer: bool, lost_cards: set[str]) -> Request:
    """Returns a single request or a batch. With `names_payer`, a refund by reference has `from`."""
    rows = [with_new_numbers(row_of(order, names_payer), lost_cards) for order in orders]
    first = orders[0]
    if len(orders) > 1:
        return Request("batches", rows, together=bool(first.group))
    if first.kind == "charge" and first.of:
        return Request(f"holds/{first.of.approval.id}/charge", rows)
    return Request({"payment": "transfers", "hold": "holds", "refund": "refunds"}[first.kind], rows)


def row_of(order: Order, names_payer: bool) -> Json:
    row: Json = {"reference": order.reference}
    if order.amount is not None:
        row["amount"] = order.amount
    if order.up_to:
        row["up_to"] = True

    if order.of is None:
        row |= {"from": one_or_list(order.payers), "to": one_or_list(order.payees)}
    elif order.kind == "refund":
        row["of"] = order.of.approval.id if order.by_id else order.of.reference
        if names_payer and not order.by_id:
            row["from"] = one_or_list(order.of.payers)
    return row


def with_new_numbers(row: Json, lost_cards: set[str]) -> Json:
    def renumber(accounts: str | list[str]) -> str | list[str]:
        cards = [accounts] if isinstance(accounts, str) else accounts
        return one_or_list([new_number(card) if card in lost_cards else card for card in cards])

    return row | {side: renumber(row[side]) for side in ("from", "to") if side in row}


def one_or_list(accounts: list[str]) -> str | list[str]:
    return accounts[0] if len(accounts) == 1 else accounts
