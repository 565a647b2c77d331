//! The items of `client::api` in 0.3.0. Generated: see `main.rs`.

fn variant_admin_recovery_result_planned() {
    let _ = |f0: client::api::admin::RecoveryPlan| client::api::admin::RecoveryResult::Planned(f0);
}

fn variant_admin_recovery_result_done() {
    let _ = |f0: client::api::admin::RecoveryOutcome| client::api::admin::RecoveryResult::Done(f0);
}

fn variant_admin_recovery_step_planned() {
    let _ = client::api::admin::RecoveryStep::Planned;
}

fn variant_admin_recovery_step_fenced() {
    let _ = client::api::admin::RecoveryStep::Fenced;
}

fn fields_of_admin_region_policy(value: client::api::admin::RegionPolicy) {
    let _: Option<String> = value.leader_region;
    let _: Vec<String> = value.markets;
    let _: client::api::admin::SurvivalGoal = value.survive;
    let _ = client::api::admin::RegionPolicy { ..value };
}

fn fields_of_admin_rejected_recovery(value: client::api::admin::RejectedRecovery) {
    let _: client::api::admin::Rejection = value.refused;
    let _: Option<Option<Vec<client::api::admin::ReplicaReport>>> = value.replicas;
    let _: Option<client::api::admin::LostAuctions> = value.lost;
    let _ = client::api::admin::RejectedRecovery { ..value };
}

fn fields_of_admin_rejected_request(value: client::api::admin::RejectedRequest) {
    let _: client::api::admin::Rejection = value.refused;
    let _ = client::api::admin::RejectedRequest { ..value };
}

fn fields_of_admin_rejection(value: client::api::admin::Rejection) {
    let _: String = value.code;
    let _: String = value.reason;
    let _: bool = value.may_be_forced;
    let _: Option<Option<client::api::admin::LeaderAddress>> = value.leader;
    let _ = client::api::admin::Rejection { ..value };
}

fn call_admin_rejection_new(code: &str, reason: impl std::convert::Into<String>) {
    let _: client::api::admin::Rejection = client::api::admin::Rejection::new(code, reason);
}

fn fields_of_admin_replica_move(value: client::api::admin::ReplicaMove) {
    let _: u32 = value.shard;
    let _: u64 = value.id;
    let _: Option<u64> = value.from;
    let _: Option<u64> = value.from_replica;
    let _: Option<u64> = value.to;
    let _: Option<u64> = value.to_replica;
    let _: String = value.step;
    let _: bool = value.rolling_back;
    let _: String = value.reason;
    let _: Option<String> = value.forced;
    let _: u64 = value.started_ms;
    let _ = client::api::admin::ReplicaMove { ..value };
}

fn fields_of_admin_replica_report(value: client::api::admin::ReplicaReport) {
    let _: u64 = value.node;
    let _: Option<String> = value.http;
    let _: bool = value.reachable;
    let _: Option<String> = value.role;
    let _: Option<u64> = value.applied;
    let _: Option<u64> = value.last_index;
    let _ = client::api::admin::ReplicaReport { ..value };
}

fn fields_of_admin_roster_entry(value: client::api::admin::RosterEntry) {
    let _: u64 = value.id;
    let _: Vec<String> = value.roles;
    let _: String = value.zone;
    let _: String = value.region;
    let _: String = value.http;
    let _: String = value.grpc;
    let _: bool = value.draining;
    let _: Option<client::api::admin::NodeLoad> = value.sockets;
    let _: Option<client::api::admin::NodeLoad> = value.viewers;
    let _: Option<client::api::admin::NodeLoad> = value.publishers;
    let _: std::collections::BTreeMap<String, u32> = value.round_trips;
    let _ = client::api::admin::RosterEntry { ..value };
}

fn fields_of_admin_shard_activity(value: client::api::admin::ShardActivity) {
    let _: u32 = value.id;
    let _: f64 = value.bids_per_s;
    let _: u64 = value.stall_ms;
    let _: u64 = value.auctions_live;
    let _ = client::api::admin::ShardActivity { ..value };
}

