"""Client for the HTTP API of PAXOS-Banking. Start with `Client` or `AsyncClient`."""

from ._client import AsyncClient, Client
from ._config import Settings
from ._errors import AccessError, CertificateError, NextStep, PaxbankError, UnavailableError
from ._lists import AccountFilter, AsyncListing, Listing, Page, PaymentFilter, TotalsFilter
from ._models import Account, Balance, Found, Hold, Pack, Payment, PaymentPart, ReceiptAccount, Totals, TotalsLine
from ._operations import ChangeOptions, Options, PaymentOptions, Request, prepare
from ._results import ChangeResult, Done, Paid, PaymentResult, Refunded, Refused, Unknown
from ._units import Unit

__all__ = [
    "AccessError",
    "Account",
    "AccountFilter",
    "AsyncClient",
    "AsyncListing",
    "Balance",
    "CertificateError",
    "ChangeOptions",
    "ChangeResult",
    "Client",
    "Done",
    "Found",
    "Hold",
    "Listing",
    "NextStep",
    "Options",
    "Pack",
    "Page",
    "Paid",
    "PaxbankError",
    "Payment",
    "PaymentFilter",
    "PaymentOptions",
    "PaymentPart",
    "PaymentResult",
    "ReceiptAccount",
    "Refunded",
    "Refused",
    "Request",
    "Settings",
    "Totals",
    "TotalsFilter",
    "TotalsLine",
    "UnavailableError",
    "Unit",
    "Unknown",
    "prepare",
]
