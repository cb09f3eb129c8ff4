use super::*;

const SITES: [&str; 3] = ["A", "B", "C"];

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn entry(payer: &str, site: &str, id: u128, time_ms: u64, amount: u64) -> PaidEntry<'static> {
    let debit = Debit { payer: account(payer), site: site.parse().unwrap() };
    PaidEntry::new(id.into(), debit, account("shop@C"), Amount::new(amount), time_ms)
}

/// Returns all histories in which each site has paid nothing, or 10 out of each of these payers under one of two ids and at
/// one of two times. Each entry has the sum of the refunds of its id, as a node reports it.
fn histories(payers: &'static [&'static str]) -> impl Iterator<Item = Vec<PaidEntry<'static>>> {
    let choices = [None, Some((1, 100)), Some((1, 200)), Some((2, 100)), Some((2, 200))];
    let refunds = [0, 4, 10, 14, 20, 30];
    let cases = (0..5 * 5 * 5).flat_map(move |paid| refunds.map(|refunded| (paid, refunded)));

    cases.flat_map(move |case| [0, 4, 10].map(|of_second| (case, of_second))).map(
        move |((paid, of_first), of_second)| {
            let mut entries = Vec::new();
            for (site, choice) in SITES.into_iter().zip([paid % 5, paid / 5 % 5, paid / 25]) {
                let Some((id, time_ms)) = choices[choice] else { continue };
                entries.extend(payers.iter().map(|payer| entry(payer, site, id, time_ms, 10)));
            }

            let all = entries.clone();
            for entry in &mut entries {
                let paid =
                    sum(all.iter().filter(|other| other.refund_key() == entry.refund_key()).map(|other| other.amount));
                let refunded = if entry.id == 1.into() { of_first } else { of_second };
                entry.refunded = Some(paid.min(Amount::new(refunded)));
            }
            entries
        },
    )
}

fn all_histories() -> impl Iterator<Item = Vec<PaidEntry<'static>>> {
    histories(&["card@A"]).chain(histories(&["promo@A", "card@A"]))
}

fn divided(entries: &[PaidEntry<'static>]) -> Vec<PaidEntry<'static>> {
    entries.iter().zip(divide_refunds(entries)).map(|(entry, refunded)| PaidEntry { refunded, ..*entry }).collect()
}

#[test]
fn s11_the_shares_add_up_to_the_refunds_and_the_latest_payment_is_refunded_first() {
    for reported in all_histories() {
        let shares = divided(&reported);
        for (entry, share) in reported.iter().zip(&shares) {
            let same_id = || shares.iter().filter(|other| other.refund_key() == entry.refund_key());
            assert_eq!(Some(sum(same_id().filter_map(|other| other.refunded))), entry.refunded, "{reported:?}");
            assert!(share.refunded <= Some(share.amount), "{reported:?}");

            let mut later =
                same_id().filter(|other| (other.time_ms, other.debit.site) > (entry.time_ms, entry.debit.site));
            assert!(share.refunded == Some(Amount::ZERO) || later.all(PaidEntry::is_refunded), "{reported:?}");
        }
    }
}

#[test]
fn s11_a_page_of_one_row_has_the_same_share_as_the_whole_list() {
    for reported in all_histories() {
        let pages = reported.iter().map(|entry| [PaidEntry { paid_later: entry.paid_after(&reported), ..*entry }]);
        let shares: Vec<_> = pages.flat_map(|page| divide_refunds(&page)).collect();
        assert_eq!(shares, divide_refunds(&reported), "{reported:?}");
    }
}

/// Returns the share of an entry, the site of its original, and the site whose payment a retry reports.
fn story(reported: &[PaidEntry<'static>], debit: Debit) -> (Option<Amount>, Option<NodeId>, NodeId) {
    let history: OrderHistory<'_> = divided(reported).into_iter().collect();
    let index = reported.iter().position(|entry| entry.debit == debit).unwrap();
    let retried = match history.reported_by_retry(index, |_| true) {
        Reported::Duplicate(other) => other,
        Reported::Recognized => index,
        Reported::Conflict => panic!("all payments fit the request"),
    };
    assert!((0..reported.len()).all(|other| history.kept(other) <= history.kept(retried)), "{reported:?}");

    let site = |index: usize| reported[index].debit.site;
    (history.0[index].refunded, history.original_of(&history.0[index]).map(site), site(retried))
}

#[test]
fn s11_a_retry_reports_the_payment_of_which_most_is_kept_in_any_order_of_the_entries() {
    for reported in all_histories().filter(|entries| !entries.is_empty()) {
        let reversed: Vec<_> = reported.iter().rev().copied().collect();
        let rotated = [&reported[1..], &reported[..1]].concat();
        for debit in reported.iter().map(|entry| entry.debit) {
            let expected = story(&reported, debit);
            assert_eq!([story(&reversed, debit), story(&rotated, debit)], [expected; 2], "{reported:?}");
        }
    }
}

#[test]
fn s11_the_original_is_the_earliest_payment_and_the_name_of_the_site_breaks_a_tie() {
    let entries =
        [entry("card@A", "A", 1, 200, 10), entry("card@A", "C", 2, 100, 10), entry("card@A", "B", 3, 100, 10)];
    let history: OrderHistory<'_> = entries.into_iter().collect();
    assert_eq!(entries.map(|entry| history.original_of(&entry)), [Some(2), Some(2), None]);
    assert_eq!(history.original_of(&entry("other@A", "A", 4, 300, 10)), None);
}

#[test]
fn s11_a_retry_conflicts_if_only_a_different_duplicate_remains() {
    for (refunded, expected) in [(4, Reported::Recognized), (10, Reported::Conflict)] {
        let recognized = PaidEntry { refunded: Some(Amount::new(refunded)), ..entry("card@A", "A", 1, 100, 10) };
        let history: OrderHistory<'_> = [recognized, entry("card@A", "B", 2, 200, 30)].into_iter().collect();
        assert_eq!(history.reported_by_retry(0, |index| index == 0), expected);
        assert_eq!(history.reported_despite_conflict(|index| index == 1), Some(1));
    }
}
