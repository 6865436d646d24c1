//! Reads the resource usage of processes and of the loopback interface from `/proc`. The difference of two readings is
//! the cost of what happened between them.

use super::BenchResult;
use rc_node_client::client::ApiClient;
use serde_json::Value;
use std::fs;
use std::ops::Sub;

/// Totals of several processes, including counters that the nodes report.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ResourceCost {
    /// CPU seconds, user and system, also of threads that have ended (`/proc/PID/stat`).
    pub(crate) cpu_s: f64,
    /// How often a living thread slept and was woken (`voluntary_ctxt_switches` of `/proc/PID/task/*/status`).
    pub(crate) wakes: f64,
    /// Bytes of pages marked to be written to disk (`write_bytes` of `/proc/PID/io`); 0 on a file system in memory.
    pub(crate) disk_bytes: f64,
    /// Syncs of the log, as reported by the nodes.
    pub(crate) syncs: f64,
    /// Frames queued for other nodes, as reported by the nodes.
    pub(crate) frames: f64,
    /// Bytes of these frames, before encryption and headers.
    pub(crate) frame_bytes: f64,
    /// All bytes that the processes of this network namespace receive from each other, with headers (`/proc/net/dev`).
    /// The printed figures call them `air_bytes`.
    pub(crate) wire_bytes: f64,
    /// The number of these packets.
    pub(crate) packets: f64,
}

impl ResourceCost {
    /// The current totals of some processes.
    pub(crate) fn of(pids: &[u32]) -> BenchResult<Self> {
        let mut cost = Self::default();
        for pid in pids {
            for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
                // A thread may end while its directory is read.
                let Ok(status) = fs::read_to_string(thread?.path().join("status")) else { continue };
                cost.wakes += number_after(&status, "voluntary_ctxt_switches:").unwrap_or(0.0);
            }
            cost.cpu_s += cpu_s(*pid)?;
            let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
            cost.disk_bytes += number_after(&io, "write_bytes:").ok_or("no write_bytes")?;
        }

        let net = fs::read_to_string("/proc/net/dev")?;
        // Multicast leaves through `rc-air`, which only the idle benchmark creates, and every node receives each packet.
        for (interface, receivers) in [("lo:", 1.0), ("rc-air:", pids.len() as f64)] {
            let Some(row) = net.lines().find_map(|line| line.trim().strip_prefix(interface)) else { continue };
            // Eight columns about received data are followed by the bytes and the packets that were sent.
            let sent: Vec<f64> = row.split_whitespace().skip(8).filter_map(|field| field.parse().ok()).collect();
            cost.wire_bytes += sent[0] * receivers;
            cost.packets += sent[1] * receivers;
        }
        Ok(cost)
    }

    /// The current totals of the counters that some nodes report.
    pub(crate) async fn reported_by(nodes: &mut [ApiClient]) -> BenchResult<Self> {
        let mut cost = Self::default();
        for node in nodes {
            cost.add_reported(&node.get("/v1/cluster").await?);
        }
        Ok(cost)
    }

    /// Adds the counters in a node's answer to `/v1/cluster`.
    pub(crate) fn add_reported(&mut self, status: &Value) {
        let counter = |name: &str| status[name].as_f64().unwrap_or(0.0);
        self.syncs += counter("disk_syncs");
        self.frames += counter("frames_out");
        self.frame_bytes += counter("frame_bytes_out");
    }
}

impl Sub for ResourceCost {
    type Output = Self;

    fn sub(self, before: Self) -> Self {
        Self {
            cpu_s: self.cpu_s - before.cpu_s,
            wakes: self.wakes - before.wakes,
            disk_bytes: self.disk_bytes - before.disk_bytes,
            syncs: self.syncs - before.syncs,
            frames: self.frames - before.frames,
            frame_bytes: self.frame_bytes - before.frame_bytes,
            wire_bytes: self.wire_bytes - before.wire_bytes,
            packets: self.packets - before.packets,
        }
    }
}

/// The CPU seconds of a process. Linux counts them in hundredths.
fn cpu_s(pid: u32) -> BenchResult<f64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let (_, after_name) = stat.rsplit_once(')').ok_or("no name of the process")?;
    let user_and_system = after_name.split_whitespace().skip(11).take(2);
    Ok(user_and_system.map(str::parse::<f64>).sum::<Result<f64, _>>()? / 100.0)
}

/// Current memory of a process in MB (`VmRSS`).
pub(crate) fn rss_mb(pid: u32) -> BenchResult<f64> {
    memory_mb(pid, "VmRSS:")
}

/// The highest current memory of some processes, in MB.
pub(crate) fn rss_max_mb(pids: &[u32]) -> BenchResult<f64> {
    let mut max: f64 = 0.0;
    for pid in pids {
        max = max.max(rss_mb(*pid)?);
    }
    Ok(max)
}

/// Peak memory of a process in MB (`VmHWM`).
pub(crate) fn rss_peak_mb(pid: u32) -> BenchResult<f64> {
    memory_mb(pid, "VmHWM:")
}

fn memory_mb(pid: u32, word: &str) -> BenchResult<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    Ok(number_after(&status, word).ok_or_else(|| format!("no {word}"))? / 1024.0)
}

/// The number after a word at the start of a line.
fn number_after(text: &str, word: &str) -> Option<f64> {
    let line = text.lines().find_map(|line| line.strip_prefix(word))?;
    line.split_whitespace().next()?.parse().ok()
}
