//! Lists the card replacements that need a person's decision (C1, C10, C17, T6).

use std::collections::{BTreeMap, BTreeSet};

use super::CheckResults;
use crate::client::{Fault, StatusReport};
use crate::ledger::SplitCard;
use crate::output::json::StrandedRefillJson;
use crate::types::shell::paxbank;
use crate::types::{AccountId, NodeId};

pub(super) fn check_all(report: &StatusReport, findings: &mut CheckResults) {
    // Only the voters know which sites are limited.
    let of_voters = report.believed().filter(|status| !report.is_shop(status.node));
    let newest = of_voters.max_by_key(|status| status.height).and_then(|status| status.levels.as_ref());
    let split_cards = newest.map_or(&[][..], |levels| &levels.unresolved.split_cards);
    for split in split_cards {
        findings.warning(Fault::ReplacedTwice, "bank", split_text(split), None);
    }

    // A card that was replaced twice gets no command below, because that command could confirm a thief's card.
    let is_undisputed = |(old, _): &&(AccountId, AccountId)| split_cards.iter().all(|split| split.old != *old);
    let levels = || report.nodes.values().flatten().flat_map(|status| &status.levels);

    let undated: BTreeSet<_> = levels().flat_map(|levels| &levels.due.unconfirmed).filter(is_undisputed).collect();
    for (old, new) in undated {
        let message = format!(
            "{new} lacks the later expiry date of {old}, which a limited site has replaced. To set it, run this at \
             head office: {}",
            paxbank("replace").arg(old).arg(new)
        );
        findings.warning(Fault::DueWorkFails, "bank", message, None);
    }

    for (old, new, refill) in levels().flat_map(|levels| &levels.due.stranded) {
        if let Some(StrandedRefillJson { message, .. }) = StrandedRefillJson::of(refill) {
            findings.warning(Fault::DueWorkFails, "bank", format!("{old} was replaced by {new}. {message}"), None);
        }
    }

    let waiting: BTreeSet<_> = levels().flat_map(|levels| &levels.unresolved.confirmations).collect();
    for (old, new) in waiting.iter().copied().filter(is_undisputed) {
        let message = format!(
            "funds are no longer forwarded from {old}, because the shop that replaced it has left. If a thief did \
             that, reopen the card. If {new} is the customer's card, confirm it: {}",
            paxbank("replace").arg(old).arg(new)
        );
        findings.warning(Fault::ForwardingWaits, "bank", message, None);
    }

    check_delays(report, |account| waiting.iter().any(|(old, _)| *old == account), findings);
}

/// Names the new cards of a card that was replaced twice, and says how to join them.
fn split_text(SplitCard { old, rivals }: &SplitCard) -> String {
    let named: Vec<_> = rivals.iter().map(|rival| format!("by {} at {}", rival.card, rival.site)).collect();
    let fact = format!("{old} was replaced {}, so its funds may be split between them", named.join(" and "));

    let Some(kept) = rivals.iter().find(|rival| rival.may_receive).map(|rival| rival.card) else {
        return format!(
            "{fact}. Each card is frozen, or was named only by a limited or removed site. Ask the customer which card \
             she holds, and replace the other by that one at head office."
        );
    };
    let others = rivals.iter().filter(|rival| rival.card != kept);
    let commands: Vec<_> = others.map(|rival| paxbank("replace").arg(rival.card).arg(kept).to_string()).collect();
    format!("{fact}. Check that neither is another customer's card, and then join them: {}", commands.join("; "))
}

/// Names the cards whose money waits for the allowance of a limited site, except for those that are listed already.
fn check_delays(report: &StatusReport, is_listed: impl Fn(AccountId) -> bool, findings: &mut CheckResults) {
    let accesses = report.nodes.values().flatten().flat_map(|status| &status.access);
    let mut by_site: BTreeMap<NodeId, BTreeSet<String>> = BTreeMap::new();
    for (site, allowance) in accesses.flat_map(|access| &access.allowances) {
        for account in allowance.unforwarded.iter().filter(|account| !is_listed(**account)) {
            by_site.entry(*site).or_default().insert(account.to_string());
        }
    }

    for (site, accounts) in by_site {
        let accounts = Vec::from_iter(accounts).join(", ");
        let (cause, advice) = match report.believed().all(|status| !status.heirs.contains_key(&site)) {
            true => (
                "its daily limit delays the forwarding of funds",
                "Raise its `daily` in the voters' access file, or repeat paxbank replace as an administrator.",
            ),
            false => (
                "has left, so funds are no longer forwarded",
                "If a replacement is genuine, repeat its paxbank replace as an administrator.",
            ),
        };
        let message = format!("{cause} from the cards that it replaced: {accounts}");
        findings.warning(Fault::ForwardingWaits, &format!("site {site}"), message, advice);
    }
}
