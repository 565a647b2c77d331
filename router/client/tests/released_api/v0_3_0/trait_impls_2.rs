//! Trait implementations in 0.3.0. Generated: see `main.rs`.

fn api_admin_recovery_step()
where
    client::api::admin::RecoveryStep: Clone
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

fn api_admin_region_policy()
where
    client::api::admin::RegionPolicy: Clone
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

fn api_admin_rejected_recovery()
where
    client::api::admin::RejectedRecovery: Clone
        + Default
        + Eq
        + From<client::api::admin::Rejection>
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::fmt::Debug,
{
}

fn api_admin_rejected_request()
where
    client::api::admin::RejectedRequest: Clone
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

fn api_admin_rejection()
where
    client::api::admin::Rejection: Clone
        + Default
        + Eq
        + From<client::api::admin::Rejection>
        + PartialEq
        + Send
        + Sync
        + Unpin
        + serde::Serialize
        + serde::de::DeserializeOwned
        + std::error::Error
        + std::fmt::Debug
        + std::fmt::Display,
{
}

fn api_admin_replica_move()
where
    client::api::admin::ReplicaMove: Clone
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

fn api_admin_replica_report()
where
    client::api::admin::ReplicaReport: Clone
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

fn api_admin_roster_entry()
where
    client::api::admin::RosterEntry: Clone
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

fn api_admin_shard_activity()
where
    client::api::admin::ShardActivity: Clone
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

fn api_admin_shard_placement()
where
    client::api::admin::ShardPlacement: Clone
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

fn api_admin_shard_recovery()
where
    client::api::admin::ShardRecovery: Clone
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

fn api_admin_shard_status()
where
    client::api::admin::ShardStatus: Clone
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

fn api_admin_stream_activity()
where
    client::api::admin::StreamActivity: Clone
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

fn api_admin_stream_relay()
where
    client::api::admin::StreamRelay: Clone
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

fn api_admin_stream_status()
where
    client::api::admin::StreamStatus: Clone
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

fn api_admin_survival_goal()
where
    client::api::admin::SurvivalGoal: Clone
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

fn api_admin_violation_outcome()
where
    client::api::admin::ViolationOutcome: Clone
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
