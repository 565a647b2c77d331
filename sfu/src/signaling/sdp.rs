//! Parses the parts of an SDP offer that WHIP and WHEP need, with a limit on every size and count.
//!
//! Both protocols validate offers here. WHIP then passes the text to the `webrtc` crate, and WHEP builds its answer
//! from the parsed values (`subscriber_answer`). Unknown attributes are ignored, and missing required ones are errors.

use crate::MediaError;
use forward::Codec;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum media sections per offer.
const MEDIA_MAX: usize = 32;
/// Maximum payload types per section.
const FORMATS_MAX: usize = 128;

/// The media type of a section.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    Video,
    Audio,
    /// Any other type. The answer rejects it.
    Other,
}

/// The offerer's DTLS role (`a=setup`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Setup {
    /// The answerer chooses.
    ActPass,
    /// The peer is the DTLS client.
    Active,
    /// The peer is the DTLS server.
    Passive,
}

/// An offered payload type with a supported codec.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Format {
    pub(crate) payload_type: u8,
    pub(crate) codec: Codec,
    /// Format parameters, verbatim.
    pub(crate) fmtp: String,
    /// The `a=rtpmap` value, verbatim, such as `opus/48000/2`.
    pub(crate) rtpmap: String,
    /// The associated RTX payload type (RFC 4588), if offered.
    pub(crate) rtx: Option<u8>,
}

/// One media section.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Section {
    pub(crate) kind: Kind,
    /// `video`, `audio` or `application`.
    pub(crate) name: String,
    /// For example `UDP/TLS/RTP/SAVPF`.
    pub(crate) protocol: String,
    /// The `m=` line's format list, which the answer repeats if it rejects the section.
    pub(crate) listed: String,
    pub(crate) mid: String,
    /// Whether the peer offers to receive.
    pub(crate) receives: bool,
    /// Whether the peer offers to send.
    pub(crate) sends: bool,
    /// The supported formats, in the peer's order.
    pub(crate) formats: Vec<Format>,
    /// The RTX payload types.
    rtx: Vec<u8>,
    /// The `a=fmtp` value of each payload type.
    fmtp: BTreeMap<u8, String>,
    /// Id of the TWCC header extension, if offered.
    pub(crate) twcc_id: Option<u8>,
    /// Id of the playout delay header extension, if offered.
    pub(crate) playout_delay_id: Option<u8>,
    /// The payload type of redundant audio (RFC 2198), if offered.
    red: Option<u8>,
}

/// The header extension for transport-wide congestion control (TWCC).
pub(crate) const TWCC_URI: &str = "http://www.ietf.org/id/draft-holmer-rmcat-transport-wide-cc-extensions-01";
/// The header extension with which a sender sets the receiver's playout delay.
pub(crate) const PLAYOUT_DELAY_URI: &str = "http://www.webrtc.org/experiments/rtp-hdrext/playout-delay";
/// The `a=rtpmap` value of redundant Opus.
pub(crate) const RED_RTPMAP: &str = "red/48000/2";

/// A validated offer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Offer {
    pub(crate) ufrag: String,
    pub(crate) password: String,
    /// SHA-256 of the peer's certificate.
    pub(crate) fingerprint: [u8; 32],
    pub(crate) setup: Setup,
    pub(crate) sections: Vec<Section>,
}

pub(crate) fn is_token(value: &str, lengths: std::ops::RangeInclusive<usize>) -> bool {
    lengths.contains(&value.len()) && value.bytes().all(|b| b.is_ascii_graphic())
}

/// Splits a line into its type and value. `None` for a blank line.
pub(crate) fn split_line(line: &str) -> Result<Option<(&str, &str)>, MediaError> {
    let line = line.trim_end();
    if line.contains(char::is_control) {
        return Err(MediaError::BadSdp("control character in a line"));
    }
    match line.split_once('=') {
        Some((key, value)) if key.len() == 1 => Ok(Some((key, value))),
        None if line.is_empty() => Ok(None),
        _ => Err(MediaError::BadSdp("a line is not of the form key=value")),
    }
}

/// Splits an `a=rtpmap` or `a=fmtp` value into its payload type and the rest.
fn split_payload_type(value: &str) -> Option<(u8, &str)> {
    let (payload_type, rest) = value.split_once(' ')?;
    Some((
        payload_type.parse::<u8>().ok().filter(|number| *number <= 127)?,
        rest.trim(),
    ))
}

