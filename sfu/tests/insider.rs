//! A misbehaving viewer with valid ICE credentials must not affect the publisher or other viewers.
//!
//! ```text
//!   publisher --> node --> viewer        loses no packet
//!                   |----> raw viewer    sends corrupt handshakes, undecryptable RTCP, and authentic but malformed RTCP
//!                   '----> new viewer    connects and receives video after each corrupt handshake
//! ```
//!
//! `malformed.rs` covers peers without credentials.

use crate::support::insider::{HEAD, Insider};
use crate::support::{Node, in_peace, until};
use client::media::{Publisher, Viewer};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use sfu::{Options, TonicControl};
use std::sync::Arc;
use tokio::task::block_in_place;

/// Seed of the random corruption.
const SEED: u64 = 11;
/// Number of randomly corrupted flights.
const CHANGED: usize = 20;

/// Corrupts the records of a DTLS flight.
type Damage = fn(&mut Vec<Vec<u8>>, &mut StdRng);

/// The record header is followed by the message type (1 byte), length (3) and sequence number (2), then the fragment
/// offset (3) and length (3).
const DAMAGES: [(&str, Damage); 13] = [
    ("nothing of it comes", |records, _| records.clear()),
    ("cut in half", |records, _| each(records, |r| r.truncate(r.len() / 2))),
    ("heads alone", |records, _| each(records, |r| r.truncate(HEAD))),
    ("backwards", |records, _| records.reverse()),
    ("five times", |records, _| *records = vec![records.clone(); 5].concat()),
    ("longer records than came", |records, _| fill(records, 11, 2, 0xff)),
    ("records of no length", |records, _| fill(records, 11, 2, 0)),
    ("longer messages than came", |records, _| fill(records, 14, 3, 0xff)),
    ("messages of no length", |records, _| fill(records, 14, 3, 0)),
    ("messages from far ahead", |records, _| fill(records, 17, 2, 0xff)),
    ("fragments from behind the end", |records, _| fill(records, 19, 3, 0xff)),
    ("fragments that are too long", |records, _| fill(records, 22, 3, 0xff)),
    // Enough to overflow the stack without the DTLS budget.
    ("60,000 hollow fragments", |records, _| {
        *records = hollow(&records[0], 60_000);
    }),
];

fn each(records: &mut [Vec<u8>], change: impl Fn(&mut Vec<u8>)) {
    records.iter_mut().for_each(change);
}

fn fill(records: &mut [Vec<u8>], at: usize, length: usize, byte: u8) {
    each(records, |record| record[at..at + length].fill(byte));
}

fn change_bytes(records: &mut Vec<Vec<u8>>, dice: &mut StdRng) {
    for record in records {
        for _ in 0..dice.random_range(1..4) {
            let at = dice.random_range(HEAD..record.len());
            record[at] = dice.random();
        }
    }
}

/// Splits a record's message into empty fragments. Each points to the next, and none completes the message.
fn hollow(record: &[u8], fragments: u32) -> Vec<Vec<u8>> {
    let places: Vec<u32> = (0..fragments).collect();
    let filled = places.chunks(100).map(|places| {
        let mut bytes = record[..HEAD].to_vec();
        bytes[HEAD - 2..].copy_from_slice(&(places.len() as u16 * 12).to_be_bytes());
        for place in places {
            bytes.extend_from_slice(&[record[HEAD], 0, 0, 0, record[17], record[18]]);
            bytes.extend_from_slice(&place.to_be_bytes()[1..]);
            bytes.extend_from_slice(&[0, 0, 1]);
        }
        bytes
    });
    filled.collect()
}

