"""Calls a client through its driver, which is a process that reads one call per line."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
DRIVERS = {
    "python": [sys.executable, str(HERE / "driver.py"), "sync"],
    "asyncio": [sys.executable, str(HERE / "driver.py"), "asyncio"],
    "typescript": ["node", "app/driver.mjs"],
}


@contextlib.contextmanager
def start(command: list[str]) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def call(driver: subprocess.Popen[str], settings: dict[str, Any], name: str, args: dict[str, Any]) -> Any:
    def amount_as_text(fields: dict[str, Any]) -> dict[str, Any]:
        return fields | {"amount": str(fields["amount"])} if type(fields.get("amount")) is int else fields

    assert driver.stdin and driver.stdout
    args = json.loads(json.dumps(args), object_hook=amount_as_text)
    print(json.dumps({"settings": settings, "name": name, "args": args}), file=driver.stdin, flush=True)
    return json.loads(driver.stdout.readline())


def like(expected: Any, actual: Any) -> Any:
    """Returns `actual` without the fields that `expected` does not mention."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        return {name: like(value, actual.get(name)) for name, value in expected.items()}
    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        return list(map(like, expected, actual))
    return actual
