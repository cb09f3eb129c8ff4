use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;
use utoipa::PartialSchema as _;

use super::NextStep::{Final, NewId, OtherNode, Person, Repeat};
use super::Vantage::{Connected, CutOff, OwnSite};
use super::*;
use crate::client::Outcome;
use crate::ledger::{Approval, Grounds, SiteError};
use crate::output::json::ReasonJson;
use crate::types::{AccountId, Amount, Hasher, Height, NodeId, Seq};
use crate::wire::client::{Failure, FailureFact};
use crate::wire::remarks::id_ahead_message;

const CODES_PAGE: &str = include_str!("../../../../docs/reference/codes.md");
const PAYMENTS_PAGE: &str = include_str!("../../../../docs/guides/payments.md");

fn node() -> NodeId {
    "A".parse().unwrap()
}

/// Returns a refusal for each code.
fn refusals() -> Vec<Refusal> {
    let account = AccountId::of_node(node());
    let spendable = Amount::ZERO;
    let with_fields = [
        Refusal::InsufficientFunds { spendable, not_heard: [].into() },
        Refusal::CutOff { spendable, total: spendable, not_heard: [].into() },
        Refusal::Closed { account: None },
        Refusal::AccountExpired { account: None },
        Refusal::UnknownAccount { account },
        Refusal::AccountExists { account },
        Refusal::NameOfShare { account },
        Refusal::NameTaken { account },
        Refusal::Replaced { successor: account },
        Refusal::NotOpen { account },
        Refusal::ReplacementLimit { account },
        Refusal::RefundElsewhere { site: node() },
        Refusal::RefundTooLarge { left: None },
        Refusal::NotHome { home: node() },
    ];
    let plain = Refusal::CODES.iter().map(|code| Refusal::from_code(code));
    plain.filter(|refusal| !matches!(refusal, Refusal::Other { .. })).chain(with_fields).collect()
}

/// Returns the codes of everything but refusals.
fn other_codes() -> Vec<Code<'static>> {
    use FailureCode::{BadCall, Busy, NotHome, NotReady, Stopped, Store, TimedOut, UnknownAccount, Version};
    let hash = Hasher::new("test").finish();
    let node_errors = [
        NodeError::Silent { node: node() },
        NodeError::NoAddress { node: node() },
        NodeError::WrongNode { address: String::new(), expected: node(), found: node() },
        NodeError::WrongCluster { address: String::new(), expected: hash, found: hash },
        NodeError::Version {
            address: String::new(),
            why: String::new(),
            cause: crate::client::RejectionCause::Greeting,
        },
        NodeError::Broken { node: node(), why: String::new() },
        NodeError::Garbled { node: node(), why: String::new() },
    ];
    let ahead = Failure::new(NotReady, id_ahead_message(7.into(), true)).with_fact(FailureFact::IdAhead);
    let order_errors = [
        ClientError::NoNode(node_errors[0].clone().into()).into(),
        ClientError::NotReady(NodeError::Failed { node: node(), failure: ahead }.into()).into(),
        OrderError::Site(SiteError::SameAccount),
        OrderError::NoSite,
        OrderError::GroupTooLarge,
        OrderError::SeveralHolds,
        OrderError::HiddenPayers,
        OrderError::NotAllHeard([].into()),
    ];
    let unknowns = [Why::Deadline { within: Default::default(), last: None }, Why::Expired, Why::Interrupted];

    let mut codes = vec![Code::USAGE, Code::KEY, Code::UNTIL, Code::CONFLICT, Code::UNKNOWN_NODE, Code::NOT_SETTLED];
    codes.extend([Code::PENDING, Code::NOT_SEEN, Code::CLOCK, Code::OTHER_ORDER, Code::SEVERAL_PAYERS]);
    codes.extend([Code::NOT_POSSIBLE, Code::UNAUTHORIZED, Code::HOST, Code::ORIGIN, Code::PATH, Code::METHOD]);
    codes.extend([Code::UNKNOWN_BLOCK, Code::OTHER_BANK]);
    codes.extend([BadCall, Busy, NotHome, NotReady, Stopped, Store, TimedOut, UnknownAccount, Version].map(Code::from));
    codes.extend(node_errors.iter().map(Code::from));
    codes.extend(order_errors.iter().map(Code::from));
    codes.extend(unknowns.iter().map(Code::from));
    codes
}

fn late_receipt() -> Receipt {
    Receipt { came_late: true, ..Outcome::Refused(Grounds::new(Refusal::AmountZero, Height(0))).into() }
}

fn outcome<'a>(outcome: OutcomeCode, code: impl Into<Code<'a>>) -> OutcomeJson {
    OutcomeJson::without_entry(1.into(), outcome, ReasonJson::new(code, None))
}

