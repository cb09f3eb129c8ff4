"""Gift cards with a cap on their loads. docs/guides/gift-cards.md has the setup, and the rule that renews them.

A till calls `sell` and `top_up`, which also work while its site is offline.

The example keeps no state outside the ledger, so after a crash or `Unknown`, repeat the call with the same arguments.
"""

from paxbank import Client, PaymentResult, Refused, Request, prepare

CAP = 150_00  # The most that all loads of one card may add up to, in cents.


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
