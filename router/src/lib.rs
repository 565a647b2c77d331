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
//! A module imports only the modules listed before it:
//!
//! 1. `util`, `metrics`, `bid_stats`, `presence`, `ports`, `dto`, `http`, `frames`, `options`
//! 2. `routing`, `commerce_ports`, `auth`, `rate_limits`, `redis_state`, `records`, `audit`, `account_store`,
//!    `fulfillment`, `webhooks`
//! 3. The features, each with its own state: `site`, `room`, `chat`, `auctions`, `video`, `hls`, `recordings`,
//!    `item_media`, `push`, `search`, `history`, `orders`, `aftersale`, `payments_api`, `live_updates`, `shows`, `ws`,
//!    `public_pages`, `accounts`, `admin`, `redis_sync`
//! 4. `app_state` (the composition root), `api` (the route table), `server`, `edge`

mod account_store;
mod accounts;
mod admin;
mod aftersale;
mod api;
mod app_state;
mod auctions;
mod audit;
pub mod auth;
mod bid_stats;
mod bidders_api;
pub mod chat;
mod commerce_ports;
mod dto;
mod edge;
mod frames;
mod fulfillment;
mod history;
mod hls;
mod http;
mod item_media;
mod link_previews;
mod live_updates;
pub mod metrics;
mod options;
mod orders;
mod payments_api;
pub mod ports;
pub mod presence;
mod public_pages;
mod push;
mod rate_limits;
mod record_store;
mod recordings;
pub mod records;
mod redis_state;
mod redis_sync;
mod room;
mod routing;
mod search;
mod server;
mod shows;
mod site;
mod social;
mod util;
mod vetting;
mod video;
mod webhooks;
mod ws;

pub use self::api::{asyncapi, openapi};
pub use ::api::BidderLevel;
pub use admin::consistency::{ConsistencyCheck, ConsistencyError, ConsistencyPage, ConsistencyViolation};
pub use admin::tokens::{ApiTokenError, ApiTokenInfo, ApiTokens, NewApiToken};
pub use app_state::Ports;
pub use auth::api_token::API_SCOPES;
pub use bid_stats::BidStats;
pub use commerce::{Options as OrderOptions, ids::RoomId, ports::payments};
pub use edge::{Edge, ServiceSecrets};
pub use http::trusted_proxies::{InvalidNetwork, Proxies};
pub use options::{
    BidderPolicy, ExternalUrls, IceServers, LoginProtocol, Options, ProviderOptions, PushOptions, Secret, SecretString,
    TaskIntervals,
};
pub use payments_api::reconciliation::{ReconciliationError, ReconciliationFinding, ReconciliationPage};
pub use redis_state::RedisState;
pub use room::RoomStats;
pub use webhooks::{WebhookConfig, WebhookEndpoint};
#[doc(hidden)]
pub use ws::command::describe_ws_command;
