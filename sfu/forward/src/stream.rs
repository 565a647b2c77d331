//! Per-track state shared by all subscribers: the packet cache, the GOP cache, keyframe request coalescing and the
//! detection of harmful encoder settings.

pub mod encoder;
pub mod gop;
pub mod keyframe;
pub mod packet_cache;