fn fields_of_admin_shard_placement(value: client::api::admin::ShardPlacement) {
    let _: u32 = value.id;
    let _: Option<u64> = value.leader;
    let _: Option<String> = value.home_region;
    let _: Vec<u64> = value.replicas;
    let _: Vec<u64> = value.replica_ids;
    let _: Option<Vec<u64>> = value.target;
    let _ = client::api::admin::ShardPlacement { ..value };
}

fn fields_of_admin_shard_recovery(value: client::api::admin::ShardRecovery) {
    let _: bool = value.dry_run;
    let _: Option<String> = value.force;
    let _: bool = value.drop_unreadable;
    let _ = client::api::admin::ShardRecovery { ..value };
}

fn fields_of_admin_shard_status(value: client::api::admin::ShardStatus) {
    let _: u32 = value.id;
    let _: Option<u64> = value.leader;
    let _: Option<u64> = value.term;
    let _: Vec<u64> = value.replicas;
    let _: Option<String> = value.home_region;
    let _: u32 = value.auctions_live;
    let _: Option<u64> = value.now;
    let _: Option<u64> = value.stalled_total_ms;
    let _: Option<String> = value.role;
    let _: Option<u64> = value.applied;
    let _: Vec<client::api::admin::EpochBacklog> = value.backlog;
    let _: Vec<client::api::admin::EpochBacklog> = value.behind;
    let _ = client::api::admin::ShardStatus { ..value };
}

fn fields_of_admin_stream_activity(value: client::api::admin::StreamActivity) {
    let _: String = value.id;
    let _: u64 = value.viewers;
    let _: Vec<client::api::admin::StreamRelay> = value.nodes;
    let _ = client::api::admin::StreamActivity { ..value };
}

fn fields_of_admin_stream_relay(value: client::api::admin::StreamRelay) {
    let _: u64 = value.id;
    let _: bool = value.origin;
    let _: Option<u64> = value.parent;
    let _: u64 = value.viewers;
    let _: u64 = value.packets;
    let _: u64 = value.lost;
    let _ = client::api::admin::StreamRelay { ..value };
}

fn fields_of_admin_stream_status(value: client::api::admin::StreamStatus) {
    let _: String = value.auction;
    let _: u64 = value.node;
    let _: u32 = value.viewers;
    let _: bool = value.origin;
    let _ = client::api::admin::StreamStatus { ..value };
}

fn variant_admin_survival_goal_zone() {
    let _ = client::api::admin::SurvivalGoal::Zone;
}

fn variant_admin_survival_goal_region() {
    let _ = client::api::admin::SurvivalGoal::Region;
}

fn variant_admin_violation_outcome_repaired() {
    let _ = client::api::admin::ViolationOutcome::Repaired;
}

fn variant_admin_violation_outcome_repairable() {
    let _ = client::api::admin::ViolationOutcome::Repairable;
}

fn variant_admin_violation_outcome_manual() {
    let _ = client::api::admin::ViolationOutcome::Manual;
}

fn variant_admin_violation_outcome_failed() {
    let _ = client::api::admin::ViolationOutcome::Failed;
}

const fn call_admin_violation_outcome_as_str(this: client::api::admin::ViolationOutcome) {
    let _: &'static str = client::api::admin::ViolationOutcome::as_str(this);
}

const _: [(&str, &str); 10] = client::api::admin::scopes::API_SCOPES;

const _: &str = client::api::admin::scopes::AUDIT_READ;

const _: &str = client::api::admin::scopes::BACKUPS_CREATE;

const _: &str = client::api::admin::scopes::BACKUPS_RESTORE;

const _: &str = client::api::admin::scopes::CLUSTER_READ;

const _: &str = client::api::admin::scopes::CLUSTER_WRITE;

const _: &str = client::api::admin::scopes::ORDERS_MARK_PAID;

const _: &str = client::api::admin::scopes::ORDERS_READ;

const _: &str = client::api::admin::scopes::SITE_WRITE;

const _: &str = client::api::admin::scopes::USERS_READ;

const _: &str = client::api::admin::scopes::USERS_WRITE;
