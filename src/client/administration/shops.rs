//! Head office's view of the shops: their last reports, and what needs a person (D6).

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::faults::Fault;
use super::status::StatusReport;
use crate::ledger::Overdraft;
use crate::types::NodeId;
use crate::types::shell::paxbank;
use crate::types::time::duration_text;
use crate::wire::client::{Levels, SiteNews, SiteReport, State, Status};
use crate::wire::wall_clock_ms;

/// A difference between two clocks that the way of a report can explain.
const CLOCK_TOLERANCE_MS: u64 = 5_000;

/// Something about a shop that needs a person.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
pub(crate) struct Concern {
    /// The shop. It may still wait to be added to the bank.
    pub(crate) site: NodeId,
    #[serde(skip)]
    pub(crate) fault: Fault,
    /// True if the shop cannot sell. False for a warning.
    pub(crate) is_problem: bool,
    /// The cause and the advice, for people. Words in quotes are the shop's own.
    pub(crate) text: String,
}

impl StatusReport {
    fn of_voters(&self) -> impl Iterator<Item = &Status> {
        self.nodes.values().flatten().filter(|status| !status.is_limited() && !status.is_shop(status.node))
    }

    fn news_of(&self, site: NodeId) -> impl Iterator<Item = &SiteNews> {
        self.of_voters().filter_map(move |status| status.access.as_ref()?.site_news.get(&site))
    }

    /// Returns the newest report that any voter has of a shop.
    #[doc(hidden)]
    pub fn report_of(&self, site: NodeId) -> Option<&SiteReport> {
        self.news_of(site).filter_map(|news| news.report.as_ref()).max_by_key(|report| report.received_ms)
    }

    /// Returns the settings of `--overdraft` from the status of a site, or else from its last report. Returns `None` if
    /// they are unknown. Texts that are no settings are left out, because a shop may be stolen.
    pub(crate) fn overdrafts_of(&self, site: NodeId) -> Option<Vec<Overdraft>> {
        let texts = match self.nodes.get(&site).and_then(Option::as_ref) {
            Some(status) => &status.levels.as_ref()?.overdrafts,
            None => &self.report_of(site)?.overdrafts,
        };
        Some(texts.as_ref()?.iter().filter_map(|text| text.parse().ok()).collect())
    }

    /// Describes the newest report of a shop in one line.
    pub(crate) fn report_text(&self, site: NodeId) -> Option<String> {
        let report = self.report_of(site)?;
        let mut facts = vec![format!("reported {} ago: version {}", age(report.received_ms), report.program)];
        facts.extend(report.free_bytes.map(|bytes| format!("{} MiB free", bytes >> 20)));
        facts.push(match report.clock_ms.abs_diff(report.received_ms) {
            ..=CLOCK_TOLERANCE_MS => "clock right".to_owned(),
            apart_ms if report.clock_ms > report.received_ms => format!("clock {} ahead", span(apart_ms)),
            apart_ms => format!("clock {} behind", span(apart_ms)),
        });
        let days_left = |end_s: u64| end_s.saturating_sub(wall_clock_ms() / 1_000) / 86_400;
        facts.extend(report.certificate_end_s.map(|end_s| format!("certificate for {} more days", days_left(end_s))));

        // Without their units, the amounts would be shown in cents.
        if let Some(units) = self.of_voters().find_map(|status| status.levels.as_ref()).map(Levels::units) {
            for (float, figures) in &report.floats {
                let [balance, owed] = [figures.balance, figures.owed].map(|amount| units.of(*float).show(amount));
                facts.push(format!("{float} has {balance} and is owed {owed}"));
            }
        }
        Some(facts.join(", "))
    }

    /// Returns all that needs a person, without what shops that answer say in their own status.
    pub(crate) fn concerns(&self) -> Vec<Concern> {
        let waiting: BTreeMap<_, _> = self.of_voters().flat_map(waiting_servers).map(|one| (one.site, one)).collect();
        waiting.into_values().chain(self.nodes.keys().flat_map(|site| self.concerns_of(*site))).collect()
    }

