//! Texts for ends, refills and rules of expiry.

use std::time::Duration;

use super::wording::AFTER_EXPIRY;
use crate::ledger::{End, ExpiryRule, Refill, Schedule, ZoneName};
use crate::output::json::time;
use crate::types::Unit;

/// Returns a rule as text: `gift-* expire after 3 years; their money goes to breakage@A, 1 day after their end`.
pub(crate) fn rule_text(rule: &ExpiryRule) -> String {
    let ExpiryRule { prefix, rest_to, .. } = rule;
    let when = match rule.after {
        Some(term) if rule.renew => format!("expire {term} after their last top-up"),
        Some(term) => format!("expire after {term}"),
        None => "can expire".to_owned(),
    };
    let grace = humantime::format_duration(Duration::from_millis(rule.grace_ms)).to_string().replace("day", " day");
    format!("{prefix}* {when}{}; their money goes to {rest_to}, {grace} {AFTER_EXPIRY}", zone_text(&rule.zone))
}

/// Returns a refill as text: `to 100 from plans@A every month`.
pub(crate) fn refill_text(refill: &Refill) -> String {
    let Refill { source, every, zone, .. } = refill;
    let total = Unit::of(*source).show(refill.total);
    let limit = if refill.up_to { ", as far as that has money" } else { "" };
    format!("to {total} from {source} every {}{}{limit}", every.name(), zone_text(zone))
}

/// Returns the change of an end or a refill that an entry makes.
pub(super) fn schedule_text(schedule: &Schedule) -> String {
    match schedule {
        Schedule::End(End::At(end_ms)) => format!("expires {}", time(*end_ms)),
        Schedule::End(End::Never) => "never expires".to_owned(),
        Schedule::Refill(refill) => format!("refilled {}", refill_text(refill)),
        Schedule::StopRefill => "refills stop".to_owned(),
        Schedule::NextRefill(next_ms) => format!("next refill {}", time(*next_ms)),
        Schedule::Renewal(end_ms) => format!("valid at least until {}", time(*end_ms)),
    }
}

fn zone_text(zone: &ZoneName) -> String {
    if *zone == ZoneName::default() { String::new() } else { format!(" ({zone})") }
}
