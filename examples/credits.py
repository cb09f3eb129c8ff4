"""A credits service for an API, to copy into your program. docs/reference/credits.md shows how to set it up.

`Region` charges the calls that one region serves, even while that region is offline. `Billing` runs at head office,
and signs customers up, sells and expires packs, and writes invoices.

The service keeps no state outside the ledger. After a crash, `TryAgain` or the client's `UnavailableError`, call the
method again with the same arguments, which finishes the work and pays nothing twice.
"""

import fcntl
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Protocol, TypeVar

from paxbank import (
    Client,
    Done,
    Paid,
    Payment,
    Refunded,
    Refused,
    TotalsLine,
    Unknown,
    prepare,
)

BONUS = 100  # An expiry rule removes what is left of the bonus after 30 days.
PACK_TERM = timedelta(days=365)
LOW_BALANCE = 200  # This must cover the holds of a customer's concurrent calls.
TOP_UP = 1000
LONGEST_CALL = timedelta(hours=1)
FIRST_OF_A_MONTH = datetime(2000, 1, 1, tzinfo=UTC)

HOME = "A"
TREASURY = f"treasury@{HOME}"
BREAKAGE = f"breakage@{HOME}"
ASIDE = f"aside@{HOME}"
LIMIT_POOL = f"limit-pool@{HOME}"


def accounts_of(customer: str) -> tuple[str, str, str]:
    """Returns a customer's accounts, in the order in which they pay."""
    return f"bonus-{customer}@{HOME}", f"plan-{customer}@{HOME}", packs_of(customer)


def packs_of(customer: str) -> str:
    return f"packs-{customer}@{HOME}"


def limit_of(team: str) -> str:
    return f"limit-team-{team}@{HOME}"


class Declined(Exception):
    """The ledger has refused the request. `code` is the reason, such as "insufficient_funds"."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class TryAgain(Exception):
    """The work may be unfinished, because a site did not answer in time. Repeat the call later."""


Approval = TypeVar("Approval", bound=Paid | Refunded | Done)


def approved(result: Approval | Refused | Unknown) -> Approval:
    if isinstance(result, Refused) and result.code != "too_late":
        raise Declined(result.code, result.message)
    if isinstance(result, Refused | Unknown):
        raise TryAgain(result.message)
    return result


def all_approved(group: Sequence[Paid | Refunded | Refused | Unknown]) -> None:
    # One row of a refused group has the reason, and the others have the code "together".
    for result in sorted(group, key=lambda row: isinstance(row, Refused) and row.code == "together"):
        approved(result)


@dataclass(frozen=True, kw_only=True)
class Call:
    """One call of your API. Its fields end up in the ledger for ever, so use opaque ids instead of names."""

    id: str
    customer: str
    team: str
    model: str
    estimate: int
    started: datetime


@dataclass(frozen=True)
class Reservation:
    call: Call
    limit_hold: str
    credits_hold: str


class Region:
    """Charges calls. `bank` is a till of the region's site, and a call must be retried in the same region."""

    def __init__(self, bank: Client) -> None:
        self.bank = bank

    def reserve(self, call: Call) -> Reservation:
        """Holds the estimate on the team's limit and on the customer's credits. Serve the call only if this returns."""
        limit_hold = self._hold(call, [limit_of(call.team)], "limit-used")
        try:
            credits_hold = self._hold(call, accounts_of(call.customer), "used")
        except Declined:
            self.bank.release_hold(limit_hold, reference=call.id)
            raise
        return Reservation(call, limit_hold, credits_hold)

    def charge(self, reservation: Reservation, used: int) -> None:
        """Charges the credits that the call has used, at most its estimate, and frees the rest."""
        call = reservation.call
        amount = min(used, call.estimate)
        if amount == 0:
            approved(self.bank.release_hold(reservation.credits_hold, reference=call.id))
            approved(self.bank.release_hold(reservation.limit_hold, reference=call.id))
            return

        # The group is atomic, so the limit and the credits are both charged, or neither is.
        metadata = {"customer": call.customer, "team": call.team, "model": call.model}
        charges = [
            prepare.charge_hold(reservation.limit_hold, amount, reference=call.id),
            prepare.charge_hold(reservation.credits_hold, amount, reference=call.id, metadata=metadata),
        ]
        all_approved(self.bank.batch(charges, together=True))

    def _hold(self, call: Call, payers: Sequence[str], payee: str) -> str:
        until = call.started + LONGEST_CALL
        hold = approved(self.bank.hold(payers, payee, call.estimate, reference=call.id, until=until))

        # The retry of a finished call gets the old hold, which reserves nothing.
        if hold.hold_state not in (None, "open"):
            raise Declined("not_held", f"Call {call.id} has already ended.")
        return hold.id


class CardProcessor(Protocol):
    """Your payment provider, which must charge each key at most once."""

    def charge(self, key: str, customer: str, credits: int) -> bool:
        """Charges the customer's card for a pack. Returns false if the card is declined."""

    def has_charged(self, key: str) -> bool: ...


