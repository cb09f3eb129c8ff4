"""Takes a retail chain from release 0.9.0 to metadata: a rolling upgrade, a shop that stays behind, and a restore.

    python3 tests/campaigns/orders/upgrade.py PROGRAM OLD     both are a paxbank with HTTP, and OLD is release 0.9.0

At each stage, a sale with metadata is either stored with it, or rejected without being paid (rule R21).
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

    async def run(self) -> None:
        await self.cluster.start()
        self.cluster.program = self.new
        for stage in (self.update_voters, self.keep_old_shop, self.enable_metadata, self.restore):
            await stage()
            await self.check_ledger()
            print(f"upgrade: {stage.__name__} passed, with {len(self.paid)} sales so far", flush=True)

    async def update_voters(self) -> None:
        for voter in VOTERS:
            await self.expect_only_plain_sales()
            await self.restart(voter)

    async def keep_old_shop(self) -> None:
        await self.expect_failure("upgrade", f"{SHOP} runs an old version")
        await self.expect_only_plain_sales()

        file = "from,to,amount,reference,metadata.a\ncash@hq,sales@hq,1,F-1,\ncash@hq,sales@hq,1,F-2,b\n"
        (self.cluster.folder / "sales.csv").write_text(file)
        await self.expect_failure("run sales.csv", "Nothing was sent")

        # A voter can still go back, because no store has anything new.
        self.cluster.program = self.old
        await self.restart("west")
        self.cluster.program = self.new
        await self.restart("west")

    async def enable_metadata(self) -> None:
        await self.restart(SHOP)
        await self.expect_only_plain_sales()
        await self.cluster.settle()
        await self.cluster.run_until_done("export before.jsonl")

        assert (await self.cluster.run_until_done("upgrade"))["level"] == 10
        await self.cluster.settle()
        assert await self.sell(SHOP, SHOP, {"cashier": "7"}) == 200
        await self.cluster.settle()

        self.cluster.program = self.old
        listed = await self.cluster.run_until_done("payments --limit 1")
        assert listed["payments"][0]["reference"] == list(self.paid)[-1] and "cashier" not in str(listed), listed
        await self.expect_failure("chain", "use paxbank 0.15.0 or later")
        self.cluster.program = self.new

    async def restore(self) -> None:
        """Loses all voters, while the shop sells on. Their only backup is older than the upgrade."""
        for voter in VOTERS:
            self.cluster.kill(voter)
        assert await self.sell(SHOP, SHOP, {"cashier": "8"}) == 200

        await self.cluster.run(f"restore before.jsonl --continue --voters {','.join(VOTERS)} --out restored.jsonl")
        for voter in VOTERS:
            self.cluster.flags[voter] += f" --restored restored.jsonl --store redb:restored-{voter}"
            self.cluster.spawn(voter)
        await self.cluster.run_until_done(f"upgrade --without {SHOP}")
        await self.cluster.run_until_done(f"members replace {SHOP} --yes --deadline 60s")

        # The shop serves its tills again once it has replayed its sales.
        for site in SITES:
            assert await self.sell(site, site, {"cashier": "9"}) == 200

    async def restart(self, site: str) -> None:
        self.cluster.kill(site)
        self.cluster.spawn(site)
        await self.cluster.settle()

    async def expect_only_plain_sales(self) -> None:
        """Sells at each site. Head office also passes a sale on to its home, which may run the other release."""
        for site, home in [*zip(SITES, SITES, strict=True), (HEAD_OFFICE, "west")]:
            assert await self.sell(site, home, {}) == 200, (site, home)
            assert await self.sell(site, home, {"cashier": "7"}) in (400, 403), (site, home)

    async def expect_failure(self, command: str, reason: str) -> None:
        try:
            result = await self.cluster.run(command)
        except ChildProcessError as error:
            assert reason in str(error), error
        else:
            raise AssertionError(f"paxbank {command}: {result}")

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
