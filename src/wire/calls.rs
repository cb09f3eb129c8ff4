//! The table of calls: one row for each [`CallBody`], with everything that a node checks before it handles the call.
//!
//! A row has five columns: the name in the audit log, the first version of the client protocol that has the call, the
//! right that it needs, its line in the audit log, and the part of the node that handles it. A *leg* is one payment,
//! hold, charge, release or refund.

use std::fmt::Display;

use super::client::{
    CLIENT_PROTOCOL_VERSION, CallBody, CallLeg, KNOWS_ALL_SITES, ORDERS, READS_EXTENDED, RECALLS, Sellers, Transfer,
};
use super::version::{
    FINDS_UNREFUNDED, JOURNALS, KEEPS_METADATA, LISTS_UNSETTLED, RECEIPTS, SCHEDULES, SUMS_UP, TRACES_HOLDS,
    client_protocol_for,
};
use crate::ledger::{Details, LEVEL_WITH_KEYS, ReferenceKind};
use crate::types::{AccountId, FurtherUnit, TransferId};

/// The properties of a call.
pub(crate) struct CallRow<'a> {
    /// Name of the call in the audit log.
    pub(crate) name: &'static str,
    /// Lowest version of the protocol that has the call.
    pub(crate) version: u32,
    pub(crate) right: Right<'a>,
    pub(crate) audit: AuditLine<'a>,
    pub(crate) route: CallHandler<'a>,
}

/// The right that a call needs, if the node has an access file.
#[derive(Clone, Copy)]
pub(crate) enum Right<'a> {
    /// Any known client can make the call. The answer leaves out accounts that the client cannot read.
    Known,
    /// Spending from the debit account of each transfer. The details name the transfers that are paid out of holds.
    Debit(&'a [Transfer], &'a [(u32, Details)]),
    /// Like `Debit`, for the transfers of these legs.
    Legs(&'a [CallLeg]),
    /// Cancelling requests of this account, and looking up their keys.
    Cancel(AccountId),
    /// Opening this account.
    Open(AccountId),
    /// Freezing, closing and reopening this account.
    Freeze(AccountId),
    /// Freezing the first account, and spending from both: the second one pays the debts of the first.
    Replace(AccountId, AccountId),
    /// Changing the end or the refill of this account. A refill also needs spending from its `source`, and reading the
    /// account.
    Schedule { account: AccountId, opens: bool, source: Option<AccountId> },
    /// Reading this account.
    Read(AccountId),
    /// Reading all accounts.
    ReadAll,
    /// Starting settlements.
    Settle,
    /// Changing the nodes, the format level or the unit of the bank.
    Members,
    /// Creating money.
    Supply,
}

