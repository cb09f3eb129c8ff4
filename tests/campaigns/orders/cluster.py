"""Real nodes on loopback, with TLS and tokens: three voters and an invited shop, joined by links that can fail."""

import asyncio
import contextlib
import json
import os
import socket
import subprocess
import time
from pathlib import Path

from orders import Json

HEAD_OFFICE = "hq"
VOTERS = (HEAD_OFFICE, "east", "west")
SHOP = "north"
SITES = (*VOTERS, SHOP)
DESK = "desk"
"""The client that issues and replaces cards."""
CARDS = {site: [f"card-{number}@{site}" for number in range(40)] for site in SITES}
PATIENCE = 120
"""Seconds after which a cluster without faults must have done what it was asked."""


def reserve_port(reservations: contextlib.ExitStack) -> int:
    """Returns a port on which a node can listen, and which the kernel gives to nobody else while that node is down."""
    holder = reservations.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])


class Link:
    """Forwards connections to a port. While the link is down it holds back all data, as TCP does in a partition."""

    def __init__(self, port: int, *ends: str) -> None:
        self.port = port
        self.ends = ends
        self.up = asyncio.Event()
        self.up.set()
        self.writers: dict[asyncio.StreamReader, asyncio.StreamWriter] = {}

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            node_reader, node_writer = await asyncio.open_connection("127.0.0.1", self.port)
            await asyncio.gather(self.copy(reader, node_writer), self.copy(node_reader, writer))

    async def copy(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
        self.writers[source] = sink
        with contextlib.closing(sink), contextlib.suppress(OSError):
            while data := await source.read(65536):
                await self.up.wait()
                sink.write(data)
                await sink.drain()
        del self.writers[source]

    def reset(self) -> None:
        """Closes all connections, and so loses the data that was held back."""
        for writer in self.writers.values():
            writer.transport.abort()


class Cluster:
    def __init__(self, program: Path, folder: Path) -> None:
        self.program = program
        self.folder = folder
        self.reservations = contextlib.ExitStack()
        self.peer_port = {site: reserve_port(self.reservations) for site in SITES}
        self.client_port = {site: reserve_port(self.reservations) for site in SITES}
        self.http_port = {site: reserve_port(self.reservations) for site in SITES}
        self.links: list[Link] = []
        self.listeners: list[asyncio.Server] = []
        self.tokens: dict[str, str] = {}
        self.flags: dict[str, str] = {}
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

    async def start(self) -> None:
        await self.run("certs new keys --client admin " + " ".join(f"{voter}=127.0.0.1" for voter in VOTERS))
        await self.grant_permissions()
        for voter in VOTERS:
            await self.start_voter(voter)
        await self.run_until_done("members voters " + " ".join(VOTERS))

        await self.run(f"invite keys {SHOP} --daily {10**10} --entries {10**8} {await self.addresses(SHOP)}")
        self.tokens[SHOP] = (self.folder / f"{SHOP}.token").read_text().strip()
        self.flags[SHOP] = f"--config {SHOP}.toml"
        self.spawn(SHOP)
        await self.run_until_done(f"members add {SHOP}")
        await self.run_until_done("upgrade")

        rows = [f"sales@{site},0\ncash@{site},{10**9}\n" for site in SITES]
        rows += [f"{card},40\n" for site in SITES for card in CARDS[site]]
        (self.folder / "accounts.csv").write_text("".join(rows))
        await self.run_until_done(f"open accounts.csv --from {HEAD_OFFICE}")
        await self.settle()

    async def grant_permissions(self) -> None:
        """Gives each voter a client. That of head office is a web shop, whose orders go to the payer's home."""
        access = self.folder / "keys/access.toml"
        lines = [access.read_text(), 'debit = ["*@*"]']
        for site in VOTERS:
            token = await self.run("certs token")
            self.tokens[site] = token["token"]
            lines.append(f"[client.till-{site}]")
            if site != HEAD_OFFICE:
                lines += [f'at = "{site}"', "till = true"]
            lines += [f'debit = ["card-*@*", "sales@{site}", "cash@{site}"]', f'tokens = ["{token["fingerprint"]}"]']

        token = await self.run("certs token")
        self.tokens[DESK] = token["token"]
        lines += [f"[client.{DESK}]", f'tokens = ["{token["fingerprint"]}"]']
        lines += [f'{permission} = ["card-*@*"]' for permission in ("open", "freeze", "debit")]
        access.write_text("\n".join(lines) + "\n")

    async def start_voter(self, site: str) -> None:
        # The HTTP servers of other nodes reach this one as clients, so a partition must cut that way too.
        advertised = await self.add_link(self.client_port[site], site)
        self.flags[site] = (
            f"--id {site} --opening {10**10} --identity keys/{site}.pem --access keys/access.toml "
            f"--peer-listen 127.0.0.1:{self.peer_port[site]} --client-advertise {advertised} "
        ) + await self.addresses(site)
        self.spawn(site)

    async def addresses(self, site: str) -> str:
        """Returns the flags with a site's own addresses, and with new links to the voters."""
        flags = f"--client-listen 127.0.0.1:{self.client_port[site]} --http-listen 127.0.0.1:{self.http_port[site]}"
        for voter in VOTERS:
            if voter != site:
                flags += f" --peer {voter}={await self.add_link(self.peer_port[voter], site, voter)}"
        return flags

    async def add_link(self, port: int, *ends: str) -> str:
        link = Link(port, *ends)
        self.links.append(link)
        server = await asyncio.start_server(link.serve, "127.0.0.1", 0)
        self.listeners.append(server)
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    def spawn(self, site: str) -> None:
        with open(self.folder / f"{site}.log", "a") as log:
            words = [str(self.program), "node", *self.flags[site].split()]
            environment = {"PAXBANK_HTTP_THREADS": "3", **os.environ}
            self.nodes[site] = subprocess.Popen(words, cwd=self.folder, env=environment, stdout=log, stderr=log)

    def kill(self, site: str) -> None:
        self.nodes[site].kill()
        self.nodes[site].wait()

    def close(self) -> None:
        for listener in self.listeners:
            listener.close()
        for site in self.nodes:
            self.kill(site)
        self.reservations.close()

    def assert_running(self) -> None:
        for site, node in self.nodes.items():
            assert node.poll() is None, f"{site} has ended by itself with the status {node.returncode}"

    async def settle(self) -> None:
        """Returns when the chain has all that any site has approved."""
        async with asyncio.timeout(PATIENCE):
            while (await self.run_until_done("settle"))["not_heard"]:
                await asyncio.sleep(0.2)

    async def export(self) -> list[str]:
        """Returns the lines of the chain, after all nodes have been found to agree on it."""
        await self.settle()
        await self.run_until_done("verify")
        await self.run_until_done("export chain.jsonl")
        return (self.folder / "chain.jsonl").read_text().splitlines()

    async def run(self, command: str) -> Json:
        """Runs `paxbank` as the administrator, and returns its result."""
        admin = {"PAXBANK_NODES": f"127.0.0.1:{self.client_port[HEAD_OFFICE]}", "PAXBANK_IDENTITY": "keys/admin.pem"}
        words = [*command.split(), "--output", "json"]
        process = await asyncio.create_subprocess_exec(
            self.program, *words, cwd=self.folder, env=os.environ | admin, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        output, errors = await process.communicate()
        if process.returncode:
            raise ChildProcessError(f"paxbank {command}: {output.decode()}{errors.decode()}")
        return dict(json.loads(output))

    async def run_until_done(self, command: str) -> Json:
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            self.assert_running()
            with contextlib.suppress(ChildProcessError):
                return await self.run(command)
            await asyncio.sleep(0.2)
        return await self.run(command)
