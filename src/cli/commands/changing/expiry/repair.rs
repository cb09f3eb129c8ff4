//! `paxbank expiry --repair`: corrects the harm that `findings` has found, by ordinary requests (E8).

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::iter;
use serde_json::{Value, json};

use super::findings::{Finding, Harm, Search, SweepLimit, reload_reference};
use crate::cli::commands::shared::debt_advice::write_off;
use crate::cli::consent::Consent;
use crate::cli::moment::{OtherZone, Zone};
use crate::cli::signals::unless_interrupted;
use crate::cli::{CommandFailure, Finished, Report, remark};
use crate::client::{Client, Order, Outcome, Sweep};
use crate::ledger::End;
use crate::ledger::calendar::DAY_MS;
use crate::output::json::OutcomeJson;
use crate::output::render::outcome_text;
use crate::types::shell::paxbank;
use crate::types::{AccountId, Amount, Unit, UnitTable, nodes_text};
use crate::wire::wall_clock_ms;

/// Number of findings in the output for people. JSON has all of them.
const FINDINGS_SHOWN: usize = 20;

/// Number of accounts in progress. They share their blocks.
const ACCOUNTS_IN_FLIGHT: usize = 64;

/// The result of one finding.
enum Repair {
    Done,
    /// Only the operator can decide about it.
    Left,
    Failed(String),
}

/// Shows the plan, asks for consent, and carries it out.
pub(super) async fn run(client: &Client, consent: Consent, within: Duration) -> Result<Finished, CommandFailure> {
    let report = client.status().await?;
    let silent: Vec<_> = report.nodes.iter().filter(|(_, status)| status.is_none()).map(|(node, _)| node).collect();
    if !silent.is_empty() {
        remark(format_args!("{} did not respond. Repeat the command when all sites are online.", nodes_text(silent)));
    }
    let search = Search::new(client, &report, within);
    let findings = search.find(SweepLimit::All).await?;
    let time = time_text(search.bank_ms);
    if findings.iter().any(Finding::can_be_repaired) {
        let plan = shortened(findings.iter().map(Finding::text).collect());
        consent.confirm(
            &format!("{time}\n{plan}\nA site names 100 accounts at a time; its others follow."),
            "Is that time right?",
        )?;
    }
    let consequence = "Some accounts are repaired. Repeat the command for the others.";
    let repairs = unless_interrupted(repair_all(client, findings, within), consequence).await?;
    Ok(summary(&time, search.bank_ms, &repairs))
}

/// Repairs these findings, and then those that the sites name next.
async fn repair_all(
    client: &Client,
    mut findings: Vec<Finding>,
    within: Duration,
) -> Result<Vec<(Finding, Repair)>, CommandFailure> {
    let mut repairs = Vec::new();
    let mut seen = BTreeSet::new();
    while !findings.is_empty() {
        seen.extend(findings.iter().map(Finding::key));
        // A sweep can be given back only after its account has a later end.
        let by_account = findings.chunk_by(|one, next| one.account == next.account).map(async |findings| {
            let mut repairs = Vec::new();
            for finding in findings {
                repairs.push((finding.clone(), finding.repair(client, within).await));
            }
            repairs
        });
        repairs.extend(iter(by_account).buffered(ACCOUNTS_IN_FLIGHT).concat().await);
        let report = client.status().await?;
        findings = Search::new(client, &report, within).find(SweepLimit::All).await?;
        findings.retain(|finding| !seen.contains(&finding.key()));
    }
    Ok(repairs)
}

fn time_text(bank_ms: u64) -> String {
    let time = format!("The bank's time is {} (UTC)", Zone::UTC.text(bank_ms));
    match wall_clock_ms() {
        own_ms if own_ms.abs_diff(bank_ms) > DAY_MS / 24 => {
            format!("{time}, but this machine's {}.", Zone::UTC.text(own_ms))
        }
        _ => format!("{time}."),
    }
}

fn shortened(mut lines: Vec<String>) -> String {
    let more = lines.len().saturating_sub(FINDINGS_SHOWN);
    lines.truncate(FINDINGS_SHOWN);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines.join("\n")
}

fn summary(time: &str, bank_ms: u64, repairs: &[(Finding, Repair)]) -> Finished {
    let count = |name| repairs.iter().filter(|(_, repair)| repair.name() == name).count();
    let [repaired, left, failed] = ["repaired", "left", "failed"].map(count);
    let mut open_first: Vec<_> = repairs.iter().collect();
    open_first.sort_by_key(|(_, repair)| matches!(repair, Repair::Done));
    let line = |(finding, repair): &(Finding, Repair)| match repair {
        Repair::Failed(why) => format!("{}  failed: {why}", finding.text()),
        _ => format!("{}  {}", finding.text(), repair.name()),
    };
    let lines = shortened(open_first.into_iter().map(line).collect());
    let human = match repairs {
        [] => format!("{time} Nothing needs a repair."),
        _ => format!("{time}\n{lines}\n{repaired} repaired, {left} left to you, {failed} failed"),
    };
    let row = |(finding, repair): &(Finding, Repair)| {
        let error = if let Repair::Failed(why) = repair { Some(why) } else { None };
        json!({
            "account": finding.account, "finding": finding.code(), "text": finding.text(), "result": repair.name(),
            "error": error,
        })
    };
    let rows: Value = repairs.iter().map(row).collect();
    let json = json!({ "time_ms": bank_ms, "repairs": rows, "repaired": repaired, "left": left, "failed": failed });
    Finished { report: Some(Report { human, json }), status: u8::from(failed > 0) }
}

