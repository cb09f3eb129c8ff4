"""Builds the requests that change something. Both clients and `prepare` share these methods."""

import json
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Generic, Literal, NamedTuple, TypedDict, TypeVar, Unpack
from urllib.parse import quote, unquote

from ._errors import PaxbankError
from ._models import Json

P = TypeVar("P")
C = TypeVar("C")
Wait = Literal["local", "settled"]

CHARGE_ROUTE = re.compile(r"holds/([^/]+)/charge")
ESCAPED_SLASH = re.compile(r"[^?]*%(2F|5C)", re.IGNORECASE)


class Request(NamedTuple):
    """A request as two strings, which a program can store before it calls `send`, to finish it after a crash."""

    path: str
    body: str


class ChangeOptions(TypedDict, total=False):
    wait: Wait
    """With "settled", the call returns once a majority has stored the change. With "local", one site is enough."""
    id: str
    """An id from `new_id`, for an order that other clients or processes may repeat. A refused id stays refused."""
    deadline: float
    """Seconds that this call may take, instead of the client's deadline."""


class Options(ChangeOptions, total=False):
    note: str
    unit: str
    """The unit in which the amount is meant, such as "EUR". The request fails if the payer has another one."""


class PaymentOptions(Options, total=False):
    metadata: Mapping[str, str | None]
    """Up to 16 pairs of your own, by which `payments` filters and `totals` groups. They can never be erased."""


def segment(name: str) -> str:
    """Escapes an account name or an id for the path of a URL."""
    if not name.strip("."):
        raise ValueError(f"{name!r} is not an account name or an id.")
    return quote(name, safe="@")


def check_path(path: str) -> None:
    """Rejects a name with a slash as the node would, because a proxy may resolve it to the path of another account."""
    if ESCAPED_SLASH.match(path):
        raise PaxbankError("usage", "An account name or an id cannot contain a slash.", 400, next_step="final")


def milliseconds(time: datetime | None) -> int | None:
    return None if time is None else round(time.timestamp() * 1000)


def check_date_in_utc(name: str, time: datetime | None) -> None:
    """Rejects a time of `set_refill` that has another date in UTC, because the request has only the instant.

    Sending the time's own zone instead would make the retry of an earlier request a conflict.
    """
    if time is None or (date_in_utc := time.astimezone(UTC).date()) == time.date():
        return

    raise ValueError(
        f"`{name}` is on {time.date()}, but on {date_in_utc} in UTC, which is the default time zone of a refill. "
        'Pass `zone`, such as "Europe/Berlin", so that the periods follow your calendar.'
    )


def check_reference(body: Json) -> None:
    # The node ignores a blank reference, and would then execute each retry as a new request.
    reference = body.get("reference")
    if not isinstance(reference, str) or not any(character.isalnum() for character in reference):
        raise ValueError(f"The reference must be a string with a letter or a digit, and is {reference!r}.")


def build(path: str, wait: Wait | None = None, **fields: Any) -> Request:
    body = {name.removesuffix("_"): value for name, value in fields.items() if value is not None}
    check_reference(body)
    for amount in (fields[name] for name in ("amount", "total") if name in fields):
        if not isinstance(amount, int) or isinstance(amount, bool):
            raise TypeError(f"The amount must be an int in minor units, such as cents, and is {amount!r}.")
    if "metadata" in body:
        body["metadata"] = {**body["metadata"]}
    return Request(f"{path}?wait={wait}" if wait else path, json.dumps(body))


def build_batch(rows: Sequence[Request], together: bool, wait: Wait | None) -> Request:
    path = f"batches?wait={wait}" if wait else "batches"
    return Request(path, json.dumps({"transfers": [batch_row(row) for row in rows], "together": together}))


def batch_row(request: Request) -> Json:
    charge = CHARGE_ROUTE.fullmatch(request.path)
    if not charge and request.path not in ("transfers", "refunds"):
        raise ValueError("A batch takes only payments, charges and refunds, and they cannot have their own `wait`.")

    body: Json = json.loads(request.body)
    check_reference(body)
    if body.get("keep"):
        raise ValueError("A batch cannot keep the rest of a hold. Send such a charge on its own.")
    return body | {"from_hold": unquote(charge[1])} if charge else body


