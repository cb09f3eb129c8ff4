"""Decides when to repeat a request, and what its responses mean. The clients do the I/O."""

import hashlib
import json
import random
import ssl
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator

import httpx

from ._config import Config
from ._errors import AccessError, CertificateError, PaxbankError, UnavailableError
from ._ids import NodeClock
from ._models import Json
from ._operations import Request
from ._orders import LOCK, Orders, Row, without_metadata
from ._results import Approval, Result, Unknown

FIRST_PAUSE = 0.1
LONGEST_PAUSE = 2.0
# A node may answer this long after the time in `within_ms`.
GRACE_MS = 5000
CONNECT_FAILURES = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, ssl.SSLCertVerificationError)


class Call(ABC):
    """One request, and the state of its retries. `end` is its deadline on the monotonic clock."""

    def __init__(self, config: Config, end: float) -> None:
        self._config = config
        self._end = end
        self._first_pause = 0.0
        self._is_over = False
        self._error: PaxbankError = UnavailableError("timed_out", "The deadline has passed.")

    def left(self) -> float:
        return max(self._end - time.monotonic(), 0)

    def timeout(self) -> float:
        return min(self._config.timeout, self.left())

    def pauses(self) -> Iterator[float]:
        """Yields the pause before each attempt, until the call is over or its deadline has passed."""
        pause, backoff = min(self._first_pause, self.left() / 4), FIRST_PAUSE
        while not self._is_over and self.left() > pause:
            yield pause
            pause, backoff = random.uniform(backoff / 2, backoff), min(2 * backoff, LONGEST_PAUSE)

    @abstractmethod
    def begin_attempt(self) -> httpx.Request | None:
        """Returns the request to send now, or None if the call no longer needs one."""

    def on_response(self, response: httpx.Response) -> bool:
        """Returns false if the response was no answer to the request, so that its connection cannot be trusted."""
        status = response.status_code
        code, message = "garbled", f"The response with the HTTP status {status} is not the node's answer to this call."
        try:
            body = response.json()
            if "error" not in body:
                self._accept(body, response)
                return True
            code, message = str(body["error"]["code"]), str(body["error"]["message"])
        except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
            pass  # A proxy has answered, so only the status counts.

        # The statuses 2xx and 409 come with an outcome, so that outcome was lost if the body is unreadable.
        is_lost = response.is_success or (code == "garbled" and status == 409)
        if is_lost or response.is_server_error or status in (408, 429):
            self._fail(UnavailableError(code, message, status), may_have_arrived=True)
        else:
            self._fail((AccessError if status in (401, 403) else PaxbankError)(code, message, status))
        return code != "garbled"

    def on_failure(self, error: Exception) -> None:
        is_unsent = isinstance(error, CONNECT_FAILURES)
        node = self._config.node
        if is_unsent and is_tls_rejection(error):
            message = f"No trusted TLS connection to {node}: {error}. Check the URL and the CA certificate."
            self._fail(CertificateError("certificate", message))
        else:
            code = "timed_out" if isinstance(error, httpx.TimeoutException) else "unreachable"
            message = f"No answer from {node}: {str(error) or type(error).__name__}"
            self._fail(UnavailableError(code, message), may_have_arrived=not is_unsent)

    def _fail(self, error: PaxbankError, may_have_arrived: bool = False) -> None:
        self._error = error
        self._is_over = not isinstance(error, UnavailableError)

    def _unknown(self) -> Unknown:
        return Unknown(code=self._error.code, message=self._error.message, raw={})

    def _accept(self, body: Json, response: httpx.Response) -> None:
        raise NotImplementedError


def is_tls_rejection(error: BaseException | None) -> bool:
    """Returns true if a handshake failed for another reason than a lost connection."""
    while error is not None and not isinstance(error, ssl.SSLError):
        # httpcore passes the original error as an argument, and may drop it from the chain of causes.
        wrapped = next((argument for argument in error.args if isinstance(argument, BaseException)), None)
        error = wrapped or error.__cause__ or error.__context__
    return type(error) in (ssl.SSLError, ssl.SSLCertVerificationError) and "EOF" not in str(error)


class ClockRead(Call):
    """Reads the node's time. Any response has it, even that of a node which is not ready."""

    def __init__(self, config: Config, end: float, clock: NodeClock) -> None:
        super().__init__(config, end)
        self._clock = clock
        self._is_over = clock.is_known()

    def begin_attempt(self) -> httpx.Request | None:
        self._is_over = self._clock.is_known()
        return None if self._is_over else self._config.request("GET", "readyz", self.timeout())

    def on_response(self, response: httpx.Response) -> bool:
        self._clock.learn(response.headers.get("Date"))
        self._is_over = True
        return True

    def error(self) -> PaxbankError | None:
        return None if self._clock.is_known() else self._error


class Read(Call):
    def __init__(self, config: Config, end: float, path: str, query: Json, is_own: Callable[[Json], bool]) -> None:
        super().__init__(config, end)
        self._path = path
        self._query = query
        self._is_own = is_own
        self._answer: tuple[Json, bool] | None = None

    def begin_attempt(self) -> httpx.Request:
        return self._config.request("GET", f"v1/{self._path}", self.timeout(), self._query)

    def _accept(self, body: Json, response: httpx.Response) -> None:
        if not (response.is_success and isinstance(body, dict) and self._is_own(body)):
            raise ValueError("not the answer to this request")
        is_incomplete = "Paxbank-Incomplete" in response.headers or body.get("incomplete") or body.get("not_heard")
        self._answer = body, bool(is_incomplete)
        self._is_over = True

    def answer(self) -> tuple[Json, bool]:
        """Returns the body, and whether it may lack data of unreachable sites."""
        if self._answer is None:
            raise self._error
        return self._answer


