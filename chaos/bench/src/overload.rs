//! What CPU-limited nodes do when they are offered several times their peak (guarantee G21).
//!
//! A closed loop slows down with the server, so it finds the peak but cannot exceed it. The overload is an open loop
//! (Schroeder et al., "Open Versus Closed: A Cautionary Tale", NSDI 2006), and latency counts from when an operation
//! was due. `chaos/bench/README.md` lists the loads, the figures and their targets.
//!
//! Each load gets a new cluster with four shards and its data on tmpfs. Each node starts inside a cgroup with a CPU
//! quota and a period of 10 ms, as in a container. After the overload, the load stays at 60% of the peak until 5 s
//! after the overload's last client has stopped retrying. That takes up to five minutes with joins.
//!
//! Goodput leaves out the overload's first second, and counts any verdict of a bid. Near 400%, the load has not
//! exceeded what the nodes can serve. One cheap kind of operation can keep the goodput of `drop` high while others
//! starve, so each kind is also compared with its own peak. An operation is not sent if the generator has no socket
//! left, or is 250 ms behind its schedule. Recovery is judged for each half second.

mod health_checks;
mod http;
mod loops;
pub(crate) mod metrics;
pub(crate) mod page;
mod quiet;
mod quorum_reads;
mod report;
mod retry;
pub(crate) mod site;
mod socket;
mod tally;
mod workload;

use crate::resource_usage::CpuSnapshot;
use anyhow::{Context as _, Result, bail, ensure};
use clap::ValueEnum;
use harness::process::raise_open_file_limit;
use health_checks::HealthChecks;
use loops::Schedule;
use metrics::Metrics;
use quiet::QuietAuctions;
use report::Measurement;
use serde_json::{Value, json};
use site::Site;
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::time::{self, Instant};
use workload::{Kind, Workload};

/// Options of `chaos bench overload`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct OverloadOptions {
    /// The loads to run. Defaults to all.
    #[arg(long, value_enum, value_delimiter = ',')]
    loads: Vec<Load>,
    /// The offered load, as a multiple of the peak.
    #[arg(long, default_value_t = 4.0)]
    multiple: f64,
    /// Seconds of overload.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(2..=120))]
    seconds: u64,
    /// Seconds at 60% of the peak after the overload. By default, that phase lasts until no client retries any more.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=120))]
    recovery_seconds: Option<u64>,
    /// Seconds for which the closed loop measures the peak, after a warm-up.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=120))]
    peak_seconds: u64,
    /// Take this as the peak, in operations per second, and skip the closed loop. For a single load.
    #[arg(long)]
    peak: Option<f64>,
    /// Clients of the closed loop. The default depends on the load.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..))]
    clients: Option<u16>,
    /// Retry refusals and timeouts as the page does, honouring Retry-After. This is the default.
    #[arg(long, conflicts_with = "no_retries")]
    retries: bool,
    /// End an operation at its first refusal or timeout, which no browser does.
    #[arg(long)]
    no_retries: bool,
    /// CPU quota of each node, in cores. 0 turns the quota off.
    #[arg(long, default_value_t = 0.25)]
    cores: f64,
    /// Number of shards.
    #[arg(long, default_value_t = 4)]
    shards: u32,
    /// Signed-in viewers of the larger audience in `quorum-reads`.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u16).range(20..))]
    viewers: u16,
    /// Directory for the nodes' data. The default is a tmpfs, so that the CPU is the only bottleneck.
    #[arg(long, default_value = "/dev/shm")]
    dir: PathBuf,
}

impl OverloadOptions {
    fn has_retries(&self) -> bool {
        self.retries || !self.no_retries
    }
}

#[derive(Clone, Copy, PartialEq, Debug, ValueEnum)]
enum Load {
    /// Bids over WebSockets, on 32 auctions.
    Bids,
    /// Viewers who join one live lot.
    Joins,
    /// Whole sales, from the listing to the payment.
    Sales,
    /// Checkouts of one seller's orders.
    Checkouts,
    /// The home page, auctions and a user's own lists.
    Reads,
    /// Searches of auctions that miss the cache.
    Search,
    /// All of the above together.
    Drop,
    /// Not an overload: the quorum reads that a lot causes with a large audience, relative to 20 viewers.
    QuorumReads,
}

impl Load {
    /// The load that has only this kind of operation.
    fn of(kind: Kind) -> Load {
        match kind {
            Kind::Bid => Load::Bids,
            Kind::Join => Load::Joins,
            Kind::Sale => Load::Sales,
            Kind::Checkout => Load::Checkouts,
            Kind::Read => Load::Reads,
            Kind::Search => Load::Search,
        }
    }

