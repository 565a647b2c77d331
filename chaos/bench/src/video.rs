//! Benchmarks of the SFU: fan-out cost per viewer, and playback over impaired links.

pub(super) mod fanout;
pub(super) mod links;
