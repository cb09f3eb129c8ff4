"""Runs each example against real nodes. The ledger must show each order once, and as the example has reported it."""

import itertools
import json
import os
import re
import subprocess
import time
import urllib.parse
from typing import Any

import pytest
from conftest import ROOT, Example, guide_block
from nodes import PATIENCE, Cluster, Proxy, Response

# The price of the order that each example expects to be refused.
YACHT = 10**12
NUMBERS = itertools.count(1)

ANSWERS = json.loads((ROOT / "tests/campaigns/clients/answers.json").read_text())["answers"]
# The packages repeat after a step that they do not know, and the examples ask for a person.
LATER_STEP = "an outcome and a step of a later release"


class Order:
    """One order number of an example, with accounts of its own."""

    def __init__(self, example: Example, proxy: Proxy, payer_home: str = "A") -> None:
        self.example = example
        self.cluster = proxy.cluster
        self.number = f"R-{next(NUMBERS)}"
        self.price = 20
        self.payers = [f"ann-{self.number}@{payer_home}"]
        self.payee = f"shop-{self.number}@B"
        self.settings = {"PAXBANK_URL": proxy.url, "PAXBANK_TOKEN": self.cluster.token}

        self.cluster.call("/v1/accounts", {"account": self.payee, "reference": self.number})
        self.cluster.call("/v1/accounts", {"account": self.payers[0], "reference": self.number})
        self.fund(self.payers[0], 100)

    def fund(self, account: str, amount: int, **options: bool) -> None:
        body = {"from": "A", "to": account, "amount": amount, "reference": f"fund-{next(NUMBERS)}", **options}
        assert self.cluster.call("/v1/transfers?wait=settled", body)["outcome"] == "approved"

    def start(self) -> subprocess.Popen[str]:
        command = [*self.example.language.pay.split(), self.number, str(self.price), self.payee, *self.payers]
        env = os.environ | self.settings
        pipe = subprocess.PIPE
        return subprocess.Popen(command, cwd=self.example.folder, env=env, stdout=pipe, stderr=pipe, text=True)

    def run(self) -> tuple[int, str, str]:
        with self.start() as program:
            try:
                output, errors = program.communicate(timeout=PATIENCE)
            finally:
                program.kill()
        return program.returncode, output, errors

    def ledger(self, name: str) -> list[int]:
        """Returns the amounts that were paid under one of the order's references."""
        found = self.cluster.call(f"/v1/transfers?reference={urllib.parse.quote(self.number)}-{name}")
        assert found["not_heard"] == []
        return [payment["amount"] for payment in found["payments"]]

    def stored_id(self, name: str) -> str:
        return (self.example.folder / "orders" / f"{self.number}-{name}").read_text()

    def completes(self) -> None:
        """Runs the example, and checks its report against the ledger."""
        status, output, errors = self.run()
        bill = self.price // 2
        expected = [f"book: paid {self.price}", "yacht: declined", f"room: held {self.price}", f"bill: paid {bill}"]
        assert (status, [line.split(".")[0] for line in output.splitlines()]) == (
            0,
            [f"{self.number}-{line}" for line in expected],
        ), errors

        assert [sum(self.ledger(name)) for name in ("book", "yacht", "bill")] == [self.price, 0, bill]
        for payer in self.payers:
            assert self.cluster.call(f"/v1/accounts/{payer}")["held"] == 0
        assert self.cluster.call(f"/v1/accounts/{self.payee}?read=fresh")["total"] == self.price + bill

    def needs_a_person(self, case: str = "") -> None:
        status, output, errors = self.run()
        assert (status, output) == (1, "") and f"{self.number}-book: needs a person" in errors, (case, errors)


@pytest.fixture
def order(example: Example, proxy: Proxy) -> Order:
    return Order(example, proxy)


def ids(proxy: Proxy, name: str) -> list[str]:
    return [body["id"] for body in proxy.bodies if body["reference"].endswith(name)]


def test_the_commands_of_the_guide_print_what_it_shows(example: Example) -> None:
    assert example.first_output.endswith(guide_block("R-1-book"))


def test_the_linters_pass(example: Example) -> None:
    example.shell(example.language.lint)


def test_a_request_has_only_the_fields_that_were_set_and_a_second_run_pays_nothing(order: Order, proxy: Proxy) -> None:
    order.completes()
    sale = {"from", "to", "amount", "reference", "id"}
    assert [set(body) for body in proxy.bodies] == [sale, sale, sale, sale - {"from", "to"}]

    order.completes()
    assert proxy.bodies[4:] == proxy.bodies[:4]


