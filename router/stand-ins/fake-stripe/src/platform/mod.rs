//! One Stripe platform account: its objects and the rules of each endpoint. Reads no clock and does no I/O.

mod accounts;
mod actions;
pub(crate) mod books;
mod checkout;
mod currency;
mod customers;
pub(crate) mod endpoints;
mod events;
mod intents;
mod methods;
mod money;
mod products;
mod settings;
mod table;
mod tax;

pub use actions::Action;
pub(crate) use checkout::CheckoutPage;
pub use customers::Card;
pub use money::balance::BalanceTransaction;
pub use money::disputes::DisputeStatus;
pub use settings::{AccountSettings, AccountsApi};
pub use tax::BookedTax;

use crate::params::{Metadata, Params};
use money::{disputes, refunds, transfers};
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use table::{Object, Resource, Table};

/// The only API version that the stand-in speaks.
pub const API_VERSION: &str = "2026-08-26.dahlia";

/// The input of an endpoint.
pub(crate) struct Call {
    /// The id in the path. Empty if the path has none.
    pub(crate) id: String,
    pub(crate) params: Params,
    /// The `Stripe-Account` header.
    pub(crate) account: Option<String>,
    /// Makes the bank treat any card like this one.
    pub(crate) card_override: Option<Card>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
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
    fraud_warnings: Table<disputes::FraudWarning>,
    transactions: Table<BalanceTransaction>,
    events: Table<events::Event>,
    products: Table<products::Product>,
    calculations: Table<tax::Calculation>,
    tax_transactions: Table<tax::TaxTransaction>,
    /// By account and currency.
    connected_balances: BTreeMap<String, BTreeMap<String, i64>>,
    settlement: money::settlement::Settlement,
    /// The ids of the refunds that wait for funds, oldest first.
    pending_refunds: Vec<String>,
    /// When the bank completes each refund of a payment without a card, by the refund's id.
    processing_refunds_s: BTreeMap<String, u64>,
    ids_issued: u64,
    ids_issued_off_sequence: u64,
    #[serde(skip)]
    pub(crate) settings: AccountSettings,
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
    unsent_events: Vec<Value>,
}

impl Platform {
    pub(crate) fn set_time(&mut self, now_ms: u64) {
        self.now_s = now_ms / 1000;
    }

    /// Like Stripe's, ids do not sort by age.
    fn id(&self, prefix: &str, number: u64) -> String {
        let bits = SplitMix64::seed_from_u64(self.seed.rotate_left(32) ^ number).next_u64();
        format!("{prefix}_{bits:016x}")
    }

    fn new_id(&mut self, prefix: &str) -> String {
        self.ids_issued += 1;
        self.id(prefix, self.ids_issued)
    }

    fn new_object<T: Resource>(&mut self, metadata: Metadata, fields: T) -> Object<T> {
        Object {
            id: self.new_id(T::ID_PREFIX),
            created: self.now_s,
            metadata,
            fields,
        }
    }

    /// Takes the id from a second sequence. The compatibility guard replays recorded requests and expects the recorded
    /// ids, so a side effect that is added to one of those requests must not advance the first.
    fn new_object_off_sequence<T: Resource>(&mut self, metadata: Metadata, fields: T) -> Object<T> {
        self.ids_issued_off_sequence += 1;
        Object {
            id: self.id(T::ID_PREFIX, !self.ids_issued_off_sequence),
            created: self.now_s,
            metadata,
            fields,
        }
    }
}