    fn name(self) -> String {
        let value = self.to_possible_value();
        value.map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The kinds of operation with their weights, and the clients that the closed loop needs to reach the peak.
    fn mix(self) -> Option<(&'static [(Kind, usize)], u16)> {
        use Kind::{Bid, Checkout, Join, Read, Sale, Search};
        Some(match self {
            Load::Bids => (&[(Bid, 1)], 256),
            Load::Joins => (&[(Join, 1)], 32),
            Load::Sales => (&[(Sale, 1)], 16),
            Load::Checkouts => (&[(Checkout, 1)], 16),
            Load::Reads => (&[(Read, 1)], 64),
            Load::Search => (&[(Search, 1)], 32),
            // Each kind takes a similar share of the CPU.
            Load::Drop => (
                &[
                    (Bid, 100),
                    (Read, 50),
                    (Join, 25),
                    (Search, 19),
                    (Checkout, 5),
                    (Sale, 1),
                ],
                192,
            ),
            Load::QuorumReads => return None,
        })
    }
}

/// Time for the jobs that the closed loop leaves behind, and for the quiet auctions' viewers to connect.
const PAUSE: Duration = Duration::from_secs(1);

/// Runs the benchmark and returns its results as JSON.
pub(crate) async fn overload(options: &OverloadOptions) -> Result<Value> {
    ensure!(options.multiple > 0.0, "--multiple must be positive");
    ensure!(options.cores >= 0.0, "--cores must not be negative");
    ensure!(
        options.peak.is_none_or(|peak| peak > 0.0 && options.loads.len() == 1),
        "--peak needs a positive rate and a single load in --loads"
    );
    // An interrupt drops the cluster, which removes its cgroups.
    tokio::select! {
        results = Box::pin(run_loads(options)) => results,
        _ = tokio::signal::ctrl_c() => bail!("interrupted"),
    }
}

async fn run_loads(options: &OverloadOptions) -> Result<Value> {
    let open_files = raise_open_file_limit()?;
    let mut results = json!({
        "bench": "overload", "loop": "open", "multiple": options.multiple, "seconds": options.seconds,
        "cores": options.cores, "shards": options.shards, "retries": options.has_retries(),
    });
    let mut missed = 0;
    let loads = Some(&options.loads[..]).filter(|loads| !loads.is_empty());
    for load in loads.unwrap_or(Load::value_variants()) {
        let name = load.name();
        let report = match load.mix() {
            Some((mix, clients)) => measure(options, mix, clients, open_files).await.map(|run| run.report()),
            None => quorum_reads::measure(options, open_files).await,
        };
        let report = report.with_context(|| format!("measuring {name}"))?;
        eprintln!("{}", report.summary(&name));
        missed += report.missed();
        report.add_to(&mut results, &name.replace('-', "_"));
    }
    results["targets_missed"] = missed.into();
    Ok(results)
}

async fn measure(
    options: &OverloadOptions,
    mix: &[(Kind, usize)],
    clients: u16,
    open_files: u64,
) -> Result<Measurement> {
    let cores = Some(options.cores).filter(|cores| *cores > 0.0);
    let site = Site::start(options, cores, open_files).await?;
    let workload = Arc::new(Workload::prepare(&site, mix, options.has_retries()).await?);
    site.cluster.limit_cpu(cores)?;
    let peak_time = Duration::from_secs(options.peak_seconds);
    let mut own_peaks = Vec::new();
    for &(kind, _) in mix.iter().filter(|_| mix.len() > 1) {
        let own_clients = Load::of(kind).mix().map_or(clients, |(_, clients)| clients);
        let own_clients = options.clients.unwrap_or(own_clients);
        own_peaks.push((
            kind,
            loops::closed(&workload, Some(kind), own_clients, peak_time).await?,
        ));
    }
    let peak = match options.peak {
        Some(peak) => peak,
        None => loops::closed(&workload, None, options.clients.unwrap_or(clients), peak_time).await?,
    };
    site.cluster.limit_cpu(None)?;

    let schedule = Schedule {
        peak,
        multiple: options.multiple,
        overload: Duration::from_secs(options.seconds),
        recovery: options.recovery_seconds.map(Duration::from_secs),
    };
    let start = Instant::now() + PAUSE;
    let quiet = QuietAuctions::open(&site, options.shards, start, schedule.overload).await?;
    let before = Metrics::scrape(&site.api).await?;
    time::sleep_until(start).await;
    site.cluster.limit_cpu(cores)?;

    let (nodes, generator) = (site.cluster.pids(), [std::process::id()]);
    let groups: [&[u32]; 2] = [&nodes, &generator];
    let cpu = async {
        let snapshot = CpuSnapshot::now(&groups)?;
        time::sleep(schedule.overload).await;
        snapshot.since(&groups)
    };
    let health_checks = HealthChecks::start(site.api.nodes())?;
    let ((samples, phases), cpu) = tokio::join!(loops::open(&workload, &schedule), cpu);
    let health_checks = health_checks.finish().await;
    let close_lateness = quiet.finish().await?;
    site.cluster.limit_cpu(None)?;
    let after = Metrics::scrape(&site.api).await?;
    site.ensure_no_panics()?;
    Ok(Measurement {
        own_peaks,
        peak,
        phases,
        samples,
        cpu: cpu?,
        close_lateness,
        health_checks,
        metrics: after.since(&before),
    })
}
