//! `chaos run`: executes a plan against a real cluster, records the history and checks it.
//!
//! ```text
//!   plan --> Testbed (processes)            Recorder --> DIR/history.jsonl --> check --> DIR/report.{json,html}
//!              ^     ^                          ^      (also samples roles and readiness)
//!   nemesis ---'     '--- workload: a seller, bidders, readers, viewers, chatters
//!                    '--- marketplace: shows, proxy bids, orders, a webhook receiver
//!                    '--- cards: sales that are charged through a stand-in for Stripe or PortOne
//!                    '--- video: a WHIP publisher, and WHEP viewers at every edge
//!                    '--- overload: an open loop against nodes with a CPU quota
//!   with regions: a delay between them, the auctions and the video in one show, and first a quiet period
//!   finally: heal, wait for all closes, dump every replica's log, read every seller's books, restore every backup
//!   or, with a disaster: destroy all nodes and disks, restore from continuous backup, and finish there
//! ```
//!
//! The main thread owns the testbed and runs the nemesis. Clients are tasks. They only record what happens, and leave
//! its evaluation to the checkers.

mod disaster;
mod dump;
mod marketplace;
mod nemesis;
mod overload;
mod plan;
mod readiness_log;
mod recorder;
mod regions;
mod report;
mod restore;
mod role_log;
mod rolling_upgrade;
mod schedule;
mod testbed;
mod trade;
mod video;
mod viewers;
mod workload;

pub(crate) use plan::Plan;
pub(crate) use recorder::Recorder;

use anyhow::{Context as _, Result, bail};
use disaster::{BackOffice, Disaster};
use futures_util::future::OptionFuture;
use harness::{clock, cluster};
use judge::{
    check::{Status, check},
    history::{End, History, Record},
};
use marketplace::{CardSales, CardServices, WebhookReceiver};
use nemesis::{Backup, Nemesis, SellerRecords};
use overload::Overload;
use plan::UpgradeTarget;
use regions::HostedShow;
use rolling_upgrade::{NEXT_RULES_VERSION, RulesProbe};
use std::{
    cell::{Cell, RefCell},
    fmt::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Instant,
};
use testbed::{Environment, Testbed, sandbox};
use trade::{FinishedTrade, Trade, api_options};

#[derive(clap::Args)]
pub(crate) struct Options {
    /// A plan file, such as those in chaos/plans. Defaults to the 20-minute plan `composed`.
    plan: Option<PathBuf>,
    /// Output directory for the history, the reports and the nodes' files. Defaults to out/chaos-NAME-SEED.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Seed of the workload and faults. Defaults to the plan's seed, or 1.
    #[arg(long)]
    seed: Option<u64>,
    /// Replaces the plan's duration. The run still lasts until every kind of fault has had its turn.
    #[arg(long)]
    seconds: Option<u64>,
    /// Replaces the number of card sales in a plan with a [payments] section.
    #[arg(long)]
    sales: Option<u64>,
    /// Replaces the duration without faults in a plan with a [regions] section.
    #[arg(long)]
    quiet_seconds: Option<u64>,
    /// Replaces the number of last-moment bids from each region in such a plan.
    #[arg(long)]
    last_bids: Option<u64>,
    /// Replaces the share of packets lost between regions in such a plan.
    #[arg(long)]
    loss_percent: Option<f64>,
    /// Run all nodes on loopback, and skip the faults that need namespaces.
    #[arg(long)]
    loopback: bool,
    /// Refuse to run if this machine cannot inject one of the plan's faults.
    #[arg(long)]
    no_skip: bool,
}

