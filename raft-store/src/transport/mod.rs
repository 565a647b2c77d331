//! Connections between nodes: multiplexed gRPC streams that all groups share, and hooks for transport security.

pub mod connector;
pub(crate) mod peers;
pub(crate) mod processes;
pub(crate) mod round_trips;
pub(crate) mod runtime;
