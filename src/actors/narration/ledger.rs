//! Narrates the decisions of a home, and the blocks that it applies.

use std::collections::BTreeMap;

use super::narrate;
use super::text::{LISTED_MAX, decision_text, round_text, settles_text};
use crate::ledger::effect::{Effect, Record};
use crate::ledger::{Action, Answer, Approval, Bank, Block, Home, HomeAction, RefusedRequest};
use crate::output::render::{action_text_in, balances_text_in, details_text_in, refusal_text};
use crate::types::{AccountId, Amount, NodeId, Seq, UnitTable};

/// Returns the lines for a step that `home` has just made. They may only be printed once its records are durable.
pub(in crate::actors) fn step_lines(me: NodeId, home: &Home, effects: &[Effect<HomeAction>]) -> Vec<String> {
    let units = home.bank().units();

    let mut lines = Vec::new();
    let mut approved = Vec::new();
    let mut details = BTreeMap::new();
    let mut refused = Vec::new();
    for effect in effects {
        let Effect::Persist(record) = effect else { continue };
        match record {
            Record::Block(block) => lines.extend(block_lines(block, home.bank())),
            Record::Log { first, operations } => approved.extend((first.0..).map(Seq).zip(operations)),
            Record::Extras { extras, .. } => details.extend(extras.all_details()),
            Record::Refused { refusals, .. } => {
                refused.extend(refusals.iter().map(|refused| refusal_line(refused, units)))
            }
            _ => {}
        }
    }

    // The home knows only the funds after the whole step, so they are shown with the last entry of each payer.
    let last_by_payer: BTreeMap<_, _> = approved.iter().map(|(seq, operation)| (operation.account(), *seq)).collect();
    for (seq, operation) in approved {
        let payer = operation.account();
        let shows_funds = matches!(operation.action, Action::Transfer { .. }) && last_by_payer[&payer] == seq;
        let funds = if shows_funds { home.spendable(payer).map(|amount| (payer, amount)) } else { None };
        let what = action_text_in(&operation.action, units) + &details_text_in(details.get(&seq).copied(), units);
        let answer = Answer::Approved(Approval { origin: me, seq, height: None });
        lines.push(format!("  {what:<9}  {}", decision_text(&answer, funds, units)));
    }

    lines.extend(refused);
    lines
}

/// Narrates the payments whose insufficient funds make `home` start a round.
pub(in crate::actors) fn announce_round(home: &Home) {
    for request in home.pending_requests().take(LISTED_MAX) {
        if let Some(spendable) = home.spendable(request.from).filter(|spendable| *spendable < request.amount) {
            let block = home.bank().height().next();
            narrate(|| {
                format!(
                    "  {}",
                    round_text(request.from, request.to, request.amount, spendable, block, home.bank().units())
                )
            });
        }
    }
}

/// Describes a block, and the balances after it if they fit into a line.
fn block_lines(block: &Block, bank: &Bank) -> Vec<String> {
    let mut lines = vec![format!("  {}", settles_text(block, bank.units()))];
    if block.entry_count() > 0 && bank.height() == block.height() && bank.balances().len() <= LISTED_MAX {
        // The site balances of an account are shown as their sum.
        let mut totals: BTreeMap<AccountId, Amount> = BTreeMap::new();
        for (account, amount) in bank.balances().sorted() {
            let total = totals.entry(account.whole()).or_default();
            *total = Amount::new(total.units().saturating_add(amount.units()));
        }
        lines.push(format!("  Balances: {}.", balances_text_in(&totals, bank.units())));
    }
    lines
}

fn refusal_line(refused: &RefusedRequest, units: &UnitTable) -> String {
    let why = refusal_text(&refused.grounds, units.of(refused.action.account()));
    let what = match refused.action {
        // An id that was cancelled before any request used it is stored as an opening, too.
        Action::Open { .. } => format!("id {}", refused.id),
        action => action_text_in(&action, units),
    };
    format!("  {what:<9}  refused: {why}")
}