fn fingerprint(value: &str) -> Option<[u8; 32]> {
    let (algorithm, hex) = value.split_once(' ')?;
    if !algorithm.eq_ignore_ascii_case("sha-256") {
        return None;
    }
    let mut out = [0; 32];
    let mut parts = hex.trim().split(':');
    for byte in &mut out {
        // `from_str_radix` alone would accept a sign.
        let is_hex_byte = |part: &&str| part.len() == 2 && part.bytes().all(|b| b.is_ascii_hexdigit());
        *byte = u8::from_str_radix(parts.next().filter(is_hex_byte)?, 16).ok()?;
    }
    parts.next().is_none().then_some(out)
}

#[derive(Default)]
struct OfferParser {
    ufrag: Option<String>,
    password: Option<String>,
    fingerprint: Option<[u8; 32]>,
    setup: Option<Setup>,
    bundled: bool,
    sections: Vec<Section>,
}

impl OfferParser {
    fn media(&mut self, value: &str) -> Result<(), MediaError> {
        let bad = MediaError::BadSdp("malformed m= line");
        let mut words = value.split_ascii_whitespace();
        let (Some(name), Some(port), Some(protocol)) = (words.next(), words.next(), words.next()) else {
            return Err(bad);
        };
        let listed: Vec<&str> = words.collect();
        let port_ok = port.split('/').next().is_some_and(|p| p.parse::<u16>().is_ok());
        let listed_ok = (1..=FORMATS_MAX).contains(&listed.len());
        if !port_ok || !is_token(name, 1..=32) || !is_token(protocol, 1..=32) || !listed_ok {
            return Err(bad);
        }
        if self.sections.len() >= MEDIA_MAX {
            return Err(MediaError::BadSdp("too many media sections"));
        }
        let kind = match name {
            "video" => Kind::Video,
            "audio" => Kind::Audio,
            _ => Kind::Other,
        };
        self.sections.push(Section {
            kind,
            name: name.into(),
            protocol: protocol.into(),
            listed: listed.join(" "),
            mid: String::new(),
            receives: true,
            sends: true,
            formats: Vec::new(),
            rtx: Vec::new(),
            fmtp: BTreeMap::new(),
            twcc_id: None,
            playout_delay_id: None,
            red: None,
        });
        Ok(())
    }

    fn attribute(&mut self, name: &str, value: &str) -> Result<(), MediaError> {
        match name {
            "ice-ufrag" if self.ufrag.is_none() => {
                self.ufrag = Some(value.into()).filter(|v: &String| is_token(v, 4..=256));
            }
            "ice-pwd" if self.password.is_none() => {
                self.password = Some(value.into()).filter(|v: &String| is_token(v, 22..=256));
            }
            "fingerprint" if self.fingerprint.is_none() => self.fingerprint = fingerprint(value),
            "setup" => {
                self.setup = match value {
                    "actpass" => Some(Setup::ActPass),
                    "active" => Some(Setup::Active),
                    "passive" => Some(Setup::Passive),
                    _ => return Err(MediaError::BadSdp("unsupported a=setup value")),
                }
            }
            "group" if value.starts_with("BUNDLE") => self.bundled = true,
            _ => {
                if let Some(section) = self.sections.last_mut() {
                    section.attribute(name, value)?;
                }
            }
        }
        Ok(())
    }
}

