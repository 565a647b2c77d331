//! Words a chargeback's evidence for the buyer's bank. It does no I/O.

use super::thread::Message;
use crate::order_number;
use commerce_types::charges::{DisputeEvidence, MAX_EVIDENCE_TEXT_BYTES};
use jiff::Timestamp;
use order_model::{Line, LineIndex, Money, Order, Parcel};
use std::collections::BTreeSet;

const OMISSION: &str = "[The rest is omitted.]";

fn utc(unix_ms: u64) -> String {
    let at = Timestamp::from_millisecond(unix_ms.cast_signed()).unwrap_or_default();
    at.strftime("%Y-%m-%d %H:%M UTC").to_string()
}

/// Joins as many whole parts as one text can hold.
pub(super) fn join(parts: &[String], separator: &str) -> String {
    let mut kept = Vec::new();
    let mut bytes = OMISSION.len();
    for part in parts {
        bytes += part.len() + separator.len();
        if bytes > MAX_EVIDENCE_TEXT_BYTES {
            kept.push(OMISSION);
            break;
        }
        kept.push(part.as_str());
    }
    kept.join(separator)
}

fn lot(order: &Order, at: LineIndex) -> String {
    let line = &order.lines[at];
    let refunded: Money = order.flows(at).iter().map(|flow| flow.refunded).sum();
    let shipped_ms = order.parcel_of(at).and_then(|parcel| parcel.shipped_ms);
    format!(
        "Order {}: {}. In minor units of {}: price {}, shipping {}, refunded {refunded}. Shipped: {}. Recorded as \
         delivered: {}.",
        order_number(&line.auction, line.offer),
        line.title,
        order.currency.as_str(),
        line.price,
        line.shipping_fee,
        shipped_ms.map_or_else(|| "no".into(), utc),
        line.delivered_ms.map_or_else(|| "no".into(), utc),
    )
}

/// What was sold, and how it was shipped.
pub(super) fn sale(order: &Order, lines: &[LineIndex]) -> DisputeEvidence {
    let lots: Vec<String> = lines.iter().map(|at| lot(order, *at)).collect();
    let parcels: Vec<&Parcel> = lines.iter().filter_map(|at| order.parcel_of(*at)).collect();
    let distinct = |field: fn(&Parcel) -> String| {
        let values: BTreeSet<String> = parcels
            .iter()
            .copied()
            .map(field)
            .filter(|text| !text.is_empty())
            .collect();
        join(&Vec::from_iter(values), ", ")
    };
    DisputeEvidence {
        product_description: join(&lots, "\n"),
        shipping_address: parcels.iter().find_map(|parcel| parcel.address.clone()),
        carrier: distinct(|parcel| parcel.carrier.clone()),
        tracking_number: distinct(|parcel| parcel.tracking_number.clone()),
        shipped_ms: parcels.iter().filter_map(|parcel| parcel.shipped_ms).min(),
        ..DisputeEvidence::default()
    }
}

/// How the buyer came to buy a lot.
pub(super) fn bids(line: &Line, count: u64, site_url: &str) -> String {
    let url = format!("{}/api/v1/auctions/{}", site_url.trim_end_matches('/'), line.auction);
    let outcome = if line.offer == 1 {
        "won"
    } else {
        "had bid on, and was offered,"
    };
    format!(
        "The buyer's account {} {outcome} lot {} at {}. Accepted bids: {count}. Bid log: {url}/export (closing hash \
         {}). Final bids, and the video clip of the close if it was recorded: {url}/receipt",
        line.buyer,
        line.auction,
        utc(line.created_ms),
        line.closing_hash,
    )
}

/// One line for each message. The text is quoted, so that a party cannot forge a line of the other.
pub(super) fn thread(messages: &[Message]) -> String {
    let line = |own: &Message| format!("#{}, {}, {:?}: {:?}", own.number, utc(own.at_ms), own.by, own.text);
    join(&messages.iter().map(line).collect::<Vec<_>>(), "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_text_ends_after_a_whole_part_and_says_so() {
        let part = "가".repeat(2_000);
        assert_eq!(
            join(&vec![part.clone(); 4], "\n"),
            format!("{part}\n{part}\n{OMISSION}")
        );
    }
}
