//! A misbehaving viewer with valid ICE credentials must not affect the publisher or other viewers.
//!
//! ```text
//!   publisher --> node --> viewer        loses no packet
//!                   |----> raw viewer    sends corrupt handshakes, undecryptable RTCP, and authentic but malformed RTCP
//!                   '----> new viewer    connects and receives video after each corrupt handshake
//! ```
//!
//! `malformed.rs` covers peers without credentials.

use crate::support::raw_viewer::{RECORD_HEADER, RawViewer};
use crate::support::{Node, assert_undisturbed, until};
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
type Corruption = fn(&mut Vec<Vec<u8>>, &mut StdRng);

/// The record header is followed by the message type (1 byte), length (3) and sequence number (2), then the fragment
/// offset (3) and length (3).
const CORRUPTIONS: [(&str, Corruption); 13] = [
    ("empty flight", |records, _| records.clear()),
    ("cut in half", |records, _| each(records, |r| r.truncate(r.len() / 2))),
    ("headers only", |records, _| {
        each(records, |r| r.truncate(RECORD_HEADER));
    }),
    ("backwards", |records, _| records.reverse()),
    ("five times", |records, _| *records = vec![records.clone(); 5].concat()),
    ("record length too large", |records, _| fill(records, 11, 2, 0xff)),
    ("record length zero", |records, _| fill(records, 11, 2, 0)),
    ("message length too large", |records, _| fill(records, 14, 3, 0xff)),
    ("message length zero", |records, _| fill(records, 14, 3, 0)),
    ("message sequence far ahead", |records, _| fill(records, 17, 2, 0xff)),
    ("fragment offset past the end", |records, _| fill(records, 19, 3, 0xff)),
    ("fragments that are too long", |records, _| fill(records, 22, 3, 0xff)),
    // Enough to overflow the stack without the DTLS budget.
    ("60,000 empty fragments", |records, _| {
        *records = empty_fragments(&records[0], 60_000);
    }),
];

fn each(records: &mut [Vec<u8>], change: impl Fn(&mut Vec<u8>)) {
    records.iter_mut().for_each(change);
}

fn fill(records: &mut [Vec<u8>], at: usize, length: usize, byte: u8) {
    each(records, |record| record[at..at + length].fill(byte));
}

fn change_bytes(records: &mut Vec<Vec<u8>>, rng: &mut StdRng) {
    for record in records {
        for _ in 0..rng.random_range(1..4) {
            let at = rng.random_range(RECORD_HEADER..record.len());
            record[at] = rng.random();
        }
    }
}

/// Splits a record's message into empty fragments. Each points to the next, and none completes the message.
fn empty_fragments(record: &[u8], fragments: u32) -> Vec<Vec<u8>> {
    let places: Vec<u32> = (0..fragments).collect();
    let filled = places.chunks(100).map(|places| {
        let mut bytes = record[..RECORD_HEADER].to_vec();
        bytes[RECORD_HEADER - 2..].copy_from_slice(&(places.len() as u16 * 12).to_be_bytes());
        for place in places {
            bytes.extend_from_slice(&[record[RECORD_HEADER], 0, 0, 0, record[17], record[18]]);
            bytes.extend_from_slice(&place.to_be_bytes()[1..]);
            bytes.extend_from_slice(&[0, 0, 1]);
        }
        bytes
    });
    filled.collect()
}

