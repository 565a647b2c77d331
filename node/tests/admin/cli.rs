//! `rushroom admin` against a real cluster: output, refusals, membership changes and rolling restarts.

use crate::common::{Cluster, SHARDS, auction, run_admin};
use client::Role;
use serde_json::Value;
use std::{process::Command, time::Duration};
use testkit::polling::{Poller, retry};
use testkit::timing;

/// Runs an admin command, split at whitespace. Returns the exit code, stdout and stderr.
fn admin(cluster: &Cluster, at: usize, args: &str) -> (i32, String, String) {
    let args: Vec<&str> = args.split_whitespace().collect();
    admin_args(cluster, at, &args)
}

/// Like `admin`, for arguments that are empty or contain spaces.
fn admin_args(cluster: &Cluster, at: usize, args: &[&str]) -> (i32, String, String) {
    run_admin(&cluster.nodes[at], args)
}

fn json(cluster: &Cluster, args: &str) -> Value {
    let (code, out, err) = admin(cluster, 0, &format!("--json {args}"));
    assert_eq!(code, 0, "{args}: {err}");
    serde_json::from_str(&out).unwrap()
}

/// The descriptions in the audit log.
fn audit_log(cluster: &Cluster) -> Vec<String> {
    let overview = json(cluster, "ops list");
    let entries = overview["audit"].as_array().unwrap();
    entries.iter().map(|s| s["what"].as_str().unwrap().to_owned()).collect()
}

/// The `--timeout` of a rolling restart that must succeed.
fn restart_timeout_s() -> u64 {
    timing::limit(Duration::from_secs(1)).as_secs()
}

/// A cluster in which a briefly descheduled leader keeps its leadership.
async fn stable_cluster() -> Cluster {
    Cluster::start(&format!("[raft]\nelection_max_ms = {}", timing::window_ms(300))).await
}

/// The number of replicas on a node, according to `status`.
fn replica_count(cluster: &Cluster, node: u64) -> u64 {
    let overview = json(cluster, "status");
    let nodes = overview["nodes"].as_array().unwrap();
    nodes
        .iter()
        .find(|n| n["id"] == node)
        .map_or(0, |n| n["replicas"].as_u64().unwrap())
}

/// Weight 0 moves all replicas off a node. While rebalancing is paused, `--wait` times out and the plan can be
/// cancelled. A cancelled plan must not run when rebalancing resumes.
fn check_weight_changes(cluster: &Cluster) {
    let (original, converged) = (
        replica_count(cluster, 4),
        "done: no replica moves or leadership transfers remain",
    );
    // command | exit code | expected in stderr | replicas on node 4 afterwards
    let table = [
        ("pause", 0, "", original),
        ("node weight 4 0 --wait --timeout 0", 4, "timed out waiting", original),
        ("plan cancel", 0, "", original),
        ("rebalance resume --wait --timeout 60", 0, converged, original),
        ("node weight 4 0 --wait --timeout 60", 0, converged, 0),
        ("node weight 4 1 --wait --timeout 60", 0, converged, original),
    ];
    for (args, expected, message, replicas) in table {
        let (code, _, err) = admin(cluster, 2, args);
        assert!(code == expected && err.contains(message), "{args}: {code} {err}");
        assert_eq!(replica_count(cluster, 4), replicas, "{args}");
    }
}

