"""The settings of a client, and the HTTP requests that follow from them."""

import base64
import contextlib
import ipaddress
import json
import os
import ssl
import threading
import time
from pathlib import Path
from typing import Any, TypedDict

import httpx

from ._models import Json


class Settings(TypedDict, total=False):
    token: str | None
    """The bearer token. The default is `PAXBANK_TOKEN`, or the content of the file `PAXBANK_TOKEN_FILE`."""
    ca: str | os.PathLike[str] | None
    """The path of the CA certificate, `bank.pem`. The default is `PAXBANK_CA`."""
    site: str | None
    """The site of a till, unless its token names the site. The default is `PAXBANK_TILL`."""
    timeout: float
    """Seconds to wait for the response to one attempt. The default is 15."""
    deadline: float
    """Seconds that a whole call may take, with its retries. The default is 60."""
    transport: httpx.BaseTransport | httpx.AsyncBaseTransport | None
    """Replaces the network, for example with `httpx.MockTransport`. The client does not close it."""


def parse_url(text: str) -> httpx.URL:
    with contextlib.suppress(httpx.InvalidURL):
        url = httpx.URL(text)
        # An unescaped slash in a password would turn its beginning into the port.
        if url.scheme in ("http", "https") and url.host and not (url.query or url.fragment or "@" in url.path):
            return url
    # The text may contain a password, so the message does not repeat it.
    raise ValueError("Pass the node's http:// or https:// URL, or set PAXBANK_URL.")


def is_loopback(host: str) -> bool:
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(host.removeprefix("::ffff:")).is_loopback
    return host.rstrip(".").rpartition(".")[2] == "localhost"


class Config:
    def __init__(self, url: str | None, settings: Settings) -> None:
        if unknown := settings.keys() - Settings.__annotations__.keys():
            raise TypeError(f"Unknown settings: {', '.join(sorted(unknown))}.")

        address = parse_url(url or os.environ.get("PAXBANK_URL", ""))
        self.node = address.netloc.decode()
        self.url = f"{address.scheme}://{self.node}{address.raw_path.decode().rstrip('/')}/"
        self.timeout = settings.get("timeout", 15.0)
        self.deadline = settings.get("deadline", 60.0)
        if not (self.timeout > 0 and self.deadline > 0):
            raise ValueError("The timeout and the deadline must be positive numbers of seconds.")

        token = settings.get("token") or os.environ.get("PAXBANK_TOKEN")
        if not token and (token_file := os.environ.get("PAXBANK_TOKEN_FILE")):
            token = Path(token_file).read_text()
        self.headers = {"Content-Type": "application/json"}
        if token:
            self.headers["Authorization"] = f"Bearer {token.strip()}"
        if address.userinfo:
            credentials = base64.b64encode(f"{address.username}:{address.password}".encode())
            self.headers["Authorization"] = f"Basic {credentials.decode()}"
        if site := settings.get("site") or os.environ.get("PAXBANK_TILL"):
            self.headers["Paxbank-Till"] = site.strip()
        if not all(value.isascii() and value.isprintable() for value in self.headers.values()):
            raise ValueError("The token and the site must each be one line of ASCII.")

        ca = settings.get("ca") or os.environ.get("PAXBANK_CA")
        self.transport = settings.get("transport")
        self.http_options: dict[str, Any] = {
            "verify": ssl.create_default_context(cadata=Path(ca).read_text()) if ca else httpx.create_ssl_context(),
            # A proxy from the environment would reach its own loopback interface, and not ours.
            "trust_env": not is_loopback(address.host),
            "transport": self.transport,
        }

    def end(self, deadline: float | None) -> float:
        """Returns the monotonic time by which a call that starts now must return."""
        if deadline is not None and not deadline > 0:
            raise ValueError("The deadline must be a positive number of seconds.")
        return time.monotonic() + min(deadline or self.deadline, threading.TIMEOUT_MAX / 2)

    def request(
        self, method: str, path: str, timeout: float, query: Json | None = None, body: Json | None = None
    ) -> httpx.Request:
        given = {name: value for name, value in (query or {}).items() if value is not None}
        url = httpx.URL(self.url + path)
        return httpx.Request(
            method,
            url.copy_merge_params(given) if given else url,
            headers=self.headers,
            content=None if body is None else json.dumps(body),
            extensions={"timeout": httpx.Timeout(timeout).as_dict()},
        )
