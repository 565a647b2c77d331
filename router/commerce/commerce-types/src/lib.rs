//! The types that every commerce crate shares: addresses, the declaration of a record kind, and the ports to payment
//! providers. The ids and errors are those of `site_types`. No I/O.

pub mod activity;
pub mod address;
pub mod bill;
pub mod cards;
pub mod charges;
pub mod error;
pub mod identity;
pub mod payments;
pub mod payouts;
pub mod platform;
pub mod provider_books;
pub mod provider_events;
pub mod record_kind;
pub mod returns;
pub mod saved_methods;
pub mod shipping;
pub mod tax;

pub use site_types::{etag, ids};
