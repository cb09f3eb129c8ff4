use super::*;
use crate::ledger::Manner;

const SALE: u128 = 1;

/// A bank as the questions of a plan see it.
#[derive(Default)]
struct Bank {
    sales: Vec<Sale>,
    tries: Vec<Referred>,
    silent: &'static [&'static str],
    /// The only home whose accounts the client may debit, if it has one.
    debits_at: Option<&'static str>,
    has_opened: bool,
}

fn account(name: &str) -> AccountId {
    name.parse().unwrap()
}

fn site(name: &str) -> NodeId {
    name.parse().unwrap()
}

/// Returns a sale of 300.
fn sale(id: u128, payer: &str, payee: &str, refunded: u64) -> Sale {
    let payers = vec![account(payer)];
    let [amount, refunded] = [300, refunded].map(Amount::new);
    let named = payers.clone();
    Sale {
        id: id.into(),
        time_ms: 0,
        reference: None,
        named,
        payers,
        payee: account(payee),
        amount,
        refunded,
        is_unrefunded: false,
        has_hidden_payers: false,
    }
}

fn first_try(from: &str, to: &str, amount: u64) -> Vec<Referred> {
    let details = Details::new("V-1", "", Some(SALE.into())).unwrap();
    vec![Referred::new(9.into(), account(from), account(to), Amount::new(amount), details)]
}

/// Plans a void by a till of B whose site has these `parts`, or by a client that is no till. Returns the plan in words.
fn plan(bank: &Bank, parts: Option<&[&str]>, manner: Manner) -> String {
    let till = parts.map(|parts| Till::new(site("B"), &parts.iter().map(ToString::to_string).collect::<Vec<_>>()));
    let mut leg =
        OneLeg { site: till.as_ref().map(|till| till.site), manner, ..OneLeg::short(Some("S-1".into()), None) };
    leg.add_texts(Details::new("V-1", "", None));
    let lookup = &leg.lookup.take().unwrap();
    let mut answers = Answers::default();
    loop {
        let bound_to = bank.debits_at.map(site);
        let till = till.as_ref();
        let planner = Planner {
            leg: &leg,
            lookup,
            till,
            answers: &answers,
            bound_to,
            serving_node: &|site| site,
            believes: &|_| true,
        };
        match planner.plan() {
            Ok(leg) => return describe(&leg),
            Err(Stop::Fail(error)) => return format!("{error:?}").split('(').next().unwrap().to_owned(),
            Err(Stop::Ask(question)) => bank.answer(question, &mut answers),
        }
    }
}

impl Bank {
    fn answer(&self, question: Question, answers: &mut Answers) {
        let is_new = match question {
            Question::Sales(search) => {
                let not_heard = self.silent.iter().copied().map(site).collect();
                answers.searches.insert(search, FoundSales { sales: self.sales.clone(), not_heard }).is_none()
            }
            Question::OtherUses(_) => answers.other_uses.replace(OtherUses::default()).is_none(),
            Question::Tries(scope, _) => answers.tries.insert(scope, self.tries.clone()).is_none(),
            Question::MayDebit(account) => answers
                .may_debit
                .insert(account, self.debits_at.is_none_or(|home| site(home) == account.home()))
                .is_none(),
            Question::HasOpened(sale) => answers.has_opened.insert((sale.id, sale.payee), self.has_opened).is_none(),
            Question::AwaitSale { .. } => !std::mem::replace(&mut answers.has_awaited_sale, true),
        };
        assert!(is_new, "a question is asked twice");
    }
}

fn describe(leg: &OneLeg) -> String {
    let planned = leg.planned.as_ref().unwrap();
    let to = leg.payee_site.map_or(leg.to.first(), |site| leg.to.first().at(site).unwrap());
    let void = if planned.void.is_some() { ", may change" } else { "" };
    let others = planned.other_payments.iter().map(|id| format!(", not {}", u128::from(*id))).collect::<String>();
    format!("{} to {to}: {}{void}{others}", leg.from.first(), leg.amount.units())
}

fn with_sale(payer: &str, payee: &str, refunded: u64) -> Bank {
    Bank { sales: vec![sale(SALE, payer, payee, refunded)], ..Bank::default() }
}

#[test]
fn q3_a_void_takes_what_is_left_and_its_retry_the_first_amount() {
    let own = |refunded| with_sale("card@B", "sales@B", refunded);
    let retried = |refunded| Bank { tries: first_try("sales@B", "card@B", 200), ..own(refunded) };
    let hidden = Bank { sales: vec![Sale { has_hidden_payers: true, ..own(0).sales[0].clone() }], ..Bank::default() };
    let elsewhere = Bank { tries: first_try("sales@C", "card@B", 200), debits_at: Some("B"), ..own(200) };
    for (bank, manner, expected) in [
        (own(0), Manner::default(), "sales@B to card@B: 300, may change"),
        (own(100), Manner::default(), "sales@B to card@B: 200, may change"),
        (own(300), Manner::default(), "sales@B to card@B: 300"),
        (retried(200), Manner::default(), "sales@B to card@B: 200"),
        (retried(250), Manner::UP_TO, "sales@B to card@B: 250"),
        (retried(0), Manner::UP_TO, "sales@B to card@B: 300"),
        (hidden, Manner::default(), "HiddenPayers"),
        (elsewhere, Manner::default(), "RefundedElsewhere"),
    ] {
        assert_eq!(plan(&bank, Some(&[]), manner), expected);
    }
}

