"""Checks the installed packages: their samples in the READMEs and the manual, their types, and examples/till.py."""

import dataclasses
import json
import os
import re
import socket
import sqlite3
import subprocess
import sys
import typing
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta, timezone
from http.client import parse_headers
from pathlib import Path
from typing import Any

import httpx
import paxbank
import pytest
from cluster import PATIENCE, PAXBANK, Cluster
from proxy import Proxy

ROOT = Path(__file__).parents[3]
PYTHON_README = "clients/python/README.md"
TYPESCRIPT_README = "clients/typescript/README.md"
SECRET = "whsec_" + "A" * 32
TSC = ["npx", "tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2025", "--types", "node"]


def run(*command: object, cwd: Path | str = ".", status: int = 0, **env: str) -> str:
    words = list(map(str, command))
    result = subprocess.run(
        words, cwd=cwd, env=os.environ | env, capture_output=True, text=True, timeout=3 * PATIENCE, check=False
    )
    assert result.returncode == status, result.stdout + result.stderr
    return result.stderr if status else result.stdout


def blocks(page: str, language: str) -> str:
    return "".join(re.findall(rf"^```{language}\n(.*?)^```", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL))


@pytest.fixture
def demo(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    command = [PAXBANK, "demo", "--output", "json", "--opening", "20000"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
        assert node.stdin and node.stdout
        addresses = json.loads(node.stdout.readline())
        monkeypatch.setenv("PAXBANK_NODES", addresses["nodes"])
        yield addresses["http"]
        node.communicate()


@pytest.fixture
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "paxbank").symlink_to(PAXBANK)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)


@pytest.fixture
def webhook(demo: str, tmp_path: Path) -> tuple[bytes, dict[str, str]]:
    """Returns the body and the headers with which the real sender reports a payment of 3 to B."""
    run(PAXBANK, "transfer", "A", "B", 3, "--wait", "settled")
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text(SECRET)

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        flags = f"--post http://127.0.0.1:{server.getsockname()[1]} --secret-file secret --position position --from 1"
        with subprocess.Popen([PAXBANK, "follow", *flags.split()], cwd=tmp_path) as sender:
            try:
                with server.accept()[0] as connection, connection.makefile("rb") as request:
                    request.readline()
                    headers = dict(parse_headers(request))
                    return request.read(int(headers["content-length"])), headers
            finally:
                sender.kill()


def test_the_python_readme_runs_with_the_package_from_git(demo: str, webhook: tuple[bytes, dict[str, str]]) -> None:
    body, headers = webhook
    as_in_flask = {name.title(): value for name, value in headers.items()}
    deliveries = f"print(receive({body!r}, {as_in_flask}), receive(b'forged', {headers}))"
    Path("sample.py").write_text(blocks(PYTHON_README, "python") + deliveries)
    assert Path("from-git/paxbank/py.typed").exists()

    output = run(sys.executable, "sample.py", PAXBANK_URL=demo, PYTHONPATH="from-git", WEBHOOK_SECRET=SECRET)
    assert output == blocks(PYTHON_README, "text") + f"{headers['webhook-id']} B 3\n204 401\n"
    run("mypy", "--strict", "sample.py")


def test_the_typescript_readme_runs_and_the_types_match_openapi(
    demo: str, webhook: tuple[bytes, dict[str, str]]
) -> None:
    body, headers = webhook
    capitalised = {name.title(): value for name, value in headers.items()}
    deliveries = f"console.log(receive({body.decode()!r}, {capitalised}), receive('forged', {headers}))"
    Path("app/sample.ts").write_text(blocks(TYPESCRIPT_README, "typescript") + deliveries)
    Path("app/openapi.json").write_bytes(httpx.get(f"{demo}/openapi.json").content)
    # openapi-typescript supports only TypeScript 5, which npx installs for it outside the application.
    run("npx", "--yes", "openapi-typescript@7.13.0", "openapi.json", "--output", "openapi.d.ts", cwd="app")
    run(*TSC, "sample.ts", "openapi-types.ts", cwd="app")

    output = run("node", "app/sample.js", PAXBANK_URL=demo, WEBHOOK_SECRET=SECRET)
    assert output == blocks(TYPESCRIPT_README, "text") + f"{headers['webhook-id']} B 3\n204 401\n"


