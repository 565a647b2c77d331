//! The text of a link preview. A crawler has no reader's language or time zone, so the seller's are used.

use api::ShowPhase;
use commerce_shows::timing::Zone;
use jiff::ZonedDateTime;

const KOREAN_WEEKDAYS: [&str; 7] = ["일", "월", "화", "수", "목", "금", "토"];

fn has_hangul(text: &str) -> bool {
    text.contains(|c: char| ('가'..='힣').contains(&c))
}

/// For a page without a description.
pub(crate) fn default_description(title: &str) -> &'static str {
    if has_hangul(title) {
        "보면서 입찰하는 라이브 경매"
    } else {
        "Live auctions where every bid moves the clock"
    }
}

/// The seller, the start and the description. Messengers cache a preview, so it never says that a show is live now.
pub(crate) fn of_show(show: &api::Show, time_zone: Option<&str>) -> String {
    let zone = time_zone.and_then(Zone::named).unwrap_or_else(Zone::utc);
    let is_korean = has_hangul(&show.title) || has_hangul(&show.description);
    let start_ms = show.start_at_ms.filter(|_| show.phase == ShowPhase::Upcoming);
    let start = show.live_at_ms.or(start_ms).and_then(|at_ms| zone.local_time(at_ms));
    let start = start.map(|time| format_time(&time, is_korean)).unwrap_or_default();
    let parts = [
        show.seller_name.as_deref().unwrap_or_default(),
        start.as_str(),
        show.description.trim(),
    ];
    let parts: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
    parts.join(" · ")
}

fn format_time(time: &ZonedDateTime, is_korean: bool) -> String {
    let zone = match time.strftime("%Z").to_string() {
        name if name.starts_with(char::is_alphabetic) => name,
        offset => format!("UTC{offset}"),
    };
    if is_korean {
        let (day, clock) = (time.strftime("%-m월 %-d일"), time.strftime("%-I:%M"));
        let weekday = KOREAN_WEEKDAYS[time.weekday().to_sunday_zero_offset() as usize];
        let period = if time.hour() < 12 { "오전" } else { "오후" };
        return format!("{day}({weekday}) {period} {clock} {zone}");
    }
    format!("{} {zone}", time.strftime("%a, %b %-d, %-I:%M %p"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_show_has_its_seller_and_its_local_start_in_its_own_language() {
        for (title, zone, expected) in [
            ("달항아리", Some("Asia/Seoul"), "Sue · 1월 1일(금) 오전 9:00 KST"),
            ("Tea", Some("America/Sao_Paulo"), "Sue · Thu, Dec 31, 9:00 PM UTC-03"),
            ("Tea", None, "Sue · Fri, Jan 1, 12:00 AM UTC"),
        ] {
            let show = serde_json::json!({
                "id": "s", "version": 0, "seller": "m-sue", "seller_name": "Sue", "title": title, "description": "",
                "phase": "upcoming", "start_at_ms": 4_102_444_800_000_u64, "created_at_ms": 1, "lots": [],
            });
            assert_eq!(of_show(&serde_json::from_value(show).unwrap(), zone), expected);
        }
    }
}
