//! The metrics of the warnings in a node's status, and of its access file.

use std::fmt;

use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::metrics::MetricType;

use crate::wire::access_status::NodeWarning;
use crate::wire::client::Status;

pub(super) fn encode(encoder: &mut DescriptorEncoder<'_>, status: &Status) -> fmt::Result {
    let Some(access) = &status.access else { return Ok(()) };

    let help = "1 for each kind of warning that paxbank status shows for this node";
    let mut warnings = encoder.encode_descriptor("warning", help, None, MetricType::Gauge)?;
    for warning in &access.warnings {
        warnings.encode_family(&[("kind", label(*warning))])?.encode_gauge(&1_i64)?;
    }

    let Some(fingerprint) = access.file.as_deref() else { return Ok(()) };
    let help = "1 for the access file that is in force";
    let mut files = encoder.encode_descriptor("access_file", help, None, MetricType::Gauge)?;
    files.encode_family(&[("fingerprint", fingerprint)])?.encode_gauge(&1_i64)
}

fn label(warning: NodeWarning) -> &'static str {
    match warning {
        NodeWarning::AccessFile => "access_file",
        NodeWarning::Identity => "identity",
        NodeWarning::Authority => "authority",
        NodeWarning::Disk => "disk",
        NodeWarning::RedisMemory => "redis_memory",
        NodeWarning::NoIndex => "no_index",
        NodeWarning::LostBlocks => "lost_blocks",
    }
}
