"""Decides which id an order is sent with, and when an answer is final.

A refusal is final only for its id. All attempts of an order therefore share one id, so that a delayed attempt cannot
pay after a refusal. A refused id stays refused, so the order gets a new id when it is tried again.
"""

import json
import os
import threading
from collections import OrderedDict
from dataclasses import dataclass, field, replace
from urllib.parse import unquote

from ._errors import PaxbankError
from ._ids import NodeClock, canonical
from ._models import Json
from ._results import Approval, Refused, Result, Unknown, read_result

DOUBTS_MAX = 10_000
# After so many ids that the site could not use, the node chooses the id. It knows the site's clock and refunds.
UNUSABLE_IDS_MAX = 3
# A row of a batch has one of these codes where a single request would get the status 503.
TEMPORARY_CODES = {
    "no_node", "unreachable", "not_ready", "busy", "timed_out", "broken", "garbled", "stopped", "store", "not_all_heard"
}  # fmt: skip

# Guards all orders. A fork waits for it, so that the child neither inherits it locked nor sees half of an update.
# It is reentrant, because the garbage collector may close an abandoned call at any time.
LOCK = threading.RLock()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=LOCK.acquire, after_in_parent=LOCK.release, after_in_child=LOCK.release)


@dataclass
class Order:
    """The state that all calls with the same request share."""

    key: str
    id: str | None = None
    rows: set["Row"] = field(default_factory=set)
    # Attempts that may have been executed, and whose outcome is unknown.
    open_attempts: set[object] = field(default_factory=set)
    is_approved: bool = False


class Orders:
    """The orders that are being sent, and the newest of those that were left in doubt."""

    def __init__(self) -> None:
        self._active: dict[str, Order] = {}
        self._in_doubt: OrderedDict[str, Order] = OrderedDict()

    def enter(self, route: str, body: Json, group: str) -> Order:
        key = json.dumps([group, route, without_metadata(body)], sort_keys=True)
        if key not in self._active:
            self._active[key] = self._in_doubt.pop(key, Order(key))
        return self._active[key]

    def leave(self, row: "Row") -> None:
        order = row.order
        order.rows.remove(row)
        if order.rows:
            return

        del self._active[order.key]
        if order.open_attempts:
            order.open_attempts = {object()}
            self._in_doubt[order.key] = order
            if len(self._in_doubt) > DOUBTS_MAX:
                self._in_doubt.popitem(last=False)


def without_metadata(body: Json) -> Json:
    """Returns the fields that identify an order. A retry with other metadata must keep the id of the first attempt."""
    return {name: value for name, value in body.items() if name != "metadata"}


def bare_name(account: object) -> str:
    """Returns the name of an account or of one of its site balances, without any site."""
    return str(account).strip().partition("@")[0].partition("..")[0].rstrip(".")