def test_a_hold_that_was_released_is_not_reported_as_held_or_charged(order: Order, proxy: Proxy) -> None:
    proxy.faults = [None, None, None, Response.of(403, "The charge does not reach the node.")]
    assert order.run()[0] == 1
    release = order.cluster.call(f"/v1/holds/{order.stored_id('room')}/release", {"reference": order.number})
    assert release["outcome"] == "approved"

    status, output, errors = order.run()
    assert (status, output.splitlines()[2:]) == (0, [f"{order.number}-room: released"]), errors
    assert len(ids(proxy, "bill")) == 1


def test_a_hold_that_may_be_charged_leads_to_its_charge(order: Order, proxy: Proxy) -> None:
    order.completes()
    proxy.faults = [None, None, {"set": {"hold_state": "ended", "may_be_charged": True}}]
    order.completes()


def test_the_site_of_the_example_decides_for_a_payer_of_another_site(example: Example, proxy: Proxy) -> None:
    order = Order(example, proxy, payer_home="C")
    order.completes()
    for name in "book", "room", "bill":
        assert order.cluster.call(f"/v1/transfers/{order.stored_id(name)}")["origin"] == "A", name


def test_an_address_may_end_with_a_slash(order: Order) -> None:
    order.settings["PAXBANK_URL"] += "/"
    order.completes()


def test_an_order_number_keeps_its_letters_without_a_utf_8_locale(order: Order) -> None:
    order.number = f"Müller-{order.number}"
    order.settings["LC_ALL"] = "C"
    order.completes()


@pytest.mark.parametrize("fault", ["cut", "stall"])
def test_half_an_answer_is_repeated(order: Order, proxy: Proxy, fault: str) -> None:
    proxy.faults = [fault, None, "cut"]
    order.completes()
    assert [len(ids(proxy, name)) for name in ("book", "yacht")] == [2, 2]


def test_an_error_page_may_have_any_character_set(order: Order, proxy: Proxy) -> None:
    def page(status: int, charset: str) -> Response:
        return Response(status, f"text/html; charset={charset}", "<h1>Zugriff nicht möglich</h1>".encode("cp1252"))

    proxy.faults = [page(403, "windows-1252")]
    order.needs_a_person()

    charsets = ["windows-1252", "utf-8", "unheard-of"]
    proxy.faults = [page(status, charset) for status in (200, 502) for charset in charsets]
    order.completes()


def test_two_payers_pay_more_than_32_bits(order: Order) -> None:
    order.price = 3_000_000_000
    order.payers.append(f"bob-{order.number}@A")
    order.fund(order.payers[0], 2_000_000_000 - 100)
    order.fund(order.payers[1], 5_000_000_000, open=True)

    order.completes()
    totals = [order.cluster.call(f"/v1/accounts/{payer}")["total"] for payer in order.payers]
    assert totals == [0, 2_500_000_000]


@pytest.mark.parametrize("fault", ["lose", "restart"])
@pytest.mark.parametrize("first", range(4), ids=["book", "yacht", "room", "bill"])
def test_an_order_without_an_answer_is_decided_once(order: Order, proxy: Proxy, fault: str, first: int) -> None:
    proxy.faults = [None] * first + [fault, "lose"]
    order.completes()
    assert len(proxy.bodies) >= 6


def test_a_delayed_attempt_cannot_pay_after_its_retry_was_refused(order: Order, proxy: Proxy) -> None:
    proxy.faults = [None, "delay"]
    began = time.monotonic()
    order.completes()
    assert time.monotonic() - began >= 15, "the example must wait for a slow node"

    order.fund(order.payers[0], YACHT)
    assert json.loads(proxy.forward(proxy.delayed[0]).body)["outcome"] == "refused"
    assert order.ledger("yacht") == []


def test_an_order_keeps_its_id_when_the_program_crashes(order: Order, proxy: Proxy) -> None:
    proxy.faults = ["hang"]
    with order.start() as program:
        is_paid = proxy.is_hanging.wait(PATIENCE)
        program.kill()
    assert is_paid

    order.completes()
    first, second = ids(proxy, "book")
    assert first == second


