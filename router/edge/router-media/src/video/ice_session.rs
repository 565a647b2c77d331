//! Matches a `PATCH` to its ICE session by ETag (RFC 9725, section 4.3.1). Requests can be reordered, and a late
//! candidate from before an ICE restart must not restore the old credentials.
//!
//! ```text
//!   offer, a=ice-ufrag:EsAw ──> 201, ETag: "EsAw"      candidates, If-Match: "EsAw" ──> 204; 412 after a restart
//!   restart, If-Match: *, a=ice-ufrag:ysXw ──> 200, ETag: "ysXw"
//! ```
//!
//! The ETag is the peer's ufrag, which changes with every restart and is not secret. The SFU already knows the current
//! one, so the edge keeps no state and asks the SFU.

use auction::Reason;
use axum::http::{HeaderValue, StatusCode};
use router_core::http::{
    etag::parse_tags,
    problem::{EdgeCode, Problem},
};

const USER_FRAGMENT: &str = "a=ice-ufrag:";
const PASSWORD: &str = "a=ice-pwd:";

/// Validates a ufrag (RFC 8839, section 5.4), which also makes it safe in a header or an SDP line.
fn is_ufrag(text: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'+' || b == b'/';
    (4..=256).contains(&text.len()) && text.bytes().all(plain)
}

/// The ufrag of an offer or fragment, if it has one.
fn ufrag(sdp: &str) -> Option<&str> {
    let mut lines = sdp.lines().map(str::trim_end);
    lines
        .find_map(|line| line.strip_prefix(USER_FRAGMENT))
        .filter(|name| is_ufrag(name))
}

/// The ETag of the ICE session that an offer or fragment starts.
pub(crate) fn tag(sdp: &str) -> Option<HeaderValue> {
    HeaderValue::try_from(format!("\"{}\"", ufrag(sdp)?)).ok()
}

/// The ufrag that `If-Match` requires, or `None` for `*`. RFC 9725 writes the wildcard in quotes, and RFC 9110
/// without them.
pub(crate) fn required_ufrag(condition: Option<&HeaderValue>) -> Result<Option<String>, Problem> {
    let missing = || Problem {
        status: StatusCode::PRECONDITION_REQUIRED.as_u16(),
        ..Problem::edge(EdgeCode::BadRequest).with_detail("If-Match is required: the newest ETag, or * to restart ICE")
    };
    let condition = condition.ok_or_else(missing)?.to_str().unwrap_or_default();
    match parse_tags(condition).next().map(|tag| tag.opaque) {
        Some("*") => Ok(None),
        Some(name) if is_ufrag(name) => Ok(Some(name.into())),
        // A malformed ETag matches no session.
        _ => Err(stale_session()),
    }
}

/// The response to an outdated ETag.
pub(crate) fn stale_session() -> Problem {
    Problem {
        status: StatusCode::PRECONDITION_FAILED.as_u16(),
        ..Problem::reason(Reason::Stale).with_detail("the ETag is outdated: ICE was restarted")
    }
}

/// A no-op fragment that the SFU accepts only if this ufrag is current (see `Streams::patch`).
pub(crate) fn probe_fragment(name: &str) -> String {
    format!("{USER_FRAGMENT}{name}\r\n")
}

/// Strips the password from a fragment of this ICE session, so that it cannot act as a restart even if it is reordered.
pub(crate) fn without_restart(fragment: String, name: &str) -> String {
    if ufrag(&fragment) != Some(name) {
        return fragment;
    }
    let lines = fragment.lines().filter(|line| !line.starts_with(PASSWORD));
    lines.flat_map(|line| [line, "\r\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_names_its_ice_session() {
        // SDP | expected ETag
        let table = [
            ("v=0\r\na=ice-ufrag:EsAw\r\na=ice-pwd:x\r\n", Some("\"EsAw\"")),
            (
                "m=audio 9 RTP/AVP 0\na=ice-ufrag:a+/9\nm=video 9 RTP/AVP 96\na=ice-ufrag:more\n",
                Some("\"a+/9\""),
            ),
            ("v=0\r\n", None),
            ("a=ice-ufrag:abc\r\n", None),
            ("a=ice-ufrag:ab\"cd\r\n", None),
        ];
        for (sdp, expected) in table {
            let tag = tag(sdp);
            assert_eq!(tag.as_ref().and_then(|tag| tag.to_str().ok()), expected, "{sdp}");
        }
    }

    #[test]
    fn a_condition_asks_for_one_session_or_for_any() {
        // If-Match | expected ufrag or error status
        let table = [
            (None, Err(428)),
            (Some("*"), Ok(None)),
            (Some("\"*\""), Ok(None)),
            (Some("\"EsAw\""), Ok(Some("EsAw"))),
            (Some("W/\"EsAw\""), Ok(Some("EsAw"))),
            (Some("EsAw"), Ok(Some("EsAw"))),
            (Some("\"EsAw"), Err(412)),
            (Some("\"a b c\""), Err(412)),
            (Some(""), Err(412)),
        ];
        for (header, expected) in table {
            let header = header.map(HeaderValue::from_static);
            let asked = required_ufrag(header.as_ref()).map_err(|problem| problem.status);
            assert_eq!(
                asked.as_ref().map(Option::as_deref),
                expected.as_ref().copied(),
                "{header:?}"
            );
        }
    }

    #[test]
    fn candidates_of_a_session_go_without_its_password() {
        let fragment = "a=ice-ufrag:EsAw\r\na=ice-pwd:x\r\na=candidate:1\r\n";
        let kept = "a=ice-ufrag:EsAw\r\na=candidate:1\r\n";
        assert_eq!(without_restart(fragment.into(), "EsAw"), kept);
        assert_eq!(
            without_restart(fragment.into(), "other"),
            fragment,
            "a restart keeps it"
        );
    }
}
