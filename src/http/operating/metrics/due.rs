//! The metrics of the sweeps and refills that a node has not made yet.

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::{gauge, to_f64};
use crate::wire::client::Status;

pub(super) fn encode(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    let Some(due) = status.levels.as_ref().map(|levels| &levels.due) else { return Ok(()) };
    gauge(
        encoder,
        "due_accounts",
        "Accounts whose sweep or refill is due, and not tried yet",
        Some(to_f64(due.waiting)),
    )?;
    gauge(encoder, "due_wait_seconds", "How long the first of these has waited", Some(to_f64(due.late_ms / 1_000)))?;
    let help = "Accounts whose sweep or refill was tried, and cannot be made";
    let mut overdue = encoder.encode_descriptor("overdue_accounts", help, None, MetricType::Gauge)?;
    for (work, accounts) in [("sweep", due.sweeps), ("refill", due.refills), ("refill_up_to", due.spent_sources)] {
        overdue.encode_family(&[("work", work)])?.encode_gauge(&to_f64(accounts.count))?;
    }
    Ok(())
}
