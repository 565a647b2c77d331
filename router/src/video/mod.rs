//! Signalling for live video: WHIP, WHEP, trickle ICE, ICE servers and stream keys.

pub(crate) mod ice_servers;
pub(crate) mod ice_session;
pub(crate) mod stream_key;
pub(crate) mod whip_whep;
