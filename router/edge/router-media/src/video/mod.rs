//! Signalling for live video: WHIP, WHEP, trickle ICE, ICE servers, stream keys and the ingest gateway.

mod broadcasts;
pub mod encoder;
pub(crate) mod gateway;
mod gateway_warnings;
pub(crate) mod ice_session;
mod ingest_report;
pub mod reserve;
pub mod stream_key;
pub(crate) mod takeover;
pub mod whip_whep;

use arc_swap::ArcSwap;
use router_auth::{Authorizer, Tokens, rate_limits::RateLimits, signer::Signer};
use router_core::{
    options::{IceServers, Options},
    ports::Streams,
    routing::ShardRouter,
};
use router_live::room::Rooms;
use std::sync::Arc;

/// State of the signalling endpoints.
pub struct VideoState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub tokens: Arc<Tokens>,
    pub signer: Arc<Signer>,
    pub authorizer: Arc<Authorizer>,
    pub rooms: Arc<Rooms>,
    pub commerce: Arc<commerce_core::context::Context>,
    pub streams: Arc<dyn Streams>,
    pub reserve: reserve::ReserveSessions,
    /// `options.ice_servers`, with the current secret.
    pub ice_servers: ArcSwap<IceServers>,
}
