//! Cascading between SFU nodes: the relay tree, subscriptions, the trunk protocol, its pacing and FEC.

pub mod arrivals;
pub mod backoff;
pub mod fec;
pub mod pacer;
pub mod path;
pub mod subscription;
pub mod tracks;
pub mod tree;
pub mod trunk;
