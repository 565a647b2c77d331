//! In-place SRTP protection (RFC 3711, RFC 7714) that never reuses a nonce.
//!
//! `rtc::srtp::Context` allocates a buffer per packet, estimates the packet index, and encrypts whatever it is given under
//! that index. RTP is therefore protected here, with the library's ciphers. So is incoming SRTCP with AES-GCM, which all
//! current browsers use. Other RTCP goes through the `Context`.

use super::index_history::IndexHistory;
use crate::signaling::subscriber_answer::Ssrcs;
use rtc::crypto::{
    AeadAlgorithm, AeadCipher, BlockCipherAlgorithm, CryptoError, HmacAlgorithm, Mac, RTCCrypto, StreamCipher,
    StreamCipherAlgorithm,
};
use rtc::shared::replay_detector::{ReplayDetector as _, SlidingWindowDetector};
use rtc::srtp::context::Context;
use rtc::srtp::protection_profile::ProtectionProfile;

/// Derivation labels of the session key and salt (RFC 3711, section 4.3.2).
const SRTP_LABELS: (u8, u8) = (0, 2);
const SRTCP_LABELS: (u8, u8) = (3, 5);
const SRTP_AUTH_LABEL: u8 = 1;
/// Lengths of the salt and the tag with AES-GCM, and with AES-CM and HMAC-SHA1-80.
const SALT: usize = 12;
const TAG: usize = 16;
const CM_SALT: usize = 14;
const CM_TAG: usize = 10;
const SHA1_LEN: usize = 20;
const SRTP_INDEX_MAX: u64 = (1 << 48) - 1;
/// How many packets behind the newest one a packet may still be sent on its own SSRC.
const VIDEO_WINDOW: usize = 1_024;
const AUDIO_WINDOW: usize = 128;
/// The SRTCP index has 31 bits. The bit above it says that the packet is encrypted.
const SRTCP_INDEX_MAX: u32 = 0x7fff_ffff;
/// Maximum SSRCs from which one viewer sends RTCP. Browsers use one or two.
const SRTCP_SOURCES_MAX: usize = 32;

