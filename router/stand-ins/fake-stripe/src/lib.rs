//! A stateful stand-in for the part of Stripe's HTTP API that Rushroom uses. It moves no money.
//!
//! It follows Stripe's OpenAPI description and documentation, and shares no code with Rushroom's Stripe client, so that
//! one mistake cannot hide in both. It refuses what Stripe refuses, and deduplicates only by idempotency key.
//!
//! ```text
//!   server (HTTP, timers) --> gateway (keys, idempotency, faults) --> platform (objects and their rules)
//!      ^                         |
//!      '------- webhooks <-------'
//! ```
//!
//! Only `server` reads a clock or does I/O. Currencies convert at par, and one webhook endpoint receives the events of
//! the platform and of its connected accounts.
//!
//! At the start nothing depends on time. With [`AccountSettings::stripe_defaults`] and [`Traffic::LIVE`], funds and
//! requests take as long as at Stripe, and [`Action::PassDays`] skips the wait for funds.
//!
//! | To | In process | Over HTTP, under `/control` |
//! |---|---|---|
//! | Set up the platform's account | [`FakeStripe::change_account`] | `PUT account`, an [`AccountSettings`] |
//! | Act as a bank, a seller or the operator | [`FakeStripe::perform`] | `POST actions`, an [`Action`] |
//! | Escalate or decide a dispute | [`FakeStripe::set_dispute`] | `POST disputes` |
//! | Inject faults | [`FakeStripe::set_faults`], [`FakeStripe::inject`] | `PUT faults`, `POST inject` |
//! | Add latency and rate limits | [`FakeStripe::set_traffic`] | `PUT traffic`, a [`Traffic`] |
//! | Read what has moved | [`FakeStripe::books`] | `GET books` |

mod error;
mod faults;
mod gateway;
mod idempotency;
mod params;
mod platform;
mod server;
mod traffic;
mod webhooks;

pub use error::ApiError;
pub use fake_provider::Faults;
pub use faults::Fault;
pub use platform::books::{BookedCharge, BookedDispute, BookedTransfer, Books, Movement};
pub use platform::{
    API_VERSION, AccountSettings, AccountsApi, Action, BalanceTransaction, BookedTax, Card, DisputeStatus,
};
pub use server::{FakeStripe, Options};
pub use traffic::Traffic;
pub use webhooks::{SignedWebhook, WEBHOOK_SECRET};

/// An API key that the stand-in accepts, like any other test key.
pub const SECRET_KEY: &str = "sk_test_simulated";

#[cfg(test)]
mod tests;
