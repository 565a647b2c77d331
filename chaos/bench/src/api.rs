//! Benchmarks of the APIs other than bidding: the archive, chat, reads and uploads.

pub(super) mod archive;
pub(super) mod chat;
pub(super) mod reads;
pub(super) mod uploads;
