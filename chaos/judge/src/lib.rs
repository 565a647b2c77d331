//! A Jepsen-style checker: the types of a recorded history, an index over it, and one checker per property.
//!
//! ```text
//!   chaos (real processes)  --.
//!                              >-- history --> index --> check --> pass | fail | unknown
//!   chaos-sim (simulated)   --'
//! ```
//!
//! This crate depends on none of the product's code. It reads only the history.

pub mod check;
pub mod history;
mod index;
