//! Per-subscriber state of one track: header and payload rewriting, pacing and retransmission limits.

pub mod codec_munger;
pub mod opus;
pub mod pacer;
pub mod playout;
pub mod red;
pub mod retransmit;
pub mod rtp_munger;
