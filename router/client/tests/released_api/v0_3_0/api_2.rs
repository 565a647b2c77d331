//! The items of `client::api` in 0.3.0. Generated: see `main.rs`.

fn fields_of_admin_finished_move(value: client::api::admin::FinishedMove) {
    let _: client::api::admin::ReplicaMove = value.details;
    let _: u64 = value.finished_ms;
    let _ = client::api::admin::FinishedMove { ..value };
}

fn fields_of_admin_joining_node(value: client::api::admin::JoiningNode) {
    let _: u64 = value.id;
    let _: String = value.zone;
    let _: String = value.region;
    let _: u32 = value.weight;
    let _: String = value.grpc;
    let _: String = value.http;
    let _: String = value.trunk;
    let _: u32 = value.max_cluster_version;
    let _ = client::api::admin::JoiningNode { ..value };
}

fn fields_of_admin_leader_address(value: client::api::admin::LeaderAddress) {
    let _: u64 = value.node;
    let _: String = value.http;
    let _ = client::api::admin::LeaderAddress { ..value };
}

fn fields_of_admin_leader_transfer(value: client::api::admin::LeaderTransfer) {
    let _: Option<u64> = value.to;
    let _: Option<String> = value.force;
    let _: bool = value.dry_run;
    let _ = client::api::admin::LeaderTransfer { ..value };
}

fn fields_of_admin_leader_transfer_result(value: client::api::admin::LeaderTransferResult) {
    let _: u32 = value.shard;
    let _: u64 = value.leader;
    let _: bool = value.done;
    let _ = client::api::admin::LeaderTransferResult { ..value };
}

fn fields_of_admin_lost_auctions(value: client::api::admin::LostAuctions) {
    let _: std::collections::BTreeMap<String, String> = value.auctions;
    let _: u64 = value.unnamed;
    let _ = client::api::admin::LostAuctions { ..value };
}

fn fields_of_admin_map_audit_entry(value: client::api::admin::MapAuditEntry) {
    let _: u64 = value.at_ms;
    let _: String = value.actor;
    let _: String = value.description;
    let _: Option<String> = value.force_reason;
    let _: u64 = value.version;
    let _ = client::api::admin::MapAuditEntry { ..value };
}

fn variant_admin_map_change_drain(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Drain { node, .. } = &value {
        let _: u64 = *node;
    }
}

fn variant_admin_map_change_resume(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Resume { node, .. } = &value {
        let _: u64 = *node;
    }
}

fn variant_admin_map_change_weight(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Weight { node, weight, .. } = &value {
        let _: u64 = *node;
        let _: u32 = *weight;
    }
}

fn variant_admin_map_change_decommission(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Decommission { node, .. } = &value {
        let _: u64 = *node;
    }
}

fn variant_admin_map_change_move(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Move { shard, from, to, .. } = &value {
        let _: u32 = *shard;
        let _: u64 = *from;
        let _: u64 = *to;
    }
}

fn variant_admin_map_change_pin(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Pin { shard, node, hours, .. } = &value {
        let _: u32 = *shard;
        let _: u64 = *node;
        let _: Option<u64> = *hours;
    }
}

fn variant_admin_map_change_exclude(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Exclude { shard, node, hours, .. } = &value {
        let _: u32 = *shard;
        let _: u64 = *node;
        let _: Option<u64> = *hours;
    }
}

fn variant_admin_map_change_prefer_leader(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::PreferLeader { shard, node, hours, .. } = &value {
        let _: u32 = *shard;
        let _: u64 = *node;
        let _: Option<u64> = *hours;
    }
}

fn variant_admin_map_change_clear_override(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::ClearOverride { shard, node, .. } = &value {
        let _: u32 = *shard;
        let _: u64 = *node;
    }
}

fn variant_admin_map_change_cancel(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Cancel { shard, .. } = &value {
        let _: Option<u32> = *shard;
    }
}

fn variant_admin_map_change_rebalance(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Rebalance { .. } = &value {}
}

fn variant_admin_map_change_pause(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Pause { .. } = &value {}
}

