//! Kills all three nodes at once and restarts them. Every acknowledged bid and running countdown survives, and the
//! outage uses up no bidding time.
//!
//! The clock guarantee (G5) covers only the timestamps of verdicts. An acknowledged timestamp is durable on a quorum,
//! and a new leader epoch starts from the newest one, so no later timestamp may be lower. At most `clock.max_lead_ms` of
//! the outage may count, because a leader may timestamp a bid that far ahead of what a quorum has.
//!
//! An edge extrapolates the time it displays, so a time displayed before the kill is not checked. One displayed after
//! the restart must have reached the last acknowledged timestamp.

use crate::common::{Cluster, auction, create_users};
use client::wire::{Auction, Verdict};
use client::{Api, Session};
use std::time::{Duration, Instant};
use testkit::polling::{Poller, retry};

/// Much longer than any tolerance of the clock.
const OUTAGE: Duration = Duration::from_secs(3);
/// The most bidding time that an outage may use up (`clock.max_lead_ms`).
const MAX_LEAD_MS: u64 = 200;
/// Number of auctions. Their ids spread them over the shards.
const AUCTIONS: usize = 4;
/// Bids per auction, each from a different bidder.
const BIDS: usize = 12;

/// Polls an auction until the edge reports the shard clock with it.
async fn with_clock(api: &Api, id: &str) -> Auction {
    let poller = Poller::every_ms(20);
    loop {
        let auction = api.auction(id).await.unwrap();
        if auction.now.is_some() {
            return auction;
        }
        retry!(poller, "no clock of {id}").await;
    }
}

/// An acknowledged bid.
struct Acked {
    id: String,
    key: String,
    amount: u64,
    /// Taken before sending, so the bid's timestamp is no earlier than this.
    sent: Instant,
    verdict: Verdict,
}

/// Starts all auctions and places rising bids on each, rotating through the nodes.
async fn bid_on_all(cluster: &Cluster, seller: &Session, bidders: &[Session]) -> Vec<Acked> {
    let mut acked = Vec::new();
    for index in 0..AUCTIONS {
        let id = format!("restart-{index}");
        let selling = cluster.api(index % 3).with_token(&seller.token);
        selling.create(&auction(&id, 600_000)).await.unwrap();
        selling.start(&id).await.unwrap();
        for (n, bidder) in bidders.iter().enumerate() {
            let (key, amount) = (format!("bid-{n}"), 1_000 + 100 * n as u64);
            let bidding = cluster.api(n % 3).with_token(&bidder.token);
            let sent = Instant::now();
            let verdict = bidding.bid(&id, amount, &key).await.unwrap();
            assert!(verdict.ok, "{verdict:?}");
            let id = id.clone();
            acked.push(Acked {
                id,
                key,
                amount,
                sent,
                verdict,
            });
        }
    }
    acked
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_restart_loses_no_acknowledged_bid_and_no_bidding_time() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let (seller, bidders) = create_users(&api, BIDS).await;
    let acked = bid_on_all(&cluster, &seller, &bidders).await;
    let last: Vec<&Acked> = acked.chunks(BIDS).filter_map(|of_one| of_one.last()).collect();
    let mut before = Vec::new();
    for bid in &last {
        before.push(api.auction(&bid.id).await.unwrap());
    }

    cluster.kill(&[0, 1, 2]);
    // Bidding time may pass only before `killed` and after `started`.
    let killed = Instant::now();
    tokio::time::sleep(OUTAGE).await;
    let started = Instant::now();
    cluster.start_all().await;

    for (bid, was) in last.iter().zip(&before) {
        let (id, is) = (&bid.id, with_clock(&api, &bid.id).await);
        assert_eq!(
            (&is.phase, is.ends_at, is.price, &is.leader),
            (&was.phase, was.ends_at, was.price, &was.leader)
        );
        assert!(is.now >= Some(bid.verdict.ct), "{id} shows {:?}", is.now);
        // A retry returns the original verdict from before the restart.
        let again = api
            .with_token(&bidders[BIDS - 1].token)
            .bid(id, bid.amount, &bid.key)
            .await
            .unwrap();
        assert_eq!(
            (again.ok, again.seq, &again.h, again.ct, again.dup),
            (true, bid.verdict.seq, &bid.verdict.h, bid.verdict.ct, true)
        );
        // A new bid's timestamp shows how much bidding time has passed.
        let next = api
            .with_token(&bidders[0].token)
            .bid(id, bid.amount + 100, "after")
            .await
            .unwrap();
        assert!(next.ok && next.seq > bid.verdict.seq, "{next:?}");
        let uptime_ms = (killed - bid.sent + started.elapsed()).as_millis() as u64;
        let elapsed_ms = next.ct.checked_sub(bid.verdict.ct).expect("timestamps never decrease");
        assert!(
            elapsed_ms <= uptime_ms + MAX_LEAD_MS,
            "{id}: {elapsed_ms} ms of bidding time passed in {uptime_ms} ms of uptime"
        );
    }
    for bid in &acked {
        let events = api.events(&bid.id, bid.verdict.seq - 1, 1).await.unwrap().items;
        let event = events.first().expect("the event of an acknowledged bid");
        assert_eq!(
            (event.id.as_ref(), event.amount, &event.h),
            (Some(&bid.key), Some(bid.amount), &bid.verdict.h),
            "{}",
            bid.id
        );
    }
    cluster.assert_no_panic();
}
