//! Advises how to settle the debts that their accounts cannot cover (A6), for `debts`, `doctor` and pay-outs.
//!
//! For example, an order lists a bonus and then a plan, and the bonus borrows 15 that it has spent elsewhere. Without
//! the outage, the plan would have paid those 15, so the advice is a payment from the plan.

mod borrowing_orders;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::iter;
use tokio::time::timeout;

pub(in crate::cli::commands) use self::borrowing_orders::BorrowingOrders;
use crate::cli::remark;
use crate::client::{Client, ClientError, DebtMark, DebtsPage, DueMark, Findings, Payer, ReadLevel, Receipt};
use crate::ledger::{Found, Verdict, WholeBalance};
use crate::types::shell::{ShellCommand, paxbank};
use crate::types::{AccountId, Amount, TransferId, Unit, sum};
use crate::wire::client::StatementEntry;

/// Number of accounts whose history is read at once.
const READS_IN_FLIGHT: usize = 16;

/// Returns the advice for each uncovered debt of a page, by the site balance that owes. All pages share `orders`.
pub(in crate::cli::commands) async fn for_page(
    client: &Client,
    page: &DebtsPage,
    orders: &BorrowingOrders,
    within: Duration,
) -> BTreeMap<AccountId, String> {
    // Only the site of the float knows its latest repayments, and the overdrafts that it grants.
    let alternative = if page.is_current {
        "Unless the account is closed or has expired, a top-up of it, or of one that replaces it, would repay the debt."
    } else {
        "Check again when the float's site responds, because it may know of a repayment or an overdraft."
    };

    let advise = async |(&part, &amount): (&AccountId, &Amount)| {
        let advice = match repayment(client, Some(orders), part, amount, within).await {
            Some(commands) => format!("To settle it: {commands}"),
            None => format!("{alternative} {}", write_off(None, part, amount)),
        };
        (part, advice)
    };
    iter(&page.uncovered).map(advise).buffered(READS_IN_FLIGHT).collect().await
}

/// Prints how to repay the debts for which a pay-out from a list of `payers` has left money behind (L18).
pub(in crate::cli::commands) async fn print_after_pay_out(
    client: &Client,
    payers: &[AccountId],
    receipt: &Receipt,
    within: Duration,
) {
    // A receipt that was found by its reference lists no debts.
    let may_owe = receipt.was_paid_before() || receipt.left_behind.is_some_and(|left| left.owed > Amount::ZERO);
    if payers.len() < 2 || !receipt.is_approved() || !may_owe {
        return;
    }

    let reads = join_all(payers.iter().map(|payer| client.whole_balance(*payer, ReadLevel::Local, within))).await;
    let balances: Vec<_> = reads.into_iter().flatten().map(|read| read.told.with_earlier_cards()).collect();
    let unheld = |balance: &WholeBalance| balance.total_less_debts().saturating_sub(balance.held);
    let keepers: Vec<_> = balances.iter().filter(|one| unheld(one) > Amount::ZERO).map(|one| one.account).collect();
    let mut kept = sum(balances.iter().map(unheld));

    for balance in &balances {
        for part in &balance.parts {
            let amount = balance.uncovered_debt(part.account, part.owed, Amount::ZERO).min(kept);
            if amount == Amount::ZERO {
                continue;
            }
            kept = kept.saturating_sub(amount);

            // A search is cheaper than a block for so few debts.
            let commands = repayment(client, None, part.account, amount, within).await;
            let commands = commands.unwrap_or_else(|| payment_command(&keepers, part.account, amount).to_string());
            remark(format_args!(
                "{} was not paid out, because {} cannot cover a debt. To settle it: {commands}",
                Unit::of(part.account).show(amount),
                balance.account
            ));
        }
    }
}

/// Returns the commands with which the later payers of its orders repay a debt. Returns `None` if there are none, or if
/// the client cannot read the history.
async fn repayment(
    client: &Client,
    orders: Option<&BorrowingOrders>,
    part: AccountId,
    amount: Amount,
    within: Duration,
) -> Option<String> {
    let commands = timeout(within, settling_commands(client, orders, part, amount, within)).await.ok()?.ok()?;
    (!commands.is_empty()).then(|| commands.join("; "))
}

/// Returns the sentence with the payment that writes off a debt. Without a `payer`, the reader chooses one.
pub(in crate::cli::commands) fn write_off(payer: Option<AccountId>, part: AccountId, amount: Amount) -> String {
    let payment = |payer: &str| paxbank("transfer").arg(payer).arg(part).arg(Unit::of(part).typed(amount));
    match payer {
        Some(payer) => format!("To write that off: {}", payment(&payer.to_string())),
        None => format!("To write that off, choose the account that bears the loss as PAYER: {}", payment("PAYER")),
    }
}

