//! A minimal SFU on str0m, the baseline for `chaos bench media`: one publisher, many viewers, one UDP port.
//!
//! ```text
//!   HTTP: /whip/x, /whep/x --> one Rtc each --> media thread: socket --> publisher's Rtc --> viewers' Rtcs --> socket
//! ```
//!
//! It has no shards, simulcast, GOP replay or metrics, so it measures only str0m's cost. It drains the socket before
//! serving viewers, so that a frame's packets go to a viewer in one GSO call, as in Rushroom. It prints `ready PORT
//! PID` once it is listening.

#![allow(clippy::print_stdout, clippy::print_stderr)]

use axum::{Router, extract::State, http::StatusCode, routing::post};
use quinn_udp::{Transmit, UdpSocketState};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::collections::HashMap;
use std::error::Error;
use std::net::{SocketAddr, UdpSocket};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};
use str0m::change::SdpOffer;
use str0m::media::{KeyframeRequestKind, MediaKind, Mid};
use str0m::net::{Protocol, Receive};
use str0m::rtp::{RtpPacket, RtpWrite};
use str0m::{Candidate, Event, Input, Output, Rtc};

/// The video payload type in the benchmark's offers.
const VIDEO_PAYLOAD_TYPE: u8 = 96;
/// Longest poll timeout, which bounds how long a new peer waits to be picked up.
const MAX_POLL: Duration = Duration::from_millis(10);
/// The kernel's limit on segments per GSO call.
const MAX_SEGMENTS: usize = 64;

/// The publisher or a viewer.
struct Peer {
    rtc: Rtc,
    is_publisher: bool,
    /// Media ids: audio, video.
    mids: [Option<Mid>; 2],
    /// The first sequence number forwarded on each track. Outgoing numbers are relative to it, so they start without a
    /// rollover.
    first_seq: [Option<u64>; 2],
    due: Instant,
    /// Whether this viewer has sent a keyframe request that is still to be forwarded.
    needs_keyframe: bool,
}

/// A GSO batch: datagrams for one receiver, all of equal size except the last.
#[derive(Default)]
struct Batch {
    to: Option<SocketAddr>,
    bytes: Vec<u8>,
    size: usize,
    closed: bool,
}

struct GsoSocket {
    socket: UdpSocket,
    state: UdpSocketState,
}

impl GsoSocket {
    fn send(&self, batch: &mut Batch) {
        if let Some(destination) = batch.to.take() {
            let transmit = Transmit {
                destination,
                ecn: None,
                contents: &batch.bytes,
                segment_size: Some(batch.size),
                src_ip: None,
            };
            // A full socket buffer drops the batch. The viewers count the loss.
            let _ = self.state.try_send((&self.socket).into(), &transmit);
        }
        batch.bytes.clear();
        batch.closed = false;
    }

    fn add(&self, batch: &mut Batch, to: SocketAddr, datagram: &[u8]) {
        let fits = batch.to == Some(to)
            && !batch.closed
            && datagram.len() <= batch.size
            && batch.bytes.len() < batch.size * self.state.max_gso_segments().min(MAX_SEGMENTS)
            && batch.bytes.len() + datagram.len() < 65_000;
        if !fits {
            self.send(batch);
            (batch.to, batch.size) = (Some(to), datagram.len());
        }
        batch.closed = datagram.len() < batch.size;
        batch.bytes.extend_from_slice(datagram);
    }
}

impl Peer {
    /// Polls the peer's output: batches its datagrams and collects the publisher's RTP packets.
    fn drain(&mut self, output: &GsoSocket, batch: &mut Batch, packets: &mut Vec<RtpPacket>) {
        while self.rtc.is_alive() {
            match self.rtc.poll_output() {
                Ok(Output::Timeout(due)) => {
                    self.due = due;
                    return;
                }
                Ok(Output::Transmit(out)) => output.add(batch, out.destination, &out.contents),
                Ok(Output::Event(Event::RtpPacket(packet))) if self.is_publisher => packets.push(packet),
                Ok(Output::Event(Event::MediaAdded(media))) => {
                    self.mids[usize::from(media.kind == MediaKind::Video)] = Some(media.mid);
                }
                Ok(Output::Event(Event::KeyframeRequest(_))) => self.needs_keyframe = true,
                Ok(Output::Event(_)) => {}
                Err(error) => {
                    eprintln!("disconnecting a peer: {error}");
                    self.rtc.disconnect();
                }
            }
        }
    }

    /// Sends a PLI to the publisher.
    fn request_keyframe(&mut self, now: Instant) {
        let Some(mid) = self.mids[1] else { return };
        let mut api = self.rtc.direct_api();
        if let Some(stream) = api.stream_rx_by_mid(mid, None) {
            stream.request_keyframe(KeyframeRequestKind::Pli);
            self.due = now;
        }
    }

