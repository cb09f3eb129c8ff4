//! Checks that each float would lend in an outage, that its debts will be collected afterwards, and that all sites
//! grant the same overdrafts.
//!
//! A *float* is an account out of which a site advances money that a customer has at unreachable sites (A5). A node
//! itself reports a float that is missing or frozen.

use std::collections::BTreeSet;
use std::time::Duration;

use super::CheckResults;
use crate::cli::commands::shared::debt_advice::{self, BorrowingOrders};
use crate::cli::moment::Zone;
use crate::client::{Client, Fault, ReadLevel, STATUS_WITHIN, StatusReport};
use crate::ledger::Overdraft;
use crate::types::shell::paxbank;
use crate::types::{AccountId, NodeId, Unit, nodes_text};
use crate::wire::client::{LIST_PAGE_MAX, Levels};

/// Time limit for the advice about one debt, which may need a large block.
const ADVICE_WITHIN: Duration = Duration::from_secs(10);

pub(super) async fn check_all(client: &Client, report: &StatusReport, findings: &mut CheckResults) {
    for status in report.nodes.values().flatten() {
        let lacks_borrowers = status.access.as_ref().is_some_and(|access| access.lacks_borrowers);
        for &float in status.levels.iter().flat_map(|levels| &levels.floats) {
            if lacks_borrowers {
                let message = format!("no client may borrow from {float}, so it lends nothing in an outage");
                let advice = "Add may = [\"advance\"] to the sections of this site's clients in the access file.";
                findings.warning(Fault::FloatUnused, status.node, message, advice);
            }

            // The voters report the floats of a shop, also while it is offline.
            if !report.is_shop(status.node) {
                check_funds(client, float, findings).await;
            }
            check_expiry(client, float, findings).await;
        }
    }

    check_overdrafts(report, findings);

    let levels = report.believed().flat_map(|status| &status.levels);
    let creditors: BTreeSet<_> = levels.flat_map(|levels| &levels.unresolved.creditors).copied().collect();
    for float in creditors {
        check_debts(client, float, findings).await;
    }
}

/// Warns if the sites that lend grant different overdrafts. A site whose settings are unknown differs from none.
fn check_overdrafts(report: &StatusReport, findings: &mut CheckResults) {
    let units = report.believed().find_map(|status| status.levels.as_ref()).map_or_default(Levels::units);
    let mut groups: Vec<(Vec<Overdraft>, Vec<NodeId>)> = Vec::new();
    for site in report.nodes.keys().copied().filter(|site| has_float(report, *site)) {
        let Some(settings) = report.overdrafts_of(site) else { continue };
        match groups.iter_mut().find(|(others, _)| Overdraft::are_equivalent(others, &settings, &units)) {
            Some((_, sites)) => sites.push(site),
            None => groups.push((settings, vec![site])),
        }
    }

    if groups.len() > 1 {
        let describe = |(settings, sites): &(Vec<Overdraft>, Vec<NodeId>)| {
            format!("{} at {}", Overdraft::list_text(settings), nodes_text(sites))
        };
        let list: Vec<_> = groups.iter().map(describe).collect();
        let message = format!("the lending sites have different overdrafts: {}", list.join("; "));
        findings.warning(
            Fault::OverdraftsDiffer,
            "bank",
            message,
            "Give all nodes the same --overdraft, and restart them.",
        );
    }
}

/// Returns true if a site lends, according to its status, or else to its last report.
fn has_float(report: &StatusReport, site: NodeId) -> bool {
    match &report.nodes[&site] {
        Some(status) => status.levels.as_ref().is_some_and(|levels| !levels.floats.is_empty()),
        None => report.report_of(site).is_some_and(|last| last.floats.values().any(|float| float.limit.is_some())),
    }
}

/// Lists the debts to a float that nothing will repay.
async fn check_debts(client: &Client, float: AccountId, findings: &mut CheckResults) {
    let orders = BorrowingOrders::default();
    let mut after = None;
    while let Ok(page) = client.debts(float, after, LIST_PAGE_MAX, STATUS_WITHIN).await {
        for (part, advice) in debt_advice::for_page(client, &page.told, &orders, ADVICE_WITHIN).await {
            let amount = Unit::of(float).show(page.told.uncovered[&part]);
            let message =
                format!("{} owes {float} {amount} that it cannot cover, and no refill will. {advice}", part.whole());
            findings.warning(Fault::BadDebts, "bank", message, None);
        }

        after = page.told.next;
        if after.is_none() {
            return;
        }
    }
}

async fn check_funds(client: &Client, float: AccountId, findings: &mut CheckResults) {
    // The other checks say why the bank cannot be read.
    let Ok(page) = client.debts(float, None, 1, STATUS_WITHIN).await else { return };

    if page.told.limit > Some(page.told.balance) {
        findings.warning(
            Fault::FloatLow,
            "bank",
            format!("{float} has less than one customer may borrow"),
            "Top it up.",
        );
    }
}

async fn check_expiry(client: &Client, float: AccountId, findings: &mut CheckResults) {
    let Ok(balance) = client.whole_balance(float, ReadLevel::Local, STATUS_WITHIN).await else { return };

    if let Some(end_ms) = balance.told.expires_ms {
        let end = Zone::UTC.end_text(end_ms);
        let never = paxbank("expire").arg(float);
        let message = format!("the float {float} has an expiry date, {end}. To remove it: {never} --never");
        findings.warning(Fault::FloatExpires, "bank", message, None);
    }
    if balance.told.packs.iter().flatten().any(|pack| pack.expires_ms.is_some()) {
        let message = format!("the float {float} is a pack account, so its funds expire");
        findings.warning(
            Fault::FloatExpires,
            "bank",
            message,
            "Lend from an account that no rule with --packs covers.",
        );
    }
}
