//! A strict parser for auction exports, because anything that a verifier skips is a place for forged data.
//! Unknown, duplicate or missing fields, non-integer or out-of-range numbers, empty lines and trailing data are
//! rejected, each with an error code. Only what editors add is ignored: a byte order mark, CRLF and blank lines at the end.

use super::{Export, VerifyError};
use auction::{
    Currency, ProxyBid, Reserve, Terms, TimeRule,
    event_log::chain::Hash,
    rules::terms::{Rush, SoftClose},
    verify::{ClaimedState, ExportHeader, ExportedEvent},
};
use serde::Deserialize;
use serde_json::error::Category;

/// The supported formats, newest first. Format 2 has no commitments to maximum bids.
pub(crate) const FORMATS: [&str; 2] = ["rushroom-export/3", "rushroom-export/2"];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderLine {
    #[serde(rename = "format")]
    _format: String,
    auction: Auction,
    #[serde(default)]
    maxima: Vec<MaximumJson>,
    #[serde(default)]
    cuts: Vec<TruncationJson>,
}

/// The opening of a commitment to a maximum bid.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MaximumJson {
    seq: u64,
    amount: u64,
    salt: Hex,
}

/// A truncation of the history, as reported by the server. The events cannot confirm it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TruncationJson {
    epoch: u64,
    after: u64,
}

