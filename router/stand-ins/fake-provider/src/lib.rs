//! What `fake-stripe` and `fake-portone` share: seeded faults, their routes under `/control`, and webhook delivery.
//!
//! It knows nothing of either provider's API. The stand-ins' tests cover it.

mod cli;
mod control;
mod delivery;
mod faults;
mod provider;
mod server;
mod webhooks;

pub use cli::{ServerArgs, announce_and_wait};
pub use faults::{FaultRng, Faults, Injector, RequestFault};
pub use provider::{Provider, wall_ms};
pub use server::{broken_connection, serve};
pub use webhooks::{Delivery, WebhookQueue};
