//! A stateful stand-in for the part of PortOne's V2 API that Rushroom uses. It moves no money.
//!
//! It follows PortOne's OpenAPI description and documentation, and shares no code with Rushroom's PortOne client, so
//! that one mistake cannot hide in both. The crate's README lists its controls, and what it assumes where the
//! documentation is silent.
//!
//! ```text
//!   server (HTTP, timers) --> gateway (secret, idempotency, faults) --> api, browser, actions --> model
//!      ^                         |
//!      '------- webhooks <-------'
//! ```
//!
//! Only `server` reads a clock or does I/O.

mod actions;
mod api;
mod books;
mod browser;
mod error;
mod faults;
mod gateway;
mod idempotency;
mod model;
mod server;
mod webhooks;
mod wire;

pub use actions::Action;
pub use books::{BookedCharge, BookedRefund, Books};
pub use error::ApiError;
pub use fake_provider::Faults;
pub use faults::Fault;
pub use model::channel::{CHANNEL_KEY, KAKAO_PAY_CHANNEL_KEY, Method, NAVER_PAY_CHANNEL_KEY, TOSS_PAY_CHANNEL_KEY};
pub use model::payment::DisputeStatus;
pub use model::settings::{CancelOutcome, DEFAULT_HOLDER, STORE_ID, StoreSettings};
pub use server::{API_SECRET, BROWSER_SDK_PATH, FakePortOne, Options};
pub use webhooks::{SignedWebhook, WEBHOOK_SECRET};

#[cfg(test)]
mod tests;
