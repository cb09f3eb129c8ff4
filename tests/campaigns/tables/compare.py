"""Reads random files with the program under test, which is the first argument, and with earlier releases.

No file may be misread, and only a file with a doubt may be refused. Such a file must be read after confirmation, unless
it needs to be edited. In that case, no earlier release may have read it right.
"""

import json
import os
import socket
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from decimal import Decimal
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from layouts import UNITS, Author, Table
from writers import WRITERS


def start_ledger(stack: ExitStack, program: str, unit: str, folder: Path) -> str:
    """Starts a single node that counts in a unit, and returns its address."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    flags = ["--id", "A", "--store", f"redb:{folder / unit}", "--peer-listen", "127.0.0.1:0", "--client-listen", address]
    node = subprocess.Popen([program, "node", *flags], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.enter_context(node)
    stack.callback(node.terminate)

    set_unit = [program, "unit", f"{unit}:{UNITS[unit][0]}", "--yes", "--nodes", address]
    # The statuses 3 and 4 mean that the node is not ready yet.
    while (done := subprocess.run(set_unit, capture_output=True, check=False)).returncode:
        if done.returncode < 3 or node.poll() is not None:
            sys.exit(f"tables: the node did not start: {done.stderr.decode()}")
    return address


def read(program: str, table: Table, arguments: list[str]) -> tuple[str, str]:
    """Returns `right`, `refused` or `wrong`, and the output of the dry run."""
    command = [program, table.command, *arguments, "--dry-run", "--output", "json"]
    done = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)
    if done.returncode:
        return "refused" if done.returncode == 2 else "wrong", done.stdout + done.stderr

    answer = json.loads(done.stdout)
    if table.command == "run":
        rows = [(row["reference"], row["amount"]) for row in answer["transfers"] if row["to"] == "ann@A"]
    else:
        rows = [(row["account"].removesuffix("@A"), row["balance"]) for row in answer["accounts"]]
    return "right" if rows == table.meant else "wrong", str(rows)


def confirmation(table: Table) -> list[str]:
    """Returns the flags with which the author states what the file means."""
    rows = table.meant or []
    total = Decimal(sum(amount for _, amount in rows)).scaleb(-UNITS[table.unit][0])
    return ["--amounts-in", table.unit, "--expect-total", str(total), "--expect-rows", str(len(rows))]


def find_fault(table: Table, arguments: list[str], counts: dict[str, Counter[str]]) -> str | None:
    """Reads a file with each program in `counts`, and counts the verdicts."""
    readings = {program: read(program, table, arguments + table.flags) for program in counts}
    for program, (verdict, _) in readings.items():
        counts[program][verdict] += 1

    tested, *released = readings
    verdict, output = readings[tested]
    if verdict != ("refused" if table.doubt else "right"):
        return f"{verdict}: {output}"

    verdict, output = read(tested, table, arguments + confirmation(table))
    if verdict != ("right" if table.can_confirm else "refused"):
        return f"{verdict} after confirmation: {output}"
    if verdict == "refused" and any(readings[program][0] == "right" for program in released):
        return f"refused, although a release read it right: {output}"
    return None


def main(programs: list[str]) -> int:
    only = os.environ.get("TABLE_SEED")
    seeds = [int(only)] if only else range(int(os.environ.get("TABLE_SEEDS", "1000")))
    counts: dict[str, Counter[str]] = {program: Counter() for program in programs}
    faults = 0

    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        ledgers = {unit: start_ledger(stack, programs[0], unit, folder) for unit in UNITS}
        for seed in seeds:
            random = Random(seed)
            empty = Table(random.choice(["run", "open"]), random.choice(list(UNITS)), random.choice(list(WRITERS)))
            table = Author(random, empty).write()
            path = folder / ("table.csv" if table.is_csv else "table.xlsx")
            WRITERS[table.writer](table, path)

            if fault := find_fault(table, [str(path), "--nodes", ledgers[table.unit]], counts):
                faults += 1
                print(f"TABLE_SEED={seed}: {fault.strip()}\n  {table}")

    for program, count in counts.items():
        print(f"tables: {program}: {count['right']} right, {count['refused']} refused, {count['wrong']} wrong")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
