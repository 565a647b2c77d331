//! Renders a notice as a push message, in the words of its e-mail.

use super::texts;
use crate::links;
use commerce::{inbox::Activity, ports::mail::Language};
use router_core::notices::short_payload;
use serde_json::json;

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
