//! Finds the plans whose refill has missed a lost sale. The new store has refilled too little then, and the repeated
//! sale comes out of a period to which it does not belong.

use std::collections::BTreeMap;
use std::time::Duration;

use super::earlier::SinceLoss;
use super::report::RowEnd;
use crate::client::{Client, ReadLevel};
use crate::input::approvals::{ApprovalKind, LostApproval};
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, TransferId, Unit};

/// The sales that this run has repeated, by their payer, if that was refilled since the loss.
#[derive(Default)]
pub(super) struct RepeatedSales(BTreeMap<AccountId, Vec<RepeatedSale>>);

struct RepeatedSale {
    id: TransferId,
    time_ms: u64,
    /// Negative for a refund.
    amount: i128,
}

impl RepeatedSales {
    pub(super) fn record(&mut self, row: &LostApproval, end: &RowEnd, since_loss: &SinceLoss) {
        // The lost store had refilled the sales above.
        if row.kind == ApprovalKind::Fill {
            self.0.remove(&row.to());
        }
        if row.kind != ApprovalKind::Pay || !end.is_made_now() {
            return;
        }
        for part in &row.parts {
            let (account, sign) = if row.details.is_refund() { (part.to, -1) } else { (part.from, 1) };
            if since_loss.last_refill_ms(account.whole()).is_some() {
                let amount = sign * i128::from(part.amount.units());
                self.0.entry(account.whole()).or_default().push(RepeatedSale {
                    id: row.id,
                    time_ms: row.time_ms,
                    amount,
                });
            }
        }
    }

    /// Returns a sentence for each plan that lacks money, with the command that makes it up.
    pub(super) async fn warnings(&self, client: &Client, since_loss: &SinceLoss, within: Duration) -> Vec<String> {
        let mut warnings = Vec::new();
        for (&account, sales) in &self.0 {
            let balance = client.whole_balance(account, ReadLevel::Local, within).await;
            let Some(refill) = balance.ok().and_then(|balance| balance.told.refill) else { continue };
            let refilled_ms = since_loss.last_refill_ms(account).unwrap_or_default();
            let missed = sales.iter().filter(|sale| refill.next_period_ms(sale.time_ms) <= refilled_ms);
            let Ok(units @ 1..) = u64::try_from(missed.map(|sale| sale.amount).sum::<i128>()) else { continue };
            let amount = Amount::new(units).min(refill.total);
            let unit = Unit::of(account);
            let transfer = paxbank("transfer").arg(refill.source).arg(account).arg(unit.typed(amount));
            let transfer = transfer.option("reference", format_args!("missed-{}", sales[0].id));
            let amount = unit.show(amount);
            warnings.push(format!(
                "the refill of {account} has missed {amount} that was spent in an earlier period. To make that up: \
                 {transfer}"
            ));
        }
        warnings
    }
}
