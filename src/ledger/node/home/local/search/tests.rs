use super::*;
use crate::ledger::node::home::Home;
use crate::ledger::node::home::tests::sites::{Sites, account, outcomes, payment};
use crate::ledger::node::home::tests::ticket;
use crate::ledger::{Change, Described, LEVEL_WITH_KEYS, Leg, Request};
use crate::types::entropy::Entropy;

fn named(reference: &str) -> Details {
    Details::new(reference, "", None).unwrap()
}

fn seqs(home: &Home, query: &LogQuery) -> Vec<u64> {
    home.search_log(query).entries.iter().map(|entry| entry.seq.0).collect()
}

#[test]
fn a7_searches_agree_with_a_list_of_the_payments_while_blocks_settle_parts_of_the_log() {
    const CARDS: [&str; 3] = ["ann@A", "bob@A", "eve@A"];
    Sites::run(&CARDS.map(|card| (card, 1_000)), |sites| {
        let mut entropy = Entropy::from_seed(7);
        let mut below = |bound: usize| entropy.below(bound as u64) as usize;
        let mut unsettled: Vec<(u64, &str, String)> = Vec::new();

        for seq in 1..=120_u64 {
            let card = CARDS[seq as usize % 3];
            let reference = format!("batch-{}#{}", seq / 30, seq / 3);
            let mut sale = payment(seq.into(), card, 1, named(&reference));
            sale.past.reached = sites.running("A").bank().height();
            assert_eq!(sites.pay("A", &sale), "approved");
            unsettled.push((seq, card, reference));

            if below(10) == 0 {
                let count = 1 + below(unsettled.len());
                let home = sites.running("A");
                let mut offer = home.offer();
                offer.operations.truncate(count);
                offer.extras = home.extras_from(home.log_first(), count);
                sites.settle_offers("A", [("A".parse().unwrap(), offer)]);
                unsettled.drain(..count);
            }

            // A table is often several steps behind.
            let card = CARDS[below(3)];
            let earlier = below(seq as usize + 1);
            let reference = format!("batch-{}#{}", earlier / 30, earlier / 3);
            let batch = format!("batch-{}#", earlier / 30);
            let kind = below(4);
            let key = match kind {
                0 => LogKey::Account(account(card)),
                1 => LogKey::Name(reference.clone().into()),
                2 => LogKey::Use(account(card), reference.clone().into()),
                _ => LogKey::batch_of(&reference).unwrap(),
            };

            let before = Seq(seq + 1 - below(2) as u64);
            let count = 1 + below(5);
            let matching = unsettled.iter().filter(|(seq, payer, own)| {
                let has_key =
                    [*payer == card, *own == reference, *payer == card && *own == reference, own.starts_with(&batch)];
                has_key[kind] && *seq < before.0
            });
            let mut expected: Vec<_> = matching.rev().take(count).map(|(seq, ..)| *seq).collect();
            expected.reverse();
            let query = LogQuery { before, count, ..LogQuery::any_of([key]) };
            assert_eq!(seqs(sites.running("A"), &query), expected, "{query:?}");
        }
    });
}

#[test]
fn l16_a_search_for_one_payer_has_the_whole_payment_and_all_parts_of_its_refund() {
    Sites::run(&[("promo@A", 2), ("ann@A", 10), ("line@A", 0), ("till@A", 0)], |sites| {
        sites.change("A", Change::Level(LEVEL_WITH_KEYS));
        let leg = |id, pairs: &[(&str, &str)], details: Details| {
            let mut shares = pairs.iter().map(|(from, to)| {
                let share = payment(id, from, 5, details.clone());
                Described { request: Request { to: account(to), ..share.request }, ..share }
            });
            let first = shares.next().unwrap();
            Leg { others: shares.collect(), ..first.into() }
        };
        let home = sites.at("A");
        let reached = home.bank().height();
        let sale = leg(1, &["promo@A", "ann@A", "line@A"].map(|payer| (payer, "till@A")), named("sale"));
        let back = Details { refund_of: Some(1.into()), ..named("void") };
        let void = leg(2, &["promo@A", "ann@A"].map(|payer| ("till@A", payer)), back);
        for mut leg in [sale, void] {
            for share in leg.shares_mut() {
                share.past.reached = reached;
            }
            assert_eq!(outcomes(&home.submit_legs([ticket(0)], &[leg], false)), ["approved"]);
        }

        let of_line = LogQuery::any_of([LogKey::Use(account("line@A"), "sale".into())]);
        assert_eq!(seqs(home, &of_line), [1, 2, 3]);
        assert_eq!(seqs(home, &LogQuery { with_refunds: true, ..of_line }), [1, 2, 3, 4, 5]);

        let entries = home.search_log(&LogQuery::any_of([LogKey::Name("void".into())])).entries;
        assert_eq!(
            entries.iter().map(|entry| (entry.seq.0, entry.operation.id)).collect::<Vec<_>>(),
            [(4, 2.into()), (5, 2.into())]
        );
    });
}