/// Only `format`, parsed first so that an unsupported format gets its own error.
#[derive(Deserialize)]
struct Format {
    format: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RushJson {
    cut_ppm_max: u64,
    cut_per_raise_ppm: u64,
    floor_ms: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SoftCloseJson {
    window_ms: u64,
    reset_to_ms: u64,
    extensions_max: u32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ReserveJson {
    amount: u64,
    salt: Hex,
}

/// The auction in the header, as specified in docs/api/export-format.md.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Auction {
    id: String,
    version: u32,
    seller: String,
    title: String,
    description: String,
    currency: String,
    start_price: u64,
    increments: Vec<(u64, u64)>,
    duration_ms: u64,
    rush: Option<RushJson>,
    soft_close: Option<SoftCloseJson>,
    guests: bool,
    pause_without_stream: bool,
    buy_now: Option<u64>,
    approval: Option<bool>,
    rules: Option<u32>,
    phase: String,
    outcome: Option<String>,
    seq: u64,
    price: u64,
    least: u64,
    leader: Option<String>,
    bids: u64,
    reserve_met: Option<bool>,
    reserve: Option<ReserveJson>,
    ends_at: Option<u64>,
    left_ms: Option<u64>,
    start_at_ms: Option<u64>,
    ct: u64,
    h: Hex,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Event {
    seq: u64,
    ty: String,
    ct: u64,
    ends_at: u64,
    actor: Option<String>,
    id: Option<String>,
    price: u64,
    leader: Option<String>,
    h: Hex,
    digest: Option<Hex>,
    seller: Option<String>,
    seal: Option<Hex>,
    amount: Option<u64>,
    cut_ms: Option<u64>,
    extended_ms: Option<u64>,
    left_ms: Option<u64>,
    until: Option<u64>,
    dms: Option<u64>,
    outcome: Option<String>,
    node: Option<u64>,
    stream: Option<String>,
}

/// The trailer of a local export, which describes the replica. It cannot be verified, so it is discarded.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
#[allow(dead_code)]
struct TrailerLine {
    node: u64,
    shard: u32,
    term: Option<u64>,
    index: Option<u64>,
}

/// A hash as 64 lowercase hex digits. No other spelling is accepted.
struct Hex(Hash);

impl<'de> Deserialize<'de> for Hex {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Hex, D::Error> {
        let text = String::deserialize(from)?;
        let mut hash = [0; 32];
        let is_lowercase = !text.bytes().any(|b| b.is_ascii_uppercase());
        match hex::decode_to_slice(&text, &mut hash) {
            Ok(()) if is_lowercase => Ok(Hex(hash)),
            _ => Err(serde::de::Error::invalid_value(
                serde::de::Unexpected::Str(&text),
                &"64 lowercase hex digits",
            )),
        }
    }
}

/// Parses an export. Every line must be valid.
pub(crate) fn read(text: &str) -> Result<Export, VerifyError> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text).trim_ascii_end();
    let mut lines = text.lines().zip(1..).peekable();
    let Some((first, _)) = lines.next().filter(|(line, _)| !line.trim().is_empty()) else {
        return Err(file_error("empty", "line 1 has no header".into()));
    };
    let format = parse::<Format>(first, 1)?.format;
    if !FORMATS.contains(&format.as_str()) {
        return Err(file_error(
            "format",
            format!("unsupported format {format:?}; expected one of {FORMATS:?}"),
        ));
    }
    let HeaderLine {
        auction, maxima, cuts, ..
    } = parse(first, 1)?;
    let cuts: Vec<(u64, u64)> = cuts.iter().map(|cut| (cut.epoch, cut.after)).collect();
    if let Some((_, after)) = cuts.iter().find(|cut| cut.1 > auction.seq) {
        return Err(file_error(
            "value",
            format!("the header reports a truncation after version {after}, which does not exist"),
        ));
    }
    let newest = format == FORMATS[0];
    for (field, is) in [
        ("approval", auction.approval.is_some()),
        ("rules", auction.rules.is_some()),
    ] {
        if is != newest {
            let (code, message) = if newest {
                ("missing", "must have")
            } else {
                ("unknown", "must not have")
            };
            return Err(file_error(
                code,
                format!("a {format} header {message} the field `{field}`"),
            ));
        }
    }
    let head = head(auction, maxima)?;
    let mut events = Vec::new();
    while let Some((line, number)) = lines.next() {
        if line.trim().is_empty() {
            return Err(file_error("json", format!("line {number} is empty")));
        }
        // Only the last line may be a trailer. Anywhere else it fails to parse as an event.
        if lines.peek().is_none() && parse::<TrailerLine>(line, number).is_ok() {
            break;
        }
        events.push(event(parse(line, number)?));
    }
    Ok(Export {
        head,
        truncations: cuts,
        events,
    })
}

fn file_error(code: &str, message: String) -> VerifyError {
    VerifyError {
        code: format!("file.{code}"),
        message,
    }
}

/// Parses one JSON line, and maps serde's error to an error code.
fn parse<'t, T: Deserialize<'t>>(line: &'t str, number: usize) -> Result<T, VerifyError> {
    serde_json::from_str(line).map_err(|error| {
        let message = error.to_string();
        let starts_with = |words: &str| message.starts_with(words);
        let code = match error.classify() {
            Category::Data if starts_with("unknown field") => "unknown",
            Category::Data if starts_with("duplicate field") => "twice",
            Category::Data if starts_with("missing field") => "missing",
            Category::Data => "value",
            Category::Syntax if starts_with("trailing characters") => "trailing",
            Category::Syntax if starts_with("number out of range") => "value",
            Category::Syntax | Category::Eof | Category::Io => "json",
        };
        file_error(code, format!("line {number}: {message}"))
    })
}

fn head(auction: Auction, maxima: Vec<MaximumJson>) -> Result<ExportHeader, VerifyError> {
    let currency = Currency::parse(&auction.currency);
    let terms = Terms {
        currency: currency.ok_or_else(|| file_error("value", format!("invalid currency {:?}", auction.currency)))?,
        start_price: auction.start_price,
        increments: auction.increments,
        reserve: auction.reserve.map(|reserve| Reserve {
            amount: reserve.amount,
            salt: reserve.salt.0,
        }),
        duration_ms: auction.duration_ms,
        time: TimeRule {
            rush: auction.rush.map(|r| Rush {
                cut_ppm_max: r.cut_ppm_max,
                cut_per_raise_ppm: r.cut_per_raise_ppm,
                floor_ms: r.floor_ms,
            }),
            soft_close: auction.soft_close.map(|s| SoftClose {
                window_ms: s.window_ms,
                reset_to_ms: s.reset_to_ms,
                extensions_max: s.extensions_max,
            }),
        },
        guests: auction.guests,
        pause_without_stream: auction.pause_without_stream,
        buy_now: auction.buy_now,
        approval: auction.approval.unwrap_or_default(),
        vetting: None,
    };
    let opened = |text: MaximumJson| ProxyBid {
        seq: text.seq,
        amount: text.amount,
        salt: text.salt.0,
    };
    Ok(ExportHeader {
        auction: auction.id,
        version: auction.version,
        seller: auction.seller,
        title: auction.title,
        description: auction.description,
        terms,
        rules: auction.rules.unwrap_or(1).max(1),
        proxy_bids: maxima.into_iter().map(opened).collect(),
        claimed: ClaimedState {
            phase: auction.phase,
            outcome: auction.outcome,
            seq: auction.seq,
            price: auction.price,
            least: auction.least,
            leader: auction.leader,
            bids: auction.bids,
            reserve_met: auction.reserve_met,
            ends_at: auction.ends_at,
            left_ms: auction.left_ms,
            start_at_ms: auction.start_at_ms,
            ct: auction.ct,
            h: auction.h.0,
        },
    })
}

fn event(event: Event) -> ExportedEvent {
    ExportedEvent {
        seq: event.seq,
        ty: event.ty,
        ct: event.ct,
        ends_at: event.ends_at,
        actor: event.actor,
        id: event.id,
        price: event.price,
        leader: event.leader,
        h: event.h.0,
        digest: event.digest.map(|digest| digest.0),
        seller: event.seller,
        seal: event.seal.map(|seal| seal.0),
        amount: event.amount,
        cut_ms: event.cut_ms,
        extended_ms: event.extended_ms,
        left_ms: event.left_ms,
        until: event.until,
        dms: event.dms,
        outcome: event.outcome,
        node: event.node,
        stream: event.stream,
    }
}
