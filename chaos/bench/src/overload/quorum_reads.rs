//! The quorum reads that one lot causes, from its start until after its close, for a small and a large audience.
//!
//! The viewers are signed in and never bid. They make the page's requests, which is none at all if the node pushes the
//! viewer's state. The nodes have no CPU quota, because this is a count.

use super::{
    OverloadOptions,
    http::{Http, Request},
    metrics::Metrics,
    report::{Report, Target},
    retry::{Failure, Requests, Retry},
    site::{START_PRICE, Site, for_each, listing},
    socket::{PageSocket, shows_close},
};
use anyhow::{Context as _, Result, ensure};
use client::wire::NewAuction;
use harness::clock::wall_ms;
use std::{sync::Arc, time::Duration};
use tokio::{
    task::JoinSet,
    time::{self, Instant},
};

const COUNTER: &str = "rushroom_raft_read_index_total";
const SMALL_AUDIENCE: usize = 20;
const LOT_DURATION: Duration = Duration::from_secs(3);
/// The same for both audiences, because background jobs also read.
const WINDOW: Duration = Duration::from_secs(6);
/// Lets the reads of the joins end before the window begins.
const SETTLE_TIME: Duration = Duration::from_secs(1);
const VIEWERS_TIMEOUT: Duration = Duration::from_secs(60);

struct LotCost {
    quorum_reads: f64,
    http_requests: u32,
}

pub(super) async fn measure(options: &OverloadOptions, open_files: u64) -> Result<Report> {
    let (site, mut report) = (Site::start(options, None, open_files).await?, Report::default());
    // The first lot warms the caches, and makes the nodes export the counter.
    let tokens = site.accounts("early", SMALL_AUDIENCE).await?;
    run_lot(&site, "warm-up", &tokens).await?;
    if Metrics::scrape(&site.api).await?.sum(COUNTER).is_none() {
        report.add("ratio", "not exported");
        return Ok(report);
    }
    let tokens = site.accounts("viewer", options.viewers.into()).await?;
    let small = run_lot(&site, "small", &tokens[..SMALL_AUDIENCE]).await?;
    let large = run_lot(&site, "large", &tokens).await?;
    site.ensure_no_panics()?;
    for (name, viewers, cost) in [("small", SMALL_AUDIENCE, &small), ("large", tokens.len(), &large)] {
        report.add(format!("{name}_viewers"), viewers);
        report.add(format!("{name}_count"), cost.quorum_reads);
        report.add(format!("{name}_http_requests"), cost.http_requests);
    }
    report.judge("ratio", large.quorum_reads / small.quorum_reads, Target::AtMost(1.2));
    Ok(report)
}

/// Schedules a lot, lets the audience join it, and then starts and sells it.
async fn run_lot(site: &Site, lot: &'static str, audience: &[String]) -> Result<LotCost> {
    let seller = site.api.with_token(&site.sign_in("seller").await?);
    let buyer = site.api.with_token(&site.sign_in("buyer").await?);
    let draft = NewAuction {
        duration_ms: LOT_DURATION.as_millis() as u64,
        ..listing(lot)
    };
    seller.create(&draft).await?;
    let in_an_hour_ms = wall_ms() + 3_600_000;
    seller.schedule(lot, in_an_hour_ms).await?;
    let enter = async |n: usize| {
        let enter = || PageSocket::enter(&site.http, n, &audience[n], lot);
        Ok(Requests::new(Retry::LikePage).send(enter).await?)
    };
    let mut viewers = JoinSet::new();
    for (node, socket) in for_each(audience.len(), enter).await?.into_iter().enumerate() {
        viewers.spawn(follow(site.http.clone(), node, audience[node].clone(), lot, socket));
    }
    time::sleep(SETTLE_TIME).await;

    let (before, end) = (Metrics::scrape(&site.api).await?, Instant::now() + WINDOW);
    seller.start(lot).await?;
    let verdict = buyer.bid(lot, START_PRICE, "only-bid").await?;
    ensure!(verdict.ok, "the bid on {lot} was rejected: {verdict:?}");
    let viewers = time::timeout(VIEWERS_TIMEOUT, viewers.join_all()).await;
    let viewers = viewers.context("not every viewer saw the close")?;
    let viewers: Vec<(u32, PageSocket)> = viewers.into_iter().collect::<Result<_, _>>()?;
    time::sleep_until(end).await;
    let increase = Metrics::scrape(&site.api).await?.since(&before);
    Ok(LotCost {
        quorum_reads: increase.sum(COUNTER).unwrap_or(0.0),
        http_requests: viewers.iter().map(|(requests, _)| requests).sum(),
    })
}

/// Follows the lot until it closes. Returns the number of HTTP requests, and the socket so that the viewer stays.
async fn follow(
    http: Arc<Http>,
    node: usize,
    token: String,
    lot: &'static str,
    mut socket: PageSocket,
) -> Result<(u32, PageSocket), Failure> {
    let shows_start = |frame: &str| frame.contains(r#""ty":"open""#) || frame.contains(r#""phase":"live""#);
    let (mut requests, mut has_started) = (Requests::new(Retry::LikePage), false);
    loop {
        let frame = socket.next().await?;
        let mut routes = Vec::new();
        if !has_started && shows_start(&frame) {
            has_started = true;
            routes.extend(["sale-terms", "standing"]);
        }
        if shows_close(&frame) {
            // The close follows the opening and one bid.
            routes.extend(["receipt?at_least=3", "recordings"]);
        }
        for route in routes.into_iter().filter(|_| !socket.has_viewer_state) {
            let request = Request::get(format_args!("auctions/{lot}/{route}"), &token);
            requests.send(|| http.send(node, &request)).await?;
        }
        if shows_close(&frame) {
            return Ok((requests.sent, socket));
        }
    }
}
