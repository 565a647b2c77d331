//! Negotiates a viewer's media and writes the WHEP answer.
//!
//! A viewer may connect before the stream is up, so the answer accepts every codec that both sides support. The payload
//! type is chosen when a track is bound (`NegotiatedMedia::payload_types`). Retransmissions use RTX (RFC 4588) if the
//! viewer offers it, and otherwise the original SSRC.

use crate::MediaError;
use crate::signaling::candidates::Candidates;
use crate::signaling::sdp::{Format, Kind, Offer, PLAYOUT_DELAY_URI, RED_RTPMAP, Section, Setup, TWCC_URI};
use forward::Codec;
use std::fmt::Write as _;

/// The negotiated parameters of one downtrack.
#[derive(Clone, Debug)]
pub(crate) struct NegotiatedMedia {
    pub(crate) video: bool,
    pub(crate) ssrc: u32,
    /// SSRC of the RTX stream.
    pub(crate) rtx_ssrc: u32,
    /// Id of the TWCC header extension, if negotiated.
    pub(crate) twcc_id: Option<u8>,
    /// Id of the playout delay header extension, if negotiated.
    pub(crate) playout_delay_id: Option<u8>,
    /// Payload type of redundant audio (RFC 2198), if negotiated.
    pub(crate) red_payload_type: Option<u8>,
    formats: Vec<Format>,
}

fn parameter<'a>(fmtp: &'a str, name: &str) -> Option<&'a str> {
    fmtp.split(';')
        .filter_map(|p| p.trim().split_once('='))
        .find(|(key, _)| key.eq_ignore_ascii_case(name))
        .map(|p| p.1)
}

/// Scores a viewer's format against a source track. Higher is closer, and `None` is incompatible.
fn match_score(format: &Format, codec: Codec, fmtp: &str) -> Option<u8> {
    if format.codec != codec {
        return None;
    }
    let same = |name, default| {
        parameter(&format.fmtp, name)
            .unwrap_or(default)
            .eq_ignore_ascii_case(parameter(fmtp, name).unwrap_or(default))
    };
    match codec {
        Codec::H264 => {
            let profile = |f: &str| {
                parameter(f, "profile-level-id")
                    .and_then(|p| p.get(..2))
                    .map(str::to_lowercase)
            };
            let score =
                u8::from(profile(&format.fmtp) == profile(fmtp)) + 2 * u8::from(same("packetization-mode", "0"));
            Some(score)
        }
        Codec::Vp9 => same("profile-id", "0").then_some(1),
        Codec::Av1 => same("profile", "0").then_some(1),
        Codec::Vp8 | Codec::Opus => Some(1),
    }
}

impl NegotiatedMedia {
    /// Whether TWCC can be used, which requires both the header extension and RTX.
    pub(crate) fn has_twcc(&self) -> bool {
        self.twcc_id.is_some() && self.formats.iter().any(|format| format.rtx.is_some())
    }

    /// The media and RTX payload types for a source track. `None` if the viewer cannot decode it.
    pub(crate) fn payload_types(&self, codec: Codec, fmtp: &str) -> Option<(u8, Option<u8>)> {
        // Ties go to the format that the viewer listed first.
        let mut best: Option<(u8, &Format)> = None;
        for format in &self.formats {
            if let Some(score) = match_score(format, codec, fmtp)
                && best.is_none_or(|(best_score, _)| score > best_score)
            {
                best = Some((score, format));
            }
        }
        best.map(|(_, format)| (format.payload_type, format.rtx))
    }
}

/// One viewer's SSRCs. They must be distinct, because they share an SRTP key and so each needs its own nonces.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Ssrcs {
    pub(crate) video: u32,
    pub(crate) audio: u32,
    /// RTX stream of the video.
    pub(crate) rtx: u32,
}

impl Ssrcs {
    /// Derives three distinct SSRCs from a random number.
    pub(crate) fn from(random: u32) -> Ssrcs {
        let base = random & !3;
        Ssrcs {
            video: base | 1,
            audio: base | 2,
            rtx: base | 3,
        }
    }
}

