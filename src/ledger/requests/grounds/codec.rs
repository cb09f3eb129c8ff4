//! The form in which [`Grounds`] are sent and stored.
//!
//! That form has only the six variants of [`Reason`]. Every other refusal travels as a [`Cause`], beside a reason that
//! stands in for it and carries its data. All other code makes and matches on a [`Refusal`].

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Fields, Grounds};
use crate::ledger::requests::refusal::Refusal;
use crate::types::{AccountId, Amount, Height, NodeId, text};

/// The beginning of the cause of a [`Refusal::CutOff`]. The payer's total follows it.
const CUT_OFF: &str = "cut_off:";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "code")]
pub(in crate::ledger) enum Reason {
    InsufficientFunds { height: Height, spendable: Amount, not_heard: BTreeSet<NodeId> },
    UnknownAccount { height: Height, account: AccountId },
    AccountExists { height: Height, account: AccountId },
    AmountZero,
    SameAccount,
    NotHome { home: NodeId },
}

/// The code of a refusal that no [`Reason`] has.
#[derive(Serialize, Deserialize)]
#[serde(transparent)]
pub(in crate::ledger) struct Cause(#[serde(deserialize_with = "text::deserialize")] String);

impl Reason {
    pub(in crate::ledger) fn of(grounds: &Grounds) -> Self {
        let Fields { ref refusal, height, spendable, ref other_nodes } = *grounds.0;
        let Some(height) = height else {
            return match *refusal {
                Refusal::AmountZero => Self::AmountZero,
                Refusal::NotHome { home } => Self::NotHome { home },
                _ => Self::SameAccount,
            };
        };

        match (refusal, refusal.account()) {
            (Refusal::InsufficientFunds { spendable, not_heard } | Refusal::CutOff { spendable, not_heard, .. }, _) => {
                Self::InsufficientFunds { height, spendable: *spendable, not_heard: not_heard.clone() }
            }
            (&Refusal::RefundElsewhere { site }, _) => {
                Self::InsufficientFunds { height, spendable, not_heard: [site].into() }
            }
            (&Refusal::AccountExists { account }, _) => Self::AccountExists { height, account },
            (_, Some(account)) => Self::UnknownAccount { height, account },
            (_, None) => Self::InsufficientFunds { height, spendable, not_heard: other_nodes.clone() },
        }
    }

    /// Returns the grounds that this reason and its cause stand for.
    pub(in crate::ledger) fn decode(self, cause: Option<Cause>) -> Grounds {
        let refusal = match cause {
            Some(cause) => cause.refusal(&self),
            None => self.refusal(),
        };

        match self {
            Self::InsufficientFunds { height, spendable, not_heard } => {
                Grounds::new(refusal, height).with_funds(spendable, not_heard)
            }
            Self::UnknownAccount { height, .. } | Self::AccountExists { height, .. } => Grounds::new(refusal, height),
            Self::AmountZero | Self::SameAccount | Self::NotHome { .. } => {
                Grounds::new(refusal, Height(0)).without_payee()
            }
        }
    }

    fn refusal(&self) -> Refusal {
        match *self {
            Self::InsufficientFunds { spendable, ref not_heard, .. } => {
                Refusal::InsufficientFunds { spendable, not_heard: not_heard.clone() }
            }
            Self::UnknownAccount { account, .. } => Refusal::UnknownAccount { account },
            Self::AccountExists { account, .. } => Refusal::AccountExists { account },
            Self::AmountZero => Refusal::AmountZero,
            Self::SameAccount => Refusal::SameAccount,
            Self::NotHome { home } => Refusal::NotHome { home },
        }
    }
}

impl Cause {
    pub(in crate::ledger) fn of(grounds: &Grounds) -> Option<Self> {
        match grounds.refusal() {
            Refusal::InsufficientFunds { .. }
            | Refusal::UnknownAccount { .. }
            | Refusal::AccountExists { .. }
            | Refusal::AmountZero
            | Refusal::SameAccount
            | Refusal::NotHome { .. } => None,
            Refusal::CutOff { total, .. } => Some(Self(format!("{CUT_OFF}{}", total.units()))),
            refusal => Some(Self(refusal.code().to_owned())),
        }
    }

    /// Returns the refusal with this code, and with the data that is in the fields of the reason.
    fn refusal(&self, reason: &Reason) -> Refusal {
        let code = self.0.as_str();
        if let Reason::InsufficientFunds { spendable, ref not_heard, .. } = *reason {
            if let Some(Ok(total)) = code.strip_prefix(CUT_OFF).map(str::parse) {
                return Refusal::CutOff { spendable, total: Amount::new(total), not_heard: not_heard.clone() };
            }
            if let ("refund_elsewhere", Some(&site)) = (code, not_heard.first()) {
                return Refusal::RefundElsewhere { site };
            }
        }

        let named = if let Reason::UnknownAccount { account, .. } = *reason { Some(account) } else { None };
        match (code, named) {
            ("refund_too_large", _) => Refusal::RefundTooLarge { left: None },
            ("closed", account) => Refusal::Closed { account },
            ("account_expired", account) => Refusal::AccountExpired { account },
            ("name_of_share", Some(account)) => Refusal::NameOfShare { account },
            ("name_taken", Some(account)) => Refusal::NameTaken { account },
            ("replaced", Some(successor)) => Refusal::Replaced { successor },
            ("not_open", Some(account)) => Refusal::NotOpen { account },
            ("replacement_limit", Some(account)) => Refusal::ReplacementLimit { account },
            _ => Refusal::from_code(code),
        }
    }
}

/// The fields of a reason, followed by its cause.
#[derive(Serialize, Deserialize)]
struct GroundsRecord<R> {
    #[serde(flatten)]
    reason: R,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<Cause>,
}

/// A reason that a later release may have written.
#[derive(Deserialize)]
#[serde(untagged)]
enum AnyReason {
    Known(Reason),
    Unknown { code: Cause },
}

impl Serialize for Grounds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        GroundsRecord { reason: Reason::of(self), cause: Cause::of(self) }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Grounds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let GroundsRecord { reason, cause } = GroundsRecord::<AnyReason>::deserialize(deserializer)?;
        Ok(match reason {
            AnyReason::Known(reason) => reason.decode(cause),
            AnyReason::Unknown { code } => {
                let no_data = Reason::InsufficientFunds {
                    height: Height(0),
                    spendable: Amount::ZERO,
                    not_heard: BTreeSet::new(),
                };
                no_data.decode(cause.or(Some(code)))
            }
        })
    }
}

