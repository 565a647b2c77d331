//! A viewer with a real DTLS handshake whose flights a test can intercept, and which can send arbitrary SRTCP.
//!
//! The node is the DTLS client, so this side is the server.

use super::agent::{IceAgent, OWN_PASSWORD, V4, ViewerSocket, candidates, offer};
use super::is_media;
use bytes::BytesMut;
use rtc::dtls::config::{ClientAuthType, ConfigBuilder, ExtendedMasterSecretType};
use rtc::dtls::crypto::Certificate;
use rtc::dtls::endpoint::{Endpoint, EndpointEvent};
use rtc::dtls::extension::extension_use_srtp::SrtpProtectionProfile;
use rtc::shared::TransportProtocol;
use rtc::srtp::config::{Config, LABEL_EXTRACTOR_DTLS_SRTP};
use rtc::srtp::context::Context;
use rtc::srtp::protection_profile::ProtectionProfile;
use sfu::Media;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use tokio::task::block_in_place;

/// Placeholder address for the DTLS endpoint. The socket has the real one.
const NODE: SocketAddr = SocketAddr::new(V4, 9);
/// Length of a DTLS record header. Its last two bytes are the record's length.
pub(crate) const RECORD_HEADER: usize = 13;
/// Handshake type of ServerHello, which follows the HelloVerifyRequest exchange.
const SERVER_HELLO: u8 = 2;

/// A viewer under a test's direct control.
pub(crate) struct RawViewer {
    pub(crate) end: ViewerSocket,
    pub(crate) session: String,
    /// SSRC of the node's video.
    pub(crate) ssrc: u32,
    agent: IceAgent,
    node_address: SocketAddr,
    dtls: Endpoint,
    srtcp: Option<Context>,
    /// Sequence number of the last injected record, far above those of the real records.
    number: u32,
}

/// A DTLS server endpoint and its certificate's fingerprint.
fn server() -> (Endpoint, String) {
    let provider = rtc::crypto::default_provider().unwrap();
    let certificate = Certificate::generate_self_signed(vec!["insider".to_string()], provider.crypto()).unwrap();
    let digest = ring::digest::digest(&ring::digest::SHA256, certificate.certificate[0].as_ref());
    let print: Vec<String> = digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
    let config = ConfigBuilder::default()
        .with_crypto_provider(provider)
        .with_certificates(vec![certificate])
        .with_srtp_protection_profiles(vec![SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm])
        .with_client_auth(ClientAuthType::RequireAnyClientCert)
        .with_insecure_skip_verify(true)
        .with_extended_master_secret(ExtendedMasterSecretType::Require)
        .build(false, None)
        .unwrap();
    let endpoint = Endpoint::new(NODE, TransportProtocol::UDP, Some(Arc::new(config)));
    (endpoint, print.join(":"))
}

impl RawViewer {
    /// Sends a WHEP offer and completes an ICE check.
    pub(crate) async fn join(media: &Media, auction: &str) -> RawViewer {
        let (dtls, print) = server();
        let offer = offer("mine", OWN_PASSWORD).replace(&["3C"; 32].join(":"), &print);
        let answer = media.watch(auction, None, &offer).await.unwrap();
        let agent = IceAgent::of(&answer.sdp, "mine");
        let (transport, address) = candidates(&answer.sdp).remove(0);
        let ssrc = answer.sdp.lines().find_map(|line| line.strip_prefix("a=ssrc:"));
        let ssrc = ssrc.unwrap().split(' ').next().unwrap().parse().unwrap();
        let mut end = ViewerSocket::open(&transport, address);
        block_in_place(|| end.connect(&agent));
        RawViewer {
            end,
            session: answer.session,
            ssrc,
            agent,
            node_address: address,
            dtls,
            srtcp: None,
            number: 1_000,
        }
    }

