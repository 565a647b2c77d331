//! Scenario: a node forgets acknowledged bids, or another process takes its place, while a second node lags.
//!
//! ```text
//!   good     ---- bids ---- bids ----X              .---- returns
//!   victim   -------- image ---------X-- fault -----+---- must wait for it
//!   lagging  --X                         returns ---'
//! ```
//!
//! Consecutive seeds take the cases in turn. The seed also picks the victim, and whether the lagging node is killed or
//! partitioned.
//!
//! | check | property | guarantee |
//! |---|---|---|
//! | S13 | a replica whose committed entries are contradicted stops, and keeps them | G27 |
//! | S14 | the shard waits for the only intact copy, and every replica ends with every acknowledged bid | G28 |
//! | S15 | a node id has one process, and an address has one node | G28 |
//!
//! | Seed | Case |
//! |---|---|
//! | 1 | A rolled-back disk |
//! | 2 | The same, but the operator stops the wait: the returning node must stop and keep its entries |
//! | 3 | A clone of a running node, which must be refused |
//! | 4 | A clone of a frozen node, which takes its place: the original must stop when it resumes |
//! | 5 | A deposed leader, which was only partitioned, meets the rolled-back node |
//! | 6 | An empty disk |
//! | 7, 8 | After a clean stop, the last WAL sector is zeroed or gives EIO |
//! | 9 | A new node at a dead node's address |
//!
//! The simulator does not run the `node` crate, so it gives an empty disk to a node that reports corrupt data. The
//! chaos plans cover the real rebuild.

mod trio;

use super::script::SHARD;
use crate::{
    check::replicas,
    outcome::RunOutcome,
    world::node::{self, CORRUPT, DIVERGED_AT_OPEN},
};
use futures_util::FutureExt as _;
use placement::{ChangeRejection, MapChange, Node, NodeId, ReplicaId};
use raft_store::{ChangeError, Host, storage::SimulatedDisk};
use sha2::{Digest, Sha256};
use std::path::Path;
use trio::{SPARE, Trio};

type Case = fn(&mut Trio) -> Result<(), String>;

/// The cases that expose a mutant come first.
const CASES: [(&str, Case); 9] = [
    ("a rolled-back disk", roll_back),
    ("the override after a rollback", override_after_rollback),
    ("a clone of a running node", clone_running_node),
    ("a clone of a silent node", clone_silent_node),
    ("a deposed leader meets a rolled-back disk", meet_deposed_leader),
    ("an empty disk", wipe),
    ("a zeroed last WAL sector", |trio| {
        damage_wal(trio, SimulatedDisk::zero_last_wal_sector)
    }),
    ("EIO in the last WAL sector", |trio| {
        damage_wal(trio, SimulatedDisk::fail_last_wal_sector)
    }),
    ("a new node at a dead node's address", reuse_address),
];

const NEW_NODE: u64 = 9;
/// Time for the WAL's task to write its closing records.
const WAL_CLOSE_MS: u64 = 50;

/// Runs the scenario for one seed. Call it once per process, on a new thread, after `libc_shim::enable`.
pub(crate) fn run(seed: u64) -> RunOutcome {
    raft_store::testing::start_simulation();
    let (name, case) = CASES[seed.saturating_sub(1) as usize % CASES.len()];
    let mut trio = match Trio::start(seed) {
        Ok(trio) => trio,
        Err(reason) => return RunOutcome::of_scenario(0, Sha256::new(), String::new(), &[reason]),
    };
    let violation = case(&mut trio).err();
    let sim_ms = trio.script.cluster.now_ms;
    let bids = trio.accepted().count() as u64;
    let text = format!("{name}: {}; {bids} bids in {sim_ms} ms\n", trio.describe());
    RunOutcome {
        bids,
        faults: 3,
        ..RunOutcome::of_scenario(sim_ms, Sha256::new_with_prefix(&text), text, violation.as_slice())
    }
}

fn roll_back(trio: &mut Trio) -> Result<(), String> {
    let image = trio.fall_behind()?;
    trio.replace_disk(image)?;
    trio.expect_wait(trio.victim)?;
    trio.return_good_node()
}

fn wipe(trio: &mut Trio) -> Result<(), String> {
    trio.fall_behind()?;
    let empty = trio.empty_disk();
    trio.replace_disk(empty)?;
    trio.expect_no_commit()?;
    trio.return_good_node()
}

/// The victim forgets the vote that deposed the leader, which has never restarted and can still send it entries.
fn meet_deposed_leader(trio: &mut Trio) -> Result<(), String> {
    std::mem::swap(&mut trio.good, &mut trio.lagging);
    trio.lags_by_partition = true;
    let image = trio.disk(trio.victim).image();
    trio.fall_behind()?;
    trio.replace_disk(image)?;
    trio.expect_wait(trio.victim)?;
    trio.return_good_node()
}

fn damage_wal(trio: &mut Trio, damage: fn(&SimulatedDisk) -> bool) -> Result<(), String> {
    trio.fall_behind()?;
    let victim = trio.victim;
    let stop = trio
        .script
        .cluster
        .spawn(victim, |host| async move { host.shutdown().await });
    let stop = stop.ok_or("S5: the victim is down")?;
    trio.script.run_until("a clean stop", |_| stop.is_finished())?;
    trio.script.run_for(WAL_CLOSE_MS)?;
    let disk = trio.disk(victim).image();
    if !damage(&disk) {
        return Err("S1: the victim has no WAL".into());
    }
    trio.replace_disk(disk)?;
    trio.script.cluster.machines[victim].may_exit = true;
    trio.expect_no_commit()?;
    // A sector that held only the closing tally loses nothing, and the host then opens.
    if trio.script.cluster.machines[victim].exited.is_some() {
        trio.expect_exit("S5", victim, &[CORRUPT])?;
        // Stands in for the `node` crate, which sets corrupt data aside.
        let empty = trio.empty_disk();
        trio.boot_from(victim, empty)?;
    }
    trio.script.cluster.machines[victim].may_exit = false;
    trio.return_good_node()
}

