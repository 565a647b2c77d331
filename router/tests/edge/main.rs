//! The edge over real sockets, with the real auction rules behind fake ports.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod accounts;
mod admin;
mod anonymous;
mod bad_input;
mod deprecated_names;
mod drafts;
mod export;
mod fake;
mod frame_schemas;
mod handles;
mod harness;
mod http;
mod http_semantics;
mod identities;
mod image_formats;
mod latency;
mod map;
mod media_jobs;
mod moderation;
mod my_auctions;
mod orders;
mod overload;
mod publishing;
mod push;
mod recordings;
mod rooms;
mod routing;
mod search;
