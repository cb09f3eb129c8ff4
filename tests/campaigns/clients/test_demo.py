"""Checks the helpers with which users start a ledger in their own tests. The manual's samples cover partitions."""

import math
import socket
import subprocess
import uuid
from datetime import UTC, datetime, timedelta
from http.client import parse_headers
from pathlib import Path
from typing import Any

import httpx
import pytest
from cluster import PATIENCE, PAXBANK
from drivers import call, like
from paxbank import Done, Paid, PaxbankError
from paxbank._ids import NodeClock
from paxbank.testing import Demo


@pytest.fixture(autouse=True)
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PAXBANK_BINARY", str(PAXBANK))
    monkeypatch.setenv("TMPDIR", str(tmp_path))


def test_a_revived_site_has_what_it_received_while_it_was_down(tmp_path: Path) -> None:
    with Demo(opening=10) as demo:
        demo.kill("C")
        assert isinstance(demo.client("A").pay("A", "C", 7, reference="1"), Paid)
        assert "C" in demo.settle()

        demo.revive("C")
        demo.partition("C")
        assert demo.client("C").balance("C").available == 17

        with pytest.raises(RuntimeError, match="no node D"):
            demo.partition("D")
        assert list(tmp_path.glob("paxbank-demo-*"))

    assert not list(tmp_path.glob("paxbank-demo-*"))


def test_a_demo_lends_by_the_given_settings() -> None:
    with Demo(advance=["float=500"], advance_also="holds", overdraft=["card:*@*=100"]) as demo:
        assert isinstance(demo.client("A").hold("card:ann@A", "A", 150, reference="1"), Done)


def test_a_jump_of_the_clock_reports_what_has_to_wait() -> None:
    with Demo() as demo:
        bank = demo.client("A")
        for account in ("plan@A", "plans@A"):
            bank.post("accounts", {"account": account})
        bank.post("accounts/plan@A/refill", {"total": 10, "from": "plans@A", "every": "day"})
        demo.kill("C")

        later = datetime.now(UTC) + timedelta(days=31)
        advanced = demo.advance("31d")
        assert (advanced.blocked, advanced.unreachable) == ({"plan@A": "source_empty"}, ["C"])
        assert advanced.now >= later

        with pytest.raises(RuntimeError, match="only moves forward"):
            demo.advance("-1d")


def test_a_webhook_keeps_the_real_time_after_a_jump(tmp_path: Path) -> None:
    (tmp_path / "secret").touch(0o600)
    (tmp_path / "secret").write_text("whsec_" + "A" * 32)

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        flags = f"--post http://127.0.0.1:{server.getsockname()[1]} --secret-file secret --position position --from 1"
        script = f"advance 31d; A B 3 settled; follow {flags}"
        with subprocess.Popen([PAXBANK, "demo", "-c", script], cwd=tmp_path) as demo:
            try:
                with server.accept()[0] as connection, connection.makefile("rb") as request:
                    request.readline()
                    assert int(parse_headers(request)["webhook-timestamp"]) <= datetime.now(UTC).timestamp()
            finally:
                demo.kill()


def test_a_demo_that_cannot_start_says_why(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RuntimeError, match="did not start.*opening"):
        Demo(opening=-1)

    monkeypatch.delenv("PAXBANK_BINARY")
    monkeypatch.setenv("PATH", "")
    with pytest.raises(FileNotFoundError, match="set PAXBANK_BINARY"):
        Demo()


def test_the_node_helper_does_the_same(tmp_path: Path) -> None:
    subprocess.run(["node", "app/demo.test.mjs"], check=True, timeout=3 * PATIENCE)
    assert not list(tmp_path.glob("paxbank-demo-*"))


def test_ids_and_holds_follow_the_test_clock_however_it_is_moved() -> None:
    with Demo() as demo:
        till = demo.client("A")
        began = till.now()

        def days_held(**options: Any) -> float:
            hold = till.hold("A", "B", 1, reference=str(uuid.uuid4()), **options)
            assert isinstance(hold, Done), hold
            return float(hold.raw["until_ms"] / 1000 - till.now().timestamp()) / 86_400

        # Neither the helper nor the client knows of these moves, as with one at the prompt.
        for by in "3d", "31d":
            httpx.post(f"{demo.url}/v1/demo/advance", json={"by": by}, timeout=PATIENCE).raise_for_status()
            assert 6.9 < days_held() < 8.1

        demo.advance("31d")
        assert 6.9 < days_held(id=till.new_id()) < 8.1
        assert (till.now() - began).days == 65


def test_a_client_in_another_process_sees_the_first_jump_and_renews_a_card(driver: subprocess.Popen[str]) -> None:
    with Demo() as demo:
        settings = {"url": demo.url, "site": "A", "timeout": PATIENCE, "deadline": PATIENCE}
        rule = {"accounts": "gift-*", "rest_to": "A", "after": "30d", "renew": True}
        call(driver, settings, "post", {"path": "expiry", "body": rule})
        demo.settle()
        card = {"card": "gift-1", "amount": 5, "source": "A"}
        sold = call(driver, settings, "sell_card", card | {"reference": "1"})

        moved_ms = int(demo.advance("3d").now.timestamp() * 1000)
        assert call(driver, settings, "new_id", {})["id"] > NodeClock().new_id(moved_ms - 86_400_000)

        loaded = call(driver, settings, "load_card", card | {"reference": "2"})
        before, after = (result["accounts"][-1]["valid_through"] for result in (sold, loaded))
        assert before < after == call(driver, settings, "balance", {"account": "gift-1"})["valid_through"]


