//! The encoding of Raft entries, votes and log ids in WAL record payloads, format 1. All numbers are little-endian.
//!
//! ```text
//!   entry     index u64, term u64, replica u64, type u8, body     type 1: blank, no body
//!                                                                 type 2: a log.v1.Payload
//!                                                                 type 3: a raft.v1.Membership
//!   vote      term u64, replica u64, committed u8
//!   truncate  the first index to remove, u64
//!   purge     index u64, term u64, replica u64
//!   commit    index u64, term u64, replica u64
//!   created   replica u64
//! ```
//!
//! `log_store` and `inspect` use it. The writer and recovery read nothing of a payload but its first u64.

use super::PayloadError;
use super::record::{MAX_COUNTER, RecordKind, WalRecord};
use crate::{
    codec::{DecodeError, raft_proto},
    types::{EncodedPayload, LeaderId, LogEntry, LogId, LogPayload, Vote},
};
use bytes::{Buf, Bytes};
use openraft::vote::RaftLeaderId;
use prost::Message;

const BLANK: u8 = 1;
const NORMAL: u8 = 2;
const MEMBERSHIP: u8 = 3;

/// The approximate size of an entry, in memory and on disk.
pub(crate) fn entry_size(entry: &LogEntry) -> usize {
    let body = match &entry.payload {
        LogPayload::Normal(logged) => logged.bytes().len(),
        LogPayload::Blank | LogPayload::Membership(_) => 64,
    };
    body + 64
}

pub(crate) fn entry_record(group: u32, entry: &LogEntry) -> WalRecord {
    let mut prefix = write_log_id(&entry.log_id);
    let body = match &entry.payload {
        LogPayload::Blank => {
            prefix.push(BLANK);
            Bytes::new()
        }
        LogPayload::Normal(logged) => {
            prefix.push(NORMAL);
            logged.bytes().clone()
        }
        LogPayload::Membership(membership) => {
            prefix.push(MEMBERSHIP);
            Bytes::from(raft_proto::membership_to(membership).encode_to_vec())
        }
    };
    WalRecord::new(group, RecordKind::Entry, prefix, body)
}

pub(crate) fn read_entry(mut bytes: Bytes) -> Result<LogEntry, PayloadError> {
    let log_id = take_log_id(&mut bytes)?;
    let payload_type = bytes.try_get_u8().map_err(|_| PayloadError::Malformed("entry"))?;
    let index = log_id.index;
    let invalid = |error| PayloadError::Entry { index, error };
    let payload = match payload_type {
        BLANK => LogPayload::Blank,
        NORMAL => LogPayload::Normal(EncodedPayload::decode(bytes).map_err(invalid)?),
        MEMBERSHIP => {
            let membership = proto::raft::v1::Membership::decode(bytes).map_err(DecodeError::from);
            LogPayload::Membership(membership.and_then(raft_proto::membership_from).map_err(invalid)?)
        }
        _ => return Err(PayloadError::UnknownType { index, payload_type }),
    };
    Ok(LogEntry { log_id, payload })
}

pub(crate) fn write_log_id(id: &LogId) -> Vec<u8> {
    let words = [id.index, id.leader_id.term, id.leader_id.node_id];
    words.iter().flat_map(|word| word.to_le_bytes()).collect()
}

pub(crate) fn read_log_id(bytes: &Bytes) -> Result<LogId, PayloadError> {
    take_log_id(&mut bytes.clone())
}

fn take_log_id(bytes: &mut Bytes) -> Result<LogId, PayloadError> {
    let mut word = || bytes.try_get_u64_le().map_err(|_| PayloadError::Malformed("log id"));
    let (index, term, replica) = (word()?, word()?, word()?);
    if index > MAX_COUNTER {
        return Err(PayloadError::IndexOutOfRange(index));
    }
    Ok(LogId {
        leader_id: LeaderId::new(term, replica),
        index,
    })
}

pub(crate) fn write_vote(vote: &Vote) -> Vec<u8> {
    let mut out = Vec::with_capacity(17);
    out.extend_from_slice(&vote.leader_id.term.to_le_bytes());
    out.extend_from_slice(&vote.leader_id.node_id.to_le_bytes());
    out.push(u8::from(vote.committed));
    out
}

pub(crate) fn read_vote(bytes: &Bytes) -> Result<Vote, PayloadError> {
    let mut bytes = bytes.clone();
    let mut word = || bytes.try_get_u64_le().map_err(|_| PayloadError::Malformed("vote"));
    let leader_id = LeaderId::new(word()?, word()?);
    let committed = match bytes.try_get_u8() {
        Ok(0) => false,
        Ok(1) => true,
        _ => return Err(PayloadError::Malformed("vote")),
    };
    Ok(Vote { leader_id, committed })
}

pub(crate) fn write_truncate(from: u64) -> Vec<u8> {
    from.to_le_bytes().to_vec()
}

pub(crate) fn read_truncate(bytes: &Bytes) -> Result<u64, PayloadError> {
    bytes
        .clone()
        .try_get_u64_le()
        .map_err(|_| PayloadError::Malformed("truncate"))
}

pub(crate) fn write_replica_id(replica: u64) -> Vec<u8> {
    replica.to_le_bytes().to_vec()
}

pub(crate) fn read_replica_id(bytes: &Bytes) -> Result<u64, PayloadError> {
    bytes
        .clone()
        .try_get_u64_le()
        .map_err(|_| PayloadError::Malformed("replica id"))
}

/// Describes a record for operators. An entry shows only its log id, type and size, never user data.
pub(super) fn describe(kind: RecordKind, payload: &Bytes) -> String {
    let id = |id: LogId| format!("{} of term {} by {}", id.index, id.leader_id.term, id.leader_id.node_id);
    let description = match kind {
        RecordKind::Entry => take_log_id(&mut payload.clone()).map(|entry| {
            let (payload_type, bytes) = (payload.get(24).copied(), payload.len().saturating_sub(25));
            let payload_type = match payload_type {
                Some(BLANK) => "blank",
                Some(NORMAL) => "normal",
                Some(MEMBERSHIP) => "membership",
                _ => "unknown type",
            };
            format!("{}, {payload_type}, {bytes} bytes", id(entry))
        }),
        RecordKind::Vote => read_vote(payload).map(|vote| {
            let committed = if vote.committed { ", committed" } else { "" };
            format!("term {} for {}{committed}", vote.leader_id.term, vote.leader_id.node_id)
        }),
        RecordKind::Truncate => read_truncate(payload).map(|from| format!("from {from}")),
        RecordKind::Purge => read_log_id(payload).map(|upto| format!("to {}", id(upto))),
        RecordKind::Commit => read_log_id(payload).map(|upto| format!("to {}", id(upto))),
        RecordKind::ReplicaCreated => read_replica_id(payload).map(|replica| match replica {
            0 => "replica removed".to_owned(),
            replica => format!("replica {replica}"),
        }),
        RecordKind::Footer => read_replica_id(payload).map(|next| format!("next segment {next}")),
        RecordKind::Tally => read_replica_id(payload).map(|shards| format!("{shards} shards")),
        RecordKind::TornTail => Ok("torn write truncated".to_owned()),
        RecordKind::Corrupt => Ok(String::from_utf8_lossy(payload).escape_debug().to_string()),
    };
    description.unwrap_or_else(|error| error.to_string())
}