/// The local parameters of an answer.
pub(crate) struct LocalParams<'a> {
    pub(crate) ufrag: &'a str,
    pub(crate) password: &'a str,
    pub(crate) fingerprint: &'a str,
    pub(crate) candidates: &'a Candidates,
    pub(crate) ssrcs: Ssrcs,
    /// The live stream's video codec and format parameters, if any. The offer must support them.
    pub(crate) required_codec: Option<(Codec, String)>,
}

fn write_formats(out: &mut String, media: &NegotiatedMedia) {
    for Format {
        payload_type,
        rtpmap,
        fmtp,
        rtx,
        ..
    } in &media.formats
    {
        let _ = write!(out, "a=rtpmap:{payload_type} {rtpmap}\r\n");
        if media.video {
            for feedback in ["nack", "nack pli", "ccm fir"] {
                let _ = write!(out, "a=rtcp-fb:{payload_type} {feedback}\r\n");
            }
            if media.twcc_id.is_some() {
                let _ = write!(out, "a=rtcp-fb:{payload_type} transport-cc\r\n");
            }
        }
        if !fmtp.is_empty() {
            let _ = write!(out, "a=fmtp:{payload_type} {fmtp}\r\n");
        }
        if let Some(rtx) = rtx {
            let _ = write!(out, "a=rtpmap:{rtx} rtx/90000\r\na=fmtp:{rtx} apt={payload_type}\r\n");
        }
    }
    if let (Some(red), Some(format)) = (media.red_payload_type, media.formats.first()) {
        let opus = format.payload_type;
        let _ = write!(out, "a=rtpmap:{red} {RED_RTPMAP}\r\na=fmtp:{red} {opus}/{opus}\r\n");
    }
}

fn write_section(
    out: &mut String,
    section: &Section,
    media: Option<&NegotiatedMedia>,
    local: &LocalParams<'_>,
    setup: &str,
) {
    let Section {
        name,
        protocol,
        listed,
        mid,
        ..
    } = section;
    let Some(media) = media else {
        let _ = write!(
            out,
            "m={name} 0 {protocol} {listed}\r\nc=IN IP4 0.0.0.0\r\na=mid:{mid}\r\na=inactive\r\n"
        );
        return;
    };
    let address = local.candidates.default_address();
    let family = if address.is_ipv4() { "IP4" } else { "IP6" };
    let types = media
        .formats
        .iter()
        .flat_map(|f| [Some(f.payload_type), f.rtx])
        .flatten()
        .chain(media.red_payload_type);
    let types: Vec<String> = types.map(|payload_type| payload_type.to_string()).collect();
    let _ = write!(out, "m={name} {} {protocol} {}\r\n", address.port(), types.join(" "));
    let _ = write!(
        out,
        "c=IN {family} {}\r\na=mid:{mid}\r\na=sendonly\r\na=rtcp-mux\r\n",
        address.ip()
    );
    let _ = write!(out, "a=ice-ufrag:{}\r\na=ice-pwd:{}\r\n", local.ufrag, local.password);
    let _ = write!(
        out,
        "a=fingerprint:sha-256 {}\r\na=setup:{setup}\r\n",
        local.fingerprint
    );
    if let Some(id) = media.twcc_id {
        let _ = write!(out, "a=extmap:{id} {TWCC_URI}\r\n");
    }
    if let Some(id) = media.playout_delay_id {
        let _ = write!(out, "a=extmap:{id} {PLAYOUT_DELAY_URI}\r\n");
    }
    write_formats(out, media);
    let has_rtx = media.formats.iter().any(|format| format.rtx.is_some());
    if has_rtx {
        let _ = write!(out, "a=ssrc-group:FID {} {}\r\n", media.ssrc, media.rtx_ssrc);
    }
    let _ = write!(out, "a=msid:rushroom {name}\r\n");
    for ssrc in [Some(media.ssrc), has_rtx.then_some(media.rtx_ssrc)]
        .into_iter()
        .flatten()
    {
        let _ = write!(
            out,
            "a=ssrc:{ssrc} cname:rushroom\r\na=ssrc:{ssrc} msid:rushroom {name}\r\n"
        );
    }
    let _ = write!(out, "{}a=end-of-candidates\r\n", local.candidates.lines());
}

