"""A credits service for an API, to copy into your program. docs/guides/credits.md shows how to set it up.

Each region runs both classes. `Region` charges calls, even while that region is cut off or any other one is down. It
then borrows the credits that it cannot reach from its floats. `Billing` signs customers up, sells packs out of its
region's treasury, and writes invoices. The ledger itself refills the plans, and expires the bonus and each pack.

Outside the ledger, the service stores only the `Homes`. After a crash, `TryAgain` or the client's `UnavailableError`,
call the method again with the same arguments, which finishes the work and pays nothing twice. Alert somebody after
`NotDelivered`, `NeedsPerson` and the client's `AccessError`.
"""

import itertools
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from typing import Protocol, TypeVar

from paxbank import (
    Balance,
    Client,
    Done,
    Paid,
    Refunded,
    Refused,
    TotalsLine,
    Unknown,
    prepare,
)

BONUS = 100  # An expiry rule removes what is left of the bonus after 30 days.
LOW_BALANCE = 200  # This must cover the holds of a customer's concurrent calls.
TOP_UP = 1000
LONGEST_CALL = timedelta(hours=1)
STEPS_AHEAD = 3  # A job holds this many steps at a time, because no other call can use the credits that it holds.
FIRST_OF_A_MONTH = datetime(2000, 1, 1, tzinfo=UTC)

# The ledger's limits.
NAME_BYTES_MAX = 46
REFERENCE_BYTES_MAX = 64


def fit(text: str, prefix: str = "", bytes_max: int = REFERENCE_BYTES_MAX) -> str:
    """Returns the prefix followed by the text, or by its hash if the result would be too long."""
    if len((prefix + text).encode()) <= bytes_max:
        return prefix + text
    return prefix + sha256(text.encode()).hexdigest()[:32]


def account_of(owner: str, prefix: str, home: str) -> str:
    return f"{fit(owner, prefix, NAME_BYTES_MAX)}@{home}"


def accounts_of(customer: str, home: str) -> tuple[str, str, str]:
    """Returns a customer's accounts, in the order in which they pay."""
    return account_of(customer, "bonus-", home), account_of(customer, "plan-", home), packs_of(customer, home)


def packs_of(customer: str, home: str) -> str:
    return account_of(customer, "packs-", home)


def limit_of(team: str, home: str) -> str:
    return account_of(team, "limit-team-", home)


def credits_in(balances: Sequence[Balance]) -> int:
    return sum(balance.total - balance.owed for balance in balances if not balance.expired)


class Declined(Exception):
    """The ledger has refused the request. `code` is the reason, such as "insufficient_funds"."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.code = code


class NotDelivered(Declined):
    """A customer has paid for a pack that the ledger refuses. Remove the cause and repeat the call, or refund her."""


class NeedsPerson(Exception):
    """The work may be unfinished, and repeating it cannot help until somebody acts, for example on a permission."""


class TryAgain(Exception):
    """The work may be unfinished, because a site did not answer in time. Repeat the call later."""


Approval = TypeVar("Approval", bound=Paid | Refunded | Done)


def approved(result: Approval | Refused | Unknown) -> Approval:
    if not isinstance(result, Refused | Unknown):
        return result
    if result.next_step == "person":
        raise NeedsPerson(result.message)
    if isinstance(result, Refused) and result.next_step == "final":
        raise Declined(result.code, result.message)
    raise TryAgain(result.message)


def all_approved(group: Sequence[Paid | Refunded | Refused | Unknown]) -> None:
    # One row of a refused group has the reason, and the others have the code "together".
    for result in sorted(group, key=lambda row: isinstance(row, Refused) and row.code == "together"):
        approved(result)


class Homes(Protocol):
    """A table in your database with the home region of each owner, such as ("customer", "c-17") or ("team", "t-7").

    A home never changes, so you can cache it. The table must stay readable and writable while a region is down.
    """

    def get(self, owner: tuple[str, str], /) -> str | None: ...

    def setdefault(self, owner: tuple[str, str], region: str, /) -> str:
        """Atomically and durably stores the region unless the owner has a home already, and returns the stored home."""


def home_of(homes: Homes, kind: str, owner: str) -> str:
    home = homes.get((kind, owner))
    if home is None:
        raise Declined("unknown_account", f"The {kind} {owner} has not signed up.")
    return home


@dataclass(frozen=True, kw_only=True)
class Call:
    """One call of your API. Its fields end up in the ledger for ever, so use opaque ids instead of names."""

    id: str
    customer: str
    team: str
    model: str
    estimate: int
    started: datetime
    time_limit: timedelta = LONGEST_CALL

    def reference(self, attempt: int = 1) -> str:
        return fit(self.id, "" if attempt == 1 else f"attempt {attempt} of ")

    def tags(self) -> dict[str, str]:
        """Returns the metadata by which invoices are totalled."""
        return {"customer": fit(self.customer), "team": fit(self.team), "model": self.model}


@dataclass(frozen=True)
class Reservation:
    call: Call
    limit_hold: str
    credits_hold: str
    attempt: int = 1


@dataclass(frozen=True)
class Job:
    """A long call that is charged in steps, each of at most the call's estimate. Store it whenever you get a new one."""

    call: Call
    reservation: Reservation
    paid_steps: int = 0


