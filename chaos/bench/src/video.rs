//! Benchmarks of the SFU: fan-out cost per viewer, time to first frame, and playback over impaired links.

pub(super) mod fanout;
pub(super) mod join;
pub(super) mod links;