def test_an_id_that_is_too_old_is_replaced_and_stored(order: Order, proxy: Proxy) -> None:
    refusal = next(answer for answer in ANSWERS if answer["name"] == "the refusal of an old id")
    proxy.faults = [refusal]
    order.completes()
    order.completes()
    old, new, stored = ids(proxy, "book")
    assert old != new == stored


def test_only_what_is_kept_counts_as_paid(order: Order, proxy: Proxy) -> None:
    order.completes()
    refund = {"of": f"{order.number}-book", "from": order.payers, "amount": 15, "reference": order.number}
    assert order.cluster.call("/v1/refunds?wait=settled", refund)["outcome"] == "approved"
    assert order.run()[1].startswith(f"{order.number}-book: paid 5\n")

    proxy.faults = [{"set": {"kept": None}}]
    assert order.run() == (1, "", f"{order.number}-book: may be paid. Run the program again.\n")


def test_fields_and_values_of_a_later_release_cause_no_exception(order: Order, proxy: Proxy) -> None:
    proxy.faults = [{"add": {"loyalty": {"points": [1]}, "tier": "gold"}}] * 4
    order.completes()

    proxy.faults = [{"set": {"hold_state": "disputed", "state": "dormant", "from": "a name/of a later release"}}] * 4
    order.completes()

    proxy.faults = [{"set": {"next_step": "ask_the_bank"}}]
    order.needs_a_person()


def answers_in_doubt(step: str) -> list[Any]:
    """Returns the answers that the packages read as this step, and that leave an order in doubt."""
    reading = {"verdict": "open", "next_step": step}
    return [answer for answer in ANSWERS if answer["in_doubt"] == reading and answer["name"] != LATER_STEP]


def test_an_answer_that_decides_nothing_is_repeated_with_the_same_id(order: Order, proxy: Proxy) -> None:
    answers = answers_in_doubt("repeat")
    proxy.faults = list(answers)
    order.completes()
    sent = ids(proxy, "book")
    assert sent == sent[:1] * (len(answers) + 1)


def test_an_answer_that_needs_a_person_is_never_reported_as_unpaid(order: Order, proxy: Proxy) -> None:
    for answer in answers_in_doubt("person") + [answer for answer in ANSWERS if answer["name"] == LATER_STEP]:
        proxy.faults = [answer]
        order.needs_a_person(answer["name"])


def test_https_needs_the_token_and_the_ca(order: Order, cluster: Cluster) -> None:
    order.settings |= {"PAXBANK_URL": cluster.url, "PAXBANK_CA": str(cluster.folder / "other-keys/bank.pem")}
    with order.start() as program:
        assert program.stderr
        complaint = program.stderr.readline()
        program.kill()
    assert re.match("no answer: .*(certificate|certification|PKIX)", complaint), complaint

    order.settings |= {"PAXBANK_CA": cluster.ca, "PAXBANK_TOKEN": "pxb_wrong"}
    order.needs_a_person()
    assert order.ledger("book") == []

    order.settings["PAXBANK_TOKEN"] = cluster.token
    order.completes()


def test_https_works_while_the_ca_is_being_replaced(order: Order, cluster: Cluster) -> None:
    both = cluster.folder / "both.pem"
    both.write_text("".join((cluster.folder / keys / "bank.pem").read_text() for keys in ("other-keys", "keys")))

    order.settings |= {"PAXBANK_URL": cluster.url, "PAXBANK_CA": str(both), "PAXBANK_TOKEN": cluster.token}
    order.completes()


def test_the_client_also_sends_batches_refunds_and_releases_and_reads_lists_and_tables(order: Order, example: Example) -> None:
    """Each program pays 7 with metadata and 9 with an empty map, and releases a hold.

    It also refunds the first payment, replaces a hold and charges it, all without an amount, which must not become null.
    """
    command = f"{example.language.routes} {order.number} {order.payee} {order.payers[0]}"
    assert example.shell(command, **order.settings).splitlines() == [
        "filtered: 7",
        "refund of 0: 400",
        "refunded: 7",
        "released: approved",
        "charged: 30",
        "available: 61",
        "rows: 1",
    ]


def test_only_curl_repeats_a_post_by_itself(order: Order, proxy: Proxy, example: Example) -> None:
    """The guide warns of curl. An example reports each attempt that it has to repeat."""
    proxy.faults = [None, "lose"]
    status, _, errors = order.run()
    assert (status, len(ids(proxy, "yacht"))) == (0, 2)
    assert ("no answer" not in errors) == (example.language.name == "php"), errors
