"""Sends the requests of a page to a new demo, and compares the responses with the page. Prints their number.

responses.py PAXBANK PAGE
"""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

EXAMPLE = re.compile(r"```console\n\$ (curl [^\n]*)\n(.*?)```", re.DOTALL)
VARYING_FIELDS = {"id", "paid_before", "from_hold", "seq", "height", "position", "node", "time", "time_ms", "until_ms"}
PATIENCE_SECONDS = 60


def agrees(shown: Any, real: Any) -> bool:
    """Returns true if a response has all the fields that the page shows, with the same values unless they vary."""
    if isinstance(shown, dict) and isinstance(real, dict):
        return all(key in real and (key in VARYING_FIELDS or agrees(shown[key], real[key])) for key in shown)
    if isinstance(shown, list) and isinstance(real, list):
        return len(shown) == len(real) and all(map(agrees, shown, real))
    return bool(shown == real)


def await_response(command: str, url: str, shown: Any) -> Any:
    """Repeats a request until it has the shown response, because lists lag behind payments. All are idempotent."""
    environment = {**os.environ, "URL": url, "no_proxy": "*"}
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        real = json.loads(subprocess.check_output(["sh", "-c", f"{command} --silent"], env=environment))
        if agrees(shown, real):
            return real
        assert time.monotonic() < deadline, f"{command}\nreturns {real}"
        time.sleep(0.1)


def main() -> None:
    program, page = sys.argv[1:]
    examples = EXAMPLE.findall(Path(page).read_text(encoding="utf-8"))
    real_ids: dict[str, str] = {}

    # The demo ends when its stdin is closed.
    with subprocess.Popen([program, "demo", "--output", "json"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as demo:
        assert demo.stdout
        url = json.loads(demo.stdout.readline())["http"]
        for command, response in examples:
            shown = json.loads(response)
            real = await_response(re.sub(r"\w{26}", lambda found: real_ids[found[0]], command), url, shown)
            if "id" in shown:
                assert real_ids.setdefault(shown["id"], real["id"]) == real["id"], f"{command}\nhas paid again"
        demo.communicate()

    print(len(examples))


if __name__ == "__main__":
    main()
