//! The auction rules as data and pure functions: terms, deadline arithmetic, the phase table and bidder approval.

pub mod bidders;
pub mod deadline;
pub mod phase;
pub mod terms;