def test_commonjs_and_jest_load_the_package(demo: str) -> None:
    source = "import { type PayParams, prepare } from 'paxbank'; export const pay = (p: PayParams) => prepare.pay(p);"
    Path("app/common.cts").write_text(source)
    run(*TSC, "--module", "commonjs", "common.cts", cwd="app")
    run("node", "app/common.cjs")
    jest = ["npx", "jest", "--testRegex", "test.cjs", "--testTimeout", str(1000 * PATIENCE)]
    run(*jest, cwd="app", PAXBANK_URL=demo)


def test_the_package_works_alone_and_in_a_bundle_and_changes_nothing_global(cluster: Cluster) -> None:
    north = cluster.settings("north")
    env: dict[str, Any] = {"PAXBANK_URL": north["url"], "PAXBANK_CA": cluster.ca, "PAXBANK_TOKEN": north["token"]}
    Path("app/required.cjs").write_text("exports.required = require('paxbank');")
    run("npx", "esbuild", "guest.mjs", "--bundle", "--platform=node", "--format=esm", "--outfile=../bundle.mjs", cwd="app")

    for program in "app/guest.mjs", "bundle.mjs":
        assert run("node", program, **env) == "card-0@hq\n"


def make_proxy_certificate() -> None:
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout proxy.key"
    run(*f"openssl req -x509 {key} -out proxy.pem -subj /CN=proxy -addext subjectAltName=IP:127.0.0.1".split())


@pytest.mark.parametrize("fetch", ["", "undici6", "undici7"])
def test_a_retry_after_a_timeout_leaves_the_dead_connection_to_a_proxy_with_http_2(demo: str, fetch: str) -> None:
    make_proxy_certificate()
    assert run("node", "app/dead-connection.mjs", fetch, NODE_URL=demo, NODE_EXTRA_CA_CERTS="proxy.pem") == "paid\n" * 4


def test_the_typescript_client_uses_the_proxy_of_the_environment(demo: str) -> None:
    make_proxy_certificate()
    assert run("node", "app/outgoing-proxy.mjs", NODE_URL=demo) == "paid\n" * 2


def test_pytest_imports_the_client_only_for_the_fixture(tmp_path: Path) -> None:
    test = "import sys\ndef test(request): assert 'pytest_paxbank' in sys.modules and 'paxbank' not in sys.modules"
    (tmp_path / "test_other.py").write_text(test)
    run("pytest", "test_other.py", cwd=tmp_path)


@pytest.mark.usefixtures("installed")
def test_the_fixtures_of_the_manual_work(tmp_path: Path) -> None:
    (tmp_path / "test_bank.py").write_text(blocks("docs/guides/your-tests.md", "python"))
    Path("app/bank.test.mjs").write_text(blocks("docs/guides/your-tests.md", "javascript"))
    run("pytest", "test_bank.py", cwd=tmp_path)
    run("node", "--test", "app/bank.test.mjs")


@pytest.mark.usefixtures("installed")
def test_the_till_of_the_manual_gives_up_and_voids(demo: str) -> None:
    run("bash", "-ec", blocks("docs/guides/tills.md", "sh"))
    code = blocks("docs/guides/tills.md", "python").replace("http://127.0.0.1:8080", demo)
    assert run(sys.executable, "-c", code + "abandon()").endswith("paid 1200\nnothing to void\n")

    # The attempt arrives after the till has given up, and has the same id.
    late_attempt = run(sys.executable, "-c", code + "abandon(); send_or_retry()")
    assert "\nnothing to void\ndeclined: " in late_attempt

    assert run(sys.executable, "-c", code + "send_or_retry()").endswith("paid 1200\npaid 450\n")
    assert run(sys.executable, "-c", code + "abandon()").endswith("paid 1200\npaid 450\n")


