#!/usr/bin/env python3
"""A complete till, with amounts in cents. docs/tills.md explains it.

    export TILL_NODE=http://127.0.0.1:8080 TILL_SITE=C     # in a bank with certificates, also TILL_TOKEN
    till.py C-1 sell card-7 5000           till.py C-2 load card-7 1000
    till.py C-3 pay card-7,card-9@A 450    till.py C-4 refund C-3 100       till.py C-5 refund C-3
"""

import http.client
import json
import os
import sqlite3
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import Any

HEADERS = {"Content-Type": "application/json", "Paxbank-Till": os.environ["TILL_SITE"]}
if "TILL_TOKEN" in os.environ:
    HEADERS["Authorization"] = f"Bearer {os.environ['TILL_TOKEN']}"


def order(number: str, kind: str, subject: str, amount: str | None = None) -> tuple[str, str]:
    """Returns the path and the body of an order. A refund without an amount gives back all that is left."""
    kinds: dict[str, tuple[str, dict[str, object]]] = {
        "sell": ("transfers", {"from": "cash", "to": subject, "open": True}),
        "load": ("transfers", {"from": "cash", "to": subject}),
        "pay": ("transfers", {"from": subject.split(","), "to": "sales", "up_to": True}),
        "refund": ("refunds", {"of": subject, "up_to": True}),
    }
    path, fields = kinds[kind]
    return path, json.dumps({**fields, "amount": amount, "reference": number})


def send(path: str, body: str) -> Any:
    """Repeats an order until the node has an answer. However often it is sent, it is made once."""
    request = urllib.request.Request(f"{os.environ['TILL_NODE']}/v1/{path}", body.encode(), HEADERS)
    while True:
        try:
            return json.load(urllib.request.urlopen(request, timeout=20))
        except (OSError, http.client.HTTPException) as error:
            if isinstance(error, urllib.error.HTTPError) and error.code < 500:
                return json.load(error)
            print(f"no answer yet: {error}", file=sys.stderr)
            time.sleep(1)


def receipt(answer: Any) -> Iterator[str]:
    """Yields the lines of a receipt."""
    if answer.get("outcome") == "approved":
        yield "void" if answer.get("kept") == 0 else f"approved: {answer.get('kept', answer['amount'])}"
    else:
        yield "declined: {code}\n{message}".format_map(answer.get("reason") or answer["error"])
    notes = {"refunded": "given back since", "rest": "still open", "other_payments": "not refunded"}
    yield from (f"{words}: {answer[field]}" for field, words in notes.items() if answer.get(field))
    for card in answer.get("accounts", []):
        if card.get("customer", card["account"].startswith("card")):
            change = -card["amount"] if card["side"] == "from" else card["amount"]
            about = "about " if card.get("incomplete") else ""
            valid = f", valid through {card['valid_through']}" if "valid_through" in card else ""
            yield f"{card['account']}: {change:+}, has {about}{card['available']}{valid}"


# The journal keeps each order until its receipt is printed. So after a crash, the till first finishes what it had begun.
journal = sqlite3.connect("till.db", isolation_level=None)
journal.execute("CREATE TABLE IF NOT EXISTS orders (number UNIQUE, path, body)")
if sys.argv[1:]:
    journal.execute("INSERT OR IGNORE INTO orders VALUES (?, ?, ?)", (sys.argv[1], *order(*sys.argv[1:])))
for number, path, body in journal.execute("SELECT * FROM orders ORDER BY rowid").fetchall():
    print(f"order {number}", *receipt(send(path, body)), sep="\n", flush=True)
    journal.execute("DELETE FROM orders WHERE number = ?", (number,))