/// Starts a node with a single send worker, a publisher and a well-behaved viewer.
async fn show() -> (Node, Publisher, Viewer) {
    let options = Options {
        node: 1,
        lanes: 1,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let publisher = node.publish("lamp");
    node.up().await;
    let viewer = node.view("lamp", 1);
    until(&viewer, "some video", |seen| seen.frames >= 20).await;
    (node, publisher, viewer)
}

/// Sends a corrupt ServerHello flight, then asserts that a new viewer can still connect and receive video.
async fn check_before(node: &Node, name: &str, damage: Damage, dice: &mut StdRng) {
    eprintln!("seed {SEED}, before the handshake is through: {name}");
    let mut insider = Insider::join(&node.media, "lamp").await;
    block_in_place(|| {
        let mut flight = insider.hello();
        damage(&mut flight, dice);
        insider.send_anew(flight);
    });
    let mut newcomer = Insider::join(&node.media, "lamp").await;
    block_in_place(|| {
        newcomer.open();
        newcomer.sees();
    });
    node.media.end(&newcomer.session).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broken_handshake_is_its_makers_own_trouble() {
    let show = show().await;
    let mut dice = StdRng::seed_from_u64(SEED);
    for (name, damage) in DAMAGES {
        check_before(&show.0, name, damage, &mut dice).await;
    }
    for _ in 0..CHANGED {
        check_before(&show.0, "bytes changed", change_bytes, &mut dice).await;
    }
    in_peace(show).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_handshake_that_goes_on_after_its_end_changes_nothing() {
    let show = show().await;
    let mut dice = StdRng::seed_from_u64(SEED);
    let mut insider = Insider::join(&show.0.media, "lamp").await;
    block_in_place(|| {
        let flight = insider.hello();
        flight.iter().for_each(|record| insider.end.send(record));
        insider.open();
        let changed = std::iter::repeat_n(("bytes changed", change_bytes as Damage), CHANGED);
        for (name, damage) in DAMAGES.into_iter().chain(changed) {
            eprintln!("seed {SEED}, after the handshake: {name}");
            let mut flight = flight.clone();
            damage(&mut flight, &mut dice);
            insider.send_anew(flight);
            insider.sees();
        }
    });
    in_peace(show).await;
}

/// Malformed or implausible RTCP about the stream `ssrc`. Bytes 2 and 3 of a packet are its length in words, minus one.
fn lies(ssrc: u32) -> Vec<(&'static str, Vec<u8>)> {
    let about = |head: [u8; 4], ssrc: u32, rest: &[u8]| [&head, &[0, 0, 0, 1][..], &ssrc.to_be_bytes(), rest].concat();
    let keyframe = about([0x81, 206, 0, 2], ssrc, &[]);
    vec![
        (
            "4,250 packets are missing",
            about([0x81, 205, 0, 252], ssrc, &[0xff; 1_000]),
        ),
        ("a keyframe is needed, a hundred times", keyframe.repeat(100)),
        ("of a stream that isn't there", about([0x81, 206, 0, 2], !ssrc, &[])),
        ("longer than it came", about([0x81, 205, 0xff, 0xff], ssrc, &[0; 8])),
        ("too short for what it is", vec![0x81, 205, 0, 1, 0, 0, 0, 1]),
        ("31 reports, of which none is there", vec![0x9f, 201, 0, 1, 0, 0, 0, 1]),
        (
            "a round trip into the future",
            about([0x81, 201, 0, 7], ssrc, &[0xff; 20]),
        ),
        (
            "65,535 packets came, in no time",
            about([0x8f, 205, 0, 5], ssrc, &[0xff; 12]),
        ),
        (
            "65,535 packets came, none is named",
            about([0x8f, 205, 0, 4], ssrc, &[0, 0, 0xff, 0xff, 0, 0, 0, 0]),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feedback_that_lies_harms_nobody() {
    let show = show().await;
    let mut insider = Insider::join(&show.0.media, "lamp").await;
    block_in_place(|| {
        insider.open();
        // A forged packet with a very high SRTCP index precedes the first authentic one.
        let forged = [&[0x80, 201, 0, 1, 0, 0, 0, 1][..], &[0; 16], &[0xa0, 0, 0, 0]].concat();
        insider.end.send(&forged);
        for (name, lie) in lies(insider.ssrc) {
            eprintln!("{name}");
            let sealed = insider.seal(&lie);
            // First send undecryptable variants: truncated, or with one bit flipped in the header, payload or tag.
            for length in [1, 8, sealed.len() / 2, sealed.len() - 1] {
                insider.end.send(&sealed[..length]);
            }
            for at in [1, 4, 8, sealed.len() - 5, sealed.len() - 1] {
                let mut changed = sealed.clone();
                changed[at] ^= 1;
                insider.end.send(&changed);
            }
            insider.end.send(&sealed);
            insider.sees();
        }
        // The node acts on a BYE under the same keys, which shows that it decrypted the packets above.
        insider.leave();
    });
    in_peace(show).await;
}
