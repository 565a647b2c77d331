//! The pages of the web app that the inbox and e-mail link to.

use auction::Id;
use commerce::{
    ids::ShowId,
    inbox::{Activity, ActivityKind, Area, NoticeTopic},
};

pub(crate) const INBOX: &str = "/activity";
pub(crate) const EMAIL_SETTINGS: &str = "/activity?tab=email";

/// The path of the page on which the user deals with an activity.
pub(crate) fn path_of(activity: &Activity) -> String {
    match (&activity.order, &activity.room) {
        _ if matches!(
            activity.kind,
            ActivityKind::PayoutAccountNeeded | ActivityKind::BankAccountChanged
        ) =>
        {
            "/sales?tab=earnings".into()
        }
        (_, Some(queue)) if activity.kind == ActivityKind::DisputeQueued => format!("/staff?tab={}", staff_tab(queue)),
        _ if activity.kind == ActivityKind::DisputeQueued => "/staff?tab=disputes".into(),
        (None, _) if matches!(activity.kind, ActivityKind::PaidOut | ActivityKind::PayoutReturned) => {
            "/sales?tab=earnings".into()
        }
        (Some(order), _) if activity.kind == ActivityKind::Receipt => {
            format!("/receipts/{}?offer={}", order.auction, order.offer)
        }
        (Some(order), _) => {
            let role = if activity.area == Area::Sales { "&as=seller" } else { "" };
            format!("/orders/{}?offer={}{role}", order.auction, order.offer)
        }
        (None, Some(room)) if ShowId::parse(room).is_some() => match &activity.lot {
            Some(lot) => format!("/s/{room}?lot={lot}"),
            None => format!("/s/{room}"),
        },
        (None, Some(room)) => format!("/a/{room}"),
        _ if activity.kind.is_about_identity() => "/sales?tab=identity".into(),
        (None, None) if activity.area == Area::Account => "/studio".into(),
        (None, None) => INBOX.into(),
    }
}

/// The partition of each queue starts with its name.
fn staff_tab(queue: &Id) -> &str {
    match queue.as_str().split('-').next().unwrap_or_default() {
        "applications" => "sellers",
        name => name,
    }
}

/// A topic's name in the API, and so in an unsubscribe link.
pub(crate) fn topic_name(topic: NoticeTopic) -> String {
    serde_json::json!(topic).as_str().unwrap_or_default().to_owned()
}
