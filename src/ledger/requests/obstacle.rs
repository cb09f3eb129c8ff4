//! The circumstances of a refusal, such as why a site has not lent (A8). They leave its code as it is, and are not stored.

use serde::{Deserialize, Serialize};

use super::float::AdvanceAlso;

/// The reason why a site could not approve a payment without the other sites, or with an overdraft.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Obstacle {
    /// The site has no float for the unit of the payer.
    NoFloat,
    /// Orders of this kind get no advance at this site.
    NotASale,
    /// The client lacks the right `advance`.
    AdvanceRight,
    /// The payer would owe the float more than its limit.
    AdvanceLimit,
    /// The float has too little money.
    FloatEmpty,
    /// The float makes no advances at all. The status of the node says why.
    FloatUnusable,
    /// The unknown account may have been opened while its home was out of reach.
    MayBeNew,
    /// The unknown payment, or the replacement of its payer, may have been made at a site that is out of reach.
    MayBeElsewhere,
    /// The payee has no part at the named site, which did not open one.
    PayeeSite,
    /// The card seems unsold, but an unreachable site may have used it.
    MayBeInUse = 10,
    /// The unknown account is opened, but is the first with its prefix, so it can be used only once that is settled.
    NewPrefix = 11,
    /// The payer has packs, and the site does not lend to such accounts.
    Packs = 12,
    /// The payer would owe more than its packs that have not expired.
    PacksExpired = 13,
    /// The payee is named `cash`, or has an overdraft itself, so the payer cannot use its overdraft.
    NotAPurchase = 14,
    /// The payer is empty, and its last debit was no purchase, so it cannot use its overdraft.
    EmptyAccount = 15,
    /// The payer is empty, and the site could not read its last debit, so it has granted no overdraft.
    HistoryUnknown = 16,
    /// The expired account is a replaced card, so only the date of its successor can be extended.
    Replaced = 17,
    /// An obstacle of a later version.
    // serde needs this variant last, and programs may rely on its released number.
    #[serde(other)]
    Other = 9,
}

/// The changes that an order would need for an advance. An [`Obstacle`] is only the first thing in its way, so advice
/// that followed from it could name a setting that cannot help.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct AdvanceAdvice {
    /// The setting that the order needs. It is empty if the site has that setting, or if no setting can help.
    pub also: AdvanceAlso,
    /// The obstacle that would remain with that setting.
    pub remaining: Option<Obstacle>,
}
