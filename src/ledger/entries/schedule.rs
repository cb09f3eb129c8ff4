//! Ends of accounts and refills, as requests and entries have them (E1, E2, F1). They need format level 7.
//!
//! An account *expires* at its end. Its home then *sweeps* it: it pays the money to the account that a rule names.
//! With format level 9, a rule can also *renew* an account, which moves its end with each top-up (G2). With
//! level 10, it can open *pack accounts*, in which each load expires on its own date (P1).

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::calendar::{DAY_MS, Period, TIME_MAX_MS, Term, ZoneName};
use super::level::{LEVEL_WITH_PACKS, LEVEL_WITH_RENEWALS, LEVEL_WITH_SCHEDULES};
use crate::types::time::spaced_duration_text;
use crate::types::{AccountId, Amount, Hasher, UnitTable};

/// The time before an expiry in which a new period gets no refill (F5). It covers the last valid day even if the refill
/// and the expiry date have different time zones.
const LAST_DAYS_MS: u64 = 2 * DAY_MS;

/// The default grace period. It outlasts the outages in which a site may have extended a card.
const GRACE_MS: u64 = 30 * DAY_MS;

/// The default grace period of packs. It is short, because expired credits can be spent until they are swept.
const PACKS_GRACE_MS: u64 = DAY_MS;

/// The bank's rule for accounts that can expire, chosen by the beginning of their names.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExpiryRule {
    /// The beginning of the names, such as `gift-`. If several rules fit an account, the longest one counts.
    pub prefix: Box<str>,
    /// The account that gets the money of expired accounts. The rule covers only accounts of its unit, and no rule
    /// covers this account.
    pub rest_to: AccountId,
    /// The lifetime of new accounts. They expire with the end of its last day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Term>,
    /// The zone of that day.
    pub zone: ZoneName,
    /// The time between the end of an account and its sweep, in milliseconds, or [`Self::GRACE_OMITTED`].
    pub grace_ms: u64,
    /// True if each top-up extends the expiry date of its account to `after` from that day. An account without an
    /// expiry date gets none, and no date becomes earlier.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renew: bool,
    /// True if new accounts do not expire as a whole. Instead, each payment into them is a *pack* that expires `after`
    /// its own day, and the earliest pack is spent first. This needs `after`, and excludes `renew`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub packs: bool,
}

impl ExpiryRule {
    /// The `grace_ms` that keeps the grace period of an existing rule. A new rule gets 30 days, or one day with packs.
    /// A change that gives packs to a rule without them is rejected with this value.
    ///
    /// The value is not `u64::MAX`, because a rule that is never to sweep may have that period.
    pub const GRACE_OMITTED: u64 = u64::MAX - 1;

    /// Creates a rule that gives no account an end by itself, and [omits the grace period](Self::GRACE_OMITTED).
    pub fn new(prefix: &str, rest_to: AccountId) -> Self {
        let zone = ZoneName::default();
        let grace_ms = Self::GRACE_OMITTED;
        Self { prefix: prefix.into(), rest_to, after: None, zone, grace_ms, renew: false, packs: false }
    }

    /// Fills in an omitted grace period: that of the `stored` rule whose place this one takes, or else the default.
    ///
    /// # Errors
    /// The rule gives packs to a stored one, whose period was not chosen for them (E1).
    pub(crate) fn completed(self, stored: &[Self], units: &UnitTable) -> Result<Self, GraceRequired> {
        let old = stored.iter().find(|old| old.prefix == self.prefix).or_else(|| self.overridden_packs(stored, units));
        let grace_ms = match old {
            _ if self.grace_ms != Self::GRACE_OMITTED => self.grace_ms,
            Some(old) if self.packs && !old.packs => {
                return Err(GraceRequired { prefix: self.prefix, present: Duration::from_millis(old.grace_ms) });
            }
            Some(old) => old.grace_ms,
            None if self.packs => PACKS_GRACE_MS,
            None => GRACE_MS,
        };
        Ok(Self { grace_ms, ..self })
    }

