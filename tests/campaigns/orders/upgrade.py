"""Upgrades a retail chain node by node, takes a voter back, and restores a backup from before the upgrade.

    python3 tests/campaigns/orders/upgrade.py PROGRAM OLD     both are a paxbank with HTTP, and OLD is the last release

Nobody runs `paxbank upgrade`, so the voters must raise the format level for the shop's metadata by themselves (L12).
"""

import asyncio
import contextlib
import itertools
import json
import shutil
import ssl
import sys
import tempfile
from pathlib import Path

from cluster import HEAD_OFFICE, PATIENCE, SHOP, SITES, VOTERS, Cluster
from judge import read_export
from messages import BROKEN, Message, Pool
from orders import Json


class Upgrade:
    def __init__(self, cluster: Cluster, new: Path) -> None:
        self.cluster = cluster
        self.old = cluster.program
        self.new = new
        self.numbers = itertools.count()
        self.paid: dict[str, Json] = {}
        """The metadata of each approved sale, by its reference."""
        self.sold_by_shop: set[str] = set()

    async def run(self) -> None:
        await self.cluster.start()
        await self.cluster.run_until_done("export before.jsonl")
        self.cluster.program = self.new
        for stage in (self.update_voters, self.take_voter_back, self.update_shop, self.restore):
            await stage()
            await self.check_ledger()
            print(f"upgrade: {stage.__name__} passed, with {len(self.paid)} sales so far", flush=True)

    async def update_voters(self) -> None:
        for voter in VOTERS:
            await self.restart(voter)
            await self.wait_for_level()
            await self.sell_everywhere()

    async def take_voter_back(self) -> None:
        for program in (self.old, self.new):
            self.cluster.program = program
            await self.restart("west")
            await self.sell_everywhere()

    async def update_shop(self) -> None:
        await self.restart(SHOP)
        await self.sell_everywhere()
        await self.cluster.settle()

    async def restore(self) -> None:
        """Loses all voters, while the shop sells on. Their only backup is older than the upgrade."""
        for voter in VOTERS:
            self.cluster.kill(voter)
        # The voters' own sales are lost with them, because the backup lacks those.
        self.paid = {reference: self.paid[reference] for reference in self.sold_by_shop}
        assert await self.sell(SHOP, SHOP, {"cashier": "8"}) == 200

        await self.cluster.run(f"restore before.jsonl --continue --voters {','.join(VOTERS)} --out restored.jsonl")
        for voter in VOTERS:
            self.cluster.flags[voter] += f" --restored restored.jsonl --store redb:restored-{voter}"
            self.cluster.spawn(voter)
        await self.cluster.run_until_done(f"members replace {SHOP} --yes --deadline 60s")

        # The shop serves its tills again once it has replayed its sales.
        for site in SITES:
            assert await self.sell(site, site, {"cashier": "9"}) == 200

    async def restart(self, site: str) -> None:
        self.cluster.kill(site)
        self.cluster.spawn(site)
        await self.cluster.settle()

    async def wait_for_level(self) -> None:
        async with asyncio.timeout(PATIENCE):
            while any(node["level"] != 10 for node in (await self.cluster.run_until_done("status"))["nodes"].values()):
                await asyncio.sleep(0.2)

    async def sell_everywhere(self) -> None:
        """Sells at each site. Head office also passes a sale on to its home, which may run the other release."""
        for site, home in [*zip(SITES, SITES, strict=True), (HEAD_OFFICE, "west")]:
            assert await self.sell(site, home, {"cashier": "7"}) == 200, (site, home)

    async def sell(self, site: str, home: str, metadata: Json) -> int:
        """Repeats a sale until a site has decided or rejected it, and returns the HTTP status."""
        reference = f"R-{next(self.numbers)}"
        sale = {"from": f"card-1@{home}", "to": f"sales@{site}", "amount": 1, "reference": reference}
        body = json.dumps(sale | ({"metadata": metadata} if metadata else {})).encode()
        head = (
            f"POST /v1/transfers HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer {self.cluster.tokens[site]}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        )
        tls = ssl.create_default_context(cafile=self.cluster.folder / "keys/bank.pem")
        node = Pool(self.cluster.http_port[site], tls)

        async with asyncio.timeout(PATIENCE):
            while True:
                with contextlib.suppress(*BROKEN):
                    response = await node.exchange(Message(head.encode(), body))
                    if (status := int(response.head.split()[1])) < 500:
                        break
                await asyncio.sleep(0.2)

        if status == 200:
            self.paid[reference] = metadata
            if site == SHOP:
                self.sold_by_shop.add(reference)
        return status

    async def check_ledger(self) -> None:
        (self.cluster.folder / "chain.jsonl").unlink(missing_ok=True)
        sales = [entry for entry in read_export(await self.cluster.export()) if entry.payee.startswith("sales@")]
        assert len(sales) == len(self.paid) and {sale.reference: sale.metadata for sale in sales} == self.paid, sales


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    new, old = (Path(program).resolve() for program in sys.argv[1:])
    folder = Path(tempfile.mkdtemp(prefix="paxbank-upgrade-"))
    print(f"upgrade: after a failure, the logs stay in {folder}", flush=True)

    with asyncio.Runner() as runner, contextlib.closing(Cluster(old, folder)) as cluster:
        runner.run(Upgrade(cluster, new).run())
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
