"""What a request asks for, and whether an outcome belongs to it."""

import json
import re
from dataclasses import dataclass
from urllib.parse import unquote

from ._ids import canonical
from ._models import Json, account_of
from ._operations import CHARGE_ROUTE

ROUTES_TO_GIVE_UP = re.compile(r"transfers|refunds|holds|holds/[^/]+/(charge|replace)")


@dataclass(frozen=True)
class Intent:
    """A single request or a row of a batch. `route` is the path of the single request, without its query."""

    route: str
    body: Json

    def key(self) -> str:
        """Returns a text that is the same for all requests that can share an id."""
        fields = without_texts(self.body)
        if CHARGE_ROUTE.fullmatch(self.route):
            fields.pop("from_hold", None)
        return json.dumps([self.route, fields], sort_keys=True)

    def name(self) -> str:
        """Returns the kind, the payers and the reference, which the attempts of an order have in common."""
        payers = sorted(name.strip() for name in names_in(self.body.get("from")))
        return json.dumps([self.route, payers, self.body.get("reference") or self.key()])

    def is_payment(self) -> bool:
        return self.route in ("transfers", "refunds") or self.route.endswith("/charge")

    def accepts_less(self) -> bool:
        """Returns true if the payers need not have the whole amount. A refund never shrinks for lack of funds."""
        return bool(self.body.get("up_to")) and not (self.body.get("of") or self.body.get("refund_of"))

    def is_release(self) -> bool:
        return self.route.endswith("/release")

    def is_always_decided_by_site(self) -> bool:
        """Returns false if a node can refuse the request after a search, so that no site learns of its id."""
        return self.route in ("transfers", "holds") and "to" in self.body and not self.body.get("open")

    def can_give_up(self) -> bool:
        return bool(ROUTES_TO_GIVE_UP.fullmatch(self.route))

    def misses_home(self, outcome: Json) -> bool:
        """Returns true if a connected node has frozen an account without its home site, which still accepts it."""
        is_frozen = outcome.get("state") == "frozen" and bool(outcome.get("height"))
        account = unquote(self.route.removeprefix("accounts/").partition("/")[0])
        return is_frozen and account.rpartition("@")[2] in (outcome.get("not_heard") or ())

    def is_answered_by(self, outcome: Json, sent_id: str | None) -> bool:
        if sent_id and outcome.get("id", sent_id) == sent_id:
            return True
        # A repeated unfreeze reports `still_frozen` in place of `paid_before`.
        if sent_id and not (outcome.get("paid_before") or outcome.get("still_frozen")):
            return False
        return self._has_terms_of(outcome)

    def is_made_by(self, found: Json, sale: Json) -> bool:
        """Returns true if a payment or hold with the same reference is the one that this request would make.

        `sale` is the payment that `found` refunds, or else `found` itself.
        """
        if of := self.body.get("of") or self.body.get("refund_of"):
            is_same_kind = "refund_of" in found and (canonical(of) == sale["id"] or of.strip() == sale.get("reference"))
        else:
            is_same_kind = "refund_of" not in found and ("from_hold" in found or not self.route.endswith("/charge"))

        # In a refund with `of`, `from` names the payers of the sale. A till may leave out their site.
        payer = account_of(sale if "of" in self.body else found, "from")
        payers = [name.strip() for name in names_in(self.body.get("from"))]
        is_same_payer = not payers or payer in payers or bare_name(payer) in payers
        return is_same_kind and is_same_payer and self._has_terms_of(found)

    def may_be_decided_at(self, site: str) -> bool:
        """Returns false if the request names its payers, and the site is the home of none of them."""
        homes = [name.strip().rpartition("@")[2] for name in names_in(self.body.get("from"))]
        return site in (*homes, self.body.get("at")) or not homes or "of" in self.body

    def _has_terms_of(self, outcome: Json) -> bool:
        body = self.body
        kind, subject, *_ = *map(unquote, self.route.split("/")), ""
        account = outcome.get("account") or outcome.get("open")
        if kind == "accounts" or account:
            return bare_name(account) == bare_name(subject or body.get("account")) if account else "to" not in outcome
        if kind == "holds" and subject and outcome.get("from_hold", canonical(subject)) != canonical(subject):
            return False

        is_exact = body.get("amount") and not body.get("up_to") and "of" not in body
        if is_exact and outcome.get("amount") and int(body["amount"]) != outcome["amount"]:
            return False
        sides = [side for side in ("from", "to") if outcome.get(side)] if "from" in body and "to" in body else []
        return all(bare_name(outcome[side]) in map(bare_name, names_in(body[side])) for side in sides)


def without_texts(body: Json) -> Json:
    """Returns the fields that a site compares. A retry with other metadata or another note must keep the first id."""
    return {name: value for name, value in body.items() if name not in ("metadata", "note")}


def bare_name(account: object) -> str:
    """Returns the name of an account or of one of its site balances, without any site."""
    return str(account).strip().partition("@")[0].partition("..")[0].rstrip(".")


def names_in(accounts: object) -> list[str]:
    """Returns the accounts in a field, which has a list, or names with commas."""
    if isinstance(accounts, list):
        return [str(account) for account in accounts]
    return [] if accounts is None else str(accounts).split(",")
