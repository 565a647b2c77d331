//! Signalling for live video: WHIP, WHEP, trickle ICE, ICE servers, stream keys and the ingest gateway.

pub(crate) mod encoder;
pub(crate) mod gateway;
pub(crate) mod ice_servers;
pub(crate) mod ice_session;
pub(crate) mod stream_key;
pub(crate) mod whip_whep;

use crate::{
    auth::{Authorizer, Tokens, signer::Signer},
    options::{IceServers, Options},
    ports::Streams,
    rate_limits::RateLimits,
    room::Rooms,
    routing::ShardRouter,
};
use arc_swap::ArcSwap;
use std::sync::Arc;

/// State of the signalling endpoints.
pub(crate) struct VideoState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) tokens: Arc<Tokens>,
    pub(crate) signer: Arc<Signer>,
    pub(crate) authorizer: Arc<Authorizer>,
    pub(crate) rooms: Arc<Rooms>,
    pub(crate) streams: Arc<dyn Streams>,
    /// `options.ice_servers`, with the current secret.
    pub(crate) ice_servers: ArcSwap<IceServers>,
}
