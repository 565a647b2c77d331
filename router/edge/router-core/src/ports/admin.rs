//! The port to cluster inspection and administration.

use super::PortError;
use api::admin::{
    BackupMetadata, ChangePlan, ClusterActivity, ClusterOverview, ClusterStatus, ClusterVersions, PlacementExplanation,
    RecoveryProgress, RecoveryResult, RejectedRecovery, Rejection, StopWaitingRequest, StopWaitingResult,
};
use futures_util::stream::BoxStream;
use placement::{NodeId, ShardId};
use std::{fs::File, io, sync::Arc};

/// An operator's request to change the cluster map.
#[derive(Clone, Debug)]
pub struct AdminChange {
    /// The change.
    pub change: placement::MapChange,
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for overriding safety checks, where they can be overridden.
    pub force: Option<String>,
    /// Applies the change only if the map has this version.
    pub version: Option<u64>,
    /// Plans the change without applying it.
    pub dry_run: bool,
    /// For a joining node: the highest cluster version it supports, or 0 if unspecified.
    pub max_cluster_version: u32,
}

/// A backup of one shard.
pub struct ShardBackup {
    /// The backup's metadata.
    pub metadata: BackupMetadata,
    /// The shard's state. `None` in a dry run.
    pub body: Option<BoxStream<'static, io::Result<bytes::Bytes>>>,
}

/// Why a node did not accept an uploaded backup.
#[derive(Debug)]
pub enum BackupUploadError {
    /// It does not fit on the node's disk.
    TooLarge(String),
    /// Any other reason.
    Rejected(Rejection),
}

/// A request to restore or unsafely recover a shard on this node.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The shard.
    pub shard: ShardId,
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for discarding the shard's current state.
    pub force: Option<String>,
    /// Runs the checks only.
    pub dry_run: bool,
    /// The result of `Admin::receive_backup`. `None` recovers from this node's replica.
    pub backup: Option<Arc<File>>,
    /// In an unsafe recovery, accepts the loss of closed auctions whose records are unreadable.
    pub drop_unreadable: bool,
}

/// A status update from a long-running operation.
#[derive(Clone, Debug)]
pub enum AdminProgress {
    /// The operation is still running.
    Running(RecoveryProgress),
    /// The operation succeeded, or would succeed in a dry run.
    Done(RecoveryResult),
    /// The operation failed, with the reason.
    Refused(RejectedRecovery),
}

/// Options of a leadership transfer.
#[derive(Clone, Debug)]
pub struct AdminTransfer {
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for transferring although an auction is about to close.
    pub force: Option<String>,
    /// Runs the checks only.
    pub dry_run: bool,
}

/// Cluster inspection and administration. A read fails only on a stateless node that reaches no shard node.
#[erased::boxed]
pub trait Admin: Send + Sync + 'static {
    /// The cluster's status (`docs/api/http.md`).
    async fn status(&self) -> Result<ClusterStatus, Rejection>;
    /// The map, node liveness, leaders and moves in progress (`docs/operations/cluster.md`).
    async fn overview(&self) -> Result<ClusterOverview, Rejection>;
    /// The whole cluster's traffic in the last `seconds`, and its busy shards and streams.
    async fn activity(&self, seconds: u32) -> ClusterActivity;
    /// Explains a shard's placement. `None` if there is no such shard.
    async fn explain(&self, shard: ShardId) -> Result<Option<PlacementExplanation>, Rejection>;
    /// Plans a change of the map and, unless it is a dry run, stores it.
    async fn change(&self, request: AdminChange) -> Result<ChangePlan, Rejection>;
    /// Transfers a shard's leadership, and returns the new leader.
    async fn transfer(&self, shard: ShardId, to: Option<NodeId>, request: AdminTransfer) -> Result<NodeId, Rejection>;
    /// Lists the restarted replicas that wait for missing voters and, if forced, ends their wait.
    async fn stop_waiting(&self, who: String, request: StopWaitingRequest) -> Result<StopWaitingResult, Rejection>;
    /// The build versions of all nodes.
    async fn versions(&self) -> Result<ClusterVersions, Rejection>;
    /// Backs up a shard that this node leads. A dry run returns only the metadata.
    async fn backup(&self, shard: ShardId, who: &str, dry_run: bool) -> Result<ShardBackup, Rejection>;
    /// Stores an uploaded backup in an unlinked file.
    async fn receive_backup(&self, chunks: BoxStream<'_, bytes::Bytes>) -> Result<Arc<File>, BackupUploadError>;
    /// Restores or recovers a shard on this node. The operation continues if the stream is dropped. The last item is
    /// `Done` or `Refused`.
    fn restore(&self, request: RestoreRequest) -> BoxStream<'static, AdminProgress>;
    /// Demo only: where `rushroom demo` looks for requests to add or restart a node.
    fn demo_control_dir(&self) -> Option<&std::path::Path> {
        None
    }
    /// Demo only: stops a node's process as if it had crashed.
    async fn stop_node(&self, node: NodeId) -> Result<(), PortError>;
}
