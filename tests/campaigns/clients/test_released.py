"""Sends batches with failing rows through the released packages, which know no `next_step`.

A program takes other payment for a refused row. So these packages may call a row refused only if they do so with nodes
of 0.11.0, with which this file passes too.
"""

import contextlib
import subprocess
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from cluster import PATIENCE, PAXBANK, Cluster
from drivers import call, start
from paxbank.testing import Demo
from proxy import Proxy

ROOT = Path(__file__).parents[3]
COMMITS = dict(line.split()[:2] for line in (ROOT / "tests/releases.txt").read_text().splitlines())
RELEASES = {version: COMMITS[version] for version in ("0.9.0", "0.10.0", "0.11.0")}
# The packages repeat an unknown row until their deadline.
BRIEFLY = {"timeout": 2, "deadline": 3}


class Package:
    def __init__(self, name: str, driver: subprocess.Popen[str], settings: dict[str, Any]) -> None:
        self.name = name
        self.driver = driver
        self.settings = settings

    def pay(self, reference: str, payer: str = "cash", amount: int = 1) -> dict[str, Any]:
        return {"pay": {"payer": payer, "payee": "sales", "amount": amount, "reference": f"{self.name} {reference}"}}

    def statuses(self, *rows: dict[str, Any], settings: dict[str, Any] | None = None, **options: bool) -> list[str]:
        results = call(self.driver, self.settings | (settings or {}), "batch", {"rows": rows, **options})
        assert isinstance(results, list) or results["raised"] != "invalid", results
        return ["raised"] * len(rows) if "raised" in results else [result["status"] for result in results]


@pytest.fixture(scope="module")
def packages(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Package]]:
    token = cluster.settings("north")["token"]
    settings = {"url": Proxy(cluster).url, "token": token, "timeout": PATIENCE, "deadline": PATIENCE}

    with contextlib.ExitStack() as running:
        started = []
        for release, commit in RELEASES.items():
            for language, command in unpack(commit, tmp_path_factory.mktemp(commit)).items():
                started.append(Package(f"{release} {language}", running.enter_context(start(command)), settings))
        yield started


def unpack(commit: str, folder: Path) -> dict[str, list[str]]:
    """Returns the commands that run the drivers of a release with its packages."""
    archive = subprocess.run(["git", "archive", commit, "clients", "tests"], cwd=ROOT, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks the commit {commit}")
    subprocess.run(["tar", "x"], cwd=folder, input=archive.stdout, check=True)

    [driver] = folder.glob("tests/**/clients/driver.mjs")
    flags = f"--bundle --platform=node --format=esm --external:undici --outfile=app/{commit}.mjs"
    alias = f"--alias:paxbank={folder}/clients/typescript/src/index.ts"
    subprocess.run(["app/node_modules/.bin/esbuild", str(driver), alias, *flags.split()], check=True)

    python = ["env", f"PYTHONPATH={folder}/clients/python/src", sys.executable, str(driver.with_suffix(".py")), "sync"]
    return {"python": python, "typescript": ["node", f"app/{commit}.mjs"]}


def check_all(packages: list[Package], check: Callable[[Package], None]) -> None:
    with ThreadPoolExecutor(len(packages)) as threads:
        list(threads.map(check, packages))


def test_forbidden_and_invalid_rows_stay_refused(packages: list[Package]) -> None:
    def check(package: Package) -> None:
        rows = package.pay("valid"), package.pay("forbidden", "cash@south"), package.pay("to itself", "sales")
        assert package.statuses(*rows) == ["paid", "refused", "refused"], package.name

    check_all(packages, check)


def test_a_row_that_cannot_be_given_up_is_not_refused(packages: list[Package]) -> None:
    def check(package: Package) -> None:
        assert package.statuses(package.pay("paid"), package.pay("reused")) == ["paid", "paid"]
        for row in package.pay("reused", amount=2), package.pay("forbidden", "cash@south"):
            assert "refused" not in package.statuses(package.pay("paid"), row, settings=BRIEFLY, give_up=True), package.name

    check_all([package for package in packages if not package.name.startswith("0.9.0")], check)


def test_a_row_whose_search_is_incomplete_is_not_refused(packages: list[Package], monkeypatch: pytest.MonkeyPatch) -> None:
    def check(package: Package) -> None:
        sale = {"pay": {"payer": "A", "payee": "B", "amount": 1, "reference": package.name}}
        void = {"void": {"of": "a sale that only C may know", "reference": f"{package.name} void"}}
        settings = BRIEFLY | {"url": demo.url, "token": ""}
        assert package.statuses(sale, void, settings=settings)[1] == "unknown", package.name

    monkeypatch.setenv("PAXBANK_BINARY", PAXBANK)
    with Demo() as demo:
        demo.kill("C")
        check_all(packages, check)
