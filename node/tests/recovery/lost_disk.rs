//! Real nodes that restart on an empty or corrupt data directory, with their usual config.

mod bad_sector;

use crate::common::audit::{AUDITED_ACTIONS, take_audited_actions, wait_for_audit_entries};
use crate::common::{Cluster, Node, SHARDS, admin_json, auction, create_users, http, wait_for_readyz};
use client::{Api, Session};
use local_cluster::Signal;
use std::os::unix::fs::FileExt as _;
use std::process::{Command, Output};
use testkit::polling::{Poller, retry, wait_for, wait_until};

/// One live auction on each of three shards, and the bids that were acknowledged in each.
struct Bidding {
    auctions: Vec<String>,
    bidders: Vec<Session>,
    rounds: u64,
}

impl Bidding {
    async fn start(api: &Api) -> Bidding {
        let (seller, bidders) = create_users(api, 2).await;
        let on_shard = |shard| {
            let mut ids = (0..).map(|n| format!("lot-{n}"));
            ids.find(|id| placement::shard_of(id, SHARDS).0 == shard).unwrap()
        };
        let auctions: Vec<String> = (1..=3).map(on_shard).collect();
        let seller = api.with_token(&seller.token);
        for id in &auctions {
            seller.create(&auction(id, 3_600_000)).await.unwrap();
            seller.start(id).await.unwrap();
        }
        let mut bidding = Bidding {
            auctions,
            bidders,
            rounds: 0,
        };
        bidding.bid_on_all(api).await;
        bidding
    }

    fn price(&self) -> u64 {
        1_000 + 100 * self.rounds
    }

    async fn bid_on_all(&mut self, api: &Api) {
        self.rounds += 1;
        let bidder = api.with_token(&self.bidders[self.rounds as usize % 2].token);
        for id in &self.auctions {
            let verdict = bidder.bid(id, self.price(), &format!("bid-{}", self.rounds)).await;
            assert!(verdict.as_ref().is_ok_and(|verdict| verdict.ok), "{id}: {verdict:?}");
        }
    }

    async fn assert_no_bid_lost(&self, api: &Api) {
        for id in &self.auctions {
            let export = api.export(id, false).await.unwrap();
            for round in 1..=self.rounds {
                assert!(export.contains(&format!("\"bid-{round}\"")), "{id} lost bid {round}");
            }
        }
    }
}

fn wipe(node: &Node) {
    std::fs::remove_dir_all(node.home.join("data")).unwrap();
}

/// Waits until `/readyz` fails for this reason. It must not succeed before that.
async fn assert_stays_unready(node: &Node, reason: &str) {
    let poller = Poller::every_ms(50);
    loop {
        if let Ok(response) = http::get(format!("{}/readyz", node.http)).await {
            let (ready, body) = (response.status().is_success(), response.text().await.unwrap());
            assert!(!ready, "node {} serves without its data", node.id);
            if body.contains(reason) {
                return;
            }
        }
        retry!(poller, "node {} never reports {reason:?}", node.id).await;
    }
}

/// Waits until the node has taken over all its replicas, and nothing moves any more.
async fn wait_until_rebuilt(cluster: &mut Cluster) {
    cluster.start_all().await;
    let status = async || admin_json(&cluster.nodes[0], &["status"]);
    wait_for(status, |status| status["moves"].as_array().unwrap().is_empty()).await;
}

fn reset(node: &Node) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    command.args(["node", "reset", "--config"]).arg(&node.config_file);
    command.output().unwrap()
}

