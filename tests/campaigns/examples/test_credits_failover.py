"""Runs examples/credits.py on real nodes that are set up as its page shows, and kills each region in turn."""

import json
import tomllib

import pytest
from credits import Billing, Call, Declined, Region, accounts_of, limit_of
from nodes import SITES, Nodes

from ledger import blocks, unique
from service import Cards

PAGE = "reference/credits.md#The example service"
SECTIONS = tomllib.loads(blocks(PAGE, "toml")[0])["client"]
FLOATS = [f"{name}@{site}" for name in ("float", "limit-float") for site in SITES]


class Service:
    def __init__(self, nodes):
        self.nodes = nodes
        region_b = SECTIONS["region-b"]
        billing = self.grant(SECTIONS["billing"])
        tokens = {site: self.grant(region_b, site) for site in SITES}
        strict = self.grant(region_b | {"may": []})

        for site in SITES:
            (nodes.folder / f"{site}.toml").write_text(blocks(PAGE, "toml")[-1].replace("@B", f"@{site}"))
            nodes.flags[site] = f"--config {site}.toml"
        nodes.start_all()
        nodes.shell(blocks(PAGE, "sh")[0] + blocks(PAGE, "sh")[-1])

        self.billing = Billing(nodes.client("A", billing), Cards())
        self.regions = {site: Region(nodes.client(site, tokens[site])) for site in SITES}
        self.without_permission = Region(nodes.client("B", strict))

    def grant(self, section, site="B"):
        text = "\n".join(f"{key} = {json.dumps(value)}" for key, value in section.items())
        return self.nodes.grant(unique("client"), text.replace('B"', f'{site}"'))

    def new_customer(self, site):
        """Returns a customer with 5,300 credits, all of which are at this site, as is her team's limit."""
        name = unique("c")
        self.billing.sign_up(name, 200)
        self.billing.add_team(name, 9000)
        self.billing.add_pack(name, 5000, name)
        self.nodes.shell("paxbank settle")

        if site != "A":
            for account, amount in zip((*accounts_of(name), limit_of(name)), (100, 200, 5000, 9000), strict=True):
                part = account.replace("@A", f"..A@{site}")
                self.nodes.shell(f"paxbank open {part} && paxbank transfer {account} {part} {amount} --wait settled")
        return name

    def new_call(self, customer, site):
        started = self.regions[site].bank.now()
        return Call(id=unique("call"), customer=customer, team=customer, model="m", estimate=50, started=started)

    def revive(self, site):
        """Starts a site again, and waits until all debts are collected."""
        self.nodes.start(site)
        self.nodes.until_ready(site)
        for account in FLOATS:
            self.nodes.until(f"paxbank debts {account} --output json | grep -q '\"owed\":0,'")
        self.nodes.shell("paxbank settle")

    def total(self, account):
        return json.loads(self.nodes.shell(f"paxbank balance {account} --read fresh --output json"))["total"]


@pytest.fixture(scope="module")
def service(tmp_path_factory):
    with Nodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield Service(nodes)


def serve(region, call):
    try:
        region.charge(region.reserve(call), used=30)
    except Declined as refusal:
        return refusal.code
    return "served"


@pytest.mark.parametrize(("dead", "other"), ["AB", "BC", "CA"])
def test_a_customer_keeps_calling_while_her_region_is_down(service, dead, other):
    ann = service.new_customer(dead)
    region = service.regions[other]
    used_before = service.total(f"used@{other}")

    service.nodes.kill(dead)
    calls = [service.new_call(ann, other) for _ in range(20)]
    assert [serve(region, call) for call in calls] == ["served"] * 20
    assert serve(region, calls[0]) == "not_held"
    assert region.credits(ann) == 5300 - 600

    service.revive(dead)
    assert [service.total(account) for account in (*accounts_of(ann), limit_of(ann))] == [0, 0, 4700, 8400]
    assert service.total(f"used@{other}") == used_before + 600
    assert [service.total(account) for account in FLOATS] == [1_000_000] * len(FLOATS)


def test_an_interrupted_call_is_served_elsewhere_only_with_a_new_id(service):
    ann = service.new_customer("C")
    interrupted = service.new_call(ann, "C")
    service.regions["C"].reserve(interrupted)
    service.nodes.shell("paxbank settle")

    service.nodes.kill("C")
    with pytest.raises(Declined):
        service.regions["B"].reserve(interrupted)
    assert serve(service.without_permission, service.new_call(ann, "B")) == "cut_off"
    assert serve(service.regions["B"], service.new_call(ann, "B")) == "served"

    service.revive("C")
    assert service.billing.credits(ann) == 5300 - 30
