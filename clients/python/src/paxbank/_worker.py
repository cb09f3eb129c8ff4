"""A connection of the synchronous client, with the thread that its caller can leave behind at a deadline."""

import contextlib
import contextvars
import functools
import ipaddress
import os
import queue
import socket
import sys
import threading
from collections.abc import Callable

import httpx

from ._config import Config
from ._local import LocalError, trace_connecting

Reply = httpx.Response | Exception
Job = Callable[[], object]

# Seconds to wait for each address of a host name. One lost packet delays a connection by a second.
ADDRESS_TIMEOUT = 1.5


class Worker:
    def __init__(self, config: Config) -> None:
        self._config = config
        self._http: httpx.Client | None = None
        self._owns_transport = config.transport is None
        self._pid = os.getpid()
        self._jobs: queue.SimpleQueue[Job | None] = queue.SimpleQueue()
        self._replies: queue.SimpleQueue[Reply] = queue.SimpleQueue()
        self._unread: httpx.Response | None = None
        self._is_abandoned = False

        # An idle thread refers only to its queue, so that it keeps no client from being collected.
        self._thread = threading.Thread(target=run_jobs, args=[self._jobs], name="paxbank", daemon=True)
        if not sys.is_finalizing():
            with contextlib.suppress(RuntimeError):
                self._thread.start()

    def send(self, request: httpx.Request, timeout: float) -> Reply | None:
        """Returns None after the timeout. The worker must then be dropped, and ends with its exchange."""
        if self._http is None:
            try:
                self._http = httpx.Client(**self._config.http_options(request.url.scheme))
            except Exception as error:  # noqa: BLE001 - An earlier attempt may be in doubt.
                return LocalError(error)
            if self._owns_transport:
                request.extensions["trace"] = trace_connecting

        if self._has_thread():
            self._jobs.put(functools.partial(contextvars.copy_context().run, self._exchange, self._http, request))
        else:
            self._exchange(self._http, request)

        try:
            return self._replies.get(timeout=timeout)
        except queue.Empty:
            self._is_abandoned = True
            self._stop_reading()
            self._end()
            return None

    def disconnect(self) -> None:
        """Closes an idle connection, and keeps the thread for the next one."""
        if self._http and self._owns_transport:
            self._http.close()
        self._http = None

    def close(self) -> None:
        """Closes an idle connection, and waits for the end of its thread."""
        self.disconnect()
        if self._has_thread():
            self._jobs.put(None)
            # The garbage collector can run the application's cleanup in any thread.
            if self._thread is not threading.current_thread():
                self._thread.join()

    def _end(self) -> None:
        # Closing a socket under a running thread could make it read from the next socket with the same descriptor.
        if self._http and self._owns_transport:
            self._jobs.put(self._http.close)
        self._jobs.put(None)

    __del__ = _end

    def _has_thread(self) -> bool:
        """Returns false after a fork, and while the interpreter exits."""
        # After a fork that skips Python's hooks, as that of uWSGI does, the parent's threads still look alive.
        return self._pid == os.getpid() and self._thread.is_alive() and not sys.is_finalizing()

    def _exchange(self, http: httpx.Client, request: httpx.Request) -> None:
        reply: Reply
        try:
            with contextlib.closing(self._open(http, request)) as response:
                reply = self._unread = response
                if not self._is_abandoned:
                    response.read()
        except Exception as error:  # noqa: BLE001 - Any failure leaves the outcome open.
            reply = error
        self._unread = None
        self._replies.put(reply)

    def _open(self, http: httpx.Client, request: httpx.Request) -> httpx.Response:
        # The addresses of a name are tried in turn, each for the whole timeout. So try them all briefly first.
        if is_name(request.url.host):
            timeouts = request.extensions["timeout"]
            timeouts["connect"] = min(timeouts["read"] / 4, ADDRESS_TIMEOUT)
            try:
                return http.send(request, stream=True)
            except httpx.ConnectTimeout:
                if self._is_abandoned:
                    raise
            timeouts["connect"] = timeouts["read"]
        return http.send(request, stream=True)

    def _stop_reading(self) -> None:
        """Interrupts a body that trickles in, which would keep the thread alive."""
        response = self._unread
        if response and self._owns_transport and (stream := response.extensions.get("network_stream")):
            with contextlib.suppress(OSError):
                stream.get_extra_info("socket").shutdown(socket.SHUT_RDWR)


def run_jobs(jobs: "queue.SimpleQueue[Job | None]") -> None:
    while job := jobs.get():
        job()
        del job


@functools.lru_cache
def is_name(host: str) -> bool:
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return True
    return False
