//! Resources that processes have used, according to the kernel, and the writes of nodes.

use std::fs;
use std::time::Duration;

use super::threads::ThreadTimes;
use crate::client::Client;

/// Ticks of CPU time per second, as the kernel shows it to programs on every Linux.
const TICKS: u64 = 100;

/// Resources used until now by some processes, and by the machine's loopback interface.
#[derive(Clone, Debug, Default)]
pub(super) struct Usage {
    /// CPU time of the nodes.
    pub(super) cpu: Duration,
    /// CPU time of each of their threads.
    pub(super) threads: ThreadTimes,
    /// Bytes that the nodes have written to disks.
    pub(super) disk_bytes: u64,
    /// Durable writes, as the nodes report them.
    pub(super) writes: u64,
    /// Bytes on the loopback interface, including headers and acknowledgements.
    pub(super) wire_bytes: u64,
    /// The largest resident memory that any node has used.
    pub(super) memory_bytes: u64,
}

impl Usage {
    /// Returns the usage of these processes. Values that the kernel does not report are 0.
    pub(super) fn of(processes: &[u32]) -> Self {
        let mut usage = Self { threads: ThreadTimes::of(processes), wire_bytes: loopback_bytes(), ..Self::default() };
        for process in processes {
            usage.cpu += cpu(&format!("/proc/{process}/stat"));
            let field = |file: &str, name: &str| {
                let text = fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
                let line = text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
                line.split_whitespace().next().and_then(|number| number.parse::<u64>().ok()).unwrap_or(0)
            };
            usage.disk_bytes += field("io", "write_bytes:");
            usage.memory_bytes = usage.memory_bytes.max(field("status", "VmHWM:") * 1024);
        }
        usage
    }

    /// Adds the number of durable writes. Each of them needed one disk sync.
    pub(super) async fn with_writes(self, client: &Client) -> Self {
        let report = client.status().await.unwrap_or_default();
        let writes = report.nodes.into_values().flatten().filter_map(|status| status.writes).sum();
        Self { writes, ..self }
    }

    /// Returns the difference to an earlier measurement.
    pub(super) fn since(&self, before: &Self) -> Self {
        Self {
            cpu: self.cpu.saturating_sub(before.cpu),
            threads: self.threads.since(&before.threads),
            disk_bytes: self.disk_bytes.saturating_sub(before.disk_bytes),
            writes: self.writes.saturating_sub(before.writes),
            wire_bytes: self.wire_bytes.saturating_sub(before.wire_bytes),
            memory_bytes: self.memory_bytes,
        }
    }
}

/// Returns the CPU time of this process.
pub(super) fn own_cpu() -> Duration {
    cpu("/proc/self/stat")
}

fn cpu(path: &str) -> Duration {
    let text = fs::read_to_string(path).unwrap_or_default();
    // The name in parentheses can contain any characters. User and system time are the 12th and 13th field after it.
    let fields = text.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks: u64 = fields.split_whitespace().skip(11).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * (1_000 / TICKS))
}

fn loopback_bytes() -> u64 {
    let text = fs::read_to_string("/proc/net/dev").unwrap_or_default();
    let line = text.lines().find_map(|line| line.trim_start().strip_prefix("lo:")).unwrap_or_default();
    line.split_whitespace().next().and_then(|bytes| bytes.parse().ok()).unwrap_or(0)
}
