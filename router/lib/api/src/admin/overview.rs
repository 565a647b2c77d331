//! The cluster map with its nodes, placement, replica moves and audit log.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The cluster map, with node liveness, leaders and moves in progress.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterOverview {
    /// The shard node whose view this is.
    pub node: u64,
    /// The epoch of the cluster map.
    pub epoch: u64,
    /// The map version, on which a change can be made conditional.
    pub version: u64,
    /// Whether rebalancing is paused.
    pub paused: bool,
    /// The meta shard's leader did not respond, so the map may be stale.
    #[serde(rename = "may_be_old")]
    pub may_be_stale: bool,
    /// Problems with the nodes' configuration, disks or regions.
    pub warnings: Vec<String>,
    /// Everything that holds the cluster.
    pub holds: Vec<ClusterHold>,
    /// The shard nodes.
    pub nodes: Vec<MapNode>,
    /// All shards, starting with the meta shard (0).
    pub shards: Vec<ShardPlacement>,
    /// Replica moves in progress.
    pub moves: Vec<ActiveMove>,
    /// All nodes, including the stateless ones.
    #[serde(default)]
    pub roster: Vec<RosterEntry>,
    /// The state of continuous backup.
    pub backup: BackupHealth,
    /// Whether the cluster is the live site.
    pub run_state: RunState,
    /// Shards that are offline for a restore or unsafe recovery.
    #[serde(rename = "sealed")]
    pub fenced: Vec<RecoveryFence>,
    /// The region policy, if there is one.
    pub region_policy: Option<RegionPolicy>,
    /// Shards whose next move has to wait.
    #[serde(rename = "waits")]
    pub blocked: Vec<BlockedShard>,
    /// The operators' placement overrides.
    pub overrides: Vec<PlacementOverride>,
    /// Recently finished moves, oldest first.
    pub history: Vec<FinishedMove>,
    /// Recent changes of the map, oldest first.
    pub audit: Vec<MapAuditEntry>,
}

/// A state that stops part of the cluster's work until an operator, or a missing node, ends it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterHold {
    /// `voter_wait`, `upgrading`, `checking`, `awaiting_restore`, `restoring`, `drill`, `backup_unchecked`,
    /// `rolled_back`, `paused`, `shard_offline` or `moves_paused`. Later releases may add kinds.
    pub kind: String,
    /// What waits, and why.
    pub message: String,
    /// The command that ends the hold. `null` while no command is needed.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub exit: Option<String>,
}

/// Whether a cluster may act on the outside world.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RunState {
    /// `live`, `drill`, or for a new cluster `checking` (its backup location), `waiting` or `restoring`.
    pub mode: String,
    /// Whether jobs and scheduled starts wait for `rushroom admin cluster resume`.
    pub paused: bool,
}

/// A shard node in the cluster map. Its counts of replicas and leaders leave out the meta shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MapNode {
    /// Node id.
    pub id: u64,
    /// Its failure domain.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its relative share of the shards.
    pub weight: u32,
    /// Its base URL for clients.
    pub http: String,
    /// Its `host:port` for other nodes.
    pub grpc: String,
    /// Its membership state.
    #[serde(rename = "standing")]
    pub state: NodeState,
    /// Whether it is being decommissioned. Until that finishes, its `standing` is `draining` and it can be resumed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub decommissioning: bool,
    /// For a decommissioned node, the node that has its item media, recordings and chat logs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub successor: Option<u64>,
    /// Whether the responding node's failure detector considers it alive.
    pub alive: bool,
    /// The number of replicas that it holds.
    pub replicas: u64,
    /// The number of shards that it leads.
    pub leads: u64,
    /// The number of moves in progress that involve it.
    pub moves: u64,
    /// Whether it holds a replica of the meta shard.
    pub has_meta_replica: bool,
    /// Deprecated: use `has_meta_replica`. A stateless node of release 0.6.0 requires it.
    #[cfg_attr(feature = "openapi", schema(deprecated))]
    pub keeps_map: bool,
    /// The typical round trip in milliseconds to each shard node outside its LAN, by node id.
    #[serde(default)]
    pub round_trips: BTreeMap<String, u32>,
}

/// A shard node's membership state.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// Receives shards according to its weight.
    #[default]
    Active,
    /// Gives up leadership, and its replicas if other nodes can take them.
    Draining,
    /// Was unreachable for too long, so its replicas are replaced.
    Lost,
    /// Permanently removed.
    Decommissioned,
}

/// A node's roles and load. A load is `null` if the node lacks the role or has not reported.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RosterEntry {
    /// Node id.
    pub id: u64,
    /// Its roles, such as `shard`, `edge` and `sfu`.
    pub roles: Vec<String>,
    /// Its failure domain.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its base URL for clients.
    pub http: String,
    /// Its `host:port` for other nodes.
    pub grpc: String,
    /// Whether it is shutting down or being removed, and gets no new clients.
    pub draining: bool,
    /// WebSockets on its edge.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub sockets: Option<NodeLoad>,
    /// Video viewers on its SFU.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub viewers: Option<NodeLoad>,
    /// Video publishers on its SFU.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub publishers: Option<NodeLoad>,
    /// The typical round trip in milliseconds to each shard node outside its LAN, by node id.
    #[serde(default)]
    pub round_trips: BTreeMap<String, u32>,
}

/// The use of one of a node's limited resources.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeLoad {
    /// The amount in use at the node's last report.
    pub used: u64,
    /// The node's limit.
    pub capacity: u64,
}