fn quoted(cell: &str) -> impl Iterator<Item = &str> {
    cell.split('`').skip(1).step_by(2)
}

#[test]
fn the_table_of_codes_has_the_steps_of_this_module() {
    let refusals = refusals();
    let late = Code::of_refusal(&Refusal::TooLate, &late_receipt());
    let mut decided = BTreeMap::<_, BTreeSet<_>>::new();
    for code in refusals.iter().map(Code::from).chain(other_codes()).chain([late]) {
        decided.entry(code.name()).or_default().insert(code.step().name());
    }

    let rows = CODES_PAGE.lines().filter(|row| row.starts_with("| `")).map(|row| row.split(" | ").collect::<Vec<_>>());
    let mut listed = BTreeMap::new();
    for cells in rows.filter(|cells| cells[2] != "none") {
        listed.extend(quoted(cells[0]).map(|code| (code, quoted(cells[2]).collect::<BTreeSet<_>>())));
    }

    // This code is a field of an approval.
    assert_eq!(listed.remove("paid_before"), Some([Final.name()].into()));
    assert_eq!(listed, decided);
}

#[test]
fn the_openapi_document_and_the_manual_explain_each_step() {
    let steps = [Final, Repeat, NewId, OtherNode, Person];
    let schema = json!(NextStep::schema());
    assert_eq!(schema["enum"], json!(steps));
    assert_eq!(schema["enum"], json!(steps.map(NextStep::name)));

    for name in steps.map(NextStep::name) {
        assert!(schema["description"].as_str().unwrap().contains(&format!("- `{name}`: ")), "{name}");
        assert!(PAYMENTS_PAGE.contains(&format!("\n| `{name}` | ")), "{name}");
    }
}

#[test]
fn r22_too_late_asks_for_a_new_id_only_if_the_site_says_that_the_order_came_late() {
    let step = |receipt, purpose| {
        outcome(OutcomeCode::Refused, Code::of_refusal(&Refusal::TooLate, &receipt)).step_for(purpose)
    };
    assert_eq!(step(late_receipt(), Purpose::Order), NewId);
    assert_eq!(step(late_receipt(), Purpose::GivingUp), Final);
    assert_eq!(step(Receipt { came_late: false, ..late_receipt() }, Purpose::Order), Final);
    assert_eq!(step(Receipt { id_known: true, ..late_receipt() }, Purpose::Order), NewId);
    assert_eq!(step(Receipt { site_clock_ms: Some(1), ..late_receipt() }, Purpose::Order), Final);
}

#[test]
fn r22_a_change_of_state_needs_another_node_only_while_it_is_unsettled_at_an_offline_one() {
    let approval = |height| Receipt::from(Outcome::Approved(Approval { origin: node(), seq: Seq(1), height }));
    let steps = |receipt| {
        let outcome =
            OutcomeJson::of(1.into(), &receipt, AccountId::of_node(node()), &crate::types::UnitTable::default());
        [Connected, CutOff, OwnSite].map(|vantage| outcome.step_for(Purpose::StateChange(vantage)))
    };
    assert_eq!(steps(approval(None)), [Final, OtherNode, Final]);
    assert_eq!(steps(approval(Some(Height(1)))), [Final; 3]);

    let still_frozen = Receipt { still_frozen: true, not_heard: [node()].into(), ..approval(Some(Height(1))) };
    assert_eq!(steps(still_frozen), [Repeat, OtherNode, Repeat]);
}

#[test]
fn a_group_has_the_most_cautious_step_of_the_rows_that_caused_its_result() {
    let steps = |refusals: [Refusal; 2]| {
        let mut group = refusals.map(|refusal| Box::new(outcome(OutcomeCode::Refused, &refusal)));
        for row in &mut group {
            row.state_next_step(Purpose::Row);
        }
        OutcomeJson::share_next_step(&mut group);
        group.map(|row| row.next_step.unwrap())
    };
    assert_eq!(steps([Refusal::Together, Refusal::Expired]), [NewId; 2]);
    assert_eq!(steps([Refusal::Expired, Refusal::Cancelled]), [Final; 2]);
    assert_eq!(steps([Refusal::Together, Refusal::Together]), [Final; 2]);
}

#[test]
fn r22_a_failure_that_only_quotes_the_message_about_a_future_id_keeps_its_id() {
    let step = |failure| Code::from(&ClientError::NotReady(NodeError::Failed { node: node(), failure }.into())).step();

    let quote = Failure::new(FailureCode::NotReady, id_ahead_message(7.into(), false));
    assert_eq!([quote.clone(), quote.with_fact(FailureFact::IdAhead)].map(step), [NextStep::Repeat, NextStep::NewId]);
}
