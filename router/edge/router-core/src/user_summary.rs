//! The body of the `summary` frame, and its parts that HTTP routes return too.

use serde::Serialize;
use site_types::notices::NoticeTopic;
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// What every page needs to know about the signed-in user.
#[derive(Serialize, ToSchema)]
pub struct UserSummary {
    pub unread: UnreadCounts,
    /// The version in force of each hosted document that needs no further consent.
    pub consented: BTreeMap<String, u64>,
    /// The scheduled and running auctions among the user's newest 50, newest first. A close sends no new frame.
    pub auctions: Vec<String>,
    /// The newest 50 auctions on the watch list.
    pub watching: Vec<String>,
    /// The sellers whom the user follows.
    pub following: Vec<String>,
    /// The lots among the user's last ten purchases that were second-chance offers in the last 30 days.
    pub offers: Vec<String>,
    /// The followed sellers who went live in the last 30 minutes, newest first.
    pub live: Vec<Notification>,
    /// The reminders that were sent in that time and whose lots have not closed, newest first.
    pub reminders: Vec<LotReminder>,
    /// Whether the user has a photo or a banner.
    pub has_images: bool,
    /// Whether the user has an e-mail address. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_email: bool,
    /// The topics for which a page should show no banner. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub muted: Vec<NoticeTopic>,
    /// The shows that the user has saved, some of which may have ended.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub saved_shows: Vec<String>,
    /// The saved show that started last, if that was in the last 30 minutes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_show: Option<StartedShow>,
}

/// A saved show has started.
#[derive(Serialize, ToSchema)]
pub struct StartedShow {
    pub show: String,
    pub title: String,
}

/// A followed seller went live.
#[derive(Serialize, ToSchema)]
pub struct Notification {
    /// Always `live`.
    pub kind: &'static str,
    pub show: String,
    pub seller: String,
    /// Empty for a guest.
    pub seller_name: String,
    pub title: String,
    /// Unix milliseconds.
    pub at_ms: u64,
}

/// A reminder for a lot of a show.
#[derive(Serialize, ToSchema)]
pub struct LotReminder {
    /// The lot's auction id.
    pub auction: String,
    pub show: String,
    /// The lot's title when the reminder was set or sent.
    pub title: String,
    /// Unix milliseconds. Absent until the lot is next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_at_ms: Option<u64>,
}

/// The number of unread activities in each area.
#[derive(Serialize, ToSchema)]
pub struct UnreadCounts {
    pub purchases: u32,
    pub sales: u32,
    pub account: u32,
    /// The number of the newest activity, or 0.
    pub latest: u64,
}
