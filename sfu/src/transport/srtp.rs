//! In-place SRTP protection with AES-GCM (RFC 3711, RFC 7714).
//!
//! `rtc::srtp::Context` allocates a buffer per packet and parses the header again to estimate the packet index. The
//! send path already knows the index and has a buffer, so AES-GCM, which all current browsers support, is done here
//! with the library's cipher. The AES-CM profile and all RTCP use the `Context`.

use rtc::crypto::{AeadAlgorithm, AeadCipher, BlockCipherAlgorithm, CryptoError, RTCCrypto};

/// Key derivation labels (RFC 3711, section 4.3.2).
const LABEL_KEY: u8 = 0;
const LABEL_SALT: u8 = 2;
const SALT: usize = 12;
const TAG: usize = 16;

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

impl SrtpGcm {
    /// Takes a master key of 16 or 32 bytes and a master salt of 12. Returns `None` for other lengths, or if AES is
    /// unavailable.
    pub(crate) fn new(crypto: &dyn RTCCrypto, key: &[u8], salt: &[u8]) -> Option<SrtpGcm> {
        let algorithm = match key.len() {
            16 => AeadAlgorithm::Aes128Gcm,
            32 => AeadAlgorithm::Aes256Gcm,
            _ => return None,
        };
        let master = salt.try_into().ok()?;
        let mut session = [0; 32];
        let session = &mut session[..key.len()];
        derive(crypto, key, master, LABEL_KEY, session).ok()?;
        let mut salt = [0; SALT];
        derive(crypto, key, master, LABEL_SALT, &mut salt).ok()?;
        let cipher = crypto.new_aead(algorithm, session).ok()?;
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
    fn keys_of_another_size_are_refused() {
        let provider = rtc::crypto::default_provider().unwrap();
        for (key, salt) in [(15, 12), (0, 12), (33, 12), (16, 14), (16, 0)] {
            let gcm = SrtpGcm::new(provider.crypto(), &vec![0; key], &vec![0; salt]);
            assert!(gcm.is_none(), "{key} and {salt}");
        }
    }
}
