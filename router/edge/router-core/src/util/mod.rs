//! General-purpose building blocks that depend on nothing else in this crate.

pub mod best_effort;
pub mod cache_capacity;
pub mod currency;
pub mod error_chain;
pub mod frame_buffer;
pub mod home_shard;
pub mod ids;
pub mod polling;
pub mod rate_limit;
pub mod shared_cache;
pub mod text;
pub mod time;
