//! The judge: a run's history as types, its records related to each other, and the promises as checks over them.
//!
//! ```text
//!   chaos (real processes)  --.
//!                              >-- history --> book --> check --> pass | fail | unknown
//!   chaos-sim (simulated)   --'
//! ```
//!
//! It knows nothing of the product's code: it judges by what the history says.

pub mod check;
pub mod history;
mod index;