    /// Returns the stored rule with packs from which this rule takes some or all accounts, if this rule has no term.
    pub(crate) fn overridden_packs<'a>(&self, stored: &'a [Self], units: &UnitTable) -> Option<&'a Self> {
        self.overridden(stored, units).filter(|old| old.packs && self.after.is_none())
    }

    /// Like [`Self::overridden_packs`], if this rule gives a load at `now_ms` an earlier date than the stored one does.
    pub(crate) fn shortened_packs<'a>(&self, stored: &'a [Self], units: &UnitTable, now_ms: u64) -> Option<&'a Self> {
        // Both terms count in one zone, because only they are compared.
        let end_ms = |rule: &Self| self.zone.day_end_after(rule.after?, now_ms);
        let new_ms = end_ms(self)?;
        self.overridden(stored, units).filter(|old| old.packs && end_ms(old).is_some_and(|old_ms| new_ms < old_ms))
    }

    /// Returns the stored rule from which this rule takes some or all accounts.
    fn overridden<'a>(&self, stored: &'a [Self], units: &UnitTable) -> Option<&'a Self> {
        let covers =
            |old: &&Self| self.prefix.starts_with(&*old.prefix) && units.is_one_unit(old.rest_to, self.rest_to);
        stored.iter().rfind(covers)
    }

    /// Returns the rule that covers an account. `rules` are ordered by their beginnings.
    pub(crate) fn covering<'a>(rules: &'a [Self], units: &UnitTable, account: AccountId) -> Option<&'a Self> {
        let covers =
            |rule: &&Self| account.name().starts_with(&*rule.prefix) && units.is_one_unit(account, rule.rest_to);
        let is_rest = rules.iter().any(|rule| rule.rest_to == account);
        if is_rest { None } else { rules.iter().rfind(covers) }
    }

    /// Returns the end of an account that is opened at `now_ms`, if the rule gives it one.
    pub(crate) fn end_of_new(&self, now_ms: u64) -> Option<End> {
        if self.packs { None } else { self.end_of_term(now_ms) }
    }

    /// Returns the end of a term that begins at `now_ms`, if the rule has a term.
    pub(crate) fn end_of_term(&self, now_ms: u64) -> Option<End> {
        self.zone.day_end_after(self.after?, now_ms).map(End::At)
    }

    /// Returns the end that a load at `time_ms` gives to its account, if the rule renews.
    pub(crate) fn renewed_end_ms(&self, time_ms: u64) -> Option<u64> {
        if self.renew { self.end_of_new(time_ms)?.ms() } else { None }
    }

    /// Checks that the options of the rule fit together.
    pub(crate) fn check_options(&self) -> Result<(), &'static str> {
        match self {
            Self { packs: true, renew: true, .. } => {
                Err("a rule cannot have both packs and renew, because each pack keeps its own date")
            }
            Self { packs: true, after: None, .. } => Err("a rule with packs needs a term in after, such as 1y"),
            Self { renew: true, after: None, .. } => {
                Err("a rule that renews accounts needs a term in after, such as 5y")
            }
            _ => Ok(()),
        }
    }

    /// Returns the lowest level of a chain that may contain the rule.
    pub(crate) fn level(&self) -> u8 {
        match self {
            Self { packs: true, .. } => LEVEL_WITH_PACKS,
            Self { renew: true, .. } => LEVEL_WITH_RENEWALS,
            _ => LEVEL_WITH_SCHEDULES,
        }
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        self.rest_to.hash_into(hasher.text("expiry").text(&self.prefix));
        hasher.text(self.after.map_or("", |term| term.period.name()));
        hasher.number(self.after.map_or(0, |term| term.count.into())).text(self.zone.as_str()).number(self.grace_ms);
        if self.renew {
            hasher.text("renew");
        }
        if self.packs {
            hasher.text("packs");
        }
    }
}