    /// Processes the node's next DTLS datagram. Returns the reply flight and whether the handshake is complete.
    fn next(&mut self) -> (Vec<Vec<u8>>, bool) {
        let is_dtls = |bytes: &[u8]| matches!(bytes.first(), Some(20..=63));
        let part = self.end.receive("a part of the handshake", is_dtls);
        let events = self.dtls.read(Instant::now(), NODE, None, BytesMut::from(&part[..]));
        let events = events.unwrap();
        let is_through = events
            .iter()
            .any(|event| matches!(event, EndpointEvent::HandshakeComplete));
        let mut flight = Vec::new();
        while let Some(transmit) = self.dtls.poll_transmit() {
            flight.push(transmit.message.to_vec());
        }
        (flight, is_through)
    }

    /// Runs the handshake up to the ServerHello flight and returns its records unsent.
    pub(crate) fn hello(&mut self) -> Vec<Vec<u8>> {
        loop {
            let (flight, _) = self.next();
            if flight.first().is_some_and(|bytes| bytes[RECORD_HEADER] == SERVER_HELLO) {
                return records(&flight);
            }
            flight.iter().for_each(|bytes| self.end.send(bytes));
        }
    }

    /// Completes the handshake.
    pub(crate) fn open(&mut self) {
        loop {
            let (flight, is_through) = self.next();
            flight.iter().for_each(|bytes| self.end.send(bytes));
            if is_through {
                break;
            }
        }
        let state = self.dtls.get_connection_state(NODE).unwrap();
        let profile = ProtectionProfile::AeadAes128Gcm;
        let mut config = Config {
            profile,
            ..Config::default()
        };
        let length = config.keying_material_len();
        let material = state.export_keying_material(LABEL_EXTRACTOR_DTLS_SRTP, &[], length);
        config
            .set_session_keys_from_keying_material(material.unwrap().as_ref(), false)
            .unwrap();
        let (keys, provider) = (&config.keys, rtc::crypto::default_provider().unwrap());
        let (key, salt) = (&keys.local_master_key, &keys.local_master_salt);
        self.srtcp = Some(Context::new(key, salt, profile, None, None, provider.crypto()).unwrap());
    }

    /// Sends records with fresh sequence numbers, so that replay detection does not discard them.
    pub(crate) fn send_renumbered(&mut self, records: Vec<Vec<u8>>) {
        for mut record in records {
            self.number += 1;
            if let Some(number) = record.get_mut(7..11) {
                number.copy_from_slice(&self.number.to_be_bytes());
            }
            self.end.send(&record);
        }
    }

    /// Protects an RTCP packet with the session's keys.
    pub(crate) fn protect_rtcp(&mut self, feedback: &[u8]) -> Vec<u8> {
        self.srtcp.as_mut().unwrap().encrypt_rtcp(feedback).unwrap().to_vec()
    }

    /// Waits for video that the node sent after processing everything sent so far.
    pub(crate) fn await_video(&mut self) {
        self.end.connect(&self.agent);
        self.end.receive("a video frame", is_media);
    }

    /// Continues from a new socket, as after a change of network.
    pub(crate) fn change_address(&mut self) {
        self.end = ViewerSocket::open("udp", self.node_address);
        self.end.connect(&self.agent);
        self.end.answer_challenge();
    }

    /// Sends an RTCP BYE and asserts that the node closes with a DTLS alert instead of answering the next check.
    pub(crate) fn leave(&mut self) {
        let goodbye = self.protect_rtcp(&[0x81, 203, 0, 1, 0, 0, 0, 1]);
        self.end.send(&goodbye);
        self.end.send(&self.agent.check().1);
        let alert = self
            .end
            .receive("an end", |bytes| matches!(bytes.first(), Some(1 | 21)));
        assert_eq!(alert[0], 21, "the node closes the session on BYE");
    }
}

/// Splits datagrams into DTLS records.
fn records(flight: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let mut records = Vec::new();
    for mut rest in flight.iter().map(Vec::as_slice) {
        while let Some(length) = rest.get(RECORD_HEADER - 2..RECORD_HEADER) {
            let length = usize::from(u16::from_be_bytes([length[0], length[1]]));
            let (record, more) = rest.split_at(RECORD_HEADER + length);
            records.push(record.to_vec());
            rest = more;
        }
    }
    records
}
