//! Compares every answer that reached a caller with the chain (R20).
//!
//! The attempts of an order may have different ids, so its entries are found by their notes, which also name the attempt
//! that made them. The exceptions are those that `docs/reference/guarantees.md` lists under "Final answers".

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use paxos_banking::history::Chain;
use paxos_banking::ledger::{Action, Entry};
use paxos_banking::types::{AccountId, Height, NodeId, TransferId};
use serde_json::Value;

use super::requests::{Approval, Row};
use super::till::{Attempt, Verdict};
use crate::stories::draw::Kind;
use crate::summary::Counts;

/// The refusals that come from a search, so that no site has seen the id.
const OF_A_SEARCH: [&str; 3] = ["unknown_payment", "not_held", "account_exists"];

/// Money that one account has paid to another one, or holds for it.
#[derive(Debug)]
struct Part {
    id: TransferId,
    from: AccountId,
    to: AccountId,
    amount: u64,
}

/// The entries that one site has made for an order.
#[derive(Debug)]
pub struct Execution {
    site: NodeId,
    /// The number of the attempt that made them.
    pub attempt: usize,
    parts: Vec<Part>,
}

impl Execution {
    pub fn approval(&self) -> Approval {
        Approval { id: self.parts[0].id, site: self.site, amount: self.parts.iter().map(|part| part.amount).sum() }
    }
}

/// The facts in the chain. Reading them shares no code with the answers of the bank.
#[derive(Default)]
pub struct Facts {
    pub by_order: BTreeMap<String, Vec<Execution>>,
    /// The sum of the refunds, by the id of the payment.
    refunds: BTreeMap<TransferId, u64>,
    ended_holds: BTreeSet<TransferId>,
    /// The sites that have lost a store, and with it their refusals and unsettled approvals.
    lost_stores: BTreeSet<NodeId>,
}

impl Facts {
    pub fn read(chain: &Chain, lost_stores: BTreeSet<NodeId>) -> Self {
        let mut facts = Self { lost_stores, ..Self::default() };
        let blocks = (1..=chain.height().0).filter_map(|height| chain.block(Height(height)));
        for (Entry { origin, operation, .. }, _, details) in blocks.flat_map(|block| block.entries()) {
            let (Action::Transfer { from, to, amount } | Action::Hold { from, to, amount }) = operation.action else {
                continue;
            };
            let details = details.cloned().unwrap_or_default();
            facts.ended_holds.extend(details.from_hold);

            // Advances and moves between sites belong to no order.
            let part = Part { id: operation.id, from: from.whole(), to: to.whole(), amount: amount.units() };
            let is_paid = part.amount > 0 && part.from != part.to && details.debt.is_none();
            if !is_paid {
                continue;
            }
            let Some((name, attempt)) = details.note.as_deref().and_then(|note| note.split_once('/')) else {
                continue;
            };
            if let Some(payment) = details.refund_of {
                *facts.refunds.entry(payment).or_default() += part.amount;
            }

            let attempt = attempt.parse().unwrap();
            let executions = facts.by_order.entry(name.to_owned()).or_default();
            match executions.iter_mut().find(|one| (one.site, one.attempt) == (origin, attempt)) {
                Some(execution) => execution.parts.push(part),
                None => executions.push(Execution { site: origin, attempt, parts: vec![part] }),
            }
        }
        facts
    }

    pub fn of(&self, name: &str) -> &[Execution] {
        self.by_order.get(name).map_or(&[], Vec::as_slice)
    }

    pub fn refunded(&self, payment: TransferId) -> u64 {
        self.refunds.get(&payment).copied().unwrap_or_default()
    }
}

/// Returns the attempts of an order and its entries, for the report of a violation.
pub fn describe(name: &str, attempts: &[Attempt], facts: &Facts) -> String {
    let mut text = format!("\n  the chain has {:?}", facts.of(name));
    for (number, attempt) in attempts.iter().enumerate().filter(|(_, attempt)| attempt.row(name).is_some()) {
        let Attempt { request, gives_up, node, process, position, heard, .. } = attempt;
        let giving_up = if *gives_up { ", giving up" } else { "" };
        write!(text, "\n  attempt {number}{giving_up}, request {position} at {node} ({process}): ").unwrap();
        write!(text, "{} {:?} {}", request.path(), request.headers(), request.body(number)).unwrap();
        if let (Some((response, _)), Some(outcome)) = (heard, attempt.outcome(name)) {
            let mut shown = outcome.as_object().or(response.body.as_object()).cloned().unwrap_or_default();
            shown.retain(|field, _| {
                ["outcome", "next_step", "id", "height", "origin", "amount", "refunded", "reason", "error"]
                    .contains(&&**field)
            });
            write!(text, "\n    {} after {} requests: {}", response.status, response.requests_read, Value::from(shown))
                .unwrap();
        }
    }
    text
}

