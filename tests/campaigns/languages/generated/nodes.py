"""Three real nodes with TLS, and a proxy that applies a fault to each request for the first of them."""

import contextlib
import http.client
import json
import os
import socket
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, NamedTuple, Self

PAXBANK = os.environ["PAXBANK"]
PATIENCE = 120
SITES = "ABC"
# The node that a test can add to the others.
NEWCOMER = "D"
PORTS = ["peer", "client", "http"]

ACCESS = """[client.web]
read = ["*@*"]
debit = ["*@*"]
open = ["*@*"]
schedule = ["*@*"]
may = ["settle", "members", "supply", "freeze"]
"""

Json = dict[str, Any]


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.reservations = contextlib.ExitStack()
        self.ports = {(site, use): self.reserve_port() for site in SITES + NEWCOMER for use in PORTS}
        self.url = f"https://127.0.0.1:{self.ports['A', 'http']}"
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

        hosts = " ".join(f"{site}=127.0.0.1" for site in SITES + NEWCOMER)
        self.run(f"certs new keys {hosts} --client web")
        self.run(f"certs new other-keys {hosts}")
        (folder / "keys/access.toml").write_text(ACCESS)
        self.run("certs token keys web")
        self.token = (folder / "keys/web.token").read_text().strip()
        self.ca = str(folder / "keys/bank.pem")

    def __enter__(self) -> Self:
        for site in SITES:
            self.start(site)
        return self

    def __exit__(self, *_: object) -> None:
        for site in self.nodes:
            self.kill(site)
        self.reservations.close()

    def reserve_port(self) -> int:
        """Returns a port on which a node can listen, and which nobody else gets while that node is down."""
        holder = self.reservations.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return int(holder.getsockname()[1])

    def run(self, command: str) -> None:
        subprocess.run([PAXBANK, *command.split()], cwd=self.folder, check=True, capture_output=True)

    def start(self, site: str) -> None:
        flags = f"--id {site} --founders {','.join(SITES)} --opening {10**17}"
        flags += f" --identity keys/{site}.pem --access keys/access.toml"
        for use in PORTS:
            flags += f" --{use}-listen 127.0.0.1:{self.ports[site, use]}"
        for peer in SITES.replace(site, ""):
            flags += f" --peer {peer}=127.0.0.1:{self.ports[peer, 'peer']}"
        with open(self.folder / f"{site}.log", "a") as log:
            self.nodes[site] = subprocess.Popen([PAXBANK, "node", *flags.split()], cwd=self.folder, stderr=log)

    def kill(self, site: str) -> None:
        self.nodes[site].kill()
        self.nodes[site].wait()

    def connect(self) -> http.client.HTTPSConnection:
        context = ssl.create_default_context(cafile=self.ca)
        return http.client.HTTPSConnection("127.0.0.1", self.ports["A", "http"], context=context, timeout=PATIENCE)

    def call(self, path: str, body: Json | None = None) -> Json:
        """Repeats a request until its answer is settled and final."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        end = time.monotonic() + PATIENCE
        while True:
            with contextlib.suppress(OSError), contextlib.closing(self.connect()) as node:
                node.request("POST" if body else "GET", path, body and json.dumps(body), headers)
                response = node.getresponse()
                answer: Json = json.loads(response.read())
                assert response.status not in (400, 401, 403), answer
                if response.status in (200, 409):
                    return answer
            assert time.monotonic() < end, path
            time.sleep(0.1)


class Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    body: bytes


class Response(NamedTuple):
    status: int
    content_type: str
    body: bytes

    @classmethod
    def of(cls, status: int, answer: Any) -> Self:
        """Returns a text as a web page, and any other answer as JSON."""
        if isinstance(answer, str):
            return cls(status, "text/html", answer.encode())
        return cls(status, "application/json", json.dumps(answer).encode())


class Proxy(ThreadingHTTPServer):
    """Keeps connections open, as real proxies do, and applies the next of its `faults` to each request.

    None      forwards the request
    "lose"    forwards it, and closes the connection instead of answering
    "hang"    forwards it, and never answers
    "cut"     forwards it, and closes the connection in the middle of the answer
    "stall"   forwards it, and never sends the second half of the answer
    "delay"   puts it into `delayed`, and never answers
    "restart" forwards it, and kills and restarts the node without waiting for the answer
    {"add"}   forwards it, and adds these fields to the answer and to each object in it
    {"set"}   forwards it, and replaces these fields of the answer
    {"body"}  answers with this body and `status`, or closes the connection if the status is 0
    Response  answers with this response
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.cluster = cluster
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults: list[Any] = []
        self.requests: list[Request] = []
        self.delayed: list[Request] = []
        self.is_hanging = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    @property
    def bodies(self) -> list[Json]:
        return [json.loads(request.body or "{}") for request in self.requests]

    def forward(self, request: Request, restarts: bool = False) -> Response:
        with contextlib.closing(self.cluster.connect()) as node:
            node.request(request.method, request.path, request.body or None, request.headers)
            if restarts:
                self.cluster.kill("A")
                self.cluster.start("A")
            response = node.getresponse()
            return Response(response.status, response.headers["Content-Type"], response.read())


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Proxy

    def do_GET(self) -> None:
        proxy = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        kept = ("accept", "authorization", "content-type", "paxbank-till")
        headers = {name: value for name, value in self.headers.items() if name.lower() in kept}
        # `self.path` would have only one of several leading slashes.
        request = Request(self.command, self.requestline.split()[1], headers, body)
        proxy.requests.append(request)
        fault = proxy.faults.pop(0) if proxy.faults else None

        self.close_connection = True
        with contextlib.suppress(OSError, http.client.HTTPException):
            match fault:
                case {"status": 0}:
                    pass
                case {"status": status, "body": answer}:
                    self.respond(Response.of(status, answer))
                case Response():
                    self.respond(fault)
                case "delay":
                    proxy.delayed.append(request)
                    self.hang()
                case _:
                    self.pass_on(fault, proxy.forward(request, restarts=fault == "restart"))

    do_POST = do_GET

    def pass_on(self, fault: Any, response: Response) -> None:
        match fault:
            case None:
                self.respond(response)
            case "hang":
                self.hang()
            case "cut":
                self.send(response, len(response.body) // 2)
            case "stall":
                self.send(response, len(response.body) // 2)
                self.hang()
            case {"add": fields}:
                answer = json.loads(response.body, object_hook=lambda inner: inner | fields)
                self.respond(Response.of(response.status, answer))
            case {"set": fields}:
                self.respond(Response.of(response.status, json.loads(response.body) | fields))

    def hang(self) -> None:
        """Waits until the client closes the connection."""
        self.server.is_hanging.set()
        self.rfile.read()

    def respond(self, response: Response) -> None:
        self.send(response, len(response.body))
        self.close_connection = False

    def send(self, response: Response, length: int) -> None:
        """Sends the headers of a response, and this many bytes of its body."""
        self.send_response_only(response.status)
        self.send_header("Content-Type", response.content_type)
        self.send_header("Content-Length", str(len(response.body)))
        self.end_headers()
        self.wfile.write(response.body[:length])
