//! The CPU time and I/O of a site's nodes, as the kernel counts them. Threads that have exited are included.

use crate::{growth::site::Site, resource_usage::ticks};
use anyhow::{Context as _, Result};
use std::fs;

/// Summed over the nodes. Bytes are those of `read` and `write` calls, so the page cache hides none.
#[derive(Default)]
pub(super) struct Usage {
    pub(super) cpu_ms: f64,
    pub(super) read_kb: f64,
    pub(super) written_kb: f64,
}

impl Usage {
    /// The usage since the nodes started.
    pub(super) fn of(site: &Site) -> Result<Usage> {
        let mut usage = Usage::default();
        for pid in site.pids() {
            let io = fs::read_to_string(format!("/proc/{pid}/io"))?;
            usage.cpu_ms += ticks_to_ms(ticks(pid)?);
            usage.read_kb += kilobytes(&io, "rchar:")?;
            usage.written_kb += kilobytes(&io, "wchar:")?;
        }
        Ok(usage)
    }

    /// The usage since this one was taken.
    pub(super) fn elapsed(&self, site: &Site) -> Result<Usage> {
        let now = Usage::of(site)?;
        Ok(Usage {
            cpu_ms: now.cpu_ms - self.cpu_ms,
            read_kb: now.read_kb - self.read_kb,
            written_kb: now.written_kb - self.written_kb,
        })
    }
}

fn kilobytes(io: &str, field: &str) -> Result<f64> {
    let value = io.lines().find_map(|line| line.strip_prefix(field));
    let value = value.with_context(|| format!("/proc/PID/io has no {field}"))?;
    Ok(value.trim().parse::<f64>()? / 1_000.0)
}

fn ticks_to_ms(ticks: u64) -> f64 {
    1_000.0 * ticks as f64 / rustix::param::clock_ticks_per_second() as f64
}

/// The CPU time of the children that this process has reaped: `cutime` and `cstime`, fields 16 and 17 of its `stat`.
pub(super) fn reaped_children_cpu_ms() -> Result<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    let (_, after_name) = stat.rsplit_once(')').context("/proc/self/stat has no name")?;
    let mut total = 0;
    for field in after_name.split_ascii_whitespace().skip(13).take(2) {
        total += field.parse::<u64>()?;
    }
    Ok(ticks_to_ms(total))
}
