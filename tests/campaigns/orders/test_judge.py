"""The judge accepts true answers, and notices each kind of false one."""

import json
import unittest
from dataclasses import replace

from judge import Entry, judge, read_export
from orders import Approved, Attempt, Order, Refused

SALE = Order("payment", "17", ["ann"], ["shop"], 30, attempts=[Attempt(Approved("a", 30))])
PAID = Entry("a", "17", "ann", "shop", 30)
BOBS_SALE = replace(SALE, payers=["bob"], attempts=[Attempt(Approved("b", 30))])
BOB_PAID = replace(PAID, id="b", payer="bob")
VOID = Order("refund", "18", ["shop"], ["ann"], None, of=SALE, attempts=[Attempt(Approved("v", 30))])
VOIDED = Entry("v", "18", "shop", "ann", 30, of="a")
REFUSED = Refused("insufficient_funds")


class JudgeTest(unittest.TestCase):
    def expect(self, orders: list[Order], ledger: list[Entry], *violations: str) -> None:
        self.assertEqual([violation.what for violation in judge(orders, ledger)], list(violations))

    def test_a_refused_order_is_not_paid_under_any_id(self) -> None:
        refused = replace(SALE, attempts=[Attempt(REFUSED)])
        self.expect([refused, BOBS_SALE], [BOB_PAID])
        self.expect([refused], [replace(PAID, id="earlier")], "refused, but paid")

    def test_every_answer_counts_and_only_a_later_try_may_pay_after_a_refusal(self) -> None:
        refusal = Attempt(REFUSED, tried=1, answered=5)
        waiting, later = (Attempt(SALE.told, tried=time, answered=9) for time in (4, 6))

        self.expect([replace(SALE, attempts=[refusal, waiting])], [PAID], "refused, but paid")
        self.expect([replace(SALE, attempts=[waiting, refusal])], [PAID], "refused, but paid")
        self.expect([replace(SALE, attempts=[refusal, later])], [PAID])
        self.expect([replace(SALE, attempts=[refusal, replace(later, answer=REFUSED)])], [PAID], "refused, but paid")

        unanswered = replace(SALE, attempts=[refusal, replace(later, answer=None)])
        self.expect([unanswered], [PAID], "tried again after a refusal, and never decided")

        other_id = Attempt(Approved("x", 30))
        self.expect([replace(SALE, attempts=[other_id, later])], [PAID], "told the id of another payment")

    def test_an_approved_order_is_paid_once(self) -> None:
        self.expect([SALE], [PAID])
        self.expect([SALE], [], "approved, but not paid")
        self.expect([SALE], [PAID, PAID], "paid twice")
        self.expect([replace(SALE, payers=["ann", "bob"])], [PAID, BOB_PAID], "paid twice")

    def test_the_payment_is_the_one_that_was_reported_and_ordered(self) -> None:
        self.expect([SALE], [replace(PAID, amount=29)], "told another amount than was paid")
        self.expect([SALE], [replace(PAID, id="x")], "told the id of another payment")
        self.expect([SALE], [replace(PAID, payee="inn")], "paid to another payee")
        elsewhere = "decided by another site than that of its till"
        self.expect([replace(SALE, site="east")], [replace(PAID, site="west")], elsewhere)
        self.expect([replace(SALE, amount=31)], [PAID], "paid another amount than was ordered")

    def test_all_entries_have_the_metadata_of_one_attempt(self) -> None:
        first, second = {"attempt": "0"}, {"attempt": "1"}
        tagged = replace(SALE, payers=["ann", "bob"], metadata=[first, second])
        mixed = [replace(PAID, amount=10, metadata=first), replace(PAID, payer="bob", amount=20, metadata=second)]
        wrong = "stored other metadata than one attempt had"

        self.expect([tagged], [replace(PAID, metadata=second)])
        self.expect([tagged], [PAID], wrong)
        self.expect([tagged], mixed, wrong)
        self.expect([SALE], [replace(PAID, metadata=first)], wrong)

    def test_up_to_may_pay_less_but_not_more(self) -> None:
        self.expect([replace(SALE, amount=31, up_to=True)], [PAID])
        self.expect([replace(SALE, amount=29, up_to=True)], [PAID], "paid another amount than was ordered")

    def test_the_shares_of_several_payers_add_up(self) -> None:
        shares = [replace(PAID, amount=10), replace(PAID, payer="bob", amount=20)]
        self.expect([replace(SALE, payers=["ann", "bob"])], shares)

    def test_a_charge_may_share_the_reference_of_its_hold(self) -> None:
        hold = replace(SALE, kind="hold", attempts=[Attempt(Approved("h", 30))])
        held = replace(PAID, id="h", is_hold=True)
        charge = replace(SALE, kind="charge", of=hold)
        self.expect([hold, charge], [held, replace(PAID, of="h")])
        self.expect([hold, charge], [held, PAID], "not charged to its hold")

    def test_a_void_reaches_the_customer_who_paid(self) -> None:
        orders = [SALE, BOBS_SALE, VOID]
        self.expect(orders, [PAID, BOB_PAID, VOIDED])
        self.expect(orders, [PAID, BOB_PAID, replace(VOIDED, payee="bob", of="b")], "refunded another sale")

    def test_a_void_returns_exactly_what_was_paid(self) -> None:
        for amount, violation in [(29, "voided only in part"), (31, "refunded more than was paid")]:
            void = replace(VOID, attempts=[Attempt(Approved("v", amount))])
            self.expect([SALE, void], [PAID, replace(VOIDED, amount=amount)], violation)

    def test_a_group_is_atomic(self) -> None:
        refused = replace(BOBS_SALE, attempts=[Attempt(REFUSED)])
        self.expect([replace(SALE, group=[refused]), refused], [PAID], "paid without the rest of its group")

    def test_every_order_has_an_answer_and_every_payment_an_order(self) -> None:
        self.expect([replace(SALE, attempts=[Attempt(None)])], [], "never decided")
        self.expect([], [PAID], "paid without an order")

    def test_an_export_is_read_by_account_and_without_moves(self) -> None:
        entries = [
            {"id": "o", "open": "ann@east"},
            {"id": "m", "from": "ann@east", "to": "ann..east@west", "amount": 50},
            {"id": "a", "from": "ann..east@west", "to": "shop@west", "amount": 30, "reference": "17"},
        ]
        lines = ['{"format": 12}', json.dumps({"entries": entries})]
        self.assertEqual(list(read_export(lines)), [Entry("a", "17", "ann@east", "shop@west", 30)])

    def test_a_customer_counts_by_her_first_number(self) -> None:
        sale = {"to": "shop", "amount": 30, "reference": "17"}
        entries = [
            sale | {"id": "a", "from": "ann@east"},
            {"id": "f", "from": "ann@east", "to": "ann-new@east", "amount": 50, "replaces": "ann@east"},
            sale | {"id": "b", "from": "ann-new..east@west"},
        ]
        ledger = list(read_export([json.dumps({"entries": entries})]))
        self.expect([replace(SALE, payers=["ann@east"])], ledger, "paid twice")

    def test_the_entries_of_a_refund_to_several_payers_are_one_payment(self) -> None:
        refund = {"from": "shop", "amount": 30, "refund_of": "a"}
        entries = [refund | {"id": "v", "to": "ann", "reference": "18"}, refund | {"id": "w", "to": "bob"}]
        self.assertEqual(list(read_export([json.dumps({"entries": entries})])), [VOIDED, replace(VOIDED, payee="bob")])
