//! Removes from replies what the clients of earlier releases cannot read (N3, U8). They would take the whole reply for
//! damage, and close the connection.
//!
//! Names and units are *extended* if releases before 0.5.0 cannot read them: a name with a colon or more than 32 bytes,
//! a unit with more than two decimals. The name of a remote part (`alice..A@B`) is longer than that of its account, so
//! it may be extended although the account's is not.

use std::time::Duration;

use super::caller::Reads;
use super::units::{further_units_for, unusable_unit, uses_further_unit, uses_own_unit};
use crate::ledger::level::program_for;
use crate::ledger::voters::{FIFTH_LEVEL_SITES_MAX, NODES_MAX};
use crate::ledger::{
    AccountState, DueWork, Found, LEVEL_WITH_EXTENDED_NAMES, LEVEL_WITH_MANY_SITES, LEVEL_WITH_UNIT, LEVEL_WITH_VOTERS,
    UNKNOWN_LIMIT, Verdict,
};
use crate::service::{Service, failure};
use crate::types::{AccountId, Height, TransferId, Unit};
use crate::wire::client::{
    CallBody, Failure, FailureCode, Known, Levels, READS_EXTENDED, ReadLevel, Referred, ReplyBody, StatementPage,
    Status, Welcome, client_protocol_for,
};
use crate::wire::version::SCHEDULES;

/// Replaces the extended name of a remote part in a balance. Clients tell the parts apart by their sites.
const UNNAMED_PART: &str = "..";

/// The first version whose clients know [`UNKNOWN_LIMIT`].
const READS_UNKNOWN_LIMITS: u32 = 9;

/// Time limit for the settlement that shows whether an account has paid at other sites.
const SETTLED_WITHIN: Duration = Duration::from_secs(2);

/// Checks that the version of the client has the names and units in its call.
pub(in crate::service) fn check_version(ask: &CallBody, client_version: u32) -> Result<(), Failure> {
    if client_version < READS_EXTENDED && ask.is_extended() { Err(unreadable("the call")) } else { Ok(()) }
}

fn unreadable(subject: &str) -> Failure {
    let program = program_for(LEVEL_WITH_EXTENDED_NAMES);
    let message = format!(
        "{subject} has a name with a colon or of more than 32 bytes, or a unit with more than two decimals; \
         use paxbank {program} or later for it"
    );
    failure(FailureCode::Version, message)
}

/// Fails if a client would reject the list of nodes (V9).
fn check_node_count(welcome: &Welcome, client_version: u32) -> Result<(), Failure> {
    for (most, level) in [(FIFTH_LEVEL_SITES_MAX, LEVEL_WITH_MANY_SITES), (NODES_MAX, LEVEL_WITH_VOTERS)] {
        if welcome.homes.len() > most && client_version < client_protocol_for(level) {
            let program = program_for(level);
            let message = format!("this bank has more than {most} nodes; use paxbank {program} or later for it");
            return Err(failure(FailureCode::Version, message));
        }
    }
    Ok(())
}

impl Service {
    /// Returns an answer as a client of this version can read it.
    pub(in crate::service) async fn fit_to_client(
        &self,
        mut response: ReplyBody,
        client_version: u32,
    ) -> Result<ReplyBody, Failure> {
        if let ReplyBody::Welcome(welcome) = &response {
            check_node_count(welcome, client_version)?;
        }

        if client_version < SCHEDULES {
            hide_schedules(&mut response);
        }
        if client_version < READS_UNKNOWN_LIMITS
            && let ReplyBody::Lenders(lenders) = &mut response
        {
            lenders.retain(|(_, limit)| *limit != UNKNOWN_LIMIT);
        }

        if client_version >= READS_EXTENDED {
            return Ok(response);
        }
        let is_readable = match &mut response {
            ReplyBody::Welcome(welcome) => return self.fit_welcome(welcome, client_version).map(|()| response),
            ReplyBody::Status(Status { levels: Some(levels), .. }) => {
                remove_extended_units(levels, client_version);
                true
            }
            ReplyBody::Genesis(_) if self.genesis.cluster() != self.genesis.id() => {
                let message = format!(
                    "the bank was restored; use paxbank {} or later for its chain",
                    program_for(LEVEL_WITH_EXTENDED_NAMES)
                );
                return Err(failure(FailureCode::Version, message));
            }
            ReplyBody::Genesis(_) => {
                self.ports.facts().level() < LEVEL_WITH_EXTENDED_NAMES
                    || self.genesis.level() < LEVEL_WITH_EXTENDED_NAMES
            }
            // Release 0.3.0 adds up an account from the balances of its remote parts, and would miss some.
            ReplyBody::Balance(balance) if client_version == client_protocol_for(LEVEL_WITH_UNIT) => {
                !self.has_extended_part(balance.account).await?
            }
            other => remove_extended_names(other),
        };
        if is_readable { Ok(response) } else { Err(unreadable("the whole answer")) }
    }