/// The error for a change that gives packs to a rule, and omits its grace period.
#[derive(Debug, thiserror::Error)]
#[error(
    "The rule for {prefix}* gets packs, so this change must state its grace period. Expired packs can pay until that \
     period ends, which is {} now, and usually 1 day for packs. A shorter period also sweeps the rule's existing \
     accounts sooner.",
    spaced_duration_text(*.present)
)]
pub(crate) struct GraceRequired {
    prefix: Box<str>,
    present: Duration,
}

/// The end of an account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Option<u64>", into = "Option<u64>")]
pub enum End {
    /// The first moment at which the account has expired, in milliseconds since 1970.
    At(u64),
    /// The account does not expire.
    Never,
}

impl End {
    /// The date of an advance to a pack account. It is always due, so the advance adds no valid credits (P8).
    pub(crate) const OF_ADVANCES: Self = Self::At(0);

    /// Returns the time of the end, if there is one.
    pub fn ms(self) -> Option<u64> {
        if let Self::At(ms) = self { Some(ms) } else { None }
    }

    /// Returns the time of the end, or the latest possible time if there is none.
    pub(in crate::ledger) fn latest_ms(self) -> u64 {
        self.ms().unwrap_or(u64::MAX)
    }
}

impl From<Option<u64>> for End {
    fn from(ms: Option<u64>) -> Self {
        ms.map_or(Self::Never, Self::At)
    }
}

impl From<End> for Option<u64> {
    fn from(end: End) -> Self {
        end.ms()
    }
}

/// The terms on which the home of an account fills it up, once in each period.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refill {
    /// The account that pays. It has the same home.
    pub source: AccountId,
    /// The money that the account has after a refill, at all sites and with its holds.
    pub total: Amount,
    /// The period.
    pub every: Period,
    /// The zone whose calendar counts.
    pub zone: ZoneName,
    /// The beginning of any period, in milliseconds since 1970. Without it, an account keeps the days and times of
    /// its periods, also in another zone, and a new refill counts from the beginning of today.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_ms: Option<u64>,
    /// True if a source that has too little pays what it has. Otherwise it pays when it has enough. To keep this
    /// and the zone in a change, start from the refill in the account's balance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub up_to: bool,
    /// The time from which the next refill is due, in milliseconds since 1970. The home sets it.
    pub next_ms: u64,
    /// True if the refill was stopped. The bank keeps it for `next_ms`, and shows it in no balance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stopped: bool,
    /// In a request: the time of the next refill, at most one period ahead. Without `start_ms`, a period begins there.
    /// A time that has passed makes no refill earlier, so the request can be repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wanted_next_ms: Option<u64>,
}

impl Refill {
    /// Creates a refill by the calendar of UTC.
    pub fn new(source: AccountId, total: Amount, every: Period) -> Self {
        Self {
            source,
            total,
            every,
            zone: ZoneName::default(),
            start_ms: None,
            up_to: false,
            next_ms: 0,
            is_stopped: false,
            wanted_next_ms: None,
        }
    }

    /// Returns the beginning of the first period after `now_ms`.
    pub(crate) fn next_period_ms(&self, now_ms: u64) -> u64 {
        self.zone.next_period_ms(self.every, self.start_ms.unwrap_or_default(), now_ms).unwrap_or(u64::MAX)
    }

    /// Returns true if a period begins at this time.
    pub(crate) fn begins_period(&self, ms: u64) -> bool {
        self.start_ms.is_some() && self.next_period_ms(ms.saturating_sub(1)) == ms
    }

    /// Returns true if the period at `now_ms` is a week or longer, and has begun too shortly before `expires_ms` to be
    /// paid (F5).
    pub(in crate::ledger) fn begins_too_late(&self, expires_ms: u64, now_ms: u64) -> bool {
        // A first refill is due from the moment of its request, and may still be waiting for its source.
        let is_first = || !self.begins_period(self.next_ms) && self.next_period_ms(self.next_ms) > now_ms;
        let late_ms = || self.next_period_ms(expires_ms.saturating_sub(LAST_DAYS_MS));
        self.every != Period::Day && late_ms() <= now_ms && !is_first()
    }

