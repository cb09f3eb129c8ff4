"""The service desk, which issues and replaces cards at any voter."""

import asyncio
import contextlib
import itertools
import json
import ssl
from random import Random

from cluster import DESK, PATIENCE, VOTERS, Cluster
from messages import BROKEN, Message, Pool
from orders import Json, new_number


class Desk:
    def __init__(self, cluster: Cluster, random: Random) -> None:
        tls = ssl.create_default_context(cafile=cluster.folder / "keys/bank.pem")
        self.pools = [Pool(cluster.http_port[voter], tls) for voter in VOTERS]
        self.token = cluster.tokens[DESK]
        self.random = random
        self.numbers = itertools.count()

    async def issue(self, home: str) -> str:
        """Opens a card and a blank one that can replace it. Returns the first."""
        card = f"card-own{next(self.numbers)}@{home}"
        bodies = [{"account": account, "reference": "issued"} for account in (card, new_number(card))]
        await asyncio.gather(*(self.post("accounts?wait=settled", body) for body in bodies))
        return card

    async def replace(self, card: str) -> None:
        body = {"to": new_number(card), "at": self.random.choice(VOTERS), "reference": "lost"}
        await self.post(f"accounts/{card}/replace", body)

    async def post(self, path: str, fields: Json) -> None:
        """Repeats a request until it is approved."""
        body = json.dumps(fields).encode()
        head = (
            f"POST /v1/{path} HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer {self.token}\r\n"
            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
        )

        async with asyncio.timeout(2 * PATIENCE):
            while True:
                with contextlib.suppress(*BROKEN):
                    response = await self.random.choice(self.pools).exchange(Message(head.encode(), body))
                    answer = json.loads(response.body)
                    if answer.get("outcome") == "approved":
                        return
                    assert answer.get("next_step") != "person" and int(response.head.split()[1]) not in (400, 403), f"{path} {fields}: {response}"
                await asyncio.sleep(0.2)