/// Derives a session key or salt: AES in counter mode over the master salt and a label (RFC 3711, section 4.3).
fn derive(crypto: &dyn RTCCrypto, key: &[u8], salt: &[u8], label: u8, out: &mut [u8]) -> Result<(), CryptoError> {
    let algorithm = match key.len() {
        16 => BlockCipherAlgorithm::Aes128,
        _ => BlockCipherAlgorithm::Aes256,
    };
    for (count, part) in (0u16..).zip(out.chunks_mut(16)) {
        let mut block = [0; 16];
        block[..salt.len()].copy_from_slice(salt);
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
    let master: &[u8; SALT] = salt.try_into().ok()?;
    let mut session = [0; 32];
    let session = &mut session[..key.len()];
    derive(crypto, key, master, key_label, session).ok()?;
    let mut salt = [0; SALT];
    derive(crypto, key, master, salt_label, &mut salt).ok()?;
    Some((crypto.new_aead(algorithm, session).ok()?, salt))
}

/// The session keys for outgoing RTP.
enum RtpCipher {
    Gcm(Box<dyn AeadCipher>, [u8; SALT]),
    AesCm(Box<dyn StreamCipher>, Box<dyn Mac>, [u8; CM_SALT]),
}

/// XORs the SSRC and the 48-bit index into the last ten bytes of a salt.
fn salted<const N: usize>(mut salt: [u8; N], ssrc: u32, index: u64) -> [u8; N] {
    let fields = (u128::from(ssrc) << 48 | u128::from(index)).to_be_bytes();
    let pairs = salt.iter_mut().rev().zip(fields.iter().rev());
    pairs.for_each(|(byte, with)| *byte ^= with);
    salt
}

impl RtpCipher {
    fn aes_cm(crypto: &dyn RTCCrypto, key: &[u8], master_salt: &[u8]) -> Result<RtpCipher, CryptoError> {
        let (mut session_key, mut auth_key, mut salt) = ([0; 16], [0; SHA1_LEN], [0; CM_SALT]);
        derive(crypto, key, master_salt, SRTP_LABELS.0, &mut session_key)?;
        derive(crypto, key, master_salt, SRTP_AUTH_LABEL, &mut auth_key)?;
        derive(crypto, key, master_salt, SRTP_LABELS.1, &mut salt)?;
        let cipher = crypto.new_stream_cipher(StreamCipherAlgorithm::Aes128Ctr, &session_key)?;
        Ok(RtpCipher::AesCm(
            cipher,
            crypto.new_hmac(HmacAlgorithm::Sha1, &auth_key)?,
            salt,
        ))
    }

    /// Encrypts the packet at `out[start..]` after `header` bytes, appends the tag, and returns the tag's start.
    fn seal(&mut self, out: &mut Vec<u8>, start: usize, header: usize, ssrc: u32, index: u64) -> Option<[u8; 8]> {
        let end = out.len();
        let (head, payload) = out[start..].split_at_mut_checked(header)?;
        match self {
            RtpCipher::Gcm(cipher, salt) => {
                let (nonce, mut tag) = (salted(*salt, ssrc, index), [0; TAG]);
                cipher.seal_in_place(&nonce, head, payload, &mut tag).ok()?;
                out.extend_from_slice(&tag);
            }
            RtpCipher::AesCm(cipher, mac, salt) => {
                // The last two bytes count the blocks of the packet.
                let (mut iv, mut tag) = ([0; 16], [0; SHA1_LEN]);
                iv[..CM_SALT].copy_from_slice(&salted(*salt, ssrc, index));
                cipher.apply_keystream(&iv, payload).ok()?;
                let rollovers = ((index >> 16) as u32).to_be_bytes();
                mac.sign(&[head, payload, &rollovers], &mut tag).ok()?;
                out.extend_from_slice(&tag[..CM_TAG]);
            }
        }
        out[end..].first_chunk().copied()
    }
}

/// The sending half of SRTP and SRTCP. It owns the keys together with the record of their nonces, so that no caller can
/// obtain two different packets under one nonce.
pub(crate) struct SrtpSender {
    cipher: RtpCipher,
    /// The history of each SSRC that may be sent.
    streams: [(u32, IndexHistory); 3],
    /// Assigns the SRTCP indexes, but would let them wrap.
    rtcp: Context,
    rtcp_packets_left: u32,
}

impl SrtpSender {
    /// Takes the master key and salt. Returns `None` if their lengths do not fit the profile, or it is unsupported.
    pub(crate) fn new(
        crypto: &dyn RTCCrypto,
        profile: ProtectionProfile,
        (key, salt): (&[u8], &[u8]),
        ssrcs: Ssrcs,
    ) -> Option<SrtpSender> {
        let rtcp = Context::new(key, salt, profile, None, None, crypto).ok()?;
        let cipher = match profile {
            ProtectionProfile::AeadAes128Gcm | ProtectionProfile::AeadAes256Gcm => {
                let (cipher, salt) = session(crypto, key, salt, SRTP_LABELS)?;
                RtpCipher::Gcm(cipher, salt)
            }
            ProtectionProfile::Aes128CmHmacSha1_80 => RtpCipher::aes_cm(crypto, key, salt).ok()?,
            _ => return None,
        };
        // RTX packets are sent once and in order.
        let windows = [(ssrcs.video, VIDEO_WINDOW), (ssrcs.audio, AUDIO_WINDOW), (ssrcs.rtx, 1)];
        Some(SrtpSender {
            cipher,
            streams: windows.map(|(ssrc, window)| (ssrc, IndexHistory::new(window))),
            rtcp,
            rtcp_packets_left: SRTCP_INDEX_MAX,
        })
    }

    /// Encrypts the packet at `out[start..]`, leaving `header` bytes in the clear, and appends the tag. `index` is the
    /// packet index (RFC 3711, section 3.3.1), whose low 16 bits are in the header.
    ///
    /// Removes the packet from `out` and returns false if the index has protected different bytes, or is too old to tell.
    pub(crate) fn protect(&mut self, out: &mut Vec<u8>, start: usize, header: usize, index: u64) -> bool {
        let is_protected = self.seal_once(out, start, header, index).is_some();
        if !is_protected {
            out.truncate(start);
        }
        is_protected
    }

    fn seal_once(&mut self, out: &mut Vec<u8>, start: usize, header: usize, index: u64) -> Option<()> {
        let ssrc = u32::from_be_bytes(*out.get(start + 8..)?.first_chunk()?);
        let (_, history) = self.streams.iter_mut().find(|(known, _)| *known == ssrc)?;
        if index > SRTP_INDEX_MAX {
            return None;
        }
        let tag = self.cipher.seal(out, start, header, ssrc, index)?;
        history.bind(index, tag).then_some(())
    }

    /// Encrypts a compound RTCP packet. `None` once the key has no indexes left (RFC 3711, section 9.2).
    pub(crate) fn protect_rtcp(&mut self, packet: &[u8]) -> Option<bytes::BytesMut> {
        self.rtcp_packets_left = self.rtcp_packets_left.checked_sub(1)?;
        self.rtcp.encrypt_rtcp(packet).ok()
    }
}

/// SRTCP replay detection. The index never wraps.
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
    /// Takes a master key of 16 or 32 bytes and a master salt of 12. Returns `None` for other lengths.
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
        let nonce = salted(self.salt, u32::from_be_bytes(ssrc), index.into());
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
    use super::*;

    const PROFILES: [ProtectionProfile; 3] = [
        ProtectionProfile::AeadAes128Gcm,
        ProtectionProfile::AeadAes256Gcm,
        ProtectionProfile::Aes128CmHmacSha1_80,
    ];
    const SSRCS: Ssrcs = Ssrcs {
        video: 0x0908_0706,
        audio: 2,
        rtx: 3,
    };

    /// A sender, and the `rtc` crate as its receiver.
    fn pair(profile: ProtectionProfile) -> (SrtpSender, Context) {
        let provider = rtc::crypto::default_provider().unwrap();
        let material: Vec<u8> = (1..=(profile.key_len() + profile.salt_len()) as u8).collect();
        let (key, salt) = material.split_at(profile.key_len());
        let ours = SrtpSender::new(provider.crypto(), profile, (key, salt), SSRCS).unwrap();
        (
            ours,
            Context::new(key, salt, profile, None, None, provider.crypto()).unwrap(),
        )
    }

    fn packet(ssrc: u32, index: u64) -> Vec<u8> {
        let payload = format!("a video frame with the index {index}");
        let sequence = (index as u16).to_be_bytes();
        [
            &[0x80, 0xe0],
            &sequence[..],
            &[1, 2, 3, 4],
            &ssrc.to_be_bytes(),
            payload.as_bytes(),
        ]
        .concat()
    }

    /// The protected packet. A refused one must leave nothing behind.
    fn protect(sender: &mut SrtpSender, plain: &[u8], index: u64) -> Option<Vec<u8>> {
        let mut out = [b"before", plain].concat();
        let is_protected = sender.protect(&mut out, 6, 12, index);
        assert_eq!((&out[..6], out.len() > 6), (&b"before"[..], is_protected));
        is_protected.then(|| out.split_off(6))
    }

    #[test]
    fn rtc_crate_decrypts_protected_packets() {
        let rollover = 1 << 16;
        // The last sequence has a retransmission across the rollover.
        let sequences = [
            vec![0, 1, 2],
            (rollover - 3..rollover + 2).collect(),
            vec![rollover - 2, rollover, rollover - 1, rollover + 1],
        ];
        for profile in PROFILES {
            for indexes in &sequences {
                let (mut ours, mut theirs) = pair(profile);
                for index in indexes {
                    let plain = packet(SSRCS.video, *index);
                    let protected = protect(&mut ours, &plain, *index).unwrap();
                    assert_eq!(
                        theirs.decrypt_rtp(&protected).unwrap(),
                        plain,
                        "{profile:?}, index {index}"
                    );
                }
            }
        }
    }

    #[test]
    fn an_index_protects_only_one_packet() {
        for profile in PROFILES {
            let (mut sender, _) = pair(profile);
            for ssrc in [SSRCS.video, SSRCS.audio, SSRCS.rtx] {
                let plain = packet(ssrc, 5);
                let first = protect(&mut sender, &plain, 5).unwrap();
                for at in 0..plain.len() {
                    let mut changed = plain.clone();
                    changed[at] ^= 0x40;
                    assert_eq!(protect(&mut sender, &changed, 5), None, "{profile:?}, byte {at}");
                }
                assert_eq!(protect(&mut sender, &plain[..20], 5), None);
                assert_eq!(
                    protect(&mut sender, &plain[..20], 5 + (1 << 48)),
                    None,
                    "the same nonce"
                );
                assert_eq!(protect(&mut sender, &plain, 5), Some(first), "a retransmission");
                let newest = 5 + VIDEO_WINDOW as u64;
                assert!(protect(&mut sender, &packet(ssrc, newest), newest).is_some());
                assert_eq!(protect(&mut sender, &plain, 5), None, "too old to compare");
            }
        }
    }

    #[test]
    fn protection_allocates_nothing() {
        for profile in PROFILES {
            let (mut sender, mut out) = (pair(profile).0, packet(SSRCS.video, 1));
            out.reserve(TAG);
            let counted = allocation_counter::measure(|| assert!(sender.protect(&mut out, 0, 12, 1)));
            assert_eq!(counted.count_total, 0, "{profile:?}");
        }
    }

    #[test]
    fn srtcp_stops_before_its_index_wraps() {
        let report = [0x80, 201, 0, 1, 0, 0, 0, 2];
        for profile in PROFILES {
            let (mut ours, mut theirs) = pair(profile);
            ours.rtcp_packets_left = 2;
            let [first, second, third] = [(); 3].map(|()| ours.protect_rtcp(&report));
            assert!(first != second && third.is_none());
            assert_eq!(theirs.decrypt_rtcp(&second.unwrap()).unwrap(), report[..]);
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
            let (keys, profile) = (
                (&vec![0; key][..], &vec![0; salt][..]),
                ProtectionProfile::AeadAes128Gcm,
            );
            let sender = SrtpSender::new(provider.crypto(), profile, keys, SSRCS);
            assert!(sender.is_none(), "{key} and {salt}");
        }
    }

    /// A publisher's SRTCP reaches the `rtc` crate unscreened.
    #[test]
    fn forged_or_truncated_srtcp_does_not_block_real_reports_in_the_rtc_crate() {
        const ENCRYPTED: u32 = 1 << 31;
        const REPORT: [u8; 8] = [0x80, 201, 0, 1, 1, 2, 3, 4];
        let provider = rtc::crypto::default_provider().unwrap();
        for profile in PROFILES {
            let (key, salt) = (vec![1; profile.key_len()], vec![2; profile.salt_len()]);
            let context = || {
                let window = rtc::srtp::option::srtcp_replay_protection(64);
                Context::new(&key, &salt, profile, None, Some(window), provider.crypto()).unwrap()
            };
            for (earlier_reports, forged_index) in [(0, ENCRYPTED + 9_999), (0, 9_999), (100, 9_999)] {
                let (mut sender, mut receiver) = (context(), context());
                let mut report = || sender.encrypt_rtcp(&REPORT).unwrap();
                let mut accepts = |packet: &[u8]| receiver.decrypt_rtcp(packet).is_ok();
                assert!((0..earlier_reports).all(|_| accepts(&report())));
                let mut forged = report();
                let at = forged.len() - profile.rtcp_auth_tag_len() - 4;
                forged[at..at + 4].copy_from_slice(&forged_index.to_be_bytes());
                assert!((0..=forged.len()).all(|length| !accepts(&forged[..length])));
                assert!(accepts(&report()), "{profile:?}, index {forged_index:x}");
            }
        }
    }
}
