"""Tests each feature of examples/credits.py, with a crash at each of its steps."""

import contextlib
import fcntl
import itertools
from datetime import timedelta

import pytest
from credits import TOP_UP, Declined, Region, TryAgain, accounts_of, limit_of, packs_of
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


def test_a_finished_call_is_not_served_again(ledger, service):
    ann = service.new_customer()
    region = Region(ledger.connect("A"))
    call = service.new_call(ann, 30)
    region.charge(region.reserve(call), 20)
    with pytest.raises(Declined):
        region.reserve(call)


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


def test_packs_expire_once_after_a_crash_at_any_step(ledger, service):
    customers = with_an_expired_pack(service, 9)

    crashes = []
    for step, customer in enumerate(customers):

        def job(bank, customer=customer):
            service.billing_with(bank).expire_packs(customer, ledger.now())

        crashes.append(ledger.crashes_at(step, job))
        job(ledger.connect())
        assert ledger.total(packs_of(customer)) == 500
    assert crashes == [True] * 8 + [False]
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
