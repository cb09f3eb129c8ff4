"""Decides which id an order is sent with, and when an answer is final.

A refusal is final only for its id. All attempts of an order therefore share one id, so that a delayed attempt cannot
pay after a refusal. A refused id stays refused, so the order gets a new id when it is tried again. Three rules keep
overlapping calls from contradicting each other:

- No call returns the refusal of an id that another call has already replaced. It follows to the new id instead.
- Once a call has its refusal, the other running calls of the order are *ended*: they can no longer start a payment.
- An attempt that was not sent says nothing about the order, so the call finds out by giving up, or else by a search.
"""

import os
import threading
from collections import OrderedDict
from dataclasses import dataclass, field, replace
from typing import cast

from ._config import Node
from ._errors import NextStep
from ._failures import Failure
from ._ids import NodeClock, canonical
from ._intent import Intent
from ._models import Json
from ._nodes import Nodes
from ._results import Approval, Refused, Result, Unknown, read_result, step_of

DOUBTS_MAX = 10_000
# After so many ids that the site could not use, the node chooses the id. It knows the site's clock and refunds.
UNUSABLE_IDS_MAX = 3

WITHOUT_ID = "Giving up without the order's id cannot stop another client's running call, which may still pay."

LOCKS_BY_PID: dict[int, threading.RLock] = {}


def orders_lock() -> threading.RLock:
    """Returns the lock that guards all orders. Each process has its own, because a fork can copy one that is held.

    The lock is reentrant, because the garbage collector may close an abandoned call at any time.
    """
    pid = os.getpid()
    return LOCKS_BY_PID.get(pid) or LOCKS_BY_PID.setdefault(pid, threading.RLock())


# A fork that runs these hooks waits for the lock, so that the child does not see half of an update. uWSGI skips them.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: orders_lock().acquire(),
        after_in_parent=lambda: orders_lock().release(),
        after_in_child=LOCKS_BY_PID.clear,
    )


@dataclass(eq=False)
class Attempt:
    node: Node | None = None
    gives_up: bool = False
    is_lost: bool = False
    """True if no answer will come for this attempt."""
    is_cut_short: bool = False
    """True if the call has left this attempt for the next address, where a client with one address would wait."""


@dataclass(eq=False)
class Order:
    """The state that all calls with the same request share."""

    key: str
    name: str
    namesakes: set["Order"] = field(default_factory=set)
    """The running orders with the same kind, payers and reference, including this one."""
    rows: set["Row"] = field(default_factory=set)

    id: str | None = None
    """The id that was sent last."""
    has_known_id: bool = False
    """True if this client has sent the order, or was given its id. Otherwise `id` was only made for giving up."""
    test_offset: str | None = None
    """The offset of a demo's clock when that id was made."""
    refused_id: str | None = None
    """The last id that a site has refused."""
    open_attempts: set[Attempt] = field(default_factory=set)
    """Attempts that may have been executed, and whose outcome is unknown."""
    is_approved: bool = False
    has_first_approval: bool = False
    """True once a call has reported the approval as not repeated."""


class Orders:
    """The orders that are being sent, and the newest of those that were left in doubt."""

    def __init__(self) -> None:
        self._active: dict[str, Order] = {}
        self._by_name: dict[str, set[Order]] = {}
        self._in_doubt: OrderedDict[str, Order] = OrderedDict()

    def enter(self, intent: Intent, group: str) -> Order:
        key = group + intent.key()
        if key not in self._active:
            order = self._active[key] = self._in_doubt.pop(key, Order(key, intent.name()))
            order.namesakes = self._by_name.setdefault(order.name, set())
            order.namesakes.add(order)
        return self._active[key]

    def leave(self, row: "Row") -> None:
        row.abandon_attempt()
        order = row.order
        order.rows.remove(row)
        if order.rows:
            return

        del self._active[order.key]
        order.namesakes.remove(order)
        if not order.namesakes:
            del self._by_name[order.name]

        if order.open_attempts:
            distinct = {(attempt.node, attempt.gives_up): attempt for attempt in order.open_attempts}
            order.open_attempts = set(distinct.values())
            self._in_doubt[order.key] = order
            if len(self._in_doubt) > DOUBTS_MAX:
                self._in_doubt.popitem(last=False)


