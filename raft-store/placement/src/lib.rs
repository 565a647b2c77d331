//! Shard placement: the cluster map, and the algorithms that assign replicas to nodes and rebalance them.
//!
//! The leader of the meta shard (shard 0) computes the placement and stores it there as a `ClusterMap` with an epoch.
//! All other nodes only read the map, so floating point or library differences cannot make two nodes disagree.
//!
//! ```text
//!   auction id --shard_of--> shard --ClusterMap--> replicas          (every request: one hash, one lookup)
//!   nodes, weights --rank--> rendezvous order --place--> ClusterMap  (at bootstrap, on the meta leader)
//!   ClusterMap, MapChange --plan--> ClusterMap with targets          (an operator, or a node that stays down)
//!   ClusterMap, observed state --reconciler--> next steps            (on the meta leader, until the target is reached)
//!   ClusterMap, observed state --shard_health--> can it commit?      (status, readiness, gauges, recovery)
//!   stream key --rank--> a relay's parent and spare                  (`sfu`)
//! ```
//!
//! The crate does no I/O and reads no clock. Node liveness is an argument.

mod change;
mod explain;
mod health;
mod id;
mod map;
pub mod place;
pub mod plan;
mod quorum;
pub mod rank;
pub mod reconciler;
mod restart;
pub mod roster;
pub mod rtt;

pub use change::{ChangeRejection, MapChange, TEXT_MAX, WEIGHT_MAX};
pub use explain::{Candidate, PlacementExplanation, explain};
pub use health::{Availability, ShardHealth, VoterWait, describe_problems, shard_health};
pub use id::{NodeId, ReplicaId, ShardId};
pub use map::overrides::{Constraint, Override};
pub use map::rebalance_state::{
    AuditEntry, FinishedMove, MoveStep, NodeState, RebalanceState, RecoveryFence, RecoverySource, ReplicaMove,
};
pub use map::region_policy::{LeaderRegions, RegionLayout, RegionPolicy, Survival};
pub use map::run_state::{ClusterMode, ModeChange, RunState, SiteRollback};
pub use map::{ClusterMap, Node, Placement};
pub use place::{PlacementRules, place, regions::region_warnings};
pub use plan::{Plan, PlannedMove, plan};
pub use rank::{MAX_SHARDS, rank, shard_of};
pub use reconciler::{GroupOp, ObservedCluster, ObservedGroup, ReconcileOutput, reconcile_once};
pub use restart::{check_safe_to_stop, check_safe_to_transfer};
