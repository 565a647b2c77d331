//! `rushroom demo`: a local cluster of three node processes in two regions, with simulated auctions or a smoke test.
//!
//! ```text
//!   demo --spawns--> node 1, 2 (seoul), 3 (tokyo)      the console can add, kill and restart nodes
//!    '--public protocol--> scenario (a show, auctions, bots)   or   smoke (script, report)
//!    '--public protocol--> experiments (a rush of bids, a measured kill), at the console's request
//!    '--spawns--> an RTMP gateway for OBS, if ffmpeg is installed
//!    '--serves--> a simulated payment processor and sign-in provider, which the nodes call
//! ```
//!
//! One directory holds the configuration, logs and data of all nodes. A temporary directory is deleted on exit. One
//! given with `--dir` is kept, and the next demo continues with its auctions.

mod cluster;
mod crowd;
mod encoder;
mod experiments;
mod guests;
mod items;
mod mailbox;
mod ports;
mod processor;
mod scenario;
mod sellers;
mod show;
mod simulated;
mod smoke;
mod supervisor;
mod video;

pub use cluster::write_configs;
pub use smoke::audit::ExportParser;

use anyhow::{Context as _, Result};
use clap::{Args, ValueEnum};
use cluster::Cluster;
use encoder::{DemoGateway, RTMP_URL_VARIABLE};
use experiments::Experiments;
use guests::ClientFactory;
use processor::ProcessorKind;
use sellers::Sellers;
use simulated::SimulatedServices;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Poll interval for nodes that have exited, and for requests from the console.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How much of the simulated processor's state a demo loses if it is killed.
const SAVE_INTERVAL: Duration = Duration::from_secs(2);

/// The options of `rushroom demo`.
#[derive(Args)]
pub struct DemoArgs {
    /// Directory for configuration, logs and data. Defaults to a temporary one. With it, the demo also prints how to
    /// run `rushroom admin`.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// First of twelve consecutive ports. Defaults to random free ports.
    #[arg(long, value_name = "BASE")]
    port: Option<u16>,
    /// Print nothing but errors, and start no gateway for OBS.
    #[arg(long)]
    quiet: bool,
    /// Run the auctions without bots.
    #[arg(long)]
    no_bots: bool,
    /// How buyers pay. Defaults to `stripe`, except with a script or in a directory that has used another provider.
    #[arg(long, value_name = "PROVIDER", overrides_with = "payments")]
    payments: Option<PaymentMode>,
    /// Use plaintext between nodes, instead of mutual TLS with the demo's own CA.
    #[arg(long)]
    plain: bool,
    /// Write the nodes' addresses and pids here once all are ready, and again after each restart.
    #[arg(long, value_name = "FILE")]
    ports_file: Option<PathBuf>,
    /// Random seed of the bots.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Run a test script instead of the simulated auctions.
    #[arg(long, value_name = "NAME")]
    script: Option<Script>,
    /// Write the script's report to this file, as JSON.
    #[arg(long, value_name = "FILE", requires = "script")]
    report: Option<PathBuf>,
    /// Check outcomes only: the script reports its latencies, but does not fail on them.
    #[arg(long, requires = "script")]
    no_latency_limits: bool,
    /// Stop after this many seconds. With a script, its approximate duration.
    #[arg(long)]
    seconds: Option<u64>,
}

impl DemoArgs {
    /// Whether a person reads the terminal, as opposed to a test that keeps a log.
    pub fn is_interactive(&self) -> bool {
        !self.quiet && self.script.is_none()
    }

    /// Not if nobody would see the key, or if the environment names another gateway.
    fn runs_gateway(&self) -> bool {
        self.is_interactive() && std::env::var_os(RTMP_URL_VARIABLE).is_none()
    }

