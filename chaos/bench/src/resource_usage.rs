//! CPU time and resident memory of processes, and the machine's background load, read from `/proc`.
//!
//! Throughput on a shared machine is noisy, and CPU time per operation is less so. Comparisons therefore report both,
//! along with the share of the machine that unrelated processes used. Children of a measured process are not counted;
//! none of them has any.

use anyhow::{Context as _, Result};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    fs,
    process::{Output, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinHandle;

/// A snapshot of the CPU counters of some process groups and of the machine.
pub(crate) struct CpuSnapshot {
    at: Instant,
    /// Clock ticks used by each group.
    groups: Vec<u64>,
    /// Non-idle ticks of all cores.
    busy: u64,
}

/// CPU time used between two snapshots.
pub(crate) struct CpuTime {
    /// CPU seconds of each group, in the order given.
    pub(crate) groups: Vec<f64>,
    /// Elapsed wall time.
    pub(crate) seconds: f64,
    /// CPU seconds of everything else on this machine.
    pub(crate) others: f64,
}

impl CpuSnapshot {
    /// Takes a snapshot. Each group is a list of process ids, such as the servers or the clients.
    pub(crate) fn now(groups: &[&[u32]]) -> Result<CpuSnapshot> {
        let sum = |pids: &&[u32]| pids.iter().map(|pid| ticks(*pid)).sum::<Result<u64>>();
        Ok(CpuSnapshot {
            at: Instant::now(),
            groups: groups.iter().map(sum).collect::<Result<_>>()?,
            busy: busy()?,
        })
    }

    /// The usage since this snapshot. `groups` must be the same.
    pub(crate) fn since(&self, groups: &[&[u32]]) -> Result<CpuTime> {
        let now = CpuSnapshot::now(groups)?;
        let per_s = rustix::param::clock_ticks_per_second() as f64;
        let each = now.groups.iter().zip(&self.groups);
        let groups: Vec<f64> = each.map(|(a, b)| a.saturating_sub(*b) as f64 / per_s).collect();
        let busy = now.busy.saturating_sub(self.busy) as f64 / per_s;
        Ok(CpuTime {
            others: (busy - groups.iter().sum::<f64>()).max(0.0),
            groups,
            seconds: (now.at - self.at).as_secs_f64(),
        })
    }
}

/// Waits for the interval from `from` to `until`, and returns the usage during it.
pub(crate) async fn between(groups: &[&[u32]], from: Instant, until: Instant) -> Result<CpuTime> {
    tokio::time::sleep_until(from.into()).await;
    let before = CpuSnapshot::now(groups)?;
    tokio::time::sleep_until(until.into()).await;
    before.since(groups)
}

/// Steal time, as a percentage of our cores, below which a second counts as undisturbed.
const MAX_STEAL_PERCENT: f64 = 2.0;

/// Whether steal time was low in `second` and the one before, whose backlog carries over.
pub(crate) fn is_undisturbed(steal_percent: &[f64], second: usize) -> bool {
    (second.saturating_sub(1)..=second).all(|s| steal_percent.get(s).is_some_and(|t| *t < MAX_STEAL_PERCENT))
}

/// Samples hypervisor steal time every second, to identify latency that the system under test did not cause.
pub(crate) struct StealMonitor(JoinHandle<()>, Arc<Mutex<Vec<f64>>>);

impl StealMonitor {
    pub(crate) fn start() -> StealMonitor {
        let seconds = Arc::new(Mutex::new(Vec::new()));
        let samples = seconds.clone();
        let task = tokio::spawn(async move {
            let per_s = rustix::param::clock_ticks_per_second() as f64;
            let mut ticker = tokio::time::interval(Duration::from_secs(1));
            ticker.tick().await;
            while let Ok(before) = stolen() {
                ticker.tick().await;
                let steal_ticks = stolen().unwrap_or(before).saturating_sub(before);
                samples.lock().push(100.0 * steal_ticks as f64 / (per_s * cores()));
            }
        });
        StealMonitor(task, seconds)
    }

    /// Steal time in each second so far, as a percentage of our cores.
    pub(crate) fn steal_percent(&self) -> Vec<f64> {
        self.1.lock().clone()
    }
}

impl Drop for StealMonitor {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl CpuTime {
    /// CPU use of unrelated processes, as a percentage of the machine.
    pub(crate) fn others_percent(&self) -> f64 {
        round1(100.0 * self.others / (self.seconds * cores()))
    }
}

pub(crate) fn cores() -> f64 {
    std::thread::available_parallelism().map_or(1.0, |cores| cores.get() as f64)
}

/// Measures the machine's CPU use for one second, as a percentage of all cores. Call it before a run.
pub(crate) async fn busy_percent() -> Result<f64> {
    let before = CpuSnapshot::now(&[])?;
    tokio::time::sleep(Duration::from_secs(1)).await;
    Ok(before.since(&[])?.others_percent())
}

pub(crate) fn rss_mib(pid: u32) -> Result<f64> {
    status_mib(pid, "VmRSS:")
}

/// The largest resident set that a process has had.
pub(crate) fn peak_rss_mib(pid: u32) -> Result<f64> {
    status_mib(pid, "VmHWM:")
}

/// Runs a command, and returns its standard output and its largest resident set.
pub(crate) async fn output_and_peak_mib(command: &mut tokio::process::Command) -> Result<(Output, f64)> {
    const SAMPLE_INTERVAL: Duration = Duration::from_millis(10);
    let child = command.stdout(Stdio::piped()).spawn()?;
    let pid = child.id().context("the command has exited")?;
    let mut peak_mib = 0.0;
    let mut output = std::pin::pin!(child.wait_with_output());
    // The kernel keeps the peak, but only while the process lives.
    loop {
        match tokio::time::timeout(SAMPLE_INTERVAL, &mut output).await {
            Ok(output) => return Ok((output?, peak_mib)),
            Err(_) => peak_mib = peak_rss_mib(pid).unwrap_or(peak_mib),
        }
    }
}

/// The resident set without mapped files, which the kernel can reclaim.
pub(crate) fn anonymous_mib(pid: u32) -> Result<f64> {
    status_mib(pid, "RssAnon:")
}

fn status_mib(pid: u32, field: &str) -> Result<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let kib = text.lines().find_map(|line| {
        line.strip_prefix(field)?
            .trim()
            .strip_suffix(" kB")?
            .parse::<f64>()
            .ok()
    });
    Ok(round1(
        kib.with_context(|| format!("process {pid} has no {field}"))? / 1024.0,
    ))
}

/// CPU seconds that a process has used so far, summed by thread name.
pub(crate) fn threads(pid: u32) -> Result<BTreeMap<String, f64>> {
    let per_s = rustix::param::clock_ticks_per_second() as f64;
    let mut spent = BTreeMap::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let thread = thread?.path();
        // Skip threads that have exited meanwhile.
        let (Ok(name), Ok(stat)) = (
            fs::read_to_string(thread.join("comm")),
            fs::read_to_string(thread.join("stat")),
        ) else {
            continue;
        };
        let ticks = parse_ticks(&stat).with_context(|| format!("{}/stat", thread.display()))?;
        *spent.entry(name.trim_end().to_owned()).or_default() += ticks as f64 / per_s;
    }
    Ok(spent)
}