def test_the_python_types_match_openapi(demo: str) -> None:
    schemas = httpx.get(f"{demo}/openapi.json").json()["components"]["schemas"]

    def resolve(schema: dict[str, Any]) -> list[dict[str, Any]]:
        if "$ref" in schema:
            return resolve(schemas[schema["$ref"].rpartition("/")[2]])
        parts = schema.get("oneOf") or schema.get("allOf")
        return [leaf for part in parts for leaf in resolve(part)] if parts else [schema]

    assert set(schemas["NextStep"]["enum"]) == set(typing.get_args(paxbank.NextStep))

    json_types = {int: "integer", str: "string", bool: "boolean", Sequence: "array", Mapping: "object"}
    derived = {"raw", "repeated", "settled", "insufficient_funds"}
    for model, name, own_fields in [
        (paxbank.Account, "ListedAccount", set[str]()),
        (paxbank.Balance, "Balance", {"incomplete"}),
        (paxbank.Hold, "Hold", set()),
        (paxbank.Pack, "Pack", set()),
        (paxbank.Payment, "ListedPayment", set()),
        (paxbank.PaymentPart, "PaymentPart", set()),
        (paxbank.ReceiptAccount, "ReceiptAccount", set()),
        (paxbank.Paid, "Outcome", set()),
        (paxbank.Refunded, "Outcome", set()),
        (paxbank.Done, "Outcome", set()),
        (paxbank.Refused, "Reason", {"accounts", "next_step"}),
    ]:
        properties = {key: value for part in resolve(schemas[name]) for key, value in part["properties"].items()}
        for field in dataclasses.fields(model):
            if field.name not in derived | own_fields:
                kinds = [typing.get_origin(field.type), field.type, *typing.get_args(field.type)]
                kinds += map(typing.get_origin, typing.get_args(field.type))
                declared = next(json_types[kind] for kind in kinds if kind in json_types)
                documented = resolve(properties[field.name.removesuffix("_")])
                assert any(declared in leaf["type"] for leaf in documented), (model, field.name)


def test_a_python_result_cannot_be_used_as_a_condition() -> None:
    with pytest.raises(TypeError, match="neither true nor false"):
        bool(paxbank.Unknown(code="timed_out", message="", raw={}))


def test_python_rejects_a_plan_that_starts_on_another_date_in_utc() -> None:
    def sign_up(**terms: Any) -> Any:
        return json.loads(paxbank.prepare.set_refill("plan@A", 100, source="A", reference="1", **terms).body)

    midnight = datetime(2027, 3, 1, tzinfo=timezone(timedelta(hours=1)))
    for name, every in ("start", "month"), ("next", "year"):
        with pytest.raises(ValueError, match=f"`{name}` is on 2027-03-01, but on 2027-02-28 in UTC.*`zone`"):
            sign_up(every=every, **{name: midnight})

    assert sign_up(every="month", start=midnight, zone="Europe/Berlin")["start_ms"] == 1_803_855_600_000
    assert "zone" not in sign_up(every="month", start=midnight.replace(hour=12))
    assert "zone" not in sign_up(every="week", start=midnight)


def test_typescript_rejects_a_plan_whose_local_midnight_has_another_date_in_utc() -> None:
    script = """
        import assert from 'node:assert';
        import { prepare } from 'paxbank';
        const plan = { account: 'plan@A', amount: 100, source: 'A', every: 'month', reference: '1' };
        const midnight = new Date(2027, 2, 1);
        assert.throws(() => prepare.setRefill({ ...plan, start: midnight }), /`start` is on 2027-02-28 in UTC/);
        assert.throws(() => prepare.setRefill({ ...plan, every: 'year', next: midnight }), /`next`.*`zone`/);
        prepare.setRefill({ ...plan, start: midnight, zone: 'Europe/Berlin' });
        prepare.setRefill({ ...plan, start: midnight, every: 'week' });
        prepare.setRefill({ ...plan, start: new Date('2027-02-28T23:30Z') });
    """
    run("node", "--input-type=module", "--eval", script, cwd="app", TZ="Europe/Berlin")


def test_both_clients_take_their_settings_from_the_environment(cluster: Cluster) -> None:
    python = [sys.executable, "-c", "import paxbank; print(paxbank.Client().balance('card-0@hq').account)"]
    script = "import { Client } from 'paxbank'; console.log((await new Client().balance('card-0@hq')).account)"
    north = cluster.settings("north")
    for command in python, ["node", "--input-type=module", "--eval", script]:
        for token in {"PAXBANK_TOKEN": north["token"]}, {"PAXBANK_TOKEN_FILE": str(cluster.folder / "north.token")}:
            env: dict[str, Any] = {"PAXBANK_URL": north["url"], "PAXBANK_CA": cluster.ca, **token}
            assert run(*command, cwd="app", **env) == "card-0@hq\n"
        assert "Paxbank-Till" in run(*command, cwd="app", status=1, PAXBANK_TILL="not a site", **env)


