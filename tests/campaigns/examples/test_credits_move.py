"""Follows the steps with which a service moves from accounts without packs to a new prefix."""

import importlib
from pathlib import Path
from types import ModuleType

import credits as old
import pytest

from ledger import ROOT, Ledger, blocks
from service import Cards, Service

PAGE = "reference/credits.md#The example service"


@pytest.fixture
def new(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> ModuleType:
    """A copy of the example with the changes of step 2. The method of step 3 is still a function of the module."""
    source = (ROOT / "examples/credits.py").read_text()
    for before, after in (
        ('account_of(customer, "packs-")', 'account_of(customer, "packs2-")'),
        ('"top-up "', '"top-up2 "'),
        ("accounts_of(call.customer)", '[account_of(call.customer, "packs-"), packs_of(call.customer)]'),
    ):
        assert before in source
        source = source.replace(before, after)

    (method,) = (block for block in blocks(PAGE, "python") if block.startswith("def add_pack"))
    (tmp_path / "moved_credits.py").write_text(source + method)
    monkeypatch.syspath_prepend(tmp_path)
    return importlib.import_module("moved_credits")


def test_a_repeated_webhook_for_an_old_order_is_acknowledged_and_delivers_nothing(
    ledger: Ledger, new: ModuleType
) -> None:
    # The old service had no rule for `packs-*`, so its accounts are ordinary ones.
    ledger.shell("paxbank expiry --for 'packs-*' --rest-to breakage@A")
    service, cards = Service(ledger), Cards()
    ann, bob = service.new_customer(plan=0), service.new_customer(plan=0)
    assert old.Billing(ledger.office, cards).top_up_if_low(ann)
    service.billing.add_pack(ann, 500, "1001")

    ledger.shell(f"""
        paxbank expiry --for 'packs2-*' --after 1y --packs --rest-to breakage@A
        for customer in {ann} {bob}; do paxbank open packs2-$customer@A; done
    """)
    billing = new.Billing(ledger.office, cards)
    with pytest.raises(new.NotDelivered):
        billing.add_pack(ann, 500, "1001")

    new.Billing.add_pack = new.add_pack
    for order, credits in ("1001", 500), ("1002", 70), ("1002", 70), ("1001", 500):
        billing.add_pack(ann, credits, order)
    assert [ledger.total(f"{prefix}-{ann}@A") for prefix in ("packs", "packs2")] == [old.TOP_UP + 500, 70]

    # A reused order number is still reported.
    for customer, credits in (bob, 500), (ann, 600):
        with pytest.raises(new.NotDelivered):
            billing.add_pack(customer, credits, "1001")

    # Calls use the old credits first, and the next top-up charges the card again.
    region = new.Region(ledger.connect("A"))
    region.charge(region.reserve(service.new_call(ann, old.TOP_UP + 520)), old.TOP_UP + 520)
    assert billing.top_up_if_low(ann)
    assert [ledger.total(f"{prefix}-{ann}@A") for prefix in ("packs", "packs2")] == [0, old.TOP_UP + 50]
    assert len(cards.charges) == 2
