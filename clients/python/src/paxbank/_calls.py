"""Decides when to repeat a request, and what its responses mean. The clients do the I/O."""

import contextlib
import itertools
import random
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import cast

import httpx

from ._config import Deadline, Node
from ._errors import NextStep, PaxbankError, UnavailableError
from ._failures import Failure, read_error, read_exception
from ._models import Json
from ._nodes import Nodes, Route
from ._operations import check_path
from ._results import Unknown, read_result

FIRST_PAUSE = 0.1
LONGEST_PAUSE = 2.0
# Seconds that a read waits for each other node, once it has an answer to fall back on.
SECOND_OPINION = 2.0


class Call(ABC):
    """One request, and the state of its retries."""

    _expects_outcome = True

    def __init__(self, nodes: Nodes, deadline: Deadline, fails_over: bool = True) -> None:
        self._nodes = nodes
        self._route = Route(nodes, fails_over)
        self._deadline = deadline
        self._next_pause: float | None = None
        """Replaces the backoff before the next attempt."""
        self._kept_error: PaxbankError | None = None
        """The error of a node that stands unless another node has a better answer."""
        self._is_over = False
        self._error: PaxbankError = UnavailableError("timed_out", "The deadline has passed.")

    def left(self) -> float:
        return self._deadline.left()

    def timeout(self) -> float:
        """Returns the time for the next attempt. Nodes that hang must leave enough of the deadline for the others."""
        return min(self._share(), self.left())

    def _share(self) -> float:
        return min(self._nodes.timeout, self._deadline.seconds / len(self._route))

    def pauses(self) -> Iterator[float]:
        """Yields the pause before each attempt, until the call is over or its deadline has passed."""
        backoff = FIRST_PAUSE
        for attempts in itertools.count():
            if self._is_over:
                return

            # The backoff begins once every node has had its turn.
            pause = 0.0
            if self._next_pause is not None:
                pause = self._next_pause
            elif attempts and attempts % len(self._route) == 0 and not self._route.is_in_last_round():
                pause = random.uniform(backoff / 2, backoff)
                backoff = min(2 * backoff, LONGEST_PAUSE)

            self._next_pause = None
            if self.left() <= pause:
                return
            yield pause

    @abstractmethod
    def begin_attempt(self) -> httpx.Request | None:
        """Returns the request to send now, or None if the call no longer needs one."""

    def on_response(self, response: httpx.Response) -> bool:
        """Returns false if the response was no answer to the request, so that its connection cannot be trusted."""
        body = None
        with contextlib.suppress(ValueError, LookupError, TypeError, AttributeError, RecursionError):
            body = response.json()
            if "error" not in body:
                self._accept(body, response)
                return True

        failure = read_error(response, body, self._expects_outcome)
        if failure.is_from_node:
            self._nodes.clock.learn(response.headers)
        self._fail(failure)
        return failure.is_from_node

    def on_failure(self, error: Exception) -> None:
        self._fail(read_exception(error, self._route.node.name))

    def _fail(self, failure: Failure) -> None:
        self._is_over = not self._fail_over(failure)

    def _fail_over(self, failure: Failure, has_answer: bool = False) -> bool:
        """Records a failure, and turns to the next node. Returns false if no further attempt can help."""
        error = failure.error
        route = self._route
        if error.next_step == "other_node" or (failure.drops_address and failure.is_from_node):
            self._kept_error = self._kept_error or error
            route.begin_last_round()

        # A node that needs a person, for example for its access file, has no better answer than a kept one.
        needs_person = error.next_step == "person" and not (failure.drops_address or route.is_in_last_round())
        if needs_person or (error.next_step == "final" and not has_answer):
            route.remember()
            self._drop_kept_error()
            self._error = error
            return False

        # Other calls follow only if no node has responded, because an error may be due to the request.
        has_next = route.move_on(leads_others=not failure.is_from_node, drops=failure.drops_address)
        if has_next and failure.drops_address:
            error = UnavailableError(error.code, error.message, error.status)
            self._next_pause = 0
        self._error = self._kept_error or error
        if not has_next:
            self._drop_kept_error()
        return has_next

    def _drop_kept_error(self) -> None:
        self._kept_error = None
        self._route.cancel_last_round()

    def _unknown(self, step: NextStep) -> Unknown:
        return Unknown(code=self._error.code, message=self._error.message, next_step=step, raw={})

    def _accept(self, body: Json, response: httpx.Response) -> None:
        """Takes a body without an error. Raises `ValueError` if it is not the answer to the request."""
        raise NotImplementedError


class ClockRead(Call):
    """Reads the node's time, unless it is known. Any response has it, even that of a node which is not ready."""

    def __init__(self, nodes: Nodes, deadline: Deadline) -> None:
        super().__init__(nodes, deadline)
        self._has_time = False

    def timeout(self) -> float:
        return min(super().timeout(), SECOND_OPINION) if self._has_time else super().timeout()

    def begin_attempt(self) -> httpx.Request | None:
        if not self._has_time and self._nodes.clock.is_known():
            self._has_time = self._is_over = True
            return None
        return self._route.node.request("GET", "readyz", self.timeout())

    def on_response(self, response: httpx.Response) -> bool:
        self._nodes.clock.learn(response.headers)
        self._has_time = self._is_over = True
        if response.is_success or "Paxbank-Time" in response.headers:
            self._route.remember()
        else:
            # This is the time of a proxy whose node is down.
            self._route.begin_last_round()
            self._is_over = not self._route.move_on()
        return True

    def error(self) -> PaxbankError | None:
        return None if self._has_time else self._error


