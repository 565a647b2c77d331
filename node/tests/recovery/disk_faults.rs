//! Disk fault injection on real nodes: fsync errors, hangs and a full disk. An `LD_PRELOAD` shim injects each fault
//! while its marker file exists in the node's directory.
//!
//! ```text
//!   rushroom --fdatasync, pwrite--> shim.c (LD_PRELOAD) --> kernel
//!                                      '-- SHIM_DIR/{fails,hangs,full} exists?
//! ```
//!
//! The production binary has no fail points. The shim is built with `cc`, which linking Rust requires anyway.

#![cfg(target_os = "linux")]

use crate::common::{Cluster, TIMEOUT, admin_json, auction, create_users, http, wait_for_readyz};
use client::{Api, wire::NewAuction};
use futures_util::future::join_all;
use serde_json::Value;
use std::{
    path::{Path, PathBuf},
    time::Instant,
};
use testkit::polling::{wait_for, wait_until};

/// Demo mode makes `/api/v1/cluster`, which reports the leaders, public.
const DEMO: &str = "[demo]\nenabled = true";

const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/types.h>
#include <unistd.h>

static int asked(const char *what) {
    char path[4096];
    const char *dir = getenv("SHIM_DIR");
    if (!dir) return 0;
    snprintf(path, sizeof path, "%s/%s", dir, what);
    return access(path, F_OK) == 0;
}

int fdatasync(int fd) {
    static int (*real)(int);
    if (!real) real = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    while (asked("hangs")) usleep(5000);
    if (asked("fails")) { errno = EIO; return -1; }
    return real(fd);
}

/* A full disk allows overwrites, but not writes that need new blocks. Files may be sparse. */
ssize_t pwrite64(int fd, const void *bytes, size_t n, off64_t at) {
    static ssize_t (*real)(int, const void *, size_t, off64_t);
    struct stat file;
    if (!real) real = (ssize_t (*)(int, const void *, size_t, off64_t))dlsym(RTLD_NEXT, "pwrite64");
    if (asked("full") && fstat(fd, &file) == 0 && S_ISREG(file.st_mode) && at + (off64_t)n > (off64_t)file.st_blocks * 512) {
        errno = ENOSPC;
        return -1;
    }
    return real(fd, bytes, n, at);
}
"#;

/// Builds the shim in `dir`.
fn shim(dir: &Path) -> PathBuf {
    build_shim(dir, SHIM)
}

/// Compiles C code to a shared library in `dir`.
pub(super) fn build_shim(dir: &Path, code: &str) -> PathBuf {
    let (source, library) = (dir.join("shim.c"), dir.join("shim.so"));
    std::fs::write(&source, code).unwrap();
    let mut cc = std::process::Command::new("cc");
    let built = cc
        .args(["-shared", "-fPIC", "-O1", "-o"])
        .arg(&library)
        .arg(&source)
        .arg("-ldl");
    assert!(built.status().unwrap().success(), "cc failed");
    library
}

async fn get(http: &str, what: &str) -> (u16, Option<String>, Value) {
    let response = http::get(format!("{http}{what}")).await.unwrap();
    let retry = response
        .headers()
        .get("retry-after")
        .map(|value| value.to_str().unwrap().to_owned());
    (
        response.status().as_u16(),
        retry,
        response.json().await.unwrap_or_default(),
    )
}

/// The shard's leader according to the node at `index`.
async fn leader(cluster: &Cluster, index: usize, shard: u32) -> Option<u64> {
    let (_, _, map) = get(&cluster.nodes[index].http, "/api/v1/cluster").await;
    let shards = map["shards"].as_array()?;
    shards.iter().find(|line| line["id"] == shard)?["leader"].as_u64()
}

/// Starts an auction. Returns its shard and the index of the shard's leader.
async fn start_auction(cluster: &Cluster, seller: &Api) -> (u32, usize) {
    seller.create(&auction("lot", 3_600_000)).await.unwrap();
    let shard = seller.start("lot").await.unwrap().shard;
    let index = loop {
        if let Some(node) = leader(cluster, 0, shard).await {
            break cluster.nodes.iter().position(|n| n.id == node).unwrap();
        }
    };
    (shard, index)
}

