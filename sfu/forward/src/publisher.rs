//! Loss recovery on a publisher's uplink: NACKs and redundant audio.

pub mod red;
