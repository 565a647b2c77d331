//! A minimal sans-I/O WebRTC viewer. It looks like a browser to the server, but only counts packets.
//!
//! ```text
//!   offer --> answer --> nominating STUN check --> DTLS (we are passive) --> SRTP: authenticate, decrypt, count
//!                            '-- consent check every 2 s        receiver report every second, TWCC feedback
//! ```
//!
//! The caller supplies datagrams and the time, and sends what is left in `out`. It uses the same STUN, DTLS and SRTP
//! crates as the node. Without a `Playback` it never sends a NACK, so every packet that the server drops is counted as
//! lost.

use super::{
    playback::{Playback, VideoPacket},
    twcc::{EXTENSION_ID, EXTENSION_URI, TwccReporter},
};
use anyhow::{Context as _, Result, bail, ensure};
use client::media::vp8::{Frames, descriptor};
use rtc::{
    crypto::RTCCryptoProvider,
    dtls::{
        config::{ClientAuthType, ConfigBuilder, ExtendedMasterSecretType, HandshakeConfig},
        crypto::Certificate,
        endpoint::{Endpoint, EndpointEvent},
        extension::extension_use_srtp::SrtpProtectionProfile,
        state::State,
    },
    ice::attributes::{control::AttrControlling, priority::PriorityAttr, use_candidate::UseCandidateAttr},
    rtp::Header,
    shared::{TransportProtocol, marshal::Unmarshal as _},
    srtp::{
        config::{Config, LABEL_EXTRACTOR_DTLS_SRTP},
        context::Context as Srtp,
        option::srtp_replay_protection,
        protection_profile::ProtectionProfile,
    },
    stun::{
        attributes::ATTR_USERNAME,
        fingerprint::FINGERPRINT,
        integrity::MessageIntegrity,
        message::{BINDING_REQUEST, BINDING_SUCCESS, Message, TransactionId},
        textattrs::TextAttribute,
        xoraddr::XorMappedAddress,
    },
};
use sha2::{Digest as _, Sha256};
use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::{Duration, Instant},
};

/// Placeholder peer address for the DTLS endpoint.
const DTLS_PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 9);
/// Retransmission interval of an unanswered STUN check.
const RETRANSMIT_INTERVAL: Duration = Duration::from_millis(100);
/// The DTLS crate gives up after seven retransmissions and has no backoff, so a shorter interval fails a busy server.
const FLIGHT_INTERVAL: Duration = Duration::from_secs(1);
const CONSENT_INTERVAL: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Payload types in our offer.
const VIDEO_PAYLOAD_TYPE: u8 = 96;
const RTX_PAYLOAD_TYPE: u8 = 97;
const AUDIO_PAYLOAD_TYPE: u8 = 111;
/// RTCP packet types and their common feedback message type (RFC 4585): generic NACK, and PLI.
const TRANSPORT_FEEDBACK: u8 = 205;
const PAYLOAD_FEEDBACK: u8 = 206;
const FEEDBACK_FORMAT: u8 = 1;
/// Keeps a NACK within the MTU.
const MAX_NACK_ENTRIES: usize = 250;

/// The DTLS certificate and configuration that all viewers of this process share.
pub(super) struct Identity {
    provider: Arc<dyn RTCCryptoProvider>,
    dtls: Arc<HandshakeConfig>,
    fingerprint: String,
}

impl Identity {
    pub(super) fn generate() -> Result<Identity> {
        let provider = rtc::crypto::default_provider()?;
        let certificate = Certificate::generate_self_signed(vec!["viewer".to_owned()], provider.crypto())?;
        let der = certificate.certificate.first().context("no certificate")?;
        let hex: Vec<String> = Sha256::digest(der).iter().map(|byte| format!("{byte:02X}")).collect();
        let dtls = ConfigBuilder::default()
            .with_crypto_provider(provider.clone())
            .with_certificates(vec![certificate])
            .with_srtp_protection_profiles(vec![
                SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm,
                SrtpProtectionProfile::Srtp_Aead_Aes_256_Gcm,
            ])
            .with_client_auth(ClientAuthType::RequireAnyClientCert)
            // A benchmark does not need to authenticate the server.
            .with_insecure_skip_verify(true)
            .with_extended_master_secret(ExtendedMasterSecretType::Require)
            .with_flight_interval(FLIGHT_INTERVAL)
            .build(false, None)?;
        Ok(Identity {
            provider,
            dtls: Arc::new(dtls),
            fingerprint: hex.join(":"),
        })
    }
}

