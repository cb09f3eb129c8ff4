"""The time that a site gets for an order (`within_ms`), and the time that the client waits for each attempt.

A site enforces the earliest limit among all attempts with one id. So an attempt that may pay has the limit of a client
with one address, even if its own timeout is shorter. That timeout only moves the call to the next address.
"""

from ._config import Deadline

# Seconds after its limit at which a node may still answer.
GRACE = 5.0


class Limits:
    def __init__(self, deadline: Deadline, timeout: float) -> None:
        self._deadline = deadline
        self.full_timeout = min(timeout, deadline.seconds)
        """The timeout of a client with one address."""
        self._left_at_verdict: float | None = None

    def limit(self, timeout: float) -> float:
        """Returns a limit that ends before the timeout, so that a slow payment is refused and not left unknown."""
        return max(min(timeout * 2 / 3, self._deadline.left() * 0.9, 60), 0.5)

    def begin_payment(self) -> float:
        """Returns the limit of an attempt that may pay."""
        limit = self.limit(self.full_timeout)
        left = self._deadline.left()
        if self._left_at_verdict is None or self._left_at_verdict > left:
            self._left_at_verdict = left - limit
        return limit

    def stretch(self, timeout: float) -> float:
        """Extends a timeout that would end just as the site decides.

        The next attempt would get a remembered refusal, which does not tell a lack of funds from a stall.
        """
        if self._left_at_verdict is None:
            return timeout
        due = self._deadline.left() - self._left_at_verdict
        margin = self.full_timeout / 12
        return min(due + margin, self.full_timeout) if abs(due - timeout) < margin else timeout
