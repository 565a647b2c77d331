//! Conversions between domain types and their protobuf messages (`proto/rushroom/log/v1`), for disk and network.
//!
//! `to_proto` cannot fail. `from_proto` validates every field, and `DecodeError` names the invalid one. An unknown kind
//! of command, event or payload is an error and is never skipped: a replica that cannot apply an entry must stop, or it
//! would diverge from those that can.
//!
//! Domain types deliberately do not derive `Serialize`. `raft_proto` converts openraft's types.

mod account;
mod command;
mod event;
mod item_media;
mod map;
mod moderation;
mod order;
pub(crate) mod raft_proto;
mod rebalance;
mod record;
mod snapshot;
mod splice;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use rebalance::{source_from_proto, source_to_proto};
pub(crate) use snapshot::decode_cold_summary;
pub use splice::EncodedCommand;

use crate::types::{EncodedPayload, MetaCommand, Payload, TraceContext};
use auction::{Actor, ClockStall, Id, LeaderEpoch, ShardEntry, ShardTime, TimedCommand, WallTime};
use bytes::Bytes;
use prost::Message;
use proto::log::v1 as pb;
use std::sync::Arc;

/// The newest cluster version that this build supports. The `next` feature adds one, for testing rolling upgrades.
pub const MAX_CLUSTER_VERSION: u32 = if cfg!(feature = "next") { 10 } else { 9 };
/// The newest log entry format that this build reads.
pub(crate) const MAX_ENTRY_FORMAT: u32 = if cfg!(feature = "next") { 2 } else { 1 };

/// A decoding error.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DecodeError {
    /// The bytes are not a valid protobuf message of this type.
    #[error("invalid protobuf message: {0}")]
    Undecodable(String),
    /// A required field is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A field is out of range, or has a variant that this build does not know.
    #[error("{0} has an invalid or unknown value")]
    Invalid(&'static str),
    /// The data needs a newer build.
    #[error("[version_newer] {what} is at version {found}; this build supports up to {known}")]
    Newer {
        /// The versioned item, such as the entry format or the rules.
        what: &'static str,
        /// The version in the data.
        found: u32,
        /// The newest version that this build supports.
        known: u32,
    },
}

impl From<prost::DecodeError> for DecodeError {
    fn from(error: prost::DecodeError) -> DecodeError {
        DecodeError::Undecodable(error.to_string())
    }
}

/// A domain type with a protobuf encoding.
pub trait ProtoCodec: Sized {
    /// The protobuf message type.
    type Proto: Message + Default;

    /// Converts the value to its message.
    fn to_proto(&self) -> Self::Proto;

    /// Validates a message and converts it.
    ///
    /// # Errors
    /// When a field is missing, out of range, or of an unknown kind.
    fn from_proto(proto: Self::Proto) -> Result<Self, DecodeError>;

    /// Encodes the value.
    fn to_bytes(&self) -> Bytes {
        Bytes::from(self.to_proto().encode_to_vec())
    }

    /// Decodes and validates a value.
    ///
    /// # Errors
    /// As `from_proto`, or if the bytes are not a valid message.
    fn from_bytes(bytes: Bytes) -> Result<Self, DecodeError> {
        Self::from_proto(Self::Proto::decode(bytes)?)
    }
}

/// Decodes an actor from messages that carry its id and rights as separate fields.
pub fn decode_actor(actor_id: &str, rights: u32) -> Result<Actor, DecodeError> {
    Ok(Actor {
        id: parse_id(actor_id, "actor")?,
        rights: account::rights(rights)?,
    })
}

pub(crate) fn parse_id(text: &str, field: &'static str) -> Result<Id, DecodeError> {
    Id::parse(text).ok_or(DecodeError::Invalid(field))
}

/// Converts a list of messages, stopping at the first error.
pub(crate) fn decode_all<T: ProtoCodec>(protos: Vec<T::Proto>) -> Result<Vec<T>, DecodeError> {
    protos.into_iter().map(T::from_proto).collect()
}

fn optional_id(text: Option<String>, field: &'static str) -> Result<Option<Id>, DecodeError> {
    text.map(|text| parse_id(&text, field)).transpose()
}

/// Checks that this build supports version `found`. An absent version (0) means 1.
fn check_version(what: &'static str, found: u32, check_version: u32) -> Result<u32, DecodeError> {
    match found.max(1) {
        found if found <= check_version => Ok(found),
        found => Err(DecodeError::Newer {
            what,
            found,
            known: check_version,
        }),
    }
}

/// Checks that this build supports a rules version.
fn check_rules(found: u32) -> Result<u32, DecodeError> {
    check_version("the rule set", found, auction::RULES_VERSION)
}

fn required<T>(value: Option<T>, field: &'static str) -> Result<T, DecodeError> {
    value.ok_or(DecodeError::Missing(field))
}

