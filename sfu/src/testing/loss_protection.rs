//! Checks RED and the playout delay from the offer to the packets that a viewer decrypts.

use crate::net::send_batch::SendBatch;
use crate::stream::{LiveStream, MediaClock, StreamHub, Track};
use crate::subscriber::{ReadCache, RtcpBuffers, Viewer, ViewerGuard};
use crate::testing::fixtures::{
    audio_packet, audio_track, hub, negotiate, offer, offer_with_loss_protection, packet_of, srtp_peer, ssrcs,
};
use crate::transport::ice_lite::{DtlsIdentity, IceLiteTransport};
use forward::rtp::Header;
use rtc::srtp::context::Context;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// One viewer of a stream with audio and video.
struct Session {
    hub: Arc<StreamHub>,
    live: Arc<LiveStream>,
    video: Arc<Track>,
    audio: Arc<Track>,
    viewer: Viewer,
    incoming: Context,
    outgoing: Context,
    out: SendBatch,
    elapsed: Duration,
}

fn clock_at(elapsed: Duration) -> MediaClock {
    MediaClock(Instant::now().checked_sub(elapsed).unwrap())
}

impl Session {
    fn new(offer: &str) -> Session {
        let (hub, live, video, _) = hub();
        let identity = Arc::new(DtlsIdentity::generate().unwrap());
        let to = SocketAddr::from(([127, 0, 0, 1], 9));
        let negotiated = negotiate(1, offer, &identity, to);
        let transport = Box::new(IceLiteTransport::connected(identity, to, ssrcs(1)));
        Session {
            audio: audio_track(&live),
            viewer: Viewer::new(1, transport, ViewerGuard::new(&hub), negotiated, Instant::now()),
            hub,
            live,
            video,
            incoming: srtp_peer(),
            outgoing: srtp_peer(),
            out: SendBatch::default(),
            elapsed: Duration::ZERO,
        }
    }

    /// Sends what is pending, and returns the decrypted packets.
    fn receive(&mut self) -> Vec<Vec<u8>> {
        self.viewer
            .send_pending(clock_at(self.elapsed), None, &mut ReadCache::default(), &mut self.out);
        let datagrams = self.out.gso_batches(1);
        let packets = datagrams
            .map(|batch| self.incoming.decrypt_rtp(batch.bytes).unwrap().to_vec())
            .collect();
        self.out.clear();
        packets
    }

    /// Forwards an audio packet, and returns the numbers of the frames that the viewer finds in it.
    fn forward_audio(&mut self, sequence: u64) -> Vec<u8> {
        self.hub.push(&self.live, &self.audio, sequence, audio_packet(sequence));
        let packet = self.receive().remove(0);
        let header = Header::parse(&packet).unwrap();
        let mut rest = &packet[header.payload];
        if header.payload_type == 63 {
            while rest[0] != 111 {
                rest = &rest[4..];
            }
            rest = &rest[1..];
        }
        rest.chunks(81).map(|frame| frame[80]).collect()
    }

    /// Forwards a video frame of three packets.
    fn forward_frame(&mut self, frame: u16) -> Vec<Vec<u8>> {
        for number in frame * 3..frame * 3 + 3 {
            let packet = packet_of(number, number == 0, number % 3 == 2, 1_200);
            self.hub.push(&self.live, &self.video, number.into(), packet);
        }
        self.receive()
    }

    fn send_rtcp(&mut self, head: [u8; 4], ssrc: u32, body: &[u8]) {
        let packet = [&head[..], &[0, 0, 0, 1], &ssrc.to_be_bytes(), body].concat();
        let protected = self.outgoing.encrypt_rtcp(&packet).unwrap();
        self.viewer.on_srtcp(
            &protected,
            &mut RtcpBuffers::default(),
            clock_at(self.elapsed),
            &mut self.out,
        );
    }

    fn report_heavy_loss(&mut self, ssrc: u32) {
        let mut block = [0; 20];
        block[0] = 26;
        self.send_rtcp([0x81, 201, 0, 7], ssrc, &block);
    }

    /// Simulates repairs before this node that take 300 ms, until the playout delay has settled.
    fn repair_upstream(&mut self) {
        for now_ms in (0..5_000).step_by(100) {
            self.video.record_repair(300, now_ms);
            self.viewer.update_playout_delay(now_ms);
        }
    }
}

fn playout_delay(packet: &[u8]) -> Option<&[u8]> {
    let mut elements = Header::parse(packet).unwrap().elements(packet);
    elements.find(|(id, _)| *id == 5).map(|(_, data)| data)
}

#[test]
fn audio_is_repeated_for_ten_seconds_after_loss_on_either_track() {
    for ssrc in [ssrcs(1).audio, ssrcs(1).video] {
        let mut session = Session::new(&offer_with_loss_protection());
        assert_eq!(session.forward_audio(0), [0]);
        assert_eq!(session.forward_audio(1), [1]);
        session.report_heavy_loss(ssrc);
        assert_eq!(session.forward_audio(2), [0, 1, 2]);
        assert_eq!(session.forward_audio(4), [2, 4], "packet 3 never reached this node");
        let first_plain = (5..600).find(|sequence| session.forward_audio(*sequence).len() == 1);
        assert_eq!(first_plain, Some(502));
    }
}

#[test]
fn audio_is_not_repeated_on_a_link_too_narrow_for_the_copies() {
    let mut session = Session::new(&offer_with_loss_protection());
    session.forward_audio(0);
    let mut half_lost = [0; 20];
    half_lost[0] = 128;
    for _ in 0..3 {
        session.elapsed += Duration::from_secs(2);
        session.send_rtcp([0x81, 201, 0, 7], ssrcs(1).video, &half_lost);
    }
    assert_eq!(session.forward_audio(1), [1]);
}

#[test]
fn a_viewer_that_offers_neither_gets_plain_packets() {
    let mut session = Session::new(&offer());
    session.forward_audio(0);
    session.report_heavy_loss(ssrcs(1).audio);
    session.repair_upstream();
    assert_eq!(session.forward_audio(1), [1]);
    assert_eq!(playout_delay(&session.forward_frame(0)[0]), None);
}

#[test]
fn video_loss_before_this_node_does_not_start_red() {
    let mut session = Session::new(&offer_with_loss_protection());
    session.forward_audio(0);
    session.repair_upstream();
    session.report_heavy_loss(ssrcs(1).video);
    assert_eq!(session.forward_audio(1), [1]);
}

#[test]
fn upstream_repairs_put_the_delay_on_every_packet_of_a_frame() {
    let mut session = Session::new(&offer_with_loss_protection());
    assert_eq!(playout_delay(&session.forward_frame(0)[0]), None);
    session.repair_upstream();
    let packets = session.forward_frame(1);
    assert_eq!(packets.len(), 3);
    for packet in &packets {
        // 360 ms and 10 s, in units of 10 ms.
        assert_eq!(playout_delay(packet), Some(&[0x02, 0x43, 0xe8][..]));
        assert_eq!(packet.len(), packets[0].len());
        assert!(packet.len() + 16 <= 1_232, "too large for GSO with its SRTP tag");
    }
}

#[test]
fn without_rtx_a_retransmission_stays_exact_when_the_delay_changes() {
    let mut session = Session::new(&offer_with_loss_protection().replace("96 97 102", "96"));
    let first = session.forward_frame(0).remove(0);
    session.repair_upstream();
    session.send_rtcp([0x81, 205, 0, 3], ssrcs(1).video, &[first[2], first[3], 0, 0]);
    assert_eq!(session.receive(), [first]);
}