impl Repair {
    fn name(&self) -> &'static str {
        match self {
            Self::Done => "repaired",
            Self::Left => "left",
            Self::Failed(_) => "failed",
        }
    }
}

impl Finding {
    /// Returns the stable, machine-readable name of the harm.
    fn code(&self) -> &'static str {
        match self.harm {
            Harm::EarlySweep(_) => "early_sweep",
            Harm::LateRefill(_) => "late_refill",
            Harm::WrongTerm { .. } => "wrong_term",
            Harm::SweptPack(_) => "swept_pack",
            Harm::DoubtfulPack { .. } => "doubtful_pack",
            Harm::WrongPack { .. } => "wrong_pack",
            Harm::SweptDebt { .. } => "swept_debt",
            Harm::BadDebt { .. } => "bad_debt",
        }
    }

    fn key(&self) -> (AccountId, &'static str) {
        (self.account, self.code())
    }

    fn can_be_repaired(&self) -> bool {
        !matches!(
            self.harm,
            Harm::WrongTerm { end_ms: None, .. }
                | Harm::DoubtfulPack { .. }
                | Harm::WrongPack { .. }
                | Harm::BadDebt { .. }
        )
    }

    /// Describes the repair, or the command with which the operator makes it.
    fn text(&self) -> String {
        let account = self.account;
        let unit = Unit::of(account);

        match &self.harm {
            Harm::EarlySweep(Sweep { to, amount, .. }) => {
                format!("{account} gets {} back from {to}", unit.show(*amount))
            }
            Harm::LateRefill(refill) => {
                let zone = OtherZone::default().or(&refill.zone);
                let next = zone.text(refill.wanted_next_ms.unwrap_or_default());
                format!("{account} is refilled next at {next} ({})", zone.name())
            }
            Harm::WrongTerm { end_ms: Some(end_ms), zone } => {
                format!("{account} expires {}", OtherZone::default().or(zone).end_text(*end_ms))
            }
            Harm::WrongTerm { end_ms: None, .. } => {
                format!(
                    "{account} needs an expiry date, but its rule has no term: {} --on DAY",
                    paxbank("expire").arg(account)
                )
            }

            Harm::SweptPack(Sweep { to, amount, .. }) => {
                format!("{account} gets {} back from {to}, as a new pack", unit.show(*amount))
            }
            Harm::DoubtfulPack { sweep: Sweep { id, to, amount }, reloaded } => {
                let load = paxbank("transfer").arg(to).arg(account).arg(unit.typed(*amount));
                format!(
                    "{account} has lost {}, and has since got {} from {to}. Pay what is still missing, or else the \
                     smallest amount, which ends this finding: {load} --reference {}",
                    unit.show(*amount),
                    unit.show(*reloaded),
                    reload_reference(*id)
                )
            }
            Harm::WrongPack { amount } => {
                format!("{account} has {} in a pack with a wrong date. Repeat this after its sweep", unit.show(*amount))
            }

            Harm::SweptDebt { part, sweep: Sweep { to, amount, .. }, .. } => {
                format!("{account} gets {} back from {to}, for its debt at {}", unit.show(*amount), part.home())
            }
            Harm::BadDebt { part, amount, payer } => {
                format!(
                    "{account} owes {} that was not swept. {}",
                    unit.show(*amount),
                    write_off(*payer, *part, *amount)
                )
            }
        }
    }

    async fn repair(&self, client: &Client, within: Duration) -> Repair {
        let account = self.account;
        let refund = |sweep: &Sweep| Order::refund(sweep.id, sweep.to, account, sweep.amount).settled().within(within);
        let answer = match &self.harm {
            Harm::EarlySweep(sweep) => client.send(&refund(sweep).reference(&format!("back-{}", sweep.id))).await,
            // A refund would restore the wrong date, and be swept again (P3).
            Harm::SweptPack(Sweep { id, to, amount }) => {
                let load = Order::pay(*to, account, *amount).reference(&reload_reference(*id));
                client.send(&load.settled().within(within)).await
            }
            Harm::DoubtfulPack { .. } => {
                return Repair::Failed("a purchase cannot be told from a compensation".to_owned());
            }
            Harm::SweptDebt { part, sweep, refunded } => {
                // A debt can need the same sweep again, for example once a borrowed hold has been charged.
                let site = part.home();
                let reference = match *refunded {
                    Amount::ZERO => format!("debt-{}-{site}", sweep.id),
                    earlier => format!("debt-{}-{site}-{}", sweep.id, earlier.units()),
                };
                client.send(&refund(sweep).to_at(site).reference(&reference)).await
            }
            Harm::LateRefill(refill) => {
                client.send(&Order::refill(account, refill.clone()).settled().within(within)).await
            }
            Harm::WrongTerm { end_ms: Some(end_ms), .. } => {
                client.send(&Order::expire(account, End::At(*end_ms)).settled().within(within)).await
            }
            Harm::WrongTerm { end_ms: None, .. } | Harm::WrongPack { .. } | Harm::BadDebt { .. } => {
                return Repair::Left;
            }
        };

        match answer {
            Ok(receipt) if matches!(receipt.outcome, Outcome::Approved(_)) => Repair::Done,
            Ok(receipt) => {
                let id = receipt.id.unwrap_or(0.into());
                Repair::Failed(outcome_text(&OutcomeJson::of(id, &receipt, account, &UnitTable::current())))
            }
            Err(error) => Repair::Failed(error.to_string()),
        }
    }
}
