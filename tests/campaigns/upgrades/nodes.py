"""Three nodes on loopback, each of which can run any release. B keeps its data in Redis, and the others in files."""

import contextlib
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cluster import PATIENCE, reserve_port
from releases import ROOT

NAMES = "ABC"
Json = dict[str, Any]


class Nodes:
    def __init__(self, folder: Path, cleanup: contextlib.ExitStack) -> None:
        self.folder = folder
        self.cleanup = cleanup
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.peer_address = {name: f"127.0.0.1:{reserve_port(cleanup)}" for name in NAMES}
        self.client_address = {name: f"127.0.0.1:{reserve_port(cleanup)}" for name in NAMES}

        port = reserve_port(cleanup)
        self.spawn("redis", ["redis-server", ROOT / "redis.conf", "--bind", "127.0.0.1", "--port", str(port)])
        self.stores = {"A": "redb:A", "B": f"redis://127.0.0.1:{port} --archive B", "C": "redb:C"}

    def spawn(self, name: str, command: list[str | Path]) -> None:
        with open(self.folder / f"{name}.log", "a") as log:
            process = self.cleanup.enter_context(subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log))
        self.cleanup.callback(process.kill)
        self.processes[name] = process

    def start(self, name: str, program: Path, more_flags: str = "") -> None:
        flags = (
            f"--id {name} --opening 1000000 --store {self.stores[name]} "
            f"--peer-listen {self.peer_address[name]} --client-listen {self.client_address[name]} {more_flags}"
        )
        peers = [f"--peer={other}={self.peer_address[other]}" for other in NAMES if other != name]
        self.spawn(name, [program, "node", *flags.split(), *peers])

    def kill(self, name: str) -> None:
        process = self.processes.pop(name)
        process.kill()
        process.wait()

    def attempt(self, program: Path, command: str) -> tuple[int, Json]:
        """Runs a command, and returns its exit status and its result."""
        words = [str(program), *command.split(), "--output", "json"]
        environment = os.environ | {"PAXBANK_NODES": ",".join(self.client_address.values())}
        done = subprocess.run(
            words, cwd=self.folder, env=environment, input="", capture_output=True, timeout=PATIENCE, check=False
        )
        assert done.stdout, done
        return done.returncode, json.loads(done.stdout)

    def run(self, program: Path, command: str) -> Json:
        status, result = self.attempt(program, command)
        assert status == 0, f"{program} {command}: {result}"
        return result

    def assert_running(self) -> None:
        for name, process in list(self.processes.items()):
            assert process.poll() in (None, -signal.SIGKILL), f"{name} has ended with the status {process.returncode}"

    def wait_until(self, what: str, condition: Callable[[], bool]) -> None:
        end = time.monotonic() + PATIENCE
        while not condition():
            self.assert_running()
            assert time.monotonic() < end, f"timed out before {what}"
            time.sleep(0.1)

    def settle(self, program: Path) -> None:
        """Returns when every node is connected, and has a chain with all that was approved so far."""
        self.wait_until("all logs were settled", lambda: self.attempt(program, "settle")[1].get("not_heard") == [])
        height = max(node["height"] or 0 for node in self.statuses(program))

        def is_current(node: Json) -> bool:
            return node["state"] == "ready" and node["height"] >= height and len(node["peers_up"]) == len(NAMES) - 1

        self.wait_until("all nodes had caught up", lambda: all(map(is_current, self.statuses(program))))

    def run_in_order(self, program: Path, commands: list[str]) -> None:
        for command in commands:
            self.run(program, command)
            self.settle(program)

    def statuses(self, program: Path) -> list[Json]:
        return list(self.attempt(program, "status")[1]["nodes"].values())
