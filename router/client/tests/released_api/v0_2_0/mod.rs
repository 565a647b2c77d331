//! The public items that `client` 0.2.0 added. Generated: see `main.rs`.

mod api;
mod bidders;
mod bots;
mod clock;
mod dice;
#[cfg(feature = "media")]
mod media;
mod reexports;
mod rng;
mod socket;
mod trait_impls;
mod wire;
