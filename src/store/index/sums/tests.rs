//! Compares reports, turnover and journals with the blocks of their chain.

use std::assert_matches;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use tempfile::TempDir;

use super::{IdleAccounts, Scan};
use crate::ledger::{Action, Block, DebtMark, Details, DueMark, Extras, Operation, Run};
use crate::store::index::book::ChainIndex;
use crate::store::index::names::ReadAccess;
use crate::store::index::tests::RandomChain;
use crate::types::entropy::Entropy;
use crate::types::{AccountId, Amount, FurtherUnit, Hash, Height, Seq, TransferId, UnitTable, UnitWord};
use crate::wire::client::{
    JournalCall, PeriodSums, ReplyBody, ReportCall, ReportCursor, Sellers, Turnover, TurnoverPage, TurnoverQuery,
};
use crate::wire::report::Booking;

const HOUR_MS: u64 = 3_600_000;

struct Everything;

impl ReadAccess for Everything {
    fn may_read(&self, _: AccountId) -> bool {
        true
    }

    fn treats_alike(&self, _: AccountId, _: AccountId) -> bool {
        true
    }
}

fn units() -> UnitTable {
    UnitTable::default().with([FurtherUnit::new("pts".parse().unwrap(), "PTS:0".parse().unwrap())]).unwrap()
}

/// Returns a chain with two busy accounts, remote parts, and accounts of the unit `pts`.
fn shops() -> RandomChain {
    let named = ["shop@A", "shop@B", "shop..A@B", "c1..A@C", "pts-1@A", "pts-2@B", "x-1@A", "x-2@A"].map(str::to_owned);
    let names = named.into_iter().chain((1..30).map(|number| format!("c{number}@A")));
    RandomChain::of(0, names.map(|name| name.parse().unwrap()).collect())
}

/// Adds a block for each of these hours. One of `rarity` entries is a refund, and as many are advances, refills and
/// sweeps. With `is_late`, some entries are of earlier hours.
fn trade(chain: &mut RandomChain, hours: Range<u64>, rarity: u64, is_late: bool) {
    let mut entropy = Entropy::from_seed(hours.start);
    for hour in hours {
        let mut below = |bound: u64| entropy.number() % bound;
        let mut runs = BTreeMap::<_, (Vec<_>, Extras)>::new();
        for _ in 0..100 {
            let [from, to] = [(); 2].map(|()| {
                let among = if below(2) == 0 { 2 } else { chain.accounts.len() as u64 };
                chain.accounts[usize::try_from(below(among)).unwrap()]
            });
            let time_ms = if is_late && below(50) == 0 { below(hour + 1) } else { hour } * HOUR_MS + below(HOUR_MS);
            let (id, amount) = (TransferId::from_parts(time_ms, below(u64::MAX).into()), Amount::new(1 + below(3)));
            let details = match below(rarity) {
                0 => Details { refund_of: Some(id), ..Details::default() },
                1 => Details { debt: Some(DebtMark::Advance), ..Details::default() },
                2 => Details { due: Some(DueMark::Refill), ..Details::default() },
                3 => Details { due: Some(DueMark::Expired), ..Details::default() },
                _ => Details::default(),
            };
            if from != to && units().is_one_unit(from, to) {
                let (operations, extras) = runs.entry(from.home()).or_default();
                extras.push(operations.len(), 1, time_ms);
                operations.push(Operation { id, action: Action::Transfer { from, to, amount } });
                extras.put(Seq(operations.len() as u64), details);
            }
        }
        let run = |(origin, (operations, extras))| (Run { origin, first: Seq(1), operations }, extras);
        let ((height, parent), (runs, extras)) = (chain.tip(), runs.into_iter().map(run).unzip());
        chain.blocks.push(Arc::new(Block::with_extras(height.next(), parent, Hash::ZERO, runs, extras).unwrap()));
    }
}

/// Returns payer, payee, amount, time and details of all transfers between different accounts.
fn transfers(chain: &RandomChain) -> impl Iterator<Item = (AccountId, AccountId, i128, u64, Details)> {
    chain.blocks.iter().flat_map(|block| block.entries()).filter_map(|(entry, time_ms, details)| {
        let Action::Transfer { from, to, amount } = entry.operation.action else { return None };
        let (from, to, details) = (from.whole(), to.whole(), details.cloned().unwrap_or_default());
        (from != to).then(|| (from, to, amount.units().into(), time_ms.unwrap(), details))
    })
}

/// Returns the answer, and the number of its turns.
fn finish(mut scan: Scan, index: &mut ChainIndex) -> (ReplyBody, usize) {
    for turns in 1.. {
        match scan.take_turn(index).unwrap() {
            ControlFlow::Continue(unfinished) => scan = unfinished,
            ControlFlow::Break(answer) => return (answer, turns),
        }
    }
    unreachable!()
}

