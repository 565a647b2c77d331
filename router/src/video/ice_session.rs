//! Which ICE session a `PATCH` is for (RFC 9725, 4.3.1). Requests overtake each other: a candidate from before a restart that
//! comes after it must not bring the old credentials back.
//!
//! ```text
//!   offer, a=ice-ufrag:EsAw ──> 201, ETag: "EsAw"      candidates, If-Match: "EsAw" ──> 204; 412 after a restart
//!   restart, If-Match: *, a=ice-ufrag:ysXw ──> 200, ETag: "ysXw"
//! ```
//!
//! An ICE session goes by its peer's own user fragment, which each restart changes. That is no secret (every check has it in
//! clear), and the media session knows it already: nothing is kept here, the session is asked.

use crate::http::problem::{EdgeCode, Problem};
use auction::Reason;
use axum::http::{HeaderValue, StatusCode};

const USER_FRAGMENT: &str = "a=ice-ufrag:";
const PASSWORD: &str = "a=ice-pwd:";

/// What a user fragment is made of (RFC 8839, 5.4): nothing that would end a header's quotes, or a line.
fn is_name(text: &str) -> bool {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b == b'+' || b == b'/';
    (4..=256).contains(&text.len()) && text.bytes().all(plain)
}

/// The ICE session that an offer or a fragment belongs to, if it says so.
fn named(sdp: &str) -> Option<&str> {
    let mut lines = sdp.lines().map(str::trim_end);
    lines
        .find_map(|line| line.strip_prefix(USER_FRAGMENT))
        .filter(|name| is_name(name))
}

/// The entity tag of the ICE session that an offer or a fragment begins.
pub(crate) fn tag(sdp: &str) -> Option<HeaderValue> {
    HeaderValue::try_from(format!("\"{}\"", named(sdp)?)).ok()
}

/// The ICE session that `If-Match` asks for; `None`: whichever it is (`*`).
pub(crate) fn asked(condition: Option<&HeaderValue>) -> Result<Option<String>, Problem> {
    let missing = || Problem {
        status: StatusCode::PRECONDITION_REQUIRED.as_u16(),
        ..Problem::edge(EdgeCode::BadRequest).because("If-Match is required: the newest ETag, or * to restart ICE")
    };
    let condition = condition.ok_or_else(missing)?.to_str().unwrap_or_default().trim();
    if condition == "*" {
        return Ok(None);
    }
    let name = condition.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    // What can't be a tag of ours is the tag of no session.
    name.filter(|name| is_name(name))
        .map(|name| Some(name.into()))
        .ok_or_else(over)
}

/// The answer to a tag that isn't the session's newest.
pub(crate) fn over() -> Problem {
    Problem {
        status: StatusCode::PRECONDITION_FAILED.as_u16(),
        ..Problem::reason(Reason::Stale).because("that ICE session is over: ICE was restarted")
    }
}

/// A fragment that is taken only while this ICE session goes on (`Streams::patch`).
pub(crate) fn question(name: &str) -> String {
    format!("{USER_FRAGMENT}{name}\r\n")
}

/// Candidates of this ICE session, without its password: so they can't restart ICE, whatever came in between.
pub(crate) fn without_restart(fragment: String, name: &str) -> String {
    if named(&fragment) != Some(name) {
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
        // SDP | its tag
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
        // If-Match | the session that is asked for, or the status of the refusal
        let table = [
            (None, Err(428)),
            (Some("*"), Ok(None)),
            (Some("\"EsAw\""), Ok(Some("EsAw"))),
            (Some("W/\"EsAw\""), Err(412)),
            (Some("EsAw"), Err(412)),
            (Some("\"a b c\""), Err(412)),
            (Some(""), Err(412)),
        ];
        for (header, expected) in table {
            let header = header.map(HeaderValue::from_static);
            let asked = asked(header.as_ref()).map_err(|problem| problem.status);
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
