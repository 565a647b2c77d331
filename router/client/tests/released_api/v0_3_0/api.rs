//! The items of `client::api` in 0.3.0. Generated: see `main.rs`.

fn variant_admin_error_rejected() {
    let _ = |f0: Box<client::api::admin::Rejection>| client::api::AdminError::Rejected(f0);
}

fn variant_admin_error_api() {
    let _ = |f0: client::api::ApiError| client::api::AdminError::Api(f0);
}

async fn call_api_cluster_status(this: &client::api::Api) {
    let _: Result<client::api::admin::ClusterStatus, client::api::ApiError> =
        crate::send(client::api::Api::cluster_status(this)).await;
}

async fn call_api_cluster_activity(this: &client::api::Api, seconds: u32) {
    let _: Result<client::api::admin::ClusterActivity, client::api::ApiError> =
        crate::send(client::api::Api::cluster_activity(this, seconds)).await;
}

async fn call_api_cluster_overview(this: &client::api::Api) {
    let _: Result<client::api::admin::ClusterOverview, client::api::ApiError> =
        crate::send(client::api::Api::cluster_overview(this)).await;
}

async fn call_api_cluster_versions(this: &client::api::Api) {
    let _: Result<client::api::admin::ClusterVersions, client::api::ApiError> =
        crate::send(client::api::Api::cluster_versions(this)).await;
}

async fn call_api_explain_placement(this: &client::api::Api, shard: u32) {
    let _: Result<client::api::admin::PlacementExplanation, client::api::ApiError> =
        crate::send(client::api::Api::explain_placement(this, shard)).await;
}

async fn call_api_change_map(this: &client::api::Api, request: &client::api::admin::MapChangeRequest) {
    let _: Result<client::api::admin::ChangePlan, client::api::AdminError> =
        crate::send(client::api::Api::change_map(this, request)).await;
}

async fn call_api_transfer_leader(this: &client::api::Api, shard: u32, request: &client::api::admin::LeaderTransfer) {
    let _: Result<client::api::admin::LeaderTransferResult, client::api::AdminError> =
        crate::send(client::api::Api::transfer_leader(this, shard, request)).await;
}

async fn call_api_backup_shard(this: &client::api::Api, shard: u32) {
    let _: Result<Vec<u8>, client::api::AdminError> = crate::send(client::api::Api::backup_shard(this, shard)).await;
}

async fn call_api_recover_shard(this: &client::api::Api, shard: u32, request: &client::api::admin::ShardRecovery) {
    let _: Result<client::api::admin::RecoveryResult, client::api::AdminError> =
        crate::send(client::api::Api::recover_shard(this, shard, request)).await;
}

async fn call_api_admin_access(this: &client::api::Api) {
    let _: Result<client::api::admin::AdminAccess, client::api::ApiError> =
        crate::send(client::api::Api::admin_access(this)).await;
}

async fn call_api_api_tokens(this: &client::api::Api) {
    let _: Result<Vec<client::api::admin::ApiTokenInfo>, client::api::ApiError> =
        crate::send(client::api::Api::api_tokens(this)).await;
}

async fn call_api_create_api_token(this: &client::api::Api, request: &client::api::admin::NewApiToken) {
    let _: Result<client::api::admin::CreatedApiToken, client::api::AdminError> =
        crate::send(client::api::Api::create_api_token(this, request)).await;
}

async fn call_api_revoke_api_token(this: &client::api::Api, name: &str) {
    let _: Result<(), client::api::AdminError> = crate::send(client::api::Api::revoke_api_token(this, name)).await;
}

async fn call_api_check_consistency(this: &client::api::Api, cursor: Option<&str>) {
    let _: Result<client::api::admin::ConsistencyPage, client::api::ApiError> =
        crate::send(client::api::Api::check_consistency(this, cursor)).await;
}

async fn call_api_repair_consistency(this: &client::api::Api, cursor: Option<&str>) {
    let _: Result<client::api::admin::ConsistencyPage, client::api::AdminError> =
        crate::send(client::api::Api::repair_consistency(this, cursor)).await;
}

async fn call_api_sales_csv(this: &client::api::Api) {
    let _: Result<Vec<u8>, client::api::ApiError> = crate::send(client::api::Api::sales_csv(this)).await;
}

async fn call_api_sales_xlsx(this: &client::api::Api) {
    let _: Result<Vec<u8>, client::api::ApiError> = crate::send(client::api::Api::sales_xlsx(this)).await;
}

async fn call_api_place_pre_bid(this: &client::api::Api, id: &str, maximum: u64, version: Option<u32>) {
    let _: Result<(), client::api::ApiError> =
        crate::send(client::api::Api::place_pre_bid(this, id, maximum, version)).await;
}

async fn call_api_withdraw_pre_bid(this: &client::api::Api, id: &str) {
    let _: Result<(), client::api::ApiError> = crate::send(client::api::Api::withdraw_pre_bid(this, id)).await;
}

async fn call_api_pre_bid(this: &client::api::Api, id: &str) {
    let _: Result<Option<u64>, client::api::ApiError> = crate::send(client::api::Api::pre_bid(this, id)).await;
}

