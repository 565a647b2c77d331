//! A str0m publisher that the test drives frame by frame. Each frame is one packet on each layer.
//!
//! str0m never sees the socket, so a test can replace it as a NAT would, or carry the datagrams over TCP.

use crate::support::agent::{ViewerSocket, candidates};
use crate::support::{TIMEOUT, is_media};
use sfu::{Answer, Media};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use str0m::change::{SdpAnswer, SdpPendingOffer};
use str0m::format::{Codec, FormatParams};
use str0m::media::{Direction, Frequency, MediaKind, MediaTime, Mid, Pt, Rid, Simulcast, SimulcastLayer};
use str0m::net::{Protocol, Receive};
use str0m::{Candidate, Input, Output, Rtc, RtcConfig};

const FRAME_MS: u64 = 20;
const RECEIVER_REPORT: u8 = 201;
const VP8: u8 = 96;
const RTX: u8 = 97;
const OPUS: u8 = 111;

/// What a seller publishes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Video,
    Simulcast,
    /// Like a browser, str0m then stops naming a layer in its packets after the first receiver report.
    SimulcastWithoutRtx,
    RedAudio,
}

pub(super) struct Seller {
    rtc: Rtc,
    media: Media,
    mid: Mid,
    payload_type: Pt,
    layers: Vec<Option<Rid>>,
    frames: u64,
    /// The address that str0m takes for its own.
    local: SocketAddr,
    pub(super) answer: Answer,
    pub(super) socket: ViewerSocket,
    /// While this is set, RTP packets go here instead of to the node.
    withheld: Option<Vec<Vec<u8>>>,
    /// Receiver reports that arrived on `socket`.
    pub(super) reports: usize,
}

/// Opens a socket to the answer's candidate for `transport`.
pub(super) fn open(answer: &str, transport: &str) -> ViewerSocket {
    let candidate = candidates(answer).into_iter().find(|(name, _)| name == transport);
    ViewerSocket::open(transport, candidate.expect("the answer has such a candidate").1)
}

fn without(sdp: &str, text: &str) -> String {
    sdp.split_inclusive('\n').filter(|line| !line.contains(text)).collect()
}

fn credentials(sdp: &str) -> [String; 2] {
    ["a=ice-ufrag:", "a=ice-pwd:"].map(|name| sdp.lines().find(|line| line.starts_with(name)).unwrap().to_string())
}

impl Seller {
    /// Connects over `transport`, and sends the first frames.
    pub(super) async fn start(media: &Media, source: Source, transport: &str) -> Seller {
        let mut config = RtcConfig::new().clear_codecs().enable_opus(true, true);
        let rtx = (source != Source::SimulcastWithoutRtx).then(|| Pt::from(RTX));
        let codecs = config.codec_config();
        codecs.add_config(
            VP8.into(),
            rtx,
            Codec::Vp8,
            Frequency::NINETY_KHZ,
            None,
            FormatParams::default(),
        );
        let mut rtc = config.build(Instant::now());
        let rids = matches!(source, Source::Simulcast | Source::SimulcastWithoutRtx).then_some(["q", "h", "f"]);
        let simulcast = rids.map(|rids| Simulcast {
            send: rids.map(SimulcastLayer::new).into(),
            recv: Vec::new(),
        });
        let is_audio = source == Source::RedAudio;
        let kind = if is_audio { MediaKind::Audio } else { MediaKind::Video };
        let mut change = rtc.sdp_api();
        let mid = change.add_media(kind, Direction::SendOnly, None, None, simulcast);
        let (offer, pending) = change.apply().unwrap();
        let mut offer = offer.to_sdp_string();
        if rids.is_some() {
            // Chromium declares no SSRC for simulcast.
            offer = without(&offer, "a=ssrc");
        }
        let answer = media.publish("lamp", &offer).await.unwrap();
        let mut seller = Seller {
            rtc,
            media: media.clone(),
            mid,
            payload_type: Pt::from(if is_audio { OPUS } else { VP8 }),
            layers: rids.map_or(vec![None], |rids| rids.map(|rid| Some(Rid::from(rid))).into()),
            frames: 0,
            local: SocketAddr::from(([127, 0, 0, 1], 1_000)),
            socket: open(&answer.sdp, transport),
            answer,
            withheld: None,
            reports: 0,
        };
        seller.accept(pending);
        seller.send_until("the first packets", |seller| seller.stored() >= 30);
        seller
    }

