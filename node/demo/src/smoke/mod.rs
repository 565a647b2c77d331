//! `demo --script smoke`: an end-to-end failover test that needs no browser and takes about a minute.
//!
//! ```text
//!   0 s   six auctions; the seller publishes to node P (Seoul), a viewer watches at node V (Tokyo)
//!         bots bid over WebSocket at all three nodes
//!  12 s   `victim` finds L, which leads the busiest auction and is not V; a second viewer watches at L
//!         kill -9 of L: the second viewer loses its stream and reconnects elsewhere, as the web app does
//!  18 s   L is restarted
//!  ...    all auctions close on their timers
//!  end    bids without a verdict are retried with the same idempotency key
//!         each replica's export is verified and compared with all acknowledged bids; logs are scanned for panics
//! ```
//!
//! The busiest auction's id is chosen so that P does not lead it, so the seller's node normally survives. If leadership
//! has moved to P, the seller's client republishes to a live node, and both viewers' video must recover.
//!
//! A bid that got no verdict (its edge died, or it timed out) is retried after its auction has closed. The retry has a
//! definite result: the original verdict if the bid was applied, and `closed` otherwise. An outcome that is still
//! unknown means that the cluster could not respond, and fails the run.

pub(crate) mod audit;
pub(crate) mod bidder;
mod report;
mod victim;

use self::audit::ExportParser;
use self::bidder::{BidLog, RecordingBidder};
use self::report::{ClockSample, Report, clock_step};
use self::victim::{KillTarget, leader_of};
use crate::cluster::Cluster;
use crate::guests::ClientFactory;
use crate::scenario::wall_ms;
use crate::video::{DemoPublisher, FrameCounter};
use anyhow::{Context as _, Result, bail};
use client::bots::{Watcher, WatcherReport};
use client::media::PublisherOptions;
use client::wire::{NewAuction, Rush};
use client::{Role, SeededRng};
use local_cluster::INITIAL_MEMBERS;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// The index of the first viewer's node, the only node in its region.
pub(crate) const VIEWER: usize = 2;
/// Duration of bidding before the kill.
const BEFORE_KILL: Duration = Duration::from_secs(12);
/// How long the killed node stays down.
const DOWNTIME: Duration = Duration::from_secs(6);
/// Frames required before bidding starts, and again after the killed node is back.
pub(crate) const FRAMES_REQUIRED: u64 = 30;
pub(crate) const FRAMES_TIMEOUT: Duration = Duration::from_secs(20);
/// Clock samples are taken from this many milliseconds before and after the outage.
const SAMPLE_WINDOW_MS: f64 = 1_500.0;
/// Bidders on the busiest auction. Each other auction has `BIDDERS`.
const HOT_BIDDERS: usize = 10;
const BIDDERS: usize = 2;
/// Number of auctions besides the busiest.
const OTHER_AUCTIONS: usize = 5;

/// The bidder and watcher tasks of a run.
pub(crate) struct Workload {
    stop: CancellationToken,
    bid_logs: Vec<JoinHandle<BidLog>>,
    watchers: Vec<(String, JoinHandle<WatcherReport>)>,
    /// Auctions that have received the extra `HOT_BIDDERS` bidders.
    hot_auctions: BTreeSet<String>,
}

/// Runs the smoke test and returns its report.
pub(crate) async fn run(
    cluster: &mut Cluster,
    clients: &ClientFactory,
    seed: u64,
    seconds: u64,
    parse_export: ExportParser,
) -> Result<Report> {
    let mut rng = SeededRng::new(seed);
    let seller = clients.sign_in("Smoke", Role::Seller).await?;
    let api = clients.api().with_token(&seller.token);
    let (stream, publish_at) = choose_hot_auction(clients, &mut rng).await?;
    let ids = create_auctions(&api, &stream, seconds, &mut rng).await?;
    let video = DemoPublisher::publish(clients, publish_at, &stream, &seller.token, PublisherOptions::default())?;
    let viewer = clients.sign_in("Viewer", Role::Bidder).await?;
    let frames = FrameCounter::watch(clients, VIEWER, &stream, &viewer.token)?;
    frames
        .wait_for_frames(FRAMES_REQUIRED, FRAMES_TIMEOUT)
        .await
        .context("waiting for video in the other region")?;
    for id in &ids {
        api.start(id).await.with_context(|| format!("starting {id}"))?;
    }
    let mut workload = start_workload(clients, &ids, &mut rng).await?;

    tokio::time::sleep(BEFORE_KILL).await;
    let target = victim::choose(clients, &ids, &stream, &viewer.token, &mut workload, &mut rng).await?;
    let mut report = Report {
        frames_before_kill: frames.count(),
        second_frames_before_kill: target.second_viewer.count(),
        killed_node: INITIAL_MEMBERS[target.node_index].id,
        ..Report::default()
    };
    let killed = kill_and_restart(cluster, &target, &frames, &mut report).await?;

    let timeout = Duration::from_secs(seconds + 60);
    let (mut bid_logs, watched) = finish(workload, timeout).await?;
    for bid_log in &mut bid_logs {
        bid_log.retry_pending(clients).await;
    }
    report.frames_after_kill = frames.count().saturating_sub(report.frames_before_kill);
    report.second_frames_after_kill = target
        .second_viewer
        .count()
        .saturating_sub(report.second_frames_before_kill);
    video.stop().await;
    measure(&mut report, &bid_logs, &watched, &target.auction, killed);
    audit::check(&mut report, clients, &ids, &bid_logs, &watched, parse_export).await?;
    report.panics = cluster.panic_count();
    Ok(report)
}

