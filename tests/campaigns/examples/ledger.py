"""A demo that is set up as a page of the manual shows, and programs that crash while they use it."""

import itertools
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path

import httpx
from paxbank import Client
from paxbank.testing import Demo

ROOT = Path(__file__).parents[3]
SEED = int(os.environ.get("SEED", "1"))
NUMBERS = itertools.count(100)


def blocks(page, language):
    """Returns the code blocks in this language. `page` is a path, and may end with `#` and the heading of a section."""
    path, _, heading = page.partition("#")
    text = (ROOT / "docs" / path).read_text()
    if heading:
        text = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]

    fenced = text.split("```")[1::2]
    return [block.partition("\n")[2] for block in fenced if block.startswith(f"{language}\n")]


def shell(script, folder, stdin="", **variables):
    """Runs a script in a folder that has a link to `paxbank`, and returns its output."""
    path = os.pathsep.join([str(folder), os.path.dirname(sys.executable), os.environ["PATH"]])
    done = subprocess.run(
        ["bash", "-ec", script],
        check=False,
        input=stdin,
        env=os.environ | variables | {"PATH": path},
        cwd=folder,
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def unique(prefix):
    return f"{prefix}-{next(NUMBERS)}"


def in_parallel(tasks):
    with ThreadPoolExecutor(len(tasks)) as threads:
        return list(threads.map(lambda task: task(), tasks))


def patiently(attempt):
    """Repeats an order that ends with "cut_off". On a busy machine, a till may not get the funds of others in time."""
    outcomes = (attempt() for _ in range(20))
    return next(outcome for outcome in outcomes if getattr(outcome, "code", outcome) != "cut_off")


class Crash(Exception):
    """Ends a program. Neither the client nor the examples catch it."""


class Observed:
    """A client that calls `on_step` with the method's name before each request, and again before it returns."""

    def __init__(self, client, on_step):
        self.client = client
        self.on_step = on_step

    def __getattr__(self, method):
        def observe(*arguments, **options):
            self.on_step(method)
            result = getattr(self.client, method)(*arguments, **options)
            self.on_step(method)
            return result

        return observe


class Ledger(Demo):
    def __init__(self, page, folder):
        super().__init__()
        self.folder = folder
        self.office = Client(self.url)
        self.clients = {None: self.office} | {site: self.client(site) for site in "ABC"}
        self.http = httpx.Client(base_url=self.url, trust_env=False)
        self.crashes = 0

        (folder / "paxbank").symlink_to(os.environ["PAXBANK_BINARY"])
        self.shell(blocks(page, "sh")[0])
        self.settle()

    def close(self):
        self.office.close()
        self.http.close()
        super().close()

    def shell(self, script, stdin=""):
        return shell(script, self.folder, stdin, PAXBANK_NODES=self.nodes, PAXBANK_URL=self.url)

    def connect(self, site=None, on_step=lambda method: None):
        """Returns a till of a site, or else the client of head office."""
        return Observed(self.clients[site], on_step)

    def crashes_at(self, step, program, site=None):
        """Runs `program(client)` up to this step. Returns false if it ends before the step."""
        steps = itertools.count()

        def count(method):
            if next(steps) == step:
                raise Crash

        try:
            program(self.connect(site, count))
        except Crash:
            self.crashes += 1
            return True
        return False

    def now(self):
        return parsedate_to_datetime(self.http.get("/livez").headers["Date"])

    def advance_to(self, time):
        self.advance(f"{int((time - self.now()).total_seconds())}s")

    def finish_sweeps(self):
        """Repeats the sweeps that are due. On a busy machine, a site may not get the funds of others in time."""
        assert any(not self.advance("0s").blocked for _ in range(20))

    def start_of_next_month(self):
        later = self.now().replace(day=1) + timedelta(days=31)
        return datetime(later.year, later.month, 1, 12, tzinfo=UTC)

    def total(self, account):
        """Returns the settled funds of an account, minus its debts. Nothing of them may be held."""
        balance = self.office.get(f"accounts/{account}", {"read": "fresh"})
        assert balance["held"] == 0, balance
        return balance["total"] - balance["owed"]