/// Grows a cluster from three nodes to four and shrinks it again, sending the commands through different nodes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_joins_drains_and_is_decommissioned() {
    let mut cluster = Cluster::start("").await;
    cluster.join(4, "d").await;
    let (code, _, err) = admin(&cluster, 1, "rebalance --wait --timeout 60");
    assert_eq!(code, 0, "{err}");
    assert!(
        replica_count(&cluster, 4) > 0,
        "the new node has no replicas: {:#}",
        json(&cluster, "status")
    );
    check_weight_changes(&cluster);

    let plan = json(&cluster, "node drain 4 --dry-run");
    assert_eq!(plan["stored"], false);
    assert!(!plan["moves"].as_array().unwrap().is_empty(), "{plan:#}");
    assert!(replica_count(&cluster, 4) > 0, "a dry run moved something");
    let (code, _, err) = admin(&cluster, 3, "node drain 4 --wait --timeout 60");
    assert_eq!(code, 0, "{err}");
    assert_eq!(replica_count(&cluster, 4), 0);
    let (code, _, err) = admin(&cluster, 2, "node decommission 4 --wait --timeout 60");
    assert_eq!(code, 0, "{err}");

    assert_eq!(
        audit_log(&cluster),
        [
            "node 4 joins",
            "rebalance",
            "pause",
            "node 4 has weight 0",
            "cancel all",
            "resume",
            "node 4 has weight 0",
            "node 4 has weight 1",
            "node 4 drains",
            "node 4 is decommissioned",
            "node 4 has handed its data over"
        ]
    );
}

