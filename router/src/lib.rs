//! The edge server: the HTTP and WebSocket API that browsers and clients talk to (see `docs/api/`).
//!
//! An [`Edge`] holds no authoritative state. Auctions and accounts live in shards, which it reaches through the traits
//! in [`ports`] that `node` implements. The edge adds fan-out (one upstream feed per auction for any number of viewers)
//! and idempotent retries (a command with an unknown outcome is resent under the same id until it has a verdict).
//!
//! ```text
//!   browser --HTTP--> api --> handlers --.                 .--> Auctions, Accounts, Orders (in process or gRPC)
//!   browser <--WS---> ws ----------------+--> routing -----+--> Chats, Streams, Admin
//!                      ^                 '--> auth, rate limits
//!                      '-- room <-- feed, clock and chat of one auction, encoded once for all viewers
//! ```
//!
//! Access tokens are verified locally by signature, so a reconnect storm loads only this process.
//!
//! This crate is the composition root of the `router-*` crates, which `router/README.md` maps. It re-exports what a
//! caller needs to build an edge.

mod api;
mod app_state;
mod edge;
mod held_money;
mod leftovers;
mod routed_cluster;
mod stream_access;

pub use self::api::{asyncapi, openapi};
pub use ::api::{BidderLevel, USER_AGENT};
pub use admission;
pub use app_state::Ports;
pub use commerce::{
    Options as OrderOptions,
    ids::RoomId,
    orders::migration::MigrationProgress,
    ports::{mail::MailError, payments},
};
pub use edge::{Edge, ServiceSecrets};
pub use router_admin::consistency::{ConsistencyCheck, ConsistencyError, ConsistencyPage, ConsistencyViolation};
pub use router_admin::tokens::{ApiTokenError, ApiTokenInfo, ApiTokens, NewApiToken};
pub use router_admin::webhooks::{FailedWebhooks, FailedWebhooksError};
pub use router_auth as auth;
pub use router_auth::api_token::api_scopes;
pub use router_core::bid_stats::BidStats;
pub use router_core::http::trusted_proxies::{InvalidNetwork, Proxies};
pub use router_core::options::{
    BidderPolicy, ExternalUrls, IceServers, LoginProtocol, MailOptions, Options, ProviderOptions, PushOptions, Secret,
    SecretString, SmtpLogin, SmtpTls, TaskIntervals, UnlinkOptions, UnlinkProtocol,
};
pub use router_core::webhook_endpoint::{WebhookConfig, WebhookEndpoint};
pub use router_core::{
    http::static_files::{WebApp, WebFile},
    ports, presence, records,
};
pub use router_ephemeral::chat;
pub use router_ephemeral::redis_state::RedisState;
pub use router_inbox::mail::probe_smtp;
pub use router_live::room::RoomStats;
pub use router_orders::payments_api::reconciliation::{ReconciliationError, ReconciliationFinding, ReconciliationPage};
pub use router_socket::server::App;
