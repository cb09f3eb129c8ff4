"""Checks that each client and examples/till.py can use an overdraft, and report the debt."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from cluster import PATIENCE, Cluster
from drivers import call, like

TILL = Path(__file__).parents[3] / "examples/till.py"
GENESIS = """
nodes = ["solo"]
accounts = {"sales@solo" = 0, "float@solo" = 500, "card-1@solo" = 4, "card-2@solo" = 4}
"""


@pytest.fixture
def lender(tmp_path: Path) -> Iterator[dict[str, str]]:
    """Starts a node at which each card may owe 10, and yields the settings of its till."""
    (tmp_path / "genesis.toml").write_text(GENESIS)
    nodes = Cluster(tmp_path)
    lending = "--advance float@solo=20 --overdraft card-*@*=10"
    nodes.start_founder("solo", f"--genesis genesis.toml {lending} --http-listen 127.0.0.1:{nodes.http_port['solo']}")
    yield nodes.settings("solo")
    nodes.stop()


def test_a_receipt_and_a_balance_have_the_debt(driver: subprocess.Popen[str], lender: dict[str, str]) -> None:
    settings = {"timeout": PATIENCE, "deadline": PATIENCE, **lender}
    card = {"account": "card-1@solo", "available": 0, "owed": 5}

    sale = call(driver, settings, "pay", {"payer": "card-1", "payee": "sales", "amount": 9, "reference": "S-1"})
    assert (sale["status"], sale["amount"]) == ("paid", 9)
    assert like(card, sale["accounts"][0]) == card
    assert like(card, call(driver, settings, "balance", {"account": "card-1"})) == card


def test_the_till_overdraws_or_takes_a_part_after_a_refusal(lender: dict[str, str], tmp_path: Path) -> None:
    def till(words: str) -> list[str]:
        env = os.environ | {"TILL_NODE": lender["url"], "TILL_SITE": lender["site"]}
        receipt = subprocess.check_output([sys.executable, TILL, *words.split()], cwd=tmp_path, env=env, text=True)
        return receipt.splitlines()[1:]

    assert till("S-1 pay-in-full card-1 9") == ["approved: 9", "card-1@solo: -9, has 0, owes 5"]
    assert till("S-2 pay-in-full card-2 15")[0] == "declined: insufficient_funds"
    assert till("S-2 pay card-2 15") == ["approved: 4", "still open: 11", "card-2@solo: -4, has 0"]
