//! Benchmarks of the SFU: fan-out cost per viewer and time to first frame.

pub(super) mod fanout;
pub(super) mod join;
