//! The viewer transport: ICE-lite (RFC 8445), DTLS and SRTP, writing straight from the shared ring to the send batch.
//!
//! ```text
//!   authenticated STUN check --> immediate response, path selected --> DTLS (normally as the client) --> SRTP keys
//! ```
//!
//! A full peer connection per viewer does not suit an SFU. Its interceptor chain keeps a packet cache per viewer and
//! costs more than the encryption, its ICE agent delays the first nomination by half a second, and it hides incoming
//! NACKs from the caller. This transport uses only that library's `rtc::dtls` and `rtc::srtp`.

use super::path_validation::Way;
use super::srtp::Gcm;
use super::stun;
use super::{Agent, Outgoing, TransportState, ViewerTransport};
use crate::MediaError;
use crate::net::path::Path;
use crate::net::send_batch::Outbox;
use crate::transport::dtls_budget::Ration;
use bytes::BytesMut;
use forward::rtp::{Extensions, rewrite, rewrite_again};
use rtc::crypto::RTCCryptoProvider;
use rtc::dtls::config::{ClientAuthType, ConfigBuilder, ExtendedMasterSecretType, HandshakeConfig};
use rtc::dtls::crypto::Certificate;
use rtc::dtls::endpoint::{Endpoint, EndpointEvent};
use rtc::dtls::extension::extension_use_srtp::SrtpProtectionProfile;
use rtc::dtls::state::State;
use rtc::shared::TransportProtocol;
use rtc::shared::error::Error;
use rtc::shared::replay_detector::SlidingWindowDetector;
use rtc::srtp::config::{Config as SrtpConfig, LABEL_EXTRACTOR_DTLS_SRTP};
use rtc::srtp::context::Context;
use rtc::srtp::option::{ContextOption, srtp_replay_protection};
use rtc::srtp::protection_profile::ProtectionProfile;
use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Placeholder address for the DTLS endpoint. ICE decides the real destination.
const TUNNEL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 9);
/// DTLS retransmission interval. It is short because the peer may not be ready for the first flight.
const FLIGHT: Duration = Duration::from_millis(100);
/// Maximum decrypted RTCP packets queued for the worker.
const RTCP_MAX: usize = 32;

/// The DTLS certificate that this node presents to all viewers.
pub(crate) struct Identity {
    provider: Arc<dyn RTCCryptoProvider>,
    certificate: Certificate,
    /// SHA-256 in SDP notation (`AB:CD:…`).
    pub(crate) fingerprint: String,
}

fn unavailable(error: impl std::fmt::Display) -> MediaError {
    MediaError::Unavailable(error.to_string())
}

impl Identity {
    /// Generates a self-signed certificate, which lasts for the life of the process.
    pub(crate) fn generate() -> Result<Identity, MediaError> {
        let provider = rtc::crypto::default_provider().map_err(unavailable)?;
        let certificate =
            Certificate::generate_self_signed(vec!["rushroom".to_string()], provider.crypto()).map_err(unavailable)?;
        let der = certificate
            .certificate
            .first()
            .ok_or_else(|| unavailable("no certificate"))?;
        let digest = ring::digest::digest(&ring::digest::SHA256, der.as_ref());
        let hex: Vec<String> = digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
        Ok(Identity {
            provider,
            certificate,
            fingerprint: hex.join(":"),
        })
    }