/// Returns the lines of all pages, and the number of their turns.
fn report(index: &mut ChainIndex, height: Height, period_ms: &Range<u64>) -> (BTreeMap<AccountId, PeriodSums>, usize) {
    let call =
        ReportCall { from_ms: period_ms.start, to_ms: period_ms.end, separates_due: true, ..ReportCall::default() };
    answer(index, height, call, &[])
}

/// Like [`report`], for any call at a node with these accounts in its log.
fn answer(
    index: &mut ChainIndex,
    height: Height,
    call: ReportCall,
    unsettled: &[AccountId],
) -> (BTreeMap<AccountId, PeriodSums>, usize) {
    let (mut lines, mut all_turns) = (BTreeMap::<_, PeriodSums>::new(), 0);
    let mut next = Some(ReportCursor { height, ..ReportCursor::default() });
    while let Some(cursor) = next {
        let idle = IdleAccounts::of(&call, units(), unsettled.iter().copied().collect());
        let (answer, turns) = finish(Scan::report(call, cursor, idle, Box::new(Everything)), index);
        let ReplyBody::Report(page) = answer else { panic!("{answer:?}") };
        for (account, sums) in &page.lines {
            lines.entry(*account).or_default().add(sums);
        }
        (next, all_turns) = (page.next, all_turns + turns);
    }
    (lines, all_turns)
}

/// Returns the lines of a report, added up entry by entry.
fn lines_of_blocks(chain: &RandomChain, period_ms: &Range<u64>) -> BTreeMap<AccountId, PeriodSums> {
    let mut lines = BTreeMap::<_, PeriodSums>::new();
    for part in &chain.accounts {
        lines.entry(part.whole()).or_default().before += 1_000;
    }
    for (from, to, amount, time_ms, details) in transfers(chain) {
        let booking = Booking::special(Some(&details)).unwrap_or(Booking::Settled);
        lines.entry(from).or_default().book(period_ms, time_ms, -amount, booking);
        lines.entry(to).or_default().book(period_ms, time_ms, amount, booking);
    }
    lines
}

#[test]
fn a_report_from_spans_equals_the_sum_of_all_entries_for_any_period_also_after_restarts() {
    let (directory, mut chain) = (TempDir::new().unwrap(), shops());
    let path = directory.path().join("index");
    let mut entropy = Entropy::from_seed(1);
    for (hours, rarity, is_late) in
        [(0..1, 500, false), (1..30, 500, false), (30..45, 50, true), (45..90, 2_000, false)]
    {
        let end_ms = hours.end * HOUR_MS;
        trade(&mut chain, hours, rarity, is_late);
        chain.add_missing_blocks(&mut chain.open(&path));
        let mut index = chain.open(&path);
        let random = (0..10).map(|_| {
            let start = entropy.below(end_ms);
            start..start + entropy.below(end_ms)
        });
        for period_ms in random.chain([0..u64::MAX, 1..end_ms]) {
            let (lines, _) = report(&mut index, chain.tip().0, &period_ms);
            assert_eq!(lines, lines_of_blocks(&chain, &period_ms), "{period_ms:?}");
        }
    }
}

#[test]
fn journal_pages_have_each_movement_once_in_the_order_of_time_whichever_index_answers() {
    let directory = TempDir::new().unwrap();
    let mut chain = shops();
    // The two files end their batches at different blocks, so the same rows have different positions.
    let mut early = chain.open(&directory.path().join("early"));
    for hours in [0..10, 10..30] {
        trade(&mut chain, hours, 10, true);
        chain.add_missing_blocks(&mut early);
    }
    let height = chain.tip().0;
    let mut all: Vec<_> = transfers(&chain).map(|(from, to, amount, time_ms, _)| (time_ms, from, to, amount)).collect();
    all.sort_by_key(|(time_ms, ..)| *time_ms);
    // These blocks are above the height of the journal, and some of their entries are in its period.
    trade(&mut chain, 30..35, 10, true);
    let mut late = chain.open(&directory.path().join("late"));
    chain.add_missing_blocks(&mut late);

    for period_ms in [0..u64::MAX, all[500].0..all[1_200].0, all[7].0..all[7].0] {
        let mut call = JournalCall { from_ms: period_ms.start, to_ms: period_ms.end, ..JournalCall::default() };
        let mut listed: Vec<(u64, AccountId, AccountId, i128)> = Vec::new();
        loop {
            std::mem::swap(&mut early, &mut late);
            let (answer, _) = finish(Scan::journal(call, height), &mut early);
            let ReplyBody::Journal(page) = answer else { panic!("{answer:?}") };
            let movements = page.movements.iter();
            listed
                .extend(movements.map(|one| (one.time_ms, one.from.unwrap(), one.to, i128::from(one.amount.units()))));
            call.after = page.next;
            if page.next.is_none() {
                break;
            }
        }
        let expected: Vec<_> = all.iter().copied().filter(|(time_ms, ..)| period_ms.contains(time_ms)).collect();
        assert_eq!(listed, expected, "{period_ms:?}");
    }
}