class Operations(ABC, Generic[P, C]):
    """`P` is the return type of calls that pay, and `C` that of other changes."""

    @abstractmethod
    def _submit(self, request: Request, deadline: float | None) -> Any: ...

    def _pay(self, path: str, deadline: float | None = None, **fields: Any) -> P:
        result: P = self._submit(build(path, **fields), deadline)
        return result

    def _change(self, path: str, deadline: float | None = None, **fields: Any) -> C:
        result: C = self._submit(build(path, **fields), deadline)
        return result

    def sell_card(
        self, card: str, amount: int, *, reference: str, source: str = "cash", **options: Unpack[PaymentOptions]
    ) -> P:
        """Opens the account of a new card, and loads it from `source`. A card that exists is refused."""
        return self._pay("transfers", from_=source, to=card, amount=amount, reference=reference, open=True, **options)

    def load_card(
        self, card: str, amount: int, *, reference: str, source: str = "cash", **options: Unpack[PaymentOptions]
    ) -> P:
        """Tops up an existing card from `source`."""
        return self._pay("transfers", from_=source, to=card, amount=amount, reference=reference, **options)

    def pay(
        self,
        payer: str | Sequence[str],
        payee: str,
        amount: int,
        *,
        reference: str,
        up_to: bool = False,
        **options: Unpack[PaymentOptions],
    ) -> P:
        """Makes a payment. Several payers pay in their order. With `up_to`, they pay as much as they have."""
        return self._pay("transfers", from_=payer, to=payee, amount=amount, reference=reference, up_to=up_to, **options)

    def refund(
        self,
        of: str,
        amount: int,
        *,
        reference: str,
        payer: str | Sequence[str] | None = None,
        up_to: bool = False,
        **options: Unpack[PaymentOptions],
    ) -> P:
        """Refunds a part of the payment whose reference or id is `of`. `up_to` skips closed and expired payers.

        With a reference, name the `payer` of the payment, because another customer may have used the same one.
        """
        return self._pay("refunds", of=of, from_=payer, amount=amount, reference=reference, up_to=up_to, **options)

    def void(
        self,
        of: str,
        *,
        reference: str,
        payer: str | Sequence[str] | None = None,
        up_to: bool = False,
        **options: Unpack[PaymentOptions],
    ) -> P:
        """Like `refund`, for all that is left of a payment. If its result was `Unknown`, call `give_up` first."""
        return self._pay("refunds", of=of, from_=payer, reference=reference, up_to=up_to, **options)

    def hold(
        self,
        payer: str | Sequence[str],
        payee: str,
        amount: int,
        *,
        reference: str,
        until: datetime | None = None,
        up_to: bool = False,
        **options: Unpack[Options],
    ) -> C:
        """Reserves money for a payee, by default for seven days. The result has the `id` of the hold."""
        terms: Json = {"amount": amount, "until_ms": milliseconds(until), "up_to": up_to}
        return self._change("holds", from_=payer, to=payee, reference=reference, **terms, **options)

    def adjust_hold(
        self, hold: str, amount: int, *, reference: str, until: datetime | None = None, **options: Unpack[Options]
    ) -> C:
        """Replaces a hold with one that has this amount and a new id. If that is refused, the old hold stays."""
        path = f"holds/{segment(hold)}/replace"
        return self._change(path, amount=amount, reference=reference, until_ms=milliseconds(until), **options)

    def charge_hold(
        self, hold: str, amount: int, *, reference: str, keep: bool = False, **options: Unpack[PaymentOptions]
    ) -> P:
        """Pays out of a hold, and frees the rest. A charge of 0 only releases the hold, and stores no metadata.

        With `keep`, the rest stays reserved, and the result has its id in `rest_hold`.
        """
        if amount == 0:
            options.pop("metadata", None)
        path = f"holds/{segment(hold)}/charge"
        return self._pay(path, amount=amount, reference=reference, keep=keep or None, **options)

    def release_hold(self, hold: str, *, reference: str, deadline: float | None = None) -> C:
        """Ends a hold without a payment."""
        return self._change(f"holds/{segment(hold)}/release", deadline, reference=reference)

    def open_account(
        self, account: str, *, reference: str, expires: datetime | None = None, **options: Unpack[ChangeOptions]
    ) -> C:
        """Opens an empty account. `expires` needs an expiry rule for the account, and the permission `schedule`."""
        expires_ms = milliseconds(expires)
        return self._change("accounts", account=account, reference=reference, expires_ms=expires_ms, **options)

    def freeze(self, account: str, *, reference: str, **options: Unpack[ChangeOptions]) -> C:
        """Stops payments out of an account."""
        return self._change(f"accounts/{segment(account)}/state", state="frozen", reference=reference, **options)

    def unfreeze(self, account: str, *, reference: str, **options: Unpack[ChangeOptions]) -> C:
        """Reopens a frozen or closed account."""
        return self._change(f"accounts/{segment(account)}/state", state="open", reference=reference, **options)

    def replace_card(self, card: str, new_card: str, *, reference: str, **options: Unpack[ChangeOptions]) -> C:
        """Freezes a lost card, and moves its funds and later refunds to `new_card`, which must be open."""
        return self._change(f"accounts/{segment(card)}/replace", to=new_card, reference=reference, **options)

    def set_refill(
        self,
        account: str,
        amount: int,
        *,
        source: str,
        every: Literal["day", "week", "month", "year"],
        reference: str,
        start: datetime | None = None,
        next: datetime | None = None,
        zone: str | None = None,
        up_to: bool | None = None,
        **options: Unpack[ChangeOptions],
    ) -> C:
        """Tops an account up to `amount` in each period, of which one begins at `start`.

        A new refill is paid at once, and a changed one in the next period, unless `next` sets that time. A change
        keeps the `start`, `zone` and `up_to` that it omits.

        Pass `zone`, such as "Europe/Berlin", because the time zones of `start` and `next` are not sent. Without it, a
        new refill follows the calendar of UTC, in which 1 March in Berlin begins on the last day of February. A
        monthly or yearly plan raises `ValueError` if its date would change in that way.
        """
        if zone is None and every in ("month", "year"):
            check_date_in_utc("start", start)
            check_date_in_utc("next", next)

        path = f"accounts/{segment(account)}/refill"
        terms: Json = {"every": every, "start_ms": milliseconds(start), "next_ms": milliseconds(next), "zone": zone}
        return self._change(path, total=amount, from_=source, up_to=up_to, reference=reference, **terms, **options)

    def stop_refill(self, account: str, *, reference: str, **options: Unpack[ChangeOptions]) -> C:
        """Ends the refills of an account, which keeps its funds."""
        return self._change(f"accounts/{segment(account)}/refill", stop=True, reference=reference, **options)


class _Prepare(Operations[Request, Request]):
    def _submit(self, request: Request, deadline: float | None) -> Request:
        if deadline is not None:
            raise TypeError("A prepared request has no deadline. Pass the deadline to `send` or `batch`.")
        return request


prepare = _Prepare()
"""Has the same methods as a client, but returns each `Request` instead of sending it. See `send` and `batch`."""
