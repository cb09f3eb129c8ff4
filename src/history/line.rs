//! The file format of a history: one JSON object on each line, for one call of a client
//! (docs/internals/client-history.md).
//!
//! `call` is the time at which the client began the call, and `ret` the time at which the call returned.

use std::collections::BTreeSet;
use std::io::BufRead;

use serde::{Deserialize, Serialize};

use super::{BalanceRead, Content, FinalDecision, History, RequestIdentity, Violation};
use crate::ledger::refusal::Refusal;
use crate::ledger::{AccountState, Grounds};
use crate::types::text::brief;
use crate::types::text_file::{TextError, TextReader};
use crate::types::{AccountId, Amount, Height, NodeId, Seq, TransferId};
use crate::wire::client::{Balance, ReadLevel};

/// Limit of a line. Calls and answers are short, but a note can be long.
const LINE_BYTES_MAX: usize = 64 << 10;

/// Type of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// A transfer with `id`, `from`, `to` and `amount`.
    Transfer,
    /// The opening of an account, with `id` and `account`.
    Open,
    /// A balance query with `account` and `read`.
    Balance,
}

/// Result of a call for its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Told {
    /// Approved as the entry `origin`, `seq`. `height` is set if the client knows that it is settled.
    Approved,
    /// Refused with `reason` and its fields.
    Refused,
    /// The id was used for another request.
    Conflict,
    /// The only attempt of this call was answered `expired`.
    Expired,
    /// Every attempt of this call was answered `busy` or `not ready`.
    TurnedAway,
    /// The client sent nothing.
    NotSent,
    /// The client got no outcome, but the call may have arrived.
    Unknown,
    /// A balance with `node`, `settled` and `height`, and with `spendable` and `not_heard` if the answer contained
    /// them.
    Balance,
}

/// A call of a client, which is one line of the file. `op`, `result` and `reason` determine which fields are set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(missing_docs, reason = "docs/internals/client-history.md has a table of them")]
pub struct HistoryLine {
    pub client: String,
    pub call: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ret: Option<u64>,
    pub op: Op,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<TransferId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub amount: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read: Option<ReadLevel>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seen: Option<Height>,
    #[serde(default, skip_serializing_if = "is_false")]
    pub again: bool,
    pub result: Told,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seq: Option<Seq>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown_account: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub height: Option<Height>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spendable: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<Amount>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_heard: Option<BTreeSet<NodeId>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<serde_json::Value>,
}

fn is_false(value: &bool) -> bool {
    !value
}

/// An invalid line in a history file. It is an error of the file, not a violation by the bank.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {number}: {what}")]
pub struct LineError {
    /// Number of the line, from 1.
    pub number: u64,
    /// Description of the error.
    pub what: String,
}

impl HistoryLine {
    /// Creates a call without an answer.
    fn new(client: &str, call: u64, op: Op) -> Self {
        Self {
            client: client.to_owned(),
            call,
            ret: None,
            op,
            id: None,
            from: None,
            to: None,
            amount: None,
            account: None,
            read: None,
            seen: None,
            again: false,
            result: Told::Unknown,
            origin: None,
            seq: None,
            reason: None,
            unknown_account: None,
            node: None,
            height: None,
            spendable: None,
            settled: None,
            not_heard: None,
            note: None,
        }
    }

    /// Creates a transfer with an unknown outcome.
    pub fn transfer(client: &str, call: u64, id: TransferId, from: AccountId, (to, amount): Content) -> Self {
        let line = Self::new(client, call, Op::Transfer);
        Self { id: Some(id), from: Some(from), to: Some(to), amount: Some(amount), ..line }
    }

    /// Creates an opening with an unknown outcome.
    pub fn open(client: &str, call: u64, id: TransferId, account: AccountId) -> Self {
        Self { id: Some(id), account: Some(account), ..Self::new(client, call, Op::Open) }
    }

    /// Creates a balance query without an answer. The client had seen the height `seen`.
    pub fn balance(client: &str, call: u64, account: AccountId, read: ReadLevel, seen: Height) -> Self {
        let line = Self::new(client, call, Op::Balance);
        Self { account: Some(account), read: Some(read), seen: Some(seen), ..line }
    }

