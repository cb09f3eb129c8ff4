"""Exceptions. A call that raises one of them has changed nothing."""

from typing import Literal, get_args

NextStep = Literal["final", "repeat", "new_id", "other_node", "person"]
"""What the caller should do after a refusal, an unknown result or an error."""
STEPS = get_args(NextStep)


class PaxbankError(Exception):
    """A request failed. `code` is stable, and `status` is the HTTP status if the node has responded."""

    next_step: NextStep = "person"
    """This is "final" if the node has rejected the request itself, and "person" if somebody must fix the setup."""

    def __init__(
        self, code: str, message: str, status: int | None = None, *, next_step: NextStep | None = None
    ) -> None:
        super().__init__(code, message, status)
        self.code = code
        self.message = message
        self.status = status
        if next_step:
            self.next_step = next_step

    def __str__(self) -> str:
        return f"{self.message} ({self.code})"


class CertificateError(PaxbankError):
    """The TLS handshake failed, usually because `ca` is not the certificate of the cluster's authority."""


class AccessError(PaxbankError):
    """The token is missing or unknown (401), or lacks a permission (403)."""


class UnavailableError(PaxbankError):
    """A read got no answer before the deadline. A change returns `Unknown` instead."""

    next_step: NextStep = "repeat"
