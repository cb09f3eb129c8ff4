"""The synchronous and the asyncio client."""

from collections.abc import Coroutine, Sequence
from datetime import datetime
from typing import Any, Self, Unpack, cast

from ._config import Config, Settings
from ._connections import AsyncConnections, Connections
from ._lists import (
    AccountFilter,
    AsyncListing,
    Listing,
    M,
    Pages,
    PaymentFilter,
    TotalsFilter,
    account_pages,
    hold_pages,
    payment_pages,
    payment_query,
)
from ._local import LocalError
from ._models import Account, Balance, Found, Hold, Json, Payment, Totals
from ._operations import Operations, Request, Wait, build_batch
from ._results import ChangeResult, PaymentResult, Result, Unknown
from ._session import Session, Steps, T
from ._units import Unit


class Client(Operations[PaymentResult, ChangeResult]):
    """A client of the node at `url`, or of several that it tries in turn. Threads and forked processes can share it."""

    def __init__(self, url: str | Sequence[str] | None = None, **settings: Unpack[Settings]) -> None:
        config = Config(url, settings)
        self._session = Session(config)
        self._connections = Connections(config)

    def send(self, request: Request, *, id: str | None = None, deadline: float | None = None) -> Result:
        """Sends a request that `prepare` has built, optionally with an `id` from `new_id`."""
        return self._run(self._session.send(request, id, deadline))

    def give_up(self, request: Request, *, id: str | None = None, deadline: float | None = None) -> Result:
        """Ends a payment, hold, charge or refund whose result was `Unknown`, without executing it.

        Returns the approval if an earlier attempt was made, and `Refused` if none was. If another client made that
        attempt, pass its `id`, because only that id stops an attempt that is still on its way, or a call that is still
        running there. Without it, such a call may pay after the refusal.
        """
        return self._run(self._session.send(request, id, deadline, gives_up=True))

    def batch(
        self,
        rows: Sequence[Request],
        *,
        together: bool = False,
        wait: Wait | None = None,
        give_up: bool = False,
        deadline: float | None = None,
    ) -> list[PaymentResult]:
        """Makes payments, charges and refunds that `prepare` has built. With `together`, all are made or none."""
        return self._run(self._session.batch(build_batch(rows, together, wait), deadline, give_up))

    def new_id(self, *, deadline: float | None = None) -> str:
        """Returns an id with the node's time, to store with an order before it is sent."""
        return self._run(self._session.new_id(deadline))

    def now(self, *, deadline: float | None = None) -> datetime:
        """Returns the site's time, which follows the test clock of a demo. Count dates such as `until` from it."""
        return self._run(self._session.now(deadline))

    def balance(self, account: str, *, deadline: float | None = None) -> Balance:
        """Returns the funds of an account at all sites."""
        return self._run(self._session.balance(account, deadline))

    def find(self, reference: str, *, deadline: float | None = None) -> Found:
        """Looks up an order at all sites, whether or not it is settled."""
        return self._run(self._session.find(reference, deadline))

    def unit(self, account: str = "", *, deadline: float | None = None) -> Unit:
        """Returns the unit of an account, or the ledger's main unit, which parses and formats amounts."""
        return self._run(self._session.unit(account, deadline))

    def get(self, path: str, query: Json | None = None, *, deadline: float | None = None) -> Json:
        """Reads any JSON route under `/v1`, such as `status`."""
        return self._run(self._session.get(path, query or {}, deadline))

    def post(self, path: str, body: Json | None = None, *, deadline: float | None = None) -> Json | Unknown:
        """Posts to any route under `/v1`, without repeating a lost request. For an order, use `send` instead."""
        return self._run(self._session.post(path, body, deadline))

    def accounts(self, **conditions: Unpack[AccountFilter]) -> Listing[Account]:
        """Lists settled accounts."""
        return self._list(account_pages(**conditions))

    def payments(self, **conditions: Unpack[PaymentFilter]) -> Listing[Payment]:
        """Lists settled payments in chain order, the last settled first."""
        return self._list(payment_pages(**conditions))

    def totals(
        self, group_by: str | Sequence[str] = (), *, deadline: float | None = None, **conditions: Unpack[TotalsFilter]
    ) -> Totals:
        """Adds up settled payments by up to three metadata keys. Check `incomplete` before you bill."""
        return self._run(self._session.totals(group_by, payment_query(**conditions), deadline))

    def holds(self, account: str, *, page_size: int | None = None, deadline: float | None = None) -> Listing[Hold]:
        """Lists the open holds on an account, and those for which it is the payee."""
        return self._list(hold_pages(account, page_size, deadline))

    def close(self) -> None:
        """Closes the connections of this process. A later call opens new ones."""
        self._connections.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _submit(self, request: Request, deadline: float | None) -> Result:
        return self._run(self._session.send(request, None, deadline))

    def _list(self, pages: Pages[M]) -> Listing[M]:
        return Listing(lambda cursor: self._run(self._session.page(pages, cursor)))

    def _run(self, steps: Steps[T]) -> T:
        try:
            while True:
                self._connections.run(next(steps))
        except StopIteration as end:
            return cast(T, end.value)
        except LocalError as error:
            raise error.original from None
        finally:
            steps.close()