    /// Returns true if the wanted next time is more than one period ahead.
    pub(crate) fn wants_too_late(&self, now_ms: u64) -> bool {
        self.wanted_next_ms > Some(now_ms.saturating_add(self.every.longest_ms()))
    }

    /// Returns true if only a clock that was ahead can have given the next time.
    pub(crate) fn is_mistimed(&self, now_ms: u64) -> bool {
        !self.is_stopped && self.next_ms > now_ms.saturating_add(2 * self.every.longest_ms())
    }

    /// Completes a requested refill that follows the `old` one. No time that is paid for is paid again, unless the
    /// request names an earlier next time that is still to come (F2).
    pub(in crate::ledger) fn following(&self, old: Option<&Self>, now_ms: u64) -> Self {
        let old = old.map(|old| old.in_zone(&self.zone));
        let start_ms = self.start_after(old.as_ref(), now_ms);
        let new = Self { start_ms, is_stopped: false, wanted_next_ms: None, ..self.clone() };
        let next_ms = match (old, self.wanted_next_ms) {
            (_, Some(wanted_ms)) if wanted_ms > now_ms => wanted_ms,
            (None, _) => now_ms,
            (Some(old), _) if old.next_ms <= now_ms || old.has_periods_of(&new) => old.next_ms,
            (Some(old), Some(_)) if old.every == new.every => new.next_period_ms(old.next_ms - 1),
            (Some(_), _) => new.next_period_ms(now_ms),
        };
        Self { next_ms, ..new }
    }

    /// Like [`Self::following`], for a request that a lost store has approved at `first_ms` (R19). The new store may
    /// have paid further periods since.
    pub(in crate::ledger) fn repeating(&self, old: Option<&Self>, first_ms: u64, now_ms: u64) -> Self {
        let first = self.following(old, first_ms);
        let paid_until_ms = old.map_or(0, |old| old.next_ms.min(first.following(Some(old), now_ms).next_ms));
        Self { next_ms: first.next_ms.max(paid_until_ms), ..first }
    }

    /// Returns the start of a requested refill: its own, the old one, its next time, or the beginning of today.
    fn start_after(&self, old: Option<&Self>, now_ms: u64) -> Option<u64> {
        let continued = old.filter(|old| !old.is_stopped || old.next_ms > now_ms);
        let kept = Self { start_ms: continued.and_then(|old| old.start_ms), ..self.clone() };
        let moved_ms = self.wanted_next_ms.filter(|wanted_ms| !kept.begins_period(*wanted_ms));
        self.start_ms.or(moved_ms).or(kept.start_ms).or_else(|| self.zone.day_start_ms(now_ms))
    }

    /// Returns the refill with the same dates and times in another zone. If only the start moved, a period could be
    /// paid twice within hours.
    fn in_zone(&self, zone: &ZoneName) -> Self {
        if self.zone == *zone {
            return self.clone();
        }
        let moved = |ms| self.zone.same_time_in(zone, ms).unwrap_or(ms);
        Self { zone: zone.clone(), start_ms: self.start_ms.map(moved), next_ms: moved(self.next_ms), ..self.clone() }
    }

    fn has_periods_of(&self, other: &Self) -> bool {
        self.every == other.every && self.zone == other.zone && self.start_ms == other.start_ms
    }
}

/// A change of an account's end, refill or packs. An opening or a transfer of 0 carries it, a refill the time of the
/// next, and a top-up its renewal or its date.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Schedule {
    /// Sets the end of the account that is opened or debited.
    End(End),
    /// Sets the refill of the debited account.
    Refill(Refill),
    /// Stops the refill of the debited account.
    StopRefill,
    /// Records that the refills of the credited account are paid until this time. A node rejects a request for it.
    NextRefill(u64),
    /// Extends the end of the credited account to this time, if it has an earlier one. A node rejects a request for it.
    Renewal(u64),
    /// Makes the account that is opened a pack account. A node rejects a request for it.
    Packs,
    /// Adds the amount to the pack of the credited account that has this date. A node rejects a request for it.
    Load(End),
    /// Takes the amount from the pack of the debited account that has this date, because its load is refunded. A node
    /// rejects a request for it.
    Unload(End),
}