    fn accept(&mut self, pending: SdpPendingOffer) {
        let answer = SdpAnswer::from_sdp_string(&without(&self.answer.sdp, "tcptype")).unwrap();
        self.rtc.sdp_api().accept_answer(pending, answer).unwrap();
        self.local.set_port(self.local.port() + 1);
        self.rtc
            .add_local_candidate(Candidate::host(self.local, "udp").unwrap());
    }

    /// Continues from a new socket, without signaling.
    pub(super) fn move_to(&mut self, transport: &str) {
        self.socket = open(&self.answer.sdp, transport);
        self.reports = 0;
    }

    /// Restarts ICE from a new socket.
    pub(super) async fn restart_ice(&mut self, transport: &str) {
        let mut change = self.rtc.sdp_api();
        change.ice_restart(false);
        let (offer, pending) = change.apply().unwrap();
        let request = credentials(&offer.to_sdp_string()).join("\r\n");
        let response = self.media.patch(&self.answer.session, &request).await.unwrap().unwrap();
        for (old, new) in credentials(&self.answer.sdp).iter().zip(credentials(&response)) {
            self.answer.sdp = self.answer.sdp.replace(old, &new);
        }
        self.accept(pending);
        self.socket = open(&response, transport);
        self.reports = 0;
    }

    /// Packets that the seller has produced, without retransmissions.
    pub(super) fn produced(&self) -> u64 {
        self.frames * self.layers.len() as u64
    }

    /// Distinct packets that the node has stored.
    pub(super) fn stored(&self) -> u64 {
        self.media.stats().iter().map(|stream| stream.packets).sum()
    }

    pub(super) fn send_until(&mut self, what: &str, is_done: impl Fn(&Seller) -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !is_done(self) {
            assert!(
                Instant::now() < deadline,
                "timed out waiting for {what}: {} of {} packets",
                self.stored(),
                self.produced()
            );
            self.send_frame();
        }
    }

    /// Produces a frame, and returns its datagrams instead of sending them.
    pub(super) fn withhold_frame(&mut self) -> Vec<Vec<u8>> {
        self.withheld = Some(Vec::new());
        self.send_frame();
        let datagrams = self.withheld.take().unwrap();
        assert!(!datagrams.is_empty());
        datagrams
    }

    fn send_frame(&mut self) {
        if self.rtc.is_connected() {
            self.frames += 1;
            for layer in self.layers.clone() {
                let mut writer = self.rtc.writer(self.mid).unwrap();
                if let Some(rid) = layer {
                    writer = writer.rid(rid);
                }
                let time = MediaTime::from_90khz(self.frames * FRAME_MS * 90);
                writer
                    .write(self.payload_type, Instant::now(), time, vec![0x78_u8; 60])
                    .unwrap();
                self.transmit();
            }
        }
        for _ in 0..4 {
            std::thread::sleep(Duration::from_millis(FRAME_MS / 4));
            self.rtc.handle_input(Input::Timeout(Instant::now())).unwrap();
            self.transmit();
            self.receive();
        }
    }

    /// Sends everything that is due.
    fn transmit(&mut self) {
        // str0m releases a queued packet only after a timeout.
        let mut timeouts = 0;
        while timeouts < 8 {
            match self.rtc.poll_output().unwrap() {
                Output::Transmit(packet) => match &mut self.withheld {
                    Some(withheld) if is_media(&packet.contents) => withheld.push(packet.contents.to_vec()),
                    _ => self.socket.send(&packet.contents),
                },
                Output::Event(_) => {}
                Output::Timeout(due) if due > Instant::now() => return,
                Output::Timeout(_) => {
                    self.rtc.handle_input(Input::Timeout(Instant::now())).unwrap();
                    timeouts += 1;
                }
            }
        }
    }

    fn receive(&mut self) {
        let node = candidates(&self.answer.sdp)[0].1;
        while self.is_readable() {
            let datagram = self.socket.receive("a datagram", |_| true);
            self.reports += usize::from(matches!(datagram[..], [128..=191, RECEIVER_REPORT, ..]));
            let received = Receive::new(Protocol::Udp, node, self.local, &datagram).unwrap();
            self.rtc.handle_input(Input::Receive(Instant::now(), received)).unwrap();
            self.transmit();
        }
    }

    fn is_readable(&self) -> bool {
        let socket = match &self.socket {
            ViewerSocket::Udp(socket) => socket2::SockRef::from(socket),
            ViewerSocket::Tcp(stream) => socket2::SockRef::from(stream),
        };
        socket.set_nonblocking(true).unwrap();
        let is_readable = socket.peek(&mut [std::mem::MaybeUninit::uninit()]).is_ok();
        socket.set_nonblocking(false).unwrap();
        is_readable
    }
}
