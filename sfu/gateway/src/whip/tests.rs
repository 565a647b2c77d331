//! Runs the publisher against a receiving peer connection, without sockets and in simulated time.

use super::error::SessionError;
use super::packetizer::{Packetizer, RtpStream};
use super::peer::{self, UdpPath};
use super::publisher::{BURST_INTERVAL, BURST_PACKETS, Publisher};
use super::reports::SenderReports;
use crate::tracks::{AudioFrame, Frame, Layer, VideoFrame};
use bytes::Bytes;
use forward::rtp::{ExtensionMap, Header, HeaderRewrite, PlayoutDelay, rewrite, rewrite_rtx};
use rtc::peer_connection::RTCPeerConnection;
use rtc::peer_connection::event::{RTCPeerConnectionEvent, RTCTrackEvent};
use rtc::peer_connection::message::{RTCMessage, TaggedRTCMessage};
use rtc::peer_connection::sdp::RTCSessionDescription;
use rtc::rtcp::transport_feedbacks::transport_layer_nack::{TransportLayerNack, nack_pairs_from_sequence_numbers};
use rtc::rtp::Packet;
use rtc::sansio::Protocol;
use std::time::{Duration, Instant};

fn video(layer: Layer, pts_ms: i64, is_idr: bool, bytes: usize) -> VideoFrame {
    let header: u8 = if is_idr { 0x65 } else { 0x41 };
    let unit: Bytes = std::iter::once(header).chain((1..bytes).map(|at| at as u8)).collect();
    VideoFrame {
        layer,
        pts_ms,
        is_idr,
        nal_units: vec![unit],
    }
}

struct Link {
    publisher: Publisher,
    receiver: RTCPeerConnection,
    receiver_path: UdpPath,
    now: Instant,
    rids: Vec<String>,
}

impl Link {
    fn new() -> Link {
        let now = Instant::now();
        let keyframe = video(Layer::Main, 0, true, 10);
        let path = UdpPath {
            local: "127.0.0.1:5000".parse().unwrap(),
            remote: "127.0.0.1:6000".parse().unwrap(),
        };
        let receiver_path = UdpPath {
            local: path.remote,
            remote: path.local,
        };
        let (mut publisher, offer) = Publisher::new(&keyframe, now).unwrap();
        let mut receiver = peer::build(&keyframe, now).unwrap();
        receiver.add_local_candidate(receiver_path.local_candidate()).unwrap();
        receiver
            .set_remote_description(now, RTCSessionDescription::offer(offer).unwrap())
            .unwrap();
        let answer = receiver.create_answer(None).unwrap();
        publisher.on_answer(answer.sdp.clone(), path, now).unwrap();
        receiver.set_local_description(now, answer).unwrap();
        Link {
            publisher,
            receiver,
            receiver_path,
            now,
            rids: Vec::new(),
        }
    }

    fn push(&mut self, frame: VideoFrame) {
        self.publisher.push(&Frame::Video(frame), 0, self.now).unwrap();
    }

    /// Runs for two seconds, checks the pacing, and returns the packets that arrived.
    fn run(&mut self) -> Vec<Packet> {
        let end = self.now + Duration::from_secs(2);
        while self.now < end {
            self.now += BURST_INTERVAL;
            self.publisher.on_timeout(self.now).unwrap();
            self.receiver.handle_timeout(self.now).unwrap();
            let mut burst = 0;
            while let Some(datagram) = self.publisher.poll_datagram(self.now).unwrap() {
                burst += 1;
                self.receiver
                    .handle_read(self.receiver_path.received(&datagram, self.now))
                    .unwrap();
                while let Some(event) = self.receiver.poll_event() {
                    if let RTCPeerConnectionEvent::OnTrack(RTCTrackEvent::OnOpen(track)) = event {
                        self.rids.extend(track.rid);
                    }
                }
            }
            assert!(burst <= BURST_PACKETS);
            while let Some(datagram) = self.receiver.poll_write() {
                self.publisher.on_datagram(&datagram.message, self.now).unwrap();
            }
        }
        let mut packets = Vec::new();
        while let Some(read) = self.receiver.poll_read() {
            if let RTCMessage::RtpPacket(_, packet) = read.message {
                packets.push(packet);
            }
        }
        packets
    }
}

fn timestamps(packets: &[Packet]) -> Vec<u32> {
    packets.iter().map(|packet| packet.header.timestamp).collect()
}

#[test]
fn a_session_starts_with_the_latest_gop_and_the_low_layer_joins_at_its_keyframe() {
    let mut link = Link::new();
    for (pts_ms, is_idr) in [(0, true), (100, true), (200, false)] {
        link.push(video(Layer::Main, pts_ms, is_idr, 10));
    }
    let audio = AudioFrame {
        pts_ms: 100,
        opus: Bytes::from_static(&[0xfc, 0xff, 0xfe]),
    };
    link.publisher.push(&Frame::Audio(audio), 0, link.now).unwrap();
    assert_eq!(timestamps(&link.run()), [9_000, 18_000, 4_800]);
    assert_eq!(link.rids, ["f"]);
    for (pts_ms, is_idr) in [(300, false), (400, true), (500, false)] {
        link.push(video(Layer::Low, pts_ms, is_idr, 10));
    }
    assert_eq!(timestamps(&link.run()), [36_000, 45_000]);
    assert_eq!(link.rids, ["f", "q"]);
}

