"""Classifies the attempts that end without an answer: errors of nodes, responses of proxies, and lost connections."""

import ssl
from dataclasses import dataclass

import httpx

from ._errors import STEPS, AccessError, CertificateError, NextStep, PaxbankError, UnavailableError
from ._local import LocalError

CONNECT_FAILURES = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, ssl.SSLCertVerificationError)


@dataclass(frozen=True)
class Failure:
    error: PaxbankError
    may_have_arrived: bool = False
    is_from_node: bool = False
    drops_address: bool = False
    """True for a rejection without a step, which is no verdict on the request."""


def read_error(response: httpx.Response, body: object, expects_outcome: bool) -> Failure:
    """Reads a response that is not the answer to its request."""
    status = response.status_code
    error = body.get("error") if isinstance(body, dict) else None
    if not (isinstance(error, dict) and error.get("code")):
        error = {}
    code = str(error.get("code", "garbled"))
    message = str(
        error.get("message", f"The response with the HTTP status {status} is not the node's answer to this call.")
    )

    step: NextStep | None = error["next_step"] if error.get("next_step") in STEPS else None
    is_from_node = bool(step or (error and "Paxbank-Time" in response.headers))

    # The statuses 2xx and 409 come with an outcome, so that outcome was lost.
    is_lost = status < 300 or (status == 409 and not step and (expects_outcome or not is_from_node))
    if is_lost or status >= 500 or status in (408, 429):
        unavailable = UnavailableError(code, message, status, next_step=step)
        return Failure(unavailable, may_have_arrived=step != "new_id", is_from_node=is_from_node)

    rejection = (AccessError if status in (401, 403) else PaxbankError)(code, message, status, next_step=step)
    return Failure(rejection, is_from_node=is_from_node, drops_address=not step)


def read_exception(error: Exception, node: str) -> Failure:
    if isinstance(error, LocalError):
        return Failure(error, drops_address=True)

    is_unsent = isinstance(error, CONNECT_FAILURES)
    if is_unsent and is_tls_rejection(error):
        message = f"No trusted TLS connection to {node}: {error}. Check the URL and the CA certificate."
        return Failure(CertificateError("certificate", message), drops_address=True)

    code = "timed_out" if isinstance(error, httpx.TimeoutException) else "unreachable"
    message = f"No answer from {node}: {str(error) or type(error).__name__}"
    return Failure(UnavailableError(code, message), may_have_arrived=not is_unsent)


def is_tls_rejection(error: BaseException | None) -> bool:
    """Returns true if a handshake failed for another reason than a lost connection."""
    while error is not None and not isinstance(error, ssl.SSLError):
        # httpcore passes the original error as an argument, and may drop it from the chain of causes.
        wrapped = next((argument for argument in error.args if isinstance(argument, BaseException)), None)
        error = wrapped or error.__cause__ or error.__context__
    return type(error) in (ssl.SSLError, ssl.SSLCertVerificationError) and "EOF" not in str(error)
