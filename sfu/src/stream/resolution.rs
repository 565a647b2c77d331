//! Reads a keyframe's resolution, which orders simulcast layers and is compared with a viewer's height limit.

use crate::stream::sps;
use forward::Codec;

/// H.264 NAL unit types: sequence parameter set and aggregation packet (RFC 6184).
const SPS: u8 = 7;
const STAP_A: u8 = 24;

/// Width and height, if this RTP payload contains them.
pub(crate) fn size(codec: Codec, payload: &[u8]) -> Option<(u16, u16)> {
    if codec != Codec::H264 {
        return codec.size(payload);
    }
    let unit = match payload.first()? & 0x1f {
        STAP_A => {
            let length = usize::from(u16::from_be_bytes([*payload.get(1)?, *payload.get(2)?]));
            payload.get(3..3 + length)?
        }
        _ => payload,
    };
    sps::size(unit).filter(|_| unit.first().is_some_and(|first| first & 0x1f == SPS))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_by_codec() {
        // Baseline profile, 640 x 368 cropped by 8 lines.
        let sps = [0x67, 0x42, 0xc0, 0x1e, 0xda, 0x02, 0x80, 0xbf, 0xe5, 0x84, 0x00];
        let size_alone = size(Codec::H264, &sps);
        let mut together = vec![0x78, 0, sps.len() as u8];
        together.extend_from_slice(&sps);
        together.extend_from_slice(&[0, 1, 0x65]);
        assert!(size_alone.is_some(), "{size_alone:?}");
        assert_eq!(size(Codec::H264, &together), size_alone);
        assert_eq!(size(Codec::H264, &[0x65, 1, 2, 3]), None);
        assert_eq!(
            size(Codec::Vp8, &[0x10, 0x10, 2, 0, 0x9d, 1, 0x2a, 0x80, 2, 0x68, 1]),
            Some((640, 360))
        );
    }
}
