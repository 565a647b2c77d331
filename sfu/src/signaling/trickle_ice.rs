//! SDP fragments for trickle ICE and ICE restarts (RFC 8840), as exchanged by `PATCH` on a WHIP or WHEP session.

use crate::MediaError;
use crate::signaling::candidates::Candidates;
use crate::signaling::publisher_answer::starts_accepted_section;
use crate::signaling::sdp::{is_token, split_line};

/// The peer's ICE credentials, if present, and its candidates.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Fragment {
    pub(crate) ufrag: Option<String>,
    pub(crate) password: Option<String>,
    /// The section's mid and the `candidate:…` value.
    pub(crate) candidates: Vec<(Option<String>, String)>,
}

impl Fragment {
    /// The new credentials if this fragment restarts ICE. `known` is the current username fragment, which a plain
    /// trickle may repeat.
    pub(crate) fn restart(&self, known: &str) -> Result<Option<(&str, &str)>, MediaError> {
        match (self.ufrag.as_deref(), self.password.as_deref()) {
            (None, None) => Ok(None),
            (Some(ufrag), _) if ufrag == known => Ok(None),
            (Some(ufrag), Some(password)) => Ok(Some((ufrag, password))),
            _ => Err(MediaError::BadSdp(
                "an ICE restart needs both a=ice-ufrag and a=ice-pwd",
            )),
        }
    }

    /// Parses a fragment of at most `max` bytes.
    pub(crate) fn parse(text: &str, max: usize) -> Result<Fragment, MediaError> {
        if text.len() > max {
            return Err(MediaError::TooLarge(max));
        }
        let mut fragment = Fragment::default();
        let mut mid = None;
        for line in text.lines() {
            let Some(("a", attribute)) = split_line(line)? else {
                continue;
            };
            match attribute.split_once(':') {
                Some(("ice-ufrag", value)) if is_token(value, 4..=256) => fragment.ufrag = Some(value.into()),
                Some(("ice-pwd", value)) if is_token(value, 22..=256) => fragment.password = Some(value.into()),
                Some(("ice-ufrag" | "ice-pwd", _)) => return Err(MediaError::BadSdp("malformed ICE credentials")),
                Some(("mid", value)) => mid = Some(value.to_string()),
                Some(("candidate", _)) if fragment.candidates.len() < 64 => {
                    fragment.candidates.push((mid.clone(), attribute.into()));
                }
                Some(("candidate", _)) => return Err(MediaError::BadSdp("too many candidates")),
                _ => {}
            }
        }
        Ok(fragment)
    }
}

/// Rewrites `offer` as an ICE restart with new credentials. The old candidates are removed, as new ones will be
/// trickled.
pub(crate) fn restarted(offer: &str, ufrag: &str, password: &str) -> String {
    let mut out = String::with_capacity(offer.len());
    for line in offer.lines().map(str::trim_end).filter(|line| !line.is_empty()) {
        match line.split_once(':').map_or(line, |(name, _)| name) {
            "a=candidate" | "a=end-of-candidates" => continue,
            "a=ice-ufrag" => out += &format!("a=ice-ufrag:{ufrag}"),
            "a=ice-pwd" => out += &format!("a=ice-pwd:{password}"),
            _ => out += line,
        }
        out += "\r\n";
    }
    out
}

/// Extracts an answer's ICE credentials and candidates as a fragment. With BUNDLE, those of the first accepted section
/// apply to all.
pub(crate) fn from_answer(answer: &str) -> String {
    let lines = || answer.lines().map(str::trim_end);
    let accepted = || lines().skip_while(|line| !starts_accepted_section(line));
    let first = |name: &str| accepted().chain(lines()).find(|line| line.starts_with(name));
    let section = ["a=ice-ufrag:", "a=ice-pwd:", "m=", "a=mid:"]
        .into_iter()
        .filter_map(first);
    let candidates = accepted()
        .skip(1)
        .take_while(|line| !line.starts_with("m="))
        .filter(|line| line.starts_with("a=candidate:"));
    let mut out = String::new();
    for line in section.chain(candidates).chain(["a=end-of-candidates"]) {
        out += line;
        out += "\r\n";
    }
    out
}

/// The response to a viewer's ICE restart: the new credentials and the local candidates.
pub(crate) fn restart_response(ufrag: &str, password: &str, candidates: &Candidates) -> String {
    format!(
        "a=ice-lite\r\na=ice-ufrag:{ufrag}\r\na=ice-pwd:{password}\r\n{}a=end-of-candidates\r\n",
        candidates.lines()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fragments() {
        let text = "a=ice-ufrag:abcd\r\na=ice-pwd:0123456789012345678901\r\nm=audio 9 RTP/AVP 0\r\na=mid:0\r\n\
                    a=candidate:1 1 udp 1 192.0.2.1 5000 typ host\r\na=end-of-candidates\r\n";
        let fragment = Fragment::parse(text, 1_000).unwrap();
        assert_eq!(
            (fragment.ufrag.as_deref(), fragment.candidates.len()),
            (Some("abcd"), 1)
        );
        assert_eq!(fragment.candidates[0].0.as_deref(), Some("0"));
        let restarts = |known| fragment.restart(known).map(|new| new.is_some());
        assert_eq!((restarts("abcd"), restarts("old1")), (Ok(false), Ok(true)));
        for (text, expect) in [
            ("a=end-of-candidates", Some(false)),
            ("a=ice-ufrag:old1", Some(false)),
            ("a=ice-ufrag:new1", None),
            ("a=ice-pwd:0123456789012345678901", None),
        ] {
            let fragment = Fragment::parse(text, 1_000).unwrap();
            let restarts = fragment.restart("old1").ok().map(|new| new.is_some());
            assert_eq!(restarts, expect, "{text}");
        }
        for bad in ["nonsense", "a=ice-ufrag:a", "a=ice-pwd:short"] {
            assert!(Fragment::parse(bad, 1_000).is_err(), "{bad}");
        }
        assert_eq!(Fragment::parse(text, 10), Err(MediaError::TooLarge(10)));
    }

    #[test]
    fn a_restart_changes_credentials_and_nothing_else() {
        let old = "v=0\r\na=ice-ufrag:old1\r\na=ice-pwd:old-password\r\nm=video 9 UDP/TLS/RTP/SAVPF 96\r\na=mid:0\r\n";
        let found = format!("{old}a=candidate:1 1 udp 1 127.0.0.1 9 typ host\r\na=end-of-candidates\r\n");
        let new = old.replace("old1", "new1").replace("old-password", "new-password");
        assert_eq!(restarted(&found, "new1", "new-password"), new);
    }

    #[test]
    fn fragment_carries_the_answers_credentials_and_candidates() {
        let host = |port| format!("a=candidate:1 1 udp 1 127.0.0.1 {port} typ host\r\n");
        let credentials = "a=ice-ufrag:ours\r\na=ice-pwd:9876543210987654321098\r\n";
        let section = |mid| format!("m=video 9 UDP/TLS/RTP/SAVPF 96\r\na=mid:{mid}\r\n");
        let answer = format!(
            "v=0\r\na=group:BUNDLE 0 1\r\n{}{credentials}a=rtcp-mux\r\n{}{}{credentials}{}",
            section(0),
            host(1),
            section(1),
            host(2)
        );
        let expect = format!("{credentials}{}{}a=end-of-candidates\r\n", section(0), host(1));
        assert_eq!(from_answer(&answer), expect);
        let read = Fragment::parse(&expect, 1_000).unwrap();
        assert_eq!((read.ufrag.as_deref(), read.candidates.len()), (Some("ours"), 1));
    }
}