/// Packet and loss counters of one track.
#[derive(Clone, Debug, Default)]
pub(super) struct TrackCounters {
    /// Authenticated packets from `first` on.
    pub(super) packets: u64,
    /// Extended sequence numbers: the first one counted, and the highest received.
    first: Option<u64>,
    newest: Option<u64>,
    ssrc: u32,
}

impl TrackCounters {
    fn extended(&self, sequence: u16) -> u64 {
        match self.newest {
            None => (1 << 16) + u64::from(sequence),
            Some(newest) => newest.saturating_add_signed(i64::from(sequence.wrapping_sub(newest as u16) as i16)),
        }
    }

    fn packet(&mut self, ssrc: u32, sequence: u16) {
        let number = self.extended(sequence);
        self.newest = self.newest.max(Some(number));
        self.ssrc = ssrc;
        self.packets += u64::from(number >= *self.first.get_or_insert(number));
    }

    /// Restarts counting after the highest sequence number so far.
    pub(super) fn begin(&mut self) {
        self.packets = 0;
        self.first = self.newest.map(|newest| newest + 1);
    }

    fn receiver_report(&self) -> Vec<u8> {
        // Our extended numbers start in the second cycle. LiveKit discards a report that is a cycle ahead.
        let newest = self.newest.unwrap_or(0).saturating_sub(1 << 16) as u32;
        let mut report = vec![0x81, 201, 0, 7, 0, 0, 0, 1];
        report.extend_from_slice(&self.ssrc.to_be_bytes());
        report.extend_from_slice(&[0; 4]);
        report.extend_from_slice(&newest.to_be_bytes());
        report.extend_from_slice(&[0; 12]);
        report
    }

    /// A compound RTCP packet: a receiver report, and a feedback message with a NACK entry per sequence number.
    fn feedback(&self, packet_type: u8, sequences: &[u16]) -> Vec<u8> {
        let mut packet = self.receiver_report();
        packet.extend_from_slice(&[0x80 | FEEDBACK_FORMAT, packet_type]);
        packet.extend_from_slice(&(2 + sequences.len() as u16).to_be_bytes());
        packet.extend_from_slice(&[0, 0, 0, 1]);
        packet.extend_from_slice(&self.ssrc.to_be_bytes());
        for sequence in sequences {
            packet.extend_from_slice(&sequence.to_be_bytes());
            packet.extend_from_slice(&[0; 2]);
        }
        packet
    }

    /// Number of missing sequence numbers.
    pub(super) fn lost(&self) -> u64 {
        let (first, newest) = self.first.zip(self.newest).unwrap_or((1, 0));
        (newest + 1).saturating_sub(first).saturating_sub(self.packets)
    }
}

/// What a received datagram means to the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ViewerEvent {
    Nothing,
    /// The first packet of the frame with this number.
    FrameStart(u16),
    /// The first keyframe is complete, so a browser could render it.
    FirstKeyframe,
}

