//! Opus packets (RFC 6716) and their Ogg encapsulation (RFC 7845, RFC 3533). Nothing is decoded.

use crc::{Algorithm, CRC_32_CKSUM, Crc};

/// A packet holds at most 120 ms.
const PACKET_SAMPLES_MAX: u64 = 5_760;
/// Larger than any RTP payload, and small enough for one Ogg page.
const PACKET_BYTES_MAX: usize = 4_096;
/// The CRC of POSIX `cksum` without its final inversion.
static OGG_CRC: Crc<u32> = Crc::<u32>::new(&Algorithm {
    xorout: 0,
    ..CRC_32_CKSUM
});

/// A packet for the encoder.
#[derive(Debug)]
pub(super) struct OpusPacket {
    /// Number of samples before it.
    pub(super) position: u64,
    pub(super) samples: u64,
    pub(super) data: Vec<u8>,
}

/// A packet's duration at 48 kHz (RFC 6716, section 3.1). `None` if the duration is invalid or the packet too large.
pub(crate) fn packet_samples(packet: &[u8]) -> Option<u64> {
    let toc = *packet.first()?;
    let config = usize::from(toc >> 3);
    let frame_samples: u64 = match config {
        0..12 => [480, 960, 1_920, 2_880][config % 4],
        12..16 => [480, 960][config % 2],
        _ => [120, 240, 480, 960][config % 4],
    };
    let frames = match toc & 0x03 {
        0 => 1,
        1 | 2 => 2,
        _ => u64::from(*packet.get(1)? & 0x3f),
    };
    let samples = frames * frame_samples;
    ((1..=PACKET_SAMPLES_MAX).contains(&samples) && packet.len() <= PACKET_BYTES_MAX).then_some(samples)
}

/// The longest silent packet that fits into `samples_max`, and its duration: a CELT frame of 20, 10, 5 or 2.5 ms.
pub(super) fn longest_silence(samples_max: u64) -> Option<([u8; 3], u64)> {
    let durations = [(0xf8, 960), (0xf0, 480), (0xe8, 240), (0xe0, 120)];
    let (toc, samples) = durations.into_iter().find(|(_, samples)| *samples <= samples_max)?;
    Some(([toc, 0xff, 0xfe], samples))
}

/// Writes an Ogg Opus stream. Each packet gets its own page, because a demuxer reads only whole pages.
#[derive(Debug, Default)]
pub(super) struct OggWriter {
    pages: u32,
    granule_position: u64,
}

impl OggWriter {
    /// The pages that start the stream. The decoder discards the first `pre_skip` samples.
    pub(super) fn headers(&mut self, pre_skip: u16) -> Vec<u8> {
        // Version 1 and two channels, to which mono packets decode too. It ends with no gain and no channel mapping.
        let mut identification = b"OpusHead\x01\x02".to_vec();
        identification.extend(pre_skip.to_le_bytes());
        identification.extend(48_000_u32.to_le_bytes());
        identification.extend([0; 3]);
        [self.page(&identification, 0), self.page(b"OpusTags\0\0\0\0\0\0\0\0", 0)].concat()
    }

    /// The page for a packet that lasts `samples`.
    pub(super) fn page(&mut self, packet: &[u8], samples: u64) -> Vec<u8> {
        self.granule_position += samples;
        let mut page = b"OggS\0".to_vec();
        let beginning_of_stream = if self.pages == 0 { 0x02 } else { 0 };
        page.push(beginning_of_stream);
        page.extend(self.granule_position.to_le_bytes());
        let serial_number = 1_u32;
        page.extend(serial_number.to_le_bytes());
        page.extend(self.pages.to_le_bytes());
        let checksum_at = page.len();
        page.extend([0; 4]);
        let full_segments = packet.len() / 255;
        page.push(full_segments as u8 + 1);
        page.extend(std::iter::repeat_n(255, full_segments));
        page.push((packet.len() % 255) as u8);
        page.extend_from_slice(packet);
        let checksum = OGG_CRC.checksum(&page);
        page[checksum_at..checksum_at + 4].copy_from_slice(&checksum.to_le_bytes());
        self.pages = self.pages.wrapping_add(1);
        page
    }
}