/// The form of a [`Verdict`](crate::ledger::Verdict) in a trace, where the cause of a refusal is the next field.
pub(in crate::ledger) mod verdict {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Cause, Reason};
    use crate::ledger::requests::grounds::Grounds;
    use crate::ledger::requests::request::Verdict;

    #[derive(Serialize, Deserialize)]
    struct VerdictRecord<V> {
        verdict: V,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        cause: Option<Cause>,
    }

    pub(in crate::ledger) fn serialize_reason<S: Serializer>(grounds: &Grounds, to: S) -> Result<S::Ok, S::Error> {
        Reason::of(grounds).serialize(to)
    }

    pub(in crate::ledger) fn serialize<S: Serializer>(verdict: &Verdict, to: S) -> Result<S::Ok, S::Error> {
        let cause = if let Verdict::Refused(grounds) = verdict { Cause::of(grounds) } else { None };
        VerdictRecord { verdict, cause }.serialize(to)
    }

    pub(in crate::ledger) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Verdict, D::Error> {
        Ok(match VerdictRecord::<Verdict>::deserialize(from)? {
            VerdictRecord { verdict: Verdict::Refused(grounds), cause: cause @ Some(_) } => {
                Verdict::Refused(Reason::of(&grounds).decode(cause))
            }
            record => record.verdict,
        })
    }
}

#[cfg(test)]
mod tests;