/// A share of a debt that the later payers of its orders can settle.
struct Settlement {
    /// The newest of its advances, whose id keeps the payment from being made twice.
    advance: TransferId,
    amount: Amount,
}

/// Returns the commands that settle the newest advances of a part, up to the `uncovered` amount.
async fn settling_commands(
    client: &Client,
    orders: Option<&BorrowingOrders>,
    part: AccountId,
    mut uncovered: Amount,
    within: Duration,
) -> Result<Vec<String>, ClientError> {
    let mut statement = client.whole_statement(part.whole(), 0..u64::MAX, within).await?;
    let mut by_payers: BTreeMap<Vec<AccountId>, Settlement> = BTreeMap::new();
    let mut payments: Vec<TransferId> = Vec::new();
    let mut swept = Amount::ZERO;
    let mut returned = Amount::ZERO;

    // The statement begins with the newest entry, so each payment precedes its advance.
    while uncovered > Amount::ZERO
        && let Some(entry) = statement.next().await?
    {
        let StatementEntry { id: Some(id), height, credit, debit, details, site, returns_sweep, .. } = entry else {
            continue;
        };
        let details = details.unwrap_or_default();
        let is_here = site.unwrap_or(part.whole().home()) == part.home();

        match details.debt {
            // The sweep has taken money that was the lender's, so the customer must not pay again.
            Some(DebtMark::Advance) if swept > returned => return Ok(vec!["paxbank expiry --repair".to_owned()]),
            Some(DebtMark::Advance) if is_here => {
                let amount = credit.min(uncovered);
                uncovered = uncovered.saturating_sub(amount);

                // Half of the time is left for the search.
                let in_block = match orders {
                    Some(orders) => orders.later_payers(client, height, id, part, within / 2).await,
                    None => None,
                };
                let payers = match in_block {
                    Some(payers) => payers,
                    None => search_later_payers(client, id, &payments, part, within).await?,
                };

                let settlement = by_payers.entry(payers).or_insert(Settlement { advance: id, amount: Amount::ZERO });
                settlement.amount = sum([settlement.amount, amount]);
            }
            None if details.due == Some(DueMark::Expired) => swept = sum([swept, debit]),
            None if returns_sweep => returned = sum([returned, credit]),
            None if is_here && debit > Amount::ZERO => payments.push(id),
            _ => {}
        }
    }

    by_payers.retain(|payers, _| !payers.is_empty());
    Ok(by_payers.iter().map(|(payers, settlement)| settlement.command(payers, part)).collect())
}

/// Like [`BorrowingOrders::later_payers`], by a search for the payment or its hold. `payments` are those that `part`
/// has made since the advance, the newest first.
async fn search_later_payers(
    client: &Client,
    advance: TransferId,
    payments: &[TransferId],
    part: AccountId,
    within: Duration,
) -> Result<Vec<AccountId>, ClientError> {
    // An advance has the time of its payment's id. That of a hold is followed by the charge.
    let own = payments.iter().rfind(|payment| payment.unix_ms() == advance.unix_ms());
    let Some(&payment) = own.or(payments.last()) else { return Ok(Vec::new()) };

    let findings = client.search_id(payment, Payer::Account(part), within).await?;
    let payers = payers_after(&findings, part);

    match findings.of(part).and_then(|found| found.details.as_ref()?.from_hold) {
        Some(hold) if payers.is_empty() => {
            Ok(payers_after(&client.search_id(hold, Payer::Account(part), within).await?, part))
        }
        _ => Ok(payers),
    }
}

/// Returns the payers whose entries follow that of `part` in one order. Those that have paid nothing come last (L15).
fn payers_after(findings: &Findings, part: AccountId) -> Vec<AccountId> {
    let Some(own) = findings.of(part).filter(|own| !own.parts.is_empty()) else { return Vec::new() };
    let seq = |found: &Found| match found.verdict {
        Verdict::Approved(approval) => Some(approval.seq),
        _ => None,
    };

    let later = findings.found.iter().filter(|found| found.parts == own.parts && seq(found) > seq(own));
    let by_seq: BTreeMap<_, _> = later.map(|found| (seq(found), found.from.whole())).collect();
    by_seq.into_values().collect()
}

impl Settlement {
    fn command(&self, payers: &[AccountId], part: AccountId) -> String {
        payment_command(payers, part, self.amount)
            .option("reference", format_args!("debt-{}", self.advance))
            .to_string()
    }
}

/// Returns the command with which a list of payers pays into a site balance that owes.
fn payment_command(payers: &[AccountId], part: AccountId, amount: Amount) -> ShellCommand {
    let list: Vec<_> = payers.iter().map(AccountId::to_string).collect();
    let has_several_homes = payers.iter().any(|payer| payer.home() != payers[0].home());

    let payment = paxbank("transfer").arg(list.join(",")).arg(part).arg(Unit::of(part).typed(amount));
    payment.option_if("at", has_several_homes.then(|| part.home()))
}
