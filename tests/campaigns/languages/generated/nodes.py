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
from typing import Any, NamedTuple

PAXBANK = os.environ["PAXBANK"]
PATIENCE = 120
SITES = "ABC"

Json = dict[str, Any]


class Cluster:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.reservations = contextlib.ExitStack()
        self.ports = {(site, use): self.reserve_port() for site in SITES for use in ("peer", "client", "http")}
        self.url = f"https://127.0.0.1:{self.ports['A', 'http']}"
        self.nodes: dict[str, subprocess.Popen[bytes]] = {}

        hosts = " ".join(f"{site}=127.0.0.1" for site in SITES)
        self.run(f"certs new keys {hosts} --client web")
        self.run(f"certs new other-keys {hosts}")
        (folder / "keys/access.toml").write_text('[client.web]\nread = ["*@*"]\ndebit = ["*@*"]\nopen = ["*@*"]\n')
        self.run("certs token keys web")
        self.token = (folder / "keys/web.token").read_text().strip()
        self.ca = str(folder / "keys/bank.pem")

    def reserve_port(self) -> int:
        """Returns a port on which a node can listen, and which nobody else gets while that node is down."""
        holder = self.reservations.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return int(holder.getsockname()[1])

    def run(self, command: str) -> None:
        subprocess.run([PAXBANK, *command.split()], cwd=self.folder, check=True, capture_output=True)

    def start(self, site: str) -> None:
        flags = f"--id {site} --opening {10**17} --identity keys/{site}.pem --access keys/access.toml"
        for use in "peer", "client", "http":
            flags += f" --{use}-listen 127.0.0.1:{self.ports[site, use]}"
        for peer in SITES.replace(site, ""):
            flags += f" --peer {peer}=127.0.0.1:{self.ports[peer, 'peer']}"
        with open(self.folder / f"{site}.log", "a") as log:
            self.nodes[site] = subprocess.Popen([PAXBANK, "node", *flags.split()], cwd=self.folder, stderr=log)

    def kill(self, site: str) -> None:
        self.nodes[site].kill()
        self.nodes[site].wait()

    def stop(self) -> None:
        for site in self.nodes:
            self.kill(site)
        self.reservations.close()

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


class Proxy(ThreadingHTTPServer):
    """Keeps connections open, as real proxies do, and applies the next of its `faults` to each request.

    None      forwards the request
    "lose"    forwards it, and closes the connection instead of answering
    "hang"    forwards it, and never answers
    "delay"   puts it into `delayed`, and never answers
    "restart" forwards it, and kills and restarts the node without waiting for the answer
    {"add"}   forwards it, and adds these fields to the answer and to each object in it
    {"set"}   forwards it, and replaces these fields of the answer
    {"body"}  answers with this body and `status`, or closes the connection if the status is 0
    """

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.cluster = cluster
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults: list[Any] = []
        self.bodies: list[Json] = []
        self.delayed: list[Request] = []
        self.is_hanging = threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def forward(self, request: Request, restarts: bool = False) -> tuple[int, Json]:
        with contextlib.closing(self.cluster.connect()) as node:
            node.request(request.method, request.path, request.body or None, request.headers)
            if restarts:
                self.cluster.kill("A")
                self.cluster.start("A")
            response = node.getresponse()
            return response.status, json.loads(response.read())


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Proxy

    def do_GET(self) -> None:
        proxy = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        kept = ("authorization", "content-type")
        headers = {name: value for name, value in self.headers.items() if name.lower() in kept}
        request = Request(self.command, self.path, headers, body)
        proxy.bodies.append(json.loads(body or "{}"))
        fault = proxy.faults.pop(0) if proxy.faults else None

        self.close_connection = True
        with contextlib.suppress(OSError, http.client.HTTPException):
            match fault:
                case {"status": 0}:
                    pass
                case {"status": status, "body": answer}:
                    self.respond(status, answer)
                case "delay":
                    proxy.delayed.append(request)
                    self.hang()
                case _:
                    self.pass_on(fault, *proxy.forward(request, restarts=fault == "restart"))

    do_POST = do_GET

    def pass_on(self, fault: Any, status: int, answer: Json) -> None:
        match fault:
            case None:
                self.respond(status, answer)
            case "hang":
                self.hang()
            case {"add": fields}:
                self.respond(status, json.loads(json.dumps(answer), object_hook=lambda inner: inner | fields))
            case {"set": fields}:
                self.respond(status, answer | fields)

    def hang(self) -> None:
        """Waits until the client closes the connection."""
        self.server.is_hanging.set()
        self.rfile.read()

    def respond(self, status: int, answer: Any) -> None:
        is_text = isinstance(answer, str)
        body = (answer if is_text else json.dumps(answer)).encode()
        self.send_response_only(status)
        self.send_header("Content-Type", "text/html" if is_text else "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
        self.close_connection = False
