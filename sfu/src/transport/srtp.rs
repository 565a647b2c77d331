//! In-place SRTP protection with AES-GCM (RFC 3711, RFC 7714).
//!
//! `rtc::srtp::Context` allocates a buffer per packet and parses the header again to estimate the packet index. The
//! send path already knows the index and has a buffer, so AES-GCM, which all current browsers support, is done here
//! with the library's cipher. So is incoming SRTCP. The AES-CM profile and outgoing RTCP use the `Context`.

use rtc::crypto::{AeadAlgorithm, AeadCipher, BlockCipherAlgorithm, CryptoError, RTCCrypto};
use rtc::shared::replay_detector::{ReplayDetector as _, SlidingWindowDetector};

/// Derivation labels of the session key and salt (RFC 3711, section 4.3.2).
const SRTP_LABELS: (u8, u8) = (0, 2);
const SRTCP_LABELS: (u8, u8) = (3, 5);
const SALT: usize = 12;
const TAG: usize = 16;
/// The SRTCP index has 31 bits. The bit above it says that the packet is encrypted.
const SRTCP_INDEX_MAX: u32 = 0x7fff_ffff;
/// Maximum SSRCs from which one viewer sends RTCP. Browsers use one or two.
const SRTCP_SOURCES_MAX: usize = 32;

/// The sending half of SRTP with AES-GCM.
pub(crate) struct SrtpGcm {
    cipher: Box<dyn AeadCipher>,
    salt: [u8; SALT],
}

/// Derives a session key or salt: AES in counter mode over the master salt and a label (RFC 3711, section 4.3).
fn derive(crypto: &dyn RTCCrypto, key: &[u8], salt: &[u8; SALT], label: u8, out: &mut [u8]) -> Result<(), CryptoError> {
    let algorithm = match key.len() {
        16 => BlockCipherAlgorithm::Aes128,
        _ => BlockCipherAlgorithm::Aes256,
    };
    for (count, part) in (0u16..).zip(out.chunks_mut(16)) {
        let mut block = [0; 16];
        block[..SALT].copy_from_slice(salt);
        block[7] ^= label;
        block[14..].copy_from_slice(&count.to_be_bytes());
        crypto.block_encrypt(algorithm, key, &mut block)?;
        part.copy_from_slice(&block[..part.len()]);
    }
    Ok(())
}

/// The session cipher and salt for a master key and salt.
fn session(
    crypto: &dyn RTCCrypto,
    key: &[u8],
    salt: &[u8],
    (key_label, salt_label): (u8, u8),
) -> Option<(Box<dyn AeadCipher>, [u8; SALT])> {
    let algorithm = match key.len() {
        16 => AeadAlgorithm::Aes128Gcm,
        32 => AeadAlgorithm::Aes256Gcm,
        _ => return None,
    };
    let master = salt.try_into().ok()?;
    let mut session = [0; 32];
    let session = &mut session[..key.len()];
    derive(crypto, key, master, key_label, session).ok()?;
    let mut salt = [0; SALT];
    derive(crypto, key, master, salt_label, &mut salt).ok()?;
    Some((crypto.new_aead(algorithm, session).ok()?, salt))
}

impl SrtpGcm {
    /// Takes a master key of 16 or 32 bytes and a master salt of 12. Returns `None` for other lengths, or if AES is
    /// unavailable.
    pub(crate) fn new(crypto: &dyn RTCCrypto, key: &[u8], salt: &[u8]) -> Option<SrtpGcm> {
        let (cipher, salt) = session(crypto, key, salt, SRTP_LABELS)?;
        Some(SrtpGcm { cipher, salt })
    }

