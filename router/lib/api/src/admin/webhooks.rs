//! Webhook events that an endpoint has not accepted, and their replay.

use serde::{Deserialize, Serialize};

/// An event that one endpoint has not accepted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedWebhook {
    /// The event's `webhook-id`.
    pub event: String,
    /// The event's type, such as `order.paid`.
    pub event_type: String,
    /// The auction that the event is about.
    pub auction: String,
    /// The id of the endpoint for which it was queued.
    pub endpoint: String,
    /// Why the last attempt failed.
    pub error: String,
    /// Unix time of the last attempt.
    pub failed_ms: u64,
    /// Unix time of the next attempt, or `null` if only a replay sends it again.
    pub retry_ms: Option<u64>,
}

/// One page of failed events, in no particular order. A page can be empty even if more follow.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedWebhookPage {
    /// The events.
    pub items: Vec<FailedWebhook>,
    /// The ids of the configured endpoints, in the order of `webhooks.endpoints`.
    pub endpoints: Vec<String>,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
}

/// Selects the failed events to send again. The default is all of them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct WebhookReplay {
    /// Only the event with this `webhook-id`.
    pub event: Option<String>,
    /// Only the events that were queued for the endpoint with this id.
    pub endpoint: Option<String>,
    /// Send them to the configured endpoint with this id instead of their own.
    pub to: Option<String>,
    /// The previous page's `next`.
    pub cursor: Option<String>,
}

/// The result of replaying one page of failed events.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WebhookReplayPage {
    /// The number of events that were queued. Each stays in the list until it is delivered.
    pub queued: u64,
    /// The number of events whose endpoint is no longer configured. They need `to`.
    pub skipped: u64,
    /// Cursor of the next page, or `null` on the last page.
    pub next: Option<String>,
}
