//! General-purpose building blocks that depend on nothing else in this crate.

pub(crate) mod best_effort;
pub(crate) mod cache_capacity;
pub(crate) mod currency;
pub(crate) mod error_chain;
pub(crate) mod frame_buffer;
pub(crate) mod home_shard;
pub(crate) mod ids;
pub(crate) mod rate_limit;
pub(crate) mod renamed_fields;
pub(crate) mod shared_cache;
pub(crate) mod text;
pub(crate) mod time;
