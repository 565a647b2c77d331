//! The public items that `client` 0.4.0 added. Generated: see `main.rs`.

mod api;
mod bots;
mod trait_impls;