impl Schedule {
    /// Returns the lowest level of a chain that may contain the change.
    pub(in crate::ledger) fn level(&self) -> u8 {
        match self {
            Self::End(_) | Self::Refill(_) | Self::StopRefill | Self::NextRefill(_) => LEVEL_WITH_SCHEDULES,
            Self::Renewal(_) => LEVEL_WITH_RENEWALS,
            Self::Packs | Self::Load(_) | Self::Unload(_) => LEVEL_WITH_PACKS,
        }
    }

    /// Returns the refill that this sets.
    pub(crate) fn refill(&self) -> Option<&Refill> {
        if let Self::Refill(refill) = self { Some(refill) } else { None }
    }

    /// Returns true if a client may ask for this change.
    pub(in crate::ledger) fn is_request(&self) -> bool {
        match self {
            Self::End(end) => end.ms() < Some(TIME_MAX_MS),
            Self::Refill(refill) => refill.start_ms < Some(TIME_MAX_MS) && refill.zone.is_known(),
            Self::StopRefill => true,
            Self::NextRefill(_) | Self::Renewal(_) | Self::Packs | Self::Load(_) | Self::Unload(_) => false,
        }
    }

    /// Returns a number for the request that has led to this change. A retry has the same one (K1).
    pub(in crate::ledger) fn fingerprint(&self) -> Amount {
        let mut hasher = Hasher::new("paxbank schedule");
        match self {
            Self::Refill(refill) => {
                Self::Refill(Refill { start_ms: None, next_ms: 0, ..refill.clone() }).hash_into(&mut hasher);
            }
            _ => self.hash_into(&mut hasher),
        }
        Amount::new(hasher.finish().as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes)))
    }

    pub(in crate::ledger) fn bytes_bound(&self) -> usize {
        if self.refill().is_some() { 240 } else { 32 }
    }

    pub(in crate::ledger) fn hash_into(&self, hasher: &mut Hasher) {
        match self {
            Self::End(End::At(ms)) => hasher.text("end").number(*ms),
            Self::End(End::Never) => hasher.text("never"),
            Self::Refill(Refill { source, total, every, zone, start_ms, up_to, next_ms, is_stopped, .. }) => {
                source.hash_into(hasher.text("refill"));
                let flags = u64::from(*up_to) + 2 * u64::from(*is_stopped) + 4 * u64::from(start_ms.is_some());
                hasher.number(total.units()).text(every.name()).text(zone.as_str()).number(flags);
                hasher.number(start_ms.unwrap_or_default()).number(*next_ms)
            }
            Self::StopRefill => hasher.text("stop_refill"),
            Self::NextRefill(ms) => hasher.text("next_refill").number(*ms),
            Self::Renewal(ms) => hasher.text("renewal").number(*ms),
            Self::Packs => hasher.text("packs"),
            Self::Load(date) => hasher.text("load").number(date.latest_ms()),
            Self::Unload(date) => hasher.text("unload").number(date.latest_ms()),
        };
    }
}

/// The effect of a transfer on the packs of one of its accounts. The refund of that transfer reverses it (P5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PackMark {
    /// See [`Schedule::Load`].
    Load(End),
    /// See [`Schedule::Unload`].
    Unload(End),
}

impl From<PackMark> for Schedule {
    fn from(mark: PackMark) -> Self {
        match mark {
            PackMark::Load(date) => Self::Load(date),
            PackMark::Unload(date) => Self::Unload(date),
        }
    }
}

/// The mark of a payment that a home has made because its time had come. Such a payment is no sale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DueMark {
    /// The sweep of an expired account.
    Expired,
    /// A refill.
    Refill,
}

impl DueMark {
    /// Returns the name of the mark.
    pub fn name(self) -> &'static str {
        match self {
            Self::Expired => "expired",
            Self::Refill => "refill",
        }
    }
}

#[cfg(test)]
mod tests;