class Billing:
    """Manages customers and their packs. `bank` is a client of the node `HOME`, and `locks` is a directory."""

    def __init__(self, bank: Client, cards: CardProcessor, locks: Path) -> None:
        self.bank = bank
        self.cards = cards
        self.locks = locks

    def sign_up(self, customer: str, monthly_credits: int) -> None:
        """Opens a customer's accounts, pays the bonus, and starts the monthly plan."""
        bonus, plan, packs = accounts_of(customer)
        for account in bonus, plan, packs:
            approved(self.bank.open_account(account, reference="sign-up"))

        approved(self.bank.pay(TREASURY, bonus, BONUS, reference=f"bonus {customer}"))
        self._refill_monthly(plan, monthly_credits, TREASURY)

    def add_team(self, team: str, monthly_limit: int) -> None:
        """Lets a team use at most `monthly_limit` credits in each calendar month."""
        approved(self.bank.open_account(limit_of(team), reference="sign-up"))
        self._refill_monthly(limit_of(team), monthly_limit, LIMIT_POOL)

    def add_pack(self, customer: str, credits: int, order: str) -> None:
        """Delivers a pack that the customer has paid for. Call this from your payment provider's webhook."""
        with self._lock(customer):
            self._deliver(customer, credits, f"order {order}")

    def top_up_if_low(self, customer: str) -> bool:
        """Buys one pack if the balance is low, and returns true if it did. Call this after calls, and once a day."""
        with self._lock(customer):
            # The key changes only when its pack is delivered, so all attempts at one top-up have the same key.
            earlier = sum(1 for pack in self._packs(customer) if (pack.reference or "").startswith("top-up "))
            key = f"top-up {customer} {earlier + 1}"

            # After a crash, the card may have been charged although the balance is no longer low.
            is_paid = self.cards.has_charged(key)
            if not is_paid and self.credits(customer) < LOW_BALANCE:
                is_paid = self.cards.charge(key, customer, TOP_UP)

            if is_paid:
                self._deliver(customer, TOP_UP, key)
            return is_paid

    def expire_packs(self, customer: str, now: datetime) -> None:
        """Removes the credits of expired packs. Call this once a day.

        Packs are used oldest first, so the expired credits are those that exceed the sum of the valid packs.
        """
        account = packs_of(customer)
        expired_ms = (now - PACK_TERM).timestamp() * 1000

        with self._lock(customer):
            available = self.bank.balance(account).available
            valid = sum(pack.amount - pack.refunded for pack in self._packs(customer) if pack.time_ms > expired_ms)
            if available <= valid:
                return

            # A call may spend credits after these reads. Setting the valid ones aside keeps them out of reach.
            run = self.bank.new_id()
            group = [prepare.pay(account, BREAKAGE, available - valid, up_to=True, reference=f"expire {run}")]
            if valid:
                group.insert(0, prepare.pay(account, ASIDE, valid, reference=f"aside {run}"))
                group.append(prepare.pay(ASIDE, account, valid, reference=f"back {run}"))

            try:
                all_approved(self.bank.batch(group, together=True))
            except Declined as refusal:
                # With this code, calls have used or held all expired credits in the meantime.
                if refusal.code != "insufficient_funds":
                    raise

    def credits(self, customer: str) -> int:
        """Returns the customer's credits, including those that running calls have reserved."""
        balances = [self.bank.balance(account) for account in accounts_of(customer)]
        return sum(balance.total - balance.owed for balance in balances if not balance.expired)

    def invoice(self, customer: str, year: int, month: int) -> Sequence[TotalsLine]:
        """Returns the customer's usage in a month that has ended, with one line for each model."""
        start = datetime(year, month, 1, tzinfo=UTC)
        end = (start + timedelta(days=31)).replace(day=1)

        totals = self.bank.totals("model", metadata={"customer": customer}, since=start, before=end)
        if totals.incomplete:
            raise TryAgain("A region is unreachable, so its calls may be missing.")
        return totals.lines

    def _refill_monthly(self, account: str, total: int, source: str) -> None:
        refill = prepare.set_refill(
            account, total, source=source, every="month", start=FIRST_OF_A_MONTH, reference="sign-up"
        )
        approved(self.bank.send(refill))

    def _deliver(self, customer: str, credits: int, reference: str) -> None:
        pack = approved(self.bank.pay(TREASURY, packs_of(customer), credits, reference=reference, wait="settled"))
        if not pack.settled:
            raise TryAgain("The pack is delivered, but is not replicated yet.")

    def _packs(self, customer: str) -> Iterator[Payment]:
        """Yields all packs of a customer. Any node but the treasury's home may lack one that was just bought."""
        query = {"payer": TREASURY, "payee": packs_of(customer), "unsettled": True}
        cursor = None
        while True:
            page = self.bank.get("payments", query | {"before": cursor})
            if page["node"] != HOME or "incomplete" in page:
                raise TryAgain(f"Node {page['node']} may not know all packs. Ask {HOME} while all sites are online.")

            yield from map(Payment.from_json, page["payments"])
            if (cursor := page["next"]) is None:
                return

    @contextmanager
    def _lock(self, customer: str) -> Iterator[None]:
        """Locks a customer against the other threads and processes of this machine, until they end or crash."""
        with open(self.locks / f"{customer.encode().hex()}.lock", "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield
