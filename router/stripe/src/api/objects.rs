//! The fields of Stripe's objects that this crate reads. Statuses stay strings, because Stripe adds values over time.

use super::error::ErrorDetails;
use serde::Deserialize;
use std::collections::BTreeMap;

/// An object's metadata, which can be absent or null.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct Metadata(Option<BTreeMap<String, String>>);

impl Metadata {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.as_ref()?.get(name).map(String::as_str)
    }
}

#[derive(Deserialize)]
pub(crate) struct List<T> {
    pub(crate) data: Vec<T>,
    pub(crate) has_more: bool,
}

/// Any object.
#[derive(Deserialize)]
pub(crate) struct Object {
    pub(crate) id: String,
}

#[derive(Deserialize)]
pub(crate) struct PaymentIntent {
    pub(crate) id: String,
    pub(crate) status: String,
    pub(crate) amount: u64,
    pub(crate) currency: String,
    pub(crate) latest_charge: Option<String>,
    pub(crate) last_payment_error: Option<ErrorDetails>,
    #[serde(default)]
    pub(crate) metadata: Metadata,
}

/// A Checkout Session.
#[derive(Deserialize)]
pub(crate) struct Session {
    pub(crate) id: String,
    pub(crate) status: Option<String>,
    pub(crate) payment_status: String,
    pub(crate) url: Option<String>,
    pub(crate) payment_intent: Option<String>,
    pub(crate) setup_intent: Option<String>,
    #[serde(default)]
    pub(crate) metadata: Metadata,
}

#[derive(Deserialize)]
pub(crate) struct SetupIntent {
    pub(crate) status: String,
    pub(crate) payment_method: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct PaymentMethod {
    pub(crate) id: String,
    pub(crate) customer: Option<String>,
    pub(crate) card: Option<Card>,
}

#[derive(Deserialize)]
pub(crate) struct Card {
    pub(crate) brand: String,
    pub(crate) last4: String,
}

/// A transfer, a transfer reversal or a refund.
#[derive(Deserialize)]
pub(crate) struct Movement {
    pub(crate) id: String,
    pub(crate) amount: u64,
    /// Only a transfer has it.
    #[serde(default)]
    pub(crate) amount_reversed: u64,
    /// Only a refund has it.
    pub(crate) status: Option<String>,
    #[serde(default)]
    pub(crate) metadata: Metadata,
}

impl Movement {
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.status.as_deref(), Some("failed" | "canceled"))
    }
}

#[derive(Deserialize)]
pub(crate) struct Dispute {
    pub(crate) id: String,
    pub(crate) status: String,
    #[serde(default)]
    pub(crate) payment_method_details: serde_json::Value,
}

/// A connected account.
#[derive(Deserialize)]
pub(crate) struct Account {
    #[serde(default)]
    pub(crate) payouts_enabled: bool,
    pub(crate) capabilities: Option<Capabilities>,
}

#[derive(Deserialize)]
pub(crate) struct Capabilities {
    pub(crate) transfers: Option<String>,
}

#[derive(Deserialize)]
pub(crate) struct AccountLink {
    pub(crate) url: String,
}

#[derive(Deserialize)]
pub(crate) struct Balance {
    pub(crate) available: Vec<Funds>,
}

#[derive(Deserialize)]
pub(crate) struct Funds {
    pub(crate) currency: String,
}

#[derive(Deserialize)]
pub(crate) struct WebhookEndpoint {
    pub(crate) id: String,
    pub(crate) url: String,
    pub(crate) status: String,
    pub(crate) enabled_events: Vec<String>,
    /// Set on an endpoint that receives the events of connected accounts.
    pub(crate) application: Option<String>,
}

/// An object that can be listed. Its id is the cursor of the next page.
pub(crate) trait Listed: serde::de::DeserializeOwned {
    fn id(&self) -> &str;
}

impl Listed for Movement {
    fn id(&self) -> &str {
        &self.id
    }
}

impl Listed for Dispute {
    fn id(&self) -> &str {
        &self.id
    }
}

impl Listed for WebhookEndpoint {
    fn id(&self) -> &str {
        &self.id
    }
}
