"""Kills each region of examples/credits.py in turn, and compares the books with those of one database."""

import json
from dataclasses import dataclass

import pytest
from cluster import SECTIONS, Cluster
from credits import BONUS, Call, Declined, TryAgain, accounts_of, limit_of
from nodes import SITES
from paxbank import UnavailableError

from ledger import unique

FLOATS = [f"{name}@{site}" for name in ("float", "limit-float") for site in SITES]
PLAN = 400
LIMIT = 9000


@dataclass
class Customer:
    """A customer and her team of the same name, as one database would keep them."""

    name: str
    home: str
    bonus: int = BONUS
    plan: int = PLAN
    packs: int = 0
    limit: int = LIMIT

    def use(self, amount):
        self.limit -= amount
        for account in "bonus", "plan", "packs":
            paid = min(amount, getattr(self, account))
            setattr(self, account, getattr(self, account) - paid)
            amount -= paid
        assert amount == 0


class Service:
    def __init__(self, cluster):
        self.cluster = cluster
        without_permission = cluster.token_for(SECTIONS["calls"] | {"may": []})
        cluster.set_up()

        self.regions = {site: cluster.region(site) for site in SITES}
        self.billing = {site: cluster.billing(site) for site in SITES}
        self.impatient = {site: cluster.billing(site, deadline=1) for site in SITES}
        self.without_permission = cluster.region("B", without_permission)

    def sign_up(self, site):
        customer = Customer(unique("c"), site)
        self.billing[site].sign_up(customer.name, PLAN)
        self.billing[site].add_team(customer.name, LIMIT)
        return customer

    def buy(self, customer, credits, site):
        """Returns the webhook of a new checkout, which takes the `Billing` that receives it."""
        order = unique("order")
        customer.packs += credits
        return lambda billing: billing.add_pack(customer.name, credits, order, sold_by=site)

    def new_call(self, customer, site):
        started = self.regions[site].bank.now()
        name = customer.name
        return Call(id=unique("call"), customer=name, team=name, model="m", estimate=50, started=started)

    def call(self, customer, site, times):
        for _ in range(times):
            assert serve(self.regions[site], self.new_call(customer, site)) == "served"
            customer.use(30)
        assert self.regions[site].credits(customer.name) == customer.bonus + customer.plan + customer.packs

    def settle(self):
        self.cluster.shell("paxbank settle")

    def revive(self, site):
        """Starts a site again, and waits until all debts are collected."""
        self.cluster.start(site)
        self.cluster.until_ready(site)
        for account in FLOATS:
            self.cluster.until(f"paxbank debts {account} --output json | grep -q '\"owed\":0,'")
        self.settle()

    def total(self, account):
        return json.loads(self.cluster.shell(f"paxbank balance {account} --read fresh --output json"))["total"]

    def compare(self, customer):
        accounts = (*accounts_of(customer.name, customer.home), limit_of(customer.name, customer.home))
        expected = [customer.bonus, customer.plan, customer.packs, customer.limit]
        assert [self.total(account) for account in accounts] == expected, customer


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes")) as cluster:
        yield Service(cluster)


def serve(region, call):
    try:
        region.charge(region.reserve(call), used=30)
    except Declined as refusal:
        return refusal.code
    return "served"


def test_the_guide_sets_up_floats_that_would_lend(service):
    doctor = json.loads(service.cluster.shell("paxbank doctor --output json"))
    assert [check for check in doctor["checks"] if "float" in check["message"]] == []


@pytest.mark.parametrize(("dead", "one", "other"), ["ABC", "BCA", "CAB"])
def test_an_outage_changes_nothing_for_the_customers(service, dead, one, other):
    # Ann has her home and all her credits in the region that dies. Bob has his home elsewhere, but has called there.
    ann, bob = service.sign_up(dead), service.sign_up(one)
    delivered = [service.buy(ann, 1000, dead), service.buy(bob, 1000, dead)]
    for webhook in delivered:
        webhook(service.billing[dead])
    service.call(bob, dead, 3)
    service.settle()

    service.cluster.kill(dead)
    waiting = service.buy(Customer(ann.name, dead), 70, dead)
    with pytest.raises((TryAgain, UnavailableError)):
        waiting(service.impatient[one])

    # Ann's new pack is within reach, but her plan must pay first.
    eve = service.sign_up(other)
    for customer, site in (ann, one), (bob, other), (eve, other):
        delivered.append(service.buy(customer, 500, site))
        delivered[-1](service.billing[one])
        service.call(customer, site, 10)

    # Bob and Eve go on into their packs.
    for customer, site in (bob, other), (eve, other):
        service.call(customer, site, 10)

    service.revive(dead)
    for webhook in (*delivered, waiting, waiting):
        webhook(service.billing[dead])
    ann.packs += 70

    for customer in ann, bob, eve:
        service.compare(customer)
    assert [service.total(account) for account in FLOATS] == [1_000_000] * len(FLOATS)


def test_a_job_goes_on_while_the_home_is_down(service):
    ann = service.sign_up("A")
    region = service.regions["B"]
    job = region.charge_step(region.start_job(service.new_call(ann, "B")), 30)
    service.settle()

    # These steps need more than B has fetched, and several new holds.
    service.cluster.kill("A")
    for _ in range(9):
        job = region.charge_step(job, 30)
    region.end_job(job)

    service.revive("A")
    ann.use(300)
    service.compare(ann)


def test_a_top_up_waits_for_the_home_and_is_bought_once(service):
    ann = service.sign_up("C")
    service.call(ann, "C", 12)
    service.settle()

    service.cluster.kill("C")
    with pytest.raises(UnavailableError):
        service.impatient["B"].top_up_if_low(ann.name)
    assert service.cluster.cards.charges == []

    service.revive("C")
    assert [service.billing[site].top_up_if_low(ann.name) for site in SITES] == [True, False, False]


def test_an_interrupted_call_is_served_elsewhere_only_with_a_new_id(service):
    ann = service.sign_up("C")
    interrupted = service.new_call(ann, "C")
    service.regions["C"].reserve(interrupted)
    service.settle()

    service.cluster.kill("C")
    with pytest.raises(Declined):
        service.regions["B"].reserve(interrupted)
    assert serve(service.without_permission, service.new_call(ann, "B")) == "cut_off"
    service.call(ann, "B", 1)

    service.revive("C")
    assert service.regions["C"].credits(ann.name) == BONUS + PLAN - 30