    fn concerns_of(&self, site: NodeId) -> Vec<Concern> {
        let mut concerns = Vec::new();
        let mut add = |fault, is_problem, text| concerns.push(Concern { site, fault, is_problem, text });

        if let Some(seen_ms) = self.news_of(site).filter_map(|news| news.second_box_ms).max() {
            let text = format!(
                "a second server used its key {} ago, with a copy of its store or its invitation. Switch that server \
                 off, and restart the shop's own if it has stopped. If the second server is not yours, treat the shop \
                 as stolen",
                age(seen_ms)
            );
            add(Fault::SecondServer, self.last_heard(site).is_some_and(|last| !last.is_closed), text);
        }

        // A connected shop reports its replay itself.
        let is_connected = self.of_voters().any(|voter| voter.peers_up.contains(&site));
        if !is_connected
            && self.of_voters().flat_map(|voter| &voter.access).any(|access| access.replaying.contains(&site))
        {
            let text = "has not replayed the sales that a restore has lost, so balances and reports lack them. Start \
                        the shop, and keep its old store";
            add(Fault::LostSales, false, text.to_owned());
        }

        if let Some(text) = self.low_cash_text(site) {
            add(Fault::CashLow, false, text);
        }

        let Some(report) = self.report_of(site) else { return concerns };
        // If the shop has not answered this client, its last report stands in for its status.
        if self.nodes.get(&site).is_none_or(Option::is_none) {
            let verb = if report.state == State::Stopped { "has stopped, and reports" } else { "reports" };
            if report.state == State::Stopped || report.reason.is_some() {
                let is_ready = report.state == State::Ready;
                let fault = if is_ready { Fault::NodeHindered } else { Fault::NodeNotReady };
                add(fault, !is_ready, format!("{verb}: {:?}", report.reason.as_deref().unwrap_or_default()));
            }
            if let Some(trouble) = &report.trouble {
                add(Fault::NodeWarning, false, format!("has reported: {trouble:?}"));
            }
            if report.certificate_end_s.is_some_and(|end_s| end_s < wall_clock_ms() / 1_000) {
                add(
                    Fault::CertificateExpired,
                    true,
                    "its certificate has expired. Renew it with paxbank certs renew --same-key".to_owned(),
                );
            }
        }

        for (float, _) in report.floats.iter().filter(|(_, float)| float.limit > Some(float.balance)) {
            add(Fault::FloatLow, false, format!("{float} has less than one customer may borrow. Top it up"));
        }
        concerns
    }

    /// Returns the warning for a shop whose account `cash` is nearly empty in the longest chain.
    fn low_cash_text(&self, site: NodeId) -> Option<String> {
        let views = self.of_voters().filter_map(|voter| Some((voter, voter.allowance_of(site)?.low_cash)));
        let (voter, low_cash) = views.max_by_key(|(voter, low_cash)| (voter.height, *low_cash))?;
        let left = voter.levels.as_ref()?.unit.show(low_cash?);

        let cash = format!("cash@{site}");
        let refill = paxbank("transfer").arg("PAYER").arg(&cash).arg("AMOUNT");
        Some(format!("{cash} has only {left} left for new cards and top-ups. Refill it with {refill}"))
    }
}

/// Returns the shop servers that ask this voter to be let in.
fn waiting_servers(voter: &Status) -> impl Iterator<Item = Concern> {
    voter.waiting_servers().map(|site| {
        let is_member = voter.homes.contains_key(&site);
        let command = paxbank(if is_member { "members replace" } else { "members add" }).arg(site);
        let text = match (voter.peers[&site].returns, is_member) {
            (true, _) => format!("has stopped, because the bank was restored: {command} brings it back"),
            (false, true) => format!(
                "a new shop server is waiting to be admitted. If the old store is permanently lost, run {command}"
            ),
            (false, false) => format!("a new shop server is waiting to be admitted. Run {command}"),
        };
        Concern { site, fault: Fault::ServerWaits, is_problem: is_member, text }
    })
}

fn age(at_ms: u64) -> String {
    span(wall_clock_ms().saturating_sub(at_ms))
}

/// Returns a duration in its two largest units, such as `3h 20m`.
fn span(ms: u64) -> String {
    let exact = duration_text(Duration::from_secs(ms / 1_000));
    exact.split(' ').take(2).collect::<Vec<_>>().join(" ")
}
