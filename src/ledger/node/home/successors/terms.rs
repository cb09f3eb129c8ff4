//! Dates the money that is forwarded to a successor, so that it lasts as long as in the old account (C16, P9). Changes
//! nothing.

use super::{Succession, writes_date_of};
use crate::ledger::node::home::LocalBank;
use crate::ledger::node::home::own_entry::OwnEntry;
use crate::ledger::{Pack, Schedule};
use crate::types::{AccountId, Amount};

impl Succession {
    /// Returns the next entry that forwards at most `most` of a part's free money, or `None` if that is 0.
    /// `renewed_ms` is the date of a top-up that the old account has just got.
    pub(in crate::ledger::node::home) fn next_transfer(
        self,
        local: &LocalBank,
        part: AccountId,
        most: Amount,
        renewed_ms: Option<u64>,
        now_ms: u64,
    ) -> Option<OwnEntry> {
        let free = local.spendable(part)?;
        let (amount, schedule) = match local.has_packs(self.new) {
            true => self.earliest_pack(local, free),
            false => {
                let end_ms = renewed_ms.or_else(|| self.missed_renewal_ms(local));
                (free, end_ms.and_then(|end_ms| self.capped_ms(local, end_ms, now_ms)).map(Schedule::Renewal))
            }
        };

        let amount = amount.min(most);
        (amount > Amount::ZERO).then(|| self.transfer(local, part, amount).with_schedule(schedule))
    }

    /// Returns the transfer of 0 that renews the successor after a top-up whose money has not done so, for example
    /// because it has repaid a debt. The voters reject such an entry of a limited site, so one of them writes it (G4).
    pub(in crate::ledger::node::home) fn bare_renewal(
        self,
        local: &LocalBank,
        renewed_ms: u64,
        now_ms: u64,
    ) -> Option<OwnEntry> {
        let end_ms = self.capped_ms(local, renewed_ms, now_ms)?;
        if end_ms <= local.expires_ms(self.new)? || !writes_date_of(local, self.new) {
            return None;
        }

        let part = if local.is_home_of(self.old) { self.old } else { self.old.at(local.me).ok()? };
        let entry = self.transfer(local, part, Amount::ZERO).with_schedule(Some(Schedule::Renewal(end_ms)));
        (local.bank.whole_of(part) == self.old).then_some(entry)
    }

    /// Returns the amount that leaves a part with this free money first, and its date if a load covers it.
    ///
    /// No site knows which packs its part has, so it assumes the latest. Money that no load covers leaves first, because
    /// the next call dates what remains from the latest load backwards.
    fn earliest_pack(self, local: &LocalBank, free: Amount) -> (Amount, Option<Schedule>) {
        let packs = local.loads_of(self.old).map_or_default(|loads| loads.packs(free, local.wall_ms));
        match (free.saturating_sub(Pack::total(&packs)), packs.first()) {
            (Amount::ZERO, Some(pack)) => (pack.left, Some(Schedule::Load(pack.expires_ms.into()))),
            (undated, _) => (undated, None),
        }
    }

    /// Limits a renewal to the successor's term, or returns `None` if its rule does not renew. The voters reject any other
    /// renewal of a limited site (G4).
    fn capped_ms(self, local: &LocalBank, end_ms: u64, now_ms: u64) -> Option<u64> {
        Some(local.bank.expiry_rule_for(self.new)?.renewed_end_ms(now_ms)?.min(end_ms))
    }

    /// Returns the old account's date, if the successor lacks it only because of a top-up that was unknown at the
    /// replacement, or whose money has waited. A change of the successor's date after both must not be undone.
    pub(super) fn missed_renewal_ms(self, local: &LocalBank) -> Option<u64> {
        let dated_ms = local.dated_ms(self.new)?;
        let is_unchanged = Some(dated_ms) < local.dated_ms(self.old)
            || Some(dated_ms) <= local.bank.named_ms_unless_redated(self.old, self.new);
        local.expires_ms(self.old).filter(|end_ms| is_unchanged && Some(*end_ms) > local.expires_ms(self.new))
    }
}
