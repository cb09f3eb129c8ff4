"""Times the sales of one till at site B, for `benches/postgres`, and prints a line of JSON for each kind of customer.

Three sites are one round trip apart, and PostgreSQL is at another site than B. Relays on loopback delay all traffic
between the sites. The till keeps its connection, and makes one sale after the other, at its own node or in PostgreSQL.
"""

import argparse
import asyncio
import contextlib
import functools
import http.client
import json
import os
import socket
import statistics
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

HOST = "127.0.0.1"
SITES = "ABC"
CARDS_PER_HOME = 5000
START_SECONDS = 30


class Ports(NamedTuple):
    peer: int
    client: int


async def carry(source: asyncio.StreamReader, destination: asyncio.StreamWriter, delay: float) -> None:
    """Delivers each piece after `delay`, without holding up the pieces behind it."""
    loop = asyncio.get_running_loop()

    def deliver(piece: bytes) -> None:
        if not destination.is_closing():
            destination.write(piece)

    with contextlib.suppress(OSError):
        while piece := await source.read(1 << 16):
            loop.call_later(delay, deliver, piece)
    loop.call_later(delay, destination.close)


async def start_relay(port: int, round_trip: float) -> int:
    """Returns a port that leads to `port`, and is a round trip away from it."""

    async def connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            far_reader, far_writer = await asyncio.open_connection(HOST, port)
        except OSError:
            writer.close()
            return

        # Python 3.11 reports an error for each connection that is cancelled when the program ends.
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.gather(carry(reader, far_writer, round_trip / 2), carry(far_reader, writer, round_trip / 2))

    server = await asyncio.start_server(connect, HOST, 0)
    return int(server.sockets[0].getsockname()[1])


def reserve_port(cleanup: contextlib.ExitStack) -> int:
    """Returns a port that a node can listen on, and that no relay or connection gets meanwhile."""
    placeholder = cleanup.enter_context(socket.socket())
    placeholder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    placeholder.bind((HOST, 0))
    return int(placeholder.getsockname()[1])


@functools.cache
def cards_of(home: str) -> list[str]:
    return [f"card:{uuid.uuid4()}@{home}" for _ in range(CARDS_PER_HOME)]


@contextlib.contextmanager
def running_sites(
    program: Path, folder: Path, ports: dict[str, Ports], relays: dict[str, Ports], web: int
) -> Iterator[None]:
    """Runs a node for each site, and enters once all are ready. B serves HTTP on the port `web`."""
    balances = "".join(f'"{card}" = 1000000\n' for home in "AB" for card in cards_of(home))
    (folder / "genesis.toml").write_text(f'nodes = {json.dumps(list(SITES))}\n[accounts]\n"sales@B" = 0\n{balances}')

    with contextlib.ExitStack() as cleanup:
        log = cleanup.enter_context((folder / "nodes.log").open("w"))
        for site in SITES:
            flags = [
                *(f"--id={site}", "--genesis=genesis.toml", f"--store=redb:{folder / site}"),
                *(f"--peer-listen={HOST}:{ports[site].peer}", f"--client-listen={HOST}:{ports[site].client}"),
                f"--client-advertise={HOST}:{relays[site].client}",
                *(f"--peer={other}={HOST}:{relays[other].peer}" for other in SITES if other != site),
                *([f"--http-listen={HOST}:{web}"] if site == "B" else []),
            ]
            node = cleanup.enter_context(subprocess.Popen([program, "node", *flags], cwd=folder, stderr=log))
            cleanup.callback(node.kill)

        settle = [str(program), "settle", f"--nodes={HOST}:{ports['B'].client}", "--output=json"]
        end = time.monotonic() + START_SECONDS
        while json.loads(subprocess.run(settle, capture_output=True, check=False).stdout).get("not_heard") != []:
            if time.monotonic() > end:
                raise SystemExit(f"The nodes did not become ready:\n{(folder / 'nodes.log').read_text()}")
            time.sleep(0.1)
        yield


def time_sale(till: http.client.HTTPConnection, card: str, wait: str) -> float:
    """Makes a sale, and returns its duration in microseconds."""
    body = json.dumps({"from": card, "to": "sales", "amount": 1, "reference": str(uuid.uuid4())})
    headers = {"Content-Type": "application/json", "Paxbank-Till": "B"}

    began = time.perf_counter()
    till.request("POST", f"/v1/transfers?wait={wait}", body.encode(), headers)
    answer = json.load(till.getresponse())
    duration = time.perf_counter() - began

    if answer.get("outcome") != "approved":
        raise SystemExit(f"A sale was not approved: {answer}")
    return duration * 1e6


def time_postgres(script: Path, port: int, sales: int, folder: Path) -> list[float]:
    """Returns the duration of each run of a `pgbench` script in microseconds."""
    flags = ["--no-vacuum", "--protocol=prepared", "--log", f"--port={port}", f"--transactions={sales}"]
    subprocess.run(["pgbench", *flags, f"--file={script}"], cwd=folder, stdout=subprocess.DEVNULL, check=True)
    (log,) = folder.glob("pgbench_log.*")
    return [float(line.split()[2]) for line in log.read_text().splitlines()]


def print_rows(web: int, sales: int, postgres_p50: float) -> None:
    till = http.client.HTTPConnection(HOST, web)
    locals_, visitors = cards_of("B"), cards_of("A")[:sales]
    rows = [
        ("a local card", locals_[: 5 * sales], "local"),
        ("a card of another site, at its first visit", visitors, "local"),
        ("the same card again", visitors, "local"),
        ("a local card, settled by a quorum", locals_[:sales], "settled"),
    ]

    for row, (workload, cards, wait) in enumerate(rows):
        # No row pays for the settlement of the row before it.
        time_sale(till, locals_[-1], "settled")
        durations = [time_sale(till, card, wait) for card in cards]

        p50, p90 = statistics.median(durations), statistics.quantiles(durations, n=10, method="inclusive")[-1]
        print(json.dumps({"row": row, "workload": workload, "figures": [p50, p90, postgres_p50]}))


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="paxbank")
    parser.add_argument("script", type=Path, help="a sale for pgbench, whose server is on loopback at PGPORT")
    parser.add_argument("--sales", type=int, required=True, help="the number of sales in each slow row")
    parser.add_argument("--round-trip-ms", type=float, required=True)
    arguments = parser.parse_args()
    relay = functools.partial(start_relay, round_trip=arguments.round_trip_ms / 1000)

    with contextlib.ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        web = reserve_port(cleanup)
        ports = {site: Ports(reserve_port(cleanup), reserve_port(cleanup)) for site in SITES}
        relays = {site: Ports(await relay(own.peer), await relay(own.client)) for site, own in ports.items()}
        database = await relay(int(os.environ["PGPORT"]))

        def measure() -> None:
            theirs = time_postgres(arguments.script.resolve(), database, arguments.sales, folder)
            with running_sites(arguments.program.resolve(), folder, ports, relays, web):
                print_rows(web, arguments.sales, statistics.median(theirs))

        # This thread stays free for the relays.
        await asyncio.to_thread(measure)


if __name__ == "__main__":
    asyncio.run(main())
