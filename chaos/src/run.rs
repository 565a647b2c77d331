//! `chaos run`: executes a plan against a real cluster, records the history and checks it.
//!
//! ```text
//!   plan --> Cluster (processes)            Recorder --> DIR/history.jsonl --> check --> DIR/report.json
//!              ^     ^                          ^      (also samples each replica's role at 10 Hz)
//!   nemesis ---'     '--- workload: bidders, readers, viewers, chatters
//!                    '--- video: a WHIP publisher, and WHEP viewers at every node
//!   finally: heal, wait for all closes, dump every replica's log through its own node
//! ```
//!
//! The main thread owns the cluster and runs the nemesis. Clients are tasks. They only record what happens, and leave
//! its evaluation to the checkers.

mod dump;
mod nemesis;
mod plan;
mod recorder;
mod role_log;
mod rolling_upgrade;
mod video;
mod viewers;
mod workload;

pub(crate) use plan::Plan;
pub(crate) use recorder::Recorder;

use crate::harness::{
    clock,
    cluster::{self, Cluster},
};
use anyhow::{Context as _, Result};
use judge::{
    check::{Status, check},
    history::{End, History, Meta, Record},
};
use std::{
    fmt::Write as _,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio_util::sync::CancellationToken;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(6);

/// Executes a plan, appends the report to `out` and returns the verdict.
pub(crate) async fn run(path: &Path, dir: &Path, seed: Option<u64>, out: &mut String) -> Result<Status> {
    let text = std::fs::read_to_string(path).with_context(|| format!("reading {}", path.display()))?;
    let plan: Plan = toml::from_str(&text).with_context(|| format!("in {}", path.display()))?;
    let seed = seed.unwrap_or_else(|| plan.seed.unwrap_or(1));
    std::fs::create_dir_all(dir)?;
    let binary = cluster::binary()?;
    tracing::info!(plan = plan.name, seed, "starting");
    let began = Instant::now();
    let (mut cluster, edges) = start_cluster(&plan, &binary, dir).await?;
    let api = cluster.api(REQUEST_TIMEOUT, seed)?;
    let started_ms = began.elapsed().as_millis() as u64;
    let file = dir.join("history.jsonl");
    let recorder = Arc::new(Recorder::create(&file)?);
    recorder.write(&Record::Meta(meta(&plan, seed)));
    let healed = execute(&plan, seed, &mut cluster, &recorder, &api, edges).await?;
    recorder.write(&Record::End(End {
        t: clock::now(),
        ops: recorder.ops(),
        healed,
    }));
    recorder.finish()?;
    let panics = cluster.panics();
    drop(cluster);
    let history = History::read(&[&file])?;
    let report = check(&history);
    report.print(&history, out)?;
    let failed = rolling_upgrade::failed_bids(&history);
    let _ = writeln!(out, "{failed}");
    let json = serde_json::json!({
        "plan": plan.name, "seed": seed, "started_ms": started_ms, "seconds": began.elapsed().as_secs(),
        "panics": panics, "bids": failed.bids, "failed_bids": failed.unanswered, "repeated_bids": failed.retried, "replay": format!("chaos run {} --out DIR --seed {seed}", path.display()), "check": report.json(),
    });
    std::fs::write(dir.join("report.json"), serde_json::to_string_pretty(&json)?)?;
    if plan.has_rolling_restart() && failed.unanswered > 0 {
        out.push_str("fail: a bid got no verdict during the rolling upgrade\n");
        return Ok(Status::Fail);
    }
    if panics.is_empty() {
        return Ok(report.status());
    }
    out.push_str(&format!("fail: a node panicked:\n{}\n", panics.join("\n")));
    Ok(Status::Fail)
}

/// Starts the plan's nodes. Also returns the base URLs that clients use.
async fn start_cluster(plan: &Plan, binary: &Path, dir: &Path) -> Result<(Cluster, Vec<String>)> {
    let options = cluster::Options {
        dir: dir.into(),
        shards: plan.shards,
        tls: plan.tls,
        proxy_port: None,
        extra_config: String::new(),
    };
    // Shard nodes always keep their edge, through which their logs are dumped.
    let roles: &[&str] = if plan.stateless.is_empty() {
        &[]
    } else {
        &["shard", "edge"]
    };
    let mut cluster = Cluster::start_with_roles(binary, &options, roles)?;
    cluster.all_ready().await?;
    let mut edges = Vec::new();
    for (id, node) in plan.stateless_nodes() {
        let url = cluster.add_stateless(id, &node.role, &node.region).await?;
        edges.extend((node.role == "edge").then_some(url));
    }
    let edges = if edges.is_empty() { cluster.urls() } else { edges };
    Ok((cluster, edges))
}

/// Runs the workload and faults, waits for all closes and dumps the logs. Returns whether the cluster recovered.
async fn execute(
    plan: &Plan,
    seed: u64,
    cluster: &mut Cluster,
    recorder: &Arc<Recorder>,
    api: &client::Api,
    edges: Vec<String>,
) -> Result<bool> {
    let edge_api = client::Api::new(client::ApiOptions {
        nodes: edges.clone(),
        attempt: REQUEST_TIMEOUT,
        // Two clients with one seed would generate the same idempotency keys.
        seed: !seed,
        ..client::ApiOptions::default()
    })?;
    let stop = CancellationToken::new();
    let broadcast = match &plan.video {
        Some(video) => Some(video::start(plan, video, seed, edges.clone(), &edge_api, recorder).await?),
        None => None,
    };
    let auctions = workload::create_auctions(plan, api, recorder, seed).await?;
    let rules_probe = match plan.upgrade_to {
        Some(_) => Some(rolling_upgrade::RulesProbe::open(api, seed).await?),
        None => None,
    };
    let role_samplers = role_log::start(
        &cluster.api(role_log::SAMPLE_TIMEOUT, seed)?,
        &auctions.shards(),
        recorder,
    );
    let event_viewers = viewers::start(plan, &auctions, edges, recorder, seed, &stop);
    let clients = workload::start(plan, &auctions, &edge_api, recorder, seed, &stop).await?;
    nemesis::run(plan, &auctions, broadcast.as_ref(), cluster, api, recorder).await?;
    if let Some(broadcast) = broadcast {
        broadcast.finish().await;
    }
    stop.cancel();
    clients.wait().await;
    tracing::info!("workload stopped; waiting for the last close");
    let healed = auctions.all_closed(api, Duration::from_secs(plan.close_seconds)).await;
    drop(role_samplers);
    let converged = dump::dump_logs(&auctions, api, recorder).await?;
    event_viewers.finish().await;
    if let Some(rules_probe) = rules_probe {
        rules_probe.finish(api).await?;
        rolling_upgrade::check_downgrade_refused(cluster).await?;
    }
    Ok(healed && converged)
}

fn meta(plan: &Plan, seed: u64) -> Meta {
    let rule = &plan.rule;
    Meta {
        format: 1,
        run: format!("{}-{seed}-{}", plan.name, clock::now()),
        commit: std::env::var("RUSHROOM_COMMIT").unwrap_or_default(),
        profile: plan.profile.clone(),
        seed,
        nodes: vec![1, 2, 3],
        replicas: 3,
        start_price: rule.start_price,
        min_inc: rule.min_inc,
        floor_ms: rule.floor_ms,
        k_ppm: rule.k_ppm,
        cap_ppm: rule.cap_ppm,
        eps_ms: rule.eps_ms,
        clock_policy: "stop".into(),
        window: plan.window,
        rto_max_ms: plan.rto_max_ms,
        neighbour_max_ms: plan.neighbour_max_ms,
        frozen_max_ms: plan.video.as_ref().map(|video| video.frozen_max_ms),
        republish_max_ms: plan.video.as_ref().map(|video| video.republish_max_ms),
        viewers: Some(plan.people.viewers * plan.people.auctions),
        video_viewers: plan
            .video
            .as_ref()
            .map(|video| video.viewers_per_node * plan.client_nodes()),
        // This is not configurable, so nodes use the default.
        refusals_ms: Some(auction::RejectionLimits::default().retention_ms),
        canary: None,
    }
}
