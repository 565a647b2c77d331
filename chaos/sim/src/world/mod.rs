//! The simulated world: machines, clocks, the network, nodes and edges.

pub(crate) mod cluster;
pub(crate) mod edge;
pub(crate) mod libc_shim;
pub(crate) mod messages;
pub(crate) mod nic;
pub(crate) mod node;
