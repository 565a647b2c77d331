//! Interoperability with str0m, which has its own ICE, DTLS, SRTP and RTP, as a viewer and as a publisher.
//!
//! ```text
//!   test publisher --> node --(10% loss)--> str0m      NACKs and receives RTX (RFC 4588)
//!   str0m --> node --> test viewer                     also after an ICE restart from a new address
//! ```
//!
//! The other tests use the same WebRTC library at both ends, which would hide that library's own mistakes.

#![allow(clippy::print_stdout)]

use crate::record::recording;
use crate::support::{Node, TIMEOUT, connect_peers, is_media, more_frames, nodes, until};
use bytes::Bytes;
use client::media::CLIP;
use client::media::ivf::Clip;
use sfu::StreamEvent;
use std::collections::HashSet;
use std::io::ErrorKind;
use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use str0m::change::{SdpAnswer, SdpPendingOffer};
use str0m::format::Codec;
use str0m::media::{Direction, MediaKind, MediaTime, Mid};
use str0m::net::{Protocol, Receive};
use str0m::{Candidate, Event, Input, Output, Rtc, RtcConfig};
use tokio::sync::watch::channel;

/// A str0m peer with its socket and a filter that drops incoming datagrams.
struct Str0mPeer {
    rtc: Rtc,
    socket: UdpSocket,
    mid: Mid,
    drops: Box<dyn FnMut(&[u8]) -> bool + Send>,
    sends_stun: bool,
}

impl Str0mPeer {
    fn offer(direction: Direction) -> (Str0mPeer, String, SdpPendingOffer) {
        Str0mPeer::offer_with(direction, false)
    }

    /// With `has_g711`, the offer starts with an audio section that has only PCMU.
    fn offer_with(direction: Direction, has_g711: bool) -> (Str0mPeer, String, SdpPendingOffer) {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        // A new viewer receives a whole GOP at once, so the reorder buffer must hold it while an early gap is repaired.
        let config = RtcConfig::new().set_reordering_size_video(500);
        let mut rtc = config
            .enable_opus(false, false)
            .enable_pcmu(true, false)
            .build(Instant::now());
        rtc.add_local_candidate(Candidate::host(socket.local_addr().unwrap(), "udp").unwrap());
        let mut change = rtc.sdp_api();
        if has_g711 {
            change.add_media(MediaKind::Audio, direction, None, None, None);
        }
        let mid = change.add_media(MediaKind::Video, direction, None, None, None);
        let (offer, pending) = change.apply().unwrap();
        let drops = Box::new(|_: &[u8]| false);
        let peer = Str0mPeer {
            rtc,
            socket,
            mid,
            drops,
            sends_stun: true,
        };
        (peer, offer.to_sdp_string(), pending)
    }

    fn accept(&mut self, pending: SdpPendingOffer, answer: &str) {
        let answer = SdpAnswer::from_sdp_string(answer).unwrap();
        self.rtc.sdp_api().accept_answer(pending, answer).unwrap();
    }

    /// Restarts ICE from a new address. `patch` sends the fragment to the node and returns its response.
    fn restart_ice(&mut self, answer: &str, patch: impl FnOnce(&str) -> String) {
        let mut change = self.rtc.sdp_api();
        change.ice_restart(false);
        let (offer, pending) = change.apply().unwrap();
        let fragment = patch(&credentials(&offer.to_sdp_string()).join("\r\n"));
        let (old, new) = (credentials(answer), credentials(&fragment));
        assert_ne!(old, new);
        let answer = answer.replace(&old[0], &new[0]).replace(&old[1], &new[1]);
        self.accept(pending, &answer);
        self.socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let here = Candidate::host(self.socket.local_addr().unwrap(), "udp");
        self.rtc.add_local_candidate(here.unwrap());
    }