/// Creates all auctions; the first is the one with video.
async fn create_auctions(api: &client::Api, stream: &str, seconds: u64, rng: &mut SeededRng) -> Result<Vec<String>> {
    let mut ids = vec![stream.to_string()];
    ids.extend((0..OTHER_AUCTIONS).map(|_| rng.id("smoke-")));
    let live_ms = seconds.clamp(40, 600) * 1000 * 6 / 10;
    for (i, id) in ids.iter().enumerate() {
        // The others close one after another, the first while the killed node is down.
        let duration = if i == 0 { live_ms } else { live_ms * (i as u64 + 3) / 10 };
        api.create(&definition(id, duration))
            .await
            .with_context(|| format!("creating {id}"))?;
    }
    // A draft cannot be watched, so schedule this auction for now. It starts with the others once video flows.
    api.schedule(stream, wall_ms() + 600_000)
        .await
        .context("scheduling the auction with video")?;
    Ok(ids)
}

/// Kills and restarts the target, and waits until both viewers receive frames again. Returns the time of the kill.
async fn kill_and_restart(
    cluster: &mut Cluster,
    target: &KillTarget,
    frames: &FrameCounter,
    report: &mut Report,
) -> Result<Instant> {
    let reconnected = target.second_viewer.next_reconnect();
    let killed = Instant::now();
    cluster.nodes[target.node_index].kill()?;
    tracing::info!(
        node = report.killed_node,
        auction = target.auction,
        "killed the leader of the busiest auction"
    );
    tokio::time::sleep(DOWNTIME).await;
    cluster.start().await?;
    tracing::info!(
        node = report.killed_node,
        after_ms = killed.elapsed().as_millis() as u64,
        "restarted the killed node"
    );
    // Require new frames well after the kill, not just those that were in flight.
    frames
        .wait_for_frames(frames.count() + FRAMES_REQUIRED, FRAMES_TIMEOUT)
        .await
        .context("waiting for video after the kill")?;
    let first = tokio::time::timeout(FRAMES_TIMEOUT, reconnected)
        .await
        .context("the second viewer, whose node was killed, never received video again")??;
    report.second_again_ms = first.map(|at| at.saturating_duration_since(killed).as_millis() as u64);
    target
        .second_viewer
        .wait_for_frames(target.second_viewer.count() + FRAMES_REQUIRED, FRAMES_TIMEOUT)
        .await
        .context("waiting for the second viewer's video after the kill")?;
    Ok(killed)
}

fn definition(id: &str, duration_ms: u64) -> NewAuction {
    NewAuction {
        id: Some(id.to_string()),
        title: "연기 시험 · Smoke".into(),
        currency: "KRW".into(),
        start_price: 100_000,
        increments: Some(vec![[0, 500]]),
        duration_ms,
        rush: Some(Rush {
            cut_ppm_max: 20_000,
            cut_per_raise_ppm: 100_000,
            floor_ms: 8_000,
        }),
        guests: Some(true),
        ..NewAuction::default()
    }
}

/// Picks an auction id whose shard is led in Seoul. Also returns the index of the other Seoul node.
async fn choose_hot_auction(clients: &ClientFactory, rng: &mut SeededRng) -> Result<(String, usize)> {
    for _ in 0..200 {
        let id = rng.id("hot-");
        match leader_of(clients, &id).await? {
            Some(leader) if leader != VIEWER => return Ok((id, 1 - leader)),
            _ => {}
        }
    }
    bail!("no shard has its leader in the first region")
}

