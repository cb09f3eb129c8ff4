//! Finds the orders that got advances in the blocks of those advances.
//!
//! The sales of an outage are settled in few blocks. Reading each of them once is much cheaper than a search by id for
//! each of thousands of debts, for which every node reads such a block again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::OnceCell;

use crate::client::{Client, DebtMark, locked};
use crate::ledger::{Action, Block, Details, Operation};
use crate::types::{AccountId, Height, TransferId};

/// The accounts that follow the borrower among the payers of its order, by the id of the advance and the borrower.
type LaterPayers = BTreeMap<(TransferId, AccountId), Vec<AccountId>>;

/// The orders with advances in the blocks that were read so far.
#[derive(Default)]
pub(in crate::cli::commands) struct BorrowingOrders {
    /// A block that could not be read has no orders, and is not requested again.
    by_height: Mutex<BTreeMap<Height, Arc<OnceCell<LaterPayers>>>>,
}

impl BorrowingOrders {
    /// Returns the accounts that would have paid if `part` had not got an advance. Returns `None` if the client cannot
    /// read the block of that advance in time, or lacks the permission.
    pub(super) async fn later_payers(
        &self,
        client: &Client,
        height: Height,
        advance: TransferId,
        part: AccountId,
        within: Duration,
    ) -> Option<Vec<AccountId>> {
        let orders = Arc::clone(locked(&self.by_height).entry(height).or_default());
        let read = || async move {
            let mut pages = client.chain(None, height, Some(height), within);
            let block = pages.next().await.ok().flatten().and_then(|mut blocks| blocks.pop());
            block.map_or_default(|block| later_payers_in(&block))
        };
        orders.get_or_init(read).await.get(&(advance, part)).cloned()
    }
}

fn later_payers_in(block: &Block) -> LaterPayers {
    let is_advance = |details: Option<&Details>| details.is_some_and(|details| details.debt == Some(DebtMark::Advance));
    let mut later_payers = LaterPayers::new();

    // An order is settled as one group: its advances, and then an entry for each payer (A5, L15).
    let mut entries = block.entries();
    while let Some(first @ (_, _, details)) = entries.next() {
        if !is_advance(details) {
            continue;
        }
        let others = details.map_or(0, |details| details.together.saturating_sub(1) as usize);
        let group = std::iter::once(first).chain(entries.by_ref().take(others));
        let (advances, payments): (Vec<_>, Vec<_>) = group.partition(|(_, _, details)| is_advance(*details));

        for (entry, ..) in advances {
            let Operation { id, action: Action::Transfer { to: borrower, .. } } = entry.operation else { continue };
            let payers = payments.iter().map(|(payment, ..)| payment.operation.account());
            let later = payers.skip_while(|payer| *payer != borrower).skip(1);
            later_payers.insert((id, borrower), later.map(|payer| payer.whole()).collect());
        }
    }
    later_payers
}
