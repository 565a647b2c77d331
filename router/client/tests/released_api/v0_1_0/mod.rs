//! Every public item of `client` 0.1.0. Generated: see `main.rs`.

mod api;
mod bidders;
mod bots;
mod clock;
mod dice;
#[cfg(feature = "media")]
mod media;
mod reexports;
mod socket;
mod tls;
mod trait_impls;
mod wire;
