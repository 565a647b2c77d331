//! The viewer transport: ICE-lite (RFC 8445), DTLS and SRTP, writing straight from the shared ring to the send batch.
//!
//! ```text
//!   authenticated STUN check --> immediate response, path selected --> DTLS (normally as the client) --> SRTP keys
//! ```
//!
//! A full peer connection per viewer does not suit an SFU. Its interceptor chain keeps a packet cache per viewer and
//! costs more than the encryption, its ICE agent delays the first nomination by half a second, and it hides incoming
//! NACKs from the caller. This transport uses only that library's `rtc::dtls` and `rtc::srtp`.

use super::path_validation::PathValidator;
use super::srtp::{SrtcpGcm, SrtpSender, srtcp_replay_window};
use super::stun;
use super::{IceCredentials, OutgoingPacket, TransportState, ViewerTransport};
use crate::net::path::Path;
use crate::net::send_batch::SendBatch;
use crate::signaling::subscriber_answer::Ssrcs;
use crate::transport::dtls_budget::DtlsBudget;
use crate::{MediaError, metrics};
use bytes::BytesMut;
use forward::rtp::{ExtensionMap, append_padding, rewrite, rewrite_rtx};
use rtc::crypto::RTCCryptoProvider;
use rtc::dtls::config::{ClientAuthType, ConfigBuilder, ExtendedMasterSecretType, HandshakeConfig};
use rtc::dtls::crypto::Certificate;
use rtc::dtls::endpoint::{Endpoint, EndpointEvent};
use rtc::dtls::extension::extension_use_srtp::SrtpProtectionProfile;
use rtc::dtls::state::State;
use rtc::shared::TransportProtocol;
use rtc::shared::error::Error;
use rtc::srtp::config::{Config as SrtpConfig, LABEL_EXTRACTOR_DTLS_SRTP};
use rtc::srtp::context::Context;
use rtc::srtp::option::ContextOption;
use rtc::srtp::protection_profile::ProtectionProfile;
use std::cell::OnceCell;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Placeholder address for the DTLS endpoint. ICE decides the real destination.
const DTLS_PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 9);
/// DTLS retransmission interval. It is short because the peer may not be ready for the first flight.
const FLIGHT_INTERVAL: Duration = Duration::from_millis(100);

/// The DTLS certificate that this node presents to all viewers.
pub(crate) struct DtlsIdentity {
    provider: Arc<dyn RTCCryptoProvider>,
    certificate: Certificate,
    /// SHA-256 in SDP notation (`AB:CD:…`).
    pub(crate) fingerprint: String,
}

fn unavailable(error: impl std::fmt::Display) -> MediaError {
    MediaError::Unavailable(error.to_string())
}

