//! Encodes an auction command once, at the edge, and splices those bytes into the log entry.
//!
//! The leader applies the decoded command and the followers decode the bytes, so both must mean the same to *every*
//! build. The invariant is that a command's bytes hold exactly the fields of the decoded command, at their minimal
//! length. `EncodedCommand` establishes it, and the proposer never modifies a command: the timestamp and the trace
//! context are stored beside it. Code that does modify one must encode it again.

use super::{DecodeError, ProtoCodec, command::action_to_proto, entry_header_to_proto, trace_to_proto};
use crate::types::{EncodedPayload, Payload, TraceContext};
use auction::{Actor, Command, Id, ShardEntry};
use bytes::Bytes;
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len, uint32, uint64},
};
use proto::log::v1 as pb;

/// A command together with its encoding, a `log.v1.Command`.
#[derive(Clone, Debug)]
pub struct EncodedCommand {
    command: Command,
    bytes: Bytes,
}

impl EncodedCommand {
    /// Decodes a command from a peer. Keeps `bytes` without copying, unless they break the module's invariant.
    ///
    /// # Errors
    /// If the bytes are not a command that this build supports.
    pub fn decode(bytes: Bytes) -> Result<EncodedCommand, DecodeError> {
        let command = Command::from_bytes(bytes.clone())?;
        // Our encoding is the shortest, so an unknown, ignored or repeated field, or a padded varint, makes the input
        // longer. Equal length also keeps the entry as small as re-encoding would. Field order does not matter.
        if bytes.len() == command_len(&command) {
            Ok(EncodedCommand { command, bytes })
        } else {
            Ok(EncodedCommand::from(command))
        }
    }

    /// Pairs a command with the result of its own `to_bytes`. Bytes from another process must go through `decode`.
    #[must_use]
    pub fn from_parts(command: Command, bytes: Bytes) -> EncodedCommand {
        debug_assert_eq!(bytes, command.to_bytes(), "the bytes are not those of {command:?}");
        EncodedCommand { command, bytes }
    }

    /// The decoded command.
    #[must_use]
    pub fn command(&self) -> &Command {
        &self.command
    }

    pub(crate) fn into_parts(self) -> (Command, Bytes) {
        (self.command, self.bytes)
    }
}

impl From<Command> for EncodedCommand {
    fn from(command: Command) -> EncodedCommand {
        let bytes = command.to_bytes();
        EncodedCommand { command, bytes }
    }
}

/// Writes the same bytes as `to_proto` would, without allocating a string for each id. The tags are those of
/// `log.v1.Command` and `log.v1.Actor`.
pub(super) fn encode_command(command: &Command) -> Bytes {
    let Command {
        auction,
        actor,
        id,
        first_sent,
        action,
    } = command;
    let action = action_to_proto(action);
    let mut out = Vec::with_capacity(header_len(command) + action.encoded_len());
    put_id(1, auction, &mut out);
    put_prefix(2, actor_len(actor), &mut out);
    put_id(1, &actor.id, &mut out);
    if actor.rights.0 != 0 {
        uint32::encode(2, &u32::from(actor.rights.0), &mut out);
    }
    if let Some(id) = id {
        put_id(3, id, &mut out);
    }
    if let Some(first_sent) = first_sent {
        uint64::encode(4, &first_sent.0, &mut out);
    }
    action.encode(&mut out);
    Bytes::from(out)
}

fn command_len(command: &Command) -> usize {
    header_len(command) + action_to_proto(&command.action).encoded_len()
}

/// The encoded length of all fields except the action.
fn header_len(command: &Command) -> usize {
    field_len(1, command.auction.as_str().len())
        + field_len(2, actor_len(&command.actor))
        + command.id.as_ref().map_or(0, |id| field_len(3, id.as_str().len()))
        + command.first_sent.map_or(0, |at| uint64::encoded_len(4, &at.0))
}

fn actor_len(actor: &Actor) -> usize {
    let rights_len = match u32::from(actor.rights.0) {
        0 => 0,
        rights => uint32::encoded_len(2, &rights),
    };
    field_len(1, actor.id.as_str().len()) + rights_len
}

/// The encoded length of a length-delimited field with `len` bytes of content.
fn field_len(tag: u32, len: usize) -> usize {
    key_len(tag) + encoded_len_varint(len as u64) + len
}

fn put_prefix(tag: u32, len: usize, out: &mut Vec<u8>) {
    encode_key(tag, WireType::LengthDelimited, out);
    encode_varint(len as u64, out);
}

fn put_id(tag: u32, id: &Id, out: &mut Vec<u8>) {
    put_prefix(tag, id.as_str().len(), out);
    out.extend_from_slice(id.as_str().as_bytes());
}

/// `log.v1.TimedCommand` with the command as `bytes`, which has the same wire form as an embedded message.
#[derive(Message)]
struct SplicedCommand {
    #[prost(uint64, tag = "1")]
    arrived: u64,
    #[prost(bytes = "bytes", tag = "2")]
    command: Bytes,
    #[prost(message, optional, tag = "3")]
    trace: Option<pb::TraceContext>,
}

/// The last fields of `log.v1.Entry`. Concatenated messages decode as one.
#[derive(Message)]
struct EntryTail {
    #[prost(message, repeated, tag = "6")]
    commands: Vec<SplicedCommand>,
    #[prost(message, optional, tag = "7")]
    wall: Option<pb::WallTime>,
}

impl EncodedPayload {
    /// Like `encode_in_format`, but copies `commands`, the encodings of the entry's commands in order, into the result.
    /// They are then dropped, so the log cache never pins a request's buffer. Without them, or in a format other than
    /// 1, the payload is encoded from its value.
    pub(crate) fn splice(payload: Payload, commands: Vec<Bytes>, format: u32, timestamp_us: u64) -> EncodedPayload {
        let bytes = match &payload {
            Payload::Entry { entry, traces } if format < 2 && commands.len() == entry.commands.len() => {
                splice_entry(entry, traces, commands, timestamp_us)
            }
            _ => return EncodedPayload::encode_in_format(payload, format, timestamp_us),
        };
        EncodedPayload::new(payload, bytes, timestamp_us)
    }
}

fn splice_entry(entry: &ShardEntry, traces: &[(u32, TraceContext)], commands: Vec<Bytes>, timestamp_us: u64) -> Bytes {
    let mut head = entry_header_to_proto(entry);
    let commands = entry
        .commands
        .iter()
        .zip(commands)
        .map(|(timed, command)| SplicedCommand {
            arrived: timed.arrived.0,
            command,
            trace: None,
        });
    let mut tail = EntryTail {
        commands: commands.collect(),
        wall: head.wall.take(),
    };
    for (at, trace) in traces {
        if let Some(command) = tail.commands.get_mut(*at as usize) {
            command.trace = Some(trace_to_proto(*trace));
        }
    }
    // The entry is field 1 of `log.v1.Payload`.
    let len = head.encoded_len() + tail.encoded_len();
    let timestamp = pb::Payload {
        timestamp_us,
        ..pb::Payload::default()
    };
    let mut out = Vec::with_capacity(field_len(1, len) + timestamp.encoded_len());
    put_prefix(1, len, &mut out);
    head.encode_raw(&mut out);
    tail.encode_raw(&mut out);
    timestamp.encode_raw(&mut out);
    Bytes::from(out)
}
