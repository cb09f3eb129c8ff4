"""Recognises errors of this process, such as an invalid proxy setting, that occur before a request is sent."""

from typing import Any

from ._errors import PaxbankError

CONNECT_FAILED = ("connection.connect_tcp.failed", "connection.start_tls.failed")
PROGRAM_ERRORS = (AttributeError, ImportError, RuntimeError, TypeError, ValueError)


class LocalError(PaxbankError):
    """Carries such an error through a call, which raises the original unless its order is in doubt."""

    def __init__(self, original: Exception) -> None:
        super().__init__("unreachable", f"This process cannot open a connection: {original!r}")
        self.original = original


def trace_connecting(event: str, info: dict[str, Any]) -> None:
    """The `trace` extension of httpx for a new connection. Only the step that fails shows that nothing was sent."""
    error = info.get("exception")
    if event in CONNECT_FAILED and isinstance(error, PROGRAM_ERRORS) and not isinstance(error, OSError):
        raise LocalError(error)


async def trace_connecting_async(event: str, info: dict[str, Any]) -> None:
    trace_connecting(event, info)