fn parse_hash(bytes: &[u8]) -> Result<[u8; 32], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::Invalid("hash"))
}

fn hash_bytes(hash: &[u8; 32]) -> Bytes {
    Bytes::copy_from_slice(hash)
}

impl EncodedPayload {
    /// Encodes a locally proposed payload in entry format 1.
    #[must_use]
    pub fn encode(payload: Payload) -> EncodedPayload {
        EncodedPayload::encode_in_format(payload, 1, 0)
    }

    /// Encodes a payload in `format`, which every replica must support (see `state::cluster_version`).
    pub(crate) fn encode_in_format(payload: Payload, format: u32, timestamp_us: u64) -> EncodedPayload {
        let mut proto = payload.to_proto();
        proto.timestamp_us = timestamp_us;
        if format >= 2 {
            proto.format = format;
            toggle_relative_arrival(&mut proto);
        }
        let bytes = Bytes::from(proto.encode_to_vec());
        EncodedPayload::new(payload, bytes, timestamp_us)
    }

    /// Decodes a payload from the disk or a peer, and keeps its original bytes.
    ///
    /// # Errors
    /// If the bytes are not a payload that this build supports.
    pub fn decode(bytes: Bytes) -> Result<EncodedPayload, DecodeError> {
        let proto = pb::Payload::decode(bytes.clone())?;
        let timestamp_us = proto.timestamp_us;
        Ok(EncodedPayload::new(Payload::from_proto(proto)?, bytes, timestamp_us))
    }
}

impl ProtoCodec for Payload {
    type Proto = pb::Payload;

    fn to_proto(&self) -> pb::Payload {
        let kind = match self {
            Payload::Entry { entry, traces } => pb::payload::Kind::Entry(entry_to_proto(entry, traces)),
            Payload::Meta(command) => pb::payload::Kind::Meta(command.to_proto()),
            Payload::Rules(version) => pb::payload::Kind::Rules(pb::Rules { version: *version }),
            Payload::Account(command) => pb::payload::Kind::Account(command.to_proto()),
            Payload::Moderation(command) => pb::payload::Kind::Moderation(command.to_proto()),
            Payload::Order(command) => pb::payload::Kind::Order(command.to_proto()),
            Payload::ItemMedia(command) => pb::payload::Kind::ItemMedia(command.to_proto()),
            Payload::Records(commit) => pb::payload::Kind::Records(commit.to_proto()),
            Payload::Rollback { shard, epoch, since_ms } => pb::payload::Kind::Rollback(pb::ShardRollback {
                shard: *shard,
                epoch: *epoch,
                since_ms: *since_ms,
            }),
            Payload::Batch(parts) => pb::payload::Kind::Batch(pb::PayloadBatch {
                parts: parts.iter().map(Payload::to_proto).collect(),
            }),
        };
        pb::Payload {
            kind: Some(kind),
            timestamp_us: 0,
            format: 0,
        }
    }

    fn from_proto(mut proto: pb::Payload) -> Result<Payload, DecodeError> {
        if check_version("the entry format", proto.format, MAX_ENTRY_FORMAT)? >= 2 {
            toggle_relative_arrival(&mut proto);
        }
        Ok(match required(proto.kind, "payload.kind")? {
            pb::payload::Kind::Entry(entry) => {
                let (entry, traces) = entry_from_proto(entry)?;
                Payload::Entry {
                    entry: Arc::new(entry),
                    traces,
                }
            }
            pb::payload::Kind::Meta(command) => Payload::Meta(MetaCommand::from_proto(command)?),
            pb::payload::Kind::Rules(new) => Payload::Rules(check_rules(new.version)?),
            pb::payload::Kind::Account(command) => Payload::Account(ProtoCodec::from_proto(command)?),
            pb::payload::Kind::Moderation(command) => Payload::Moderation(ProtoCodec::from_proto(command)?),
            pb::payload::Kind::Order(command) => Payload::Order(ProtoCodec::from_proto(command)?),
            pb::payload::Kind::ItemMedia(command) => Payload::ItemMedia(ProtoCodec::from_proto(command)?),
            pb::payload::Kind::Records(commit) => Payload::Records(ProtoCodec::from_proto(commit)?),
            pb::payload::Kind::Rollback(pb::ShardRollback { shard, epoch, since_ms }) => {
                Payload::Rollback { shard, epoch, since_ms }
            }
            pb::payload::Kind::Batch(batch) => {
                let parts: Vec<Payload> = decode_all(batch.parts)?;
                if !parts.iter().all(Payload::is_batchable) {
                    return Err(DecodeError::Invalid("batch.parts"));
                }
                Payload::Batch(parts)
            }
        })
    }
}

