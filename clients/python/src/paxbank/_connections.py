"""Runs calls over connections that belong to one process, and under asyncio to one event loop.

Each connection is an httpx client of its own. The pool of httpx takes quadratic time for its queue, and can lose a
connection when a task is cancelled. Its timeouts apply to each read, and not to name resolution, so an attempt runs in
a thread or a task that the caller can leave behind at its deadline.
"""

import asyncio
import contextlib
import os
import threading
import time
from collections.abc import AsyncGenerator

import httpx

from ._calls import Call
from ._config import Config
from ._local import LocalError, trace_connecting_async
from ._timers import wait
from ._worker import Reply, Worker

CONNECTIONS_MAX = 100


def report(call: Call, reply: Reply | None) -> bool:
    """Passes the end of an attempt to its call. Returns true if the connection can be used again."""
    if isinstance(reply, httpx.Response):
        return call.on_response(reply)
    call.on_failure(reply or httpx.ReadTimeout("timed out"))
    return False


class Pool:
    def __init__(self) -> None:
        self.pid = os.getpid()
        self.slots = threading.Semaphore(CONNECTIONS_MAX)
        self.idle: dict[str, list[Worker]] = {"http": [], "https": []}

    def close(self) -> None:
        for idle in self.idle.values():
            with contextlib.suppress(IndexError):
                while True:
                    idle.pop().close()


class Connections:
    def __init__(self, config: Config) -> None:
        if not isinstance(config.transport, httpx.BaseTransport | None):
            raise TypeError("The transport of a Client must be an httpx.BaseTransport.")
        self._config = config
        self._pool = Pool()

    def run(self, call: Call) -> None:
        for pause in call.pauses():
            if pause:
                time.sleep(pause)

            # A forked process that used its parent's connections would read the answers of other processes.
            if self._pool.pid != os.getpid():
                self.close()

            pool = self._pool
            if not pool.slots.acquire(timeout=call.left()):
                return
            try:
                if call.left() and (request := call.begin_attempt()):
                    self._attempt(pool, call, request)
            finally:
                pool.slots.release()

    def close(self) -> None:
        # Closing sends nothing while another process has the socket, so a child does not disturb its parent.
        pool, self._pool = self._pool, Pool()
        pool.close()

    def _attempt(self, pool: Pool, call: Call, request: httpx.Request) -> None:
        scheme = request.url.scheme
        try:
            worker = pool.idle[scheme].pop()
        except IndexError:
            worker = Worker(self._config)

        reply = worker.send(request, call.timeout())
        is_reusable = report(call, reply)
        if reply is None:
            return
        if not is_reusable:
            worker.disconnect()

        pool.idle[scheme].append(worker)
        if pool is not self._pool:
            pool.close()


class AsyncPool:
    def __init__(self, config: Config) -> None:
        self._config = config
        self._slots = asyncio.Semaphore(CONNECTIONS_MAX)
        self._idle: dict[str, list[httpx.AsyncClient]] = {"http": [], "https": []}
        self._closing: set[asyncio.Task[None]] = set()
        self._is_closed = False
        self.lifetime = self._live()

    async def _live(self) -> AsyncGenerator[None, None]:
        """Closes the pool when it is closed itself, which `asyncio.run` does to each generator that has started."""
        try:
            yield
        finally:
            self._is_closed = True
            for idle in self._idle.values():
                while idle:
                    await self._close(idle.pop())
            await asyncio.gather(*self._closing, return_exceptions=True)

    async def attempt(self, call: Call) -> None:
        try:
            async with asyncio.timeout(call.left()):
                await self._slots.acquire()
        except TimeoutError:
            return

        try:
            if call.left() and (request := call.begin_attempt()):
                await self._send(call, request)
        finally:
            self._slots.release()

    async def _send(self, call: Call, request: httpx.Request) -> None:
        idle = self._idle[request.url.scheme]
        if not idle and self._config.transport is None:
            request.extensions["trace"] = trace_connecting_async
        try:
            http = idle.pop() if idle else httpx.AsyncClient(**self._config.http_options(request.url.scheme))
        except Exception as error:  # noqa: BLE001 - An earlier attempt may be in doubt.
            return call.on_failure(LocalError(error))

        async def exchange() -> Reply:
            try:
                return await http.send(request)
            except Exception as error:  # noqa: BLE001 - Any failure leaves the outcome open.
                return error

        task = asyncio.create_task(exchange())
        is_reusable = False
        try:
            await wait(call.timeout(), task)
            is_reusable = report(call, task.result() if task.done() and not task.cancelled() else None)
        finally:
            if is_reusable and not self._is_closed:
                idle.append(http)
            else:
                task.cancel()
                closing = asyncio.create_task(self._close(http, after=task))
                self._closing.add(closing)
                closing.add_done_callback(self._closing.discard)

    async def _close(self, http: httpx.AsyncClient, after: asyncio.Task[Reply] | None = None) -> None:
        # A cancellation that coincides with the end of connecting can be swallowed, so it is repeated.
        while after and not after.done():
            after.cancel()
            await wait(0.1, after)
        if self._config.transport is None:
            with contextlib.suppress(Exception):
                await http.aclose()


class AsyncConnections:
    def __init__(self, config: Config) -> None:
        if not isinstance(config.transport, httpx.AsyncBaseTransport | None):
            raise TypeError("The transport of an AsyncClient must be an httpx.AsyncBaseTransport.")
        self._config = config
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop], AsyncPool] = {}

    async def run(self, call: Call) -> None:
        for pause in call.pauses():
            if pause:
                await wait(pause)
            pool = await self._own_pool()
            await pool.attempt(call)

    async def close(self) -> None:
        if pool := self._pools.pop((os.getpid(), asyncio.get_running_loop()), None):
            await pool.lifetime.aclose()

    async def _own_pool(self) -> AsyncPool:
        owner = os.getpid(), asyncio.get_running_loop()
        if owner not in self._pools:
            for pid, loop in self._pools.copy():
                if loop.is_closed():
                    self._pools.pop((pid, loop), None)
            self._pools[owner] = AsyncPool(self._config)
            await anext(self._pools[owner].lifetime)
        return self._pools[owner]