    /// Drives the peer until its next event or the deadline.
    fn next(&mut self, until: Instant) -> Option<Event> {
        let mut buffer = [0; 2_048];
        loop {
            let due = match self.rtc.poll_output().unwrap() {
                Output::Event(event) => return Some(event),
                // RFC 7983: the first byte of a STUN message is 0 to 3.
                Output::Transmit(packet) if !self.sends_stun && packet.contents[0] < 4 => continue,
                Output::Transmit(packet) => {
                    self.socket.send_to(&packet.contents, packet.destination).unwrap();
                    continue;
                }
                Output::Timeout(due) => due.min(until),
            };
            let now = Instant::now();
            if now >= until {
                return None;
            }
            let wait = due.saturating_duration_since(now).max(Duration::from_millis(1));
            self.socket.set_read_timeout(Some(wait)).unwrap();
            match self.socket.recv_from(&mut buffer) {
                Ok((length, _)) if (self.drops)(&buffer[..length]) => {}
                Ok((length, source)) => {
                    let here = self.socket.local_addr().unwrap();
                    let received = Receive::new(Protocol::Udp, source, here, &buffer[..length]).unwrap();
                    self.rtc.handle_input(Input::Receive(Instant::now(), received)).unwrap();
                }
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                    self.rtc.handle_input(Input::Timeout(Instant::now())).unwrap();
                }
                Err(error) => panic!("{error}"),
            }
        }
    }
}

/// The `ice-ufrag` and `ice-pwd` lines of an SDP.
fn credentials(sdp: &str) -> [String; 2] {
    ["a=ice-ufrag:", "a=ice-pwd:"].map(|name| sdp.lines().find(|line| line.starts_with(name)).unwrap().to_string())
}

/// The media and RTX SSRCs of an answer.
fn streams(answer: &str) -> (u32, u32) {
    let group = answer.lines().find_map(|line| line.strip_prefix("a=ssrc-group:FID "));
    let (first, rtx) = group.unwrap().split_once(' ').unwrap();
    (first.parse().unwrap(), rtx.parse().unwrap())
}

