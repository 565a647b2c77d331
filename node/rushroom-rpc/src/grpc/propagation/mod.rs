//! Context that travels with the calls between nodes: the hybrid logical clock and the trace context.

pub(super) mod clock;
pub(crate) mod priority;
pub(super) mod trace;
