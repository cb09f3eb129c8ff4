"""The releases of this project, and the commands that use the features of each format level."""

import datetime
import subprocess
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[3]

LEVEL_BASELINE = 10
"""A node that does not read this format level is refused by the nodes of this release."""

FEATURES = {
    1: ["open ann@A", "open bob@B", "transfer A ann@A 500 --wait settled", "transfer B bob@B 500 --wait settled"],
    2: ["transfer ann@A bob@B 7 --reference order-1 --note thanks", "transfer bob@B ann@A 3 --reference order-2"],
    3: ["hold ann@A bob@B 20", "hold bob@B ann@A 30", "open lost@B", "freeze lost@B", "transfer ann@A C 5 --at B"],
    4: ["unit PTS:0 --for pts-* --yes", "open pts-pool@B", "supply 900 --at pts-pool@B"],
    5: ["open user:carl@B", "transfer B user:carl@B --fill-to 40", "open new@B"],
    6: ["replace user:carl@B new@B", "open dora@A --reference opening-1"],
    7: [
        "expiry --for gift-* --rest-to A --after 3y",
        "open gift-1@B",
        "refill gift-1@B --to 25 --from B --every year",
    ],
    8: ["transfer bob@B ann@A 2 --reference order-3 --metadata cashier=7"],
    9: ["expiry --for card-* --rest-to A --after 5y --renew", "open card-1@A", "transfer B card-1@A 10"],
    10: ["expiry --for packs-* --rest-to A --after 1y --packs", "open packs-1@A", "transfer B packs-1@A 10"],
}
"""The commands for each level, which build on those of the lower levels. The first of each needs that level."""


def commands_for(levels: range) -> list[str]:
    return [command for level in levels for command in FEATURES[level]]


class Release(NamedTuple):
    version: str
    level: int

    def program(self) -> Path:
        """Returns the release's paxbank, which is built from the history the first time."""
        return Path(subprocess.check_output([ROOT / "tests/scripts/released-program", self.version], text=True).strip())


def all_releases() -> list[Release]:
    rows = (line.split() for line in (ROOT / "tests/releases.txt").read_text().splitlines() if line[0] != "#")
    return [Release(version, int(level)) for version, _, level in rows]


def releases_of_the_week() -> list[Release]:
    """Returns the last release and an older one, so that a weekly run tries all of them in turn."""
    *older, last = all_releases()
    week = datetime.datetime.now(datetime.UTC).toordinal() // 7
    return [last, older[week % len(older)]]
