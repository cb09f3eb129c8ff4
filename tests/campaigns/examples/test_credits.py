"""Tests each feature of examples/credits.py, with a crash at each of its steps."""

import contextlib
import fcntl
import itertools
from dataclasses import replace
from datetime import timedelta

import pytest
from credits import (
    TOP_UP,
    Declined,
    NotDelivered,
    Region,
    TryAgain,
    accounts_of,
    fit,
    limit_of,
    packs_of,
)
from paxbank import Paid, Refused

from ledger import Crash, Ledger, blocks, patiently, unique
from service import Service

PAGE = "reference/credits.md#The example service"
A_YEAR = timedelta(days=366)


@pytest.fixture
def service(ledger, tmp_path):
    return Service(ledger, tmp_path)


def funds(ledger, customer):
    """Returns the bonus, the plan, the packs and the limit."""
    return [ledger.total(account) for account in (*accounts_of(customer), limit_of(customer))]


def refusal_of(region, call):
    with pytest.raises(Declined) as refusal:
        region.reserve(call)
    return refusal.value.code


def with_an_expired_pack(service, count, site="A"):
    """Returns customers who have only an expired pack of 1,000, and a valid one of 500."""
    customers = [service.new_customer(plan=1) for _ in range(count)]
    for customer in customers:
        service.billing.add_pack(customer, 1000, f"old {customer}")

    service.ledger.advance("366d")
    for customer in customers:
        service.billing.add_pack(customer, 500, f"new {customer}")
        assert patiently(lambda name=customer: service.use(name, 1, site)) == "served"
    return customers


def test_the_page_prints_what_it_shows(tmp_path):
    with Ledger(PAGE, tmp_path) as ledger:
        assert ledger.shell("python3 -", stdin=blocks(PAGE, "python")[0]) == blocks(PAGE, "text")[0]


def test_a_call_uses_the_bonus_then_the_plan_then_packs_within_the_limit(ledger, service):
    ann = service.new_customer(limit=1000)
    service.billing.add_pack(ann, 500, unique("order"))
    assert service.use(ann, 150) == "served"
    assert funds(ledger, ann) == [0, 250, 500, 850]

    assert service.use(ann, 751) == "insufficient_funds"
    assert service.use(ann, 750) == "served"
    assert funds(ledger, ann) == [0, 0, 0, 100]

    service.billing.add_pack(ann, 500, unique("order"))
    assert service.use(ann, 101) == "insufficient_funds"
    assert funds(ledger, ann) == [0, 0, 500, 100]


def test_an_abandoned_call_frees_its_holds_and_cannot_be_charged(ledger, service):
    ann = service.new_customer(limit=1000)
    region = Region(ledger.connect("A"))
    reservation = region.reserve(service.new_call(ann, 50))

    ledger.advance("2h")
    with pytest.raises(Declined):
        region.charge(reservation, 50)
    assert funds(ledger, ann) == [100, 300, 0, 1000]


@pytest.mark.parametrize(("estimate", "used", "charged"), [(30, 20, 20), (30, 0, 0), (30, 31, 30), (5000, 20, 0)])
def test_a_call_is_charged_once_after_a_crash_at_any_step(ledger, service, estimate, used, charged):
    ann = service.new_customer(limit=10_000)
    for step in itertools.count():
        call = service.new_call(ann, estimate)

        def serve(bank, call=call):
            with contextlib.suppress(Declined):
                Region(bank).charge(Region(bank).reserve(call), used)

        has_crashed = ledger.crashes_at(step, serve, "A")
        serve(ledger.connect("A"))

        *credits, limit = funds(ledger, ann)
        assert (400 - sum(credits), 10_000 - limit) == (charged * (step + 1),) * 2
        if not has_crashed:
            break
    assert step >= 6


@pytest.mark.parametrize("used", [0, 20])
@pytest.mark.parametrize("declines", [0, 3])
def test_a_call_is_served_after_a_top_up_but_never_after_its_end(ledger, service, declines, used):
    ann = service.new_customer(limit=1000)
    region = Region(ledger.connect("A"))
    call = service.new_call(ann, 500)
    for _ in range(declines):
        assert refusal_of(region, call) == "insufficient_funds"

    # After another charge, the client can no longer tell that the released holds were not charged.
    assert service.use(ann, 10) == "served"
    service.billing.add_pack(ann, 1000, unique("order"))
    reservation = region.reserve(call)
    assert region.reserve(call) == reservation
    region.charge(reservation, used)

    assert [refusal_of(region, call), refusal_of(region, call)] == ["not_held"] * 2
    assert funds(ledger, ann) == [90 - used, 300, 1000, 990 - used]


