//! The ports for messages to the outside: webhooks and push notifications.

use crate::activity::Activity;
use auction::Id;
use commerce_types::error::Result;

/// A configured receiver of webhooks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Derived from the URL, without a slash.
    pub id: String,
    /// Changes when the endpoint's secrets do. It reveals nothing about them.
    pub revision: String,
}

/// How an endpoint responded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryResult {
    /// With a 2xx status.
    Accepted,
    /// With 410: it wants no more events.
    Gone,
    /// With another status, or not at all.
    Failed {
        /// The cause, for the log.
        why: String,
        /// The endpoint's `Retry-After`, or 0.
        retry_after_ms: u64,
    },
}

/// Signs and sends webhooks.
#[erased::boxed]
pub trait WebhookSender: Send + Sync + 'static {
    /// The endpoints in this node's configuration.
    fn endpoints(&self) -> Vec<Endpoint>;
    /// Sends an event once, with a timeout.
    async fn send(&self, endpoint: &str, event_id: &str, body: &str) -> DeliveryResult;
}

/// The channels that leave the site. Features call `inbox::deliver`, which applies the user's preferences.
#[erased::boxed]
pub trait Notifier: Send + Sync + 'static {
    /// Pushes a notice to each of a user's devices. Does nothing if the user has none.
    async fn notify(&self, user: &Id, activity: &Activity) -> Result<()>;
    /// `None` if this node sends no e-mail.
    fn mailer(&self) -> Option<&dyn super::mail::Mailer> {
        None
    }
}