#[test]
fn a_journal_page_can_end_within_one_millisecond_and_reads_only_the_zones_that_it_needs() {
    let directory = TempDir::new().unwrap();
    let mut chain = RandomChain::new(0, 4);
    let [one, other] = [chain.accounts[0], chain.accounts[1]];
    let ids: Vec<_> = (0..5_000_u64).map(|number| TransferId::from_parts(HOUR_MS, number.into())).collect();
    let operations = ids.iter().zip([(one, other), (other, one)].into_iter().cycle());
    let operations = operations
        .map(|(&id, (from, to))| Operation { id, action: Action::Transfer { from, to, amount: Amount::new(1) } });
    let operations = operations.collect();
    let run = Run { origin: one.home(), first: Seq(1), operations };
    let (height, parent) = chain.tip();
    let block = Block::with_extras(height.next(), parent, Hash::ZERO, vec![run], vec![Extras::default()]);
    chain.blocks.push(Arc::new(block.unwrap()));
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);

    let mut call = JournalCall { to_ms: u64::MAX, ..JournalCall::default() };
    for expected in ids[..200].chunks(100) {
        let (answer, turns) = finish(Scan::journal(call, chain.tip().0), &mut index);
        let ReplyBody::Journal(page) = answer else { panic!("{answer:?}") };
        assert_eq!(page.movements.iter().map(|movement| movement.id).collect::<Vec<_>>(), expected);
        assert_eq!(turns, 2, "one turn begins the scan, and one reads a zone");
        call.after = page.next;
    }
}

#[test]
fn a_report_of_plain_payments_costs_its_accounts_and_not_their_entries() {
    let directory = TempDir::new().unwrap();
    let mut chain = RandomChain::new(0, 4);
    trade(&mut chain, 1..200, u64::MAX, false);
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    // Reading each entry would take more than 1,000 turns.
    for (period_ms, turns_max) in [(1..u64::MAX, 10), (10 * HOUR_MS + 1..190 * HOUR_MS + 1, 60)] {
        let (lines, turns) = report(&mut index, chain.tip().0, &period_ms);
        assert_eq!(lines, lines_of_blocks(&chain, &period_ms));
        assert!(turns <= turns_max, "{turns} turns for {period_ms:?}");
    }
}

#[test]
fn a_report_has_the_entries_of_its_height_whenever_they_were_settled() {
    let (directory, mut chain) = (TempDir::new().unwrap(), shops());
    trade(&mut chain, 0..48, 20, true);
    let periods = [0..0, 0..u64::MAX, 7 * HOUR_MS + 1..9 * HOUR_MS, 40 * HOUR_MS..50 * HOUR_MS, 99 * HOUR_MS..u64::MAX];
    let expected = periods.map(|period_ms| (lines_of_blocks(&chain, &period_ms), period_ms));
    trade(&mut chain, 48..60, 20, true);
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    for (lines, period_ms) in expected {
        assert_eq!(report(&mut index, Height(48), &period_ms).0, lines, "{period_ms:?}");
    }
}

#[test]
fn a_report_costs_its_period_and_not_the_history() {
    let (directory, mut chain) = (TempDir::new().unwrap(), shops());
    trade(&mut chain, 0..200, 20, false);
    let mut index = chain.open(&directory.path().join("index"));
    chain.add_missing_blocks(&mut index);
    let mut turns =
        |hours: Range<u64>| report(&mut index, Height(200), &(hours.start * HOUR_MS..hours.end * HOUR_MS)).1;
    let (all, hours) = (turns(0..200), [turns(0..1), turns(100..101), turns(199..200)]);
    assert!(hours.iter().all(|hour| hour * 10 < all), "{hours:?} of {all}");
}