def test_a_call_is_served_after_its_teams_limit_was_raised(ledger, service):
    ann = service.new_customer(limit=0)
    region = Region(ledger.connect("A"))
    call = service.new_call(ann, 50)
    assert refusal_of(region, call) == "insufficient_funds"

    ledger.shell(f"paxbank transfer limit-pool@A {limit_of(ann)} 60")
    region.charge(region.reserve(call), 50)
    assert funds(ledger, ann) == [50, 300, 0, 10]


def test_a_call_is_charged_although_its_declined_duplicate_releases_the_limit(ledger, service):
    ann = service.new_customer(limit=1000)
    region = Region(ledger.connect("A"))
    call = service.new_call(ann, 500)
    reservations = []

    def overtake(method):
        if method == "release_hold" and not reservations:
            service.billing.add_pack(ann, 100, unique("order"))
            reservations.append(region.reserve(call))

    assert refusal_of(Region(ledger.connect("A", overtake)), call) == "insufficient_funds"
    for _ in range(2):
        region.charge(reservations[0], 450)
    assert funds(ledger, ann) == [0, 0, 50, 550]


def test_an_old_call_is_declined_for_good(ledger, service):
    ann = service.new_customer(limit=1000)
    region = Region(ledger.connect("A"))
    queued, abandoned, declined = (service.new_call(ann, estimate) for estimate in (10, 10, 500))
    region.reserve(abandoned)
    assert refusal_of(region, declined) == "insufficient_funds"

    ledger.advance("2h")
    assert [refusal_of(region, call) for call in (queued, abandoned, declined)] == ["too_late"] * 3
    assert funds(ledger, ann) == [100, 300, 0, 1000]


@pytest.mark.parametrize("name", ["6c0e52d4-91b7-4a3f-b8e2-57d1c9a04f36", "x" * 41, "y" * 200], ids=len)
def test_long_ids_work_with_a_plan_of_0(ledger, service, name):
    billing = service.billing
    billing.sign_up(name, 0)
    billing.add_team(name, 5000)
    for number in 1, 1, 2:
        billing.add_pack(name, 20, f"cs_test_{name:0>57}{number}")

    region = Region(ledger.connect("A"))
    for number in range(2):
        call = replace(service.new_call(name, TOP_UP), id=f"{name}/{name}/{number}")
        assert refusal_of(region, call) == "insufficient_funds"
        assert billing.top_up_if_low(name)
        region.charge(region.reserve(call), TOP_UP)
    assert funds(ledger, name) == [0, 0, 140, 3000]

    month = call.started.year, call.started.month
    assert [line.net for line in billing.invoice(name, *month)] == [2 * TOP_UP]
    assert [line.net for line in billing.invoices(*month)[fit(name)]] == [2 * TOP_UP]


def test_only_names_and_references_that_are_too_long_are_hashed():
    assert limit_of("t" * 35) == f"limit-team-{'t' * 35}@A"
    assert limit_of("t" * 36) == "limit-team-b58a1f1cc6add87bf9b024e867f6bedc@A"
    assert fit("é" * 29, "order ") == "order " + "é" * 29
    assert len(fit("é" * 30, "order ")) == len("order ") + 32


def test_a_sign_up_and_a_purchase_pay_once_after_a_crash_at_any_step(ledger, service):
    for step in itertools.count():

        def join(bank, name=f"new-{step}"):
            billing = service.billing_with(bank)
            billing.sign_up(name, 300)
            billing.add_team(name, 700)
            billing.add_pack(name, 500, name)

        has_crashed = ledger.crashes_at(step, join)
        join(ledger.connect())
        assert funds(ledger, f"new-{step}") == [100, 300, 500, 700]
        if not has_crashed:
            break
    assert step >= 16