/// One viewer.
pub(super) struct LightViewer {
    identity: Arc<Identity>,
    ufrag: String,
    password: String,
    remote_credentials: Option<(String, String)>,
    /// The server's media address.
    server_addr: Option<SocketAddr>,
    dtls: Endpoint,
    keys: Option<(Srtp, Srtp)>,
    checked: Option<Instant>,
    consented: bool,
    reported: Instant,
    twcc: TwccReporter,
    /// Frame assembler, dropped once the first keyframe is complete.
    frames: Option<Frames>,
    /// If set, the viewer sends NACKs and PLIs and measures freezes.
    pub(super) playback: Option<Playback>,
    /// Probability that an arriving RTP packet is discarded, as if the network had lost it.
    pub(super) loss_rate: f64,
    pub(super) video: TrackCounters,
    /// Video packets that ended a frame. Unlike the packet count, this does not change if a server repacketizes.
    pub(super) video_frames: u64,
    pub(super) audio: TrackCounters,
    /// Packets that failed authentication or replay protection.
    pub(super) refused: u64,
    pub(super) out: Vec<Vec<u8>>,
}

impl LightViewer {
    pub(super) fn new(identity: Arc<Identity>, now: Instant) -> LightViewer {
        let name = |_| char::from(b'a' + rand::random::<u8>() % 26);
        LightViewer {
            ufrag: (0..8).map(name).collect(),
            password: (0..24).map(name).collect(),
            remote_credentials: None,
            server_addr: None,
            dtls: Endpoint::new(DTLS_PEER, TransportProtocol::UDP, Some(identity.dtls.clone())),
            keys: None,
            checked: None,
            consented: false,
            reported: now,
            twcc: TwccReporter::new(now),
            frames: Some(Frames::default()),
            playback: None,
            loss_rate: 0.0,
            video: TrackCounters::default(),
            video_frames: 0,
            audio: TrackCounters::default(),
            refused: 0,
            out: Vec::new(),
            identity,
        }
    }

    /// The SDP offer, with `from` as the only candidate.
    pub(super) fn offer(&self, from: SocketAddr) -> String {
        let mut sdp = String::from("v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1\r\n");
        let media = [
            ("video", VIDEO_PAYLOAD_TYPE, "VP8/90000"),
            ("audio", AUDIO_PAYLOAD_TYPE, "opus/48000/2"),
        ];
        for (mid, (name, payload, map)) in media.into_iter().enumerate() {
            let (rtx_format, rtx_attributes) = if payload == VIDEO_PAYLOAD_TYPE {
                (
                    format!(" {RTX_PAYLOAD_TYPE}"),
                    format!("a=rtpmap:{RTX_PAYLOAD_TYPE} rtx/90000\r\na=fmtp:{RTX_PAYLOAD_TYPE} apt={payload}\r\n"),
                )
            } else {
                (String::new(), String::new())
            };
            sdp += &format!(
                "m={name} 9 UDP/TLS/RTP/SAVPF {payload}{rtx_format}\r\nc=IN IP4 0.0.0.0\r\na=mid:{mid}\r\na=recvonly\r\na=rtcp-mux\r\n\
                 a=ice-ufrag:{}\r\na=ice-pwd:{}\r\na=fingerprint:sha-256 {}\r\na=setup:actpass\r\na=rtpmap:{payload} {map}\r\n\
                 a=rtcp-fb:{payload} nack\r\na=rtcp-fb:{payload} nack pli\r\n{rtx_attributes}\
                 a=rtcp-rsize\r\na=rtcp-fb:{payload} transport-cc\r\na=extmap:{EXTENSION_ID} {EXTENSION_URI}\r\n\
                 a=candidate:1 1 udp 2130706431 {} {} typ host\r\n",
                self.ufrag,
                self.password,
                self.identity.fingerprint,
                from.ip(),
                from.port()
            );
        }
        sdp
    }

