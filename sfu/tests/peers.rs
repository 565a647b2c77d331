//! Another implementation than ours at both ends: str0m, with an ICE, DTLS, SRTP and RTP of its own, watches and publishes.
//!
//! ```text
//!   our seller --> node --(a tenth gets lost)--> str0m      asks again, and takes what comes again (RFC 4588)
//!   str0m --> node --> our viewer                           also after it moved to another address
//! ```
//!
//! The library that both sides of our other tests come from would agree with itself even where it is wrong.

#![allow(clippy::print_stdout)]

use crate::support::{PATIENCE, is_media, more_frames, nodes, until};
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

/// str0m, its socket, and what gets lost on the way to it.
struct Other {
    rtc: Rtc,
    socket: UdpSocket,
    mid: Mid,
    loses: Box<dyn FnMut(&[u8]) -> bool + Send>,
    sends_stun: bool,
}

impl Other {
    fn offer(direction: Direction) -> (Other, String, SdpPendingOffer) {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        // A newcomer gets a group of pictures at once: a hole at its start must be waited for behind all of them.
        let config = RtcConfig::new().set_reordering_size_video(500);
        let mut rtc = config.build(Instant::now());
        rtc.add_local_candidate(Candidate::host(socket.local_addr().unwrap(), "udp").unwrap());
        let mut change = rtc.sdp_api();
        let mid = change.add_media(MediaKind::Video, direction, None, None, None);
        let (offer, pending) = change.apply().unwrap();
        let loses = Box::new(|_: &[u8]| false);
        let other = Other {
            rtc,
            socket,
            mid,
            loses,
            sends_stun: true,
        };
        (other, offer.to_sdp_string(), pending)
    }

    fn accept(&mut self, pending: SdpPendingOffer, answer: &str) {
        let answer = SdpAnswer::from_sdp_string(answer).unwrap();
        self.rtc.sdp_api().accept_answer(pending, answer).unwrap();
    }

    /// Goes to another address and restarts ICE there: `patch` gives the node's fragment for its own.
    fn moves(&mut self, answer: &str, patch: impl FnOnce(&str) -> String) {
        let mut change = self.rtc.sdp_api();
        change.ice_restart(false);
        let (offer, pending) = change.apply().unwrap();
        let told = patch(&credentials(&offer.to_sdp_string()).join("\r\n"));
        let (old, new) = (credentials(answer), credentials(&told));
        assert_ne!(old, new);
        let answer = answer.replace(&old[0], &new[0]).replace(&old[1], &new[1]);
        self.accept(pending, &answer);
        self.socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let here = Candidate::host(self.socket.local_addr().unwrap(), "udp");
        self.rtc.add_local_candidate(here.unwrap());
    }