async fn call_api_show_details(this: &client::api::Api, id: &str) {
    let _: Result<client::api::ShowDetails, client::api::ApiError> =
        crate::send(client::api::Api::show_details(this, id)).await;
}

fn variant_bidder_level_anyone() {
    let _ = client::api::BidderLevel::Anyone;
}

fn variant_bidder_level_account() {
    let _ = client::api::BidderLevel::Account;
}

fn variant_bidder_level_address() {
    let _ = client::api::BidderLevel::Address;
}

fn variant_bidder_level_card() {
    let _ = client::api::BidderLevel::Card;
}

fn call_chat_order_mute(user: &str, minutes: u32) {
    let _: client::api::ChatOrder = client::api::ChatOrder::mute(user, minutes);
}

fn call_chat_order_set_moderator(user: &str, enabled: bool) {
    let _: client::api::ChatOrder = client::api::ChatOrder::set_moderator(user, enabled);
}

fn call_chat_order_ban_word(word: &str, banned: bool) {
    let _: client::api::ChatOrder = client::api::ChatOrder::ban_word(word, banned);
}

fn fields_of_show_details(value: client::api::ShowDetails) {
    let _: String = value.id;
    let _: u64 = value.version;
    let _: String = value.seller;
    let _: Option<String> = value.seller_name;
    let _: String = value.title;
    let _: String = value.description;
    let _: Option<client::api::BidderLevel> = value.bidder_level;
    let _: Option<String> = value.category;
    let _: client::api::ShowPhase = value.phase;
    let _: Option<u64> = value.start_at_ms;
    let _: u64 = value.created_at_ms;
    let _: Option<u64> = value.live_at_ms;
    let _: Option<u64> = value.ended_at_ms;
    let _: Option<client::wire::StreamLocation> = value.stream;
    let _: Option<String> = value.cover;
    let _: Option<String> = value.current;
    let _: Option<String> = value.last;
    let _: Vec<client::api::Lot> = value.lots;
    let _ = client::api::ShowDetails { ..value };
}

fn fields_of_admin_active_move(value: client::api::admin::ActiveMove) {
    let _: client::api::admin::ReplicaMove = value.details;
    let _: Option<String> = value.blocked_by;
    let _ = client::api::admin::ActiveMove { ..value };
}

fn fields_of_admin_activity_sample(value: client::api::admin::ActivitySample) {
    let _: u64 = value.at_ms;
    let _: u64 = value.stall_ms;
    let _: u64 = value.accepted;
    let _: u64 = value.rejected;
    let _: u64 = value.failed;
    let _: Option<f64> = value.p50_ms;
    let _: Option<f64> = value.p99_ms;
    let _: u64 = value.sockets;
    let _: u64 = value.viewers;
    let _ = client::api::admin::ActivitySample { ..value };
}

fn fields_of_admin_admin_access(value: client::api::admin::AdminAccess) {
    let _: String = value.who;
    let _: Vec<String> = value.scopes;
    let _: bool = value.manages_tokens;
    let _: bool = value.enabled;
    let _: bool = value.demo;
    let _: bool = value.starts_nodes;
    let _ = client::api::admin::AdminAccess { ..value };
}

fn fields_of_admin_api_token_info(value: client::api::admin::ApiTokenInfo) {
    let _: String = value.name;
    let _: Vec<String> = value.scopes;
    let _: String = value.created_by;
    let _: u64 = value.created_ms;
    let _: Option<u64> = value.expires_ms;
    let _ = client::api::admin::ApiTokenInfo { ..value };
}

fn fields_of_admin_api_token_list(value: client::api::admin::ApiTokenList) {
    let _: Vec<client::api::admin::ApiTokenInfo> = value.items;
    let _ = client::api::admin::ApiTokenList { ..value };
}

fn fields_of_admin_backup_health(value: client::api::admin::BackupHealth) {
    let _: bool = value.enabled;
    let _: bool = value.encrypted;
    let _: Option<String> = value.cluster;
    let _: Option<u64> = value.restorable_from_ms;
    let _: Option<u64> = value.restorable_until_ms;
    let _: Option<u64> = value.age_ms;
    let _: bool = value.stale;
    let _: Option<String> = value.error;
    let _ = client::api::admin::BackupHealth { ..value };
}

fn fields_of_admin_backup_metadata(value: client::api::admin::BackupMetadata) {
    let _: u32 = value.shard;
    let _: u64 = value.index;
    let _: u64 = value.shard_time;
    let _: u64 = value.auctions;
    let _: u64 = value.events;
    let _: String = value.digest;
    let _: u64 = value.bytes;
    let _: u32 = value.shards;
    let _ = client::api::admin::BackupMetadata { ..value };
}

fn fields_of_admin_backup_summary(value: client::api::admin::BackupSummary) {
    let _: u64 = value.index;
    let _: u64 = value.auctions;
    let _: u64 = value.events;
    let _ = client::api::admin::BackupSummary { ..value };
}