    /// Applies the SDP answer and returns the server's media address.
    pub(super) fn set_answer(&mut self, sdp: &str) -> Result<SocketAddr> {
        let value = |name: &str| sdp.lines().find_map(|line| line.strip_prefix(name));
        let (ufrag, password) = (value("a=ice-ufrag:"), value("a=ice-pwd:"));
        let (ufrag, password) = ufrag.zip(password).context("an answer without credentials")?;
        self.remote_credentials = Some((ufrag.to_owned(), password.to_owned()));
        let candidate = value("a=candidate:").context("an answer without a candidate")?;
        let fields: Vec<&str> = candidate.split(' ').collect();
        let &[_, _, transport, _, ip, port, ..] = fields.as_slice() else {
            bail!("malformed candidate: {candidate}")
        };
        ensure!(transport.eq_ignore_ascii_case("udp"), "not over UDP: {candidate}");
        let server_addr = SocketAddr::new(ip.parse()?, port.parse()?);
        self.server_addr = Some(server_addr);
        Ok(server_addr)
    }

    pub(super) fn is_open(&self) -> bool {
        self.keys.is_some()
    }

    /// Sends any STUN checks, DTLS retransmissions and RTCP packets that are due.
    pub(super) fn handle_timeout(&mut self, now: Instant) -> Result<()> {
        let interval = if self.consented {
            CONSENT_INTERVAL
        } else {
            RETRANSMIT_INTERVAL
        };
        if self.checked.is_none_or(|checked| now >= checked + interval) {
            self.checked = Some(now);
            let check = self.check()?;
            self.out.push(check);
        }
        if self.dtls.poll_timeout(&DTLS_PEER).is_some_and(|due| due <= now) {
            self.dtls.handle_timeout(DTLS_PEER, now)?;
            self.flush();
        }
        if now >= self.reported + REPORT_INTERVAL {
            self.reported = now;
            self.report()?;
        }
        if let Some((_, send)) = &mut self.keys
            && let Some(feedback) = self.twcc.poll(now, self.video.ssrc)
        {
            self.out.push(send.encrypt_rtcp(&feedback)?.to_vec());
        }
        self.request_repairs(now)
    }

    fn request_repairs(&mut self, now: Instant) -> Result<()> {
        let (Some(playback), Some((_, send))) = (&mut self.playback, &mut self.keys) else {
            return Ok(());
        };
        for sequences in playback.poll_nacks(now).chunks(MAX_NACK_ENTRIES) {
            let nack = self.video.feedback(TRANSPORT_FEEDBACK, sequences);
            self.out.push(send.encrypt_rtcp(&nack)?.to_vec());
        }
        if playback.poll_pli(now) {
            let pli = self.video.feedback(PAYLOAD_FEEDBACK, &[]);
            self.out.push(send.encrypt_rtcp(&pli)?.to_vec());
        }
        Ok(())
    }

    fn check(&self) -> Result<Vec<u8>> {
        let (ufrag, password) = self.remote_credentials.as_ref().context("no answer yet")?;
        let crypto = self.identity.provider.crypto();
        let mut message = Message::new();
        message.build(&[
            Box::new(BINDING_REQUEST),
            Box::new(TransactionId::new()),
            Box::new(TextAttribute::new(ATTR_USERNAME, format!("{ufrag}:{}", self.ufrag))),
            Box::<UseCandidateAttr>::default(),
            Box::new(AttrControlling(1)),
            Box::new(PriorityAttr(1)),
            Box::new(MessageIntegrity::new_short_term_integrity_with_provider(
                password.clone(),
                crypto,
            )),
            Box::new(FINGERPRINT),
        ])?;
        Ok(message.raw)
    }

    fn respond_to_check(&mut self, check: &[u8]) -> Result<()> {
        let mut request = Message::new();
        request.unmarshal_binary(check)?;
        let (server_addr, crypto) = (
            self.server_addr.context("no answer yet")?,
            self.identity.provider.crypto(),
        );
        let mut message = Message::new();
        message.build(&[
            Box::new(BINDING_SUCCESS),
            Box::new(request.transaction_id),
            Box::new(XorMappedAddress {
                ip: server_addr.ip(),
                port: server_addr.port(),
            }),
            Box::new(MessageIntegrity::new_short_term_integrity_with_provider(
                self.password.clone(),
                crypto,
            )),
            Box::new(FINGERPRINT),
        ])?;
        self.out.push(message.raw);
        Ok(())
    }

