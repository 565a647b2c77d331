//! The parts of a publisher's WHIP session: its ports, ICE restarts, loss repair, sender reports and packet numbering.
//! `media::ingest` assembles them.

pub(crate) mod port_pool;
pub(crate) mod repair;
pub(crate) mod sender_reports;
pub(crate) mod sequencer;
pub(crate) mod session;
