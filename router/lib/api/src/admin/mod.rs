//! Requests and responses of `/api/v1/admin/*` and `/api/v1/cluster`. `rushroom admin --json` prints the same types.
//!
//! A field's JSON key is the one that was released, even where the field has a more standard name. A stateless node
//! decodes these types from a shard node's response, so a key that the previous release requires must still be sent.

mod activity;
mod consistency;
mod demo;
mod overview;
mod placement;
mod recovery;
mod rejection;
mod requests;
pub mod scopes;
mod status;
mod tokens;
mod voter_waits;
mod webhooks;

pub use activity::{ActivitySample, ClusterActivity, NodeActivity, ShardActivity, StreamActivity, StreamRelay};
pub use consistency::{ConsistencyPage, ConsistencyViolation, ViolationOutcome};
pub use demo::{DemoExperiment, DemoResult, DemoStatus};
pub use overview::{
    ActiveMove, BackupHealth, BlockedShard, ClusterHold, ClusterOverview, FinishedMove, MapAuditEntry, MapNode,
    NodeLoad, NodeState, PlacementConstraint, PlacementOverride, RecoveryFence, RegionPolicy, ReplicaMove, RosterEntry,
    RunState, ShardPlacement, SurvivalGoal,
};
pub use placement::{
    ChangePlan, LeaderTransferResult, PlacementCandidate, PlacementExplanation, PlannedHandover, PlannedLeader,
    PlannedMove,
};
pub use recovery::{
    BackupMetadata, BackupSummary, LostAuctions, RecoveryOutcome, RecoveryPlan, RecoveryProgress, RecoveryResult,
    RecoveryStep, RejectedRecovery, ReplicaReport,
};
pub use rejection::{LeaderAddress, RejectedRequest, Rejection};
pub use requests::{JoiningNode, LeaderTransfer, MapChange, MapChangeRequest, ShardRecovery};
pub use status::{
    ClockStatus, ClusterStatus, ClusterVersions, EpochBacklog, NodeSummary, NodeVersion, ShardStatus, StreamStatus,
};
pub use tokens::{AdminAccess, ApiTokenInfo, ApiTokenList, CreatedApiToken, NewApiToken};
pub use voter_waits::{StopWaitingRequest, StopWaitingResult, WaitingReplica};
pub use webhooks::{FailedWebhook, FailedWebhookPage, WebhookReplay, WebhookReplayPage};