    fn simulated_processor(&self, dir: &Path) -> Option<ProcessorKind> {
        let has_default = self.script.is_none() && std::env::var_os("RUSHROOM_PAYMENTS_PROVIDER").is_none();
        match self.payments {
            Some(PaymentMode::Stripe) => Some(ProcessorKind::Stripe),
            Some(PaymentMode::Portone) => Some(ProcessorKind::PortOne),
            None if has_default => {
                let is_new = !dir.join("node1").exists();
                SimulatedServices::used_in(dir).or(is_new.then_some(ProcessorKind::Stripe))
            }
            Some(PaymentMode::Direct) | None => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum PaymentMode {
    /// By card, through a simulated Stripe and with a simulated sign-in. No money moves.
    Stripe,
    /// In won, through a simulated PortOne and with payouts by bank file. No money moves.
    Portone,
    /// Directly to the seller.
    Direct,
}

#[derive(Clone, Copy, ValueEnum)]
enum Script {
    /// End-to-end test: bids and video across a node kill, then a check of every replica.
    Smoke,
}

/// Runs the demo until it finishes or receives SIGINT, SIGTERM or SIGHUP.
#[erased::boxed]
pub async fn run(demo: DemoArgs, parse_export: ExportParser) -> Result<ExitCode> {
    let temporary = match demo.dir {
        Some(_) => None,
        None => Some(
            tempfile::Builder::new()
                .prefix("rushroom-demo-")
                .tempdir()
                .context("creating a temporary directory")?,
        ),
    };
    let dir = demo
        .dir
        .clone()
        .or_else(|| temporary.as_ref().map(|t| t.path().to_path_buf()))
        .unwrap_or_default();
    if demo.script.is_some() && dir.join("node1").exists() {
        anyhow::bail!(
            "{} already holds a cluster; a script needs an empty directory",
            dir.display()
        );
    }
    let dir = std::path::absolute(dir)?;
    let processor = demo.simulated_processor(&dir);
    let mut cluster = Cluster::prepare(&dir, demo.port, demo.ports_file.clone(), demo.plain)?;
    let mut services = None;
    if let Some(kind) = processor {
        let started = SimulatedServices::start(kind, &dir, &cluster.urls()).await?;
        cluster.variables = started.node_variables(&cluster.nodes[0].http);
        services = Some(Arc::new(started));
    }
    let result = tokio::select! {
        result = start_and_run(&demo, &mut cluster, services.clone(), parse_export) => result,
        Err(error) = keep_saving(services.as_deref()) => Err(error),
        _ = tokio::signal::ctrl_c() => print_unless_quiet(&demo, "\ndraining …\n").map(|()| ExitCode::SUCCESS),
        () = received(SignalKind::terminate()) => print_unless_quiet(&demo, "draining …\n").map(|()| ExitCode::SUCCESS),
        // The terminal has closed, so nothing can be printed.
        () = received(SignalKind::hangup()), if !is_hangup_ignored() => Ok(ExitCode::SUCCESS),
    };
    cluster.stop().await;
    let saved = services.as_deref().map_or(Ok(()), SimulatedServices::save);
    result.and_then(|code| saved.map(|()| code))
}

/// Returns only an error.
async fn keep_saving(services: Option<&SimulatedServices>) -> Result<()> {
    loop {
        tokio::time::sleep(SAVE_INTERVAL).await;
        services.map_or(Ok(()), SimulatedServices::save)?;
    }
}

/// Whether the demo was started with `nohup`, which a handler for SIGHUP would override.
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is signal 1, the lowest bit.
    mask.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 1))
}

async fn received(kind: SignalKind) {
    match signal(kind) {
        Ok(mut signal) => {
            signal.recv().await;
        }
        Err(_) => std::future::pending().await,
    }
}

/// Prints to stdout. A broken pipe is not an error.
fn print_unless_quiet(demo: &DemoArgs, text: &str) -> Result<()> {
    if demo.quiet {
        return Ok(());
    }
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != std::io::ErrorKind::BrokenPipe => Err(error).context("writing to stdout"),
        _ => Ok(()),
    }
}

