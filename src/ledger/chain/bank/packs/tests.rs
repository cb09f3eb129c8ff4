use super::*;
use crate::ledger::entries::calendar::DAY_MS;

fn load(expires_ms: u64, units: u64) -> Load {
    Load { expires_ms, amount: Amount::new(units) }
}

fn list(loads: &[(u64, u64)]) -> Loads {
    Loads(loads.iter().map(|&(expires_ms, units)| load(expires_ms, units)).collect())
}

#[test]
fn p3_the_balance_covers_the_latest_loads() {
    let loads = list(&[(10, 500), (20, 300), (u64::MAX, 5)]);
    let left = |units| {
        let packs = loads.packs(Amount::new(units), 10);
        packs.iter().map(|pack| (pack.expires_ms, pack.left.units(), pack.is_expired)).collect::<Vec<_>>()
    };

    assert_eq!(left(605), [(Some(10), 300, true), (Some(20), 300, false), (None, 5, false)]);
    assert_eq!(left(305), [(Some(20), 300, false), (None, 5, false)]);
    assert_eq!(left(0), []);
    let first_expiries = [306, 305, 5, 0].map(|units| loads.first_expiry_ms(Amount::new(units)));
    assert_eq!(first_expiries, [Some(10), Some(20), None, None]);
    assert_eq!(loads.not_due(u64::MAX, u64::MAX), Amount::new(5));
}

#[test]
fn p4_the_time_of_a_load_moves_no_date_unless_the_list_is_full() {
    let loads = list(&[(10, 1), (20, 2), (30, 4)]);
    assert_eq!(loads.with_load(load(40, 8), 5, u64::MAX), list(&[(10, 1), (20, 2), (30, 4), (40, 8)]));

    let full = Loads((1..=DATES_MAX as u64).map(|position| load(10 * position, 1)).collect());
    let first_two = |time_ms| full.with_load(load(1_000, 1), 5, time_ms).0[..2].to_vec();
    assert_eq!(first_two(24), [load(10, 1), load(30, 2)]);
    assert_eq!(first_two(25), [load(20, 2), load(30, 1)]);
    assert_eq!(first_two(u64::MAX), first_two(25));
}

#[test]
fn p4_daily_loads_expire_at_most_17_days_late_and_never_early() {
    const TERM: u64 = 365;
    let mut loads = Loads::default();
    for day in 0..5 * TERM {
        loads = loads.with_load(load((day + TERM) * DAY_MS, 1), DAY_MS, day * DAY_MS);

        let valid = loads.not_due(0, day * DAY_MS).units();
        let exact = TERM.min(day + 1);
        assert!((exact..=exact + 17).contains(&valid), "{valid} credits are valid on day {day}");
        assert!(loads.0.len() <= DATES_MAX);
    }
    assert_eq!(loads.not_due(0, 0).units(), 5 * TERM);
}

#[test]
fn p5_a_refund_reduces_the_first_date_that_is_not_earlier() {
    let loads = list(&[(10, 5), (20, 5), (30, 5)]);

    assert_eq!(loads.without_load(load(20, 2)), list(&[(10, 5), (20, 3), (30, 5)]));
    assert_eq!(loads.without_load(load(15, 9)), list(&[(10, 5), (30, 5)]));
    assert_eq!(loads.without_load(load(31, 1)), loads);
}

#[test]
fn p9_an_account_that_has_only_borrowed_has_no_date_to_pass_on() {
    let loads = Loads::default().with_load((End::OF_ADVANCES, Amount::new(5)).into(), 0, 1_000);
    assert_eq!(loads.last_date(), None);
}