class Row:
    """One call's attempts at one order. A batch has a row for each payment."""

    def __init__(self, order: Order, route: str, body: Json, *, gives_up: bool, awaits_settlement: bool) -> None:
        self.order = order
        self.result: Result | None = None
        self.is_final = False
        self.needs_new_id = False

        self._route = route
        self._body = body
        self._gives_up = gives_up
        self._awaits_settlement = awaits_settlement
        self._attempt = object()

        self._fixed_id = canonical(str(body["id"])) if body.get("id") is not None else None
        self._inherited_id = order.id
        self._sent_id: str | None = None
        self._earliest_ms = 0
        self._unusable_ids = 0
        order.rows.add(self)

    def is_in_doubt(self) -> bool:
        # A caller that gives up has an attempt in doubt, even if another process made it.
        return self._gives_up or self.order.is_approved or bool(self.order.open_attempts)

    def begin_attempt(self, clock: NodeClock) -> Json:
        """Returns the body to send. The attempt counts as open from here on, because the call may be cancelled."""
        self._attempt = object()
        self.order.open_attempts.add(self._attempt)
        self.needs_new_id = False

        self._sent_id = self._fixed_id
        if self._sent_id is None and not self._route.endswith("/release") and self._unusable_ids < UNUSABLE_IDS_MAX:
            self._sent_id = self.order.id = self.order.id or clock.new_id(self._earliest_ms)

        # Calls that are still sending the order must not escape to another id.
        for other in self.order.rows if self._gives_up else ():
            if not other._gives_up:
                other._fixed_id = other._fixed_id or self._sent_id
        return self._body if self._sent_id is None else self._body | {"id": self._sent_id}

    def read(self, outcome: Json) -> Result:
        """Converts an outcome. Raises `ValueError` if it belongs to another request."""
        if not self._is_own(outcome):
            raise ValueError("the answer to another request")
        return read_result(outcome, self._route in ("transfers", "refunds") or self._route.endswith("/charge"))

    def _is_own(self, outcome: Json) -> bool:
        if self._sent_id and outcome.get("id", self._sent_id) == self._sent_id:
            return True
        # A repeated unfreeze reports `still_frozen` in place of `paid_before`.
        if self._sent_id and not (outcome.get("paid_before") or outcome.get("still_frozen")):
            return False

        # The outcome has the id of an earlier call, so only its content can be compared.
        body = self._body
        kind, subject, *_ = *map(unquote, self._route.split("/")), ""
        account = outcome.get("account") or outcome.get("open")
        if kind == "accounts" or account:
            return bare_name(account) == bare_name(subject or body.get("account")) if account else "to" not in outcome
        if kind == "holds" and subject and outcome.get("from_hold", canonical(subject)) != canonical(subject):
            return False
        is_exact = body.get("amount") and not body.get("up_to") and "of" not in body
        if is_exact and outcome.get("amount") and int(body["amount"]) != outcome["amount"]:
            return False
        sides = ("from", "to") if "from" in body and "to" in body else ()
        return all(bare_name(outcome[side]) in _names(body[side]) for side in sides if outcome.get(side))

    def on_result(self, result: Result) -> None:
        attempts = self.order.open_attempts
        if isinstance(result, Approval):
            earlier = self.result
            repeated = earlier.repeated if isinstance(earlier, Approval) else result.repeated or self.order.is_approved
            self.result = result if result.repeated == repeated else replace(result, repeated=repeated)
            self.is_final = result.settled or not self._awaits_settlement
            self.order.is_approved = True
            attempts.clear()
            return

        # While a call waits for settlement, its approval stands unless the site has lost it with its disk.
        if isinstance(self.result, Approval):
            if not (isinstance(result, Refused) and result.code == "expired"):
                return
            self.order.is_approved = False

        had_lost_answer = bool(attempts - {self._attempt})
        is_unusable = self._is_id_unusable(result, had_lost_answer)
        self.result = result
        self.is_final = isinstance(result, Refused)
        if self.is_final or is_unusable:
            attempts.discard(self._attempt)

        if is_unusable:
            self._unusable_ids += 1
            self._earliest_ms = result.raw["reason"].get("ids_from_ms") or 0
            self.needs_new_id = True
        elif result.raw["outcome"] == "refused":
            # A top-up may have come since an earlier call was refused, or since a lost attempt timed out.
            is_outdated = result.code == "too_late" and had_lost_answer and not self._gives_up
            self.needs_new_id = self._may_renew() and (is_outdated or self._sent_id == self._inherited_id)
            if self._sent_id is None or self.order.id in (None, self._sent_id):
                attempts.clear()
        elif result.code in TEMPORARY_CODES:
            self.reopen()
        elif self.is_in_doubt():
            # An attempt that the site has not examined says nothing about an earlier one.
            self.result = Unknown(code=result.code, message=result.message, raw=result.raw)

    def _may_renew(self) -> bool:
        return self._sent_id is not None and self._fixed_id is None

    def _is_id_unusable(self, result: Refused | Unknown, had_lost_answer: bool) -> bool:
        """Returns true if the answer is about the id, and not about the order."""
        if not self._may_renew():
            return False
        if isinstance(result, Unknown):
            return result.code == "expired" and not had_lost_answer

        # The id of a void is bound to the amount that was left at first, which another refund may have lowered.
        is_void = "of" in self._body and self._body.get("amount") is None
        if is_void and result.code == "conflict":
            return self._unusable_ids == 0
        if is_void and result.code == "refund_too_large":
            return bool(result.raw["reason"].get("left"))
        return result.code in ("expired", "clock") or self._is_ahead(result.code, result.message)

    def _is_ahead(self, code: str, message: str) -> bool:
        # A site rejects an id from its future with a general code, so only the message shows the cause.
        return code == "not_ready" and f"{self._sent_id} is more than a minute ahead" in message

    def on_error(self, error: PaxbankError, may_have_arrived: bool) -> None:
        if not may_have_arrived:
            self.order.open_attempts.discard(self._attempt)
        if self._may_renew() and self._is_ahead(error.code, error.message):
            self._unusable_ids += 1
            self.needs_new_id = True
        if not isinstance(self.result, Approval):
            self.result = None

    def renew_id(self, cause: "Row") -> None:
        """Gives up the id, because of the answer to this row or to another row of its group."""
        self._unusable_ids = cause._unusable_ids
        self._earliest_ms = cause._earliest_ms
        if self.order.id == self._sent_id:
            self.order.id = None
        self.reopen()

    def reopen(self) -> None:
        self.is_final = False
        if isinstance(self.result, Refused):
            self.result = Unknown(code=self.result.code, message=self.result.message, raw=self.result.raw)


def _names(accounts: str | list[str]) -> list[str]:
    return [bare_name(name) for name in (accounts.split(",") if isinstance(accounts, str) else accounts)]
