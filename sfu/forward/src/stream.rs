//! Per-track state shared by all subscribers: the packet cache, the GOP cache, keyframe request coalescing, the
//! detection of harmful encoder settings, and the repetition of H.264 parameter sets.

pub mod bitrate;
pub mod encoder;
pub mod gop;
pub mod keyframe;
pub mod packet_cache;
pub mod parameter_sets;
pub mod timestamps;
