"""A till that follows the manual, and the customers who come to it.

Cards stay nearly empty, because a customer tops up only after a refusal. That is also the moment at which a forgotten
attempt of the refused order would find money.
"""

import asyncio
import itertools
import math
import time
from dataclasses import dataclass, field, replace
from random import Random

from cluster import CARDS, HEAD_OFFICE, PATIENCE, SITES
from desk import Desk
from orders import (
    Approved,
    Kind,
    Order,
    Refused,
    Request,
    request_for,
    with_new_numbers,
)

from clients import Client

INVALID_REQUEST = {Refused(code) for code in ("usage", "path", "method", "host", "unauthorized", "bad_call")}


@dataclass
class Journal:
    """The orders of all tills."""

    orders: list[Order] = field(default_factory=list)
    open_since: list[float] = field(default_factory=list)
    last_number: int = 0
    receipt: str = ""
    cards_on_receipt: set[str] = field(default_factory=set)
    lost_cards: set[str] = field(default_factory=set)

    def longest_wait(self) -> float:
        """Returns the age of the oldest undecided request, in seconds."""
        return time.monotonic() - self.open_since[0] if self.open_since else 0

    def new_reference(self) -> str:
        self.last_number += 1
        return f"R-{self.last_number}"

    def shared_reference(self, cards: list[str]) -> str:
        """Returns a receipt number that a few other customers also get, at this site or another."""
        if not 0 < len(self.cards_on_receipt) < 4 or self.cards_on_receipt.intersection(cards):
            self.receipt = self.new_reference()
            self.cards_on_receipt.clear()
        self.cards_on_receipt.update(cards)
        return self.receipt


