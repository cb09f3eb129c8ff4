"""Prints the result of a campaign, and makes sure that it did not pass merely because nothing was paid."""

from collections import Counter
from collections.abc import Iterator

from judge import Violation
from orders import Order, Refused

EXAMPLES_OF_A_KIND = 5
SITUATIONS = (
    "payment", "hold", "charge", "refund", "void", "several payers", "group", "double click", "new card",
    "insufficient_funds",
)  # fmt: skip


def report(orders: list[Order], violations: list[Violation], faults: Counter[str], seconds: float) -> bool:
    """Returns true if the campaign has passed."""
    approved = Counter(name for order in orders if order.is_approved for name in situations_of(order))
    refused = Counter(order.told.code for order in orders if isinstance(order.told, Refused))
    print_counts("faults", faults)
    print_counts("orders by client", Counter(order.till for order in orders))
    print_counts("approved", approved)
    print_counts("refused", refused)
    print_counts("given up", Counter(type(order.told).__name__.lower() for order in orders if order.was_given_up))

    kinds: Counter[str] = Counter()
    for violation in violations:
        kinds[violation.what] += 1
        if kinds[violation.what] <= EXAMPLES_OF_A_KIND:
            print(f"\n{violation.what}: {violation.order}", *violation.entries, sep="\n    ")
    print_counts("violations", kinds)
    print_counts("violations by client", Counter(violation.order.till for violation in violations if violation.order))

    gaps = missing_situations(orders)
    for name in gaps:
        print(f"orders: the campaign has not met this situation: {name}")

    answers = sum(attempt.answer is not None for order in orders for attempt in order.attempts)
    print(f"orders: {len(violations)} violations in {len(orders)} orders with {answers} answers, {seconds:.0f} s")
    return not violations and not gaps


def missing_situations(orders: list[Order]) -> set[str]:
    """Each kind of order and of client must have had an approval, and some card must have been empty."""
    met = {name for order in orders if order.is_approved for name in situations_of(order)}
    met |= {order.told.code for order in orders if isinstance(order.told, Refused)}
    return {*SITUATIONS, *(order.till for order in orders)} - met


def situations_of(order: Order) -> Iterator[str]:
    yield order.till
    yield "void" if order.amount is None else order.kind
    if len(order.payers) > 1:
        yield "several payers"
    if order.group:
        yield "group"
    if order.was_double_click:
        yield "double click"
    if order.was_retried_with_new_card:
        yield "new card"


def print_counts(title: str, counts: Counter[str]) -> None:
    if counts:
        print(f"{title}: " + "; ".join(f"{name} {count}" for name, count in counts.most_common()))