/// command | exit code | expected in stderr
const REFUSED: &[(&str, i32, &str)] = &[
    ("node drain 9", 1, "refused [unknown_node]: there is no node 9"),
    (
        "node decommission 3",
        1,
        "refused [too_few]: only 2 nodes would accept shards, but each shard needs 3 replicas (--force",
    ),
    (
        "shard move 1 --from 1 --to 2",
        1,
        "refused [there]: node 2 has a replica of shard 1 already",
    ),
    ("plan cancel", 1, "refused [nothing_to_cancel]"),
    (
        "plan apply --version 99",
        1,
        "refused [stale]: the plan is based on map version 99",
    ),
    (
        "cluster upgrade --to 10",
        1,
        "refused [version_newer]: node 1: its build supports up to cluster version 9, not 10",
    ),
    (
        "shard transfer-leader 1 --to 9",
        1,
        "refused [unknown_node]: there is no node 9",
    ),
    (
        "shard transfer-leader 99",
        1,
        "refused [unknown_shard]: there is no shard 99",
    ),
    ("shard explain 99", 1, "refused [unknown_shard]: there is no shard 99"),
    ("shard exclude 0 1", 1, "refused [unknown_shard]"),
    ("shard pin 1 9", 1, "refused [unknown_node]"),
    ("shard pin 1 1 --hours 8761", 2, "8761 is not in 1..=8760"),
    ("shard clear-override 1 1", 1, "refused [nothing_to_cancel]"),
    ("plan cancel --shard 99", 1, "refused [nothing_to_cancel]"),
    ("node weight 1 10001", 1, "refused [too_heavy]"),
    ("node weight 1 -1", 2, "unexpected argument '-1'"),
    ("node weight 1 4294967296", 2, "4294967296 is not in 0..=4294967295"),
    ("node join rubbish", 1, "rubbish"),
    (
        "rolling-restart --nodes 9 --command true",
        1,
        "refused [unknown_node]: there is no node 9",
    ),
    ("shard explain", 2, "required arguments"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_commands_are_refused_with_a_reason() {
    let cluster = Cluster::start("").await;
    for (args, expected, message) in REFUSED {
        let (code, _, err) = admin(&cluster, 0, args);
        assert!(code == *expected && err.contains(message), "{args}: {code} {err}");
        // `--json` reports the same code.
        if let Some(code) = message
            .strip_prefix("refused [")
            .and_then(|rest| rest.split(']').next())
        {
            let (_, out, _) = admin(&cluster, 0, &format!("--json {args}"));
            let refused: Value = serde_json::from_str(&out).unwrap();
            assert_eq!(refused["refused"]["code"], code, "{args}: {out}");
        }
    }
    let long = "x".repeat(201);
    let decommission = ["node", "decommission", "3", "--force"];
    for (reason, message) in [(" ", "refused [no_reason]"), (&long, "refused [too_long]")] {
        let (code, _, err) = admin_args(&cluster, 0, &[&decommission[..], &[reason]].concat());
        assert!(code == 1 && err.contains(message), "{reason:?}: {code} {err}");
    }
    let unreachable_node = Command::new(env!("CARGO_BIN_EXE_rushroom"))
        .args(["admin", "--node", "127.0.0.1:1", "status"])
        .output()
        .unwrap();
    assert_eq!(unreachable_node.status.code(), Some(3));
    for reached in [2, 8, 9] {
        json(&cluster, &format!("cluster upgrade --to {reached} --wait"));
    }
    assert_eq!(json(&cluster, "status")["version"], 0, "something was stored");
    let versions = json(&cluster, "cluster version");
    assert_eq!(versions["cluster_version"], 9);
    let nodes = versions["nodes"].as_array().unwrap();
    assert!(
        nodes.len() == 3 && nodes.iter().all(|n| n["knows_up_to"] == 9),
        "{versions:#}"
    );
}

/// Placement overrides are stored with their owner, listed and cleared. A manual join is validated.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placement_overrides_are_stored_listed_and_cleared() {
    let cluster = Cluster::start("").await;
    for (args, message) in [("shard pin 1 2 --hours 1", "pin"), ("shard exclude 2 3", "exclude")] {
        let (code, _, err) = admin(&cluster, 0, args);
        assert_eq!(code, 0, "{args}: {err}");
        let shard = args.split(' ').nth(2).unwrap();
        let (_, out, _) = admin(&cluster, 0, &format!("shard explain {shard}"));
        assert!(out.contains(message) && out.contains("olga"), "{args}: {out}");
    }
    for args in ["shard clear-override 1 2", "shard clear-override 2 3"] {
        let (code, _, err) = admin(&cluster, 0, args);
        assert_eq!(code, 0, "{args}: {err}");
    }
    assert_eq!(json(&cluster, "status")["overrides"], serde_json::json!([]));
    let line = "id=9 zone=d region=seoul grpc=127.0.0.1:9 http=http://127.0.0.1:9 trunk=127.0.0.1:9";
    let (code, _, err) = admin_args(&cluster, 0, &["node", "join", line, "--dry-run"]);
    assert_eq!(code, 0, "{err}");
    let (code, _, err) = admin_args(&cluster, 0, &["node", "join", "id=9 zone=d"]);
    assert!(code == 1 && err.contains("is missing `region=`"), "{code} {err}");
    assert_eq!(
        audit_log(&cluster),
        [
            "shard 1: pin 2 for olga",
            "shard 2: exclude 3 for olga",
            "shard 1: no override for node 2",
            "shard 2: no override for node 3"
        ]
    );
}

/// `shard transfer-leader` moves leadership to the given node, and the read-only commands print their tables.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_leader_moves_leadership_to_the_given_node() {
    let cluster = stable_cluster().await;
    let overview = json(&cluster, "shard list");
    let shard = &overview["shards"].as_array().unwrap()[1];
    let (id, leader) = (shard["id"].as_u64().unwrap(), shard["leader"].as_u64().unwrap());
    let to = shard["replicas"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(Value::as_u64)
        .find(|n| *n != leader)
        .unwrap();
    let (code, out, err) = admin(&cluster, 2, &format!("shard transfer-leader {id} --to {to}"));
    assert_eq!(
        (code, out.as_str()),
        (0, format!("shard {id} is led by node {to}\n").as_str()),
        "{err}"
    );
    // Without `--to`, any eligible replica takes over. This transfer is audited too.
    let (code, _, err) = admin(&cluster, 2, &format!("shard transfer-leader {id}"));
    assert_eq!(code, 0, "{err}");
    let audit = json(&cluster, "status")["audit"].to_string();
    let note = format!("shard {id}: leadership away from node {to}");
    assert!(audit.contains(&note) && audit.contains("olga"), "{audit}");
    for (args, has) in [
        ("status", "8 shards plus meta: 9 of 9 can commit"),
        ("node list", "STATE"),
        ("shard list", "0 (meta)"),
        ("plan show", "0 replicas would move"),
        ("shard explain 1", "REPLICAS/LIMIT"),
        ("shard explain 0", "note: shard 0 stores the cluster map"),
        ("shard top", "LIVE"),
        ("plan history", "OUTCOME"),
        ("completion bash", "rushroom"),
    ] {
        let (code, out, err) = admin(&cluster, 0, args);
        assert!(code == 0 && out.contains(has), "{args}: {code}\n{out}\n{err}");
    }
}

/// A rolling restart refuses to disturb an auction that closes soon, or to break a shard's quorum. A forced restart is
/// audited with its reason.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_protects_closing_auctions_and_quorum() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let seller = api.guest("seller", Role::Seller).await.unwrap();
    let selling = api.with_token(&seller.token);
    // The deadline stays inside the 30 s `closes_soon` window for the whole test.
    selling.create(&auction("soon", 29_000)).await.unwrap();
    selling.start("soon").await.unwrap();
    let shard = u64::from(placement::shard_of("soon", SHARDS).0);
    let shards = json(&cluster, "shard list");
    let shards = shards["shards"].as_array().unwrap();
    let one = shards.iter().find(|s| s["id"] == shard).unwrap();
    let leader = one["leader"].as_u64().unwrap();
    let ran = cluster.nodes[0].home.join("ran");
    let roll = |timeout_s: u64, more: &[&str]| {
        let (command, nodes) = (format!("echo {{node}} >> {}", ran.display()), leader.to_string());
        let args = [
            "rolling-restart",
            "--timeout",
            &timeout_s.to_string(),
            "--nodes",
            &nodes,
            "--command",
            &command,
        ];
        admin_args(&cluster, 1, &[&args[..], more].concat())
    };

    let transfer = format!("shard transfer-leader {shard}");
    let (code, _, err) = admin(&cluster, 0, &transfer);
    assert!(
        code == 1 && err.contains("refused [closes_soon]: a live auction of shard"),
        "{err}"
    );
    let (code, out, err) = admin(&cluster, 0, &format!("{transfer} --dry-run --force fire"));
    assert!(code == 0 && out.contains("would be led by"), "{out} {err}");
    let (code, _, err) = roll(1, &[]);
    assert!(
        code == 1 && err.contains("refused [closes_soon]") && err.contains("waiting to restart"),
        "{err}"
    );
    let (code, _, err) = roll(1, &["--dry-run"]);
    assert!(code == 0 && err.contains("is currently blocked"), "{err}");
    assert!(!ran.exists(), "it was restarted");
    assert_eq!(json(&cluster, "status")["version"], 0, "something was stored");

    let (code, out, err) = roll(restart_timeout_s(), &["--json", "--force", "kernel hole"]);
    assert_eq!(code, 0, "{err}");
    let message: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(message["restarted"], serde_json::json!([leader]));
    assert_eq!(std::fs::read_to_string(&ran).unwrap(), format!("{leader}\n"));
    let audit = &json(&cluster, "ops list")["audit"][0];
    assert_eq!(audit["what"], format!("node {leader} is restarted"));
    assert_eq!((&audit["who"], &audit["why"]), (&"olga".into(), &"kernel hole".into()));
    assert!(cluster.logs().contains("rushroom::audit"), "no line in any log");

    // With one of three nodes down, restarting another would lose the quorum.
    let third = (leader % 3 + 1) as usize;
    cluster.kill(&[third - 1]);
    let via = if third == 1 { 1 } else { 0 };
    let roll = format!("rolling-restart --timeout 1 --nodes {leader} --command true");
    let (code, _, err) = admin(&cluster, via, &roll);
    assert!(code == 1 && err.contains("stopped before node"), "{err}");
    let (_, _, err) = admin(&cluster, via, &format!("{roll} --dry-run"));
    assert!(err.contains("refused [not_whole]"), "{err}");
}

