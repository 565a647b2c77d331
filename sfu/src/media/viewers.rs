//! A viewer's signaling: answers its WHEP offer, hands it to a worker, and restarts its ICE session.

use super::{Answer, Inner, random_id};
use crate::MediaError;
use crate::signaling::sdp::Offer;
use crate::signaling::subscriber_answer::{self, LocalParams, Ssrcs};
use crate::signaling::trickle_ice::{self, Fragment};
use crate::subscriber::{Viewer, ViewerGuard};
use crate::transport::IceCredentials;
use crate::transport::ice_lite::{IceLiteTransport, secret};
use crate::worker::Input;
use std::time::Instant;

impl Inner {
    pub(super) fn watch(&self, auction: &str, origin: Option<u64>, offer: &str) -> Result<Answer, MediaError> {
        let offer = Offer::parse(offer, self.options.sdp_max)?;
        let (hub, guard) = self.hub(auction, ViewerGuard::new)?;
        if origin.is_some() && hub.status.borrow().origin.is_none() {
            self.set_origin(&hub, origin);
        }
        let (ufrag, password) = (secret(12), secret(24));
        let session = format!("v-{}", random_id(20));
        let required_codec = hub
            .live
            .load()
            .as_ref()
            .and_then(|live| live.video())
            .map(|track| (track.codec, track.fmtp.clone()));
        let ssrcs = Ssrcs::from(rand::random());
        let local = LocalParams {
            ufrag: &ufrag,
            password: &password,
            fingerprint: &self.identity.fingerprint,
            candidates: &self.candidates,
            ssrcs,
            required_codec,
        };
        let client = subscriber_answer::is_client(offer.setup);
        let (sdp, negotiated) = subscriber_answer::answer(&offer, &local, client)?;
        let now = Instant::now();
        let (own, peer) = (ufrag.clone(), offer.ufrag.clone());
        let remote = IceCredentials {
            ufrag: offer.ufrag,
            password: offer.password,
        };
        let agents = (IceCredentials { ufrag, password }, remote);
        let transport = IceLiteTransport::new(self.identity.clone(), agents, client, offer.fingerprint, ssrcs, now)?;
        let number = self.mux.admit(&session, &own, &peer)?;
        let viewer = Viewer::new(number, Box::new(transport), guard, negotiated, now);
        self.mux.set_timeline(number, &viewer.timeline);
        // Do not block: a full handshake queue means that the node is at capacity.
        if !self.mux.send_to_viewer(number, Input::Adopt(Box::new(viewer))) {
            self.mux.remove(number);
            return Err(MediaError::Busy("handshake queue"));
        }
        tracing::debug!(viewer = number, auction, "viewer joining");
        Ok(Answer { session, sdp })
    }

    pub(super) fn patch_viewer(&self, viewer: u64, fragment: &Fragment) -> Result<Option<String>, MediaError> {
        // An ICE-lite agent ignores remote candidates and waits for checks. Only new credentials matter: they restart
        // ICE.
        let Some(known) = self.mux.peer_ufrag(viewer) else {
            return Err(MediaError::NotFound);
        };
        let Some((remote, remote_password)) = fragment.restart(&known)? else {
            return Ok(None);
        };
        let (ufrag, password) = (secret(12), secret(24));
        if !self.mux.restart(viewer, remote, &ufrag) {
            return Err(MediaError::Busy("restarts"));
        }
        let answer = trickle_ice::restart_response(&ufrag, &password, &self.candidates);
        let input = Input::Restart {
            viewer,
            local: IceCredentials { ufrag, password },
            remote: IceCredentials {
                ufrag: remote.into(),
                password: remote_password.into(),
            },
        };
        if !self.mux.send_to_viewer(viewer, input) {
            return Err(MediaError::Busy("worker queue"));
        }
        Ok(Some(answer))
    }
}
