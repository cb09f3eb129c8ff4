use super::*;
use crate::ledger::{Action, Block, Change, Details, Extras, LEVEL_NEWEST, Operation, Removal};
use crate::types::{Amount, FurtherUnit, Height, UnitTable};

fn entry(origin: &str, seq: u64, action: Action) -> Entry {
    Entry {
        origin: origin.parse().unwrap(),
        seq: Seq(seq),
        operation: Operation { id: u128::from(seq).into(), action },
    }
}

fn pay(from: &str, to: &str, amount: u64) -> Action {
    Action::Transfer { from: from.parse().unwrap(), to: to.parse().unwrap(), amount: Amount::new(amount) }
}

fn source(log: Option<(&str, Vec<Entry>)>) -> RestoreSource {
    let nodes = ["A", "B", "C"].map(|name| name.parse::<NodeId>().unwrap());
    let genesis = Genesis::with_equal_openings(nodes, Amount::new(100)).unwrap();
    let bank = Bank::new(&genesis);
    let log = log.map(|(node, entries)| {
        let (node, last) = (node.parse().unwrap(), entries.last().map_or(Seq(0), |entry| entry.seq));
        SurvivingLog { node, height: Height(0), last, entries, extras: Extras::default() }
    });
    RestoreSource { name: "here".to_owned(), hashes: vec![genesis.id()], genesis, bank, log, truncation: None }
}

#[test]
fn unsettled_approvals_are_applied_once_if_the_balances_allow_it() {
    let open = Action::Open { account: "x@B".parse().unwrap() };
    let old = source(Some(("A", vec![entry("A", 1, pay("A", "x@B", 30))])));
    let newer = source(Some(("A", vec![entry("A", 1, pay("A", "x@B", 30)), entry("A", 2, pay("A", "B", 80))])));
    let b = source(Some(("B", vec![entry("B", 1, open)])));
    let bank = old.bank.clone();
    let restored = restore(&[newer, old, b, source(None)], &bank);
    let balances: Vec<_> = restored.balances.values().map(|amount| amount.units()).collect();
    assert_eq!(balances, [70, 100, 30, 100], "A, B, x@B, C");
    assert_eq!((restored.applied.len(), restored.unfit.len()), (2, 1));
    assert_eq!(restored.without_store, ["C".parse().unwrap()].into());
    let longest = source(None);
    let genesis = Genesis::new(longest.genesis.nodes().iter().copied(), restored.balances.clone()).unwrap();
    let text = toml(&remarks(&longest, &restored), &restored, &genesis);
    assert!(text.contains("# Not in it: A:2 A→B 80") && text.contains("what C had approved after entry C:0"), "{text}");
    let read = crate::input::genesis_file::parse("genesis.toml".as_ref(), &text).unwrap();
    assert_eq!(read, genesis);
    assert_eq!(longest.bank.height(), Height(0));
}

fn balances_of(restored: &Restored) -> Vec<u64> {
    restored.balances.values().map(|amount| amount.units()).collect()
}

#[test]
fn l6_a_group_that_needs_a_lost_credit_is_left_out_whole() {
    let log = [pay("A", "B", 60), pay("A", "C", 60), pay("A", "B", 1), pay("A", "C", 2)];
    let mut a = source(Some(("A", (1..).zip(log).map(|(seq, action)| entry("A", seq, action)).collect())));
    for first in [Seq(1), Seq(3)] {
        a.log.as_mut().unwrap().extras.put(first, Details { together: 2, ..Details::default() });
    }
    let restored = restore(&[a], &source(None).bank);
    assert_eq!(balances_of(&restored), [97, 101, 102]);
    assert_eq!(restored.unfit.iter().map(|entry| entry.seq).collect::<Vec<_>>(), [Seq(1), Seq(2)]);
}

#[test]
fn an_approval_is_kept_if_its_money_stands_behind_a_lost_approval_of_another_log() {
    let a = source(Some(("A", vec![entry("A", 1, pay("A", "C", 120))])));
    let b = source(Some(("B", vec![entry("B", 1, pay("B", "C", 500)), entry("B", 2, pay("B", "A", 20))])));
    let restored = restore(&[a, b], &source(None).bank);
    assert_eq!(balances_of(&restored), [0, 80, 220]);
    assert_eq!(restored.unfit, [entry("B", 1, pay("B", "C", 500))]);
}

