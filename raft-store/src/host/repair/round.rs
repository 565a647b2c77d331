//! One attempt to repair a replica in place: its blocks and cold records from peers, and its snapshot from its state.

use super::peers::RepairPeer;
use crate::{
    group::Group,
    state::store::{LostBlocks, WriteReason},
    storage::run_blocking,
};
use block_tree::{Entry, UnreadableBlock};
use bytes::Bytes;
use proto::raft::v1 as pb;
use std::{io, sync::Arc, time::Duration};

/// How long a refill waits until this replica has applied what the peer had.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of a round. The replica is intact if it has neither repaired anything nor failed.
#[derive(Default)]
pub(super) struct RoundResult {
    pub(super) has_repaired: bool,
    /// Why something is still corrupt.
    pub(super) error: Option<io::Error>,
}

impl RoundResult {
    fn add(&mut self, repaired: io::Result<bool>) {
        match repaired {
            Ok(has_repaired) => self.has_repaired |= has_repaired,
            Err(error) => self.error = Some(error),
        }
    }
}

pub(super) async fn run(group: &Group, peers: &[RepairPeer]) -> RoundResult {
    let mut result = RoundResult::default();
    if group.replica.store.lacks_state {
        return result;
    }
    if group.replica.damage.take_search() {
        group.replica.store.blocks.suspect_all_packs();
        let cold = group.replica.cold.clone();
        result.add(
            run_blocking(move || {
                cold.scrub();
                Ok(false)
            })
            .await,
        );
    }
    result.add(repair_blocks(group, peers).await);
    let mut start = 0;
    while let Some(number) = next_corrupt_record(group, start).await {
        result.add(repair_cold_record(group, peers, number).await.map(|()| true));
        start = number + 1;
    }
    result.add(repair_snapshot(group).await);
    result
}

fn no_peer() -> io::Error {
    io::Error::other("no other replica is up")
}

async fn repair_blocks(group: &Group, peers: &[RepairPeer]) -> io::Result<bool> {
    let writer = group.replica.store.writer().await;
    let lost = Arc::new(run_blocking(move || writer.find_lost_blocks()).await?);
    let Some(first) = lost.blocks.first() else {
        return Ok(false);
    };
    if !group.replica.damage.is_reported() {
        let cause = format!("a block of its {} is corrupt", first.table.name);
        group
            .replica
            .report_damage(&io::Error::new(io::ErrorKind::InvalidData, cause));
    }
    // A stalled replica cannot apply a peer's recent changes, but the peer's tree may not have them yet.
    let variants: &[bool] = if group.is_stalled() { &[true, false] } else { &[false] };
    let mut peers = peers.to_vec();
    let mut result = Err(no_peer());
    for &merged_only in variants {
        for _ in 0..peers.len().max(1) {
            result = refill(group, lost.clone(), &peers, merged_only).await;
            if result.is_ok() {
                let count = lost.blocks.len();
                tracing::warn!(shard = group.shard.0, count, "replaced corrupt blocks; check the disk");
                return Ok(true);
            }
            let shift = peers.len().min(1);
            peers.rotate_left(shift);
        }
    }
    result.map(|()| true)
}

/// Replaces all lost blocks in one transaction. Each page comes from the first peer that can read it.
async fn refill(group: &Group, lost: Arc<LostBlocks>, peers: &[RepairPeer], merged_only: bool) -> io::Result<()> {
    let mut to_fetch: Vec<UnreadableBlock> = lost.blocks.clone();
    to_fetch.retain(|block| block.table.digest.is_some());
    if peers.is_empty() && !to_fetch.is_empty() {
        return Err(no_peer());
    }
    let writer = group.replica.store.writer().await;
    let mut refill = run_blocking(move || writer.begin_refill(lost)).await?;
    let mut peer_applied = 0;
    for block in &to_fetch {
        let mut after = block.after.clone();
        while after.as_ref() < Some(&block.block.summary.last_key) {
            let page = fetch_page(group, peers, block, after, merged_only).await?;
            peer_applied = peer_applied.max(page.applied);
            after = Some(page.last_key);
            let table = block.table;
            let entries = page.entries.into_iter();
            let entries: Vec<_> = entries
                .map(|pb::RangeEntry { key, value }| Entry { key, value })
                .collect();
            refill = run_blocking(move || refill.put(&table, &entries).map(|()| refill)).await?;
        }
    }
    if !group.is_stalled() {
        let mut applied = group.replica.applied.subscribe();
        // After a timeout, the entries are still right unless one of them has changed.
        let _ = tokio::time::timeout(CATCH_UP_TIMEOUT, applied.wait_for(|own| *own >= peer_applied)).await;
    }
    let replica = group.replica.clone();
    run_blocking(move || refill.commit(&replica.state, |copy| replica.note_snapshot(copy))).await
}

async fn fetch_page(
    group: &Group,
    peers: &[RepairPeer],
    block: &UnreadableBlock,
    after: Option<Bytes>,
    merged_only: bool,
) -> io::Result<pb::RangePage> {
    let mut result = Err(no_peer());
    for peer in peers {
        result = peer.read_range(group, block, after.clone(), merged_only).await;
        if result.is_ok() {
            break;
        }
    }
    result
}

async fn next_corrupt_record(group: &Group, start: u64) -> Option<u64> {
    let cold = group.replica.cold.clone();
    run_blocking(move || Ok(cold.next_corrupt(start))).await.ok()?
}

async fn repair_cold_record(group: &Group, peers: &[RepairPeer], number: u64) -> io::Result<()> {
    let mut result = Err(no_peer());
    let mut is_unwritable = false;
    for peer in peers {
        let copy = match peer.read_cold_record(group, number).await {
            Ok(copy) => copy,
            Err(error) => {
                result = Err(error);
                continue;
            }
        };
        let cold = group.replica.cold.clone();
        result = run_blocking(move || cold.overwrite(number, &copy)).await;
        match &result {
            Ok(()) => {
                tracing::warn!(
                    shard = group.shard.0,
                    number,
                    "replaced a corrupt cold record; check the disk"
                );
                return result;
            }
            Err(error) => is_unwritable |= error.kind() != io::ErrorKind::InvalidData,
        }
    }
    if is_unwritable {
        group.replica.damage.require_snapshot();
    }
    result
}

/// A running replica has everything that its snapshot file holds.
async fn repair_snapshot(group: &Group) -> io::Result<bool> {
    match group.verify_snapshot_file().await {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            group.replica.check_snapshot_space(group.log.bytes())?;
            group.replica.persist(WriteReason::Snapshot).await?;
            tracing::warn!(
                shard = group.shard.0,
                "replaced a corrupt snapshot file; check the disk"
            );
            Ok(true)
        }
        verified => verified.map(|()| false),
    }
}