class Region:
    """Charges calls. `bank` is a till of the region's site.

    Retry a call in the same region. If that region is down, give the call a new id before you send it to another one.
    """

    def __init__(self, bank: Client, homes: Homes) -> None:
        self.bank = bank
        self.homes = homes

    def reserve(self, call: Call) -> Reservation:
        """Holds the estimate on the team's limit and on the customer's credits. Serve the call only if this returns.

        The credits are held last, and always under the same reference. A declined call therefore leaves that reference
        free for another attempt, whereas a call that has ended has used it for ever.
        """
        with self._limit(call) as (limit_hold, attempt):
            credits_hold = self._hold(call, self._accounts_of(call.customer), "used", call.reference())
            # The retry of a finished call gets the old hold, which reserves nothing.
            if credits_hold.hold_state not in (None, "open"):
                raise Declined("not_held", f"Call {call.id} has already ended.")
        return Reservation(call, limit_hold, credits_hold.id, attempt)

    def charge(self, reservation: Reservation, used: int) -> None:
        """Charges the credits that the call has used, at most its estimate, and frees the rest."""
        call = reservation.call
        amount = min(used, call.estimate)
        if amount == 0:
            approved(self.bank.release_hold(reservation.credits_hold, reference=call.reference()))
            self._release(reservation.limit_hold, call.reference(reservation.attempt))
            return

        try:
            self._charge_both(reservation, amount)
        except Declined as refusal:
            if refusal.code not in ("not_held", "conflict"):
                raise
            # Another worker releases the limit if it got the same call, and was declined just before a top-up.
            with self._limit(call) as (limit_hold, _):
                self._charge_both(replace(reservation, limit_hold=limit_hold), amount)

    def start_job(self, call: Call) -> Job:
        """Reserves the first steps of a job. Run a step only if this returns."""
        return Job(call, self._reserve_steps(call, first=1))

    def charge_step(self, job: Job, used: int) -> Job:
        """Charges the step that has just run, and returns the job with a reservation for the next one.

        If no further steps can be reserved, this step is still charged, and the job ends with `Declined`.
        """
        amount = min(used, job.call.estimate)
        step = job.paid_steps + 1
        if step % STEPS_AHEAD:
            rest = self._charge_and_keep(job.reservation, amount, fit(job.call.id, f"step {step} of "))
            return Job(job.call, rest, step)

        # Make new holds before the old ones end, because raising a hold gets no advance during an outage.
        try:
            reservation = self._reserve_steps(job.call, first=step + 1)
        except Declined:
            self.charge(job.reservation, amount)
            raise
        self.charge(job.reservation, amount)
        return Job(job.call, reservation, step)

    def end_job(self, job: Job) -> None:
        """Frees the credits that a job has reserved for further steps."""
        self.charge(job.reservation, 0)

    def credits(self, customer: str) -> int:
        """Returns the customer's credits as far as this region knows them, including those of running calls."""
        return credits_in([self.bank.balance(account) for account in self._accounts_of(customer)])

    def _accounts_of(self, customer: str) -> tuple[str, str, str]:
        return accounts_of(customer, home_of(self.homes, "customer", customer))

    def _charge_both(self, reservation: Reservation, amount: int) -> None:
        """Charges the limit and the credits in one atomic group."""
        call = reservation.call
        charges = [
            prepare.charge_hold(reservation.limit_hold, amount, reference=call.reference()),
            prepare.charge_hold(reservation.credits_hold, amount, reference=call.reference(), metadata=call.tags()),
        ]
        all_approved(self.bank.batch(charges, together=True))

    def _reserve_steps(self, call: Call, first: int) -> Reservation:
        return self.reserve(replace(call, id=f"steps from {first} of {call.id}", estimate=STEPS_AHEAD * call.estimate))

    def _charge_and_keep(self, reservation: Reservation, amount: int, reference: str) -> Reservation:
        """Charges the credits and then the limit, because a batch cannot keep a hold. Returns the rests of both."""
        if amount == 0:
            return reservation

        def rest_of(hold: str, metadata: dict[str, str]) -> str:
            step = approved(self.bank.charge_hold(hold, amount, keep=True, reference=reference, metadata=metadata))
            assert step.rest_hold, "the hold covers a further step"
            return step.rest_hold

        credits_hold = rest_of(reservation.credits_hold, reservation.call.tags())
        limit_hold = rest_of(reservation.limit_hold, {})
        return replace(reservation, credits_hold=credits_hold, limit_hold=limit_hold)

    @contextmanager
    def _limit(self, call: Call) -> Iterator[tuple[str, int]]:
        """Yields a hold on the team's limit and the number of its attempt, and releases it if the call is declined."""
        limit = limit_of(call.team, home_of(self.homes, "team", call.team))

        # A released hold has used up its reference, so each attempt after a declined one needs another.
        for attempt in itertools.count(1):
            try:
                hold = self._hold(call, [limit], "limit-used", call.reference(attempt))
                if hold.hold_state != "ended":
                    break
            except Declined as refusal:
                if refusal.code != "not_held":
                    raise

        try:
            yield hold.id, attempt
        except Declined:
            self._release(hold.id, call.reference(attempt))
            raise

    def _hold(self, call: Call, payers: Sequence[str], payee: str, reference: str) -> Done:
        until = call.started + call.time_limit
        return approved(self.bank.hold(payers, payee, call.estimate, reference=reference, until=until))

    def _release(self, hold: str, reference: str) -> None:
        """Releases a hold, unless it has already ended."""
        with suppress(Declined):
            approved(self.bank.release_hold(hold, reference=reference))