#[test]
fn accounts_of_a_removed_node_move_to_its_heir_under_unused_names() {
    let mut gone = source(Some(("C", vec![entry("C", 1, pay("C", "A", 1))])));
    let (node, amount) = (|name: &str| name.parse::<NodeId>().unwrap(), Amount::new);
    let opening = [("alice@B", 1), ("alice@C", 20), ("bob@C", 300), ("C", 4_000)];
    let opening = opening.map(|(account, units)| (account.parse::<AccountId>().unwrap(), amount(units)));
    let genesis = Genesis::new(["A", "B", "C"].map(node), opening).unwrap();
    let mut bank = Bank::new(&genesis);
    let removal = Removal::new(node("C"), node("B"), 7.into(), BTreeMap::new());
    for change in [Change::Level(LEVEL_NEWEST), Change::Remove(removal)] {
        let block = Block::of_change(bank.height().next(), bank.tip(), bank.state(), change).unwrap();
        bank.advance(bank.check(&block).unwrap());
    }
    gone.bank = bank.clone();
    let mut restored = restore(&[gone], &bank);
    assert!(restored.applied.is_empty(), "what it had not settled was given up");
    restored.rehome_accounts(&bank, &["A", "B", "D"].map(node).into());
    let balances: BTreeMap<_, _> =
        restored.balances.iter().map(|(account, amount)| (account.to_string(), amount.units())).collect();
    let expected = [("alice@B", 1), ("alice.C@B", 20), ("bob@B", 300), ("C@B", 4_000)];
    for (account, units) in expected {
        assert_eq!(balances.get(account), Some(&units), "{balances:?}");
    }
    assert_eq!(restored.renamed.len(), 3);
}

#[test]
fn u1_an_account_keeps_its_unit_if_its_name_is_shortened() {
    let node = |name: &str| name.parse::<NodeId>().unwrap();
    let further = FurtherUnit::new("loyalty8".parse().unwrap(), "PTS:0".parse().unwrap());
    let units = UnitTable::default().with([further]).unwrap();
    let names = ["loyalty8-customer-123@C", "loyalty8-customer-123@B", "loyalty8-custom.C@B"];
    let opening = names.map(|name| (name.parse::<AccountId>().unwrap(), Amount::new(7)));
    let mut bank = Bank::new(&Genesis::with_units(["A", "B", "C"].map(node), opening, &units).unwrap());
    let removal = Change::Remove(Removal::new(node("C"), node("B"), 7.into(), BTreeMap::new()));
    let block = Block::of_change(Height(1), bank.tip(), bank.state(), removal).unwrap();
    bank.advance(bank.check(&block).unwrap());
    let (mut restored, nodes) = (restore(&[], &bank), ["A", "B", "D"].map(node));
    restored.rehome_accounts(&bank, &nodes.into());
    assert_eq!(restored.renamed.values().map(ToString::to_string).collect::<Vec<_>>(), ["loyalty8-c.C.1@B"]);
    let genesis = Genesis::with_units(nodes, restored.balances.clone(), bank.units()).unwrap();
    let read = crate::input::genesis_file::parse("genesis.toml".as_ref(), &toml(&[], &restored, &genesis)).unwrap();
    assert_eq!(read.totals(), bank.totals());
}

#[test]
fn a_hold_that_no_block_has_is_not_in_the_new_bank_and_can_be_made_again() {
    let hold =
        |amount| Action::Hold { from: "A".parse().unwrap(), to: "B".parse().unwrap(), amount: Amount::new(amount) };
    let log =
        vec![entry("A", 1, hold(50)), entry("A", 2, hold(20)), entry("A", 3, hold(0)), entry("A", 4, pay("A", "B", 1))];
    let mut old = source(Some(("A", log)));
    let held = |note| Details::new("", note, None).unwrap().held_until(4_102_444_800_000);
    let extras = &mut old.log.as_mut().unwrap().extras;
    extras.put(Seq(1), held("room 12"));
    extras.put(Seq(2), held("boat"));
    extras.put(Seq(3), Details::default().out_of(2.into()));
    let (bank, longest) = (old.bank.clone(), source(None));
    let restored = restore(&[old], &bank);
    let remarks = remarks(&longest, &restored).join("\n");
    assert!(remarks.contains("Approvals that no block holds, and that are in it: 1."), "{remarks}");
    let command = "Run: paxbank hold A B 50 --until 2100-01-01T00:00:00Z --note 'room 12'";
    assert!(remarks.contains(command) && !remarks.contains("boat"), "{remarks}");
}

#[test]
fn any_number_of_similar_accounts_is_parked_under_names_of_their_own() {
    let [a, site] = ["A", "eu-central-1"].map(|name| name.parse::<NodeId>().unwrap());
    let long = (0..2_000).map(|number| format!("customer:00000000-0000-4000-8000-{number:012}@{site}"));
    let names = long.chain([format!("dot.@{site}"), format!("sales@{site}"), format!("sales.{site}@A")]);
    let mut restored = restore(&[], &source(None).bank);
    restored.balances = names.zip(1..).map(|(name, units)| (name.parse().unwrap(), Amount::new(units))).collect();
    let before = restored.balances.clone();
    restored.park_accounts(&[a].into());
    assert_eq!((restored.parked.len(), restored.balances.len()), (2_002, 2_003));
    for (account, parked) in &restored.parked {
        assert!(
            parked.home() == a && !parked.is_remote_part() && restored.balances[parked] == before[account],
            "{parked}"
        );
    }
}