    /// Goes on until something happens, or `until`.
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
                Ok((length, _)) if (self.loses)(&buffer[..length]) => {}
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

/// The lines with a description's ICE credentials: the user fragment, and the password.
fn credentials(sdp: &str) -> [String; 2] {
    ["a=ice-ufrag:", "a=ice-pwd:"].map(|name| sdp.lines().find(|line| line.starts_with(name)).unwrap().to_string())
}

/// The streams of an answer: of first sendings, and of what comes again.
fn streams(answer: &str) -> (u32, u32) {
    let group = answer.lines().find_map(|line| line.strip_prefix("a=ssrc-group:FID "));
    let (first, again) = group.unwrap().split_once(' ').unwrap();
    (first.parse().unwrap(), again.parse().unwrap())
}

/// Watches until `frames` whole pictures came; gives the numbers of packets that got lost, and that came again.
fn watch(mut other: Other, (first, again): (u32, u32), frames: usize) -> (usize, usize) {
    let (told, counted) = std::sync::mpsc::channel();
    let mut sent = 0;
    other.loses = Box::new(move |bytes| {
        let ssrc = is_media(bytes).then(|| u32::from_be_bytes([bytes[8], bytes[9], bytes[10], bytes[11]]));
        sent += u32::from(ssrc == Some(first));
        let lost = ssrc == Some(first) && sent.is_multiple_of(10);
        if lost || ssrc == Some(again) {
            told.send((lost, u16::from_be_bytes([bytes[2], bytes[3]]))).unwrap();
        }
        lost
    });
    let (until, mut whole) = (Instant::now() + PATIENCE, 0);
    while whole < frames {
        let event = other.next(until).expect("pictures go on");
        if let Event::MediaData(picture) = event {
            assert!(picture.contiguous, "picture {whole} follows a hole");
            assert_eq!(picture.params.spec().codec, Codec::Vp8);
            whole += 1;
        }
    }
    drop(other);
    let (lost, resent): (HashSet<_>, HashSet<_>) = counted.iter().partition(|(lost, _)| *lost);
    (lost.len(), resent.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_another_viewer_loses_it_gets_again() {
    let mut nodes = nodes(&["east"]).await;
    let publisher = nodes[0].publish("lamp");
    nodes[0].up().await;
    let (mut other, offer, pending) = Other::offer(Direction::RecvOnly);
    let answer = nodes[0].media.watch("lamp", Some(1), &offer).await.unwrap();
    other.accept(pending, &answer.sdp);
    let streams = streams(&answer.sdp);
    let watching = tokio::task::spawn_blocking(move || watch(other, streams, 120));
    let (lost, resent) = watching.await.unwrap();
    println!("{lost} packets lost, {resent} came again");
    assert!(lost >= 10 && resent >= lost - 2, "{lost} lost, {resent} came again");
    publisher.stop().await;
    nodes[0].stop().await;
}

/// Publishes the clip, a picture each 50 ms, until it is told to stop. `before`: what is to be done before each picture.
fn publish(mut other: Other, stop: &AtomicBool, before: impl Fn(u32, &mut Other)) {
    let clip = Clip::parse(&Bytes::from_static(CLIP)).unwrap();
    let (start, mut sent) = (Instant::now(), 0);
    while !stop.load(Ordering::Relaxed) {
        before(sent, &mut other);
        let due = start + Duration::from_millis(50) * sent;
        while other.next(due).is_some() {}
        let frame = clip.frames[sent as usize % clip.frames.len()].to_vec();
        let time = MediaTime::from_90khz(u64::from(sent) * 4_500);
        let writer = other.rtc.writer(other.mid).unwrap();
        let format = writer.payload_params().find(|format| format.spec().codec == Codec::Vp8);
        let payload_type = format.unwrap().pt();
        writer.write(payload_type, due, time, frame).unwrap();
        sent += 1;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_publisher_is_seen() {
    let mut nodes = nodes(&["east"]).await;
    let (mut other, offer, pending) = Other::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    other.accept(pending, &answer.sdp);
    let stop = Arc::new(AtomicBool::new(false));
    let told = stop.clone();
    let publishing = tokio::task::spawn_blocking(move || publish(other, &told, |_, _| {}));
    nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    let seen = more_frames(&viewer, 60).await;
    assert_eq!((seen.connections, seen.missing), (1, 0), "{seen:?}");
    stop.store(true, Ordering::Relaxed);
    publishing.await.unwrap();
    viewer.stop().await;
    nodes[0].stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_publisher_that_moves_keeps_its_stream() {
    let mut nodes = nodes(&["east"]).await;
    let (mut other, offer, pending) = Other::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    other.accept(pending, &answer.sdp);
    let (stop, moved) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let (told, tells, media) = (stop.clone(), moved.clone(), nodes[0].media.clone());
    let runtime = tokio::runtime::Handle::current();
    let moves = move |picture, other: &mut Other| {
        if picture == 40 {
            other.moves(&answer.sdp, |fragment| {
                let told = runtime.block_on(media.patch(&answer.session, fragment));
                told.unwrap().expect("a restart is answered")
            });
            tells.store(true, Ordering::Relaxed);
        }
    };
    let publishing = tokio::task::spawn_blocking(move || publish(other, &told, moves));
    nodes[0].up().await;
    let viewer = nodes[0].view("lamp", 1);
    until(&viewer, "pictures from the other address", |_| {
        moved.load(Ordering::Relaxed)
    })
    .await;
    let seen = more_frames(&viewer, 60).await;
    assert_eq!(seen.connections, 1, "{seen:?}");
    // Neither a down nor another up: it is the same stream.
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
    let (mut other, offer, pending) = Other::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    other.accept(pending, &answer.sdp);
    let [stop, mute_stun, got_rtcp] = [(); 3].map(|()| Arc::new(AtomicBool::new(false)));
    let (stopped, muted, rtcp) = (stop.clone(), mute_stun.clone(), got_rtcp.clone());
    other.loses = Box::new(move |bytes| {
        rtcp.fetch_or((128..192).contains(&bytes[0]), Ordering::Relaxed);
        false
    });
    let mute = move |_, other: &mut Other| other.sends_stun = !muted.load(Ordering::Relaxed);
    let publishing = tokio::task::spawn_blocking(move || publish(other, &stopped, mute));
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
    let (mut other, offer, pending) = Other::offer(Direction::SendOnly);
    let answer = nodes[0].media.publish("lamp", &offer).await.unwrap();
    other.accept(pending, &answer.sdp);
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let publishing = tokio::task::spawn_blocking(move || publish(other, &stopped, |_, _| {}));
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