/// Returns the SDP answer and the negotiated media. At most one audio and one video section are accepted; the others
/// are rejected with port 0.
pub(crate) fn answer(
    offer: &Offer,
    local: &LocalParams<'_>,
    client: bool,
) -> Result<(String, Vec<NegotiatedMedia>), MediaError> {
    let mut accepted: Vec<Option<NegotiatedMedia>> = Vec::new();
    for section in &offer.sections {
        let video = section.kind == Kind::Video;
        let taken = accepted
            .iter()
            .flatten()
            .any(|media: &NegotiatedMedia| media.video == video);
        let usable = section.receives && !section.formats.is_empty() && section.kind != Kind::Other && !taken;
        let ssrcs = local.ssrcs;
        let mut formats = section.formats.clone();
        if !video {
            // Audio has no RTX, because a retransmission would arrive too late.
            formats.iter_mut().for_each(|format| format.rtx = None);
        }
        accepted.push(
            usable.then_some(NegotiatedMedia {
                video,
                ssrc: if video { ssrcs.video } else { ssrcs.audio },
                rtx_ssrc: ssrcs.rtx,
                // Audio's bitrate is negligible, so TWCC covers only video.
                twcc_id: section.twcc_id.filter(|_| video),
                playout_delay_id: section
                    .playout_delay_id
                    .filter(|id| video && section.twcc_id != Some(*id)),
                red_payload_type: section.red_payload_type(),
                formats,
            }),
        );
    }
    if accepted.iter().all(Option::is_none) {
        return Err(MediaError::NoCodec(
            "the offer has no receiving audio or video section with a supported codec",
        ));
    }
    if let Some((codec, fmtp)) = &local.required_codec
        && accepted.iter().flatten().any(|media| media.video)
        && !accepted
            .iter()
            .flatten()
            .any(|media| media.payload_types(*codec, fmtp).is_some())
    {
        return Err(MediaError::NoCodec(
            "the offer does not include this stream's video codec",
        ));
    }
    let setup = if client { "active" } else { "passive" };
    let mids: Vec<&str> = offer
        .sections
        .iter()
        .zip(&accepted)
        .filter(|(_, media)| media.is_some())
        .map(|(s, _)| s.mid.as_str())
        .collect();
    let mut out = String::from("v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\n");
    let _ = write!(
        out,
        "a=group:BUNDLE {}\r\na=ice-lite\r\na=msid-semantic: WMS rushroom\r\n",
        mids.join(" ")
    );
    for (section, media) in offer.sections.iter().zip(&accepted) {
        write_section(&mut out, section, media.as_ref(), local, setup);
    }
    Ok((out, accepted.into_iter().flatten().collect()))
}

