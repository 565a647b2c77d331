//! Compares trees, and copies only their differing blocks from one store to another (Merkle tree synchronization).
//!
//! ```text
//!   BlockSender <--requests-- BlockReceiver --> Download --> Spool --import--> the receiver's packs
//!               ---chunks--->
//! ```
//!
//! Equal contents give equal blocks, whenever each store merged them. The caller provides the network. Calls block on
//! the disk.

mod diff;
mod download;
mod spool;
mod stream;
#[cfg(test)]
mod tests;
mod tree_block;

pub use diff::{Diff, Difference, diff};
pub use download::Download;
pub use spool::Spool;
pub use stream::{BlockReceiver, BlockSender, REQUEST_WINDOW};
pub use tree_block::{TreeBlock, export, roots};
