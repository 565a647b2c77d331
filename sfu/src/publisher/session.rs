//! A publisher's session after its answer: candidates that it finds later, and restarts of ICE.
//!
//! ```text
//!   fragment (RFC 8840) --> the old offer with its new credentials --> peer connection --> answer --> fragment
//! ```
//!
//! A seller whose network changes keeps its stream so: keys, sources and numbers stay, and only the way is another. The peer connection
//! knows a restart by a whole offer alone, so one is made for it.

use crate::MediaError;
use crate::error::unavailable;
use crate::publisher::port_pool;
use crate::signaling::sdp::Offer;
use crate::signaling::trickle_ice::{self, Fragment};
use rtc::peer_connection::transport::RTCIceCandidateInit;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use webrtc::peer_connection::{PeerConnection, RTCSessionDescription};

/// Our candidates are this machine's addresses: they are there at once.
const GATHERING_MAX: Duration = Duration::from_secs(3);

/// A peer connection, as offers go to it.
pub(crate) struct Negotiation {
    pub(crate) connection: Arc<dyn PeerConnection>,
    /// All candidates are in the local description.
    pub(crate) gathered: watch::Sender<bool>,
    /// What stands in answers in place of this machine's own address.
    pub(crate) announce: Option<IpAddr>,
}

impl Negotiation {
    /// The answer to an offer, with all candidates.
    pub(crate) async fn answer(&self, offer: &str) -> Result<String, MediaError> {
        let connection = &self.connection;
        let offer = RTCSessionDescription::offer(offer.to_string())
            .map_err(|_| MediaError::BadSdp("the offer can't be read"))?;
        self.gathered.send_replace(false);
        let mut gathered = self.gathered.subscribe();
        connection.set_remote_description(offer).await.map_err(|error| {
            tracing::debug!(%error, "a publisher's offer is refused");
            MediaError::BadSdp("the offer can't be answered")
        })?;
        let answer = connection.create_answer(None).await.map_err(unavailable)?;
        connection.set_local_description(answer).await.map_err(unavailable)?;
        tokio::time::timeout(GATHERING_MAX, gathered.wait_for(|done| *done))
            .await
            .map_err(|_| MediaError::Unavailable("no candidates".into()))?
            .ok();
        let local = connection.local_description().await;
        let local = local.ok_or_else(|| MediaError::Unavailable("no answer".into()))?;
        Ok(port_pool::announced(&local.sdp, self.announce))
    }
}

/// A publisher's session, as `Media` holds it.
pub(crate) struct Publisher {
    negotiation: Negotiation,
    pub(crate) stop: CancellationToken,
    /// The newest offer and its user fragment: another one is a restart. Held while one is answered.
    offer: Mutex<(String, String)>,
}

impl Publisher {
    pub(crate) fn new(negotiation: Negotiation, stop: CancellationToken, offer: &str, parsed: &Offer) -> Publisher {
        Publisher {
            negotiation,
            stop,
            offer: Mutex::new((offer.into(), parsed.ufrag.clone())),
        }
    }

    /// Trickled candidates, or a restart of ICE, which is answered.
    pub(crate) async fn patch(&self, fragment: Fragment) -> Result<Option<String>, MediaError> {
        let mut offer = self.offer.lock().await;
        let answer = match fragment.restart(&offer.1)? {
            Some((ufrag, password)) => {
                let restarted = trickle_ice::restarted(&offer.0, ufrag, password);
                let answer = self.negotiation.answer(&restarted).await?;
                *offer = (restarted, ufrag.into());
                Some(trickle_ice::of_answer(&answer))
            }
            None => None,
        };
        self.trickle(fragment.candidates).await?;
        Ok(answer)
    }

    /// Gives the connection candidates that the peer found later.
    async fn trickle(&self, candidates: Vec<(Option<String>, String)>) -> Result<(), MediaError> {
        for (mid, candidate) in candidates {
            let init = RTCIceCandidateInit {
                candidate,
                sdp_mid: mid,
                ..RTCIceCandidateInit::default()
            };
            let added = self.negotiation.connection.add_ice_candidate(init).await;
            added.map_err(|_| MediaError::BadSdp("a candidate"))?;
        }
        Ok(())
    }
}
