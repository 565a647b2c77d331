//! Shard backup, restore and unsafe recovery.

use super::Rejection;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Describes a backup of one shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupMetadata {
    /// Shard id.
    pub shard: u32,
    /// The last log index that it includes.
    pub index: u64,
    /// The shard time at that index.
    #[serde(rename = "top")]
    pub shard_time: u64,
    /// The number of auctions.
    pub auctions: u64,
    /// The number of events.
    pub events: u64,
    /// The digest of the shard's state, in hex.
    pub digest: String,
    /// The size of the backup.
    pub bytes: u64,
    /// The number of auction shards in the cluster.
    pub shards: u32,
}

/// What a restore or unsafe recovery is going to do.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryPlan {
    /// Always `weighed`.
    pub step: RecoveryStep,
    /// Shard id.
    pub shard: u32,
    /// The node on which the shard is recreated.
    pub node: u64,
    /// The verified backup. `null` in an unsafe recovery.
    #[serde(rename = "image")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub backup: Option<BackupSummary>,
    /// The shard's replicas. `null` in a restore.
    #[serde(rename = "left")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub replicas: Option<Vec<ReplicaReport>>,
    /// The auctions that would be lost. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostAuctions>,
    /// False in the result of a dry run, and absent from a progress event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub done: Option<bool>,
}

/// A step of a restore or unsafe recovery.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub enum RecoveryStep {
    /// The checks have passed.
    #[default]
    #[serde(rename = "weighed")]
    Planned,
    /// The shard is offline on all nodes.
    #[serde(rename = "closed")]
    Fenced,
}

/// The contents of a verified backup.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupSummary {
    /// The last log index that it includes.
    pub index: u64,
    /// The number of auctions.
    pub auctions: u64,
    /// The number of events.
    pub events: u64,
}

/// The state of one replica before an unsafe recovery. Its role and indexes are `null` unless it is open.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReplicaReport {
    /// The replica's node.
    pub node: u64,
    /// That node's base URL.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub http: Option<String>,
    /// Whether the node responded.
    #[serde(rename = "answers")]
    pub reachable: bool,
    /// The replica's Raft role.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub role: Option<String>,
    /// Its applied log index.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub applied: Option<u64>,
    /// The index of its last log entry.
    #[serde(rename = "last")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub last_index: Option<u64>,
}

/// The closed auctions and other data that are unreadable.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LostAuctions {
    /// What is missing from each, by auction id.
    pub auctions: BTreeMap<String, String>,
    /// The number of further lost auctions, whose ids are unknown.
    pub unnamed: u64,
    /// The unreadable ranges of records, accounts and orders, each with its table, bounds and number of entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

/// A shard that a restore or unsafe recovery has recreated.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryOutcome {
    /// Shard id.
    pub shard: u32,
    /// The node that holds its first replica.
    pub node: u64,
    /// That replica's id.
    pub replica: u64,
    /// The log index from which it continues.
    pub index: u64,
    /// The number of auctions.
    pub auctions: u64,
    /// The new epoch of its feeds.
    pub epoch: u64,
    /// The auctions lost in this or an earlier recovery. Absent if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostAuctions>,
}

/// The response to a restore or unsafe recovery that was rejected.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RejectedRecovery {
    /// The code and the reason.
    pub refused: Rejection,
    /// The shard's replicas. `null` in a restore, and absent if the checks did not begin.
    #[serde(rename = "left", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<Vec<ReplicaReport>>))]
    pub replicas: Option<Option<Vec<ReplicaReport>>>,
    /// The unreadable auctions, if they are the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost: Option<LostAuctions>,
}

impl From<Rejection> for RejectedRecovery {
    fn from(refused: Rejection) -> RejectedRecovery {
        RejectedRecovery {
            refused,
            replicas: None,
            lost: None,
        }
    }
}

/// The result of a restore or unsafe recovery.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged)]
pub enum RecoveryResult {
    /// A dry run, which changed nothing.
    Planned(RecoveryPlan),
    /// The shard was recreated.
    Done(RecoveryOutcome),
}

/// The data of a `progress` event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum RecoveryProgress {
    /// The checks have passed.
    Planned(RecoveryPlan),
    /// A later step has completed.
    Step {
        /// The step.
        step: RecoveryStep,
        /// Shard id.
        shard: u32,
    },
}