/// The id of a shard's leader, according to `shard list`.
fn leader(cluster: &Cluster, shard: u32) -> u64 {
    let shards = json(cluster, "shard list");
    let shards = shards["shards"].as_array().unwrap();
    let one = shards.iter().find(|s| s["id"] == shard).unwrap();
    one["leader"].as_u64().unwrap()
}

/// While one shard's imminent close delays a restart, the node transfers the leadership of its other shards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_restart_transfers_leadership_of_idle_shards() {
    let cluster = stable_cluster().await;
    let api = cluster.api(0);
    let seller = api.guest("seller", Role::Seller).await.unwrap();
    let selling = api.with_token(&seller.token);
    let hot = placement::shard_of("soon", SHARDS).0;
    let node = leader(&cluster, hot);
    let names = (0..200).map(|n| format!("calm-{n}"));
    let mut shards = names.map(|name| (placement::shard_of(&name, SHARDS).0, name));
    let (idle, name) = shards
        .find(|(shard, _)| *shard != hot && leader(&cluster, *shard) == node)
        .unwrap();
    for (id, duration_ms) in [(name.as_str(), 600_000), ("soon", 29_000)] {
        selling.create(&auction(id, duration_ms)).await.unwrap();
        selling.start(id).await.unwrap();
    }
    let roll = |timeout_s: u64| format!("rolling-restart --timeout {timeout_s} --nodes {node} --command true");
    let (code, _, err) = admin(&cluster, 0, &roll(1));
    assert!(code == 1 && err.contains("refused [closes_soon]"), "{err}");
    assert!(
        err.contains(&format!("node {node}: transferred leadership of shard {idle} to node")),
        "{err}"
    );
    assert_eq!(leader(&cluster, hot), node, "the closing shard must keep its leader");
    assert_ne!(leader(&cluster, idle), node);

    selling.cancel("soon", "enough").await.unwrap();
    let (code, _, err) = admin(&cluster, 0, &roll(restart_timeout_s()));
    assert_eq!(code, 0, "{err}");
    assert_ne!(leader(&cluster, idle), node, "leadership must stay transferred");
    cluster.assert_no_panic();
}

