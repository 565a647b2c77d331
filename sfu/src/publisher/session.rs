//! Signaling of a WHIP session: the SDP answer, trickled candidates and ICE restarts.
//!
//! ```text
//!   fragment (RFC 8840) --> the previous offer with the new credentials --> peer connection --> answer --> fragment
//! ```
//!
//! An ICE restart lets a publisher change networks and keep its stream, SRTP keys, SSRCs and sequence numbers. The peer
//! connection accepts a restart only as a complete offer, so one is synthesized.

use crate::MediaError;
use crate::error::unavailable;
use crate::net::publisher_paths::PublisherPaths;
use crate::signaling::sdp::Offer;
use crate::signaling::trickle_ice::{self, Fragment};
use crate::signaling::{publisher_answer, publisher_offer};
use rtc::peer_connection::transport::RTCIceCandidateInit;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use webrtc::peer_connection::{PeerConnection, RTCSessionDescription};

/// Timeout for candidate gathering. There are only host candidates, so it normally completes at once.
const GATHERING_MAX: Duration = Duration::from_secs(3);

/// Runs offer/answer exchanges on a peer connection.
pub(crate) struct Negotiation {
    pub(crate) connection: Arc<dyn PeerConnection>,
    /// True once the local description has all candidates.
    pub(crate) gathered: watch::Sender<bool>,
    /// Addresses that replace the local ones in answers.
    pub(crate) announce: Vec<IpAddr>,
    /// The advertised addresses of the shared ICE-TCP port.
    pub(crate) tcp: Vec<SocketAddr>,
    pub(crate) paths: Arc<PublisherPaths>,
}

impl Negotiation {
    /// Answers an offer, with all candidates included.
    pub(crate) async fn answer(&self, offer: &str) -> Result<String, MediaError> {
        let connection = &self.connection;
        let offer = RTCSessionDescription::offer(offer.to_string())
            .map_err(|_| MediaError::BadSdp("cannot parse the offer"))?;
        self.gathered.send_replace(false);
        let mut gathered = self.gathered.subscribe();
        connection.set_remote_description(offer).await.map_err(|error| {
            tracing::debug!(%error, "publisher offer rejected");
            MediaError::BadSdp("cannot negotiate the offer")
        })?;
        let answer = connection.create_answer(None).await.map_err(unavailable)?;
        connection.set_local_description(answer).await.map_err(unavailable)?;
        tokio::time::timeout(GATHERING_MAX, gathered.wait_for(|done| *done))
            .await
            .map_err(|_| MediaError::Unavailable("ICE gathering timed out".into()))?
            .ok();
        let local = connection.local_description().await;
        let local = local.ok_or_else(|| MediaError::Unavailable("the peer connection produced no answer".into()))?;
        let answer = publisher_answer::with_candidates(&local.sdp, &self.announce);
        let answer = publisher_answer::with_tcp_candidates(&answer, &self.tcp);
        let value = |name: &str| answer.lines().find_map(|line| line.strip_prefix(name));
        if let Some((ufrag, password)) = value("a=ice-ufrag:").zip(value("a=ice-pwd:")) {
            self.paths.set_credentials(ufrag, password);
        }
        Ok(publisher_answer::with_directions(&answer))
    }
}

/// A WHIP session, as held by `Media`.
pub(crate) struct Publisher {
    negotiation: Negotiation,
    pub(crate) stop: CancellationToken,
    /// Whether the answer rejected the publisher's audio for its codec.
    pub(crate) has_unsupported_audio: bool,
    /// The offer to restart from, and its username fragment. The lock is held while a restart is answered.
    offer: Mutex<(String, String)>,
}

impl Publisher {
    pub(crate) fn new(negotiation: Negotiation, stop: CancellationToken, offer: &str, parsed: &Offer) -> Publisher {
        Publisher {
            negotiation,
            stop,
            has_unsupported_audio: publisher_offer::has_unsupported_audio(parsed),
            offer: Mutex::new((publisher_offer::without_tracks(offer), parsed.ufrag.clone())),
        }
    }

    /// Applies trickled candidates or an ICE restart. Returns a fragment only for a restart.
    pub(crate) async fn patch(&self, fragment: Fragment) -> Result<Option<String>, MediaError> {
        let mut offer = self.offer.lock().await;
        let answer = match fragment.restart(&offer.1)? {
            Some((ufrag, password)) => {
                let restarted = trickle_ice::restarted(&offer.0, ufrag, password);
                let answer = self.negotiation.answer(&restarted).await?;
                *offer = (restarted, ufrag.into());
                Some(trickle_ice::from_answer(&answer))
            }
            None => None,
        };
        self.trickle(fragment.candidates).await?;
        Ok(answer)
    }

    /// Adds trickled remote candidates to the connection.
    async fn trickle(&self, candidates: Vec<(Option<String>, String)>) -> Result<(), MediaError> {
        for (mid, candidate) in candidates {
            let init = RTCIceCandidateInit {
                candidate,
                sdp_mid: mid,
                ..RTCIceCandidateInit::default()
            };
            let added = self.negotiation.connection.add_ice_candidate(init).await;
            added.map_err(|_| MediaError::BadSdp("malformed candidate"))?;
        }
        Ok(())
    }
}
