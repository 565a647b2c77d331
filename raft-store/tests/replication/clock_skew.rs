//! Clock skew on three real hosts. Peers detect a faulty clock, and its node gives up leadership until the clock
//! recovers.

use crate::common::{TestCluster, bid, command, definition, id, open_auction};
use auction::{Action, Phase};
use placement::{NodeId, ShardId};
use raft_store::{
    HealthProblem, RaftOptions, ReadConsistency,
    clock::{
        self, NodeTime, skew,
        source::{self, TimeSource},
    },
};
use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use testkit::timing;

/// A time source whose rate and offset can be changed at runtime.
#[derive(Debug)]
struct FaultyClock {
    real: source::NodeTime,
    /// The real time and own time of the last change (µs), and the rate since then (ppm of real time).
    run: Mutex<(u64, u64, u64)>,
    wall_ahead_us: AtomicU64,
}

const NOMINAL_RATE_PPM: u64 = 1_000_000;

impl FaultyClock {
    fn new() -> Arc<FaultyClock> {
        Arc::new(FaultyClock {
            real: NodeTime::default(),
            // Start high, so that backward steps do not underflow.
            run: Mutex::new((0, 100_000_000, NOMINAL_RATE_PPM)),
            wall_ahead_us: AtomicU64::new(0),
        })
    }

    /// Steps the monotonic clock by `step_us` and sets its rate.
    fn set(&self, rate_ppm: u64, step_us: i64) {
        let now = self.mono_us();
        *self.run.lock().unwrap() = (self.real.mono_us(), now.checked_add_signed(step_us).unwrap(), rate_ppm);
    }
}

impl TimeSource for FaultyClock {
    fn mono_us(&self) -> u64 {
        let (since, own, ppm) = *self.run.lock().unwrap();
        own + (self.real.mono_us() - since) * ppm / 1_000_000
    }

    fn wall_us(&self) -> u64 {
        self.real.wall_us() + self.wall_ahead_us.load(Ordering::Relaxed)
    }
}

const FAULTY_NODE: u64 = 2;
const SHARDS: u32 = 6;

