"""A real ledger of three sites for your tests. With pytest, use the fixture `paxbank_demo`."""

import contextlib
import importlib.metadata
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote

import httpx

from ._client import Client
from ._ids import NodeClock

__all__ = ["Advanced", "Demo"]

# Longer than the demo waits for its nodes, so that its own error arrives first.
_TIMEOUT_SECONDS = 90


@dataclass(frozen=True)
class Advanced:
    """The result of `Demo.advance`."""

    now: datetime
    """The demo's new time."""
    blocked: dict[str, str]
    """The accounts whose sweep or refill has failed, each with a code such as `source_empty`."""
    unreachable: list[str]
    """The sites whose sweeps and refills have to wait, because they are down or have no quorum."""


class Demo:
    """Runs `paxbank demo` with the sites A, B and C, whose accounts each start with `opening`.

    `advance`, `advance_also` and `overdraft` have the values of the demo's flags, such as `["float=2000"]`,
    `["holds", "packs"]` and `["card-*@*=10"]`.

    Each method returns when it has taken effect, and raises `RuntimeError` if the demo rejects it.
    """

    url: str
    """The address of the HTTP API, which reaches all running sites."""
    nodes: str
    """The value of `PAXBANK_NODES` for the command line."""

    def __init__(
        self,
        *,
        opening: int = 100,
        advance: str | Sequence[str] = (),
        advance_also: str | Sequence[str] = (),
        overdraft: str | Sequence[str] = (),
    ) -> None:
        command = [_find_binary(), "demo", "--output", "json", "--keep-going", "--opening", str(opening)]
        for flag, values in ("--advance", advance), ("--advance-also", advance_also), ("--overdraft", overdraft):
            command += [f"{flag}={value}" for value in ([values] if isinstance(values, str) else values)]

        with contextlib.ExitStack() as cleanup:
            process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, encoding="utf-8")
            cleanup.callback(_stop, process)

            assert process.stdin and process.stdout
            self._prompt = process.stdin
            self._results = process.stdout

            self.url, self.nodes = _parse_addresses(self._results.readline())
            http = httpx.Client(base_url=self.url, timeout=_TIMEOUT_SECONDS, trust_env=False)
            self._http = cleanup.enter_context(http)
            self._cleanup = cleanup.pop_all()

    def client(self, site: str) -> Client:
        """Returns a client that acts as a till of this site, and is closed with the demo."""
        return self._cleanup.enter_context(Client(self.url, site=site))

    def partition(self, site: str) -> None:
        """Disconnects a site from the other sites. Its tills still reach it."""
        for other in self._request("GET", "demo")["nodes"]:
            if other != site:
                self._request("POST", "demo", "links", site, other, "cut")

    def heal(self) -> None:
        """Reconnects all sites, and waits until the running ones have caught up."""
        for one, other in self._request("GET", "demo")["cut"]:
            self._request("POST", "demo", "links", one, other, "heal")

    def kill(self, site: str) -> None:
        """Crashes the node of a site, which keeps only its stored data."""
        self._request("POST", "demo", "nodes", site, "kill")

    def revive(self, site: str) -> None:
        """Restarts a killed node, and waits until it serves clients, unless it cannot reach a quorum."""
        self._request("POST", "demo", "nodes", site, "revive")

    def settle(self) -> list[str]:
        """Settles the payments of all reachable sites, and returns the unreachable sites."""
        # An offline node would wait for a quorum until the deadline, and only the prompt can choose the node.
        network = self._request("GET", "demo")
        online = min(network["running"], key=lambda site: sum(site in cut for cut in network["cut"]), default="")
        print("settle", online, file=self._prompt, flush=True)

        result = json.loads(self._results.readline())
        if "error" in result:
            raise RuntimeError(result["error"]["message"])
        return list(result["not_heard"])

    def advance(self, by: str) -> Advanced:
        """Moves the clock forward by a time such as `31d`, and waits for the sweeps and refills that become due."""
        result = self._request("POST", "v1", "demo", "advance", body={"by": by})
        NodeClock.test_clock_moves += 1
        blocked = {row["account"]: row["code"] for row in result["blocked"]}
        return Advanced(datetime.fromtimestamp(result["now_ms"] / 1000, UTC), blocked, result["not_heard"])

    def close(self) -> None:
        """Stops the nodes, and deletes their data."""
        self._cleanup.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _request(self, method: str, *segments: str, body: dict[str, str] | None = None) -> Any:
        path = "".join(f"/{quote(segment, safe='')}" for segment in segments)
        response = self._http.request(method, path, json=body)
        if response.status_code != httpx.codes.OK:
            raise RuntimeError(f"{method} {path} failed: {response.text}")
        return response.json()


def _find_binary() -> str:
    if binary := os.environ.get("PAXBANK_BINARY"):
        return binary

    # The wheel's binary is not on the PATH unless its virtual environment is activated.
    with contextlib.suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files("paxbank") or []:
            if file.name in ("paxbank", "paxbank.exe"):
                # `pip install --target` puts the binary beside the package, but records another path.
                beside = Path(__file__).parents[1] / file.parent.name / file.name
                if path := next(filter(os.path.isfile, [str(beside), str(file.locate())]), None):
                    return path

    if binary := shutil.which("paxbank"):
        return binary
    raise FileNotFoundError("Cannot find paxbank. Install the wheel for this platform, or set PAXBANK_BINARY.")


def _parse_addresses(line: str) -> tuple[str, str]:
    started = json.loads(line) if line.startswith("{") else {}
    if "nodes" not in started:
        raise RuntimeError(f"The demo did not start: {line.strip() or 'see its stderr'}")
    if "http" not in started:
        raise RuntimeError("This paxbank has no HTTP API. Build it with --features http.")
    return started["http"], started["nodes"]


def _stop(process: subprocess.Popen[str]) -> None:
    with process:
        try:
            # Closing stdin is not enough, because a forked process may still hold the pipe.
            process.communicate("quit\n", timeout=_TIMEOUT_SECONDS)
        finally:
            process.kill()
