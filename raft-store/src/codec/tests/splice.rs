//! A spliced entry equals a re-encoded one, and never carries bytes that the leader did not decode.

use super::{actions, commands, payloads};
use crate::{
    codec::{EncodedCommand, MAX_ENTRY_FORMAT, ProtoCodec},
    types::{EncodedPayload, Payload},
};
use auction::{Action, Actor, Command, Id, Rights, ShardEntry, ShardTime, TimedCommand};
use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;

const TIMESTAMP_US: u64 = 1_700_000_000_000_001;

/// A bid of 5 on auction `a` by `b`, field by field.
const AUCTION: &[u8] = b"\x0a\x01a";
const ACTOR: &[u8] = b"\x12\x03\x0a\x01b";
const BID: &[u8] = b"\x72\x02\x08\x05";

fn bid() -> Command {
    Command {
        auction: Id::parse("a").unwrap(),
        actor: Actor {
            id: Id::parse("b").unwrap(),
            rights: Rights(0),
        },
        id: None,
        first_sent: None,
        action: Action::Bid { amount: 5 },
    }
}

/// The entry that a leader logs for a command that it received as `request`.
fn log(request: Bytes) -> EncodedPayload {
    let (command, bytes) = EncodedCommand::decode(request).unwrap().into_parts();
    let arrived = ShardTime(7);
    let entry = ShardEntry {
        commands: vec![TimedCommand { arrived, command }],
        ..ShardEntry::default()
    };
    EncodedPayload::splice(Payload::entry(entry), vec![bytes], 1, 0)
}

proptest! {
    #[test]
    fn generated_encoding_is_matched_and_kept_without_a_copy(command in commands()) {
        let request = Bytes::from(command.to_proto().encode_to_vec());
        prop_assert_eq!(&command.to_bytes(), &request);
        let (decoded, kept) = EncodedCommand::decode(request.clone()).unwrap().into_parts();
        prop_assert_eq!(decoded, command);
        prop_assert_eq!(kept.as_ptr(), request.as_ptr());
    }

    #[test]
    fn spliced_entry_is_identical_to_the_reencoded_one(payload in payloads()) {
        let Payload::Entry { entry, .. } = &payload else { unreachable!("`payloads` yields entries") };
        let encoded: Vec<Bytes> = entry.commands.iter().map(|timed| timed.command.to_bytes()).collect();
        for format in 1..=MAX_ENTRY_FORMAT {
            let expected = EncodedPayload::encode_in_format(payload.clone(), format, TIMESTAMP_US);
            prop_assert_eq!(EncodedPayload::decode(expected.bytes().clone()).unwrap().timestamp(), TIMESTAMP_US);
            for given in [encoded.clone(), Vec::new()] {
                let spliced = EncodedPayload::splice(payload.clone(), given, format, TIMESTAMP_US);
                prop_assert_eq!(spliced.bytes(), expected.bytes());
            }
        }
    }

    #[test]
    fn unknown_field_is_dropped_from_every_kind_of_command(action in actions()) {
        let known = Command { action, ..bid() }.to_bytes();
        let newer = [&known[..], &b"\x28\x01"[..]].concat();
        let (logged, expected) = (log(newer.into()), log(known));
        prop_assert_eq!(logged.bytes(), expected.bytes());
    }
}

#[test]
fn bytes_that_the_leader_does_not_apply_are_not_logged() {
    let expected = log(bid().to_bytes());
    let padding = AUCTION.repeat(100_000);
    let cases: [(&str, [&[u8]; 3]); 7] = [
        (
            "unknown field in the actor",
            [AUCTION, b"\x12\x05\x0a\x01b\x18\x01", BID],
        ),
        (
            "unknown field in the action",
            [AUCTION, ACTOR, b"\x72\x04\x08\x05\x18\x01"],
        ),
        (
            "salt, which a bid ignores",
            [AUCTION, ACTOR, b"\x72\x05\x08\x05\x12\x01s"],
        ),
        ("explicit default", [AUCTION, b"\x12\x05\x0a\x01b\x10\x00", BID]),
        ("padded varint", [AUCTION, ACTOR, b"\x72\x03\x08\x85\x00"]),
        ("overridden action", [AUCTION, ACTOR, b"\x8a\x01\x00\x72\x02\x08\x05"]),
        ("repeated field", [&padding[..], ACTOR, BID]),
    ];
    for (case, fields) in cases {
        assert_eq!(log(fields.concat().into()).bytes(), expected.bytes(), "{case}");
    }
}

#[test]
fn reordered_fields_are_logged_unchanged_and_decode_to_what_the_leader_applies() {
    let request = Bytes::from([BID, ACTOR, AUCTION].concat());
    let logged = log(request.clone());
    assert!(logged.bytes().ends_with(&request));
    assert!(request.is_unique(), "the entry pins the request");
    let follower = EncodedPayload::decode(logged.bytes().clone()).unwrap();
    assert_eq!(follower.payload(), logged.payload());
}

#[test]
fn empty_truncated_and_unknown_commands_are_refused() {
    let actions: [&[u8]; 3] = [b"", &BID[..3], b"\xfa\x07\x00"];
    for action in actions {
        let request = [AUCTION, ACTOR, action].concat();
        assert!(EncodedCommand::decode(request.into()).is_err(), "{action:?}");
    }
    assert!(EncodedCommand::decode(Bytes::new()).is_err());
}
