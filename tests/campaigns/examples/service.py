"""Runs examples/credits.py with a fake payment provider."""

from threading import Lock

from credits import Billing, Call, Declined, Region

from ledger import unique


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
        self.billing = self.billing_with(ledger.office)

    def billing_with(self, bank):
        return Billing(bank, self.cards)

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
        region = Region(self.ledger.connect(site))
        try:
            region.charge(region.reserve(self.new_call(customer, amount)), amount)
        except Declined as refusal:
            return refusal.code
        return "served"
