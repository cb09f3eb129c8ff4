"""Runs examples/credits.py for two years, and compares the ledger with a model after each day of business."""

import random
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, timedelta
from functools import partial

import pytest
from credits import BONUS, LOW_BALANCE, TOP_UP, Declined, TryAgain

from ledger import SEED, in_parallel
from service import GUIDE, Service, accounts_of, limit_of

PAGE = GUIDE
PLAN = 300
LIMITS = {"small": 400, "large": 100_000}


@dataclass
class Pack:
    credits: int
    valid_through: date

    def is_swept(self, now):
        """The grace period is the day after the last valid one."""
        return now.date() > self.valid_through + timedelta(days=1)


@dataclass
class Customer:
    """The model, which keeps each pack separately."""

    bonus: int = BONUS
    plan: int = PLAN
    packs: list[Pack] = field(default_factory=list)
    top_ups: int = 0

    def in_packs(self):
        return sum(pack.credits for pack in self.packs)

    def credits(self):
        return self.bonus + self.plan + self.in_packs()

    def use_packs(self, amount):
        for pack in self.packs:
            taken = min(amount, pack.credits)
            pack.credits -= taken
            amount -= taken
        assert amount == 0

    def add_pack(self, credits, now):
        day = 28 if (now.month, now.day) == (2, 29) else now.day
        self.packs.append(Pack(credits, date(now.year + 1, now.month, day)))

    def expire(self, now):
        """Removes the packs that are swept by now, and returns their credits."""
        before = self.in_packs()
        self.packs = [pack for pack in self.packs if not pack.is_swept(now)]
        return before - self.in_packs()

    def credits_by_date(self):
        dates = Counter()
        for pack in self.packs:
            dates[str(pack.valid_through)] += pack.credits
        return +dates


