#!/usr/bin/env python3
"""A complete till, with amounts in cents. It needs the Python client: pip install ./clients/python

    export TILL_NODE=http://127.0.0.1:8080 TILL_SITE=C     # with TLS, also TILL_TOKEN and TILL_CA=bank.pem
    till.py C-1 sell card-7 5000           till.py C-2 load card-7 1000
    till.py C-3 pay card-7,card-9@A 450    till.py C-4 refund C-3 100 card-7    till.py C-5 void C-3 card-7

`pay` takes as much of the price as the cards have, and never uses an overdraft. If your cards have one, use `pay-in-full`,
and only if that is declined, `pay` with the same order number.

An order without a result stays in till.db, and never delays the next sale. Each run sends its own order first, and then
tries the older ones briefly. `till.py` alone tries them all. `till.py C-3 give-up` ends an order without paying, or
prints its receipt if it was paid, and `till.py C-3 forget` only deletes it.

The exit status is 1 if the order on the command line has no result, or, without arguments, if any order has none.
"""

import json
import sqlite3
import sys
import time
from os import environ as env
from os import umask

import paxbank
from paxbank import Paid, Refunded, Refused, Request, Unknown, prepare

Answer = paxbank.PaymentResult | paxbank.Done | paxbank.PaxbankError

DEADLINE_SECONDS = 30
OLD_ORDER_SECONDS = 3
ALL_OLD_ORDERS_SECONDS = 5
RENEWALS_MAX = 3

AFTER_LOST_STORE = """The site's lost store may have approved this order. Tell the operator, who may replay it.
If the customer still wants the order, run `till.py {number} forget`, and enter it again with the same number.
If she has paid in another way, have {number} removed from lost.csv before the replay, and then forget the order."""
AFTER_REJECTION = """Check TILL_CA, TILL_NODE, TILL_TOKEN and its permissions, and then run `till.py`.
If the customer no longer wants the order, run `till.py {number} give-up` first.
If the order itself is wrong, look it up with `paxbank find --reference {number}`, and run `till.py {number} forget`."""


class NoResult(Exception):
    """The order may have been paid, or may still be paid."""


class NeedsPerson(NoResult):
    """The order will have no result until somebody acts."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(message)
        self.advice = AFTER_LOST_STORE if code == "expired" else AFTER_REJECTION


def order(number: str, *words: str) -> Request:
    match words:
        case "sell", card, amount:
            return prepare.sell_card(card, int(amount), reference=number)
        case "load", card, amount:
            return prepare.load_card(card, int(amount), reference=number)
        case "pay", cards, amount:
            return prepare.pay(cards.split(","), "sales", int(amount), reference=number, up_to=True)
        case "pay-in-full", cards, amount:
            return prepare.pay(cards.split(","), "sales", int(amount), reference=number)
        case "refund", sale, amount, *payers:
            return prepare.refund(sale, int(amount), payer=payers or None, reference=number, up_to=True)
        case "refund" | "void", sale, *payers:
            return prepare.void(sale, payer=payers or None, reference=number, up_to=True)
    sys.exit(__doc__)


def stored_attempt(number: str, deadline: float) -> tuple[str, bool]:
    """Returns an order's id, and whether to give up. The id is stored, so that a later run can stop a late attempt."""
    query = "SELECT id, number IN given_up FROM ids WHERE number = ?"
    if not journal.execute(query, (number,)).fetchone():
        id = bank.new_id(deadline=deadline)
        journal.execute("INSERT OR IGNORE INTO ids SELECT number, ? FROM orders WHERE number = ?", (id, number))

    if not (row := journal.execute(query, (number,)).fetchone()):
        raise NoResult("Another run has finished this order.")
    return row[0], bool(row[1])


def resolve(number: str, request: Request, is_in_doubt: bool, deadline: float) -> Answer:
    """Follows `next_step` until the order is paid or certainly unpaid, and otherwise raises `NoResult`.

    The client knows only its own attempts, so `is_in_doubt` says whether another run may have sent the stored id.
    """
    for renewals in range(RENEWALS_MAX + 1):
        try:
            id, gives_up = stored_attempt(number, deadline)
            result = (bank.give_up if gives_up else bank.send)(request, id=id, deadline=deadline)
        except paxbank.UnavailableError as error:
            raise NoResult(error.message) from error
        except paxbank.PaxbankError as error:
            # A card that this till may not debit is declined too, so that a later permission cannot charge it.
            if not is_in_doubt and (error.next_step == "final" or error.code == "bad_call"):
                return error
            raise NeedsPerson(error.code, error.message) from error
        if not isinstance(result, Refused | Unknown):
            return result

        # Only a refusal ends a doubt. A rejection says nothing about the attempts of another run.
        is_rejected = isinstance(result, Refused) or result.next_step == "new_id"
        if result.raw.get("outcome") != "refused" and (is_in_doubt or not is_rejected):
            if result.next_step in ("person", "final"):
                raise NeedsPerson(result.code, result.message)
            raise NoResult(result.message)

        # These two statements exclude each other, so no run pays with a new id after another has declined the order.
        if result.next_step == "new_id" and not gives_up and renewals < RENEWALS_MAX:
            time.sleep(0.3)
            journal.execute("DELETE FROM ids WHERE id = ? AND number NOT IN given_up", (id,))
        elif journal.execute("REPLACE INTO given_up SELECT number FROM ids WHERE id = ?", (id,)).rowcount:
            return result
    raise NoResult("Another run is sending this order.")