/// Starts bidders and watchers for all auctions.
async fn start_workload(clients: &ClientFactory, ids: &[String], rng: &mut SeededRng) -> Result<Workload> {
    let mut workload = Workload {
        stop: CancellationToken::new(),
        bid_logs: Vec::new(),
        watchers: Vec::new(),
        hot_auctions: BTreeSet::new(),
    };
    for (a, id) in ids.iter().enumerate() {
        if a == 0 {
            workload.make_hot(clients, id, rng).await?;
        } else {
            workload.add_bidders(clients, id, (BIDDERS, a), (300, 900), rng).await?;
        }
        for node_index in [a % INITIAL_MEMBERS.len(), VIEWER] {
            let (socket, notices) = clients.connect(None, node_index, rng.next_u64());
            let watcher = Watcher::new(socket, notices, id.clone());
            let watcher = tokio::spawn(watcher.run(workload.stop.clone()));
            workload.watchers.push((id.clone(), watcher));
        }
    }
    Ok(workload)
}

impl Workload {
    /// Adds enough bidders to make `auction` the busiest. Idempotent.
    pub(crate) async fn make_hot(&mut self, clients: &ClientFactory, auction: &str, rng: &mut SeededRng) -> Result<()> {
        if self.hot_auctions.insert(auction.to_string()) {
            self.add_bidders(clients, auction, (HOT_BIDDERS, 0), (40, 250), rng)
                .await?;
        }
        Ok(())
    }

    /// Adds bidders, spread round-robin over the nodes from index `first`.
    async fn add_bidders(
        &mut self,
        clients: &ClientFactory,
        auction: &str,
        (count, first): (usize, usize),
        think_ms: (u64, u64),
        rng: &mut SeededRng,
    ) -> Result<()> {
        for i in 0..count {
            let guest = clients.guest("Bot", first + i, rng.next_u64()).await?;
            let bidder = RecordingBidder {
                guest,
                auction: auction.to_string(),
                seed: rng.next_u64(),
                think_ms,
            };
            self.bid_logs.push(tokio::spawn(bidder.run(self.stop.clone())));
        }
        Ok(())
    }
}

/// Waits until every watcher has seen its auction close, then collects the bid logs.
async fn finish(workload: Workload, timeout: Duration) -> Result<(Vec<BidLog>, Vec<(String, WatcherReport)>)> {
    let deadline = tokio::time::Instant::now() + timeout;
    let mut watched = Vec::new();
    for (id, watcher) in workload.watchers {
        let seen = tokio::time::timeout_at(deadline, watcher).await;
        watched.push((
            id.clone(),
            seen.with_context(|| format!("{id} did not close in time"))??,
        ));
    }
    workload.stop.cancel();
    let mut bid_logs = Vec::new();
    for bid_log in workload.bid_logs {
        bid_logs.push(
            tokio::time::timeout_at(deadline, bid_log)
                .await
                .context("a bidder did not stop")??,
        );
    }
    Ok((bid_logs, watched))
}

/// Computes the bid counts, failover time, close delay and clock step.
fn measure(report: &mut Report, bid_logs: &[BidLog], watched: &[(String, WatcherReport)], hot: &str, killed: Instant) {
    for bid_log in bid_logs {
        report.accepted += bid_log.accepted.len() as u64;
        report.refused += bid_log.rejected.values().sum::<u64>();
        report.unknown += bid_log.pending.len() as u64;
    }
    let late = watched
        .iter()
        .map(|(_, w)| w.close_late.map(|d| d.as_millis() as u64))
        .collect::<Option<Vec<_>>>();
    report.close_late_ms_max = late.and_then(|all| all.into_iter().max());

    let hot_bids: Vec<_> = bid_logs
        .iter()
        .flat_map(|b| &b.accepted)
        .filter(|a| a.auction == hot)
        .collect();
    let first = hot_bids.iter().filter(|a| a.sent > killed).map(|a| a.got).min();
    let outage = first.map(|first| first - killed);
    report.failover_ms = outage.map(|o| o.as_millis() as u64);
    let ms = |t: Instant| {
        if t >= killed {
            (t - killed).as_secs_f64() * 1e3
        } else {
            -(killed - t).as_secs_f64() * 1e3
        }
    };
    let all = hot_bids.iter().map(|a| ClockSample {
        sent: ms(a.sent),
        got: ms(a.got),
        ct: a.verdict.ct as f64,
    });
    let all: Vec<ClockSample> = all.collect();
    if let Some(outage) = outage.map(|o| o.as_secs_f64() * 1e3) {
        let before: Vec<_> = all
            .iter()
            .copied()
            .filter(|w| w.got <= 0.0 && w.sent > -SAMPLE_WINDOW_MS)
            .collect();
        let after: Vec<_> = all
            .iter()
            .copied()
            .filter(|w| w.sent > 0.0 && w.got < outage + SAMPLE_WINDOW_MS)
            .collect();
        report.clock_step_ms = clock_step(&before, &after, outage);
    }
}
