//! The report of a shop about its own machine, which voters keep and pass on to clients (D6).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::status::State;
use crate::ledger::Guesses;
use crate::types::{AccountId, Amount, text};

/// The facts that a voter has about one shop.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SiteNews {
    /// The last report of the shop.
    pub report: Option<SiteReport>,
    /// The time at which the voter last saw a second process with the shop's key, in milliseconds since 1970.
    pub second_box_ms: Option<u64>,
}

/// The state of a shop in its own words. The shop may be stolen, so no decision rests on them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SiteReport {
    /// State of the node.
    pub state: State,
    /// Reason why the node has stopped, or cannot work as its state promises.
    #[serde(default, deserialize_with = "text::deserialize_option")]
    pub reason: Option<String>,
    /// Advice about its disk, its certificate or its access file.
    #[serde(default, deserialize_with = "text::deserialize_option")]
    pub trouble: Option<String>,
    /// Version of its program.
    #[serde(deserialize_with = "text::deserialize")]
    pub program: String,
    /// Free space on the disk of its store.
    pub free_bytes: Option<u64>,
    /// Last second in which its certificate is valid, since 1970.
    pub certificate_end_s: Option<u64>,
    /// Its floats, as far as the client may read them.
    pub floats: BTreeMap<AccountId, FloatReport>,
    /// Its settings of `--overdraft`, if it reports them and the client may read all accounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) overdrafts: Option<Vec<String>>,
    /// The wall clock of its machine, in milliseconds since 1970.
    pub clock_ms: u64,
    /// The periods for which it had to guess the time (D7).
    #[serde(default, skip_serializing_if = "Guesses::is_empty")]
    pub guesses: Guesses,
    /// True if it still has to replay sales that a restore has lost (B8).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_replaying: bool,
    /// Fingerprint of its access file.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "text::deserialize_option")]
    pub(crate) access_file: Option<String>,
    /// Its sweeps and refills that are late or have failed.
    #[serde(default, skip_serializing_if = "DueReport::is_empty")]
    pub(crate) due: DueReport,
    /// The wall clock of the voter when the report arrived. The voter sets it.
    #[serde(default)]
    pub received_ms: u64,
}

/// The figures of a shop's [`DueWork`](crate::ledger::DueWork) on which alerts are based.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DueReport {
    pub(crate) late_ms: u64,
    pub(crate) sweeps: u64,
    pub(crate) refills: u64,
}

impl DueReport {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A float of a shop, with the advances that are not settled yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FloatReport {
    /// The money that is left for advances.
    pub balance: Amount,
    /// The most that one customer may owe, if the shop advances out of the float.
    pub limit: Option<Amount>,
    /// The sum of the open advances.
    pub owed: Amount,
    /// The portion of that sum that is within overdrafts (A15).
    #[serde(default, skip_serializing_if = "super::lists::is_zero")]
    pub overdrawn: Amount,
}

impl SiteReport {
    const TEXT_MAX: usize = 600;
    const PROGRAM_MAX: usize = 32;
    const FINGERPRINT_MAX: usize = 80;
    const FLOATS_MAX: usize = 16;
    const OVERDRAFTS_BYTES_MAX: usize = 2_000;

    /// Returns the report of a node of this program, without figures.
    pub(crate) fn new(state: State, reason: Option<String>) -> Self {
        Self {
            state,
            reason,
            trouble: None,
            program: env!("CARGO_PKG_VERSION").to_owned(),
            free_bytes: None,
            certificate_end_s: None,
            floats: BTreeMap::new(),
            overdrafts: None,
            clock_ms: super::clock::machine_clock_ms(),
            guesses: Guesses::default(),
            is_replaying: false,
            access_file: None,
            due: DueReport::default(),
            received_ms: 0,
        }
    }

    /// Cuts the report to a bounded size, and removes the floats of other sites.
    pub(crate) fn bounded(self, site: crate::types::NodeId) -> Self {
        let own_floats = self.floats.into_iter().filter(|(float, _)| float.home() == site);
        // A list that was cut would seem to differ from those of other sites.
        let overdrafts = self.overdrafts.filter(|settings| settings.join(",").len() <= Self::OVERDRAFTS_BYTES_MAX);
        Self {
            overdrafts,
            reason: self.reason.map(|reason| text::brief(&reason, Self::TEXT_MAX)),
            trouble: self.trouble.map(|trouble| text::brief(&trouble, Self::TEXT_MAX)),
            program: text::brief(&self.program, Self::PROGRAM_MAX),
            access_file: self.access_file.map(|file| text::brief(&file, Self::FINGERPRINT_MAX)),
            floats: own_floats.take(Self::FLOATS_MAX).collect(),
            guesses: self.guesses.bounded(),
            ..self
        }
    }

    /// Returns true if more has changed than what changes all the time: clocks, free space, and the figures in texts.
    pub(crate) fn differs_from(&self, earlier: &Self) -> bool {
        let words = |text: &Option<String>| text.as_ref().map(|text| text.replace(char::is_numeric, ""));
        self.state != earlier.state
            || self.floats != earlier.floats
            || self.overdrafts != earlier.overdrafts
            || self.access_file != earlier.access_file
            || self.due.is_empty() != earlier.due.is_empty()
            || self.guesses != earlier.guesses
            || self.is_replaying != earlier.is_replaying
            || self.certificate_end_s != earlier.certificate_end_s
            || words(&self.reason) != words(&earlier.reason)
            || words(&self.trouble) != words(&earlier.trouble)
    }
}