fn variant_admin_map_change_resume_rebalance(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::ResumeRebalance { .. } = &value {}
}

fn variant_admin_map_change_upgrade(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Upgrade { to, .. } = &value {
        let _: u32 = *to;
    }
}

fn variant_admin_map_change_restart(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Restart { node, .. } = &value {
        let _: u64 = *node;
    }
}

fn variant_admin_map_change_join() {
    let _ = |f0: client::api::admin::JoiningNode| client::api::admin::MapChange::Join(f0);
}

fn variant_admin_map_change_leader_region(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::LeaderRegion { region, survive, .. } = &value {
        let _: String = *region;
        let _: client::api::admin::SurvivalGoal = *survive;
    }
}

fn variant_admin_map_change_markets(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::Markets { regions, survive, .. } = &value {
        let _: Vec<String> = *regions;
        let _: client::api::admin::SurvivalGoal = *survive;
    }
}

fn variant_admin_map_change_clear_regions(value: client::api::admin::MapChange) {
    if let client::api::admin::MapChange::ClearRegions { .. } = &value {}
}

fn fields_of_admin_map_change_request(value: client::api::admin::MapChangeRequest) {
    let _: client::api::admin::MapChange = value.change;
    let _: bool = value.dry_run;
    let _: Option<u64> = value.version;
    let _: Option<String> = value.force;
    let _ = client::api::admin::MapChangeRequest { ..value };
}

fn fields_of_admin_map_node(value: client::api::admin::MapNode) {
    let _: u64 = value.id;
    let _: String = value.zone;
    let _: String = value.region;
    let _: u32 = value.weight;
    let _: String = value.http;
    let _: String = value.grpc;
    let _: client::api::admin::NodeState = value.state;
    let _: bool = value.alive;
    let _: u64 = value.replicas;
    let _: u64 = value.leads;
    let _: u64 = value.moves;
    let _: Option<bool> = value.has_meta_replica;
    let _: bool = value.keeps_map;
    let _: std::collections::BTreeMap<String, u32> = value.round_trips;
    let _ = client::api::admin::MapNode { ..value };
}

fn fields_of_admin_new_api_token(value: client::api::admin::NewApiToken) {
    let _: String = value.name;
    let _: Vec<String> = value.scopes;
    let _: Option<u64> = value.expires_in_s;
    let _ = client::api::admin::NewApiToken { ..value };
}

fn fields_of_admin_node_activity(value: client::api::admin::NodeActivity) {
    let _: u64 = value.id;
    let _: f64 = value.bids_per_s;
    let _ = client::api::admin::NodeActivity { ..value };
}

fn fields_of_admin_node_load(value: client::api::admin::NodeLoad) {
    let _: u64 = value.used;
    let _: u64 = value.capacity;
    let _ = client::api::admin::NodeLoad { ..value };
}

fn variant_admin_node_state_active() {
    let _ = client::api::admin::NodeState::Active;
}

fn variant_admin_node_state_draining() {
    let _ = client::api::admin::NodeState::Draining;
}

fn variant_admin_node_state_lost() {
    let _ = client::api::admin::NodeState::Lost;
}

fn variant_admin_node_state_decommissioned() {
    let _ = client::api::admin::NodeState::Decommissioned;
}

fn fields_of_admin_node_summary(value: client::api::admin::NodeSummary) {
    let _: u64 = value.id;
    let _: String = value.zone;
    let _: String = value.region;
    let _: String = value.http;
    let _: bool = value.alive;
    let _: u32 = value.weight;
    let _ = client::api::admin::NodeSummary { ..value };
}

fn fields_of_admin_node_version(value: client::api::admin::NodeVersion) {
    let _: u64 = value.id;
    let _: bool = value.reachable;
    let _: String = value.build;
    let _: u32 = value.max_cluster_version;
    let _ = client::api::admin::NodeVersion { ..value };
}

