//! Malformed and replayed traffic from an unauthenticated peer must not disturb a node's viewers or grow its memory.
//!
//! ```text
//!   viewer --> tap --> node          the tap records the viewer's ICE checks, handshake and RTCP
//!   third party --> all ports        replays them, verbatim and corrupted, along with forged packets
//! ```
//!
//! `chaos/fuzz` tests the parsers individually.

#![allow(clippy::print_stdout)]

use crate::support::agent::{IceAgent, candidates};
use crate::support::{DirectSignal, Node, assert_undisturbed, more_frames, until};
use async_trait::async_trait;
use client::media::{MediaClientError, Publisher, PublisherOptions, Signaling, Viewer, ViewerOptions};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use sfu::{Options, TonicControl};
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::Arc;
use tokio::net::UdpSocket;

/// Rounds, and datagrams per port and round: about 5 MB in total. More would test the machine and not the node.
const ROUNDS: usize = 100;
const DATAGRAMS_PER_ROUND: usize = 60;
/// Allowed memory growth after the first tenth of the rounds. It is less than the data sent.
const GROWTH_KIB: u64 = 4 * 1024;

/// Signaling that records the SDP answers.
struct RecordingSignal {
    inner: DirectSignal,
    answers: Mutex<Vec<String>>,
}

#[async_trait]
impl Signaling for RecordingSignal {
    async fn offer(&self, sdp: String) -> Result<(String, String), MediaClientError> {
        let answered = self.inner.offer(sdp).await?;
        self.answers.lock().push(answered.0.clone());
        Ok(answered)
    }

    async fn end(&self, session: &str) {
        self.inner.end(session).await;
    }
}

fn recording_signal(inner: DirectSignal) -> Arc<RecordingSignal> {
    let answers = Mutex::default();
    Arc::new(RecordingSignal { inner, answers })
}

/// Starts a proxy between a viewer and its node that records what the viewer sends.
async fn tap(node: SocketAddr) -> (SocketAddr, Arc<Mutex<Vec<Vec<u8>>>>) {
    let (front, back) = (UdpSocket::bind("127.0.0.1:0"), UdpSocket::bind("127.0.0.1:0"));
    let (front, back) = (front.await.unwrap(), back.await.unwrap());
    let (address, sent) = (front.local_addr().unwrap(), Arc::<Mutex<Vec<_>>>::default());
    let recorded = sent.clone();
    tokio::spawn(async move {
        let (mut there, mut here, mut viewer) = ([0; 2_048], [0; 2_048], None);
        loop {
            tokio::select! {
                Ok((length, from)) = front.recv_from(&mut there) => {
                    viewer = Some(from);
                    recorded.lock().push(there[..length].to_vec());
                    let _ = back.send_to(&there[..length], node).await;
                }
                Ok((length, _)) = back.recv_from(&mut here) => {
                    if let Some(viewer) = viewer {
                        let _ = front.send_to(&here[..length], viewer).await;
                    }
                }
            }
        }
    });
    (address, sent)
}

/// One of the `known` datagrams: unchanged, truncated, repeated, randomized or with a few bytes changed.
fn malformed(rng: &mut StdRng, known: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = known[rng.random_range(0..known.len())].clone();
    match rng.random_range(0..6) {
        0 => {}
        1 => bytes.truncate(rng.random_range(0..=bytes.len())),
        2 => bytes = bytes.repeat(rng.random_range(2..8)),
        3 => {
            bytes.resize(rng.random_range(1..1_400), 0);
            rng.fill(&mut bytes[1..]);
        }
        _ => {
            for _ in 0..rng.random_range(1..9) {
                let at = rng.random_range(0..bytes.len());
                bytes[at] = rng.random();
            }
        }
    }
    bytes.truncate(2_000);
    bytes
}

/// Opens TCP connections, sends one malformed frame on each, and drops them.
fn send_malformed_tcp(port: SocketAddr, rng: &mut StdRng, known: &[Vec<u8>]) {
    for _ in 0..4 {
        let mut stream = TcpStream::connect(port).unwrap();
        let bytes = malformed(rng, known);
        let length = if rng.random() { bytes.len() as u16 } else { rng.random() };
        // The node may already have closed the connection.
        let _ = stream
            .write_all(&length.to_be_bytes())
            .and_then(|()| stream.write_all(&bytes));
    }
}

/// Resident memory of this process in KiB.
fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_traffic_does_not_affect_viewers() {
    let options = Options {
        node: 1,
        tcp_port: Some(0),
        tcp_connections_max: 64,
        ..Options::default()
    };
    let mut node = Node::start_as(options, Arc::new(TonicControl::plain())).await;
    let whip = recording_signal(node.whip("lamp"));
    let publisher = Publisher::start(PublisherOptions::default(), whip.clone()).unwrap();
    node.up().await;
    let (address, sent) = tap(node.media.udp_addr()).await;
    let whep = recording_signal(DirectSignal {
        via: Some(address),
        ..node.whep("lamp", 1)
    });
    let viewer = Viewer::start(ViewerOptions::default(), whep.clone());
    until(&viewer, "some video", |seen| seen.frames >= 40).await;

    let answer = whep.answers.lock()[0].clone();
    let (_, tcp) = candidates(&answer).into_iter().find(|(kind, _)| kind == "tcp").unwrap();
    let (_, whip) = candidates(&whip.answers.lock()[0]).remove(0);
    let ports = [node.media.udp_addr(), whip, node.media.trunk_addr()];
    let mut known = sent.lock().clone();
    let guess = IceAgent {
        password: "0000000000000000000000".into(),
        ..IceAgent::of(&answer, "mine")
    };
    known.push(guess.check().1);
    known.push([&[22, 254, 253, 0, 0, 0, 0, 0, 0, 0, 0, 0, 60, 1][..], &[0; 59]].concat());
    known.push(vec![21, 254, 253, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0]);
    known.push(vec![0x81, 203, 0, 1, 0, 0, 0, 1]);

    let stranger = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let (mut rng, mut sent_bytes, mut received_bytes, mut before) = (StdRng::seed_from_u64(7), 0, 0, 0);
    let mut buffer = [0; 2_048];
    for round in 0..ROUNDS {
        for port in ports {
            for _ in 0..DATAGRAMS_PER_ROUND {
                sent_bytes += stranger.send_to(&malformed(&mut rng, &known), port).await.unwrap();
            }
        }
        send_malformed_tcp(tcp, &mut rng, &known);
        // Pace the rounds by the video, so that the datagrams reach the node and do not just overflow its socket
        // buffer.
        more_frames(&viewer, 1).await;
        while let Ok((length, from)) = stranger.try_recv_from(&mut buffer) {
            assert!(
                !(128..192).contains(&buffer[0]),
                "media reached an unauthenticated peer from {from}"
            );
            received_bytes += length;
        }
        if round == ROUNDS / 10 {
            before = resident_kib();
        }
    }
    let grown = resident_kib().saturating_sub(before);
    println!("sent {sent_bytes} bytes, received {received_bytes}; memory grew by {grown} KiB");
    assert!(
        received_bytes <= sent_bytes / 10,
        "{received_bytes} bytes came back for {sent_bytes}"
    );
    assert!(grown < GROWTH_KIB, "{grown} KiB more");
    assert_undisturbed((node, publisher, viewer)).await;
}
