//! The limits of a *limited site*, a shop whose key may be stolen, and how much of them it has used (T3).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::{AccountId, AccountPattern, Amount, Height, NodeId, Seq, Unit, UnitTable, text};

/// The section of a site in the access file. The default allows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SiteLimits {
    /// The accounts of other sites that may have a part at this one.
    pub parts: Vec<AccountPattern>,
    /// The money that the site may move in a day, as people write it. The bank may name its units later.
    pub daily: Vec<Box<str>>,
    /// The entries that the site may make in a day.
    pub entries: u64,
}

impl SiteLimits {
    /// Returns the daily limit in each unit of a bank. A whole number counts the smallest part of its own unit.
    pub(crate) fn daily_in(&self, units: &UnitTable) -> impl Iterator<Item = Amount> {
        units.iter().map(move |unit| {
            self.daily.iter().filter_map(|written| Self::read_daily(written, unit, units)).min().unwrap_or_default()
        })
    }

    /// Returns the amount of an entry of `daily`, if that is one in this unit of the bank.
    pub(crate) fn read_daily(written: &str, unit: Unit, units: &UnitTable) -> Option<Amount> {
        let name = written.trim_matches(|c: char| !c.is_ascii_alphabetic());
        if unit != units.own() && !name.eq_ignore_ascii_case(unit.name()) {
            return None;
        }
        written.parse().ok().or_else(|| unit.read_setting(written, written.contains('.')).ok())
    }
}

/// A daily limit, and the part of it that has not refilled yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LimitUse {
    /// The used part.
    pub used: u64,
    /// The limit.
    pub limit: u64,
}

impl LimitUse {
    /// Returns the used part in percent.
    pub fn percent(self) -> u8 {
        let percent = (100 * u128::from(self.used)).checked_div(self.limit.into()).unwrap_or(0);
        u8::try_from(percent.min(100)).unwrap_or(100)
    }
}

/// The allowances of a limited site, as one voter counts them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SiteAllowance {
    /// The number of entries.
    pub entries: LimitUse,
    /// The money in each unit that has a limit, in its smallest part. Empty unless the client may read all accounts.
    pub daily: Vec<(Unit, LimitUse)>,
    /// The number of entries that the site has offered, and that its limits have kept out of the chain.
    pub waiting: u64,
    /// The reason why the first of them has had to wait. Only the voter that has proposed knows it.
    #[serde(default, deserialize_with = "text::deserialize_option")]
    pub reason: Option<String>,
    /// Up to ten accounts that the site has replaced, and whose money waits at this voter (T6). Empty unless the client
    /// may read all accounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unforwarded: Vec<AccountId>,
    /// True if the daily limit of each unit is 0. An empty `daily` does not show that, because it may be withheld.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub moves_no_money: bool,
    /// The settled balance of the site's account `cash`, if that is about to run out. `None` unless the client may read
    /// all accounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) low_cash: Option<Amount>,
}

impl SiteAllowance {
    /// Returns the use of the limit that is nearest to its end, in percent.
    pub fn percent(&self) -> u8 {
        self.daily.iter().map(|(_, money)| money.percent()).fold(self.entries.percent(), u8::max)
    }
}

/// Formats the use for people: `has used 12.00 EUR of 500.00 EUR, 3 of 100 entries`.
impl fmt::Display for SiteAllowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("has used ")?;
        for (unit, LimitUse { used, limit }) in &self.daily {
            write!(f, "{} of {}, ", unit.show(Amount::new(*used)), unit.show(Amount::new(*limit)))?;
        }
        write!(f, "{} of {} entries", self.entries.used, self.entries.limit)?;
        if self.waiting > 0 {
            write!(f, "; {} waiting", self.waiting)?;
        }
        self.reason.iter().try_for_each(|reason| write!(f, ", because {reason}"))
    }
}

/// The entries of a site that its limits have kept out of the chain (T7). The greater of two is the newer one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Backlog {
    /// The height of the block that has introduced the store with these entries.
    pub store_since: Height,
    /// The last of these entries.
    pub last_seq: Seq,
}

/// The sites whose entries wait.
pub type Backlogs = BTreeMap<NodeId, Backlog>;

/// ALLOWANCE: the message of a voter about the limits of the receiver, and about all sites whose entries wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AllowanceNotice {
    /// True while the next entry of the site has to wait.
    pub is_held: bool,
    /// The last entry that the limit `entries` allows now.
    pub last_seq: Seq,
    /// The largest use of `daily` in any unit, in percent.
    #[serde(default)]
    pub daily_percent: u8,
    /// All backlogs that the voter knows.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub backlogs: Backlogs,
    /// The limited members (T8). A limited receiver gets only those that have no section in the voter's access file.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub limited: BTreeSet<NodeId>,
}
