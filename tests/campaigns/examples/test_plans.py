"""Changes a plan at random with the recipe of the manual, and compares the credits with those that the plan allows."""

import random

from paxbank import Paid

from ledger import SEED, blocks, unique

PAGE = "guides/credits.md"
RECIPE = blocks("reference/credits.md#Change a plan", "sh")[0].replace("A --every", "treasury@A --every")
RECIPE = RECIPE.replace("transfer A ", "transfer treasury@A ").replace("plan-eve@A A ", "plan-eve@A treasury@A ")
PLANS = [50, 100, 300]
MONTHS = 3
CHANGES = 8


def test_no_series_of_changes_gives_more_than_the_highest_plan(ledger):
    dice = random.Random(SEED)
    plan = dice.choice(PLANS)
    ledger.shell(f"{RECIPE}paxbank open plan-eve@A; set_refill {plan}")

    for _ in range(MONTHS):
        granted = highest = plan
        used = 0
        for _ in range(CHANGES):
            left = ledger.total("plan-eve@A")
            assert left == max(0, plan - used)

            if amount := dice.choice([0, left // 3, left]):
                assert isinstance(ledger.office.pay("plan-eve@A", "used@A", amount, reference=unique("call")), Paid)
            used += amount
            assert used <= highest

            plan = dice.choice(PLANS)
            highest = max(highest, plan)

            # A program that crashes before it stores the result repeats the change.
            change = f"granted={granted}; change_plan {plan} {unique('change')} > /dev/null; echo $granted\n"
            [granted] = set(ledger.shell(RECIPE + change * dice.choice([1, 2])).split())

        ledger.advance("31d")
