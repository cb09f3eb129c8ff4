"""A server that plays prepared answers in the place of a node or a proxy, and records its requests."""

import contextlib
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, NamedTuple
from urllib.parse import parse_qsl

Json = dict[str, Any]


class Seen(NamedTuple):
    path: str
    query: dict[str, str]
    id: str
    sent_ms: int


class FakeNode(ThreadingHTTPServer):
    """Each answer has the fields of those in answers.json, and may have `headers`, or `hangs`. The last one repeats."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.play([])
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def play(self, answers: list[Json]) -> None:
        self.answers = list(answers)
        self.seen: list[Seen] = []
        self.lead_ms = 0
        # A driver makes a new client for each new address.
        self.prefix = f"/{time.monotonic_ns()}"
        self.url = f"http://127.0.0.1:{self.server_port}{self.prefix}"


class Handler(BaseHTTPRequestHandler):
    server: FakeNode

    def do_GET(self) -> None:
        node = self.server
        request = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "{}")
        path, _, query = self.path.removeprefix(node.prefix).partition("?")
        if path == "/readyz":
            return self.respond({"status": 200, "body": "ready"})
        if path == "/v1/transfers" and not request:
            return self.respond({"status": 403, "body": "No searches."})

        id = request.get("transfers", [request])[0].get("id", "")
        node.seen.append(Seen(path, dict(parse_qsl(query)), id, int(self.headers.get("Paxbank-Sent", 0))))
        answer = node.answers.pop(0) if len(node.answers) > 1 else node.answers[0]
        if isinstance(body := answer["body"], dict) and "outcome" in body and "error" not in body:
            body = body | {"id": id}
            answer = answer | {"body": {"outcomes": [body]} if "transfers" in request else body}

        with contextlib.suppress(OSError):
            if answer.get("hangs"):
                self.rfile.read()
            elif answer["status"]:
                self.respond(answer)

    do_POST = do_GET

    def respond(self, answer: Json) -> None:
        body = answer["body"] if isinstance(answer["body"], str) else json.dumps(answer["body"])
        headers = {"Connection": "close", "Content-Length": len(body), **answer.get("headers", {})}
        if body == "ready" or "next_step" in body:
            headers["Paxbank-Time"] = time.time_ns() // 10**6 + self.server.lead_ms

        self.send_response_only(answer["status"])
        for name, value in headers.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(body.encode())