#[track_caller]
fn assert_fails_with(output: &Output, message: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains(message), "{stderr}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_initial_member_on_an_empty_disk_never_forms_a_quorum_with_a_lagging_peer() {
    let [wiped, lagging, complete] = [0, 1, 2];
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(wiped);
    let mut bidding = Bidding::start(&api).await;
    take_audited_actions(&cluster.nodes[wiped], "olga");
    let audited = wait_for_audit_entries(&cluster.nodes[wiped], "olga", AUDITED_ACTIONS).await;
    cluster.kill(&[lagging]);
    bidding.bid_on_all(&api).await;
    cluster.kill(&[wiped, complete]);
    wipe(&cluster.nodes[wiped]);

    // The node waits both when it reaches no peer and when it reaches only a minority.
    cluster.spawn(wiped);
    assert_stays_unready(&cluster.nodes[wiped], "").await;
    cluster.spawn(lagging);
    assert_stays_unready(&cluster.nodes[wiped], "waiting for a quorum to readmit this node").await;

    wait_until_rebuilt(&mut cluster).await;
    bidding.assert_no_bid_lost(&api).await;
    let rebuilt = wait_for_audit_entries(&cluster.nodes[wiped], "olga", AUDITED_ACTIONS).await;
    assert_eq!(rebuilt, audited);
    // The rebuilt node votes again, in the meta shard too.
    cluster.kill(&[complete]);
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    admin_json(&cluster.nodes[wiped], &["pause"]);

    // Its config still makes it an initial member, and a restart must not bring the first replica ids back.
    cluster.kill(&[wiped]);
    cluster.start_all().await;
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joined_node_on_an_empty_disk_is_rebuilt_under_its_id() {
    let mut cluster = Cluster::start("").await;
    cluster.join(4, "d").await;
    admin_json(&cluster.nodes[0], &["rebalance", "--wait"]);
    let api = cluster.api(0);
    let mut bidding = Bidding::start(&api).await;

    // A second machine with the same id is refused while the first runs.
    let mut duplicate = Command::new(env!("CARGO_BIN_EXE_rushroom"));
    duplicate.args(["node", "--config"]).arg(&cluster.nodes[3].config_file);
    let dir = format!("node.dir={}", cluster.nodes[3].home.join("duplicate").display());
    for setting in [&dir, "http.listen=127.0.0.1:0", "grpc.listen=127.0.0.1:0"] {
        duplicate.args(["--set", setting]);
    }
    duplicate.args(["--set", &format!("grpc.advertise={}", cluster.nodes[3].grpc)]);
    assert_fails_with(&duplicate.output().unwrap(), "[taken]");

    cluster.kill(&[3]);
    wipe(&cluster.nodes[3]);
    wait_until_rebuilt(&mut cluster).await;
    cluster.kill(&[1]);
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    cluster.assert_no_panic();
}

/// Flips a bit in the header of a stopped node's WAL, which makes all of it unusable.
fn corrupt_wal(node: &Node) {
    let segment = node.home.join("data/raft/wal/wal-0000000000000001.seg");
    let mut bytes = std::fs::read(&segment).unwrap();
    bytes[20] ^= 1;
    std::fs::write(&segment, bytes).unwrap();
}

/// The number of Raft directories that have been set aside under this prefix.
fn set_aside(node: &Node, prefix: &str) -> usize {
    let entries = std::fs::read_dir(node.home.join("data")).unwrap().flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
        .count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_corrupt_wal_is_rebuilt_without_a_command() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let mut bidding = Bidding::start(&api).await;
    admin_json(&cluster.nodes[0], &["pause"]);
    cluster.kill(&[2]);
    corrupt_wal(&cluster.nodes[2]);
    cluster.spawn(2);
    wait_for_readyz(&cluster.nodes[2], 503, "").await;
    bidding.bid_on_all(&api).await;
    assert_eq!(
        set_aside(&cluster.nodes[2], "raft.corrupt-"),
        1,
        "it is not rebuilt yet"
    );

    admin_json(&cluster.nodes[0], &["rebalance", "resume"]);
    wait_until_rebuilt(&mut cluster).await;
    wait_until("the corrupt data is deleted", async || {
        set_aside(&cluster.nodes[2], "raft.") == 0
    })
    .await;
    cluster.kill(&[1]);
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_nodes_keep_their_files_while_no_quorum_has_the_data() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let bidding = Bidding::start(&api).await;
    cluster.kill(&[0, 1, 2]);
    cluster.nodes[1..].iter().for_each(corrupt_wal);
    (0..3).for_each(|index| cluster.spawn(index));
    for node in &cluster.nodes[1..] {
        wait_until("it says why it waits", async || {
            node.read_log().contains("has no running quorum")
        })
        .await;
        assert_eq!(set_aside(node, "raft."), 0);
    }
    assert_fails_with(&reset(&cluster.nodes[1]), "stop the node first");
    cluster.nodes[1].signal(Signal::TERM).unwrap();
    let (status, log) = cluster.wait_for_exit(1).await;
    assert!(
        !status.success() && log.contains("the data directory is unchanged"),
        "{log}"
    );

    // Flipping the bit back gives the cluster its quorum, and the waiting node goes on.
    corrupt_wal(&cluster.nodes[1]);
    wait_until_rebuilt(&mut cluster).await;
    bidding.assert_no_bid_lost(&api).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_with_a_corrupt_wal_stops_and_keeps_its_files() {
    let mut cluster = Cluster::single_node("").await;
    cluster.kill(&[0]);
    corrupt_wal(&cluster.nodes[0]);
    cluster.spawn(0);
    let (status, log) = cluster.wait_for_exit(0).await;
    assert!(!status.success() && log.contains("restore a backup"), "{log}");
    assert_eq!(set_aside(&cluster.nodes[0], "raft."), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_a_corrupt_wal_is_rebuilt_after_a_reset() {
    let mut cluster = Cluster::start("").await;
    let api = cluster.api(0);
    let mut bidding = Bidding::start(&api).await;
    assert_fails_with(&reset(&cluster.nodes[2]), "stop the node first");
    cluster.kill(&[2]);
    corrupt_wal(&cluster.nodes[2]);
    let output = reset(&cluster.nodes[2]);
    assert!(output.status.success(), "{output:?}");
    wait_until_rebuilt(&mut cluster).await;
    cluster.kill(&[1]);
    bidding.bid_on_all(&api).await;
    bidding.assert_no_bid_lost(&api).await;
    assert_eq!(set_aside(&cluster.nodes[2], "raft.old-"), 1, "a reset deletes nothing");
}

/// Pages finished auctions out at once, and soon refers to them from a snapshot.
const EAGER_PAGING: [(&str, &str); 2] = [
    ("RUSHROOM_RAFT_COLD_AFTER_MS", "100"),
    ("RUSHROOM_RAFT_SNAPSHOT_AFTER_S", "1"),
];

/// Flips a bit in the record of a finished auction once it is paged out.
async fn corrupt_cold_auction(node: &Node, lot: &str) {
    let find_record = || {
        let files = std::fs::read_dir(node.home.join("data/raft/cold")).ok()?.flatten();
        let path = files
            .map(|file| file.path())
            .find(|path| path.extension() == Some("cold".as_ref()))?;
        let at = std::fs::read(&path)
            .ok()?
            .windows(lot.len())
            .position(|some| some == lot.as_bytes())?;
        Some((path, at as u64))
    };
    wait_until("the auction is cold", async || find_record().is_some()).await;
    let (path, at) = find_record().unwrap();
    let file = std::fs::File::options().write(true).open(&path).unwrap();
    file.write_all_at(&[lot.as_bytes()[0] ^ 1], at).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admin_status_reports_a_corrupt_only_replica() {
    const LOT: &str = "rotten-lot";
    let cluster = Cluster::single_node("[raft]\ncold_after_ms = 100\n").await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let seller = cluster.api(0).with_token(&seller.token);
    seller.create(&auction(LOT, 3_600_000)).await.unwrap();
    seller.start(LOT).await.unwrap();
    seller.cancel(LOT, "withdrawn").await.unwrap();
    corrupt_cold_auction(&cluster.nodes[0], LOT).await;
    wait_until("the export fails", async || seller.export(LOT, false).await.is_err()).await;
    let warnings = admin_json(&cluster.nodes[0], &["status"])["warnings"].to_string();
    assert!(warnings.contains("cannot read some of its data"), "{warnings}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_auction_that_is_corrupt_on_its_leader_is_exported_through_every_node() {
    const LOT: &str = "rotten-lot";
    let cluster = Cluster::start_with("", &EAGER_PAGING).await;
    let (seller, _) = create_users(&cluster.api(0), 0).await;
    let seller = cluster.api(0).with_token(&seller.token);
    let shard = seller.create(&auction(LOT, 3_600_000)).await.unwrap().shard;
    seller.start(LOT).await.unwrap();
    let events = seller.cancel(LOT, "withdrawn").await.unwrap().seq as usize;
    let export = async |index| {
        let text = cluster.api(index).pinned(index).export(LOT, false).await.unwrap();
        text.lines().skip(1).take(events).map(String::from).collect::<Vec<_>>()
    };
    let intact = export(0).await;

    let leader = || {
        let status = cluster.auction_shards().into_iter().find(|one| one["id"] == shard);
        status.unwrap()["leader"].as_u64()
    };
    wait_until("the shard has a leader", async || leader().is_some()).await;
    let id = leader().unwrap_or(1);
    let node = &cluster.nodes[id as usize - 1];
    corrupt_cold_auction(node, LOT).await;

    let poller = Poller::every_ms(200);
    while !node.read_log().contains("replaced a corrupt cold record") {
        // An export may not read a follower's copy, and the leadership can move at any time.
        if leader().is_some_and(|other| other != id) {
            admin_json(
                node,
                &["shard", "transfer-leader", &shard.to_string(), "--to", &id.to_string()],
            );
        }
        for index in 0..3 {
            assert_eq!(export(index).await, intact);
        }
        retry!(poller, "the corrupt record is not overwritten").await;
    }
    assert!(node.read_log().contains("[cold_damaged]"));
    cluster.assert_no_panic();
}

/// Three nodes that began as the first one, which is stopped.
async fn grown_cluster() -> (Cluster, Api, Bidding) {
    let mut cluster = Cluster::single_node("").await;
    cluster.join(2, "b").await;
    cluster.join(3, "c").await;
    admin_json(&cluster.nodes[0], &["rebalance", "--wait"]);
    let status = admin_json(&cluster.nodes[0], &["status"]).to_string();
    assert!(status.contains("node 1: cluster.join: is empty"), "{status}");
    let others = cluster.api(1).pinned(1);
    let bidding = Bidding::start(&others).await;
    cluster.kill(&[0]);
    (cluster, others, bidding)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_initial_member_rejoins_after_corruption_and_after_losing_its_disk() {
    let (mut cluster, others, mut bidding) = grown_cluster().await;
    corrupt_wal(&cluster.nodes[0]);
    wait_until_rebuilt(&mut cluster).await;

    cluster.kill(&[0]);
    wipe(&cluster.nodes[0]);
    cluster.spawn(0);
    bidding.bid_on_all(&others).await;
    wait_until("it has rejoined", async || {
        cluster.nodes[0].home.join("data/raft/joined").exists()
    })
    .await;
    wait_until_rebuilt(&mut cluster).await;
    cluster.kill(&[2]);
    bidding.bid_on_all(&others).await;
    bidding.assert_no_bid_lost(&cluster.api(0).pinned(0)).await;
    cluster.assert_no_panic();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_initial_member_keeps_its_own_data_until_it_is_told_to_join() {
    let (mut cluster, others, mut bidding) = grown_cluster().await;
    cluster.kill(&[1, 2]);
    wipe(&cluster.nodes[0]);
    cluster.spawn(0);
    wait_for_readyz(&cluster.nodes[0], 200, "").await;
    let alone = cluster.api(0).pinned(0);
    let own = Bidding::start(&alone).await;
    cluster.spawn(1);
    wait_for_readyz(&cluster.nodes[0], 503, "another cluster treats it as a member").await;
    // Node 2 has no quorum, so its edge tries node 1, where the other cluster has an auction with the same id.
    wait_for_readyz(&cluster.nodes[1], 503, "").await;
    let url = format!("{}/api/v1/auctions/{}", cluster.nodes[1].http, own.auctions[0]);
    let response = http::get(url).await.unwrap();
    assert_eq!(response.status(), 503, "{:?}", response.text().await);
    cluster.spawn(2);
    // A bid has one attempt here, and either node may lead its shard.
    for node in &cluster.nodes[1..] {
        wait_for_readyz(node, 200, "").await;
    }
    bidding.bid_on_all(&others).await;
    // The old cluster polls every node for this.
    admin_json(&cluster.nodes[1], &["cluster", "version"]);
    own.assert_no_bid_lost(&alone).await;
    assert_eq!(set_aside(&cluster.nodes[0], "raft."), 0);

    cluster.kill(&[0]);
    assert_fails_with(&reset(&cluster.nodes[0]), "set cluster.join");
    let join = format!("[cluster]\njoin = '{}'", cluster.nodes[1].grpc);
    cluster.edit_config(0, "[cluster]", &join);
    assert!(reset(&cluster.nodes[0]).status.success());
    wait_until_rebuilt(&mut cluster).await;
    cluster.kill(&[2]);
    bidding.bid_on_all(&others).await;
    bidding.assert_no_bid_lost(&others).await;
    cluster.assert_no_panic();
}