/// The nodes that hold a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardPlacement {
    /// Shard id.
    pub id: u32,
    /// The leader. `null` unless the shard can commit.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub leader: Option<u64>,
    /// Whether its leader reaches a quorum of open, confirmed voters.
    pub can_commit: bool,
    /// `available`, or why it cannot commit: `no_leader`, `unconfirmed`, `no_quorum`, `restoring` or `upgrading`.
    pub availability: String,
    /// The nodes whose replica is unreachable, closed or unconfirmed.
    pub offline: Vec<u64>,
    /// The region that leads it under the region policy.
    pub home_region: Option<String>,
    /// The nodes that hold a replica.
    pub replicas: Vec<u64>,
    /// The Raft ids of those replicas, in the same order.
    pub replica_ids: Vec<u64>,
    /// The target nodes, until the shard has reached them.
    #[serde(rename = "goal")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub target: Option<Vec<u64>>,
}

/// The move of one replica between nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ReplicaMove {
    /// Shard id.
    pub shard: u32,
    /// A sequence number, in the order in which moves began.
    pub id: u64,
    /// The node that loses a replica. `null` if the move only adds one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub from: Option<u64>,
    /// The id of that replica.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub from_replica: Option<u64>,
    /// The node that gets a replica. `null` if the move only removes one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub to: Option<u64>,
    /// The id of the new replica.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub to_replica: Option<u64>,
    /// The last completed step: `planned`, `learner`, `caught up`, `joint`, `handed over` or `removed`.
    pub step: String,
    /// Whether the move was cancelled and is rolled back.
    #[serde(rename = "back")]
    pub rolling_back: bool,
    /// Why the replica moves.
    pub reason: String,
    /// The operator's reason for forcing the move.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub forced: Option<String>,
    /// When it was planned, in Unix milliseconds.
    #[serde(rename = "began_ms")]
    pub started_ms: u64,
}

/// A replica move in progress.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ActiveMove {
    /// The move.
    #[serde(flatten)]
    pub details: ReplicaMove,
    /// Why it is blocked.
    #[serde(rename = "waits")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub blocked_by: Option<String>,
}

/// A replica move that has completed or was rolled back.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FinishedMove {
    /// The move's final state.
    #[serde(flatten)]
    pub details: ReplicaMove,
    /// When it ended, in Unix milliseconds.
    #[serde(rename = "ended_ms")]
    pub finished_ms: u64,
}

/// A shard whose next move has to wait.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BlockedShard {
    /// Shard id.
    pub shard: u32,
    /// What it waits for.
    #[serde(rename = "why")]
    pub reason: String,
}

/// A shard that no node may open until its restore or unsafe recovery has finished.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RecoveryFence {
    /// Shard id.
    pub shard: u32,
    /// The node that restores it.
    pub node: u64,
    /// `a backup` or `a survivor`.
    #[serde(rename = "from")]
    pub source: String,
    /// The operator's reason.
    #[serde(rename = "why")]
    pub reason: String,
    /// When the fence was set, in Unix milliseconds.
    pub since_ms: u64,
}

/// An operator's exception to the placement rules.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlacementOverride {
    /// Shard id.
    pub shard: u32,
    /// What it requires.
    pub constraint: PlacementConstraint,
    /// Deprecated: use `constraint`. The console and a stateless node of release 0.6.0 require it.
    #[cfg_attr(feature = "openapi", schema(deprecated, value_type = String))]
    pub wish: PlacementConstraint,
    /// The node to which the constraint applies.
    pub node: u64,
    /// Who requested it.
    pub owner: String,
    /// When it expires, in Unix milliseconds.
    pub until_ms: u64,
}

/// What an override requires of a shard and a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PlacementConstraint {
    /// The node keeps a replica.
    #[default]
    Pin,
    /// The node gets no replica.
    Exclude,
    /// The node leads the shard when it can.
    PreferLeader,
}

/// A recorded change of the cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MapAuditEntry {
    /// When it was made, in Unix milliseconds.
    pub at_ms: u64,
    /// Who requested it.
    #[serde(rename = "who")]
    pub actor: String,
    /// What changed.
    #[serde(rename = "what")]
    pub description: String,
    /// The reason given to force it.
    #[serde(rename = "why")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub force_reason: Option<String>,
    /// The resulting map version.
    pub version: u64,
}

/// The regions that lead the shards. Either `leader_region` is set, or `markets` is not empty.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RegionPolicy {
    /// The region that leads all auction shards.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub leader_region: Option<String>,
    /// The regions among which the auction shards are divided.
    pub markets: Vec<String>,
    /// The largest failure that every shard must survive.
    pub survive: SurvivalGoal,
}

/// The largest failure that every shard must survive. `zone`, the default, keeps all replicas in the leader's region.
/// `region` spreads them over three regions.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum SurvivalGoal {
    /// The loss of one zone.
    #[default]
    Zone,
    /// The loss of one region.
    Region,
}

/// The state of continuous backup. The cluster can be restored to any time in the restore window.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupHealth {
    /// Whether continuous backup is configured.
    pub enabled: bool,
    /// Whether backups are encrypted.
    pub encrypted: bool,
    /// The cluster's id in the backup store. `null` until continuous backup first runs.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub cluster: Option<String>,
    /// The start of the window, in Unix milliseconds. `null` until every shard has been backed up.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub restorable_from_ms: Option<u64>,
    /// The end of the window.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub restorable_until_ms: Option<u64>,
    /// The time since the end of the window or, without one, since the node started to back up.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub age_ms: Option<u64>,
    /// Whether there is no restore window, or the age is higher than `backup.interval_ms` explains.
    pub stale: bool,
    /// Why the cluster left its previous backup history. Absent if it had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// A current failure on any node.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub error: Option<String>,
}
