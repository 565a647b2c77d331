//! Per-subscriber state of one track: header and payload rewriting, temporal layers and retransmission limits.

pub mod codec_munger;
pub mod opus;
pub mod playout;
pub mod red;
pub mod retransmit;
pub mod rtp_munger;
pub mod temporal;
