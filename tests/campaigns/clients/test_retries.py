"""Explores two overlapping calls for one order, with up to three attempts each and every kind of answer.

The Python package runs without sockets against retry_model.py, and must keep the rules in `Run.check`. All paths of
that search form a table, which retries.cjs plays to the TypeScript package. Both must send and return the same.
"""

import json
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

import httpx
import paxbank
import pytest
from paxbank._config import Config
from paxbank._session import Session
from retry_model import ORDER, OTHER_PROCESS, Answer, Attempt, Json, Model

ATTEMPTS_MAX = 3
CONFIG = Config("http://127.0.0.1", {"deadline": 10_000})
REQUEST = paxbank.Request("transfers", json.dumps(ORDER))
FAILURES = {"broken": httpx.ReadError("broken"), "unreachable": httpx.ConnectError("unreachable")}
# Whether each call gives up, and whether another process has paid the order before.
SITUATIONS = {
    "a double click": ((False, False), False),
    "giving up on a running call": ((False, True), False),
    "an order that was paid earlier": ((False, False), True),
}

Event = tuple[int, Answer | None]
"""A call gets an answer, or else begins."""


class Sent(NamedTuple):
    """Replaces `httpx.Request`, which would take most of the time."""

    method: str
    path: str
    timeout: float
    query: Json | None = None
    body: Json | None = None
    sent_ms: int = 0


class Received:
    """Replaces `httpx.Response`."""

    def __init__(self, status: int, body: Json) -> None:
        self.status_code = status
        self.is_success = status < 300
        self.headers: Json = {}
        self.json = lambda: body


@pytest.fixture(autouse=True)
def plain_requests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(CONFIG.nodes[0], "request", Sent)


@dataclass
class Caller:
    gives_up: bool
    steps: Any = None
    request: Any = None
    attempts: int = 0
    last_answer: str = ""
    result: str = ""
    is_new_try: bool = False
    """True if the call began after the other one had been refused."""
    kinds: set[str] = field(default_factory=set)


