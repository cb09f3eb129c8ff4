"""The methods of both clients, without I/O. Each is a generator that yields calls, which its client then runs."""

import contextlib
import json
from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import TypeVar, cast

from ._calls import Call, ClockRead, LongRead, Post, Read, ReadBack
from ._change import Change
from ._config import Config, Deadline
from ._errors import AccessError, NextStep, PaxbankError
from ._intent import ROUTES_TO_GIVE_UP, Intent, bare_name, names_in
from ._lists import M, Page, Pages
from ._models import Balance, Found, Json, Payment, Totals, TotalsLine, account_of
from ._nodes import Nodes
from ._operations import Request, check_reference, segment
from ._orders import Orders, Row, orders_lock
from ._results import Done, PaymentResult, Refused, Result, Unknown
from ._units import Unit

T = TypeVar("T")
Steps = Generator[Call, None, T]

# The number of a payer's later payments that are searched for the charge of an ended hold.
LATER_PAYMENTS_MAX = 20


class Session:
    def __init__(self, config: Config) -> None:
        self._config = config
        self._nodes = Nodes(config)
        self._orders = Orders()

    def send(self, request: Request, id: str | None, deadline: float | None, gives_up: bool = False) -> Steps[Result]:
        route = request.path.partition("?")[0]
        body = json.loads(request.body)
        check_reference(body)
        if gives_up and not ROUTES_TO_GIVE_UP.fullmatch(route):
            raise ValueError("Only a payment, a hold, a charge or a refund can be given up.")
        if id is not None:
            if body.get("id", id) != id:
                raise ValueError("The request already has another id.")
            request = Request(request.path, json.dumps(body | {"id": id}))

        end = self._config.deadline(deadline)
        result = (yield from self._change(request, end, gives_up))[0]
        if not isinstance(result, Done):
            return result

        # The node approves a repeated request even if its effect has been undone since.
        if route.startswith("holds") and not route.endswith("/release"):
            return (yield from self._confirm_hold(result, body, end))
        account_path, _, action = route.rpartition("/")
        if action == "refill":
            return (yield from self._confirm_refill(result, account_path, body, end))
        if action in ("state", "replace"):
            return (yield from self._confirm_state(result, account_path, body.get("state", "frozen"), end))
        return result

    def batch(self, request: Request, deadline: float | None, gives_up: bool) -> Steps[list[PaymentResult]]:
        results = yield from self._change(request, self._config.deadline(deadline), gives_up)
        return cast(list[PaymentResult], results)

    def new_id(self, deadline: float | None) -> Steps[str]:
        yield from self._read_clock(self._config.deadline(deadline))
        return self._nodes.clock.new_id()

    def now(self, deadline: float | None) -> Steps[datetime]:
        yield from self._read_clock(self._config.deadline(deadline))
        return datetime.fromtimestamp(self._nodes.clock.now_ms() / 1000, UTC)

    def balance(self, account: str, deadline: float | None) -> Steps[Balance]:
        def is_own(raw: Json) -> bool:
            return "total" in raw and bare_name(raw["account"]) == bare_name(account)

        raw, incomplete = yield from self._read(
            f"accounts/{segment(account)}", {}, self._config.deadline(deadline), is_own
        )
        is_outdated = any(site.get("as_of") is not None for site in raw.get("sites", ()))
        return Balance.from_json(raw, incomplete=incomplete or is_outdated)

    def find(self, reference: str, deadline: float | None) -> Steps[Found]:
        end = self._config.deadline(deadline)
        raw, incomplete = yield from self._read("transfers", {"reference": reference}, end, has("payments"))
        payments = [
            Payment.from_json(row, from_=account_of(row, "from"), to=account_of(row, "to"), unsettled=not row["height"])
            for row in raw["payments"]
        ]
        holds = [row["id"] for row in raw.get("requests", ()) if row["kind"] == "hold"]
        return Found(payments=payments, holds=holds, incomplete=incomplete or "cut_short" in raw, raw=raw)

    def unit(self, account: str, deadline: float | None) -> Steps[Unit]:
        end = self._config.deadline(deadline)
        raw, _ = yield from self._read("rights", {}, end, has("debit"))
        if not raw.get("unit"):
            # A node that is still starting reports no unit either. Only a ready one lists accounts.
            yield from self._read("accounts", {"count": 1}, end, has("accounts"))
            raw, _ = yield from self._read("rights", {}, end, has("debit"))

        further = (unit for unit in raw.get("further_units", ()) if account.startswith(unit["accounts"].rstrip("*")))
        unit = next(further, raw.get("unit"))
        return Unit(unit["name"], unit["decimals"]) if unit else Unit("", 0)

    def page(self, pages: Pages[M], cursor: str | None) -> Steps[Page[M]]:
        end = self._config.deadline(pages.deadline)
        query = pages.query_at(cursor)
        raw, incomplete = yield from self._read(pages.path, query, end, has(pages.field), not shows_log(query))
        return pages.page(raw, incomplete)

    def totals(self, group_by: str | Sequence[str], query: Json, deadline: float | None) -> Steps[Totals]:
        keys = group_by if isinstance(group_by, str) else ",".join(group_by)
        query = query | {"group_by": keys or None}

        end = self._config.deadline(deadline)
        fails_over = not shows_log(query)
        yield (call := LongRead(self._nodes, end, "payments/totals", query, has("skipped_refunds"), fails_over))
        raw, incomplete = call.answer()
        return Totals.from_json(raw, lines=[totals_line(line) for line in raw["lines"]], incomplete=incomplete)

    def get(self, path: str, query: Json, deadline: float | None) -> Steps[Json]:
        end = self._config.deadline(deadline)
        raw, _ = yield from self._read(relative(path), query, end, lambda _: True, not shows_log(query, path))
        return raw

    def post(self, path: str, body: Json | None, deadline: float | None) -> Steps[Json | Unknown]:
        yield (call := Post(self._nodes, self._config.deadline(deadline), relative(path), body))
        return call.answer()

    def _read(
        self, path: str, query: Json, end: Deadline, is_own: Callable[[Json], bool], fails_over: bool = True
    ) -> Steps[tuple[Json, bool]]:
        yield (call := Read(self._nodes, end, path, query, is_own, fails_over))
        return call.answer()

    def _look_up(self, id: str, query: Json, end: Deadline) -> Steps[Json]:
        outcome, _ = yield from self._read(f"transfers/{segment(id)}", query, end, has("outcome"))
        return outcome

    def _read_clock(self, end: Deadline) -> Steps[None]:
        if self._nodes.clock.is_known():
            return
        yield (reading := ClockRead(self._nodes, end))
        if error := reading.error():
            raise error

    def _change(self, request: Request, end: Deadline, gives_up: bool) -> Steps[list[Result]]:
        with contextlib.closing(Change(self._nodes, end, request, self._orders, gives_up)) as change:
            while True:
                try:
                    yield from self._read_clock(end)
                except PaxbankError as error:
                    change.abandon(error)
                yield change
                if not change.resume():
                    break

            for row in filter(Row.needs_search, change.rows):
                with contextlib.suppress(PaxbankError):
                    yield from self._search(row, end)
            return change.results()

    def _search(self, row: Row, end: Deadline) -> Steps[None]:
        """Looks for an order by its reference, if the node is too old to give it up, or does not permit that."""
        intent = row.intent
        query = {"reference": intent.body.get("reference")}
        matches, _ = yield from self._read("transfers", query, end, has("payments"))
        holds = [request for request in matches.get("requests", ()) if request["kind"] == "hold"]

        for match in matches["payments"] if intent.is_payment() else holds:
            payer = match.get("account") or account_of(match, "from")
            found = yield from self._look_up(match["id"], {"from": payer}, end)
            sale = (yield from self._look_up(found["refund_of"], {}, end)) if "refund_of" in found else found
            if found["outcome"] != "approved" or sale["outcome"] != "approved":
                return
            if intent.is_made_by(found, sale):
                # A search does not find the rest of a step, so its result stays unknown until a node repeats it.
                if intent.body.get("keep"):
                    return
                with orders_lock():
                    return row.on_search(found)

        if "cut_short" in matches or any(map(intent.may_be_decided_at, matches.get("not_heard", ()))):
            return
        if row.needs_full_search() and not (yield from self._can_see(intent, end)):
            return
        with orders_lock():
            row.on_search(None)

    def _can_see(self, intent: Intent, end: Deadline) -> Steps[bool]:
        """Returns true if a search would show the order, because the client may read its payee or all its payers."""
        for side in "to", "from":
            accounts = names_in(intent.body.get(side))
            with contextlib.suppress(AccessError):
                for account in accounts:
                    yield from self._check_readable(account.strip(), end)
                if accounts:
                    return True
        return False

    def _check_readable(self, account: str, end: Deadline) -> Steps[None]:
        try:
            yield from self._read(f"accounts/{segment(account)}", {"read": "settled"}, end, has("account"))
        except PaxbankError as error:
            if error.code not in ("unknown_account", "unknown_node"):
                raise

    def _confirm_hold(self, hold: Done, body: Json, end: Deadline) -> Steps[Result]:
        if hold.hold_state == "charged":
            return replace(hold, amount=hold.raw.get("charged", 0))
        if hold.hold_state != "ended":
            return hold

        with contextlib.suppress(PaxbankError):
            if not hold.may_be_charged and not (yield from self._may_have_later_charge(hold, body, end)):
                return refusal(hold, "not_held", "This hold has ended without a charge. Use a new reference.")
        return replace(hold, amount=0, may_be_charged=True)

    def _may_have_later_charge(self, hold: Done, body: Json, end: Deadline) -> Steps[bool]:
        """Returns false if the payers have paid the payee out of no hold since this one was made.

        An adjusted hold has ended too, and the node does not report which hold has replaced it.
        """
        named = body.get("from") or [account_of(part, "from") for part in hold.raw.get("parts") or [hold.raw]]
        payers = named.split(",") if isinstance(named, str) else named
        at_site = {"from": ",".join(payers), "at": hold.raw.get("origin")}
        made = yield from self._look_up(hold.id, at_site, end)

        since = {"from_ms": made.get("time_ms"), "unsettled": True, "count": LATER_PAYMENTS_MAX}
        for payer in payers:
            query = {"payer": payer, "payee": account_of(hold.raw, "to"), **since}
            page, _ = yield from self._read("payments", query, end, has("payments"))
            # Only the site of the hold knows its unsettled charges.
            if page["next"] or page["node"] != at_site["at"]:
                return True
            for payment in page["payments"]:
                found = yield from self._look_up(payment["id"], at_site, end)
                if found.get("from_hold") or found["outcome"] != "approved":
                    return True
        return False

    def _confirm_refill(self, result: Done, account_path: str, body: Json, end: Deadline) -> Steps[Result]:
        if not (result.repeated and result.settled):
            return result
        try:
            account, _ = yield from self._read(account_path, {}, end, has("account"))
        except PaxbankError as error:
            step: NextStep = "person" if error.next_step in ("person", "final") else "repeat"
            return Unknown(code=error.code, message=error.message, next_step=step, raw=result.raw)

        refill = account.get("refill") or {}
        if all(bare_name(refill.get(name)) == bare_name(body.get(name)) for name in ("total", "every", "from")):
            return result
        return refusal(result, "superseded", "The refill was changed after this request. Use a new reference.")

    def _confirm_state(self, result: Done, account_path: str, wanted: str, end: Deadline) -> Steps[Result]:
        if result.still_frozen and result.not_heard:
            message = f"The account stays frozen while these sites are unreachable: {', '.join(result.not_heard)}."
            return Unknown(code="not_all_heard", message=message, raw=result.raw)

        # The node repeats the requested state of an account that is not settled yet.
        state = result.state or wanted
        if result.repeated and not result.settled:
            with contextlib.suppress(PaxbankError):
                yield (call := ReadBack(self._nodes, end, account_path, {}, has("account"), fails_over=True))
                account, _ = call.answer()
                state = account.get("state", "open")

        if result.still_frozen or state != wanted:
            return refusal(
                result, "superseded", "Another request has changed the account's state. Use a new reference."
            )
        return result


def refusal(result: Done, code: str, message: str) -> Refused:
    accounts = [replace(account, amount=0) for account in result.accounts]
    return Refused(code=code, message=message, insufficient_funds=False, accounts=accounts, raw=result.raw)


def totals_line(raw: Json) -> TotalsLine:
    # Above 64 bits, only the text of a sum is exact.
    sums = {name: int(raw[f"{name}_text"]) for name in ("paid", "refunded", "net")}
    return TotalsLine.from_json(raw, unit=raw.get("unit", {}).get("name", ""), **sums)


def has(field: str) -> Callable[[Json], bool]:
    return lambda raw: field in raw


def shows_log(query: Json, path: str = "") -> bool:
    """Returns true if a read includes the unsettled entries of the node that answers, which other nodes lack."""
    value = query.get("unsettled")
    return value not in (None, False, "false") or (value is None and "unsettled=true" in path)


def relative(path: str) -> str:
    return path.removeprefix("/").removeprefix("v1/")