def test_a_top_up_is_bought_once_after_a_crash_at_any_step(ledger, service):
    ann = service.new_customer()
    assert not service.billing.top_up_if_low(ann)
    for step in itertools.count():
        assert service.use(ann, service.billing.credits(ann) - 199) == "served"
        has_crashed = ledger.crashes_at(step, lambda bank: service.billing_with(bank).top_up_if_low(ann))
        service.billing.top_up_if_low(ann)

        assert (len(service.cards.charges), service.billing.credits(ann)) == (step + 1, 199 + TOP_UP)
        if not has_crashed:
            break
    assert step >= 10


def test_a_paid_top_up_is_delivered_even_if_the_balance_has_recovered(ledger, service):
    ann = service.new_customer(plan=1)
    service.cards.declines = True
    assert not service.billing.top_up_if_low(ann)
    service.cards.declines = False

    def crash_after_the_card(method):
        if service.cards.charges:
            raise Crash

    with pytest.raises(Crash):
        service.billing_with(ledger.connect(on_step=crash_after_the_card)).top_up_if_low(ann)
    service.billing.add_pack(ann, 500, unique("order"))

    assert service.billing.top_up_if_low(ann)
    assert (len(service.cards.charges), ledger.total(packs_of(ann))) == (1, 500 + TOP_UP)


@pytest.mark.parametrize("command", ["freeze bonus", "freeze plan", "freeze packs", "close packs"])
def test_no_card_is_charged_for_a_frozen_or_closed_customer(ledger, service, command):
    ann = service.new_customer(plan=0)
    ledger.shell(f"paxbank {command}-{ann}@A")
    assert not service.billing.top_up_if_low(ann)
    assert service.cards.charges == []


def test_a_paid_pack_is_reported_until_it_can_be_delivered(ledger, service):
    ann = service.new_customer(plan=0)

    def close_after_the_card(method):
        if service.cards.charges:
            ledger.shell(f"paxbank close {packs_of(ann)} --reference leaving")

    for billing in service.billing_with(ledger.connect(on_step=close_after_the_card)), service.billing:
        with pytest.raises(NotDelivered, match=f"1000 credits .top-up {ann} 1"):
            billing.top_up_if_low(ann)
    with pytest.raises(NotDelivered, match="order 77"):
        service.billing.add_pack(ann, 500, "77")

    # Payments that only look like top-ups must not make the service skip the one that is paid.
    ledger.shell(f"""
        paxbank reopen {packs_of(ann)}
        paxbank transfer A {packs_of(ann)} 1 --reference 'top-up {ann} 1'
        paxbank transfer treasury@A {packs_of(ann)} 1 --reference 'top-up as an apology'
    """)
    assert service.billing.top_up_if_low(ann)
    assert (len(service.cards.charges), ledger.total(packs_of(ann))) == (1, TOP_UP + 2)


def test_an_unreachable_region_delays_the_invoices_but_no_top_up(ledger, service):
    ann = service.new_customer(plan=0)
    assert patiently(lambda: service.use(ann, 10, "B")) == "served"
    ledger.settle()
    now = ledger.now()

    ledger.partition("B")
    assert [service.billing.top_up_if_low(ann) for _ in range(2)] == [True, False]
    with pytest.raises(TryAgain):
        service.billing.invoices(now.year, now.month)

    ledger.heal()
    assert (len(service.cards.charges), ledger.total(packs_of(ann))) == (1, TOP_UP)


def test_a_grant_is_a_pack_from_its_own_date_but_refunds_and_moves_are_not(ledger, service):
    (ann,) = with_an_expired_pack(service, 1, site="B")
    packs = packs_of(ann)
    ledger.advance("200d")
    ledger.shell(f"""
        paxbank transfer {packs} used@A 30 --reference call-{ann}
        paxbank refund call-{ann} --from {packs} --reference refund-{ann}
        paxbank transfer {packs} {packs} 50 --to-at B --wait settled
        paxbank transfer {packs} {packs} 50 --to-at B
        paxbank transfer A {packs} 7
    """)
    # The balance includes this grant before head office can list it.
    assert isinstance(ledger.connect("B").pay("B", packs, 70, reference=f"grant {ann}"), Paid)

    for days, left in (0, 577), (200, 77), (366, 0):
        service.billing.expire_packs(ann, ledger.now() + timedelta(days=days))
        assert ledger.total(packs) == left


