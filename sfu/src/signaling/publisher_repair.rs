//! Negotiates a publisher's repair formats: RTX for video (RFC 4588) and RED for audio (RFC 2198).
//!
//! The peer connection is not told about RTX. It cannot associate a repair stream with a simulcast layer, and it merges
//! similar video formats, which would leave an `apt` that names no format of the answer.

use crate::signaling::publisher_answer::starts_accepted_section;
use crate::signaling::sdp::{Format, TWCC_URI};
use forward::Codec;
use rtc::rtp_transceiver::rtp_sender::{RTCRtpCodec, RTCRtpCodecParameters};
use rtc::sdp::extmap::{SDES_MID_URI, SDES_REPAIR_RTP_STREAM_ID_URI, SDES_RTP_STREAM_ID_URI};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The payload types of RED and of the Opus within it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RedFormat {
    pub(crate) red: u8,
    pub(crate) opus: u8,
}

impl RedFormat {
    /// The codec to register with the peer connection, which drops a stream that starts with an unknown payload type.
    pub(crate) fn parameters(self) -> RTCRtpCodecParameters {
        RTCRtpCodecParameters {
            rtp_codec: RTCRtpCodec {
                mime_type: "audio/red".into(),
                clock_rate: Codec::Opus.clock_rate(),
                channels: 2,
                sdp_fmtp_line: format!("{0}/{0}", self.opus),
                rtcp_feedback: Vec::new(),
            },
            payload_type: self.red,
        }
    }
}

/// What an offer says about repair. With BUNDLE, a payload type or an extension id means the same in every section.
#[derive(Clone, Debug)]
pub(crate) struct RepairOffer {
    /// The original payload type for each RTX payload type.
    pub(crate) rtx_types: BTreeMap<u8, u8>,
    /// The original SSRC for each declared RTX SSRC.
    pub(crate) rtx_ssrcs: BTreeMap<u32, u32>,
    pub(crate) red: Option<RedFormat>,
    pub(crate) mid_id: Option<u8>,
    pub(crate) rid_id: Option<u8>,
    pub(crate) repaired_rid_id: Option<u8>,
    pub(crate) twcc_id: Option<u8>,
}

/// The first two words after `prefix`, for each line that has them.
fn word_pairs<'a>(offer: &'a str, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    offer.lines().filter_map(move |line| {
        let mut words = line.strip_prefix(prefix)?.split_ascii_whitespace();
        Some((words.next()?, words.next()?))
    })
}

fn extension_id(offer: &str, uri: &str) -> Option<u8> {
    let (id, _) = word_pairs(offer, "a=extmap:").find(|(_, name)| *name == uri)?;
    id.split('/').next()?.parse().ok()
}

fn red_format(offer: &str, formats: &[Format]) -> Option<RedFormat> {
    let (red, _) = word_pairs(offer, "a=rtpmap:").find(|(_, map)| map.to_ascii_lowercase().starts_with("red/48000"))?;
    Some(RedFormat {
        red: red.parse().ok()?,
        opus: formats.iter().find(|format| format.codec == Codec::Opus)?.payload_type,
    })
}

impl RepairOffer {
    /// `formats` are the offer's supported formats. Malformed attributes are ignored.
    pub(crate) fn parse(offer: &str, formats: &[Format]) -> RepairOffer {
        let is_free = |number: u8| formats.iter().all(|format| format.payload_type != number);
        let video = formats.iter().filter(|format| format.codec.is_video());
        RepairOffer {
            rtx_types: video
                .filter_map(|format| Some((format.rtx.filter(|rtx| is_free(*rtx))?, format.payload_type)))
                .collect(),
            rtx_ssrcs: word_pairs(offer, "a=ssrc-group:FID ")
                .filter_map(|(original, rtx)| Some((rtx.parse().ok()?, original.parse().ok()?)))
                .collect(),
            red: red_format(offer, formats).filter(|format| is_free(format.red)),
            mid_id: extension_id(offer, SDES_MID_URI),
            rid_id: extension_id(offer, SDES_RTP_STREAM_ID_URI),
            repaired_rid_id: extension_id(offer, SDES_REPAIR_RTP_STREAM_ID_URI),
            twcc_id: extension_id(offer, TWCC_URI),
        }
    }

    /// Adds the offered RTX format for each video format of `answer`.
    pub(crate) fn with_rtx(&self, answer: &str) -> String {
        let lines: Vec<&str> = answer.lines().collect();
        let mut out = String::with_capacity(answer.len());
        for section in lines.chunk_by(|_, next| !next.starts_with("m=")) {
            let head = section[0];
            let is_video = head.starts_with("m=video ") && starts_accepted_section(head);
            let mut attributes = String::new();
            out += head;
            for (rtx, original) in &self.rtx_types {
                if is_video
                    && head
                        .split(' ')
                        .skip(3)
                        .any(|listed| listed.parse::<u8>() == Ok(*original))
                {
                    let _ = write!(out, " {rtx}");
                    let _ = write!(
                        attributes,
                        "a=rtpmap:{rtx} rtx/90000\r\na=fmtp:{rtx} apt={original}\r\n"
                    );
                }
            }
            out += "\r\n";
            out.extend(section[1..].iter().flat_map(|line| [*line, "\r\n"]));
            out += &attributes;
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rtx_is_answered_only_for_accepted_formats() {
        let mut repair = RepairOffer::parse("", &[]);
        repair.rtx_types = [(97, 96), (99, 98)].into();
        assert_eq!(
            repair.with_rtx("v=0\r\nm=video 9 RTP/SAVPF 96\r\na=mid:0\r\nm=video 0 RTP/SAVPF 98\r\n"),
            "v=0\r\nm=video 9 RTP/SAVPF 96 97\r\na=mid:0\r\na=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\n\
             m=video 0 RTP/SAVPF 98\r\n"
        );
    }

    #[test]
    fn red_without_opus_and_malformed_groups_are_ignored() {
        let offer = "a=rtpmap:63 red/48000/2\na=ssrc-group:FID 1 2\na=ssrc-group:FID 3\na=ssrc-group:FID 4 x";
        let repair = RepairOffer::parse(offer, &[]);
        assert_eq!(repair.red, None);
        assert_eq!(repair.rtx_ssrcs, BTreeMap::from([(2, 1)]));
    }
}