def print_receipt(result: Answer) -> None:
    match result:
        case Paid():
            print(f"approved: {result.amount}")
        case Refunded():
            print("void")
        case Refused() | Unknown() | paxbank.PaxbankError():
            print(f"declined: {result.code}\n{result.message}")
    if isinstance(result, paxbank.PaxbankError):
        return

    if isinstance(result, Paid) and result.kept_may_be_outdated:
        print("warning: an unreachable site may have refunded this order")
    for field, words in ("refunded", "given back since"), ("rest", "still open"), ("other_payments", "not refunded"):
        if value := getattr(result, field, None):
            print(f"{words}: {value}")
    for card in result.accounts:
        if card.customer or (card.customer is None and card.account.startswith("card")):
            change = -card.amount if card.side == "from" else card.amount
            valid = f", valid through {card.valid_through}" if card.valid_through else ""
            debt = f", owes {card.owed}" if card.owed else ""
            print(f"{card.account}: {change:+}, has {'about ' if card.incomplete else ''}{card.available}{debt}{valid}")


def unfinished_sale(request: Request) -> str | None:
    """If the request refunds an order that has no result yet, returns the number of that order."""
    body = json.loads(request.body)
    query = "SELECT number FROM orders LEFT JOIN ids USING (number) WHERE ? IN (number, id) AND number != ?"
    row = journal.execute(query, (body.get("of"), body["reference"])).fetchone()
    return row[0] if row else None


def finish(number: str, request: Request, is_in_doubt: bool = True, deadline: float = OLD_ORDER_SECONDS) -> bool:
    """Sends an order, and prints its receipt. Returns false if the order has no result."""
    print(f"order {number}")
    try:
        # A refund that overtook its sale would find nothing, and the sale could still be paid afterwards.
        if sale := unfinished_sale(request):
            raise NoResult(f"The sale to refund, {sale}, has no result yet.")
        print_receipt(resolve(number, request, is_in_doubt, deadline))
    except NoResult as reason:
        print(f"no result: {reason}")
        if isinstance(reason, NeedsPerson):
            journal.execute("REPLACE INTO parked VALUES (?, ?)", (number, reason.advice.format(number=number)))
        return False
    finally:
        sys.stdout.flush()

    journal.execute("DELETE FROM orders WHERE number = ?", (number,))
    return True


def finish_orders(current: str | None, is_new: bool) -> bool:
    """Sends the current order before the older ones. Returns true if it has a result, or without one, if all have."""
    rows = journal.execute("SELECT number, path, body FROM orders ORDER BY rowid")
    orders = {number: Request(path, body) for number, path, body in rows}
    if current is None or current not in orders:
        results = [finish(number, request) for number, request in orders.items()]
        return all(results)

    request = orders.pop(current)
    if (sale := unfinished_sale(request)) and sale in orders:
        finish(sale, orders.pop(sale))
    has_result = finish(current, request, is_in_doubt=not is_new, deadline=DEADLINE_SECONDS)

    end = time.monotonic() + ALL_OLD_ORDERS_SECONDS
    for number, request in orders.items():
        if time.monotonic() < end:
            finish(number, request)
    return has_result


def list_unfinished() -> None:
    rows = journal.execute("SELECT number, advice FROM orders LEFT JOIN parked USING (number) ORDER BY orders.rowid")
    numbers = []
    for number, advice in rows:
        numbers.append(number)
        if advice:
            print(f"Order {number} is parked, and needs a person.\n{advice}", file=sys.stderr)
    if numbers:
        print(f"These orders have no result, and stay in till.db: {', '.join(numbers)}", file=sys.stderr)


bank = paxbank.Client(env["TILL_NODE"], site=env["TILL_SITE"], token=env.get("TILL_TOKEN"), ca=env.get("TILL_CA"))
# The journal keeps each order until its receipt is printed, so that the till finishes it after a crash.
umask(0o077)  # It has card numbers, so no other user may read it.
journal = sqlite3.connect("till.db", isolation_level=None)
journal.execute("CREATE TABLE IF NOT EXISTS orders (number UNIQUE, path, body)")
journal.execute("CREATE TABLE IF NOT EXISTS given_up (number UNIQUE)")
journal.execute("CREATE TABLE IF NOT EXISTS ids (number UNIQUE, id)")
journal.execute("CREATE TABLE IF NOT EXISTS parked (number UNIQUE, advice)")
for table in "given_up", "ids", "parked":
    journal.execute(f"DELETE FROM {table} WHERE number NOT IN (SELECT number FROM orders)")

is_new = False
match sys.argv[1:]:
    case [number, "give-up"]:
        if not journal.execute("REPLACE INTO given_up SELECT number FROM orders WHERE number = ?", (number,)).rowcount:
            sys.exit(f"Order {number} is not open. If it was paid, void it.")
    case [number, "forget"]:
        journal.execute("DELETE FROM orders WHERE number = ?", (number,))
        # Nothing is sent, so that a refund keeps waiting if its sale is entered again next.
        sys.exit()
    case [number, *words]:
        inserted = journal.execute("INSERT OR IGNORE INTO orders VALUES (?, ?, ?)", (number, *order(number, *words)))
        is_new = inserted.rowcount > 0

has_result = finish_orders(sys.argv[1] if sys.argv[1:] else None, is_new)
list_unfinished()
sys.exit(0 if has_result else 1)
