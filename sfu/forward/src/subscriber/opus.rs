//! Opus repacketization (RFC 6716, section 3.2): merges consecutive single-frame packets into one, without decoding.
//!
//! ```text
//!   TOC a | TOC b | TOC c   -->   TOC (code 3) | VBR, 3 frames | length of a | length of b | a | b | c
//! ```
//!
//! An Opus packet may hold up to 120 ms, and its duration may change at any time. The frames decode to the same samples.

/// Maximum size of a merged packet. It leaves room for the RTP and SRTP headers within any MTU.
pub const MERGED_LEN_MAX: usize = 1_000;
/// Maximum duration of a merged packet: 60 ms at 48 kHz.
const MERGED_TICKS_MAX: u32 = 2_880;
/// Maximum frames in a merged packet: 60 ms of the shortest frames that browsers send.
const FRAMES_MAX: usize = 6;
/// Receivers recognize discontinuous transmission (DTX) by packets of at most this size, so those stay as they are.
const DTX_LEN_MAX: usize = 2;
/// The frame count code in the TOC byte. 0 is a single frame, and 3 an arbitrary number.
const CODE_MASK: u8 = 0b11;
/// Flag in the frame count byte: the frames have explicit lengths.
const VBR: u8 = 0x80;
/// Frames of at least this size have a two-byte length.
const LONG_FRAME_LEN: usize = 252;

/// Duration of one frame at 48 kHz (RFC 6716, table 2).
fn frame_ticks(toc: u8) -> u32 {
    let config = usize::from(toc >> 3);
    match config {
        0..=11 => [480, 960, 1_920, 2_880][config % 4],
        12..=15 => [480, 960][config % 2],
        _ => [120, 240, 480, 960][config % 4],
    }
}

/// Collects the frames of one merged packet.
#[derive(Debug, Default)]
pub struct Repacketizer<'a> {
    toc: u8,
    /// RTP timestamp of the first frame.
    timestamp: u32,
    frames: [&'a [u8]; FRAMES_MAX],
    count: usize,
}

impl<'a> Repacketizer<'a> {
    /// Adds a packet with its RTP timestamp. Returns false and adds nothing unless it is a single frame that directly
    /// follows the previous one, has the same configuration, and fits.
    pub fn push(&mut self, timestamp: u32, packet: &'a [u8]) -> bool {
        let Some((&toc, frame)) = packet.split_first() else {
            return false;
        };
        if self.count == 0 {
            (self.toc, self.timestamp) = (toc, timestamp);
        }
        let elapsed = frame_ticks(toc) * self.count as u32;
        let frames = self.frames[..self.count].iter().chain([&frame]);
        // Two header bytes, and at most two length bytes a frame.
        let length = 2 + frames.map(|frame| 2 + frame.len()).sum::<usize>();
        let is_single_frame = toc & CODE_MASK == 0 && packet.len() > DTX_LEN_MAX;
        let follows = toc == self.toc && timestamp == self.timestamp.wrapping_add(elapsed);
        let fits =
            self.count < FRAMES_MAX && length <= MERGED_LEN_MAX && elapsed + frame_ticks(toc) <= MERGED_TICKS_MAX;
        if !(is_single_frame && follows && fits) {
            return false;
        }
        self.frames[self.count] = frame;
        self.count += 1;
        true
    }

