//! `Shards.Readings`: the stream from which a node learns a shard node's clocks, its liveness and its distance.
//!
//! ```text
//!   any node                                       shard node
//!   `client` --ping: shards in use, every 1 s-->   `server`
//!            <--pong: all readings--------------
//!            <--push: every 50 or 100 ms--------   the shards in use, and any clock that deviates (`delta`)
//! ```
//!
//! Every message has the sender's monotonic time. Pings bound the offset between the two nodes' clocks (`offset`), so a
//! reading is placed at the time when it was taken, however late it arrives. `estimates` extrapolates from there.

mod client;
mod delta;
mod estimates;
mod offset;
mod server;
#[cfg(test)]
mod tests;

pub(super) use client::ClockClient;
pub(crate) use client::PeerHealth;
pub use estimates::{ClockEstimates, EstimateOptions};
pub(super) use server::serve;
