//! Context that travels with the calls between nodes: the hybrid logical clock and the trace context.

pub(super) mod clock;
pub(super) mod trace;