/// Rounds to one decimal, which is as precise as the measurements are.
pub(crate) fn round1(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

pub(crate) fn ticks(pid: u32) -> Result<u64> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat")).with_context(|| format!("process {pid} is gone"))?;
    parse_ticks(&text).with_context(|| format!("/proc/{pid}/stat"))
}

/// Sums utime and stime (fields 14 and 15). The name in field 2 may contain spaces and parentheses.
fn parse_ticks(stat: &str) -> Option<u64> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_ascii_whitespace().skip(11);
    let utime: u64 = fields.next()?.parse().ok()?;
    let stime: u64 = fields.next()?.parse().ok()?;
    Some(utime + stime)
}

fn busy() -> Result<u64> {
    let text = fs::read_to_string("/proc/stat")?;
    text.lines().next().and_then(parse_busy).context("/proc/stat")
}

/// Steal ticks of the cores that this process may run on.
fn stolen() -> Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let ours = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    let text = fs::read_to_string("/proc/stat")?;
    parse_stolen(&text, ours.context("/proc/self/status")?.trim()).context("/proc/stat")
}

/// Sums the steal column (8th) over a core list such as `0-2,5`. Offline cores have no line.
fn parse_stolen(stat: &str, cores: &str) -> Option<u64> {
    let mut stolen = 0;
    for some in cores.split(',') {
        let (first, last) = some.split_once('-').unwrap_or((some, some));
        for core in first.parse::<u32>().ok()?..=last.parse().ok()? {
            if let Some(line) = stat.lines().find_map(|line| line.strip_prefix(&format!("cpu{core} "))) {
                stolen += line.split_ascii_whitespace().nth(7)?.parse::<u64>().ok()?;
            }
        }
    }
    Some(stolen)
}

