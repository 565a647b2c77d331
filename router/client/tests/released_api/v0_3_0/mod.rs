//! The public items that `client` 0.3.0 added. Generated: see `main.rs`.

mod api;
mod api_2;
mod api_3;
mod clock;
#[cfg(feature = "media")]
mod media;
mod socket;
mod trait_impls;
mod trait_impls_2;
mod wire;
