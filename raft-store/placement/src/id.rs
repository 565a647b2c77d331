//! The ids of nodes, shards and replicas.

/// A node's id, chosen by the operator and never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct NodeId(pub u64);

/// A shard: one Raft group and its auctions. Shard 0 (meta) holds the cluster map, and shards 1..=n hold auctions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ShardId(pub u32);

impl ShardId {
    /// The shard that holds the cluster map.
    pub const META: ShardId = ShardId(0);
}

/// A replica's id within its Raft group. Every placement gets a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplicaId(pub u64);
