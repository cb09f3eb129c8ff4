"""Runs examples/till.py through the loss of its site's store, and follows its advice until the sales are replayed."""

import json
import os
import sqlite3
import subprocess
import sys

from nodes import Nodes
from paxbank import Paid, prepare

from ledger import ROOT


def test_the_till_parks_lost_sales_and_their_replay_charges_nobody_twice(tmp_path):
    with Nodes(tmp_path) as nodes:
        token = nodes.grant("till", 'at = "C"\ntill = true\ndebit = ["card-*@*", "sales@C"]')
        settings = {"TILL_NODE": f"https://{nodes.http['C']}", "TILL_SITE": "C", "TILL_CA": nodes.ca}

        def till(words, status=0):
            command = [sys.executable, ROOT / "examples/till.py", *words.split()]
            env = os.environ | settings | {"TILL_TOKEN": token}
            done = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
            assert done.returncode == status, done.stdout + done.stderr
            return done.stdout + done.stderr

        nodes.start_all()
        nodes.shell("paxbank upgrade; paxbank open sales@C; paxbank transfer C card-7@C 100 --open --wait settled")
        assert till("") == ""
        lose_sales(nodes, nodes.client("C", token), {"C-1": 1, "C-2": 2, "C-3": 4})

        assert till("C-4 pay card-7 8").startswith("order C-4\napproved: 8\n")
        assert "The sale to refund, C-1, has no result yet." in till("C-5 void C-1 card-7", status=1)
        assert "declined" not in till("C-2 give-up", status=1)
        listed = till("", status=1)
        assert all(f"have C-{number} removed from lost.csv" in listed for number in (1, 2, 3)), listed
        assert listed.endswith(": C-1, C-2, C-3, C-5\n")

        # The first order is entered again, the second was paid in cash, and the third waits for the replay.
        till("C-1 forget")
        assert till("C-1 pay card-7 1").startswith("order C-1\napproved: 1\n")
        till("C-2 forget")
        replay = nodes.shell("paxbank members lost --store redb:lost | grep -v C-2 > lost.csv; paxbank run lost.csv")
        assert "paid before" in replay

        assert till("").startswith("order C-3\napproved: 4\n")
        assert json.loads(nodes.shell("paxbank balance card-7@C --output json"))["total"] == 100 - 4 - 8


def lose_sales(nodes, bank, amounts):
    """Lets C approve sales that stay open in the till's journal, and replaces its store before they are settled."""
    for site in "AB":
        nodes.kill(site)

    with sqlite3.connect(nodes.folder / "till.db") as journal:
        for number, amount in amounts.items():
            sale = prepare.pay(["card-7"], "sales", amount, reference=number, up_to=True)
            result = bank.send(sale, id=bank.new_id())
            assert isinstance(result, Paid)
            journal.execute("INSERT INTO orders VALUES (?, ?, ?)", (number, *sale))
            journal.execute("INSERT INTO ids VALUES (?, ?)", (number, result.id))

    nodes.kill("C")
    (nodes.folder / "C").rename(nodes.folder / "lost")
    for site in "ABC":
        nodes.start(site)
    nodes.until("paxbank members replace C --yes")
    nodes.until_ready("C")
