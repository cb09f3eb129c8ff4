"""Stops all nodes of a release before the last, and starts the new program on their stores.

As a program, this file writes the stores for a fixture of `tests/nodes/operations/released.rs`:

    PYTHONPATH=tests/campaigns/orders python3 tests/campaigns/upgrades/stopped.py PROGRAM LEVEL level-LEVEL.tar.xz
"""

import contextlib
import sys
import tarfile
import tempfile
from pathlib import Path

from load import PAYEE
from nodes import NAMES, Nodes
from releases import FEATURES, LEVEL_BASELINE, commands_for

UNSETTLED = f"transfer C {PAYEE} 9"


def write_stores(nodes: Nodes, program: Path, level: int) -> None:
    """Uses the features of each level, exports `old.jsonl`, and kills all nodes while a payment is unsettled."""
    for name in NAMES:
        nodes.start(name, program)
    nodes.settle(program)
    if level > 1:
        nodes.run(program, "upgrade")
    nodes.run_in_order(program, [*commands_for(range(1, level + 1)), f"open {PAYEE}", "export old.jsonl"])

    nodes.kill("A")
    nodes.kill("B")
    nodes.run(program, UNSETTLED)
    nodes.kill("C")


def expect_refusal_of_forgotten_node(nodes: Nodes, old: Path) -> None:
    """Starts B with a program whose protocol is too old. A dials it, and it dials C."""
    nodes.start("B", old)
    logs = [nodes.folder / f"{name}.log" for name in NAMES]
    nodes.wait_until("all logs named the old node", lambda: all("Stop B, and start" in log.read_text() for log in logs))
    nodes.kill("B")


def upgrade_stopped(nodes: Nodes, old: Path, new: Path, level: int) -> None:
    write_stores(nodes, old, level)

    nodes.start("A", new)
    nodes.start("C", new)
    if level < LEVEL_BASELINE:
        expect_refusal_of_forgotten_node(nodes, old)
    nodes.start("B", new)
    nodes.settle(new)
    nodes.run_in_order(new, commands_for(range(level + 1, max(FEATURES) + 1)))

    assert nodes.run(new, f"balance {PAYEE} --read fresh")["settled"] == 9
    nodes.run(new, "import old.jsonl --compare")
    nodes.run(new, "verify")


def main() -> None:
    program, level, file = sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as cleanup:
        nodes = Nodes(Path(folder), cleanup)
        nodes.stores["B"] = "redb:B"
        write_stores(nodes, Path(program).resolve(), int(level))

        with tarfile.open(file, "w:xz") as archive:
            for name in [*NAMES, "old.jsonl"]:
                archive.add(Path(folder, name), name)


if __name__ == "__main__":
    main()
