//! AAC-LC frames at 48 kHz in stereo, and their ADTS framing (ISO/IEC 14496-3, section 1.A.2).

/// Samples per channel in one frame.
pub(super) const FRAME_SAMPLES: u64 = super::AAC_FRAME_TICKS as u64;
/// A frame that decodes to silence.
pub(crate) const SILENT_FRAME: [u8; 6] = [0x21, 0x10, 0x04, 0x60, 0x8c, 0x1c];
/// Size of a header without a checksum.
pub(super) const HEADER_BYTES: usize = 7;
/// The standard allows 6,144 bits per channel.
const FRAME_BYTES_MAX: usize = 1_536;

/// Size of the frame that follows `header`. `None` unless it announces exactly one frame in the expected format.
pub(super) fn frame_bytes(header: [u8; HEADER_BYTES]) -> Option<usize> {
    // The sync word, MPEG-4 without a checksum, AAC-LC at 48 kHz, and two channels.
    let [0xff, 0xf1, 0x4c, high @ 0x80..=0x83, middle, low, last] = header else {
        return None;
    };
    let total = (usize::from(high & 0x03) << 11) | (usize::from(middle) << 3) | usize::from(low >> 5);
    let bytes = total.checked_sub(HEADER_BYTES)?;
    let extra_frames = last & 0x03;
    (extra_frames == 0 && (1..=FRAME_BYTES_MAX).contains(&bytes)).then_some(bytes)
}
