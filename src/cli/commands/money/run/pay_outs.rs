//! Finds the money that `paxbank run --all` leaves behind when it repeats a line.
//!
//! A repeated line gets its first answer and pays nothing more, even if a site with more of the payer's money has
//! reconnected since.

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use super::end::End;
use super::lines::TransferLine;
use super::slice::{Homes, Slice};
use crate::client::{PayerBalance, ReadLevel, Receipt};
use crate::ledger::Price;
use crate::types::{Amount, sum};

/// Number of lines whose balances are read at the same time.
const READS_IN_FLIGHT: usize = 8;

impl Homes {
    /// Adds the payers' present balance to the receipt of each line of `--all` that an earlier run may have paid.
    pub(super) async fn add_balances_left(&self, slice: &Slice, lines: &[usize]) {
        let empties = |index: &usize| slice.lines[*index].balancing.as_ref().is_some_and(|leg| leg.price == Price::All);
        let add_balance = async |index: usize| {
            let End::Decided(receipt) = slice.result(index).clone() else { return };
            let may_be_repeated = !self.is_new_run || receipt.was_paid_before();
            if receipt.is_approved() && may_be_repeated {
                let balance = self.balance_of_payers(&slice.lines[index]).await;
                slice.end(index, End::Decided(Box::new(Receipt { balance: Some(balance), ..*receipt })));
            }
        };
        iter(lines.iter().copied().filter(empties)).for_each_concurrent(READS_IN_FLIGHT, add_balance).await;
    }

    async fn balance_of_payers(&self, line: &TransferLine) -> PayerBalance {
        let mut left = PayerBalance::new(Amount::ZERO, false);
        for triplet in line.triplets() {
            match self.client.whole_balance(triplet.from.whole(), ReadLevel::Local, self.within).await {
                Ok(balance) => left.amount = sum([left.amount, balance.told.available()]),
                Err(_) => left.is_incomplete = true,
            }
        }
        left
    }
}
