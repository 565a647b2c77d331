//! Writes a show as an iCalendar object (RFC 5545). No I/O.

use icalendar::{Calendar, Component, Event, EventStatus};
use std::time::Duration;

/// `None` if the show has no start. The UID does not name the host, because a site can have several.
pub(super) fn file(show: &api::Show, base_url: &str, now_ms: u64) -> Option<String> {
    let url = format!("{base_url}/s/{}", show.id);
    let parts = [
        show.seller_name.as_deref().unwrap_or_default(),
        show.description.as_str(),
        url.as_str(),
    ];
    let paragraphs: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    let status = match (show.live_at_ms, show.ended_at_ms) {
        (None, Some(_)) => EventStatus::Cancelled,
        _ => EventStatus::Confirmed,
    };
    let event = Event::new()
        .uid(&format!("{}@rushroom", show.id))
        .add_property("SEQUENCE", show.version.to_string())
        .add_property("DTSTAMP", date_time(now_ms))
        .add_property("DTSTART", date_time(show.start_at_ms.or(show.live_at_ms)?))
        .add_property("DURATION", "PT1H")
        .status(status)
        .summary(&plain_text(&show.title))
        .description(&plain_text(&paragraphs.join("\n\n")))
        .url(&url)
        .done();
    let mut calendar = Calendar::empty();
    calendar
        .append_property(("VERSION", "2.0"))
        .append_property(("PRODID", "-//Rushroom//Shows//EN"))
        .push(event);
    Some(calendar.to_string())
}

/// Uses civil time, because the range of `jiff::Timestamp` ends a day before the latest start of a show.
fn date_time(at_ms: u64) -> String {
    let at = jiff::civil::datetime(1970, 1, 1, 0, 0, 0, 0).saturating_add(Duration::from_millis(at_ms));
    at.strftime("%Y%m%dT%H%M%SZ").to_string()
}

/// A TEXT value has no control characters (section 3.3.11), and some parsers break lines at Unicode's separators.
fn plain_text(text: &str) -> String {
    let text = text.replace(['\u{2028}', '\u{2029}'], "\n");
    text.replace(|c: char| c.is_control() && !matches!(c, '\n' | '\t'), "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_titled(title: &str) -> String {
        let show = serde_json::json!({
            "id": "s", "version": 0, "seller": "m-sue", "title": title, "description": "",
            "phase": "upcoming", "start_at_ms": 1_000, "created_at_ms": 1, "lots": [],
        });
        file(&serde_json::from_value(show).unwrap(), "https://example.com", 0).unwrap()
    }

    #[test]
    fn the_latest_start_has_a_date() {
        assert_eq!(date_time(253_402_300_799_999), "99991231T235959Z");
    }

    #[test]
    fn text_cannot_start_a_property() {
        let file = file_titled("a,b;c\\n\r\nEND:VEVENT\u{2028}\u{7}");
        let line = r"SUMMARY:a\,b\;c\\n\nEND:VEVENT\n";
        assert!(file.split("\r\n").any(|found| found == line), "{file}");
    }

    #[test]
    fn lines_are_folded_at_75_octets_between_characters() {
        for padding in 0..8 {
            let title = "a".repeat(padding) + &"달🏺 ".repeat(40);
            let file = file_titled(&title);
            assert!(file.split("\r\n").all(|line| line.len() <= 75));
            assert!(file.replace("\r\n ", "").contains(&format!("\r\nSUMMARY:{title}\r\n")));
        }
    }
}
