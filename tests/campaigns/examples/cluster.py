"""Runs examples/credits.py on three real nodes, with the settings and the access file of its guide."""

import json
import tomllib

from credits import Billing, Region
from nodes import SITES, Nodes

from ledger import blocks, unique
from service import GUIDE, Cards

SETTINGS, ACCESS = blocks(GUIDE, "toml")
SECTIONS = tomllib.loads(ACCESS)["client"]


class Cluster(Nodes):
    def __init__(self, folder):
        super().__init__(folder, ACCESS.partition("\n\n")[0] + "\n")
        self.homes = {}
        self.cards = Cards()
        self.tokens = {name: self.token_for(section) for name, section in SECTIONS.items() if name != "admin"}

    def token_for(self, section):
        return self.grant(unique("client"), "\n".join(f"{key} = {json.dumps(value)}" for key, value in section.items()))

    def set_up(self):
        """Starts the nodes, and creates the accounts. Flags stand in for the settings of init and invite."""
        for site in SITES:
            (self.folder / f"{site}.toml").write_text(SETTINGS.replace("@B", f"@{site}"))
            self.flags[site] = f"--config {site}.toml --opening 0"
        self.start_all()

        accounts, *_, floats = blocks(GUIDE, "sh")
        self.shell("paxbank unit CR:0 --yes\n" + accounts + floats)

    def region(self, site, token=None):
        return Region(self.client(site, token or self.tokens["calls"], site=site), self.homes)

    def billing(self, region, token=None, **options):
        tills = {site: self.client(site, token or self.tokens["billing"], site=site, **options) for site in SITES}
        return Billing(region, tills, self.homes, self.cards)