class Run:
    """Drives the package's calls by hand, in the place of its connections and timers."""

    def __init__(self, situation: str, events: list[Event]) -> None:
        giving_up, is_paid = SITUATIONS[situation]
        self.model = Model(payer=Attempt(OTHER_PROCESS, "OLD") if is_paid else None)
        self.session = Session(CONFIG)
        self.callers = [Caller(gives_up) for gives_up in giving_up]
        self.ids: list[str] = []
        self.table_row = [self.play(*event) for event in events]

    def events(self) -> Iterator[Event]:
        first, second = self.callers
        if not second.steps:
            yield int(first.steps is not None), None
        for call in sorted(self.model.waiting):
            yield from ((call, answer) for answer in self.model.answers(call))

    def play(self, call: int, answer: Answer | None) -> Json:
        """Returns the step for the table: the event, the responses to any searches, and what the call does next."""
        caller = self.callers[call]
        step: Json = {"call": call, "gives_up": caller.gives_up, "answer": answer and answer[:3], "searches": []}
        if answer is None:
            caller.is_new_try = self.callers[0].result.startswith("refused")
            caller.steps = self.session.send(REQUEST, None, None, caller.gives_up)
        else:
            self.model.apply(call, answer)
            caller.last_answer = answer.kind
            caller.kinds |= {answer.kind} & {"lost", "paid", "not sent"}
            if isinstance(answer.body, str):
                caller.request.on_failure(FAILURES[answer.body])
            else:
                self.respond(caller, answer.status, answer.body)
        return step | {"next": self.resume(call, step["searches"])}

    def resume(self, call: int, searches: list[Json]) -> str:
        """Runs a call up to its next attempt, or to its result."""
        caller = self.callers[call]
        while not caller.result:
            # After the last attempt, the deadline passes before another one.
            is_open = caller.request and next(caller.request.pauses(), None) is not None
            if not is_open or (type(caller.request).__name__ == "Change" and caller.attempts == ATTEMPTS_MAX):
                self.begin_next_request(caller)
                continue

            request = caller.request.begin_attempt()
            if request.method == "POST":
                id = request.body.get("id", "")
                self.ids += [id] * (id not in self.ids)
                attempt = Attempt(call, f"ID{self.ids.index(id)}", bool(request.query["give_up"]))
                self.model.waiting[call] = attempt
                caller.attempts += 1
                return f"{'give up' if attempt.gives_up else 'send'} {attempt.id}"
            if request.path == "readyz":
                self.respond(caller, 200, {})
            else:
                searches.append(self.model.search(request.path))
                self.respond(caller, 200, searches[-1])
        return caller.result

    def begin_next_request(self, caller: Caller) -> None:
        try:
            caller.request = next(caller.steps)
        except paxbank.PaxbankError:
            caller.result = "raised"
        except StopIteration as end:
            match end.value:
                case paxbank.Paid(repeated=repeated):
                    caller.result = "repeated" if repeated else "paid"
                case paxbank.Refused(code=code):
                    caller.result = f"refused {code}"
                case _:
                    caller.result = "unknown"

    def respond(self, caller: Caller, status: int, body: Json) -> None:
        real_ids = {f"ID{number}": id for number, id in enumerate(self.ids)}
        ids = {name: real_ids.get(body[name], body[name]) for name in body.keys() & {"id", "paid_before"}}
        caller.request.on_response(Received(status, body | ids))

    def check(self) -> None:
        model = self.model
        live = model.live_attempts()
        results = [caller.result for caller in self.callers]
        assert len({attempt.id for attempt in live}) <= 1, "two ids can pay"
        assert results != ["paid", "paid"], "neither call is the repetition"

        for call, caller in enumerate(self.callers):
            other = self.callers[1 - call]
            if caller.result.startswith("refused") and not other.is_new_try:
                assert not model.payer and not live, "a refused order is paid, or can still be paid"
            if caller.result == "refused too_late" and "lost" in caller.kinds and not other.steps:
                assert Attempt(call, max(model.ended_ids)) not in model.lost, "a lost attempt timed out, and is the end"
            if caller.result == "raised":
                assert call not in [attempt.call for attempt in [*live, *filter(None, [model.payer])]], "raised, but paid"
            if caller.result in ("paid", "repeated"):
                assert model.payer, "approved, but not paid"
                assert "paid" not in caller.kinds or caller.result == "paid" or other.result == "paid", "nobody paid"
                assert caller.kinds & {"paid", "lost"} or caller.result == "repeated", "a repetition is not reported"
            if caller.result == "unknown" and caller.attempts < ATTEMPTS_MAX:
                assert caller.last_answer in ("forbidden", "not sent"), "unknown before the deadline"
                assert caller.kinds != {"not sent"} or other.steps, "a rejected order stays unknown"

    def state(self) -> str:
        """Returns a text that is the same for all paths after which the package and the model must behave alike."""
        # Only the newest id and those of open attempts can appear again, and their numbers do not matter.
        model = self.model
        attempts = [*model.waiting.values(), *model.live_attempts()]
        numbers = sorted({len(self.ids) - 1, *(int(attempt.id[2:]) for attempt in attempts)} - {-1})
        ranks = {id: rank for rank, number in enumerate(numbers) for id in (f"ID{number}", self.ids[number])}

        callers = [
            caller.result.split()[0]
            if caller.result
            else (caller.attempts, sorted(caller.kinds), describe(getattr(caller.request, "_sent", None), ranks))
            for caller in self.callers
        ]
        server = [
            [(call, ranks.get(id), gives_up) for call, id, gives_up in group]
            for group in (sorted(model.waiting.values()), model.live_attempts(), [model.payer] if model.payer else [])
        ]
        refusals = [model.ended_ids.get(f"ID{number}") for number in numbers]
        doubts = describe(self.session._orders._in_doubt, ranks)
        return repr((callers, doubts, server, refusals, model.is_payer_waiting, self.callers[1].is_new_try))


def describe(value: Any, ranks: dict[str, int]) -> Any:
    """Returns the fields of the package's rows and orders, without their random ids and their texts."""
    if isinstance(value, str):
        return ranks.get(value)
    if isinstance(value, int | None):
        return value
    if isinstance(value, list | set | dict):
        return sorted({repr(describe(item, ranks)) for item in (value.values() if isinstance(value, dict) else value)})
    if type(value).__module__ != "paxbank._orders":
        return type(value).__name__
    return [describe(item, ranks) for name, item in vars(value).items() if name not in ("rows", "namesakes", "result")]


def explore(situation: str) -> Iterator[list[Json]]:
    """Yields the paths to all ends, and to all states that another path has reached."""
    seen = set()
    paths: list[list[Event]] = [[]]
    while paths:
        path = paths.pop()
        run = Run(situation, path)
        try:
            run.check()
        except AssertionError as violation:
            steps = [(step["call"], step["answer"] and step["answer"][0], step["next"]) for step in run.table_row]
            pytest.fail(f"{violation.args[0].splitlines()[0]}: {steps}")

        events = list(run.events())
        if events and (state := run.state()) not in seen:
            seen.add(state)
            paths += [[*path, event] for event in events]
        else:
            yield run.table_row


@pytest.mark.parametrize("situation", SITUATIONS)
def test_both_packages_give_true_answers_to_overlapping_calls(situation: str, tmp_path: Path) -> None:
    table = list(explore(situation))
    endings = {row[-1]["next"] for row in table}
    assert endings >= {"repeated", "unknown", "raised"}

    (tmp_path / "table.json").write_text(json.dumps({"order": ORDER, "attempts_max": ATTEMPTS_MAX, "rows": table}))
    command = ["node", "app/retries.cjs", str(tmp_path / "table.json")]
    played = subprocess.run(command, capture_output=True, text=True, check=False)
    assert played.stdout == f"{len(table)} paths agree\n", played.stderr