/// Starts a node with a single send worker, a publisher and a well-behaved viewer.
async fn setup() -> (Node, Publisher, Viewer) {
    let options = Options {
        node: 1,
        send_threads: 1,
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
async fn check_before(node: &Node, name: &str, corrupt: Corruption, rng: &mut StdRng) {
    eprintln!("seed {SEED}, during the handshake: {name}");
    let mut raw_viewer = RawViewer::join(&node.media, "lamp").await;
    block_in_place(|| {
        let mut flight = raw_viewer.hello();
        corrupt(&mut flight, rng);
        raw_viewer.send_renumbered(flight);
    });
    let mut newcomer = RawViewer::join(&node.media, "lamp").await;
    block_in_place(|| {
        newcomer.open();
        newcomer.await_video();
    });
    node.media.end(&newcomer.session).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corrupt_handshake_affects_only_its_sender() {
    let setup = setup().await;
    let mut rng = StdRng::seed_from_u64(SEED);
    for (name, corrupt) in CORRUPTIONS {
        check_before(&setup.0, name, corrupt, &mut rng).await;
    }
    for _ in 0..CHANGED {
        check_before(&setup.0, "bytes changed", change_bytes, &mut rng).await;
    }
    assert_undisturbed(setup).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshake_records_after_completion_are_ignored() {
    let setup = setup().await;
    let mut rng = StdRng::seed_from_u64(SEED);
    let mut raw_viewer = RawViewer::join(&setup.0.media, "lamp").await;
    block_in_place(|| {
        let flight = raw_viewer.hello();
        flight.iter().for_each(|record| raw_viewer.end.send(record));
        raw_viewer.open();
        let changed = std::iter::repeat_n(("bytes changed", change_bytes as Corruption), CHANGED);
        for (name, corrupt) in CORRUPTIONS.into_iter().chain(changed) {
            eprintln!("seed {SEED}, after the handshake: {name}");
            let mut flight = flight.clone();
            corrupt(&mut flight, &mut rng);
            raw_viewer.send_renumbered(flight);
            raw_viewer.await_video();
        }
    });
    assert_undisturbed(setup).await;
}

/// Malformed or implausible RTCP about the stream `ssrc`. Bytes 2 and 3 of a packet are its length in words, minus one.
fn bad_rtcp(ssrc: u32) -> Vec<(&'static str, Vec<u8>)> {
    let about = |head: [u8; 4], ssrc: u32, rest: &[u8]| [&head, &[0, 0, 0, 1][..], &ssrc.to_be_bytes(), rest].concat();
    let keyframe = about([0x81, 206, 0, 2], ssrc, &[]);
    vec![
        (
            "NACK of 4,250 packets",
            about([0x81, 205, 0, 252], ssrc, &[0xff; 1_000]),
        ),
        ("100 PLIs", keyframe.repeat(100)),
        ("PLI for an unknown SSRC", about([0x81, 206, 0, 2], !ssrc, &[])),
        ("length field too large", about([0x81, 205, 0xff, 0xff], ssrc, &[0; 8])),
        ("truncated NACK", vec![0x81, 205, 0, 1, 0, 0, 0, 1]),
        (
            "report count 31 without report blocks",
            vec![0x9f, 201, 0, 1, 0, 0, 0, 1],
        ),
        ("negative round-trip time", about([0x81, 201, 0, 7], ssrc, &[0xff; 20])),
        (
            "TWCC with every field at its maximum",
            about([0x8f, 205, 0, 5], ssrc, &[0xff; 12]),
        ),
        (
            "TWCC for 65,535 packets without status chunks",
            about([0x8f, 205, 0, 4], ssrc, &[0, 0, 0xff, 0xff, 0, 0, 0, 0]),
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_rtcp_does_not_affect_other_viewers() {
    let setup = setup().await;
    let mut raw_viewer = RawViewer::join(&setup.0.media, "lamp").await;
    block_in_place(|| {
        raw_viewer.open();
        // A forged packet with a very high SRTCP index precedes the first authentic one.
        let forged = [&[0x80, 201, 0, 1, 0, 0, 0, 1][..], &[0; 16], &[0xa0, 0, 0, 0]].concat();
        raw_viewer.end.send(&forged);
        for (name, packet) in bad_rtcp(raw_viewer.ssrc) {
            eprintln!("{name}");
            let protected = raw_viewer.protect_rtcp(&packet);
            // First send undecryptable variants: truncated, or with one bit flipped in the header, payload or tag.
            for length in [1, 8, protected.len() / 2, protected.len() - 1] {
                raw_viewer.end.send(&protected[..length]);
            }
            for at in [1, 4, 8, protected.len() - 5, protected.len() - 1] {
                let mut changed = protected.clone();
                changed[at] ^= 1;
                raw_viewer.end.send(&changed);
            }
            raw_viewer.end.send(&protected);
            raw_viewer.await_video();
        }
        // The node acts on a BYE under the same keys, which shows that it decrypted the packets above.
        raw_viewer.leave();
    });
    assert_undisturbed(setup).await;
}
