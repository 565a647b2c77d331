//! Shared state that bypasses the Raft log and may be lost: the chat sequencer, and what edges exchange through Redis.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod chat;
pub mod redis_state;