/// Sums the `cpu` line without idle (4th) and iowait (5th). Guest time is already part of user time.
fn parse_busy(line: &str) -> Option<u64> {
    let fields = line.strip_prefix("cpu ")?.split_ascii_whitespace();
    let fields: Vec<u64> = fields.map(|field| field.parse().ok()).collect::<Option<_>>()?;
    Some(fields.iter().take(8).sum::<u64>() - fields.get(3)? - fields.get(4)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_stat_lines() {
        for (stat, ticks) in [
            (
                "7 (etcd) S 1 7 7 0 -1 4194560 1 0 0 0 120 30 9 9 20 0 1 0 5 6 7",
                Some(150),
            ),
            (
                "7 (a b) c) S 1 7 7 0 -1 4194560 1 0 0 0 2 3 9 9 20 0 1 0 5 6 7",
                Some(5),
            ),
            ("7 (etcd) S 1 7", None),
            ("", None),
        ] {
            assert_eq!(parse_ticks(stat), ticks, "{stat}");
        }
        // user nice system idle iowait irq softirq steal guest guest_nice
        assert_eq!(parse_busy("cpu  10 1 5 1000 50 2 3 4 10 1"), Some(25));
        assert_eq!(parse_busy("cpu0 10 1 5 1000 50 2 3 4 10 1"), None);
    }

    #[test]
    fn steal_time_counts_only_allowed_cores() {
        let stat = "cpu  0 0 0 0 0 0 0 124 0 0\ncpu0 0 0 0 0 0 0 0 4 0 0\ncpu1 0 0 0 0 0 0 0 20 0 0\ncpu10 0 0 0 0 0 0 0 100 0 0";
        for (cores, ticks) in [("0", Some(4)), ("0-3", Some(24)), ("1,10", Some(120)), ("", None)] {
            assert_eq!(parse_stolen(stat, cores), ticks, "{cores}");
        }
    }

    #[test]
    fn a_busy_process_accumulates_cpu_time() {
        let me = [std::process::id()];
        let groups: [&[u32]; 1] = [&me];
        let before = CpuSnapshot::now(&groups).unwrap();
        // Spin until the process has been charged two ticks, and a live thread at least one. Threads of other tests
        // exit meanwhile, and their time stays with the process.
        let mut spent = before.since(&groups).unwrap();
        let living = || threads(me[0]).unwrap().values().sum::<f64>();
        while spent.groups[0] < 0.02 || living() == 0.0 {
            spent = before.since(&groups).unwrap();
        }
        assert!(spent.groups[0] >= 0.02 && spent.seconds > 0.0);
        assert!(rss_mib(me[0]).unwrap() > 0.0);
        assert!(CpuSnapshot::now(&[&[u32::MAX][..]]).is_err(), "no such process");
        let threads = threads(me[0]).unwrap();
        assert!(threads.len() > 1, "{threads:?}");
    }
}
