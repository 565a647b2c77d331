//! The edge's side of posting to a chat. `router_ephemeral::chat` sequences the messages at the leader.

pub mod names;
pub mod service;
