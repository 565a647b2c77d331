//! General-purpose building blocks: bounded maps, rate limiters and request coalescing.

pub(crate) mod bounded;
pub(crate) mod rate_limit;
pub(crate) mod renamed_fields;
pub(crate) mod single_flight;
