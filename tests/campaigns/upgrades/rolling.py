"""Lets a release write its stores, and then upgrades its nodes one by one under load.

Three nodes of the release, on the embedded store and on Redis, first use features of each format level that they have.
While old and new clients keep paying, the nodes are killed and upgraded, and two also roll back once. The level must
not rise before all nodes are new and `paxbank upgrade` has run. In the end, the old blocks and balances must be
unchanged, and the chain must have each approved payment once.
"""

import argparse
import contextlib
import json
import shutil
import tempfile
from pathlib import Path

from lender import LEVEL_WITH_PACKS, NewLender
from load import PAYEE, Load
from nodes import NAMES, Json, Nodes
from releases import FEATURES, Release, all_releases, releases_of_the_week

BALANCE_FIELDS = ("settled", "spendable", "total", "held", "state", "expires_ms")


class RollingUpgrade:
    def __init__(self, nodes: Nodes, release: Release, new: Path) -> None:
        self.nodes = nodes
        self.level = release.level
        self.old = release.program()
        self.new = new
        self.load = Load(nodes, [self.old, new])
        self.old_commands = [command for level in FEATURES if level <= self.level for command in FEATURES[level]]
        self.new_commands = [command for level in FEATURES if level > self.level for command in FEATURES[level]]

    def run(self) -> None:
        self.write_old_stores()
        old_blocks = self.export(self.old, "old.jsonl")
        old_balances = self.read_balances()

        with self.load.running():
            self.replace_programs()
            self.repeat_old_orders()
            assert self.read_balances() == old_balances, (self.read_balances(), old_balances)
            self.enable_new_features()
            self.use_packs_with_old_client()

        self.check_ledger(old_blocks)
        for name in NAMES:
            self.nodes.kill(name)
            self.nodes.run(self.new, f"check --store {self.nodes.stores[name]}")

    def write_old_stores(self) -> None:
        for name in NAMES:
            self.nodes.start(name, self.old)
        self.nodes.settle(self.old)
        if self.level > 1:
            self.nodes.run(self.old, "upgrade")
        self.run_in_order(self.old, [*self.old_commands, f"open {PAYEE}"])

    def replace_programs(self) -> None:
        # Each kind of store also goes back once, which must work as long as the format level has not risen. Only the
        # first release cannot open a store that a later one has used.
        programs = [self.new, self.old, self.new] if self.level > 1 else [self.new]
        for name in "AB":
            for program in programs:
                self.restart(name, program)
            self.nodes.attempt(self.new, "upgrade")
            self.expect_old_level()

        # Even without an old node, only the operator may end the chance to roll back.
        self.restart("C", self.new)
        self.expect_old_level()

    def restart(self, name: str, program: Path) -> None:
        """Kills a node while it approves payments, so that the next program finds an unsettled log."""
        self.load.expect_progress()
        self.nodes.kill(name)
        self.nodes.start(name, program)
        self.nodes.settle(self.new)

    def expect_old_level(self) -> None:
        for command in self.new_commands[:1]:
            status, result = self.nodes.attempt(self.new, command)
            assert status == 2, f"{command} must wait for the upgrade: {result}"
        levels = [node.get("level") or 1 for node in self.nodes.statuses(self.new)]
        assert max(levels) == self.level, f"the nodes have the format levels {levels}"

    def repeat_old_orders(self) -> None:
        """Sends the orders with references again, which must change no balance."""
        self.run_in_order(self.new, [command for command in self.old_commands if "--reference" in command])

    def enable_new_features(self) -> None:
        level = self.nodes.run(self.new, "upgrade")["level"]
        assert level == max(FEATURES), f"add the commands of level {level} to FEATURES"
        self.nodes.settle(self.new)
        self.run_in_order(self.new, self.new_commands)
        self.load.expect_progress()

    def use_packs_with_old_client(self) -> None:
        self.run_in_order(self.old, ["transfer B packs-1@A 5", "transfer packs-1@A B 3"])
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

    def run_in_order(self, program: Path, commands: list[str]) -> None:
        for command in commands:
            self.nodes.run(program, command)
            self.nodes.settle(program)

    def read_balances(self) -> dict[str, Json]:
        """Returns what the old client reports about the accounts that it has opened."""
        accounts = [command.split()[1] for command in self.old_commands if command.startswith("open ")]
        balances = {account: self.nodes.run(self.old, f"balance {account} --read fresh") for account in accounts}
        return {account: {key: balances[account].get(key) for key in BALANCE_FIELDS} for account in accounts}

    def export(self, program: Path, file: str) -> list[Json]:
        self.nodes.run(program, f"export {file}")
        return [json.loads(line) for line in (self.nodes.folder / file).read_text().splitlines()[1:]]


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
        scenarios: list[type[RollingUpgrade | NewLender]] = [RollingUpgrade]
        if release.level >= LEVEL_WITH_PACKS:
            scenarios.append(NewLender)

        for scenario in scenarios:
            folder = Path(tempfile.mkdtemp(prefix="paxbank-upgrades-"))
            print(f"upgrades: {scenario.__name__} with {release.version}; failures leave logs in {folder}", flush=True)
            with contextlib.ExitStack() as cleanup:
                scenario(Nodes(folder, cleanup), release, arguments.program.resolve()).run()
            shutil.rmtree(folder)


if __name__ == "__main__":
    main()
