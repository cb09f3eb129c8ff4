"""The settings of a client, and the HTTP requests that follow from them."""

import base64
import contextlib
import functools
import ipaddress
import json
import os
import re
import ssl
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any, TypedDict

import httpx

from ._models import Json
from ._timers import monotonic

# A password or a path may contain a comma, so only one before a scheme, or at the end, separates addresses.
SEPARATOR = re.compile(r",[,\s]*(?=https?://|$)", re.IGNORECASE)
# Finds a further address in the host and path of a URL, where its comma or its scheme is missing.
SECOND_ADDRESS = re.compile(r":/|(^[^/]*|/)[,;\s]|[,;\s][^/]*[:.]")

# Parsing a URL is slow, and most payments have the same one.
cached_url = functools.lru_cache(httpx.URL)


class Settings(TypedDict, total=False):
    token: str | None
    """The bearer token. The default is `PAXBANK_TOKEN`, or the content of the file `PAXBANK_TOKEN_FILE`."""
    ca: str | os.PathLike[str] | None
    """The path of the CA certificate, `bank.pem`. The default is `PAXBANK_CA`."""
    site: str | None
    """The site of a till, unless its token names the site. The default is `PAXBANK_TILL`."""
    timeout: float
    """Seconds to wait for the response to one attempt. The default is 15, or less with several nodes."""
    deadline: float
    """Seconds that a whole call may take, with its retries. The default is 60."""
    transport: httpx.BaseTransport | httpx.AsyncBaseTransport | None
    """Replaces the network, for example with `httpx.MockTransport`. The client does not close it."""


def parse_url(text: str) -> httpx.URL:
    if SECOND_ADDRESS.search(re.sub(r"^\w+://([^/]*@)?", "", text)):
        raise ValueError("Separate the URLs of several nodes with commas, and begin each with http:// or https://.")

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


def parse_urls(urls: str | Sequence[str] | None) -> list[httpx.URL]:
    if isinstance(urls, str | httpx.URL | None):
        urls = [urls or os.environ.get("PAXBANK_URL", "")]
    texts = [text.strip() for item in urls for text in SEPARATOR.split(str(item)) if text.strip()]
    return [parse_url(text) for text in texts or [""]]


class Node:
    """The address of one node, and the headers of all requests to it."""

    def __init__(self, address: httpx.URL, headers: dict[str, str]) -> None:
        self.name = address.netloc.decode()
        self._url = f"{address.scheme}://{self.name}{address.raw_path.decode().rstrip('/')}/"
        self._headers = headers
        if address.userinfo:
            credentials = base64.b64encode(f"{address.username}:{address.password}".encode())
            self._headers = headers | {"Authorization": f"Basic {credentials.decode()}"}

    def request(
        self,
        method: str,
        path: str,
        timeout: float,
        query: Json | None = None,
        body: Json | None = None,
        sent_ms: int = 0,
    ) -> httpx.Request:
        given = {name: value for name, value in (query or {}).items() if value is not None}
        if given:
            route, _, own = path.partition("?")
            path = f"{route}?{httpx.QueryParams(own).merge(given) if own else httpx.QueryParams(given)}"
        return httpx.Request(
            method,
            cached_url(self._url + path),
            headers=self._headers | {"Paxbank-Sent": str(sent_ms)} if sent_ms else self._headers,
            content=None if body is None else json.dumps(body),
            extensions={"timeout": httpx.Timeout(timeout).as_dict()},
        )


class Deadline:
    """The time that one call of a method may take, with all its requests."""

    def __init__(self, seconds: float) -> None:
        self.seconds = min(seconds, threading.TIMEOUT_MAX / 2)
        self._end = monotonic() + self.seconds

    def left(self) -> float:
        return max(self._end - monotonic(), 0)


class Config:
    def __init__(self, url: str | Sequence[str] | None, settings: Settings) -> None:
        if unknown := settings.keys() - Settings.__annotations__.keys():
            raise TypeError(f"Unknown settings: {', '.join(sorted(unknown))}.")

        addresses = parse_urls(url)
        self.timeout = settings.get("timeout", 15.0)
        self._deadline = settings.get("deadline", 60.0)
        if not (self.timeout > 0 and self._deadline > 0):
            raise ValueError("The timeout and the deadline must be positive numbers of seconds.")

        token = settings.get("token") or os.environ.get("PAXBANK_TOKEN")
        if not token and (token_file := os.environ.get("PAXBANK_TOKEN_FILE")):
            token = Path(token_file).read_text()
        headers = {"Content-Type": "application/json"}
        if token:
            headers["Authorization"] = f"Bearer {token.strip()}"
        if site := settings.get("site") or os.environ.get("PAXBANK_TILL"):
            headers["Paxbank-Till"] = site.strip()
        if not all(value.isascii() and value.isprintable() for value in headers.values()):
            raise ValueError("The token and the site must each be one line of ASCII.")
        self.nodes = [Node(address, headers) for address in addresses]

        ca = settings.get("ca") or os.environ.get("PAXBANK_CA")
        self.transport = settings.get("transport")
        # `ssl` accepts only ASCII, but the comments between the certificates of a bundle may have accents.
        self._ca = Path(ca).read_text("ascii", errors="ignore") if ca else None
        # gevent replaces the class of contexts in a worker, and one of the earlier class cannot wrap gevent's sockets.
        self._trusted_by_class = {ssl.SSLContext: self._load_authorities()} if ca else {}
        # A forked process can deadlock in OpenSSL if it makes a context, so plain connections share this one.
        self._without_trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._loading: dict[int, threading.Lock] = {}
        self._loopback_hosts = {address.host for address in addresses if is_loopback(address.host)}
        self._has_remote_node = any(not is_loopback(address.host) for address in addresses)

    def http_options(self, scheme: str) -> dict[str, Any]:
        """Returns the arguments of an httpx client for URLs with this scheme."""
        # A proxy from the environment would reach its own loopback interface, and not ours.
        direct = {f"all://[{host}]" if ":" in host else f"all://{host}": None for host in self._loopback_hosts}
        return {
            "verify": self._tls_context(scheme),
            "trust_env": self._has_remote_node,
            "mounts": direct,
            "transport": self.transport,
        }

    def _tls_context(self, scheme: str) -> ssl.SSLContext:
        """Loads the authorities when a connection first needs them. Without them, no certificate is trusted."""
        if scheme == "https" and self.transport is None:
            # Each process has its own lock, because a fork can copy one that is held.
            with self._loading.setdefault(os.getpid(), threading.Lock()), contextlib.suppress(OSError):
                if ssl.SSLContext not in self._trusted_by_class:
                    self._trusted_by_class[ssl.SSLContext] = self._load_authorities()
        return self._trusted_by_class.get(ssl.SSLContext, self._without_trust)

    def _load_authorities(self) -> ssl.SSLContext:
        return httpx.create_ssl_context() if self._ca is None else ssl.create_default_context(cadata=self._ca)

    def deadline(self, seconds: float | None) -> Deadline:
        """Starts the deadline of a call."""
        if seconds is not None and not seconds > 0:
            raise ValueError("The deadline must be a positive number of seconds.")
        return Deadline(seconds or self._deadline)
