//! The openraft type configuration: log entry payloads, apply responses and type aliases.
//!
//! The proposing leader encodes a payload once, and the same bytes go to its own WAL and to every follower.
//! `EncodedPayload` carries the value and its bytes together. openraft's own serialization is never used.
//!
//! A Raft node id is a replica id, distinct from the id of the node that hosts it. Each placement of a shard gets a new
//! one and ids are never reused, because a wiped replica that returned under its old id could vote twice in a term.
//!
//! `codec` converts domain types to protobuf, and `codec::raft_proto` converts openraft's types.

use auction::{ApplyResult, ShardEntry};
use bytes::Bytes;
use marketplace::{account, item_media, moderation, order, record};
use openraft::{impls, type_config::alias};
use placement::{ClusterMap, NodeId};
use std::{fmt, sync::Arc};

/// The W3C trace context of a command's sender. It is logged so that the trace continues on every replica.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TraceContext {
    /// 128-bit trace id.
    pub trace: u128,
    /// The span that sent it.
    pub span: u64,
    /// Trace flags (bit 0: sampled).
    pub flags: u8,
}

/// The application payload of one Raft log entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Payload {
    /// An advance of the shard clock, with a batch of auction commands.
    Entry {
        /// For `auction::Shard::apply`.
        entry: Arc<ShardEntry>,
        /// The trace contexts of the sampled commands, by ascending position in `entry.commands`.
        traces: Vec<(u32, TraceContext)>,
    },
    /// A change of the cluster map (shard 0 only).
    Meta(MetaCommand),
    /// Raises the rules version with which the shard's auctions go live from now on.
    Rules(u32),
    /// An account command.
    Account(account::AccountCommand),
    /// A chat moderation command.
    Moderation(moderation::ModerationCommand),
    /// An order command.
    Order(order::OrderCommand),
    /// An item media command.
    ItemMedia(item_media::MediaCommand),
    /// A conditional write of records.
    Records(record::RecordCommit),
    /// Record commits and account commands. They are applied in order, and each can fail alone.
    Batch(Vec<Payload>),
    /// Records that the shard has lost writes in a rollback of the cluster's disks.
    Rollback {
        /// The shard's number.
        shard: u32,
        /// The new feed epoch. The entry has no effect on a shard that has reached it.
        epoch: u64,
        /// The shard has lost nothing from before this Unix time.
        since_ms: u64,
    },
}

impl Payload {
    /// An entry without traces.
    #[must_use]
    pub fn entry(entry: ShardEntry) -> Payload {
        Payload::Entry {
            entry: Arc::new(entry),
            traces: Vec::new(),
        }
    }

    /// Whether it can write or erase personal data, which must not stay on the disk indefinitely.
    pub(crate) fn is_erasable(&self) -> bool {
        matches!(self, Payload::Account(_) | Payload::Records(_) | Payload::Batch(_))
    }

    /// Whether it may be a part of a `Batch`.
    pub(crate) fn is_batchable(&self) -> bool {
        matches!(self, Payload::Account(_) | Payload::Records(_))
    }

    /// The parts of a batch, or else the payload itself.
    #[must_use]
    pub fn parts(&self) -> &[Payload] {
        match self {
            Payload::Batch(parts) => parts,
            single => std::slice::from_ref(single),
        }
    }
}

/// A change of shard 0's state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MetaCommand {
    /// Compare-and-set on the map's epoch: stores `map` if the current epoch is `expected` (0 if there is no map).
    StoreMap {
        /// The epoch that the sender saw.
        expected: u64,
        /// The new map; its epoch is `expected + 1`.
        map: Box<ClusterMap>,
    },
    /// Compare-and-set on the map's `rebalance.version`. Used for every update after bootstrap.
    UpdateMap {
        /// The version that the sender saw.
        expected: u64,
        /// The new map; its version is newer, its epoch not older.
        map: Box<ClusterMap>,
    },
}

/// The result of applying a log entry, returned to its proposer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ApplyResponse {
    /// No result: the entry was blank, a membership change, a rules change or a rollback.
    Empty,
    /// The result of a batch of auction commands.
    Entry(Arc<ApplyResult>),
    /// The result of a meta command.
    Meta {
        /// The stored map's epoch.
        epoch: u64,
        /// Whether the compare-and-set succeeded.
        stored: bool,
    },
    /// The result of an account command.
    Account(account::AccountResult),
    /// The result of a chat moderation command.
    Moderation(moderation::ModerationResult),
    /// The result of an order command.
    Order(order::OrderResult),
    /// The result of an item media command.
    ItemMedia(item_media::MediaResult),
    /// The result of a record commit.
    Records {
        /// Whether every record had the expected version.
        committed: bool,
    },
    /// The result of each part of a batch.
    Batch(Vec<ApplyResponse>),
}