def test_packs_expire_once_after_a_crash_at_any_step(ledger, service):
    customers = with_an_expired_pack(service, 13)

    crashes = []
    for step, customer in enumerate(customers):

        def job(bank, customer=customer):
            service.billing_with(bank).expire_packs(customer, ledger.now())

        crashes.append(ledger.crashes_at(step, job))
        job(ledger.connect())
        assert ledger.total(packs_of(customer)) == 500
    assert crashes == [True] * 12 + [False]
    assert ledger.total("aside@A") == 0


def test_the_job_takes_no_valid_or_held_credits_from_concurrent_calls(ledger, service):
    ann, bob, eve = with_an_expired_pack(service, 3)

    for customer, amount, left in (ann, 40, 500), (bob, 1200, 300):
        calls = [amount]

        def call_before_the_group(method, customer=customer, calls=calls):
            if method == "batch" and calls:
                assert service.use(customer, calls.pop()) == "served"

        service.billing_with(ledger.connect(on_step=call_before_the_group)).expire_packs(customer, ledger.now())
        assert ledger.total(packs_of(customer)) == left

    region = Region(ledger.connect("A"))
    reservation = region.reserve(service.new_call(eve, 600))
    service.billing.expire_packs(eve, ledger.now())
    region.charge(reservation, 100)
    assert ledger.total(packs_of(eve)) == 1000
    service.billing.expire_packs(eve, ledger.now())
    assert ledger.total(packs_of(eve)) == 500


def test_the_job_counts_more_packs_than_a_page_or_a_list_of_payers_has(ledger, service):
    (ann,) = with_an_expired_pack(service, 1)
    rows = "".join(f"treasury@A,{packs_of(ann)},1,pack-{number}\n" for number in range(150))
    ledger.shell("paxbank run -", stdin="from,to,amount,reference\n" + rows)

    service.billing.expire_packs(ann, ledger.now())
    assert ledger.total(packs_of(ann)) == 650


def test_purchases_and_the_job_lock_the_customer_for_all_their_requests(ledger, service):
    ann = service.new_customer(plan=1)

    def check_lock(method):
        (path,) = service.locks.glob("*.lock")
        with open(path) as file, pytest.raises(BlockingIOError):
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    billing = service.billing_with(ledger.connect(on_step=check_lock))
    assert billing.top_up_if_low(ann)
    billing.add_pack(ann, 500, unique("order"))
    billing.expire_packs(ann, ledger.now() + A_YEAR)
    assert ledger.total(packs_of(ann)) == 0


def test_only_the_home_node_may_list_the_packs(ledger, service, monkeypatch):
    ann = service.new_customer(plan=1)
    service.billing.add_pack(ann, 50, unique("order"))

    # The demo always lists at A, so the test changes the name in the answer.
    get = ledger.office.get
    monkeypatch.setattr(ledger.office, "get", lambda *request: get(*request) | {"node": "B"})
    with pytest.raises(TryAgain):
        service.billing.expire_packs(ann, ledger.now() + A_YEAR)
    with pytest.raises(TryAgain):
        service.billing.top_up_if_low(ann)
    assert (ledger.total(packs_of(ann)), service.cards.charges) == (50, [])


def test_an_offline_region_uses_only_its_own_share_and_delays_the_job(ledger, service):
    (ann,) = with_an_expired_pack(service, 1, site="B")
    ledger.shell(blocks(PAGE, "sh")[1].replace("c-17", ann))
    ledger.settle()

    ledger.partition("B")
    with pytest.raises(TryAgain):
        service.billing.expire_packs(ann, ledger.now())
    assert service.use(ann, 400, "B") == "served"
    assert service.use(ann, 1, "B") == "cut_off"

    # Unlike a hold, a plain payment gets an advance.
    till = ledger.connect("B")
    assert isinstance(till.pay(packs_of(ann), "used", 20, reference="lent"), Paid)
    assert isinstance(till.pay(packs_of(ann), "used", 1, reference="too much"), Refused)

    ledger.heal()
    ledger.settle()
    service.billing.expire_packs(ann, ledger.now())
    assert 500 - 20 <= ledger.total(packs_of(ann)) <= 500
