//! The fake's admin port. It records the requests that reach it, and returns fixed responses.

use super::{Fake, map::NODES};
use api::admin::{
    BackupMetadata, ChangePlan, ClusterActivity, ClusterOverview, ClusterStatus, ClusterVersions, PlacementExplanation,
    RecoveryOutcome, RecoveryPlan, RecoveryProgress, RecoveryResult, Rejection, ShardStatus, StopWaitingRequest,
    StopWaitingResult,
};
use futures_util::{
    StreamExt as _,
    stream::{self, BoxStream},
};
use placement::{NodeId, ShardId};
use router::ports::{
    Admin, AdminChange, AdminProgress, AdminTransfer, BackupUploadError, PortError, RestoreRequest, ShardBackup,
};
use std::{fs::File, os::unix::fs::FileExt as _, sync::Arc};

const BACKUP: &str = "all of it";
/// The free disk space for an uploaded backup.
const FREE_BYTES: u64 = 64;

/// The latest request of each kind.
#[derive(Default)]
pub(super) struct AdminRequests {
    change: Option<AdminChange>,
    backup_by: Option<String>,
    restore: Option<RestoreRequest>,
}

impl Fake {
    pub fn last_change(&self) -> AdminChange {
        self.inner.lock().admin_requests.change.clone().unwrap()
    }

    pub fn last_backup_requester(&self) -> String {
        self.inner.lock().admin_requests.backup_by.clone().unwrap()
    }

    pub fn last_restore(&self) -> RestoreRequest {
        self.inner.lock().admin_requests.restore.clone().unwrap()
    }
}

#[erased::boxed]
impl Admin for Fake {
    async fn status(&self) -> Result<ClusterStatus, Rejection> {
        let shard = |id| ShardStatus {
            id,
            term: Some(5),
            applied: Some(99),
            ..ShardStatus::default()
        };
        Ok(ClusterStatus {
            me: 1,
            shards: vec![shard(1), shard(2)],
            ..ClusterStatus::default()
        })
    }

    async fn overview(&self) -> Result<ClusterOverview, Rejection> {
        Ok(ClusterOverview::default())
    }

    async fn activity(&self, _: u32) -> ClusterActivity {
        ClusterActivity::default()
    }

    async fn explain(&self, shard: ShardId) -> Result<Option<PlacementExplanation>, Rejection> {
        Ok(Some(PlacementExplanation {
            shard: shard.0,
            ..PlacementExplanation::default()
        }))
    }

    async fn versions(&self) -> Result<ClusterVersions, Rejection> {
        Ok(ClusterVersions {
            cluster_version: 2,
            nodes: Vec::new(),
        })
    }

    /// The plan's warning describes the change, so that different changes get different responses.
    async fn change(&self, request: AdminChange) -> Result<ChangePlan, Rejection> {
        let plan = ChangePlan {
            committed: !request.dry_run,
            warnings: vec![format!("{:?}", request.change)],
            ..ChangePlan::default()
        };
        self.inner.lock().admin_requests.change = Some(request);
        Ok(plan)
    }

    /// Rejects a transfer without `force`.
    async fn transfer(&self, _: ShardId, to: Option<NodeId>, request: AdminTransfer) -> Result<NodeId, Rejection> {
        match request.force {
            Some(_) => Ok(to.unwrap_or(NodeId(2))),
            None => Err(Rejection {
                may_be_forced: true,
                ..Rejection::new("closes_soon", "an auction is about to close")
            }),
        }
    }

    async fn stop_waiting(&self, _: String, request: StopWaitingRequest) -> Result<StopWaitingResult, Rejection> {
        Ok(StopWaitingResult {
            done: request.force.is_some(),
            ..StopWaitingResult::default()
        })
    }

    async fn backup(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, Rejection> {
        if shard != ShardId(3) {
            return Err(Rejection::new("not_leader", "this node leads only shard 3"));
        }
        self.inner.lock().admin_requests.backup_by = Some(who.to_owned());
        Ok(ShardBackup {
            metadata: BackupMetadata {
                shard: 3,
                bytes: BACKUP.len() as u64,
                ..BackupMetadata::default()
            },
            body: (!dry_run).then(|| stream::iter([Ok(BACKUP.into())]).boxed()),
        })
    }

    async fn receive_backup(&self, mut chunks: BoxStream<'_, bytes::Bytes>) -> Result<Arc<File>, BackupUploadError> {
        let (file, mut size) = (tempfile::tempfile().unwrap(), 0);
        while let Some(chunk) = chunks.next().await {
            file.write_all_at(&chunk, size).unwrap();
            size += chunk.len() as u64;
            if size > FREE_BYTES {
                return Err(BackupUploadError::TooLarge("the disk is full".into()));
            }
        }
        Ok(Arc::new(file))
    }

    /// Rejects a request without `force`.
    fn restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        let shard = request.shard.0;
        let plan = RecoveryPlan {
            shard,
            ..RecoveryPlan::default()
        };
        let last = if request.force.is_none() {
            AdminProgress::Refused(Rejection::new("gives_up", "the shard has data").into())
        } else if request.dry_run {
            AdminProgress::Done(RecoveryResult::Planned(RecoveryPlan {
                done: Some(false),
                ..plan.clone()
            }))
        } else {
            AdminProgress::Done(RecoveryResult::Done(RecoveryOutcome {
                shard,
                ..RecoveryOutcome::default()
            }))
        };
        self.inner.lock().admin_requests.restore = Some(request);
        stream::iter([AdminProgress::Running(RecoveryProgress::Planned(plan)), last]).boxed()
    }

    async fn stop_node(&self, node: NodeId) -> Result<(), PortError> {
        if !NODES.contains(&node.0) {
            return Err(PortError::NotFound);
        }
        self.inner.lock().stopped.push(node.0);
        Ok(())
    }
}
