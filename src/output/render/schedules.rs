//! Texts for ends, refills, packs and rules of expiry.

use std::time::Duration;

use super::wording::AFTER_EXPIRY;
use crate::ledger::Pack;
use crate::ledger::{End, ExpiryRule, Refill, Schedule, ZoneName};
use crate::output::json::time;
use crate::types::time::spaced_duration_text;
use crate::types::{AccountId, Unit, UnitTable};

/// Returns a rule as text: `gift-* expire after 3 years; their money goes to breakage@A, 1 day after their end`.
pub(crate) fn rule_text(rule: &ExpiryRule) -> String {
    let ExpiryRule { prefix, rest_to, .. } = rule;
    let when = match rule.after {
        Some(term) if rule.packs => format!("have packs that expire {term} after each load"),
        Some(term) if rule.renew => format!("expire {term} after their last top-up"),
        Some(term) => format!("expire after {term}"),
        None => "can expire".to_owned(),
    };
    let grace = spaced_duration_text(Duration::from_millis(rule.grace_ms));
    let money = if rule.packs { "expired money" } else { "their money" };
    format!("{prefix}* {when}{}; {money} goes to {rest_to}, {grace} {AFTER_EXPIRY}", zone_text(&rule.zone))
}

/// Returns a refill as text: `to 100 from plans@A every month`.
pub(crate) fn refill_text(refill: &Refill) -> String {
    refill_text_in(refill, Unit::of(refill.source))
}

fn refill_text_in(refill: &Refill, unit: Unit) -> String {
    let Refill { source, every, zone, .. } = refill;
    let total = unit.show(refill.total);
    let limit = if refill.up_to { ", as far as that has money" } else { "" };
    format!("to {total} from {source} every {}{}{limit}", every.name(), zone_text(zone))
}

/// Returns the packs of an account as text: `300 through 2028-01-04, 300 through 2028-01-14`.
pub(crate) fn packs_text(account: AccountId, packs: &[Pack], zone: Option<&ZoneName>) -> String {
    let zone = zone.cloned().unwrap_or_default();
    let text = |pack: &Pack| {
        let left = Unit::of(account).show(pack.left);
        match pack.valid_through(&zone) {
            Some(day) if pack.is_expired => format!("{left} through {day} (expired)"),
            Some(day) => format!("{left} through {day}"),
            None => format!("{left} without an expiry date"),
        }
    };
    if packs.is_empty() { "none".to_owned() } else { packs.iter().map(text).collect::<Vec<_>>().join(", ") }
}

/// Returns the change of an end, a refill or a pack that an entry makes.
pub(super) fn schedule_text(schedule: &Schedule, units: &UnitTable) -> String {
    match schedule {
        Schedule::End(End::At(end_ms)) => format!("expires {}", time(*end_ms)),
        Schedule::End(End::Never) => "never expires".to_owned(),
        Schedule::Refill(refill) => format!("refilled {}", refill_text_in(refill, units.of(refill.source))),
        Schedule::StopRefill => "refills stop".to_owned(),
        Schedule::NextRefill(next_ms) => format!("next refill {}", time(*next_ms)),
        Schedule::Renewal(end_ms) => format!("valid at least until {}", time(*end_ms)),
        Schedule::Packs => "with packs".to_owned(),
        Schedule::Load(End::At(end_ms)) => format!("pack that expires {}", time(*end_ms)),
        Schedule::Load(End::Never) => "pack that never expires".to_owned(),
        Schedule::Unload(End::At(end_ms)) => format!("out of the pack that expires {}", time(*end_ms)),
        Schedule::Unload(End::Never) => "out of the pack that never expires".to_owned(),
    }
}

fn zone_text(zone: &ZoneName) -> String {
    if *zone == ZoneName::default() { String::new() } else { format!(" ({zone})") }
}
