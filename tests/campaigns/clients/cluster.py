"""Real nodes on loopback: a head office with two invited shops and TLS, and a single node without TLS."""

import contextlib
import os
import socket
import socketserver
import subprocess
import threading
import time
from pathlib import Path

PAXBANK = os.environ["PAXBANK"]
SHOPS = ("north", "south")
PATIENCE = 60


def reserve_port(reservations: contextlib.ExitStack) -> int:
    """Returns a port on which a node can listen, and which the kernel gives to nobody else while that node is down."""
    holder = reservations.enter_context(socket.socket())
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return int(holder.getsockname()[1])


class Link(socketserver.ThreadingTCPServer):
    """Forwards connections to a port of head office while `is_up`."""

    daemon_threads = True

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target = target
        self.is_up = True
        self.sockets: list[socket.socket] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as upstream:
            self.sockets += [request, upstream]
            threading.Thread(target=self.copy, args=(upstream, request), daemon=True).start()
            self.copy(request, upstream)

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while self.is_up and (data := source.recv(65536)):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def cut(self) -> None:
        self.is_up = False
        while self.sockets:
            with contextlib.suppress(OSError):
                self.sockets.pop().shutdown(socket.SHUT_RDWR)


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.ca = str(folder / "keys/bank.pem")
        self.reservations = contextlib.ExitStack()
        self.client_port, self.http_port, self.peer_port = (
            {name: reserve_port(self.reservations) for name in ("hq", "solo", *SHOPS)} for _ in range(3)
        )
        self.unused_port = reserve_port(self.reservations)
        # The kernel accepts connections to this port, and nobody answers them.
        self.hung_port = self.reservations.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        self.links = {shop: Link(self.peer_port["hq"]) for shop in SHOPS}
        # A shop's HTTP server is also a client of head office, and through it of the other shop.
        self.client_link = Link(self.client_port["hq"])
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        self.run("certs new keys hq=127.0.0.1 --client admin")
        self.run("certs new other-keys hq=127.0.0.1")
        with open(self.folder / "keys/access.toml", "a") as access:
            access.write('debit = ["*@*"]\n')
        self.start_founder("solo", f"--opening {2**62} --http-listen 127.0.0.1:{self.http_port['solo']}")
        advertise = f"--client-advertise 127.0.0.1:{self.client_link.server_address[1]}"
        flags = f"--identity keys/hq.pem --access keys/access.toml --http-listen 127.0.0.1:{self.http_port['hq']}"
        self.start_founder("hq", f"--opening 10000000 {flags} {advertise}")
        self.until("unit EUR:2 --yes")
        self.run("members voters hq --deadline 60s")
        for shop in SHOPS:
            listen = (
                f"--client-listen 127.0.0.1:{self.client_port[shop]} --http-listen 127.0.0.1:{self.http_port[shop]}"
            )
            self.run(f"invite keys {shop} {listen} --peer hq=127.0.0.1:{self.links[shop].server_address[1]}")
            self.start_shop(shop)
        self.run("members add north south --deadline 60s")
        self.until("upgrade")
        rows = [f"sales@{shop},0\ncash@{shop},20000.00\n" for shop in SHOPS]
        (self.folder / "accounts.csv").write_text("".join(rows) + "card-0@hq,0\n")
        self.run("open accounts.csv --from hq --deadline 60s")
        self.settle()

    def start_founder(self, name: str, flags: str) -> None:
        listen = f"--peer-listen 127.0.0.1:{self.peer_port[name]} --client-listen 127.0.0.1:{self.client_port[name]}"
        self.spawn(name, f"--id {name} --store redb:{name} {listen} {flags}")

    def start_shop(self, shop: str) -> None:
        self.spawn(shop, f"--config {shop}.toml")

    def spawn(self, name: str, flags: str) -> None:
        with open(self.folder / f"{name}.log", "a") as log:
            self.nodes[name] = subprocess.Popen([PAXBANK, "node", *flags.split()], cwd=self.folder, stderr=log)

    def kill(self, name: str) -> None:
        self.nodes[name].kill()
        self.nodes[name].wait()

    def stop(self) -> None:
        for name in self.nodes:
            self.kill(name)
        self.reservations.close()

    def settings(self, name: str) -> dict[str, str]:
        """Returns the settings of a till at a node."""
        if name == "solo":
            return {"url": f"http://127.0.0.1:{self.http_port[name]}", "site": name}
        token = (self.folder / f"{name}.token").read_text().strip()
        return {"url": f"https://127.0.0.1:{self.http_port[name]}", "token": token, "ca": self.ca}

    def attempt(self, command: str, node: str) -> subprocess.CompletedProcess[str]:
        env = {"PAXBANK_NODES": f"127.0.0.1:{self.client_port[node]}", "PAXBANK_IDENTITY": "keys/admin.pem"}
        words = [PAXBANK, *command.split()]
        return subprocess.run(words, cwd=self.folder, env=os.environ | env, capture_output=True, text=True, check=False)

    def run(self, command: str) -> None:
        result = self.attempt(command, "hq")
        assert result.returncode == 0, result

    def until(self, command: str, node: str = "hq", prints: str = "") -> None:
        """Repeats a command until it succeeds, and has `prints` in its output without blanks."""
        end = time.monotonic() + PATIENCE
        while (result := self.attempt(command, node)).returncode or prints not in "".join(result.stdout.split()):
            assert time.monotonic() < end, result
            time.sleep(0.1)

    def settle(self) -> None:
        self.until("settle --output json", prints='"not_heard":[]')

    def disconnect(self, shop: str) -> None:
        self.links[shop].cut()
        self.client_link.cut()
        self.until("status --output json", shop, prints='"peers_up":[]')

    def reconnect(self, shop: str) -> None:
        self.links[shop].is_up = self.client_link.is_up = True
        self.settle()
