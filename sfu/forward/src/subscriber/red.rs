//! Redundant audio (RED, RFC 2198) for a subscriber that reports loss: each packet repeats its predecessors.
//!
//! ```text
//!   header of n-2 | header of n-1 | payload type | payload n-2 | payload n-1 | payload n
//! ```
//!
//! libwebrtc splits a RED packet before it looks at the codec, so a stream can alternate between RED and plain Opus.
//! Its jitter buffer (NetEq) counts a recovered block as a late arrival, and grows to wait for such blocks.

/// Most earlier payloads in one packet.
pub const DEPTH_MAX: usize = 2;
/// Maximum size of a RED payload. It leaves room for the RTP and SRTP headers within any MTU.
pub const RED_LEN_MAX: usize = 1_000;
/// Maximum redundant bytes in one packet, with their headers: 160 kbit/s with frames of 20 ms.
const REDUNDANT_LEN_MAX: usize = 400;
const BLOCK_HEADER_LEN: usize = 4;
/// A block's timestamp offset has 14 bits.
const OFFSET_TICKS_MAX: u32 = (1 << 14) - 1;
/// The fraction lost, in 256ths, from which each further payload is repeated: about 1% and 4%.
const LOSS_THRESHOLDS: [u8; DEPTH_MAX] = [3, 10];
/// A report applies to this many packets (10 s), which outlasts the interval between a browser's audio reports.
const HOLD_PACKETS: u64 = 500;

/// Chooses how many earlier payloads a packet repeats.
#[derive(Clone, Copy, Debug, Default)]
pub struct RedundancyPolicy {
    /// For each threshold, the sequence number at which its last report expires.
    until: [u64; DEPTH_MAX],
}

impl RedundancyPolicy {
    /// Handles the fraction lost, in 256ths, of a reception report. `next` is the next sequence number to send.
    pub fn on_loss_report(&mut self, fraction_lost: u8, next: u64) {
        for (until, threshold) in self.until.iter_mut().zip(LOSS_THRESHOLDS) {
            if fraction_lost >= threshold {
                *until = next + HOLD_PACKETS;
            }
        }
    }

    /// The number of payloads that packet `sequence` should repeat. 0 on a clean link.
    pub fn depth(&self, sequence: u64) -> usize {
        self.until.iter().filter(|until| sequence < **until).count()
    }
}

/// The payload of one audio packet.
#[derive(Clone, Copy, Debug, Default)]
pub struct AudioBlock<'a> {
    /// RTP timestamp.
    pub timestamp: u32,
    /// The encoded audio.
    pub payload: &'a [u8],
}

/// Writes a RED payload of `primary` and those `earlier` blocks, given newest first, that fit. `payload_type` is the
/// codec's. Returns `None` if there is nothing to repeat, in which case the caller sends the plain packet.
pub fn encode<'a, 'b>(
    payload_type: u8,
    primary: AudioBlock<'a>,
    earlier: impl IntoIterator<Item = AudioBlock<'a>>,
    buffer: &'b mut [u8; RED_LEN_MAX],
) -> Option<&'b [u8]> {
    let offset_ticks = |block: &AudioBlock<'_>| primary.timestamp.wrapping_sub(block.timestamp);
    let mut free = RED_LEN_MAX
        .checked_sub(1 + primary.payload.len())?
        .min(REDUNDANT_LEN_MAX);
    let mut blocks = [AudioBlock::default(); DEPTH_MAX];
    let mut count = 0;
    for block in earlier.into_iter().take(DEPTH_MAX) {
        let size = BLOCK_HEADER_LEN + block.payload.len();
        if !block.payload.is_empty() && size <= free && (1..=OFFSET_TICKS_MAX).contains(&offset_ticks(&block)) {
            blocks[count] = block;
            count += 1;
            free -= size;
        }
    }
    if count == 0 || primary.payload.is_empty() {
        return None;
    }
    let mut length = 0;
    let mut append = |bytes: &[u8]| {
        buffer[length..length + bytes.len()].copy_from_slice(bytes);
        length += bytes.len();
    };
    for block in blocks[..count].iter().rev() {
        let header = (u32::from(0x80 | payload_type) << 24) | (offset_ticks(block) << 10) | block.payload.len() as u32;
        append(&header.to_be_bytes());
    }
    append(&[payload_type]);
    for block in blocks[..count].iter().rev() {
        append(block.payload);
    }
    append(primary.payload);
    Some(&buffer[..length])
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    fn block(timestamp: u32, payload: &[u8]) -> AudioBlock<'_> {
        AudioBlock { timestamp, payload }
    }

    fn encoded<'a>(primary: AudioBlock<'a>, earlier: &[AudioBlock<'a>]) -> Option<Vec<u8>> {
        encode(111, primary, earlier.iter().copied(), &mut [0; RED_LEN_MAX]).map(<[u8]>::to_vec)
    }

    #[test]
    fn blocks_are_written_oldest_first_across_a_timestamp_wrap() {
        let earlier = [block(0, b"bb"), block(0u32.wrapping_sub(960), b"a")];
        let red = encoded(block(960, b"ccc"), &earlier).unwrap();
        assert_eq!(red[..9], [0xef, 0x1e, 0, 1, 0xef, 0x0f, 0, 2, 111]);
        assert_eq!(&red[9..], b"abbccc");
    }

    #[test]
    fn blocks_that_the_format_cannot_hold_are_left_out() {
        for earlier in [
            block(0, b"old"),
            block(16_384, b"same"),
            block(20_000, b"newer"),
            block(960, b""),
        ] {
            assert_eq!(encoded(block(16_384, b"x"), &[earlier]), None, "{earlier:?}");
        }
        let large = [7; 1_400];
        for length in [0, 995, 1_400] {
            assert_eq!(encoded(block(960, &large[..length]), &[block(0, b"a")]), None);
        }
        let full = encoded(block(960, &large[..994]), &[block(0, b"a")]).unwrap();
        assert_eq!(full.len(), RED_LEN_MAX);
    }

    #[test]
    fn a_high_bitrate_repeats_only_the_newest_payload() {
        let red = encoded(block(1_920, &[3; 320]), &[block(960, &[2; 320]), block(0, &[1; 320])]).unwrap();
        assert_eq!(red[5..], [[2u8; 320], [3; 320]].concat());
    }

    #[test]
    fn depth_follows_the_loss_and_expires() {
        let mut policy = RedundancyPolicy::default();
        policy.on_loss_report(2, 0);
        assert_eq!(policy.depth(0), 0);
        policy.on_loss_report(26, 100);
        policy.on_loss_report(0, 200);
        policy.on_loss_report(5, 300);
        assert_eq!(
            [599, 600, 799, 800].map(|sequence| policy.depth(sequence)),
            [2, 1, 1, 0]
        );
    }
}
