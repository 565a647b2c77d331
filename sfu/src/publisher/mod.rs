//! WHIP ingest: the seller's peer connection, its ports, ICE restarts and sender reports. Start with `ingest`.

pub(crate) mod ingest;
pub(crate) mod port_pool;
mod sender_reports;
pub(crate) mod session;
