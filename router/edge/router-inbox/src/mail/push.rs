//! Renders a notice as a push message, in the words of its e-mail.

use super::texts;
use crate::links;
use commerce::{
    inbox::{Activity, ActivityKind},
    ports::mail::Language,
};
use serde_json::{Value, json};
use site_types::notices::AuctionNotice;

/// The name of a kind that the client puts into words itself.
fn short_name(kind: ActivityKind) -> Option<&'static str> {
    Some(match kind {
        ActivityKind::Outbid => AuctionNotice::Outbid.short_name(),
        ActivityKind::LeadRestored => AuctionNotice::LeadRestored.short_name(),
        ActivityKind::AuctionSoon => AuctionNotice::Soon.short_name(),
        ActivityKind::AuctionStarted => AuctionNotice::Started.short_name(),
        ActivityKind::AuctionWon => AuctionNotice::Won.short_name(),
        ActivityKind::Offered => "offered",
        ActivityKind::PaymentDeclined => "declined",
        ActivityKind::Delivered => "delivered",
        ActivityKind::Message => "message",
        ActivityKind::LotDue => "reminder",
        ActivityKind::SellerLive | ActivityKind::ShowStarted => "live",
        _ => return None,
    })
}

/// The push payload of such a kind.
fn short_payload(activity: &Activity) -> Option<Value> {
    let kind = short_name(activity.kind)?;
    let Activity { title, room, order, .. } = activity;
    let auction = order.as_ref().map(|order| &order.auction).or(room.as_ref());
    Some(match activity.kind {
        ActivityKind::SellerLive | ActivityKind::ShowStarted => {
            let seller = &activity.show.as_ref()?.seller_name;
            json!({"kind": kind, "show": room, "title": title, "seller": seller})
        }
        ActivityKind::LotDue => json!({"kind": kind, "show": room, "auction": activity.lot, "title": title}),
        ActivityKind::Delivered | ActivityKind::Message => {
            let offer = order.as_ref()?.offer;
            json!({"kind": kind, "auction": auction, "offer": offer, "title": title})
        }
        _ => {
            let (price, currency) = activity.amount?;
            json!({"kind": kind, "auction": auction, "title": title, "price": price, "currency": currency.as_str()})
        }
    })
}

/// The JSON of a push message. It has each language, because every device has its own.
pub fn push_payload(activity: &Activity) -> String {
    if let Some(payload) = short_payload(activity) {
        return payload.to_string();
    }
    let heading = texts::heading(activity.shown_kind());
    let mut payload = json!({
        "kind": activity.shown_kind(),
        "title": activity.title,
        "heading": {"en": heading.get(Language::En), "ko": heading.get(Language::Ko)},
        "path": links::path_of(activity),
        "tag": activity.id,
    });
    // With these, the service worker of an earlier release shows the title and opens the right page.
    if let Some(order) = &activity.order {
        payload["auction"] = json!(order.auction);
        payload["offer"] = json!(order.offer);
    } else if activity.show.is_some() {
        payload["show"] = json!(activity.room);
    }
    payload.to_string()
}