/// The operator gives up the good node's bids. Its disk is then their last copy.
fn override_after_rollback(trio: &mut Trio) -> Result<(), String> {
    let good = trio.good;
    let image = trio.fall_behind()?;
    // The commit index is written lazily, with the next tick entry.
    trio.script.run_for(500)?;
    let original = trio.event_hashes(good);
    let log_end = trio.log_status(good).ok_or("S5: the leader is down")?.applied;
    trio.replace_disk(image)?;
    trio.expect_wait(trio.victim)?;
    trio.script.decided.clear();
    trio.script.run_until("a leader after the override", |script| {
        // A shard's replica opens only once the meta replica has a map, so one call may not reach them all.
        script
            .cluster
            .query_hosts(|_, host| host.stop_waiting_for(&[NodeId(good as u64 + 1)]));
        !script.decided.is_empty()
    })?;
    trio.commit_bids()?;

    trio.power_on(good)?;
    trio.expect_exit("S13", good, &["[diverged]"])?;
    trio.boot(good)?;
    trio.expect_exit("S13", good, &[DIVERGED_AT_OPEN])?;
    trio.commit_bids()?;
    replicas::compare(&mut trio.script.cluster)?;
    trio.check_no_bid_lost()?;

    // Without its marker and its peers, the node shows what its files hold.
    trio.script.cluster.kill(trio.victim, false);
    trio.script.cluster.kill(trio.lagging, false);
    let files = trio
        .disk(good)
        .image_without(&Path::new(node::DATA_DIR).join("diverged"));
    trio.boot_from(good, files.map_err(|error| format!("S13: the marker: {error}"))?)?;
    let has_log = |host: &Host| {
        host.status()
            .iter()
            .any(|it| it.shard == SHARD && it.last_log >= log_end)
    };
    let opened = trio.script.run_until("the diverged replica's log", |script| {
        script.query(good, has_log) == Some(true)
    });
    opened.map_err(|reason| format!("S13: {reason}"))?;
    if trio.event_hashes(good) != original {
        return Err(format!(
            "S13: the diverged replica has not kept its {} events",
            original.len()
        ));
    }
    Ok(())
}

fn clone_running_node(trio: &mut Trio) -> Result<(), String> {
    let image = trio.fall_behind()?;
    trio.boot_from(SPARE, image)?;
    trio.expect_exit("S15", SPARE, &["[duplicate_node]"])?;
    // The lagging node is away, so these bids need the original.
    trio.commit_bids()?;
    trio.script.cluster.kill(trio.good, true);
    trio.return_lagging_node()?;
    trio.script.run_for(1_000)?;
    trio.return_good_node()
}

/// The clone takes the place of a frozen machine, which resumes later.
fn clone_silent_node(trio: &mut Trio) -> Result<(), String> {
    let image = trio.fall_behind()?;
    trio.script.cluster.machines[trio.victim].frozen = true;
    trio.script.cluster.kill(trio.good, true);
    trio.return_lagging_node()?;
    // Time for the failure detector to give up on the original.
    trio.expect_no_commit()?;
    trio.boot_from(SPARE, image)?;
    trio.expect_wait(SPARE)?;
    trio.power_on(trio.good)?;
    trio.script.run_until("the clone to be ready", |script| {
        script.query(SPARE, Host::ready) == Some(true)
    })?;
    trio.script.cluster.machines[trio.victim].frozen = false;
    // A peer that has restarted since cannot tell which process came first.
    trio.expect_exit("S15", trio.victim, &["[superseded]", "[duplicate_node]"])?;
    trio.check_recovery()
}

/// The new node must not pass for the good node, whose response the rolled-back victim awaits.
fn reuse_address(trio: &mut Trio) -> Result<(), String> {
    let good = trio.good;
    let image = trio.fall_behind()?;
    expect_join_refused(trio)?;
    trio.replace_disk(image)?;
    let original = trio.script.cluster.machines[good].spec.clone();
    let empty = trio.empty_disk();
    let spec = &mut trio.script.cluster.machines[good].spec;
    spec.node = NEW_NODE;
    spec.joined = Some(ReplicaId(1_000));
    spec.disk = empty;
    trio.power_on(good)?;
    trio.expect_wait(trio.victim)?;
    if trio
        .script
        .query(trio.victim, |host| host.is_peer_alive(NodeId(original.node)))
        != Some(false)
    {
        return Err("S15: a new node at its address makes a dead node look alive".into());
    }
    trio.script.cluster.kill(good, true);
    trio.script.cluster.machines[good].spec = original;
    trio.return_good_node()
}

fn expect_join_refused(trio: &mut Trio) -> Result<(), String> {
    let join = MapChange::Join(Node {
        grpc: node::map_entry(trio.lagging as u64 + 1).grpc,
        ..node::map_entry(NEW_NODE)
    });
    let task = trio
        .script
        .cluster
        .spawn(trio.good, |host| async move { node::change_map(&host, join).await });
    let task = task.ok_or("S5: the leader is down")?;
    trio.script
        .run_until("the response to a join", |_| task.is_finished())?;
    match task.now_or_never() {
        Some(Ok(Err(ChangeError::Refused(ChangeRejection::AddressInUse(_))))) => Ok(()),
        other => Err(format!("S15: a join at a member's address returned {other:?}")),
    }
}
