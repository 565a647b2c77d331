//! Trait implementations in 0.3.0. Generated: see `main.rs`.

fn api_admin_error()
where
    client::api::AdminError: Clone
        + From<client::api::ApiError>
        + Send
        + Sync
        + Unpin
        + std::error::Error
        + std::fmt::Debug
        + std::fmt::Display,
{
}

fn api_api_error()
where
    client::api::ApiError: Clone
        + From<client::api::ApiError>
        + Send
        + Sync
        + Unpin
        + std::error::Error
        + std::fmt::Debug
        + std::fmt::Display,
{
}

fn api_bidder_level()
where
    client::api::BidderLevel: Clone
        + Copy
        + Eq
        + Ord
        + PartialEq
        + PartialOrd
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug
        + std::fmt::Display,
{
}

fn api_show_details()
where
    client::api::ShowDetails:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_active_move()
where
    client::api::admin::ActiveMove: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_activity_sample()
where
    client::api::admin::ActivitySample: Clone
        + Default
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_admin_access()
where
    client::api::admin::AdminAccess: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_api_token_info()
where
    client::api::admin::ApiTokenInfo: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_api_token_list()
where
    client::api::admin::ApiTokenList: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_backup_health()
where
    client::api::admin::BackupHealth: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_backup_metadata()
where
    client::api::admin::BackupMetadata: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_backup_summary()
where
    client::api::admin::BackupSummary: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_blocked_shard()
where
    client::api::admin::BlockedShard: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_change_plan()
where
    client::api::admin::ChangePlan: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_clock_status()
where
    client::api::admin::ClockStatus: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_cluster_activity()
where
    client::api::admin::ClusterActivity: Clone
        + Default
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_cluster_overview()
where
    client::api::admin::ClusterOverview: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_cluster_status()
where
    client::api::admin::ClusterStatus: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_cluster_versions()
where
    client::api::admin::ClusterVersions: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_consistency_page()
where
    client::api::admin::ConsistencyPage: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_consistency_violation()
where
    client::api::admin::ConsistencyViolation: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_created_api_token()
where
    client::api::admin::CreatedApiToken:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned,
{
}

fn api_admin_epoch_backlog()
where
    client::api::admin::EpochBacklog: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_finished_move()
where
    client::api::admin::FinishedMove: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_joining_node()
where
    client::api::admin::JoiningNode:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_leader_address()
where
    client::api::admin::LeaderAddress: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_leader_transfer()
where
    client::api::admin::LeaderTransfer: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_leader_transfer_result()
where
    client::api::admin::LeaderTransferResult: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_lost_auctions()
where
    client::api::admin::LostAuctions: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_map_audit_entry()
where
    client::api::admin::MapAuditEntry: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_map_change()
where
    client::api::admin::MapChange:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_map_change_request()
where
    client::api::admin::MapChangeRequest:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_map_node()
where
    client::api::admin::MapNode: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_new_api_token()
where
    client::api::admin::NewApiToken:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_node_activity()
where
    client::api::admin::NodeActivity: Clone
        + Default
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_node_load()
where
    client::api::admin::NodeLoad: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_node_state()
where
    client::api::admin::NodeState: Clone
        + Copy
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_node_summary()
where
    client::api::admin::NodeSummary: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_node_version()
where
    client::api::admin::NodeVersion: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_placement_candidate()
where
    client::api::admin::PlacementCandidate: Clone
        + Default
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_placement_constraint()
where
    client::api::admin::PlacementConstraint: Clone
        + Copy
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_placement_explanation()
where
    client::api::admin::PlacementExplanation: Clone
        + Default
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_placement_override()
where
    client::api::admin::PlacementOverride: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_planned_leader()
where
    client::api::admin::PlannedLeader: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_planned_move()
where
    client::api::admin::PlannedMove: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_recovery_fence()
where
    client::api::admin::RecoveryFence: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_recovery_outcome()
where
    client::api::admin::RecoveryOutcome: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_recovery_plan()
where
    client::api::admin::RecoveryPlan: Clone
        + Default
        + Eq
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_recovery_progress()
where
    client::api::admin::RecoveryProgress:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}

fn api_admin_recovery_result()
where
    client::api::admin::RecoveryResult:
        Clone + Eq + PartialEq + Send + Sync + Unpin + serde::Serialize + serde::de::DeserializeOwned + std::fmt::Debug,
{
}
