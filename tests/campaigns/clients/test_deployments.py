"""Uses the Python clients as servers and jobs do: from processes, threads, tasks and several event loops."""

import asyncio
import contextlib
import contextvars
import gc
import json
import multiprocessing
import socket
import ssl
import subprocess
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import freezegun
import httpx
import pytest
from cluster import PATIENCE, Cluster
from paxbank import (
    AsyncClient,
    CertificateError,
    Client,
    Done,
    Paid,
    Refused,
    Request,
    UnavailableError,
    Unknown,
    prepare,
)


@pytest.fixture(scope="module")
def url(cluster: Cluster) -> str:
    url = cluster.settings("solo")["url"]
    with Client(url) as bank:
        for account in "empty@solo", "takings@solo":
            assert isinstance(bank.open_account(account, reference=account), Done)
    return url


def sale(payer: str = "solo", amount: int = 1) -> Request:
    return prepare.pay(payer, "takings@solo", amount, reference=str(uuid.uuid4()))


def check_results(send: Callable[[Request], object]) -> None:
    for amount in range(1, 6):
        result = send(sale(amount=amount))
        assert isinstance(result, Paid) and result.amount == amount
        assert isinstance(send(sale("empty@solo")), Refused)


@pytest.mark.parametrize("is_async", [False, True])
def test_forked_workers_and_their_threads_share_a_client(url: str, is_async: bool) -> None:
    client = Client(url)
    async_client = AsyncClient(url)

    def send(request: Request) -> object:
        return asyncio.run(async_client.send(request)) if is_async else client.send(request)

    def work() -> None:
        with ThreadPoolExecutor() as threads:
            list(threads.map(check_results, [send] * 3))

    work()
    workers = [multiprocessing.get_context("fork").Process(target=work, daemon=True) for _ in range(3)]
    for worker in workers:
        worker.start()
    work()

    for worker in workers:
        worker.join(PATIENCE)
        assert worker.exitcode == 0


FORK_WITHOUT_HOOKS = """
import ctypes, json, os, signal, sys, threading, httpx, paxbank
from paxbank._orders import orders_lock

parent, ids = os.getpid(), []

def respond(request):
    if not request.content:
        return httpx.Response(200)
    ids.append(json.loads(request.content)["id"])
    if os.getpid() != parent:
        return httpx.Response(200, json={"outcome": "approved", "id": ids[-1], "amount": 1})
    return httpx.Response(504, json={"outcome": "unknown", "next_step": "person"})

# No thread may be interrupted, because Python itself would not survive the fork then.
sys.setswitchinterval(1000)
bank = paxbank.Client("http://127.0.0.1", transport=httpx.MockTransport(respond))
bank.pay("A", "B", 1, reference="17")
holder = threading.Thread(target=orders_lock().acquire)
holder.start()
holder.join()

if ctypes.PyDLL(None).fork():
    os.wait()
else:
    signal.alarm(30)
    print(type(bank.pay("A", "B", 1, reference="17")).__name__, len(ids), len(set(ids)))
"""


def test_a_fork_without_hooks_inherits_the_ids_but_no_thread_and_no_lock() -> None:
    assert subprocess.check_output([sys.executable, "-c", FORK_WITHOUT_HOOKS], text=True) == "Paid 2 1\n"


