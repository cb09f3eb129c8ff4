"""A model of a node for one order. It knows every answer that a request may get, and what the callers may be told.

A lost attempt may or may not have been executed. The model leaves that open until an answer reveals it.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple

Json = dict[str, Any]

ORDER = {"from": "ann@A", "to": "shop@A", "amount": 5, "reference": "17"}
OTHER_PROCESS = -1


class Attempt(NamedTuple):
    call: int
    id: str
    gives_up: bool = False


class Answer(NamedTuple):
    """`body` is the response, or else the way in which the connection fails."""

    kind: str
    status: int
    body: Json | str
    payer: Attempt | None = None


def outcome(id: str, name: str, code: str, step: str = "final") -> Json:
    return {"id": id, "outcome": name, "next_step": step, "reason": {"code": code, "message": code}}


def error(code: str, step: str, **more: bool) -> Json:
    return {"error": {"code": code, "message": code, "next_step": step, **more}}


@dataclass
class Model:
    payer: Attempt | None = None
    """The attempt that is known to have paid."""
    is_payer_waiting: bool = False
    """True if that attempt is still waiting for its own answer."""
    ended_ids: dict[str, str] = field(default_factory=dict)
    """The ids that cannot pay, each with the code of its refusal."""
    waiting: dict[int, Attempt] = field(default_factory=dict)
    lost: set[Attempt] = field(default_factory=set)

    def live_attempts(self) -> list[Attempt]:
        """Returns the attempts that may have paid, or may still pay. A reference is paid only once."""
        attempts = set() if self.payer else {*self.lost, *self.waiting.values()}
        return sorted(attempt for attempt in attempts if not attempt.gives_up and attempt.id not in self.ended_ids)

    def answers(self, call: int) -> Iterator[Answer]:
        attempt = self.waiting[call]
        yield Answer("lost", 0, "broken")
        if self.is_payer_waiting and attempt == self.payer:
            yield Answer("paid", 200, self.approval(), attempt)
            return

        yield Answer("unreachable", 0, "unreachable")
        yield Answer("forbidden", 403, error("bad_call", "person"))
        yield Answer("not sent", 409, outcome(attempt.id, "not_sent", "version", "person"))

        code = self.ended_ids.get(attempt.id)
        if not (code or self.payer):
            # This ends nothing, because the site accepts the id once its clock has caught up.
            yield Answer("id_ahead", 503, error("not_ready", "new_id", id_ahead=True))

        # A refused id keeps its answer, but giving up also asks by reference.
        if self.payer and (not code or attempt.gives_up):
            yield self.repetition(attempt, self.payer)
        elif code:
            yield Answer(code, 409, outcome(attempt.id, "refused", code) | {"id_known": True})
            if not self.payer:
                # The site may have forgotten the id since it refused it.
                yield Answer("expired", 409, outcome(attempt.id, "refused", "expired", "new_id"))
        else:
            yield from self.decisions(attempt)

    def decisions(self, attempt: Attempt) -> Iterator[Answer]:
        yield Answer("too_late", 409, outcome(attempt.id, "refused", "too_late"))
        if not attempt.gives_up:
            yield Answer("too_late", 409, outcome(attempt.id, "refused", "too_late", "new_id"))
            yield Answer("insufficient_funds", 409, outcome(attempt.id, "refused", "insufficient_funds"))
            yield Answer("paid", 200, self.approval(attempt), attempt)
        for other in self.live_attempts():
            if other != attempt or other in self.lost:
                yield self.repetition(attempt, other)

    def approval(self, payer: Attempt | None = None) -> Json:
        payer = payer or self.payer
        assert payer
        return {"id": payer.id, "outcome": "approved", **ORDER, "amount_text": "5"}

    def repetition(self, attempt: Attempt, payer: Attempt) -> Answer:
        mark = {"id_known": True} if attempt.id == payer.id else {"paid_before": payer.id}
        return Answer("paid earlier", 200, self.approval(payer) | mark, payer)

    def apply(self, call: int, answer: Answer) -> None:
        attempt = self.waiting.pop(call)
        if answer.kind == "lost":
            self.lost.add(attempt)
        elif answer.kind in ("too_late", "insufficient_funds"):
            self.ended_ids[attempt.id] = answer.kind

        if answer.payer and not self.payer:
            self.payer = answer.payer
            self.is_payer_waiting = answer.payer in self.waiting.values() and answer.payer not in self.lost
        elif attempt == self.payer:
            self.is_payer_waiting = False

    def search(self, path: str) -> Json:
        """Answers a read, which ends no attempt."""
        if path.startswith("v1/accounts/"):
            return {"account": ORDER["to"]}
        if path != "v1/transfers":
            return self.approval()
        return {"payments": [self.approval()] if self.payer else [], "not_heard": []}
