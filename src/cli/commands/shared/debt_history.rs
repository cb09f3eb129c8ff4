//! Reads from the statement of an account what it has owed, and which top-up has repaid that (A6).

use std::time::Duration;

use tokio::time::timeout;

use crate::client::{CheckedLeg, Client, ClientError, DebtMark, ReadLevel, Receipt, Refusal};
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, NodeId, TransferId, Unit, sum};
use crate::wire::client::{STATEMENT_PAGE_MAX, StatementEntry, StatementQuery};

/// Longest time that a refused refund waits for its explanation.
const EXPLAIN_WITHIN: Duration = Duration::from_secs(3);

/// Returns the debts of an account, by its settled entries before `end_ms`.
///
/// An account may have millions of entries, so the search ends after a page's worth without an advance or a repayment.
pub(in crate::cli::commands) async fn owed_at(
    client: &Client,
    account: AccountId,
    end_ms: u64,
    within: Duration,
) -> Result<Amount, ClientError> {
    let mut statement = client.whole_statement(account, 0..end_ms, within).await?;
    let mut owed = Amount::ZERO;
    let mut repaid = Amount::ZERO;
    let mut other_entries = 0;

    // The statement begins with the newest entry, so each repayment precedes its advances.
    while other_entries < STATEMENT_PAGE_MAX
        && let Some(entry) = statement.next().await?
    {
        // In the statement of a float, credits and debits are the other way round.
        match debt_mark(&entry) {
            Some(DebtMark::Repayment) if entry.debit > Amount::ZERO => repaid = sum([repaid, entry.debit]),
            Some(DebtMark::Advance) if entry.credit > Amount::ZERO => {
                owed = sum([owed, entry.credit.saturating_sub(repaid)]);
                repaid = repaid.saturating_sub(entry.credit);
            }
            _ => {
                other_entries += 1;
                continue;
            }
        }
        other_entries = 0;
    }
    Ok(owed)
}

/// Returns lines of advice if a `refund` was refused because its top-up has repaid a debt.
pub(in crate::cli::commands) async fn advice_on_refund(
    client: &Client,
    refund: &CheckedLeg,
    receipt: &Receipt,
) -> Option<String> {
    let top_up = refund.details.refund_of?;
    let (Refusal::InsufficientFunds { spendable, .. } | Refusal::CutOff { spendable, .. }) = receipt.refusal()? else {
        return None;
    };
    let card = refund.from.whole();
    let Repayment { amount: repaid, lender } =
        timeout(EXPLAIN_WITHIN, repayment_by(client, card, top_up)).await.ok()?.ok()??;

    let unit = Unit::of(card);
    let mut advice = format!("\n{} of this top-up has repaid a debt of {card}.", unit.show(repaid));
    let rest = receipt.payable.unwrap_or(spendable);
    if rest > Amount::ZERO {
        let reference = refund.details.reference.as_deref().map_or_else(|| format!("refund-{top_up}"), str::to_owned);
        let command = paxbank("refund").arg(top_up).arg(unit.typed(rest)).option("reference", reference);
        let command = command.option_if("till", refund.manner.is_alone.then(|| refund.from.home()));
        advice.push_str(&format!("\nTo refund only the rest: {command}"));
    }

    // The card's home may have no float.
    let correction = paxbank("transfer").arg(card).arg("ACCOUNT").arg(unit.typed(refund.amount));
    let correction = correction.option_if("till", (lender != card.home()).then_some(lender));
    advice.push_str(&format!(
        "\nTo take back everything instead, which restores the debt, choose an account for corrections as ACCOUNT: {}",
        correction.option("reference", format_args!("correction-{top_up}"))
    ));
    Some(advice)
}

/// The money of a top-up that has gone to debts.
struct Repayment {
    amount: Amount,
    /// A site to which the card owed money.
    lender: NodeId,
}

/// Returns the portion of a recent top-up that has gone to the debts of a card, or is reserved for them.
async fn repayment_by(client: &Client, card: AccountId, top_up: TransferId) -> Result<Option<Repayment>, ClientError> {
    let query = StatementQuery { seen: client.seen(), ..StatementQuery::whole(card) };
    let statement = client.begin_site_statement(&query, EXPLAIN_WITHIN).await?;
    let balance = client.whole_balance(card, ReadLevel::Local, EXPLAIN_WITHIN).await?.told;
    let lost_cards: Vec<_> = balance.earlier_parts.iter().map(|part| part.account.whole()).collect();

    // A debt at another site is collected a little later, but the card cannot spend that money meanwhile.
    let balance = balance.with_earlier_cards();
    let mut repaid = balance.owed.min(balance.total.saturating_sub(balance.held));
    let mut lender = balance.parts.iter().find(|part| part.owed > Amount::ZERO).map_or(card.home(), |part| part.site);

    for entry in statement.unsettled.iter().chain(&statement.settled.told.entries) {
        let Some(other) = entry.other else { continue };
        if entry.credit > Amount::ZERO && entry.id == Some(top_up) {
            return Ok((repaid > Amount::ZERO).then_some(Repayment { amount: repaid.min(entry.credit), lender }));
        } else if entry.credit > Amount::ZERO {
            // The repayments so far came after this later credit.
            repaid = Amount::ZERO;
        } else if debt_mark(entry) == Some(DebtMark::Repayment) || lost_cards.contains(&other.whole()) {
            repaid = sum([repaid, entry.debit]);
            lender = other.home();
        }
    }
    Ok(None)
}

fn debt_mark(entry: &StatementEntry) -> Option<DebtMark> {
    entry.details.as_ref()?.debt
}