class Read(Call):
    _seeks_better = True

    def __init__(
        self, nodes: Nodes, deadline: Deadline, path: str, query: Json, is_own: Callable[[Json], bool], fails_over: bool
    ) -> None:
        super().__init__(nodes, deadline, fails_over)
        check_path(path)
        self._path = path
        self._query = query
        self._is_own = is_own
        self._answer: tuple[Json, bool] | None = None
        self._cut_off: Node | None = None
        """The node that has said `other_node`, while no other node has had a better answer."""

    def timeout(self) -> float:
        return min(super().timeout(), SECOND_OPINION) if self._route.is_in_last_round() else super().timeout()

    def begin_attempt(self) -> httpx.Request:
        return self._route.node.request("GET", f"v1/{self._path}", self.timeout(), self._query)

    def _accept(self, body: Json, response: httpx.Response) -> None:
        if not (response.is_success and isinstance(body, dict) and self._is_own(body)):
            raise ValueError("not the answer to this request")
        self._nodes.clock.learn(response.headers)

        step = response.headers.get("Paxbank-Next-Step", "final")
        is_best = step == "final" or (step != "other_node" and not self._answer)
        if is_best or not self._answer:
            is_incomplete = "Paxbank-Incomplete" in response.headers or body.get("incomplete") or body.get("not_heard")
            self._answer = body, bool(is_incomplete)
            self._route.remember()
            self._cut_off = None if is_best or self._stays() else self._route.node

        if self._cut_off:
            self._route.begin_last_round()
        self._is_over = not (self._cut_off and self._route.move_on())

    def _fail(self, failure: Failure) -> None:
        step = failure.error.next_step
        if step == "other_node" and self._stays():
            self._error = failure.error
            self._is_over = True
            return

        if step == "other_node":
            self._cut_off = self._cut_off or self._route.node
        elif step == "final" and not self._answer:
            self._cut_off = None
        self._is_over = not self._fail_over(failure, has_answer=bool(self._answer))

    def _stays(self) -> bool:
        """Returns true if the read takes the answer of a node that is cut off, without asking the others."""
        route = self._route
        if route.is_in_last_round():
            return False
        return len(route) == 1 or not self._seeks_better or self._nodes.keeps_reads_at(route.node)

    def answer(self) -> tuple[Json, bool]:
        """Ends the read. Returns the body, and whether it may lack data of unreachable sites."""
        if self._cut_off:
            self._nodes.keep_reads_at(self._cut_off)
        if self._answer is None:
            raise self._error
        return self._answer


class LongRead(Read):
    """A read that takes longer as the ledger grows. It has no timeout of its own, because a retry starts over."""

    def _share(self) -> float:
        return self._deadline.seconds / len(self._route)


class ReadBack(Read):
    """A read of an unsettled change, which the node that has made it knows best even if it is cut off."""

    _seeks_better = False


class Post(Call):
    """A request that may lack an idempotency key, and so is not repeated once it may have arrived."""

    _expects_outcome = False

    def __init__(self, nodes: Nodes, deadline: Deadline, path: str, body: Json | None) -> None:
        super().__init__(nodes, deadline)
        check_path(path)
        self._path = path
        self._body = body
        self._answer: Json | Unknown | None = None

    def begin_attempt(self) -> httpx.Request:
        return self._route.node.request("POST", f"v1/{self._path}", self.timeout(), body=self._body)

    def _accept(self, body: Json, response: httpx.Response) -> None:
        if body.get("outcome") == "unknown" and response.status_code == 504:
            self._answer = self._in_doubt(cast(Unknown, read_result(body, is_payment=False)))
        elif response.is_success or response.status_code == 409:
            self._answer = body
        else:
            raise ValueError("not a decision of a node")
        self._nodes.clock.learn(response.headers)
        self._route.remember()
        self._is_over = True

    def _fail(self, failure: Failure) -> None:
        super()._fail(failure)
        if failure.may_have_arrived or failure.error.next_step == "new_id":
            self._error = failure.error
            self._is_over = True
        if failure.may_have_arrived:
            self._answer = self._in_doubt(self._unknown(failure.error.next_step))

    def _in_doubt(self, result: Unknown) -> Unknown:
        # Without a key, repeating the request could execute it twice.
        has_key = self._body and (self._body.get("id") or self._body.get("reference"))
        return result if has_key and result.next_step == "repeat" else replace(result, next_step="person")

    def answer(self) -> Json | Unknown:
        if self._answer is None and not isinstance(self._error, UnavailableError):
            raise self._error
        return self._unknown(self._error.next_step) if self._answer is None else self._answer