def test_balances_and_lists_have_exact_packs(driver: subprocess.Popen[str]) -> None:
    rounded_by_javascript = 2**53 + 1
    with Demo(opening=2 * rounded_by_javascript) as demo:
        bank = demo.client("A")
        settings = {"url": demo.url, "site": "A", "timeout": PATIENCE, "deadline": PATIENCE}
        rule = {"accounts": "packs-*", "rest_to": "B", "grace_ms": 10 * 86_400_000}
        call(driver, settings, "post", {"path": "expiry", "body": rule | {"after": "30d", "packs": True}})
        assert isinstance(bank.open_account("packs-ann", reference="1"), Done)
        assert (bank.balance("packs-ann").packs, bank.balance("A").packs) == ((), None)

        # Under a rule without a term, a load never expires.
        assert isinstance(bank.pay("A", "packs-ann", rounded_by_javascript, reference="1"), Paid)
        bank.post("expiry", rule | {"after": None, "packs": False})
        assert isinstance(bank.pay("A", "packs-ann", 5, reference="2"), Paid)
        demo.advance("35d")

        dated = bank.get("accounts/packs-ann@A")["packs"][0]
        dates = {"expires_ms": dated["expires_ms"], "valid_through": dated["valid_through"]}
        packs = [
            {"left": rounded_by_javascript, "expired": True, **dates},
            {"left": 5, "expires_ms": None, "valid_through": None},
        ]
        balance = call(driver, settings, "balance", {"account": "packs-ann"})
        (listed,) = call(driver, settings, "accounts", {"prefix": "packs-"})["items"]
        assert like(packs, balance["packs"]) == like(packs, listed["packs"]) == packs
        assert [pack.expired for pack in bank.balance("packs-ann").packs or ()] == [True, False]


def test_the_node_helper_obeys_its_variable_in_a_webpack_bundle() -> None:
    Path("app/packed.mjs").write_text("import { Demo } from 'paxbank/testing'; await (await Demo.start()).close();")
    bundle = "require('webpack')({ entry: './packed.mjs', target: 'node', mode: 'none', output: { filename: 'packed.cjs' } }, () => {})"
    subprocess.run(["node", "--input-type=commonjs", "--eval", bundle], cwd="app", check=True, timeout=3 * PATIENCE)
    subprocess.run(["node", "app/dist/packed.cjs"], check=True, timeout=3 * PATIENCE)


def test_a_refill_skips_the_last_valid_day_and_never_resets() -> None:
    with Demo(opening=1000) as demo:
        bank = demo.client("A")
        bank.post("expiry", {"accounts": "pass-*", "rest_to": "A", "after": "1mo"})
        demo.settle()

        # After this jump it is early in the day, so midnight cannot pass during the test.
        demo.advance(f"{25 - bank.now().hour}h")
        for account in "pass-1@A", "pass-2@A", "plan@A":
            assert isinstance(bank.open_account(account, reference="1"), Done)
            assert isinstance(bank.set_refill(account, 100, source="A", every="month", reference="1"), Done)
        demo.advance("0s")
        next_refill_ms = bank.get("accounts/pass-2@A")["refill"]["next_ms"]
        bank.post("accounts/pass-2@A/expiry", {"expires_ms": next_refill_ms})
        for account in "pass-1@A", "pass-2@A", "plan@A":
            assert isinstance(bank.pay(account, "A", 100, reference=f"call of {account}"), Paid)

        demo.advance("1mo")
        assert [bank.balance(account).total for account in ("pass-1@A", "pass-2@A", "plan@A")] == [0, 0, 100]

        assert isinstance(bank.refund("call of plan@A", 50, payer="plan@A", reference="2"), Paid)
        demo.advance("2mo")
        assert bank.balance("plan@A").total == 150


def test_a_failed_calculation_refunds_nothing_and_a_void_refunds_everything() -> None:
    script = """
        import assert from 'node:assert';
        import { Client } from 'paxbank';

        const bank = new Client({ url: process.argv[1] });
        const refund = { of: 'sale', reference: 'back' };
        for (const amount of [NaN, Infinity, null, undefined]) {
            await assert.rejects(bank.refund({ ...refund, amount }), TypeError);
        }
        await assert.rejects(bank.void({ ...refund, amount: NaN }), TypeError);
        await assert.rejects(bank.void({ ...refund, amount: null }), /amount is null/);
        await assert.rejects(bank.post('refunds', { ...refund, amount: NaN }), TypeError);
        await assert.rejects(bank.post('batches', { transfers: [{ ...refund, amount: 1 / 0 }] }), TypeError);
    """
    with Demo() as demo:
        bank = demo.client("A")
        assert isinstance(bank.pay("A", "B", 40, reference="sale", wait="settled"), Paid)

        subprocess.run(["node", "--input-type=module", "--eval", script, demo.url], cwd="app", check=True)
        no_amounts: list[Any] = [None, math.nan]
        for amount in no_amounts:
            with pytest.raises(TypeError, match="must be an int"):
                bank.refund("sale", amount, reference="back")
        with pytest.raises(PaxbankError):
            bank.post("refunds", {"of": "sale", "amount": math.nan, "reference": "back"})
        with pytest.raises(PaxbankError, match="amount is null"):
            bank.post("refunds", {"of": "sale", "amount": None, "reference": "back"})

        voided = bank.void("sale", reference="back")
        assert isinstance(voided, Paid) and voided.amount == 40