impl Options {
    /// The command that runs the same schedule again.
    fn replay(&self, seed: u64) -> String {
        let plan = self.plan.as_ref().map(|path| format!("{} ", path.display()));
        let sizes = [
            self.seconds.map(|seconds| format!(" --seconds {seconds}")),
            self.sales.map(|sales| format!(" --sales {sales}")),
            self.quiet_seconds.map(|seconds| format!(" --quiet-seconds {seconds}")),
            self.last_bids.map(|bids| format!(" --last-bids {bids}")),
            self.loss_percent.map(|percent| format!(" --loss-percent {percent}")),
        ];
        let loopback = if self.loopback { " --loopback" } else { "" };
        let (plan, sizes) = (
            plan.unwrap_or_default(),
            sizes.into_iter().flatten().collect::<String>(),
        );
        format!("make chaos ARGS=\"{plan}--seed {seed}{sizes}{loopback}\"")
    }

    /// The plan, with the sizes that these options replace.
    fn load_plan(&self) -> Result<Plan> {
        let mut plan = Plan::load(self.plan.as_deref())?;
        plan.seconds = self.seconds.unwrap_or(plan.seconds);
        if let Some(sales) = self.sales {
            let payments = plan.payments.as_mut();
            payments
                .context("--sales needs a plan with a [payments] section")?
                .sales = sales;
        }
        if self.quiet_seconds.or(self.last_bids).is_some() || self.loss_percent.is_some() {
            let regions = plan.regions.as_mut();
            let regions =
                regions.context("--quiet-seconds, --last-bids and --loss-percent need a plan with [regions]")?;
            regions.quiet_seconds = self.quiet_seconds.unwrap_or(regions.quiet_seconds);
            regions.last_bids = self.last_bids.unwrap_or(regions.last_bids);
            regions.loss_percent = self.loss_percent.unwrap_or(regions.loss_percent);
            plan.validate_regions()?;
        }
        if let Some(payments) = &mut plan.payments {
            payments.spread_over(plan.seconds);
        }
        Ok(plan)
    }
}

/// The outside parties that the harness plays.
struct Services {
    webhooks: WebhookReceiver,
    cards: Option<Arc<CardServices>>,
}

impl Services {
    async fn start(plan: &Plan, seed: u64, environment: &mut Environment) -> Result<Services> {
        let webhooks = WebhookReceiver::start().await?;
        if plan.workload.shows > 0 {
            environment.set_variable("RUSHROOM_WEBHOOKS_ENDPOINTS", &webhooks.endpoint);
        }
        let cards = match &plan.payments {
            Some(spec) => Some(Arc::new(CardServices::start(spec, seed, environment).await?)),
            None => None,
        };
        Ok(Services { webhooks, cards })
    }

