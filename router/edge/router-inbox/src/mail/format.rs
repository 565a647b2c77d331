//! Amounts, times and users' text, as an e-mail shows them.

use auction::{Currency, Money};
use commerce::ports::mail::{Language, Locale};
use jiff::{Timestamp, civil::DateTime, tz::Offset};
use router_orders::orders::spreadsheet::Amount;

/// Replaces what could start a new line, or reverse the text that follows, with a space.
pub(super) fn one_line(text: &str) -> String {
    let is_unsafe = |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(is_unsafe, " ")
}

pub(super) fn money(amount: Money, currency: Currency) -> String {
    let mut digits = Amount::new(amount, currency.as_str()).to_string();
    let mut end = digits.find('.').unwrap_or(digits.len());
    while end > 3 {
        end -= 3;
        digits.insert(end, ',');
    }
    match currency.as_str() {
        "KRW" => format!("₩{digits}"),
        "USD" => format!("US${digits}"),
        "EUR" => format!("€{digits}"),
        "GBP" => format!("£{digits}"),
        code => format!("{code} {digits}"),
    }
}

fn local_time(unix_ms: u64, locale: Locale) -> Option<DateTime> {
    let offset = Offset::from_seconds(i32::from(locale.utc_offset_minutes) * 60).ok()?;
    Some(offset.to_datetime(Timestamp::from_millisecond(i64::try_from(unix_ms).ok()?).ok()?))
}

/// It names the offset, so it stays right if the reader has travelled or the clocks have changed.
pub(super) fn date_time(unix_ms: u64, locale: Locale) -> Option<String> {
    let offset = i64::from(locale.utc_offset_minutes);
    let local = local_time(unix_ms, locale)?;
    let sign = if offset < 0 { '-' } else { '+' };
    let zone = match (offset.abs() / 60, offset.abs() % 60) {
        (0, 0) => String::new(),
        (hours, 0) => format!("{sign}{hours}"),
        (hours, minutes) => format!("{sign}{hours}:{minutes:02}"),
    };
    let day = match locale.language {
        Language::En => local.strftime("%B %-d,"),
        Language::Ko => local.strftime("%-m월 %-d일"),
    };
    Some(format!("{day} {} (UTC{zone})", local.strftime("%H:%M")))
}

/// Like [`date_time`], with the year, for a record that is kept.
pub(super) fn timestamp(unix_ms: u64, locale: Locale) -> Option<String> {
    let year = local_time(unix_ms, locale)?.year();
    let time = date_time(unix_ms, locale)?;
    Some(match locale.language {
        Language::En => time.replacen(',', &format!(", {year},"), 1),
        Language::Ko => format!("{year}년 {time}"),
    })
}
