"""Repeats a change or a batch until each row has its final result, or until the call ends."""

import hashlib
import json
from dataclasses import replace

import httpx

from ._calls import FIRST_PAUSE, Call
from ._config import Deadline
from ._errors import PaxbankError, UnavailableError
from ._failures import Failure
from ._intent import Intent, without_texts
from ._limits import GRACE, Limits
from ._models import Json
from ._nodes import Nodes
from ._operations import Request, check_path, segment
from ._orders import Orders, Row, orders_lock
from ._results import Approval, Refused, Result, Unknown, step_of

# Seconds before an attempt with a new id, in which a site that has stalled reads the requests that have piled up.
RENEWAL_PAUSE = 0.3


class Change(Call):
    """A single change, or a batch. Each attempt sends the rows whose results are not final."""

    def __init__(self, nodes: Nodes, deadline: Deadline, request: Request, orders: Orders, gives_up: bool) -> None:
        super().__init__(nodes, deadline)
        check_path(request.path)
        self._orders = orders
        self._path = request.path
        self._limits = Limits(deadline, nodes.timeout)
        self._timeout = 0.0
        self._left_at_sending = 0.0
        self._needs_clock = False
        self._kept: Result | None = None
        """The result from a node that is cut off, which stands unless another node has a better one."""

        route, _, query = request.path.partition("?")
        body = json.loads(request.body)
        self._batch: Json | None = body if route == "batches" else None
        self._is_group = bool(self._batch and body.get("together"))
        # The reference of a whole batch names its rows by their positions, so every attempt needs all of them.
        self._is_positional = bool(self._batch and "reference" in body)
        self._settles = "wait=settled" in query.split("&")

        scope = hash_of_group(body) if self._is_group else self._is_positional and body["reference"]
        intents = [intent_of_row(row) for row in body["transfers"]] if self._batch else [Intent(route, body)]
        self._may_pay = all(intent.can_give_up() for intent in intents)
        self._is_release = route.endswith("/release")
        # Without `wait`, a node may let a hold wait for its settlement, but only for one limit.
        self._settles_once = self._may_pay and not (self._batch or intents[0].is_payment() or "wait=" in query)
        self._has_skipped_wait = False

        self.rows: list[Row] = []
        self._sent: list[Row] = []
        with orders_lock():
            for index, intent in enumerate(intents):
                order = orders.enter(intent, f"{scope}#{index}" if scope else "")
                self.rows.append(Row(order, intent, gives_up=gives_up, awaits_settlement=self._settles))

            # A caller that repeats an order in a loop must not spin while each attempt is rejected at once.
            if any(row.is_in_doubt() for row in self.rows):
                self._next_pause = min(FIRST_PAUSE, self.left() / 4)

    def close(self) -> None:
        with orders_lock():
            for row in self.rows:
                self._orders.leave(row)

    def abandon(self, error: PaxbankError) -> None:
        """Ends the call without a further attempt."""
        self._error = error
        self._is_over = True
        for row in self.rows:
            row.is_final |= error.next_step == "person"

    def resume(self) -> bool:
        """Returns true if the call has only paused for the time of another node, and lets it continue."""
        if not self._needs_clock:
            return False
        self._needs_clock = self._is_over = False
        return True

    def timeout(self) -> float:
        return min(self._timeout, self.left())

    def begin_attempt(self) -> httpx.Request:
        node = self._route.node
        with orders_lock():
            # A request gives up either all of its rows or none, so those that must not pay go first.
            self._sent = [row for row in self.rows if self._is_positional or not row.is_final]
            giving_up = [row for row in self._sent if row.must_give_up()]
            if giving_up and not (self._is_group or self._is_positional):
                self._sent = giving_up
            bodies = [row.begin_attempt(self._nodes, node, gives_up=bool(giving_up)) for row in self._sent]
            query = self._plan_attempt(gives_up=bool(giving_up))

        body = self._batch | {"transfers": bodies, "together": self._is_group} if self._batch else bodies[0]
        return node.request("POST", f"v1/{self._path}", self.timeout(), query, body, self._nodes.clock.now_ms())

    def _plan_attempt(self, gives_up: bool) -> Json:
        """Sets the timeout of the next attempt, and returns its query."""
        is_approved = all(isinstance(row.result, Approval) for row in self._sent)
        self._timeout = self._share()
        self._left_at_sending = self.left()
        if (self._may_pay or self._is_release) and not (gives_up or is_approved):
            limit = self._limits.begin_payment()
            self._timeout = self._limits.stretch(self._timeout)
        else:
            limit = self._limits.limit(self._timeout)

        # If the answer that reports no settlement could come too late, or has been lost, get the approval first.
        is_short = self._settles and self.timeout() < limit + GRACE
        is_lost = self._may_pay and not gives_up and any(row.has_lost_attempt() for row in self._sent)
        self._has_skipped_wait = (is_short or is_lost) and not is_approved
        wait = "local" if self._has_skipped_wait else None
        return {"within_ms": round(limit * 1000), "give_up": gives_up or None, "wait": wait}

    def _accept(self, body: Json, response: httpx.Response) -> None:
        # Read all outcomes first, so that a response with one foreign outcome changes no row.
        outcomes = body["outcomes"] if self._batch else [body]
        results = [row.read(outcome) for row, outcome in zip(self._sent, outcomes, strict=True)]
        self._nodes.clock.learn(response.headers)
        if self._kept is None:
            self._drop_kept_error()

        with orders_lock():
            for row, result in zip(self._sent, results, strict=True):
                row.on_result(result, self._nodes.clock)
            self._plan_retry()

            if self._kept is not None or (self.rows[0].is_final and self._needs_other_node(results[0])):
                self._compare(results[0])
            elif any(row.awaits_site for row in self._sent):
                # A node may answer although it cannot reach the deciding site, while another node can.
                self._route.move_on()
            else:
                self._route.remember()
            self._end_attempt()

    def _needs_other_node(self, result: Result) -> bool:
        # A site's decision on a payment is never retried elsewhere.
        return not self._may_pay and (
            step_of(result.raw) == "other_node" or self.rows[0].intent.misses_home(result.raw)
        )

    def _compare(self, answer: Result) -> None:
        """Keeps the best result of an account change, and asks the next node unless that result is final."""
        row = self.rows[0]
        if cause_of_renewal([row]):
            return
        if rank(answer) > rank(self._kept):
            self._kept = row.result
            self._route.remember()
            if not (isinstance(answer, Unknown) or self._needs_other_node(answer)):
                # The row goes on as usual, because it may still wait for its settlement.
                self._kept = None
                self._drop_kept_error()
                return

        self._route.begin_last_round()
        row.is_final = not self._route.move_on()

    def _fail(self, failure: Failure) -> None:
        error = failure.error
        if failure.may_have_arrived and self._kept is None:
            self._drop_kept_error()
        # The other node may have made the change, unless it has said that it is unavailable.
        if failure.may_have_arrived and error.status != 503 and isinstance(self._kept, Refused):
            self._kept = Unknown(code=error.code, message=error.message, raw={})

        is_final = not self._fail_over(failure, has_answer=self._kept is not None)
        has_timed_out = error.code == "timed_out" and self._left_at_sending - self.left() > self._timeout / 2
        is_cut_short = has_timed_out and not error.status and self._timeout < self._limits.full_timeout
        if is_cut_short:
            self._next_pause = 0

        with orders_lock():
            for row in self._sent:
                row.on_failure(failure, is_final, is_cut_short)
            self._plan_retry()
            self._end_attempt()

    def _end_attempt(self) -> None:
        if self._settles_once and isinstance(hold := self.rows[0].result, Approval):
            self.rows[0].is_final = hold.settled or not self._has_skipped_wait
            self._next_pause = 0
        self._is_over = all(row.is_final for row in self.rows)

        if len(self._route) > 1 and any(row.is_id_ahead for row in self._sent):
            self._route.leave_clock()
            self._needs_clock = any(row.is_id_unusable for row in self._sent)
            self._is_over |= self._needs_clock

    def _plan_retry(self) -> None:
        """Renews and repeats a group as a whole, and any other row by itself."""
        rows = self._sent
        for row in rows:
            row.is_late &= self.left() > 2 * RENEWAL_PAUSE
            if row.is_id_unusable or (row.is_late and row.may_renew()):
                self._next_pause = RENEWAL_PAUSE

        if not self._is_group:
            for row in rows:
                renew_or_reopen([row])
        elif is_unsendable(rows) and not cause_of_renewal(rows):
            # Such a group cannot be given up as a whole. From here on, its rows are only given up, one by one.
            self._is_group = False
        else:
            for row in rows:
                row.rejection = None
            renew_or_reopen(rows)

        # This comes last, because only a refusal that is not followed by a new try reaches the caller.
        for row in rows:
            row.announce_refusal()

    def results(self) -> list[Result]:
        """Returns the result of each row. Raises an error only if no attempt can have been executed."""
        if self._kept is not None:
            return [self._kept]

        is_rejected = not isinstance(self._error, UnavailableError)
        if is_rejected and all(row.result is None and not row.is_in_doubt() for row in self.rows):
            raise self._error
        return [self._result_of(row) for row in self.rows]

    def _result_of(self, row: Row) -> Result:
        if row.result is None:
            return self._unknown("repeat" if self._error.next_step == "other_node" else row.step_while_unknown())
        if isinstance(row.result, Unknown):
            return replace(row.result, next_step=row.step_while_unknown())
        return row.qualify(row.result) if isinstance(row.result, Refused) else row.result