/// Judges all orders. Returns the violations.
pub fn judge(attempts: &[Attempt], facts: &Facts, forgets_ids: bool, counts: &mut Counts) -> Vec<String> {
    let mut by_order = BTreeMap::<&str, Vec<&Attempt>>::new();
    for attempt in attempts {
        for row in &attempt.request.rows {
            by_order.entry(&row.name).or_default().push(attempt);
        }
    }

    let mut violations = Vec::new();
    for (name, own) in by_order {
        let case = Case { row: own[0].row(name).unwrap(), own, all: attempts, facts, forgets_ids };
        if let Err(what) = case.check_executions(counts).and_then(|()| case.check_answers(counts)) {
            violations.push(format!("R20: {name} {what}{}", describe(name, attempts, facts)));
        }
    }
    violations
}

/// An order with its attempts.
struct Case<'a> {
    row: &'a Row,
    own: Vec<&'a Attempt>,
    all: &'a [Attempt],
    facts: &'a Facts,
    /// True if the sites remember so few ids that they forget some during the run.
    forgets_ids: bool,
}

impl Case<'_> {
    fn executions(&self) -> &[Execution] {
        self.facts.of(&self.row.name)
    }

    /// Checks that the order was made at most once, and as its till has asked.
    fn check_executions(&self, counts: &mut Counts) -> Result<(), String> {
        let executions = self.executions();
        let request = &self.own[0].request;
        let sites: BTreeSet<_> = executions.iter().map(|one| one.site).collect();
        let most = if request.place.allows_stand_in() { sites.len() } else { 1 };
        ensure(executions.len() <= most, "is paid twice")?;
        counts.add_many("exception: paid by a stand-in too", (executions.len() > 1).into());

        for execution in executions {
            let attempt = &self.all[execution.attempt];
            let Row { from, to, body, .. } = attempt.row(&self.row.name).unwrap();
            ensure(!attempt.gives_up, "is paid by a request to give up")?;

            let parties: BTreeSet<_> = execution.parts.iter().map(|part| (part.from, part.to)).collect();
            ensure(parties.len() == execution.parts.len(), "is paid twice by one attempt")?;
            ensure(
                parties.iter().all(|(payer, payee)| from.contains(payer) && to.contains(payee)),
                "has other accounts",
            )?;

            let Approval { id, amount: paid, .. } = execution.approval();
            let is_ordered = |amount: u64| paid == amount || paid < amount && body["up_to"] == true;
            ensure(body["amount"].as_u64().is_none_or(is_ordered), "has another amount than was ordered")?;
            ensure(executions.len() > 1 || self.facts.refunded(id) <= paid, "is refunded by more than was paid")?;

            // A row that pays all of an empty card leaves no money in the chain.
            let is_made = |row: &Row| row.body["all"] == true || !self.facts.of(&row.name).is_empty();
            ensure(!request.is_group() || request.rows.iter().all(is_made), "is paid without the rest of its group")?;
        }
        Ok(())
    }

    fn check_answers(&self, counts: &mut Counts) -> Result<(), String> {
        let name = &self.row.name;
        for attempt in &self.own {
            self.check_step(attempt)?;
            match attempt.verdict(name) {
                Some(Verdict::Approved(approval)) => {
                    self.check_approval(attempt, approval)?;
                    counts.add(if attempt.gives_up { "approvals after giving up" } else { "approvals" });
                }
                Some(Verdict::Refused(code)) => {
                    self.check_refusal(attempt, &code, counts)?;
                    counts.add(if attempt.gives_up { "refusals after giving up" } else { "refusals" });
                    let is_waiting = |other: &&&Attempt| {
                        other.process == attempt.process
                            && other.position > attempt.position
                            && was_read_before(other, attempt)
                    };
                    counts.add_many("attempts behind a refusal", self.own.iter().filter(is_waiting).count() as u64);
                }
                None => counts.add(if attempt.heard.is_some() { "answers without a verdict" } else { "lost answers" }),
            }
        }
        Ok(())
    }

    /// Checks the steps that are wrong at any time, also during the faults (R22).
    fn check_step(&self, attempt: &Attempt) -> Result<(), String> {
        let Some(outcome) = attempt.outcome(&self.row.name) else { return Ok(()) };
        let step = attempt.next_step(&self.row.name).ok_or("has an answer without a step")?;

        let may_need_person = !self.facts.lost_stores.is_empty() || outcome["reason"]["code"] == "conflict";
        let is_right = match outcome["outcome"].as_str() {
            Some("approved") => step == "final" || attempt.request.is_group(),
            Some("refused") => step == "final" || step == "new_id" && !attempt.gives_up,
            Some("unknown") => step == "repeat" || step == "person" && may_need_person,
            _ => true,
        };
        ensure(is_right, &format!("has the wrong step {step}"))
    }

    fn is_released(&self) -> bool {
        self.row.kind == Kind::Release && self.row.hold.is_some_and(|hold| self.facts.ended_holds.contains(&hold))
    }

    fn check_approval(&self, attempt: &Attempt, told: Approval) -> Result<(), String> {
        let is_settled = attempt.outcome(&self.row.name).is_some_and(|outcome| outcome["height"].is_u64());
        if !is_settled && self.facts.lost_stores.contains(&told.site) {
            return Ok(());
        }
        if self.row.kind == Kind::Release {
            return ensure(self.is_released(), "is approved, but has not ended its hold");
        }
        // A stand-in may have found money although the home has found none.
        if told.amount == 0 && self.executions().iter().all(|one| one.site != told.site) {
            return ensure(self.row.body["amount"].is_null(), "is approved with an amount of 0");
        }

        ensure(!self.executions().is_empty(), "is approved, but not paid")?;
        ensure(self.executions().iter().any(|one| one.approval() == told), "is approved as another payment")?;
        let refunded = attempt.outcome(&self.row.name).and_then(|outcome| outcome["refunded"].as_u64());
        let has_refunds = refunded.unwrap_or_default() <= self.facts.refunded(told.id);
        ensure(has_refunds || !self.facts.lost_stores.is_empty(), "is reported with refunds that it lacks")
    }

    fn check_refusal(&self, refused: &Attempt, code: &str, counts: &mut Counts) -> Result<(), String> {
        let id_of = |attempt: &Attempt| attempt.row(&self.row.name).unwrap().id;
        let excuse = |paying: &Attempt| {
            // A late copy of a refused id repeats its refusal, which counts from the first attempt with that id.
            let has_same_id = |other: &&Attempt| id_of(other).is_some() && id_of(other) == id_of(refused);
            let first = self.own.iter().copied().filter(has_same_id).min_by_key(|attempt| attempt.sent_at);
            excuse(refused, first.unwrap_or(refused), code, paying, [id_of(refused), id_of(paying)])
        };

        // A release has no note, so any of its attempts may have made it.
        if self.is_released() && self.own.iter().all(|paying| excuse(paying).is_none()) {
            return Err(format!("is refused with {code}, but has ended its hold"));
        }

        // A request with other payers is refused as a different one.
        if refused.row(&self.row.name).unwrap().from != self.row.from {
            return Ok(());
        }

        let site = refused.outcome(&self.row.name).and_then(|outcome| outcome["at"].as_str());
        let stand_in = if refused.request.place.allows_stand_in() { site } else { None };
        for execution in self.executions() {
            let paying = execution.attempt;
            let forgets = |site: &str| self.forgets_ids || self.facts.lost_stores.contains(&site.parse().unwrap());
            let is_forgotten = stand_in.is_some_and(|site| site != execution.site.as_str() && forgets(site));
            let excuse =
                excuse(&self.all[paying]).or(is_forgotten.then_some("exception: a stand-in has forgotten its refusal"));
            counts.add(excuse.ok_or_else(|| format!("is refused with {code}, but attempt {paying} has paid it"))?);
        }
        Ok(())
    }
}

