"""Pays over HTTPS with the TypeScript client, in the environments that change `fetch` or `node:https`."""

from pathlib import Path
from typing import Any

import pytest
from cluster import PATIENCE, Cluster
from paxbank import Client, Paid
from test_packages import run

PAY = "require('./https-payment.cjs').pay()"
AS_TEST = f"test('a payment', () => {PAY});"
JEST = f"node_modules/.bin/jest --transform={{}} --testTimeout={1000 * PATIENCE} --testRegex=environment.cjs"
BUNDLERS = {
    "esbuild": "require('esbuild').buildSync({ entryPoints: ['environment.cjs'], bundle: true, platform: 'node', outdir: 'dist' })",
    "webpack": "require('webpack')({ entry: './environment.cjs', target: 'node', mode: 'none', output: { filename: 'environment.js' } }, () => {})",
}


def with_fetch_of(library: str) -> str:
    return f"for (const name of ['fetch', 'Headers', 'Request', 'Response']) globalThis[name] = require('{library}')[name];"


# The command and the program of each environment.
ENVIRONMENTS = {
    "node": ("node", PAY),
    "esbuild": ("node", PAY),
    "webpack": ("node", PAY),
    "undici6": ("node", with_fetch_of("undici6") + PAY),
    "undici7": ("node", with_fetch_of("undici7") + PAY),
    "global-agent": ("node", "require('global-agent').bootstrap();" + PAY),
    "jest": (JEST, AS_TEST),
    "jest beside undici6": (JEST, "require('undici6');" + AS_TEST),
    "jest beside undici7": (JEST, "require('undici7');" + AS_TEST),
    # jsdom itself has no fetch, and this environment adds that of Node.js.
    "jsdom": (f"{JEST} --env=jest-fixed-jsdom", AS_TEST),
}


@pytest.fixture(scope="module")
def north(cluster: Cluster) -> dict[str, str]:
    settings = cluster.settings("north")
    with Client(settings["url"], token=settings["token"], ca=cluster.ca) as bank:
        assert isinstance(bank.sell_card("card-https", 1, reference="https"), Paid)
    return {"PAXBANK_URL": settings["url"], "PAXBANK_TOKEN": settings["token"]}


@pytest.mark.parametrize("name", ENVIRONMENTS)
def test_a_payment_over_https_works_with_and_without_ca(cluster: Cluster, north: dict[str, str], name: str) -> None:
    command, program = ENVIRONMENTS[name]
    file = "environment.cjs"
    Path("app", file).write_text(program)
    if name in BUNDLERS:
        run("node", "--input-type=commonjs", "--eval", BUNDLERS[name], cwd="app")
        file = Path("app/dist/environment.js").rename("app/bundle.cjs").name

    # The second variable stands in for a public CA, with which a program needs no `ca`.
    for trust in "PAXBANK_CA", "NODE_EXTRA_CA_CERTS":
        env: dict[str, Any] = {**north, trust: cluster.ca}
        run(*command.split(), file, cwd="app", **env)