def rank(result: Result | None) -> int:
    """Orders the answers of several nodes to one account change, from the worst to the best."""
    if result is None or result.raw.get("outcome") == "not_sent":
        return 0
    if isinstance(result, Unknown):
        return 2
    is_cut_off = step_of(result.raw) == "other_node"
    if isinstance(result, Refused):
        return 1 if is_cut_off else 3
    return 4 if is_cut_off else 5


def is_unsendable(group: list[Row]) -> bool:
    return any(row.is_rejected() for row in group) and all(row.is_final or row.is_rejected() for row in group)


def cause_of_renewal(group: list[Row]) -> Row | None:
    may_renew = all(row.may_renew() for row in group)
    return next((row for row in group if row.is_id_unusable or ((row.is_outdated or row.is_late) and may_renew)), None)


def renew_or_reopen(group: list[Row]) -> None:
    cause = cause_of_renewal(group)
    is_open = cause or not all(row.is_final for row in group)
    for row in group if is_open else ():
        row.reopen(cause)


def intent_of_row(row: Json) -> Intent:
    if "from_hold" in row and "to" not in row:
        return Intent(f"holds/{segment(row['from_hold'])}/charge", row)
    return Intent("refunds" if "of" in row else "transfers", row)


def hash_of_group(body: Json) -> str:
    identity = body | {"transfers": [without_texts(row) for row in body["transfers"]]}
    return hashlib.sha256(json.dumps(identity).encode()).hexdigest()
