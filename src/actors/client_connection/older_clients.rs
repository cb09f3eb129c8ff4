//! Keeps from the clients of earlier releases what their programs cannot read (N3). They would take the whole reply for
//! damage, and close the connection.

use std::time::Duration;

use super::{Service, failure};
use crate::ledger::level::program_for;
use crate::ledger::{LEVEL_FIFTH, LEVEL_WITH_UNIT};
use crate::types::{AccountId, Height};
use crate::wire::client::{
    CallBody, Failure, FailureCode, READS_EXTENDED, ReadLevel, ReplyBody, StatementPage, client_protocol_for,
};

/// Replaces the extended name of a share in a balance. Clients tell the parts apart by their sites.
const UNNAMED_SHARE: &str = "..";

/// Checks that the version of the client has the names in its call.
pub(super) fn check_names(ask: &CallBody, client_version: u32) -> Result<(), Failure> {
    if client_version < READS_EXTENDED && ask.is_extended() { Err(unreadable_names("the call")) } else { Ok(()) }
}

fn unreadable_names(subject: &str) -> Failure {
    let program = program_for(LEVEL_FIFTH);
    let message =
        format!("{subject} has a name with a colon or of more than 32 bytes; use paxbank {program} or later for it");
    failure(FailureCode::Version, message)
}

impl Service {
    /// Returns an answer as a client of this version can read it.
    pub(super) async fn fit_to_client(
        &self,
        mut response: ReplyBody,
        client_version: u32,
    ) -> Result<ReplyBody, Failure> {
        if client_version >= READS_EXTENDED {
            return Ok(response);
        }
        // Release 0.3.0 adds up an account from the balances of its shares, and would miss some.
        if let ReplyBody::Balance(balance) = &response
            && client_version == client_protocol_for(LEVEL_WITH_UNIT)
            && self.has_extended_share(balance.account).await?
        {
            return Err(unreadable_names(&format!("the money of {} at another site", balance.account)));
        }
        if remove_extended_names(&mut response) { Ok(response) } else { Err(unreadable_names("the answer")) }
    }

    async fn has_extended_share(&self, account: AccountId) -> Result<bool, Failure> {
        if self.ports.ordinary.level() < LEVEL_FIFTH {
            return Ok(false);
        }
        let whole = self.whole_balance(account, ReadLevel::Settled, Height(0), Duration::ZERO).await?;
        Ok(matches!(whole, ReplyBody::WholeBalance { balance, .. }
            if balance.parts.iter().any(|part| part.account.is_extended())))
    }
}

/// Removes extended names from an answer. Returns false if it would be wrong without them.
///
/// Lists of accounts and holds have left them out before, because their cursors are names.
fn remove_extended_names(response: &mut ReplyBody) -> bool {
    let are_short = |accounts: [AccountId; 2]| !accounts.iter().any(AccountId::is_extended);
    match response {
        ReplyBody::Payments(page) => {
            page.payments.retain(|payment| are_short([payment.from, payment.to]));
            true
        }
        ReplyBody::WholeBalance { balance, .. } => {
            for part in balance.parts.iter_mut().filter(|part| part.account.is_extended()) {
                part.account = AccountId::new(UNNAMED_SHARE, part.account.home()).expect("dots are a valid name");
            }
            true
        }
        ReplyBody::Traces { traces, .. } => retain_some(traces, |found| are_short([found.from, found.to])),
        ReplyBody::Referred(found) => retain_some(found, |payment| are_short([payment.from, payment.to])),
        ReplyBody::Statement(page) => name_accounts_of_shares(page),
        ReplyBody::Accounts(page) => !page.accounts.iter().any(|listed| listed.account.is_extended()),
        ReplyBody::Genesis(page) => !page.opening.keys().any(AccountId::is_extended),
        ReplyBody::Log(entries) | ReplyBody::Entries { entries, .. } => {
            !entries.iter().any(|entry| entry.1.action.is_extended())
        }
        ReplyBody::Chain { blocks, .. } => blocks.iter().all(|block| block.read_up_to() < LEVEL_FIFTH),
        _ => true,
    }
}

/// Keeps the readable results of a search. Returns false if there are only others: an empty answer would say that
/// nothing was paid.
fn retain_some<T>(found: &mut Vec<T>, is_readable: impl Fn(&T) -> bool) -> bool {
    let was_empty = found.is_empty();
    found.retain(is_readable);
    was_empty || !found.is_empty()
}

/// Replaces the extended names of shares in a statement by their accounts. Returns false if others remain, because a
/// statement does not add up without their entries.
fn name_accounts_of_shares(page: &mut StatementPage) -> bool {
    let account = page.account;
    let others = page.entries.iter_mut().filter_map(|entry| entry.other.as_mut());
    others.filter(|other| other.is_extended()).all(|other| {
        *other = other.purse();
        !other.is_extended() && *other != account
    })
}
