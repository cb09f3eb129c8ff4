//! The form in which a [`Refusal`] is sent and stored, and the conversions in both directions.
//!
//! Release 0.1.0 knows only the six variants of [`Reason`]. Every later refusal therefore travels as a [`Cause`],
//! beside a reason that stands in for it and carries its data. Other code makes and matches on a [`Refusal`].
//!
//! A home's *steady clock* is monotonic: unlike its wall clock, it is never set back.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::reason::Reason;
use super::refusal::Refusal;
use crate::ledger::entries::entry::Action;
use crate::types::text;
use crate::types::{AccountId, Amount, Height, NodeId, TransferId};

/// A time on the steady clock of one home, in milliseconds. It cannot be compared with other clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Deadline(pub u64);

impl Deadline {
    /// No deadline.
    pub const NEVER: Self = Self(u64::MAX);

    /// No deadline, and no waiting either. If a new request cannot be decided at once, the home answers `Busy` to it
    /// and to the later new requests of its batch, so that none overtakes it.
    pub(crate) const AT_ONCE: Self = Self(u64::MAX - 1);

    /// The deadline with which a client gives up.
    pub(crate) const PASSED: Self = Self(0);

    /// The deadline of an order that its client could not send in time, and still wants. Like `PASSED`, it ends the
    /// earlier attempts (R20), but it does not rule out a new try (R22).
    pub(crate) const OVERDUE: Self = Self(1);
}

/// The code of [`Cause::CutOff`]. In stores and messages, a colon and the amount follow it.
const CUT_OFF: &str = "cut_off";

/// Defines [`Cause`], its codes and their parser from one list.
macro_rules! causes {
    ($($name:ident = $code:literal,)*) => {
        /// The code of a [`Refusal`] that [`Reason`] cannot express, or a remark on an approval.
        ///
        /// The approval of a reopening has `Frozen` if another site keeps the account frozen or closed.
        #[derive(Clone, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Cause {
            $(#[doc = concat!("The code `", $code, "`.")] $name,)*
            /// Only for approvals: the reference was used before, by the payment with this id.
            PaidBefore(TransferId),
            /// A site that approves locally has insufficient funds, and received no more in time. The amount is the
            /// account's total at all sites, as far as that site knows.
            CutOff(Amount),
            /// A cause of a later version.
            Other(Box<str>),
        }

        impl Cause {
            /// Returns the stable, machine-readable name of the cause.
            pub fn code(&self) -> &str {
                match self {
                    $(Self::$name => $code,)*
                    Self::PaidBefore(_) => "paid_before",
                    Self::CutOff(_) => CUT_OFF,
                    Self::Other(code) => code,
                }
            }

            fn from_code(code: &str) -> Self {
                match code {
                    $($code => Self::$name,)*
                    _ => match code.split_once(':').map(|(name, units)| (name, units.parse())) {
                        Some((CUT_OFF, Ok(units))) => Self::CutOff(Amount::new(units)),
                        _ => Self::Other(code.into()),
                    },
                }
            }
        }
    };
}

causes! {
    TooLate = "too_late",
    Cancelled = "cancelled",
    Expired = "expired",
    UnknownPayment = "unknown_payment",
    RefundTooLarge = "refund_too_large",
    NotHeld = "not_held",
    MoreThanHeld = "more_than_held",
    Frozen = "frozen",
    NotFrozen = "not_frozen",
    Closed = "closed",
    NotEmpty = "not_empty",
    Together = "together",
    NameOfShare = "name_of_share",
    NameTaken = "name_taken",
    OtherUnit = "other_unit",
    OverLimit = "over_limit",
    SiteLimit = "site_limit",
    Withheld = "withheld",
    Replaced = "replaced",
    NotOpen = "not_open",
    RefundElsewhere = "refund_elsewhere",
    AccountExpired = "account_expired",
    NoExpiryRule = "no_expiry_rule",
    NoRefill = "no_refill",
    OtherHome = "other_home",
    HasPacks = "has_packs",
}

impl Serialize for Cause {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::CutOff(total) => serializer.collect_str(&format_args!("{CUT_OFF}:{}", total.units())),
            _ => serializer.serialize_str(self.code()),
        }
    }
}

impl<'de> Deserialize<'de> for Cause {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::from_code(&text::deserialize(deserializer)?))
    }
}

