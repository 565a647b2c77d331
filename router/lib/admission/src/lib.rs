//! Admission control for a node's requests, forwarded calls and jobs (`docs/design/edge.md`).
//!
//! ```text
//!   HTTP request, WebSocket join, job --> local gate  --.   their slots are adjusted to keep
//!   another node's call ----------------> remote gate --'   the scheduler lag at its target (`Controller`)
//! ```
//!
//! A [`Gate`] gives its free slots to the highest [`Class`] first, apart from a minimum share for each, and refuses a
//! request that has waited too long, with a booked time to return. A request runs as a [`Work`], which carries its class and deadline to other nodes.
//! It can be refused there too, but only until its first write, so a refusal never has an effect.

mod busy;
mod class;
mod controller;
mod fair_share;
mod gate;
mod keyed;
mod keyed_values;
pub mod metrics;
mod retry_schedule;
mod scheduler;
mod slot_limit;
pub mod work;

pub use busy::Busy;
pub use class::Class;
pub use controller::Controller;
pub use fair_share::{FairShare, SharePermit};
pub use gate::{Gate, Permit, Retry};
pub use keyed::{KeyedGates, KeyedPermit};
pub use keyed_values::{KeyedValues, SharedValue};
pub use work::Work;
