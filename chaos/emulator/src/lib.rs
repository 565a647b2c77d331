//! A seeded, netem-style network emulator for UDP: loss, bursts, delay, jitter, reordering, duplication and rate
//! limits.
//!
//! ```text
//!   peer --UDP--> Proxy --(Link: drop, or deliver at time t)--> UDP --> peer
//! ```
//!
//! `Link` models one direction. It has no clock and no socket, so the same seed and datagrams always give the same
//! result. `Proxy` adds the sockets and a delivery queue. It uses tokio's timer, so delivery can be a millisecond late,
//! but is never early.

mod link;
mod proxy;

pub use link::{Burst, Delivery, Link, LinkProfile, LinkStats, LossCause, Rate};
pub use proxy::{Direction, PacketTap, Proxy, ProxyStats};
