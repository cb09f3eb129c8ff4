"""Makes the calls of scenarios.yaml with the Python client: `driver.py sync` or `driver.py asyncio`.

Reads one call per line, and prints one result per line.
"""

import asyncio
import dataclasses
import inspect
import json
import sys
from datetime import datetime
from typing import Any

import paxbank


def revive(fields: dict[str, Any]) -> dict[str, Any]:
    """An amount arrives as digits in a string, and a time in ISO 8601."""
    if isinstance(fields.get("amount"), str):
        fields["amount"] = int(fields["amount"])
    for name in fields.keys() & {"until", "expires", "since", "before"}:
        fields[name] = datetime.fromisoformat(fields[name])
    return fields


def plain(record: Any) -> dict[str, Any]:
    names = [field.name for field in dataclasses.fields(record)]
    fields = {name.removesuffix("_"): getattr(record, name) for name in names}
    return {"status": type(record).__name__.lower(), **fields}


def prepared(row: dict[str, Any]) -> Any:
    [(method, args)] = row.items()
    return getattr(paxbank.prepare, method)(**args)


def reformat(unit: paxbank.Unit, text: str) -> str | None:
    try:
        return unit.format(unit.parse(text))
    except ValueError:
        return None


async def call(client: Any, name: str, args: dict[str, Any]) -> Any:
    if name == "gather":
        return await asyncio.gather(*(call(client, *next(iter(row.items()))) for row in args["rows"]))
    if name == "amounts":
        unit = paxbank.Unit(*args["unit"]) if "unit" in args else await call(client, "unit", {})
        return [reformat(unit, text) for text in args["texts"]]
    if name in ("send", "give_up"):
        args = {"request": prepared(args)}
    if name == "batch":
        args["rows"] = [prepared(row) for row in args["rows"]]

    cursor = args.pop("page", None)
    method = getattr(client, name)
    result = await asyncio.to_thread(method, **args) if isinstance(client, paxbank.Client) else method(**args)
    if cursor is not None:
        result = result.page(cursor)
    if isinstance(result, paxbank.Listing):
        return {"items": list(result), "incomplete": result.incomplete}
    if isinstance(result, paxbank.AsyncListing):
        return {"items": [item async for item in result], "incomplete": result.incomplete}
    result = await result if inspect.isawaitable(result) else result
    return {"id": result} if name == "new_id" else result


async def main() -> None:
    client_class = paxbank.AsyncClient if sys.argv[1] == "asyncio" else paxbank.Client
    clients = {}
    for line in sys.stdin:
        order = json.loads(line, object_hook=revive)
        key = json.dumps(order["settings"])
        try:
            if key not in clients:
                clients[key] = client_class(**order["settings"])
            result = await call(clients[key], order["name"], order["args"])
        except paxbank.PaxbankError as error:
            result = {"raised": type(error).__name__, "code": error.code, "message": error.message}
            result["next_step"] = error.next_step
        except (TypeError, ValueError) as error:
            result = {"raised": "invalid", "message": str(error)}
        print(json.dumps(result, default=plain), flush=True)


asyncio.run(main())
