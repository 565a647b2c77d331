//! Moves replicas between nodes: the reconciler on the leader of shard 0, and the RPCs with which it polls and
//! instructs nodes.

pub mod reconciler;
pub(crate) mod rpc;
