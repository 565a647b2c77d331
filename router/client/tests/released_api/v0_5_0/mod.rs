//! The public items that `client` 0.5.0 added. Generated: see `main.rs`.

mod api;
mod api_2;
mod trait_impls;