#[test]
fn a_large_keyframe_is_fragmented_and_paced() {
    let mut link = Link::new();
    link.run();
    let frame = video(Layer::Main, 0, true, 700_000);
    link.push(frame.clone());
    assert!(link.publisher.is_congested());
    let packets = link.run();
    assert!(!link.publisher.is_congested());
    let mut unit = vec![0x65_u8];
    for (index, packet) in packets.iter().enumerate() {
        let is_last = index + 1 == packets.len();
        let fragment_header: u8 = match index {
            0 => 0x85,
            _ if is_last => 0x45,
            _ => 0x05,
        };
        assert!(packet.payload.len() <= 1_190 && packet.payload.starts_with(&[0x7c, fragment_header]));
        assert_eq!(packet.header.marker, is_last);
        unit.extend_from_slice(&packet.payload[2..]);
    }
    assert_eq!(frame.nal_units[0], unit);
}

#[test]
fn a_full_packet_fits_the_minimum_ipv6_mtu_when_the_sfu_forwards_it() {
    const IPV6_UDP_AND_SRTP_BYTES: usize = 40 + 8 + 16;
    let mut packetizer = Packetizer::default();
    packetizer
        .push(&Frame::Video(video(Layer::Main, 0, true, 5_000)))
        .unwrap();
    let mut raw: Vec<u8> = vec![0x80, 102, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1];
    raw.extend_from_slice(&packetizer.queue[0].rtp.payload);
    let header = Header::parse(&raw).unwrap();
    let stamp = HeaderRewrite {
        payload_type: 102,
        sequence: 1,
        timestamp: 0,
        ssrc: 1,
        twcc: Some((1, 1)),
        playout_delay: Some(PlayoutDelay { id: 2, min_ms: 100 }),
    };
    let mut forwarded = Vec::new();
    rewrite(&raw, &header, stamp, &ExtensionMap::NONE, &mut forwarded);
    let mut resent = Vec::new();
    rewrite_rtx(&raw, &header, stamp, 1, &mut resent);
    for packet in [forwarded, resent] {
        assert!(packet.len() + IPV6_UDP_AND_SRTP_BYTES <= 1_280, "{}", packet.len());
    }
}

#[test]
fn a_lost_packet_of_either_layer_is_retransmitted() {
    let mut link = Link::new();
    for (layer, stream) in [(Layer::Main, RtpStream::Main), (Layer::Low, RtpStream::Low)] {
        link.push(video(layer, 0, true, 10));
        let lost = link.run()[0].header.sequence_number + 1;
        link.push(video(layer, 100, false, 10));
        while link.publisher.poll_datagram(link.now).unwrap().is_some() {}
        assert!(link.run().is_empty());
        let nack = TransportLayerNack {
            sender_ssrc: 1,
            media_ssrc: stream.ssrc(),
            nacks: nack_pairs_from_sequence_numbers(&[lost]),
        };
        let message = RTCMessage::RtcpPacket(String::new(), vec![Box::new(nack)]);
        link.receiver
            .handle_write(TaggedRTCMessage { now: link.now, message })
            .unwrap();
        assert_eq!(timestamps(&link.run()), [9_000]);
    }
}

#[test]
fn a_silent_sfu_ends_the_session() {
    let mut link = Link::new();
    link.run();
    assert!(link.publisher.is_connected());
    let outcome = link.publisher.on_timeout(link.now + Duration::from_secs(11));
    assert!(matches!(outcome, Err(SessionError::NoResponse)));
}

#[test]
fn the_queue_holds_the_longest_copied_gop_at_29_megabits() {
    let mut packetizer = Packetizer::default();
    for pts_ms in (0..2_500).step_by(40) {
        let frame = video(Layer::Main, pts_ms, pts_ms == 0, 145_000);
        packetizer.push(&Frame::Video(frame)).unwrap();
    }
    assert!(packetizer.queue.len() > 7_500);
}

#[test]
fn the_queue_is_bounded() {
    let mut frame = video(Layer::Main, 0, true, 2);
    frame.nal_units = vec![frame.nal_units[0].clone(); 8_193];
    let outcome = Packetizer::default().push(&Frame::Video(frame));
    assert!(matches!(outcome, Err(SessionError::Backlog)));
}

#[test]
fn reports_follow_the_capture_position() {
    let start = Instant::now();
    let mut reports = SenderReports::new(start);
    reports.set_capture_position(30_000, start);
    assert_eq!(std::iter::from_fn(|| reports.poll(start)).count(), 3);
    let now = start + Duration::from_secs(1);
    for position_ms in [31_000_u32, 31_500] {
        reports.set_capture_position(position_ms.into(), now);
        let times = reports
            .poll(now)
            .unwrap()
            .map(|report| (report.ntp_time, report.rtp_time));
        assert_eq!(times, [90_u32, 90, 48].map(|ticks| (1_u64 << 32, position_ms * ticks)));
        assert!(reports.poll(now).is_none());
    }
}
