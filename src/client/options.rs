//! Settings of a client.

use std::time::Duration;

use crate::types::Hash;

/// Settings of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientOptions {
    /// Id of the bank. Without it, the client uses the bank of the first node that answers.
    pub cluster: Option<Hash>,
    /// Time limit for connecting with a node and for its greeting.
    pub connect_within: Duration,
    /// Time limit for one attempt. After that, the client retries.
    pub try_within: Duration,
    /// The first pause between two attempts. Each pause is up to twice as long as the previous one.
    pub retry_delay_min: Duration,
    /// The longest pause between two attempts.
    pub retry_delay_max: Duration,
    /// Maximum number of simultaneous calls with transfers, for each home.
    pub calls_in_flight: usize,
    /// Maximum number of transfers in one call, up to 8,192.
    pub transfers_per_call: usize,
}

impl ClientOptions {
    pub(crate) const DEFAULT: Self = Self {
        cluster: None,
        connect_within: Duration::from_secs(2),
        try_within: Duration::from_secs(3),
        retry_delay_min: Duration::from_millis(20),
        retry_delay_max: Duration::from_secs(1),
        calls_in_flight: 4,
        transfers_per_call: 1_024,
    };
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self::DEFAULT
    }
}