#[test]
fn a_report_by_site_or_of_moved_accounts_has_no_more_lines_for_ten_times_the_idle_accounts() {
    let line_counts = [100, 1_000].map(|cards| {
        let named = ["shop@A", "c1..A@C", "c1@A", "c2@A", "pts-1@A", "pts-2@A"].map(str::to_owned);
        let names = named.into_iter().chain((3..cards).map(|number| format!("c{number}@{}", ["A", "B"][number % 2])));
        let mut chain = RandomChain::of(0, names.map(|name| name.parse().unwrap()).collect());
        trade(&mut chain, 0..20, 20, false);
        // From now on only the shop and a remote part move.
        let all = chain.accounts.clone();
        chain.accounts.retain(|account| ["shop", "c1..A"].contains(&account.name()));
        trade(&mut chain, 20..60, 20, false);
        chain.accounts = all;
        let directory = TempDir::new().unwrap();
        let mut index = chain.open(&directory.path().join("index"));
        chain.add_missing_blocks(&mut index);
        let period_ms = 50 * HOUR_MS..55 * HOUR_MS;
        let mut expected = lines_of_blocks(&chain, &period_ms);
        let call =
            ReportCall { from_ms: period_ms.start, to_ms: period_ms.end, separates_due: true, ..ReportCall::default() };

        let by_site = |lines: &BTreeMap<AccountId, PeriodSums>| {
            let mut sums = BTreeMap::<_, PeriodSums>::new();
            for (account, line) in lines {
                sums.entry((account.home(), units().position_of(*account))).or_default().add(line);
            }
            sums
        };
        let (summed, _) = answer(&mut index, Height(60), ReportCall { by_site: true, ..call }, &[]);
        assert_eq!(by_site(&summed), by_site(&expected));

        let in_log = "c2..A@B".parse().unwrap();
        let (moved, _) = answer(&mut index, Height(60), ReportCall { moved: true, ..call }, &[in_log]);
        expected.retain(|account, _| ["shop", "c1", "c2"].contains(&account.name()));
        assert_eq!(moved, expected);
        summed.len()
    });
    // Each page has its own sums, and the pages of tests are short.
    assert!(line_counts[1] <= line_counts[0] + 6, "{line_counts:?}");
}

#[test]
fn turnover_is_that_of_the_chain_for_busy_and_quiet_accounts_also_after_restarts() {
    let (directory, mut chain) = (TempDir::new().unwrap(), shops());
    let (path, points) = (directory.path().join("index"), "pts".parse().unwrap());
    let mut index = chain.open(&path);
    for hours in [0..2, 2..30, 30..49] {
        trade(&mut chain, hours, 20, true);
        chain.add_missing_blocks(&mut index);
        drop(index);
        index = chain.open(&path);
    }
    assert!(index.newest_summary().unwrap().start > 0, "the file has several summaries");
    // These blocks are too many for one stretch, so the first question adds summaries.
    trade(&mut chain, 49..150, 20, true);
    index.add(&chain.blocks[49..]).unwrap();
    assert!(index.lacks_summary().unwrap());
    let named = ["shop@A", "c1@A", "pts-1@A", "nobody@A"].map(|name| Sellers::Account(name.parse().unwrap()));
    for of in [Sellers::All, Sellers::Named("shop".into())].into_iter().chain(named) {
        for (hours, by_site) in [((0..=150).collect(), false), (vec![3, 4, 27], false), (vec![20, 60], true)] {
            let edges_ms = hours.iter().map(|hour| hour * HOUR_MS).collect();
            let query = TurnoverQuery { of: of.clone(), by_site, ..TurnoverQuery::new(edges_ms) };
            let mut expected = TurnoverPage { height: index.height, ..TurnoverPage::default() };
            for (from, to, amount, time_ms, details) in
                transfers(&chain).filter(|one| Booking::special(Some(&one.4)).is_none())
            {
                let (seller, sums) = match details.refund_of {
                    Some(_) => (from, Turnover { refunds: 1, refunded: amount, ..Turnover::default() }),
                    None => (to, Turnover { payments: 1, amount, ..Turnover::default() }),
                };
                if of.include(seller)
                    && (of == Sellers::All || from.name() != to.name())
                    && let Some(period) = query.period_of(time_ms)
                {
                    let word = UnitWord::of(seller).filter(|word| *word == points);
                    expected.add(period, by_site.then(|| seller.home()), word, sums);
                }
            }
            let (answer, turns) = finish(Scan::turnover(query, units(), Box::new(Everything)), &mut index);
            assert_eq!(answer, ReplyBody::Turnover(expected), "{of:?} in {hours:?}");
            assert!(turns <= 8, "{turns} turns");
        }
    }
}

#[test]
fn a_scan_fails_if_the_index_is_built_again_between_its_turns() {
    let (directory, mut chain) = (TempDir::new().unwrap(), shops());
    trade(&mut chain, 0..9, 20, false);
    let mut index = chain.open(&directory.path().join("index"));
    index.add(&chain.blocks).unwrap();
    let scan = Scan::turnover(TurnoverQuery::new(vec![0, HOUR_MS]), units(), Box::new(Everything));
    let scan = scan.take_turn(&mut index).unwrap().continue_value().unwrap();
    index.reset().unwrap();
    chain.add_missing_blocks(&mut index);
    assert_matches!(finish(scan, &mut index).0, ReplyBody::Failed(_));
}
