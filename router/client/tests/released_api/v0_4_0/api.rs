//! The items of `client::api` in 0.4.0. Generated: see `main.rs`.

async fn call_api_failed_webhooks(this: &client::api::Api, cursor: Option<&str>) {
    let _: Result<client::api::admin::FailedWebhookPage, client::api::ApiError> =
        crate::send(client::api::Api::failed_webhooks(this, cursor)).await;
}

async fn call_api_replay_webhooks(this: &client::api::Api, request: &client::api::admin::WebhookReplay) {
    let _: Result<client::api::admin::WebhookReplayPage, client::api::AdminError> =
        crate::send(client::api::Api::replay_webhooks(this, request)).await;
}

async fn call_api_show_view(this: &client::api::Api, id: &str) {
    let _: Result<client::api::ShowView, client::api::ApiError> =
        crate::send(client::api::Api::show_view(this, id)).await;
}

fn fields_of_lot_view(value: client::api::LotView) {
    let _: String = value.auction;
    let _: Option<u32> = value.number;
    let _: String = value.title;
    let _: Option<String> = value.cover;
    let _: String = value.currency;
    let _: u64 = value.start_price;
    let _: u64 = value.duration_ms;
    let _: Option<u64> = value.buy_now;
    let _: client::api::LotStatus = value.status;
    let _: Option<String> = value.outcome;
    let _: Option<u64> = value.price;
    let _: Option<String> = value.winner;
    let _: Option<String> = value.winner_name;
    let _: Option<String> = value.relisted_as;
    let _: Option<String> = value.media_of;
    let _ = client::api::LotView { ..value };
}

fn fields_of_show_view(value: client::api::ShowView) {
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
    let _: Vec<client::api::LotView> = value.lots;
    let _ = client::api::ShowView { ..value };
}

fn fields_of_admin_backup_health(value: client::api::admin::BackupHealth) {
    let _: bool = value.enabled;
    let _: bool = value.encrypted;
    let _: Option<String> = value.cluster;
    let _: Option<u64> = value.restorable_from_ms;
    let _: Option<u64> = value.restorable_until_ms;
    let _: Option<u64> = value.age_ms;
    let _: bool = value.stale;
    let _: Option<String> = value.origin;
    let _: Option<String> = value.error;
    let _ = client::api::admin::BackupHealth { ..value };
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
    let _: Option<client::api::admin::RunState> = value.run_state;
    let _: Vec<client::api::admin::RecoveryFence> = value.fenced;
    let _: Option<client::api::admin::RegionPolicy> = value.region_policy;
    let _: Vec<client::api::admin::BlockedShard> = value.blocked;
    let _: Vec<client::api::admin::PlacementOverride> = value.overrides;
    let _: Vec<client::api::admin::FinishedMove> = value.history;
    let _: Vec<client::api::admin::MapAuditEntry> = value.audit;
    let _ = client::api::admin::ClusterOverview { ..value };
}

fn fields_of_admin_failed_webhook(value: client::api::admin::FailedWebhook) {
    let _: String = value.event;
    let _: String = value.event_type;
    let _: String = value.auction;
    let _: String = value.endpoint;
    let _: String = value.error;
    let _: u64 = value.failed_ms;
    let _: Option<u64> = value.retry_ms;
    let _ = client::api::admin::FailedWebhook { ..value };
}

fn fields_of_admin_failed_webhook_page(value: client::api::admin::FailedWebhookPage) {
    let _: Vec<client::api::admin::FailedWebhook> = value.items;
    let _: Vec<String> = value.endpoints;
    let _: Option<String> = value.next;
    let _ = client::api::admin::FailedWebhookPage { ..value };
}

fn fields_of_admin_node_activity(value: client::api::admin::NodeActivity) {
    let _: u64 = value.id;
    let _: f64 = value.bids_per_s;
    let _: f64 = value.scheduler_lag_ms;
    let _: std::collections::BTreeMap<String, f64> = value.refused_per_s;
    let _ = client::api::admin::NodeActivity { ..value };
}

fn fields_of_admin_run_state(value: client::api::admin::RunState) {
    let _: String = value.mode;
    let _: bool = value.paused;
    let _ = client::api::admin::RunState { ..value };
}

fn fields_of_admin_webhook_replay(value: client::api::admin::WebhookReplay) {
    let _: Option<String> = value.event;
    let _: Option<String> = value.endpoint;
    let _: Option<String> = value.to;
    let _: Option<String> = value.cursor;
    let _ = client::api::admin::WebhookReplay { ..value };
}

fn fields_of_admin_webhook_replay_page(value: client::api::admin::WebhookReplayPage) {
    let _: u64 = value.queued;
    let _: u64 = value.skipped;
    let _: Option<String> = value.next;
    let _ = client::api::admin::WebhookReplayPage { ..value };
}

const _: &str = client::api::admin::scopes::ORDERS_MARK_REFUNDED;

fn call_admin_scopes_all() {
    fn check(_: impl Iterator<Item = (&'static str, &'static str)> + Clone) {}
    check(client::api::admin::scopes::all());
}