class LongRead(Read):
    """A read that takes longer as the ledger grows. One attempt may use all the time, because a retry starts over."""

    def timeout(self) -> float:
        return self.left()


class Post(Call):
    """A request that may lack an idempotency key, and so is not repeated once it may have arrived."""

    def __init__(self, config: Config, end: float, path: str, body: Json | None) -> None:
        super().__init__(config, end)
        self._path = path
        self._body = body
        self._answer: Json | None = None

    def begin_attempt(self) -> httpx.Request:
        return self._config.request("POST", f"v1/{self._path}", self.timeout(), body=self._body)

    def _accept(self, body: Json, response: httpx.Response) -> None:
        if not isinstance(body, dict) or not (response.is_success or response.status_code == 409):
            raise ValueError("not a decision of a node")
        self._answer = body
        self._is_over = True

    def _fail(self, error: PaxbankError, may_have_arrived: bool = False) -> None:
        super()._fail(error)
        self._is_over |= may_have_arrived

    def answer(self) -> Json | Unknown:
        if self._answer is None and not isinstance(self._error, UnavailableError):
            raise self._error
        return self._unknown() if self._answer is None else self._answer


class Change(Call):
    """A single change, or a batch. Each attempt sends the rows whose results are not final."""

    def __init__(
        self, config: Config, end: float, request: Request, *, clock: NodeClock, orders: Orders, gives_up: bool
    ) -> None:
        super().__init__(config, end)
        self._clock = clock
        self._orders = orders
        self._path = request.path
        self._gives_up = gives_up
        # The node gives up before the client does, so that a slow payment ends as a refusal and not as `Unknown`.
        self._within_ms = round(self.timeout() * 1000 * 2 / 3)

        route, _, query = request.path.partition("?")
        body = json.loads(request.body)
        self._batch: Json | None = body if route == "batches" else None
        self._is_group = bool(self._batch and body.get("together"))
        group = hash_of_group(body) if self._is_group else ""
        self._settles = "wait=settled" in query.split("&")

        self._rows: list[Row] = []
        self._sent: list[Row] = []
        with LOCK:
            for index, fields in enumerate(body["transfers"] if self._batch else [body]):
                row_route = ("refunds" if "of" in fields else "transfers") if self._batch else route
                # The reference of a whole batch names its rows by their positions.
                scope = group or (self._batch and body.get("reference"))
                order = orders.enter(row_route, fields, f"{scope}#{index}" if scope else "")
                self._rows.append(Row(order, row_route, fields, gives_up=gives_up, awaits_settlement=self._settles))

            # A caller that repeats an order in a loop must not spin while each attempt is rejected at once.
            if any(row.is_in_doubt() for row in self._rows):
                self._first_pause = FIRST_PAUSE

    def close(self) -> None:
        with LOCK:
            for row in self._rows:
                self._orders.leave(row)

    def abandon(self, error: PaxbankError) -> None:
        """Ends the call before its first attempt."""
        self._error = error
        self._is_over = True

    def begin_attempt(self) -> httpx.Request:
        is_positional = self._batch is not None and "reference" in self._batch
        self._sent = [row for row in self._rows if is_positional or not row.is_final]
        with LOCK:
            bodies = [row.begin_attempt(self._clock) for row in self._sent]

        within_ms = max(min(self._within_ms, round(self.left() * 900), 60_000), 500)
        query: Json = {"within_ms": within_ms, "give_up": self._gives_up or None}
        # If the answer that reports no settlement could come too late, get the approval first.
        is_short = self.timeout() * 1000 < within_ms + GRACE_MS
        if self._settles and is_short and not all(isinstance(row.result, Approval) for row in self._sent):
            query["wait"] = "local"

        body = self._batch | {"transfers": bodies} if self._batch else bodies[0]
        return self._config.request("POST", f"v1/{self._path}", self.timeout(), query, body)

    def on_response(self, response: httpx.Response) -> bool:
        is_answer = super().on_response(response)
        if is_answer:
            self._clock.learn(response.headers.get("Date"))
        return is_answer

    def _accept(self, body: Json, response: httpx.Response) -> None:
        # Read all outcomes first, so that a response with one foreign outcome changes no row.
        outcomes = body["outcomes"] if self._batch else [body]
        results = [row.read(outcome) for row, outcome in zip(self._sent, outcomes, strict=True)]

        with LOCK:
            for row, result in zip(self._sent, results, strict=True):
                row.on_result(result)
            self._plan_retry()
        self._is_over = all(row.is_final for row in self._rows)

    def _fail(self, error: PaxbankError, may_have_arrived: bool = False) -> None:
        super()._fail(error)
        with LOCK:
            for row in self._sent:
                row.on_error(error, may_have_arrived)
            self._plan_retry()

    def _plan_retry(self) -> None:
        """Renews and repeats a group as a whole, and any other row by itself."""
        for rows in [self._sent] if self._is_group else [[row] for row in self._sent]:
            cause = next((row for row in rows if row.needs_new_id), None)
            is_open = not all(row.is_final for row in rows)
            for row in rows:
                if cause:
                    row.renew_id(cause)
                elif is_open:
                    row.reopen()

    def results(self) -> list[Result]:
        """Returns the result of each row. Raises an error only if no attempt can have been executed."""
        is_rejected = not isinstance(self._error, UnavailableError)
        if is_rejected and all(row.result is None and not row.is_in_doubt() for row in self._rows):
            raise self._error
        return [self._unknown() if row.result is None else row.result for row in self._rows]


def hash_of_group(body: Json) -> str:
    identity = body | {"transfers": [without_metadata(row) for row in body["transfers"]]}
    return hashlib.sha256(json.dumps(identity).encode()).hexdigest()