    /// Writes the merged packet and returns it.
    pub fn write<'b>(&self, buffer: &'b mut [u8; MERGED_LEN_MAX]) -> &'b [u8] {
        let mut length = 0;
        let mut put = |bytes: &[u8]| {
            buffer[length..length + bytes.len()].copy_from_slice(bytes);
            length += bytes.len();
        };
        put(&[self.toc | CODE_MASK, VBR | self.count as u8]);
        // The last frame's length is implied.
        for frame in &self.frames[..self.count.saturating_sub(1)] {
            match frame.len().checked_sub(LONG_FRAME_LEN) {
                None => put(&[frame.len() as u8]),
                Some(excess) => put(&[(LONG_FRAME_LEN + excess % 4) as u8, (excess / 4) as u8]),
            }
        }
        for frame in &self.frames[..self.count] {
            put(frame);
        }
        &buffer[..length]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    /// TOC bytes of single CELT frames.
    const MS_20: u8 = 0xf8;
    const MS_10: u8 = 0xf0;
    const MS_5: u8 = 0xe8;

    /// The number of leading packets that are merged, and the result.
    fn merge(packets: &[(u32, Vec<u8>)]) -> (usize, Vec<u8>) {
        let mut merged = Repacketizer::default();
        let count = packets.iter().take_while(|(at, bytes)| merged.push(*at, bytes)).count();
        (count, merged.write(&mut [0; MERGED_LEN_MAX]).to_vec())
    }

    /// Packets are (timestamp, TOC byte, size).
    #[track_caller]
    fn check(packets: &[(u32, u8, usize)], expect: usize) {
        let packets: Vec<_> = packets.iter().map(|(at, toc, size)| (*at, vec![*toc; *size])).collect();
        assert_eq!(merge(&packets).0, expect);
    }

    #[test]
    fn writes_a_code_3_packet() {
        let packets = [(0, vec![MS_20, 1, 2]), (960, vec![MS_20, 3, 4, 5])];
        assert_eq!(merge(&packets), (2, vec![0xfb, 0x82, 2, 1, 2, 3, 4, 5]));
        // 301 = 253 + 4 * 12.
        let packets = [(0, vec![MS_20; 302]), (960, vec![MS_20; 3])];
        assert_eq!(merge(&packets).1[..4], [0xfb, 0x82, 253, 12]);
    }

    #[test]
    fn merges_only_contiguous_single_frames_of_one_configuration() {
        check(&[(u32::MAX, MS_20, 80), (959, MS_20, 80)], 2);
        check(&[(0, MS_20, 80), (1_920, MS_20, 80)], 1);
        check(&[(0, MS_20, 80), (960, MS_20 | 4, 80)], 1);
        check(&[(0, MS_20, 80), (960, MS_20, 2)], 1);
        check(&[(0, MS_20 | 1, 81), (960, MS_20 | 1, 81)], 0);
        check(&[(0, MS_20, 0)], 0);
        // 20 ms of SILK, and of hybrid mode.
        check(&[(0, 0x48, 80), (960, 0x48, 80)], 2);
        check(&[(0, 0x78, 80), (960, 0x78, 80)], 2);
    }

    #[test]
    fn respects_the_limits() {
        let run = |toc, size| (0..9).map(|n| (n * frame_ticks(toc), toc, size)).collect::<Vec<_>>();
        check(&run(MS_20, 80), 3);
        check(&run(MS_10, 80), 6);
        check(&run(MS_5, 80), 6);
        check(&run(MS_20, 400), 2);
        check(&run(MS_20, 1_276), 0);
    }

    proptest! {
        #[test]
        fn merged_frames_can_be_split_again(frames in prop::collection::vec(prop::collection::vec(any::<u8>(), 2..600), 1..4)) {
            let packets: Vec<_> = (0..).step_by(960).zip(&frames).map(|(at, frame)| (at, [&[MS_20][..], &frame[..]].concat())).collect();
            let (count, merged) = merge(&packets);
            prop_assert_eq!(usize::from(merged[1] & 0x3f), count);
            let mut bytes = merged[2..].iter().map(|byte| usize::from(*byte));
            for frame in &frames[..count - 1] {
                let first = bytes.next().unwrap_or(0);
                let second = if first < 252 { 0 } else { bytes.next().unwrap_or(0) };
                prop_assert_eq!(first + 4 * second, frame.len());
            }
            prop_assert_eq!(bytes.map(|byte| byte as u8).collect::<Vec<_>>(), frames[..count].concat());
        }
    }
}