fn fields_of_admin_blocked_shard(value: client::api::admin::BlockedShard) {
    let _: u32 = value.shard;
    let _: String = value.reason;
    let _ = client::api::admin::BlockedShard { ..value };
}

fn fields_of_admin_change_plan(value: client::api::admin::ChangePlan) {
    let _: u64 = value.version;
    let _: bool = value.committed;
    let _: Vec<client::api::admin::PlannedMove> = value.moves;
    let _: Vec<client::api::admin::PlannedLeader> = value.leaders;
    let _: Vec<String> = value.warnings;
    let _ = client::api::admin::ChangePlan { ..value };
}

fn fields_of_admin_clock_status(value: client::api::admin::ClockStatus) {
    let _: u64 = value.node;
    let _: u64 = value.wall_ms;
    let _: u64 = value.wall_error_ms;
    let _: i64 = value.wall_offset_ms;
    let _: u32 = value.sources;
    let _: std::collections::BTreeMap<String, i64> = value.rates_ppm;
    let _: std::collections::BTreeMap<String, String> = value.health_problems;
    let _: Vec<u64> = value.faulty_peers;
    let _ = client::api::admin::ClockStatus { ..value };
}

fn fields_of_admin_cluster_activity(value: client::api::admin::ClusterActivity) {
    let _: Vec<client::api::admin::ActivitySample> = value.samples;
    let _: Vec<client::api::admin::NodeActivity> = value.nodes;
    let _: Vec<client::api::admin::ShardActivity> = value.shards;
    let _: Vec<client::api::admin::StreamActivity> = value.streams;
    let _ = client::api::admin::ClusterActivity { ..value };
}

fn fields_of_admin_cluster_overview(value: client::api::admin::ClusterOverview) {
    let _: u64 = value.node;
    let _: u64 = value.epoch;
    let _: u64 = value.version;
    let _: bool = value.paused;
    let _: bool = value.may_be_stale;
    let _: Vec<String> = value.warnings;
    let _: Vec<client::api::admin::MapNode> = value.nodes;
    let _: Vec<client::api::admin::ShardPlacement> = value.shards;
    let _: Vec<client::api::admin::ActiveMove> = value.moves;
    let _: Vec<client::api::admin::RosterEntry> = value.roster;
    let _: Option<client::api::admin::BackupHealth> = value.backup;
    let _: Vec<client::api::admin::RecoveryFence> = value.fenced;
    let _: Option<client::api::admin::RegionPolicy> = value.region_policy;
    let _: Vec<client::api::admin::BlockedShard> = value.blocked;
    let _: Vec<client::api::admin::PlacementOverride> = value.overrides;
    let _: Vec<client::api::admin::FinishedMove> = value.history;
    let _: Vec<client::api::admin::MapAuditEntry> = value.audit;
    let _ = client::api::admin::ClusterOverview { ..value };
}

fn fields_of_admin_cluster_status(value: client::api::admin::ClusterStatus) {
    let _: u64 = value.me;
    let _: bool = value.demo;
    let _: u64 = value.epoch;
    let _: Vec<client::api::admin::NodeSummary> = value.nodes;
    let _: Vec<client::api::admin::ShardStatus> = value.shards;
    let _: Vec<client::api::admin::StreamStatus> = value.streams;
    let _: Vec<client::api::admin::ClockStatus> = value.clocks;
    let _: Vec<client::api::admin::RosterEntry> = value.roster;
    let _: Option<client::api::admin::RegionPolicy> = value.region_policy;
    let _ = client::api::admin::ClusterStatus { ..value };
}

fn fields_of_admin_cluster_versions(value: client::api::admin::ClusterVersions) {
    let _: u32 = value.cluster_version;
    let _: Vec<client::api::admin::NodeVersion> = value.nodes;
    let _ = client::api::admin::ClusterVersions { ..value };
}

fn fields_of_admin_consistency_page(value: client::api::admin::ConsistencyPage) {
    let _: u64 = value.checked;
    let _: u64 = value.in_flight;
    let _: Vec<client::api::admin::ConsistencyViolation> = value.violations;
    let _: bool = value.is_waiting;
    let _: Option<String> = value.next;
    let _ = client::api::admin::ConsistencyPage { ..value };
}

fn fields_of_admin_consistency_violation(value: client::api::admin::ConsistencyViolation) {
    let _: String = value.code;
    let _: String = value.object;
    let _: String = value.description;
    let _: client::api::admin::ViolationOutcome = value.outcome;
    let _: String = value.action;
    let _ = client::api::admin::ConsistencyViolation { ..value };
}

fn fields_of_admin_created_api_token(value: client::api::admin::CreatedApiToken) {
    let _: String = value.token;
    let _: client::api::admin::ApiTokenInfo = value.info;
    let _ = client::api::admin::CreatedApiToken { ..value };
}

fn fields_of_admin_epoch_backlog(value: client::api::admin::EpochBacklog) {
    let _: u64 = value.term;
    let _: u32 = value.sub_epoch;
    let _: u64 = value.base;
    let _: String = value.auction;
    let _: u64 = value.watermark;
    let _: u64 = value.seq;
    let _ = client::api::admin::EpochBacklog { ..value };
}