async fn start_and_run(
    demo: &DemoArgs,
    cluster: &mut Cluster,
    services: Option<Arc<SimulatedServices>>,
    parse_export: ExportParser,
) -> Result<ExitCode> {
    let mut gateway = None;
    if demo.runs_gateway() {
        gateway = Some(DemoGateway::start(&cluster.dir, &cluster.nodes[0].http).await);
    }
    if let Some(Ok(gateway)) = &gateway {
        cluster.variables.push((RTMP_URL_VARIABLE, gateway.rtmp_url.clone()));
    }
    cluster.start().await?;
    print_unless_quiet(demo, &banner(demo, cluster, services.as_deref()))?;
    let clients = ClientFactory::new(cluster.urls(), demo.seed)?;
    match demo.script {
        Some(Script::Smoke) => run_smoke_test(demo, cluster, &clients, parse_export).await,
        None => {
            let sellers = Sellers::new(clients.clone(), services)?;
            sellers.share_account(show::SHOWS[0].seller);
            let experiments = Experiments::new(cluster, clients.clone(), sellers.clone(), parse_export)?;
            if let Some(gateway) = &gateway {
                print_unless_quiet(demo, &encoder::instructions(gateway, &clients, &sellers).await)?;
            }
            run_scenario(demo, cluster, sellers, clients, experiments).await
        }
    }
}

async fn run_smoke_test(
    demo: &DemoArgs,
    cluster: &mut Cluster,
    clients: &ClientFactory,
    parse_export: ExportParser,
) -> Result<ExitCode> {
    let report = smoke::run(cluster, clients, demo.seed, demo.seconds.unwrap_or(60), parse_export).await?;
    let text = serde_json::to_string_pretty(&report).context("writing the report")? + "\n";
    if let Some(path) = &demo.report {
        std::fs::write(path, &text).with_context(|| format!("writing {}", path.display()))?;
    }
    print_unless_quiet(demo, &text)?;
    let failures = report.failures(!demo.no_latency_limits);
    for line in &failures {
        let _ = writeln!(std::io::stderr(), "rushroom: {line}");
    }
    Ok(if failures.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs the simulated auctions and the console's experiments, and restarts any node that exits.
async fn run_scenario(
    demo: &DemoArgs,
    cluster: &mut Cluster,
    sellers: Sellers,
    clients: ClientFactory,
    mut experiments: Experiments,
) -> Result<ExitCode> {
    let stop = CancellationToken::new();
    let _stop_on_drop = stop.clone().drop_guard();
    erased::spawn(scenario::run(clients, sellers, demo.seed, !demo.no_bots, stop.clone()));
    let deadline = demo
        .seconds
        .map(|s| tokio::time::Instant::now() + Duration::from_secs(s));
    let mut supervisor = supervisor::Supervisor::default();
    let mut poll = tokio::time::interval(POLL_INTERVAL);
    loop {
        poll.tick().await;
        if deadline.is_some_and(|deadline| tokio::time::Instant::now() >= deadline) {
            return Ok(ExitCode::SUCCESS);
        }
        let mut lines = supervisor.poll(cluster).await?;
        lines.extend(experiments.poll(cluster).await?);
        for line in lines {
            print_unless_quiet(demo, &format!("  {line}\n"))?;
        }
    }
}

/// The startup banner with the cluster's URLs.
fn banner(demo: &DemoArgs, cluster: &Cluster, services: Option<&SimulatedServices>) -> String {
    let (site, grpc) = (&cluster.nodes[0].http, &cluster.nodes[0].grpc);
    let mut lines = vec![format!("rooms    {site}/"), format!("console  {site}/cluster")];
    if let Some(services) = services {
        lines.push(format!("mailbox  {}", services.mailbox.url));
    }
    if let Some(tls_dir) = cluster.tls_dir.as_ref().filter(|_| demo.dir.is_some()) {
        let tls_dir = tls_dir.display();
        lines.push(format!(
            "operate  rushroom admin --node {grpc} --ca {tls_dir}/ca.crt \\\n           \
             --cert {tls_dir}/operator-demo.crt --key {tls_dir}/operator-demo.key status"
        ));
    }
    let payments = services.map_or("", |_| " Payments are simulated.");
    format!(
        "\n  Rushroom is running on {} nodes.{payments} Ctrl-C stops it.\n\n  {}\n\n",
        cluster.nodes.len(),
        lines.join("\n  ")
    )
}
