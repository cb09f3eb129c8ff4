"""Chooses the node for each attempt."""

from collections import deque

from ._config import Config, Node
from ._ids import NodeClock
from ._timers import monotonic

# Seconds for which reads stay at a node that is cut off, after no other node had a better answer.
STAY = 10.0


class Nodes:
    """The nodes of a client, and what its calls have learned about them."""

    def __init__(self, config: Config) -> None:
        self.all = config.nodes
        self.timeout = config.timeout
        self.preferred = self.all[0]
        self.clock = NodeClock()
        self._reads_stay_until: dict[Node, float] = {}

    def keep_reads_at(self, node: Node) -> None:
        self._reads_stay_until[node] = monotonic() + STAY

    def keeps_reads_at(self, node: Node) -> bool:
        return monotonic() < self._reads_stay_until.get(node, 0)


class Route:
    """The nodes that one request tries in turn, beginning with the one that has answered last."""

    def __init__(self, nodes: Nodes, fails_over: bool) -> None:
        self._nodes = nodes
        self._fails_over = fails_over
        self._restart()

    def _restart(self) -> None:
        self._turns = deque(self._nodes.all if self._fails_over else self._nodes.all[:1])
        self._has_begun = False
        self._unasked: set[Node] | None = None

    def __len__(self) -> int:
        return len(self._turns)

    @property
    def node(self) -> Node:
        # The choice is made late, because an earlier request of the same call may just have found a working node.
        if not self._has_begun and (preferred := self._nodes.preferred) in self._turns:
            self._turns.rotate(-self._turns.index(preferred))
        self._has_begun = True
        return self._turns[0]

    def remember(self) -> None:
        """Lets later calls begin with the current node."""
        if self._fails_over:
            self._nodes.preferred = self.node

    def begin_last_round(self) -> None:
        """Gives each other node one more turn. Later calls begin with the current node, unless another is better."""
        if self._unasked is None:
            self._unasked = set(self._turns)
            self.remember()

    def cancel_last_round(self) -> None:
        self._unasked = None

    def is_in_last_round(self) -> bool:
        return self._unasked is not None

    def move_on(self, *, leads_others: bool = False, drops: bool = False) -> bool:
        """Turns to the next node. Returns false, and starts over, if no node is left to ask.

        `leads_others` makes other calls follow, and `drops` leaves the current node out from now on.
        """
        node = self.node
        self._turns.popleft()
        if not drops:
            self._turns.append(node)
        if self._unasked:
            self._unasked.discard(node)

        if not self._turns or self._unasked == set():
            self._restart()
            return False
        if leads_others and self._nodes.preferred is node:
            self.remember()
        return True

    def leave_clock(self) -> None:
        """Makes this call and later ones take their time from the next node that responds."""
        self.remember()
        self._nodes.clock.forget()
        self._has_begun = False
