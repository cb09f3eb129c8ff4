"""Runs web servers against three voters with TLS, as docs/guides/online.md and balance-page.md describe."""

import contextlib
import re
import runpy
import shutil
import signal
import socket
import ssl
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import httpx
import pytest
from cluster import PATIENCE, PAXBANK, reserve_port
from drivers import start
from paxbank import Client, Done, Paid
from test_packages import ROOT, TSC, blocks, run

PAGE = "docs/guides/online.md"


def samples(language: str, page: str = PAGE) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


class Voters:
    def __init__(self, folder: Path, running: contextlib.ExitStack) -> None:
        run(PAXBANK, "certs", "new", "keys", *(f"{name}=127.0.0.1" for name in "ABC"), cwd=folder)
        made = run("sh", "-c", '"$0" certs token 2>&1', PAXBANK)
        self.token = re.findall(r"pxb_\S+", made)[0]
        self.ca = folder / "keys/bank.pem"
        shop = '[client.shop]\ndebit = ["A"]\nopen = ["card-*@*"]\nfreeze = ["card-*@*"]\n'
        shop += re.findall(r"tokens = .*", made)[0]

        made = run("sh", "-c", '"$0" certs token 2>&1', PAXBANK)
        self.reader_token = re.findall(r"pxb_\S+", made)[0]
        reader = '[client.balances]\nread = ["card-*@*"]\n' + re.findall(r"tokens = .*", made)[0]
        (folder / "access.toml").write_text(f"{shop}\n{reader}")

        peer, client, self.http = ({name: f"127.0.0.1:{reserve_port(running)}" for name in "ABC"} for _ in range(3))
        self.nodes = {}
        for name in "ABC":
            flags = (
                f"--id {name} --store redb:{folder}/{name} --opening 1000 "
                f"--identity {folder}/keys/{name}.pem --access {folder}/access.toml "
                f"--peer-listen {peer[name]} --client-listen {client[name]} --http-listen {self.http[name]}"
            )
            peers = [f"--peer={other}={peer[other]}" for other in "ABC" if other != name]
            self.nodes[name] = running.enter_context(start([PAXBANK, "node", *flags.split(), *peers]))


@pytest.fixture(scope="module")
def voters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Voters]:
    with contextlib.ExitStack() as running:
        voters = Voters(tmp_path_factory.mktemp("voters"), running)
        for name, address in voters.http.items():
            with Client(f"https://{address}", ca=voters.ca, token=voters.token) as bank:
                assert isinstance(bank.pay("A", "B", 1, reference=f"{name} is ready"), Paid)
        yield voters


def test_the_samples_pass_over_a_node_that_is_down_and_one_that_hangs(voters: Voters) -> None:
    with socket.socket() as down, socket.create_server(("127.0.0.1", 0)) as hangs, ThreadPoolExecutor() as threads:
        down.bind(("127.0.0.1", 0))
        addresses = [f"127.0.0.1:{node.getsockname()[1]}" for node in (down, hangs)] + [voters.http["C"]]
        for language, file in ("python", "online.py"), ("typescript", "app/online.ts"):
            code, count = re.subn(r"10\.0\.0\.(\d):8080", lambda at: addresses[int(at[1]) - 1], samples(language)[0])
            assert count == 3
            Path(file).write_text(code)
        shutil.copy(voters.ca, "bank.pem")

        python = threads.submit(run, sys.executable, "online.py", SHOP_TOKEN=voters.token)
        run(*TSC, "--exactOptionalPropertyTypes", "online.ts", cwd="app")
        assert run("node", "app/online.js", SHOP_TOKEN=voters.token) == python.result() == blocks(PAGE, "text")


def test_a_secret_link_shows_the_balance_of_its_card(voters: Voters, monkeypatch: pytest.MonkeyPatch) -> None:
    card, url = "card-600471569954@A", f"https://{voters.http['A']}"
    for name, value in ("URL", url), ("CA", str(voters.ca)), ("TOKEN", voters.reader_token):
        monkeypatch.setenv(f"PAXBANK_{name}", value)
    Path("balances.py").write_text("\n".join(samples("python", "docs/guides/balance-page.md")))
    recipe = runpy.run_path("balances.py")
    browser = httpx.Client(transport=httpx.WSGITransport(recipe["application"]), base_url="https://shop.example")

    def shown(path: str) -> tuple[int, str]:
        response = browser.get(path)
        assert response.headers["Cache-Control"] == "no-store"
        assert response.headers["Content-Type"] == "text/html; charset=utf-8"
        assert '<meta name="viewport" content="width=device-width' in response.text
        assert "card-" not in response.text
        return response.status_code, re.findall(r"<p>(.*)</p>", response.text)[0]

    with recipe["bank"], Client(url, token=voters.token) as shop:
        assert isinstance(shop.sell_card(card, 50, source="A", reference="a card", wait="settled"), Paid)
        lost, link = recipe["new_link"](card), recipe["new_link"](card)
        assert shown(link) == (200, "You have 50.")
        assert link.split("/")[-1].encode() not in Path("links.db").read_bytes()

        for path in lost, f"/balance/{card}", "/balance/600471569954", "/":
            assert shown(path) == (404, "This link is not valid.")

        unknown = 404, "This card is unknown. Please ask at the counter."
        assert shown(recipe["new_link"]("card-1@C")) == unknown

        # A home that does not respond may have sold the card.
        voters.nodes["C"].send_signal(signal.SIGSTOP)
        try:
            assert shown(recipe["new_link"]("card-1@C")) == (503, "Please try again later.")
            assert shown(recipe["new_link"]("card-1@A")) == unknown
        finally:
            voters.nodes["C"].send_signal(signal.SIGCONT)

        assert isinstance(shop.freeze(card, reference="lost"), Done)
        assert shown(link) == (200, "This card cannot be used. Please ask at the counter.")


@pytest.mark.parametrize(("order", "up_to"), [("ABC", False), ("BAC", False), ("CAB", True)])
def test_a_home_that_stalls_beyond_the_limit_declines_nobody(voters: Voters, order: str, up_to: bool) -> None:
    home = voters.nodes["A"]
    signals = [signal.SIGSTOP, signal.SIGSTOP, signal.SIGCONT]

    def stall_for_two_attempts(request: httpx.Request) -> httpx.Response:
        if request.method == "POST" and signals:
            home.send_signal(signals.pop(0))
        return network.send(request)

    urls = [f"https://{voters.http[name]}" for name in order]
    with httpx.Client(verify=ssl.create_default_context(cafile=voters.ca), trust_env=False) as network:
        bank = Client(urls, token=voters.token, timeout=1, transport=httpx.MockTransport(stall_for_two_attempts))
        before = bank.balance("A").available
        paid = bank.pay("A", "B", before + 1 if up_to else 7, up_to=up_to, reference=order, deadline=PATIENCE)
        assert isinstance(paid, Paid)
        assert not signals and bank.balance("A").available == (0 if up_to else before - 7)
