"""Checks the helpers with which users start a ledger in their own tests. The manual's samples cover partitions."""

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
from drivers import call
from paxbank import Done, Paid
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


def test_the_node_helper_obeys_its_variable_in_a_webpack_bundle() -> None:
    Path("app/packed.mjs").write_text("import { Demo } from 'paxbank/testing'; await (await Demo.start()).close();")
    bundle = "require('webpack')({ entry: './packed.mjs', target: 'node', mode: 'none', output: { filename: 'packed.cjs' } }, () => {})"
    subprocess.run(["node", "--input-type=commonjs", "--eval", bundle], cwd="app", check=True, timeout=3 * PATIENCE)
    subprocess.run(["node", "app/dist/packed.cjs"], check=True, timeout=3 * PATIENCE)