#[test]
fn q3_a_silent_site_stops_all_but_a_till() {
    let known = |silent| Bank { silent, ..with_sale("card@A", "sales@B", 0) };
    let unknown = |silent| Bank { silent, ..Bank::default() };
    for (bank, parts, expected) in [
        (known(&["B"]), None, "NotAllHeard"),
        (known(&["C"]), None, "sales@B to card@A: 300, may change"),
        (unknown(&["C"]), None, "NotAllHeard"),
        (unknown(&[]), None, "UnknownPayment"),
        (unknown(&["C"]), Some(&[][..]), "UnknownPayment"),
        (known(&["A", "C"]), Some(&[][..]), "sales@B to card..A@B: 300, may change"),
    ] {
        assert_eq!(plan(&bank, parts, Manner::default()), expected);
    }
}

#[test]
fn q3_the_other_payments_of_an_order_are_named() {
    let with = |other| Bank { sales: vec![sale(SALE, "card@B", "sales@B", 0), other], ..Bank::default() };
    let central = |refunded| with(sale(2, "gift@B", "fees@A", refunded));
    for (bank, expected) in [
        (central(0), "sales@B to card@B: 300, may change, not 2"),
        (central(300), "sales@B to card@B: 300, may change"),
        (Bank { debits_at: Some("B"), has_opened: true, ..central(0) }, "sales@B to card@B: 300, may change"),
        (with(sale(2, "gift@B", "fees@B", 0)), "SeveralPayments"),
        (with(sale(2, "gift@B", "sales@B", 0)), "sales@B to gift@B: 300, may change, not 1"),
        (with(sale(2, "gift@B", "sales@B", 300)), "sales@B to card@B: 300, may change"),
        (
            Bank { sales: (1..10).map(|id| sale(id, "card@B", "sales@B", 0)).collect(), ..Bank::default() },
            "SeveralPayments",
        ),
    ] {
        assert_eq!(plan(&bank, Some(&[]), Manner::default()), expected);
    }
}

#[test]
fn q3_a_void_chooses_only_among_the_payments_of_one_visit() {
    let bob_after = |time_ms, refunded| {
        let bob = Sale { time_ms, ..sale(2, "bob@B", "sales@B", refunded) };
        Bank { sales: vec![sale(SALE, "ann@B", "sales@B", 0), bob], ..Bank::default() }
    };
    let two_sites = vec![sale(SALE, "ann@A", "sales@B", 0), sale(2, "bob@C", "sales@B", 0)];
    let late = ORDER_SPAN_MS_MAX + 1;

    for (bank, expected) in [
        (bob_after(ORDER_SPAN_MS_MAX, 0), "sales@B to bob@B: 300, may change, not 1"),
        (bob_after(late, 0), "SeveralPayments"),
        (bob_after(late, 300), "SeveralPayments"),
        (Bank { sales: two_sites, ..Bank::default() }, "SeveralPayments"),
        (Bank { tries: first_try("sales@B", "ann@B", 300), ..bob_after(late, 0) }, "sales@B to ann@B: 300, not 2"),
    ] {
        assert_eq!(plan(&bank, Some(&[]), Manner::default()), expected);
    }
}

#[test]
fn q3_a_till_does_not_take_back_what_another_site_has_loaded_onto_a_card() {
    let table: [(Bank, &[&str]); 3] = [
        (with_sale("cash@A", "card-7@A", 0), &["card-*@*"]),
        (with_sale("cash@A", "card-7..B@A", 0), &["card-*@*"]),
        (Bank { has_opened: true, ..with_sale("cash@A", "card-7@A", 0) }, &[]),
    ];
    for (bank, parts) in table {
        assert_eq!(plan(&bank, Some(parts), Manner::default()), "SoldElsewhere");
    }
}

#[test]
fn c6_only_an_account_of_the_shop_pays_for_its_namesake() {
    let bank = |payer, payee| Bank { debits_at: Some("B"), ..with_sale(payer, payee, 0) };
    let table: [(Bank, &[&str], &str); 4] = [
        (bank("card-7@A", "sales@A"), &["card-*@*"], "sales@B to card-7..A@B"),
        (bank("card-7@A", "sales@A"), &[], "sales@B to card-7..A@B"),
        (with_sale("card-7@A", "sales@A", 0), &[], "sales@A to card-7..A@B"),
        (bank("cash@A", "card-7@A"), &["card-*@B"], "card-7@A to cash@A"),
    ];
    for (bank, parts, expected) in table {
        assert_eq!(plan(&bank, Some(parts), Manner::default()), format!("{expected}: 300, may change"));
    }
}