/// Starts three nodes. Node `FAULTY_NODE` uses `faulty_clock` as its time source.
async fn cluster(faulty_clock: &Arc<FaultyClock>) -> TestCluster {
    let raft = RaftOptions {
        leader_return_after: Duration::from_millis(200),
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(SHARDS, raft);
    cluster
        .times
        .insert(FAULTY_NODE, NodeTime::from_source(faulty_clock.clone()));
    // A short comparison window keeps the test fast.
    cluster.skew = skew::SkewOptions {
        window_ms: 2_000,
        slot_ms: 100,
        ..skew::SkewOptions::default()
    };
    cluster.start_all().await;
    cluster
        .wait_until("the faulty node leads", |c| !led_by(c, FAULTY_NODE).is_empty())
        .await;
    cluster
}

fn led_by(cluster: &TestCluster, node: u64) -> BTreeSet<ShardId> {
    let all = (0..=SHARDS).map(ShardId);
    all.filter(|shard| cluster.leader_of(*shard) == Some(node)).collect()
}

fn reasons(cluster: &TestCluster, node: u64) -> Vec<HealthProblem> {
    let clock = cluster.running[&node].host.clock_status();
    clock.problems.iter().map(|(reason, _)| *reason).collect()
}

/// Transfers a shard's leadership to `node`.
pub(crate) async fn transfer_leadership(cluster: &TestCluster, shard: ShardId, node: u64) {
    while cluster.leader_of(shard) != Some(node) {
        if let Some(leader) = cluster.leader_of(shard) {
            let host = &cluster.running[&leader].host;
            // The transfer is refused while the target lags or is considered degraded, so retry.
            let _ = host
                .transfer_leadership(shard, NodeId(leader), Some(NodeId(node)))
                .await;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn all_led(cluster: &TestCluster) -> bool {
    (0..=SHARDS).all(|shard| cluster.leader_of(ShardId(shard)).is_some())
}

/// Waits until both peers measure the faulty node's drift to within 20%. Like `rushroom_clock_rate_ppm`, the drift is
/// relative to the faster clock. It takes a full comparison window to converge.
async fn measured(cluster: &TestCluster, rate_ppm: u64, name: &str) {
    let right = NOMINAL_RATE_PPM as i64;
    let expect = (rate_ppm as i64 - right) * right / rate_ppm.max(NOMINAL_RATE_PPM) as i64;
    let close = |c: &TestCluster, node: u64| {
        let seen = c.running[&node]
            .host
            .clock_status()
            .rates_ppm
            .get(&NodeId(FAULTY_NODE))
            .copied();
        seen.is_some_and(|seen| (seen - expect).abs() * 5 <= expect.abs())
    };
    let what = format!("its peers measure about {expect} ppm ({name})");
    cluster.wait_until(&what, |c| close(c, 1) && close(c, 3)).await;
}

const RATE_OR_STEP: &[HealthProblem] = &[HealthProblem::ClockRate, HealthProblem::ClockStep];
const STEP: &[HealthProblem] = &[HealthProblem::ClockStep];
/// Each fault's name, rate in ppm and step in µs, and the problems that the node may report for it.
const CLOCK_FAULTS: [(&str, u64, i64, &[HealthProblem]); 5] = [
    ("ten per cent fast", 1_100_000, 0, RATE_OR_STEP),
    ("two seconds ahead", NOMINAL_RATE_PPM, 2_000_000, STEP),
    ("ten per cent slow", 900_000, 0, RATE_OR_STEP),
    ("two seconds back", NOMINAL_RATE_PPM, -2_000_000, STEP),
    ("standing still", 0, 0, RATE_OR_STEP),
];

/// For each fault of the monotonic clock, skew detection marks the node degraded, its leaderships move away and bids
/// continue. It may lead again after one comparison window with a correct clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_skewed_clock_leads_nothing_until_it_recovers() {
    let faulty_clock = FaultyClock::new();
    let cluster = cluster(&faulty_clock).await;
    let (shard, auction) = open_auction(&cluster, "lamp", 3_600_000).await;
    let mut n = 0;
    for (name, rate, step, found) in CLOCK_FAULTS {
        transfer_leadership(&cluster, shard, FAULTY_NODE).await;
        faulty_clock.set(rate, step);
        cluster
            .wait_until(&format!("the node detects its own fault ({name})"), |c| {
                reasons(c, FAULTY_NODE).iter().any(|reason| found.contains(reason))
            })
            .await;
        cluster
            .wait_until(&format!("other nodes lead ({name})"), |c| {
                led_by(c, FAULTY_NODE).is_empty() && all_led(c)
            })
            .await;
        for healthy in [1, 3] {
            assert_eq!(
                reasons(&cluster, healthy),
                [],
                "node {healthy}, while node {FAULTY_NODE} is {name}"
            );
        }
        let detects =
            |c: &TestCluster, node: u64| c.running[&node].host.clock_status().faulty_peers == [NodeId(FAULTY_NODE)];
        cluster
            .wait_until(&format!("its peers detect the fault ({name})"), |c| {
                [1, 3].iter().all(|node| detects(c, *node))
            })
            .await;
        // A step has no defined rate: the apparent drift depends on when it happened.
        if rate != NOMINAL_RATE_PPM {
            measured(&cluster, rate, name).await;
        }
        n += 1;
        assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
        // On a loaded machine the node may still win an election, because votes ignore node health
        // (docs/design/replication.md). It then transfers that leadership too.
        let what = format!("it keeps no leadership ({name})");
        cluster.wait_until(&what, |c| led_by(c, FAULTY_NODE).is_empty()).await;
        faulty_clock.set(NOMINAL_RATE_PPM, 0);
        cluster
            .wait_until(&format!("it is healthy again ({name})"), |c| {
                reasons(c, FAULTY_NODE).is_empty() && c.running[&1].host.clock_status().faulty_peers.is_empty()
            })
            .await;
    }
    n += 1;
    assert_eq!(bid(&cluster, shard, &auction, n).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
}

/// A leader whose shard clock stalls most of the time transfers the shard, although its node is healthy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_with_frequent_clock_stalls_transfers_the_shard() {
    let mut cluster = TestCluster::new(SHARDS, RaftOptions::default());
    // The clock can run for only a fifth of each interval between tick entries.
    let stands = clock::ClockOptions {
        max_lead_ms: 20,
        stall_window_ms: 1_000,
        ..clock::ClockOptions::default()
    };
    cluster.clocks.insert(FAULTY_NODE, stands);
    cluster.start_all().await;
    // Pick a shard that prefers this node, so that nothing but the stalls can move its leadership.
    let map = cluster.map();
    let mut shards = (1..=SHARDS).map(ShardId);
    let shard = shards.find(|shard| map.preferred_leader(*shard) == Some(NodeId(FAULTY_NODE)));
    let shard = shard.unwrap();
    let name = name_in(shard);
    let (opened, auction) = open_auction(&cluster, &name, 3_600_000).await;
    assert_eq!(opened, shard);
    transfer_leadership(&cluster, shard, FAULTY_NODE).await;
    cluster
        .wait_until("another node leads", |c| {
            !matches!(c.leader_of(shard), None | Some(FAULTY_NODE))
        })
        .await;
    assert_eq!(reasons(&cluster, FAULTY_NODE), [], "the node itself is healthy");
    assert_eq!(bid(&cluster, shard, &auction, 1).await.outcome, Ok(()));
    cluster.wait_for_agreement(shard).await;
}

/// An auction id that maps to `shard`.
fn name_in(shard: ShardId) -> String {
    let mut names = (0..1_000).map(|k| format!("lamp-{k}"));
    names.find(|name| placement::shard_of(name, SHARDS) == shard).unwrap()
}

/// The leader's wall clock is an hour ahead. The auction still starts by cluster time, and the node detects its error
/// and gives up leadership.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_start_follows_cluster_time() {
    let faulty_clock = FaultyClock::new();
    let cluster = cluster(&faulty_clock).await;
    let shard = *led_by(&cluster, FAULTY_NODE)
        .iter()
        .find(|s| **s != ShardId(0))
        .expect("it leads a shard");
    let auction = id(&name_in(shard));
    let create = Action::Create(Box::new(definition(3_600_000)));
    let created = cluster.submit(shard, command(&auction, "seller", "c", create)).await;
    assert_eq!(created.outcome, Ok(()));
    faulty_clock.wall_ahead_us.store(3_600_000_000, Ordering::Relaxed);
    let wall = |faulty_clock: &FaultyClock| faulty_clock.real.wall_us() / 1_000;
    let start_wall_ms = wall(&faulty_clock) + timing::window_ms(3_000);
    let schedule = command(&auction, "seller", "s", Action::Schedule { start_wall_ms });
    assert_eq!(cluster.submit(shard, schedule).await.outcome, Ok(()));
    cluster
        .wait_until("the node knows that its wall clock is wrong", |c| {
            reasons(c, FAULTY_NODE) == [HealthProblem::WallTime]
        })
        .await;
    cluster
        .wait_until("other nodes lead", |c| led_by(c, FAULTY_NODE).is_empty() && all_led(c))
        .await;
    for node in 1..=3 {
        let clock = cluster.running[&node].host.clock_status();
        let off = clock.wall.ms.abs_diff(wall(&faulty_clock));
        assert!(
            off <= clock.wall.error_ms + timing::limit(Duration::from_millis(50)).as_millis() as u64,
            "node {node} measures an offset of {off} ms; {clock:?}"
        );
        assert_eq!(clock.wall_offset_ms > 3_590_000, node == FAULTY_NODE, "{clock:?}");
    }
    let live = |c: &TestCluster| {
        let host = &c.running[&1].host;
        let view = futures_util::FutureExt::now_or_never(host.read(shard, &auction, ReadConsistency::AtLeast(0)));
        view.is_some_and(|view| view.unwrap().phase == Phase::Live)
    };
    assert!(
        !live(&cluster) || wall(&faulty_clock) >= start_wall_ms,
        "it started early"
    );
    cluster.wait_until("the auction starts", live).await;
    assert!(wall(&faulty_clock) >= start_wall_ms, "it started early");
}