    /// Sends a receiver report for each track, so that the server has the same RTCP work as with a browser.
    fn report(&mut self) -> Result<()> {
        let Some((_, send)) = &mut self.keys else { return Ok(()) };
        for track in [&self.video, &self.audio] {
            if track.newest.is_none() {
                continue;
            }
            let report = track.receiver_report();
            self.out.push(send.encrypt_rtcp(&report)?.to_vec());
        }
        Ok(())
    }

    /// Handles a datagram, demultiplexed by its first byte (RFC 7983).
    pub(super) fn receive(&mut self, now: Instant, bytes: &[u8]) -> Result<ViewerEvent> {
        match bytes.first() {
            // Some servers send their own checks and require a response.
            Some(0..=3) if bytes.starts_with(&[0, 1]) => self.respond_to_check(bytes)?,
            Some(0..=3) => self.consented = true,
            Some(20..=63) => self.handshake(now, bytes)?,
            // Payload types 64 to 95 are RTCP (RFC 5761), which is ignored.
            Some(128..=191) if bytes.len() > 12 && !(64..96).contains(&(bytes[1] & 0x7f)) => {
                return Ok(self.media(now, bytes));
            }
            _ => {}
        }
        Ok(ViewerEvent::Nothing)
    }

    fn handshake(&mut self, now: Instant, bytes: &[u8]) -> Result<()> {
        let events = self.dtls.read(now, DTLS_PEER, None, bytes.into())?;
        if events
            .iter()
            .any(|event| matches!(event, EndpointEvent::HandshakeComplete))
        {
            let state = self.dtls.get_connection_state(DTLS_PEER).context("no DTLS state")?;
            self.keys = Some(keys(state, &*self.identity.provider)?);
        }
        ensure!(
            !events.iter().any(|event| matches!(event, EndpointEvent::PeerClosed)),
            "the node closed the connection"
        );
        self.flush();
        Ok(())
    }

    fn flush(&mut self) {
        while let Some(transmit) = self.dtls.poll_transmit() {
            self.out.push(transmit.message.to_vec());
        }
    }

    fn media(&mut self, now: Instant, bytes: &[u8]) -> ViewerEvent {
        if self.loss_rate > 0.0 && rand::random::<f64>() < self.loss_rate {
            return ViewerEvent::Nothing;
        }
        let plain = self
            .keys
            .as_mut()
            .and_then(|(receive, _)| receive.decrypt_rtp(bytes).ok());
        let Some(plain) = plain else {
            self.refused += 1;
            return ViewerEvent::Nothing;
        };
        let mut payload = &plain[..];
        let Ok(header) = Header::unmarshal(&mut payload) else {
            self.refused += 1;
            return ViewerEvent::Nothing;
        };
        if let Some(&[high, low]) = header.get_extension(EXTENSION_ID).as_deref() {
            self.twcc.record(now, u16::from_be_bytes([high, low]));
        }
        if header.padding {
            let padding = payload.last().map_or(0, |length| usize::from(*length));
            payload = &payload[..payload.len().saturating_sub(padding)];
        }
        let sequence = match header.payload_type {
            VIDEO_PAYLOAD_TYPE => {
                self.video.packet(header.ssrc, header.sequence_number);
                self.video_frames += u64::from(header.marker);
                header.sequence_number
            }
            RTX_PAYLOAD_TYPE => {
                // The payload starts with the original sequence number (RFC 4588). Bandwidth probes have none.
                let Some((original, rest)) = payload.split_first_chunk::<2>() else {
                    return ViewerEvent::Nothing;
                };
                payload = rest;
                u16::from_be_bytes(*original)
            }
            _ => {
                self.audio.packet(header.ssrc, header.sequence_number);
                return ViewerEvent::Nothing;
            }
        };
        let described = descriptor(payload);
        if let Some(playback) = &mut self.playback {
            let packet = VideoPacket {
                starts_keyframe: described.is_some_and(|described| described.keyframe),
                ends_frame: header.marker && described.is_some(),
            };
            playback.receive(now, self.video.extended(sequence), packet);
        }
        if let Some(frames) = &mut self.frames
            && frames
                .packet(sequence, header.timestamp, header.marker, payload)
                .is_some_and(|whole| whole.keyframe)
        {
            self.frames = None;
            return ViewerEvent::FirstKeyframe;
        }
        match described {
            Some(described) if described.starts => {
                described.picture.map_or(ViewerEvent::Nothing, ViewerEvent::FrameStart)
            }
            _ => ViewerEvent::Nothing,
        }
    }
}