/// Returns the reason for which an attempt may pay although another one is refused, or `None` if it must not.
fn excuse(
    refused: &Attempt,
    first_with_id: &Attempt,
    code: &str,
    paying: &Attempt,
    ids: [Option<TransferId>; 2],
) -> Option<&'static str> {
    let is_at_same_process = refused.process == paying.process;
    let was_read = is_at_same_process && was_read_before(paying, refused);
    let (_, refused_at) = refused.heard.as_ref()?;

    match ids {
        [Some(one), Some(other)] if one == other => {
            let is_exempt = OF_A_SEARCH.contains(&code) && !is_at_same_process;
            is_exempt.then_some("exception: a search has refused it at another node")
        }
        // A refused id stays refused although the order is then paid under another one.
        [Some(_), Some(_)] if paying.sent_at > first_with_id.sent_at => Some("new tries"),
        _ if paying.sent_at >= *refused_at => Some("new tries"),
        _ if refused.request.place.allows_stand_in() && was_read => Some("exception: another site stands in"),
        _ if was_read => None,
        _ if is_at_same_process => Some("exception: delivered after the refusal"),
        _ if refused.node == paying.node => Some("exception: the node has restarted"),
        _ => Some("exception: sent to another node"),
    }
}

/// Returns true if a process had read `attempt` when it answered `answered`.
fn was_read_before(attempt: &Attempt, answered: &Attempt) -> bool {
    answered.heard.as_ref().is_some_and(|(response, _)| attempt.position < response.requests_read)
}

fn ensure(holds: bool, violation: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(violation.to_owned()) }
}
