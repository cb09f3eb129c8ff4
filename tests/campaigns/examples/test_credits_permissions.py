"""Runs examples/credits.py with exactly the permissions that its guide lists, and then without each of them."""

import pytest
from cluster import SECTIONS, Cluster
from credits import Call, Declined, NeedsPerson
from paxbank import AccessError, Done, Paid

from ledger import patiently, unique

PERMISSIONS = [
    (client, key, pattern)
    for client in ("calls", "billing")
    for key, patterns in SECTIONS[client].items()
    # Only an outage needs `may`, so test_credits_failover.py covers it.
    if key != "may"
    for pattern in patterns
]


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("nodes")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def tokens(nodes):
    """Starts the nodes. Returns a token for each section, and for each permission a token that lacks only that one."""
    tokens = dict(nodes.tokens)
    for client, key, pattern in PERMISSIONS:
        others = [other for other in SECTIONS[client][key] if other != pattern]
        tokens[client, key, pattern] = nodes.token_for(SECTIONS[client] | {key: others})

    nodes.set_up()
    return tokens


def serve_a_customer(nodes, tokens):
    billing = nodes.billing("A", tokens["billing"])
    region = nodes.region("B", tokens["calls"])
    ann = unique("c")
    now = region.bank.now()

    def serve(number, estimate, used):
        call = Call(id=f"{ann}-{number}", customer=ann, team=ann, model="large", estimate=estimate, started=now)
        try:
            region.charge(region.reserve(call), used)
        except Declined as refusal:
            return refusal.code
        return "served"

    billing.sign_up(ann, 30)
    billing.add_team(ann, 5000)
    billing.add_pack(ann, 20, ann, sold_by="C")
    nodes.shell("paxbank settle")
    assert patiently(lambda: serve(1, 200, 200)) == "insufficient_funds"
    assert billing.top_up_if_low(ann)
    assert patiently(lambda: serve(1, 200, 200)) == patiently(lambda: serve(2, 10, 0)) == "served"
    assert serve(1, 200, 200) == serve(2, 10, 0) == "not_held"

    nodes.shell("paxbank settle")
    assert region.credits(ann) == 950
    assert [line.net for line in billing.invoice(ann, now.year, now.month)] == [200]
    assert [line.net for line in billing.invoices(now.year, now.month)[ann]] == [200]


def test_the_listed_permissions_are_enough(nodes, tokens):
    serve_a_customer(nodes, tokens)


def test_only_the_token_for_refunds_takes_a_pack_back_and_it_can_spend_packs_too(nodes, tokens):
    billing = nodes.billing("A")
    support = nodes.client("A", tokens["refunds"])
    ann = unique("c")
    packs, order = f"packs-{ann}@A", f"order {ann}"
    billing.sign_up(ann, 30)
    billing.add_pack(ann, 500, ann, sold_by="A")

    with pytest.raises(AccessError):
        billing.tills["A"].refund(order, 200, payer="treasury@A", reference=f"refund of {order}")
    assert isinstance(support.refund(order, 200, payer="treasury@A", reference=f"refund of {order}"), Paid)

    assert isinstance(support.pay(packs, "B", 10, reference="elsewhere"), Paid)
    assert isinstance(support.hold(packs, "B", 20, reference="held"), Done)
    assert support.balance(packs).available == 270
    for account in "treasury@A", f"plan-{ann}@A":
        with pytest.raises(AccessError):
            support.pay(account, packs, 1, reference="more")


@pytest.mark.parametrize("permission", PERMISSIONS, ids=" ".join)
def test_each_listed_permission_is_needed(nodes, tokens, permission):
    client, _, _ = permission
    with pytest.raises((AccessError, NeedsPerson)):
        serve_a_customer(nodes, tokens | {client: tokens[permission]})