def test_the_till_finishes_an_old_journal_once_it_trusts_the_node(cluster: Cluster, tmp_path: Path) -> None:
    # The till of release 0.8.0 stored amounts as strings.
    old_orders = [
        ("N-1", "transfers", '{"from": "cash", "to": "card-7", "open": true, "amount": "5000", "reference": "N-1"}'),
        ("N-2", "transfers", '{"from": ["card-7"], "to": "sales", "up_to": true, "amount": "450", "reference": "N-2"}'),
        ("N-3", "refunds", '{"of": "N-2", "up_to": true, "reference": "N-3"}'),
    ]
    with sqlite3.connect(tmp_path / "till.db") as journal:
        journal.execute("CREATE TABLE orders (number UNIQUE, path, body)")
        journal.executemany("INSERT INTO orders VALUES (?, ?, ?)", old_orders)
    north = cluster.settings("north")
    env: dict[str, Any] = {"TILL_NODE": north["url"], "TILL_SITE": "north", "TILL_TOKEN": north["token"]}
    till = [sys.executable, ROOT / "examples/till.py"]

    assert "Check TILL_CA" in run(*till, "N-4", "pay", "card-7", "6000", cwd=tmp_path, status=1, **env)
    assert run(*till, cwd=tmp_path, TILL_CA=cluster.ca, **env).splitlines() == [
        *("order N-1", "approved: 5000", "card-7@north: +5000, has 5000"),
        *("order N-2", "approved: 450", "card-7@north: -450, has 4550"),
        *("order N-3", "approved: 450", "card-7@north: +450, has 5000"),
        *("order N-4", "approved: 5000", "still open: 1000", "card-7@north: -5000, has 0"),
    ]
    declined = run(*till, "N-5", "pay", "cash@south", "1", cwd=tmp_path, TILL_CA=cluster.ca, **env)
    assert declined.startswith("order N-5\ndeclined: bad_call\n")
    assert run(*till, cwd=tmp_path, TILL_CA=cluster.ca, **env) == ""


def test_the_till_keeps_an_order_until_the_node_decides_it(cluster: Cluster, tmp_path: Path) -> None:
    proxy = Proxy(cluster)

    def till(words: str, *faults: object, url: str = proxy.url, status: int = 0) -> str:
        proxy.faults = list(faults)
        env = {"TILL_NODE": url, "TILL_SITE": "north", "TILL_TOKEN": cluster.settings("north")["token"]}
        return run(sys.executable, ROOT / "examples/till.py", *words.split(), cwd=tmp_path, status=status, **env)

    denied = {"status": 403, "body": {"error": {"code": "bad_call", "message": "No permission."}}}
    till("K-1 sell card-k 100")
    assert till("K-2 pay card-k 45", "drop", {"status": 404, "body": ""}, status=1).endswith(": K-2\n")
    assert till("K-3 void K-2 card-k", denied, status=1).endswith(": K-2, K-3\n")
    assert till("K-4 pay card-k 1", url=f"{proxy.url}/wrong", status=1).endswith(": K-2, K-3, K-4\n")
    receipts = till("K-4 give-up").splitlines()
    assert receipts[:2] + receipts[-6:] == [
        *("order K-4", "declined: too_late"),
        *("order K-2", "approved: 45", "card-k@north: -45, has 55"),
        *("order K-3", "approved: 45", "card-k@north: +45, has 100"),
    ]

    till("K-5 pay card-k 1", "drop", denied, status=1)
    assert till("K-5 forget") == ""

    # A later run gives up with the id of the first, so the delayed attempt cannot pay.
    till("K-6 pay card-k 1", "delay", denied, status=1)
    assert till("K-6 give-up").splitlines()[:2] == ["order K-6", "declined: too_late"]
    assert json.loads(proxy.delayed.pop()()[1])["outcome"] == "refused"

    # A rejection declines a new order, but an earlier run may have paid an old one.
    error = {"code": "usage", "message": "Invalid.", "next_step": "final"}
    invalid = {"status": 400, "body": {"error": error, "next_step": "final"}}
    assert "declined: usage" in till("K-7 pay card-k 1", invalid)
    till("K-8 pay card-k 1", "drop", denied, status=1)
    assert "Order K-8 is parked" in till("", invalid, status=1)
    assert till("K-9 pay card-k 2", None, "hang").startswith("order K-9\napproved: 2\n")
    assert till("").splitlines() == ["order K-8", "approved: 1", "card-k@north: -1, has 96"]

    # The step `new_id` renews the id of an order, unless the cashier has given it up.
    stalled = {"add": {"next_step": "new_id"}}
    proxy.requests.clear()
    assert "declined: account_exists" in till("K-10 sell card-k 1", stalled)
    till("K-11 pay card-k 1", "delay", denied, status=1)
    assert "declined: too_late" in till("K-11 give-up", stalled)
    attempts = {(json.loads(body)["reference"], json.loads(body)["id"]) for _, body in proxy.requests if body}
    assert sorted(reference for reference, _ in attempts) == ["K-10", "K-10", "K-11"]