    fn handshake(&self, client: bool, peer: [u8; 32]) -> Result<Arc<HandshakeConfig>, MediaError> {
        let config = ConfigBuilder::default()
            .with_crypto_provider(self.provider.clone())
            .with_certificates(vec![self.certificate.clone()])
            .with_srtp_protection_profiles(vec![
                SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm,
                SrtpProtectionProfile::Srtp_Aead_Aes_256_Gcm,
                SrtpProtectionProfile::Srtp_Aes128_Cm_Hmac_Sha1_80,
            ])
            .with_client_auth(ClientAuthType::RequireAnyClientCert)
            // Certificates are self-signed. The peer is authenticated by the fingerprint in its offer, checked below.
            .with_insecure_skip_verify(true)
            .with_verify_peer_certificate(Some(Arc::new(move |certificates: &[Vec<u8>], _: &[_]| {
                let first = certificates.first().ok_or(Error::ErrNonCertificate)?;
                let digest = ring::digest::digest(&ring::digest::SHA256, first);
                if digest.as_ref() == peer {
                    Ok(())
                } else {
                    Err(Error::ErrNoMatchingCertificateFingerprint)
                }
            })))
            .with_extended_master_secret(ExtendedMasterSecretType::Require)
            .with_flight_interval(FLIGHT)
            .build(client, None)
            .map_err(unavailable)?;
        Ok(Arc::new(config))
    }
}

struct Keys {
    /// In-place RTP protection for AES-GCM profiles. `None` for AES-CM, which uses `send`.
    gcm: Option<Gcm>,
    send: Context,
    receive: Context,
}

fn keys(state: &State, provider: &Arc<dyn RTCCryptoProvider>) -> Result<Keys, Error> {
    let profile = match state.srtp_protection_profile() {
        SrtpProtectionProfile::Srtp_Aead_Aes_128_Gcm => ProtectionProfile::AeadAes128Gcm,
        SrtpProtectionProfile::Srtp_Aead_Aes_256_Gcm => ProtectionProfile::AeadAes256Gcm,
        SrtpProtectionProfile::Srtp_Aes128_Cm_Hmac_Sha1_80 => ProtectionProfile::Aes128CmHmacSha1_80,
        _ => return Err(Error::ErrNoSuchSrtpProfile),
    };
    let mut config = SrtpConfig {
        profile,
        ..SrtpConfig::default()
    };
    let material = state.export_keying_material(LABEL_EXTRACTOR_DTLS_SRTP, &[], config.keying_material_len())?;
    config.set_session_keys_from_keying_material(material.as_ref(), state.is_client())?;
    Keys::new(&config, provider)
}

/// SRTCP replay detection. The library's `srtcp_replay_protection` starts its window at the first index it sees, even a
/// forged one, and then rejects the viewer's real packets.
fn seen_feedback() -> ContextOption {
    const NUMBER_MAX: u64 = 0x7fff_ffff;
    Box::new(|| Box::new(SlidingWindowDetector::new(64, NUMBER_MAX)))
}

impl Keys {
    fn new(config: &SrtpConfig, provider: &Arc<dyn RTCCryptoProvider>) -> Result<Keys, Error> {
        let (crypto, ours, profile) = (provider.crypto(), &config.keys, config.profile);
        let send = Context::new(
            &ours.local_master_key,
            &ours.local_master_salt,
            profile,
            None,
            None,
            crypto,
        )?;
        let window = (Some(srtp_replay_protection(64)), Some(seen_feedback()));
        let receive = Context::new(
            &ours.remote_master_key,
            &ours.remote_master_salt,
            profile,
            window.0,
            window.1,
            crypto,
        )?;
        let gcm = Gcm::new(crypto, &ours.local_master_key, &ours.local_master_salt);
        Ok(Keys { gcm, send, receive })
    }
}

/// A random string of `length` ICE characters (RFC 8839).
pub(crate) fn secret(length: usize) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    (0..length)
        .map(|_| char::from(ALPHABET[usize::from(rand::random::<u8>() & 63)]))
        .collect()
}

/// One viewer's ICE, DTLS and SRTP state.
pub(crate) struct LeanViewer {
    identity: Arc<Identity>,
    ours: Agent,
    theirs: Agent,
    /// The local password from before an ICE restart. It stays valid until the peer nominates a pair with the new one.
    password_before: Option<String>,
    client: bool,
    handshake: Option<Arc<HandshakeConfig>>,
    dtls: Endpoint,
    ration: Ration,
    keys: Option<Keys>,
    way: Way,
    state: TransportState,
    heard: Instant,
    rtcp: VecDeque<BytesMut>,
}