@dataclass
class Till:
    name: str
    site: str
    client: Client
    desk: Desk
    journal: Journal
    random: Random
    can_give_up: bool
    names_payer: bool
    sends_metadata: bool

    async def serve_customer(self) -> None:
        [visit] = self.random.choices([self.sell, self.hold_and_charge, self.sell_many, self.lose_card], [7, 2, 1, 1])
        await visit()

    async def sell(self) -> None:
        sale = self.new_order("payment", self.choose_cards(self.random.choice([1, 1, 1, 2])))
        if self.chance(0.3):
            sale.reference = self.journal.shared_reference(sale.payers)
        await self.place([sale])
        await self.follow_up(sale)

    async def hold_and_charge(self) -> None:
        hold = self.new_order("hold", self.choose_cards(self.random.choice([1, 1, 2])))
        await self.place([hold])
        if not hold.is_approved:
            return await self.top_up(hold)

        amount = self.random.randint(1, hold.approval.amount)
        reference = hold.reference if self.chance(0.5) else self.journal.new_reference()
        charge = Order("charge", reference, hold.payers, hold.payees, amount, of=hold)
        await self.place([charge])
        await self.follow_up(charge)

    async def sell_many(self) -> None:
        sales = [self.new_order("payment", [card]) for card in self.choose_cards(self.random.randint(2, 4))]
        if self.chance(0.5):
            for sale in sales:
                sale.group = sales
        await self.place(sales)
        await asyncio.gather(*map(self.follow_up, sales))

    async def lose_card(self) -> None:
        """Serves a customer whose card is replaced while the till repeats her orders with the new number."""
        card = await self.desk.issue(self.choose_home())
        await self.place([Order("payment", self.journal.new_reference(), [f"cash@{self.site}"], [card], 300)])

        kind: Kind = "hold" if self.chance(0.25) else "payment"
        count = 1 if kind == "hold" else self.random.choice([1, 1, 2])
        orders = [self.new_order(kind, [card]) for _ in range(count)]
        if count > 1 and self.chance(0.5):
            for order in orders:
                order.group = orders
        request = await self.place(orders)
        if not all(order.is_approved for order in orders):
            return

        retry = replace(request, rows=[with_new_numbers(row, {card}) for row in request.rows], may_overlap=False)
        delays = [self.random.uniform(0, span) for span in (0.02, 0.1, 0.5)]
        await asyncio.gather(self.desk.replace(card), *(self.retry_after(delay, retry, orders) for delay in delays))
        self.journal.lost_cards.add(card)

        sale = self.new_order("payment", [card])
        await self.place([sale])
        await self.follow_up(self.random.choice([sale, *(order for order in orders if kind == "payment")]))

    async def retry_after(self, delay: float, request: Request, orders: list[Order]) -> None:
        """Repeats approved orders with a new card. Until its site knows the replacement, that card just lacks funds."""
        await asyncio.sleep(delay)
        for order, attempt in zip(orders, await self.client.send(request, 0), strict=True):
            if isinstance(attempt.answer, Approved) or attempt.answer == Refused("conflict"):
                order.attempts.append(attempt)
                order.was_retried_with_new_card = True

    async def follow_up(self, sale: Order) -> None:
        if not sale.is_approved:
            await self.top_up(sale)
            # A cautious cashier voids even a refused sale, which must not refund anybody else.
            if self.chance(0.1):
                await self.refund(sale, None)
        elif sale.was_given_up:
            await self.refund(sale, None, by_id=True)
        else:
            if self.chance(0.15):
                await self.refund(sale, self.random.randint(1, sale.approval.amount), by_id=self.chance(0.3))
            if self.chance(0.2):
                await self.refund(sale, None)

    async def top_up(self, refused: Order) -> None:
        reference = self.journal.new_reference()
        await self.place([Order("payment", reference, [f"cash@{self.site}"], refused.payers[:1], refused.amount)])

    async def refund(self, sale: Order, amount: int | None, by_id: bool = False) -> None:
        reference = self.journal.new_reference()
        await self.place([Order("refund", reference, sale.payees, sale.payers, amount, of=sale, by_id=by_id)])

    async def place(self, orders: list[Order]) -> Request:
        """Sends one request for the orders, and returns it. An impatient customer clicks again while it has no answer."""
        request = request_for(orders, self.names_payer, self.journal.lost_cards)
        request.may_overlap = self.can_give_up and self.chance(0.5)
        began = time.monotonic()
        self.journal.open_since.append(began)
        tagged = [order for order in orders if self.sends_metadata and order.kind != "hold" and self.chance(0.5)]

        # The copies share their rows, and so the id of a till that sends one.
        clicks = [asyncio.create_task(self.click(replace(request), orders, tagged))]
        if request.may_overlap:
            await asyncio.wait(clicks, timeout=self.random.uniform(0, 0.5))
            if not clicks[0].done():
                clicks.append(asyncio.create_task(self.click(replace(request), orders, tagged)))
        await asyncio.gather(*clicks)

        for order in orders:
            order.till = self.name
            order.was_double_click = len(clicks) > 1
        self.journal.orders += orders
        self.journal.open_since.remove(began)
        return request

    async def click(self, request: Request, orders: list[Order], tagged: list[Order]) -> None:
        """Repeats a request until a single response decides all of its orders, and records every response."""
        end = time.monotonic() + PATIENCE
        for number in itertools.count():
            attempts = await self.client.send(with_metadata(request, orders, tagged, number), number)
            for order, attempt in zip(orders, attempts, strict=True):
                # Without its payer, a refund may find the sale of another site, and be denied.
                if self.names_payer or order.kind != "refund":
                    assert attempt.answer not in INVALID_REQUEST, f"{self.site} has rejected {request}: {attempt}"
                order.attempts.append(replace(attempt, tried=-math.inf) if request.gives_up else attempt)
                order.was_given_up |= request.gives_up
            if all(attempt.answer for attempt in attempts) or time.monotonic() > end:
                return

            # Once the other click was refused, a retry would be a new try, and would excuse any payment.
            await asyncio.sleep(self.random.uniform(0, min(0.01 * 3**number, 3)))
            is_refused = all(isinstance(order.told, Refused) for order in orders)
            request.gives_up |= self.can_give_up and (is_refused or self.chance(0.15))

    def new_order(self, kind: Kind, cards: list[str]) -> Order:
        amount = self.random.randint(10, 60)
        terms = {"up_to": self.chance(0.15), "site": None if self.site == HEAD_OFFICE else self.site}
        return Order(kind, self.journal.new_reference(), cards, [f"sales@{self.site}"], amount, **terms)

    def choose_cards(self, count: int) -> list[str]:
        """Returns cards of one home, so that a single site can decide for all of them."""
        return self.random.sample(CARDS[self.choose_home()], count)

    def choose_home(self) -> str:
        is_visitor = self.site == HEAD_OFFICE or self.chance(0.4)
        return self.random.choice(SITES) if is_visitor else self.site

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability


def with_metadata(request: Request, orders: list[Order], tagged: list[Order], attempt: int) -> Request:
    """Gives the `tagged` orders other metadata in each attempt, which must not make a retry a new order."""
    for order, row in zip(orders, request.rows, strict=True):
        if order in tagged:
            row["metadata"] = {"order": f"{order.reference} of {order.payers[0]}", "attempt": str(attempt)}
            if not request.gives_up:
                order.metadata.append(row["metadata"])
    return request
