"""Tests each feature of examples/credits.py, with a crash at each of its steps."""

import contextlib
import itertools
from dataclasses import replace
from datetime import timedelta

import pytest
from credits import TOP_UP, Billing, Declined, NotDelivered, TryAgain, fit
from paxbank import Paid

from ledger import Crash, blocks, patiently, unique
from service import GUIDE, Service, accounts_of, limit_of, packs_of

PAGE = GUIDE


@pytest.fixture
def service(ledger):
    return Service(ledger)


def funds(ledger, customer):
    """Returns the bonus, the plan, the packs and the limit."""
    return [ledger.total(account) for account in (*accounts_of(customer), limit_of(customer))]


def refusal_of(region, call):
    with pytest.raises(Declined) as refusal:
        region.reserve(call)
    return refusal.value.code


def with_two_packs(service, site="A"):
    """Returns a customer who has only a pack of 1,000 that is swept within 10 days, and a new one of 500."""
    customer = service.new_customer(plan=0)
    service.add_pack(customer, 1001, f"old {customer}")

    service.ledger.advance("360d")
    service.add_pack(customer, 500, f"new {customer}")
    assert patiently(lambda: service.use(customer, 1, site)) == "served"
    return customer


def test_a_call_uses_the_bonus_then_the_plan_then_packs_within_the_limit(ledger, service):
    ann = service.new_customer(limit=1000)
    service.add_pack(ann, 500, unique("order"))
    assert service.use(ann, 150) == "served"
    assert funds(ledger, ann) == [0, 250, 500, 850]

    assert service.use(ann, 751) == "insufficient_funds"
    assert service.use(ann, 750) == "served"
    assert funds(ledger, ann) == [0, 0, 0, 100]

    service.add_pack(ann, 500, unique("order"))
    assert service.use(ann, 101) == "insufficient_funds"
    assert funds(ledger, ann) == [0, 0, 500, 100]


def test_an_abandoned_call_frees_its_holds_and_cannot_be_charged(ledger, service):
    ann = service.new_customer(limit=1000)
    region = service.region(ledger.connect("A"))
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
                service.region(bank).charge(service.region(bank).reserve(call), used)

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
    region = service.region(ledger.connect("A"))
    call = service.new_call(ann, 500)
    for _ in range(declines):
        assert refusal_of(region, call) == "insufficient_funds"

    # After another charge, the client can no longer tell that the released holds were not charged.
    assert service.use(ann, 10) == "served"
    service.add_pack(ann, 1000, unique("order"))
    reservation = region.reserve(call)
    assert region.reserve(call) == reservation
    region.charge(reservation, used)

    assert [refusal_of(region, call), refusal_of(region, call)] == ["not_held"] * 2
    assert funds(ledger, ann) == [90 - used, 300, 1000, 990 - used]


def test_a_call_is_served_after_its_teams_limit_was_raised(ledger, service):
    ann = service.new_customer(limit=0)
    region = service.region(ledger.connect("A"))
    call = service.new_call(ann, 50)
    assert refusal_of(region, call) == "insufficient_funds"

    ledger.shell(f"paxbank transfer limit-pool@A {limit_of(ann)} 60")
    region.charge(region.reserve(call), 50)
    assert funds(ledger, ann) == [50, 300, 0, 10]


def test_a_call_is_charged_although_its_declined_duplicate_releases_the_limit(ledger, service):
    ann = service.new_customer(limit=1000)
    region = service.region(ledger.connect("A"))
    call = service.new_call(ann, 500)
    reservations = []

    def overtake(method):
        if method == "release_hold" and not reservations:
            service.add_pack(ann, 100, unique("order"))
            reservations.append(region.reserve(call))

    assert refusal_of(service.region(ledger.connect("A", overtake)), call) == "insufficient_funds"
    for _ in range(2):
        region.charge(reservations[0], 450)
    assert funds(ledger, ann) == [0, 0, 50, 550]


def test_a_job_pays_each_step_once_after_a_crash_at_any_point(ledger, service):
    usage = [30, 0, 50, 41]
    ann = service.new_customer(plan=10_000)
    for point in itertools.count():
        call = service.new_call(ann, 40)
        stored = []

        def work(bank, call=call, stored=stored):
            region = service.region(bank)
            if not stored:
                stored.append(region.start_job(call))
            while stored[-1].paid_steps < len(usage):
                stored.append(region.charge_step(stored[-1], usage[stored[-1].paid_steps]))
            region.end_job(stored[-1])

        has_crashed = ledger.crashes_at(point, work, "A")
        work(ledger.connect("A"))

        *credits, limit = funds(ledger, ann)
        assert (10_100 - sum(credits), 100_000 - limit) == ((30 + 40 + 40) * (point + 1),) * 2
        if not has_crashed:
            break
    assert point >= 20


def test_a_job_keeps_its_credits_from_other_calls_and_pays_its_last_step(ledger, service):
    ann = service.new_customer(plan=50)
    region = service.region(ledger.connect("A"))
    job = region.charge_step(region.start_job(service.new_call(ann, 40)), 40)

    assert [service.use(ann, 31), service.use(ann, 30)] == ["insufficient_funds", "served"]
    job = region.charge_step(job, 40)
    with pytest.raises(Declined):
        region.charge_step(job, 35)
    assert funds(ledger, ann) == [0, 5, 0, 100_000 - 145]


def test_an_old_call_is_declined_for_good(ledger, service):
    ann = service.new_customer(limit=1000)
    region = service.region(ledger.connect("A"))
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
        service.add_pack(name, 20, f"cs_test_{name:0>57}{number}")

    region = service.region(ledger.connect("A"))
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
            billing.add_pack(name, 500, name, sold_by="A")

        has_crashed = ledger.crashes_at(step, join, "A")
        join(ledger.connect("A"))
        assert funds(ledger, f"new-{step}") == [100, 300, 500, 700]
        if not has_crashed:
            break
    assert step >= 16


