"""Ids of requests. An id is a ULID, whose time must be close to that of the node."""

import contextlib
import secrets
import time
import uuid
from collections.abc import Mapping
from email.utils import mktime_tz, parsedate_tz

from ._timers import monotonic

DIGITS = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
# Seconds by which the two local clocks may drift apart before the node's time is read again.
DRIFT_MAX = 5


def encode(bits: int) -> str:
    return "".join([DIGITS[bits >> shift & 31] for shift in range(125, -1, -5)])


def canonical(id: str) -> str:
    """Returns a ULID or a UUID in the form in which the node repeats it."""
    with contextlib.suppress(ValueError):
        return encode(uuid.UUID(id).int)
    return id.upper()


class NodeClock:
    """The site's time, from the headers of its last response, because the till's own clock may be wrong."""

    test_clock_moves = 0
    """The number of times that this process has moved the clock of a demo."""

    def __init__(self) -> None:
        # Both are offsets from the monotonic clock.
        self._node = time.time() - monotonic()
        self._local: float | None = None
        self._seen_moves = 0
        self._can_jump = False
        self.test_offset: str | None = None
        """The offset that a demo reports once its clock has been moved."""

    def is_known(self) -> bool:
        # A test clock can jump between any two calls.
        if self._local is None or self._can_jump or self._seen_moves != NodeClock.test_clock_moves:
            return False
        # The monotonic clock stops while a machine sleeps, which shows as a jump of the wall clock.
        return abs(time.time() - monotonic() - self._local) < DRIFT_MAX

    def learn(self, headers: Mapping[str, str]) -> None:
        node = local = time.time()
        # The error page of a proxy has only `Date`.
        with contextlib.suppress(ValueError, OverflowError):
            if site_ms := headers.get("Paxbank-Time"):
                node = int(site_ms) / 1000
            elif date := parsedate_tz(headers.get("Date")):
                node = mktime_tz(date)

        self._node = node - monotonic()
        self._local = local - monotonic()
        self._seen_moves = NodeClock.test_clock_moves
        self.test_offset = headers.get("Paxbank-Clock-Offset")
        self._can_jump = bool(self.test_offset) or "Paxbank-Test-Clock" in headers

    def forget(self) -> None:
        self._local = None

    def now_ms(self) -> int:
        return int((self._node + monotonic()) * 1000)

    def new_id(self, earliest_ms: int = 0) -> str:
        return encode(max(self.now_ms(), earliest_ms) << 80 | secrets.randbits(80))