/// Whether this side is the DTLS client. It is unless the peer insists, as starting at the first ICE check saves a
/// round trip.
pub(crate) fn is_client(setup: Setup) -> bool {
    setup != Setup::Active
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::{offer, offer_with_loss_protection};

    static CANDIDATES: std::sync::LazyLock<Candidates> = std::sync::LazyLock::new(|| Candidates {
        udp: vec!["127.0.0.1:4000".parse().unwrap()],
        tcp: vec!["127.0.0.1:4001".parse().unwrap()],
    });

    fn local(required_codec: Option<(Codec, String)>) -> LocalParams<'static> {
        LocalParams {
            ufrag: "ours",
            password: "9876543210987654321098",
            fingerprint: "AA:BB",
            candidates: &CANDIDATES,
            ssrcs: Ssrcs::from(8),
            required_codec,
        }
    }

    #[test]
    fn both_media_are_answered_in_the_offers_order() {
        let offer = Offer::parse(&offer(), 65_536).unwrap();
        let (sdp, accepted) = answer(&offer, &local(None), true).unwrap();
        let media: Vec<&str> = sdp.lines().filter(|l| l.starts_with("m=")).collect();
        assert_eq!(
            media,
            [
                "m=audio 4000 UDP/TLS/RTP/SAVPF 111",
                "m=video 4000 UDP/TLS/RTP/SAVPF 96 97 102"
            ]
        );
        assert!(sdp.contains("a=group:BUNDLE 0 1\r\n") && sdp.contains("a=setup:active\r\n"));
        assert_eq!(
            accepted.iter().map(|l| (l.video, l.ssrc)).collect::<Vec<_>>(),
            [(false, 10), (true, 9)]
        );
        let rtx = "a=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\n";
        assert!(sdp.contains(&format!("a=extmap:3 {TWCC_URI}\r\n")) && sdp.contains("a=rtcp-fb:96 transport-cc\r\n"));
        assert_eq!(
            accepted.iter().map(NegotiatedMedia::has_twcc).collect::<Vec<_>>(),
            [false, true]
        );
        assert!(sdp.contains(rtx) && sdp.contains("a=ssrc-group:FID 9 11\r\n") && sdp.contains("a=ssrc:11 cname:"));
    }

    #[test]
    fn red_and_playout_delay_are_answered_only_if_usable() {
        let answer_to = |text: &str| {
            answer(&Offer::parse(text, 65_536).unwrap(), &local(None), true)
                .unwrap()
                .0
        };
        let offered = offer_with_loss_protection();
        let sdp = answer_to(&offered);
        assert!(sdp.contains("m=audio 4000 UDP/TLS/RTP/SAVPF 111 63\r\n"));
        assert!(sdp.contains("a=rtpmap:63 red/48000/2\r\na=fmtp:63 111/111\r\n"));
        assert!(sdp.contains(&format!("a=extmap:5 {PLAYOUT_DELAY_URI}\r\n")));
        for unusable in [
            offered.replace("111/111", "111/0").replace("extmap:5", "extmap:15"),
            offered.replace("111 63 0", "111 0").replace("extmap:5", "extmap:3"),
        ] {
            assert_eq!(answer_to(&unusable), answer_to(&offer()));
        }
    }

    #[test]
    fn payload_types_come_from_the_viewers_offer() {
        let offer = Offer::parse(&offer(), 65_536).unwrap();
        let (_, accepted) = answer(&offer, &local(None), true).unwrap();
        let table = [
            (Codec::Vp8, "", Some((96, Some(97)))),
            (
                Codec::H264,
                "packetization-mode=1;profile-level-id=42e01f",
                Some((102, None)),
            ),
            (Codec::Vp9, "", None),
            (Codec::Opus, "", None),
        ];
        for (codec, fmtp, expect) in table {
            assert_eq!(accepted[1].payload_types(codec, fmtp), expect, "{codec:?}");
        }
    }

    #[test]
    fn offers_that_cannot_receive_the_stream_are_rejected() {
        let sends = offer().replace("recvonly", "sendonly");
        let vp8_only = offer().replace("H264", "X264");
        for (text, required_codec) in [(sends, None), (vp8_only, Some((Codec::H264, String::new())))] {
            let offer = Offer::parse(&text, 65_536).unwrap();
            assert!(matches!(
                answer(&offer, &local(required_codec), true),
                Err(MediaError::NoCodec(_))
            ));
        }
    }

    #[test]
    fn data_channel_section_is_rejected_with_port_zero() {
        let text = offer() + "m=application 9 UDP/DTLS/SCTP webrtc-datachannel\r\na=mid:2\r\n";
        let (sdp, accepted) = answer(&Offer::parse(&text, 65_536).unwrap(), &local(None), false).unwrap();
        assert_eq!(accepted.len(), 2);
        assert!(sdp.contains("m=application 0 UDP/DTLS/SCTP webrtc-datachannel\r\n") && sdp.contains("BUNDLE 0 1\r\n"));
    }
}