class AsyncClient(Operations[Coroutine[Any, Any, PaymentResult], Coroutine[Any, Any, ChangeResult]]):
    """Like `Client`, for asyncio. Event loops can share it. The outcome of a call that you cancel is unknown."""

    def __init__(self, url: str | Sequence[str] | None = None, **settings: Unpack[Settings]) -> None:
        config = Config(url, settings)
        self._session = Session(config)
        self._connections = AsyncConnections(config)

    async def send(self, request: Request, *, id: str | None = None, deadline: float | None = None) -> Result:
        """Sends a request that `prepare` has built, optionally with an `id` from `new_id`."""
        return await self._run(self._session.send(request, id, deadline))

    async def give_up(self, request: Request, *, id: str | None = None, deadline: float | None = None) -> Result:
        """Ends a payment, hold, charge or refund whose result was `Unknown`, without executing it.

        Returns the approval if an earlier attempt was made, and `Refused` if none was. If another client made that
        attempt, pass its `id`, because only that id stops an attempt that is still on its way, or a call that is still
        running there. Without it, such a call may pay after the refusal.
        """
        return await self._run(self._session.send(request, id, deadline, gives_up=True))

    async def batch(
        self,
        rows: Sequence[Request],
        *,
        together: bool = False,
        wait: Wait | None = None,
        give_up: bool = False,
        deadline: float | None = None,
    ) -> list[PaymentResult]:
        """Makes payments, charges and refunds that `prepare` has built. With `together`, all are made or none."""
        return await self._run(self._session.batch(build_batch(rows, together, wait), deadline, give_up))

    async def new_id(self, *, deadline: float | None = None) -> str:
        """Returns an id with the node's time, to store with an order before it is sent."""
        return await self._run(self._session.new_id(deadline))

    async def now(self, *, deadline: float | None = None) -> datetime:
        """Returns the site's time, which follows the test clock of a demo. Count dates such as `until` from it."""
        return await self._run(self._session.now(deadline))

    async def balance(self, account: str, *, deadline: float | None = None) -> Balance:
        """Returns the funds of an account at all sites."""
        return await self._run(self._session.balance(account, deadline))

    async def find(self, reference: str, *, deadline: float | None = None) -> Found:
        """Looks up an order at all sites, whether or not it is settled."""
        return await self._run(self._session.find(reference, deadline))

    async def unit(self, account: str = "", *, deadline: float | None = None) -> Unit:
        """Returns the unit of an account, or the ledger's main unit, which parses and formats amounts."""
        return await self._run(self._session.unit(account, deadline))

    async def get(self, path: str, query: Json | None = None, *, deadline: float | None = None) -> Json:
        """Reads any JSON route under `/v1`, such as `status`."""
        return await self._run(self._session.get(path, query or {}, deadline))

    async def post(self, path: str, body: Json | None = None, *, deadline: float | None = None) -> Json | Unknown:
        """Posts to any route under `/v1`, without repeating a lost request. For an order, use `send` instead."""
        return await self._run(self._session.post(path, body, deadline))

    def accounts(self, **conditions: Unpack[AccountFilter]) -> AsyncListing[Account]:
        """Lists settled accounts."""
        return self._list(account_pages(**conditions))

    def payments(self, **conditions: Unpack[PaymentFilter]) -> AsyncListing[Payment]:
        """Lists settled payments in chain order, the last settled first."""
        return self._list(payment_pages(**conditions))

    async def totals(
        self, group_by: str | Sequence[str] = (), *, deadline: float | None = None, **conditions: Unpack[TotalsFilter]
    ) -> Totals:
        """Adds up settled payments by up to three metadata keys. Check `incomplete` before you bill."""
        return await self._run(self._session.totals(group_by, payment_query(**conditions), deadline))

    def holds(self, account: str, *, page_size: int | None = None, deadline: float | None = None) -> AsyncListing[Hold]:
        """Lists the open holds on an account, and those for which it is the payee."""
        return self._list(hold_pages(account, page_size, deadline))

    async def aclose(self) -> None:
        """Closes the connections of this event loop. A later call opens new ones."""
        await self._connections.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _submit(self, request: Request, deadline: float | None) -> Result:
        return await self._run(self._session.send(request, None, deadline))

    def _list(self, pages: Pages[M]) -> AsyncListing[M]:
        return AsyncListing(lambda cursor: self._run(self._session.page(pages, cursor)))

    async def _run(self, steps: Steps[T]) -> T:
        try:
            while True:
                await self._connections.run(next(steps))
        except StopIteration as end:
            return cast(T, end.value)
        except LocalError as error:
            raise error.original from None
        finally:
            steps.close()
