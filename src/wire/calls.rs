//! The table of calls: one row for each [`CallBody`], with everything that a node checks before it handles the call.
//!
//! A row has four columns: the name in the audit log, the right that the call needs, its line in the audit log, and the
//! part of the node that handles it. A *leg* is one payment, hold, charge, release or refund.

use std::fmt::Display;

use super::client::{CallBody, CallLeg, Sellers, Transfer};
use crate::ledger::{Details, ReferenceKind};
use crate::types::{AccountId, TransferId};

/// The properties of a call.
pub(crate) struct CallRow<'a> {
    /// Name of the call in the audit log.
    pub(crate) name: &'static str,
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
    /// Returns the question whether an account has used a key.
    pub(crate) fn used(account: AccountId, key: Details) -> Self {
        Self::Used { account, key, or_waiting: false, others: Vec::new() }
    }

    /// Returns the row of this call.
    pub(crate) fn row(&self) -> CallRow<'_> {
        use AuditLine::{About, AboutNode, Name, Never};
        use CallHandler::{Lookup, Order, Question, Transfers};

        let (name, right, audit, route) = match self {
            Self::Hello { .. } => ("hello", Right::Known, Name, Question),
            Self::Transfers { transfers, .. } => ("transfer", Right::Debit(transfers, &[]), Name, Transfers(transfers)),
            Self::Pay { transfers, details, .. } => {
                ("transfer", Right::Debit(transfers, details), Name, Transfers(transfers))
            }
            Self::Order { legs, .. } => ("transfer", Right::Legs(legs), Name, CallHandler::Legs(legs)),
            Self::Cancel { id, account } => ("cancel", Right::Cancel(*account), About(account), Order(*id)),
            Self::Open { id, account, .. } => ("open", Right::Open(*account), About(account), Order(*id)),
            Self::Set { id, account, .. } => ("set", Right::Freeze(*account), About(account), Order(*id)),
            Self::Account { id, account, state: None, .. } => {
                ("open", Right::Open(*account), About(account), Order(*id))
            }
            Self::Account { id, account, successor: Some(new), .. } => {
                ("replace-account", Right::Replace(*account, *new), About(account), Order(*id))
            }
            Self::Account { id, account, .. } => ("set", Right::Freeze(*account), About(account), Order(*id)),
            &Self::Schedule { id, ref account, ref schedule, opens, .. } => {
                let right =
                    Right::Schedule { account: *account, opens, source: schedule.refill().map(|one| one.source) };
                (if opens { "open" } else { "schedule" }, right, About(account), Order(id))
            }
            Self::Expiry { rule, .. } => ("expiry", Right::Members, About(&rule.prefix), Question),
            Self::Used { account, key, .. }
                if key.reference_kind == ReferenceKind::Opening && key.order_key.is_none() =>
            {
                ("used", Right::Read(*account), Never, Lookup)
            }
            Self::Used { account, .. } => ("used", Right::Cancel(*account), Never, Lookup),
            Self::Lenders { account } => ("lenders", Right::Read(*account), Never, Question),
            Self::Holds { account } | Self::HoldPage { account, .. } => {
                ("holds", Right::Read(*account), About(account), Question)
            }
            Self::Debts { float, .. } => ("debts", Right::Read(*float), About(float), Lookup),
            Self::Trace { id } | Self::TraceHold { id, .. } => ("outcome", Right::Known, About(id), Lookup),
            Self::Recall { .. } => ("recall", Right::Known, Never, Question),
            Self::Balance { account, .. } | Self::WholeBalance { account, .. } => {
                ("balance", Right::Read(*account), About(account), Lookup)
            }
            Self::Log { .. } => ("log", Right::ReadAll, Name, Lookup),
            Self::Chain { .. } => ("chain", Right::ReadAll, Name, Lookup),
            Self::Genesis { .. } => ("genesis", Right::ReadAll, Name, Question),
            Self::Settle { .. } => ("settle", Right::Settle, Name, Question),
            Self::Drain { .. } => ("drain", Right::Members, Name, Question),
            Self::Status => ("status", Right::Known, Never, Question),
            Self::Statement(query) => ("statement", Right::Read(query.account), About(&query.account), Lookup),
            Self::Unrefunded { .. } => ("unrefunded", Right::Known, Name, Lookup),
            // A searched text can be any part of a card's code, which masking would not recognise.
            Self::Refer { .. } => ("find", Right::Known, Name, Lookup),
            Self::Accounts(_) => ("accounts", Right::Known, Name, Lookup),
            Self::Payments(_) => ("payments", Right::Known, Name, Lookup),
            Self::Report(_) => ("report", Right::Known, Name, Lookup),
            Self::Turnover(query) => match &query.of {
                Sellers::All => ("turnover", Right::ReadAll, Name, Lookup),
                Sellers::Account(account) => ("turnover", Right::Read(*account), About(account), Lookup),
                Sellers::Named(_) => ("turnover", Right::Known, Name, Lookup),
            },
            Self::Journal(_) => ("journal", Right::ReadAll, Name, Lookup),
            Self::Upgrade { .. } => ("upgrade", Right::Members, Name, Question),
            Self::Unit { unit, .. } => ("unit", Right::Members, About(unit), Question),
            Self::FurtherUnit { further, .. } => ("unit", Right::Members, About(further), Question),
            Self::Supply { to, .. } => ("supply", Right::Supply, About(to), Question),
            Self::Members => ("members", Right::Known, Name, Question),
            Self::Sent { .. } => ("sent", Right::Known, Never, Question),
            Self::Replace { node, .. } => ("replace", Right::Members, AboutNode(node), Question),
            Self::Remove { node, .. } => ("remove", Right::Members, AboutNode(node), Question),
            Self::ShutOut { node, .. } => ("shut_out", Right::Members, AboutNode(node), Question),
            Self::Voters { .. } => ("voters", Right::Members, Name, Question),
            Self::Add { node, .. } => ("add", Right::Members, AboutNode(node), Question),
        };
        CallRow { name, right, audit, route }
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

    /// Returns true if the details of any payment in the call meet a condition.
    pub(crate) fn has_details(&self, matches: impl Fn(&Details) -> bool) -> bool {
        match self.row().right {
            Right::Debit(_, details) => details.iter().any(|(_, details)| matches(details)),
            Right::Legs(legs) => legs.iter().any(|leg| matches(&leg.details)),
            _ => false,
        }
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
