//! The kinds of problems and warnings that `paxbank doctor` reports.
//!
//! `docs/reference/metrics.md` describes each kind, and lists its alerts or the reason why it has none. The test below
//! fails for a kind that has neither.

use serde::Serialize;

/// The kind of a problem or warning, which is its `code` in JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(all(test, feature = "cli"), derive(clap::ValueEnum))]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fault {
    NodeUnreachable,
    NodeNotReady,
    NodeHindered,
    NodeWarning,
    NodeBehind,
    LinkDown,
    NoQuorum,
    ChainsDiffer,
    PaidTwice,
    ClockWrong,
    AccessFileInvalid,
    AccessFilesDiffer,
    ShopUnreachable,
    LostSales,
    LostBlocks,
    ServerWaits,
    SecondServer,
    CertificateExpired,
    FloatLow,
    CashLow,
    LimitNear,
    LimitReached,
    LimitsMissing,
    ForwardingWaits,
    ReplacedTwice,
    DueWorkLate,
    DueWorkFails,
    MistimedAccounts,
    BadDebts,
    StoreUnusable,
    StoreFillsUp,
    ReplicaMissing,
    BackupStale,
    RefilledWithoutSite,
    OpenAccess,
    MayBeginAnew,
    ShopSettings,
    StoreSettings,
    FloatExpires,
    FloatUnused,
    OverdraftsDiffer,
    AmbiguousAccount,
    UpgradeUnfinished,
    StoreEmpty,
    PortUnusable,
    LocalClockWrong,
    CheckIncomplete,
}

#[cfg(all(test, feature = "cli"))]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    const REFERENCE: &str = include_str!("../../../docs/reference/metrics.md");
    const RULES: &str = include_str!("../../../deploy/alerts.yml");

    #[test]
    fn each_fault_has_an_alert_or_a_reason_for_none() {
        let (_, table) = REFERENCE.split_once("| Code | Finding | Alerts |").unwrap();
        for fault in Fault::value_variants() {
            let code = format!("| `{}` |", serde_json::json!(fault).as_str().unwrap());
            let row = table.lines().find(|row| row.starts_with(&code));
            let row = row.unwrap_or_else(|| panic!("metrics.md needs a row that starts with {code}"));

            let alerts: Vec<_> = row.split('`').filter(|word| word.starts_with("Paxbank")).collect();
            assert!(!alerts.is_empty() || row.contains("| None, because "), "neither an alert nor a reason: {row}");
            for alert in alerts {
                assert!(RULES.lines().any(|line| line.trim() == format!("- alert: {alert}")), "no rule for {alert}");
            }
        }
    }
}
