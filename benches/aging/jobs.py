"""The jobs that benches/age measures, in steps that can run alone."""
import json
import re
import secrets
import shutil
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from urllib.parse import urlencode

from .bank import OPENING, SHOP, Bank, new_uuid
from .meter import MB, figure_of

DAY_MS = 86_400_000
BROWSER_CONNECTIONS = 6
SALES = f"sales@{SHOP}"
CASH = f"cash@{SHOP}"
FLOAT = f"float@{SHOP}"


def day_of(ms: int) -> str:
    return time.strftime("%Y-%m-%d", time.gmtime(ms / 1000))


def period(bank: Bank, days: int) -> str:
    """Returns the query for so many days, up to the last day of the history."""
    end_ms = (bank.facts["end_ms"] // DAY_MS + 1) * DAY_MS
    return f"from_ms={end_ms - days * DAY_MS}&to_ms={end_ms}"


def unknown_id(bank: Bank) -> str:
    """Returns an id that no payment has, from the first day of the history."""
    return f"{bank.facts['first_id'][:16]}{new_uuid()[-10:].upper()}"


def new_id() -> str:
    bits = int(time.time() * 1000) << 80 | secrets.randbits(80)
    return "".join("0123456789ABCDEFGHJKMNPQRSTVWXYZ"[bits >> shift & 31] for shift in range(125, -1, -5))


def new_card() -> str:
    return f"card-{new_uuid()}@{SHOP}"


def field(text: str, name: str) -> str:
    return str(json.loads(text).get(name))


def new_box(bank: Bank) -> None:
    """Gives the shop an empty store, which fetches the history. An earlier store is then searched for lost sales."""
    old = bank.directory / "old"
    bank.stop("shop", kills=True)
    if "card" in bank.facts and not bank.facts["redis"]:
        (bank.directory / "shop").rename(old)
    bank.lose_store("shop")
    card = new_card()
    order = {"from": "cash", "to": card, "amount": 1_000_000, "open": True, "reference": new_uuid()}

    def sells_card() -> bool:
        # Release 0.7.0 may wait for a further block before its index has the last one.
        bank.send("hq", "POST", "/v1/transfers", {"from": "hq", "to": "breakage@hq", "amount": 1, "id": new_id()})
        return bank.send("shop", "POST", "/v1/transfers?within_ms=2000", order)[0] == 200

    with bank.meter.job("shop: a new box, until a sale"):
        bank.start("shop")
        bank.wait_until(lambda: bank.send("hq", "POST", f"/v1/members/{SHOP}/replace")[0] == 200)
        bank.wait_until(sells_card)
    bank.measured.add(f"POST /v1/members/{SHOP}/replace")
    bank.facts["card"] = card
    bank.save_facts()
    if old.exists():
        bank.command("members lost --store redb:old")
        shutil.rmtree(old)


def need_shop(bank: Bank) -> None:
    if "card" not in bank.facts:
        new_box(bank)
    elif "shop" not in bank.meter.nodes:
        bank.start("shop")
        bank.wait_until(bank.sells)


def starts(bank: Bank) -> None:
    need_shop(bank)
    with bank.meter.job("until both nodes have the ranges of all ids"):
        bank.wait_for_id_ranges()
    with bank.meter.job("ten idle seconds") as job:
        time.sleep(10)
        job.note = f"the shop then has {figure_of(bank.meter.nodes['shop'].pid, 'status', 'VmRSS') * 1024 / MB:.0f} MB"
    bank.stop("shop", kills=True)
    bank.forget_cached_files("shop")
    with bank.meter.job("shop: start after a power cut, until a sale") as job:
        bank.start("shop")
        bank.wait_until(bank.sells)
        job.note = f"{figure_of(bank.meter.nodes['shop'].pid, 'io', 'read_bytes') / MB:.0f} MB from the disk"
    bank.stop("shop", kills=True)
    with bank.meter.job("shop: start after a kill, until a sale"):
        bank.start("shop")
        bank.wait_until(bank.sells)
    for which in ("first", "second"):
        with bank.meter.job(f"shop: {which} search for an unknown id") as job:
            bank.ask(job, "shop", f"GET /v1/transfers/{unknown_id(bank)}")
    bank.stop("hq", kills=True)
    with bank.meter.job("hq: start after a kill, until a sale is settled"):
        bank.start("hq")
        bank.wait_until(lambda: bank.send("shop", "POST", "/v1/transfers?wait=settled", bank.sale())[1].get("height"))
    with bank.meter.job("100 sales, each in a block") as job:
        for _ in range(100):
            bank.ask(job, "shop", "POST /v1/transfers?wait=settled", bank.sale())


def reading_commands(bank: Bank) -> None:
    need_shop(bank)
    facts = bank.facts
    today = day_of(facts["end_ms"])
    day = f"--from {today} --to {today}"
    month = f"--from {day_of(facts['end_ms'] - 29 * DAY_MS)} --to {today}"
    first = day_of(facts["end_ms"] - (facts["days"] - 1) * DAY_MS)
    for line in [
        "status", "members", "unit", "expiry", "log hq", f"balance {facts['first_card']}", f"balance {SALES} --at {first}",
        f"holds {SALES}", f"debts {FLOAT}", "accounts --limit 100", f"accounts --contains {new_uuid()}",
        "accounts --state frozen", "accounts --csv", "payments --limit 100", f"payments {day} --csv",
        f"payments --from {first} --to {first} --limit 100", f"payments --account {facts['first_card']}",
        f"payments {month} --payee {SALES}", f"payments {day} --note nothing", f"statement {facts['first_card']}",
        f"statement {SALES} {day}", f"statement breakage@hq {day}", f"report {day} --by site", f"report {day} --contains sales",
        f"report {month} --by site", f"report --from {first} --to {first} --by site", f"report {day}",
        f"report {month} --by site --contains card-", f"clearing {month} --contains card-", f"journal {month}",
        f"journal {month} --format hledger", f"journal {month} --format beancount", f"journal {month} --summary",
        f"find --reference {facts['first_reference']}", f"outcome {facts['first_id']}",
        f"chain --from {facts['blocks'] // 2} --to {facts['blocks'] // 2 + 100}",
        f"follow --from {facts['blocks'] // 2} --count 100", f"follow --payments --from {facts['blocks'] // 2} --count 100",
    ]:
        bank.command(line)
    bank.command(f"outcome {unknown_id(bank)}", expected=4)
    bank.command(f"find --reference {new_uuid()}", expected=4)
    # Shops that are off may count as a problem.
    bank.command("doctor", expected=1)


def writing_commands(bank: Bank) -> None:
    need_shop(bank)
    card, successor, plan = new_card(), new_card(), f"plan-{new_uuid()}@hq"
    reference = new_uuid()
    tomorrow = day_of(int(time.time() * 1000) + DAY_MS)
    (bank.directory / "sales.csv").write_text(f"from,to,amount\n{card},{SALES},1\n")
    (bank.directory / "calls.jsonl").unlink(missing_ok=True)
    for line in [
        f"open {card}", f"open {successor}", f"open {plan}", f"transfer {CASH} {card} 5000 --reference {new_uuid()}",
        f"transfer {card} {SALES} 10 --reference {reference} --wait settled", f"refund {reference} 1 --reference {new_uuid()}",
        f"transfer {card} breakage@hq 10 --at hq --reference {new_uuid()}", "run sales.csv --no-reference --history calls.jsonl",
        f"expire {card} --on {tomorrow}", f"refill {plan} --to 100 --from hq --every month",
    ]:
        bank.command(line)
    bank.command(f"cancel {new_id()} {card} --at {SHOP}", expected=1)
    hold = f"hold {card} {SALES} 100 --until {tomorrow} --output json"
    adjusted = bank.command(f"adjust {field(bank.command(hold), 'id')} 150 --output json")
    bank.command(f"charge {field(adjusted, 'id')} 80")
    bank.command(f"release {field(bank.must(hold), 'id')}")
    for line in [
        f"freeze {card}", f"reopen {card}", f"replace {card} {successor}", f"close {card}", "settle", "upgrade",
        f"supply {higher_total()} --at hq", f"invite keys {SHOP} --advance 2000",
    ]:
        bank.command(line)


def drain(bank: Bank) -> None:
    """Moves the money of all cards of the shop. It comes late, because the reports of that day have all of them."""
    need_shop(bank)
    bank.command(f"drain {SHOP}")
    # A drained shop takes no money until it restarts.
    bank.stop("shop")


def higher_total() -> int:
    return OPENING + int(time.time() * 1000)


def reading_routes(bank: Bank) -> None:
    need_shop(bank)
    facts = bank.facts
    middle = facts["blocks"] // 2
    day = period(bank, 1)
    for path in [
        "/livez", "/metrics", "/openapi.json", "/readyz", "/readyz/caught-up", "/readyz/caught-up-or-alone", "/v1/status",
        "/v1/members", "/v1/rights", "/v1/expiry", "/v1/nodes/hq/log", "/v1/nodes/hq/messages", "/v1/accounts",
        "/v1/accounts.csv?prefix=sales", f"/v1/accounts?expires_before_ms={facts['end_ms'] + DAY_MS}",
        f"/v1/accounts/{facts['first_card']}", f"/v1/accounts/{FLOAT}/debts", f"/v1/accounts/{SALES}/entries",
        f"/v1/accounts/{SALES}/holds", f"/v1/accounts/{SALES}/statement", f"/v1/accounts/{SALES}/events?after=0",
        f"/v1/blocks?from={middle}", f"/v1/blocks/{middle}", f"/v1/events?after={middle}", "/v1/payments",
        f"/v1/payments?reference={facts['first_reference']}", f"/v1/payments.csv?{day}", f"/v1/report?{day}&by=site",
        f"/v1/report.csv?{day}&moved=true", f"/v1/transfers?reference={facts['first_reference']}",
        f"/v1/transfers/{facts['first_id']}", f"/v1/turnover?{period(bank, facts['days'])}&by=day",
        f"/v1/journal?{day}&summary=true",
    ]:
        bank.request(f"GET {path}")
    bank.request("GET /metrics", node="shop")


def writing_routes(bank: Bank) -> None:
    need_shop(bank)
    card, successor, plan = new_card(), new_card(), f"plan-{new_uuid()}@hq"
    tomorrow_ms = int(time.time() * 1000) + DAY_MS
    for account in (card, successor, plan):
        bank.request("POST /v1/accounts", {"account": account})
    bank.request("POST /v1/transfers", {"from": "cash", "to": card, "amount": 5000, "reference": new_uuid()}, node="shop")
    bank.request("POST /v1/batches", {"transfers": [bank.sale() for _ in range(100)]}, node="shop")
    bank.request("POST /v1/refunds", {"of": bank.facts["first_reference"], "amount": 1, "reference": new_uuid()}, node="shop")
    bank.request(f"POST /v1/transfers/{new_id()}/cancel", {"from": card, "at": SHOP})
    hold = {"from": card, "to": SALES, "amount": 100, "until_ms": tomorrow_ms}
    held = bank.request("POST /v1/holds", hold | {"id": new_id()})
    adjusted = bank.request(f"POST /v1/holds/{held.get('id')}/replace", {"amount": 150})
    bank.request(f"POST /v1/holds/{adjusted.get('id')}/charge", {"amount": 80})
    _, second = bank.send("hq", "POST", "/v1/holds", hold | {"id": new_id()})
    bank.request(f"POST /v1/holds/{second.get('id')}/release", {})
    bank.request(f"POST /v1/accounts/{card}/expiry", {"expires_ms": tomorrow_ms})
    bank.request(f"POST /v1/accounts/{plan}/refill", {"total": 100, "from": "hq", "every": "month"})
    bank.request(f"POST /v1/accounts/{card}/state", {"state": "frozen"})
    bank.request(f"POST /v1/accounts/{card}/replace", {"to": successor})
    bank.request("POST /v1/expiry", {"accounts": "gift-*", "rest_to": "breakage@hq", "after": "3y"})
    bank.request("POST /v1/supply", {"total": higher_total(), "account": "hq"})
    bank.request("POST /v1/members/voters", {"voters": ["hq"]})
    bank.request("POST /v1/settlements")
    bank.request("POST /v1/upgrade")


def page(bank: Bank) -> None:
    """Sends the requests with which each tab of the page is drawn, at head office and at the till."""
    need_shop(bank)
    day = f"{period(bank, 1)}&unsettled=true"
    month = f"{period(bank, 31)}&unsettled=true"
    floats = ["/v1/status", "/v1/accounts?prefix=float&count=1000"]
    for node, chosen in (("hq", ""), ("shop", f"&account={SALES}")):
        shops = [f"shop{number:03}" for number in range(bank.facts["shops"])] if node == "hq" else [SHOP]
        debts = [f"/v1/accounts/float@{shop}/debts?count=1&within_ms=4000" for shop in shops]
        pictures = [f"/v1/turnover?{day}&by=hour{chosen}", f"/v1/turnover?{month}&by=day{chosen}"]
        tabs = {
            "Today": ["/", "/v1/rights", "/page/site.json", floats[1], f"/v1/payments?{day}&count=9{chosen}", *pictures],
            "Accounts": ["/v1/accounts?count=25"],
            "Accounts, search": ["/v1/accounts?" + urlencode({"contains": bank.facts["card"][5:41], "count": 25})],
            "an account": [f"/v1/accounts/{SALES}", f"/v1/accounts/{SALES}/statement?count=25&unsettled=true", f"/v1/accounts/{SALES}/holds"],
            "Payments": ["/v1/payments?count=26&unsettled=true"],
            "a payment": [f"/v1/transfers?reference={bank.facts['first_reference']}"],
            "Shops": ["/v1/status", f"/v1/turnover?{day}&by=site&name=sales"],
            "Report": [f"/v1/report?{day}&moved=true", *pictures],
            "Advances": [*floats, *debts],
        }
        for tab, paths in tabs.items():
            with bank.meter.job(f"{node}: the page, {tab}") as job, ThreadPoolExecutor(BROWSER_CONNECTIONS) as browser:
                list(browser.map(partial(bank.ask, job, node), [f"GET {path}" for path in paths]))


def backups(bank: Bank) -> None:
    need_shop(bank)
    for name in ("bank.jsonl", "restored.jsonl", "genesis.toml"):
        (bank.directory / name).unlink(missing_ok=True)
    bank.command("verify --quick")
    bank.command("export bank.jsonl")
    bank.command("restore bank.jsonl --continue --voters hq --out restored.jsonl")


def audits(bank: Bank) -> None:
    """Measures the other commands that read the whole history."""
    need_shop(bank)
    bank.command("verify")
    if not (bank.directory / "bank.jsonl").exists():
        bank.command("export bank.jsonl")
    bank.command("import bank.jsonl")
    # This command keeps the whole chain in memory.
    if (bank.directory / "calls.jsonl").exists() and bank.facts["blocks"] < 1_000_000:
        bank.command("check-history calls.jsonl")
    (bank.directory / "genesis.toml").unlink(missing_ok=True)
    # A bank of up to 15 nodes begins again with all of them, and needs an odd number.
    spare = "--with spare" if bank.facts["shops"] in range(1, 15, 2) else ""
    bank.command(f"restore bank.jsonl --out genesis.toml --yes {spare}")
    bank.stop("shop")
    bank.command(f"check --store {bank.store('shop')} {bank.archive_flag('shop')}")
    bank.command(f"doctor --store {bank.store('shop')}", expected=1)


def disaster(bank: Bank) -> None:
    """Starts the restored voter with an empty store. The old one is put back afterwards."""
    if not (bank.directory / "restored.jsonl").exists():
        backups(bank)
    bank.stop("shop")
    bank.stop("hq")
    if redis := bank.redis.pop("hq", None):
        redis.terminate()
        redis.wait()
    stores = [path for path in (bank.directory / "hq", bank.directory / "hq-archive") if path.exists()]
    kept = [shutil.move(path, path.with_name(f"kept-{path.name}")) for path in stores]
    try:
        with bank.meter.job("hq: start with --restored, until it is ready"):
            bank.start("hq", origin="--restored restored.jsonl")
            bank.wait_for_voter()
        with bank.meter.job("hq: until its index has the last block"):
            bank.wait_for_index("hq")
    finally:
        bank.lose_store("hq")
        for copy, path in zip(kept, stores):
            shutil.move(copy, path)


def print_unmeasured(bank: Bank) -> None:
    """Names the commands and routes that no step has, so that a new one is noticed."""
    commands = re.findall(r"^  ([a-z][a-z-]+)  ", bank.must("--help"), re.MULTILINE)
    print("commands without a row:", ", ".join(name for name in commands if name not in bank.measured))
    print("routes without a row:", ", ".join(
        route for route in bank.routes
        if not any(re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", route), request) for request in bank.measured)))


def routes(bank: Bank) -> None:
    paths = bank.send("hq", "GET", "/openapi.json")[1]["paths"]
    bank.routes = [f"{method.upper()} {path}" for path, methods in paths.items() for method in methods]
    reading_routes(bank)
    writing_routes(bank)


def commands(bank: Bank) -> None:
    reading_commands(bank)
    writing_commands(bank)


STEPS: dict[str, Callable[[Bank], None]] = {
    "box": new_box, "start": starts, "commands": commands, "routes": routes, "page": page, "backups": backups,
    "audits": audits, "drain": drain, "disaster": disaster,
}
