"""The results of calls that change something."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NoReturn, cast

from ._errors import STEPS, NextStep
from ._models import Json, Model, PaymentPart, ReceiptAccount, account_of


@dataclass(frozen=True, kw_only=True)
class _Result(Model):
    accounts: Sequence[ReceiptAccount] = ()
    """The payers and payees for a receipt. Only a till gets them, and not in a batch."""

    def __bool__(self) -> NoReturn:
        raise TypeError("A result is neither true nor false. Use `match` or `isinstance(result, Paid)`.")


@dataclass(frozen=True, kw_only=True)
class _Approval(_Result):
    id: str
    repeated: bool
    """True if an earlier call is known to have been approved. This is no lock: two calls can both see false."""
    settled: bool
    """True if a majority of the voters is known to have stored the change."""
    rest: int = 0
    """With `up_to`, the part of the requested amount that was not paid or held."""
    rest_hold: str | None = None
    """After a charge with `keep`, the id of the hold that reserves the rest, or None if nothing is left."""
    rest_held: int = 0
    """The amount of `rest_hold`."""


@dataclass(frozen=True, kw_only=True)
class Paid(_Approval):
    """The payment or the refund was made."""

    amount: int
    """The amount that still stands: what was paid, less `refunded`. Hand over goods only for this amount."""
    refunded: int = 0
    kept_may_be_outdated: bool = False
    """True if the payee's site could not be asked for refunds, so that less than `amount` may still stand."""
    other_payments: Sequence[str] = ()
    """After a refund, the ids of other payments with the same reference that can still be refunded."""
    balance: int | None = None
    """The payers' funds at all sites, with holds and less debts. None in a batch, or if you may not read them."""
    balance_incomplete: bool = False
    """True if `balance` may be outdated, because a site is unreachable."""
    parts: Sequence[PaymentPart] = ()
    """With a list of payers, the share of each one that has paid."""


@dataclass(frozen=True, kw_only=True)
class Refunded(_Approval):
    """The payment was made earlier, and has since been refunded in full. Do not hand over goods."""

    refunded: int


@dataclass(frozen=True, kw_only=True)
class Done(_Approval):
    """A change that pays nothing was made: a hold, a release, or a change to an account."""

    amount: int = 0
    """The amount that a hold reserves, or that it was charged with. Deliver only for this amount."""
    hold_state: str | None = None
    """For a repeated hold, its state now. The money is still reserved only if that is "open"."""
    may_be_charged: bool = False
    """True if a hold has ended, and it or its replacement may have been charged. Use `find` before you bill again."""
    state: str | None = None
    """After `freeze` or `unfreeze`, the state of the account now."""
    still_frozen: bool = False
    not_heard: Sequence[str] = ()
    """Unreachable sites, which may still accept a card that was frozen."""


@dataclass(frozen=True, kw_only=True)
class Refused(_Result):
    """Nothing was paid or changed. Branch on `code`, because `message` is for people and may change."""

    code: str
    message: str
    insufficient_funds: bool
    """True if the payer lacks the money, even counting its funds at unreachable sites."""
    ids: Sequence[str] = ()
    """With the code `several`, the payments that have the reference. Refund them by id."""
    next_step: NextStep = field(default="final", compare=False)
    """With "new_id", only the id or the timing has failed, so you may try again with the same reference."""


@dataclass(frozen=True, kw_only=True)
class Unknown(_Result):
    """The request may have been executed. `next_step` says how to find out."""

    code: str
    message: str
    next_step: NextStep = field(default="repeat", compare=False)
    """With "repeat", make the same call again. With "person", park the order, because no retry helps for now."""


PaymentResult = Paid | Refunded | Refused | Unknown
ChangeResult = Done | Refused | Unknown
Result = PaymentResult | Done
Approval = Paid | Refunded | Done


def read_result(raw: Json, is_payment: bool) -> Result:
    """Converts an outcome of the API. An outcome that this version does not know is `Unknown`."""
    accounts = [ReceiptAccount.from_json(row) for row in raw.get("accounts", ())]
    if raw["outcome"] == "approved":
        common = {"accounts": accounts, "repeated": bool(raw.get("paid_before")), "settled": bool(raw.get("height"))}
        if not is_payment:
            return Done.from_json(raw, **common)
        refunded = raw.get("refunded") or 0
        amount = raw["amount"] - refunded
        if refunded and amount <= 0:
            return Refunded.from_json(raw, **common)
        parts = [
            PaymentPart.from_json(part, from_=account_of(part, "from"), to=account_of(part, "to"))
            for part in raw.get("parts", ())
        ]
        return Paid.from_json(raw, amount=amount, parts=parts, **common)

    reason = raw.get("reason") or {}
    code = reason.get("code", "unknown")
    message = reason.get("message") or code
    step = step_of(raw)
    if raw["outcome"] not in ("refused", "not_sent"):
        return Unknown(code=code, message=message, next_step=step, raw=raw)
    enough = reason.get("enough")
    lacks_funds = (code == "insufficient_funds" and enough is not True) or (code == "cut_off" and enough is False)
    ids = reason.get("ids") or ()
    return Refused(
        code=code, message=message, insufficient_funds=lacks_funds, ids=ids, next_step=step, accounts=accounts, raw=raw
    )


def step_of(outcome: Json) -> NextStep:
    if outcome.get("next_step") in STEPS:
        return cast(NextStep, outcome["next_step"])
    if outcome["outcome"] == "not_sent":
        return "person"
    return "final" if outcome["outcome"] in ("approved", "refused") else "repeat"
