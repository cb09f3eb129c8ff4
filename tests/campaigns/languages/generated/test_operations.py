"""Calls every operation of the simple document from the generated clients for Go and Java."""

import re
import shutil
from pathlib import Path

import pytest
from conftest import Example
from nodes import NEWCOMER, Cluster, Json, Proxy, Request

RESULTS = """\
replaced: true
added: true
removed: true
heir: A
upgraded: true
rule: card-*
end: approved
refill: approved
state: frozen
successor: approved
outcome: 100
found: Müller-1
too late to cancel: approved
batch: 7
refund: 10
released: approved
held: 30
charged: 3
supply: 400000000000000000
block: true
blocks: true
log: A
balance: 80
accounts: 2
debts: 0
entries: 80
statement: 80
statement.csv: true
report: 1
accounts.csv: true
report.csv: true
journal.csv: true
journal.hledger: true
payments: 10
totals: 90
turnover: 10
payments.csv: true
status: ready
rights: web
messages: true
document: true
live: alive
ready: ready
caught up: ready
caught up or alone: ready
metrics: true
voters: true
"""


def uncalled_operations(document: Json, requests: list[Request]) -> dict[str, Json]:
    """Returns the operations of the document that none of the requests has called, by their ids."""
    calls = [f"{request.method.lower()} {request.path.partition('?')[0]}" for request in requests]
    uncalled = {}
    for path, item in document["paths"].items():
        route = "[^/]+".join(map(re.escape, re.split(r"\{\w+\}", path)))
        for method, operation in item.items():
            if not any(re.fullmatch(f"{method} {route}", call) for call in calls):
                uncalled[operation["operationId"]] = operation
    return uncalled


def test_every_operation_works_except_for_the_streams(example: Example, tmp_path: Path) -> None:
    if not example.language.operations:
        pytest.skip("only Go and Java have such a program")

    with Cluster(tmp_path) as cluster, Proxy(cluster) as proxy:
        # The other nodes must know the first store of C, so that they can replace it.
        cluster.call("/v1/transfers?wait=settled", {"from": "C", "to": "A", "amount": 1, "reference": "first"})
        cluster.kill("C")
        shutil.rmtree(tmp_path / "C")
        cluster.start("C")
        cluster.start(NEWCOMER)
        document = cluster.call("/openapi.json?simple=true")

        assert example.shell(example.language.operations, PAXBANK_URL=proxy.url, PAXBANK_TOKEN=cluster.token) == RESULTS

    uncalled = uncalled_operations(document, proxy.requests)
    assert sorted(uncalled) == ["follow_account", "follow_blocks"], "each new operation needs a call in `routes`"
    assert all("plain HTTP" in stream["description"] for stream in uncalled.values())
