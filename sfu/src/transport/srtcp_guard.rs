//! Screens incoming SRTCP (RFC 3711, section 3.4) for two forgeries that the `rtc` crate does not survive.
//!
//! - With AES-CM, it accepts a packet whose E flag is clear without checking the authentication tag.
//! - It starts an SSRC's replay window at the first index that it sees, before authentication.
//!
//! Either lets one packet move the window past all of a peer's real reports. WebRTC always encrypts SRTCP, and a
//! sender's index starts at zero, so both can be stopped without the keys.

use std::collections::HashSet;

/// The distance from the E flag and index to the end of a packet. With AES-CM, the tag follows them.
pub(super) const AES_CM_TRAILER: usize = 14;
const GCM_TRAILER: usize = 4;
const GCM_TAG: usize = 16;
const HEADER: usize = 8;
const ENCRYPTED: u32 = 1 << 31;
/// Half of the library's replay window.
const FIRST_INDEX_MAX: u32 = 32;
/// Bounds memory. Further SSRCs pass unscreened, because refusing them would let a flood block the real ones.
const SSRCS_MAX: usize = 16_384;

/// Whether a packet's E flag is set.
pub(super) fn is_encrypted(packet: &[u8], trailer: usize) -> bool {
    packet.len() >= HEADER + trailer && packet[packet.len() - trailer] & 0x80 != 0
}

/// The screen of one publisher's socket. It passes everything until it has seen the handshake.
#[derive(Debug, Default)]
pub(super) struct SrtcpGuard {
    trailer: Option<usize>,
    /// The SSRCs whose replay window has started.
    ssrcs: HashSet<[u8; 4]>,
}

impl SrtcpGuard {
    /// Learns the SRTP profile from the first ServerHello, which either side may send.
    pub(super) fn observe_dtls(&mut self, datagram: &[u8]) {
        self.trailer = self.trailer.or_else(|| match selected_profile(datagram)? {
            1 | 2 => Some(AES_CM_TRAILER),
            7 | 8 => Some(GCM_TRAILER),
            _ => None,
        });
    }

    /// Returns whether the library may read an SRTCP packet.
    pub(super) fn admits(&mut self, packet: &mut [u8]) -> bool {
        let Some(trailer) = self.trailer else { return true };
        let lacks_tag = trailer == GCM_TRAILER && packet.len() < HEADER + GCM_TAG + trailer;
        if lacks_tag || !is_encrypted(packet, trailer) {
            return false;
        }
        let is_first = self.ssrcs.len() < SSRCS_MAX && self.ssrcs.insert([packet[4], packet[5], packet[6], packet[7]]);
        let at = packet.len() - trailer;
        if let Some(index) = packet[at..].first_chunk_mut::<4>()
            && is_first
            && u32::from_be_bytes(*index) > ENCRYPTED + FIRST_INDEX_MAX
        {
            // The packet now fails authentication, and starts the window at zero. A real sender loses one report.
            *index = ENCRYPTED.to_be_bytes();
        }
        true
    }
}

/// The profile in the `use_srtp` extension (RFC 5764, section 4.1) of a datagram that starts with a ServerHello.
fn selected_profile(datagram: &[u8]) -> Option<u16> {
    const USE_SRTP: u16 = 14;
    /// After the record header, the handshake header, the version and the random.
    const SESSION_ID: usize = 13 + 12 + 2 + 32;
    let number = |at: usize| Some(u16::from_be_bytes(*datagram.get(at..)?.first_chunk()?));
    let (content_type, epoch, message_type) = (*datagram.first()?, number(3)?, *datagram.get(13)?);
    if (content_type, epoch, message_type) != (22, 0, 2) {
        return None;
    }
    // The session id is followed by the cipher suite, the compression method and the length of the extensions.
    let mut at = SESSION_ID + 1 + usize::from(*datagram.get(SESSION_ID)?) + 5;
    while number(at)? != USE_SRTP {
        at += 4 + usize::from(number(at + 2)?);
    }
    number(at + 6)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rtc::srtp::{context::Context, option::srtcp_replay_protection, protection_profile::ProtectionProfile};

    const REPORT: [u8; 8] = [0x80, 201, 0, 1, 1, 2, 3, 4];

    fn server_hello(profile: u8) -> Vec<u8> {
        let mut hello = vec![0; 59];
        (hello[0], hello[13]) = (22, 2);
        hello.extend([2, 9, 9, 0xc0, 0x2b, 0, 0, 14]);
        hello.extend([0xff, 1, 0, 1, 0, 0, 14, 0, 5, 0, 2, 0, profile, 0]);
        hello
    }

    fn context(profile: ProtectionProfile) -> Context {
        let provider = rtc::crypto::default_provider().unwrap();
        let (key, salt) = (vec![1; profile.key_len()], vec![2; profile.salt_len()]);
        Context::new(
            &key,
            &salt,
            profile,
            None,
            Some(srtcp_replay_protection(64)),
            provider.crypto(),
        )
        .unwrap()
    }

    #[test]
    fn a_forged_packet_blocks_the_real_reports_only_without_the_guard() {
        // profile | its number | trailer | real reports before the forgery | its E flag and index
        for (profile, number, trailer, earlier, index) in [
            (ProtectionProfile::AeadAes128Gcm, 7, GCM_TRAILER, 0, ENCRYPTED + 9_999),
            (
                ProtectionProfile::Aes128CmHmacSha1_80,
                1,
                AES_CM_TRAILER,
                0,
                ENCRYPTED + 9_999,
            ),
            (ProtectionProfile::Aes128CmHmacSha1_80, 1, AES_CM_TRAILER, 100, 9_999),
        ] {
            for is_guarded in [false, true] {
                let (mut sender, mut receiver, mut guard) = (context(profile), context(profile), SrtcpGuard::default());
                if is_guarded {
                    guard.observe_dtls(&server_hello(number));
                }
                let mut report = || sender.encrypt_rtcp(&REPORT).unwrap().to_vec();
                let mut receive =
                    |mut packet: Vec<u8>| guard.admits(&mut packet) && receiver.decrypt_rtcp(&packet).is_ok();
                assert!((0..earlier).all(|_| receive(report())));
                let mut forged = report();
                let at = forged.len() - trailer;
                forged[at..at + 4].copy_from_slice(&index.to_be_bytes());
                receive(forged);
                assert_eq!(receive(report()), is_guarded, "profile {number}, index {index:x}");
            }
        }
    }

    #[test]
    fn truncated_datagrams_are_refused() {
        let (hello, mut guard) = (server_hello(7), SrtcpGuard::default());
        assert!((0..hello.len() - 1).all(|length| selected_profile(&hello[..length]).is_none()));
        guard.observe_dtls(&hello);
        assert!((0..28).all(|length| !guard.admits(&mut vec![0x80; length])));
    }
}
