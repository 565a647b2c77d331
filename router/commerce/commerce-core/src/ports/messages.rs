//! The ports for messages to the outside: webhooks and push notifications.

use async_trait::async_trait;
use auction::{AuctionId, Currency, Id, Money};
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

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
#[async_trait]
pub trait WebhookSender: Send + Sync + 'static {
    /// The endpoints in this node's configuration.
    fn endpoints(&self) -> Vec<Endpoint>;
    /// Sends an event once, with a timeout.
    async fn send(&self, endpoint: &str, event_id: &str, body: &str) -> DeliveryResult;
    /// Called before an auction is started. Below cluster version 6 its shard writes no job for that, so the host must
    /// watch the auction itself.
    async fn before_start(&self, _auction: &AuctionId) -> Result<()> {
        Ok(())
    }
}

/// A message for a user's devices.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Notification {
    /// The user has a second-chance offer.
    Offered {
        /// The lot.
        auction: AuctionId,
        /// The price.
        amount: Money,
        /// The currency.
        currency: Currency,
    },
    /// The user's card was declined, and the order waits for another payment.
    PaymentDeclined {
        /// One of the lots.
        auction: AuctionId,
        /// The amount due.
        amount: Money,
    },
    /// The seller says that the user's order has arrived, which starts the wait for the payout.
    DeliveryReported {
        /// A lot of the parcel.
        auction: AuctionId,
        /// The offer's number.
        offer: u32,
        /// The lot's title.
        title: String,
    },
    /// An order has a new message for the user.
    Message {
        /// A lot of the order.
        auction: AuctionId,
        /// The offer's number.
        offer: u32,
        /// The lot's title.
        title: String,
    },
    /// A lot for which the user set a reminder is next in its show, or has started.
    Reminder {
        /// The show's id.
        show: String,
        /// The lot.
        auction: AuctionId,
        /// The lot's title.
        title: String,
    },
    /// A seller whom the user follows has gone live.
    Live {
        /// The show's id.
        show: String,
        /// The show's title.
        title: String,
        /// The seller's name, which is empty for a guest.
        seller: String,
    },
}

/// Sends push notifications.
#[async_trait]
pub trait Notifier: Send + Sync + 'static {
    /// Queues a notification for each of a user's devices. Does nothing if the user has none.
    async fn notify(&self, user: &Id, notification: &Notification) -> Result<()>;
    /// `None` if this node sends no e-mail.
    fn mailer(&self) -> Option<&dyn super::mail::Mailer> {
        None
    }
}
