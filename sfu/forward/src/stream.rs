//! Per-track state shared by all subscribers: the packet cache, the GOP cache and keyframe request coalescing.

pub mod gop;
pub mod keyframe;
pub mod packet_cache;
