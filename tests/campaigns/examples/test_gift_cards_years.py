"""Runs examples/gift_cards.py for two years, and compares the ledger with a model after each day of business."""

import itertools
import random
from collections import Counter
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial

from cards import years_after
from gift_cards import CAP, room_of, sell, top_up
from paxbank import Paid, Refused

from ledger import SEED, in_parallel

PAGE = "guides/gift-cards.md#Cap top-ups, and renew cards"


@dataclass
class Card:
    """The model of a card."""

    valid_through: date
    loaded: int
    balance: int


def test_two_years_agree_with_the_model(ledger):
    ledger.shell("paxbank expiry --for 'gift-*' --after 1y --renew --grace 30d --rest-to breakage@A")
    dice = random.Random(SEED)
    start = now = ledger.start_of_next_month()
    cards = {}
    seen = Counter()

    def twice(step, site, operation, *arguments):
        """Runs an operation, which may crash, and runs it again. Returns true if it has paid."""
        ledger.crashes_at(step, lambda till: operation(till, *arguments), site)
        result = operation(ledger.connect(site), *arguments)
        assert isinstance(result, Paid | Refused), result
        seen[getattr(result, "code", "paid")] += 1
        return isinstance(result, Paid)

    def spend(till, card, amount, order):
        return till.pay(card, "sales", amount, reference=order)

    for month in range(25):
        now = start + timedelta(days=30 * month)
        ledger.advance_to(now)
        valid = [name for name, card in cards.items() if card.valid_through >= now.date()]

        # Customers keep using only their newer cards, and the others expire.
        orders = [(sell, f"gift-{month + 1}@{(home := dice.choice('ABC'))}", dice.randrange(1, CAP // 2), home)]
        for name in dice.choices(valid[-4:], k=5) if valid else ():
            orders.append((top_up, name, dice.randrange(1, CAP // 3), dice.choice("ABC")))
        for name in dice.choices(list(cards), k=2) if cards else ():
            if 0 < cards[name].balance or name not in valid:
                orders.append((spend, name, dice.randrange(cards[name].balance // 2 + 1) or 1, dice.choice("AB")))

        is_outage = dice.random() < 0.3
        if is_outage:
            ledger.partition("C")
        results = in_parallel([
            partial(twice, dice.randrange(4), site, operation, name, amount, f"order {month}.{number}")
            for number, (operation, name, amount, site) in enumerate(orders)
        ])  # fmt: skip
        if is_outage:
            ledger.heal()
            seen["outages"] += 1

        assert results[0], "every site can sell a card"
        for operation, name, amount, _ in itertools.compress(orders, results):
            card = cards.setdefault(name, Card(now.date(), 0, 0))
            assert card.valid_through >= now.date()
            if operation is spend:
                card.balance -= amount
            else:
                card.balance += amount
                card.loaded += amount
                card.valid_through = years_after(now.date(), 1)

        ledger.settle()
        accounts = {row.account: row for row in ledger.office.accounts(contains="gift-", page_size=1000)}
        for name, card in cards.items():
            if now.date() > card.valid_through + timedelta(days=30):
                seen["swept"] += bool(card.balance)
                card.balance = 0
            last_day = date(1970, 1, 1) + timedelta(milliseconds=accounts[name].expires_ms - 1)
            assert (accounts[name].total - accounts[name].owed, last_day) == (card.balance, card.valid_through), name
            assert accounts[room_of(name)].total == CAP - card.loaded >= 0, name

    print(f"SEED={SEED}: {dict(seen)}, {ledger.crashes} crashes")
    assert all(seen[event] for event in ("paid", "insufficient_funds", "outages", "swept"))
