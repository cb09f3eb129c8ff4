"""Ids of requests. An id is a ULID, whose time must be close to that of the node."""

import contextlib
import secrets
import time
import uuid
from email.utils import mktime_tz, parsedate_tz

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
    """The node's time, from the `Date` header of its last response, because the till's own clock may be wrong."""

    def __init__(self) -> None:
        # Both are offsets from the monotonic clock.
        self._node = time.time() - time.monotonic()
        self._local: float | None = None

    def is_known(self) -> bool:
        # The monotonic clock stops while a machine sleeps, which shows as a jump of the wall clock.
        return self._local is not None and abs(time.time() - time.monotonic() - self._local) < DRIFT_MAX

    def learn(self, date: str | None) -> None:
        node = local = time.time() - time.monotonic()
        with contextlib.suppress(ValueError, OverflowError):
            if parsed := parsedate_tz(date):
                node = mktime_tz(parsed) - time.monotonic()
        self._node = node
        self._local = local

    def new_id(self, earliest_ms: int = 0) -> str:
        now_ms = int((self._node + time.monotonic()) * 1000)
        return encode(max(now_ms, earliest_ms) << 80 | secrets.randbits(80))
