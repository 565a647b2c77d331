//! A regression guard for the edge's allocations per WebSocket bid. `chaos-sim --scenario bid-cost` covers the shards.
//!
//! The counts include the fake cluster's. Each budget is for all of a test's bids, and so close to the actual count that
//! a further allocation for every bid, such as a port's boxed future, exceeds it.

use auction::{Currency, Id, Rights};
use reqwest::Method;
use router::{BidderPolicy, Options};
use router_testkit::harness::{TestEdge, TestUser, item, options};
use serde_json::json;
use site_types::destination::Destination;
use std::{alloc::System, sync::Arc};
use testkit::allocations::{self, Counting};

#[global_allocator]
static ALLOCATOR: Counting<System> = Counting(System);

const BIDS: u64 = 200;
const HOUR_MS: u64 = 3_600_000;

/// Lets two users bid in turn on the lot `tea`.
///
/// The edge runs on the test's thread and the clients on another, so that only the edge's allocations count.
async fn assert_allocations(kit: TestEdge, bidders: [TestUser; 2], budget: u64) {
    let kit = Arc::new(kit);
    let edge = kit.clone();
    let clients = async move {
        let mut sockets = [
            edge.authed_socket(&bidders[0]).await,
            edge.authed_socket(&bidders[1]).await,
        ];
        for n in 0..BIDS {
            let id = format!("k{n}");
            let frame = sockets[n as usize % 2].bid("tea", &id, 1_000 * (n + 1)).await;
            assert_eq!(frame["verdict"]["ok"], true, "{frame}");
        }
    };
    let run_clients = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.unwrap().block_on(clients);
    };
    let before = allocations::count();
    tokio::task::spawn_blocking(run_clients).await.unwrap();
    let total = allocations::count() - before;
    assert!((BIDS..=budget).contains(&total), "{total} allocations for {BIDS} bids");
}

#[tokio::test]
async fn a_socket_bid_stays_within_its_allocation_budget() {
    let kit = TestEdge::new().await;
    kit.live(&kit.guest("seller").await, "tea").await;
    let bidders = [kit.guest("bidder").await, kit.guest("bidder").await];
    assert_allocations(kit, bidders, 3_700).await;
}

/// Such a bid is checked against the lot's destinations, and added to the bidder's index.
#[tokio::test]
async fn a_bid_of_an_account_with_an_address_stays_within_its_allocation_budget() {
    let kit = TestEdge::new().await;
    kit.live(&kit.guest("seller").await, "tea").await;
    let bidders = ["ann", "bob"].map(|name| {
        let id = kit.member(name).id;
        let (account, rights) = (Id::parse(&id).unwrap(), Rights::MEMBER.and(Rights::BIDDER));
        let ships_to = Some(Destination::new("KR", "63122"));
        let minted = kit
            .edge
            .tokens()
            .mint_with_destination(&account, name, rights, 0, ships_to, HOUR_MS);
        TestUser {
            token: minted.unwrap().0,
            id,
        }
    });
    assert_allocations(kit, bidders, 3_700).await;
}

/// Such a bid first commits its reservation.
#[tokio::test]
async fn a_new_bidders_bid_stays_within_its_allocation_budget() {
    let kit = TestEdge::with(Options {
        bidders: BidderPolicy {
            new_bidder_limits: vec![(Currency(*b"KRW"), 1_000_000)],
            ..BidderPolicy::default()
        },
        ..options()
    })
    .await;
    let (seller, mut lot) = (kit.guest("seller").await, item("tea"));
    lot["bidder_level"] = json!("anyone");
    kit.ok(Method::POST, "auctions", &seller, lot).await;
    kit.ok(Method::POST, "auctions/tea/start", &seller, json!({})).await;
    let bidders = ["ann", "bob"].map(|name| kit.member(name));
    assert_allocations(kit, bidders, 21_000).await;
}