    /// Encrypts the packet at `out[start..]`, leaving `header` bytes in the clear, and appends the tag. `index` is the
    /// packet index (RFC 3711, section 3.3.1), whose low 16 bits are in the header. Returns false on failure.
    ///
    /// An index must never be reused for different bytes: nonce reuse breaks AES-GCM.
    pub(crate) fn protect(&mut self, out: &mut Vec<u8>, start: usize, header: usize, index: u64) -> bool {
        let mut nonce = self.salt;
        let packet = &mut out[start..];
        let (head, payload) = packet.split_at_mut(header);
        let rollovers = ((index >> 16) as u32).to_be_bytes();
        // The IV is the salt XOR two zero bytes, SSRC, rollover counter and sequence number.
        let iv_fields = head[8..12].iter().chain(&rollovers).chain(&head[2..4]);
        nonce[2..]
            .iter_mut()
            .zip(iv_fields)
            .for_each(|(byte, with)| *byte ^= with);
        let mut tag = [0; TAG];
        let protected = self.cipher.seal_in_place(&nonce, head, payload, &mut tag).is_ok();
        out.extend_from_slice(&tag);
        protected
    }
}

/// SRTCP replay detection. The library's `srtcp_replay_protection` starts its window at the first index it sees, even a
/// forged one, and then rejects the viewer's real packets.
pub(crate) fn srtcp_replay_window() -> SlidingWindowDetector {
    SlidingWindowDetector::new(64, SRTCP_INDEX_MAX.into())
}

/// The receiving half of SRTCP with AES-GCM (RFC 7714, section 9).
pub(crate) struct SrtcpGcm {
    cipher: Box<dyn AeadCipher>,
    salt: [u8; SALT],
    /// The replay window of each SSRC that has sent an authentic packet.
    windows: Vec<([u8; 4], SlidingWindowDetector)>,
}

impl SrtcpGcm {
    /// Takes the same keys as `SrtpGcm::new`.
    pub(crate) fn new(crypto: &dyn RTCCrypto, key: &[u8], salt: &[u8]) -> Option<SrtcpGcm> {
        let (cipher, salt) = session(crypto, key, salt, SRTCP_LABELS)?;
        let windows = Vec::new();
        Some(SrtcpGcm { cipher, salt, windows })
    }

    /// Appends the decrypted packet to `out`. Returns false, and `out` must be ignored, unless the packet is encrypted,
    /// authentic and new.
    pub(crate) fn unprotect(&mut self, packet: &[u8], out: &mut Vec<u8>) -> bool {
        self.decrypt(packet, out)
            .is_some_and(|(ssrc, index)| self.is_new(ssrc, index))
    }

    /// Returns the SSRC and index of an authentic packet.
    fn decrypt(&mut self, packet: &[u8], out: &mut Vec<u8>) -> Option<([u8; 4], u32)> {
        let (head, rest) = packet.split_first_chunk::<8>()?;
        let (rest, trailer) = rest.split_last_chunk::<4>()?;
        let (ciphertext, tag) = rest.split_last_chunk::<TAG>()?;
        let ssrc = *head.last_chunk::<4>()?;
        let index = u32::from_be_bytes(*trailer).checked_sub(SRTCP_INDEX_MAX + 1)?;
        // The IV is the salt XOR two zero bytes, SSRC, two zero bytes and index.
        let mut nonce = self.salt;
        let iv_fields = ssrc.into_iter().chain([0, 0]).chain(index.to_be_bytes());
        nonce[2..]
            .iter_mut()
            .zip(iv_fields)
            .for_each(|(byte, with)| *byte ^= with);
        let mut associated = [0; 12];
        associated[..8].copy_from_slice(head);
        associated[8..].copy_from_slice(trailer);
        out.extend_from_slice(head);
        let start = out.len();
        out.extend_from_slice(ciphertext);
        self.cipher
            .open_in_place(&nonce, &associated, &mut out[start..], tag)
            .ok()?;
        Some((ssrc, index))
    }

