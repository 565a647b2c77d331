//! The edge over real sockets, with the real auction rules behind fake ports.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod access;
mod admin;
mod aftersale;
mod anonymous;
mod auctions;
mod audit;
mod bad_input;
mod bidders;
mod capacity;
mod deprecated_names;
mod discovery;
mod fake;
mod frame_schemas;
mod harness;
mod http;
mod http_semantics;
mod media;
mod moderation;
mod overload;
mod payments;
mod proxies;
mod rooms;
mod site;
mod staff;
mod users;
mod web_manifest;