/// Receives `frames` complete frames. Returns the numbers of dropped and retransmitted packets.
fn watch(mut peer: Str0mPeer, (first, rtx): (u32, u32), frames: usize) -> (usize, usize) {
    let (counter, counted) = std::sync::mpsc::channel();
    let mut sent = 0;
    peer.drops = Box::new(move |bytes| {
        let ssrc = is_media(bytes).then(|| u32::from_be_bytes([bytes[8], bytes[9], bytes[10], bytes[11]]));
        sent += u32::from(ssrc == Some(first));
        let lost = ssrc == Some(first) && sent.is_multiple_of(10);
        if lost || ssrc == Some(rtx) {
            counter.send((lost, u16::from_be_bytes([bytes[2], bytes[3]]))).unwrap();
        }
        lost
    });
    let (until, mut complete) = (Instant::now() + TIMEOUT, 0);
    while complete < frames {
        let event = peer.next(until).expect("frames keep arriving");
        if let Event::MediaData(frame) = event {
            assert!(frame.contiguous, "frame {complete} follows a gap");
            assert_eq!(frame.params.spec().codec, Codec::Vp8);
            complete += 1;
        }
    }
    drop(peer);
    let (lost, resent): (HashSet<_>, HashSet<_>) = counted.iter().partition(|(lost, _)| *lost);
    (lost.len(), resent.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn str0m_viewer_recovers_loss_by_rtx() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::RecvOnly);
    let answer = nodes[0].media.watch("lamp", Some(1), &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let streams = streams(&answer.sdp);
    let watching = tokio::task::spawn_blocking(move || watch(peer, streams, 120));
    let (lost, resent) = watching.await.unwrap();
    println!("{lost} packets lost, {resent} retransmitted");
    assert!(lost >= 10 && resent >= lost - 2, "{lost} lost, {resent} retransmitted");
    publisher.stop().await;
    nodes[0].stop().await;
}

/// Publishes the clip at 20 fps until `stop` is set. `before` runs before each frame.
fn publish(mut peer: Str0mPeer, stop: &AtomicBool, before: impl Fn(u32, &mut Str0mPeer)) {
    let clip = Clip::parse(&Bytes::from_static(CLIP)).unwrap();
    let (start, mut sent) = (Instant::now(), 0);
    while !stop.load(Ordering::Relaxed) {
        before(sent, &mut peer);
        let due = start + Duration::from_millis(50) * sent;
        while peer.next(due).is_some() {}
        let frame = clip.frames[sent as usize % clip.frames.len()].to_vec();
        let time = MediaTime::from_90khz(u64::from(sent) * 4_500);
        let writer = peer.rtc.writer(peer.mid).unwrap();
        let format = writer.payload_params().find(|format| format.spec().codec == Codec::Vp8);
        let payload_type = format.unwrap().pt();
        writer.write(payload_type, due, time, frame).unwrap();
        sent += 1;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn str0m_publisher_reaches_a_viewer() {
    check_publisher(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_with_g711_audio_keeps_its_video_and_is_warned() {
    check_publisher(true).await;
}

async fn check_publisher(has_g711: bool) {
    let mut nodes = nodes(&["east"]).await;
    let (mut peer, offer, pending) = Str0mPeer::offer_with(Direction::SendOnly, has_g711);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    // Without this extension the sender must rotate its frames, which is correct for every viewer and for recordings.
    let orientation = "urn:3gpp:video-orientation";
    assert!(offer.contains(orientation) && !answer.sdp.contains(orientation));
    peer.accept(pending, &answer.sdp);
    let stop = Arc::new(AtomicBool::new(false));
    let stop_flag = stop.clone();
    let publishing = tokio::task::spawn_blocking(move || publish(peer, &stop_flag, |_, _| {}));
    nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    let seen = more_frames(&viewer, 60).await;
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    let report = nodes[0].media.encoder_report("lamp").unwrap();
    assert_eq!((report.unsupported_audio, report.large_packets), (has_g711, false));
    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_that_moves_keeps_its_stream() {
    let mut nodes = nodes(&["east"]).await;
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let (stop, moved) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let (stop_flag, moved_flag, media) = (stop.clone(), moved.clone(), nodes[0].media.clone());
    let runtime = tokio::runtime::Handle::current();
    let moves = move |frame, peer: &mut Str0mPeer| {
        if frame == 40 {
            peer.restart_ice(&answer.sdp, |fragment| {
                let response = runtime.block_on(media.patch(&answer.session, fragment));
                response.unwrap().expect("a restart is answered")
            });
            moved_flag.store(true, Ordering::Relaxed);
        }
    };
    let publishing = tokio::task::spawn_blocking(move || publish(peer, &stop_flag, moves));
    nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    until(&viewer, "frames from the new address", |_| {
        moved.load(Ordering::Relaxed)
    })
    .await;
    let seen = more_frames(&viewer, 60).await;
    assert_eq!(seen.connections, 1, "{seen:?}");
    // The stream continued, so there is no `Down` or second `Up` event.
    assert!(nodes[0].events.try_recv().is_err());
    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    viewer.stop().await;
    nodes[0].stop().await;
}

/// ffmpeg sends little or no STUN after its handshake.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_without_stun_stays_up_until_its_media_stops() {
    let mut nodes = nodes(&["east"]).await;
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let [stop, mute_stun, got_rtcp] = [(); 3].map(|()| Arc::new(AtomicBool::new(false)));
    let (stopped, muted, rtcp) = (stop.clone(), mute_stun.clone(), got_rtcp.clone());
    peer.drops = Box::new(move |bytes| {
        rtcp.fetch_or((128..192).contains(&bytes[0]), Ordering::Relaxed);
        false
    });
    let mute = move |_, peer: &mut Str0mPeer| peer.sends_stun = !muted.load(Ordering::Relaxed);
    let publishing = tokio::task::spawn_blocking(move || publish(peer, &stopped, mute));
    let (auction, stream) = ("lamp".into(), nodes[0].up().await);
    let viewer = nodes[0].view("lamp", 1);
    more_frames(&viewer, 1).await;

    mute_stun.store(true, Ordering::Relaxed);
    // Five seconds of video, twice the timeout of a silent publisher.
    more_frames(&viewer, 100).await;
    got_rtcp.store(false, Ordering::Relaxed);
    until(&viewer, "RTCP feedback", |_| got_rtcp.load(Ordering::Relaxed)).await;
    assert!(nodes[0].events.try_recv().is_err(), "the stream stays up");

    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    assert_eq!(nodes[0].event().await, StreamEvent::Down { auction, stream });
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ice_restart_that_never_connects_ends_the_stream() {
    let mut nodes = nodes(&["east"]).await;
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let publishing = tokio::task::spawn_blocking(move || publish(peer, &stopped, |_, _| {}));
    let (auction, stream) = ("lamp".into(), nodes[0].up().await);

    // The publisher does not know these credentials, so no connectivity check succeeds.
    let restart = "a=ice-ufrag:lost\r\na=ice-pwd:0123456789abcdef012345";
    let restarted = nodes[0].media.patch(&answer.session, restart).await;
    assert!(restarted.unwrap().is_some(), "the node restarts ICE");
    assert_eq!(nodes[0].event().await, StreamEvent::Down { auction, stream });
    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    nodes[0].stop().await;
}

/// The SPS and PPS of a 640x360 stream, in Annex B format and as an SDP parameter.
const SETS: &[u8] = b"\0\0\0\x01\x67\x42\xc0\x1e\xda\x02\x80\xbf\xe5\x84\0\0\0\x01\x68\xce\x3c\x80";
const SPROP: &str = "sprop-parameter-sets=Z0LAHtoCgL/lhA==,aM48gA==";

/// An H.264 slice of three packets. Every fifth is a keyframe.
fn h264_slice(number: u32) -> Vec<u8> {
    let header = if number.is_multiple_of(5) { 0x65 } else { 0x41 };
    [&[0, 0, 0, 1, header, 0x88][..], &[7; 3_000]].concat()
}

/// Publishes H.264 at 20 fps until `stop` is set. `sets` precede the first frame only.
fn publish_h264(mut peer: Str0mPeer, stop: &AtomicBool, mut sets: &[u8]) {
    let deadline = Instant::now() + TIMEOUT;
    while !matches!(peer.next(deadline).expect("the peer connects"), Event::Connected) {}
    let start = Instant::now();
    for sent in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
        let due = start + Duration::from_millis(50) * (sent + 1);
        while peer.next(due).is_some() {}
        let frame = [std::mem::take(&mut sets), &h264_slice(sent)].concat();
        let time = MediaTime::from_90khz(u64::from(sent) * 4_500);
        let writer = peer.rtc.writer(peer.mid).unwrap();
        let format = writer
            .payload_params()
            .find(|format| format.spec().codec == Codec::H264);
        let payload_type = format.unwrap().pt();
        writer.write(payload_type, due, time, frame).unwrap();
    }
}

/// Asserts that a viewer receives two GOPs without a gap, each with the parameter sets.
fn watch_h264(mut peer: Str0mPeer) {
    let (deadline, mut received) = (Instant::now() + TIMEOUT, 0);
    while received < 10 {
        if let Event::MediaData(frame) = peer.next(deadline).expect("frames keep arriving") {
            let sets = if received % 5 == 0 { SETS } else { &[] };
            let expect = [sets, &h264_slice(received)].concat();
            assert!(
                frame.data[..] == expect[..],
                "frame {received}: {:02x?}",
                &frame.data[..32]
            );
            assert!(frame.contiguous, "frame {received} follows a gap");
            received += 1;
        }
    }
}

async fn check_parameter_sets(fmtp: &str, in_band: &'static [u8]) {
    let (origin, mut store) = recording(channel(true).1).await;
    let mut nodes = [origin, Node::start(2, "west", channel(None).1).await];
    connect_peers(&nodes);
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::SendOnly);
    let offer = offer.replace("packetization-mode=1", fmtp);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let publishing = tokio::task::spawn_blocking(move || publish_h264(peer, &stopped, in_band));
    // Also ends the publisher if an assertion fails.
    let checks = tokio::spawn(async move {
        nodes[0].up().await;
        let manifest = store
            .manifest("a segment", |manifest| !manifest.segments.is_empty())
            .await;
        assert_eq!(manifest.inits[0].codecs, "avc1.42c01e");
        for node in &nodes {
            let (mut peer, offer, pending) = Str0mPeer::offer(Direction::RecvOnly);
            peer.accept(pending, &node.media.watch("lamp", Some(1), &offer).await.unwrap().sdp);
            tokio::task::spawn_blocking(move || watch_h264(peer)).await.unwrap();
        }
        nodes
    });
    let checked = checks.await;
    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    for node in checked.unwrap() {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h264_parameter_sets_sent_once_reach_late_viewers() {
    check_parameter_sets("packetization-mode=1", SETS).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h264_parameter_sets_in_the_sdp_reach_viewers_and_the_recording() {
    check_parameter_sets(&format!("packetization-mode=1;{SPROP}"), &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_that_connects_but_sends_no_media_is_dropped() {
    let nodes = nodes(&["east"]).await;
    let (mut peer, offer, pending) = Str0mPeer::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    peer.accept(pending, &answer.sdp);
    let (deadline, mut has_connected) = (Instant::now() + Duration::from_secs(22) + TIMEOUT, false);
    let [ufrag, _] = credentials(&offer);
    while nodes[0].media.patch(&answer.session, &ufrag).await.is_ok() {
        assert!(Instant::now() < deadline, "the session is still open");
        let event = tokio::task::block_in_place(|| peer.next(Instant::now() + Duration::from_millis(100)));
        has_connected |= matches!(event, Some(Event::Connected));
    }
    assert!(has_connected);
    nodes[0].stop().await;
}