fn fields_of_admin_placement_candidate(value: client::api::admin::PlacementCandidate) {
    let _: u64 = value.node;
    let _: String = value.zone;
    let _: Option<String> = value.region;
    let _: client::api::admin::NodeState = value.state;
    let _: u32 = value.weight;
    let _: Option<f64> = value.score;
    let _: Option<u64> = value.rank;
    let _: u64 = value.replica_count;
    let _: u64 = value.load_bound;
    let _: bool = value.has_replica;
    let _: bool = value.in_target;
    let _ = client::api::admin::PlacementCandidate { ..value };
}

fn variant_admin_placement_constraint_pin() {
    let _ = client::api::admin::PlacementConstraint::Pin;
}

fn variant_admin_placement_constraint_exclude() {
    let _ = client::api::admin::PlacementConstraint::Exclude;
}

fn variant_admin_placement_constraint_prefer_leader() {
    let _ = client::api::admin::PlacementConstraint::PreferLeader;
}

fn fields_of_admin_placement_explanation(value: client::api::admin::PlacementExplanation) {
    let _: u32 = value.shard;
    let _: Vec<client::api::admin::PlacementCandidate> = value.candidates;
    let _: Vec<client::api::admin::PlacementOverride> = value.overrides;
    let _: Option<Vec<String>> = value.notes;
    let _: Vec<String> = value.void;
    let _: Option<String> = value.home_region;
    let _: Option<Vec<u64>> = value.target;
    let _ = client::api::admin::PlacementExplanation { ..value };
}

fn fields_of_admin_placement_override(value: client::api::admin::PlacementOverride) {
    let _: u32 = value.shard;
    let _: Option<client::api::admin::PlacementConstraint> = value.constraint;
    let _: client::api::admin::PlacementConstraint = value.wish;
    let _: u64 = value.node;
    let _: String = value.owner;
    let _: u64 = value.until_ms;
    let _ = client::api::admin::PlacementOverride { ..value };
}

fn fields_of_admin_planned_leader(value: client::api::admin::PlannedLeader) {
    let _: u32 = value.shard;
    let _: Option<u64> = value.from;
    let _: Option<u64> = value.to;
    let _ = client::api::admin::PlannedLeader { ..value };
}

fn fields_of_admin_planned_move(value: client::api::admin::PlannedMove) {
    let _: u32 = value.shard;
    let _: Option<u64> = value.from;
    let _: Option<u64> = value.to;
    let _: String = value.reason;
    let _ = client::api::admin::PlannedMove { ..value };
}

fn fields_of_admin_recovery_fence(value: client::api::admin::RecoveryFence) {
    let _: u32 = value.shard;
    let _: u64 = value.node;
    let _: String = value.source;
    let _: String = value.reason;
    let _: u64 = value.since_ms;
    let _ = client::api::admin::RecoveryFence { ..value };
}

fn fields_of_admin_recovery_outcome(value: client::api::admin::RecoveryOutcome) {
    let _: u32 = value.shard;
    let _: u64 = value.node;
    let _: u64 = value.replica;
    let _: u64 = value.index;
    let _: u64 = value.auctions;
    let _: u64 = value.epoch;
    let _: Option<client::api::admin::LostAuctions> = value.lost;
    let _ = client::api::admin::RecoveryOutcome { ..value };
}

fn fields_of_admin_recovery_plan(value: client::api::admin::RecoveryPlan) {
    let _: client::api::admin::RecoveryStep = value.step;
    let _: u32 = value.shard;
    let _: u64 = value.node;
    let _: Option<client::api::admin::BackupSummary> = value.backup;
    let _: Option<Vec<client::api::admin::ReplicaReport>> = value.replicas;
    let _: Option<client::api::admin::LostAuctions> = value.lost;
    let _: Option<bool> = value.done;
    let _ = client::api::admin::RecoveryPlan { ..value };
}

fn variant_admin_recovery_progress_planned() {
    let _ = |f0: client::api::admin::RecoveryPlan| client::api::admin::RecoveryProgress::Planned(f0);
}

fn variant_admin_recovery_progress_step(value: client::api::admin::RecoveryProgress) {
    if let client::api::admin::RecoveryProgress::Step { step, shard, .. } = &value {
        let _: client::api::admin::RecoveryStep = *step;
        let _: u32 = *shard;
    }
}