    fn forward(&mut self, now: Instant, packet: &RtpPacket) {
        let video = usize::from(*packet.header.payload_type == VIDEO_PAYLOAD_TYPE);
        let Some(mid) = self.mids[video].filter(|_| !self.is_publisher && self.rtc.is_connected()) else {
            return;
        };
        let first_seq = *self.first_seq[video].get_or_insert(*packet.seq_no);
        // Drop packets older than the viewer's first.
        let Some(number) = packet.seq_no.checked_sub(first_seq) else {
            return;
        };
        let mut api = self.rtc.direct_api();
        let Some(stream) = api.stream_tx_by_mid(mid, None) else {
            return;
        };
        let (header, payload) = (&packet.header, packet.payload.clone());
        let write = RtpWrite::new(header.payload_type, (number + 1).into(), header.timestamp, now, payload);
        stream.write_rtp(write.marker(header.marker).nackable(video == 1));
    }
}

/// The media thread.
fn serve(socket: UdpSocket, new_peers: &Receiver<Peer>) -> Result<(), Box<dyn Error>> {
    let local_addr = socket.local_addr()?;
    let state = UdpSocketState::new((&socket).into())?;
    let output = GsoSocket { socket, state };
    let (mut peers, mut peer_by_addr) = (Vec::<Peer>::new(), HashMap::<SocketAddr, usize>::new());
    let (mut packets, mut batch, mut buffer) = (Vec::new(), Batch::default(), vec![0; 2_048]);
    loop {
        let due = peers.iter().map(|peer| peer.due).min();
        let wait = due.map_or(MAX_POLL, |due| {
            due.saturating_duration_since(Instant::now()).min(MAX_POLL)
        });
        let wait = Timespec::try_from(wait)?;
        poll(&mut [PollFd::new(&output.socket, PollFlags::IN)], Some(&wait))?;
        peers.extend(new_peers.try_iter());
        while let Ok((length, source)) = output.socket.recv_from(&mut buffer) {
            let Ok(contents) = buffer[..length].try_into() else {
                continue;
            };
            let receive = Receive {
                proto: Protocol::Udp,
                source,
                destination: local_addr,
                contents,
            };
            let input = Input::Receive(Instant::now(), receive);
            let known = peer_by_addr.get(&source).copied();
            let Some(index) = known.or_else(|| peers.iter().position(|peer| peer.rtc.accepts(&input))) else {
                continue;
            };
            peer_by_addr.insert(source, index);
            let peer = &mut peers[index];
            if peer.rtc.is_alive() && peer.rtc.handle_input(input).is_err() {
                peer.rtc.disconnect();
            }
            peer.drain(&output, &mut batch, &mut packets);
        }
        let now = Instant::now();
        let needs_keyframe = peers.iter().any(|peer| peer.needs_keyframe);
        for peer in &mut peers {
            peer.needs_keyframe = false;
            if needs_keyframe && peer.is_publisher {
                peer.request_keyframe(now);
            }
            packets.iter().for_each(|packet| peer.forward(now, packet));
            let has_media = !packets.is_empty() && !peer.is_publisher;
            if peer.rtc.is_alive() && (has_media || peer.due <= now) {
                peer.rtc.handle_input(Input::Timeout(now))?;
                peer.drain(&output, &mut batch, &mut Vec::new());
            }
        }
        packets.clear();
        output.send(&mut batch);
    }
}

/// Accepts an SDP offer and returns the answer.
fn accept(
    offer: &str,
    is_publisher: bool,
    media_addr: SocketAddr,
    peer_tx: &Sender<Peer>,
) -> Result<String, Box<dyn Error>> {
    let now = Instant::now();
    let mut rtc = Rtc::builder().set_ice_lite(true).set_rtp_mode(true).build(now);
    rtc.add_local_candidate(Candidate::host(media_addr, "udp")?);
    let answer = rtc.sdp_api().accept_offer(SdpOffer::from_sdp_string(offer)?)?;
    let peer = Peer {
        rtc,
        is_publisher,
        mids: [None; 2],
        first_seq: [None; 2],
        due: now,
        needs_keyframe: false,
    };
    peer_tx.send(peer)?;
    Ok(answer.to_sdp_string())
}

type AppState = (SocketAddr, Sender<Peer>);

async fn whip(State((media_addr, peer_tx)): State<AppState>, offer: String) -> (StatusCode, String) {
    respond(accept(&offer, true, media_addr, &peer_tx))
}

async fn whep(State((media_addr, peer_tx)): State<AppState>, offer: String) -> (StatusCode, String) {
    // The benchmark's viewers take the passive DTLS role, as they do with Rushroom.
    let offer = offer.replace("a=setup:actpass", "a=setup:passive");
    respond(accept(&offer, false, media_addr, &peer_tx))
}

fn respond(answer: Result<String, Box<dyn Error>>) -> (StatusCode, String) {
    match answer {
        Ok(sdp) => (StatusCode::CREATED, sdp),
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string()),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let media_addr = socket.local_addr()?;
    let (peer_tx, new_peers) = channel();
    thread::spawn(move || {
        if let Err(error) = serve(socket, &new_peers) {
            eprintln!("the media thread ended: {error}");
            std::process::exit(1);
        }
    });
    let routes = Router::new()
        .route("/whip/{name}", post(whip))
        .route("/whep/{name}", post(whep))
        .with_state((media_addr, peer_tx));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    println!("ready {} {}", listener.local_addr()?.port(), std::process::id());
    Ok(axum::serve(listener, routes).await?)
}
