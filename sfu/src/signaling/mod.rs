//! SDP for WHIP and WHEP: parsing offers, negotiating codecs, writing answers, and trickle ICE. No I/O.

pub(crate) mod candidates;
pub(crate) mod publisher_answer;
pub(crate) mod publisher_offer;
pub(crate) mod publisher_repair;
pub(crate) mod sdp;
pub(crate) mod subscriber_answer;
pub(crate) mod trickle_ice;
