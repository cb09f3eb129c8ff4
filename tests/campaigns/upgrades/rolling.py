"""Lets the last release write its stores, and then upgrades its nodes one by one under load.

Three nodes of the release, on the embedded store and on Redis, first use the features of the lowest or the highest
format level. While old and new clients keep paying, the nodes are killed and upgraded, and two also roll back. The
remaining features are first used beside old nodes. In the end, the old blocks and balances must be unchanged, and the
chain must have each approved payment once. Older releases are upgraded as in `stopped.py`.
"""

import argparse
import contextlib
import json
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lender import NewLender
from load import PAYEE, Load
from nodes import NAMES, Json, Nodes
from releases import FEATURES, Release, all_releases, commands_for, releases_of_the_week
from stopped import upgrade_stopped

BALANCE_FIELDS = ("settled", "spendable", "total", "held", "state", "expires_ms")


class RollingUpgrade:
    def __init__(self, nodes: Nodes, release: Release, new: Path, level: int) -> None:
        self.nodes = nodes
        self.level = level
        self.old = release.program()
        self.new = new
        self.load = Load(nodes, [self.old, new])
        self.old_commands = commands_for(range(1, level + 1))
        self.new_commands = commands_for(range(level + 1, max(FEATURES) + 1))

    def run(self) -> None:
        self.write_old_stores()
        old_blocks = self.export(self.old, "old.jsonl")
        old_balances = self.read_balances()

        with self.load.running():
            for program in [self.new, self.old, self.new]:
                self.restart("A", program)
            self.repeat_old_orders()
            assert self.read_balances() == old_balances, (self.read_balances(), old_balances)

            self.restart("B", self.new)
            self.use_new_features()
            for name, program in [("B", self.old), ("B", self.new), ("C", self.new)]:
                self.restart(name, program)
            self.use_packs_with_old_client()

        self.check_ledger(old_blocks)
        for name in NAMES:
            self.nodes.kill(name)
            self.nodes.run(self.new, f"check --store {self.nodes.stores[name]}")

    def write_old_stores(self) -> None:
        for name in NAMES:
            self.nodes.start(name, self.old)
        self.nodes.settle(self.old)
        self.nodes.run_in_order(self.old, [*self.old_commands, f"open {PAYEE}"])
        self.expect_level(self.level)

    def restart(self, name: str, program: Path) -> None:
        """Kills a node while it approves payments, so that the next program finds an unsettled log."""
        self.load.expect_progress()
        self.nodes.kill(name)
        self.nodes.start(name, program)
        self.nodes.settle(self.new)

    def expect_level(self, level: int) -> None:
        levels = [node["level"] for node in self.nodes.statuses(self.new)]
        assert set(levels) == {level}, f"the nodes have the format levels {levels}"

    def repeat_old_orders(self) -> None:
        """Sends the orders with references again, which must change no balance."""
        self.nodes.run_in_order(self.new, [command for command in self.old_commands if "--reference" in command])

    def use_new_features(self) -> None:
        self.nodes.run_in_order(self.new, self.new_commands)
        self.expect_level(max(FEATURES))
        self.load.expect_progress()

    def use_packs_with_old_client(self) -> None:
        self.nodes.run_in_order(self.old, ["transfer B packs-1@A 5", "transfer packs-1@A B 3"])
        assert self.nodes.run(self.old, "balance packs-1@A --read fresh")["settled"] == 12
        assert sum(pack["left"] for pack in self.nodes.run(self.new, "balance packs-1@A")["packs"]) == 12

    def check_ledger(self, old_blocks: list[Json]) -> None:
        self.nodes.settle(self.new)
        self.nodes.run(self.new, "verify")
        self.nodes.run(self.new, "import old.jsonl --compare")
        blocks = self.export(self.new, "new.jsonl")
        assert [block["hash"] for block in blocks[: len(old_blocks)]] == [block["hash"] for block in old_blocks]

        paid = [entry["id"] for block in blocks for entry in block["entries"] if entry.get("to") == PAYEE]
        approved = [id for ids in self.load.approved.values() for id in ids]
        assert sorted(paid) == sorted(approved), f"{len(approved)} payments were approved, and {len(paid)} are settled"

    def read_balances(self) -> dict[str, Json]:
        """Returns what the old client reports about the accounts that it has opened."""
        accounts = [command.split()[1] for command in self.old_commands if command.startswith("open ")]
        balances = {account: self.nodes.run(self.old, f"balance {account} --read fresh") for account in accounts}
        return {account: {key: balances[account].get(key) for key in BALANCE_FIELDS} for account in accounts}

    def export(self, program: Path, file: str) -> list[Json]:
        self.nodes.run(program, f"export {file}")
        return [json.loads(line) for line in (self.nodes.folder / file).read_text().splitlines()[1:]]


@contextlib.contextmanager
def new_nodes(scenario: str) -> Iterator[Nodes]:
    folder = Path(tempfile.mkdtemp(prefix="paxbank-upgrades-"))
    print(f"upgrades: {scenario}; failures leave logs in {folder}", flush=True)
    with contextlib.ExitStack() as cleanup:
        yield Nodes(folder, cleanup)
    shutil.rmtree(folder)


def upgrade(release: Release, new: Path) -> None:
    if release != all_releases()[-1]:
        with new_nodes(f"{release.version}, all nodes at once") as nodes:
            upgrade_stopped(nodes, release.program(), new, release.level)
        return

    # The first feature above level 1 takes a chain straight to the baseline.
    for level in (1, release.level):
        with new_nodes(f"{release.version}, node by node from level {level}") as nodes:
            RollingUpgrade(nodes, release, new, level).run()
    with new_nodes(f"{release.version}, with a new lender") as nodes:
        NewLender(nodes, release, new).run()


def main() -> None:
    by_version = {release.version: release for release in all_releases()}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the new paxbank")
    parser.add_argument("versions", nargs="*", help="releases, or all [default: the last one, and one by the date]")
    arguments = parser.parse_args()
    versions = list(by_version) if arguments.versions == ["all"] else arguments.versions
    if not set(versions) <= set(by_version):
        parser.error(f"the releases are {', '.join(by_version)}")

    for release in [by_version[version] for version in versions] or releases_of_the_week():
        upgrade(release, arguments.program.resolve())


if __name__ == "__main__":
    main()