/// Format 2 stores a command's arrival time as an offset back from the entry's time. The function is its own inverse.
fn toggle_relative_arrival(proto: &mut pb::Payload) {
    if let Some(pb::payload::Kind::Entry(entry)) = &mut proto.kind {
        for stamped in &mut entry.commands {
            stamped.arrived = entry.at.wrapping_sub(stamped.arrived);
        }
    }
}

impl ProtoCodec for ShardEntry {
    type Proto = pb::Entry;

    fn to_proto(&self) -> pb::Entry {
        entry_to_proto(self, &[])
    }

    fn from_proto(proto: pb::Entry) -> Result<ShardEntry, DecodeError> {
        Ok(entry_from_proto(proto)?.0)
    }
}

fn entry_to_proto(entry: &ShardEntry, traces: &[(u32, TraceContext)]) -> pb::Entry {
    let mut commands: Vec<pb::TimedCommand> = entry
        .commands
        .iter()
        .map(|s| pb::TimedCommand {
            arrived: s.arrived.0,
            command: Some(s.command.to_proto()),
            trace: None,
        })
        .collect();
    for (at, trace) in traces {
        if let Some(command) = commands.get_mut(*at as usize) {
            command.trace = Some(trace_to_proto(*trace));
        }
    }
    pb::Entry {
        commands,
        ..entry_header_to_proto(entry)
    }
}

/// An entry without its commands.
fn entry_header_to_proto(entry: &ShardEntry) -> pb::Entry {
    pb::Entry {
        epoch: Some(epoch_to_proto(entry.epoch)),
        seq: entry.seq,
        at: entry.at.0,
        backlog: entry
            .backlog
            .iter()
            .map(|(a, s)| pb::Backlog {
                auction: a.into(),
                stamp: s.0,
            })
            .collect(),
        stalls: entry.stalls.iter().map(stall_to_proto).collect(),
        commands: Vec::new(),
        wall: entry
            .wall
            .map(|WallTime { ms, error_ms }| pb::WallTime { ms, error_ms }),
    }
}

fn entry_from_proto(proto: pb::Entry) -> Result<(ShardEntry, Vec<(u32, TraceContext)>), DecodeError> {
    let mut traces = Vec::new();
    let mut commands = Vec::with_capacity(proto.commands.len());
    for (i, stamped) in proto.commands.into_iter().enumerate() {
        if let Some(trace) = stamped.trace {
            traces.push((i as u32, trace_from_proto(trace)?));
        }
        let command = auction::Command::from_proto(required(stamped.command, "command")?)?;
        commands.push(TimedCommand {
            arrived: ShardTime(stamped.arrived),
            command,
        });
    }
    let backlog = proto
        .backlog
        .iter()
        .map(|b| Ok((parse_id(&b.auction, "backlog.auction")?, ShardTime(b.stamp))));
    let entry = ShardEntry {
        epoch: epoch_from_proto(required(proto.epoch, "entry.epoch")?),
        seq: proto.seq,
        at: ShardTime(proto.at),
        backlog: backlog.collect::<Result<_, DecodeError>>()?,
        stalls: proto.stalls.iter().map(stall_from_proto).collect(),
        commands,
        wall: proto
            .wall
            .map(|pb::WallTime { ms, error_ms }| WallTime { ms, error_ms }),
    };
    Ok((entry, traces))
}

fn epoch_to_proto(epoch: LeaderEpoch) -> pb::LeaderEpoch {
    pb::LeaderEpoch {
        term: epoch.term,
        sub_epoch: epoch.sub_epoch,
    }
}

fn epoch_from_proto(epoch: pb::LeaderEpoch) -> LeaderEpoch {
    LeaderEpoch {
        term: epoch.term,
        sub_epoch: epoch.sub_epoch,
    }
}

fn stall_to_proto(stall: &ClockStall) -> pb::ClockStall {
    pb::ClockStall {
        stamp: stall.at.0,
        lost_ms: stall.lost_ms,
    }
}

fn stall_from_proto(stall: &pb::ClockStall) -> ClockStall {
    ClockStall {
        at: ShardTime(stall.stamp),
        lost_ms: stall.lost_ms,
    }
}

fn trace_to_proto(trace: TraceContext) -> pb::TraceContext {
    pb::TraceContext {
        trace_hi: (trace.trace >> 64) as u64,
        trace_lo: trace.trace as u64,
        span: trace.span,
        flags: u32::from(trace.flags),
    }
}

fn trace_from_proto(trace: pb::TraceContext) -> Result<TraceContext, DecodeError> {
    Ok(TraceContext {
        trace: u128::from(trace.trace_hi) << 64 | u128::from(trace.trace_lo),
        span: trace.span,
        flags: u8::try_from(trace.flags).map_err(|_| DecodeError::Invalid("trace.flags"))?,
    })
}