class Row:
    """One call's attempts at one order. A batch has a row for each payment."""

    def __init__(self, order: Order, intent: Intent, *, gives_up: bool, awaits_settlement: bool) -> None:
        self.order = order
        self.intent = intent
        self.result: Result | None = None
        self.is_final = False
        self.rejection: Refused | None = None
        """The reason why the row was not sent. It becomes the result once the order is known to be unpaid."""

        # These describe the answer to the last attempt.
        self.is_id_unusable = False
        self.is_id_ahead = False
        self.is_outdated = False
        self.is_late = False
        self.awaits_site = False

        self._gives_up = gives_up
        self._awaits_settlement = awaits_settlement
        self._is_ended = any(other.ends_others() for other in self._rivals())
        self._attempt = Attempt()
        self._may_have_arrived = False

        self._callers_id = canonical(str(intent.body["id"])) if intent.body.get("id") is not None else None
        order.has_known_id |= bool(self._callers_id) or not gives_up
        self._inherited_id = order.id
        self._sent_id: str | None = None
        self._stale_id = order.refused_id if self.may_renew() else None
        self._earliest_ms = 0
        self._unusable_ids = 0

        # A call that is still sending the order must not pay after its caller has given up.
        if gives_up:
            self._end_rivals()
        order.rows.add(self)

    def is_rejected(self) -> bool:
        return self.rejection is not None

    def is_in_doubt(self) -> bool:
        # A caller that gives up has an attempt in doubt, even if another process made it.
        return self._gives_up or self.is_rejected() or self.order.is_approved or bool(self.order.open_attempts)

    def has_lost_attempt(self) -> bool:
        return any(attempt.is_lost for attempt in self.order.open_attempts)

    def step_while_unknown(self) -> NextStep:
        if not self.is_final:
            return "repeat"
        return "new_id" if self.is_id_ahead else "person"

    def qualify(self, refusal: Refused) -> Refused:
        """Adds to a refusal that it is not final for other clients, if the order was given up without its id."""
        if self.order.has_known_id or refusal.code == "conflict":
            return refusal
        # The site's message promises that the request will never be executed, which is true only of its id.
        reason = "Nothing has been paid so far." if refusal.code == "too_late" else refusal.message
        return replace(refusal, message=f"{reason} {WITHOUT_ID}")

    def may_renew(self) -> bool:
        """Returns true if the row may follow a refusal with a new try."""
        return not (self._callers_id or self._gives_up or self._is_ended or self.intent.is_release())

    def must_give_up(self) -> bool:
        if self._gives_up or self.is_rejected():
            return True
        # An id that a site has refused cannot pay, so it is sent as usual.
        is_barred = self.order.id not in (None, self._stale_id) and self.order.id == self.order.refused_id
        return self._is_ended and self.intent.can_give_up() and not is_barred

    def begin_attempt(self, nodes: Nodes, node: Node, gives_up: bool) -> Json:
        """Returns the body to send. The attempt counts as open from here on, because the call may be cancelled."""
        order = self.order
        self._attempt = Attempt(node, gives_up)
        order.open_attempts.add(self._attempt)
        self.is_id_unusable = self.is_id_ahead = self.is_outdated = self.is_late = self.awaits_site = False

        # Several nodes would each choose another id.
        lets_node_choose = self._unusable_ids >= UNUSABLE_IDS_MAX and len(nodes.all) == 1
        if self._callers_id or lets_node_choose or self.intent.is_release():
            order.id = self._callers_id
        elif order.id in (None, self._stale_id):
            order.id = nodes.clock.new_id(self._earliest_ms)
            order.test_offset = nodes.clock.test_offset

        self._sent_id = order.id
        return self.intent.body if order.id is None else self.intent.body | {"id": order.id}

    def abandon_attempt(self) -> None:
        self._attempt.is_lost = True

    def read(self, outcome: Json) -> Result:
        """Converts an outcome. Raises `ValueError` if it belongs to another request."""
        if not self.intent.is_answered_by(outcome, self._sent_id):
            raise ValueError("the answer to another request")
        return read_result(outcome, self.intent.is_payment())

    def on_result(self, result: Result, clock: NodeClock) -> None:
        if isinstance(result, Approval):
            return self._on_approval(result)

        # While a call waits for settlement, its approval stands unless the site has lost it with its disk.
        if isinstance(self.result, Approval):
            if not (isinstance(result, Refused) and result.code == "expired"):
                self.is_final = result.next_step == "person"
                self.awaits_site = True
                return
            self.order.is_approved = self.order.has_first_approval = False

        self.result = result
        self.is_final = False
        if isinstance(result, Unknown):
            self._on_unknown(result)
        elif result.raw["outcome"] == "refused":
            self._on_refusal(result, clock)
        else:
            self._on_not_sent(result)

    def _on_approval(self, result: Approval) -> None:
        order = self.order
        if isinstance(self.result, Approval):
            repeated = self.result.repeated
        else:
            # The site also knows the id if an earlier attempt of this call has paid.
            is_known = bool(result.raw.get("id_known")) and not self._may_have_arrived
            repeated = result.repeated or is_known or order.has_first_approval

        self.result = result if result.repeated == repeated else replace(result, repeated=repeated)
        self.awaits_site = step_of(result.raw) == "other_node"
        self.is_final = result.settled or not self._awaits_settlement
        self.rejection = None
        order.is_approved = True
        order.has_first_approval |= not repeated
        order.open_attempts.clear()

    def _on_unknown(self, result: Unknown) -> None:
        if result.code == "expired" and self._has_own_id() and not self.order.open_attempts - {self._attempt}:
            self._discard_id(result.raw)
            return

        self._attempt.is_lost = self._may_have_arrived = True
        self.is_final = result.next_step in ("person", "final")
        self.awaits_site = not self.is_final

    def _on_refusal(self, result: Refused, clock: NodeClock) -> None:
        order = self.order
        order.open_attempts.discard(self._attempt)
        if result.code == "conflict" and self._unusable_ids:
            # A conflict that outlasts its id is about the reference.
            result = replace(result, next_step="final")
        elif self._has_own_id() and self._refuses_only_id(result):
            self._discard_id(result.raw)
            return

        # Another call has replaced the id, and the new one may pay.
        if order.id != self._sent_id:
            return

        # A search that has missed some sites proves nothing about an attempt that waits at another node.
        is_elsewhere = any(attempt.node is not self._attempt.node for attempt in order.open_attempts)
        if is_elsewhere and result.code == "unknown_payment" and result.raw["reason"].get("not_heard"):
            self.awaits_site = True
            return

        if self._sent_id and not self.is_rejected():
            self.is_outdated = self._is_outdated(clock)
            self.is_late = self._is_late(result)
        self.result = result if self.rejection is None else self.rejection
        self.is_final = True
        order.open_attempts.clear()
        if self.intent.is_always_decided_by_site():
            order.refused_id = self._sent_id

    def _refuses_only_id(self, refusal: Refused) -> bool:
        """Returns true if a refusal says nothing about the order, so that even giving up needs another id."""
        return refusal.next_step == "new_id" and refusal.code not in ("too_late", "together")

    def _is_outdated(self, clock: NodeClock) -> bool:
        """Returns true if a refusal may be that of an earlier call, so that a new try may pay."""
        order = self.order
        is_being_replaced = any(other._stale_id == self._sent_id for other in order.rows)
        return is_being_replaced or self._sent_id == self._inherited_id or order.test_offset != clock.test_offset

    def _is_late(self, refusal: Refused) -> bool:
        """Returns true if a refusal may be due to a stall or to a lost attempt, so that a new try may pay."""
        if refusal.code != "too_late":
            return False

        # A home that has restarted repeats its refusal without saying that a stall has caused it.
        raw = refusal.raw
        least = 1 if self.intent.accepts_less() else raw.get("amount") or 1
        has_funds = (raw["reason"].get("spendable") or 0) >= least
        if has_funds and raw.get("id_known"):
            return True

        # Failing over must not make a payer without funds wait for a second limit.
        has_waited_for_funds = raw.get("next_step") == "final" and not (raw.get("id_known") or has_funds)
        lost = [attempt for attempt in self.order.open_attempts if attempt.is_lost]
        return refusal.next_step == "new_id" or any(not (one.is_cut_short and has_waited_for_funds) for one in lost)

    def _on_not_sent(self, result: Refused) -> None:
        self.order.open_attempts.discard(self._attempt)
        # The other rows of an invalid group are valid in themselves, so an earlier call may have paid them.
        is_invalid = result.next_step == "final" and result.code != "together"

        if result.next_step == "new_id":
            self._on_id_ahead()
            # Without this code, the id is so little ahead that the site will soon accept it.
            if result.code != "clock":
                self._doubt_refusal()
        elif result.next_step in ("repeat", "other_node"):
            self.awaits_site = True
        elif not self.is_in_doubt() and (is_invalid or not self.intent.can_give_up()):
            self.is_final = True
        else:
            self.is_final = self._attempt.gives_up or not self.intent.can_give_up()
            if self.intent.can_give_up() and not self.is_rejected():
                self.rejection = result
            self._doubt_refusal()

    def on_failure(self, failure: Failure, is_final: bool, is_cut_short: bool) -> None:
        if failure.may_have_arrived:
            self._attempt.is_lost = self._may_have_arrived = True
            self._attempt.is_cut_short = is_cut_short
        else:
            self.order.open_attempts.discard(self._attempt)

        self.is_final = is_final
        if not isinstance(self.result, Approval):
            self.result = None
            if failure.error.next_step == "new_id" and not is_final:
                self._on_id_ahead()

    def _on_id_ahead(self) -> None:
        """Handles `new_id` without a refusal. The site may accept the id later, so an attempt in doubt keeps it."""
        self.is_id_ahead = self.awaits_site = True
        if not self._has_own_id():
            self.is_final = not self.is_in_doubt()
        elif not self._may_pay():
            self._discard_id({})

    def _has_own_id(self) -> bool:
        return self._sent_id is not None and not self._callers_id

    def _may_pay(self) -> bool:
        return any(not attempt.gives_up for attempt in self.order.open_attempts)

    def _discard_id(self, outcome: Json) -> None:
        self.order.open_attempts.discard(self._attempt)
        self.is_id_unusable = True
        self._unusable_ids += 1
        self._earliest_ms = (outcome.get("reason") or {}).get("ids_from_ms") or 0

    def needs_search(self) -> bool:
        """Returns true if the row could neither be sent nor given up."""
        return self.is_final and self.is_rejected() and not isinstance(self.result, Refused)

    def needs_full_search(self) -> bool:
        """Returns true if another process may have paid the row, with a permission that this client lacks."""
        is_forbidden = self.rejection is not None and self.rejection.next_step == "person"
        return is_forbidden and (bool(self._callers_id) or self._gives_up)

    def on_search(self, found: Json | None) -> None:
        """Takes the approval that a search by reference has found, or None if there is certainly none."""
        if found:
            is_own = found["id"] == self._sent_id
            marks = {"id_known": True} if is_own else {"paid_before": found["id"]}
            self._on_approval(cast(Approval, read_result(found | marks, self.intent.is_payment())))
        elif not self._may_pay() and not self.order.is_approved:
            self.result = self.rejection
            self.order.open_attempts.clear()
            self.announce_refusal()

    def reopen(self, cause: "Row | None") -> None:
        """Asks for another attempt. That gets a new id if there is a `cause`: this row, or another of its group."""
        self.is_final = False
        self._doubt_refusal()
        if cause:
            self._unusable_ids = cause._unusable_ids
            self._earliest_ms = cause._earliest_ms
            self._stale_id = self._sent_id

    def _doubt_refusal(self) -> None:
        if isinstance(self.result, Refused):
            self.result = Unknown(code=self.result.code, message=self.result.message, raw=self.result.raw)

    def ends_others(self) -> bool:
        """Returns true if the caller will be told that the order is unpaid. A conflict is about another request."""
        return self.is_final and isinstance(self.result, Refused) and self.result.code != "conflict"

    def announce_refusal(self) -> None:
        if self.ends_others():
            self._end_rivals()

    def _end_rivals(self) -> None:
        for other in self._rivals():
            other._is_ended = True
            other._stale_id = None

    def _rivals(self) -> list["Row"]:
        return [row for order in self.order.namesakes for row in order.rows if row is not self]
