"""Tests each feature of examples/gift_cards.py, with a crash at each of its steps."""

import itertools
from collections import Counter
from datetime import timedelta
from functools import partial

import pytest
from cards import valid_through, years_after
from gift_cards import CAP, room_of, sell, top_up
from paxbank import Paid

from ledger import blocks, patiently

PAGE = "guides/gift-cards.md#Cap top-ups, and renew cards"


def test_the_page_caps_a_card_and_extends_it(ledger):
    assert ledger.shell("python3 -", stdin=blocks(PAGE, "python")[0]) == blocks(PAGE, "text")[0]
    assert isinstance(sell(ledger.connect("B"), "gift-8@B", 1000, "B-4"), Paid)

    ledger.advance_to(ledger.start_of_next_month() + timedelta(days=400))
    assert isinstance(top_up(ledger.connect("B"), "gift-8@B", 1000, "B-5"), Paid)
    ledger.settle()
    assert valid_through(ledger, "gift-8@B") == years_after(ledger.now().date(), 5)


def test_an_offline_site_sells_and_loads_up_to_the_cap(ledger):
    till = ledger.connect("C")
    assert isinstance(sell(ledger.connect("A"), "gift-1", 1000, "A-1"), Paid)
    ledger.settle()
    ledger.partition("C")

    assert sell(till, "gift-2", CAP + 1, "C-1").insufficient_funds
    assert isinstance(sell(till, "gift-2", CAP - 5000, "C-2"), Paid)
    assert isinstance(top_up(till, "gift-2", 5000, "C-3"), Paid)
    assert top_up(till, "gift-2", 1, "C-4").insufficient_funds
    assert top_up(till, "gift-1@A", 1, "C-5").code == "cut_off"
    assert sell(till, "gift-2", 1, "C-6").code == "account_exists"
    with pytest.raises(ValueError):
        top_up(till, "sales", 1, "C-7")

    ledger.heal()
    assert (ledger.total("gift-1@A"), ledger.total("gift-2@C")) == (1000, CAP)


def test_a_void_returns_no_room(ledger):
    till = ledger.connect("B")
    assert isinstance(sell(till, "gift-3", 1000, "B-6"), Paid)
    assert isinstance(till.void("B-6", payer="cash", reference="B-7"), Paid)

    assert sell(till, "gift-3", 1000, "B-8").code == "account_exists"
    assert (ledger.total("gift-3@B"), ledger.total(room_of("gift-3@B"))) == (0, CAP - 1000)


def test_three_offline_sites_cannot_exceed_the_cap_together(ledger):
    assert isinstance(sell(ledger.connect("A"), "gift-4", 3000, "sale"), Paid)
    for site in "BC":
        assert isinstance(patiently(partial(top_up, ledger.connect(site), "gift-4@A", 1000, site)), Paid)
    ledger.settle()

    ledger.partition("B")
    ledger.partition("C")
    loads = Counter()
    for site, amount in itertools.product("ABC", [5000, 1000, 100]):
        while isinstance(top_up(ledger.connect(site), "gift-4@A", amount, f"load {site} {loads[site]}"), Paid):
            loads[site] += amount
            assert 5000 + loads.total() <= CAP
    assert len(loads) == 3

    ledger.heal()
    loaded = 5000 + loads.total()
    assert (ledger.total("gift-4@A"), ledger.total(room_of("gift-4@A"))) == (loaded, CAP - loaded)


def test_a_card_is_loaded_once_after_a_crash_at_any_step(ledger):
    for step in itertools.count():

        def load(till, card=f"gift-crash-{step}"):
            assert isinstance(sell(till, card, 1000, f"sell {card}"), Paid)
            assert isinstance(top_up(till, card, 500, f"load {card}"), Paid)

        has_crashed = ledger.crashes_at(step, load, "B")
        load(ledger.connect("B"))
        card = f"gift-crash-{step}@B"
        assert (ledger.total(card), ledger.total(room_of(card))) == (1500, CAP - 1500)
        if not has_crashed:
            break
    assert step >= 4


def test_an_offline_top_up_keeps_a_card_beyond_its_old_date(ledger):
    till = ledger.connect("B")
    assert isinstance(sell(till, "gift-late", 1000, "B-9"), Paid)
    ledger.advance_to(ledger.start_of_next_month() + timedelta(days=4 * 365))
    loaded = ledger.now().date()

    ledger.partition("B")
    assert isinstance(top_up(till, "gift-late", 500, "B-10"), Paid)
    ledger.advance("450d")
    assert ledger.connect("A").pay("gift-late@B", "sales", 100, reference="A-2").code == "account_expired"
    assert isinstance(till.pay("gift-late", "sales", 100, reference="B-11"), Paid)
    assert isinstance(till.refund("B-11", 40, payer="gift-late", reference="B-12"), Paid)

    ledger.heal()
    assert (ledger.total("gift-late@B"), valid_through(ledger, "gift-late@B")) == (1440, years_after(loaded, 5))
