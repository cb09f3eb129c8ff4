"""A new node lends to holds and to pack accounts, while the other two voters run the last release.

The customer's home A is down, so the old voter B must vote for each of the lender's blocks. A then has to apply those
blocks, and to give up the money for the debts. Finally the lender rolls back, while a borrowed hold is still open,
and a new client charges that hold in steps.
"""

from pathlib import Path

from load import new_id
from nodes import NAMES, Json, Nodes
from releases import Release

LENDING = "--advance float@C=30 --advance-also holds,packs"
PLAN, PACKS = "plan@A", "packs-ann@A"
SETUP = [
    "upgrade",
    "expiry --for packs-* --rest-to A --after 1y --packs",
    f"open {PLAN}",
    f"open {PACKS}",
    f"transfer A {PLAN} 5",
    f"transfer A {PACKS} 50",
    "open float@C",
    "transfer C float@C 100",
]


class NewLender:
    def __init__(self, nodes: Nodes, release: Release, new: Path) -> None:
        self.nodes = nodes
        self.old = release.program()
        self.new = new

    def run(self) -> None:
        self.set_up()
        open_hold = self.lend_while_the_home_is_down()

        # The home sends the money although the hold is still open.
        self.nodes.start("A", self.old)
        self.nodes.wait_until("the debts were collected", lambda: self.balance("float@C").get("total") == 100)
        self.expect_totals({PLAN: 0, PACKS: 42})

        self.nodes.kill("C")
        self.nodes.start("C", self.old)
        self.nodes.settle(self.old)
        rest = self.nodes.run(self.new, f"charge {open_hold} 3 --keep --reference step")["rest_hold"]
        assert self.nodes.run(self.new, f"charge {open_hold} 3 --keep --reference step")["rest_hold"] == rest
        self.nodes.run(self.old, f"charge {rest} 1")
        self.expect_totals({PLAN: 0, PACKS: 38, "float@C": 100})

        for program in (self.old, self.new):
            self.nodes.run(program, "verify")
        for name in NAMES:
            self.nodes.kill(name)
            self.nodes.run(self.old, f"check --store {self.nodes.stores[name]}")

    def set_up(self) -> None:
        self.nodes.start("A", self.old)
        self.nodes.start("B", self.old)
        self.nodes.start("C", self.new, LENDING)
        self.nodes.settle(self.old)
        for command in SETUP:
            self.nodes.run(self.old, command)
            self.nodes.settle(self.old)

    def lend_while_the_home_is_down(self) -> str:
        """Serves the tills of both releases, and returns the id of a borrowed hold that stays open."""
        self.nodes.kill("A")
        at_lender = "--at C --alone --wait settled"
        charged, kept = new_id(), new_id()

        self.nodes.run(self.new, f"hold {PLAN},{PACKS} C 20 --id {charged} {at_lender}")
        self.nodes.run(self.new, f"charge {charged} 11 --wait settled")
        self.nodes.run(self.old, f"transfer {PACKS} C 2 {at_lender}")
        self.nodes.run(self.old, f"hold {PACKS} C 9 --id {kept} {at_lender}")

        assert [self.balance(account).get("owed") for account in (PLAN, PACKS)] == [5, 17]
        return kept

    def expect_totals(self, totals: dict[str, int]) -> None:
        """Checks that these accounts owe nothing, and that all credits are left in the pack that was bought."""
        self.nodes.settle(self.old)
        for account, total in totals.items():
            balance = self.balance(account)
            assert (balance["total"], balance.get("owed", 0)) == (total, 0), balance

        packs = self.balance(PACKS)["packs"]
        assert [pack["left"] for pack in packs] == [totals[PACKS]], packs

    def balance(self, account: str) -> Json:
        return self.nodes.attempt(self.old, f"balance {account}")[1]