impl LeanViewer {
    /// `fingerprint` is the certificate digest from the viewer's offer, and `client` is this side's DTLS role.
    pub(crate) fn new(
        identity: Arc<Identity>,
        (ours, theirs): (Agent, Agent),
        client: bool,
        fingerprint: [u8; 32],
        now: Instant,
    ) -> Result<LeanViewer, MediaError> {
        let handshake = identity.handshake(client, fingerprint)?;
        let server = (!client).then(|| handshake.clone());
        Ok(LeanViewer {
            identity,
            ours,
            theirs,
            password_before: None,
            client,
            handshake: client.then_some(handshake),
            dtls: Endpoint::new(TUNNEL, TransportProtocol::UDP, server),
            ration: Ration::default(),
            keys: None,
            way: Way::default(),
            state: TransportState::Joining,
            heard: now,
            rtcp: VecDeque::new(),
        })
    }

    /// A connected transport with fixed keys, for tests and benchmarks.
    #[cfg(any(test, feature = "bench"))]
    #[allow(clippy::unwrap_used)]
    pub(crate) fn opened(identity: Arc<Identity>, remote: SocketAddr) -> LeanViewer {
        let mut config = SrtpConfig {
            profile: ProtectionProfile::AeadAes128Gcm,
            ..SrtpConfig::default()
        };
        let material = vec![7; config.keying_material_len()];
        config.set_session_keys_from_keying_material(&material, true).unwrap();
        let keys = Keys::new(&config, &identity.provider).unwrap();
        let mut viewer = LeanViewer::new(identity, Default::default(), true, [0; 32], Instant::now()).unwrap();
        viewer.way.checked(remote.into(), true, [0; 12]);
        (viewer.keys, viewer.state) = (Some(keys), TransportState::Open);
        viewer
    }

    fn check(&mut self, now: Instant, from: Path, bytes: &[u8], out: &mut Outbox) -> bool {
        let Some(request) = stun::request(bytes) else {
            let answered = stun::answered(bytes, &self.theirs.password);
            return answered.is_some_and(|number| self.way.answered(from, number));
        };
        let new = request.is_authentic(bytes, &self.ours.password);
        // During an ICE restart, the old pair stays in use and still receives consent checks.
        let before = self.password_before.as_ref().filter(|_| !new);
        let Some(password) = before.or(new.then_some(&self.ours.password)) else {
            return false;
        };
        if !new && !request.is_authentic(bytes, password) {
            return false;
        }
        self.heard = now;
        out.push(from, &request.answer(from.peer(), password));
        if new && request.nominated {
            self.password_before = None;
        }
        let question = self.way.checked(from, new && request.nominated, rand::random());
        if let Some(number) = question {
            out.push(from, &stun::question(number, &self.ours, &self.theirs));
        }
        if let Some(handshake) = self.handshake.take() {
            if self.dtls.connect(now, TUNNEL, handshake, None).is_err() {
                self.state = TransportState::Closed;
            }
            self.flush(out);
        }
        // During the handshake any checked path is accepted. Afterwards a path must have been validated.
        self.state == TransportState::Joining || self.way.path() == Some(from)
    }

    fn flush(&mut self, out: &mut Outbox) {
        while let Some(transmit) = self.dtls.poll_transmit() {
            if let Some(remote) = self.way.path() {
                out.push(remote, &transmit.message);
            }
        }
    }

    fn dtls(&mut self, now: Instant, bytes: &[u8], out: &mut Outbox) {
        if (self.client && self.handshake.is_some()) || !self.ration.lets(bytes) {
            return;
        }
        match self.dtls.read(now, TUNNEL, None, BytesMut::from(bytes)) {
            Ok(events) => {
                for event in events {
                    match event {
                        EndpointEvent::HandshakeComplete => self.open(),
                        EndpointEvent::PeerClosed => self.state = TransportState::Closed,
                        _ => {}
                    }
                }
            }
            Err(error) => {
                tracing::debug!(%error, "a viewer's DTLS failed");
                // Only a handshake fails on a bad datagram. An open connection ignores it.
                if self.state == TransportState::Joining && !matches!(error, Error::ErrInvalidPacketLength) {
                    self.state = TransportState::Closed;
                }
            }
        }
        self.flush(out);
    }

