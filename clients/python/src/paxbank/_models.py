"""Records that the node returns. Fields have the names of the OpenAPI document, and amounts are in minor units."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from typing import Any, Self

Json = dict[str, Any]


def account_of(entry: Json, side: str) -> str:
    """Returns the account on the side "from" or "to", even if the entry names one of its site balances."""
    return str(entry.get(f"{side}_account") or entry.get(side))


@dataclass(frozen=True, kw_only=True)
class Model:
    raw: Json = field(repr=False, compare=False)
    """The whole JSON object, including the fields that this class lacks."""

    @classmethod
    def from_json(cls, raw: Json, **values: Any) -> Self:
        for name in (known.name for known in fields(cls)):
            if (value := raw.get(name.removesuffix("_"))) is not None:
                values.setdefault(name, value)
        return cls(**values | {"raw": raw})


@dataclass(frozen=True, kw_only=True)
class ReceiptAccount(Model):
    """A payer (`side` is "from") or a payee ("to"), with the amount that it has left."""

    account: str
    side: str
    amount: int
    available: int
    owed: int = 0
    """The debts that the funds do not cover, such as an overdraft."""
    customer: bool | None = None
    incomplete: bool = False
    """True if `available` is approximate, because a site of the account is unreachable."""
    state: str = "open"
    expired: bool = False
    valid_through: str | None = None
    replaced_by: str | None = None


@dataclass(frozen=True, kw_only=True)
class PaymentPart(Model):
    """The share of one account in a payment with several payers, or in a refund to them."""

    from_: str
    to: str
    amount: int
    balance: int | None = None
    """The funds of that account now, if the answer reports balances."""


@dataclass(frozen=True, kw_only=True)
class Pack(Model):
    """The credits of a pack account that expire on one date. Both dates are None if the credits never expire."""

    left: int
    """The credits that are left, including held ones."""
    expires_ms: int | None = None
    valid_through: str | None = None
    """The last valid day, as YYYY-MM-DD in the time zone of the expiry rule."""
    expired: bool = False
    """True if the date has passed. The credits can still be spent until they are swept."""


@dataclass(frozen=True, kw_only=True)
class _WithPacks(Model):
    packs: Sequence[Pack] | None = None
    """The packs that have credits left, the earliest first. None unless this is a pack account."""

    @classmethod
    def from_json(cls, raw: Json, **values: Any) -> Self:
        if (packs := raw.get("packs")) is not None:
            values.setdefault("packs", tuple(map(Pack.from_json, packs)))
        return super().from_json(raw, **values)


@dataclass(frozen=True, kw_only=True)
class Balance(_WithPacks):
    """The funds of an account at all sites. `available` is the amount to show to a customer."""

    account: str
    available: int
    total: int
    held: int = 0
    owed: int = 0
    state: str = "open"
    expired: bool = False
    valid_through: str | None = None
    replaced_by: str | None = None
    incomplete: bool = False
    """True if the amounts may be outdated, because a site is unreachable."""


@dataclass(frozen=True, kw_only=True)
class Account(_WithPacks):
    """An account in a list, as of the last settlement."""

    account: str
    state: str
    total: int
    held: int
    owed: int
    expired: bool = False
    expires_ms: int | None = None


@dataclass(frozen=True, kw_only=True)
class Payment(Model):
    """A payment in a list. If it is a refund, `refund_of` is the id of the original payment."""

    id: str
    from_: str
    to: str
    amount: int
    time_ms: int
    reference: str | None = None
    note: str | None = None
    refund_of: str | None = None
    refunded: int = 0
    unsettled: bool = False
    metadata: Mapping[str, str] = field(default_factory=dict, hash=False)


@dataclass(frozen=True, kw_only=True)
class TotalsLine(Model):
    """The sums of the payments with the same values and the same unit. A refund counts under its sale."""

    metadata: Mapping[str, str | None] = field(hash=False)
    """The value of each key in `group_by`, or None if these payments lack that key."""
    unit: str
    """The name of the unit, which is empty if the ledger has none."""
    payments: int
    paid: int
    refunded: int
    net: int


@dataclass(frozen=True, kw_only=True)
class Totals(Model):
    """The totals of settled payments, grouped by metadata."""

    lines: Sequence[TotalsLine]
    skipped_refunds: int
    """The number of refunds that matched the filter. They are skipped, because a refund counts under its sale."""
    incomplete: bool
    """True if payments or refunds may be missing, for example because a site is offline."""


@dataclass(frozen=True, kw_only=True)
class Hold(Model):
    """An open authorization hold."""

    id: str
    from_: str
    to: str
    amount: int
    until_ms: int
    note: str | None = None


@dataclass(frozen=True, kw_only=True)
class Found(Model):
    """The payments and holds with a reference. An order that is still under way may be paid after the search."""

    payments: Sequence[Payment]
    holds: Sequence[str]
    """The ids of the holds, including those that have ended."""
    incomplete: bool
    """True if something may be missing, because a site is unreachable or there are more than about 1,000 matches."""
