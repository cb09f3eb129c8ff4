"""Payments that continue at every node while the nodes are restarted."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import PATIENCE
from nodes import NAMES, Nodes

PAYEE = "takings@C"


def new_id() -> str:
    bits = time.time_ns() // 10**6 << 80 | random.getrandbits(80)
    return "".join("0123456789ABCDEFGHJKMNPQRSTVWXYZ"[bits >> shift & 31] for shift in range(125, -1, -5))


class Load:
    def __init__(self, nodes: Nodes, clients: list[Path]) -> None:
        self.nodes = nodes
        self.clients = clients
        self.ending = threading.Event()
        self.approved: dict[str, list[str]] = {name: [] for name in NAMES}
        """The ids that each node has approved."""

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with ThreadPoolExecutor() as threads:
            payers = [threads.submit(self.keep_paying, name) for name in NAMES]
            try:
                yield
            finally:
                self.ending.set()
                for payer in payers:
                    payer.result()

    def keep_paying(self, payer: str) -> None:
        for client in itertools.cycle(self.clients):
            if self.ending.wait(0.05):
                return
            self.pay(client, payer, new_id())

    def pay(self, client: Path, payer: str, id: str) -> None:
        """Repeats a payment until it is decided. The payer has enough, so only a restart can cause a refusal."""
        end = time.monotonic() + PATIENCE
        while True:
            status, result = self.nodes.attempt(client, f"transfer {payer} {PAYEE} 1 --id {id}")
            if status == 0:
                self.approved[payer].append(id)
                return
            if status == 1 and result["reason"]["code"] == "too_late":
                return
            assert status in (3, 4) and time.monotonic() < end, f"{client}: {result}"
            self.nodes.assert_running()

    def expect_progress(self) -> None:
        """Returns when each node has approved new payments of each client."""
        goals = {name: len(ids) + 2 * len(self.clients) for name, ids in self.approved.items()}
        self.nodes.wait_until(
            "all nodes approved payments", lambda: all(len(self.approved[name]) >= goals[name] for name in NAMES)
        )