    /// Adds the result, and the time at which it arrived.
    #[must_use]
    pub fn told(self, ret: u64, result: Told) -> Self {
        Self { ret: Some(ret), result, ..self }
    }

    /// Adds an approval.
    #[must_use]
    pub fn approved(self, ret: u64, (origin, seq): (NodeId, Seq), height: Option<Height>) -> Self {
        Self { origin: Some(origin), seq: Some(seq), height, ..self.told(ret, Told::Approved) }
    }

    /// Adds a refusal. Those for which a history has no rules, such as a frozen payer, are recorded as unknown.
    #[must_use]
    pub fn refused(self, ret: u64, grounds: &Grounds) -> Self {
        let line = match *grounds.refusal() {
            Refusal::InsufficientFunds { spendable, ref not_heard } => {
                Self { spendable: Some(spendable), not_heard: Some(not_heard.clone()), ..self }
            }
            Refusal::UnknownAccount { account } => Self { unknown_account: Some(account), ..self },
            Refusal::NotHome { home } => Self { node: Some(home), ..self },
            Refusal::AccountExists { .. } | Refusal::AmountZero | Refusal::SameAccount => self,
            _ => return self.told(ret, Told::Unknown),
        };
        let reason = Some(grounds.refusal().code().to_owned());
        Self { reason, height: grounds.height(), ..line.told(ret, Told::Refused) }
    }

    /// Adds the answer to a balance query.
    #[must_use]
    pub fn heard(self, ret: u64, node: NodeId, balance: Balance) -> Self {
        let Balance { spendable, settled, height, not_heard, .. } = balance;
        let line = self.told(ret, Told::Balance);
        let not_heard = Some(not_heard);
        Self { node: Some(node), spendable, settled: Some(settled), height: Some(height), not_heard, ..line }
    }

