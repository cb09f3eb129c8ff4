"""Checks that what a till is told about an order is true and final, against real nodes under faults."""

import argparse
import asyncio
import contextlib
import itertools
import logging
import shutil
import signal
import ssl
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path
from random import Random

from cluster import HEAD_OFFICE, PATIENCE, SITES, VOTERS, Cluster
from desk import Desk
from faults import FAULTS
from judge import Entry, judge, read_export
from messages import Pool
from proxy import Proxy
from report import missing_situations, report
from till import Journal, Till

from clients import Client, Driver, HttpClient, PackageClient

HERE = Path(__file__).parent
SURPLUS_MAX = 5000


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="a paxbank with HTTP")
    parser.add_argument("--orders", type=int, default=1000, help="the least number of orders (default: 1000)")
    parser.add_argument("--tills", type=int, default=4, help="tills for each site and kind of client (default: 4)")
    parser.add_argument("--seed", type=int, default=1, help="determines the faults, but not their timing (default: 1)")
    parser.add_argument("--python", type=Path, help="adds tills that use the package, which this interpreter has")
    parser.add_argument("--typescript", type=Path, help="adds tills that use the package, with this built entry file")
    parser.add_argument("--old-node", action="store_true", help="send no `give_up`, metadata or `from` of a refund")
    parser.add_argument("--old-packages", action="store_true", help="expect no ids and no giving up of the packages")
    parser.add_argument("--one-address", action="store_true", help="expect no failover of the packages")
    return parser.parse_args()


class Campaign:
    def __init__(self, options: argparse.Namespace, cluster: Cluster) -> None:
        self.options = options
        self.cluster = cluster
        self.random = Random(options.seed)
        self.journal = Journal()
        self.faults: Counter[str] = Counter()
        self.drivers: dict[str, Driver] = {}
        self.proxies: list[Proxy] = []
        self.is_open = True

    async def run(self) -> list[Entry]:
        """Sells under faults, and returns the ledger without the opening balances."""
        await self.cluster.start()
        await self.start_drivers()
        desk = Desk(self.cluster, self.random)
        tills = [till for site in SITES for till in await self.connect_tills(site, desk)]

        async with asyncio.TaskGroup() as tasks:
            readers = [tasks.create_task(driver.read_results()) for driver in self.drivers.values()]
            selling = [tasks.create_task(self.keep_selling(till)) for till in tills]
            await self.cause_faults()
            self.is_open = False
            await asyncio.wait_for(asyncio.wait(selling), 4 * PATIENCE)
            for reader in readers:
                reader.cancel()

        await self.outlast_attempts()
        return [entry for entry in read_export(await self.cluster.export()) if entry.payer != HEAD_OFFICE]

    async def start_drivers(self) -> None:
        if self.options.python:
            self.drivers["python"] = Driver()
            await self.drivers["python"].start(self.options.python, HERE / "driver.py")
        if self.options.typescript:
            self.drivers["typescript"] = Driver()
            await self.drivers["typescript"].start("node", HERE / "driver.mjs", self.options.typescript)

    async def connect_tills(self, site: str, desk: Desk) -> list[Till]:
        token = self.cluster.tokens[site]
        is_current = not self.options.old_node

        def tills(name: str, client: Client, count: int, is_client_current: bool = True) -> list[Till]:
            are_both_current = is_current and is_client_current
            features = {"can_give_up": are_both_current, "sends_metadata": are_both_current, "names_payer": is_current}
            return [Till(name, site, client, desk, self.journal, self.random, **features)] * count

        connected = []
        for name, sends_ids in ("references", False), ("ids", True):
            proxy = await self.start_proxy(site, reorders=sends_ids)
            connected += tills(name, HttpClient(proxy, token, self.random, sends_ids), self.options.tills)

        is_old = self.options.old_packages
        failing_over = 0 if is_old or self.options.one_address else self.options.tills // 2
        for name, driver in self.drivers.items():
            nodes = [site, *(voter for voter in VOTERS if voter != site)]
            proxies = [await self.start_proxy(node, reorders=not is_old) for node in nodes]
            alone = PackageClient(proxies[:1], token, driver, is_old)
            connected += tills(name, alone, self.options.tills - failing_over, not is_old)
            connected += tills(f"{name} with failover", PackageClient(proxies, token, driver, is_old), failing_over)
        return connected

    async def start_proxy(self, site: str, reorders: bool) -> Proxy:
        tls = ssl.create_default_context(cafile=self.cluster.folder / "keys/bank.pem")
        proxy = Proxy(Pool(self.cluster.http_port[site], tls), self.random, self.faults, reorders)
        self.proxies.append(proxy)
        await proxy.listen()
        return proxy

    async def keep_selling(self, till: Till) -> None:
        while self.is_open:
            await till.serve_customer()

    async def cause_faults(self) -> None:
        """Causes one fault at a time, until each has occurred and there are enough orders."""
        random = Random(self.options.seed)
        for count, fault in enumerate(itertools.cycle(FAULTS)):
            await self.await_orders(random.randrange(20, 250))
            # Some orders need all sites at once, so a decision is only promised when the faults stop.
            while self.journal.longest_wait() > PATIENCE / 4:
                await asyncio.sleep(0.05)

            is_stuck = any(order.told is None for order in self.journal.orders)
            if is_stuck or (count >= len(FAULTS) and self.has_enough_orders()):
                return

            await fault(self.cluster, random, random.choice([0.3, 0.6, 1.2, 2.5]))
            self.faults[fault.__name__] += 1

    async def await_orders(self, count: int) -> None:
        """Measures the time between faults in orders, so that the cluster also recovers on a slow machine."""
        goal = len(self.journal.orders) + count
        while (done := len(self.journal.orders)) < goal:
            async with asyncio.timeout(PATIENCE):
                while len(self.journal.orders) == done:
                    await asyncio.sleep(0.05)
                    self.cluster.assert_running()

    def has_enough_orders(self) -> bool:
        """A short run may miss a situation by chance, and then continues."""
        surplus = len(self.journal.orders) - self.options.orders
        return surplus >= SURPLUS_MAX or (surplus >= 0 and not missing_situations(self.journal.orders))

    async def outlast_attempts(self) -> None:
        """Waits until no attempt can pay any more."""
        async with asyncio.timeout(PATIENCE):
            while any(proxy.in_flight for proxy in self.proxies):
                await asyncio.sleep(0.1)


def main() -> int:
    options = parse_arguments()
    began = time.monotonic()
    folder = Path(tempfile.mkdtemp(prefix="paxbank-orders-"))
    print(f"orders: seed {options.seed}; after a failure, the logs and the chain stay in {folder}", flush=True)
    logging.basicConfig(filename=folder / "attempts.log", level=logging.INFO, format="%(asctime)s %(message)s")
    signal.signal(signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT))

    # The cluster closes before the event loop, or its nodes would keep reconnecting to links that are shutting down.
    with asyncio.Runner() as runner, contextlib.closing(Cluster(options.program.resolve(), folder)) as cluster:
        campaign = Campaign(options, cluster)
        ledger = runner.run(campaign.run())

    orders = campaign.journal.orders
    if not report(orders, judge(orders, ledger), campaign.faults, time.monotonic() - began):
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
