"""Three real nodes with TLS, for tests that need what the demo lacks: permissions, and stores that can be lost."""

import contextlib
import os
import re
import socket
import subprocess
import time

from paxbank import Client

from ledger import shell

SITES = "ABC"
PATIENCE = 60
ADMIN = """[client.admin]
read = ["*@*"]
debit = ["*@*"]
open = ["*@*"]
may = ["settle", "members", "supply"]
"""


class Nodes(contextlib.ExitStack):
    def __init__(self, folder, access=ADMIN):
        super().__init__()
        self.folder = folder
        self.ca = str(folder / "keys/bank.pem")
        self.peer, self.binary, self.http = ({site: self.reserve_address() for site in SITES} for _ in range(3))
        self.processes = {}
        self.flags = dict.fromkeys(SITES, "")

        (folder / "paxbank").symlink_to(os.environ["PAXBANK_BINARY"])
        self.shell("paxbank certs new keys {A,B,C}=127.0.0.1 --client admin")
        (folder / "keys/access.toml").write_text(access)

    def reserve_address(self):
        """Returns an address on which a node can listen, and which the kernel gives to nobody else."""
        holder = self.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{holder.getsockname()[1]}"

    def grant(self, name, permissions):
        """Adds a section to the access file, and returns its token. Call this before the nodes start."""
        printed = self.shell("paxbank certs token 2>&1")
        with open(self.folder / "keys/access.toml", "a") as access:
            print(f"[client.{name}]", permissions, re.search(r"tokens = \[.*\]", printed)[0], sep="\n", file=access)
        return re.search(r"pxb_\S+", printed)[0]

    def client(self, node, token, **options):
        return self.enter_context(Client(f"https://{self.http[node]}", token=token, ca=self.ca, **options))

    def start_all(self):
        for site in SITES:
            self.start(site)
        for site in SITES:
            self.until_ready(site)

    def start(self, site):
        flags = f"--id {site} --store redb:{site} --identity keys/{site}.pem --access keys/access.toml"
        flags += f" --peer-listen {self.peer[site]} --client-listen {self.binary[site]} --http-listen {self.http[site]}"
        flags += "".join(f" --peer {peer}={self.peer[peer]}" for peer in SITES if peer != site)
        flags += f" {self.flags[site]}"
        with open(self.folder / f"{site}.log", "a") as log:
            self.processes[site] = subprocess.Popen(["./paxbank", "node", *flags.split()], cwd=self.folder, stderr=log)
        self.callback(self.kill, site)

    def kill(self, site):
        self.processes[site].kill()
        self.processes[site].wait()

    def until_ready(self, site):
        self.until(f"curl --silent --fail --noproxy '*' --cacert {self.ca} https://{self.http[site]}/readyz")

    def until(self, script):
        end = time.monotonic() + PATIENCE
        while time.monotonic() < end:
            with contextlib.suppress(AssertionError):
                return self.shell(script)
            time.sleep(0.1)
        return self.shell(script)

    def shell(self, script):
        addresses = ",".join(self.binary.values())
        return shell(script, self.folder, PAXBANK_NODES=addresses, PAXBANK_IDENTITY="keys/admin.pem")