impl Section {
    fn attribute(&mut self, name: &str, value: &str) -> Result<(), MediaError> {
        match name {
            "mid" if is_token(value, 1..=64) => self.mid = value.into(),
            "mid" => return Err(MediaError::BadSdp("malformed a=mid")),
            "sendonly" => self.receives = false,
            "recvonly" => self.sends = false,
            "inactive" => (self.receives, self.sends) = (false, false),
            "extmap" => {
                if let Some((id, uri)) = value.split_once(' ') {
                    let id = id.split('/').next().and_then(|id| id.parse::<u8>().ok());
                    // Only these ids fit the one-byte header form (RFC 8285).
                    let id = id.filter(|id| (1..=14).contains(id));
                    match uri {
                        TWCC_URI => self.twcc_id = id,
                        PLAYOUT_DELAY_URI => self.playout_delay_id = id,
                        _ => {}
                    }
                }
            }
            "rtpmap" => {
                if let Some((payload_type, map)) = split_payload_type(value) {
                    self.add_format(payload_type, map);
                }
            }
            "fmtp" => {
                if let Some((payload_type, parameters)) = split_payload_type(value) {
                    self.fmtp.insert(payload_type, parameters.into());
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Records an `a=rtpmap`. The answer may use only the payload types of the `m=` line, and each for one format.
    fn add_format(&mut self, payload_type: u8, map: &str) {
        let is_listed = self.listed.split(' ').any(|listed| listed.parse() == Ok(payload_type));
        let is_taken = self.rtx.contains(&payload_type) || self.formats.iter().any(|f| f.payload_type == payload_type);
        if !is_listed || is_taken || self.red == Some(payload_type) {
            return;
        }
        let codec = map.split('/').next().and_then(Codec::by_name);
        if map.starts_with("rtx/") {
            self.rtx.push(payload_type);
        } else if self.kind == Kind::Audio && map.eq_ignore_ascii_case(RED_RTPMAP) {
            self.red = self.red.or(Some(payload_type));
        } else if let Some(codec) = codec.filter(|codec| codec.is_video() == (self.kind == Kind::Video)) {
            self.formats.push(Format {
                payload_type,
                codec,
                fmtp: String::new(),
                rtpmap: map.into(),
                rtx: None,
            });
        }
    }

    /// The RED payload type, if its parameters (such as `111/111`) name only the first format, which is the one in use.
    pub(crate) fn red_payload_type(&self) -> Option<u8> {
        let red = self.red?;
        let opus = self.formats.first()?.payload_type;
        let mut blocks = self.fmtp.get(&red)?.split('/');
        blocks.all(|block| block.parse() == Ok(opus)).then_some(red)
    }

    /// Links formats to their parameters and RTX payload types. Attributes may come in any order, so this runs after
    /// parsing.
    fn link_formats(&mut self) {
        let repaired_by = |rtx: &u8| -> Option<u8> {
            let mut parameters = self.fmtp.get(rtx)?.split(';');
            parameters.find_map(|p| p.trim().strip_prefix("apt="))?.parse().ok()
        };
        for format in &mut self.formats {
            format.fmtp = self.fmtp.get(&format.payload_type).cloned().unwrap_or_default();
            format.rtx = self
                .rtx
                .iter()
                .copied()
                .find(|rtx| repaired_by(rtx) == Some(format.payload_type));
        }
    }
}

impl Offer {
    /// Parses an offer of at most `max` bytes.
    pub(crate) fn parse(text: &str, max: usize) -> Result<Offer, MediaError> {
        if text.len() > max {
            return Err(MediaError::TooLarge(max));
        }
        if !text.starts_with("v=0") {
            return Err(MediaError::BadSdp("the first line must be v=0"));
        }
        let mut parser = OfferParser::default();
        for line in text.lines() {
            match split_line(line)? {
                Some(("m", value)) => parser.media(value)?,
                Some(("a", attribute)) => {
                    let (name, value) = attribute.split_once(':').unwrap_or((attribute, ""));
                    parser.attribute(name, value.trim())?;
                }
                _ => {}
            }
        }
        parser.finish()
    }
}

impl OfferParser {
    fn finish(mut self) -> Result<Offer, MediaError> {
        if !self.sections.iter().any(|s| s.kind != Kind::Other) {
            return Err(MediaError::BadSdp("no audio or video section"));
        }
        if self.sections.iter().any(|s| s.mid.is_empty()) {
            return Err(MediaError::BadSdp("a media section has no a=mid"));
        }
        let mut mids = BTreeSet::new();
        if !self.sections.iter().all(|s| mids.insert(&s.mid)) {
            return Err(MediaError::BadSdp("two media sections have the same a=mid"));
        }
        if self.sections.len() > 1 && !self.bundled {
            return Err(MediaError::BadSdp("media sections must be bundled (a=group:BUNDLE)"));
        }
        if self.sections.iter().all(|s| s.formats.is_empty()) {
            return Err(MediaError::NoCodec(
                "the supported codecs are VP8, H264, VP9, AV1 and opus",
            ));
        }
        self.sections.iter_mut().for_each(Section::link_formats);
        Ok(Offer {
            ufrag: self
                .ufrag
                .ok_or(MediaError::BadSdp("missing or malformed a=ice-ufrag"))?,
            password: self
                .password
                .ok_or(MediaError::BadSdp("missing or malformed a=ice-pwd"))?,
            fingerprint: self.fingerprint.ok_or(MediaError::BadSdp("no SHA-256 fingerprint"))?,
            setup: self.setup.unwrap_or(Setup::ActPass),
            sections: self.sections,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::fixtures::offer;

    #[test]
    fn parses_a_browser_offer() {
        let offer = Offer::parse(&offer(), 65_536).unwrap();
        assert_eq!(
            (offer.ufrag.as_str(), offer.setup, offer.fingerprint),
            ("peer", Setup::ActPass, [0xab; 32])
        );
        let codecs: Vec<Vec<(u8, Codec)>> = offer
            .sections
            .iter()
            .map(|s| s.formats.iter().map(|f| (f.payload_type, f.codec)).collect())
            .collect();
        assert_eq!(
            codecs,
            [vec![(111, Codec::Opus)], vec![(96, Codec::Vp8), (102, Codec::H264)]]
        );
        let rtx: Vec<Option<u8>> = offer.sections[1].formats.iter().map(|f| f.rtx).collect();
        assert_eq!(rtx, [Some(97), None]);
        let twcc_id: Vec<Option<u8>> = offer.sections.iter().map(|s| s.twcc_id).collect();
        assert_eq!(twcc_id, [None, Some(3)]);
        assert!(offer.sections.iter().all(|s| s.receives && !s.sends));
    }

    #[test]
    fn malformed_offers_are_refused_with_a_code() {
        let good = offer();
        let table: &[(&str, String, &str)] = &[
            ("empty", String::new(), "bad_request"),
            ("no SDP", "hello".into(), "bad_request"),
            ("binary", "v=0\r\n\u{1}\u{2}=3".into(), "bad_request"),
            ("only a version", "v=0\r\n".into(), "bad_request"),
            ("no key=value", good.replace("s=-", "garbage"), "bad_request"),
            ("no ufrag", good.replace("a=ice-ufrag:peer\r\n", ""), "bad_request"),
            ("short ufrag", good.replace("peer", "p"), "bad_request"),
            ("long ufrag", good.replace("peer", &"p".repeat(300)), "bad_request"),
            (
                "no password",
                good.replace("a=ice-pwd:0123456789012345678901\r\n", ""),
                "bad_request",
            ),
            ("no fingerprint", good.replace("sha-256", "sha-1"), "bad_request"),
            ("short fingerprint", good.replace("AB:AB:", ""), "bad_request"),
            ("bad setup", good.replace("actpass", "holdconn"), "bad_request"),
            ("no mid", good.replace("a=mid:1\r\n", ""), "bad_request"),
            ("bad mid", good.replace("a=mid:1", "a=mid:a b"), "bad_request"),
            ("no bundle", good.replace("a=group:BUNDLE 0 1\r\n", ""), "bad_request"),
            (
                "bad media line",
                good.replace("m=video 9", "m=video nine"),
                "bad_request",
            ),
            (
                "cut media line",
                good.replace("m=video 9 UDP/TLS/RTP/SAVPF 96 97 102", "m=video"),
                "bad_request",
            ),
            (
                "many sections",
                good.clone() + &"m=audio 9 X 0\r\na=mid:z\r\n".repeat(40),
                "bad_request",
            ),
            (
                "many formats",
                good.replace("96 97 102", &"96 ".repeat(200)),
                "bad_request",
            ),
            (
                "no codec",
                good.replace("VP8", "H261")
                    .replace("H264", "H265")
                    .replace("opus", "G722"),
                "bad_request",
            ),
            ("oversized", good.clone() + &"a=x:y\r\n".repeat(10_000), "too_large"),
        ];
        for (name, text, code) in table {
            let refused = Offer::parse(text, 65_536)
                .map(|_| "accepted")
                .unwrap_or_else(|e| e.code());
            assert_eq!(refused, *code, "{name}");
        }
    }

    #[test]
    fn truncated_offers_do_not_panic() {
        let good = offer();
        for end in 0..good.len() {
            let _ = Offer::parse(&good[..end], 65_536);
        }
    }
}
