//! One Stripe platform account: its objects and the rules of each endpoint. Reads no clock and does no I/O.

mod accounts;
pub(crate) mod books;
mod checkout;
mod currency;
mod customers;
mod disputes;
pub(crate) mod endpoints;
mod intents;
mod refunds;
mod table;
mod transfers;

pub(crate) use checkout::CheckoutPage;
pub use customers::Card;
pub use disputes::DisputeStatus;

use crate::params::{Metadata, Params};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{RngCore as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use table::{Object, Resource, Table};

/// The only API version that the stand-in speaks.
pub const API_VERSION: &str = "2026-08-26.dahlia";

/// The input of an endpoint.
pub(crate) struct Call {
    /// The id in the path. Empty if the path has none.
    pub(crate) id: String,
    pub(crate) params: Params,
    /// Makes the bank treat any card like this one.
    pub(crate) card_override: Option<Card>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Platform {
    customers: Table<customers::Customer>,
    payment_methods: Table<customers::PaymentMethod>,
    sessions: Table<checkout::Session>,
    setup_intents: Table<checkout::SetupIntent>,
    intents: Table<intents::PaymentIntent>,
    charges: Table<intents::Charge>,
    refunds: Table<refunds::Refund>,
    transfers: Table<transfers::Transfer>,
    reversals: Table<transfers::Reversal>,
    disputes: Table<disputes::Dispute>,
    accounts: Table<accounts::Account>,
    account_links: Table<accounts::AccountLink>,
    ids_issued: u64,
    #[serde(skip)]
    pub(crate) seed: u64,
    /// The start of every hosted page's URL.
    #[serde(skip)]
    pub(crate) base_url: String,
    #[serde(skip)]
    pub(crate) webhook_urls: Vec<String>,
    #[serde(skip)]
    now_s: u64,
    #[serde(skip)]
    events: Vec<Value>,
}

impl Platform {
    pub(crate) fn set_time(&mut self, now_ms: u64) {
        self.now_s = now_ms / 1000;
    }

    pub(crate) fn take_events(&mut self) -> Vec<Value> {
        std::mem::take(&mut self.events)
    }

    /// Like Stripe's, ids do not sort by age.
    fn new_id(&mut self, prefix: &str) -> String {
        self.ids_issued += 1;
        let bits = SplitMix64::seed_from_u64(self.seed.rotate_left(32) ^ self.ids_issued).next_u64();
        format!("{prefix}_{bits:016x}")
    }

    fn new_object<T: Resource>(&mut self, metadata: Metadata, fields: T) -> Object<T> {
        Object {
            id: self.new_id(T::ID_PREFIX),
            created: self.now_s,
            metadata,
            fields,
        }
    }

    /// Records an event with the object as it is now, and returns the object.
    fn emit(&mut self, event_type: &str, object: Value) -> Value {
        let mut event = json!({
            "id": self.new_id("evt"),
            "object": "event",
            "api_version": API_VERSION,
            "created": self.now_s,
            "livemode": false,
            "pending_webhooks": 1,
            "type": event_type,
            "data": {"object": object},
        });
        if object["object"] == "account" {
            event["account"] = object["id"].clone();
        }
        self.events.push(event);
        object
    }
}
