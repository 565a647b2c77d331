//! `chaos run`: executes a plan against a real cluster, records the history and checks it.
//!
//! ```text
//!   plan --> Testbed (processes)            Recorder --> DIR/history.jsonl --> check --> DIR/report.{json,html}
//!              ^     ^                          ^      (also samples roles and readiness)
//!   nemesis ---'     '--- workload: a seller, bidders, readers, viewers, chatters
//!                    '--- marketplace: shows, proxy bids, orders, a webhook receiver
//!                    '--- cards: sales that are charged through a stand-in for Stripe
//!                    '--- video: a WHIP publisher, and WHEP viewers at every edge
//!   finally: heal, wait for all closes, dump every replica's log, read every seller's books, restore every backup
//! ```
//!
//! The main thread owns the testbed and runs the nemesis. Clients are tasks. They only record what happens, and leave
//! its evaluation to the checkers.

mod dump;
mod marketplace;
mod nemesis;
mod plan;
mod readiness_log;
mod recorder;
mod report;
mod restore;
mod role_log;
mod rolling_upgrade;
mod schedule;
mod testbed;
mod video;
mod viewers;
mod workload;

pub(crate) use plan::Plan;
pub(crate) use recorder::Recorder;

use crate::harness::{clock, cluster};
use anyhow::{Context as _, Result, bail};
use client::{Api, ApiOptions};
use judge::{
    check::{Status, check},
    history::{End, History, Record},
};
use marketplace::{
    CardSales, CardServices, Marketplace, ORDER_GUARANTEES_VERSION, SellerOrders, WebhookReceiver, read_books,
};
use nemesis::{Backup, Nemesis};
use role_log::RoleLog;
use rolling_upgrade::{NEXT_RULES_VERSION, RulesProbe};
use std::{
    cell::{Cell, RefCell},
    fmt::Write as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use testbed::{Environment, Testbed, sandbox};
use tokio_util::sync::CancellationToken;
use viewers::EventViewers;
use workload::{Seller, SharedAuctions};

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
        let seconds = self.seconds.map(|seconds| format!(" --seconds {seconds}"));
        let sales = self.sales.map(|sales| format!(" --sales {sales}")).unwrap_or_default();
        let loopback = if self.loopback { " --loopback" } else { "" };
        let (plan, seconds) = (plan.unwrap_or_default(), seconds.unwrap_or_default());
        format!("make chaos ARGS=\"{plan}--seed {seed}{seconds}{sales}{loopback}\"")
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
        if plan.people.shows > 0 {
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
        nodes: &[String],
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<Option<CardSales>> {
        match &self.cards {
            Some(cards) => CardSales::start(cards, nodes, recorder, seed).await.map(Some),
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
    let mut environment = Environment::prepare(&plan, &dir).await?;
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
    testbed.cluster_version.send_replace(version);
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

/// Two clients with one seed would generate the same idempotency keys.
fn api_options(seed: u64, salt: u64) -> ApiOptions {
    ApiOptions {
        seed: seed ^ salt,
        ..ApiOptions::default()
    }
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
    let api = testbed.api(&plan.nodes.client_nodes(), api_options(seed, u64::MAX))?;
    let (edges, stop) = (api.nodes(), CancellationToken::new());
    let broadcast = match &plan.video {
        Some(video) => Some(video::start(plan, video, seed, &api, recorder).await?),
        None => None,
    };
    let cards = services.start_card_sales(edges, recorder, seed).await?;
    let auctions = Arc::new(SharedAuctions::new(plan.rule.min_inc));
    let viewers = EventViewers::new(plan, &auctions, edges, recorder, seed, &stop);
    let seller = Seller::open(plan, edges, &auctions, &viewers, recorder, seed).await?;
    let (token, seller) = (seller.token.clone(), tokio::spawn(seller.relist_until(stop.clone())));
    let shard_api = testbed.api(&testbed.member_ids(), api_options(seed, 1 << 63))?;
    let rules_probe = match plan.upgrade_to {
        Some(NEXT_RULES_VERSION) => Some(RulesProbe::open(&shard_api, seed).await?),
        _ => None,
    };
    let role_log = RoleLog::start(testbed, &auctions, recorder)?;
    let clients = workload::start(plan, &auctions, &api, recorder, seed, &stop).await?;
    let marketplace = Marketplace::start(plan, edges, recorder, &testbed.cluster_version, seed, &stop).await?;
    let backups = RefCell::default();
    let nemesis = Nemesis {
        plan,
        testbed,
        auctions: &auctions,
        broadcast: broadcast.as_ref(),
        role_log: &role_log,
        recorder,
        backups: &backups,
        steps_started: Cell::new(0),
    };
    let probes = readiness_log::start(testbed, recorder)?;
    let is_selling = || cards.as_ref().is_some_and(|cards| !cards.finished.is_cancelled());
    errors.extend(nemesis.run(seed, is_selling).await.err());
    drop(probes);
    if let Some(broadcast) = broadcast {
        broadcast.finish().await;
    }
    stop.cancel();
    clients.wait().await;
    errors.extend(seller.await?.err());
    let sellers = marketplace.finish().await.map_err(|error| errors.push(error));
    tracing::info!("workload stopped; waiting for the last close");
    let timeout = Duration::from_secs(plan.close_seconds);
    errors.extend(auctions.wait_until_closed(&api, timeout).await.err());
    drop(role_log);
    errors.extend(dump::dump_logs(&auctions, testbed, recorder).await.err());
    viewers.finish().await;
    if let Some(cards) = cards {
        errors.extend(cards.finish().await.err());
    }
    let (sellers, webhooks) = (sellers.unwrap_or_default(), &services.webhooks);
    let final_state = FinalState {
        testbed,
        recorder,
        auctions: auctions.ids(),
    };
    errors.extend(final_state.record_orders(&api, &token, &sellers, webhooks).await.err());
    if let Some(rules_probe) = rules_probe {
        rules_probe.finish(&shard_api).await?;
    }
    final_state.finish(plan, backups.take(), &sellers).await
}

/// The cluster after the workload has ended.
struct FinalState<'a> {
    testbed: &'a Testbed,
    recorder: &'a Recorder,
    /// The auctions outside shows.
    auctions: Vec<String>,
}

impl FinalState<'_> {
    /// Records the webhooks, and the books of the shows' sellers and of the other auctions' seller, who has `token`.
    async fn record_orders(
        &self,
        api: &Api,
        token: &str,
        sellers: &[SellerOrders],
        webhooks: &WebhookReceiver,
    ) -> Result<()> {
        if *self.testbed.cluster_version.borrow() < ORDER_GUARANTEES_VERSION {
            return Ok(());
        }
        let actions: Vec<_> = sellers.iter().flat_map(|seller| &seller.actions).collect();
        webhooks.finish(&actions, self.recorder).await;
        let hosts = sellers.iter().map(|seller| (seller.token.as_str(), &seller.auctions));
        for (token, auctions) in hosts.chain([(token, &self.auctions)]) {
            let books = read_books(api, token, auctions)
                .await
                .context("reading a seller's books")?;
            self.recorder.write(&Record::SellerBooks(books));
        }
        Ok(())
    }

    /// Tries the old build after an upgrade, and then stops the cluster and restores each backup.
    async fn finish(self, plan: &Plan, backups: Vec<Backup>, sellers: &[SellerOrders]) -> Result<()> {
        if plan.upgrade_to.is_some() {
            rolling_upgrade::check_downgrade_refused(self.testbed).await?;
        }
        self.testbed.shut_down();
        for backup in backups {
            tracing::info!("restoring {}", backup.name);
            let restored = restore::restore(&backup, &self.testbed.options, &self.auctions, sellers).await;
            self.recorder.write(&Record::RestoredBackup(restored));
        }
        Ok(())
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
