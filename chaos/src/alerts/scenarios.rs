//! The alert scenarios. Each injects a fault, waits for its alerts to fire, repairs it and waits for them to resolve.
//!
//! Each scenario leaves the cluster healthy, so any can run alone (`--only`). The rolling upgrade is last, because it
//! cannot be undone.

use super::{
    AlertTest, NODE_TIMEOUT, admin, backup, ensure_success,
    faults::{PartitionProxy, SmallDisk},
    load, overload, storage,
};
use anyhow::{Context as _, Result, ensure};
use harness::cluster;
use std::{
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// Time for a media job to use up its five attempts and their backoff.
const MEDIA_JOB_TIMEOUT: Duration = Duration::from_secs(120);
/// More concurrent non-WebSocket connections than an edge accepts.
const CONNECTIONS: usize = 4_400;

/// The scenarios in running order.
#[rustfmt::skip]
const SCENARIOS: &[&str] = &[
    "node-crash", "quorum-loss", "partition", "no-targets", "diverged", "leader-churn", "replica-lag", "wal-corruption",
    "cold-corruption", "clock-stall", "slow-fsync", "late-close", "stalled-fsync", "full-disk", "connection-limit",
    "failed-media-job", "expiring-certificate", "stuck-move", "backup", "overload", "rolling-upgrade",
];

/// Runs the selected scenarios and returns their failures.
pub(super) async fn run_all(
    test: &mut AlertTest,
    proxy: &PartitionProxy,
    disk: &SmallDisk,
    only: &[String],
) -> Result<Vec<String>> {
    for name in only {
        ensure!(
            SCENARIOS.contains(&name.as_str()),
            "unknown scenario {name}; choose from: {}",
            SCENARIOS.join(", ")
        );
    }
    let mut failures = Vec::new();
    for name in SCENARIOS
        .iter()
        .filter(|name| only.is_empty() || only.iter().any(|selected| selected == *name))
    {
        tracing::info!(scenario = name, "starting");
        let result = match *name {
            "node-crash" => node_crash(test).await,
            "quorum-loss" => quorum_loss(test).await,
            "partition" => partition(test, proxy).await,
            "no-targets" => no_targets(test).await,
            "diverged" => diverged(test).await,
            "leader-churn" => leader_churn(test).await,
            "replica-lag" => replica_lag(test).await,
            "wal-corruption" => storage::wal_corruption(test).await,
            "cold-corruption" => storage::cold_corruption(test).await,
            "clock-stall" => clock_stall(test).await,
            "slow-fsync" => storage::slow_fsync(test).await,
            "late-close" => storage::late_close(test).await,
            "stalled-fsync" => storage::stalled_fsync(test).await,
            "full-disk" => full_disk_and_restart(test, proxy, disk).await,
            "connection-limit" => connection_limit(test).await,
            "overload" => overload::starved_node(test).await,
            "failed-media-job" => failed_media_job(test).await,
            "expiring-certificate" => expiring_certificate(test).await,
            "stuck-move" => stuck_move(test).await,
            "backup" => backup::full_store(test).await,
            _ => rolling_upgrade(test).await,
        };
        if let Err(error) = result {
            tracing::error!(scenario = name, "failed: {error:#}");
            failures.push(format!("{name}: {error:#}"));
            heal(test, proxy, disk).await?;
        }
    }
    Ok(failures)
}

/// Undoes all faults after a failed scenario.
async fn heal(test: &mut AlertTest, proxy: &PartitionProxy, disk: &SmallDisk) -> Result<()> {
    proxy.set(true);
    let _ = disk.clear();
    test.scrape_all()?;
    for id in 1..=3 {
        let _ = test.cluster.freeze(id, false);
        test.cluster.forget_ended(id)?;
        let _ = test.cluster.spawn(id);
    }
    // Start all nodes before waiting: a node is not ready without a quorum.
    for id in 1..=3 {
        test.cluster.ready(id, NODE_TIMEOUT).await?;
    }
    Ok(())
}

/// The node stops if its WAL runs out of space before the disk is cleared, and later scenarios need it.
async fn full_disk_and_restart(test: &mut AlertTest, proxy: &PartitionProxy, disk: &SmallDisk) -> Result<()> {
    storage::full_disk(test, disk).await?;
    heal(test, proxy, disk).await
}

async fn restart(test: &mut AlertTest, id: u64) -> Result<()> {
    test.cluster.spawn(id)?;
    test.cluster.ready(id, NODE_TIMEOUT).await
}

async fn node_crash(test: &mut AlertTest) -> Result<()> {
    test.start_timer();
    test.cluster.kill(3)?;
    test.expect_firing("SIGKILL of a node", &["RushroomNodeDown"]).await?;
    test.start_timer();
    restart(test, 3).await?;
    test.expect_resolved(&["RushroomNodeDown"]).await?;
    test.expect_firing("SIGKILL of a node, and its return", &["RushroomNodeCrashed"])
        .await?;
    test.cluster.stop(3, NODE_TIMEOUT).await?;
    test.start_timer();
    restart(test, 3).await?;
    test.expect_resolved(&["RushroomNodeCrashed"]).await
}

async fn quorum_loss(test: &mut AlertTest) -> Result<()> {
    let alerts = [
        "RushroomShardLeaderless",
        "RushroomNodeNotReady",
        "RushroomBidsUnanswered",
    ];
    let _bids = load::bids(&test.api, "majority", 8).await?;
    tokio::time::sleep(Duration::from_secs(2)).await;
    test.start_timer();
    test.cluster.kill(2)?;
    test.cluster.kill(3)?;
    test.expect_firing("SIGKILL of two nodes under bids", &alerts).await?;
    test.start_timer();
    test.cluster.spawn(2)?;
    let waiting = ["RushroomReplicasWaiting"];
    test.expect_firing("a restart while another node is down", &waiting)
        .await?;
    test.start_timer();
    restart(test, 3).await?;
    test.cluster.ready(2, NODE_TIMEOUT).await?;
    test.expect_resolved(&waiting).await?;
    test.expect_resolved(&alerts).await
}

async fn partition(test: &mut AlertTest, proxy: &PartitionProxy) -> Result<()> {
    test.start_timer();
    proxy.set(false);
    test.expect_firing("a one-way partition of a node", &["RushroomNodeCutOff"])
        .await?;
    test.start_timer();
    proxy.set(true);
    test.expect_resolved(&["RushroomNodeCutOff"]).await
}

async fn no_targets(test: &mut AlertTest) -> Result<()> {
    test.start_timer();
    test.prometheus.scrape(&[])?;
    test.expect_firing("no targets", &["RushroomNotWatched"]).await?;
    test.start_timer();
    test.scrape_all()?;
    test.expect_resolved(&["RushroomNotWatched"]).await
}

/// Real divergence needs a bug, so this writes the exit marker that a diverged process leaves. The rest is real.
async fn diverged(test: &mut AlertTest) -> Result<()> {
    test.cluster.stop(3, NODE_TIMEOUT).await?;
    std::fs::write(test.dir.join("node3/data/life"), "diverged\n")?;
    test.start_timer();
    restart(test, 3).await?;
    test.expect_firing(
        "forged: the exit marker of a diverged process",
        &["RushroomDivergence/state"],
    )
    .await?;
    test.cluster.stop(3, NODE_TIMEOUT).await?;
    test.start_timer();
    restart(test, 3).await?;
    test.expect_resolved(&["RushroomDivergence/state"]).await
}

async fn leader_churn(test: &mut AlertTest) -> Result<()> {
    test.start_timer();
    let until = Instant::now() + Duration::from_secs(60);
    let mut to = 1;
    while !test.prometheus.is_firing("RushroomLeadersChange").await? {
        ensure!(Instant::now() < until, "leadership transfers did not trigger the alert");
        to = to % 3 + 1;
        // A transfer to the current leader is rejected, and the next one succeeds.
        let _ = admin(test, &format!("shard transfer-leader 1 --to {to} --force alerts"))?;
    }
    test.expect_firing("repeated leadership transfers of a shard", &["RushroomLeadersChange"])
        .await?;
    test.start_timer();
    test.expect_resolved(&["RushroomLeadersChange"]).await
}

async fn replica_lag(test: &mut AlertTest) -> Result<()> {
    let _bids = load::bids(&test.api, "lag", 24).await?;
    test.start_timer();
    test.cluster.freeze(3, true)?;
    test.expect_firing("SIGSTOP of a node under bids", &["RushroomReplicaLags"])
        .await?;
    test.start_timer();
    test.cluster.freeze(3, false)?;
    test.expect_resolved(&["RushroomReplicaLags"]).await
}

async fn clock_stall(test: &mut AlertTest) -> Result<()> {
    let _bids = load::bids(&test.api, "frozen", 8).await?;
    test.start_timer();
    let until = Instant::now() + Duration::from_secs(60);
    while !test.prometheus.is_firing("RushroomClock/stalled").await? {
        ensure!(Instant::now() < until, "clock stalls did not trigger the alert");
        for frozen in [true, false] {
            for id in 1..=3 {
                test.cluster.freeze(id, frozen)?;
            }
            tokio::time::sleep(Duration::from_millis(150)).await;
        }
    }
    test.expect_firing("SIGSTOP of all nodes, 150 ms of each 300", &["RushroomClock/stalled"])
        .await?;
    test.start_timer();
    test.expect_resolved(&["RushroomClock/stalled"]).await
}

async fn connection_limit(test: &mut AlertTest) -> Result<()> {
    let url = test.cluster.urls().into_iter().next().context("a node")?;
    let address = url.trim_start_matches("http://").to_owned();
    test.start_timer();
    let mut connections = Vec::with_capacity(CONNECTIONS);
    let until = Instant::now() + Duration::from_secs(60);
    while !test.prometheus.is_firing("RushroomEdgeFull").await? {
        ensure!(Instant::now() < until, "the connection limit did not trigger the alert");
        // The edge closes idle connections, so open new ones.
        connections.clear();
        for _ in 0..CONNECTIONS {
            connections.extend(tokio::net::TcpStream::connect(&address).await);
        }
    }
    test.expect_firing("4,400 connections at once", &["RushroomEdgeFull"])
        .await?;
    test.start_timer();
    drop(connections);
    test.expect_resolved(&["RushroomEdgeFull"]).await
}

/// Puts a file where an item's media directory belongs, so that storing an image fails.
async fn failed_media_job(test: &mut AlertTest) -> Result<()> {
    let items = test.dir.join("node1/data/items/items");
    std::fs::create_dir_all(&items)?;
    std::fs::write(items.join("no-folder"), "")?;
    let image = load::upload_image(&test.api, "no-folder").await?;
    let until = Instant::now() + MEDIA_JOB_TIMEOUT;
    while image.job_status().await? != "given_up" {
        ensure!(
            Instant::now() < until,
            "the media job did not fail although its image cannot be stored"
        );
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    test.start_timer();
    test.expect_firing("a file in place of an item's directory", &["RushroomWorkGivenUp"])
        .await?;
    std::fs::remove_file(items.join("no-folder"))?;
    test.start_timer();
    image.delete().await?;
    test.expect_resolved(&["RushroomWorkGivenUp"]).await
}

/// A child process that is killed on drop.
struct ChildGuard(Child);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn node_cli(test: &AlertTest, args: &str) -> Result<()> {
    let out = Command::new(test.cluster.binary())
        .args(["node"])
        .args(args.split_whitespace())
        .output()?;
    ensure_success(&out)
}

/// Runs a standalone node with a certificate valid for 5 days, then renews it for 90.
async fn expiring_certificate(test: &mut AlertTest) -> Result<()> {
    let node_dir = test.dir.join("papers");
    let _ = std::fs::remove_dir_all(&node_dir);
    std::fs::create_dir_all(&node_dir)?;
    let at = |name: &str| node_dir.join(name).display().to_string();
    node_cli(test, &format!("init-ca --out {}", at("ca")))?;
    node_cli(
        test,
        &format!("cert --ca {} --node 9 --days 5 --out {}", at("ca"), at("now")),
    )?;
    let (http, grpc) = (cluster::free_port()?, cluster::free_port()?);
    let text = format!(
        "[node]\nid = 9\ndir = \"{}\"\n[http]\nlisten = \"127.0.0.1:{http}\"\n[grpc]\nlisten = \"127.0.0.1:{grpc}\"\n[cluster]\nshards = 1\n\
         [tls]\nca = \"{}\"\ncert = \"{}\"\nkey = \"{}\"\nreload_interval_ms = 500\n",
        at("data"),
        at("ca/ca.crt"),
        at("now/node-9.crt"),
        at("now/node-9.key"),
    );
    std::fs::write(node_dir.join("node.toml"), text)?;
    let _node = start_node(test, &node_dir)?;
    let mut targets = test.cluster.urls();
    targets.push(format!("http://127.0.0.1:{http}"));
    test.start_timer();
    test.prometheus.scrape(&targets)?;
    test.expect_firing("a certificate for five days", &["RushroomCertExpires"])
        .await?;
    test.start_timer();
    node_cli(
        test,
        &format!("cert --ca {} --node 9 --days 90 --out {}", at("ca"), at("new")),
    )?;
    for file in ["node-9.key", "node-9.crt"] {
        std::fs::rename(node_dir.join("new").join(file), node_dir.join("now").join(file))?;
    }
    test.expect_resolved(&["RushroomCertExpires"]).await?;
    failed_handshakes(test, grpc).await?;
    test.scrape_all()
}

/// Connects repeatedly to a node's TLS port in plaintext.
async fn failed_handshakes(test: &mut AlertTest, port: u16) -> Result<()> {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    test.start_timer();
    let until = Instant::now() + Duration::from_secs(60);
    while !test.prometheus.is_firing("RushroomTlsFails").await? {
        ensure!(Instant::now() < until, "failed handshakes did not trigger the alert");
        for _ in 0..8 {
            let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
            stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await?;
            // The node closes or resets the connection.
            let _ = stream.read(&mut [0; 64]).await;
        }
    }
    test.expect_firing("repeated plaintext connections to a TLS port", &["RushroomTlsFails"])
        .await?;
    test.start_timer();
    test.expect_resolved(&["RushroomTlsFails"]).await
}

fn start_node(test: &AlertTest, node_dir: &std::path::Path) -> Result<ChildGuard> {
    let log = std::fs::File::create(node_dir.join("node.log"))?;
    let child = Command::new(test.cluster.binary())
        .args(["node", "--config"])
        .arg(node_dir.join("node.toml"))
        .args(["--die-with", &std::process::id().to_string()])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()?;
    Ok(ChildGuard(child))
}

/// Adds a fourth node and pauses it while replicas move to it.
async fn stuck_move(test: &mut AlertTest) -> Result<()> {
    let node_dir = test.dir.join("node4");
    let _ = std::fs::remove_dir_all(&node_dir);
    std::fs::create_dir_all(&node_dir)?;
    let (settings, _) = test.cluster.files(1)?;
    let template: toml::Table = toml::from_str(&std::fs::read_to_string(settings)?)?;
    let secret = template["cluster"]["secret"].as_str().context("a secret")?.to_owned();
    let (http, grpc) = (cluster::free_port()?, cluster::free_port()?);
    let text = format!(
        "[node]\nid = 4\nzone = \"d\"\nregion = \"tokyo\"\ndir = \"{}\"\n[http]\nlisten = \"127.0.0.1:{http}\"\n\
         [grpc]\nlisten = \"127.0.0.1:{grpc}\"\n[cluster]\nsecret = \"{secret}\"\njoin = \"{}\"\n[log]\nsegment_bytes = 1048576\n",
        node_dir.join("data").display(),
        test.cluster.grpc(1)?
    );
    std::fs::write(node_dir.join("node.toml"), text)?;
    let node = start_node(test, &node_dir)?;
    let pid = rustix::process::Pid::from_raw(i32::try_from(node.0.id())?).context("a pid")?;
    let until = Instant::now() + NODE_TIMEOUT;
    loop {
        let now: serde_json::Value = serde_json::from_slice(&admin(test, "--json status")?.stdout)?;
        if now["moves"].as_array().is_some_and(|moves| !moves.is_empty()) {
            break;
        }
        ensure!(Instant::now() < until, "nothing moved to the new node: {now:#}");
    }
    test.start_timer();
    rustix::process::kill_process(pid, rustix::process::Signal::STOP)?;
    test.expect_firing("SIGSTOP of a node that replicas move to", &["RushroomMoveStuck"])
        .await?;
    test.start_timer();
    rustix::process::kill_process(pid, rustix::process::Signal::CONT)?;
    test.expect_resolved(&["RushroomMoveStuck"]).await?;
    // Remove it again, because the rolling upgrade expects three nodes.
    ensure_success(&admin(test, "node decommission 4 --wait --timeout 150")?)?;
    drop(node);
    Ok(())
}

/// Upgrades the nodes to `RUSHROOM_NEXT_BIN`, then raises the cluster version.
async fn rolling_upgrade(test: &mut AlertTest) -> Result<()> {
    let next = std::env::var_os("RUSHROOM_NEXT_BIN")
        .context("RUSHROOM_NEXT_BIN must name the `rushroom` binary to upgrade to")?;
    test.cluster.use_binary(next.as_ref());
    for id in 1..=3 {
        test.cluster.stop(id, NODE_TIMEOUT).await?;
        test.start_timer();
        restart(test, id).await?;
        if id == 2 {
            test.expect_firing("two builds side by side", &["RushroomVersionsMixed"])
                .await?;
        }
    }
    test.expect_resolved(&["RushroomVersionsMixed"]).await?;
    test.expect_firing("an upgrade without `cluster upgrade`", &["RushroomUpgradeOpen"])
        .await?;
    test.start_timer();
    ensure_success(&admin(test, "cluster upgrade --to 10")?)?;
    test.expect_resolved(&["RushroomUpgradeOpen"]).await
}
