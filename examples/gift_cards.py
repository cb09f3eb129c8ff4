"""Gift cards with a cap on their loads, which each top-up keeps valid for longer. docs/guides/top-ups.md has the setup.

A till calls `sell` and `top_up`, which also work while its site is offline. Head office runs this file under
`paxbank follow`, with the number of years for which a card stays valid after a top-up:

    paxbank follow --payments --from 1 --position gift.position --exec 'python3 gift_cards.py 5'

The example keeps no state outside the ledger, so after a crash or `Unknown`, repeat the call with the same arguments.
"""

import json
import sys
from datetime import UTC, datetime, timedelta

from paxbank import Client, Payment, PaymentResult, Refused, Request, Unknown, prepare

CAP = 150_00  # The most that all loads of one card may add up to, in cents.
HEAD_OFFICE = "A"
BREAKAGE = f"breakage@{HEAD_OFFICE}"
ZONE = UTC  # The time zone of the expiry rule.


def room_of(card: str) -> str:
    """Returns the account that has the amount which can still be loaded onto a card."""
    if not card.startswith("gift-"):
        raise ValueError(f"{card} is not a gift card.")
    return "room-" + card


def sell(till: Client, card: str, amount: int, order: str) -> PaymentResult:
    """Opens a card with its room, and loads it."""
    return pay_together(
        till,
        prepare.sell_card(room_of(card), CAP, source="room-pool", reference=f"{order} cap"),
        prepare.pay(room_of(card), "room-pool", amount, reference=f"{order} room"),
        prepare.sell_card(card, amount, source="cash", reference=order),
    )


def top_up(till: Client, card: str, amount: int, order: str) -> PaymentResult:
    """Loads a card, unless its room is too small. Each site can use only its own share of the room."""
    return pay_together(
        till,
        prepare.pay(room_of(card), "room-pool", amount, reference=f"{order} room"),
        prepare.load_card(card, amount, source="cash", reference=order),
    )


def pay_together(till: Client, *rows: Request) -> PaymentResult:
    """Makes all payments or none. Returns the result of the last one, or the refusal that stopped the group."""
    results = till.batch(rows, together=True)
    causes = (result for result in results if isinstance(result, Refused) and result.code != "together")
    return next(causes, results[-1])


def extend(bank: Client, payment: Payment, years: int) -> None:
    """If a payment has loaded a card, keeps that card valid for `years` after the day of the payment."""
    if not (payment.from_.startswith("cash@") and payment.to.startswith("gift-")):
        return

    card = bank.balance(payment.to)
    loaded = datetime.fromtimestamp(payment.time_ms / 1000, ZONE)
    end = datetime(loaded.year + years, loaded.month, 1, tzinfo=ZONE) + timedelta(days=loaded.day)
    end_ms = int(end.timestamp()) * 1000

    # An offline site's top-up can arrive after a newer one, and must not shorten the card's validity.
    if card.state == "closed" or "expires_ms" not in card.raw or card.raw["expires_ms"] > end_ms:
        return
    body = {"expires_ms": end_ms, "at": HEAD_OFFICE, "reference": f"until {end_ms}"}
    change(bank, Request(f"accounts/{card.account}/expiry?wait=settled", json.dumps(body)))

    # If this top-up is processed late, the ledger may already have swept the card at its old date.
    for sweep in bank.payments(payer=card.account, payee=BREAKAGE, since=loaded, before=end):
        if sweep.refunded < sweep.amount and not bank.balance(card.account).expired:
            change(bank, prepare.void(sweep.id, payer=card.account, reference=f"back-{sweep.id}", wait="settled"))


def change(bank: Client, request: Request) -> None:
    """Raises an error unless the change is settled, so that `paxbank follow` delivers the payment again."""
    result = bank.send(request)
    if isinstance(result, Refused | Unknown) or not result.settled:
        raise RuntimeError(f"{request.path} is not settled: {result}")


if __name__ == "__main__":
    with Client() as head_office:
        for line in sys.stdin:
            extend(head_office, Payment.from_json(json.loads(line)["data"]), years=int(sys.argv[1]))
