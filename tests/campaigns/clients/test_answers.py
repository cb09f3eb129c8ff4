"""Plays answers.json to each client, and then the answers of several addresses."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest
from cluster import PATIENCE
from drivers import call, like
from fake_node import FakeNode, Json
from paxbank._ids import NodeClock

ANSWERS = {row["name"]: row for row in json.loads(Path(__file__).with_name("answers.json").read_text())["answers"]}
SALE = {"payer": "ann@A", "payee": "shop@A", "amount": 5, "reference": "17"}
CARD = {"account": "ann@A"}
FREEZE = CARD | {"reference": "17"}
HOUR_MS = 3_600_000


def outcome(name: str, step: str, code: str = "", **fields: Any) -> Json:
    body = {"outcome": name, "next_step": step, "reason": {"code": code}, **fields}
    return {"status": 200 if name == "approved" else 409, "body": body}


def balance(total: int, **headers: str) -> Json:
    return {"status": 200, "body": CARD | {"available": total, "total": total, "held": 0, "owed": 0}, "headers": headers}


def unknown_account(step: str | None) -> Json:
    return {"status": 404, "body": {"error": {"code": "unknown_account", "message": "", "next_step": step}}}


PAID = ANSWERS["an approval"]
LOST = ANSWERS["a broken connection"]
HUNG = LOST | {"hangs": True}
STALLED = ANSWERS["a refusal after a stall"]
REMEMBERED = ANSWERS["a remembered refusal"]
LOST_STORE = ANSWERS["an id from a lost store"]
AHEAD = ANSWERS["an error about an id from the future"]
NOT_READY = ANSWERS["a node that is not ready"]
NO_ROUTE = ANSWERS["a proxy without a route"]
NO_TOKEN = ANSWERS["an unknown token"]
WAITED_FOR_FUNDS = outcome("refused", "final", "too_late")
FROZEN = outcome("approved", "final", height=7)
FROZEN_ALONE = outcome("approved", "other_node", not_heard=["A"])
FROZEN_WITHOUT_HOME = outcome("approved", "final", state="frozen", height=7, not_heard=["A"])
MAY_BE_NEW = outcome("refused", "other_node", "unknown_account")
CLOSED = outcome("refused", "final", "closed")
OLD_BALANCE = balance(1, **{"Paxbank-Next-Step": "other_node", "Paxbank-Incomplete": "cut off"})


class Stage:
    def __init__(self, driver: subprocess.Popen[str]) -> None:
        self.driver = driver
        self.all = [FakeNode() for _ in range(3)]

    def set(self, *answers: list[Json]) -> None:
        """Gives a new client one address for each list of answers."""
        self.nodes = self.all[: len(answers)]
        for node, own in zip(self.nodes, answers, strict=True):
            node.play(own)

    def call(self, name: str, args: Json, **settings: Any) -> Any:
        defaults = {"url": [node.url for node in self.nodes], "timeout": PATIENCE, "deadline": PATIENCE}
        return call(self.driver, defaults | settings, name, args)

    def requests(self) -> list[int]:
        return [len(node.seen) for node in self.nodes]

    def ids(self) -> int:
        return len({seen.id for node in self.nodes for seen in node.seen})


@pytest.fixture(scope="module")
def stage(driver: subprocess.Popen[str]) -> Stage:
    return Stage(driver)


def reading_of(result: Json) -> Json:
    step = result.get("next_step", "final")
    if result.get("status") == "paid":
        return {"verdict": "paid", "next_step": step}
    is_unpaid = step == "final" or result.get("raw", {}).get("outcome") == "refused"
    return {"verdict": "not_paid" if is_unpaid else "open", "next_step": step}


@pytest.mark.parametrize("name", ANSWERS)
def test_an_answer_is_read_as_the_table_says(stage: Stage, name: str) -> None:
    answer = ANSWERS[name]
    for column, earlier in ("first", []), ("in_doubt", [LOST]):
        repeats = answer[column]["next_step"] == "repeat"
        stage.set([*earlier, answer, *[PAID] * repeats])
        result = stage.call("pay", SALE | {"id": NodeClock().new_id()})

        assert stage.ids() == 1
        attempts = [seen for seen in stage.nodes[0].seen if "give_up" not in seen.query]
        assert len(attempts) == len(earlier) + 1 + repeats
        assert reading_of(result) == (PAID if repeats else answer)[column]
        if not repeats and not earlier:
            assert result.get("raised", result.get("status")) == answer["package"]
        elif not repeats and answer[column]["verdict"] == "open":
            assert result["status"] == "unknown"


def test_an_unsent_order_with_an_unknown_step_needs_a_person(stage: Stage) -> None:
    stage.set([outcome("not_sent", "wait", "busy")])
    assert reading_of(stage.call("pay", SALE)) == {"verdict": "open", "next_step": "person"}


def test_an_order_that_is_open_at_the_deadline_is_to_be_repeated(stage: Stage) -> None:
    stage.set([NO_ROUTE], [NOT_READY])
    assert reading_of(stage.call("pay", SALE, deadline=0.3)) == {"verdict": "open", "next_step": "repeat"}


@pytest.mark.parametrize(
    ("answers", "status", "ids"),
    [
        ([STALLED, STALLED], "paid", 3),
        ([REMEMBERED], "refused", 1),
        ([LOST, REMEMBERED], "paid", 2),
        ([WAITED_FOR_FUNDS], "refused", 1),
        ([LOST_STORE], "paid", 2),
        ([LOST, LOST_STORE], "unknown", 1),
        ([AHEAD], "paid", 2),
        ([LOST, AHEAD], "paid", 1),
    ],
)
def test_an_own_id_is_renewed_only_if_it_cannot_pay(stage: Stage, answers: list[Json], status: str, ids: int) -> None:
    stage.set([*answers, PAID])
    assert (stage.call("pay", SALE)["status"], stage.ids()) == (status, ids)


def test_a_payment_has_the_limit_of_a_single_address_and_other_requests_their_share(stage: Stage) -> None:
    def queries(name: str, args: Json, *answers: Json) -> list[Json]:
        stage.set([LOST], list(answers), [LOST])
        stage.call(name, args, timeout=45, deadline=90)
        return [seen.query for node in stage.nodes for seen in node.seen]

    full, short = {"within_ms": "30000"}, {"within_ms": "20000"}
    assert queries("pay", SALE, PAID) == [full, full | {"wait": "local"}]
    assert queries("hold", SALE, PAID) == [full, full | {"wait": "local"}, short]
    assert queries("freeze", FREEZE, FROZEN) == [short, short]
    assert queries("give_up", {"pay": SALE}, REMEMBERED) == [short | {"give_up": "true"}] * 2


def test_giving_up_without_an_id_says_that_another_client_may_still_pay(stage: Stage) -> None:
    def warns(args: Json) -> bool:
        stage.nodes[0].answers = [REMEMBERED]
        result = stage.call("give_up", args)
        assert result["status"] == "refused"
        return "another client's running call" in result["message"]

    stage.set([LOST])
    assert warns({"pay": SALE})
    assert not warns({"pay": SALE | {"id": "01ARZ3NDEKTSV4RRFFQ69G5FAV"}})

    # The client remembers the id of its own attempt, but an id that it has made for giving up proves nothing.
    for name, args, is_warned in (("pay", SALE, False), ("give_up", {"pay": SALE}, True)):
        stage.set([LOST_STORE])
        assert stage.call(name, args)["status"] == "unknown"
        assert warns({"pay": SALE}) == is_warned


def test_failing_over_does_not_make_a_payer_without_funds_wait_twice(stage: Stage) -> None:
    stage.set([HUNG], [WAITED_FOR_FUNDS, PAID], [PAID])
    assert (stage.call("pay", SALE, deadline=6)["status"], stage.ids()) == ("refused", 1)

    stage.set([HUNG], [outcome("refused", "final", amount=5, reason={"code": "too_late", "spendable": 5}), PAID], [PAID])
    assert (stage.call("pay", SALE, deadline=6)["status"], stage.ids()) == ("paid", 2)


@pytest.mark.parametrize("payer", ["ann@A", ["plan@A", "ann@A"]])
@pytest.mark.parametrize(("up_to", "spendable", "ids"), [(False, 5, 2), (False, 4, 1), (True, 1, 2), (True, 0, 1)])
def test_a_remembered_timeout_is_tried_again_if_the_funds_were_there(
    stage: Stage, payer: object, up_to: bool, spendable: int, ids: int
) -> None:
    reason = {"code": "too_late", "spendable": spendable}
    stage.set([outcome("refused", "final", amount=5, id_known=True, reason=reason), PAID])
    result = stage.call("pay", SALE | {"payer": payer, "up_to": up_to})
    assert (result["status"], stage.ids()) == ("paid" if ids == 2 else "refused", ids)


@pytest.mark.parametrize(("fields", "lacks_funds"), [({}, True), ({"enough": False}, True), ({"enough": True}, False)])
def test_funds_are_insufficient_unless_the_node_knows_of_enough(stage: Stage, fields: Json, lacks_funds: bool) -> None:
    stage.set([outcome("refused", "final", reason={"code": "insufficient_funds", **fields})])
    assert stage.call("pay", SALE)["insufficient_funds"] == lacks_funds


@pytest.mark.parametrize(
    ("answers", "expected", "requests"),
    [
        ([FROZEN_ALONE, FROZEN, LOST], {"status": "done", "settled": True, "repeated": False}, [1, 1, 0]),
        ([FROZEN_ALONE, LOST, NO_ROUTE], {"status": "done", "not_heard": ["A"]}, [1, 1, 1]),
        ([FROZEN_ALONE, CLOSED, NO_TOKEN], {"status": "done", "not_heard": ["A"]}, [1, 1, 1]),
        ([MAY_BE_NEW, NO_TOKEN, FROZEN], {"status": "done", "settled": True}, [1, 1, 1]),
        ([MAY_BE_NEW, FROZEN_ALONE, MAY_BE_NEW], {"status": "done"}, [1, 1, 1]),
        ([MAY_BE_NEW, CLOSED, FROZEN], {"code": "closed", "next_step": "final"}, [1, 1, 0]),
        ([MAY_BE_NEW, NOT_READY, NO_ROUTE], {"status": "refused", "next_step": "other_node"}, [1, 1, 1]),
        ([MAY_BE_NEW, LOST, MAY_BE_NEW], {"status": "unknown", "next_step": "repeat"}, [1, 1, 1]),
        ([FROZEN_WITHOUT_HOME, FROZEN_WITHOUT_HOME, FROZEN_ALONE], {"settled": True}, [1, 1, 1]),
        ([FROZEN_ALONE], {"status": "done"}, [1]),
        ([outcome("approved", "final", not_heard=["A"]), FROZEN], {"settled": False}, [1, 0]),
    ],
)
def test_a_freeze_keeps_the_best_answer(stage: Stage, answers: list[Json], expected: Json, requests: list[int]) -> None:
    stage.set(*([answer] for answer in answers))
    assert (like(expected, stage.call("freeze", FREEZE)), stage.requests(), stage.ids()) == (expected, requests, 1)


@pytest.mark.parametrize(
    ("answers", "expected", "requests"),
    [
        ([OLD_BALANCE, LOST, balance(2)], {"total": 2, "incomplete": False}, [1, 1, 2]),
        ([OLD_BALANCE, unknown_account("final"), NO_TOKEN], {"total": 1, "incomplete": True}, [2, 1, 1]),
        ([unknown_account("other_node"), balance(2)], {"total": 2}, [1, 2]),
        ([unknown_account("other_node"), OLD_BALANCE, LOST], {"total": 1}, [1, 2, 1]),
        ([unknown_account("other_node"), unknown_account("final"), LOST], {"next_step": "final"}, [1, 2, 0]),
        ([unknown_account("other_node"), HUNG, NO_ROUTE], {"raised": "PaxbankError", "next_step": "other_node"}, [2, 1, 1]),
        ([NO_ROUTE, balance(2)], {"total": 2}, [1, 2]),
        # An error without a step may come from a proxy.
        ([unknown_account(None), LOST, NO_ROUTE], {"raised": "PaxbankError", "code": "unknown_account"}, [2, 2, 2]),
    ],
)
def test_two_reads_keep_the_best_answer(stage: Stage, answers: list[Json], expected: Json, requests: list[int]) -> None:
    stage.set(*([answer] for answer in answers))
    assert [like(expected, stage.call("balance", CARD)) for _ in range(2)] == [expected] * 2
    assert stage.requests() == requests


def test_a_freeze_asks_the_other_nodes_while_reads_stay(stage: Stage) -> None:
    stage.set([OLD_BALANCE, FROZEN_ALONE], [LOST, FROZEN])
    stage.call("balance", CARD)
    assert stage.call("freeze", FREEZE)["settled"]


def test_the_rejection_of_a_proxy_drops_only_its_address(stage: Stage) -> None:
    stage.set([NO_ROUTE], [ANSWERS["a gateway's rejection as JSON"]], [NOT_READY, PAID])
    assert (stage.call("pay", SALE)["status"], stage.requests()) == ("paid", [1, 1, 2])

    stage.set([NO_ROUTE], [ANSWERS["a redirect"]])
    assert (stage.call("pay", SALE)["raised"], stage.requests()) == ("PaxbankError", [1, 1])

    stage.set([PAID, ANSWERS["a redirect"] | {"headers": {"Location": "/login"}}])
    assert [stage.call("pay", SALE).get("raised") for _ in range(3)] == [None, "PaxbankError", "PaxbankError"]
    assert stage.requests() == [3]


@pytest.mark.parametrize("answer", [AHEAD, outcome("not_sent", "new_id", "not_ready")])
def test_a_batch_leaves_a_node_whose_clock_is_fast(stage: Stage, answer: Json) -> None:
    stage.set([answer], [PAID])
    fast, right = stage.nodes
    fast.lead_ms = HOUR_MS
    assert stage.call("batch", {"rows": [{"pay": SALE}]})[0]["status"] == "paid"

    assert stage.requests() == [1, 1]
    between_ms = time.time_ns() // 10**6 + HOUR_MS // 2
    assert right.seen[0].id < NodeClock().new_id(between_ms) < fast.seen[0].id
    assert between_ms - HOUR_MS < right.seen[0].sent_ms < between_ms < fast.seen[0].sent_ms


def test_only_a_general_request_with_a_key_may_be_repeated(stage: Stage) -> None:
    key = {"reference": "17"}
    for answer, body, step in (LOST, CARD, "person"), (LOST, key, "repeat"), (LOST_STORE, key, "person"):
        stage.set([answer])
        assert stage.call("post", {"path": "accounts", "body": body})["next_step"] == step


def test_no_address_becomes_the_path_of_another(stage: Stage) -> None:
    stage.set([NO_ROUTE], [balance(2)])
    one, other = (node.url for node in stage.nodes)
    for url in f"{one},{other},", f" {one}/ , ,{other.upper()}/, ", [f"{one},{other}", ""]:
        assert stage.call("balance", CARD, url=url)["total"] == 2
    assert {seen.path.replace("%40", "@") for node in stage.nodes for seen in node.seen} == {"/v1/accounts/ann@A"}

    for url in f"{one} {other}", f"{one};{other}", f"{one},{other.removeprefix('http://')}", f"{one}/,localhost", ",":
        assert stage.call("balance", CARD, url=url)["raised"] == "invalid"
    assert stage.call("balance", CARD, url=other.replace("//", "//ann:a,b.c@") + "/a,b")["total"] == 2


def test_a_name_with_a_slash_is_not_sent(stage: Stage) -> None:
    stage.set([FROZEN])
    expected = {"raised": "PaxbankError", "code": "usage", "next_step": "final"}
    for name, args in ("balance", CARD), ("holds", CARD), ("freeze", FREEZE):
        for account in "x/../ann@A", "x\\..\\ann@A":
            assert like(expected, stage.call(name, args | {"account": account})) == expected
    assert stage.requests() == [0]