def test_a_sign_up_that_is_repeated_in_another_region_keeps_its_home(ledger, service):
    for step in itertools.count():
        name = unique("c")

        def sign_up(bank, name=name):
            service.billing_with(bank).sign_up(name, 300)

        has_crashed = ledger.crashes_at(step, sign_up, "A")
        Billing("B", ledger.clients, service.homes, service.cards).sign_up(name, 300)
        assert [ledger.total(account) for account in accounts_of(name)] == [100, 300, 0]
        assert f"bonus-{name}@B" not in ledger.shell(f"paxbank accounts --contains {name}")
        if not has_crashed:
            break
    assert step >= 10


def test_a_webhook_is_repeated_until_its_sign_up_has_finished(ledger, service):
    ann = unique("c")
    with pytest.raises(TryAgain):
        service.add_pack(ann, 500, ann)

    assert ledger.crashes_at(1, lambda bank: service.billing_with(bank).sign_up(ann, 300), "A")
    with pytest.raises(TryAgain):
        service.add_pack(ann, 500, ann)

    service.billing.sign_up(ann, 300)
    service.add_pack(ann, 500, ann)
    assert ledger.total(packs_of(ann)) == 500


def test_the_webhook_of_a_refunded_order_is_acknowledged_and_delivers_nothing(ledger, service):
    ann = service.new_customer()
    service.add_pack(ann, 500, ann)
    ledger.shell(f"paxbank refund 'order {ann}' --from treasury@A --reference 'refund of {ann}'")

    service.add_pack(ann, 500, ann)
    assert ledger.total(packs_of(ann)) == 0


def test_a_top_up_is_bought_once_after_a_crash_at_any_step(ledger, service):
    ann = service.new_customer()
    assert not service.billing.top_up_if_low(ann)
    for step in itertools.count():
        assert service.use(ann, service.credits(ann) - 199) == "served"
        has_crashed = ledger.crashes_at(step, lambda bank: service.billing_with(bank).top_up_if_low(ann), "A")
        service.billing.top_up_if_low(ann)

        assert (len(service.cards.charges), service.credits(ann)) == (step + 1, 199 + TOP_UP)
        if not has_crashed:
            break
    assert step >= 10


def test_a_top_up_is_bought_once_if_another_worker_overtakes_it_at_any_step(ledger, service):
    ann = service.new_customer()
    for step in itertools.count():
        assert service.use(ann, service.credits(ann) - 199) == "served"
        steps = itertools.count()

        def overtake(method, step=step, steps=steps):
            if next(steps) == step:
                service.billing.top_up_if_low(ann)

        service.billing_with(ledger.connect("A", overtake)).top_up_if_low(ann)
        assert (len(service.cards.charges), service.credits(ann)) == (step + 1, 199 + TOP_UP)
        if next(steps) <= step:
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
        service.billing_with(ledger.connect("A", crash_after_the_card)).top_up_if_low(ann)
    service.add_pack(ann, 500, unique("order"))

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

    for billing in service.billing_with(ledger.connect("A", close_after_the_card)), service.billing:
        with pytest.raises(NotDelivered, match=f"1000 credits for {packs_of(ann)} .top-up {ann} 1"):
            billing.top_up_if_low(ann)
    with pytest.raises(NotDelivered, match="order 77"):
        service.add_pack(ann, 500, "77")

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
    ann = with_two_packs(service, site="B")
    packs = packs_of(ann)
    ledger.advance("200d")
    ledger.shell(f"""
        paxbank transfer {packs} used@A 30 --reference call-{ann}
        paxbank refund call-{ann} --from {packs} --reference refund-{ann}
        paxbank transfer {packs} {packs} 50 --to-at B --wait settled
        paxbank transfer A {packs} 7
    """)
    assert isinstance(ledger.connect("B").pay("B", packs, 70, reference=f"grant {ann}"), Paid)

    for time, left in ("0d", 577), ("200d", 77), ("170d", 0):
        ledger.advance(time)
        ledger.finish_sweeps()
        assert ledger.total(packs) == left


def test_a_call_that_outlasts_a_sweep_is_charged_from_the_expired_pack(ledger, service):
    ann = with_two_packs(service)
    region = service.region(ledger.connect("A"))
    reservation = region.reserve(service.new_call(ann, 600, started=ledger.now() + timedelta(days=10)))

    ledger.advance("10d")
    assert service.credits(ann) == 600 + 500
    region.charge(reservation, 100)
    ledger.finish_sweeps()
    assert ledger.total(packs_of(ann)) == 500


def test_an_offline_region_uses_only_its_own_credits_and_delays_no_expiry(ledger, service):
    ann = with_two_packs(service)

    # Credits can be moved only to a site at which the account already has a balance.
    ledger.shell(f"""
        paxbank transfer treasury@A {packs_of(ann)} 50 --at B --to-at B --wait settled
        paxbank transfer limit-pool@A {limit_of(ann)} 1000 --at B --to-at B --wait settled
    """)
    ledger.shell(blocks("reference/credits.md#Move credits to a region", "sh")[0].replace("c-17", ann))
    ledger.settle()

    ledger.partition("B")
    assert service.use(ann, 350, "B") == "served"
    assert service.use(ann, 101, "B") == "cut_off"

    # A counts all 450 at B as spent, and sweeps the 100 that were left there when B returns.
    ledger.advance("10d")
    assert service.credits(ann) == 550 + 450
    ledger.heal()
    ledger.finish_sweeps()
    assert ledger.total(packs_of(ann)) == 550
