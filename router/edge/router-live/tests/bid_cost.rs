//! A regression guard for the edge's allocations per WebSocket bid. `chaos-sim --scenario bid-cost` covers the shards.

use router_testkit::harness::TestEdge;
use std::{alloc::System, sync::Arc};
use testkit::allocations::{self, Counting};

#[global_allocator]
static ALLOCATOR: Counting<System> = Counting(System);

/// About a tenth above the actual count, which includes the fake cluster's.
const ALLOCATIONS_PER_BID_MAX: u64 = 19;
const BIDS: u64 = 200;

/// The edge runs on the test's thread and the clients on another, so that only the edge's allocations count.
#[tokio::test]
async fn a_socket_bid_stays_within_its_allocation_budget() {
    let kit = Arc::new(TestEdge::new().await);
    let seller = kit.guest("seller").await;
    let bidders = [kit.guest("bidder").await, kit.guest("bidder").await];
    kit.live(&seller, "tea").await;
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
    let per_bid = (allocations::count() - before) / BIDS;
    assert!(
        (1..=ALLOCATIONS_PER_BID_MAX).contains(&per_bid),
        "{per_bid} allocations per bid"
    );
}
