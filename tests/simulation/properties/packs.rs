//! The guard of pack accounts. Money that enters one without a date would be swept as expired.

use paxos_banking::ledger::{Details, Entry, Schedule};
use paxos_banking::types::Amount;

use super::*;

/// P2: each credit to a pack account in the last block has a date, unless it refunds the account's own payment or
/// sweep. The packs of the account then add up to its whole balance, less its debts.
pub fn p2_each_credit_has_a_date(chain: &Chain, block: &Block) -> CheckResult {
    let bank = chain.tip();
    if bank.expiry_rules().is_empty() {
        return Ok(());
    }

    for (entry, _, details) in block.entries() {
        let Action::Transfer { from, to, amount } = entry.operation.action else { continue };
        if amount == Amount::ZERO || from.whole() == to.whole() {
            continue;
        }

        if bank.packs_of(to, 0).is_some() {
            let has_date = matches!(details.and_then(|details| details.schedule.as_deref()), Some(Schedule::Load(_)));
            ensure(has_date || refunds_own_payment(chain, to.whole(), details), || {
                format!("P2: {entry:?} credits a pack account without a date: {details:?}")
            })?;
        }
        packs_cover_the_balance(chain, from.whole())?;
        packs_cover_the_balance(chain, to.whole())?;
    }
    Ok(())
}

fn refunds_own_payment(chain: &Chain, account: AccountId, refund: Option<&Details>) -> bool {
    let Some(payment) = refund.and_then(|refund| refund.refund_of) else { return false };
    let is_own = |entry: Entry| entry.operation.id == payment && entry.operation.account().whole() == account;

    let blocks = (1..=chain.height().0).rev().filter_map(|height| chain.block(Height(height)));
    blocks.flat_map(|block| block.entries()).any(|(entry, ..)| is_own(entry))
}

fn packs_cover_the_balance(chain: &Chain, account: AccountId) -> CheckResult {
    let Some(packs) = chain.tip().packs_of(account, 0) else { return Ok(()) };
    let in_packs: u64 = packs.iter().map(|pack| pack.left.units()).sum();

    let parts = chain.tip().balances().iter().filter(|(part, _)| part.whole() == account);
    let balance: u64 = parts.map(|(_, amount)| amount.units()).sum();
    let debts = chain.tip().marks().debts().iter().filter(|debt| debt.account.whole() == account);
    let owed: u64 = debts.map(|debt| debt.amount.units()).sum();
    ensure(in_packs == balance.saturating_sub(owed), || {
        format!("P2: {account} has {balance} and owes {owed}, but has the packs {packs:?}")
    })
}
