//! `Shards.Calls` and `Commerce.Calls`: a service's frequent unary calls, batched over one bidirectional stream.
//!
//! A unary call costs an HTTP/2 stream, three header blocks and several task wake-ups, which is more than most reads
//! do. Here it is one frame of a batch. It keeps its handler, status, deadline, admission control and clock propagation.
//! It is not cancelled with its caller, though: once sent, it runs until it ends or its deadline passes.
//!
//! A broken stream fails the calls in flight with `UNAVAILABLE`, and the next call opens a new one. A request that is
//! too large for a batch is sent as a unary call.
//!
//! Commands have a stream of their own, so that a large response never delays a bid.

mod client;
mod frames;
mod server;
#[cfg(test)]
mod tests;

pub(super) use client::{CallService, CallStream};
pub(super) use server::{Dispatch, ResultStream, handle, serve};
