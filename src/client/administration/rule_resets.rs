//! Finds the settings of an expiry rule that a change would reset only because it omits them, and the changes that
//! would give packs wrong dates.

use std::time::Duration;

use crate::client::{AccountsQuery, Client, ClientError};
use crate::ledger::ExpiryRule;

/// A setting of an expiry rule that has a default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RuleSetting {
    After,
    Zone,
    Renew,
    Packs,
}

impl RuleSetting {
    const ALL: [Self; 4] = [Self::After, Self::Zone, Self::Renew, Self::Packs];

    fn differs(self, old: &ExpiryRule, new: &ExpiryRule) -> bool {
        match self {
            Self::After => old.after != new.after,
            Self::Zone => old.zone != new.zone,
            Self::Renew => old.renew != new.renew,
            Self::Packs => old.packs != new.packs,
        }
    }
}

/// The settings of a stored rule that a new rule omits, and that would thereby return to their defaults.
pub(crate) struct RuleResets<'a> {
    pub(crate) old: &'a ExpiryRule,
    pub(crate) settings: Vec<RuleSetting>,
}

impl RuleResets<'_> {
    /// Returns a sentence about the effect on packs, with a leading space, or nothing (P10).
    pub(crate) fn effect_on_packs(&self) -> &'static str {
        match (self.settings.contains(&RuleSetting::Packs), self.settings.contains(&RuleSetting::After)) {
            (true, true) => " New loads would never expire, and a later rule could not change that.",
            (true, false) => " A rule with a term must keep packs.",
            (false, _) => "",
        }
    }
}

impl Client {
    /// Compares a new rule with the stored one that it replaces. `is_given` returns false for the omitted settings.
    ///
    /// # Errors
    /// No node has answered whether the new rule would take the term from pack accounts.
    pub(crate) async fn rule_resets<'a>(
        &self,
        stored: &'a [ExpiryRule],
        new: &ExpiryRule,
        is_given: impl Fn(RuleSetting) -> bool,
        within: Duration,
    ) -> Result<Option<RuleResets<'a>>, ClientError> {
        // A rule for a longer prefix is a new rule, unless it takes the term from pack accounts that exist.
        let overridden = new.overridden_packs(stored, &self.known_units());
        let old = match (stored.iter().find(|old| old.prefix == new.prefix), overridden) {
            (Some(old), _) => old,
            (None, Some(old)) if self.has_pack_account(&new.prefix, within).await? => old,
            (None, _) => return Ok(None),
        };

        let is_reset = |setting: &RuleSetting| !is_given(*setting) && setting.differs(old, new);
        let settings: Vec<_> = RuleSetting::ALL.into_iter().filter(is_reset).collect();
        Ok((!settings.is_empty()).then_some(RuleResets { old, settings }))
    }

    /// Returns the danger and the advice in whole sentences, if a new rule shortens the term of pack accounts (P10).
    ///
    /// # Errors
    /// As [`Client::rule_resets`].
    pub(crate) async fn shortened_term(
        &self,
        stored: &[ExpiryRule],
        new: &ExpiryRule,
        within: Duration,
    ) -> Result<Option<String>, ClientError> {
        let Some(old) = new.shortened_packs(stored, &self.known_units(), self.now_ms()) else { return Ok(None) };
        if old.prefix != new.prefix && !self.has_pack_account(&new.prefix, within).await? {
            return Ok(None);
        }

        Ok(old.after.zip(new.after).map(|(from, to)| {
            format!(
                "This shortens the term of the packs in {}* from {from} to {to}. In an account that has older packs, new \
                 credits can then last as long as those. For a promotion, set a rule for a second prefix instead, and let \
                 its accounts pay first.",
                new.prefix
            )
        }))
    }

    /// Returns true if the first accounts with this prefix include one with packs, as far as this client may list them.
    async fn has_pack_account(&self, prefix: &str, within: Duration) -> Result<bool, ClientError> {
        let Ok(query) = AccountsQuery::with_prefix(prefix) else { return Ok(false) };
        match self.list_accounts(&query, within).await {
            Ok(page) => Ok(page.accounts.iter().any(|listed| listed.packs.is_some())),
            Err(error) if error.is_unanswered() => Err(error),
            Err(_) => Ok(false),
        }
    }
}
