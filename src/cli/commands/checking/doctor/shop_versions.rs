//! Finds the shops whose release cannot read a format level.
//!
//! After a restore, the shops are not connected, so `upgrade --without` is the only way to raise the level. A shop with
//! an older release could then not return. Its last report shows that in time.

use super::CheckResults;
use crate::client::{Fault, StatusReport};
use crate::ledger::level::program_for;
use crate::types::{NodeId, nodes_text};

/// Warns of shops that cannot work at the chain's `level`, or else at the `next` one, which `doctor` advises.
pub(super) fn check(report: &StatusReport, level: u8, next: Option<u8>, findings: &mut CheckResults) {
    let mut warn = |shops: &[NodeId], level: u8, advice: &'static str| {
        if !shops.is_empty() {
            let needed = program_for(level);
            let message = format!("the format level {level} needs paxbank {needed} or later at {}", nodes_text(shops));
            findings.warning(Fault::UpgradeUnfinished, "bank", message, advice);
        }
    };

    let locked_out = shops_below(report, level);
    warn(&locked_out, level, "Update these shops, because they cannot connect until then.");

    if let Some(next) = next {
        let mut at_risk = shops_below(report, next);
        at_risk.retain(|shop| !locked_out.contains(shop));
        warn(&at_risk, next, "Update these shops before you run paxbank upgrade, even with --without.");
    }
}

fn shops_below(report: &StatusReport, level: u8) -> Vec<NodeId> {
    let is_below =
        |shop: &NodeId| report.report_of(*shop).is_some_and(|own| is_older(&own.program, program_for(level)));
    report.nodes.keys().copied().filter(is_below).collect()
}

/// Returns true if `version` precedes `other`. A text that is no version precedes nothing.
fn is_older(version: &str, other: &str) -> bool {
    let numbers = |text: &str| text.split('.').map(|number| number.parse::<u32>().ok()).collect::<Option<Vec<_>>>();
    numbers(version).is_some_and(|version| Some(version) < numbers(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::Finding;
    use super::*;
    use crate::client::{State, Status};
    use crate::types::Hasher;
    use crate::wire::client::{SiteNews, SiteReport};

    /// Returns the findings of a head office whose shops are not connected, and have reported these versions.
    fn findings(level: u8, next: Option<u8>) -> Vec<String> {
        let office = json!({
            "node": "hq", "state": "ready", "height": 1, "tip": Hasher::new("tip").finish(), "peers_up": [],
            "store": "memory", "behind": 0, "homes": {},
        });
        let mut office: Status = serde_json::from_str(&office.to_string()).unwrap();

        let mut report = StatusReport::default();
        for (shop, version) in [("east", "0.9.0"), ("north", "0.11.0"), ("south", "0.12.0")] {
            let own = SiteReport { program: version.to_owned(), ..SiteReport::new(State::Stopped, None) };
            let news = SiteNews { report: Some(own), ..SiteNews::default() };
            office.access.get_or_insert_default().site_news.insert(shop.parse().unwrap(), news);
            report.nodes.insert(shop.parse().unwrap(), None);
        }
        report.nodes.insert(office.node, Some(office));

        let mut findings = CheckResults::default();
        check(&report, level, next, &mut findings);
        findings.0.iter().map(Finding::line).collect()
    }

    #[test]
    fn an_old_shop_is_named_before_the_upgrade_and_after_it() {
        assert!(findings(7, None).is_empty());

        let [locked_out, at_risk] = &findings(8, Some(9))[..] else { panic!("{:?}", findings(8, Some(9))) };
        assert!(locked_out.contains("0.10.0 or later at east. Update these shops, because"), "{locked_out}");
        assert!(at_risk.contains("0.12.0 or later at north. Update these shops before you run"), "{at_risk}");
    }

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert!(is_older("0.9.0", "0.12.0") && is_older("0.11.7", "0.12.0"));
        assert!(!is_older("0.12.0", "0.12.0") && !is_older("1.0.0", "0.12.0") && !is_older("unknown", "0.12.0"));
    }
}