class Years:
    def __init__(self, ledger):
        self.ledger = ledger
        self.service = Service(ledger)
        self.random = random.Random(SEED)
        self.seen = Counter()

        self.start = self.now = ledger.start_of_next_month()
        ledger.advance_to(self.start)
        self.customers = {name: Customer() for name in ("rare", "steady", "heavy")}
        self.limits = dict(LIMITS)
        self.usage = Counter()
        self.listed = set()

        for name in self.customers:
            self.service.billing.sign_up(name, PLAN)
        for team, limit in LIMITS.items():
            self.service.billing.add_team(team, limit)
        ledger.settle()

    def task(self, program, site):
        """Returns a function that runs a program, which may crash, and then repeats it until it finishes."""
        step = self.random.randrange(16)

        def run():
            with suppress(TryAgain):
                self.ledger.crashes_at(step, program, site)
            for _ in range(20):
                with suppress(TryAgain):
                    return program(self.ledger.connect(site))
            pytest.fail("The program never finishes.")

        return run

    def billing_task(self, method, *arguments, **options):
        return self.task(lambda bank: getattr(self.service.billing_with(bank), method)(*arguments, **options), "A")

    def skip(self, days):
        month = self.now.month
        self.now += timedelta(days=days)
        self.ledger.advance_to(self.now)

        if self.now.month != month:
            self.limits = dict(LIMITS)
            for customer in self.customers.values():
                customer.plan = PLAN

    def buy(self, name):
        credits = self.random.randrange(100, 400)
        self.customers[name].add_pack(credits, self.now)
        return self.billing_task("add_pack", name, credits, f"{name} {self.now.date()}", sold_by="A")

    def expire(self):
        self.ledger.finish_sweeps()
        for customer in self.customers.values():
            self.seen["expired"] += customer.expire(self.now)
            if self.now - self.start > timedelta(days=30):
                customer.bonus = 0

    def make_calls(self, served, declined):
        """Returns tasks that make calls in all regions, and record their results."""

        def serve(call, used, bank):
            try:
                reservation = self.service.region(bank).reserve(call)
            except Declined as refusal:
                declined.setdefault(call, refusal.code)
            else:
                served[call] = used
                self.service.region(bank).charge(reservation, used)

        tasks = []
        for name, count, most in ("rare", 1, 300), ("steady", 2, 400), ("heavy", 4, 500):
            for _ in range(count):
                estimate = self.random.randrange(1, most)
                model, team = self.random.choice(["fast", "smart"]), self.random.choice(["small", "large", "large"])
                call = self.service.new_call(name, estimate, model, team, self.now)
                used = self.random.choice([0, estimate, estimate, self.random.randrange(estimate)])
                tasks.append(self.task(partial(serve, call, used), self.random.choice("ABC")))
        return tasks

    def book(self, served, called):
        """Checks that the ledger has charged exactly the served calls, and books them in the model."""
        self.ledger.settle()
        charged = Counter()
        for payment in self.ledger.office.payments(since=called - timedelta(hours=1), page_size=1000):
            if not payment.to.startswith("used@") or (payment.id, payment.from_) in self.listed:
                continue
            self.listed.add((payment.id, payment.from_))
            charged[payment.reference] += payment.amount

            # Concurrent holds decide which accounts pay, so the model takes the shares from the ledger.
            kind, name = payment.from_.removesuffix("@A").split("-")
            customer = self.customers[name]
            if kind == "packs":
                customer.use_packs(payment.amount)
            else:
                assert payment.amount <= getattr(customer, kind)
                setattr(customer, kind, getattr(customer, kind) - payment.amount)
        assert charged == {call.id: used for call, used in served.items() if used}

        for call, used in served.items():
            self.limits[call.team] -= used
            self.usage[call.customer, self.now.year, self.now.month, call.model] += used
        assert min(self.limits.values()) >= 0
        self.seen["served"] += len(served)

    def connected_day(self):
        served, declined = {}, {}
        self.expire()
        sure_credits = {name: customer.credits() for name, customer in self.customers.items()}
        sure_limits = dict(self.limits)

        purchases = [self.buy(name) for name in self.customers if name == "rare" or self.random.random() < 0.3]
        in_parallel(purchases + self.make_calls(served, declined))
        self.book(served, self.now)

        # A call lacks funds only if the estimates of the day's calls do not all fit.
        calls = {*served, *declined}
        for call in (call for call, code in declined.items() if code == "insufficient_funds"):
            of_customer = sum(other.estimate for other in calls if other.customer == call.customer)
            of_team = sum(other.estimate for other in calls if other.team == call.team)
            assert of_customer > sure_credits[call.customer] or of_team > sure_limits[call.team], call
            self.seen["insufficient_funds"] += 1

        self.compare()
        self.top_up()

    def outage(self):
        """Takes C offline for the rest of this day, and for 8 more if the month allows. Packs may expire meanwhile."""
        served, declined = {}, {}
        self.ledger.partition("C")
        in_parallel(self.make_calls(served, declined))
        with pytest.raises(TryAgain):
            self.service.billing.invoice("rare", self.now.year, self.now.month)

        called = self.now
        if self.now.day < 20:
            self.skip(8)
        self.ledger.heal()
        self.book(served, called)

        self.expire()
        self.compare()
        self.seen["outages"] += 1

    def top_up(self):
        in_parallel([self.billing_task("top_up_if_low", name) for name in self.customers for _ in range(2)])
        for name, customer in self.customers.items():
            if customer.credits() < LOW_BALANCE:
                customer.add_pack(TOP_UP, self.now)
                customer.top_ups += 1
            assert self.service.credits(name) == customer.credits()
            assert sum(name in key for key in self.service.cards.charges) == customer.top_ups

    def compare(self):
        for name, customer in self.customers.items():
            _, plan, packs = accounts_of(name)
            assert (self.ledger.total(plan), self.ledger.total(packs)) == (customer.plan, customer.in_packs()), name

            by_date = {pack.valid_through: pack.left for pack in self.ledger.office.balance(packs).packs}
            assert by_date == customer.credits_by_date(), name
        assert {team: self.ledger.total(limit_of(team)) for team in LIMITS} == self.limits

    def compare_invoices(self):
        invoiced = Counter()
        for name, year, month in {key[:3] for key in self.usage}:
            for line in self.service.billing.invoice(name, year, month):
                invoiced[name, year, month, line.metadata["model"]] = line.net
        assert invoiced == self.usage

        at_once = Counter()
        for year, month in {key[1:3] for key in self.usage}:
            for name, lines in self.service.billing.invoices(year, month).items():
                at_once.update({(name, year, month, line.metadata["model"]): line.net for line in lines})
        assert at_once == self.usage


def test_two_years_agree_with_the_model(ledger):
    years = Years(ledger)
    while years.now - years.start < timedelta(days=731):
        years.connected_day()
        if years.random.random() < 0.2:
            years.outage()
        years.skip(years.random.randrange(18, 29))
    years.compare_invoices()

    print(f"SEED={SEED}: {dict(years.seen)}, {ledger.crashes} crashes, {len(years.service.cards.charges)} top-ups")
    assert all(years.seen[event] for event in ("served", "insufficient_funds", "expired", "outages"))
    assert ledger.crashes and years.service.cards.charges