impl DtlsIdentity {
    /// Generates a self-signed certificate, which lasts for the life of the process.
    pub(crate) fn generate() -> Result<DtlsIdentity, MediaError> {
        let provider = rtc::crypto::default_provider().map_err(unavailable)?;
        let certificate =
            Certificate::generate_self_signed(vec!["rushroom".to_string()], provider.crypto()).map_err(unavailable)?;
        let der = certificate
            .certificate
            .first()
            .ok_or_else(|| unavailable("no certificate"))?;
        let digest = ring::digest::digest(&ring::digest::SHA256, der.as_ref());
        let hex: Vec<String> = digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
        Ok(DtlsIdentity {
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
            .with_flight_interval(FLIGHT_INTERVAL)
            .build(client, None)
            .map_err(unavailable)?;
        Ok(Arc::new(config))
    }
}

struct Keys {
    send: SrtpSender,
    receive: SrtcpReceiver,
}

enum SrtcpReceiver {
    Gcm(SrtcpGcm),
    AesCm(Box<Context>),
}

fn keys(state: &State, provider: &Arc<dyn RTCCryptoProvider>, ssrcs: Ssrcs) -> Result<Keys, Error> {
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
    Keys::new(&config, provider, ssrcs)
}

impl Keys {
    fn new(config: &SrtpConfig, provider: &Arc<dyn RTCCryptoProvider>, ssrcs: Ssrcs) -> Result<Keys, Error> {
        let (crypto, keys, profile) = (provider.crypto(), &config.keys, config.profile);
        let local = (&keys.local_master_key[..], &keys.local_master_salt[..]);
        let send = SrtpSender::new(crypto, profile, local, ssrcs).ok_or(Error::ErrNoSuchSrtpProfile)?;
        let (key, salt) = (&keys.remote_master_key, &keys.remote_master_salt);
        let receive = match SrtcpGcm::new(crypto, key, salt) {
            Some(gcm) => SrtcpReceiver::Gcm(gcm),
            None => {
                let window: ContextOption = Box::new(|| Box::new(srtcp_replay_window()));
                SrtcpReceiver::AesCm(Box::new(Context::new(key, salt, profile, None, Some(window), crypto)?))
            }
        };
        Ok(Keys { send, receive })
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
pub(crate) struct IceLiteTransport {
    identity: Arc<DtlsIdentity>,
    local_ice: IceCredentials,
    remote_ice: IceCredentials,
    /// The local password from before an ICE restart. It stays valid until the peer nominates a pair with the new one.
    previous_password: Option<String>,
    client: bool,
    handshake: Option<Arc<HandshakeConfig>>,
    dtls: Endpoint,
    budget: DtlsBudget,
    ssrcs: Ssrcs,
    /// Set once, because deriving the keys again would forget which nonces they have used.
    keys: OnceCell<Keys>,
    validator: PathValidator,
    state: TransportState,
    last_received: Instant,
}

impl IceLiteTransport {
    /// `fingerprint` is the certificate digest from the viewer's offer, and `client` is this side's DTLS role.
    pub(crate) fn new(
        identity: Arc<DtlsIdentity>,
        (local_ice, remote_ice): (IceCredentials, IceCredentials),
        client: bool,
        fingerprint: [u8; 32],
        ssrcs: Ssrcs,
        now: Instant,
    ) -> Result<IceLiteTransport, MediaError> {
        let handshake = identity.handshake(client, fingerprint)?;
        let server = (!client).then(|| handshake.clone());
        Ok(IceLiteTransport {
            identity,
            local_ice,
            remote_ice,
            previous_password: None,
            client,
            handshake: client.then_some(handshake),
            dtls: Endpoint::new(DTLS_PEER, TransportProtocol::UDP, server),
            budget: DtlsBudget::default(),
            ssrcs,
            keys: OnceCell::new(),
            validator: PathValidator::default(),
            state: TransportState::Handshaking,
            last_received: now,
        })
    }

    /// A connected transport with fixed keys, for tests.
    #[cfg(test)]
    pub(crate) fn connected(identity: Arc<DtlsIdentity>, remote: SocketAddr, ssrcs: Ssrcs) -> IceLiteTransport {
        let mut config = SrtpConfig {
            profile: ProtectionProfile::AeadAes128Gcm,
            ..SrtpConfig::default()
        };
        let material = vec![7; config.keying_material_len()];
        config.set_session_keys_from_keying_material(&material, true).unwrap();
        let keys = Keys::new(&config, &identity.provider, ssrcs).unwrap();
        let mut viewer =
            IceLiteTransport::new(identity, Default::default(), true, [0; 32], ssrcs, Instant::now()).unwrap();
        viewer.validator.on_check(remote.into(), true, [0; 12]);
        (viewer.keys, viewer.state) = (keys.into(), TransportState::Open);
        viewer
    }

    fn on_stun(&mut self, now: Instant, from: Path, bytes: &[u8], out: &mut SendBatch) -> bool {
        let Some(request) = stun::request(bytes) else {
            let response = stun::verify_response(bytes, &self.remote_ice.password);
            return response.is_some_and(|transaction| self.validator.on_response(from, transaction));
        };
        let new = request.is_authentic(bytes, &self.local_ice.password);
        // During an ICE restart, the old pair stays in use and still receives consent checks.
        let before = self.previous_password.as_ref().filter(|_| !new);
        let Some(password) = before.or(new.then_some(&self.local_ice.password)) else {
            return false;
        };
        if !new && !request.is_authentic(bytes, password) {
            return false;
        }
        self.last_received = now;
        out.push(from, &request.success_response(from.peer(), password));
        if new && request.nominated {
            self.previous_password = None;
        }
        let challenge = self.validator.on_check(from, new && request.nominated, rand::random());
        if let Some(transaction) = challenge {
            out.push(
                from,
                &stun::binding_request(transaction, &self.local_ice, &self.remote_ice),
            );
        }
        if let Some(handshake) = self.handshake.take() {
            if self.dtls.connect(now, DTLS_PEER, handshake, None).is_err() {
                self.state = TransportState::Closed;
            }
            self.flush(out);
        }
        // During the handshake any checked path is accepted. Afterwards a path must have been validated.
        self.state == TransportState::Handshaking || self.validator.path() == Some(from)
    }

    fn flush(&mut self, out: &mut SendBatch) {
        while let Some(transmit) = self.dtls.poll_transmit() {
            if let Some(remote) = self.validator.path() {
                out.push(remote, &transmit.message);
            }
        }
    }

    fn on_dtls(&mut self, now: Instant, bytes: &[u8], out: &mut SendBatch) {
        if (self.client && self.handshake.is_some()) || !self.budget.allows(bytes) {
            return;
        }
        match self.dtls.read(now, DTLS_PEER, None, BytesMut::from(bytes)) {
            Ok(events) => {
                for event in events {
                    match event {
                        EndpointEvent::HandshakeComplete => self.on_handshake_complete(),
                        EndpointEvent::PeerClosed => self.state = TransportState::Closed,
                        _ => {}
                    }
                }
            }
            Err(error) => {
                tracing::debug!(%error, "viewer DTLS error");
                // Only a handshake fails on a bad datagram. An open connection ignores it.
                if self.state == TransportState::Handshaking && !matches!(error, Error::ErrInvalidPacketLength) {
                    self.state = TransportState::Closed;
                }
            }
        }
        self.flush(out);
    }

    fn on_handshake_complete(&mut self) {
        let state = self.dtls.get_connection_state(DTLS_PEER);
        let keys = state.and_then(|state| keys(state, &self.identity.provider, self.ssrcs).ok());
        let is_keyed = keys.is_some_and(|keys| self.keys.set(keys).is_ok());
        self.state = if is_keyed {
            TransportState::Open
        } else {
            TransportState::Closed
        };
    }
}

impl ViewerTransport for IceLiteTransport {
    fn receive(&mut self, now: Instant, from: Path, bytes: &[u8], out: &mut SendBatch) -> bool {
        match bytes.first() {
            Some(0..=3) => return self.on_stun(now, from, bytes, out),
            Some(20..=63) if self.state != TransportState::Closed => self.on_dtls(now, bytes, out),
            _ => {}
        }
        false
    }

    fn challenge(&self) -> Option<[u8; 12]> {
        self.validator.challenge()
    }

    fn timeout(&mut self, now: Instant, out: &mut SendBatch) {
        if self.dtls.get_connection_state(DTLS_PEER).is_some()
            && self.dtls.handle_timeout(DTLS_PEER, now).is_err()
            && self.state == TransportState::Handshaking
        {
            self.state = TransportState::Closed;
        }
        self.flush(out);
    }

    fn deadline(&self) -> Option<Instant> {
        self.dtls.poll_timeout(&DTLS_PEER)
    }

    fn state(&self) -> TransportState {
        self.state
    }

    fn last_received(&self) -> Instant {
        self.last_received
    }

    fn receive_rtcp(&mut self, now: Instant, bytes: &[u8], compound: &mut Vec<u8>) -> bool {
        let Some(keys) = self.keys.get_mut() else { return false };
        compound.clear();
        let is_authentic = match &mut keys.receive {
            SrtcpReceiver::Gcm(gcm) => gcm.unprotect(bytes, compound),
            SrtcpReceiver::AesCm(context) => {
                let plain = context.decrypt_rtcp(bytes);
                plain.map(|plain| compound.extend_from_slice(&plain)).is_ok()
            }
        };
        if is_authentic {
            self.last_received = now;
        }
        is_authentic
    }

    fn send_rtp(&mut self, packet: OutgoingPacket<'_>, out: &mut SendBatch) -> bool {
        let (Some(keys), Some(remote)) = (self.keys.get_mut(), self.validator.path()) else {
            return false;
        };
        let OutgoingPacket {
            raw,
            header: read,
            stamp,
            index,
            rtx_sequence,
            is_padding,
            codec,
            picture_ids,
        } = packet;
        out.write(remote, |out| {
            let start = out.len();
            let header = match rtx_sequence {
                None => rewrite(raw, read, stamp, &ExtensionMap::NONE, out),
                Some(first) => rewrite_rtx(raw, read, stamp, first, out),
            };
            // An RTX payload starts with the original sequence number.
            let payload = start + header + if rtx_sequence.is_some() { 2 } else { 0 };
            picture_ids.apply(codec, &mut out[payload..]);
            if is_padding {
                append_padding(start, out);
            }
            let is_protected = keys.send.protect(out, start, header, index);
            if !is_protected {
                metrics::dropped("srtp_index");
            }
            is_protected
        })
    }

    fn send_rtcp(&mut self, packet: &[u8], out: &mut SendBatch) {
        if let (Some(keys), Some(remote)) = (self.keys.get_mut(), self.validator.path())
            && let Some(protected) = keys.send.protect_rtcp(packet)
        {
            out.push(remote, &protected);
        }
    }

    fn restart(&mut self, local_ice: IceCredentials, remote_ice: IceCredentials) {
        self.previous_password = Some(std::mem::replace(&mut self.local_ice, local_ice).password);
        self.remote_ice = remote_ice;
    }

    fn close(&mut self, now: Instant, out: &mut SendBatch) {
        let _ = self.dtls.close(now);
        self.flush(out);
        self.state = TransportState::Closed;
    }
}
