//! Backup sessions, which keep two copies of one cluster from writing under the same name.
//!
//! A disk can be copied or rolled back, so a node never writes in a session just because its cluster map names it. It
//! joins only if a running node is still in that session. Otherwise the leader of shard 0 begins a new one.

use super::continuity::confirm_last_index;
use crate::{group::BackupPosition, host::Host, rebalance::rpc::NodeReport};
use placement::{ClusterMap, ShardId};
use std::{collections::BTreeMap, time::Duration};

/// How long a node waits to apply a map that it has stored.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Where a cluster writes its continuous backup, and under which name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BackupSession {
    /// `ClusterMap::cluster_id`.
    pub cluster: u64,
    /// `ClusterMap::backup_session`.
    pub id: u64,
}

impl BackupSession {
    fn of(map: &ClusterMap) -> BackupSession {
        BackupSession {
            cluster: map.cluster_id,
            id: map.backup_session,
        }
    }
}

/// The outcome of [`Host::join_backup_session`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SessionState {
    /// This node may write in the session.
    Joined(BackupSession),
    /// No running node is in this session, and this node must begin the next.
    Ended(BackupSession),
    /// The caller must try again later.
    Pending,
}

impl Host {
    /// The session in the cluster map.
    #[must_use]
    pub fn backup_session(&self) -> BackupSession {
        BackupSession::of(&self.map().borrow())
    }

    /// Whether the cluster map still allows writing in `session`.
    #[must_use]
    pub fn is_backup_session_current(&self, session: BackupSession) -> bool {
        session == self.backup_session() && session.id != 0
    }

    /// The cluster's id, once this node has joined a session under it. Until then, the id may be that of another
    /// cluster whose disk was copied.
    #[must_use]
    pub fn joined_backup_history(&self) -> Option<u64> {
        let session = self.backup_session();
        (self.inner.context.backup_progress.all().session == Some(session.id)).then_some(session.cluster)
    }

    /// A new id for a session or a history. It includes the time, because a VM snapshot can copy the RNG's state.
    #[must_use]
    pub fn new_backup_id(&self) -> u64 {
        (rand::random::<u64>() ^ self.timestamp_us()).max(1)
    }

    /// Joins the cluster's session, and leaves any other. No upload may be in flight.
    ///
    /// The leader of shard 0 first assigns the cluster's id.
    #[erased::boxed]
    pub async fn join_backup_session(&self) -> SessionState {
        let meta = self.group(ShardId::META);
        let meta = meta.filter(|group| group.current_leadership().leading);
        let (map, progress) = (self.map().borrow().clone(), &self.inner.context.backup_progress);
        if map.cluster_id == 0 && meta.is_some() {
            let id = self.new_backup_id();
            let cluster = self.new_backup_id();
            self.begin_backup_session(BackupSession::of(&map), BackupSession { cluster, id }, BTreeMap::new())
                .await;
        }
        let session = self.backup_session();
        if session.cluster == 0 {
            return SessionState::Pending;
        }
        let is_current = self.is_backup_session_current(session);
        if is_current && progress.all().session == Some(session.id) {
            return SessionState::Joined(session);
        }
        progress.reset(None, BTreeMap::new());
        let polled = self.poll_live_nodes().await;
        let have_all_responded = polled.iter().all(Option::is_some);
        let reports: Vec<NodeReport> = polled.into_iter().flatten().collect();
        let is_running = reports.iter().any(|report| report.backup.session == Some(session.id));
        if is_current && is_running {
            progress.reset(Some(session.id), BTreeMap::new());
            reports.iter().for_each(|report| progress.merge(&report.backup));
            return SessionState::Joined(session);
        }
        // A node that went on writing in the old session would look like a copy of the cluster.
        if let Some(meta) = meta.filter(|_| have_all_responded && !is_running)
            && confirm_last_index(&meta, &reports).await.is_some()
            && session == self.backup_session()
        {
            return SessionState::Ended(session);
        }
        SessionState::Pending
    }

    /// Tries to replace the `previous` session in the cluster map. `stored` is what the store has for the `next` one.
    /// [`Host::backup_session`] shows the outcome.
    #[erased::boxed]
    pub async fn begin_backup_session(
        &self,
        previous: BackupSession,
        next: BackupSession,
        stored: BTreeMap<ShardId, BackupPosition>,
    ) {
        let map = ClusterMap::clone(&self.map().borrow());
        self.store_backup_session(map, previous, next, stored).await;
    }

    /// `map` is the current one, with any changes that must be atomic with the new session.
    pub(super) async fn store_backup_session(
        &self,
        mut map: ClusterMap,
        previous: BackupSession,
        next: BackupSession,
        stored: BTreeMap<ShardId, BackupPosition>,
    ) {
        let leader = self
            .group(ShardId::META)
            .and_then(|meta| meta.current_leadership().leader);
        let Some(leader) = leader.filter(|_| BackupSession::of(&map) == previous) else {
            return;
        };
        // A peer that sees the new map must find this node in the session already.
        self.inner.context.backup_progress.reset(Some(next.id), stored);
        let expected = map.rebalance.version;
        (map.cluster_id, map.backup_session, map.rebalance.version) = (next.cluster, next.id, expected + 1);
        if self.move_client().store_map(leader, expected, map).await.is_ok() {
            let mut maps = self.map();
            let applied = maps.wait_for(|map| map.rebalance.version > expected);
            let _ = tokio::time::timeout(APPLY_TIMEOUT, applied).await;
        }
    }
}