    /// Returns the line for a file, without a line break.
    pub fn text(&self) -> String {
        // Serialization cannot fail: the keys of all maps are text, and all numbers are integers.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Adds the call to a history.
    ///
    /// # Errors
    /// A description of missing or unexpected fields.
    pub fn enter(self, history: &mut History) -> Result<(), String> {
        if self.ret.is_some_and(|ret| ret < self.call) {
            return Err(
                "it returned (ret) before it was called (call); both must come from the same monotonic clock".into()
            );
        }
        let needs_ret = !matches!(self.result, Told::Unknown | Told::NotSent);
        if needs_ret && self.ret.is_none() {
            return Err(format!("the result {:?} needs a return time: ret is missing", self.result));
        }
        match self.op {
            Op::Balance => self.enter_balance(history),
            Op::Transfer => {
                let identity = (require(self.from, "from")?, require(self.id, "id")?);
                let content = (require(self.to, "to")?, require(self.amount, "amount")?);
                forbid(self.account.is_some(), "account")?;
                self.enter_request(history, identity, content)
            }
            Op::Open => {
                let account = require(self.account, "account")?;
                forbid(self.from.is_some() || self.to.is_some() || self.amount.is_some(), "from, to or amount")?;
                let identity = (account, require(self.id, "id")?);
                self.enter_request(history, identity, (account, Amount::ZERO))
            }
        }
    }

    fn enter_request(self, history: &mut History, identity: RequestIdentity, content: Content) -> Result<(), String> {
        forbid(self.read.is_some() || self.seen.is_some() || self.settled.is_some(), "read, seen or settled")?;
        if self.result != Told::NotSent {
            history.asked(identity, content, self.call);
            if self.again {
                // Another client used the id before this history began, so add a request at time 0.
                history.asked(identity, content, 0);
            }
        }

        let ret = self.ret.unwrap_or(u64::MAX);
        match self.result {
            Told::Balance => return Err("only a balance query can have a balance as its result".to_owned()),
            Told::Approved => {
                let outcome = FinalDecision::Approved(require(self.origin, "origin")?, require(self.seq, "seq")?);
                if let Some(height) = self.height {
                    history.settled_at(identity, height, ret);
                }
                let known = history.decided(identity, content, outcome, ret).map(drop);
                history.violations.extend(known.err());
            }
            Told::Refused => {
                let height = self.height;
                let refusal = self.refusal(identity, content)?;
                let checked: Result<(), Violation> = if refusal.is_malformed() {
                    History::refused_by_form(identity, content, &refusal)
                } else {
                    let grounds = Grounds::new(refusal, require(height, "height")?);
                    history.decided(identity, content, FinalDecision::Refused(grounds), ret).map(drop)
                };
                history.violations.extend(checked.err());
            }
            Told::Conflict => history.conflict(identity, content),
            Told::Expired => history.expired(identity, ret),
            Told::TurnedAway => history.turned_away(identity),
            Told::NotSent | Told::Unknown => {}
        }
        Ok(())
    }

    /// Builds the refusal from the fields of the line.
    fn refusal(self, (from, _): RequestIdentity, (to, _): Content) -> Result<Refusal, String> {
        let reason = require(self.reason, "reason")?;
        Ok(match reason.as_str() {
            "insufficient_funds" => Refusal::InsufficientFunds {
                spendable: require(self.spendable, "spendable")?,
                not_heard: require(self.not_heard, "not_heard")?,
            },
            "unknown_account" => {
                let account = require(self.unknown_account, "unknown_account")?;
                if account != from && account != to {
                    return Err(format!("unknown_account is {account}, which is not in the request"));
                }
                Refusal::UnknownAccount { account }
            }
            "account_exists" => Refusal::AccountExists { account: from },
            "amount_zero" => Refusal::AmountZero,
            "same_account" => Refusal::SameAccount,
            "not_home" => Refusal::NotHome { home: require(self.node, "node")? },
            other => {
                return Err(format!("{other:?} is not a valid reason; docs/internals/client-history.md lists them"));
            }
        })
    }

    fn enter_balance(self, history: &mut History) -> Result<(), String> {
        let account = require(self.account, "account")?;
        let read = require(self.read, "read")?;
        forbid(self.id.is_some() || self.from.is_some() || self.to.is_some() || self.again, "id, from, to or again")?;
        match self.result {
            Told::Unknown | Told::NotSent => return Ok(()),
            Told::Balance => {}
            other => {
                return Err(format!("the result of a balance query must be a balance or no answer, not {other:?}"));
            }
        }
        let fresh = read == ReadLevel::Fresh;
        let not_heard = if fresh { require(self.not_heard, "not_heard")? } else { self.not_heard.unwrap_or_default() };
        let balance = Balance {
            account,
            spendable: self.spendable,
            settled: require(self.settled, "settled")?,
            height: require(self.height, "height")?,
            not_heard,
            state: AccountState::default(),
        };
        history.reads.push(BalanceRead {
            called: self.call,
            returned: require(self.ret, "ret")?,
            fresh,
            seen: self.seen.unwrap_or_default(),
            node: require(self.node, "node")?,
            balance,
        });
        Ok(())
    }
}

fn require<T>(field: Option<T>, name: &str) -> Result<T, String> {
    field.ok_or_else(|| format!("{name} is missing"))
}

/// Returns an error if one of the fields `names`, which the `op` of the line does not allow, is present.
fn forbid(is_present: bool, names: &str) -> Result<(), String> {
    if is_present { Err(format!("{names} does not belong to this op")) } else { Ok(()) }
}

/// Reads a file into `history`, line by line. Returns the number of calls.
///
/// # Errors
/// The first invalid line.
pub fn read(input: impl BufRead, history: &mut History) -> Result<u64, LineError> {
    let mut lines = TextReader::new(input, LINE_BYTES_MAX);
    let mut calls = 0;
    while let Some(read) = lines.next_line()? {
        if read.is_blank() {
            continue;
        }
        let error = |what: String| LineError { number: read.number(), what };
        let line: HistoryLine = serde_json::from_slice(read.bytes()).map_err(|why| error(reason(&why)))?;
        line.enter(history).map_err(error)?;
        calls += 1;
    }
    Ok(calls)
}

impl From<TextError> for LineError {
    fn from(TextError { line, fault }: TextError) -> Self {
        Self { number: line, what: fault.to_string() }
    }
}

/// Limit of an error message in characters, because it can contain parts of the file.
const REASON_MAX: usize = 300;

/// Returns the parser's error with the column, but without its line number, which is always 1.
fn reason(error: &serde_json::Error) -> String {
    let text = brief(&error.to_string(), REASON_MAX);
    match text.split_once(" at line ") {
        Some((what, _)) => format!("{what}, at column {}", error.column()),
        None => text,
    }
}
