//! Validates a WHIP offer and selects its media sections and codecs.
//!
//! Packets are forwarded unmodified, so the publisher's payload types and format parameters are accepted as offered.
//! Any codec profile is allowed (OBS and hardware encoders use many), since only the viewers decode. Error messages are
//! written for the person who configures the encoder.

use crate::MediaError;
use crate::signaling::sdp::{Format, Kind, Offer, Section};
use forward::Codec;
use rtc::rtp_transceiver::rtp_sender::{RTCPFeedback, RTCRtpCodec, RTCRtpCodecParameters, RtpCodecKind};
use webrtc::peer_connection::MediaEngine;

/// Maximum media sections per publisher.
pub(crate) const TRACKS_MAX: u8 = 4;

fn parameters(format: &Format) -> RTCRtpCodecParameters {
    let codec = format.codec;
    let feedback = |typ: &str, parameter: &str| RTCPFeedback {
        typ: typ.into(),
        parameter: parameter.into(),
    };
    let (kind, channels, rtcp_feedback) = if codec.is_video() {
        let video_feedback = vec![feedback("nack", ""), feedback("nack", "pli"), feedback("ccm", "fir")];
        ("video", 0, video_feedback)
    } else {
        ("audio", 2, Vec::new())
    };
    RTCRtpCodecParameters {
        rtp_codec: RTCRtpCodec {
            mime_type: format!("{kind}/{}", codec.name()),
            clock_rate: codec.clock_rate(),
            channels,
            sdp_fmtp_line: format.fmtp.clone(),
            rtcp_feedback,
        },
        payload_type: format.payload_type,
    }
}

/// A media engine with exactly the offered formats registered.
pub(crate) fn engine(formats: &[Format]) -> Result<MediaEngine, rtc::shared::error::Error> {
    let mut engine = MediaEngine::default();
    for format in formats {
        engine.register_codec(parameters(format), kind_of(format.codec))?;
    }
    Ok(engine)
}

fn kind_of(codec: Codec) -> RtpCodecKind {
    if codec.is_video() {
        RtpCodecKind::Video
    } else {
        RtpCodecKind::Audio
    }
}

/// The offer's supported formats, deduplicated by payload type.
pub(crate) fn formats(offer: &Offer) -> Vec<Format> {
    let mut all: Vec<Format> = Vec::new();
    for format in offer.sections.iter().flat_map(|section| &section.formats) {
        if all.iter().all(|existing| existing.payload_type != format.payload_type) {
            all.push(format.clone());
        }
    }
    all
}

fn check(section: &Section) -> Result<(), MediaError> {
    if !matches!(
        section.protocol.as_str(),
        "UDP/TLS/RTP/SAVPF" | "UDP/TLS/RTP/SAVP" | "RTP/SAVPF"
    ) {
        return Err(MediaError::BadSdp(
            "media sections must use RTP over DTLS (UDP/TLS/RTP/SAVPF)",
        ));
    }
    if section.kind == Kind::Video && section.formats.is_empty() {
        return Err(MediaError::NoCodec("send video as VP8, H264, VP9 or AV1"));
    }
    Ok(())
}

/// Whether the offer sends audio, but not as Opus. The answer rejects only those sections.
pub(crate) fn has_unsupported_audio(offer: &Offer) -> bool {
    let mut audio = offer.sections.iter().filter(|s| s.kind == Kind::Audio && s.sends);
    audio.clone().next().is_some() && audio.all(|section| section.formats.is_empty())
}

/// The media kind of each usable section, or an error that says why the offer cannot be forwarded.
pub(crate) fn kinds(offer: &Offer) -> Result<Vec<RtpCodecKind>, MediaError> {
    let media = |section: &&Section| section.kind != Kind::Other;
    let mut sends = offer.sections.iter().filter(media).filter(|s| s.sends).peekable();
    if sends.peek().is_none() {
        return Err(MediaError::NoCodec(
            "the offer sends nothing: it must be sendonly or sendrecv",
        ));
    }
    sends.clone().try_for_each(check)?;
    if sends.all(|section| section.formats.is_empty()) {
        return Err(MediaError::NoCodec("send audio as opus"));
    }
    let kind = |section: &Section| match section.kind {
        Kind::Video => Some(RtpCodecKind::Video),
        Kind::Audio => Some(RtpCodecKind::Audio),
        Kind::Other => None,
    };
    Ok(offer
        .sections
        .iter()
        .filter(|section| !section.formats.is_empty())
        .filter_map(kind)
        .take(usize::from(TRACKS_MAX))
        .collect())
}