    fn open(&mut self) {
        let keys = self
            .dtls
            .get_connection_state(TUNNEL)
            .map(|state| keys(state, &self.identity.provider));
        match keys {
            Some(Ok(keys)) => {
                self.keys = Some(keys);
                self.state = TransportState::Open;
            }
            _ => self.state = TransportState::Closed,
        }
    }
}

impl ViewerTransport for LeanViewer {
    fn receive(&mut self, now: Instant, from: Path, bytes: &[u8], out: &mut Outbox) -> bool {
        match bytes.first() {
            Some(0..=3) => return self.check(now, from, bytes, out),
            Some(20..=63) if self.state != TransportState::Closed => self.dtls(now, bytes, out),
            Some(128..=191) => {
                if let Some(keys) = &mut self.keys
                    && self.rtcp.len() < RTCP_MAX
                    && let Ok(plain) = keys.receive.decrypt_rtcp(bytes)
                {
                    self.heard = now;
                    self.rtcp.push_back(plain);
                }
            }
            _ => {}
        }
        false
    }

    fn timeout(&mut self, now: Instant, out: &mut Outbox) {
        if self.dtls.get_connection_state(TUNNEL).is_some()
            && self.dtls.handle_timeout(TUNNEL, now).is_err()
            && self.state == TransportState::Joining
        {
            self.state = TransportState::Closed;
        }
        self.flush(out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.dtls.poll_timeout(&TUNNEL)
    }

    fn state(&self) -> TransportState {
        self.state
    }

    fn heard(&self) -> Instant {
        self.heard
    }

    fn next_rtcp(&mut self) -> Option<BytesMut> {
        self.rtcp.pop_front()
    }

    fn send_rtp(&mut self, packet: Outgoing<'_>, out: &mut Outbox) -> bool {
        let (Some(keys), Some(remote)) = (&mut self.keys, self.way.path()) else {
            return false;
        };
        let Outgoing {
            stored,
            stamp,
            index,
            again,
            codec,
            pictures,
        } = packet;
        out.write(remote, |out| {
            let start = out.len();
            let (raw, read) = (&stored.raw, &stored.header);
            let header = match again {
                None => rewrite(raw, read, stamp, &Extensions::NONE, out),
                Some(first) => rewrite_again(raw, read, stamp, first, out),
            };
            // An RTX payload starts with the original sequence number.
            let payload = start + header + if again.is_some() { 2 } else { 0 };
            pictures.apply(codec, &mut out[payload..]);
            match &mut keys.gcm {
                Some(gcm) => gcm.seal(out, start, header, index),
                None => {
                    let sealed = keys.send.encrypt_rtp(&out[start..]);
                    out.truncate(start);
                    sealed.is_ok_and(|sealed| {
                        out.extend_from_slice(&sealed);
                        true
                    })
                }
            }
        })
    }

    fn send_rtcp(&mut self, packet: &[u8], out: &mut Outbox) {
        if let (Some(keys), Some(remote)) = (&mut self.keys, self.way.path())
            && let Ok(sealed) = keys.send.encrypt_rtcp(packet)
        {
            out.push(remote, &sealed);
        }
    }

    fn restart(&mut self, ours: Agent, theirs: Agent) {
        self.password_before = Some(std::mem::replace(&mut self.ours, ours).password);
        self.theirs = theirs;
    }

    fn close(&mut self, now: Instant, out: &mut Outbox) {
        let _ = self.dtls.close(now);
        self.flush(out);
        self.state = TransportState::Closed;
    }
}