    /// Leaves an extended unit out of a greeting. Fails if the client could use no account of the bank: it would take
    /// the bank for one without a unit and without accounts.
    fn fit_welcome(&self, welcome: &mut Welcome, client_version: u32) -> Result<(), Failure> {
        let Some(own) = welcome.unit.filter(|unit| unit.is_extended()) else { return Ok(()) };
        welcome.unit = Some(Unit::NONE);
        let has_other_unit = further_units_for(client_version, &self.ports.facts().units()).next().is_some();
        if has_other_unit || uses_own_unit(client_version, own) { Ok(()) } else { Err(unusable_unit("this bank", own)) }
    }

    /// Returns true if an account can have remote parts that a client of this version cannot name.
    pub(in crate::service) fn hides_parts(&self, account: AccountId, client_version: u32) -> bool {
        client_version < READS_EXTENDED
            && self.ports.facts().level() >= LEVEL_WITH_EXTENDED_NAMES
            && account.has_extended_parts()
    }

    /// Fails if another site may have approved an id that the client wants to cancel. A client that cannot name the
    /// remote parts of the account asks no other site, and takes this node's refusal for that of all sites.
    pub(in crate::service) async fn check_cancel(&self, id: TransferId, account: AccountId) -> Result<(), Failure> {
        let recalled = self.recall(vec![(id, account)], &Reads::All).await?;
        if matches!(&recalled, ReplyBody::Recalled { known, .. } if matches!(known[..], [Known::Approved])) {
            return Ok(());
        }
        self.check_ready().await?;
        // A site that lends money pays before the chain has the remote part.
        let has_heard_all = self.collect(SETTLED_WITHIN).await.is_ok_and(|collected| collected.not_heard.is_empty());
        // The refusal is safe only if all nodes were heard, and the account has no part that the client cannot name.
        match self.has_extended_part(account).await {
            Err(failure) if failure.code != FailureCode::UnknownAccount => Err(failure),
            Ok(false) | Err(_) if has_heard_all => Ok(()),
            _ => Err(unreadable(&format!("{account} may have paid at another site, where it"))),
        }
    }

    async fn has_extended_part(&self, account: AccountId) -> Result<bool, Failure> {
        if self.ports.facts().level() < LEVEL_WITH_EXTENDED_NAMES {
            return Ok(false);
        }
        let whole = self.whole_balance(account, ReadLevel::Settled, Height(0), Duration::ZERO, None).await?;
        Ok(matches!(whole, ReplyBody::WholeBalance { balance, .. }
            if balance.parts.iter().any(|part| part.account.is_extended())))
    }
}

/// Removes ends and refills from an answer. An expired account is called frozen, so that it is shown as unable to pay.
fn hide_schedules(response: &mut ReplyBody) {
    let hide_end = |is_expired: &mut bool, state: &mut AccountState| {
        if std::mem::take(is_expired) {
            *state = AccountState::Frozen.max(*state);
        }
    };
    match response {
        ReplyBody::WholeBalance { balance, .. } => {
            hide_end(&mut balance.is_expired, &mut balance.state);
            balance.expires_ms = None;
            balance.refill = None;
        }
        ReplyBody::Accounts(page) => {
            for listed in &mut page.accounts {
                hide_end(&mut listed.is_expired, &mut listed.state);
                listed.expires_ms = None;
                listed.refill = None;
            }
        }
        ReplyBody::Status(Status { levels: Some(levels), .. }) => {
            levels.expiry_rules.clear();
            levels.due = DueWork::default();
        }
        _ => {}
    }
}