fn api_as(cluster: &Cluster, index: usize, session: &client::Session) -> Api {
    cluster.api(index).with_token(&session.token)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_fsync_stops_the_node_and_loses_no_bid() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with_disk(DEMO, 4_194_304, Some(shim(dir.path()))).await;
    let (seller, bidders) = create_users(&cluster.api(0), 2).await;
    let (_, index) = start_auction(&cluster, &api_as(&cluster, 0, &seller)).await;
    let elsewhere = (index + 1) % 3;
    let bidders: Vec<Api> = bidders.iter().map(|who| api_as(&cluster, elsewhere, who)).collect();
    let bid = |n: usize| {
        let who = &bidders[n % 2];
        async move {
            who.bid("lot", 1_000 + 100 * n as u64, &format!("bid-{n}"))
                .await
                .unwrap()
        }
    };
    for n in 0..5 {
        assert!(bid(n).await.ok);
    }
    let fails = cluster.nodes[index].home.join("fails");
    std::fs::write(&fails, "").unwrap();
    // Another node takes over while bids continue, and no bid is lost.
    for n in 5..10 {
        assert!(bid(n).await.ok, "bid {n}");
    }
    let (status, log) = cluster.wait_for_exit(index).await;
    assert!(!status.success(), "{status}");
    assert!(log.contains("WAL write failed; this node must stop"), "{log}");
    assert!(log.contains("the disk failed: "), "{log}");
    std::fs::remove_file(&fails).unwrap();
    cluster.start_all().await;
    assert!(bid(10).await.ok);
    let view = cluster.api(index).auction("lot").await.unwrap();
    assert_eq!((view.bids, view.price), (11, 2_000));
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_stalled_disk_steps_down_and_reports_unready() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with_disk(&format!("stall_ms = 300\n{DEMO}"), 4_194_304, Some(shim(dir.path()))).await;
    let (seller, bidders) = create_users(&cluster.api(0), 2).await;
    let (shard, index) = start_auction(&cluster, &api_as(&cluster, 0, &seller)).await;
    let elsewhere = (index + 1) % 3;
    let hangs = cluster.nodes[index].home.join("hangs");
    std::fs::write(&hangs, "").unwrap();
    let node = cluster.nodes[index].id;
    wait_until("another node leads", async || {
        leader(&cluster, elsewhere, shard)
            .await
            .is_some_and(|leader| leader != node)
    })
    .await;
    let (status, _, state) = get(&cluster.nodes[index].http, "/readyz").await;
    assert_eq!(status, 503, "{state}");
    assert!(state["reasons"].to_string().contains("disk is stalled"), "{state}");
    let who = api_as(&cluster, elsewhere, &bidders[0]);
    assert!(who.bid("lot", 1_000, "while-it-hangs").await.unwrap().ok);
    let page = http::get(format!("{}/metrics", cluster.nodes[index].http))
        .await
        .unwrap();
    let page = page.text().await.unwrap();
    let has_metric = |name: &str, label: &str, end: &str| {
        page.lines()
            .any(|l| l.starts_with(name) && l.contains(label) && l.ends_with(end))
    };
    assert!(has_metric("rushroom_raft_degraded{", "disk_stalled", " 1"), "{page}");
    std::fs::remove_file(&hangs).unwrap();
    wait_until("it is ready again", async || {
        get(&cluster.nodes[index].http, "/readyz").await.0 == 200
    })
    .await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn status_reports_an_outage_while_two_disks_hang() {
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start_with_disk(DEMO, 4_194_304, Some(shim(dir.path()))).await;
    let (seller, _) = create_users(&cluster.api(0), 1).await;
    let (shard, leader) = start_auction(&cluster, &api_as(&cluster, 0, &seller)).await;
    let followers = [1, 2].map(|step| cluster.nodes[(leader + step) % 3].home.join("hangs"));
    let is_reported = |availability: &str| {
        let status = admin_json(&cluster.nodes[leader], &["status"]);
        let are_all_alive = status["nodes"]
            .as_array()
            .unwrap()
            .iter()
            .all(|node| node["alive"] == true);
        are_all_alive && status["shards"][shard as usize]["availability"] == availability
    };
    for marker in &followers {
        std::fs::write(marker, "").unwrap();
    }
    wait_until("the status shows the outage", async || is_reported("no_quorum")).await;
    wait_for_readyz(&cluster.nodes[leader], 503, "cannot commit").await;
    std::fs::remove_file(&followers[0]).unwrap();
    wait_until("one disk restores the quorum", async || is_reported("available")).await;
    std::fs::remove_file(&followers[1]).unwrap();
    cluster.assert_no_panic();
}

/// Fills the WAL by creating drafts with long descriptions. They are concurrent, because a busy machine cannot commit
/// enough of them one by one before the test's timeout.
async fn fill(seller: &Api, from: usize, n: usize) {
    let creations = (from..from + n).map(async |draft| {
        let draft = NewAuction {
            description: Some("x".repeat(3_000)),
            ..auction(&format!("draft-{draft}"), 60_000)
        };
        // Errors are expected once the disk is full.
        let _ = seller.create(&draft).await;
    });
    join_all(creations).await;
}

/// Asserts that a bid is refused with `disk_full` and a `Retry-After` header.
async fn assert_bid_refused_as_disk_full(cluster: &Cluster, token: &str) {
    let deadline = Instant::now() + TIMEOUT;
    let refused = loop {
        let request = http::client().post(format!("{}/api/v1/auctions/lot/bids", cluster.nodes[0].http));
        let request = request.bearer_auth(token).header("Idempotency-Key", "while-full");
        let response = request
            .json(&serde_json::json!({"amount": 1_100}))
            .send()
            .await
            .unwrap();
        // Leaderships are moving. A bid in flight during a transfer has an unknown outcome (504), so retry it.
        if response.status().as_u16() != 504 {
            break response;
        }
        assert!(Instant::now() < deadline, "the bid keeps timing out");
    };
    assert_eq!(refused.status().as_u16(), 503);
    assert!(refused.headers().contains_key("retry-after"));
    let problem: Value = refused.json().await.unwrap();
    assert_eq!(problem["code"], "disk_full", "{problem}");
}

/// Asserts that every node's archive recovers from its failed writes.
async fn assert_archives_recover(cluster: &Cluster, seller: &Api) {
    seller.create(&auction("later", 3_600_000)).await.unwrap();
    seller.start("later").await.unwrap();
    wait_until("every archive lists the new auction", async || {
        let mut all = true;
        for node in &cluster.nodes {
            let (_, _, found) = get(&node.http, "/api/v1/search?state=live").await;
            all &= found.to_string().contains("\"later\"");
        }
        all
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_refuses_bids_until_space_is_freed() {
    let dir = tempfile::tempdir().unwrap();
    // Small segments, so that a few drafts reach the reserved space.
    let cluster = Cluster::start_with_disk(DEMO, 524_288, Some(shim(dir.path()))).await;
    let (seller, bidders) = create_users(&cluster.api(0), 2).await;
    let seller = api_as(&cluster, 0, &seller);
    start_auction(&cluster, &seller).await;
    let who = api_as(&cluster, 0, &bidders[0]);
    assert!(who.bid("lot", 1_000, "before").await.unwrap().ok);
    let full = |is_full: bool| {
        for node in &cluster.nodes {
            let file = node.home.join("full");
            let done = if is_full {
                std::fs::write(file, "")
            } else {
                std::fs::remove_file(file)
            };
            done.unwrap();
        }
    };
    full(true);
    let mut drafts = 0;
    wait_until("the reserve is in use everywhere", async || {
        fill(&seller, drafts, 20).await;
        drafts += 20;
        let mut all = true;
        for node in &cluster.nodes {
            all &= get(&node.http, "/readyz").await.2["reasons"]
                .to_string()
                .contains("its reserve in use");
        }
        all
    })
    .await;
    assert_bid_refused_as_disk_full(&cluster, &bidders[1].token).await;
    // A retried bid still gets its original verdict, and pausing an auction is still allowed.
    let again = who.bid("lot", 1_000, "before").await.unwrap();
    assert!(again.ok && again.dup);
    seller.pause("lot", None).await.unwrap();
    full(false);
    wait_until("all are ready again", async || {
        let mut all = true;
        for node in &cluster.nodes {
            all &= get(&node.http, "/readyz").await.0 == 200;
        }
        all
    })
    .await;
    seller.resume("lot").await.unwrap();
    let later = api_as(&cluster, 0, &bidders[1]);
    assert!(
        later.bid("lot", 1_100, "while-full").await.unwrap().ok,
        "the refused bid must succeed on retry"
    );
    assert_archives_recover(&cluster, &seller).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_restarts_on_a_full_disk() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::start_with_disk(DEMO, 4_194_304, Some(shim(dir.path()))).await;
    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    start_auction(&cluster, &api_as(&cluster, 0, &seller)).await;
    cluster.kill(&[2]);
    let full = cluster.nodes[2].home.join("full");
    std::fs::write(&full, "").unwrap();
    cluster.spawn(2);
    wait_for_readyz(&cluster.nodes[2], 503, "its reserve in use").await;
    // Its replicas need both peers until they have leaders again, and then the disk is its only problem.
    let readiness = async || get(&cluster.nodes[2].http, "/readyz").await.2;
    wait_for(readiness, |state| state["reasons"].as_array().unwrap().len() == 1).await;
    // The bid commits only if the node with the full disk acknowledges it.
    cluster.kill(&[1]);
    let bidder = api_as(&cluster, 0, &bidders[0]).pinned(0);
    assert!(bidder.bid("lot", 1_000, "while-full").await.unwrap().ok);
    std::fs::remove_file(full).unwrap();
    wait_for_readyz(&cluster.nodes[2], 200, "").await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_nearly_full_disk_refuses_new_auctions() {
    let cluster = Cluster::start("low_water_bytes = 9000000000000000").await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let refused = http::client()
        .post(format!("{}/api/v1/auctions", cluster.nodes[0].http))
        .bearer_auth(&seller.token)
        .header("Idempotency-Key", "new")
        .json(&serde_json::to_value(auction("lot", 60_000)).unwrap())
        .send()
        .await
        .unwrap();
    assert_eq!(refused.status().as_u16(), 503);
    let problem: Value = refused.json().await.unwrap();
    assert_eq!(problem["code"], "disk_full", "{problem}");
    // No node is healthier than another, so all keep their leaderships and stay ready.
    let (status, _, state) = get(&cluster.nodes[0].http, "/readyz").await;
    assert_eq!(status, 200, "{state}");
    assert!(state["warnings"].to_string().contains("nearly full"), "{state}");
    cluster.assert_no_panic();
}
