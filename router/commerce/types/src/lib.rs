//! The types that every commerce crate shares: ids, errors, addresses, the declaration of a record kind, and the ports
//! to payment providers. No I/O.

pub mod address;
pub mod cards;
pub mod error;
pub mod ids;
pub mod payments;
pub mod record_kind;