fn remove_extended_units(levels: &mut Levels, client_version: u32) {
    if levels.unit.is_extended() {
        levels.unit = Unit::NONE;
        levels.total = None;
    }
    levels.further_units.retain(|(further, _)| uses_further_unit(client_version, further.unit));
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
                part.account = AccountId::new(UNNAMED_PART, part.account.home()).expect("dots are a valid name");
            }
            true
        }
        ReplyBody::Traces { traces, .. } => {
            // An id is cancelled at all sites, and the home of the account reports that under a short name.
            traces.retain(|found| !(found.from.is_extended_part() && found.was_never_seen()));
            name_accounts_in_traces(traces);

            // These programs would take a payment of 0 for the release of a hold.
            let is_nothing = |found: &Found| {
                matches!(found.verdict, Verdict::Approved(_)) && found.action().level() >= LEVEL_WITH_EXTENDED_NAMES
            };
            retain_some(traces, |found| are_short([found.from, found.to]) && !is_nothing(found))
        }
        ReplyBody::Referred(found) => {
            name_accounts_in_payments(found) && retain_some(found, |payment| are_short([payment.from, payment.to]))
        }
        ReplyBody::Statement(page) => name_accounts_of_parts(page),
        ReplyBody::Accounts(page) => !page.accounts.iter().any(|listed| listed.account.is_extended()),

        ReplyBody::Entries { extras, .. } if extras.level() >= LEVEL_WITH_EXTENDED_NAMES => false,
        ReplyBody::Log(entries) | ReplyBody::Entries { entries, .. } => {
            entries.iter().all(|entry| entry.1.action.level() < LEVEL_WITH_EXTENDED_NAMES)
        }
        ReplyBody::Chain { blocks, .. } => blocks.iter().all(|block| block.read_up_to() < LEVEL_WITH_EXTENDED_NAMES),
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

/// Replaces the extended names of remote parts in approved payments by their accounts. A hold keeps its name, because
/// the client could not charge it.
fn name_accounts_in_traces(traces: &mut Vec<Found>) {
    let is_approved = |found: &Found| matches!(found.verdict, Verdict::Approved(_));
    let at_sites = traces.iter().filter(|found| is_approved(found) && found.from.is_extended_part());
    let payers: Vec<_> = at_sites.map(|found| found.from.whole()).collect();
    // The client would take the refusal of the home for that of all sites.
    traces.retain(|found| is_approved(found) || !payers.contains(&found.from));
    for found in traces.iter_mut().filter(|found| is_approved(found) && found.action().is_plain()) {
        name_accounts([&mut found.trace.from, &mut found.trace.to]);
    }
}

/// Replaces the extended names of remote parts in payments with one reference by their accounts. Returns false if that
/// would hide that two sites have paid the order.
fn name_accounts_in_payments(payments: &mut [Referred]) -> bool {
    let is_paid_twice = |one: &Referred, other: &Referred| {
        let is_other_part = one.from != other.from && one.from.whole() == other.from.whole();
        is_other_part && one.from.is_extended_part() && !(one.is_refunded() && other.is_refunded())
    };
    if payments.iter().any(|one| payments.iter().any(|other| is_paid_twice(one, other))) {
        return false;
    }
    for payment in payments.iter_mut() {
        name_accounts([&mut payment.from, &mut payment.to]);
    }
    true
}

/// Replaces extended remote parts by their accounts, unless the payment is a move between the parts of one account.
fn name_accounts([from, to]: [&mut AccountId; 2]) {
    if from.whole() != to.whole() {
        for part in [from, to] {
            if part.is_extended_part() {
                *part = part.whole();
            }
        }
    }
}

/// Replaces the extended names of remote parts in a statement by their accounts. Returns false if others remain,
/// because a statement does not add up without their entries.
fn name_accounts_of_parts(page: &mut StatementPage) -> bool {
    let account = page.account;
    let others = page.entries.iter_mut().filter_map(|entry| entry.other.as_mut());
    others.filter(|other| other.is_extended()).all(|other| {
        *other = other.whole();
        !other.is_extended() && *other != account
    })
}
