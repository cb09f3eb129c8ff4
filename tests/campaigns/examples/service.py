"""Runs examples/credits.py with a fake payment provider."""

from functools import partial
from threading import Lock

import credits
from credits import Billing, Call, Declined, Region

from ledger import unique

GUIDE = "guides/credits.md"

# In the demo, all customers and teams have A as their home.
accounts_of, limit_of, packs_of = (
    partial(name_of, home="A") for name_of in (credits.accounts_of, credits.limit_of, credits.packs_of)
)


class Cards:
    def __init__(self):
        self.charges = []
        self.declines = False
        self.lock = Lock()

    def charge(self, key, customer, credits):
        with self.lock:
            if not self.declines and key not in self.charges:
                self.charges.append(key)
        return key in self.charges

    def has_charged(self, key):
        return key in self.charges


class Service:
    def __init__(self, ledger):
        self.ledger = ledger
        self.cards = Cards()
        self.homes = {}
        self.billing = self.billing_with(ledger.connect("A"))

    def billing_with(self, till_of_a):
        return Billing("A", {"A": till_of_a}, self.homes, self.cards)

    def region(self, till):
        return Region(till, self.homes)

    def add_pack(self, customer, credits, order):
        self.billing.add_pack(customer, credits, order, sold_by="A")

    def credits(self, customer):
        return self.region(self.ledger.connect("A")).credits(customer)

    def new_customer(self, plan=300, limit=100_000):
        """Signs up a customer, whose team has the same name."""
        name = unique("c")
        self.billing.sign_up(name, plan)
        self.billing.add_team(name, limit)
        return name

    def new_call(self, customer, estimate, model="large", team=None, started=None):
        names = {"id": unique("call"), "customer": customer, "team": team or customer, "model": model}
        return Call(**names, estimate=estimate, started=started or self.ledger.now())

    def use(self, customer, amount, site="A"):
        """Makes a call. Returns "served", or the code with which it was declined."""
        region = self.region(self.ledger.connect(site))
        try:
            region.charge(region.reserve(self.new_call(customer, amount)), amount)
        except Declined as refusal:
            return refusal.code
        return "served"