/// The line of a call in the audit log.
#[derive(Clone, Copy)]
pub(crate) enum AuditLine<'a> {
    /// No line: programs send the call all the time, and the answer reveals nothing of accounts.
    Never,
    /// A line with the name of the call.
    Name,
    /// A line with the name of the call and its subject, such as an account.
    About(&'a dyn Display),
    /// Like `About`, with a subject that is never masked as a card number.
    AboutNode(&'a dyn Display),
}

/// The part of a node that handles a call.
#[derive(Clone, Copy)]
pub(crate) enum CallHandler<'a> {
    /// The Ledger decides these transfers.
    Transfers(&'a [Transfer]),
    /// The Ledger decides these legs.
    Legs(&'a [CallLeg]),
    /// The Ledger decides one request with this id.
    Order(TransferId),
    /// The connection answers from the node's copy of the bank. A node with a new store has none, and refuses the call.
    Lookup,
    /// The connection answers, and the handler of the call checks the state of the node.
    Question,
}

impl CallBody {
    /// Returns the row of this call.
    pub(crate) fn row(&self) -> CallRow<'_> {
        use AuditLine::{About, AboutNode, Name, Never};
        use CallHandler::{Lookup, Order, Question, Transfers};
        const FIRST: u32 = CLIENT_PROTOCOL_VERSION;

        let (name, version, right, audit, route) = match self {
            Self::Hello { .. } | Self::Greet { .. } => ("hello", FIRST, Right::Known, Name, Question),
            Self::Transfers { transfers, .. } => {
                ("transfer", FIRST, Right::Debit(transfers, &[]), Name, Transfers(transfers))
            }
            Self::Pay { transfers, details, .. } => {
                ("transfer", version_of_pay(details), Right::Debit(transfers, details), Name, Transfers(transfers))
            }
            Self::PayUpTo { transfer, .. } | Self::PayAlone { transfer, .. } => {
                let transfers = std::slice::from_ref(transfer);
                let version = if matches!(self, Self::PayAlone { .. }) { super::version::DECIDES_ALONE } else { 6 };
                ("transfer", version, Right::Debit(transfers, &[]), Name, Transfers(transfers))
            }
            Self::PayBalancing { transfers, .. } => {
                let request = &transfers[..transfers.len().min(1)];
                ("transfer", super::version::BALANCES, Right::Debit(transfers, &[]), Name, Transfers(request))
            }
            Self::Order { legs, .. } => ("transfer", ORDERS, Right::Legs(legs), Name, CallHandler::Legs(legs)),
            Self::Cancel { id, account } => ("cancel", 3, Right::Cancel(*account), About(account), Order(*id)),
            Self::Open { id, account, .. } => ("open", FIRST, Right::Open(*account), About(account), Order(*id)),
            Self::Set { id, account, .. } => ("set", 5, Right::Freeze(*account), About(account), Order(*id)),
            Self::Account { id, account, state: None, .. } => {
                ("open", ORDERS, Right::Open(*account), About(account), Order(*id))
            }
            Self::Account { id, account, successor: Some(new), .. } => {
                ("replace-account", ORDERS, Right::Replace(*account, *new), About(account), Order(*id))
            }
            Self::Account { id, account, .. } => ("set", ORDERS, Right::Freeze(*account), About(account), Order(*id)),
            &Self::Schedule { id, ref account, ref schedule, opens, .. } => {
                let right =
                    Right::Schedule { account: *account, opens, source: schedule.refill().map(|one| one.source) };
                (if opens { "open" } else { "schedule" }, SCHEDULES, right, About(account), Order(id))
            }
            Self::Expiry { rule, .. } => {
                // An older node would ignore the options of the rule that it does not know.
                ("expiry", client_protocol_for(rule.level()), Right::Members, About(&rule.prefix), Question)
            }
            Self::Used { account, key } if key.reference_kind == ReferenceKind::Opening && key.order_key.is_none() => {
                ("used", ORDERS, Right::Read(*account), Never, Lookup)
            }
            Self::Used { account, .. } => ("used", ORDERS, Right::Cancel(*account), Never, Lookup),
            Self::Lenders { account } => ("lenders", ORDERS, Right::Read(*account), Never, Question),
            Self::Holds { account } => ("holds", 5, Right::Read(*account), About(account), Question),
            Self::HoldPage { account, .. } => {
                ("holds", KNOWS_ALL_SITES, Right::Read(*account), About(account), Question)
            }
            Self::Debts { float, .. } => ("debts", 7, Right::Read(*float), About(float), Lookup),
            Self::Trace { id } => ("outcome", FIRST, Right::Known, About(id), Lookup),
            Self::TraceHold { id, state: true, .. } => ("outcome", RECEIPTS, Right::Known, About(id), Lookup),
            Self::TraceHold { id, .. } => ("outcome", TRACES_HOLDS, Right::Known, About(id), Lookup),
            Self::Recall { .. } => ("recall", RECALLS, Right::Known, Never, Question),
            Self::Balance { account, .. } => ("balance", FIRST, Right::Read(*account), About(account), Lookup),
            Self::WholeBalance { account, .. } => {
                ("balance", KNOWS_ALL_SITES, Right::Read(*account), About(account), Lookup)
            }
            Self::Log { .. } => ("log", FIRST, Right::ReadAll, Name, Lookup),
            Self::Chain { .. } => ("chain", FIRST, Right::ReadAll, Name, Lookup),
            Self::Genesis { .. } => ("genesis", FIRST, Right::ReadAll, Name, Question),
            Self::Settle { .. } => ("settle", FIRST, Right::Settle, Name, Question),
            Self::Drain { .. } => ("drain", 5, Right::Members, Name, Question),
            Self::Status => ("status", FIRST, Right::Known, Never, Question),
            Self::Statement(query) => {
                let version = if query.is_whole { KNOWS_ALL_SITES } else { 3 };
                let version = if query.unsettled_at.is_some() { LISTS_UNSETTLED } else { version };
                ("statement", version, Right::Read(query.account), About(&query.account), Lookup)
            }
            Self::Refer { reference } | Self::ReferPage { reference, .. } => {
                ("find", 4, Right::Known, About(reference), Lookup)
            }
            Self::Unrefunded { .. } => ("unrefunded", FINDS_UNREFUNDED, Right::Known, Name, Lookup),
            Self::Accounts(query) => ("accounts", 6, Right::Known, About(&query.prefix), Lookup),
            // An older node would ignore this condition, and list all payments.
            Self::Payments(query) if !query.metadata.is_empty() => {
                ("payments", KEEPS_METADATA, Right::Known, Name, Lookup)
            }
            Self::Payments(query) if !query.accounts.is_empty() => ("payments", SUMS_UP, Right::Known, Name, Lookup),
            Self::Payments(query) if query.reads_log() => ("payments", LISTS_UNSETTLED, Right::Known, Name, Lookup),
            Self::Payments(_) => ("payments", 6, Right::Known, Name, Lookup),
            Self::Report(_) => ("report", SUMS_UP, Right::Known, Name, Lookup),
            Self::Turnover(query) => match &query.of {
                Sellers::All => ("turnover", SUMS_UP, Right::ReadAll, Name, Lookup),
                Sellers::Account(account) => ("turnover", SUMS_UP, Right::Read(*account), About(account), Lookup),
                Sellers::Named(name) => ("turnover", SUMS_UP, Right::Known, About(name), Lookup),
            },
            Self::Journal(_) => ("journal", JOURNALS, Right::ReadAll, Name, Lookup),
            Self::Upgrade { .. } => ("upgrade", 4, Right::Members, Name, Question),
            Self::Unit { unit, .. } => ("unit", 5, Right::Members, About(unit), Question),
            Self::FurtherUnit { further, .. } => ("unit", 6, Right::Members, About(further), Question),
            Self::Supply { to, .. } => ("supply", 5, Right::Supply, About(to), Question),
            Self::Members => ("members", 4, Right::Known, Name, Question),
            Self::Sent { .. } => ("sent", 4, Right::Known, Never, Question),
            Self::Replace { node, .. } => ("replace", 4, Right::Members, AboutNode(node), Question),
            Self::Remove { node, .. } => ("remove", 4, Right::Members, AboutNode(node), Question),
            Self::ShutOut { node, .. } => ("shut_out", ORDERS, Right::Members, AboutNode(node), Question),
            Self::Voters { .. } => ("voters", super::version::KNOWS_VOTERS, Right::Members, Name, Question),
            Self::Add { node, .. } => ("add", 4, Right::Members, AboutNode(node), Question),
        };
        CallRow { name, version, right, audit, route }
    }

    /// Returns the first account that the call names and that `matches`.
    pub(crate) fn find_account(&self, matches: impl Fn(&AccountId) -> bool) -> Option<AccountId> {
        let among = |Transfer(_, from, to, _): &Transfer| [*from, *to].into_iter().find(|one| matches(one));
        match (self.row().right, self) {
            (Right::Debit(transfers, _), _) => transfers.iter().find_map(among),
            (Right::Replace(old, new), _) => [old, new].into_iter().find(matches),
            (Right::Schedule { account, source, .. }, _) => [account].into_iter().chain(source).find(matches),
            (Right::Legs(legs), _) => legs.iter().flat_map(|leg| &leg.transfers).find_map(among),
            (Right::Cancel(account) | Right::Open(account) | Right::Freeze(account) | Right::Read(account), _)
            | (_, &Self::Supply { to: account, .. }) => Some(account).filter(matches),
            _ => None,
        }
    }

    /// Returns true if the call has amounts, which a person may have typed.
    pub(crate) fn has_amounts(&self) -> bool {
        matches!(
            self.row().right,
            Right::Debit(..) | Right::Legs(_) | Right::Supply | Right::Schedule { source: Some(_), .. }
        )
    }

    /// Returns true if the call has an extended unit (U8) or name (N2), also in a filter or a cursor.
    pub(crate) fn is_extended(&self) -> bool {
        let others = match self {
            Self::Unit { unit, .. } | Self::FurtherUnit { further: FurtherUnit { unit, .. }, .. } => {
                return unit.is_extended();
            }
            Self::Genesis { after } => [*after, None, None],
            Self::HoldPage { after, .. } => [after.map(|(payer, _)| payer), None, None],
            Self::Accounts(query) => [query.after, None, None],
            Self::Payments(query) => [query.account, query.payer, query.payee],
            _ => [None; 3],
        };
        others.iter().flatten().any(AccountId::is_extended) || self.find_account(AccountId::is_extended).is_some()
    }

    /// Returns true if the details of any payment in the call meet a condition.
    pub(crate) fn has_details(&self, matches: impl Fn(&Details) -> bool) -> bool {
        match self.as_order().as_ref().unwrap_or(self).row().right {
            Right::Debit(_, details) => details.iter().any(|(_, details)| matches(details)),
            Right::Legs(legs) => legs.iter().any(|leg| matches(&leg.details)),
            _ => false,
        }
    }

    /// Returns the lowest version of the protocol that has this call, with its names and its metadata.
    pub fn version(&self) -> u32 {
        let of_names = if self.is_extended() { READS_EXTENDED } else { 0 };
        let of_metadata = if self.has_details(|details| !details.metadata.is_empty()) { KEEPS_METADATA } else { 0 };
        self.row().version.max(of_names).max(of_metadata)
    }
}

/// Returns the lowest version of the protocol in which payments can have these details.
fn version_of_pay(details: &[(u32, Details)]) -> u32 {
    match details {
        [] => 3,
        _ if details.iter().any(|(_, details)| details.level() >= LEVEL_WITH_KEYS) => ORDERS,
        _ if details.iter().any(|(_, details)| details.has_terms()) => 5,
        _ => 4,
    }
}

impl CallHandler<'_> {
    /// Returns the number of requests that the Ledger decides, which is the weight of the call. `None` for calls that
    /// the connection answers.
    pub(crate) fn requests_len(self) -> Option<usize> {
        match self {
            Self::Transfers(transfers) => Some(transfers.len()),
            Self::Legs(legs) => Some(legs.len()),
            Self::Order(_) => Some(1),
            Self::Lookup | Self::Question => None,
        }
    }

    /// Returns the ids of the requests that the Ledger decides, in their order.
    pub(crate) fn ids(self) -> impl Iterator<Item = TransferId> {
        let (transfers, legs, single): (&[Transfer], &[CallLeg], _) = match self {
            Self::Transfers(transfers) => (transfers, &[], None),
            Self::Legs(legs) => (&[], legs, None),
            Self::Order(id) => (&[], &[], Some(id)),
            Self::Lookup | Self::Question => (&[], &[], None),
        };
        let firsts = legs.iter().filter_map(|leg| leg.transfers.first());
        transfers.iter().chain(firsts).map(|transfer| transfer.0).chain(single)
    }
}