class CardProcessor(Protocol):
    """Your payment provider, which must charge each key at most once, even for concurrent calls."""

    def charge(self, key: str, customer: str, credits: int) -> bool:
        """Charges the customer's card for a pack. Returns false if the card is declined."""

    def has_charged(self, key: str) -> bool: ...


class Billing:
    """Manages customers and their packs in one `region`.

    `tills` has a till of each region's site, because work that began in another region must be finished there.
    """

    def __init__(self, region: str, tills: Mapping[str, Client], homes: Homes, cards: CardProcessor) -> None:
        self.region = region
        self.tills = tills
        self.homes = homes
        self.cards = cards

    def sign_up(self, customer: str, monthly_credits: int) -> None:
        """Opens a customer's accounts, pays the bonus, and starts the monthly plan."""
        # The home is stored first. Otherwise a repeat in another region would open more accounts, with a second bonus.
        home = self.homes.setdefault(("customer", customer), self.region)
        bank = self.tills[home]

        bonus, plan, packs = accounts_of(customer, home)
        for account in bonus, plan, packs:
            approved(bank.open_account(account, reference="sign-up"))

        approved(bank.pay(f"treasury@{home}", bonus, BONUS, reference=fit(customer, "bonus ")))
        self._refill_monthly(home, plan, monthly_credits, "treasury")

    def add_team(self, team: str, monthly_limit: int) -> None:
        """Lets a team use at most `monthly_limit` credits in each calendar month."""
        home = self.homes.setdefault(("team", team), self.region)
        approved(self.tills[home].open_account(limit_of(team, home), reference="sign-up"))
        self._refill_monthly(home, limit_of(team, home), monthly_limit, "limit-pool")

    def add_pack(self, customer: str, credits: int, order: str, *, sold_by: str) -> None:
        """Delivers a pack that the customer has paid for. Acknowledge your provider's webhook only if this returns.

        `sold_by` is the `region` that created the checkout. Put it into the checkout's metadata, and read it from the
        webhook. Never pass the region that receives the webhook: references are unique only for each payer, so two
        treasuries would both pay the order.
        """
        home = self.homes.get(("customer", customer))
        if home is None:
            raise TryAgain(f"The customer {customer} has not signed up yet.")
        self._deliver(sold_by, packs_of(customer, home), credits, fit(order, "order "))

    def top_up_if_low(self, customer: str) -> bool:
        """Buys one pack if the balance is low, and returns true if it did. Call this after a customer's calls.

        There is no checkout that could remember a region, so the customer's home always sells the pack.
        """
        home = home_of(self.homes, "customer", customer)
        packs = packs_of(customer, home)

        # The key changes only when its pack is delivered, so concurrent and repeated attempts have the same key. The
        # balance is read after this list, and therefore includes every pack that has changed the key.
        delivered = {pack.reference for pack in self.tills[home].payments(payer=f"treasury@{home}", payee=packs)}
        keys = (fit(f"{customer} {number}", "top-up ") for number in itertools.count(1))
        key = next(key for key in keys if key not in delivered)

        # After a crash, the card may have been charged although the balance is no longer low.
        is_paid = self.cards.has_charged(key)
        if not is_paid and self._needs_top_up(customer, home):
            is_paid = self.cards.charge(key, customer, TOP_UP)

        if is_paid:
            self._deliver(home, packs, TOP_UP, key)
        return is_paid

    def invoice(self, customer: str, year: int, month: int) -> Sequence[TotalsLine]:
        """Returns the customer's usage in a month that has ended, with one line for each model."""
        return self._usage(year, month, ["model"], {"customer": fit(customer)})

    def invoices(self, year: int, month: int) -> dict[str, list[TotalsLine]]:
        """Returns all invoices of a month from one query. The key is `fit(customer)`, which is usually her id."""
        invoices: dict[str, list[TotalsLine]] = {}
        for line in self._usage(year, month, ["customer", "model"], {}):
            if customer := line.metadata["customer"]:
                invoices.setdefault(customer, []).append(line)
        return invoices

    def _usage(self, year: int, month: int, group_by: list[str], metadata: dict[str, str]) -> Sequence[TotalsLine]:
        start = datetime(year, month, 1, tzinfo=UTC)
        end = (start + timedelta(days=31)).replace(day=1)

        totals = self.tills[self.region].totals(group_by, metadata=metadata, since=start, before=end)
        if totals.incomplete:
            raise TryAgain("A region is unreachable, so its calls may be missing.")
        return totals.lines

    def _needs_top_up(self, customer: str, home: str) -> bool:
        bonus, plan, packs = (self.tills[home].balance(account) for account in accounts_of(customer, home))
        if packs.state != "open" or "frozen" in (bonus.state, plan.state):
            return False
        return credits_in([bonus, plan, packs]) < LOW_BALANCE

    def _refill_monthly(self, home: str, account: str, total: int, source: str) -> None:
        if total == 0:
            return
        refill = prepare.set_refill(
            account, total, source=f"{source}@{home}", every="month", start=FIRST_OF_A_MONTH, reference="sign-up"
        )
        approved(self.tills[home].send(refill))

    def _deliver(self, seller: str, packs: str, credits: int, reference: str) -> None:
        payment = self.tills[seller].pay(f"treasury@{seller}", packs, credits, reference=reference, wait="settled")
        try:
            pack = approved(payment)
        except Declined as refusal:
            if refusal.code == "unknown_account":
                raise TryAgain(f"{seller} has not heard of the sign-up yet. {refusal}") from refusal
            message = f"{credits} credits for {packs} ({reference}) are paid, but cannot be delivered. {refusal}"
            raise NotDelivered(refusal.code, message) from refusal

        # A pack that was refunded since is done with. Any other must survive the loss of a disk.
        if isinstance(pack, Paid) and not pack.settled:
            raise TryAgain("The pack is delivered, but is not replicated yet.")