/// Derives the SRTP contexts for receiving and sending.
fn keys(state: &State, provider: &dyn RTCCryptoProvider) -> Result<(Srtp, Srtp)> {
    let profile = match state.srtp_protection_profile() {
        SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm => ProtectionProfile::AeadAes128Gcm,
        SrtpProtectionProfile::Srtp_Aead_Aes_256_Gcm => ProtectionProfile::AeadAes256Gcm,
        other => bail!("the node chose {other:?}"),
    };
    let mut config = Config {
        profile,
        ..Config::default()
    };
    let material = state.export_keying_material(LABEL_EXTRACTOR_DTLS_SRTP, &[], config.keying_material_len())?;
    config.set_session_keys_from_keying_material(material.as_ref(), state.is_client())?;
    let (keys, crypto) = (&config.keys, provider.crypto());
    let window = Some(srtp_replay_protection(1024));
    let receive = Srtp::new(
        &keys.remote_master_key,
        &keys.remote_master_salt,
        profile,
        window,
        None,
        crypto,
    )?;
    let send = Srtp::new(
        &keys.local_master_key,
        &keys.local_master_salt,
        profile,
        None,
        None,
        crypto,
    )?;
    Ok((receive, send))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the received and lost counts, given the sequence numbers before and after `begin`.
    #[track_caller]
    fn check(before: &[u16], after: &[u16], received: u64, lost: u64) {
        let mut counters = TrackCounters::default();
        before.iter().for_each(|sequence| counters.packet(7, *sequence));
        counters.begin();
        after.iter().for_each(|sequence| counters.packet(7, *sequence));
        assert_eq!(
            (counters.packets, counters.lost()),
            (received, lost),
            "{before:?} then {after:?}"
        );
    }

    #[test]
    fn sequence_gaps_count_as_loss() {
        check(&[], &[], 0, 0);
        check(&[5], &[6, 7, 8], 3, 0);
        check(&[5], &[6, 8, 9], 3, 1);
        check(&[5], &[8, 7, 6], 3, 0);
        check(&[5], &[8], 1, 2);
        check(&[65_534], &[65_535, 0, 2], 3, 1);
        check(&[5, 6], &[], 0, 0);
    }

    #[test]
    fn the_server_address_comes_from_the_answers_candidate() {
        let viewer = || LightViewer::new(Arc::new(Identity::generate().unwrap()), Instant::now());
        let answer =
            |candidate: &str| format!("v=0\r\na=ice-ufrag:abcd\r\na=ice-pwd:secret\r\na=candidate:{candidate}\r\n");
        let good = viewer()
            .set_answer(&answer("1 1 udp 2130706431 127.0.0.1 4000 typ host"))
            .unwrap();
        assert_eq!(good, "127.0.0.1:4000".parse::<SocketAddr>().unwrap());
        assert!(
            viewer()
                .set_answer(&answer("1 1 UDP 1 127.0.0.1 4000 typ host"))
                .is_ok(),
            "any case"
        );
        for bad in ["1 1 tcp 1 127.0.0.1 4000 typ host", "1 1 udp 1 nowhere 4000", "1"] {
            assert!(viewer().set_answer(&answer(bad)).is_err(), "{bad}");
        }
        assert!(viewer().set_answer("v=0\r\n").is_err());
    }
}
