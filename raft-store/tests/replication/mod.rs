//! Elections, failover, health, leadership transfer, quiescence, peer identity, clock skew and the outbox on real hosts.

pub(crate) mod clock_skew;
pub(crate) mod failover;
mod health;
pub(crate) mod leader_transfer;
pub(crate) mod migration;
mod outbox;
pub(crate) mod peer_identity;
pub(crate) mod quiescence;
