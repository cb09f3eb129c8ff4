//! The state of a home's sweeps and refills, for its status.

use std::collections::BTreeSet;

use serde::{Deserialize, Deserializer, Serialize};

use super::card_refill::CardRefill;
use crate::types::{AccountId, NodeId};

/// The sweeps and refills of one home that are due, and are not made yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct DueWork {
    /// The number of accounts that wait for their turn. A million take some minutes.
    pub waiting: u64,
    /// The time for which accounts have waited without any progress, in milliseconds. It grows while the home is cut
    /// off or drained, or lacks the clocks of the voters.
    pub late_ms: u64,
    /// The expired accounts that cannot be emptied now.
    pub sweeps: Overdue,
    /// The accounts that cannot be refilled now.
    pub refills: Overdue,
    /// Sites that are not heard, and whose money a refill has counted as the chain had it (F3).
    pub not_heard: BTreeSet<NodeId>,
    /// The accounts whose refill has `up_to`, and an empty source. That is no fault, so `refills` leaves them out.
    #[serde(skip_serializing_if = "Overdue::is_empty")]
    pub spent_sources: Overdue,
    /// The first 100 accounts that wait for `paxbank expiry --repair`, as far as the client may read them (E8).
    /// `sweeps` and `refills` count all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mistimed: Vec<(AccountId, OverdueReason)>,
    /// The sites that delay sweeps, because they may have renewed an expired account while they were offline (G3).
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sweeps_wait_for: BTreeSet<NodeId>,
    /// Up to 100 replacements, as the old and the new account, that only a limited site has made, and whose new account
    /// lacks the later expiry date of the old one (C10). `sweeps` counts all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<(AccountId, AccountId)>,
    /// Up to 100 refills that cannot follow a replaced card, each after the old and the new card (C17). `refills` counts
    /// all of them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub stranded: Vec<(AccountId, AccountId, CardRefill)>,
    /// The periods in which this shop may have renewed accounts of any home for too short a time (E8).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) lags: Vec<ClockLag>,
}

/// A period in which a shop has dated its entries more than a day too early (D7).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClockLag {
    /// The first of the wrong times.
    pub(crate) from_ms: u64,
    /// The first time after them.
    pub(crate) to_ms: u64,
    pub(crate) by_ms: u64,
}

impl ClockLag {
    /// The number of lags that a shop remembers.
    pub(crate) const KEPT_MAX: usize = 8;
}

impl DueWork {
    /// Returns true if there is nothing to report.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Leaves out the names of all other accounts. The counts stay.
    pub(crate) fn retain_names(&mut self, is_kept: impl Fn(AccountId) -> bool) {
        for overdue in [&mut self.sweeps, &mut self.refills, &mut self.spent_sources] {
            overdue.example.take_if(|(account, _)| !is_kept(*account));
        }
        self.mistimed.retain(|(account, _)| is_kept(*account));
        self.unconfirmed.retain(|(old, new)| is_kept(*old) && is_kept(*new));
        self.stranded
            .retain(|(old, new, refill)| is_kept(*old) && is_kept(*new) && refill.account.is_some_and(&is_kept));
    }
}

/// Accounts for which the home tries again and again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Overdue {
    /// The number of accounts.
    pub count: u64,
    /// An example of these accounts with its reason, if the client may read it.
    pub example: Option<(AccountId, OverdueReason)>,
}

impl Overdue {
    fn is_empty(&self) -> bool {
        self.count == 0
    }
}

/// The reason why a sweep or a refill cannot be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OverdueReason {
    /// The account of the rule is closed.
    #[error("the account that receives expired funds is closed")]
    RestClosed,
    /// The money is at a site that is off, or has not sent it.
    #[error("the money is at another site, which has not sent it")]
    MoneyElsewhere,
    /// The source of the refill has too little.
    #[error("its payer has insufficient funds")]
    SourceEmpty,
    /// The source of the refill is frozen, closed or expired.
    #[error("its payer is frozen, closed or expired")]
    SourceNotOpen,
    /// The account or the source is replaced, and the refill cannot follow. [`DueWork::stranded`] lists these refills.
    #[error("it or its payer is replaced, and its refill cannot follow; stop the refill, or set a new one")]
    Replaced,
    /// The home is a limited site, which makes no refills, and keeps half of its entries for sales.
    #[error("the limits of its home site do not allow it")]
    SiteLimit,
    /// A reason of a later version.
    #[error("a later version of paxbank knows the reason")]
    Other,
    /// A clock that was ahead has set the time of the next refill.
    #[error("its next refill is more than two periods ahead")]
    NextTooLate,
    /// A clock that was behind has given the account the end of its rule.
    #[error("its expiry date was calculated from a wrong clock")]
    WrongTerm,
    /// The grace period of the account, or of one of its packs, is over, and it owes more than it has.
    #[error("its funds have expired, and it owes an advance")]
    OwesAdvance,
    /// A site may have a top-up that renews the account. [`DueWork::sweeps_wait_for`] lists these sites.
    #[error("an unreachable site may have a top-up that renews it")]
    SiteNotHeard,
    /// The account lacks the later expiry date of a card that it replaces. [`DueWork::unconfirmed`] lists these cards.
    #[error("a limited site has made it the replacement of a card that lasts longer; repeat paxbank replace")]
    Unconfirmed,
}

/// Reads an unknown name as [`OverdueReason::Other`]. Serde does that only for the last variant, and a released variant
/// keeps its number.
impl<'de> Deserialize<'de> for OverdueReason {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let code = String::deserialize(deserializer)?;
        Ok(Self::KNOWN.into_iter().find(|reason| reason.code() == code).unwrap_or(Self::Other))
    }
}

impl OverdueReason {
    const KNOWN: [Self; 11] = [
        Self::RestClosed,
        Self::MoneyElsewhere,
        Self::SourceEmpty,
        Self::SourceNotOpen,
        Self::Replaced,
        Self::SiteLimit,
        Self::NextTooLate,
        Self::WrongTerm,
        Self::OwesAdvance,
        Self::SiteNotHeard,
        Self::Unconfirmed,
    ];

    /// Returns the stable, machine-readable name of the reason.
    pub fn code(self) -> &'static str {
        match self {
            Self::RestClosed => "rest_closed",
            Self::MoneyElsewhere => "money_elsewhere",
            Self::SourceEmpty => "source_empty",
            Self::SourceNotOpen => "source_not_open",
            Self::Replaced => "replaced",
            Self::SiteLimit => "site_limit",
            Self::Other => "other",
            Self::NextTooLate => "next_too_late",
            Self::WrongTerm => "wrong_term",
            Self::OwesAdvance => "owes_advance",
            Self::SiteNotHeard => "site_not_heard",
            Self::Unconfirmed => "unconfirmed",
        }
    }

    /// Returns true if only an operator can remove the reason, with `paxbank expiry --repair` (E8).
    pub(crate) fn is_mistimed(self) -> bool {
        matches!(self, Self::NextTooLate | Self::WrongTerm | Self::OwesAdvance)
    }
}
