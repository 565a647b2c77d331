//! What holds for all routes: authorization, bad input, HTTP semantics, limits, growth and deprecated names.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod access;
mod anonymous;
mod bad_input;
mod chat_removal;
mod deprecated_names;
mod growth;
mod http;
mod http_semantics;
mod overload;
mod preconditions;
mod proxies;