/// Removes the lines that declare tracks, for the offer of an ICE restart. The peer connection would create the tracks
/// again and forget their SSRCs, which it cannot relearn: a browser sends a layer's RID only in its first packets.
pub(crate) fn without_tracks(offer: &str) -> String {
    let lines = offer.split_inclusive('\n');
    lines
        .filter(|line| !line.starts_with("a=ssrc") && !line.starts_with("a=msid:"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Media, Options, TonicControl};
    use std::sync::Arc;
    use tokio::sync::{mpsc, watch};

    /// An offer in the style of OBS (libdatachannel): credentials in every section, an `LS` group beside BUNDLE,
    /// and one codec per kind. It also has a candidate, which OBS gathers only after the answer.
    fn obs(video: &str) -> String {
        let fingerprint = ["3C"; 32].join(":");
        let ice = "a=setup:actpass\r\na=ice-ufrag:oBsU\r\na=ice-pwd:0123456789abcdefABCDEF\r\na=rtcp-mux\r\n";
        format!(
            "v=0\r\no=rtc 2764529 0 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1\r\na=group:LS 0 1\r\n\
             a=msid-semantic:WMS *\r\na=setup:actpass\r\na=ice-ufrag:oBsU\r\na=ice-pwd:0123456789abcdefABCDEF\r\n\
             a=ice-options:ice2,trickle\r\na=fingerprint:sha-256 {fingerprint}\r\n\
             m=audio 53211 UDP/TLS/RTP/SAVPF 111\r\nc=IN IP4 192.0.2.7\r\na=mid:0\r\na=sendonly\r\n\
             a=ssrc:1111 cname:obs\r\na=ssrc:1111 msid:obs-stream obs-audio\r\na=msid:obs-stream obs-audio\r\n{ice}\
             a=rtpmap:111 opus/48000/2\r\n\
             a=fmtp:111 minptime=10;maxaveragebitrate=96000;stereo=1;sprop-stereo=1;useinbandfec=1\r\n\
             a=candidate:1 1 UDP 2122317823 192.0.2.7 53211 typ host\r\na=end-of-candidates\r\n\
             m=video 53211 UDP/TLS/RTP/SAVPF 96\r\nc=IN IP4 192.0.2.7\r\na=mid:1\r\na=sendonly\r\n\
             a=ssrc:2222 cname:obs\r\na=ssrc:2222 msid:obs-stream obs-video\r\na=msid:obs-stream obs-video\r\n{ice}\
             {video}"
        )
    }

    const OBS_H264: &str = "a=rtpmap:96 H264/90000\r\na=rtcp-fb:96 nack\r\na=rtcp-fb:96 nack pli\r\na=rtcp-fb:96 goog-remb\r\n\
         a=fmtp:96 profile-level-id=42e01f;packetization-mode=1;level-asymmetry-allowed=1\r\n";

    #[track_caller]
    fn assert_accepted(name: &str, text: &str, expect: &[(u8, Codec)]) {
        let offer = Offer::parse(text, 65_536).unwrap();
        assert_eq!(kinds(&offer).unwrap().len(), offer.sections.len(), "{name}");
        let types: Vec<_> = formats(&offer).iter().map(|f| (f.payload_type, f.codec)).collect();
        assert_eq!(types, expect, "{name}");
        assert!(engine(&formats(&offer)).is_ok(), "{name}");
    }

    #[test]
    fn common_encoder_offers_are_accepted() {
        let opus = (111, Codec::Opus);
        assert_accepted("OBS", &obs(OBS_H264), &[opus, (96, Codec::H264)]);
        let offer = obs(OBS_H264);
        let ungathered: String = offer
            .split_inclusive('\n')
            .filter(|line| !line.contains("candidate"))
            .collect();
        assert_accepted("OBS, no candidates", &ungathered, &[opus, (96, Codec::H264)]);
        let high = OBS_H264.replace("42e01f", "640c2a");
        assert_accepted("OBS, high profile", &obs(&high), &[opus, (96, Codec::H264)]);
        assert_accepted("OBS, AV1", &obs("a=rtpmap:96 AV1/90000\r\n"), &[opus, (96, Codec::Av1)]);
        let with_rtx =
            obs(OBS_H264).replace("SAVPF 96", "SAVPF 96 97") + "a=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\n";
        assert_accepted("with RTX", &with_rtx, &[opus, (96, Codec::H264)]);
        let alone = obs(OBS_H264);
        let (head, video) = alone.split_once("m=audio").unwrap();
        let video = video.split_once("m=video").unwrap().1;
        let alone = head.replace("BUNDLE 0 1", "BUNDLE 1") + "m=video" + video;
        assert_accepted("video only", &alone, &[(96, Codec::H264)]);
    }

    #[track_caller]
    fn assert_rejected(name: &str, text: &str, code: &str, reason: &str) {
        let error = Offer::parse(text, 65_536)
            .and_then(|offer| kinds(&offer))
            .expect_err(name);
        assert_eq!(error.code(), code, "{name}");
        assert!(error.to_string().contains(reason), "{name}: {error}");
    }

    #[test]
    fn unsupported_offers_are_rejected_with_a_reason() {
        let good = obs(OBS_H264);
        let aac = good.replace("opus/48000/2", "MPEG4-GENERIC/48000/2");
        let table = [
            (
                "a viewer's offer",
                good.replace("sendonly", "recvonly"),
                "sends nothing",
            ),
            ("HEVC", good.replace("H264", "H265"), "VP8, H264, VP9 or AV1"),
            (
                "AAC without video",
                aac.replace("a=mid:1\r\na=sendonly", "a=mid:1\r\na=inactive"),
                "opus",
            ),
            ("plain RTP", good.replace("UDP/TLS/RTP/SAVPF", "RTP/AVP"), "DTLS"),
            ("not bundled", good.replace("a=group:BUNDLE 0 1\r\n", ""), "bundled"),
            ("no mid", good.replace("a=mid:1\r\n", ""), "a=mid"),
            ("no ICE", good.replace("a=ice-ufrag:oBsU\r\n", ""), "a=ice-ufrag"),
            ("SHA-1", good.replace("sha-256", "sha-1"), "SHA-256"),
        ];
        for (name, text, reason) in &table {
            assert_rejected(name, text, "bad_request", reason);
        }
    }

    /// Asserts that `part` has a line starting with each of the `expect` prefixes.
    #[track_caller]
    fn assert_lines(name: &str, part: &str, expect: &[&str]) {
        for start in expect {
            assert!(
                part.lines().any(|line| line.starts_with(start)),
                "{name}: no {start} in {part}"
            );
        }
    }

    #[tokio::test]
    async fn obs_gets_an_answer_that_it_can_use() {
        let (peers, events) = (watch::channel(Vec::new()).1, mpsc::channel(8).0);
        let control = Arc::new(TonicControl::plain());
        let media = Media::start(Options::default(), peers, events, control).await.unwrap();
        let answer = media.publish("lamp", &obs(OBS_H264)).await.unwrap().sdp;
        let (all, rest) = answer.split_once("m=audio ").unwrap();
        let (audio, video) = rest.split_once("m=video ").unwrap();
        assert_lines("both", all, &["a=group:BUNDLE 0 1"]);
        assert_lines("audio", audio, &["a=mid:0", "a=recvonly", "a=rtpmap:111 opus/48000/2"]);
        assert_lines("video", video, &["a=mid:1", "a=recvonly", "a=rtpmap:96 H264/90000"]);
        let parameters = video.lines().find(|line| line.starts_with("a=fmtp:96 ")).unwrap();
        assert!(parameters.contains("packetization-mode=1"), "{parameters}");
        // OBS does not trickle, so the answer needs candidates. It must also pick a DTLS role: `actpass` is only valid
        // in offers.
        let ice = ["a=ice-ufrag:", "a=ice-pwd:", "a=fingerprint:sha-256 ", "a=candidate:"];
        assert_lines("ICE and DTLS", &answer, &ice);
        let mut setups = answer.lines().filter_map(|line| line.strip_prefix("a=setup:"));
        assert!(setups.clone().count() > 0 && setups.all(|setup| ["active", "passive"].contains(&setup)));
        media.shutdown().await;
    }

    #[tokio::test]
    async fn unsupported_audio_is_rejected_alone() {
        let (peers, events) = (watch::channel(Vec::new()).1, mpsc::channel(8).0);
        let control = Arc::new(TonicControl::plain());
        let media = Media::start(Options::default(), peers, events, control).await.unwrap();
        for (payload_type, codec) in [("0", "PCMU/8000"), ("8", "PCMA/8000"), ("97", "MPEG4-GENERIC/48000/2")] {
            let offer = obs(OBS_H264)
                .replace("opus/48000/2", codec)
                .replace("192.0.2.7", "127.0.0.1");
            let offer = offer.replace("SAVPF 111", &format!("SAVPF {payload_type}"));
            let offer = offer.replace(":111 ", &format!(":{payload_type} "));
            let offer: String = offer
                .split_inclusive('\n')
                .filter(|line| !line.contains("candidate"))
                .collect();
            let answer = media.publish("lamp", &offer).await.unwrap();
            let (audio, video) = answer.sdp.split_once("m=video ").unwrap();
            assert_lines(codec, audio, &["m=audio 0 ", "a=mid:0", "a=group:BUNDLE 1"]);
            assert_lines(codec, video, &["a=recvonly", "a=ice-ufrag:", "a=candidate:"]);
            assert!(!audio.contains("candidate"), "{audio}");
            let restart = "a=ice-ufrag:next\r\na=ice-pwd:0123456789abcdef012345";
            let fragment = media.patch(&answer.session, restart).await.unwrap().unwrap();
            assert_lines(codec, &fragment, &["m=video ", "a=mid:1", "a=candidate:"]);
        }
        media.shutdown().await;
    }
}
