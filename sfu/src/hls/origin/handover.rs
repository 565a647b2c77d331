//! Moves a timeline between nodes, with primary-backup replication of its playlists.
//!
//! The owner saves each update at a standby before it publishes it, so a successor never contradicts a playlist that
//! a player has seen. A node that gets a request for a timeline claims it from the standbys and from the owner that
//! they name. Availability comes first: a node that does not respond in time is skipped.

use super::HlsOrigin;
use crate::hls::HlsError;
use crate::hls::generation::{Generation, IDLE_TIMEOUT};
use crate::hls::window::Window;
use futures_util::future::join_all;
use proto::shard::v1::{ClaimHlsTimelineReply, ClaimHlsTimelineRequest, HlsTimeline, SaveHlsTimelineReply};
use std::collections::HashMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The most that a slow standby delays a part.
const SAVE_TIMEOUT: Duration = Duration::from_millis(400);
const CLAIM_TIMEOUT: Duration = Duration::from_secs(2);
/// How much of its newest media an owner hands over. Players have already loaded the rest.
const MEDIA_BYTES: usize = 4 << 20;
/// After an origin's claim, edges may send requests here for this long, which must not take the timeline back.
const YIELD_TIME: Duration = Duration::from_secs(1);
const SAVED_MAX: usize = 4_096;

/// A copy of a timeline, without media.
pub(super) struct SavedTimeline {
    timeline: HlsTimeline,
    at: Instant,
    yielded_at: Option<Instant>,
}

impl SavedTimeline {
    fn is_fresh(&self) -> bool {
        self.at.elapsed() < IDLE_TIMEOUT
    }
}

fn version(timeline: &HlsTimeline) -> (u64, u64) {
    (timeline.term, timeline.next_part)
}

fn keep(saved: &mut HashMap<String, SavedTimeline>, timeline: HlsTimeline) {
    let at = Instant::now();
    if let Some(copy) = saved.get_mut(&timeline.auction).filter(|copy| copy.is_fresh()) {
        if version(&timeline) >= version(&copy.timeline) {
            (copy.timeline, copy.at) = (timeline, at);
        }
        return;
    }
    saved.retain(|_, copy| copy.is_fresh());
    if saved.len() < SAVED_MAX {
        saved.insert(
            timeline.auction.clone(),
            SavedTimeline {
                timeline,
                at,
                yielded_at: None,
            },
        );
    }
}

impl HlsOrigin {
    fn checkpoint(&self, generation: &Generation, window: &Window, media_bytes: usize) -> HlsTimeline {
        HlsTimeline {
            auction: generation.auction.clone(),
            owner: self.node,
            term: generation.term.get().copied().unwrap_or(0),
            ..window.checkpoint(media_bytes)
        }
    }

    /// Publishes each draft once the standby has it. Returns when another node has taken over.
    pub(super) async fn replicate(&self, generation: &Generation) {
        let mut drafts = generation.draft.subscribe();
        drafts.mark_changed();
        while drafts.changed().await.is_ok() {
            let Some(window) = drafts.borrow_and_update().clone() else {
                continue;
            };
            if let Some(peers) = self.peers.get()
                && let Some(standby) = peers.standbys(&generation.auction).first().copied()
            {
                let saving = peers.save(standby, self.checkpoint(generation, &window, 0));
                if matches!(timeout(SAVE_TIMEOUT, saving).await, Ok(Some(reply)) if reply.is_superseded) {
                    return;
                }
            }
            // A claim stops the generation before it reads the draft, so it gets all that is published.
            if generation.stop.is_cancelled() {
                return;
            }
            generation.published.send_replace(Some(window));
        }
    }

    /// The newest copy of the timeline in the cluster. Its owner has stopped, or did not respond.
    pub(super) async fn claim_from_peers(&self, generation: &Generation) -> Result<Option<HlsTimeline>, HlsError> {
        let mut newest = self.own_copy(&generation.auction)?;
        let Some(peers) = self.peers.get() else {
            return Ok(newest);
        };
        let request = ClaimHlsTimelineRequest {
            auction: generation.auction.clone(),
            is_origin: generation.stream().is_ok(),
        };
        let (mut asked, mut nodes) = (vec![self.node], peers.standbys(&generation.auction));
        loop {
            let owner = newest.as_ref().map(|timeline| timeline.owner);
            nodes.extend(owner.filter(|owner| !asked.contains(owner) && !nodes.contains(owner)));
            if nodes.is_empty() {
                return Ok(newest);
            }
            let claim = |node: &u64| timeout(CLAIM_TIMEOUT, peers.claim(*node, request.clone()));
            let claims: Vec<_> = nodes.iter().map(claim).collect();
            for (node, reply) in nodes.iter().zip(join_all(claims).await) {
                let reply = reply.ok().flatten().unwrap_or_default();
                if reply.is_refused {
                    return Err(HlsError::Moving);
                }
                // Among equal versions, only the owner's has media.
                let rank = |timeline: &HlsTimeline| (version(timeline), timeline.owner == *node);
                if reply.timeline.as_ref().map(rank) > newest.as_ref().map(|known| (version(known), false)) {
                    newest = reply.timeline;
                }
            }
            asked.append(&mut nodes);
        }
    }

    fn own_copy(&self, auction: &str) -> Result<Option<HlsTimeline>, HlsError> {
        match self.saved.lock().get(auction).filter(|copy| copy.is_fresh()) {
            Some(copy) if copy.yielded_at.is_some_and(|at| at.elapsed() < YIELD_TIME) => Err(HlsError::Moving),
            copy => Ok(copy.map(|copy| copy.timeline.clone())),
        }
    }

    pub(crate) fn on_save(&self, timeline: HlsTimeline) -> SaveHlsTimelineReply {
        let mut saved = self.saved.lock();
        let owner = self
            .generation(&timeline.auction)
            .filter(|own| own.term.get().is_some());
        let copy = saved.get(&timeline.auction).filter(|copy| copy.is_fresh());
        let own_term = owner.as_ref().and_then(|own| own.term.get().copied());
        let is_superseded = own_term.max(copy.map(|copy| copy.timeline.term)) > Some(timeline.term);
        if !is_superseded {
            keep(&mut saved, timeline);
            if let Some(outdated) = owner {
                outdated.stop.cancel();
            }
        }
        SaveHlsTimelineReply { is_superseded }
    }

    pub(crate) fn on_claim(&self, request: &ClaimHlsTimelineRequest) -> ClaimHlsTimelineReply {
        let (mut saved, mut reply) = (self.saved.lock(), ClaimHlsTimelineReply::default());
        if let Some(generation) = self.generation(&request.auction) {
            reply.is_refused = generation.term.get().is_none() || (generation.stream().is_ok() && !request.is_origin);
            if reply.is_refused {
                return reply;
            }
            generation.stop.cancel();
            tracing::info!(auction = request.auction, "HLS packaging moves to another node");
            if let Some(window) = generation.draft.borrow().clone() {
                keep(&mut saved, self.checkpoint(&generation, &window, 0));
                reply.timeline = generation
                    .is_watched()
                    .then(|| self.checkpoint(&generation, &window, MEDIA_BYTES));
            }
        }
        if let Some(copy) = saved.get_mut(&request.auction).filter(|copy| copy.is_fresh()) {
            copy.yielded_at = request.is_origin.then(Instant::now).or(copy.yielded_at);
            reply.timeline.get_or_insert_with(|| copy.timeline.clone());
        }
        reply
    }
}