impl Refusal {
    /// Reads the form in which a refusal is sent and stored.
    pub(crate) fn from_released(reason: &Reason, cause: Option<&Cause>) -> Self {
        let Some(cause) = cause else {
            return match *reason {
                Reason::InsufficientFunds { spendable, ref not_heard, .. } => {
                    Self::InsufficientFunds { spendable, not_heard: not_heard.clone() }
                }
                Reason::UnknownAccount { account, .. } => Self::UnknownAccount { account },
                Reason::AccountExists { account, .. } => Self::AccountExists { account },
                Reason::AmountZero => Self::AmountZero,
                Reason::SameAccount => Self::SameAccount,
                Reason::NotHome { home } => Self::NotHome { home },
            };
        };

        // A cause has no room for data, so its data is in the fields of the reason.
        let named = if let Reason::UnknownAccount { account, .. } = *reason { Some(account) } else { None };
        match (cause, reason, named) {
            (&Cause::CutOff(total), Reason::InsufficientFunds { spendable, not_heard, .. }, _) => {
                Self::CutOff { spendable: *spendable, total, not_heard: not_heard.clone() }
            }
            (Cause::RefundElsewhere, Reason::InsufficientFunds { not_heard, .. }, _) => {
                not_heard.first().map_or_else(|| Self::from_code(cause.code()), |&site| Self::RefundElsewhere { site })
            }
            (Cause::RefundTooLarge, ..) => Self::RefundTooLarge { left: None },
            (Cause::Closed, _, account) => Self::Closed { account },
            (Cause::AccountExpired, _, account) => Self::AccountExpired { account },
            (Cause::NameOfShare, _, Some(account)) => Self::NameOfShare { account },
            (Cause::NameTaken, _, Some(account)) => Self::NameTaken { account },
            (Cause::Replaced, _, Some(successor)) => Self::Replaced { successor },
            (Cause::NotOpen, _, Some(account)) => Self::NotOpen { account },
            _ => Self::from_code(cause.code()),
        }
    }
}

/// A [`Refusal`] as it is sent and stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "GroundsRecord")]
pub struct Grounds {
    /// The reason, for all programs.
    #[serde(flatten)]
    pub reason: Reason,
    /// The cause, which says more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
}

impl Grounds {
    /// Converts a refusal. A refusal without such data of its own carries the payer's `spendable` amount and the
    /// `other_nodes` of the bank, which release 0.1.0 shows as a lack of funds.
    pub(crate) fn new(
        refusal: Refusal,
        height: Height,
        spendable: Amount,
        other_nodes: impl IntoIterator<Item = NodeId>,
    ) -> Self {
        let cause = match refusal {
            Refusal::InsufficientFunds { .. }
            | Refusal::UnknownAccount { .. }
            | Refusal::AccountExists { .. }
            | Refusal::AmountZero
            | Refusal::SameAccount
            | Refusal::NotHome { .. } => None,
            Refusal::CutOff { total, .. } => Some(Cause::CutOff(total)),
            _ => Some(Cause::from_code(refusal.code())),
        };

        let reason = match refusal {
            Refusal::InsufficientFunds { spendable, not_heard } | Refusal::CutOff { spendable, not_heard, .. } => {
                Reason::InsufficientFunds { height, spendable, not_heard }
            }
            Refusal::UnknownAccount { account }
            | Refusal::Closed { account: Some(account) }
            | Refusal::AccountExpired { account: Some(account) }
            | Refusal::NameOfShare { account }
            | Refusal::NameTaken { account }
            | Refusal::Replaced { successor: account }
            | Refusal::NotOpen { account } => Reason::UnknownAccount { height, account },
            Refusal::AccountExists { account } => Reason::AccountExists { height, account },
            Refusal::AmountZero => Reason::AmountZero,
            Refusal::SameAccount => Reason::SameAccount,
            Refusal::NotHome { home } => Reason::NotHome { home },
            Refusal::RefundElsewhere { site } => {
                Reason::InsufficientFunds { height, spendable, not_heard: [site].into() }
            }
            _ => Reason::InsufficientFunds { height, spendable, not_heard: other_nodes.into_iter().collect() },
        };

        Self { reason, cause }
    }

    pub(crate) fn refusal(&self) -> Refusal {
        Refusal::from_released(&self.reason, self.cause.as_ref())
    }

    /// Marks the refusal of a change whose payee is its own account. Otherwise, its record would read as an opening.
    pub(in crate::ledger) fn without_payee(self) -> Self {
        Self { reason: Reason::SameAccount, ..self }
    }

    /// Removes the payer's balance, because the payee can pay out of a hold, too.
    pub(in crate::ledger) fn without_balance(self) -> Self {
        let reason = match self.reason {
            Reason::InsufficientFunds { height, .. } => {
                Reason::InsufficientFunds { height, spendable: Amount::ZERO, not_heard: BTreeSet::new() }
            }
            reason => reason,
        };
        Self { reason, ..self }
    }

    /// Returns true if every request with this id is refused, whatever its content.
    pub(in crate::ledger) fn fits_any_content(&self) -> bool {
        self.cause == Some(Cause::Cancelled)
    }
}

impl From<Reason> for Grounds {
    fn from(reason: Reason) -> Self {
        Self { reason, cause: None }
    }
}

/// Reads the action of a refused request from its [`Action::parts`].
///
/// A payment from an account to itself has the parts of a state change, or of an opening. Its refusal tells them apart.
pub(in crate::ledger) fn refused_action(
    from: AccountId,
    to: AccountId,
    amount: Amount,
    is_hold: bool,
    reason: &Reason,
    cause: Option<&Cause>,
) -> Action {
    let is_payment = matches!(reason, Reason::SameAccount | Reason::AmountZero)
        || matches!(cause, Some(Cause::Together | Cause::TooLate));
    match (is_hold, is_payment) {
        (true, _) => Action::Hold { from, to, amount },
        (false, true) => Action::Transfer { from, to, amount },
        (false, false) => Action::of_parts(from, to, amount),
    }
}

