//! Cascading between SFU nodes: the relay tree, subscriptions, the trunk protocol and loss recovery (NACK, FEC).

pub mod backoff;
pub mod fec;
pub mod nack;
pub mod path;
pub mod subscription;
pub mod tracks;
pub mod tree;
pub mod trunk;
