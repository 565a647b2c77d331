//! The socket topics of a sale.

pub mod order;
pub mod terms;