@pytest.mark.parametrize("is_async", [False, True])
def test_a_local_error_is_raised_unless_the_order_is_in_doubt_or_another_address_works(
    url: str, cluster: Cluster, is_async: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    def call(urls: list[str], method: str) -> object:
        bank = (AsyncClient if is_async else Client)(urls, ca=cluster.ca)
        result = getattr(bank, method)(sale())
        return asyncio.run(result) if is_async else result

    def fail(*_: object, **__: object) -> None:
        raise RecursionError

    monkeypatch.setattr(ssl.SSLContext, "wrap_bio" if is_async else "wrap_socket", fail)
    with_tls = cluster.settings("north")["url"]
    with pytest.raises(RecursionError):
        call([with_tls], "send")
    assert isinstance(call([with_tls], "give_up"), Unknown)
    assert isinstance(call([with_tls, url], "send"), Paid)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_local_error_after_a_lost_attempt_is_unknown(is_async: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    def lose_payment(request: httpx.Request) -> httpx.Response:
        if not request.content:
            return httpx.Response(200)
        monkeypatch.delattr(httpx, "AsyncClient" if is_async else "Client")
        raise OSError("connection lost")

    bank: Any = (AsyncClient if is_async else Client)("http://127.0.0.1", transport=httpx.MockTransport(lose_payment))
    result = asyncio.run(bank.send(sale())) if is_async else bank.send(sale())
    assert isinstance(result, Unknown) and result.next_step == "person"


def test_a_thousand_tasks_pay_after_many_were_cancelled(url: str) -> None:
    async def main() -> None:
        async with AsyncClient(url) as bank:
            await bank.send(sale())
            for steps in range(30):
                calls = [asyncio.create_task(bank.send(sale())) for _ in range(8)]
                for _ in range(steps):
                    await asyncio.sleep(0)
                cancelled = [call for call in calls if call.cancel()]
                await asyncio.wait(calls)
                assert all(call.cancelled() for call in cancelled)

            results = await asyncio.gather(*(bank.send(sale()) for _ in range(1000)))
            assert {type(result) for result in results} == {Paid}
        assert asyncio.all_tasks() == {asyncio.current_task()}

    asyncio.run(main())


@pytest.mark.parametrize("cancels", [False, True])
def test_giving_up_ends_a_call_that_was_cancelled_or_is_still_running(url: str, cancels: bool) -> None:
    async def main() -> None:
        delayed: asyncio.Queue[httpx.Request] = asyncio.Queue()
        given_up = asyncio.Event()

        async def delay_payments(request: httpx.Request) -> httpx.Response:
            if request.content and "give_up" not in request.url.params and not given_up.is_set():
                delayed.put_nowait(request)
                await given_up.wait()
                raise OSError("connection lost")
            return await network.send(request)

        async with httpx.AsyncClient(trust_env=False) as network:
            bank = AsyncClient(url, transport=httpx.MockTransport(delay_payments))
            order = sale()
            call = asyncio.create_task(bank.send(order))
            first_attempt = await delayed.get()
            if cancels:
                call.cancel()
                await asyncio.wait([call])

            assert isinstance(await bank.give_up(order), Refused)
            given_up.set()
            assert cancels or isinstance(await call, Refused)
            assert (await network.send(first_attempt)).json()["outcome"] == "refused"
            assert not (await bank.find(json.loads(order.body)["reference"])).payments

    asyncio.run(main())


@pytest.mark.parametrize("lead_days", [-30, 30])
def test_a_till_with_a_wrong_clock_holds_for_a_week(url: str, lead_days: int, monkeypatch: pytest.MonkeyPatch) -> None:
    true_time = time.time
    monkeypatch.setattr(time, "time", lambda: true_time() + lead_days * 86_400)

    hold = Client(url).hold("solo", "takings@solo", 1, reference=f"clock {lead_days}")
    assert isinstance(hold, Done)
    assert 6 < (hold.raw["until_ms"] / 1000 - true_time()) / 86_400 < 9


@pytest.mark.parametrize("is_async", [False, True])
def test_calls_end_while_the_time_is_frozen(url: str, cluster: Cluster, is_async: bool) -> None:
    def send(port: int | None, deadline: float) -> object:
        address = f"http://127.0.0.1:{port}" if port else url
        if is_async:
            return asyncio.run(AsyncClient(address).send(sale(), deadline=deadline))
        return Client(address).send(sale(), deadline=deadline)

    with freezegun.freeze_time("2001-02-03"):
        assert isinstance(send(None, PATIENCE), Paid)
        assert isinstance(send(cluster.unused_port, 0.3), Unknown)
        assert isinstance(send(cluster.hung_port, 0.3), Unknown)


def test_a_refusal_ends_the_same_order_in_a_running_batch_and_no_other_row(url: str) -> None:
    async def main() -> None:
        is_held_up = asyncio.Event()
        is_refused = asyncio.Event()

        async def lose_first_batch(request: httpx.Request) -> httpx.Response:
            if request.url.path.endswith("batches") and not is_held_up.is_set():
                is_held_up.set()
                await is_refused.wait()
                raise OSError("connection lost")
            return await network.send(request)

        async with httpx.AsyncClient(trust_env=False) as network:
            bank = AsyncClient(url, transport=httpx.MockTransport(lose_first_batch))
            rows = [prepare.pay("solo", "takings@solo", 1, reference="clicked twice"), sale()]
            batch = asyncio.create_task(bank.batch(rows))
            await is_held_up.wait()

            assert isinstance(await bank.pay("solo", "takings@solo", 2**62 + 1, reference="clicked twice"), Refused)
            is_refused.set()
            assert [type(result) for result in await batch] == [Refused, Paid]
            assert isinstance(await bank.send(rows[0]), Paid)

    asyncio.run(main())


def test_loopback_bypasses_the_proxy(url: str, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{cluster.unused_port}")
    monkeypatch.setenv("no_proxy", "")
    assert isinstance(Client(url).send(sale()), Paid)
    assert isinstance(Client(f"{url},http://unused.invalid").payments(unsettled=True).page().items, list)
    assert isinstance(asyncio.run(AsyncClient(url).send(sale())), Paid)


def test_any_failure_is_unknown_and_hides_the_password(url: str) -> None:
    def fail(request: httpx.Request) -> httpx.Response:
        if request.method == "GET":
            return httpx.Response(200)
        raise RuntimeError(f"cannot fetch {request.url}")

    bank = Client(url.replace("//", "//ann:secret@"), transport=httpx.MockTransport(fail))
    result = bank.send(sale(), deadline=0.5)
    assert isinstance(result, Unknown) and "secret" not in result.message

    for invalid in "ann:secret@localhost", "http://ann:secret/1@localhost":
        with pytest.raises(ValueError) as raised:
            Client(invalid)
        assert "secret" not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize("closes", [False, True])
def test_one_thread_makes_all_attempts_in_the_callers_context_and_ends_with_its_client(closes: bool) -> None:
    trace = contextvars.ContextVar[int]("trace")
    seen = []

    def respond(request: httpx.Request) -> httpx.Response:
        seen.append((threading.current_thread(), trace.get()))
        return httpx.Response(502 if len(seen) == 2 else 200, json={})

    bank = Client("http://127.0.0.1", transport=httpx.MockTransport(respond))
    for number in range(3):
        trace.set(number)
        bank.get("status")
    worker = seen[0][0]
    assert seen == [(worker, number) for number in (0, 1, 1, 2)]

    if closes:
        bank.close()
    else:
        del bank
        gc.collect()
        worker.join(PATIENCE)
    assert not worker.is_alive()


def test_a_body_that_trickles_in_is_dropped_at_the_deadline() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as threads:
        server.settimeout(PATIENCE)
        call = threads.submit(Client(f"http://127.0.0.1:{server.getsockname()[1]}").get, "status", deadline=1)
        with server.accept()[0] as connection, pytest.raises(ConnectionError):
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n")
            for _ in range(10 * PATIENCE):
                connection.sendall(b" ")
                time.sleep(0.1)
        assert isinstance(call.exception(), UnavailableError)


def test_certificates_are_loaded_once_and_only_for_tls(url: str, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    loads = []
    load = ssl.SSLContext.load_verify_locations

    def count_load(*args: Any, **named: Any) -> None:
        loads.append(args)
        load(*args, **named)

    monkeypatch.setattr(ssl.SSLContext, "load_verify_locations", count_load)
    north = cluster.settings("north")
    assert isinstance(Client([url, north["url"]]).send(sale()), Paid)
    assert not loads

    urls = [f"http://127.0.0.1:{cluster.unused_port}", north["url"]]
    monkeypatch.setenv("SSL_CERT_FILE", cluster.ca)
    assert Client(urls, token=north["token"]).balance("sales").account == "sales@north"
    assert len(loads) == 1

    monkeypatch.setenv("SSL_CERT_FILE", "missing.pem")
    with pytest.raises(CertificateError):
        Client(north["url"]).balance("sales")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "iso-8859-2"])
def test_the_ca_file_may_have_accents_in_its_comments(cluster: Cluster, tmp_path: Path, encoding: str) -> None:
    north = cluster.settings("north")
    comment = "# NetLock Arany (Class Gold) Főtanúsítvány\n"
    bundle = tmp_path / "bundle.crt"
    bundle.write_text(comment + Path(cluster.ca).read_text() + comment, encoding)

    with Client(north["url"], token=north["token"], ca=bundle) as bank:
        assert bank.balance("cash").account == "cash@north"


def test_the_second_address_of_a_name_is_reached(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with contextlib.ExitStack() as sockets:
        # A listener with a full queue ignores new connections, like a machine that is switched off.
        silent = sockets.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0)).getsockname()
        sockets.enter_context(socket.create_connection(silent))

        addresses = [silent, ("127.0.0.1", httpx.URL(url).port)]
        found = [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address in addresses]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_: found)
        assert isinstance(Client(url.replace("127.0.0.1", "localhost")).send(sale()), Paid)
