"""Tests each feature of examples/gift_cards.py, with a crash at each of its steps."""

import itertools
from collections import Counter
from datetime import timedelta
from functools import partial

import pytest
from cards import extend_all, valid_through, years_after
from gift_cards import CAP, room_of, sell, top_up
from paxbank import Paid

from ledger import ROOT, blocks, patiently

PAGE = "guides/top-ups.md"


def test_the_page_caps_a_card_and_extends_it(ledger):
    assert ledger.shell("python3 -", stdin=blocks(PAGE, "python")[0]) == blocks(PAGE, "text")[0]
    assert isinstance(sell(ledger.connect("B"), "gift-8@B", 1000, "B-4"), Paid)

    ledger.advance_to(ledger.start_of_next_month() + timedelta(days=400))
    assert isinstance(top_up(ledger.connect("B"), "gift-8@B", 1000, "B-5"), Paid)
    ledger.settle()

    (ledger.folder / "gift_cards.py").symlink_to(ROOT / "examples/gift_cards.py")
    ledger.shell(f"{blocks(PAGE, 'sh')[1].strip()} --count {len(list(ledger.office.payments()))}")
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


def test_a_late_top_up_revives_a_swept_card_after_a_crash_at_any_step(ledger):
    till = ledger.connect("B")
    cards = [f"gift-late-{step}@B" for step in range(13)]
    for card in cards:
        assert isinstance(sell(till, card, 1000, f"sell {card}"), Paid)

    ledger.advance_to(ledger.start_of_next_month() + timedelta(days=4 * 365))
    loaded = ledger.now()
    for card in cards:
        assert isinstance(top_up(till, card, 500, f"load {card}"), Paid)
    ledger.advance("450d")
    assert not any(map(ledger.total, cards))

    crashes = []
    for step, card in enumerate(cards):
        program = partial(extend_all, ledger, payer="cash@B", payee=card)
        crashes.append(ledger.crashes_at(step, program))
        program(ledger.connect())
        assert (ledger.total(card), valid_through(ledger, card)) == (1500, years_after(loaded.date(), 5))
    assert crashes[0] and not crashes[-1]


def test_unusual_cards_do_not_stop_head_office(ledger):
    start = ledger.now()
    till = ledger.connect("B")
    for card in "gift-closed", "gift-frozen", "gift-lost", "gift-endless", "gift-offline":
        assert isinstance(sell(till, card, 1000, card), Paid)
    ledger.settle()
    ledger.shell("""
        paxbank transfer gift-closed@B sales@B 1000 --wait settled; paxbank close gift-closed@B
        paxbank freeze gift-frozen@B
        paxbank open gift-new@B; paxbank replace gift-lost@B gift-new@B
        paxbank expire gift-endless@B --never
    """)
    before = valid_through(ledger, "gift-offline@B")

    ledger.partition("B")
    extend_all(ledger, ledger.office, years=6, since=start)
    ledger.heal()
    assert valid_through(ledger, "gift-frozen@B") == valid_through(ledger, "gift-offline@B") > before
    assert ledger.office.balance("gift-endless@B").valid_through is None