impl fmt::Display for ApplyResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ApplyResponse::Empty => f.write_str("empty"),
            ApplyResponse::Entry(_) => f.write_str("entry"),
            ApplyResponse::Account(_) => f.write_str("account"),
            ApplyResponse::Moderation(_) => f.write_str("moderation"),
            ApplyResponse::Order(_) => f.write_str("order"),
            ApplyResponse::ItemMedia(_) => f.write_str("item media"),
            ApplyResponse::Records { committed } => write!(f, "records committed {committed}"),
            ApplyResponse::Batch(parts) => write!(f, "batch of {}", parts.len()),
            ApplyResponse::Meta { epoch, stored } => write!(f, "meta epoch {epoch} stored {stored}"),
        }
    }
}

/// A payload together with its bytes. Cheap to clone: the log cache, the disk and every follower share one.
#[derive(Clone)]
pub struct EncodedPayload(Arc<(Payload, Bytes, u64)>);

impl EncodedPayload {
    /// Pairs a payload and its timestamp with their encoding from `codec`.
    pub(crate) fn new(payload: Payload, bytes: Bytes, timestamp_us: u64) -> EncodedPayload {
        EncodedPayload(Arc::new((payload, bytes, timestamp_us)))
    }

    /// The leader's hybrid logical clock when it proposed the entry, in microseconds. 0 if an older build did.
    #[must_use]
    pub fn timestamp(&self) -> u64 {
        self.0.2
    }

    /// The decoded payload.
    #[must_use]
    pub fn payload(&self) -> &Payload {
        &self.0.0
    }

    /// Its encoding: a `log.v1.Payload`.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.0.1
    }
}

impl PartialEq for EncodedPayload {
    fn eq(&self, other: &EncodedPayload) -> bool {
        self.bytes() == other.bytes()
    }
}

impl Eq for EncodedPayload {}

impl fmt::Debug for EncodedPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Logged({} bytes)", self.bytes().len())
    }
}

impl fmt::Display for EncodedPayload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.payload() {
            Payload::Entry { entry, .. } => {
                let (o, n) = (entry.epoch, entry.seq);
                write!(
                    f,
                    "entry {}.{}#{n} at {} ({} commands)",
                    o.term,
                    o.sub_epoch,
                    entry.at.0,
                    entry.commands.len()
                )
            }
            Payload::Meta(_) => f.write_str("meta"),
            Payload::Rollback { epoch, .. } => write!(f, "rollback {epoch}"),
            Payload::Rules(version) => write!(f, "rules {version}"),
            Payload::Account(command) => write!(f, "account {}", command.account),
            Payload::Moderation(command) => write!(f, "moderation {}", command.auction),
            Payload::Order(command) => write!(f, "order {}", command.auction),
            Payload::ItemMedia(command) => write!(f, "item media {}", command.auction),
            Payload::Batch(parts) => write!(f, "batch of {}", parts.len()),
            Payload::Records(commit) => write!(f, "records {}", commit.partition),
        }
    }
}

/// The id of the node that hosts a replica. The node's address can change, so it is kept in the cluster map.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ReplicaNode(pub u64);

impl ReplicaNode {
    /// Converts it to the cluster map's `NodeId`.
    #[must_use]
    pub fn node(self) -> NodeId {
        NodeId(self.0)
    }
}

openraft::declare_raft_types!(
    /// The openraft type configuration of all our groups.
    pub TypeConfig:
        D = EncodedPayload,
        R = ApplyResponse,
        NodeId = u64,
        Node = ReplicaNode,
);

/// A term and the replica id of its leader.
pub type LeaderId = impls::leader_id_adv::LeaderId<u64, u64>;
/// A vote.
pub type Vote = alias::VoteOf<TypeConfig>;
/// A log entry's id: leader id and index.
pub type LogId = alias::LogIdOf<TypeConfig>;
/// One log entry.
pub type LogEntry = alias::EntryOf<TypeConfig>;
/// A log entry's contents: blank, membership or application payload.
pub type LogPayload = openraft::EntryPayload<EncodedPayload, Membership>;
/// A group's membership and the id of the entry that set it.
pub type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
/// A group's members.
pub type Membership = openraft::Membership<u64, ReplicaNode>;
/// A snapshot's last log id and membership.
pub type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// The voters of all joint configurations, in ascending order. openraft's `voter_ids` allocates, and this runs for every
/// tick and proposal.
pub(crate) fn voter_ids(members: &StoredMembership) -> impl Iterator<Item = u64> {
    let configs = members.membership().get_joint_config();
    let replicas = members.membership().nodes().map(|(replica, _)| *replica);
    replicas.filter(|replica| configs.iter().any(|voters| voters.contains(replica)))
}
