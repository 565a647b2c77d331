//! `Shards.Subscribe`: all of an edge's subscriptions to one node, multiplexed over one bidirectional gRPC stream.
//!
//! ```text
//!   edge                                             node with the shards
//!   room --open, credit, report, cancel--> ~~~~~~~~> one task per subscription: feed, chat, watch, head or presence
//!   room <--queue of `WINDOW` updates----- <~~~~~~~~ opened, updates, ended
//! ```
//!
//! Flow control is per subscription and credit-based, as in HTTP/2. The server sends only as many updates as the edge
//! has room for, so the edge always drains the stream and a slow room delays no other. A subscription without credit
//! is not polled: its source then merges updates or catches up later.
//!
//! A broken stream ends all of its subscriptions, and each subscriber resumes from its own position.

mod client;
mod connection;
mod server;
mod sources;

pub(super) use connection::Multiplexer;
pub(super) use server::serve;
pub(super) use sources::Sources;
pub(crate) use sources::follow_head;

/// Maximum requests or updates per gRPC message.
const BATCH_MAX: usize = 64;