    async fn start_card_sales(
        &self,
        plan: &Plan,
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<Option<CardSales>> {
        match &self.cards {
            Some(cards) => CardSales::start(cards, nodes, recorder, seed, plan.disaster.is_some())
                .await
                .map(Some),
            None => Ok(None),
        }
    }

    async fn start_back_office(
        &self,
        plan: &Plan,
        testbed: &Testbed,
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<Option<BackOffice>> {
        match plan.disaster.as_ref().zip(self.cards.as_ref()) {
            Some((spec, cards)) => BackOffice::start(spec, seed, testbed, cards, recorder).await.map(Some),
            None => Ok(None),
        }
    }
}

/// Executes a plan, appends the report to `out` and returns the verdict.
pub(crate) async fn run(options: &Options, out: &mut String) -> Result<Status> {
    let plan = options.load_plan()?;
    let seed = options.seed.or(plan.seed).unwrap_or(1);
    let default_dir = || format!("out/chaos-{}-{seed}", plan.name).into();
    let dir = std::path::absolute(options.out.clone().unwrap_or_else(default_dir))?;
    let binary = cluster::binary()?;
    if !sandbox::is_inside() {
        testbed::clear_output(&dir)?;
        Environment::install_services(&plan, &dir);
        match (!options.loopback).then(sandbox::check_available) {
            Some(Ok(())) => return sandbox::run_inside(&binary),
            Some(Err(error)) => writeln!(out, "ran on loopback, since namespaces are unavailable: {error:#}")?,
            None => writeln!(out, "ran on loopback")?,
        }
    }
    let mut environment = Environment::prepare(&plan, seed, &dir).await?;
    for (kind, reason) in &environment.skipped {
        if options.no_skip {
            bail!("cannot inject {}: {reason}", kind.as_str());
        }
        tracing::warn!("skipping {}: {reason}", kind.as_str());
        writeln!(out, "skipped {}: {reason}", kind.as_str())?;
    }
    let services = Services::start(&plan, seed, &mut environment).await?;
    tracing::info!(plan = plan.name, seed, "starting");
    let began = Instant::now();
    let cluster = testbed::Options {
        dir: dir.clone(),
        binary,
        shards: plan.shards,
        tls: plan.tls,
        secret: format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>()),
    };
    let testbed = Testbed::start(cluster, &plan.nodes, environment).await?;
    let version = testbed.read_cluster_version(1).await?;
    testbed.cluster_version.set(version);
    if let Some(regions) = &plan.regions {
        regions::set_policy(regions, &testbed).await?;
    }
    let started_ms = began.elapsed().as_millis() as u64;
    let errors = record_history(&plan, seed, &testbed, &services).await?;
    let run = report::Run {
        plan: plan.name.clone(),
        replay: options.replay(seed),
        started_ms,
        seconds: began.elapsed().as_secs(),
        errors,
        panics: testbed.panics(),
    };
    let status = judge_history(&plan, run, &dir, out)?;
    if status != Status::Pass {
        for id in testbed.node_ids() {
            testbed.environment.preserve_data(&testbed.home(id))?;
        }
    }
    Ok(status)
}

/// Runs the plan into `history.jsonl`, and returns what went wrong outside the checkers' view.
async fn record_history(plan: &Plan, seed: u64, testbed: &Testbed, services: &Services) -> Result<Vec<String>> {
    let recorder = Arc::new(Recorder::create(&testbed.options.dir.join("history.jsonl"))?);
    recorder.write(&Record::Meta(
        plan.meta(seed, |kind| !testbed.environment.skipped.contains_key(&kind)),
    ));
    if plan.disaster.is_some() {
        recorder.track_writes();
    }
    let mut errors = Vec::new();
    if let Err(error) = execute(plan, seed, testbed, services, &recorder, &mut errors).await {
        errors.push(error);
    }
    testbed.shut_down();
    recorder.write(&Record::End(End {
        t: clock::now(),
        ops: recorder.ops(),
        healed: errors.is_empty(),
    }));
    recorder.finish()?;
    Ok(errors.iter().map(|error| format!("{error:#}")).collect())
}

/// Runs the workload and faults, and collects the final state. After a step has failed, the rest still runs if it can,
/// so that the checkers can tell whether anything was lost.
async fn execute(
    plan: &Plan,
    seed: u64,
    testbed: &Testbed,
    services: &Services,
    recorder: &Arc<Recorder>,
    errors: &mut Vec<anyhow::Error>,
) -> Result<()> {
    let api = testbed.api(&plan.nodes.client_nodes(), api_options(seed, 1 << 62))?;
    let show = match plan.regions {
        Some(_) => Some(HostedShow::create(&api).await?),
        None => None,
    };
    let broadcast = match &plan.video {
        Some(video) => Some(video::start(plan, video, seed, &api, recorder, show.as_ref()).await?),
        None => None,
    };
    let overload = Overload::prepare(plan, &api).await?;
    let cards = services.start_card_sales(plan, api.nodes(), recorder, seed).await?;
    let shard_api = testbed.api(&testbed.member_ids(), api_options(seed, 1 << 63))?;
    let initial_version = testbed.cluster_version.get();
    let rules_probe = open_rules_probe(plan, &shard_api, seed).await?;
    let trade = Trade::start(plan, seed, testbed, recorder, &[], show.as_ref()).await?;
    let back_office = services.start_back_office(plan, testbed, recorder, seed).await?;
    let backups = RefCell::default();
    let nemesis = Nemesis {
        plan,
        testbed,
        auctions: &trade.auctions,
        broadcast: broadcast.as_ref(),
        role_log: &trade.role_log,
        recorder,
        backups: &backups,
        seller_records: SellerRecords::default(),
        steps_started: Cell::new(0),
    };
    let probes = readiness_log::start(testbed, recorder)?;
    if let Some((spec, show)) = plan.regions.as_ref().zip(show.as_ref()) {
        errors.extend(regions::quiet_period(spec, testbed, show, recorder, seed).await.err());
    }
    let is_selling = || plan.disaster.is_none() && cards.as_ref().is_some_and(|it| !it.finished.is_cancelled());
    let overload = OptionFuture::from(overload.map(|it| Box::pin(it.run(testbed, recorder))));
    let (faults, overload) = tokio::join!(nemesis.run(seed, is_selling), overload);
    errors.extend(faults.err().into_iter().chain(overload.and_then(Result::err)));
    drop(probes);
    if let Some(broadcast) = broadcast {
        broadcast.finish().await;
    }
    if let Some(back_office) = back_office {
        let disaster = Disaster::new(plan, seed, testbed, services, recorder)?;
        let cards = cards.context("the plan has no card payments")?;
        return Box::pin(disaster.strike(trade, cards, back_office, errors)).await;
    }
    let trade = trade.finish(plan, testbed, errors).await?;
    let sales = OptionFuture::from(cards.map(CardSales::finish)).await;
    errors.extend(sales.and_then(Result::err));
    errors.extend(trade.record_orders(&services.webhooks, recorder).await.err());
    errors.extend(testbed.wait_for_equal_digests().await.err());
    if let Some(rules_probe) = rules_probe {
        rules_probe.finish(&shard_api).await?;
    }
    if testbed.cluster_version.get() > initial_version {
        rolling_upgrade::check_downgrade_refused(testbed).await?;
    }
    testbed.shut_down();
    record_restores(backups.take(), testbed, &trade, recorder).await;
    Ok(())
}

async fn open_rules_probe(plan: &Plan, api: &client::Api, seed: u64) -> Result<Option<RulesProbe>> {
    match plan.upgrade_to {
        Some(UpgradeTarget::Version(NEXT_RULES_VERSION)) => RulesProbe::open(api, seed).await.map(Some),
        _ => Ok(None),
    }
}

async fn record_restores(backups: Vec<Backup>, testbed: &Testbed, trade: &FinishedTrade, recorder: &Recorder) {
    for backup in backups {
        tracing::info!("restoring {}", backup.name);
        let restored = restore::restore(&backup, &testbed.options, &trade.auctions, &trade.hosts).await;
        recorder.write(&Record::RestoredBackup(restored));
    }
}

/// Checks the history, writes the reports and appends a summary to `out`.
fn judge_history(plan: &Plan, mut run: report::Run, dir: &Path, out: &mut String) -> Result<Status> {
    let history = History::read(&[dir.join("history.jsonl")])?;
    let report = check(&history);
    let bids = rolling_upgrade::failed_bids(&history);
    if plan.has_rolling_upgrade() && bids.unanswered > 0 {
        run.errors
            .push("a bid got no verdict during the rolling upgrade".into());
    }
    let json = serde_json::json!({
        "plan": run.plan, "seed": report::meta(&history).seed, "started_ms": run.started_ms, "seconds": run.seconds,
        "panics": run.panics, "errors": run.errors, "replay": run.replay, "check": report.json(),
        "bids": bids.bids, "failed_bids": bids.unanswered, "repeated_bids": bids.retried,
    });
    std::fs::write(dir.join("report.json"), serde_json::to_string_pretty(&json)?)?;
    let page = dir.join("report.html");
    std::fs::write(&page, report::html(&run, &history, &report)).context("writing report.html")?;
    report.print(&history, out)?;
    writeln!(out, "{bids}")?;
    for problem in run.errors.iter().chain(&run.panics) {
        writeln!(out, "fail: {problem}")?;
    }
    writeln!(out, "report: {}", page.display())?;
    let status = run.status(&report);
    if status != Status::Pass {
        writeln!(out, "logs: {}/node*/node.log\nreplay: {}", dir.display(), run.replay)?;
    }
    Ok(status)
}
