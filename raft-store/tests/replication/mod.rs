//! Elections, failover, quiescence, peer identity and clock skew on real hosts.

pub(crate) mod clock_skew;
pub(crate) mod failover;
pub(crate) mod peer_identity;
pub(crate) mod quiescence;
