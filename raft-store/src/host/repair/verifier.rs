//! The background verifier: one task per node that slowly reads every replica's snapshot, trees and cold records.
//!
//! A start reads little of them, and nothing else reads a follower's, so all copies of a block could decay unnoticed.
//! Each slice takes the replica's current trees, so a pass delays no merge or erasure. It bypasses the block cache, and
//! reports damage as any other read does. The schedule and the progress outlast a restart (`cursor`).

use super::cursor::VerifierCursor;
use crate::{
    group::Group,
    host::HostInner,
    metrics::{self, DamageKind},
    state::snapshot::TABLES,
    storage::{
        cold::{ColdStore, ColdTable},
        run_blocking,
    },
};
use block_tree::{BlockSource, EntryDigest, Table, Tree};
use bytes::Bytes;
use disk::AnyDisk;
use placement::ShardId;
use std::{
    io,
    ops::Range,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::sleep;

/// Keeps the verifier out of a recovery.
const START_DELAY: Duration = Duration::from_secs(30);
/// The wait for the first pass on a node without a cursor.
const FIRST_PASS_DELAY: Duration = Duration::from_secs(3_600);
/// Limits a pass to 2 MB/s.
const NANOS_PER_BYTE: u64 = 500;
const SLICE_BYTES: u64 = 64 * 1024;
/// The cursor is stored after this much reading.
const STORE_BYTES: u64 = 1024 * 1024;

/// What is verified of each replica.
#[derive(Clone, Copy)]
enum Part {
    Snapshot,
    Tree(Table),
    ColdRecords,
    ColdTree(ColdTable),
}

impl Part {
    fn numbered(number: u8) -> Option<Part> {
        let mut parts = [Part::Snapshot, Part::ColdRecords]
            .into_iter()
            .chain([ColdTable::Ids, ColdTable::Sellers].map(Part::ColdTree))
            .chain(TABLES.map(Part::Tree));
        parts.nth(number.into())
    }
}

#[derive(Default)]
struct Slice {
    bytes: u64,
    /// `None` at the end of the part.
    next_position: Option<u64>,
    last_key: Option<Bytes>,
}

/// A node's verifier.
pub(in crate::host) struct Verifier {
    host: Weak<HostInner>,
    disk: AnyDisk,
    path: PathBuf,
    interval: Duration,
    cursor: VerifierCursor,
    /// The last key that was verified. Unlike the cursor's position, it is not shifted by a merge.
    last_key: Option<Bytes>,
    unstored_bytes: u64,
}

impl Verifier {
    pub(in crate::host) fn new(host: &Arc<HostInner>) -> Verifier {
        Verifier {
            host: Arc::downgrade(host),
            disk: host.context.cold.disk.clone(),
            path: host.options.dir.join("verifier"),
            interval: host.options.raft.cold_scan_interval,
            cursor: VerifierCursor::default(),
            last_key: None,
            unstored_bytes: 0,
        }
    }

    /// Runs until the task is aborted.
    pub(in crate::host) async fn run(mut self) {
        // Dashboards then show zero instead of no data.
        metrics::verified_slice(0, false);
        metrics::verifier_passes(0);
        if self.interval.is_zero() {
            return;
        }
        sleep(START_DELAY.min(self.interval / 4)).await;
        let mut pause = self.resume().await;
        loop {
            sleep(pause).await;
            while let Some(bytes) = self.step().await {
                sleep(Duration::from_nanos(bytes * NANOS_PER_BYTE)).await;
            }
            metrics::verifier_passes(1);
            pause = self.schedule(self.interval).await;
        }
    }

    /// Loads the cursor, and returns the time until the next slice.
    pub(in crate::host) async fn resume(&mut self) -> Duration {
        let disk = self.disk.clone();
        let path = self.path.clone();
        let Ok(Some(cursor)) = run_blocking(move || Ok(VerifierCursor::load(&disk, &path))).await else {
            return self.schedule(self.interval.min(FIRST_PASS_DELAY)).await;
        };
        self.cursor = cursor;
        let pause = Duration::from_millis(cursor.due_ms.saturating_sub(self.wall_ms()));
        // The interval has been shortened, or the clock was wrong.
        if pause > self.interval {
            return self.schedule(self.interval).await;
        }
        pause
    }

    /// Stores that a new pass starts after `pause`, and returns that.
    async fn schedule(&mut self, pause: Duration) -> Duration {
        let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
        self.cursor = VerifierCursor {
            due_ms: self.wall_ms().saturating_add(pause_ms),
            ..VerifierCursor::default()
        };
        self.store_cursor().await;
        pause
    }

    fn wall_ms(&self) -> u64 {
        self.host
            .upgrade()
            .map_or(0, |host| host.liveness.cluster_time().wall().ms)
    }

    async fn store_cursor(&mut self) {
        let cursor = self.cursor;
        let disk = self.disk.clone();
        let path = self.path.clone();
        self.unstored_bytes = 0;
        if let Err(error) = run_blocking(move || cursor.store(&disk, &path)).await {
            tracing::debug!(%error, "cannot store the verifier's progress");
        }
    }

    /// Verifies one slice, and returns its size. `None` at the end of the pass.
    pub(in crate::host) async fn step(&mut self) -> Option<u64> {
        let (group, part) = self.next_part()?;
        let verified = verify_slice(&group, part, self.cursor.position, self.last_key.take()).await;
        let has_failed = verified.as_ref().is_err_and(|error| !block_tree::is_revoked(error));
        let slice = verified.unwrap_or_else(|error| {
            if error.kind() == io::ErrorKind::InvalidData {
                // The rest of the part is skipped here, and damage seldom comes alone.
                group.replica.damage.search_everything();
            }
            if has_failed {
                tracing::warn!(shard = group.shard.0, %error, "the verifier cannot read a part of this replica");
            }
            Slice::default()
        });
        metrics::verified_slice(slice.bytes, has_failed);
        self.cursor.due_ms = 0;
        self.cursor.part += u8::from(slice.next_position.is_none());
        self.cursor.position = slice.next_position.unwrap_or(0);
        self.last_key = slice.last_key;
        self.unstored_bytes += slice.bytes;
        if self.unstored_bytes >= STORE_BYTES {
            self.store_cursor().await;
        }
        Some(slice.bytes)
    }

    /// Moves the cursor past the shards that are done, or have no open replica here.
    fn next_part(&mut self) -> Option<(Arc<Group>, Part)> {
        let host = self.host.upgrade()?;
        let last_shard = *host.replicas.read().last_key_value()?.0;
        while self.cursor.shard <= last_shard.0 {
            if let Some(local) = host.replica(ShardId(self.cursor.shard))
                && let Some(part) = Part::numbered(self.cursor.part)
                && !local.group.stopping.is_cancelled()
            {
                return Some((local.group.clone(), part));
            }
            self.cursor = VerifierCursor {
                shard: self.cursor.shard + 1,
                ..VerifierCursor::default()
            };
            self.last_key = None;
        }
        None
    }
}

async fn verify_slice(group: &Group, part: Part, position: u64, last_key: Option<Bytes>) -> io::Result<Slice> {
    let replica = &group.replica;
    let cold = replica.cold.clone();
    match part {
        Part::Snapshot => {
            group.verify_snapshot_file().await.inspect_err(|error| {
                if error.kind() == io::ErrorKind::InvalidData {
                    replica.damage.report(DamageKind::Snapshot, error);
                }
            })?;
            Ok(Slice {
                bytes: replica.store.file_bytes(),
                ..Slice::default()
            })
        }
        #[cfg(feature = "sim")]
        Part::Tree(_) if crate::testing::is_enabled(crate::testing::Mutant::TreesNotVerified) => Ok(Slice::default()),
        Part::Tree(table) => {
            let tree = replica.state.read().trees.tree(table.name);
            let verified = run_blocking(move || verify_tree(&tree, table.digest, position, last_key)).await;
            verified.inspect_err(|error| replica.report_damage(error))
        }
        Part::ColdRecords => {
            let count = replica.state.read().shard.cold().count;
            run_blocking(move || verify_records(&cold, position..count)).await
        }
        Part::ColdTree(table) => {
            run_blocking(move || cold.verify_tree(table, |tree| verify_tree(tree, None, position, last_key.clone())))
                .await
        }
    }
}

/// Verifies a slice after `last_key`, or without one, from `position`. Blocks.
fn verify_tree(tree: &Tree, digest: Option<EntryDigest>, position: u64, last_key: Option<Bytes>) -> io::Result<Slice> {
    let after = match (last_key, position.min(tree.len()).checked_sub(1)) {
        (None, Some(last)) => Some(tree.reader(BlockSource::File).get(last)?.key),
        (last_key, _) => last_key,
    };
    let verified = tree.verify(digest, after.as_deref(), SLICE_BYTES)?;
    Ok(Slice {
        bytes: verified.bytes_read,
        next_position: verified.resume_after.is_some().then_some(verified.position),
        last_key: verified.resume_after,
    })
}

/// Blocks.
fn verify_records(cold: &ColdStore, mut numbers: Range<u64>) -> io::Result<Slice> {
    let mut bytes = 0;
    while bytes < SLICE_BYTES
        && let Some(number) = numbers.next()
    {
        bytes += cold.verify(number)? as u64;
    }
    Ok(Slice {
        bytes,
        next_position: numbers.next(),
        last_key: None,
    })
}
