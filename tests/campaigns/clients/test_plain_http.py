"""Runs the manual's retry loop for plain HTTP against every answer of answers.json, and against real nodes."""

from collections.abc import Iterator
from functools import partial
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from cluster import PAXBANK
from fake_node import FakeNode
from paxbank._ids import NodeClock
from paxbank.testing import Demo
from test_answers import ANSWERS, LOST, PAID
from test_packages import blocks

ORDER = {"from": "A", "to": "B", "amount": 60, "reference": "17"}


@pytest.fixture(scope="module")
def pay() -> Iterator[Any]:
    sample: dict[str, Any] = {}
    exec(blocks("docs/guides/languages.md", "python"), sample)  # noqa: S102
    sample["time"] = SimpleNamespace(monotonic=sample["time"].monotonic, sleep=lambda _: None)
    with httpx.Client() as http:
        yield partial(sample["pay"], http)


def test_the_loop_reads_each_answer_as_the_table_says(pay: Any) -> None:
    node = FakeNode()
    for name, answer in ANSWERS.items():
        for column, earlier in ("first", []), ("in_doubt", [LOST]):
            node.play([*earlier, answer, PAID])
            step, last = pay([node.url], ORDER | {"id": "stored"})

            repeats = answer[column]["next_step"] == "repeat"
            expected = (PAID if repeats else answer)[column]
            assert step == expected["next_step"], (name, column)
            assert (last.get("outcome") == "approved") == (expected["verdict"] == "paid"), (name, column)
            assert [seen.id for seen in node.seen] == ["stored"] * (len(earlier) + 1 + repeats), (name, column)


def test_the_loop_passes_over_bad_addresses_and_pays_once(pay: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    broken, proxy = FakeNode(), FakeNode()
    broken.play([LOST])
    proxy.play([ANSWERS["a proxy without a route"]])
    order = ORDER | {"id": NodeClock().new_id()}

    monkeypatch.setenv("PAXBANK_BINARY", PAXBANK)
    with Demo() as demo:
        for in_doubt in False, True:
            step, answer = pay([proxy.url, broken.url, demo.url + "/"], order, in_doubt)
            assert (step, answer["kept"], answer["seq"]) == ("final", 60, 1)

        step, answer = pay([demo.url], ORDER | {"id": NodeClock().new_id(), "reference": "18"})
        assert (step, answer["reason"]["spendable"]) == ("final", 40)
