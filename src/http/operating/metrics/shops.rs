//! The metrics that a voter exports for its shops, which Prometheus cannot reach (D6).

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use super::to_f64;
use crate::types::{Amount, NodeId};
use crate::wire::client::{FloatReport, SiteReport, State, Status};
use crate::wire::wall_clock_ms;

/// The name of a metric, its help, and the function that reads its value.
type Gauge<T, Value> = (&'static str, &'static str, fn(&T) -> Option<Value>);

const FIGURES: [Gauge<SiteReport, f64>; 9] = [
    ("site_report_age_seconds", "Time since a shop's last report", |report| {
        Some(to_f64(wall_clock_ms().saturating_sub(report.received_ms) / 1_000))
    }),
    ("site_stopped", "1 if a shop has stopped permanently", |report| Some(to_f64(report.state == State::Stopped))),
    ("site_warning", "1 if a shop has reported a warning", |report| Some(to_f64(report.trouble.is_some()))),
    ("site_due_wait_seconds", "How long a shop's sweeps and refills have waited", |report| {
        Some(to_f64(report.due.late_ms / 1_000))
    }),
    ("site_overdue_sweeps", "Expired accounts that a shop cannot empty", |report| Some(to_f64(report.due.sweeps))),
    ("site_overdue_refills", "Refills that a shop cannot pay", |report| Some(to_f64(report.due.refills))),
    ("site_disk_free_bytes", "Free space on the disk of a shop", |report| report.free_bytes.map(to_f64)),
    ("site_certificate_end_seconds", "Expiry time of a shop's certificate, in seconds since 1970", |report| {
        report.certificate_end_s.map(to_f64)
    }),
    ("site_clock_lead_seconds", "Lead of the clock of a shop's machine over that of this node", |report| {
        Some((to_f64(report.clock_ms) - to_f64(report.received_ms)) / 1_000.0)
    }),
];

const FLOATS: [Gauge<FloatReport, Amount>; 4] = [
    ("site_float_balance_amount", "Money that a shop's float has left for advances", |float| Some(float.balance)),
    ("site_float_limit_amount", "The most that one customer may owe a shop's float", |float| float.limit),
    ("site_float_owed_amount", "Sum of the open advances of a shop's float", |float| Some(float.owed)),
    ("site_float_overdrawn_amount", "A shop's open advances within overdrafts", |float| Some(float.overdrawn)),
];

/// A value of a shop, with a second label in some metrics.
struct Sample {
    site: NodeId,
    label: Option<(&'static str, String)>,
    value: f64,
}

pub(super) fn encode(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    if status.is_shop(status.node) {
        return Ok(());
    }
    contacts(encoder, status)?;

    let news = || status.access.iter().flat_map(|access| &access.site_news);
    let reports = || news().filter_map(|(site, news)| Some((*site, news.report.as_ref()?)));
    for (name, help, read) in FIGURES {
        let samples = reports().filter_map(|(site, report)| Some(Sample { site, label: None, value: read(report)? }));
        family(encoder, name, help, samples)?;
    }
    for (name, help, read) in FLOATS {
        let floats = reports().flat_map(|(_, report)| &report.floats);
        let samples = floats.filter_map(|(float, figures)| {
            let label = Some(("float", float.to_string()));
            Some(Sample { site: float.home(), label, value: to_f64(read(figures)?.units()) })
        });
        family(encoder, name, help, samples)?;
    }

    let one = |site, label| Sample { site, label, value: 1.0 };
    let versions = reports().map(|(site, report)| one(site, Some(("version", report.program.clone()))));
    family(encoder, "site_version", "1 for the version of a shop's program", versions)?;
    let reasons = reports().filter_map(|(site, report)| Some(one(site, Some(("reason", report.reason.clone()?)))));
    family(encoder, "site_reason", "1 for the reason why a shop does not do all of its work, in its words", reasons)?;

    // An absent shop cannot get a new access file, so its old one is no fault.
    let connected = reports().filter(|(site, _)| status.peers_up.contains(site));
    let files =
        connected.filter_map(|(site, report)| Some(one(site, Some(("fingerprint", report.access_file.clone()?)))));
    family(encoder, "site_access_file", "1 for the access file of a connected shop", files)?;

    let replaying = status.access.iter().flat_map(|access| &access.replaying).map(|site| one(*site, None));
    family(encoder, "site_replaying", "1 if a shop has sales to replay that a restore has lost", replaying)?;
    let copied = news().filter(|(_, news)| news.second_box_ms.is_some()).map(|(site, _)| one(*site, None));
    family(encoder, "site_second_box", "1 if a second server has recently used the key of a shop", copied)?;
    let waiting = status.waiting_servers().map(|site| one(site, None));
    family(encoder, "site_box_waits", "1 if a shop server with a new store is waiting to be admitted", waiting)
}

/// Encodes the last contact with each shop, and whether an absent shop has stopped with everything settled (V10).
fn contacts(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    let shops = || status.homes.keys().copied().filter(|site| status.is_shop(*site));
    let last_heard = |site| status.last_heard(site).unwrap_or_default();

    let times = shops().map(|site| {
        let at_ms = if status.peers_up.contains(&site) { wall_clock_ms() } else { last_heard(site).at_ms };
        Sample { site, label: None, value: to_f64(at_ms) / 1_000.0 }
    });
    family(encoder, "site_last_contact_seconds", "The last contact with a shop in seconds since 1970, or 0", times)?;

    let absent = shops().filter(|site| !status.peers_up.contains(site));
    let closed = absent.map(|site| Sample { site, label: None, value: to_f64(last_heard(site).is_closed) });
    family(encoder, "site_closed", "1 if an absent shop has stopped with everything settled, and otherwise 0", closed)
}

/// Encodes a gauge, unless it has no samples.
fn family(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    samples: impl Iterator<Item = Sample>,
) -> fmt::Result {
    let mut samples = samples.peekable();
    if samples.peek().is_none() {
        return Ok(());
    }
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for Sample { site, label, value } in samples {
        let mut labels = vec![("site", site.to_string())];
        labels.extend(label);
        family.encode_family(&labels)?.encode_gauge(&value)?;
    }
    Ok(())
}