    /// Records an index in its SSRC's replay window. Returns false if it is a replay.
    fn is_new(&mut self, ssrc: [u8; 4], index: u32) -> bool {
        if self.windows.len() < SRTCP_SOURCES_MAX && self.windows.iter().all(|(known, _)| *known != ssrc) {
            self.windows.push((ssrc, srtcp_replay_window()));
        }
        let Some((_, window)) = self.windows.iter_mut().find(|(known, _)| *known == ssrc) else {
            return false;
        };
        let is_new = window.check(index.into());
        if is_new {
            window.accept();
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use rtc::srtp::context::Context;
    use rtc::srtp::protection_profile::ProtectionProfile;

    /// Asserts that `rtc::srtp` decrypts packets protected with these indexes.
    #[track_caller]
    fn check(key: &[u8], profile: ProtectionProfile, indexes: &[u64]) {
        let provider = rtc::crypto::default_provider().unwrap();
        let salt = [0x5a; SALT];
        let mut ours = SrtpGcm::new(provider.crypto(), key, &salt).unwrap();
        let mut theirs = Context::new(key, &salt, profile, None, None, provider.crypto()).unwrap();
        for index in indexes {
            let mut plain = vec![0x80, 0xe0, 0, 0, 1, 2, 3, 4, 9, 8, 7, 6];
            plain[2..4].copy_from_slice(&(*index as u16).to_be_bytes());
            plain.extend_from_slice(format!("picture {index}").as_bytes());
            let mut out = b"before".to_vec();
            out.extend_from_slice(&plain);
            assert!(ours.protect(&mut out, 6, 12, *index));
            assert_eq!((&out[..6], out.len()), (&b"before"[..], 6 + plain.len() + TAG));
            let decrypted = theirs.decrypt_rtp(&out[6..]).unwrap();
            assert_eq!(decrypted, plain, "index {index}");
        }
    }

    #[test]
    fn rtc_crate_decrypts_protected_packets() {
        let rollover = 1 << 16;
        for (key, profile) in [
            (&[7u8; 16][..], ProtectionProfile::AeadAes128Gcm),
            (&[7u8; 32][..], ProtectionProfile::AeadAes256Gcm),
        ] {
            check(key, profile, &[0, 1, 2]);
            check(
                key,
                profile,
                &[rollover - 3, rollover - 2, rollover - 1, rollover, rollover + 1],
            );
            // A retransmission across the rollover.
            check(key, profile, &[rollover - 2, rollover, rollover - 1, rollover + 1]);
        }
    }

    #[test]
    fn srtcp_from_the_rtc_crate_is_accepted_once_and_only_unmodified() {
        let provider = rtc::crypto::default_provider().unwrap();
        for (key, profile) in [
            (&[7u8; 16][..], ProtectionProfile::AeadAes128Gcm),
            (&[7u8; 32][..], ProtectionProfile::AeadAes256Gcm),
        ] {
            let salt = [0x5a; SALT];
            let mut ours = SrtcpGcm::new(provider.crypto(), key, &salt).unwrap();
            let mut theirs = Context::new(key, &salt, profile, None, None, provider.crypto()).unwrap();
            // Each SSRC has its own indexes.
            for ssrc in [1, 2, 1, 2] {
                let pli = [0x81, 206, 0, 2, 0, 0, 0, ssrc, 0, 0, 0, 7];
                let protected = theirs.encrypt_rtcp(&pli).unwrap().to_vec();
                for at in 0..protected.len() {
                    let mut changed = protected.clone();
                    changed[at] ^= 0x80;
                    assert!(!ours.unprotect(&changed, &mut Vec::new()), "byte {at} changed");
                    assert!(!ours.unprotect(&protected[..at], &mut Vec::new()), "cut at {at}");
                }
                let mut plain = Vec::new();
                assert!(ours.unprotect(&protected, &mut plain));
                assert_eq!(plain, pli);
                assert!(!ours.unprotect(&protected, &mut plain), "a replay");
            }
            assert_eq!(ours.windows.len(), 2, "forged SSRCs take no memory");
        }
    }

    #[test]
    fn keys_of_another_size_are_refused() {
        let provider = rtc::crypto::default_provider().unwrap();
        for (key, salt) in [(15, 12), (0, 12), (33, 12), (16, 14), (16, 0)] {
            let gcm = SrtpGcm::new(provider.crypto(), &vec![0; key], &vec![0; salt]);
            assert!(gcm.is_none(), "{key} and {salt}");
        }
    }
}