/// A restarted node holds a stale cluster map. It must still report the latest map, or flag its response as stale.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_node_reports_the_latest_cluster_map() {
    let mut cluster = Cluster::start("").await;
    for round in 0..2 {
        cluster.kill(&[2]);
        let hours = format!("shard exclude 1 2 --hours {}", round + 1);
        let (code, _, err) = admin(&cluster, 0, &hours);
        assert_eq!(code, 0, "{err}");
        let wanted = json(&cluster, "status")["version"].as_u64().unwrap();
        let grpc = cluster.nodes[2].grpc.clone();
        // Poll from before the node listens, to catch its very first response.
        let polling = tokio::task::spawn_blocking(move || {
            let deadline = std::time::Instant::now() + crate::common::TIMEOUT;
            loop {
                let output = Command::new(env!("CARGO_BIN_EXE_rushroom"))
                    .args(["admin", "--node", &grpc, "--json", "ops", "list"])
                    .output()
                    .unwrap();
                if output.status.success() || std::time::Instant::now() > deadline {
                    return output.stdout;
                }
            }
        });
        cluster.start_all().await;
        let message: Value = serde_json::from_slice(&polling.await.unwrap()).unwrap();
        let newest = message["version"].as_u64().unwrap() >= wanted;
        assert!(newest || message["may_be_old"] == true, "{wanted}: {message}");
        assert!(newest, "a quorum is reachable, so the map must be current: {message}");
    }
    cluster.assert_no_panic();
}

/// A node that restarts at a new address is found by admin commands and by the shards that need it for a quorum.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_reachable_after_an_address_change() {
    let mut cluster = Cluster::start("").await;
    cluster.kill(&[1]);
    cluster.relocate(1);
    cluster.start_all().await;
    let poller = Poller::every_ms(100);
    while json(&cluster, "status")["nodes"][1]["http"] != cluster.nodes[1].http {
        retry!(poller, "{}", cluster.logs()).await;
    }
    let moved = format!("node 2 is at {} now", cluster.nodes[1].grpc);
    assert!(audit_log(&cluster).contains(&moved), "{moved}");

    cluster.kill(&[2]);
    let api = cluster.api(0);
    let seller = api.guest("seller", Role::Seller).await.unwrap();
    let selling = api.with_token(&seller.token);
    for n in 0..SHARDS {
        let id = format!("found-{n}");
        selling.create(&auction(&id, 600_000)).await.unwrap();
    }
    cluster.assert_no_panic();
}
