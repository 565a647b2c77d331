//! The simulated world: machines, clocks, the network and nodes.

pub(crate) mod cluster;
pub(crate) mod distance;
pub(crate) mod libc_shim;
pub(crate) mod messages;
pub(crate) mod nic;
pub(crate) mod node;
