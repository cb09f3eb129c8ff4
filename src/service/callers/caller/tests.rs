use super::*;
use crate::ledger::{PartBalance, WholeBalance};
use crate::types::{Amount, Seq};
use crate::wire::client::{CLIENT_PROTOCOL_NEWEST, StatementEntry, StatementPage};

#[test]
fn a_balance_has_only_the_parts_that_the_client_may_read() {
    let part = PartBalance::new("A".parse().unwrap(), "A".parse().unwrap(), Amount::new(5), Amount::new(1), Seq(0));
    let mut balance = WholeBalance::new(part.account, Default::default(), Default::default(), vec![part]);
    balance.packs = Some(Vec::new());
    for (reads, parts, total, has_packs) in [(Reads::All, 1, 5, true), (Reads::Nothing, 0, 0, false)] {
        let mut response = ReplyBody::WholeBalance { balance: balance.clone(), peers_up: [].into() };
        reads.filter_response(&mut response, CLIENT_PROTOCOL_NEWEST);
        let ReplyBody::WholeBalance { balance, .. } = response else { unreachable!() };
        assert_eq!((balance.parts.len(), balance.total.units(), balance.packs.is_some()), (parts, total, has_packs));
    }
}

#[test]
fn an_old_client_gets_only_details_that_it_knows_and_an_unknown_client_no_holds() {
    let entry = || {
        let details = Details::new("INV-9", "", None).unwrap().out_of(7.into());
        StatementEntry { details: Some(details), ..StatementEntry::new(1) }
    };
    let page =
        || StatementPage { entries: vec![entry()], ..StatementPage::new("A".parse().unwrap(), Default::default()) };
    for (client_version, hold) in [(4, None), (5, Some(7.into()))] {
        let mut response = ReplyBody::Statement(page());
        Reads::All.filter_response(&mut response, client_version);
        let ReplyBody::Statement(StatementPage { entries, .. }) = response else { unreachable!() };
        let details = entries[0].details.as_ref().unwrap();
        assert_eq!((details.reference.as_deref(), details.from_hold), (Some("INV-9"), hold));
    }
    let (from, to) = ("A".parse().unwrap(), "B".parse().unwrap());
    let hold = Hold { id: 7.into(), from, to, amount: Amount::new(1), until_ms: 1, note: None };
    let mut response = ReplyBody::Holds(vec![hold]);
    Reads::Nothing.filter_response(&mut response, CLIENT_PROTOCOL_NEWEST);
    assert_eq!(response, ReplyBody::Holds(Vec::new()));
}

#[test]
fn c15_only_a_client_that_may_pay_learns_the_predecessors_of_a_card_that_it_may_not_read() {
    let cards = ["card-1@A", "card-2@A"].map(|name| name.parse::<AccountId>().unwrap());
    let reader = Grants { read: vec!["card-1@A".parse().unwrap()], ..Grants::default() };
    let payroll = Grants { debit: vec!["wages@A".parse().unwrap()], ..Grants::default() };

    for (grants, expected) in [(reader, [true, false]), (payroll, [true, true])] {
        let reads = Reads::Simulated(Arc::new(grants), BankFacts::default());
        assert_eq!(cards.map(|card| reads.may_learn_predecessors(card)), expected);
    }
}