/// The stored and sent form. Later versions may have more reasons.
#[derive(Deserialize)]
struct GroundsRecord {
    #[serde(flatten)]
    reason: ReasonRecord,
    #[serde(default)]
    cause: Option<Cause>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum ReasonRecord {
    Known(Reason),
    Unknown {
        #[serde(deserialize_with = "text::deserialize")]
        code: String,
    },
}

impl From<GroundsRecord> for Grounds {
    fn from(GroundsRecord { reason, cause }: GroundsRecord) -> Self {
        match reason {
            ReasonRecord::Known(reason) => Self { reason, cause },
            ReasonRecord::Unknown { code } => {
                let reason = Reason::InsufficientFunds {
                    height: Default::default(),
                    spendable: Default::default(),
                    not_heard: Default::default(),
                };
                Self { reason, cause: cause.or(Some(Cause::Other(code.into()))) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn funds() -> Reason {
        Reason::InsufficientFunds {
            height: Height(3),
            spendable: Amount::new(7),
            not_heard: ["B".parse().unwrap()].into(),
        }
    }

    fn read<T: serde::de::DeserializeOwned>(value: &impl Serialize) -> Result<T, rmp_serde::decode::Error> {
        rmp_serde::from_slice(&rmp_serde::to_vec_named(value).unwrap())
    }

    #[test]
    fn a_program_that_knows_no_cause_reads_the_reason() {
        for cause in [None, Some(Cause::TooLate), Some(Cause::Cancelled)] {
            let grounds = Grounds { reason: funds(), cause };
            assert_eq!(read::<Grounds>(&grounds).unwrap(), grounds);
            assert_eq!(read::<Reason>(&grounds).unwrap(), funds());
        }
        let plain = rmp_serde::to_vec_named(&funds()).unwrap();
        assert_eq!(rmp_serde::to_vec_named(&Grounds::from(funds())).unwrap(), plain, "as 0.1.0 writes it");
    }

    #[test]
    fn each_refusal_is_sent_in_its_released_form_and_read_back() {
        let (height, spendable, site) = (Height(3), Amount::new(7), "B".parse().unwrap());
        let (account, total) = ("card@A".parse().unwrap(), Amount::new(9));
        let naming = || Reason::UnknownAccount { height, account };
        let forms = [
            (Refusal::InsufficientFunds { spendable, not_heard: [site].into() }, funds(), None),
            (Refusal::CutOff { spendable, total, not_heard: [site].into() }, funds(), Some(Cause::CutOff(total))),
            (Refusal::UnknownAccount { account }, naming(), None),
            (Refusal::AccountExists { account }, Reason::AccountExists { height, account }, None),
            (Refusal::NotHome { home: site }, Reason::NotHome { home: site }, None),
            (Refusal::AmountZero, Reason::AmountZero, None),
            (Refusal::SameAccount, Reason::SameAccount, None),
            (Refusal::Closed { account: None }, funds(), Some(Cause::Closed)),
            (Refusal::Closed { account: Some(account) }, naming(), Some(Cause::Closed)),
            (Refusal::AccountExpired { account: None }, funds(), Some(Cause::AccountExpired)),
            (Refusal::AccountExpired { account: Some(account) }, naming(), Some(Cause::AccountExpired)),
            (Refusal::NameOfShare { account }, naming(), Some(Cause::NameOfShare)),
            (Refusal::NameTaken { account }, naming(), Some(Cause::NameTaken)),
            (Refusal::Replaced { successor: account }, naming(), Some(Cause::Replaced)),
            (Refusal::NotOpen { account }, naming(), Some(Cause::NotOpen)),
            (Refusal::RefundElsewhere { site }, funds(), Some(Cause::RefundElsewhere)),
            (Refusal::RefundTooLarge { left: None }, funds(), Some(Cause::RefundTooLarge)),
            (Refusal::Frozen, funds(), Some(Cause::Frozen)),
            (Refusal::Other { code: "later".into() }, funds(), Some(Cause::Other("later".into()))),
        ];
        for (refusal, reason, cause) in forms {
            let grounds = Grounds::new(refusal.clone(), height, spendable, [site]);
            assert_eq!(grounds, Grounds { reason, cause });
            assert_eq!(read::<Grounds>(&grounds).unwrap().refusal(), refusal);
        }
    }

    #[test]
    fn an_unknown_reason_of_a_later_version_is_read_as_a_refusal() {
        #[derive(Serialize)]
        struct Later {
            code: &'static str,
            limit: u64,
        }
        let grounds: Grounds = read(&Later { code: "over_quota", limit: 5 }).unwrap();
        assert_eq!(grounds.cause, Some(Cause::Other("over_quota".into())));
        assert_eq!(grounds.refusal().code(), "over_quota");
        assert_eq!(read::<Cause>(&"over\u{1b}limit").unwrap().code().find('\u{1b}'), None, "it is printed");
    }
}
